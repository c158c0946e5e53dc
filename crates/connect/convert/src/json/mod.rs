//! JSON, alone or in an envelope with its schema.

mod direct;
mod payload;
pub(crate) mod read;
mod schemas;
pub(crate) mod write;

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::json::{Dialect, Json, Reader, View, read_at_most, view_at_most};
use ::schema::limits::MAX_RECORD_BYTES;
use bytes::Bytes;
use connector::{Data, Importance, Schema, SchemaMap, Setting, SettingError, Settings};

pub use self::payload::JsonPayload;
use crate::{Converter, ConverterPlugin, Error, Side};

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "org.apache.kafka.connect.json.JsonConverter",
    settings: &[SCHEMAS, CACHE, DECIMALS, DEFAULTS, CONTENT],
    compat: &[],
    make,
};

const SCHEMAS: Setting = Setting::boolean(
    "schemas.enable",
    "Whether each record is wrapped in an envelope with the fields schema and payload.",
)
.default("true")
.importance(Importance::High);
const CACHE: Setting = Setting::int("schemas.cache.size", "Maximum number of cached schemas.")
    .default("1000")
    .between(1, 1_000_000);
pub(crate) const DECIMALS: Setting = Setting::string(
    "decimal.format",
    "How decimals are serialized: BASE64 as encoded bytes, NUMERIC as JSON numbers.",
)
.default("BASE64")
.one_of(&["BASE64", "NUMERIC"]);
const DEFAULTS: Setting = Setting::boolean(
    "replace.null.with.default",
    "Whether to replace a null field with the default value of its schema.",
)
.default("false");
const CONTENT: Setting = Setting::string(
    "schema.content",
    "Schema for all records that are read, which then need no envelope.",
)
.or_nothing();

/// How data is written and read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) numeric_decimals: bool,
    pub(crate) replace_null: bool,
    /// Whether an explicit null in an optional field stays null, even with `replace_null`.
    pub(crate) keeps_explicit_null: bool,
}

impl Options {
    /// For JSON that Ottla reads or writes for itself.
    pub(crate) const EXACT: Options =
        Options { numeric_decimals: true, replace_null: false, keeps_explicit_null: true };

    /// Whether a null of this schema is written as its default.
    pub(crate) fn writes_default(self, schema: &Schema) -> bool {
        self.replace_null && !(self.keeps_explicit_null && schema.optional)
    }
}

/// The room of longer values is not kept.
const BUFFER_BYTES_MAX: usize = 1 << 20;

struct JsonConverter {
    has_schemas: bool,
    /// Where values are written first, so that their text does not grow piece by piece.
    buffer: String,
    options: Options,
    kept_max: usize,
    /// The schema of all records that are read.
    fixed: Option<Arc<Schema>>,
    /// Schemas as text.
    written: SchemaMap<Arc<str>>,
    /// The prefixes of the records that were read, by their text.
    read: HashMap<Arc<str>, Arc<EnvelopePrefix>>,
    /// That of each topic's last record. Most records of a topic begin alike, and then only their
    /// payload has to be read.
    last: HashMap<Box<str>, Arc<EnvelopePrefix>>,
}

/// A record up to its payload.
struct EnvelopePrefix {
    text: Arc<str>,
    schema: Option<Arc<Schema>>,
    /// Whether the schema [suits](direct::suits) the direct reader.
    is_direct: bool,
}

impl EnvelopePrefix {
    /// `None` if the record begins otherwise, or has more than a payload. It is then read as a whole.
    fn read(&self, record: &[u8], options: Options) -> Option<Result<Data, Error>> {
        let rest = ::schema::json::utf8(record.strip_prefix(self.text.as_bytes())?)?;
        let payload = rest.trim_ascii_end().strip_suffix('}')?;
        let schema = self.schema.as_deref();
        let direct = schema.filter(|_| self.is_direct);
        let value = match direct.and_then(|it| direct::value(it, payload, options)) {
            Some(value) => Ok(value),
            None => {
                let mut reader = Reader::new(payload);
                let json = reader.view(Dialect::Plain).ok().filter(|_| reader.finish().is_ok())?;
                read::value(schema, Some(&json), options)
            }
        };
        Some(value.map(|value| Data { schema: self.schema.clone(), value }))
    }
}

fn make(settings: &Settings, _: Side) -> Result<Box<dyn Converter>, SettingError> {
    let decimals = settings.required(&DECIMALS)?;
    let replaces = settings.boolean(&DEFAULTS)?;
    let options = Options {
        numeric_decimals: decimals.eq_ignore_ascii_case("NUMERIC"),
        // Without the setting, a field that is missing or required still gets its default.
        replace_null: replaces || settings.given(DEFAULTS.name).is_none(),
        keeps_explicit_null: !replaces,
    };
    let fixed = match settings.text(&CONTENT)?.filter(|text| !text.is_empty()) {
        None => None,
        Some(text) => {
            let wrong = |error: Error| SettingError::new(CONTENT.name, error.to_string());
            schemas::read(&json(text).map_err(wrong)?, options).map_err(wrong)?
        }
    };
    let kept_max = usize::try_from(settings.integer(&CACHE)?).unwrap_or(usize::MAX);
    Ok(Box::new(JsonConverter {
        has_schemas: settings.boolean(&SCHEMAS)?,
        buffer: String::new(),
        options,
        kept_max,
        fixed,
        written: SchemaMap::new(kept_max),
        read: HashMap::new(),
        last: HashMap::new(),
    }))
}

/// `JsonConverter` for connectors that read or write JSON themselves. Decimals are JSON numbers;
/// all other settings have their defaults.
pub struct JsonCodec(JsonConverter);

impl JsonCodec {
    /// With `has_schemas`, each value is wrapped in an envelope with its schema.
    pub fn new(has_schemas: bool) -> Self {
        JsonCodec(JsonConverter {
            has_schemas,
            buffer: String::new(),
            // The connector's converter replaces nulls, if that is wanted.
            options: Options::EXACT,
            kept_max: 1000,
            fixed: None,
            written: SchemaMap::default(),
            read: HashMap::new(),
            last: HashMap::new(),
        })
    }

    /// Serializes data. A tombstone becomes `null`.
    ///
    /// # Errors
    /// The value does not match its schema.
    pub fn write(&mut self, data: &Data) -> Result<Bytes, String> {
        let json = self.0.write("", data).map_err(|error| error.to_string())?;
        Ok(json.unwrap_or(Bytes::from_static(b"null")))
    }

    /// Parses one JSON value.
    ///
    /// # Errors
    /// The bytes are not valid JSON, or lack the expected envelope.
    pub fn read(&mut self, json: &Bytes) -> Result<Data, String> {
        self.0.read("", Some(json)).map_err(|error| error.to_string())
    }
}

impl Converter for JsonConverter {
    fn write(&mut self, _: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        if data.schema.is_none() && data.value.is_null() {
            return Ok(None);
        }
        let mut out = std::mem::take(&mut self.buffer);
        out.clear();
        if self.has_schemas {
            out.push_str("{\"schema\":");
            match &data.schema {
                None => out.push_str("null"),
                Some(schema) => out.push_str(&self.schema_text(schema)?),
            }
            out.push_str(",\"payload\":");
        }
        write::value(&mut out, data.schema.as_deref(), &data.value, self.options)?;
        if self.has_schemas {
            out.push('}');
        }
        let bytes = Bytes::copy_from_slice(out.as_bytes());
        if out.capacity() <= BUFFER_BYTES_MAX {
            self.buffer = out;
        }
        Ok(Some(bytes))
    }

    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        let Some(bytes) = bytes else { return Ok(Data::NULL) };
        if let Some(data) = self.last.get(topic).and_then(|it| it.read(bytes, self.options)) {
            return data;
        }
        let text = utf8(bytes)?;
        let schema = match (self.has_schemas, &self.fixed) {
            (false, _) if text.is_empty() => return Ok(Data::NULL),
            (false, _) => None,
            (true, Some(schema)) => Some(Arc::clone(schema)),
            (true, None) => {
                let (schema, payload) = self.envelope(topic, text)?;
                let payload = View::from(&payload);
                let value = read::value(schema.as_deref(), Some(&payload), self.options)?;
                return Ok(Data { schema, value });
            }
        };
        let value = read::value(schema.as_deref(), Some(&view(text)?), self.options)?;
        Ok(Data { schema, value })
    }
}

impl JsonConverter {
    fn schema_text(&mut self, schema: &Arc<Schema>) -> Result<Arc<str>, Error> {
        let write = || {
            let mut text = String::new();
            schemas::write(&mut text, schema, None, self.options)?;
            Ok(text.into())
        };
        self.written.get_or_try_insert(schema, write).cloned()
    }

    fn envelope(&mut self, topic: &str, text: &str) -> Result<(Option<Arc<Schema>>, Json), Error> {
        let wrong = || {
            Error::data(
                "JsonConverter with schemas.enable requires \"schema\" and \"payload\" fields and \
                 may not contain additional fields. If you are trying to deserialize plain JSON \
                 data, set schemas.enable=false in your converter configuration.",
            )
        };
        let mut whole = json(text)?;
        let ::schema::json::Value::Object(fields) = &mut whole.value else { return Err(wrong()) };
        let (Some(payload), Some(schema), true) =
            (fields.swap_remove("payload"), fields.swap_remove("schema"), fields.is_empty())
        else {
            return Err(wrong());
        };
        let (from, to) = (schema.offset as usize, payload.offset as usize);
        if to < from {
            return Ok((schemas::read(&schema, self.options)?, payload));
        }
        let key = &text[..to];
        let prefix = match self.read.get(key) {
            Some(known) => Arc::clone(known),
            None => {
                let schema = schemas::read(&schema, self.options)?;
                let is_direct = schema.as_deref().is_some_and(direct::suits);
                let new = Arc::new(EnvelopePrefix { text: key.into(), schema, is_direct });
                if self.read.len() >= self.kept_max {
                    self.read.clear();
                }
                self.read.insert(Arc::clone(&new.text), Arc::clone(&new));
                new
            }
        };
        let schema = prefix.schema.clone();
        if self.last.len() > self.kept_max {
            self.last.clear();
        }
        self.last.insert(topic.into(), prefix);
        Ok((schema, payload))
    }
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, Error> {
    ::schema::json::utf8(bytes)
        .ok_or_else(|| Error::data("invalid JSON: the bytes are not valid UTF-8"))
}

/// Parses a text that has a schema.
fn json(text: &str) -> Result<Json, Error> {
    json_as(text, Dialect::Plain)
}

pub(crate) fn json_as(text: &str, dialect: Dialect) -> Result<Json, Error> {
    read_at_most(text, dialect, MAX_RECORD_BYTES, "bytes of a record")
        .map_err(|error| Error::data(error.to_string()))
}

fn view(text: &str) -> Result<View<'_>, Error> {
    view_as(text, Dialect::Plain)
}

pub(crate) fn view_as(text: &str, dialect: Dialect) -> Result<View<'_>, Error> {
    view_at_most(text, dialect, MAX_RECORD_BYTES, "bytes of a record")
        .map_err(|error| Error::data(error.to_string()))
}

#[cfg(test)]
mod tests;
