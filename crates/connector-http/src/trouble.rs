//! What can go wrong with a request.

use connector_io::{Response, Unreachable};

/// Named by what a task does next.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Trouble {
    /// The other side is away or busy; the same request may work later.
    #[error("{0}")]
    Away(String),
    /// It does not take these records.
    #[error("{0}")]
    Refused(String),
    /// Only a person can help.
    #[error("{0}")]
    Hopeless(String),
}

impl From<Unreachable> for Trouble {
    fn from(error: Unreachable) -> Self {
        Trouble::Away(error.to_string())
    }
}

impl Trouble {
    /// Judges an answer by its status alone.
    pub(crate) fn of_status(who: &str, answer: &Response) -> Option<Self> {
        let status = answer.status;
        let text = || format!("{who} answers {status}: {}", answer.summary());
        match status {
            200..=299 => None,
            300..=399 => Some(Trouble::Hopeless(format!(
                "{who} answers {status} and sends the request to {}: put that address into the settings",
                answer.header("location").unwrap_or("another address")
            ))),
            401 | 403 | 407 => Some(Trouble::Hopeless(text())),
            // Request Timeout, Too Early, Too Many Requests
            408 | 425 | 429 | 500.. => Some(Trouble::Away(text())),
            _ => Some(Trouble::Refused(text())),
        }
    }
}
