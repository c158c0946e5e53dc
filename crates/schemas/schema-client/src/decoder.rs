//! Decodes keys and values by the schemas that they name.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Instant;
use records::Header;
use schema::Style;
use schema::framing::{Frame, Part, SchemaId};

use crate::{Error, ParsedSchema, Records, Registry};

/// How long a failed lookup is not repeated.
const FAILURE_TTL: Duration = Duration::from_secs(10);
/// The error code for an ID that the registry does not have.
const UNKNOWN_SCHEMA: u32 = 42207;
/// Failed lookups that are remembered; beyond that, all are forgotten.
const FAILURES_MAX: usize = 10_000;

/// Decodes the records of one request or command. It remembers failed lookups, so that records with
/// an unknown schema do not cost a request each.
pub struct Decoder<'a> {
    registry: &'a Registry,
    style: Style,
    /// By schema and subject; `None` for a failure of the whole registry.
    failures: HashMap<Option<(SchemaId, String)>, (Error, Instant)>,
    /// Rules for readers that were fetched before are fetched again.
    since: Option<Instant>,
    /// The schema of the last key and of the last value.
    last: [Option<LastSchema>; 2],
}

struct LastSchema {
    topic: String,
    id: SchemaId,
    schema: Arc<ParsedSchema>,
}

/// A key or a value as JSON.
#[derive(Clone, Debug)]
pub struct Decoded {
    pub json: String,
    pub schema: Arc<ParsedSchema>,
    /// The full name of the Avro record or Protobuf message, or the title of the JSON Schema.
    pub record_name: Option<String>,
    /// The bytes that were decoded, if a rule for readers has changed the stored ones.
    pub changed: Option<Bytes>,
}

/// The value of the header that names the schema of a key or value.
pub fn schema_header(part: Part, headers: &[Header]) -> Option<&[u8]> {
    headers.iter().rfind(|header| header.key == part.header().as_bytes())?.value.as_deref()
}

/// The name of the schema of a key or value, from the record's headers or from the bytes.
pub fn frame<'a>(part: Part, bytes: &'a [u8], headers: &'a [Header]) -> Option<Frame<'a>> {
    let frame = Frame::read(bytes, schema_header(part, headers))?;
    // A big-endian number begins with zeros too, but no schema has the ID 0.
    (!matches!(frame.id, SchemaId::Id(..=0))).then_some(frame)
}

impl<'a> Decoder<'a> {
    pub fn new(registry: &'a Registry, style: Style) -> Self {
        let since = Some(registry.env().now());
        Self { registry, style, failures: HashMap::new(), since, last: [None, None] }
    }

    /// For one of many short requests of a consumer: it gets a new rule as late as a job does.
    #[must_use]
    pub fn with_cached_rules(self) -> Self {
        Self { since: None, ..self }
    }

    /// Returns the bytes that a reader gets in place of a key or value, if they differ.
    ///
    /// # Errors
    /// The registry is unavailable, or [a rule](Error::is_of_rule) forbids showing them.
    pub async fn apply_rules(
        &self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        headers: &[Header],
    ) -> Result<Option<Bytes>, Error> {
        let header = schema_header(part, headers);
        let records = Records::like(topic, part, bytes, header);
        if records.id.is_none() {
            return Ok(None);
        }
        let rules = self.registry.read_rules.find(self.registry.client(), records, self.since);
        Ok(rules.await?.map_or(Ok(None), |it| it.apply(bytes, header))?)
    }

    /// Decodes the key or the value of a record of `topic`. `None` if it does not name a schema.
    ///
    /// # Errors
    /// The schema cannot be fetched, the bytes do not match it (code 42203), or
    /// [a rule](Error::is_of_rule) forbids showing them.
    pub async fn decode(
        &mut self,
        topic: &str,
        part: Part,
        bytes: &[u8],
        headers: &[Header],
    ) -> Result<Option<Decoded>, Error> {
        let Some(frame) = frame(part, bytes, headers) else { return Ok(None) };
        let schema = match &self.last[part as usize] {
            Some(last) if last.id == frame.id && last.topic == topic => Arc::clone(&last.schema),
            _ => {
                let schema = Box::pin(self.schema(frame.id, part.subject(topic))).await?;
                let topic = topic.to_owned();
                let last = LastSchema { topic, id: frame.id, schema: Arc::clone(&schema) };
                self.last[part as usize] = Some(last);
                schema
            }
        };
        let changed = self.apply_rules(topic, part, bytes, headers).await?;
        let frame = changed.as_ref().and_then(|it| self::frame(part, it, headers)).unwrap_or(frame);
        let json = schema.decode(&frame, self.style).map_err(|what| {
            Error::new(
                42203,
                format!("the {} does not match schema {}: {what}", part.name(), frame.id),
            )
        })?;
        let record_name = schema.record_name_of(&frame);
        Ok(Some(Decoded { json, record_name, schema, changed }))
    }

    /// For a search: returns the keys of `topic` that begin with a schema ID, and that
    /// [`decode`](Self::decode) turns into one of these JSON texts. `None` if that is not certain.
    pub async fn key_encodings(
        &mut self,
        topic: &str,
        id: i32,
        texts: &[String],
    ) -> Option<Vec<Bytes>> {
        match self.schema(SchemaId::Id(id), Part::Key.subject(topic)).await {
            Ok(schema) => schema.encodings(texts, self.style),
            Err(error) => (error.code == UNKNOWN_SCHEMA).then(Vec::new),
        }
    }

    async fn schema(&mut self, id: SchemaId, subject: String) -> Result<Arc<ParsedSchema>, Error> {
        if let Some(schema) = self.registry.cached(id, Some(&subject)) {
            return Ok(schema);
        }
        let key = Some((id, subject.clone()));
        let now = self.registry.env().now();
        let recent = |key: &Option<(SchemaId, String)>| {
            let failure = self.failures.get(key);
            failure.filter(|(_, when)| now.saturating_duration_since(*when) < FAILURE_TTL)
        };
        if let Some((error, _)) = recent(&None).or_else(|| recent(&key)) {
            return Err(error.clone());
        }
        let mut error = match self.registry.by_id(id, Some(&subject)).await {
            Ok(schema) => return Ok(schema),
            Err(error) => error,
        };
        let key = key.filter(|_| !error.is_retriable());
        if key.is_some() {
            error.message = format!("schema {id}: {error}");
        }
        if self.failures.len() >= FAILURES_MAX {
            self.failures.clear();
        }
        self.failures.insert(key, (error.clone(), self.registry.env().now()));
        Err(error)
    }
}
