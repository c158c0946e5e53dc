//! Converters between data and the bytes of records.

use ::schema::framing::SchemaId;
use bytes::Bytes;
use connector::{Compat, Data, Review, Setting, SettingError, Settings};

use crate::{
    Template, avro, binary_data, bytes_and_text, cloud_events, json, json_schema, numbers, protobuf,
};

/// Turns the data of a key, a value or a header into bytes, and back.
pub trait Converter: Send {
    /// Returns the bytes; `None` is null, as in a tombstone.
    ///
    /// # Errors
    /// The data does not fit the format. After [`Error::Missing`] the caller asks the registry,
    /// passes the response to [`Converter::learn`], and calls again.
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error>;

    /// Returns the data.
    ///
    /// # Errors
    /// The bytes do not have the format; [`Error::Missing`] as in [`Converter::write`].
    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error>;

    /// As [`Converter::read`], for a record with the header that names the schema of this part.
    ///
    /// # Errors
    /// As [`Converter::read`].
    fn read_with_header(
        &mut self,
        topic: &str,
        bytes: Option<&Bytes>,
        schema_header: Option<&[u8]>,
    ) -> Result<Data, Error> {
        let _ = schema_header;
        self.read(topic, bytes)
    }

    /// Follows the [`Converter::write`] that has made `bytes` of `data`. Returns what writes the values
    /// that differ only in the field at this index, if the format has that.
    fn write_template(&mut self, data: &Data, bytes: &Bytes, field: usize) -> Option<Template> {
        let _ = (data, bytes, field);
        None
    }

    /// The same for reading, after the [`Converter::read`] that has made `data` of `bytes`.
    fn read_template(
        &mut self,
        topic: &str,
        data: &Data,
        bytes: &Bytes,
        field: usize,
    ) -> Option<Template> {
        let _ = (topic, data, bytes, field);
        None
    }

    /// Takes the registry's response to a request of this converter.
    ///
    /// # Errors
    /// The schema cannot be used.
    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        let _ = response;
        Ok(())
    }

    /// Whether a sink can use it.
    fn can_read(&self) -> bool {
        true
    }
}

/// Why data cannot be converted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The data or the bytes are wrong; another record may be fine.
    #[error("{0}")]
    Data(String),
    /// The registry has to be asked first.
    #[error("a schema must be fetched from Schema Registry: {0:?}")]
    Missing(Box<SchemaRequest>),
}

impl Error {
    pub(crate) fn data(text: impl Into<String>) -> Self {
        Error::Data(text.into())
    }

    /// The same, with the field in which the data is wrong.
    pub(crate) fn inside(self, field: &str) -> Self {
        match self {
            Error::Data(text) => Error::Data(format!("{field}: {text}")),
            other => other,
        }
    }
}

/// A lookup or registration that a converter needs from Schema Registry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SchemaRequest {
    /// The schema with this ID or GUID. The subject tells in which context to look.
    Schema { id: SchemaId, subject: Option<String> },
    /// The id of this schema in a subject.
    Id { subject: String, schema_type: SchemaType, schema: String, register: bool, normalize: bool },
    /// The latest schema of a subject.
    Latest { subject: String },
}

/// Schema Registry's response to a [`SchemaRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaResponse {
    pub request: SchemaRequest,
    pub id: i32,
    pub schema_type: SchemaType,
    pub schema: String,
    /// Names and texts of the schemas to which it refers; each needs only earlier ones.
    pub references: Vec<(String, String)>,
}

/// The kinds of schemas that a registry has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SchemaType {
    Avro,
    Json,
    Protobuf,
}

impl SchemaType {
    /// The name in the registry's interface.
    pub fn name(self) -> &'static str {
        match self {
            SchemaType::Avro => "AVRO",
            SchemaType::Json => "JSON",
            SchemaType::Protobuf => "PROTOBUF",
        }
    }
}

/// Whether a converter serves keys, values or headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Key,
    Value,
    Header,
}

/// A row of the table of converters.
#[derive(Clone, Copy, Debug)]
pub struct ConverterPlugin {
    pub class: &'static str,
    pub settings: &'static [Setting],
    /// The original's other settings.
    pub compat: &'static [Compat],
    /// Makes one from its settings, without the prefix `key.converter.` or the like.
    pub make: MakeConverter,
}

/// Makes a converter.
pub type MakeConverter = fn(&Settings, Side) -> Result<Box<dyn Converter>, SettingError>;

/// All converters.
pub const CONVERTERS: &[ConverterPlugin] = &[
    json::PLUGIN,
    bytes_and_text::BYTES,
    bytes_and_text::STRING,
    bytes_and_text::SIMPLE_HEADER,
    numbers::BOOLEAN,
    numbers::SHORT,
    numbers::INTEGER,
    numbers::LONG,
    numbers::FLOAT,
    numbers::DOUBLE,
    avro::PLUGIN,
    json_schema::PLUGIN,
    protobuf::PLUGIN,
    cloud_events::PLUGIN,
    binary_data::PLUGIN,
];

impl ConverterPlugin {
    /// Finds a converter by its class, or by the end of its name, as Kafka Connect does.
    pub fn find(class: &str) -> Option<&'static ConverterPlugin> {
        CONVERTERS.iter().find(|plugin| names_class(plugin.class, class))
    }

    /// Makes this converter as a part of another, in whose settings its own have a prefix.
    pub(crate) fn delegate(
        &self,
        settings: &Settings,
        prefix: &str,
        side: Side,
    ) -> Result<Box<dyn Converter>, SettingError> {
        let own = settings.below(prefix);
        let rejected = Review::of(&own, self.settings, self.compat).rejected.into_iter().next();
        rejected.map_or_else(|| (self.make)(&own, side), Err).map_err(|error| error.below(prefix))
    }
}

/// Returns the settings that name a converter's Schema Registry: its delegate's, or its own.
pub fn registry_settings(settings: &Settings) -> Settings {
    let delegates = ["avro.", "delegate.converter.type."].map(|prefix| settings.below(prefix));
    let found = delegates.into_iter().find(|own| own.given("schema.registry.url").is_some());
    found.unwrap_or_else(|| settings.clone())
}

/// Tells whether `given` is a class, its simple name, or that without what kind of plugin it is.
pub fn names_class(class: &str, given: &str) -> bool {
    let simple = class.rsplit('.').next().unwrap_or(class);
    let short = ["Converter", "Transform", "Predicate", "Connector"]
        .iter()
        .find_map(|kind| simple.strip_suffix(kind));
    given == class || given == simple || Some(given) == short
}
