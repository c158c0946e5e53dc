//! The serialization formats of streaming SQL, and schema inference.
//!
//! A [`Layout`] says how the key or the value of a topic holds some columns. It gives the schema to
//! register, a [`Reader`] and a [`Writer`]. Nothing here connects: schemas come in as data.

mod cache;
pub mod debezium;
mod delimited;
mod format;
mod json;
mod kafka;
mod layout;
mod number;
mod registry;
pub mod standard;
#[cfg(test)]
mod tests;

pub use format::{Format, FormatKind, ProtobufNulls};
pub use json::{Times, read_json, write_json};
pub use layout::{Layout, Reader, Strictness, Writer};
pub use registry::{Inferred, ProtobufText, RegistrySchema, Schemas, infer, key_record_name};
pub use schema::framing::SchemaId;

/// Why a key or value cannot be read or written, or a layout is impossible. It never quotes data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The record, or the statement, is at fault.
    #[error("{0}")]
    Invalid(String),
    /// Schema Registry did not answer. The record may be fine, and must not be skipped.
    #[error("Schema Registry is unavailable: {0}")]
    Unavailable(String),
}

impl Error {
    fn invalid(message: impl Into<String>) -> Self {
        Error::Invalid(message.into())
    }

    /// Adds the column or field in which the data is wrong.
    fn inside(self, name: &str) -> Self {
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

type Result<T> = std::result::Result<T, Error>;
