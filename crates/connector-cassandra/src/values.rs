//! The bytes of values for the types of columns.

use std::net::IpAddr;
use std::str::FromStr as _;

use bytes::BufMut;
use connector::{Decimal, Schema, Value, logical};
use jiff::civil;

use crate::wire::{Kind, put_long};

/// The day 1970-01-01 in the numbers of dates.
const EPOCH: i64 = 1 << 31;

/// Returns the bytes of a value; `None` if it is null. `Err` says why it does not fit.
pub(crate) fn encode(
    kind: &Kind,
    value: &Value,
    schema: Option<&Schema>,
) -> Result<Option<Vec<u8>>, String> {
    let text = value.as_text();
    let bytes = match (kind, value) {
        (_, Value::Null) => return Ok(None),
        (Kind::Text, _) => plain(value, schema)?.into_bytes(),
        (Kind::Whole(size), _) => whole(*size, value, schema)?,
        (Kind::Blob, Value::Bytes(bytes)) => bytes.to_vec(),
        (Kind::Boolean, Value::Boolean(value)) => vec![u8::from(*value)],
        (Kind::Boolean, _) => match text {
            Some("true") => vec![1],
            Some("false") => vec![0],
            _ => return unfit("a boolean", value),
        },
        (Kind::Decimal, _) => {
            let number = number(value, schema)?;
            let mut out = number.scale().to_be_bytes().to_vec();
            out.extend(number.to_bytes());
            out
        }
        (Kind::Varint, _) => {
            let number = number(value, schema)?.with_scale(0);
            number.ok_or("the value has a fractional part")?.to_bytes()
        }
        (Kind::Double, _) => float(value, schema)?.to_be_bytes().to_vec(),
        // The nearest number is meant.
        (Kind::Float, _) => (float(value, schema)? as f32).to_be_bytes().to_vec(),
        (Kind::Uuid, Value::Bytes(bytes)) if bytes.len() == 16 => bytes.to_vec(),
        (Kind::Uuid, _) => text.and_then(uuid).ok_or("the value is not a valid UUID")?,
        (Kind::Address, _) => match text.and_then(|text| IpAddr::from_str(text).ok()) {
            Some(IpAddr::V4(address)) => address.octets().to_vec(),
            Some(IpAddr::V6(address)) => address.octets().to_vec(),
            None => return unfit("an IP address", value),
        },
        (Kind::Timestamp, _) => timestamp(value)?.to_be_bytes().to_vec(),
        (Kind::Date, _) => date(value)?.to_be_bytes().to_vec(),
        (Kind::Time, _) => time(value, schema)?.to_be_bytes().to_vec(),
        _ => return compound(kind, value, schema).map(Some),
    };
    Ok(Some(bytes))
}

fn unfit<T>(wanted: &str, value: &Value) -> Result<T, String> {
    let found = match value {
        Value::String(text) => {
            format!("the string {:?}", text.chars().take(50).collect::<String>())
        }
        Value::Array(_) => "a list".to_owned(),
        Value::Map(_) | Value::Struct(_) => "an object".to_owned(),
        Value::Bytes(_) => "bytes".to_owned(),
        other => format!("{other:?}"),
    };
    Err(format!("expected {wanted}, found {found}"))
}

/// The text of a single value.
fn plain(value: &Value, schema: Option<&Schema>) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.to_string()),
        Value::Boolean(value) => Ok(value.to_string()),
        Value::Bytes(bytes) if !is(schema, logical::DECIMAL) => {
            let text = String::from_utf8(bytes.to_vec());
            text.map_err(|_| "the bytes are not valid UTF-8".to_owned())
        }
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => unfit("a string", value),
        _ => number(value, schema).map(|number| number.plain()),
    }
}

fn is(schema: Option<&Schema>, name: &str) -> bool {
    schema.is_some_and(|schema| schema.is(name))
}

/// Any number, exactly.
fn number(value: &Value, schema: Option<&Schema>) -> Result<Decimal, String> {
    let text = match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Float32(number) => number.to_string(),
        Value::Float64(number) => number.to_string(),
        Value::Bytes(bytes) if is(schema, logical::DECIMAL) => {
            let scale = schema.and_then(|schema| schema.parameters.get("scale")?.parse().ok());
            let number = Decimal::from_bytes(bytes, scale.unwrap_or_default());
            return number.ok_or_else(|| "the value has too many digits".to_owned());
        }
        _ => match value.as_integer() {
            Some(number) => number.to_string(),
            None => return unfit("a number", value),
        },
    };
    text.parse().or_else(|_| unfit("a number", value))
}

fn whole(size: usize, value: &Value, schema: Option<&Schema>) -> Result<Vec<u8>, String> {
    let found = match value.as_integer() {
        Some(number) => Some(number),
        None => number(value, schema)?.with_scale(0).and_then(|n| n.plain().parse().ok()),
    };
    let bits = 8 * size as u32;
    let most = i64::MAX >> (64 - bits);
    match found.filter(|number| (-most - 1..=most).contains(number)) {
        Some(number) => Ok(number.to_be_bytes()[8 - size..].to_vec()),
        None => Err(format!("the value is not a {bits}-bit integer")),
    }
}

fn float(value: &Value, schema: Option<&Schema>) -> Result<f64, String> {
    match value {
        Value::Float32(number) => Ok((*number).into()),
        Value::Float64(number) => Ok(*number),
        _ => number(value, schema)?.to_string().parse().or_else(|_| unfit("a number", value)),
    }
}

/// Milliseconds since 1970. A text without a time zone is in UTC, as the connector for Java has it.
fn timestamp(value: &Value) -> Result<i64, String> {
    let Some(text) = value.as_text().map(str::trim) else {
        return value.as_integer().map_or_else(|| unfit("a timestamp", value), Ok);
    };
    if let Ok(ms) = text.parse() {
        return Ok(ms);
    }
    if let Ok(at) = text.parse::<jiff::Timestamp>() {
        return Ok(at.as_millisecond());
    }
    let local = text.parse::<civil::DateTime>().ok();
    let at = local.and_then(|at| at.to_zoned(jiff::tz::TimeZone::UTC).ok());
    at.map_or_else(|| unfit("a timestamp", value), |at| Ok(at.timestamp().as_millisecond()))
}

fn date(value: &Value) -> Result<u32, String> {
    let days = match value.as_text() {
        Some(text) => {
            let date = civil::Date::from_str(text.trim()).or_else(|_| unfit("a date", value))?;
            i64::from((date - civil::date(1970, 1, 1)).get_days())
        }
        None => value.as_integer().map_or_else(|| unfit("a date", value), Ok)?,
    };
    u32::try_from(days.saturating_add(EPOCH)).or_else(|_| unfit("a date", value))
}

/// Nanoseconds since midnight.
fn time(value: &Value, schema: Option<&Schema>) -> Result<i64, String> {
    match (value.as_text(), value.as_integer()) {
        (Some(text), _) => {
            let time =
                civil::Time::from_str(text.trim()).or_else(|_| unfit("a time of day", value))?;
            let seconds = i64::from(time.hour()) * 3_600 + i64::from(time.minute()) * 60;
            let seconds = seconds + i64::from(time.second());
            Ok(seconds * 1_000_000_000 + i64::from(time.subsec_nanosecond()))
        }
        (None, Some(ms)) if is(schema, logical::TIME) => Ok(ms.saturating_mul(1_000_000)),
        (None, Some(ns)) => Ok(ns),
        _ => unfit("a time of day", value),
    }
}

fn uuid(text: &str) -> Option<Vec<u8>> {
    let parts: Vec<&str> = text.split('-').collect();
    let lengths = parts.iter().map(|part| part.len());
    if !lengths.eq([8, 4, 4, 4, 12]) || !text.is_ascii() {
        return None;
    }
    let digits = parts.concat();
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).ok();
    (0..32).step_by(2).map(byte).collect()
}

/// Lists, maps, tuples, and types with fields.
fn compound(kind: &Kind, value: &Value, schema: Option<&Schema>) -> Result<Vec<u8>, String> {
    let inner = match schema.map(|schema| &schema.kind) {
        Some(connector::Kind::Array(inner) | connector::Kind::Map(_, inner)) => Some(&**inner),
        _ => None,
    };
    let mut out = Vec::new();
    match (kind, value) {
        (Kind::List(kind), Value::Array(values)) => {
            out.put_u32(count(values.len())?);
            for value in values {
                put(&mut out, encode(kind, value, inner)?.ok_or("a list cannot contain null")?);
            }
        }
        (Kind::Map(keys, kind), Value::Map(pairs)) => {
            out.put_u32(count(pairs.len())?);
            for (key, value) in pairs {
                put(&mut out, encode(keys, key, None)?.ok_or("a map cannot contain null")?);
                put(&mut out, encode(kind, value, inner)?.ok_or("a map cannot contain null")?);
            }
        }
        (Kind::Map(keys, kind), Value::Struct(values)) => {
            let fields = schema.map_or(&[][..], Schema::fields);
            out.put_u32(count(values.len())?);
            for (field, value) in fields.iter().zip(values) {
                let key = encode(keys, &Value::String(field.name.clone()), None)?;
                put(&mut out, key.ok_or("a map cannot contain null")?);
                let value = encode(kind, value, Some(&field.schema))?;
                put(&mut out, value.ok_or("a map cannot contain null")?);
            }
        }
        (Kind::Tuple(kinds), Value::Array(values)) if kinds.len() == values.len() => {
            for (kind, value) in kinds.iter().zip(values) {
                put_optional(&mut out, encode(kind, value, inner)?);
            }
        }
        (Kind::Fields(fields), Value::Map(_) | Value::Struct(_)) => {
            for field in fields {
                let (value, schema) = part(value, schema, &field.name);
                let encoded = encode(&field.kind, value, schema);
                put_optional(&mut out, encoded.map_err(|why| format!("{}: {why}", field.name))?);
            }
        }
        (Kind::Other(name), _) => return Err(format!("columns of type {name} are not supported")),
        (Kind::List(_) | Kind::Tuple(_), _) => {
            return unfit("a list of the column's length", value);
        }
        (Kind::Blob, _) => return unfit("bytes", value),
        _ => return unfit("an object", value),
    }
    Ok(out)
}

/// Finds a field of an object; null if there is none.
fn part<'a>(
    value: &'a Value,
    schema: Option<&'a Schema>,
    name: &str,
) -> (&'a Value, Option<&'a Schema>) {
    let found = match value {
        Value::Struct(values) => schema
            .and_then(|schema| schema.field(name))
            .and_then(|(place, field)| Some((values.get(place)?, Some(&*field.schema)))),
        Value::Map(pairs) => {
            let pair = pairs.iter().find(|(key, _)| key.as_text() == Some(name));
            pair.map(|(_, value)| (value, None))
        }
        _ => None,
    };
    found.unwrap_or((&Value::Null, None))
}

fn count(count: usize) -> Result<u32, String> {
    u32::try_from(count).map_err(|_| "the value has too many elements".to_owned())
}

fn put(out: &mut Vec<u8>, bytes: Vec<u8>) {
    put_long(out, &bytes);
}

fn put_optional(out: &mut Vec<u8>, bytes: Option<Vec<u8>>) {
    match bytes {
        Some(bytes) => put_long(out, &bytes),
        None => out.put_i32(-1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(kind: &Kind, value: Value) -> Result<Vec<u8>, String> {
        encode(kind, &value, None).map(Option::unwrap_or_default)
    }

    #[test]
    fn values_get_the_form_of_their_column() {
        let cases = [
            (Kind::Whole(4), Value::Int64(-2), vec![0xff, 0xff, 0xff, 0xfe]),
            (Kind::Whole(2), Value::text("300"), vec![1, 44]),
            (Kind::Whole(1), Value::Float64(5.0), vec![5]),
            (Kind::Text, Value::Float64(1.5), b"1.5".to_vec()),
            (Kind::Decimal, Value::text("-1.28"), vec![0, 0, 0, 2, 0x80]),
            (Kind::Varint, Value::Int32(128), vec![0, 128]),
            (Kind::Date, Value::text("1970-01-02"), vec![0x80, 0, 0, 1]),
            (Kind::Date, Value::Int32(-1), vec![0x7f, 0xff, 0xff, 0xff]),
            (Kind::Time, Value::text("00:00:01"), 1_000_000_000_i64.to_be_bytes().to_vec()),
            (
                Kind::Timestamp,
                Value::text("1970-01-01T00:00:01Z"),
                1_000_i64.to_be_bytes().to_vec(),
            ),
            (Kind::Timestamp, Value::text("1970-01-01 00:00:01"), 1_000_i64.to_be_bytes().to_vec()),
            (Kind::Address, Value::text("10.0.0.1"), vec![10, 0, 0, 1]),
        ];
        for (kind, value, wanted) in cases {
            assert_eq!(encoded(&kind, value.clone()), Ok(wanted), "{kind:?} {value:?}");
        }
        let id = encoded(&Kind::Uuid, Value::text("00112233-4455-6677-8899-aabbccddeeff"));
        assert_eq!(id.map(|id| id[15]), Ok(0xff));
    }

    #[test]
    fn what_does_not_fit_says_why() {
        let cases = [
            (Kind::Whole(4), Value::Int64(1 << 40), "the value is not a 32-bit integer"),
            (Kind::Whole(8), Value::text("seven"), "expected a number, found the string \"seven\""),
            (Kind::Boolean, Value::Int8(1), "expected a boolean, found Int8(1)"),
            (
                Kind::Uuid,
                Value::text("ä0112233-4455-6677-8899-aabbccddee"),
                "the value is not a valid UUID",
            ),
            (Kind::Blob, Value::text("x"), "expected bytes, found the string \"x\""),
            (
                Kind::Other("duration".to_owned()),
                Value::Int8(1),
                "columns of type duration are not supported",
            ),
        ];
        for (kind, value, why) in cases {
            assert_eq!(encoded(&kind, value), Err(why.to_owned()));
        }
    }
}
