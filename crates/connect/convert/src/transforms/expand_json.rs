//! Turns the JSON payload of an outbox event into a struct, with a schema inferred as by Debezium.

use std::sync::Arc;

use ::schema::json::{Dialect, Json, Number, Value as JsonValue, read_at_most};
use ::schema::limits::MAX_RECORD_BYTES;
use connector::debezium::Adjustment;
use connector::{Field, Kind, Schema, Value};

#[derive(Clone, Copy)]
pub(super) struct Expansion {
    /// Whether a null is an optional bytes field; otherwise it is left out.
    pub(super) keeps_nulls: bool,
    pub(super) adjustment: Adjustment,
}

/// The payload has no schema: its arrays mix types, or a number is too large.
struct NoSchema;

impl Expansion {
    /// Returns `None` unless the text is a JSON object that has a schema.
    pub(super) fn expand(self, name: &str, text: &str) -> Option<(Value, Arc<Schema>)> {
        let json =
            read_at_most(text, Dialect::Floats, MAX_RECORD_BYTES, "bytes of a record").ok()?;
        json.as_object()?;
        let schema = self.schema(name, &json).ok()??;
        Some((self.value(&json, &schema), Arc::new(schema)))
    }

    /// Nulls and empty arrays say nothing of their type, and have no schema.
    fn schema(self, name: &str, json: &Json) -> Result<Option<Schema>, NoSchema> {
        let kind = match &json.value {
            JsonValue::Null if self.keeps_nulls => Kind::Bytes,
            JsonValue::Null => return Ok(None),
            JsonValue::Bool(_) => Kind::Boolean,
            JsonValue::Text(_) => Kind::String,
            JsonValue::Number(Number::Int(n)) if i32::try_from(*n).is_ok() => Kind::Int32,
            JsonValue::Number(Number::Int(_)) => Kind::Int64,
            JsonValue::Number(Number::Big(_)) => return Err(NoSchema),
            JsonValue::Number(_) => Kind::Float64,
            JsonValue::Array(elements) => {
                let mut merged = None;
                for element in elements {
                    merged = match (merged, self.schema(name, element)?) {
                        (Some(one), Some(other)) => Some(merge(&one, &other)?),
                        (one, other) => one.or(other),
                    };
                }
                match merged {
                    Some(element) => Kind::Array(Arc::new(element)),
                    None => return Ok(None),
                }
            }
            JsonValue::Object(members) => {
                let mut fields = Vec::new();
                for (key, member) in members.iter() {
                    let key = self.adjustment.field_name(key);
                    let schema = self.schema(&format!("{name}.{key}"), member)?;
                    fields.extend(schema.map(|schema| (key, schema)));
                }
                return Ok(Some(Schema::of_fields(fields).named(name).optional()));
            }
        };
        Ok(Some(Schema::new(kind).optional()))
    }

    fn value(self, json: &Json, schema: &Schema) -> Value {
        match (&json.value, &schema.kind) {
            (JsonValue::Bool(value), _) => Value::Boolean(*value),
            (JsonValue::Text(text), _) => Value::text(text.as_str()),
            (JsonValue::Number(Number::Int(n)), Kind::Int32) => Value::Int32(*n as i32),
            (JsonValue::Number(Number::Int(n)), Kind::Int64) => Value::Int64(*n),
            (JsonValue::Number(number), _) => Value::Float64(number.as_f64()),
            (JsonValue::Array(elements), Kind::Array(element)) => {
                Value::Array(elements.iter().map(|json| self.value(json, element)).collect())
            }
            (JsonValue::Object(members), Kind::Struct(fields)) => {
                let mut values = vec![Value::Null; fields.len()];
                for (key, member) in members.iter() {
                    if let Some((at, field)) = schema.field(&self.adjustment.field_name(key)) {
                        values[at] = self.value(member, &field.schema);
                    }
                }
                Value::Struct(values)
            }
            _ => Value::Null,
        }
    }
}

/// The schema that holds the values of two elements of an array.
fn merge(one: &Schema, other: &Schema) -> Result<Schema, NoSchema> {
    let kind = match (&one.kind, &other.kind) {
        (Kind::Bytes, _) => return Ok(other.clone()),
        (_, Kind::Bytes) => return Ok(one.clone()),
        (Kind::Int32 | Kind::Int64, Kind::Int64) | (Kind::Int64, Kind::Int32) => Kind::Int64,
        (Kind::Int32, Kind::Float64) | (Kind::Float64, Kind::Int32) => Kind::Float64,
        (Kind::Array(one), Kind::Array(other)) => Kind::Array(Arc::new(merge(one, other)?)),
        (Kind::Struct(fields), Kind::Struct(others)) => {
            let mut fields: Vec<Field> = fields.clone();
            for other in others {
                match fields.iter_mut().find(|field| field.name == other.name) {
                    Some(field) => field.schema = merge(&field.schema, &other.schema)?.into(),
                    None => fields.push(other.clone()),
                }
            }
            Kind::Struct(fields)
        }
        (kind, other) if kind == other => kind.clone(),
        _ => return Err(NoSchema),
    };
    Ok(Schema { kind, ..one.clone() })
}
