//! Kafka records as rows, which SQL and Iceberg map to their own types.
//!
//! Nothing here connects: schemas come in as data. `docs/guide/concepts/topic-rows.md` has the rules.

pub mod debezium;
pub mod decoded;
pub mod decoders;
pub mod detect;
pub mod infer;
pub mod json;
pub mod logical;

/// Why a key or value cannot be read or written, or a layout is impossible. It never quotes data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The record, or the statement, is at fault.
    #[error("{0}")]
    Invalid(String),
    /// Schema Registry did not answer, or has a rule that cannot be applied. The record may be fine,
    /// and must not be skipped.
    #[error("{0}")]
    Unavailable(String),
}

impl Error {
    pub fn invalid(message: impl Into<String>) -> Self {
        Error::Invalid(message.into())
    }

    /// Adds the column or field in which the data is wrong.
    pub fn inside(self, name: &str) -> Self {
        match self {
            Error::Invalid(message) => Error::Invalid(format!("{name}: {message}")),
            other => other,
        }
    }
}

impl From<convert::Error> for Error {
    fn from(error: convert::Error) -> Self {
        Error::Invalid(error.to_string())
    }
}

pub type Result<T> = std::result::Result<T, Error>;
