//! Records of what `pg_logical_emit_message` writes into the log.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Data, Kind, Schema, Value};

use crate::modes::Binary;
use crate::options::Options;
use crate::table::transaction_block;

/// Such a message belongs to no table.
pub(crate) const MESSAGE_PATH: [&str; 2] = ["", ""];

#[derive(Debug)]
pub(crate) struct MessageSchemas {
    pub(crate) topic: Arc<str>,
    binary: Binary,
    key: Arc<Schema>,
    value: Arc<Schema>,
}

impl MessageSchemas {
    pub(crate) fn new(options: &Options, source: &Schema, binary: Binary) -> Self {
        let text = || Schema::new(Kind::String);
        let number = || Schema::new(Kind::Int64).optional();
        let named = |schema: Schema, name: &str| {
            schema.named(format!("io.debezium.connector.postgresql.{name}")).version(1)
        };
        let message = [("prefix", text().optional()), ("content", binary.schema().optional())];
        let value = Schema::of_fields([
            ("op", text()),
            ("ts_ms", number()),
            ("source", source.clone()),
            ("transaction", transaction_block()),
            ("message", named(Schema::of_fields(message), "Message")),
        ]);
        let key = Schema::of_fields([("prefix", text().optional())]);
        MessageSchemas {
            // Debezium does not apply topic.delimiter here.
            topic: format!("{}.message", options.prefix).into(),
            binary,
            key: named(key, "MessageKey").into(),
            value: named(value, "MessageValue").into(),
        }
    }

    pub(crate) fn data(
        &self,
        prefix: &str,
        content: Bytes,
        source: Value,
        transaction: Value,
        now_ms: i64,
    ) -> (Data, Data) {
        let prefix = Value::text(prefix);
        let message = Value::Struct(vec![prefix.clone(), self.binary.value(content)]);
        let value = vec![Value::text("m"), Value::Int64(now_ms), source, transaction, message];
        (
            Data::new(Arc::clone(&self.key), Value::Struct(vec![prefix])),
            Data::new(Arc::clone(&self.value), Value::Struct(value)),
        )
    }
}
