//! Numbers and booleans in the form of Kafka's serializers: big-endian, of fixed length.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Data, Kind, Schema, Value};

use crate::{Converter, ConverterPlugin, Error};

struct Fixed {
    name: &'static str,
    schema: Arc<Schema>,
    write: fn(&Value) -> Option<Bytes>,
    read: fn(&[u8]) -> Option<Value>,
}

impl Converter for Fixed {
    fn write(&mut self, _: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        if data.value.is_null() {
            return Ok(None);
        }
        let bytes = (self.write)(&data.value);
        let wrong = || Error::data(format!("{} accepts only {:?}", self.name, self.schema.kind));
        bytes.map(Some).ok_or_else(wrong)
    }

    fn read(&mut self, _: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        let value = match bytes {
            None => Value::Null,
            Some(bytes) => (self.read)(bytes).ok_or_else(|| {
                Error::data(format!(
                    "{} cannot deserialize a value of {} bytes",
                    self.name,
                    bytes.len()
                ))
            })?,
        };
        Ok(Data::new(Arc::clone(&self.schema), value))
    }
}

macro_rules! fixed {
    ($plugin:ident, $name:literal, $kind:ident, $number:ty) => {
        pub(crate) const $plugin: ConverterPlugin = ConverterPlugin {
            class: concat!("org.apache.kafka.connect.converters.", $name),
            settings: &[],
            compat: &[],
            make: |_, _| {
                Ok(Box::new(Fixed {
                    name: $name,
                    schema: Schema::new(Kind::$kind).optional().into(),
                    write: |value| match value {
                        Value::$kind(number) => Some(number.to_be_bytes().to_vec().into()),
                        _ => None,
                    },
                    read: |bytes| {
                        let bytes = bytes.try_into().ok()?;
                        Some(Value::$kind(<$number>::from_be_bytes(bytes)))
                    },
                }))
            },
        };
    };
}

fixed!(SHORT, "ShortConverter", Int16, i16);
fixed!(INTEGER, "IntegerConverter", Int32, i32);
fixed!(LONG, "LongConverter", Int64, i64);
fixed!(FLOAT, "FloatConverter", Float32, f32);
fixed!(DOUBLE, "DoubleConverter", Float64, f64);

pub(crate) const BOOLEAN: ConverterPlugin = ConverterPlugin {
    class: "org.apache.kafka.connect.converters.BooleanConverter",
    settings: &[],
    compat: &[],
    make: |_, _| {
        Ok(Box::new(Fixed {
            name: "BooleanConverter",
            schema: Schema::new(Kind::Boolean).optional().into(),
            write: |value| match value {
                Value::Boolean(value) => Some(Bytes::copy_from_slice(&[u8::from(*value)])),
                _ => None,
            },
            read: |bytes| match bytes {
                [0] => Some(Value::Boolean(false)),
                [1] => Some(Value::Boolean(true)),
                _ => None,
            },
        }))
    },
};
