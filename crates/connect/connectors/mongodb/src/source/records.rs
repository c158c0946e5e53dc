//! The records of MongoDB's source.

use std::sync::Arc;

use bson::{RawBsonRef, RawDocument, RawDocumentBuf, cstr};
use connector::{
    Data, JsonObject, Kind, Schema, Setting, SettingError, Settings, SourceRecord, Value, Warnings,
};

use super::offsets::{self, Offsets};
use super::settings::{
    DEAD_LETTERS, DOCUMENT_KEY, HEARTBEAT_TOPIC, INFER_SCHEMA, KEY, KEY_SCHEMA, ONLY_DOCUMENT,
    STYLE, TOLERANCE, TOMBSTONES, VALUE, VALUE_SCHEMA,
};
use super::topics::Topics;
use super::{avro, infer, structured};
use crate::capture::{self, Existing, Format, ResumeToken};
use crate::error::Error;
use crate::json::{Mode, Writer};

const SKIPPED: &str = "change events that cannot be converted were skipped; see the worker's log";

/// The format of keys or of values.
enum Output {
    Json,
    Bson,
    Schema(Arc<Schema>),
    InferredSchema,
}

pub(super) struct Records {
    offsets: Offsets,
    topics: Topics,
    key: Output,
    value: Output,
    writer: Writer,
    only_document: bool,
    has_tombstones: bool,
    key_from_document: bool,
    tolerates_errors: bool,
    warnings: Warnings,
    dead_letter_topic: Option<Arc<str>>,
    heartbeat_topic: Arc<str>,
    string: Arc<Schema>,
    bytes: Arc<Schema>,
}

impl Records {
    pub(super) fn new(settings: &Settings, offsets: Offsets) -> Result<Self, SettingError> {
        let class = settings.required(&STYLE)?;
        let mode = match crate::simple_name(class) {
            "DefaultJson" => Mode::Strict,
            "ExtendedJson" => Mode::Canonical,
            "SimplifiedJson" => Mode::Simplified,
            _ => {
                return Err(SettingError::new(
                    STYLE.name,
                    format!("has the unknown class {class}"),
                ));
            }
        };
        let value = match output(settings, &VALUE, &VALUE_SCHEMA, avro::CHANGE_EVENT)? {
            Output::Schema(_) if settings.boolean(&INFER_SCHEMA)? => Output::InferredSchema,
            value => value,
        };
        let or_general = |setting: &Setting| {
            let general = || settings.given(setting.name.trim_start_matches("mongo."));
            Ok::<_, SettingError>(
                settings.text(setting)?.or_else(general).unwrap_or_default().trim(),
            )
        };
        let only_document = settings.boolean(&ONLY_DOCUMENT)?;
        Ok(Records {
            offsets,
            topics: Topics::read(settings)?,
            key: output(settings, &KEY, &KEY_SCHEMA, avro::KEY)?,
            value,
            writer: Writer::new(mode),
            only_document,
            has_tombstones: only_document && settings.boolean(&TOMBSTONES)?,
            key_from_document: settings.boolean(&DOCUMENT_KEY)?,
            tolerates_errors: or_general(&TOLERANCE)?.eq_ignore_ascii_case("all"),
            warnings: Warnings::default(),
            dead_letter_topic: Some(or_general(&DEAD_LETTERS)?)
                .filter(|t| !t.is_empty())
                .map(Arc::from),
            heartbeat_topic: settings.required(&HEARTBEAT_TOPIC)?.into(),
            string: Arc::new(Schema::new(Kind::String)),
            bytes: Arc::new(Schema::new(Kind::Bytes)),
        })
    }

    fn text(&self, text: String) -> Data {
        Data::new(Arc::clone(&self.string), Value::text(text))
    }

    fn data(&self, output: &Output, document: &RawDocument) -> Result<Data, Error> {
        let schema = match output {
            Output::Json => return Ok(self.text(self.writer.document(document)?)),
            Output::Bson => {
                let bytes = Value::Bytes(document.as_bytes().to_vec().into());
                return Ok(Data::new(Arc::clone(&self.bytes), bytes));
            }
            Output::Schema(schema) => Arc::clone(schema),
            Output::InferredSchema => Arc::new(infer::schema(document)?),
        };
        let value = structured::value(&schema, RawBsonRef::Document(document), self.writer)?;
        Ok(Data::new(schema, value))
    }

    fn record(
        &self,
        event: &RawDocument,
        offset: JsonObject,
    ) -> Result<Option<SourceRecord>, Error> {
        let name =
            |part| event.get_document("ns").and_then(|ns| ns.get_str(part)).unwrap_or_default();
        if name("db").is_empty() {
            if event.get_str("operationType").is_ok_and(|operation| operation == "invalidate") {
                return Ok(None);
            }
            let reason =
                "a change event has no field ns.db, so it has no topic; keep ns in the pipeline";
            return Err(Error::Fatal(reason.to_owned()));
        }
        let value = match (self.only_document, event.get("fullDocument")?) {
            (false, _) => Some(event),
            (true, Some(RawBsonRef::Document(document))) => Some(document),
            (true, None) if self.has_tombstones => None,
            // A document is null if it was deleted before the lookup; its delete event follows.
            (true, _) => return Ok(None),
        };
        let mut event_id = RawDocumentBuf::new();
        let key = match event.get("documentKey")? {
            _ if matches!(self.key, Output::Schema(_)) => event,
            Some(RawBsonRef::Document(key)) if self.key_from_document => key,
            _ => {
                event_id.append(cstr!("_id"), id(event)?);
                &event_id
            }
        };
        let converted = self.data(&self.key, key).and_then(|key| {
            Ok((key, value.map_or(Ok(Data::NULL), |value| self.data(&self.value, value))?))
        });
        let topic = self.topics.of(name("db"), name("coll"))?;
        let record = match (converted, &self.dead_letter_topic) {
            (Ok((key, value)), _) => capture::record(topic.into(), key, value),
            (Err(error), _) if !self.tolerates_errors => {
                return Err(Error::Fatal(format!("cannot convert an event for {topic}: {error}")));
            }
            (Err(error), None) => {
                tracing::warn!(topic, %error, "skipped a change event that cannot be converted");
                self.warnings.set_lasting("skipped", SKIPPED);
                self.warnings.count("skipped");
                return Ok(None);
            }
            (Err(_), Some(topic)) => {
                let json = |document| Writer::new(Mode::Relaxed).document(document);
                let value = value.map_or_else(|| Ok("{}".to_owned()), json)?;
                capture::record(Arc::clone(topic), self.text(json(key)?), self.text(value))
            }
        };
        let time = event.get_timestamp("clusterTime").ok();
        Ok(Some(SourceRecord {
            record,
            source_partition: self.partition(),
            source_offset: Arc::new(offset),
            happened_at: time.map(|at| i64::from(at.time) * 1_000),
            rows: Vec::new(),
        }))
    }
}

fn output(
    settings: &Settings,
    format: &Setting,
    schema: &Setting,
    default_schema: &str,
) -> Result<Output, SettingError> {
    Ok(match settings.required(format)?.to_ascii_lowercase().as_str() {
        "bson" => Output::Bson,
        "schema" => {
            let parsed = avro::parse(settings.text(schema)?.unwrap_or(default_schema));
            Output::Schema(Arc::new(
                parsed.map_err(|reason| SettingError::new(schema.name, reason))?,
            ))
        }
        _ => Output::Json,
    })
}

fn id(event: &RawDocument) -> Result<RawBsonRef<'_>, Error> {
    let missing = || Error::Fatal("a change event has no _id; keep it in the pipeline".to_owned());
    event.get("_id")?.ok_or_else(missing)
}

impl Format for Records {
    fn warnings(&self) -> Warnings {
        self.warnings.clone()
    }

    fn recovery_hint(&self) -> &'static str {
        "set a new offset.partition.name to restart without the offset"
    }

    fn partition(&self) -> Arc<JsonObject> {
        Arc::clone(&self.offsets.partition)
    }

    fn existing(&mut self, existing: &Existing<'_>) -> Result<Option<SourceRecord>, Error> {
        let offset = if existing.is_last {
            self.offset(existing.position)?
        } else {
            offsets::copying(id(existing.document)?, existing.position)?
        };
        self.record(existing.document, offset)
    }

    fn change(&mut self, event: &RawDocument, out: &mut Vec<SourceRecord>) -> Result<(), Error> {
        out.extend(self.record(event, offsets::at(id(event)?)?)?);
        Ok(())
    }

    fn offset(&self, position: &ResumeToken) -> Result<JsonObject, Error> {
        offsets::at(RawBsonRef::Document(position))
    }

    fn heartbeat(&self, position: &ResumeToken) -> Result<SourceRecord, Error> {
        let mut offset = self.offset(position)?;
        offset.insert("HEARTBEAT".to_owned(), "true".into());
        let key = self.text(Writer::new(Mode::Relaxed).document(position)?);
        let value = Data::new(Arc::new(Schema::new(Kind::Bytes).optional()), Value::Null);
        Ok(SourceRecord {
            record: capture::record(Arc::clone(&self.heartbeat_topic), key, value),
            source_partition: self.partition(),
            source_offset: Arc::new(offset),
            happened_at: None,
            rows: Vec::new(),
        })
    }
}
