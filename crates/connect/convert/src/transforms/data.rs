//! What transforms have in common: the part they change, its schema, and defaults of fields.

use std::sync::Arc;

use connector::{Data, Field, Kind, Record, Schema, SchemaMap, Value};

use crate::{Part, TransformError};

/// Changed schemas by the original ones, so that a schema is not made anew for every record.
#[derive(Debug, Default)]
pub struct SchemaCache {
    changed: SchemaMap<Arc<Schema>>,
}

impl SchemaCache {
    /// Returns what `make` made of the schema, now or before. It must depend on nothing else of the
    /// record.
    ///
    /// # Errors
    /// What `make` returns.
    pub fn get(
        &mut self,
        schema: &Arc<Schema>,
        make: impl FnOnce(&Schema) -> Result<Schema, TransformError>,
    ) -> Result<Arc<Schema>, TransformError> {
        self.changed.get_or_try_insert(schema, || make(schema).map(Arc::new)).cloned()
    }
}

/// The key or the value of a record.
pub fn data_of(record: &Record, part: Part) -> &Data {
    if part == Part::Key { &record.key } else { &record.value }
}

/// The key or the value of a record, to be changed.
pub fn data_of_mut(record: &mut Record, part: Part) -> &mut Data {
    if part == Part::Key { &mut record.key } else { &mut record.value }
}

/// A schema of another kind with the same name, version, documentation and parameters.
pub fn schema_like(schema: &Schema, kind: Kind) -> Schema {
    Schema {
        name: schema.name.clone(),
        version: schema.version,
        doc: schema.doc.clone(),
        parameters: schema.parameters.clone(),
        ..Schema::new(kind)
    }
}

/// The value of a field; its default if it is null, and `replace` says so or the field is required.
pub fn or_default(field: &Field, value: Value, replace: bool) -> Value {
    match (&field.schema.default, value.is_null() && (replace || !field.schema.optional)) {
        (Some(default), true) => default.clone(),
        _ => value,
    }
}

impl TransformError {
    pub(super) fn new(text: impl Into<String>) -> Self {
        TransformError(text.into())
    }
}

/// The fields of an object without a schema.
pub(super) fn pairs(value: Value, purpose: &str) -> Result<Vec<(Value, Value)>, TransformError> {
    match value {
        Value::Map(pairs) => Ok(pairs),
        _ => Err(TransformError(format!(
            "Only Map objects supported in absence of schema for [{purpose}]"
        ))),
    }
}

/// The values of a struct, in the order of its fields.
pub(super) fn values(value: Value, purpose: &str) -> Result<Vec<Value>, TransformError> {
    match value {
        Value::Struct(values) => Ok(values),
        _ => Err(TransformError(format!("Only Struct objects supported for [{purpose}]"))),
    }
}

/// Sets a field of an object without a schema.
pub(super) fn put(pairs: &mut Vec<(Value, Value)>, name: &str, value: Value) {
    match pairs.iter_mut().find(|(key, _)| key.as_text() == Some(name)) {
        Some((_, old)) => *old = value,
        None => pairs.push((Value::text(name), value)),
    }
}
