//! Bytes as they are, text, and headers as text.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Compat, Data, Kind, Schema, Setting, SettingError, Settings, Value};

use crate::header_value::parse_header;
use crate::text::{header_text, java_text};
use crate::{Converter, ConverterPlugin, Error, Side};

/// Leaves bytes as they are.
pub(crate) const BYTES: ConverterPlugin = ConverterPlugin {
    class: "org.apache.kafka.connect.converters.ByteArrayConverter",
    settings: &[],
    compat: &[],
    make: |_, _| {
        Ok(Box::new(BytesConverter { schema: Schema::new(Kind::Bytes).optional().into() }))
    },
};

/// Writes any data as text.
pub(crate) const STRING: ConverterPlugin = ConverterPlugin {
    class: "org.apache.kafka.connect.storage.StringConverter",
    settings: &[ENCODING],
    compat: &[
        Compat::rejected("*serializer.encoding", "strings are UTF-8").unless(&["UTF-8", "UTF8"])
    ],
    make: string,
};

/// Headers: text from which numbers, lists and maps are recognised again.
pub(crate) const SIMPLE_HEADER: ConverterPlugin = ConverterPlugin {
    class: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
    settings: &[],
    compat: &[],
    make: |_, _| Ok(Box::new(SimpleHeaderConverter)),
};

const ENCODING: Setting = Setting::string(
    "converter.encoding",
    "Character encoding of strings. Only UTF-8 is supported.",
)
.default("UTF-8")
.one_of(&["UTF-8", "UTF8"]);

struct BytesConverter {
    schema: Arc<Schema>,
}

impl Converter for BytesConverter {
    fn write(&mut self, _: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        match &data.value {
            Value::Null => Ok(None),
            Value::Bytes(bytes) => Ok(Some(bytes.clone())),
            _ => Err(Error::data(
                "ByteArrayConverter accepts only bytes; use StringConverter or JsonConverter for \
                 other data",
            )),
        }
    }

    fn read(&mut self, _: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        let schema = Arc::clone(&self.schema);
        Ok(Data::new(schema, bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.clone()))))
    }
}

fn string(settings: &Settings, _: Side) -> Result<Box<dyn Converter>, SettingError> {
    settings.text(&ENCODING)?;
    Ok(Box::new(StringConverter { schema: Schema::new(Kind::String).optional().into() }))
}

struct StringConverter {
    schema: Arc<Schema>,
}

impl Converter for StringConverter {
    fn write(&mut self, _: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        Ok(match &data.value {
            Value::Null => None,
            Value::String(text) => Some(Bytes::copy_from_slice(text.as_bytes())),
            _ => Some(java_text(data).into()),
        })
    }

    fn read(&mut self, _: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        let schema = Arc::clone(&self.schema);
        let value = match bytes {
            None => Value::Null,
            Some(bytes) => Value::text(text_of(bytes)?),
        };
        Ok(Data::new(schema, value))
    }
}

struct SimpleHeaderConverter;

impl Converter for SimpleHeaderConverter {
    fn write(&mut self, _: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        Ok(if data.value.is_null() { None } else { Some(header_text(data).into()) })
    }

    fn read(&mut self, _: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        let Some(bytes) = bytes else { return Ok(Data::NULL) };
        // As with Kafka Connect, a header that is no text becomes one without an error.
        Ok(parse_header(&String::from_utf8_lossy(bytes)))
    }
}

fn text_of(bytes: &Bytes) -> Result<&str, Error> {
    std::str::from_utf8(bytes).map_err(|_| Error::data("the bytes are not valid UTF-8"))
}
