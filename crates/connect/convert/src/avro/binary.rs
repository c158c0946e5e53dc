//! Avro's binary form of data.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use connector::{Kind, Schema, Value};

use super::Options;
use super::read_schema::{Form, Node, UNION};
use super::write_schema::{fixed_size, is_map_key, symbols};
use crate::{Allowance, Error};

/// Items that one value may announce without having bytes for them, such as nulls.
const EMPTY_ITEMS_MAX: i64 = 1_000_000;

/// Appends a value, whose Avro schema follows from its own.
pub(super) fn write(
    out: &mut BytesMut,
    schema: &Schema,
    value: &Value,
    options: Options,
) -> Result<(), Error> {
    let value = match (&schema.default, value) {
        (Some(default), Value::Null) if options.replace_null || !schema.optional => default,
        _ => value,
    };
    if schema.is(UNION) {
        return write_union(out, schema, value, options);
    }
    if schema.optional {
        // The null comes first, unless a default makes it the second.
        let null_at = i64::from(schema.default.is_some());
        if value.is_null() {
            number(out, null_at);
            return Ok(());
        }
        number(out, 1 - null_at);
    }
    write_present(out, schema, value, options)
}

/// Appends the one member of a union's struct that has a value.
fn write_union(
    out: &mut BytesMut,
    schema: &Schema,
    value: &Value,
    options: Options,
) -> Result<(), Error> {
    let values = if let Value::Struct(values) = value { values.as_slice() } else { &[] };
    let members = (i64::from(schema.optional)..).zip(schema.fields().iter().zip(values));
    let mut present = members.filter(|(_, (_, value))| !value.is_null());
    let (index, (member, value)) = match (present.next(), present.next()) {
        (Some(only), None) => only,
        (None, _) if schema.optional => {
            number(out, 0);
            return Ok(());
        }
        _ => return Err(Error::data("a union needs a value for exactly one member")),
    };
    number(out, index);
    match (value, fixed_size(&member.schema)) {
        (Value::Bytes(content), Some(size)) => write_fixed(out, &member.schema, content, size),
        (Value::String(_), _) => {
            write_present(out, &member.schema, value, Options { enhanced: true, ..options })
        }
        _ => write_present(out, &member.schema, value, options),
    }
}

/// Appends a value of a fixed type. A shorter decimal is sign-extended.
pub(super) fn write_fixed(
    out: &mut BytesMut,
    schema: &Schema,
    content: &[u8],
    size: usize,
) -> Result<(), Error> {
    let padding = size.checked_sub(content.len());
    let Some(padding) = padding.filter(|it| *it == 0 || schema.is(connector::logical::DECIMAL))
    else {
        return Err(Error::data("the value does not match the Avro schema"));
    };
    let is_negative = content.first().is_some_and(|first| *first >= 0x80);
    out.put_bytes(if is_negative { 0xff } else { 0 }, padding);
    out.put_slice(content);
    Ok(())
}

/// Appends a value as if its schema were not optional.
fn write_present(
    out: &mut BytesMut,
    schema: &Schema,
    value: &Value,
    options: Options,
) -> Result<(), Error> {
    match (&schema.kind, value) {
        (Kind::Boolean, Value::Boolean(value)) => out.put_u8(u8::from(*value)),
        (Kind::Float32, Value::Float32(value)) => out.put_f32_le(*value),
        (Kind::Float64, Value::Float64(value)) => out.put_f64_le(*value),
        (Kind::String, Value::String(text)) => match symbols(schema).filter(|_| options.enhanced) {
            Some(symbols) => {
                let found = (0..).zip(symbols).find(|(_, symbol)| *symbol == &**text);
                let unknown = || Error::Data(format!("{text:?} is not a symbol of its enum"));
                number(out, found.ok_or_else(unknown)?.0);
            }
            None => bytes(out, text.as_bytes()),
        },
        (Kind::Bytes, Value::Bytes(content)) => bytes(out, content),
        (Kind::Array(element), Value::Array(values)) => {
            block(out, values, |out, value| write(out, element, value, options))?;
        }
        (Kind::Map(key, element), Value::Map(pairs)) => {
            // The key of an Avro map is a string, also if it was an enum.
            let of_keys = Options { enhanced: options.enhanced && !is_map_key(key), ..options };
            block(out, pairs, |out, (name, value)| {
                write(out, key, name, of_keys)?;
                write(out, element, value, options)
            })?;
        }
        (Kind::Struct(fields), Value::Struct(values)) if fields.len() == values.len() => {
            for (field, value) in fields.iter().zip(values) {
                write(out, &field.schema, value, options)
                    .map_err(|error| Error::Data(format!("{}: {error}", field.name)))?;
            }
        }
        (Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, value) => {
            let wrong = || Error::data("the value does not match its schema: expected an integer");
            number(out, value.as_integer().ok_or_else(wrong)?);
        }
        (kind, _) => {
            return Err(Error::Data(format!(
                "the value does not match its schema: expected {kind:?}"
            )));
        }
    }
    Ok(())
}

pub(super) fn block<T>(
    out: &mut BytesMut,
    items: &[T],
    mut write: impl FnMut(&mut BytesMut, &T) -> Result<(), Error>,
) -> Result<(), Error> {
    if !items.is_empty() {
        number(out, items.len() as i64);
        items.iter().try_for_each(|item| write(out, item))?;
    }
    number(out, 0);
    Ok(())
}

pub(super) fn bytes(out: &mut BytesMut, content: &[u8]) {
    number(out, content.len() as i64);
    out.put_slice(content);
}

/// Zigzag, seven bits in a byte.
pub(super) fn number(out: &mut BytesMut, number: i64) {
    let mut rest = (number << 1 ^ number >> 63).cast_unsigned();
    while rest >= 0x80 {
        out.put_u8((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest as u8);
}

/// Takes a value from the beginning of `rest`.
pub(super) fn read(rest: &mut Bytes, node: &Node) -> Result<Value, Error> {
    read_counting(rest, node, &mut Counts::default())
}

/// What a value has needed so far.
#[derive(Default)]
struct Counts {
    /// The items that took no bytes.
    empty_items: i64,
    memory: Allowance,
}

fn read_counting(rest: &mut Bytes, node: &Node, counts: &mut Counts) -> Result<Value, Error> {
    Ok(match &node.form {
        Form::Null => Value::Null,
        Form::Boolean => match fixed::<1>(rest)?[0] {
            0 => Value::Boolean(false),
            1 => Value::Boolean(true),
            _ => return Err(Error::data("invalid Avro data: a boolean is neither 0 nor 1")),
        },
        Form::Int => {
            let number = take_number(rest)?;
            let value = match node.schema.kind {
                Kind::Int8 => i8::try_from(number).map(Value::Int8),
                Kind::Int16 => i16::try_from(number).map(Value::Int16),
                _ => i32::try_from(number).map(Value::Int32),
            };
            value.map_err(|_| Error::Data(format!("{number} is out of range for its schema")))?
        }
        Form::Long => Value::Int64(take_number(rest)?),
        Form::Float => Value::Float32(f32::from_le_bytes(fixed(rest)?)),
        Form::Double => Value::Float64(f64::from_le_bytes(fixed(rest)?)),
        Form::Bytes => Value::Bytes(take_bytes(rest)?),
        Form::Fixed(length) => Value::Bytes(take(rest, *length)?),
        Form::String => take_text(rest)?,
        Form::Enum(symbols) => {
            let at = usize::try_from(take_number(rest)?).ok();
            let symbol = at.and_then(|at| symbols.get(at));
            Value::String(
                symbol.ok_or_else(|| Error::data("the enum symbol is not in the schema"))?.clone(),
            )
        }
        Form::Array(element) => {
            let mut values = Vec::new();
            blocks(rest, counts, |rest, counts| {
                counts.memory.take(1)?;
                values.push(read_counting(rest, element, counts)?);
                Ok(())
            })?;
            Value::Array(values)
        }
        Form::Map(key, element) => {
            let mut pairs = Vec::new();
            blocks(rest, counts, |rest, counts| {
                counts.memory.take(2)?;
                let key = read_counting(rest, key, counts)?;
                pairs.push((key, read_counting(rest, element, counts)?));
                Ok(())
            })?;
            Value::Map(pairs)
        }
        Form::Record(fields) => {
            counts.memory.take(fields.len())?;
            let mut values = Vec::with_capacity(fields.len());
            for field in fields {
                values.push(read_counting(rest, field, counts)?);
            }
            Value::Struct(values)
        }
        Form::Optional(nodes) => {
            let at = usize::try_from(take_number(rest)?).ok();
            let node = at.and_then(|at| nodes.get(at));
            let node = node.ok_or_else(|| Error::data("the union branch is not in the schema"))?;
            read_counting(rest, node, counts)?
        }
        Form::Union(nodes) => read_union(rest, nodes, counts)?,
        Form::Recursive(record) => counts.memory.take_text(record.take(rest)?)?,
    })
}

/// A union of several types is a struct with one field for each branch but null; only the one that
/// is there has a value.
fn read_union(rest: &mut Bytes, nodes: &[Node], counts: &mut Counts) -> Result<Value, Error> {
    let at = usize::try_from(take_number(rest)?).ok().filter(|at| *at < nodes.len());
    let at = at.ok_or_else(|| Error::data("the union branch is not in the schema"))?;
    let value = read_counting(rest, &nodes[at], counts)?;
    if matches!(nodes[at].form, Form::Null) {
        return Ok(Value::Null);
    }
    counts.memory.take(nodes.len())?;
    let fields = nodes.iter().enumerate().filter(|(_, node)| !matches!(node.form, Form::Null));
    let mut value = Some(value);
    let values =
        fields.map(
            |(this, _)| if this == at { value.take().unwrap_or(Value::Null) } else { Value::Null },
        );
    Ok(Value::Struct(values.collect()))
}

fn blocks(
    rest: &mut Bytes,
    counts: &mut Counts,
    mut item: impl FnMut(&mut Bytes, &mut Counts) -> Result<(), Error>,
) -> Result<(), Error> {
    loop {
        let mut count = take_number(rest)?;
        if count == 0 {
            return Ok(());
        }
        if count < 0 {
            // The length of the block follows, with which it could be skipped.
            take_number(rest)?;
            count = count.saturating_neg();
        }
        for _ in 0..count {
            let before = rest.len();
            item(rest, counts)?;
            counts.empty_items += i64::from(rest.len() == before);
            if counts.empty_items > EMPTY_ITEMS_MAX {
                return Err(Error::data(
                    "invalid Avro data: an array has too many zero-length items",
                ));
            }
        }
    }
}

#[cold]
fn truncated() -> Error {
    Error::data("invalid Avro data: unexpected end of input")
}

fn take(rest: &mut Bytes, length: usize) -> Result<Bytes, Error> {
    if rest.len() < length {
        return Err(truncated());
    }
    Ok(rest.split_to(length))
}

fn fixed<const N: usize>(rest: &mut Bytes) -> Result<[u8; N], Error> {
    let array = *rest.first_chunk::<N>().ok_or_else(truncated)?;
    rest.advance(N);
    Ok(array)
}

fn take_bytes(rest: &mut Bytes) -> Result<Bytes, Error> {
    let length = take_length(rest)?;
    take(rest, length)
}

fn take_text(rest: &mut Bytes) -> Result<Value, Error> {
    let length = take_length(rest)?;
    let text = str::from_utf8(rest.get(..length).ok_or_else(truncated)?)
        .map_err(|_| Error::data("invalid Avro data: a string is not valid UTF-8"))?;
    let value = Value::text(text);
    rest.advance(length);
    Ok(value)
}

fn take_length(rest: &mut Bytes) -> Result<usize, Error> {
    usize::try_from(take_number(rest)?)
        .map_err(|_| Error::data("invalid Avro data: negative length"))
}

pub(super) fn take_number(rest: &mut Bytes) -> Result<i64, Error> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = fixed::<1>(rest)?[0];
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
        }
    }
    Err(Error::data("invalid Avro data: a varint is too long"))
}
