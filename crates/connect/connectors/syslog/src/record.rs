//! Messages as records of Confluent's connector, field by field.

use std::sync::Arc;

use connector::{Data, Header, Kind, Record, Schema, Value, logical};

use crate::message::{self, Message};

/// The header that says why a message could not be read.
const REASON: &str = "syslog.error";
const TRUNCATED: &str = "the message is longer than what came of it";

/// What all records share.
pub(crate) struct Shape {
    topic: Arc<str>,
    schema: Arc<Schema>,
    text: Arc<Schema>,
    reason: Arc<str>,
}

/// A message with what is known of its way.
pub(crate) struct ReceivedMessage<'a> {
    pub(crate) message: Message<'a>,
    pub(crate) whole: &'a str,
    pub(crate) is_cut: bool,
    pub(crate) from: Value,
    /// In milliseconds since 1970.
    pub(crate) at: i64,
}

impl Shape {
    pub(crate) fn new(topic: Arc<str>) -> Self {
        let text = || Schema::new(Kind::String);
        let optional = || text().optional();
        let number = || Schema::new(Kind::Int32).optional();
        let time = || Schema::new(Kind::Int64).named(logical::TIMESTAMP).version(1).optional();
        let map = || Schema::new(Kind::Map(text().into(), text().into())).optional();
        let element = [("id", optional()), ("structuredDataElements", map())];
        let element = Schema::of_fields(element).named("io.confluent.syslog.StructuredData");
        let schema = Schema::of_fields([
            ("name", optional()),
            ("type", text()),
            ("message", optional()),
            ("host", optional()),
            ("version", number()),
            ("level", number()),
            ("tag", optional()),
            ("extension", map()),
            ("severity", optional()),
            ("appName", optional()),
            ("facility", number()),
            ("remoteAddress", optional()),
            ("rawMessage", optional()),
            ("processId", optional()),
            ("messageId", optional()),
            ("structuredData", Schema::new(Kind::Array(element.into())).optional()),
            ("deviceVendor", optional()),
            ("deviceProduct", optional()),
            ("deviceVersion", optional()),
            ("deviceEventClassId", optional()),
            ("timestamp", time()),
            ("receivedDate", time()),
        ]);
        let schema = schema.named("io.confluent.syslog.Message").into();
        Shape { topic, schema, text: text().into(), reason: REASON.into() }
    }

    pub(crate) fn record(&self, arrived: ReceivedMessage<'_>) -> Record {
        let ReceivedMessage { message, whole, is_cut, from, at } = arrived;
        let reason = message.reason.or(if is_cut { Some(TRUNCATED) } else { None });
        let header = |reason| Header {
            name: Arc::clone(&self.reason),
            data: Data::new(Arc::clone(&self.text), Value::text(reason)),
        };
        let value = Value::Struct(fields(message, whole, from, at));
        Record {
            topic: Arc::clone(&self.topic),
            partition: None,
            key: Data::NULL,
            value: Data::new(Arc::clone(&self.schema), value),
            headers: reason.map(header).into_iter().collect(),
            // The clocks of devices are often wrong, and retention goes by this time.
            timestamp: Some(at),
        }
    }
}

/// The values in the order of the schema.
fn fields(message: Message<'_>, whole: &str, from: Value, at: i64) -> Vec<Value> {
    let kind = match message.kind {
        message::Kind::Unknown => "UNKNOWN",
        message::Kind::Cef => "CEF",
        message::Kind::Rfc3164 => "RFC3164",
        message::Kind::Rfc5424 => "RFC5424",
    };
    let priority = message.priority.map(i32::from);
    let device = message.device.map(|device| device.map(Value::text));
    let [vendor, product, version, class] = device.unwrap_or([const { Value::Null }; 4]);
    let elements = message.elements.into_iter().map(|(id, values)| {
        let values =
            values.into_iter().map(|(name, value)| (Value::text(name), Value::text(value)));
        Value::Struct(vec![Value::text(id), Value::Map(values.collect())])
    });
    let elements: Vec<Value> = elements.collect();
    let extension = message.extension.map(|pairs| {
        let pairs = pairs.into_iter().map(|(name, value)| (Value::text(name), Value::text(value)));
        Value::Map(pairs.collect())
    });
    vec![
        text(message.name),
        Value::text(kind),
        text(message.text),
        text(message.host),
        number(message.version),
        number(priority.map(|priority| priority % 8)),
        text(message.tag),
        extension.unwrap_or(Value::Null),
        text(message.severity),
        text(message.app),
        number(priority.map(|priority| priority / 8)),
        from,
        Value::text(whole),
        text(message.process),
        text(message.id),
        if elements.is_empty() { Value::Null } else { Value::Array(elements) },
        vendor,
        product,
        version,
        class,
        Value::Int64(message.at.unwrap_or(at)),
        Value::Int64(at),
    ]
}

fn text(text: Option<impl Into<Arc<str>>>) -> Value {
    text.map_or(Value::Null, Value::text)
}

fn number(number: Option<i32>) -> Value {
    number.map_or(Value::Null, Value::Int32)
}
