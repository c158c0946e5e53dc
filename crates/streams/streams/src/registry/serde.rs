//! The serde of one schema.

use std::collections::HashMap;
use std::sync::Arc;

use ::serde::Serialize;
use ::serde::de::DeserializeOwned;
use parking_lot::RwLock;
use schema_client::{Format, Frame, ParsedSchema, Part, SchemaId, Style};
use streams_core::{BoxError, Headers, Serde};

use super::protobuf_json::ProtobufJson;
use super::schemas::SchemaText;
use super::{RegistryError, SchemaRegistry};

/// Topics whose schemas a serde remembers; beyond that, it forgets all.
const TOPICS_MAX: usize = 10_000;

/// A serde from a [`SchemaRegistry`]. It is for values, unless [`for_keys`](Self::for_keys) is
/// called, and registers its schema under `<topic>-value` or `<topic>-key`.
#[derive(Clone)]
pub struct RegistrySerde {
    registry: SchemaRegistry,
    schema: Arc<ParsedSchema>,
    /// `None` if `schema` has its id already.
    text: Option<SchemaText>,
    part: Part,
    subject: Option<String>,
    message: Option<String>,
    topics: Arc<RwLock<HashMap<String, TopicSchemas>>>,
}

// These traits are part of the API, and the locks inside do not implement them.
impl std::panic::UnwindSafe for RegistrySerde {}
impl std::panic::RefUnwindSafe for RegistrySerde {}

/// The schemas of one topic. Ids differ between the contexts of a registry.
#[derive(Default)]
struct TopicSchemas {
    written: Option<Arc<ParsedSchema>>,
    /// Each with whether its records need no resolution against the serde's schema.
    read: HashMap<SchemaId, (Arc<ParsedSchema>, bool)>,
}

impl RegistrySerde {
    pub(super) fn new(
        registry: &SchemaRegistry,
        format: Format,
        text: &str,
    ) -> Result<Self, RegistryError> {
        let schema_type = match format {
            Format::Protobuf => "PROTOBUF",
            Format::JsonSchema => "JSON",
            _ => "AVRO",
        };
        let schema = ParsedSchema::unregistered(schema_type, text);
        let schema = schema.map_err(|error| RegistryError(error.to_string()))?;
        let text = Some(SchemaText { schema_type, text: text.into() });
        Ok(Self { text, ..Self::of_registered(registry, Arc::new(schema)) })
    }

    pub(super) fn of_registered(registry: &SchemaRegistry, schema: Arc<ParsedSchema>) -> Self {
        let (registry, topics) = (registry.clone(), Arc::default());
        Self {
            registry,
            schema,
            text: None,
            part: Part::Value,
            subject: None,
            message: None,
            topics,
        }
    }

    /// Makes this a serde for keys.
    #[must_use]
    pub fn for_keys(self) -> Self {
        Self { part: Part::Key, topics: Arc::default(), ..self }
    }

    /// Uses this subject for every topic. With the record's full name, this is Confluent's
    /// `RecordNameStrategy`.
    #[must_use]
    pub fn subject(self, subject: &str) -> Self {
        Self { subject: Some(subject.to_owned()), topics: Arc::default(), ..self }
    }

    /// Chooses the Protobuf message to write and to expect, by its full name.
    ///
    /// # Errors
    /// The schema has no such message.
    pub fn message(self, name: &str) -> Result<Self, RegistryError> {
        match self.schema.messages().into_iter().find(|known| known == name) {
            None => Err(RegistryError(format!("the schema has no Protobuf message {name}"))),
            message => Ok(Self { message, ..self }),
        }
    }

    fn subject_of(&self, topic: &str) -> String {
        self.subject.clone().unwrap_or_else(|| self.part.subject(topic))
    }

    fn known<T>(&self, topic: &str, get: impl FnOnce(&TopicSchemas) -> Option<T>) -> Option<T> {
        self.topics.read().get(topic).and_then(get)
    }

    fn remember(&self, topic: &str, add: impl FnOnce(&mut TopicSchemas)) {
        let mut topics = self.topics.write();
        if topics.len() >= TOPICS_MAX {
            topics.clear();
        }
        add(topics.entry(topic.to_owned()).or_default());
    }

    fn encode(&self, topic: &str, json: &str, out: &mut Vec<u8>) -> Result<(), BoxError> {
        let schema = match (self.known(topic, |it| it.written.clone()), &self.text) {
            (Some(schema), _) => schema,
            (None, None) => Arc::clone(&self.schema),
            (None, Some(text)) => {
                let schema = self.registry.0.register(&self.subject_of(topic), text)?;
                self.remember(topic, |it| it.written = Some(Arc::clone(&schema)));
                schema
            }
        };
        let bytes = schema.encode(json, Style::Readable, self.message.as_deref())?;
        out.extend_from_slice(&bytes.ok_or("the value serializes as a null")?);
        Ok(())
    }

    fn decode(&self, topic: &str, bytes: &[u8], headers: &Headers) -> Result<String, BoxError> {
        let header = headers.last(self.part.header()).and_then(|it| it.value.as_deref());
        let frame = Frame::read(bytes, header).ok_or("the record has no schema id")?;
        let (writer, is_same) = match self.known(topic, |it| it.read.get(&frame.id).cloned()) {
            Some(known) => known,
            None => {
                let writer = self.registry.0.by_id(frame.id, self.subject_of(topic))?;
                let known = (Arc::clone(&writer), writer.is_equivalent(&self.schema));
                self.remember(topic, |it| drop(it.read.insert(frame.id, known.clone())));
                known
            }
        };
        let json = self.schema.read(&frame, (&writer, is_same), self.message.as_deref());
        json.map_err(|reason| format!("schema {}: {reason}", frame.id).into())
    }

    fn typed<T: DeserializeOwned>(&self, json: &str) -> Result<T, BoxError> {
        Ok(match self.schema.format() {
            Format::Protobuf => T::deserialize(ProtobufJson(serde_json::from_str(json)?))?,
            _ => serde_json::from_str(json)?,
        })
    }
}

impl<T: Serialize + DeserializeOwned> Serde<T> for RegistrySerde {
    fn serialize(&self, topic: &str, value: &T, out: &mut Vec<u8>) -> Result<(), BoxError> {
        self.encode(topic, &serde_json::to_string(value)?, out)
    }

    fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<T, BoxError> {
        self.typed(&self.decode(topic, bytes, &Headers::default())?)
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        bytes: &[u8],
        headers: &Headers,
    ) -> Result<Option<T>, BoxError> {
        self.typed(&self.decode(topic, bytes, headers)?).map(Some)
    }
}
