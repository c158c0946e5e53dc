//! Failures of an external system, classified by how a task reacts to them.

use crate::{Response, Unreachable};

/// Why a request to an external system failed. The message is shown in the task's status, so it
/// must not contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The system is unavailable or busy. The same request may succeed later.
    #[error("{0}")]
    Retriable(String),
    /// The system rejects this request or these records. Others may succeed.
    #[error("{0}")]
    Rejected(String),
    /// The TLS settings are unusable, or the handshake failed.
    #[error("{0}")]
    Tls(String),
    /// Authentication or authorization failed.
    #[error("{0}")]
    Auth(String),
    /// Any other failure that needs an operator.
    #[error("{0}")]
    Fatal(String),
}

impl Error {
    /// Classifies an HTTP response from `server` by its status. Returns `None` for a success.
    pub fn from_status(server: &str, response: &Response) -> Option<Self> {
        let status = response.status;
        let text = || match response.summary().as_str() {
            "" => format!("{server} returned HTTP {status}"),
            body => format!("{server} returned HTTP {status}: {body}"),
        };
        match status {
            200..=299 => None,
            300..=399 => Some(Error::Fatal(format!(
                "{server} returned HTTP {status}, a redirect to {}: set that URL in the connector \
                 configuration",
                response.header("location").unwrap_or("another URL")
            ))),
            401 | 403 | 407 => Some(Error::Auth(text())),
            // Request Timeout, Locked, Too Early, Too Many Requests
            408 | 423 | 425 | 429 | 500.. => Some(Error::Retriable(text())),
            // Bad Request, Conflict, Content Too Large, Unprocessable Content: the others are about
            // the URL, method or headers, and would reject every record.
            400 | 409 | 413 | 422 => Some(Error::Rejected(text())),
            _ => Some(Error::Fatal(text())),
        }
    }
}

impl From<Unreachable> for Error {
    fn from(error: Unreachable) -> Self {
        Error::Retriable(error.to_string())
    }
}

/// Only [`Error::Retriable`] is retried. A task that can skip a rejected record handles
/// [`Error::Rejected`] before it converts the error.
impl From<Error> for connector::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Retriable(reason) => Self::Retry(reason),
            Error::Rejected(reason)
            | Error::Tls(reason)
            | Error::Auth(reason)
            | Error::Fatal(reason) => Self::Failed(reason),
        }
    }
}
