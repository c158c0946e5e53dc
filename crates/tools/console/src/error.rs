//! Why a request fails.

use std::sync::Arc;

use wire::ErrorCode;

/// Why a request fails, as an HTTP status and a sentence for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Error {
    pub(crate) status: u16,
    pub(crate) message: String,
}

impl Error {
    pub(crate) fn new(status: u16, message: impl Into<String>) -> Self {
        Self { status, message: message.into() }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    pub(crate) fn closed_to_tenants(what: &str) -> Self {
        Self::new(403, format!("{what} is not available to tenants"))
    }

    pub(crate) fn read_only() -> Self {
        Self::new(403, "This console is read-only")
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(404, message)
    }
}

impl From<Arc<client_core::Error>> for Error {
    fn from(error: Arc<client_core::Error>) -> Self {
        Self::from(&*error)
    }
}

impl From<client_core::Error> for Error {
    fn from(error: client_core::Error) -> Self {
        Self::from(&error)
    }
}

impl From<&client_core::Error> for Error {
    fn from(error: &client_core::Error) -> Self {
        match error {
            client_core::Error::Refused { code, message } => {
                // Brokers may leave the text out.
                let message = if message.is_empty() { code.text() } else { message };
                Self::new(status(*code), message)
            }
            client_core::Error::NotInMetadata { .. }
            | client_core::Error::NoSuchPartition { .. } => Self::not_found(error.to_string()),
            client_core::Error::RecordTooLarge { .. } => Self::new(413, error.to_string()),
            error if error.is_denial() => Self::new(403, error.to_string()),
            error => Self::new(502, error.to_string()),
        }
    }
}

impl From<schema_client::Error> for Error {
    fn from(error: schema_client::Error) -> Self {
        let status = match error.code {
            40101 | 40301 => 403,
            _ if error.is_retriable() => 502,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}

impl From<queue_admin::Error> for Error {
    fn from(error: queue_admin::Error) -> Self {
        match error {
            queue_admin::Error::NotFound(_) => Self::not_found(error.to_string()),
            queue_admin::Error::Rejected(text) => Self::new(409, text),
            queue_admin::Error::Cluster(error) => error.into(),
        }
    }
}

impl From<backup::Error> for Error {
    fn from(error: backup::Error) -> Self {
        match error {
            backup::Error::Cluster(error) => error.into(),
            backup::Error::Rejected(text) => Self::new(409, text),
            error => Self::new(502, error.to_string()),
        }
    }
}

/// Names the console's choices, and the command line's flags for them.
pub(crate) fn source_alive(alive: &backup::SourceAlive) -> String {
    format!(
        "The source still runs ({}), so both clusters would accept writes. Choose whether to fence \
         it (--fence), or to leave it writable (--no-fence).",
        alive.sign
    )
}

impl From<mirror::Error> for Error {
    fn from(error: mirror::Error) -> Self {
        let status = match &error {
            mirror::Error::Cluster { source, .. } => Self::from(source).status,
            mirror::Error::SourceAlive(alive) => return Self::new(409, source_alive(alive)),
            mirror::Error::Rejected(_) => 409,
            mirror::Error::Unavailable(_) => 503,
        };
        Self::new(status, error.to_string())
    }
}

fn status(code: ErrorCode) -> u16 {
    match code {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::ResourceNotFound
        | ErrorCode::GroupIdNotFound => 404,
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed
        | ErrorCode::TransactionalIdAuthorizationFailed
        | ErrorCode::SaslAuthenticationFailed => 403,
        ErrorCode::TopicAlreadyExists | ErrorCode::NonEmptyGroup => 409,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => 413,
        ErrorCode::UnknownServerError => 502,
        code if code.is_retriable() => 503,
        _ => 400,
    }
}
