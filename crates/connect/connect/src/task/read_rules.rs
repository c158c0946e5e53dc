//! Applies the schemas' rules for readers to what a sink's converter reads. That includes a converter
//! that only copies the bytes, such as `ByteArrayConverter`.

use bytes::Bytes;
use env::Env;
use schema_client::{CachedRules, Part, ReadError, ReadRules, Records};

use super::errors::Cause;
use crate::registry::Registry;

/// Who reads a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    Sink,
    /// It compares its own records with its database, so it needs them as they are stored.
    Source,
}

pub(super) struct SinkRules {
    known: Box<ReadRules>,
    /// Whether the converter has asked for a schema.
    is_decoding: bool,
}

impl SinkRules {
    pub(super) fn new(env: &Env) -> Self {
        Self { known: Box::new(ReadRules::for_rows(env)), is_decoding: false }
    }

    /// Notes that the registry has given the converter a schema of this topic.
    pub(super) fn note_schema(&mut self, topic: &str) {
        self.is_decoding = true;
        self.known.forget_unknown_ids(topic);
    }

    /// Whether the cache says that the values with this one's schema have no rules.
    pub(super) fn has_none(&self, topic: &str, value: &[u8]) -> bool {
        let records = Records::like(topic, Part::Value, value, None);
        matches!(self.known.cached(records, None), CachedRules::Current(None))
    }

    /// Returns what the converter reads in place of the stored bytes, if they differ.
    pub(super) async fn apply(
        &mut self,
        registry: &Registry,
        topic: &str,
        part: Part,
        bytes: &[u8],
        schema_id: Option<&[u8]>,
    ) -> Result<Option<Bytes>, (Cause, String)> {
        if !registry.is_configured && !self.is_decoding {
            return Ok(None);
        }
        let changed =
            self.known.apply_exclusively(registry.client(), topic, part, bytes, schema_id).await;
        changed.map_err(|error| match error {
            ReadError::Unavailable(why) => (Cause::Unavailable, format!("Schema Registry: {why}")),
            ReadError::Blocked(why) => (Cause::Other, why),
            ReadError::Record(why) => (Cause::Record, why),
        })
    }
}
