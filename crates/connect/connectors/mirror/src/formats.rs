//! The records of the offset-syncs, checkpoints and heartbeats topics, as Apache Kafka writes them.

use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use client_core::{Str, TopicPartition};
use connector::{Data, JsonObject, Kind, Record, Schema, SourceRecord, Value};
use serde_json::json;

const VERSION: i16 = 0;

/// The offsets of one record in both clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OffsetSync {
    pub(crate) upstream: i64,
    pub(crate) downstream: i64,
}

impl OffsetSync {
    pub(crate) fn encode(self, (topic, partition): &TopicPartition) -> (Bytes, Bytes) {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        put_string(&mut key, topic);
        key.put_i32(*partition);
        value.put_i64(self.upstream);
        value.put_i64(self.downstream);
        (key.into(), value.into())
    }

    pub(crate) fn decode(mut key: &[u8], mut value: &[u8]) -> Option<(TopicPartition, Self)> {
        let partition = (get_string(&mut key)?, key.try_get_i32().ok()?);
        Some((partition, Self::get(&mut value)?))
    }

    fn get(value: &mut &[u8]) -> Option<Self> {
        Some(Self { upstream: value.try_get_i64().ok()?, downstream: value.try_get_i64().ok()? })
    }
}

/// A group's committed offset in both clusters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    pub(crate) group: Str,
    /// By its name on the target.
    pub(crate) partition: TopicPartition,
    pub(crate) offsets: OffsetSync,
    pub(crate) metadata: Str,
}

impl Checkpoint {
    pub(crate) fn record(&self, topic: &Arc<str>, now_ms: i64) -> SourceRecord {
        let (mut key, mut value) = (Vec::new(), Vec::new());
        put_string(&mut key, &self.group);
        put_string(&mut key, &self.partition.0);
        key.put_i32(self.partition.1);
        value.put_i16(VERSION);
        value.put_i64(self.offsets.upstream);
        value.put_i64(self.offsets.downstream);
        put_string(&mut value, &self.metadata);
        let (name, index) = (self.partition.0.as_str(), self.partition.1);
        let partition = json!({"group": self.group.as_str(), "partition": index, "topic": name});
        internal_record(topic, partition, (key, value), now_ms)
    }

    pub(crate) fn decode(mut key: &[u8], mut value: &[u8]) -> Option<Self> {
        value.try_get_i16().ok().filter(|version| *version == VERSION)?;
        Some(Checkpoint {
            group: get_string(&mut key)?,
            partition: (get_string(&mut key)?, key.try_get_i32().ok()?),
            offsets: OffsetSync::get(&mut value)?,
            metadata: get_string(&mut value)?,
        })
    }
}

pub(crate) fn heartbeat(
    topic: &Arc<str>,
    (source, target): (&str, &str),
    now_ms: i64,
) -> SourceRecord {
    let (mut key, mut value) = (Vec::new(), Vec::new());
    put_string(&mut key, source);
    put_string(&mut key, target);
    value.put_i16(VERSION);
    value.put_i64(now_ms);
    let partition = json!({"sourceClusterAlias": source, "targetClusterAlias": target});
    internal_record(topic, partition, (key, value), now_ms)
}

fn internal_record(
    topic: &Arc<str>,
    source_partition: serde_json::Value,
    (key, value): (Vec<u8>, Vec<u8>),
    now_ms: i64,
) -> SourceRecord {
    let data =
        |bytes: Vec<u8>| Data::new(Schema::new(Kind::Bytes).into(), Value::Bytes(bytes.into()));
    let record = Record {
        topic: Arc::clone(topic),
        partition: Some(0),
        key: data(key),
        value: data(value),
        headers: Vec::new(),
        timestamp: Some(now_ms),
    };
    let (source_partition, source_offset) = (object(source_partition), source_offset(0));
    SourceRecord { record, source_partition, source_offset, happened_at: None, rows: Vec::new() }
}

pub(crate) fn object(value: serde_json::Value) -> Arc<JsonObject> {
    match value {
        serde_json::Value::Object(object) => Arc::new(object),
        _ => Arc::default(),
    }
}

/// The source offset of all three connectors: that of the last record, not of the next.
pub(crate) fn source_offset(offset: i64) -> Arc<JsonObject> {
    Arc::new(JsonObject::from_iter([("offset".to_owned(), offset.into())]))
}

/// Topic names, group IDs and commit metadata all fit: Kafka's protocol has the same limit.
fn put_string(out: &mut Vec<u8>, text: &str) {
    let text = &text[..text.floor_char_boundary(i16::MAX as usize)];
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn get_string(bytes: &mut &[u8]) -> Option<Str> {
    let length = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
    Some(Str::copy_from(str::from_utf8(bytes.split_off(..length)?).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes_of(record: &SourceRecord) -> (&[u8], &[u8]) {
        match (&record.record.key.value, &record.record.value.value) {
            (Value::Bytes(key), Value::Bytes(value)) => (key, value),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn records_have_the_bytes_of_apache_kafka() {
        let offsets = OffsetSync { upstream: 5, downstream: 3 };
        let (key, value) = offsets.encode(&("t".into(), 2));
        assert_eq!(*key, *b"\0\x01t\0\0\0\x02");
        assert_eq!(*value, *b"\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x03");
        assert_eq!(OffsetSync::decode(&key, &value), Some((("t".into(), 2), offsets)));
        let beat = heartbeat(&"heartbeats".into(), ("A", "B"), 7);
        assert_eq!(bytes_of(&beat), (&b"\0\x01A\0\x01B"[..], &b"\0\0\0\0\0\0\0\0\0\x07"[..]));
    }

    #[test]
    fn a_checkpoint_is_read_back_and_no_part_of_one_is() {
        let checkpoint = Checkpoint {
            group: "g".into(),
            partition: ("A.t".into(), 1),
            offsets: OffsetSync { upstream: 9, downstream: 8 },
            metadata: "é".into(),
        };
        let record = checkpoint.record(&"c".into(), 0);
        let (key, value) = bytes_of(&record);
        assert_eq!(key, b"\0\x01g\0\x03A.t\0\0\0\x01");
        assert_eq!(Checkpoint::decode(key, value), Some(checkpoint));
        assert!((0..key.len()).all(|end| Checkpoint::decode(&key[..end], value).is_none()));
        assert!((0..value.len()).all(|end| Checkpoint::decode(key, &value[..end]).is_none()));
    }
}
