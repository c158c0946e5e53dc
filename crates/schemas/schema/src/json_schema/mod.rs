//! JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12, as Confluent's registry stores and compares it;
//! and records checked against it.

mod compatibility;
mod documents;
mod draft;
mod example;
mod load;
mod meta;
mod part;
mod pattern;
mod shape;
mod uri;
mod validate;

use std::sync::{Arc, OnceLock};

use sorting::SharedSort as _;

use crate::json::{self, Dialect, Json, Object, Value};
use crate::{Checks, Error, ReferencedSchema};

pub use compatibility::Policy;
pub use part::Part;
pub(crate) use validate::has_format;

use documents::Documents;
use shape::{ShapeId, Shapes};

/// A parsed schema.
#[derive(Clone, Debug)]
pub struct Schema {
    documents: Arc<Documents>,
    shapes: Shapes,
    top: ShapeId,
    canonical: String,
    /// Made for the first record, since a registry parses schemas without checking any.
    compiled: Arc<OnceLock<Result<validate::Compiled, Error>>>,
}

impl Schema {
    /// Parses a schema. A reference is named as the `$ref` that needs it, without a fragment.
    pub fn parse(
        text: &str,
        references: &[ReferencedSchema<'_>],
        checks: Checks,
    ) -> Result<Self, Error> {
        let json = json::read(text, Dialect::Plain)?;
        if json.as_object().is_none() && json.as_bool().is_none() {
            let what = format!("a schema must be an object or a boolean, not {}", json.kind());
            return Err(Error::in_text(text, json.offset as usize, "", what));
        }
        let canonical = json.to_string();
        let documents = Documents::new(json, references)?;
        let (shapes, top) = load::load(text, &documents, checks)?;
        Ok(Schema {
            documents: Arc::new(documents),
            shapes,
            top,
            canonical,
            compiled: Arc::default(),
        })
    }

    /// The text that a registry stores and returns.
    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    /// The text that `normalize=true` stores: all objects with their fields sorted.
    pub fn normalized(&self) -> String {
        sorted(self.documents.top()).to_string()
    }

    /// The schema's title.
    pub fn title(&self) -> Option<&str> {
        self.documents.top().get("title")?.as_text()
    }

    /// Whether both are stored as the same text.
    pub fn equivalent(&self, other: &Schema) -> bool {
        self.canonical == other.canonical
    }

    /// A hash that is the same for [`equivalent`](Self::equivalent) schemas, within one process.
    pub fn fingerprint(&self) -> u64 {
        crate::json::fingerprint(&self.canonical)
    }
}

fn sorted(json: &Json) -> Json {
    let value = match &json.value {
        Value::Array(values) => Value::Array(values.iter().map(sorted).collect()),
        Value::Object(object) => {
            let mut fields: Vec<_> =
                object.iter().map(|(name, value)| (name.clone(), sorted(value))).collect();
            // Java sorts strings by their UTF-16 units.
            fields.shared_sort_by(|(one, _), (other, _)| {
                one.encode_utf16().cmp(other.encode_utf16())
            });
            Value::Object(Box::new(fields.into_iter().collect::<Object>()))
        }
        other => other.clone(),
    };
    Json { offset: json.offset, value }
}
