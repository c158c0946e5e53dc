//! Flatten: the fields of structs inside a record become fields of the record.

use std::sync::Arc;

use connector::{Field, Kind, Record, Schema, Setting, SettingError, Settings, Value};

use super::data::{SchemaCache, data_of, data_of_mut, or_default, pairs, schema_like, values};
use crate::{Part, Transform, TransformError, TransformPlugin};

pub(super) const PLUGIN: TransformPlugin = TransformPlugin {
    class: "org.apache.kafka.connect.transforms.Flatten",
    has_parts: true,
    settings: &[DELIMITER],
    compat: &[],
    make,
};

const DELIMITER: Setting =
    Setting::string("delimiter", "Delimiter between the parts of a flattened field name.")
        .default(".");

struct Flatten {
    part: Part,
    delimiter: String,
    schemas: SchemaCache,
}

fn make(settings: &Settings, part: Part) -> Result<Box<dyn Transform>, SettingError> {
    let delimiter = settings.required(&DELIMITER)?.to_owned();
    Ok(Box::new(Flatten { part, delimiter, schemas: SchemaCache::default() }))
}

impl Transform for Flatten {
    fn apply(
        &mut self,
        mut record: Record,
        _: Option<i64>,
    ) -> Result<Option<Record>, TransformError> {
        if data_of(&record, self.part).value.is_null() {
            return Ok(Some(record));
        }
        let data = data_of_mut(&mut record, self.part);
        let value = std::mem::replace(&mut data.value, Value::Null);
        match data.schema.clone() {
            None => {
                let mut flat = Vec::new();
                self.objects("", value, &mut flat)?;
                data.value = Value::Map(flat);
            }
            Some(schema) => {
                let delimiter = &self.delimiter;
                data.schema = Some(self.schemas.get(&schema, |schema| {
                    let mut fields = Vec::new();
                    let outer = (schema.optional, schema.default.as_ref());
                    flatten_schema(schema, ("", delimiter), outer, &mut fields)?;
                    Ok(schema_like(schema, Kind::Struct(fields)))
                })?);
                let mut flat = Vec::new();
                structs(&schema, value, &mut flat)?;
                data.value = Value::Struct(flat);
            }
        }
        Ok(Some(record))
    }
}

impl Flatten {
    fn objects(
        &self,
        prefix: &str,
        value: Value,
        flat: &mut Vec<(Value, Value)>,
    ) -> Result<(), TransformError> {
        for (key, value) in pairs(value, "flattening")? {
            let key =
                key.as_text().ok_or_else(|| TransformError::new("a map key is not a string"))?;
            let name = join(prefix, &self.delimiter, key);
            match value {
                Value::Map(_) => self.objects(&name, value, flat)?,
                other => flat.push((Value::text(name), other)),
            }
        }
        Ok(())
    }
}

fn join(prefix: &str, delimiter: &str, name: &str) -> String {
    if prefix.is_empty() { name.to_owned() } else { format!("{prefix}{delimiter}{name}") }
}

fn flatten_schema(
    schema: &Schema,
    (prefix, delimiter): (&str, &str),
    (optional, default): (bool, Option<&Value>),
    flat: &mut Vec<Field>,
) -> Result<(), TransformError> {
    for (at, field) in schema.fields().iter().enumerate() {
        let name = join(prefix, delimiter, &field.name);
        let optional = optional || field.schema.optional;
        let outer = match default {
            Some(Value::Struct(values)) => values.get(at).filter(|value| !value.is_null()),
            _ => None,
        };
        let default = field.schema.default.as_ref().or(outer);
        match &field.schema.kind {
            Kind::Struct(_) => {
                flatten_schema(&field.schema, (&name, delimiter), (optional, default), flat)?;
            }
            Kind::Map(..) => {
                let what = format!(
                    "Flatten transformation does not support MAP for record with schemas (for field {name})."
                );
                return Err(TransformError(what));
            }
            _ => {
                let schema =
                    Schema { optional, default: default.cloned(), ..Schema::clone(&field.schema) };
                flat.push(Field { name: name.into(), schema: Arc::new(schema) });
            }
        }
    }
    Ok(())
}

/// Appends the values of all fields inside; those of a struct that is null are null.
fn structs(schema: &Schema, value: Value, flat: &mut Vec<Value>) -> Result<(), TransformError> {
    let is_null = value.is_null();
    let values = match value {
        Value::Null => vec![Value::Null; schema.fields().len()],
        other => values(other, "flattening")?,
    };
    for (field, value) in schema.fields().iter().zip(values) {
        let value = if is_null { value } else { or_default(field, value, false) };
        match &field.schema.kind {
            Kind::Struct(_) => structs(&field.schema, value, flat)?,
            _ => flat.push(value),
        }
    }
    Ok(())
}
