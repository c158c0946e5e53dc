//! A Schema Registry client with a cache, and the serialization of records by their schemas.
//!
//! [`Client`] speaks the REST API, [`Registry`] finds and caches schemas, [`Decoder`] turns keys and
//! values into JSON, [`ParsedSchema`] does the reverse, and [`RecordChecks`] is the broker's schema
//! validation. Every reader applies [`ReadRules`]. [`serdes`] converts Rust values for the libraries.

mod cache;
mod checks;
mod client;
mod contract;
mod decoder;
mod error;
mod format;
mod parsed;
mod read_rules;
mod registry;
mod rules;
mod select;
pub mod serdes;
mod server;
mod subject;

pub use checks::{BatchChecks, Expected, RecordChecks, RegistryUnavailable};
pub use client::{Client, NewSchema, RequestError, Schema, WriterId};
pub use decoder::{Decoded, Decoder, frame, schema_header};
pub use error::Error;
pub use format::{Format, compact};
pub use parsed::ParsedSchema;
pub use read_rules::{CachedRules, ReadRules, Records};
pub use registry::Registry;
pub use rules::{ReadError, RecordRules, RuleError, Typo, TypoCheck, UnappliedRule};
pub use schema::Style;
pub use schema::framing::{Frame, Part, SchemaId};
pub use select::{SchemaSelector, SubjectVersion};
pub use server::{LocalRegistry, SchemaRegistry};
pub use subject::{SubjectNames, topic_of_subject};
