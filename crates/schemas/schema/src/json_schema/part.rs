//! A walk over a schema, for those who make something else of it than shapes.

use super::Schema;
use super::documents::Found;
use super::uri;
use crate::json::Json;

/// A schema inside a schema, and what references mean there.
#[derive(Clone, Debug)]
pub struct Part<'a> {
    schema: &'a Schema,
    found: Found<'a>,
}

impl Schema {
    /// The schema itself.
    pub fn part(&self) -> Part<'_> {
        Part::new(self, self.documents.first())
    }
}

impl<'a> Part<'a> {
    fn new(schema: &'a Schema, found: Found<'a>) -> Self {
        let base = found.draft.base_inside(found.schema, &found.base);
        Part { schema, found: Found { base, ..found } }
    }

    /// The text behind it.
    pub fn json(&self) -> &'a Json {
        self.found.schema
    }

    /// A schema that stands inside this one.
    pub fn inside(&self, schema: &'a Json) -> Part<'a> {
        Part::new(self.schema, Found { schema, ..self.found.clone() })
    }

    /// What a `$ref` in this schema means. Every schema that could be parsed has it, unless it is
    /// JSON Schema's own schema.
    pub fn referred(&self, reference: &str) -> Option<Part<'a>> {
        let documents = &self.schema.documents;
        let plain = || documents.find(reference).filter(|_| !reference.starts_with('#'));
        let found = documents.find(&uri::join(&self.found.base, reference)).or_else(plain);
        Some(Part::new(self.schema, found?))
    }
}
