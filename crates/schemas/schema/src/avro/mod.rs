//! Avro schemas as Apache Avro for Java reads, prints and compares them, since Confluent's registry
//! relies on that library.

#[doc(hidden)]
pub mod binary;
mod canonical;
mod compatibility;
mod decode;
mod defaults;
mod encode;
mod equality;
mod example;
mod logical;
mod names;
mod normalize;
mod parse;
mod readable;
mod resolve;
mod tree;
mod types;

use crate::{Checks, Error, ReferencedSchema};

pub(crate) use types::{Enum, Field, Fixed, Kind, Name, Record, Type, TypeId, Types};

/// A parsed schema.
#[derive(Clone, Debug)]
pub struct Schema {
    types: Types,
    top: TypeId,
    canonical: String,
    /// Full names of the schemas that were referred to; the canonical form only names them.
    known: Vec<String>,
}

impl Schema {
    /// Parses a schema. References come in an order in which each needs only earlier ones.
    pub fn parse(
        text: &str,
        references: &[ReferencedSchema<'_>],
        checks: Checks,
    ) -> Result<Self, Error> {
        let (types, top, known) = parse::parse(text, references, checks)?;
        Schema::new(types, top, known)
    }

    fn new(types: Types, top: TypeId, known: Vec<String>) -> Result<Self, Error> {
        let canonical = canonical::print(&types, top, &known)?;
        Ok(Schema { types, top, canonical, known })
    }

    /// The text that a registry stores and returns.
    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    /// The schema with the types it refers to inlined (`format=resolved`).
    pub fn resolved(&self) -> Result<String, Error> {
        canonical::print(&self.types, self.top, &[])
    }

    /// The schema in the order and spelling that `normalize=true` stores.
    pub fn normalized(&self) -> Result<Self, Error> {
        Schema::new(normalize::normalize(&self.types), self.top, self.known.clone())
    }

    /// The full name of a record; other schemas have none that a registry knows.
    pub fn record_name(&self) -> Option<String> {
        match &self.types[self.top].kind {
            Kind::Record(record) => Some(record.name.full()),
            _ => None,
        }
    }

    /// Whether the whole value is `bytes`, which Confluent's serializers write without a length.
    pub fn is_bytes(&self) -> bool {
        matches!(self.types[self.top].kind, Kind::Bytes)
    }

    /// Whether a value has one binary encoding, and its JSON tells which. A collection can be split
    /// into blocks, JSON hides the branch of most unions, and other types may be shown with a loss.
    pub fn has_one_encoding(&self) -> bool {
        let is_null = |id: &TypeId| matches!(self.types[*id].kind, Kind::Null);
        self.types.all.iter().all(|it| match &it.kind {
            Kind::Null | Kind::Boolean | Kind::String | Kind::Enum(_) | Kind::Record(_) => true,
            Kind::Int | Kind::Long => readable::Meaning::of(it).is_none(),
            Kind::Union(branches) => branches.iter().filter(|id| !is_null(id)).count() <= 1,
            _ => false,
        })
    }

    /// Whether it has a string of a logical type, such as `uuid`. Only the encoder validates those, so
    /// it may reject JSON that the decoder has returned.
    pub fn has_validated_strings(&self) -> bool {
        let mut strings = self.types.all.iter().filter(|it| matches!(it.kind, Kind::String));
        strings.any(|it| readable::Meaning::of(it).is_some())
    }

    /// Whether both are equal, including documentation, with references inlined.
    pub fn equivalent(&self, other: &Schema) -> bool {
        equality::same_with_documentation((&self.types, self.top), (&other.types, other.top))
    }

    /// A hash that is the same for [`equivalent`](Self::equivalent) schemas, within one process.
    pub fn fingerprint(&self) -> u64 {
        equality::fingerprint(&self.types, self.top)
    }
}
