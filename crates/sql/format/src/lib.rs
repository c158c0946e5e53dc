//! The serialization formats of streaming SQL, and schema inference.
//!
//! A [`Layout`] says how the key or the value of a topic holds some columns. It gives the schema to
//! register, a [`Reader`] and a [`Writer`]. Nothing here connects: schemas come in as data.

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
pub use number::is_unread_member;
pub use registry::{Inferred, ProtobufText, RegistrySchema, Schemas, infer, key_record_name};
pub use schema::framing::SchemaId;
pub use topic_rows::Error;
use topic_rows::Result;
