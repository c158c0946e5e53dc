//! Why a schema cannot be found or applied.

/// An error with a code of Confluent's REST Proxy. Its first three digits are the HTTP status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub code: u32,
    pub message: String,
}

impl Error {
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
