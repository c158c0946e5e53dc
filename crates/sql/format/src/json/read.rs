//! Reads JSON by the types that are expected of it. What no column wants is only skipped.

use std::borrow::Cow;

use sql_types::{Field, Rounding, SqlType, Value, time};
use topic_rows::json::{self, each_member, string};

use crate::number::{from_integer, from_text, mismatch, parse_decimal, unread};
use crate::{Error, Layout, Result, Strictness};

/// The depth to which an object or array is rewritten for a STRING column.
const TEXT_DEPTH_MAX: u32 = 100;

/// Reads the wanted columns. Like ksqlDB, it takes JSON with or without the registry's framing.
pub(crate) fn read_row(
    layout: &Layout,
    wanted: &[usize],
    bytes: &[u8],
    row: &mut [Value],
    strictness: Strictness,
) -> Result<bool> {
    let bytes = schema::framing::Frame::read(bytes, None).map_or(bytes, |frame| frame.payload());
    let text =
        schema::json::utf8(bytes).ok_or_else(|| Error::invalid("the JSON is not valid UTF-8"))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_ascii();
    match layout.unwrapped() {
        _ if text == "null" => return Ok(false),
        Some(ty) => row[0] = value(json::raw(text)?, ty, strictness)?,
        None if !text.starts_with('{') => {
            return Err(Error::invalid("the record is not a JSON object"));
        }
        None => read_fields(text, &layout.columns, wanted.iter().copied(), row, strictness)?,
    }
    Ok(true)
}

/// Reads one JSON value as the type `ty`.
///
/// # Errors
/// The text is not JSON, or cannot be converted.
pub fn read_json(text: &str, ty: &SqlType) -> Result<Value> {
    value(json::raw(text)?, ty, Strictness::Lenient)
}

/// Converts `raw`, which is one valid JSON value without white space around it.
pub(crate) fn value(raw: &str, ty: &SqlType, strictness: Strictness) -> Result<Value> {
    let is_exact = strictness >= Strictness::Exact;
    match (raw.bytes().next().unwrap_or(b'n'), ty) {
        (b'n', _) => Ok(Value::Null),
        (b'"', SqlType::Boolean) => Err(mismatch("string", ty)),
        (b'"', SqlType::Bigint | SqlType::Double) if is_exact => Err(mismatch("string", ty)),
        (b'"', _) => from_string(&string(raw)?, ty),
        (_, SqlType::String) if is_exact => as_json(raw, TEXT_DEPTH_MAX).map(Value::string),
        (_, SqlType::String) => as_text(raw, TEXT_DEPTH_MAX).map(Value::string),
        (first @ (b't' | b'f'), SqlType::Boolean) => Ok(Value::Boolean(first == b't')),
        (b't' | b'f', _) => Err(mismatch("boolean", ty)),
        (b'[', SqlType::Array(item)) => {
            let items = json::items(raw)?.into_iter().map(|raw| value(raw, item, strictness));
            items.collect::<Result<_>>().map(Value::Array)
        }
        (b'[' | b'{', SqlType::Map(key, item)) => map(raw, key, item, strictness),
        (b'[', _) => Err(mismatch("array", ty)),
        (b'{', SqlType::Struct(fields)) => {
            let mut values = vec![Value::Null; fields.len()];
            read_fields(raw, fields, 0..fields.len(), &mut values, strictness)?;
            Ok(Value::Struct(values.into()))
        }
        (b'{', _) => Err(mismatch("object", ty)),
        _ => from_number(raw, ty, strictness),
    }
}

fn from_string(text: &str, ty: &SqlType) -> Result<Value> {
    let time = match ty {
        SqlType::Time if text.contains(':') => time::parse_time(text).map(Value::Time),
        SqlType::Date if text.len() == 10 => time::parse_date(text).map(Value::Date),
        SqlType::Timestamp if text.get(4..5) == Some("-") => {
            time::parse_timestamp(text).map(Value::Timestamp)
        }
        _ => None,
    };
    time.map_or_else(|| from_text(text, ty), Ok)
}

/// A fraction is cut off for an integer column, and a long integer is rounded for a DOUBLE, unless
/// the strictness forbids that.
fn from_number(raw: &str, ty: &SqlType, strictness: Strictness) -> Result<Value> {
    let is_exact = strictness >= Strictness::Exact;
    let is_integer = || !raw.contains(['.', 'e', 'E']);
    match ty {
        SqlType::Double
            if is_exact
                && is_integer()
                && !raw.parse::<f64>().is_ok_and(|number| format!("{number:.0}") == raw) =>
        {
            Err(Error::invalid("the integer has more digits than a DOUBLE holds"))
        }
        SqlType::Double | SqlType::Decimal { .. } => from_text(raw, ty),
        _ if strictness >= Strictness::Lossless
            && !is_integer()
            && parse_decimal(raw).is_some_and(|number| number.with_scale(0).is_none()) =>
        {
            let loss = || format!("a fraction does not fit {ty}; declare a DECIMAL or DOUBLE");
            Err(if is_exact { mismatch("fraction", ty) } else { Error::Invalid(loss()) })
        }
        _ => {
            let cut =
                || i64::try_from(parse_decimal(raw)?.rounded(0, Rounding::Down).unscaled()).ok();
            let range = || Error::Invalid(format!("the number is out of range for {ty}"));
            from_integer(raw.parse().ok().or_else(cut).ok_or_else(range)?, ty)
        }
    }
}

/// Reads an object, or the array of entries that Kafka Connect writes.
fn map(raw: &str, key: &SqlType, item: &SqlType, strictness: Strictness) -> Result<Value> {
    let mut entries = Vec::new();
    if raw.starts_with('[') {
        let fields = [Field::new("key", key.clone()), Field::new("value", item.clone())];
        for entry in json::items(raw)? {
            let mut pair = [Value::Null, Value::Null];
            read_fields(entry, &fields, 0..2, &mut pair, strictness)?;
            entries.push(pair.into());
        }
    } else {
        each_member(raw, &mut |name, raw| {
            entries.push((from_string(name, key)?, value(raw, item, strictness)?));
            Ok(())
        })?;
    }
    Ok(crate::registry::distinct_entries(entries))
}

/// A member goes to the field of its exact name, and else to that of its upper-cased name.
fn read_fields(
    raw: &str,
    fields: &[Field],
    wanted: impl Iterator<Item = usize> + Clone,
    values: &mut [Value],
    strictness: Strictness,
) -> Result<()> {
    let is_complete = strictness == Strictness::Complete && wanted.clone().count() == fields.len();
    each_member(raw, &mut |name, raw| {
        let upper = (!name.is_ascii()).then(|| name.to_uppercase());
        let is_upper = |field: &str| match &upper {
            Some(upper) => upper == field,
            None => {
                name.len() == field.len()
                    && name.bytes().zip(field.bytes()).all(|(a, b)| a.to_ascii_uppercase() == b)
            }
        };
        let mut is_read = raw == "null";
        for index in wanted.clone() {
            let field = &fields[index];
            if strictness >= Strictness::Exact && !values[index].is_null() && is_upper(&field.name)
            {
                return Err(Error::invalid("two members have this name").inside(&field.name));
            }
            if (values[index].is_null() && is_upper(&field.name)) || field.name == name {
                values[index] =
                    value(raw, &field.ty, strictness).map_err(|error| error.inside(&field.name))?;
                is_read = true;
            }
        }
        if is_complete && !is_read { Err(unread(name)) } else { Ok(()) }
    })
}

/// Returns what a STRING column gets: an object as compact JSON, an array as a list.
fn as_text(raw: &str, depth: u32) -> Result<String> {
    match raw.bytes().next() {
        Some(b'"') => string(raw).map(Cow::into_owned),
        Some(b'[') => Ok(format!("[{}]", items(raw, depth, as_text)?.join(", "))),
        _ => as_json(raw, depth),
    }
}

fn as_json(raw: &str, depth: u32) -> Result<String> {
    match raw.bytes().next() {
        Some(b'[') => Ok(format!("[{}]", items(raw, depth, as_json)?.join(","))),
        Some(b'{') => {
            let (mut members, depth) = (Vec::new(), deeper(depth)?);
            each_member(raw, &mut |name, raw| {
                let member = format!("{}:{}", serde_json::Value::from(name), as_json(raw, depth)?);
                members.push(member);
                Ok(())
            })?;
            Ok(format!("{{{}}}", members.join(",")))
        }
        _ => Ok(raw.to_owned()),
    }
}

fn items(raw: &str, depth: u32, write: fn(&str, u32) -> Result<String>) -> Result<Vec<String>> {
    let depth = deeper(depth)?;
    json::items(raw)?.into_iter().map(|item| write(item, depth)).collect()
}

fn deeper(depth: u32) -> Result<u32> {
    let error =
        || Error::Invalid(format!("the JSON is nested more than {TEXT_DEPTH_MAX} levels deep"));
    depth.checked_sub(1).ok_or_else(error)
}
