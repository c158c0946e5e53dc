//! The Kafka record that stores a message.
//!
//! The record's value is the body and its key the routing key. The header `amqp.exchange` has the
//! exchange unless it is the default one, and `amqp.properties` has the properties as they were on
//! the wire. `amqp.routing` and `amqp.deaths` have those fields of [`Message`], if they are set.
//! All other headers repeat parts of the properties as text, for Kafka consumers.

use amqp_codec::{Properties, SHORT_BYTES_MAX, Table, Value};
use bytes::Bytes;
use records::Header;
use wire::Str;

use crate::Message;

/// The AMQP header that has the key of a Kafka producer's record.
pub const KEY_HEADER: &str = "x-kafka-key";
const EXCHANGE: &str = "amqp.exchange";
const PROPERTIES: &str = "amqp.properties";
const ROUTING: &str = "amqp.routing";
const DEATHS: &str = "amqp.deaths";
/// The server and the brokers act on record headers with these prefixes, so no AMQP header becomes one.
const RESERVED: [&str; 3] = ["amqp.", "ottla.", "__dlq."];
const PERSISTENT: u8 = 2;

/// The properties that have a record header of their own.
fn named<'a, 'b>(of: &'b mut Properties<'a>) -> [(&'static str, &'b mut Option<&'a [u8]>); 6] {
    [
        ("amqp.content_type", &mut of.content_type),
        ("amqp.content_encoding", &mut of.content_encoding),
        ("amqp.correlation_id", &mut of.correlation_id),
        ("amqp.reply_to", &mut of.reply_to),
        ("amqp.message_id", &mut of.message_id),
        ("amqp.type", &mut of.message_type),
    ]
}

/// Strings keep their bytes, and numbers and booleans become text. Other values have no such form.
fn plain(value: Value) -> Option<Bytes> {
    Some(match value {
        Value::Text(bytes) | Value::Bytes(bytes) => bytes.into(),
        Value::Bool(flag) => flag.to_string().into(),
        Value::F32(number) => format!("{number:?}").into(),
        Value::F64(number) => format!("{number:?}").into(),
        Value::Decimal(places, digits) => format!("{digits}e-{places}").into(),
        Value::Timestamp(seconds) => seconds.to_string().into(),
        other => other.as_integer()?.to_string().into(),
    })
}

fn header(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Header {
    Header { key: key.into(), value: Some(value.into()) }
}

fn find<'a>(headers: &'a [Header], key: &str) -> Option<&'a Bytes> {
    headers.iter().find(|it| it.key == key)?.value.as_ref()
}

impl Message {
    /// Returns the key, the value and the headers of its record.
    pub fn into_record(self) -> (Bytes, Bytes, Vec<Header>) {
        let mut headers = vec![header(PROPERTIES, self.properties.clone())];
        let mut properties = self.properties();
        for (name, value) in named(&mut properties) {
            headers.extend(value.map(|it| header(name, self.properties.slice_ref(it))));
        }
        for (name, value) in properties.header_table().unwrap_or_default().0 {
            if !RESERVED.iter().any(|prefix| name.starts_with(prefix)) {
                headers.extend(plain(value).map(|value| header(name, value)));
            }
        }
        if !self.exchange.is_empty() {
            headers.push(header(EXCHANGE, self.exchange.into_bytes()));
        }
        headers.extend(self.routing.map(|fields| header(ROUTING, fields)));
        headers.extend((self.deaths > 0).then(|| header(DEATHS, self.deaths.to_string())));
        (self.routing_key, self.body, headers)
    }

    /// The record for a topic that is not a queue's. [`KEY_HEADER`] replaces the routing key.
    pub fn into_topic_record(self) -> (Bytes, Bytes, Vec<Header>) {
        let (routing_key, value, mut headers) = self.into_record();
        let key = find(&headers, KEY_HEADER).cloned().unwrap_or(routing_key);
        headers.retain(|header| header.key != KEY_HEADER);
        (key, value, headers)
    }

    /// The inverse of [`into_record`](Self::into_record). A record of a Kafka producer becomes a
    /// persistent message with the record's headers and [`KEY_HEADER`], published to `queue`.
    pub fn from_record(
        queue: &Str,
        key: Option<Bytes>,
        value: Option<Bytes>,
        headers: &[Header],
    ) -> Self {
        let short = |bytes: Option<Bytes>| bytes.filter(|bytes| bytes.len() <= SHORT_BYTES_MAX);
        let name = |bytes| Str::from_utf8(short(bytes)?).ok();
        let own = find(headers, PROPERTIES).filter(|bytes| Properties::read(bytes).is_ok());
        let (properties, routing_key) = match own {
            Some(properties) => (properties.clone(), short(key)),
            None => (foreign_properties(key, headers), None),
        };
        let deaths = find(headers, DEATHS).and_then(|it| str::from_utf8(it).ok()?.parse().ok());
        Self {
            exchange: name(find(headers, EXCHANGE).cloned()).unwrap_or_default(),
            routing_key: routing_key.unwrap_or_else(|| queue.clone().into_bytes()),
            properties,
            body: value.unwrap_or_default(),
            routing: find(headers, ROUTING).cloned(),
            deaths: deaths.unwrap_or(0),
        }
    }
}

fn foreign_properties(key: Option<Bytes>, headers: &[Header]) -> Bytes {
    let field = |header: &Header| {
        let value = header.value.as_ref().map_or(Value::Void, |bytes| Value::Text(bytes.to_vec()));
        (String::from_utf8_lossy(&header.key).into_owned(), value)
    };
    let mut table = Table(headers.iter().map(field).collect());
    if let Some(key) = key {
        table.set(KEY_HEADER, Value::Text(key.into()));
    }
    let mut properties = Properties { delivery_mode: Some(PERSISTENT), ..Properties::default() };
    for (name, property) in named(&mut properties) {
        if let Some(value) = find(headers, name).filter(|it| it.len() <= SHORT_BYTES_MAX) {
            *property = Some(value);
            table.remove(name);
        }
    }
    let fields = table.to_fields();
    let headers = Some(&*fields).filter(|fields| !fields.is_empty());
    Properties { headers, ..properties }.to_bytes().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_survives_its_record_and_shows_its_headers() {
        let fields = Table::from([
            ("traceparent", Value::text("00-ab")),
            ("attempt", Value::I8(3)),
            ("ottla.ttl.ms", Value::I8(1)),
            (EXCHANGE, Value::text("other")),
        ])
        .to_fields();
        let properties = Properties {
            headers: Some(&fields),
            message_type: Some(b"order"),
            ..Properties::default()
        };
        let message = Message {
            exchange: "shop".into(),
            routing_key: Bytes::new(),
            properties: properties.to_bytes().into(),
            body: "body".into(),
            routing: Some(Bytes::new()),
            deaths: 2,
        };
        let (key, value, headers) = message.clone().into_record();
        let shown = [
            ("amqp.type", "order"),
            ("traceparent", "00-ab"),
            ("attempt", "3"),
            (EXCHANGE, "shop"),
        ];
        assert_eq!(headers[1..5], shown.map(|(name, value)| header(name, value)));
        assert_eq!(Message::from_record(&"q".into(), Some(key), Some(value), &headers), message);
    }

    #[test]
    fn a_record_with_only_the_properties_is_read() {
        let headers = [header(PROPERTIES, &b"\x08\0\x04"[..])];
        let message = Message::from_record(&"q".into(), Some("key".into()), None, &headers);
        assert_eq!(
            (&*message.key().text(), message.properties().priority, message.deaths),
            ("key", Some(4), 0)
        );
    }

    #[test]
    fn a_record_of_a_kafka_producer_becomes_a_message() {
        let headers = [header("trace", "7"), header("amqp.content_type", "text/csv")];
        let message = Message::from_record(&"q".into(), Some("customer".into()), None, &headers);
        assert_eq!((&*message.exchange, &*message.key().text()), ("", "q"));
        assert_eq!(message.properties().header("trace"), Some(Value::text("7")));
        assert_eq!(message.properties().content_type, Some(&b"text/csv"[..]));
        assert_eq!(message.into_topic_record().0, "customer");
    }
}
