//! Scalar types of Protobuf between their binary form and values.

use ::schema::protobuf::binary::{Raw, WireType, from_zigzag, number, write_number, zigzag};
use bytes::Bytes;
use connector::{Kind, Value};

use crate::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar {
    Double,
    Float,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Sint32,
    Sint64,
    Fixed32,
    Fixed64,
    Sfixed32,
    Sfixed64,
    Bool,
    String,
    Bytes,
}

const SCALARS: [(&str, Scalar, WireType); 15] = [
    ("double", Scalar::Double, WireType::Fixed64),
    ("float", Scalar::Float, WireType::Fixed32),
    ("int32", Scalar::Int32, WireType::Number),
    ("int64", Scalar::Int64, WireType::Number),
    ("uint32", Scalar::Uint32, WireType::Number),
    ("uint64", Scalar::Uint64, WireType::Number),
    ("sint32", Scalar::Sint32, WireType::Number),
    ("sint64", Scalar::Sint64, WireType::Number),
    ("fixed32", Scalar::Fixed32, WireType::Fixed32),
    ("fixed64", Scalar::Fixed64, WireType::Fixed64),
    ("sfixed32", Scalar::Sfixed32, WireType::Fixed32),
    ("sfixed64", Scalar::Sfixed64, WireType::Fixed64),
    ("bool", Scalar::Bool, WireType::Number),
    ("string", Scalar::String, WireType::Bytes),
    ("bytes", Scalar::Bytes, WireType::Bytes),
];

impl Scalar {
    pub(super) fn named(word: &str) -> Option<Self> {
        SCALARS.iter().find(|(name, ..)| *name == word).map(|(_, scalar, _)| *scalar)
    }

    pub(super) fn word(self) -> &'static str {
        // Every scalar has its row.
        SCALARS.iter().find(|(_, scalar, _)| *scalar == self).map_or("", |(word, ..)| word)
    }

    pub(super) fn wire_type(self) -> WireType {
        SCALARS.iter().find(|(_, scalar, _)| *scalar == self).map_or(WireType::Bytes, |row| row.2)
    }

    /// The type of its values in Kafka Connect, which has no unsigned numbers.
    pub(super) fn kind(self) -> Kind {
        match self {
            Scalar::Double => Kind::Float64,
            Scalar::Float => Kind::Float32,
            Scalar::Int32 | Scalar::Sint32 | Scalar::Sfixed32 => Kind::Int32,
            Scalar::Int64
            | Scalar::Uint32
            | Scalar::Uint64
            | Scalar::Sint64
            | Scalar::Fixed32
            | Scalar::Fixed64
            | Scalar::Sfixed64 => Kind::Int64,
            Scalar::Bool => Kind::Boolean,
            Scalar::String => Kind::String,
            Scalar::Bytes => Kind::Bytes,
        }
    }

    /// The value that a field without one has.
    pub(super) fn zero(self, kind: &Kind) -> Value {
        match self.kind() {
            Kind::Float64 => Value::Float64(0.0),
            Kind::Float32 => Value::Float32(0.0),
            Kind::Boolean => Value::Boolean(false),
            Kind::String => Value::text(""),
            Kind::Bytes => Value::Bytes(Bytes::new()),
            _ => whole(kind, 0).unwrap_or(Value::Int64(0)),
        }
    }

    /// Reads a value; `None` if it was written as another type. Bytes stay where they are in `source`.
    pub(super) fn read(
        self,
        raw: Raw<'_>,
        kind: &Kind,
        source: &Bytes,
    ) -> Result<Option<Value>, Error> {
        let number = match (self, raw) {
            (Scalar::Double, Raw::Fixed64(bytes)) => {
                return Ok(Some(Value::Float64(f64::from_le_bytes(bytes))));
            }
            (Scalar::Float, Raw::Fixed32(bytes)) => {
                return Ok(Some(Value::Float32(f32::from_le_bytes(bytes))));
            }
            (Scalar::Bool, Raw::Number(number)) => return Ok(Some(Value::Boolean(number != 0))),
            (Scalar::String, Raw::Bytes(bytes)) => {
                let text = std::str::from_utf8(bytes);
                let text = text.map_err(|_| {
                    Error::data("invalid Protobuf data: a string is not valid UTF-8")
                })?;
                return Ok(Some(Value::text(text)));
            }
            (Scalar::Bytes, Raw::Bytes(bytes)) => {
                return Ok(Some(Value::Bytes(source.slice_ref(bytes))));
            }
            (Scalar::Int32, Raw::Number(number)) => i64::from(low(number).cast_signed()),
            (Scalar::Uint32, Raw::Number(number)) => i64::from(low(number)),
            (Scalar::Sint32, Raw::Number(number)) => from_zigzag(low(number).into()),
            (Scalar::Int64 | Scalar::Uint64, Raw::Number(number)) => number.cast_signed(),
            (Scalar::Sint64, Raw::Number(number)) => from_zigzag(number),
            (Scalar::Fixed32, Raw::Fixed32(bytes)) => i64::from(u32::from_le_bytes(bytes)),
            (Scalar::Sfixed32, Raw::Fixed32(bytes)) => i64::from(i32::from_le_bytes(bytes)),
            (Scalar::Fixed64 | Scalar::Sfixed64, Raw::Fixed64(bytes)) => i64::from_le_bytes(bytes),
            _ => return Ok(None),
        };
        let value = whole(kind, number);
        let wrong = || Error::Data(format!("{number} is out of range for its schema"));
        value.ok_or_else(wrong).map(Some)
    }

    /// Takes the first of several numbers that stand one after another.
    pub(super) fn take<'a>(self, bytes: &mut &'a [u8]) -> Option<Raw<'a>> {
        Some(match self.wire_type() {
            WireType::Number => Raw::Number(number(bytes)?),
            WireType::Fixed64 => Raw::Fixed64(bytes.split_off(..8)?.try_into().ok()?),
            WireType::Fixed32 => Raw::Fixed32(bytes.split_off(..4)?.try_into().ok()?),
            WireType::Bytes => return None,
        })
    }

    /// Appends a value. Returns whether it is what a field without a value has.
    pub(super) fn write(self, out: &mut Vec<u8>, value: &Value) -> Result<bool, Error> {
        let start = out.len();
        match (self, value) {
            (Scalar::Double, Value::Float64(number)) => out.extend(number.to_le_bytes()),
            (Scalar::Float, Value::Float32(number)) => out.extend(number.to_le_bytes()),
            (Scalar::Bool, Value::Boolean(value)) => out.push(u8::from(*value)),
            (Scalar::String, Value::String(text)) => out.extend(text.as_bytes()),
            (Scalar::Bytes, Value::Bytes(bytes)) => out.extend(&bytes[..]),
            (_, value) => {
                let wrong = || Error::Data(format!("the value is not a valid {}", self.word()));
                let number = value.as_integer().ok_or_else(wrong)?;
                self.write_number(out, number).ok_or_else(wrong)?;
            }
        }
        let written = &out[start..];
        Ok(written.iter().all(|byte| *byte == 0)
            && (self.wire_type() != WireType::Bytes || written.is_empty()))
    }

    fn write_number(self, out: &mut Vec<u8>, number: i64) -> Option<()> {
        match self {
            Scalar::Int32 => {
                write_number(out, i64::from(i32::try_from(number).ok()?).cast_unsigned())
            }
            Scalar::Uint32 => write_number(out, u32::try_from(number).ok()?.into()),
            Scalar::Int64 | Scalar::Uint64 => write_number(out, number.cast_unsigned()),
            Scalar::Sint32 | Scalar::Sint64 => write_number(out, zigzag(number)),
            Scalar::Fixed32 => out.extend(u32::try_from(number).ok()?.to_le_bytes()),
            Scalar::Sfixed32 => out.extend(i32::try_from(number).ok()?.to_le_bytes()),
            Scalar::Fixed64 | Scalar::Sfixed64 => out.extend(number.to_le_bytes()),
            _ => return None,
        }
        Some(())
    }
}

/// Numbers of 32 bits may be written with more, which say nothing.
fn low(number: u64) -> u32 {
    let [a, b, c, d, ..] = number.to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

fn whole(kind: &Kind, number: i64) -> Option<Value> {
    Some(match kind {
        Kind::Int8 => Value::Int8(number.try_into().ok()?),
        Kind::Int16 => Value::Int16(number.try_into().ok()?),
        Kind::Int32 => Value::Int32(number.try_into().ok()?),
        _ => Value::Int64(number),
    })
}
