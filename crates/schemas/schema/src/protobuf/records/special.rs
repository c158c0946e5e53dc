//! Well-known types with a special JSON mapping.

use super::encode::Writer;
use super::layout::{Layout, camel};
use super::to_json::{Occurrences, Purpose, Reader};
use super::{any, readable};
use crate::json::write_text;
use crate::protobuf::binary::{Raw, WireType, write_bytes, write_key, write_number};
use crate::typed::Datum;
use crate::{Error, Style, time};

/// The wrapper types, whose JSON is the bare value.
pub(super) const WRAPPERS: [&str; 9] = [
    "DoubleValue",
    "FloatValue",
    "Int64Value",
    "UInt64Value",
    "Int32Value",
    "UInt32Value",
    "BoolValue",
    "StringValue",
    "BytesValue",
];

/// Whether a message has a special JSON mapping.
pub(super) fn has_own_json(name: &str) -> bool {
    let others = ["Timestamp", "Duration", "FieldMask", "Value", "Any", "Struct", "ListValue"];
    let name = name.strip_prefix("google.protobuf.");
    name.is_some_and(|name| WRAPPERS.contains(&name) || others.contains(&name))
}

/// The value of the field at a position of a message's layout.
pub(super) fn last_number(values: &[Occurrences<'_>], at: usize) -> i64 {
    match values.get(at).and_then(|values| values.last()) {
        Some(Raw::Number(value)) => value.cast_signed(),
        _ => 0,
    }
}

/// The value of a string or bytes field at a position of a message's layout.
pub(super) fn last_bytes<'a>(values: &[Occurrences<'a>], at: usize) -> &'a [u8] {
    match values.get(at).and_then(|values| values.last()) {
        Some(Raw::Bytes(bytes)) => bytes,
        _ => &[],
    }
}

/// A path of a field mask as the schema spells it, from its lowerCamelCase.
pub(super) fn snake(path: &str) -> String {
    let letters = path.chars().flat_map(|letter| {
        letter.is_ascii_uppercase().then_some('_').into_iter().chain([letter.to_ascii_lowercase()])
    });
    letters.collect()
}

/// Writes a message if it has a special JSON mapping, and returns whether it does.
pub(super) fn to_json(
    reader: &mut Reader<'_>,
    name: &str,
    layout: &Layout,
    values: &[Occurrences<'_>],
    out: &mut String,
) -> Result<bool, Error> {
    if !layout.is_well_known || reader.purpose == Purpose::Check {
        return Ok(false);
    }
    let is_readable = reader.purpose == Purpose::Show(Style::Readable);
    if is_readable && let Some(json) = readable::to_json(name, values) {
        out.push_str(&json);
        return Ok(true);
    }
    let Some(name) = name.strip_prefix("google.protobuf.") else { return Ok(false) };
    match name {
        "Timestamp" | "Duration" => {
            let whole = |at: usize| last_number(values, at);
            let text = match name {
                "Timestamp" => time::timestamp(whole(0), whole(1)),
                _ => time::duration(whole(0), whole(1)),
            };
            if text.is_none() && is_readable {
                return Ok(false);
            }
            let what = || {
                format!("{} seconds and {} nanoseconds is not a valid {name}", whole(0), whole(1))
            };
            write_text(out, &text.ok_or_else(|| reader.error(what()))?);
        }
        "FieldMask" => {
            let paths = values[0].iter().filter_map(|raw| match raw {
                Raw::Bytes(bytes) => std::str::from_utf8(bytes).ok().map(camel),
                _ => None,
            });
            write_text(out, &paths.collect::<Vec<_>>().join(","));
        }
        "Value" => match layout.slots.iter().zip(values).find(|(_, values)| !values.is_empty()) {
            // Field 1 is an enum whose only value is null.
            Some((slot, values)) if slot.number != 1 => reader.field(slot, values, out)?,
            _ => out.push_str("null"),
        },
        "Any" => any::to_json(reader, (last_bytes(values, 0), last_bytes(values, 1)), out)?,
        _ if WRAPPERS.contains(&name) || matches!(name, "Struct" | "ListValue") => {
            reader.field(&layout.slots[0], &values[0], out)?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Encodes a message that has a special JSON mapping.
pub(super) fn from_datum(
    writer: &mut Writer<'_>,
    name: &str,
    layout: &Layout,
    datum: &Datum<'_>,
) -> Result<Option<Vec<u8>>, Error> {
    if !layout.is_well_known {
        return Ok(None);
    }
    if writer.style == Style::Readable
        && let Some(bytes) = readable::from_datum(name, datum)
    {
        return bytes.map(Some).map_err(|expected| writer.error(format!("expected {expected}")));
    }
    let Some(short) = name.strip_prefix("google.protobuf.") else { return Ok(None) };
    let mut out = Vec::new();
    match short {
        // Readable JSON shows the fields of a value that is out of range.
        "Timestamp" | "Duration"
            if writer.style == Style::Readable && datum.as_object().is_some() =>
        {
            return Ok(None);
        }
        "Timestamp" | "Duration" => {
            let parse =
                if short == "Timestamp" { time::read_timestamp } else { time::read_duration };
            let example = if short == "Timestamp" { "2026-01-31T12:00:00Z" } else { "1.5s" };
            let what =
                || writer.error(format!("expected a {short} such as \"{example}\", found {datum}"));
            let ms = datum.as_number().filter(|_| writer.is_typed && short == "Timestamp");
            let of_ms = ms
                .and_then(|ms| ms.as_i64())
                .map(|ms| (ms.div_euclid(1_000), ms.rem_euclid(1_000) * 1_000_000));
            let (seconds, nanoseconds) =
                datum.as_text().and_then(parse).or(of_ms).ok_or_else(what)?;
            for (field, value) in [(1, seconds), (2, nanoseconds)] {
                if value != 0 {
                    write_key(&mut out, field, WireType::Number);
                    write_number(&mut out, value.cast_unsigned());
                }
            }
        }
        "FieldMask" => {
            let what = || writer.error("expected a string of field paths");
            let paths = datum.as_text().ok_or_else(what)?.split(',');
            paths
                .filter(|path| !path.is_empty())
                .for_each(|path| write_bytes(&mut out, 1, snake(path).as_bytes()));
        }
        "Any" => out = any::from_datum(writer, datum)?,
        _ => {
            let at = match (short, datum) {
                ("Value", Datum::Null) => 0,
                ("Value", Datum::Number(_)) => 1,
                ("Value", Datum::Text(_) | Datum::Symbol(_)) => 2,
                ("Value", Datum::Bool(_)) => 3,
                ("Value", Datum::Object(..)) => 4,
                ("Value", Datum::Array(_) | Datum::Bytes(_)) => 5,
                ("Struct" | "ListValue", _) => 0,
                _ if WRAPPERS.contains(&short) => 0,
                _ => return Ok(None),
            };
            if let Some(slot) = layout.slots.get(at) {
                writer.field(slot, datum, &mut out)?;
            }
        }
    }
    Ok(Some(out))
}
