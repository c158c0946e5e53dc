//! Data as JSON in the form that Confluent's converter gives it.

use ::schema::json::write_text;
use connector::{Kind, Schema, Value};

use super::read_schema::is_union;
use crate::Error;
use crate::json::{Options, write as json};

/// Returns the JSON of a value; `None` if there is nothing to write, not even null.
pub(super) fn value(
    schema: &Schema,
    value: &Value,
    options: Options,
) -> Result<Option<String>, Error> {
    let mut out = String::new();
    Ok(write(&mut out, schema, value, options)?.then_some(out))
}

/// Appends a value. Returns whether there is one: null is left out if its schema does not allow it.
fn write(
    out: &mut String,
    schema: &Schema,
    value: &Value,
    options: Options,
) -> Result<bool, Error> {
    let value = match (value, &schema.default) {
        (Value::Null, Some(default)) if options.writes_default(schema) => default,
        (Value::Null, _) => {
            out.push_str(if schema.optional { "null" } else { "" });
            return Ok(schema.optional);
        }
        _ => value,
    };
    match (&schema.kind, value) {
        (Kind::Array(element), Value::Array(values)) => {
            json::list(out, values, |out, value| item(out, element, value, options))?;
        }
        (Kind::Map(key, element), Value::Map(pairs)) if has_texts_as_keys(key) => {
            out.push('{');
            for (at, (name, value)) in pairs.iter().enumerate() {
                out.push_str(if at > 0 { "," } else { "" });
                let name = name.as_text();
                write_text(out, name.ok_or_else(|| Error::data("a map key is not a string"))?);
                out.push(':');
                item(out, element, value, options)?;
            }
            out.push('}');
        }
        (Kind::Map(key, element), Value::Map(pairs)) => {
            json::list(out, pairs, |out, (name, value)| {
                out.push_str("{\"key\":");
                item(out, key, name, options)?;
                out.push_str(",\"value\":");
                item(out, element, value, options)?;
                out.push('}');
                Ok(())
            })?;
        }
        (Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
            let mut pairs = fields.iter().zip(values);
            if is_union(schema) {
                return match pairs.find(|(_, value)| !value.is_null()) {
                    Some((field, value)) => write(out, &field.schema, value, options),
                    None => write(out, schema, &Value::Null, options),
                };
            }
            let start = out.len();
            for (field, value) in pairs {
                let before = out.len();
                out.push(if before == start { '{' } else { ',' });
                write_text(out, &field.name);
                out.push(':');
                let is_there = write(out, &field.schema, value, options)
                    .map_err(|error| error.inside(&field.name))?;
                if !is_there {
                    out.truncate(before);
                }
            }
            out.push_str(if out.len() == start { "{}" } else { "}" });
        }
        _ => json::value(out, Some(schema), value, options)?,
    }
    Ok(true)
}

/// Appends a value that has to be there.
fn item(out: &mut String, schema: &Schema, value: &Value, options: Options) -> Result<(), Error> {
    if !write(out, schema, value, options)? {
        out.push_str("null");
    }
    Ok(())
}

/// Other maps are lists of objects with a key and a value.
pub(super) fn has_texts_as_keys(key: &Schema) -> bool {
    key.kind == Kind::String && !key.optional
}
