//! The encoding of values in stores, changelogs and repartition topics. It is a stored format.
//!
//! A value is a tag byte and its payload. Integers and lengths are varints, the integers zigzag
//! encoded. A row is its values, one after the other, after its generation if that is not zero.

use std::sync::Arc;

use crate::{Decimal, Value};

/// Deeper than any type that a statement can have.
const DEPTH_MAX: usize = 512;

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const INTEGER: u8 = 3;
const BIGINT: u8 = 4;
const DOUBLE: u8 = 5;
const DECIMAL: u8 = 6;
const STRING: u8 = 7;
const BYTES: u8 = 8;
const TIME: u8 = 9;
const DATE: u8 = 10;
const TIMESTAMP: u8 = 11;
const ARRAY: u8 = 12;
const MAP: u8 = 13;
const STRUCT: u8 = 14;
/// Begins a row whose layout has changed since the query was created, with the number of changes.
const GENERATION: u8 = 15;

fn write_unsigned(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn write_signed(tag: u8, number: i64, out: &mut Vec<u8>) {
    out.push(tag);
    write_unsigned(((number << 1) ^ (number >> 63)) as u64, out);
}

fn write_length(tag: u8, length: usize, out: &mut Vec<u8>) {
    out.push(tag);
    write_unsigned(length as u64, out);
}

/// Appends the encoding of the values.
pub fn write(values: &[Value], out: &mut Vec<u8>) {
    values.iter().for_each(|value| write_value(value, out));
}

fn write_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(NULL),
        Value::Boolean(value) => out.push(if *value { TRUE } else { FALSE }),
        Value::Integer(number) => write_signed(INTEGER, (*number).into(), out),
        Value::Bigint(number) => write_signed(BIGINT, *number, out),
        Value::Time(number) => write_signed(TIME, (*number).into(), out),
        Value::Date(number) => write_signed(DATE, (*number).into(), out),
        Value::Timestamp(number) => write_signed(TIMESTAMP, *number, out),
        Value::Double(number) => {
            out.push(DOUBLE);
            // All NaNs are one key.
            out.extend_from_slice(&if number.is_nan() { f64::NAN } else { *number }.to_be_bytes());
        }
        Value::Decimal(number) => {
            let unscaled = number.to_bytes();
            write_signed(DECIMAL, number.scale().into(), out);
            write_unsigned(unscaled.len() as u64, out);
            out.extend_from_slice(&unscaled);
        }
        Value::String(text) => {
            write_length(STRING, text.len(), out);
            out.extend_from_slice(text.as_bytes());
        }
        Value::Bytes(bytes) => {
            write_length(BYTES, bytes.len(), out);
            out.extend_from_slice(bytes);
        }
        Value::Array(items) | Value::Struct(items) => {
            write_length(
                if matches!(value, Value::Array(_)) { ARRAY } else { STRUCT },
                items.len(),
                out,
            );
            write(items, out);
        }
        Value::Map(entries) => {
            write_length(MAP, entries.len(), out);
            for (key, value) in entries.iter() {
                write_value(key, out);
                write_value(value, out);
            }
        }
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn unsigned(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn signed<T: TryFrom<i64>>(&mut self) -> Option<T> {
        let number = self.unsigned()?;
        T::try_from((number >> 1) as i64 ^ -((number & 1) as i64)).ok()
    }

    /// Every element takes at least a byte, which bounds what a length can allocate.
    fn length(&mut self) -> Option<usize> {
        usize::try_from(self.unsigned()?).ok().filter(|length| *length <= self.0.len())
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    fn items(&mut self, depth: usize) -> Option<Arc<[Value]>> {
        (0..self.length()?).map(|_| self.value(depth)).collect()
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        let depth = depth.checked_sub(1)?;
        Some(match *self.0.split_off_first()? {
            NULL => Value::Null,
            FALSE => Value::Boolean(false),
            TRUE => Value::Boolean(true),
            INTEGER => Value::Integer(self.signed()?),
            BIGINT => Value::Bigint(self.signed()?),
            TIME => Value::Time(self.signed()?),
            DATE => Value::Date(self.signed()?),
            TIMESTAMP => Value::Timestamp(self.signed()?),
            DOUBLE => Value::Double(f64::from_be_bytes(self.take(8)?.try_into().ok()?)),
            DECIMAL => {
                let scale = self.signed()?;
                Value::decimal(Decimal::from_bytes(self.bytes()?, scale)?)
            }
            STRING => Value::string(std::str::from_utf8(self.bytes()?).ok()?),
            BYTES => Value::Bytes(self.bytes()?.into()),
            ARRAY => Value::Array(self.items(depth)?),
            STRUCT => Value::Struct(self.items(depth)?),
            MAP => {
                let entries =
                    (0..self.length()?).map(|_| Some((self.value(depth)?, self.value(depth)?)));
                Value::Map(entries.collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }
}

/// Removes one value from the front of `bytes`. Returns `None` if they do not begin with one.
pub fn read(bytes: &mut &[u8]) -> Option<Value> {
    let mut reader = Reader(bytes);
    let value = reader.value(DEPTH_MAX);
    *bytes = reader.0;
    value
}

/// Begins a row whose layout has changed `generation` times.
pub fn write_generation(generation: usize, out: &mut Vec<u8>) {
    if generation > 0 {
        write_length(GENERATION, generation, out);
    }
}

/// Splits a row into its generation and its values.
pub fn read_generation(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let Some(rest) = bytes.strip_prefix(&[GENERATION]) else { return Some((0, bytes)) };
    let mut reader = Reader(rest);
    Some((usize::try_from(reader.unsigned()?).ok()?, reader.0))
}
