//! Writes values in JSONEachRow. ClickHouse wraps, clamps or truncates what does not fit a column,
//! so ranges are checked here.

use connector::{Kind, Schema, Value};
use connector_io::logical::Logical;

use crate::column_type::ColumnType;
use crate::number;
use crate::temporal;

/// What the server can store, and which changes of a value the config allows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ValueRules {
    /// `Date32` and `DateTime64` hold the years 1 to 9999, not only 1900 to 2299.
    pub(crate) is_wide: bool,
    /// A date out of range becomes the nearest one in range.
    pub(crate) saturates: bool,
    /// A number or a time loses the digits that its column does not keep.
    pub(crate) rounds: bool,
    /// A null becomes the default of a type that is not `Nullable`.
    pub(crate) fills_nulls: bool,
}

const NOT_NULLABLE: &str = "null, but the type is not Nullable; make it so, or to store its \
    default, add input_format_null_as_default=1 to clickhouseSettings";

/// Appends a value for a column. `Err` describes the value, and why it does not fit.
pub(crate) fn write(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    column: &ColumnType,
    rules: ValueRules,
) -> Result<(), String> {
    let logical = schema.map(|schema| Logical::decode(value, schema)).transpose()?.flatten();
    let logical = logical.as_ref();
    match column {
        _ if value.is_null() && (rules.fills_nulls || column.accepts_null()) => {
            out.extend_from_slice(b"null");
        }
        _ if value.is_null() => return Err(NOT_NULLABLE.to_owned()),
        ColumnType::Nullable(inner)
            if **inner == ColumnType::Uuid && value.as_text() == Some("") =>
        {
            out.extend_from_slice(b"null")
        }
        ColumnType::Nullable(inner) => write(out, value, schema, inner, rules)?,
        ColumnType::Integer { bits, signed } => {
            out.extend_from_slice(number::integer(value, logical, *bits, *signed)?.as_bytes());
        }
        ColumnType::Float { bits } => {
            out.extend_from_slice(number::float(value, logical, *bits, rules.rounds)?.as_bytes());
        }
        ColumnType::Decimal { precision, scale } => {
            let text = number::decimal(value, logical, *precision, *scale, rules.rounds)?;
            out.extend_from_slice(text.as_bytes());
        }
        ColumnType::Date
        | ColumnType::Date32
        | ColumnType::DateTime
        | ColumnType::DateTime64 { .. } => {
            temporal::write(out, value, logical, column, rules)?;
        }
        ColumnType::String => match (value, logical) {
            (Value::String(text), _) => string(out, text.as_bytes()),
            (_, None | Some(Logical::Duration(_))) => as_string(out, value, schema, rules)?,
            (_, Some(logical)) => string(out, logical.to_string().as_bytes()),
        },
        _ => match (column, value, logical) {
            (ColumnType::Point, _, Some(Logical::Geometry(geometry))) => {
                let (x, y) = geometry.point().ok_or("a geometry that is not a point")?;
                out.extend_from_slice(format!("[{x:?},{y:?}]").as_bytes());
            }
            (ColumnType::Json, Value::String(text), _) => json_object(out, text)?,
            (ColumnType::Tuple(_) | ColumnType::Json, Value::Struct(_), _) | (_, _, None) => {
                physical(out, value, schema, column, rules)?;
            }
            (_, _, Some(logical)) => string(out, logical.to_string().as_bytes()),
        },
    }
    Ok(())
}

/// Appends the JSON text of a value as a string.
fn as_string(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    rules: ValueRules,
) -> Result<(), String> {
    let mut json = Vec::new();
    physical(&mut json, value, schema, &ColumnType::Any, rules)?;
    if json.starts_with(b"\"") {
        out.append(&mut json)
    } else {
        string(out, &json)
    }
    Ok(())
}

/// Appends a JSON text without quotes. It is validated, so that it cannot end its row.
fn json_object(out: &mut Vec<u8>, text: &str) -> Result<(), String> {
    let object = serde_json::from_str::<serde_json::Map<String, serde_json::Value>>(text);
    object.map_err(|_| "a string that is not a JSON object")?;
    out.extend_from_slice(text.trim().as_bytes());
    Ok(())
}

/// Appends a value by its physical type.
fn physical(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    column: &ColumnType,
    rules: ValueRules,
) -> Result<(), String> {
    match value {
        Value::Null => out.extend_from_slice(b"null"),
        Value::Boolean(value) => out.extend_from_slice(value.to_string().as_bytes()),
        Value::String(text) => string(out, text.as_bytes()),
        Value::Bytes(bytes) => string(out, bytes),
        Value::Number(text) => out.extend_from_slice(text.as_bytes()),
        Value::Float32(_) | Value::Float64(_) => {
            let bits = if matches!(value, Value::Float32(_)) { 32 } else { 64 };
            out.extend_from_slice(number::float(value, None, bits, true)?.as_bytes());
        }
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => {
            out.extend_from_slice(value.as_integer().unwrap_or_default().to_string().as_bytes());
        }
        Value::Array(values) => {
            let element = match schema.map(|schema| &schema.kind) {
                Some(Kind::Array(element)) => Some(&**element),
                _ => None,
            };
            out.push(b'[');
            for (at, entry) in values.iter().enumerate() {
                out.extend_from_slice(if at > 0 { b"," } else { b"" });
                write(out, entry, element, member_type(column, at, None), rules)?;
            }
            out.push(b']');
        }
        Value::Map(_) | Value::Struct(_) => object(out, value, schema, column, rules)?,
    }
    Ok(())
}

fn object(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    column: &ColumnType,
    rules: ValueRules,
) -> Result<(), String> {
    let mut members = Vec::new();
    match (value, schema.map(|schema| &schema.kind)) {
        (Value::Struct(values), Some(Kind::Struct(fields))) => {
            for (field, entry) in fields.iter().zip(values) {
                members.push((
                    Value::String(field.name.clone()),
                    None,
                    entry,
                    Some(&*field.schema),
                ));
            }
        }
        (Value::Map(pairs), Some(Kind::Map(keys, values))) => {
            for (key, entry) in pairs {
                members.push((key.clone(), Some(&**keys), entry, Some(&**values)));
            }
        }
        (Value::Map(pairs), _) => {
            members.extend(pairs.iter().map(|(key, entry)| (key.clone(), None, entry, None)));
        }
        _ => return Err("a struct without a schema".to_owned()),
    }
    let key_type = if let ColumnType::Map(key, _) = column { key } else { &ColumnType::String };
    out.push(b'{');
    for (at, (key, key_schema, entry, schema)) in members.into_iter().enumerate() {
        out.extend_from_slice(if at > 0 { b"," } else { b"" });
        let name = key.as_text().map(|name| element_name(column, name));
        let mut json = Vec::new();
        write(&mut json, name.as_ref().unwrap_or(&key), key_schema, key_type, rules)?;
        if json.starts_with(b"\"") {
            out.append(&mut json)
        } else {
            string(out, &json)
        }
        out.push(b':');
        let name = name.as_ref().and_then(Value::as_text);
        write(out, entry, schema, member_type(column, at, name), rules)?;
    }
    out.push(b'}');
    Ok(())
}

/// The name of a tuple's element, which may differ from that of its field in case.
fn element_name(column: &ColumnType, field: &str) -> Value {
    let ColumnType::Tuple(elements) = column else { return Value::text(field) };
    let found = crate::members::find(elements.iter().map(|(name, _)| (name.as_str(), ())), field);
    Value::text(found.map_or(field, |(name, ())| name))
}

fn member_type<'a>(column: &'a ColumnType, at: usize, name: Option<&str>) -> &'a ColumnType {
    let found = match (column, name) {
        (ColumnType::Array(element) | ColumnType::Map(_, element), _) => return element,
        (ColumnType::Tuple(elements), None) => elements.get(at),
        (ColumnType::Tuple(elements), Some(name)) => elements.iter().find(|(it, _)| it == name),
        _ => None,
    };
    found.map_or(&ColumnType::Any, |(_, element)| element)
}

/// Appends a JSON string. Bytes that are not UTF-8 stay as they are, which ClickHouse accepts.
pub(crate) fn string(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    let mut rest = bytes;
    while let Some(at) = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..=0x1f)) {
        out.extend_from_slice(&rest[..at]);
        match rest[at] {
            byte @ 0..=0x1f => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            byte => out.extend_from_slice(&[b'\\', byte]),
        }
        rest = &rest[at + 1..];
    }
    out.extend_from_slice(rest);
    out.push(b'"');
}

#[cfg(test)]
#[path = "value_tests.rs"]
mod tests;
