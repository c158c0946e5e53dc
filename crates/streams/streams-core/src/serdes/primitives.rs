//! Serdes of strings, numbers and bytes, in the formats of Kafka's Java client.

use bytes::Bytes;

use crate::object::AnySerde;
use crate::{BoxError, Serde};

/// The serde that each primitive type has unless another is given.
pub(crate) fn defaults() -> Vec<AnySerde> {
    vec![
        AnySerde::new(StringSerde),
        AnySerde::new(I64Serde),
        AnySerde::new(I32Serde),
        AnySerde::new(I16Serde),
        AnySerde::new(F64Serde),
        AnySerde::new(F32Serde),
        AnySerde::new(BoolSerde),
        AnySerde::new(UnitSerde),
        AnySerde::new::<Vec<u8>>(BytesSerde),
        AnySerde::new::<Bytes>(BytesSerde),
    ]
}

/// UTF-8. Invalid bytes are an error, where Java would replace them.
#[derive(Clone, Copy, Debug, Default)]
pub struct StringSerde;

impl Serde<String> for StringSerde {
    fn serialize(&self, _: &str, value: &String, out: &mut Vec<u8>) -> Result<(), BoxError> {
        out.extend_from_slice(value.as_bytes());
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<String, BoxError> {
        Ok(std::str::from_utf8(bytes)?.to_owned())
    }
}

macro_rules! number {
    ($($name:ident $type:ident $java:literal,)*) => {$(
        #[doc = concat!("Big-endian `", stringify!($type), "`: Java's `", $java, "`.")]
        #[derive(Clone, Copy, Debug, Default)]
        pub struct $name;

        impl Serde<$type> for $name {
            fn serialize(&self, _: &str, value: &$type, out: &mut Vec<u8>) -> Result<(), BoxError> {
                out.extend_from_slice(&value.to_be_bytes());
                Ok(())
            }

            fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<$type, BoxError> {
                bytes.try_into().map($type::from_be_bytes).map_err(|_| {
                    let (name, size) = (stringify!($type), size_of::<$type>());
                    format!("an {name} has {size} bytes, not {}", bytes.len()).into()
                })
            }
        }
    )*};
}

number! {
    I64Serde i64 "Long",
    I32Serde i32 "Integer",
    I16Serde i16 "Short",
    F64Serde f64 "Double",
    F32Serde f32 "Float",
}

/// One byte, 0 or 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct BoolSerde;

impl Serde<bool> for BoolSerde {
    fn serialize(&self, _: &str, value: &bool, out: &mut Vec<u8>) -> Result<(), BoxError> {
        out.push(u8::from(*value));
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<bool, BoxError> {
        match bytes {
            [0] => Ok(false),
            [1] => Ok(true),
            _ => Err("a boolean is one byte, 0 or 1".into()),
        }
    }
}

/// The bytes as they are, as `Vec<u8>` or `Bytes`.
#[derive(Clone, Copy, Debug, Default)]
pub struct BytesSerde;

impl Serde<Vec<u8>> for BytesSerde {
    fn serialize(&self, _: &str, value: &Vec<u8>, out: &mut Vec<u8>) -> Result<(), BoxError> {
        out.extend_from_slice(value);
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(bytes.to_vec())
    }
}

impl Serde<Bytes> for BytesSerde {
    fn serialize(&self, _: &str, value: &Bytes, out: &mut Vec<u8>) -> Result<(), BoxError> {
        out.extend_from_slice(value);
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<Bytes, BoxError> {
        Ok(Bytes::copy_from_slice(bytes))
    }
}

/// Always null: Java's `Void`. Any bytes are an error.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnitSerde;

impl Serde<()> for UnitSerde {
    fn serialize(&self, _: &str, (): &(), _: &mut Vec<u8>) -> Result<(), BoxError> {
        Ok(())
    }

    fn deserialize(&self, _: &str, _: &[u8]) -> Result<(), BoxError> {
        Err("expected a null".into())
    }

    fn is_null(&self, (): &()) -> bool {
        true
    }
}
