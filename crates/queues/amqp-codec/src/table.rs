//! Field tables, with the type letters that RabbitMQ uses.

use bytes::BufMut;

use crate::primitives::{Malformed, Reader, put_long, put_short};

/// The deepest nesting of tables and arrays.
pub const DEPTH_MAX: usize = 32;

const TOO_DEEP: Malformed = Malformed("a table is nested more than 32 levels deep");
const UNKNOWN_TYPE: Malformed = Malformed("a table has a value of an unknown type");

/// A value in a table. It keeps its wire type.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Void,
    Bool(bool),
    I8(i8),
    U8(u8),
    I16(i16),
    U16(u16),
    I32(i32),
    U32(u32),
    I64(i64),
    F32(f32),
    F64(f64),
    /// The number of decimal places, and the digits.
    Decimal(u8, i32),
    /// A long string, which need not be UTF-8.
    Text(Vec<u8>),
    Bytes(Vec<u8>),
    /// Seconds since the Unix epoch.
    Timestamp(u64),
    Array(Vec<Value>),
    Table(Table),
}

/// Names and values in wire order. If a name occurs twice, the first counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table(pub Vec<(String, Value)>);

impl Value {
    pub fn text(text: &str) -> Self {
        Self::Text(text.as_bytes().to_vec())
    }

    pub fn as_text(&self) -> Option<&str> {
        match self {
            Self::Text(bytes) => str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// The value of an integer of any width.
    pub fn as_integer(&self) -> Option<i64> {
        Some(match *self {
            Self::I8(number) => number.into(),
            Self::U8(number) => number.into(),
            Self::I16(number) => number.into(),
            Self::U16(number) => number.into(),
            Self::I32(number) => number.into(),
            Self::U32(number) => number.into(),
            Self::I64(number) => number,
            _ => return None,
        })
    }

    fn read(reader: &mut Reader<'_>, depth: usize) -> Result<Self, Malformed> {
        let depth = depth.checked_sub(1).ok_or(TOO_DEEP)?;
        Ok(match reader.u8()? {
            b'V' => Self::Void,
            b't' => Self::Bool(reader.u8()? != 0),
            b'b' => Self::I8(i8::from_be_bytes(reader.array()?)),
            b'B' => Self::U8(reader.u8()?),
            b's' => Self::I16(i16::from_be_bytes(reader.array()?)),
            b'u' => Self::U16(reader.u16()?),
            b'I' => Self::I32(i32::from_be_bytes(reader.array()?)),
            b'i' => Self::U32(reader.u32()?),
            b'l' | b'L' => Self::I64(i64::from_be_bytes(reader.array()?)),
            b'f' => Self::F32(f32::from_be_bytes(reader.array()?)),
            b'd' => Self::F64(f64::from_be_bytes(reader.array()?)),
            b'D' => Self::Decimal(reader.u8()?, i32::from_be_bytes(reader.array()?)),
            b'S' => Self::Text(reader.long()?.to_vec()),
            b'x' => Self::Bytes(reader.long()?.to_vec()),
            b'T' => Self::Timestamp(reader.u64()?),
            b'A' => {
                let (mut items, mut values) = (Reader(reader.long()?), Vec::new());
                while !items.0.is_empty() {
                    values.push(Self::read(&mut items, depth)?);
                }
                Self::Array(values)
            }
            b'F' => Self::Table(Table::read_fields(reader.long()?, depth)?),
            _ => return Err(UNKNOWN_TYPE),
        })
    }

    /// Checks a value as [`read`](Self::read) does, without allocating.
    fn skip(reader: &mut Reader<'_>, depth: usize) -> Result<(), Malformed> {
        let depth = depth.checked_sub(1).ok_or(TOO_DEEP)?;
        let size = match reader.u8()? {
            b'V' => 0,
            b't' | b'b' | b'B' => 1,
            b's' | b'u' => 2,
            b'I' | b'i' | b'f' => 4,
            b'D' => 5,
            b'l' | b'L' | b'd' | b'T' => 8,
            b'S' | b'x' => return reader.long().map(drop),
            b'A' => {
                let mut items = Reader(reader.long()?);
                while !items.0.is_empty() {
                    Self::skip(&mut items, depth)?;
                }
                0
            }
            b'F' => return check_fields(reader.long()?, depth),
            _ => return Err(UNKNOWN_TYPE),
        };
        reader.take(size).map(drop)
    }

    fn write(&self, out: &mut Vec<u8>) {
        let mut put = |letter: u8, bytes: &[u8]| {
            out.put_u8(letter);
            out.put_slice(bytes);
        };
        match self {
            Self::Void => put(b'V', &[]),
            Self::Bool(value) => put(b't', &[u8::from(*value)]),
            Self::I8(number) => put(b'b', &number.to_be_bytes()),
            Self::U8(number) => put(b'B', &[*number]),
            Self::I16(number) => put(b's', &number.to_be_bytes()),
            Self::U16(number) => put(b'u', &number.to_be_bytes()),
            Self::I32(number) => put(b'I', &number.to_be_bytes()),
            Self::U32(number) => put(b'i', &number.to_be_bytes()),
            Self::I64(number) => put(b'l', &number.to_be_bytes()),
            Self::F32(number) => put(b'f', &number.to_be_bytes()),
            Self::F64(number) => put(b'd', &number.to_be_bytes()),
            Self::Timestamp(seconds) => put(b'T', &seconds.to_be_bytes()),
            Self::Decimal(places, digits) => {
                put(b'D', &[*places]);
                out.put_i32(*digits);
            }
            Self::Text(bytes) | Self::Bytes(bytes) => {
                out.put_u8(if matches!(self, Self::Text(_)) { b'S' } else { b'x' });
                put_long(out, |out| out.put_slice(bytes));
            }
            Self::Array(values) => {
                out.put_u8(b'A');
                put_long(out, |out| values.iter().for_each(|value| value.write(out)));
            }
            Self::Table(table) => {
                out.put_u8(b'F');
                table.write(out);
            }
        }
    }
}

impl Table {
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    /// Replaces the value of a name, or adds it at the end.
    pub fn set(&mut self, name: &str, value: Value) {
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, old)) => *old = value,
            None => self.0.push((name.to_owned(), value)),
        }
    }

    pub fn remove(&mut self, name: &str) {
        self.0.retain(|(known, _)| known != name);
    }

    /// Reads a table with its length.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Self::from_fields(reader.long()?)
    }

    /// Decodes the fields of a table, without its length. Bytes of a name that are not UTF-8 become
    /// `?`, which keeps the name within its limit.
    pub fn from_fields(fields: &[u8]) -> Result<Self, Malformed> {
        Self::read_fields(fields, DEPTH_MAX)
    }

    fn read_fields(fields: &[u8], depth: usize) -> Result<Self, Malformed> {
        let (mut reader, mut table) = (Reader(fields), Vec::new());
        while !reader.0.is_empty() {
            let mut name = String::new();
            for chunk in reader.short()?.utf8_chunks() {
                name.push_str(chunk.valid());
                name.extend(chunk.invalid().iter().map(|_| '?'));
            }
            table.push((name, Value::read(&mut reader, depth)?));
        }
        Ok(Self(table))
    }

    /// Writes the table with its length.
    pub fn write(&self, out: &mut Vec<u8>) {
        put_long(out, |out| self.write_fields(out));
    }

    /// The inverse of [`from_fields`](Self::from_fields).
    pub fn to_fields(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_fields(&mut out);
        out
    }

    fn write_fields(&self, out: &mut Vec<u8>) {
        for (name, value) in &self.0 {
            put_short(out, name);
            value.write(out);
        }
    }
}

impl<const N: usize> From<[(&str, Value); N]> for Table {
    fn from(fields: [(&str, Value); N]) -> Self {
        Self(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

pub(crate) fn check_fields(fields: &[u8], depth: usize) -> Result<(), Malformed> {
    let mut reader = Reader(fields);
    while !reader.0.is_empty() {
        reader.short()?;
        Value::skip(&mut reader, depth)?;
    }
    Ok(())
}

/// Decodes one value of an encoded table, and nothing else.
pub(crate) fn find_field(fields: &[u8], name: &str) -> Option<Value> {
    let mut reader = Reader(fields);
    while reader.short().ok()? != name.as_bytes() {
        Value::skip(&mut reader, DEPTH_MAX).ok()?;
    }
    Value::read(&mut reader, DEPTH_MAX).ok()
}
