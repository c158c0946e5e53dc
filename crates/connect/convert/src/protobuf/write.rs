//! The binary form of data.

use std::sync::Arc;

use ::schema::protobuf::binary::{WireType, write_bytes, write_key};
use connector::Value;

use super::NULL_FIELDS;
use super::scalar::Scalar;
use super::special::Special;
use crate::Error;

/// How a struct becomes a message.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Message {
    /// How many fields the struct has.
    pub(super) size: usize,
    /// In the order of their numbers.
    pub(super) fields: Vec<Field>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Field {
    pub(super) number: u32,
    /// Its place in the struct.
    pub(super) at: usize,
    /// Its place in the union that is there.
    pub(super) member: Option<usize>,
    /// What is written instead of null.
    pub(super) default: Option<Value>,
    /// Whether a zero is written, too: the reader tells it from a missing value.
    pub(super) has_presence: bool,
    /// Whether a null is an error, since it would be read as zero.
    pub(super) rejects_null: bool,
    /// Whether a null is listed in [`NULL_FIELDS`], since it would be read as empty.
    pub(super) marks_null: bool,
    pub(super) of: Of,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Of {
    Scalar(Scalar),
    /// A message around a scalar.
    Wrapper(Scalar),
    /// Names and numbers; a number is written as it is.
    Enum(Arc<Vec<(String, i32)>>),
    /// With the scale of decimals.
    Special(Special, i32),
    Message(Arc<Message>),
    List(Box<Of>),
    /// The message of an entry.
    Map(Arc<Message>),
}

pub(super) fn message(of: &Of, value: &Value) -> Result<Vec<u8>, Error> {
    let mut out = Vec::with_capacity(64);
    content(&mut out, of, value)?;
    Ok(out)
}

/// Appends a message without its length.
pub(super) fn content(out: &mut Vec<u8>, of: &Of, value: &Value) -> Result<(), Error> {
    match (of, value) {
        (Of::Message(message), Value::Struct(values)) if values.len() == message.size => {
            for field in &message.fields {
                let value = match (&values[field.at], field.member) {
                    (Value::Struct(members), Some(place)) => {
                        // The first member with a value counts.
                        let first = members.iter().position(|member| !member.is_null());
                        if first == Some(place) { &members[place] } else { &Value::Null }
                    }
                    (Value::Null, Some(_)) => &Value::Null,
                    (Value::Null, None) => field.default.as_ref().unwrap_or(&Value::Null),
                    (value, _) => value,
                };
                if field.rejects_null && value.is_null() {
                    return Err(Error::data(
                        "a field of the key is null, which Protobuf would write as zero; set \
                         key.converter.optional.for.nullables=true, which changes the bytes of all \
                         keys, or false to write the zero",
                    ));
                }
                if field.marks_null && value.is_null() {
                    let number = Value::Int64(field.number.into());
                    write_field(out, NULL_FIELDS, &Of::Scalar(Scalar::Int64), &number, true)?;
                }
                write_field(out, field.number, &field.of, value, field.has_presence)?;
            }
            Ok(())
        }
        (Of::Wrapper(scalar), value) => write_field(out, 1, &Of::Scalar(*scalar), value, false),
        (Of::Special(special, scale), value) => special.write(out, value, *scale),
        _ => Err(Error::data("the value does not match its schema: expected a struct")),
    }
}

fn write_field(
    out: &mut Vec<u8>,
    number: u32,
    of: &Of,
    value: &Value,
    has_presence: bool,
) -> Result<(), Error> {
    match (of, value) {
        (_, Value::Null) => {}
        (Of::List(item), Value::Array(values)) => list(out, number, item, values)?,
        (Of::Map(entry), Value::Map(pairs)) => {
            for (key, value) in pairs {
                let pair = [key, value];
                let mut bytes = Vec::new();
                for field in &entry.fields {
                    let value = pair[field.at];
                    write_field(&mut bytes, field.number, &field.of, value, field.has_presence)?;
                }
                write_bytes(out, number, &bytes);
            }
        }
        (Of::List(_) | Of::Map(_), _) => {
            return Err(Error::data(
                "the value does not match its schema: expected an array or a map",
            ));
        }
        (Of::Scalar(_) | Of::Enum(_), _) => {
            let (mut bytes, wire_type) = (Vec::new(), wire_type(of));
            let is_zero = scalar(&mut bytes, of, value)?;
            if is_zero && !has_presence {
                return Ok(());
            }
            if wire_type == WireType::Bytes {
                write_bytes(out, number, &bytes);
            } else {
                write_key(out, number, wire_type);
                out.extend(bytes);
            }
        }
        _ => {
            let mut bytes = Vec::new();
            content(&mut bytes, of, value)?;
            write_bytes(out, number, &bytes);
        }
    }
    Ok(())
}

/// Numbers stand one after another in one piece.
fn list(out: &mut Vec<u8>, number: u32, item: &Of, values: &[Value]) -> Result<(), Error> {
    if values.iter().any(Value::is_null) {
        return Err(Error::data(
            "an array contains null, which a repeated Protobuf field cannot represent",
        ));
    }
    if !matches!(item, Of::Scalar(_) | Of::Enum(_)) || wire_type(item) == WireType::Bytes {
        return values.iter().try_for_each(|value| write_field(out, number, item, value, true));
    }
    let mut packed = Vec::new();
    for value in values {
        scalar(&mut packed, item, value)?;
    }
    if !packed.is_empty() {
        write_bytes(out, number, &packed);
    }
    Ok(())
}

fn wire_type(of: &Of) -> WireType {
    match of {
        Of::Scalar(scalar) => scalar.wire_type(),
        Of::Enum(_) => WireType::Number,
        _ => WireType::Bytes,
    }
}

/// Appends a scalar or an enum. Returns whether it is zero.
fn scalar(out: &mut Vec<u8>, of: &Of, value: &Value) -> Result<bool, Error> {
    match (of, value) {
        (Of::Scalar(scalar), value) => scalar.write(out, value),
        (Of::Enum(constants), Value::String(name)) => {
            let constant = constants.iter().find(|(known, _)| **known == **name);
            let unknown = || Error::Data(format!("the enum has no constant {name:?}"));
            let (_, number) = constant.ok_or_else(unknown)?;
            Scalar::Int32.write(out, &Value::Int32(*number))
        }
        (_, value) => Scalar::Int32.write(out, value),
    }
}
