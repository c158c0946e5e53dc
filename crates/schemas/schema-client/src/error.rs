//! Why a schema cannot be found or applied.

use crate::client::RequestError;
use crate::rules::ReadError;

/// A rule for readers rejects a record.
const RULE_FAILED: u32 = 42220;
/// A rule for readers cannot be applied to any record.
const RULE_BLOCKED: u32 = 40920;

/// An error with a code of Confluent's REST Proxy. Its first three digits are the HTTP status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub code: u32,
    pub message: String,
}

impl Error {
    /// Whether the registry is unavailable, so that the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        self.code >= 50000
    }

    /// Whether a rule for readers forbids showing the record, also as it is stored.
    pub fn is_of_rule(&self) -> bool {
        matches!(self.code, RULE_FAILED | RULE_BLOCKED)
    }

    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(400, message)
    }

    /// The data does not match the schema.
    pub(crate) fn payload(message: impl Into<String>) -> Self {
        Self::new(422, message)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable(reason) => {
                Self::new(50002, format!("Schema Registry: {reason}"))
            }
            ReadError::Blocked(reason) => Self::new(RULE_BLOCKED, reason),
            ReadError::Record(reason) => Self::new(RULE_FAILED, reason),
        }
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        let code = match error {
            RequestError::Status { status: 401, .. } => 40101,
            RequestError::Status { status: 403, .. } => 40301,
            RequestError::Status { status: 422, .. } | RequestError::TooManyReferences => 42205,
            RequestError::Status { status: ..500, .. } => 42207,
            _ => 50002,
        };
        Self::new(code, format!("Schema Registry: {error}"))
    }
}
