//! The binary format.

use super::{EPOCH_DAYS, EPOCH_MICROS, binary_numeric, byte_char, char_byte, input};
use crate::types::modifier;
use crate::{Datum, Env, Error, Result, Type, Value, code, datetime, datum, from_text};

const JSONB_VERSION: u8 = 1;

/// Appends the value without a length, or nothing for NULL.
pub fn write_binary(value: &Value, ty: &Type, out: &mut Vec<u8>) {
    match (value, ty) {
        (Value::Null, _) => {}
        (Value::Boolean(value), _) => out.push(u8::from(*value)),
        (Value::Double(number), Type::Float4) => out.extend((*number as f32).to_be_bytes()),
        (Value::Double(number), _) => out.extend(number.to_be_bytes()),
        (Value::Decimal(number), _) => binary_numeric::write(number, out),
        (Value::String(text), Type::Uuid) => out.extend(input::uuid(text).unwrap_or_default()),
        (Value::String(text), Type::Char) => out.push(char_byte(text)),
        (Value::String(text), Type::Jsonb) => {
            out.extend([JSONB_VERSION].iter().chain(text.as_bytes()))
        }
        (Value::String(text), _) => out.extend(text.as_bytes()),
        (Value::Bytes(bytes), _) => out.extend_from_slice(bytes),
        (Value::Date(days), _) => out.extend(shift_days(*days, -EPOCH_DAYS).to_be_bytes()),
        (_, Type::Timestamp(_) | Type::Timestamptz(_)) => {
            out.extend(shift_micros(value.int(), -EPOCH_MICROS).to_be_bytes())
        }
        (_, Type::Interval) => {
            let [months, days, micros] = datum::interval_parts(value);
            out.extend(micros.to_be_bytes());
            write_words(&[days as u32, months as u32], out);
        }
        (Value::Struct(values), _) => {
            write_words(&[values.len() as u32], out);
            for (value, field) in values.iter().zip(ty.fields()) {
                write_words(&[field.ty.oid()], out);
                write_item(value, &field.ty, out);
            }
        }
        (Value::Array(items), _) => write_array(items, ty, out),
        (_, Type::Int2) => out.extend((value.int() as i16).to_be_bytes()),
        (_, Type::Int8 | Type::Time(_)) => out.extend(value.int().to_be_bytes()),
        _ => write_words(&[value.int() as u32], out),
    }
}

fn write_words(words: &[u32], out: &mut Vec<u8>) {
    for word in words {
        out.extend(word.to_be_bytes());
    }
}

fn write_array(items: &[Value], ty: &Type, out: &mut Vec<u8>) {
    let element = ty.element().unwrap_or(ty);
    let (has_dimension, has_null) = (!items.is_empty(), items.iter().any(Value::is_null));
    write_words(&[has_dimension.into(), has_null.into(), element.oid()], out);
    if has_dimension {
        write_words(&[items.len() as u32, ty.is_array().into()], out);
    }
    for item in items {
        write_item(item, element, out);
    }
}

/// Writes the length, or -1 for NULL, and the value.
fn write_item(value: &Value, ty: &Type, out: &mut Vec<u8>) {
    write_words(&[u32::MAX], out);
    let start = out.len();
    if !value.is_null() {
        write_binary(value, ty, out);
        let length = (out.len() - start) as u32;
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    }
}

/// Changes the epoch. An infinite value stays infinite, and a finite one finite.
fn shift_days(days: i32, by: i32) -> i32 {
    match days {
        i32::MIN | i32::MAX => days,
        _ => days.saturating_add(by).clamp(i32::MIN + 1, i32::MAX - 1),
    }
}

fn shift_micros(micros: i64, by: i64) -> i64 {
    match micros {
        i64::MIN | i64::MAX => micros,
        _ => micros.saturating_add(by).clamp(i64::MIN + 1, i64::MAX - 1),
    }
}

/// Reads a value, and applies the type's modifier as an assignment does.
pub fn from_binary(bytes: &[u8], ty: &Type, env: &Env) -> Result<Value> {
    let mut reader = Reader(bytes);
    let value = reader.value(ty, env)?;
    if reader.0.is_empty() { modifier::apply(value, ty, false) } else { Err(malformed()) }
}

pub(super) fn malformed() -> Error {
    Error::new(code::INVALID_BINARY_REPRESENTATION, "incorrect binary data format")
}

/// The bytes that have not been read.
pub(super) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes(&mut self, length: usize) -> Result<&'a [u8]> {
        let short = || Error::new(code::PROTOCOL_VIOLATION, "insufficient data left in message");
        self.0.split_off(..length).ok_or_else(short)
    }

    pub(super) fn take<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.bytes(N)?.try_into().map_err(|_| malformed())
    }

    fn int4(&mut self) -> Result<i32> {
        self.take().map(i32::from_be_bytes)
    }

    fn int8(&mut self) -> Result<i64> {
        self.take().map(i64::from_be_bytes)
    }

    fn value(&mut self, ty: &Type, env: &Env) -> Result<Value> {
        if *ty == Type::Jsonb && self.take()? != [JSONB_VERSION] {
            return Err(malformed());
        }
        Ok(match ty {
            Type::Bool => Value::Boolean(self.take()? != [0]),
            Type::Char => byte_char(u8::from_be_bytes(self.take()?)),
            Type::Int2 => Value::Integer(i16::from_be_bytes(self.take()?).into()),
            Type::Int4 => Value::Integer(self.int4()?),
            Type::Int8 => Value::Bigint(self.int8()?),
            _ if ty.is_oid() => Value::Bigint(u32::from_be_bytes(self.take()?).into()),
            Type::Float4 => Value::Double(f32::from_be_bytes(self.take()?).into()),
            Type::Float8 => Value::Double(f64::from_be_bytes(self.take()?)),
            Type::Numeric(_) => binary_numeric::read(self)?,
            Type::Uuid => super::uuid(self.take()?),
            Type::Bytea => Value::Bytes(std::mem::take(&mut self.0).into()),
            Type::Date => datetime::check(Value::Date(shift_days(self.int4()?, EPOCH_DAYS)), ty)?,
            Type::Time(_) => datetime::check(Value::Bigint(self.int8()?), ty)?,
            Type::Timestamp(_) | Type::Timestamptz(_) => {
                datetime::check(Value::Bigint(shift_micros(self.int8()?, EPOCH_MICROS)), ty)?
            }
            Type::Interval => {
                let (micros, days, months) = (self.int8()?, self.int4()?, self.int4()?);
                datum::interval([months.into(), days.into(), micros.into()])?
            }
            Type::Array(_) | Type::Int2Vector | Type::OidVector => self.array(ty, env)?,
            Type::Record(_) => {
                return Err(Error::unsupported("input of anonymous composite types"));
            }
            _ => {
                let text = str::from_utf8(std::mem::take(&mut self.0)).map_err(|_| {
                    let message = "invalid byte sequence for encoding \"UTF8\"";
                    Error::new(code::CHARACTER_NOT_IN_REPERTOIRE, message)
                });
                from_text(text?, ty, env)?
            }
        })
    }

    fn array(&mut self, ty: &Type, env: &Env) -> Result<Value> {
        let element = ty.element().unwrap_or(ty);
        let (dimensions, _has_null, oid) = (self.int4()?, self.int4()?, self.int4()?);
        if oid as u32 != element.oid() {
            let message = format!("binary data has array element type {oid} instead of {element}");
            return Err(Error::new(code::DATATYPE_MISMATCH, message));
        }
        let (count, lower_bound) = match dimensions {
            ..0 => return Err(malformed()),
            0 => (0, 0),
            1 => (u32::from_be_bytes(self.take()?), self.int4()?),
            _ => return Err(Error::unsupported("a multidimensional array")),
        };
        if count > 0 && lower_bound != i32::from(ty.is_array()) {
            return Err(Error::unsupported(format!("an array with lower bound {lower_bound}")));
        }
        let mut items = (0..count).map(|_| match self.int4()? {
            -1 => Ok(Value::Null),
            length => {
                from_binary(self.bytes(length as usize).map_err(|_| malformed())?, element, env)
            }
        });
        datum::collect(&mut items).map(Value::Array)
    }
}
