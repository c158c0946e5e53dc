//! The formats with schemas: AVRO, JSON_SR and PROTOBUF. Kafka Connect's converters do the
//! encoding, as in ksqlDB; this module maps columns to their schemas and data.

pub(crate) mod generate;
pub(crate) mod infer;
mod read;
mod text;
mod write;

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use convert::{Payload, SchemaType};
pub use generate::key_record_name;
pub(crate) use generate::{generate, generate_protobuf};
pub use infer::{Inferred, infer};
pub(crate) use infer::{columns, is_json_union};
pub(crate) use read::{Conversion, RegistryReader, require_null, scalar};
use schema::framing::{Part, SchemaId};
use schema::{Checks, ReferencedSchema};
use serde::{Deserialize, Serialize};
use sql_types::Value;
pub use text::ProtobufText;
pub(crate) use write::RegistryWriter;

use crate::{Error, Result};

/// A schema of the registry, with all that is needed to use it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistrySchema {
    pub id: i32,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub schema_type: String,
    pub schema: String,
    /// The names and texts of the schemas that it refers to; each needs only earlier ones.
    pub references: Vec<(String, String)>,
}

/// Where a [`crate::Reader`] finds the schemas that records name. It asks again only after an error.
pub trait Schemas: Send + Sync {
    /// # Errors
    /// [`Error::Invalid`] if the registry has no such schema, else [`Error::Unavailable`].
    fn by_id(&self, id: SchemaId) -> Result<RegistrySchema>;

    /// Returns the versions of the subject under which a topic's values have the schema with this ID,
    /// from the oldest to the newest, with the deleted ones. None if that schema itself was deleted.
    ///
    /// # Errors
    /// [`Error::Unavailable`].
    fn versions(&self, _topic: &str, _id: i32) -> Result<Arc<[RegistrySchema]>> {
        Ok(Arc::default())
    }

    /// Whether [`Schemas::apply_rules`] may change or reject the keys or values that name the same schema
    /// as this one. If not, a reader skips it for a batch of them.
    ///
    /// # Errors
    /// [`Error::Unavailable`].
    fn has_rules(
        &self,
        _topic: &str,
        _part: Part,
        _bytes: &[u8],
        _header: Option<&[u8]>,
    ) -> Result<bool> {
        Ok(true)
    }

    /// Applies the rules for readers to a key or value, and returns its replacement if they have
    /// changed it. `header` is the value of the record's [`Part::header`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if a rule rejects the record, else [`Error::Unavailable`].
    fn apply_rules(
        &self,
        _topic: &str,
        _part: Part,
        _bytes: &[u8],
        _header: Option<&[u8]>,
    ) -> Result<Option<Bytes>> {
        Ok(None)
    }
}

impl RegistrySchema {
    pub(crate) fn is_protobuf(&self) -> bool {
        self.schema_type == "PROTOBUF"
    }

    pub(crate) fn payload(&self, message: &[usize]) -> Result<Box<dyn Payload>> {
        let all = [SchemaType::Avro, SchemaType::Json, SchemaType::Protobuf];
        let schema_type = all.into_iter().find(|known| known.name() == self.schema_type);
        let unknown = || Error::Invalid(format!("unknown schema type {}", self.schema_type));
        Ok(convert::finite_payload(
            schema_type.ok_or_else(unknown)?,
            &self.schema,
            &self.references,
            message,
        )?)
    }

    /// Returns the indexes of the Protobuf message with that name, or of the first.
    fn message(&self, full_name: Option<&str>) -> Result<Vec<usize>> {
        let Some(name) = full_name.filter(|_| self.is_protobuf()) else {
            return Ok(vec![0]);
        };
        let messages = self.protobuf()?.messages();
        let exact = messages.iter().find(|(known, _)| known == name);
        let found = exact
            .or_else(|| messages.iter().find(|(known, _)| known.ends_with(&format!(".{name}"))));
        let missing =
            || Error::Invalid(format!("The schema with ID {} has no message {name}", self.id));
        found.map(|(_, indexes)| indexes.clone()).ok_or_else(missing)
    }

    fn protobuf(&self) -> Result<schema::protobuf::Schema> {
        let references: Vec<_> = self
            .references
            .iter()
            .map(|(name, schema)| ReferencedSchema { name, schema })
            .collect();
        schema::protobuf::Schema::parse(&self.schema, &references, Checks::Stored)
            .map_err(|error| Error::Invalid(format!("invalid schema: {error}")))
    }

    fn check_type(&self, expected: &str) -> Result<()> {
        let RegistrySchema { id, schema_type, .. } = self;
        if schema_type == expected {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "the schema with ID {id} has the type {schema_type}, not {expected}"
        )))
    }
}

/// Returns the field of a schema that stands for a column: by its name, or else as inference and
/// Avro change names.
pub(crate) fn find_field(fields: &[connector::Field], name: &str) -> Option<usize> {
    let folded = |name: &str| generate::avro_name(name).to_uppercase();
    let exact = fields.iter().position(|field| &*field.name == name);
    exact.or_else(|| {
        fields.iter().position(|field| {
            folded(&field.name) == generate::avro_name(name)
                || *field.name == generate::avro_name(name)
        })
    })
}

/// Makes a map, in which the last entry of each key counts.
pub(crate) fn distinct_entries(mut entries: Vec<(Value, Value)>) -> Value {
    if entries.len() > 1 {
        let mut seen = HashSet::new();
        entries.reverse();
        entries.retain(|(key, _)| seen.insert(key.clone()));
        entries.reverse();
    }
    Value::Map(entries.into())
}
