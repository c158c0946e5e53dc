//! The serde of one schema.

use std::collections::HashMap;
use std::sync::Arc;

use ::serde::Serialize;
use ::serde::de::DeserializeOwned;
use parking_lot::RwLock;

use super::schemas::SchemaText;
use super::{Schemas, SerdeError, invalid, values};
use crate::{Format, Frame, ParsedSchema, Part, SchemaId};

/// Topics whose schemas a serde remembers; beyond that, it forgets all.
const TOPICS_MAX: usize = 10_000;

/// A serde with one schema. It is for values, unless [`for_keys`](Self::for_keys) is
/// called, and registers its schema under `<topic>-value` or `<topic>-key`.
#[derive(Clone)]
pub struct Serde {
    registry: Arc<Schemas>,
    schema: Arc<ParsedSchema>,
    /// `None` if `schema` has its id already.
    text: Option<SchemaText>,
    part: Part,
    subject: Option<String>,
    message: Option<String>,
    topics: Arc<RwLock<HashMap<String, TopicSchemas>>>,
}

/// The schemas of one topic. Ids differ between the contexts of a registry.
#[derive(Default)]
struct TopicSchemas {
    written: Option<Arc<ParsedSchema>>,
    read: HashMap<SchemaId, Arc<ParsedSchema>>,
}

impl Serde {
    pub fn new(registry: &Arc<Schemas>, format: Format, text: &str) -> Result<Self, SerdeError> {
        let schema_type = match format {
            Format::Protobuf => "PROTOBUF",
            Format::JsonSchema => "JSON",
            _ => "AVRO",
        };
        let schema = ParsedSchema::unregistered(schema_type, text);
        let schema = schema.map_err(invalid)?;
        let text = Some(SchemaText { schema_type, text: text.into() });
        Ok(Self { text, ..Self::of_registered(registry, Arc::new(schema)) })
    }

    /// Uses the latest schema of a subject.
    pub async fn latest(registry: &Arc<Schemas>, subject: &str) -> Result<Self, SerdeError> {
        Ok(Self::of_registered(registry, registry.latest(subject).await?))
    }

    fn of_registered(registry: &Arc<Schemas>, schema: Arc<ParsedSchema>) -> Self {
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
    pub fn message(self, name: &str) -> Result<Self, SerdeError> {
        match self.schema.messages().into_iter().find(|known| known == name) {
            None => Err(invalid(format!("the schema has no Protobuf message {name}"))),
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

    pub fn part(&self) -> Part {
        self.part
    }

    /// Appends a value to `out`. Waits only for the first value of a topic.
    pub async fn serialize<T: Serialize + ?Sized>(
        &self,
        topic: &str,
        value: &T,
        out: &mut Vec<u8>,
    ) -> Result<(), SerdeError> {
        let schema = match (self.known(topic, |it| it.written.clone()), &self.text) {
            (Some(schema), _) => schema,
            (None, None) => Arc::clone(&self.schema),
            (None, Some(text)) => {
                let schema = self.registry.register(&self.subject_of(topic), text).await?;
                self.remember(topic, |it| it.written = Some(Arc::clone(&schema)));
                schema
            }
        };
        let length = out.len();
        values::write(&schema, self.message.as_deref(), topic, value, out)
            .inspect_err(|_| out.truncate(length))
    }

    /// Reads a value, with its schema's rules for readers. Waits only for the first record with its
    /// schema, and every 10 seconds to look for new rules.
    pub async fn deserialize<T: DeserializeOwned>(
        &self,
        topic: &str,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<T, SerdeError> {
        let frame =
            Frame::read(bytes, header).ok_or_else(|| invalid("the record has no schema id"))?;
        let writer = match self.known(topic, |it| it.read.get(&frame.id).cloned()) {
            Some(known) => known,
            None => {
                let mut writer = self.registry.by_id(frame.id, self.subject_of(topic)).await?;
                if values::is_equivalent(&writer, &self.schema) {
                    writer = Arc::clone(&self.schema);
                }
                self.remember(topic, |it| drop(it.read.insert(frame.id, Arc::clone(&writer))));
                writer
            }
        };
        let changed = self.registry.apply_rules(topic, self.part, bytes, header).await?;
        let frame = changed.as_ref().and_then(|it| Frame::read(it, header)).unwrap_or(frame);
        let value = values::read(&writer, &self.schema, self.message.as_deref(), &frame);
        value.map_err(|reason| invalid(format!("schema {}: {reason}", frame.id)))
    }
}
