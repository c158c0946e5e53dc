//! Records between connectors and the runtime.

use std::sync::Arc;

use bytes::Bytes;

use crate::{Row, Schema, SinkRow, Value};

/// An object of JSON, as Kafka Connect stores partitions and offsets of sources.
pub type JsonObject = serde_json::Map<String, serde_json::Value>;

/// A value with its schema, if it has one.
#[derive(Clone, Debug, PartialEq)]
pub struct Data {
    pub schema: Option<Arc<Schema>>,
    pub value: Value,
}

/// A header of a record; several may have one name.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    pub name: Arc<str>,
    pub data: Data,
}

/// What sources give and sinks take.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub topic: Arc<str>,
    /// `None` leaves the choice to the producer.
    pub partition: Option<i32>,
    pub key: Data,
    pub value: Data,
    pub headers: Vec<Header>,
    /// Milliseconds since 1970.
    pub timestamp: Option<i64>,
}

/// A record on its way into a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceRecord {
    pub record: Record,
    /// Which part of the source it comes from, such as a server or a file.
    pub source_partition: Arc<JsonObject>,
    /// Where the task goes on after this record.
    pub source_offset: Arc<JsonObject>,
    /// When it happened at the source, in milliseconds since 1970; metrics tell the delay from it.
    pub happened_at: Option<i64>,
    /// The change events that follow this one, with the same offset.
    pub rows: Vec<Row>,
}

/// A partition of a topic. Those of a topic that was deleted and created again are other ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    pub topic: Arc<str>,
    pub partition: i32,
    /// `None` if the brokers have no topic IDs. A sink stores it beside every offset.
    pub topic_id: Option<TopicId>,
}

/// Kafka's topic ID. It is displayed in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicId(pub [u8; 16]);

impl std::fmt::Display for TopicId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// A record that came out of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkRecord {
    /// The record after its transforms, which may have changed its topic and partition.
    pub record: Record,
    /// Where it was read. Offsets are told back in these terms.
    pub origin: TopicPartition,
    pub offset: i64,
    /// What was read, for the dead letters.
    pub original: Original,
    /// The change events that follow this one, for a sink that [takes them](crate::SinkTask::takes_rows).
    pub rows: Vec<SinkRow>,
}

/// The bytes of a record as they are in its topic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Original {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(Arc<str>, Option<Bytes>)>,
}

impl SourceRecord {
    /// Stores an offset without writing a record, once all records before it are safe.
    pub fn checkpoint(source_partition: Arc<JsonObject>, source_offset: Arc<JsonObject>) -> Self {
        let record = Record {
            topic: "".into(),
            partition: None,
            key: Data::NULL,
            value: Data::NULL,
            headers: Vec::new(),
            timestamp: None,
        };
        SourceRecord {
            record,
            source_partition,
            source_offset,
            happened_at: None,
            rows: Vec::new(),
        }
    }

    /// Returns whether this is a [`SourceRecord::checkpoint`].
    pub fn is_checkpoint(&self) -> bool {
        self.record.topic.is_empty() && self.record.value == Data::NULL
    }
}

impl Data {
    /// Nothing, as the value of a tombstone.
    pub const NULL: Data = Data { schema: None, value: Value::Null };

    /// A value with its schema.
    pub fn new(schema: Arc<Schema>, value: Value) -> Self {
        Data { schema: Some(schema), value }
    }

    /// A value without a schema.
    pub fn plain(value: Value) -> Self {
        Data { schema: None, value }
    }

    /// Finds a field of a struct, or the value of a text key in a map without a schema.
    pub fn field(&self, name: &str) -> Option<(&Value, Option<&Arc<Schema>>)> {
        match &self.value {
            Value::Struct(values) => {
                let (at, field) = self.schema.as_ref()?.field(name)?;
                Some((values.get(at)?, Some(&field.schema)))
            }
            Value::Map(pairs) => {
                let (_, value) = pairs.iter().find(|(key, _)| key.as_text() == Some(name))?;
                Some((value, None))
            }
            _ => None,
        }
    }
}
