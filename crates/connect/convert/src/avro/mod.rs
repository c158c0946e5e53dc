//! Avro with the registry of schemas, as Confluent's converter writes and reads it: a zero, the id of
//! the schema in four bytes, and the data.

mod binary;
mod latest;
mod names;
mod payload;
mod project;
mod read_schema;
mod recursion;
mod template;
mod write_schema;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::{Data, Setting, SettingError, Settings};

use crate::registered::{
    Compiled, IGNORE_DEFAULTS, LATEST, NORMALIZE, REGISTER, Registered, STRICT, URL, head, remember,
};
use crate::subject::{KEY_STRATEGY, VALUE_STRATEGY};
use crate::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};
use latest::Latest;
pub(crate) use payload::payload;
use read_schema::Node;
pub use template::Template;

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.confluent.connect.avro.AvroConverter",
    settings: &[
        URL,
        REGISTER,
        NORMALIZE,
        LATEST,
        STRICT,
        KEY_STRATEGY,
        VALUE_STRATEGY,
        META_DATA,
        IGNORE_DEFAULTS,
        SCRUB,
        ENHANCED,
        LOGICAL_TYPES,
        LOSSLESS,
    ],
    compat: crate::registry_compat::REGISTRY,
    make,
};

const META_DATA: Setting = Setting::boolean(
    "connect.meta.data",
    "Whether to store the name, version and parameters of the Connect schema in the Avro schema.",
)
.default("true");
const SCRUB: Setting = Setting::boolean(
    "scrub.invalid.names",
    "Whether to replace characters that are invalid in Avro names with an underscore.",
)
.default("false");
const ENHANCED: Setting = Setting::boolean(
    "enhanced.avro.schema.support",
    "Whether enums are written as enums, and union members are named with their namespace.",
)
.default("false");

const LOGICAL_TYPES: Setting = Setting::boolean(
    "logical.types",
    "Whether a logical type that Kafka Connect lacks, such as timestamp-micros, is read as the \
     name of its schema. A sink with logical.types=true needs that.",
)
.default("false");

const LOSSLESS: Setting = Setting::boolean(
    "lossless",
    "Whether any schema is written as valid Avro that this converter reads back unchanged. A name \
     that Avro forbids is escaped, and properties keep the original and what else Avro cannot hold.",
)
.default("false");

/// How schemas and data are written and read.
#[derive(Clone, Copy, Debug)]
struct Options {
    meta_data: bool,
    replace_null: bool,
    scrub: bool,
    enhanced: bool,
    lossless: bool,
}

/// Encodes data with the Avro schema that follows from its own.
pub struct AvroEncoder {
    options: Options,
    derived: Compiled<Arc<Derived>>,
}

struct Derived {
    text: Arc<str>,
    /// The full name of the record in Avro.
    name: Option<String>,
    node: Node,
}

impl AvroEncoder {
    /// `meta_data` is `connect.meta.data`. An optional value that is null stays null.
    pub fn new(meta_data: bool) -> Self {
        let options = Options {
            meta_data,
            replace_null: false,
            scrub: false,
            enhanced: false,
            lossless: false,
        };
        AvroEncoder { options, derived: Compiled::default() }
    }

    /// Appends a record of a container file, and returns its schema; `None` for a tombstone.
    pub fn encode(&mut self, data: &Data, out: &mut Vec<u8>) -> Result<Option<Arc<str>>, Error> {
        let Some(derived) = self.derive(data)? else { return Ok(None) };
        binary::write(out, &derived.node, &data.value, Some(self.options))?;
        Ok(Some(Arc::clone(&derived.text)))
    }

    fn derive(&mut self, data: &Data) -> Result<Option<Arc<Derived>>, Error> {
        let Some(schema) = &data.schema else {
            return if data.value.is_null() {
                Ok(None)
            } else {
                Err(Error::data("AvroConverter requires data with a schema"))
            };
        };
        let options = self.options;
        let is_replaced = schema.default.is_some() && options.replace_null;
        if data.value.is_null() && schema.optional && !is_replaced {
            return Ok(None);
        }
        let derived = self.derived.get(schema, || {
            let text = write_schema::write(schema, options)?.into();
            let name = schema.name.as_deref();
            let name = name.map(|name| write_schema::full_name(name, options).into_owned());
            Ok(Arc::new(Derived { text, name, node: write_schema::node(schema, options.enhanced) }))
        });
        derived.map(Some)
    }
}

struct AvroConverter {
    registered: Registered,
    encoder: AvroEncoder,
    /// Schemas of the registry by their ids.
    known: HashMap<SchemaRequest, Arc<Node>>,
    latest: Option<Latest>,
    has_logical_names: bool,
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    let uses_latest = settings.boolean(&LATEST)? && !settings.boolean(&REGISTER)?;
    let is_strict = settings.boolean(&STRICT)?;
    let lossless = settings.boolean(&LOSSLESS)?;
    let options = Options {
        lossless,
        meta_data: settings.boolean(&META_DATA)? || lossless,
        replace_null: !settings.boolean(&IGNORE_DEFAULTS)?,
        scrub: settings.boolean(&SCRUB)? && !lossless,
        enhanced: settings.boolean(&ENHANCED)?,
    };
    Ok(Box::new(AvroConverter {
        latest: uses_latest.then(|| Latest::new(is_strict)),
        registered: Registered::new(settings, side, SchemaType::Avro)?,
        encoder: AvroEncoder { options, derived: Compiled::default() },
        known: HashMap::new(),
        has_logical_names: settings.boolean(&LOGICAL_TYPES)?,
    }))
}

impl Converter for AvroConverter {
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        let Some(derived) = self.encoder.derive(data)? else { return Ok(None) };
        let (text, schema, options) = (&derived.text, &derived.node.schema, self.encoder.options);
        let name = derived.name.as_deref();
        if let Some(latest) = &mut self.latest {
            let (subject, _) = self.registered.find(topic, name, text)?;
            return latest.write((subject, text.clone()), schema, &data.value, options).map(Some);
        }
        let id = self.registered.id(topic, name, text)?;
        let mut out = Vec::<u8>::from(head(id));
        derived.node.write(&data.value, &mut out, Some(options))?;
        Ok(Some(out.into()))
    }

    fn read(&mut self, topic: &str, bytes: Option<&Bytes>) -> Result<Data, Error> {
        self.read_with_header(topic, bytes, None)
    }

    fn read_with_header(
        &mut self,
        topic: &str,
        bytes: Option<&Bytes>,
        header: Option<&[u8]>,
    ) -> Result<Data, Error> {
        let Some(bytes) = bytes else { return Ok(Data::NULL) };
        let (node, frame) = self.registered.known(&self.known, topic, (bytes, header))?;
        let value = node.read(&bytes.slice_ref(frame.payload()))?;
        Ok(Data::new(Arc::clone(&node.schema), value))
    }

    fn write_template(&mut self, data: &Data, bytes: &Bytes, field: usize) -> Option<Template> {
        let derived = self.encoder.derive(data).ok().flatten().filter(|_| self.latest.is_none())?;
        Template::new(&derived.node, Some(self.encoder.options), &data.value, bytes, field)
    }

    fn read_template(
        &mut self,
        topic: &str,
        data: &Data,
        bytes: &Bytes,
        field: usize,
    ) -> Option<Template> {
        let (node, _) = self.registered.known(&self.known, topic, (bytes, None)).ok()?;
        Template::new(&node, None, &data.value, bytes, field)
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        if let SchemaRequest::Id { subject, schema, .. } = response.request {
            self.registered.remember(subject, schema, response.id);
            return Ok(());
        }
        self.registered.check(&response)?;
        if let (SchemaRequest::Latest { .. }, Some(latest)) = (&response.request, &mut self.latest)
        {
            return latest.learn(&response);
        }
        let node = read_schema::read(
            &response.schema,
            &response.references,
            read_schema::Naming {
                full: self.encoder.options.enhanced,
                logical: self.has_logical_names,
            },
        )?;
        remember(&mut self.known, response.request, Arc::new(node));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
