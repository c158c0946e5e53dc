//! The window that Kafka Streams and ksqlDB append to the key of a windowed aggregate.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Kind, Schema, Value, logical};

/// The year 10000. Bytes that make a later time are not a window.
const MILLIS_MAX: i64 = 253_402_300_800_000;

/// In ms since the Unix epoch.
#[derive(Clone, Copy)]
pub(crate) enum Window {
    None,
    Time { start: i64 },
    Session { start: i64, end: i64 },
}

impl Window {
    /// The ways to read these bytes as a key with a window after it.
    pub(crate) fn splits(bytes: &Bytes) -> impl Iterator<Item = (Bytes, Window)> {
        split_time(bytes).into_iter().flat_map(|(key, start)| {
            let session = split_time(&key).map(|(key, end)| (key, Window::Session { start, end }));
            std::iter::once((key, Window::Time { start })).chain(session)
        })
    }

    /// Makes the bounds fields of the key.
    pub(crate) fn add_to(self, (schema, key): (Arc<Schema>, Value)) -> (Arc<Schema>, Value) {
        let bounds = match self {
            Window::None => return (schema, key),
            Window::Time { start } => vec![start],
            Window::Session { start, end } => vec![start, end],
        };
        let field = |name: &str, schema| connector::Field { name: name.into(), schema };
        let (mut fields, mut values) = match key {
            Value::Struct(values) => (schema.fields().to_vec(), values),
            key => (vec![field("key", schema)], vec![key]),
        };
        for (name, ms) in ["_window_start", "_window_end"].into_iter().zip(bounds) {
            fields.push(field(name, Arc::new(Schema::new(Kind::Int64).named(logical::TIMESTAMP))));
            values.push(Value::Int64(ms));
        }
        (Arc::new(Schema::new(Kind::Struct(fields))), Value::Struct(values))
    }
}

fn split_time(bytes: &Bytes) -> Option<(Bytes, i64)> {
    let (rest, time) = bytes.split_last_chunk()?;
    let ms = i64::from_be_bytes(*time);
    (0..MILLIS_MAX).contains(&ms).then(|| (bytes.slice(..rest.len()), ms))
}
