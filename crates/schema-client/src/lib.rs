//! A Schema Registry client with a cache, and the serialization of records by their schemas.
//!
//! [`Client`] speaks the REST API, [`Registry`] finds and caches schemas,
//! [`ParsedSchema`] converts between JSON and the bytes of a record, and
//! [`RecordChecks`] is the broker's schema validation.

mod checks;
mod client;
mod error;
mod format;
mod known;
mod registry;
mod server;

pub use checks::{Expected, RecordChecks, RegistryUnavailable, SubjectNames};
pub use client::{Client, NewSchema, RequestError, Schema};
pub use error::Error;
pub use format::{Format, compact};
pub use known::{ParsedSchema, SchemaSelector};
pub use registry::{Registry, SubjectVersion};
pub use server::SchemaRegistry;
