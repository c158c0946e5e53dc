//! Data from the binary form of messages.

use std::borrow::Cow;

use ::schema::protobuf::binary::{Fields, Raw};
use bytes::Bytes;
use connector::Value;

use super::NULL_FIELDS;
use super::read_schema::{Count, Field, Message, Of, Record};
use super::scalar::Scalar;
use crate::projection::Wanted;
use crate::{Allowance, Error};

pub(super) fn record(record: &Record, message: &Bytes) -> Result<Value, Error> {
    value(&record.of, message, &mut Allowance::default())
}

/// As [`record`], but the fields that are not wanted keep their empty values.
pub(super) fn part(record: &Record, source: &Bytes, wanted: &Wanted) -> Result<Value, Error> {
    let (Of::Message(of), Some(_)) = (&record.of, &wanted.fields) else {
        return self::record(record, source);
    };
    message(of, source, Some(wanted), &mut Allowance::default()).map(Value::Struct)
}

fn no_message() -> Error {
    Error::data("the bytes are not a valid Protobuf message for their schema")
}

/// Reads a message of any kind.
pub(super) fn value(of: &Of, bytes: &Bytes, memory: &mut Allowance) -> Result<Value, Error> {
    match of {
        Of::Message(message) => Ok(Value::Struct(self::message(message, bytes, None, memory)?)),
        Of::Special(special, scale) => special.read(bytes, Some(*scale)),
        Of::Exact(special) => special.read(bytes, None),
        Of::Json(schema, name) => {
            let json = schema.record_to_json(name, bytes, ::schema::Style::Readable);
            memory.take_text(json.map(Value::text).map_err(|error| Error::data(error.to_string()))?)
        }
        Of::Wrapper(scalar, kind) => {
            let mut value = scalar.zero(kind);
            for field in Fields::new(bytes) {
                if let (1, raw) = field.ok_or_else(no_message)? {
                    value = scalar.read(raw, kind, bytes)?.unwrap_or(value);
                }
            }
            Ok(value)
        }
        Of::Scalar(..) | Of::Enum(..) => Err(no_message()),
    }
}

fn message(
    message: &Message,
    source: &Bytes,
    wanted: Option<&Wanted>,
    memory: &mut Allowance,
) -> Result<Vec<Value>, Error> {
    memory.take(message.empty.len())?;
    let mut values = message.empty.clone();
    // A message that comes in parts is what all the parts say: it is read once they are together.
    let mut parts: Vec<(&Field, Cow<'_, [u8]>)> = Vec::new();
    for field in Fields::new(source) {
        let (number, raw) = field.ok_or_else(no_message)?;
        if matches!(raw, Raw::Group(_)) {
            return Err(Error::data("Protobuf groups are not supported"));
        }
        let Ok(at) = message.fields.binary_search_by_key(&number, |field| field.number) else {
            if let (NULL_FIELDS, Raw::Number(null)) = (number, raw) {
                set_null(message, &mut values, null);
            }
            continue;
        };
        let field = &message.fields[at];
        if wanted.is_some_and(|it| it.field(field.at).is_none()) {
            continue;
        }
        let slot = &mut values[field.at];
        match (field.count, raw, slot) {
            (Count::One, Raw::Bytes(bytes), _)
                if !matches!(field.of, Of::Scalar(..) | Of::Enum(..)) =>
            {
                match parts.iter_mut().find(|(of, _)| of.at == field.at) {
                    Some((of, before)) if of.number == number => before.to_mut().extend(bytes),
                    // Of a union only the last member counts.
                    Some(other) => *other = (field, Cow::Borrowed(bytes)),
                    None => parts.push((field, Cow::Borrowed(bytes))),
                }
            }
            (Count::One, raw, slot) => {
                if let Some(value) = item(&field.of, raw, source, memory)? {
                    set(slot, field, value, memory)?;
                    parts.retain(|(of, _)| of.at != field.at);
                }
            }
            (Count::Many, raw, Value::Array(items)) => many(items, &field.of, raw, source, memory)?,
            (Count::Map, Raw::Bytes(bytes), Value::Map(pairs)) => {
                if let Value::Struct(entry) = value(&field.of, &source.slice_ref(bytes), memory)?
                    && let Ok([key, value]) = <[Value; 2]>::try_from(entry)
                {
                    pairs.push((key, value));
                }
            }
            // A value of another type is one that the schema does not know.
            _ => {}
        }
    }
    for (field, bytes) in parts {
        let whole = match bytes {
            Cow::Borrowed(bytes) => source.slice_ref(bytes),
            Cow::Owned(bytes) => bytes.into(),
        };
        set(&mut values[field.at], field, value(&field.of, &whole, memory)?, memory)?;
    }
    Ok(values)
}

/// Takes an entry of [`NULL_FIELDS`].
fn set_null(message: &Message, values: &mut [Value], number: u64) {
    let found = message.fields.binary_search_by_key(&number, |field| field.number.into());
    if let Some(field) =
        found.ok().map(|at| &message.fields[at]).filter(|it| it.count != Count::One)
    {
        values[field.at] = Value::Null;
    }
}

fn set(slot: &mut Value, field: &Field, value: Value, memory: &mut Allowance) -> Result<(), Error> {
    *slot = match field.member {
        None => value,
        Some((place, size)) => {
            memory.take(size)?;
            let mut members = vec![Value::Null; size];
            members[place] = value;
            Value::Struct(members)
        }
    };
    Ok(())
}

/// Reads a value that is a scalar, an enum or an item of a list; `None` if it has another type.
fn item(
    of: &Of,
    raw: Raw<'_>,
    source: &Bytes,
    memory: &mut Allowance,
) -> Result<Option<Value>, Error> {
    match (of, raw) {
        (Of::Scalar(scalar, kind), raw) => scalar.read(raw, kind, source),
        (Of::Enum(of, is_number), Raw::Number(_)) => {
            let number = Scalar::Int32.read(raw, &connector::Kind::Int32, source)?;
            let Some(Value::Int32(number)) = number else { return Ok(None) };
            if *is_number {
                return Ok(Some(Value::Int32(number)));
            }
            let known = of.constants.iter().find(|(_, known)| *known == number);
            let name = match known {
                Some((name, _)) => Value::text(name.as_str()),
                None => {
                    let simple = of.full_name.rsplit('.').next().unwrap_or_default();
                    Value::text(format!("UNKNOWN_ENUM_VALUE_{simple}_{number}"))
                }
            };
            memory.take_text(name).map(Some)
        }
        (Of::Enum(..), _) => Ok(None),
        (of, Raw::Bytes(bytes)) => value(of, &source.slice_ref(bytes), memory).map(Some),
        _ => Ok(None),
    }
}

/// Adds a value of a repeated field. Numbers may stand one after another in one piece.
fn many(
    items: &mut Vec<Value>,
    of: &Of,
    raw: Raw<'_>,
    source: &Bytes,
    memory: &mut Allowance,
) -> Result<(), Error> {
    let packed = match (of, raw) {
        (Of::Scalar(scalar, _), Raw::Bytes(bytes)) => Some((*scalar, bytes)),
        (Of::Enum(..), Raw::Bytes(bytes)) => Some((Scalar::Int32, bytes)),
        _ => None,
    };
    let packed = packed.filter(|(scalar, _)| !matches!(scalar, Scalar::String | Scalar::Bytes));
    let Some((scalar, mut bytes)) = packed else {
        memory.take(1)?;
        items.extend(item(of, raw, source, memory)?);
        return Ok(());
    };
    while !bytes.is_empty() {
        memory.take(1)?;
        let raw = scalar.take(&mut bytes).ok_or_else(no_message)?;
        items.extend(item(of, raw, source, memory)?);
    }
    Ok(())
}
