//! Writes the `DEFAULT` that gives older rows their value in a new column.

use std::fmt::Write as _;

use connector::{Kind, Refused, Schema, Value};

use crate::column_type::ColumnType;
use crate::value::{self, ValueRules};

/// Returns the expression for a column of the type `of`. `Err` describes the value.
pub(crate) fn expression(
    value: &Value,
    schema: &Schema,
    of: &str,
    rules: ValueRules,
) -> Result<String, Refused> {
    let text = text(value, schema, &ColumnType::parse(of), rules)?;
    Ok(format!("CAST({} AS {of})", quoted(&text)))
}

fn quoted(text: &[u8]) -> String {
    let mut quoted = String::from("'");
    for byte in text {
        match byte {
            b' '..=b'~' if !matches!(byte, b'\'' | b'\\') => quoted.push(char::from(*byte)),
            _ => _ = write!(quoted, "\\x{byte:02x}"),
        }
    }
    quoted + "'"
}

/// The text that a cast reads as the value.
fn text(
    value: &Value,
    schema: &Schema,
    of: &ColumnType,
    rules: ValueRules,
) -> Result<Vec<u8>, Refused> {
    let items = match (value, &schema.kind, of) {
        (_, _, ColumnType::Nullable(inner)) => return text(value, schema, inner, rules),
        (Value::Array(items), Kind::Array(element), ColumnType::Array(inner)) => {
            let items = items.iter().map(|it| item(it, element, inner, rules));
            format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(","))
        }
        (Value::Map(pairs), Kind::Map(key, element), ColumnType::Map(keys, values)) => {
            let pair = |it: &(Value, Value)| {
                Ok(format!(
                    "{}:{}",
                    item(&it.0, key, keys, rules)?,
                    item(&it.1, element, values, rules)?
                ))
            };
            format!(
                "{{{}}}",
                pairs.iter().map(pair).collect::<Result<Vec<_>, Refused>>()?.join(",")
            )
        }
        (Value::Bytes(bytes), _, ColumnType::String) if schema.name.is_none() => {
            return Ok(bytes.to_vec());
        }
        _ => {
            let mut json = Vec::new();
            value::write(&mut json, value, Some(schema), of, rules).map_err(Refused)?;
            let Ok(text) = serde_json::from_slice::<String>(&json) else { return Ok(json) };
            // A cast does not read ISO 8601, and the column's time zone is UTC.
            if matches!(of, ColumnType::DateTime64 { .. }) {
                text.replace('T', " ").replace('Z', "")
            } else {
                text
            }
        }
    };
    Ok(items.into_bytes())
}

/// The same inside an array or a map.
fn item(
    value: &Value,
    schema: &Schema,
    of: &ColumnType,
    rules: ValueRules,
) -> Result<String, Refused> {
    if value.is_null() {
        return Ok("NULL".to_owned());
    }
    let text = text(value, schema, of, rules)?;
    Ok(match of {
        ColumnType::Nullable(inner) => return item(value, schema, inner, rules),
        ColumnType::Integer { .. }
        | ColumnType::Float { .. }
        | ColumnType::Decimal { .. }
        | ColumnType::Array(_)
        | ColumnType::Map(..) => String::from_utf8_lossy(&text).into_owned(),
        _ if schema.kind == Kind::Boolean => String::from_utf8_lossy(&text).into_owned(),
        _ => quoted(&text),
    })
}
