//! The JSON format, which query responses use too.

mod read;
mod write;

pub use read::read_json;
pub(crate) use read::{read_row, value};
pub(crate) use topic_rows::json::{each_member, items, members, raw, string};
pub use write::write_json;
pub(crate) use write::{put, write_object};

/// How TIME, DATE and TIMESTAMP are written. Reading takes both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// Milliseconds or days, as in topics.
    Numbers,
    /// ISO 8601, as in query responses.
    Text,
}

/// Reads JSON as a Rust value. The error does not quote the text, as serde's own could.
pub(crate) fn parse<T: serde::de::DeserializeOwned>(text: &str) -> crate::Result<T> {
    serde_json::from_str(text).map_err(|it| topic_rows::json::invalid_at(it.line(), it.column()))
}
