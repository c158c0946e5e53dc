//! Records for tests.

use std::sync::Arc;

use connector::{Data, Original, Record, SinkRecord, TopicPartition, Value};

/// A record whose value is a flat object of JSON, without a schema.
pub(crate) fn record(topic: &str, partition: i32, offset: i64, ms: i64, value: &str) -> SinkRecord {
    let json: serde_json::Value = serde_json::from_str(value).expect("JSON");
    let object = json.as_object().expect("an object");
    let pairs = object.iter().map(|(name, value)| {
        let value = match value {
            serde_json::Value::String(text) => Value::text(text.as_str()),
            other => Value::Int64(other.as_i64().expect("a number")),
        };
        (Value::text(name.as_str()), value)
    });
    let topic: Arc<str> = topic.into();
    SinkRecord {
        record: Record {
            topic: Arc::clone(&topic),
            partition: Some(partition),
            key: Data::plain(Value::text("k")),
            value: Data::plain(Value::Map(pairs.collect())),
            headers: Vec::new(),
            timestamp: Some(ms),
        },
        origin: TopicPartition { topic, partition },
        offset,
        original: Original::default(),
    }
}
