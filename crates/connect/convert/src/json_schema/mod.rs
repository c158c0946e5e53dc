//! JSON with a JSON Schema in the registry, as Confluent's converter writes and reads it: a zero, the
//! id of the schema in four bytes, and the text.

mod classify;
mod payload;
mod read;
mod read_schema;
mod table;
mod write;
mod write_schema;

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::json_schema::{Policy, Schema as JsonSchema};
use ::schema::{Checks, ReferencedSchema};
use bytes::{BufMut, Bytes};
use connector::{Data, Schema, Setting, SettingError, Settings};

use crate::json::DECIMALS;
use crate::registered::{
    Compiled, GENERALIZED, IGNORE_DEFAULTS, LATEST, NORMALIZE, REGISTER, Registered, STRICT, URL,
    head, remember,
};
use crate::subject::{KEY_STRATEGY, VALUE_STRATEGY};
use crate::{Converter, ConverterPlugin, Error, SchemaRequest, SchemaResponse, SchemaType, Side};
pub use payload::json_schema_text;
pub(crate) use payload::payload;

pub(crate) const PLUGIN: ConverterPlugin = ConverterPlugin {
    class: "io.confluent.connect.json.JsonSchemaConverter",
    settings: &[
        URL,
        REGISTER,
        NORMALIZE,
        LATEST,
        STRICT,
        KEY_STRATEGY,
        VALUE_STRATEGY,
        DECIMALS,
        OTHERS_ALLOWED,
        OPTIONAL,
        FLATTEN,
        IGNORE_DEFAULTS,
        GENERALIZED,
    ],
    compat: crate::registry_compat::REGISTRY,
    make,
};

const OTHERS_ALLOWED: Setting = Setting::boolean(
    "object.additional.properties",
    "Whether generated object schemas allow additional properties.",
)
.default("true");
const OPTIONAL: Setting = Setting::boolean(
    "use.optional.for.nonrequired",
    "Whether properties that are not required become optional fields.",
)
.default("false");
const FLATTEN: Setting = Setting::boolean(
    "flatten.singleton.unions",
    "Whether a union with a single member is replaced by that member.",
)
.default("true");

/// How schemas and data are written and read.
#[derive(Clone, Copy, Debug)]
struct Options {
    json: crate::json::Options,
    others_allowed: bool,
    optional: bool,
    flatten: bool,
    generalized: bool,
}

struct JsonSchemaConverter {
    registered: Registered,
    latest: bool,
    strict: bool,
    options: Options,
    texts: Compiled<Arc<str>>,
    /// Schemas of the registry by their ids.
    known: HashMap<SchemaRequest, Arc<Schema>>,
    /// The schema for which the latest of its subject was asked.
    asked: Option<Arc<str>>,
}

fn make(settings: &Settings, side: Side) -> Result<Box<dyn Converter>, SettingError> {
    let numeric_decimals = settings.required(&DECIMALS)?.eq_ignore_ascii_case("NUMERIC");
    let options = Options {
        json: crate::json::Options {
            numeric_decimals,
            // Without the setting, a required field still gets its default.
            replace_null: !settings.boolean(&IGNORE_DEFAULTS)?
                || settings.given(IGNORE_DEFAULTS.name).is_none(),
            keeps_explicit_null: settings.boolean(&IGNORE_DEFAULTS)?,
        },
        others_allowed: settings.boolean(&OTHERS_ALLOWED)?,
        optional: settings.boolean(&OPTIONAL)?,
        flatten: settings.boolean(&FLATTEN)?,
        generalized: settings.boolean(&GENERALIZED)?,
    };
    Ok(Box::new(JsonSchemaConverter {
        registered: Registered::new(settings, side, SchemaType::Json)?,
        latest: settings.boolean(&LATEST)?,
        strict: settings.boolean(&STRICT)?,
        options,
        texts: Compiled::default(),
        known: HashMap::new(),
        asked: None,
    }))
}

impl Converter for JsonSchemaConverter {
    fn write(&mut self, topic: &str, data: &Data) -> Result<Option<Bytes>, Error> {
        let Some(schema) = &data.schema else {
            return if data.value.is_null() {
                Ok(None)
            } else {
                Err(Error::data("JsonSchemaConverter requires data with a schema"))
            };
        };
        let options = self.options;
        let Some(json) = write::value(schema, &data.value, options.json)? else { return Ok(None) };
        let text = self.texts.get(schema, || Ok(write_schema::write(schema, options)?.into()))?;
        let id = self.id(topic, schema.name.as_deref(), &text)?;
        let mut out = head(id);
        out.put_slice(json.as_bytes());
        Ok(Some(out.freeze()))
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
        let (schema, frame) = self.registered.known(&self.known, topic, (bytes, header))?;
        let value = payload::read_json(&schema, frame.payload(), self.options.json)?;
        Ok(if value.is_null() { Data::NULL } else { Data::new(schema, value) })
    }

    fn learn(&mut self, response: SchemaResponse) -> Result<(), Error> {
        match &response.request {
            SchemaRequest::Id { subject, schema, .. } => {
                self.registered.remember(subject.clone(), schema.as_str(), response.id);
            }
            SchemaRequest::Latest { subject } => {
                self.registered.check(&response)?;
                if let Some(own) = self.asked.take() {
                    if self.strict {
                        check_latest(&response, &own)?;
                    }
                    self.registered.remember(subject.clone(), own, response.id);
                }
            }
            SchemaRequest::Schema { .. } => {
                self.registered.check(&response)?;
                let schema = parse(&response.schema, &response.references)?;
                let schema = read_schema::read(&schema, self.options)?;
                remember(&mut self.known, response.request.clone(), Arc::new(schema));
            }
        }
        Ok(())
    }
}

impl JsonSchemaConverter {
    fn id(&mut self, topic: &str, record: Option<&str>, text: &Arc<str>) -> Result<i32, Error> {
        if self.registered.register || !self.latest {
            return self.registered.id(topic, record, text);
        }
        let (subject, id) = self.registered.find(topic, record, text)?;
        id.ok_or_else(|| {
            self.asked = Some(Arc::clone(text));
            Error::Missing(Box::new(SchemaRequest::Latest { subject }))
        })
    }
}

fn parse(text: &str, references: &[(String, String)]) -> Result<JsonSchema, Error> {
    let references = references.iter().map(|(name, schema)| ReferencedSchema { name, schema });
    let references: Vec<_> = references.collect();
    JsonSchema::parse(text, &references, Checks::Stored)
        .map_err(|error| Error::Data(format!("invalid schema: {error}")))
}

/// Refuses a latest schema that does not read what the own one writes.
fn check_latest(latest: &SchemaResponse, own: &str) -> Result<(), Error> {
    let reader = parse(&latest.schema, &latest.references)?;
    let reasons = reader
        .cannot_read(&parse(own, &[])?, Policy::default())
        .map_err(|error| Error::data(error.to_string()))?;
    let Some(first) = reasons.first() else { return Ok(()) };
    Err(Error::Data(format!(
        "the latest schema of the subject, {}, is not compatible with these records: {} at {}; \
         set latest.compatibility.strict=false to skip this check",
        latest.id, first.rule, first.path
    )))
}
