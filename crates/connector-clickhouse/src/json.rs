//! Values as ClickHouse reads them in JSONEachRow.

use connector::{Kind, Schema, Value, logical};

/// The type of a column without what only says how it is stored.
pub(crate) fn bare(mut type_name: &str) -> &str {
    for wrapper in ["LowCardinality(", "Nullable("] {
        if let Some(inner) = type_name.strip_prefix(wrapper) {
            type_name = inner.strip_suffix(')').unwrap_or(inner);
        }
    }
    type_name
}

/// Appends a value for a column of this type. `Err` says why it cannot be written.
pub(crate) fn value(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    column: &str,
) -> Result<(), String> {
    let column = bare(column);
    let name = schema.and_then(|schema| schema.name.as_deref()).unwrap_or_default();
    if let Some(number) = value.as_integer()
        && (column.starts_with("DateTime") || column.starts_with("Date"))
        && let Some(micros) = micros(name, number)
    {
        let at = jiff::Timestamp::from_microsecond(micros);
        let at = at.map_err(|_| "a timestamp after the year 9999".to_owned())?;
        let pattern = match column {
            _ if !column.starts_with("DateTime") => "\"%Y-%m-%d\"",
            _ if column.starts_with("DateTime64") => "\"%Y-%m-%dT%H:%M:%S.%6fZ\"",
            _ => "\"%Y-%m-%dT%H:%M:%SZ\"",
        };
        let text = at.strftime(pattern).to_string();
        out.extend_from_slice(text.as_bytes());
        return Ok(());
    }
    match value {
        Value::Null => out.extend_from_slice(b"null"),
        Value::Boolean(value) => out.extend_from_slice(value.to_string().as_bytes()),
        Value::Float32(value) if value.is_finite() => {
            out.extend_from_slice(format!("{value:?}").as_bytes());
        }
        Value::Float64(value) if value.is_finite() => {
            out.extend_from_slice(format!("{value:?}").as_bytes());
        }
        Value::Float32(value) => text(out, special(f64::from(*value)).as_bytes()),
        Value::Float64(value) => text(out, special(*value).as_bytes()),
        Value::String(value) => text(out, value.as_bytes()),
        Value::Bytes(bytes) if name == logical::DECIMAL => {
            let scale = schema.and_then(|schema| schema.parameters.get("scale")?.parse().ok());
            let number = connector::Decimal::from_bytes(bytes, scale.unwrap_or(0));
            let number = number.ok_or("a decimal with too many digits")?;
            text(out, number.plain().as_bytes());
        }
        Value::Bytes(bytes) => text(out, bytes),
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => {
            return nested(out, value, schema, column);
        }
        number => {
            let number = number.as_integer().unwrap_or_default();
            out.extend_from_slice(number.to_string().as_bytes());
        }
    }
    Ok(())
}

/// Appends an array, a map or a struct.
fn nested(
    out: &mut Vec<u8>,
    value: &Value,
    schema: Option<&Schema>,
    column: &str,
) -> Result<(), String> {
    let kind = schema.map(|schema| &schema.kind);
    let comma = |at: usize| if at > 0 { &b","[..] } else { b"" };
    match value {
        Value::Array(values) => {
            let element =
                if let Some(Kind::Array(element)) = kind { Some(&**element) } else { None };
            let inner = column.strip_prefix("Array(").and_then(|rest| rest.strip_suffix(')'));
            out.push(b'[');
            for (at, entry) in values.iter().enumerate() {
                out.extend_from_slice(comma(at));
                self::value(out, entry, element, inner.unwrap_or_default())?;
            }
            out.push(b']');
        }
        Value::Map(pairs) => {
            let element =
                if let Some(Kind::Map(_, element)) = kind { Some(&**element) } else { None };
            out.push(b'{');
            for (at, (key, entry)) in pairs.iter().enumerate() {
                out.extend_from_slice(comma(at));
                match (key.as_text(), key.as_integer()) {
                    (Some(key), _) => text(out, key.as_bytes()),
                    (_, Some(key)) => text(out, key.to_string().as_bytes()),
                    _ => return Err("a map whose keys are not strings or numbers".to_owned()),
                }
                out.push(b':');
                self::value(out, entry, element, "")?;
            }
            out.push(b'}');
        }
        Value::Struct(values) => {
            let fields = schema.map_or(&[][..], Schema::fields);
            out.push(b'{');
            for (at, (field, entry)) in fields.iter().zip(values).enumerate() {
                out.extend_from_slice(comma(at));
                text(out, field.name.as_bytes());
                out.push(b':');
                self::value(out, entry, Some(&field.schema), "")?;
            }
            out.push(b'}');
        }
        _ => return Err("not an array, map or struct".to_owned()),
    }
    Ok(())
}

/// Returns microseconds since 1970 if the schema's name says that the number is a time.
fn micros(name: &str, number: i64) -> Option<i64> {
    match name {
        logical::DATE | "io.debezium.time.Date" => number.checked_mul(86_400_000_000),
        logical::TIMESTAMP | "io.debezium.time.Timestamp" => number.checked_mul(1000),
        "io.debezium.time.MicroTimestamp" => Some(number),
        "io.debezium.time.NanoTimestamp" => Some(number.div_euclid(1000)),
        _ => None,
    }
}

fn special(number: f64) -> &'static str {
    match number {
        number if number.is_nan() => "nan",
        number if number > 0.0 => "inf",
        _ => "-inf",
    }
}

/// Appends a text. Bytes that are not UTF-8 stay as they are, which ClickHouse takes.
pub(crate) fn text(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    for byte in bytes {
        match byte {
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', *byte]),
            0..=0x1f => out.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            _ => out.push(*byte),
        }
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_fit_the_column_they_are_for() {
        let written = |value: &Value, schema: &Schema, column: &str| {
            let mut out = Vec::new();
            super::value(&mut out, value, Some(schema), column).map(|()| out)
        };
        let timestamp = Schema::new(Kind::Int64).named(logical::TIMESTAMP);
        let at = Value::Int64(1_577_836_800_123);
        for (column, expected) in [
            ("DateTime64(3)", "\"2020-01-01T00:00:00.123000Z\""),
            ("Nullable(DateTime)", "\"2020-01-01T00:00:00Z\""),
            ("Date", "\"2020-01-01\""),
            ("Int64", "1577836800123"),
        ] {
            let written = written(&at, &timestamp, column).expect(column);
            assert_eq!(String::from_utf8_lossy(&written), expected, "{column}");
        }
        let bytes = Schema::new(Kind::Bytes);
        let written = written(&Value::Bytes(vec![b'"', 0, 0xff].into()), &bytes, "String");
        assert_eq!(written, Ok(b"\"\\\"\\u0000\xff\"".to_vec()));
    }
}
