//! Traversal of a schema, for callers that convert it to something other than shapes.

use super::Schema;
use super::documents::Found;
use super::uri;
use crate::json::Json;

/// A subschema, with the context that resolves its references.
#[derive(Clone, Debug)]
pub struct Part<'a> {
    schema: &'a Schema,
    found: Found<'a>,
}

impl Schema {
    /// The root schema.
    pub fn part(&self) -> Part<'_> {
        Part::new(self, self.documents.first())
    }
}

impl<'a> Part<'a> {
    fn new(schema: &'a Schema, found: Found<'a>) -> Self {
        let base = found.draft.base_inside(found.schema, &found.base);
        Part { schema, found: Found { base, ..found } }
    }

    /// The JSON of the subschema.
    pub fn json(&self) -> &'a Json {
        self.found.schema
    }

    /// Returns a subschema with its context.
    pub fn inside(&self, schema: &'a Json) -> Part<'a> {
        Part::new(self.schema, Found { schema, ..self.found.clone() })
    }

    /// Resolves a `$ref` in this schema. In a parsed schema this succeeds unless the target is a
    /// meta-schema.
    pub fn referred(&self, reference: &str) -> Option<Part<'a>> {
        let documents = &self.schema.documents;
        let plain = || documents.find(reference).filter(|_| !reference.starts_with('#'));
        let found = documents.find(&uri::join(&self.found.base, reference)).or_else(plain);
        Some(Part::new(self.schema, found?))
    }
}
