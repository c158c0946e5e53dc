//! A message, and the record that stores it.
//!
//! The record's value is the body and its key the routing key. The header `amqp.exchange` has the
//! exchange unless it is the default one, and `amqp.properties` has the properties as they were on
//! the wire. `amqp.routing` is present only with [`Message::routing`].

use amqp_codec::{Properties, SHORT_BYTES_MAX, Table, Value};
use bytes::Bytes;
use records::Header;
use wire::Str;

use crate::{Code, Exception};

const EXCHANGE: &[u8] = b"amqp.exchange";
const PROPERTIES: &[u8] = b"amqp.properties";
const ROUTING: &[u8] = b"amqp.routing";
/// The headers with further routing keys.
pub(crate) const KEY_HEADERS: [&str; 2] = ["CC", "BCC"];
const PERSISTENT: u8 = 2;
/// The longest TTL or delay, as in RabbitMQ: ten years.
pub(crate) const DURATION_MS_MAX: i64 = 315_360_000_000;

/// Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub exchange: Str,
    pub routing_key: Str,
    /// Valid input for [`Properties::read`].
    pub properties: Bytes,
    pub body: Bytes,
    /// The fields `CC` and `BCC` by which its dead letter is routed, if its headers have others.
    pub routing: Option<Bytes>,
}

/// What decides when a message is delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    pub priority: u8,
    /// Counts from the end of the delay.
    pub ttl_ms: Option<i64>,
    pub delay_ms: i64,
}

impl Schedule {
    /// Reads priority and expiration. A delay applies only if a delayed exchange routes the message.
    ///
    /// # Errors
    /// The expiration is not a number of milliseconds.
    pub fn of(properties: &Properties<'_>) -> Result<Self, Exception> {
        let ttl_ms = properties.expiration.map(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            let ms = text.parse().ok().filter(|ms| (0..=DURATION_MS_MAX).contains(ms));
            ms.ok_or_else(|| {
                Code::PreconditionFailed.because(format!("invalid expiration '{text}'"))
            })
        });
        let priority = properties.priority.unwrap_or(0);
        Ok(Self { priority, ttl_ms: ttl_ms.transpose()?, delay_ms: 0 })
    }

    /// Applies the header `x-delay`.
    #[must_use]
    pub fn delayed(self, properties: &Properties<'_>) -> Self {
        let header = properties.header("x-delay");
        let ms = header.and_then(|it| it.as_integer().or_else(|| it.as_text()?.parse().ok()));
        self.with_delay(ms.unwrap_or(0))
    }

    #[must_use]
    pub fn with_delay(self, ms: i64) -> Self {
        Self { delay_ms: ms.clamp(0, DURATION_MS_MAX), ..self }
    }
}

impl Message {
    pub fn properties(&self) -> Properties<'_> {
        Properties::read(&self.properties).unwrap_or_default()
    }

    /// The memory of its parts.
    pub fn size(&self) -> usize {
        let names = self.exchange.len() + self.routing_key.len();
        names
            + self.properties.len()
            + self.body.len()
            + self.routing.as_ref().map_or(0, Bytes::len)
    }

    /// Returns a copy that does not keep the buffer alive from which this was read.
    #[must_use]
    pub fn detach(&self) -> Self {
        Self {
            exchange: self.exchange.detach(),
            routing_key: self.routing_key.detach(),
            properties: Bytes::copy_from_slice(&self.properties),
            body: Bytes::copy_from_slice(&self.body),
            routing: self.routing.as_deref().map(Bytes::copy_from_slice),
        }
    }

    pub fn change_headers(&mut self, change: impl FnOnce(&mut Table)) {
        let properties = self.properties();
        let mut headers = properties.header_table().unwrap_or_default();
        change(&mut headers);
        let fields = headers.to_fields();
        self.properties = Properties { headers: Some(&fields), ..properties }.to_bytes().into();
    }

    /// Removes the header `BCC`, which consumers must not see, and keeps its keys for dead letters.
    pub fn hide_blind_keys(&mut self) {
        let mut routing = Table::default();
        self.change_headers(|headers| {
            let keys = headers.0.iter().filter(|(name, _)| KEY_HEADERS.contains(&name.as_str()));
            routing.0.extend(keys.cloned());
            headers.remove("BCC");
        });
        self.routing = Some(routing.to_fields().into());
    }

    /// Returns a copy whose headers `CC` and `BCC` are those that route it.
    #[must_use]
    pub fn as_routed(&self) -> Self {
        let mut routed = self.clone();
        if let Some(fields) = routed.routing.take() {
            routed.change_headers(|headers| {
                KEY_HEADERS.into_iter().for_each(|name| headers.remove(name));
                headers.0.extend(Table::from_fields(&fields).unwrap_or_default().0);
            });
        }
        routed
    }

    /// Returns the key, the value and the headers of its record.
    pub fn into_record(self) -> (Bytes, Bytes, Vec<Header>) {
        let header = |key, value| Header { key: Bytes::from_static(key), value: Some(value) };
        let mut headers = vec![header(PROPERTIES, self.properties)];
        if !self.exchange.is_empty() {
            headers.push(header(EXCHANGE, self.exchange.into_bytes()));
        }
        headers.extend(self.routing.map(|fields| header(ROUTING, fields)));
        (self.routing_key.into_bytes(), self.body, headers)
    }

    /// The inverse of [`into_record`](Self::into_record). A record of a Kafka producer becomes a
    /// persistent message with the record's headers, published to `queue` through the default
    /// exchange unless its key can be the routing key.
    pub fn from_record(
        queue: &Str,
        key: Option<Bytes>,
        value: Option<Bytes>,
        headers: &[Header],
    ) -> Self {
        let header = |key: &[u8]| headers.iter().find(|it| it.key == key)?.value.clone();
        let name = |bytes: Option<Bytes>| {
            Str::from_utf8(bytes.filter(|bytes| bytes.len() <= SHORT_BYTES_MAX)?).ok()
        };
        let properties = header(PROPERTIES).filter(|bytes| Properties::read(bytes).is_ok());
        Self {
            exchange: name(header(EXCHANGE)).unwrap_or_default(),
            routing_key: name(key).unwrap_or_else(|| queue.clone()),
            properties: properties.unwrap_or_else(|| foreign_properties(headers)),
            body: value.unwrap_or_default(),
            routing: header(ROUTING),
        }
    }
}

fn foreign_properties(headers: &[Header]) -> Bytes {
    let field = |header: &Header| {
        let value = header.value.as_ref().map_or(Value::Void, |bytes| Value::Text(bytes.to_vec()));
        (String::from_utf8_lossy(&header.key).into_owned(), value)
    };
    let fields = Table(headers.iter().map(field).collect()).to_fields();
    let headers = Some(&*fields).filter(|fields| !fields.is_empty());
    Properties { headers, delivery_mode: Some(PERSISTENT), ..Properties::default() }
        .to_bytes()
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_survives_its_record() {
        let properties =
            Properties { priority: Some(4), ..Properties::default() }.to_bytes().into();
        let (exchange, routing_key) = ("shop".into(), Str::new());
        let (body, routing) = ("body".into(), Some(Bytes::new()));
        let message = Message { exchange, routing_key, properties, body, routing };
        let (key, value, headers) = message.clone().into_record();
        assert_eq!(Message::from_record(&"q".into(), Some(key), Some(value), &headers), message);
    }

    #[test]
    fn a_record_of_a_kafka_producer_becomes_a_message() {
        let headers = [Header { key: "trace".into(), value: Some("7".into()) }];
        let message = Message::from_record(&"q".into(), Some(vec![0xFF].into()), None, &headers);
        assert_eq!((&*message.exchange, &*message.routing_key), ("", "q"));
        assert_eq!(message.properties().header("trace"), Some(Value::text("7")));
    }

    #[test]
    fn an_expiration_is_a_number_of_milliseconds() {
        let ttl = |text: &'static str| {
            let properties = Properties { expiration: Some(text.as_bytes()), ..Default::default() };
            Schedule::of(&properties).map(|it| it.ttl_ms).map_err(|error| error.code)
        };
        assert_eq!(ttl("60000"), Ok(Some(60_000)));
        for wrong in ["", "-1", "1.5", "never", "315360000001"] {
            assert_eq!(ttl(wrong), Err(Code::PreconditionFailed), "{wrong}");
        }
    }
}
