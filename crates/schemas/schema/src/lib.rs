//! Schemas of records as Confluent's Schema Registry takes them: read, canonical form, identity,
//! compatibility, and records as JSON or as Rust values.
//!
//! Nothing here knows a file, a socket or a clock. Whoever registers or looks up schemas brings
//! their texts and those of the schemas they refer to. Any input gives an answer or an [`Error`]
//! within the bounds of [`limits`].

pub mod avro;
mod base64;
mod checks;
mod decimal;
mod error;
pub mod framing;
mod identity;
mod incompatibility;
pub mod json;
pub mod json_schema;
pub mod limits;
pub mod protobuf;
mod style;
pub mod tags;
mod time;
mod typed;
pub mod uuid;

pub use checks::Checks;
pub use error::{Error, Problem};
pub use identity::{Identity, Metadata, Reference, Rule, RuleSet};
pub use incompatibility::{Incompatibility, NewSchema};
pub use style::Style;
pub use typed::{Datum, Decoded};

/// The text of a schema that another one refers to.
#[derive(Clone, Copy, Debug)]
pub struct ReferencedSchema<'a> {
    /// How the other schema calls it.
    pub name: &'a str,
    /// Its text as it is stored.
    pub schema: &'a str,
}
