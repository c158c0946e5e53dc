//! Makes a record of a message, as Confluent's source does.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use amqp_codec::{Malformed, Reader};
use connector::{Data, Header, Record, Value};

use super::settings::Config;
use crate::connection::Message;
use crate::properties::Properties;
use crate::values::{read_text, time, typed};

/// How a message came.
pub(super) struct Envelope {
    /// The tag of the consumer, which is the name of its queue.
    queue: Arc<str>,
    pub(super) tag: u64,
    pub(super) is_redelivered: bool,
    exchange: Arc<str>,
    routing_key: Arc<str>,
}

impl Envelope {
    pub(super) fn read(arguments: &[u8]) -> Result<Self, Malformed> {
        let mut input = Reader(arguments);
        Ok(Envelope {
            queue: read_text(&mut input)?,
            tag: input.u64()?,
            is_redelivered: input.u8()? != 0,
            exchange: read_text(&mut input)?,
            routing_key: read_text(&mut input)?,
        })
    }

    /// A hash of the message, by which it is known again when it comes a second time.
    pub(super) fn mark(&self, message: &Message) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&self.queue, &self.exchange, &self.routing_key, &message.body).hash(&mut hasher);
        let properties = &message.properties;
        (&properties.message_id, &properties.correlation_id, properties.timestamp)
            .hash(&mut hasher);
        hasher.finish()
    }
}

/// The record of a message. Its key is the message's id. Its time is that of its arrival: with the
/// message's own, `retention.ms` could delete what waited long in a queue.
pub(super) fn record(config: &Config, envelope: Envelope, message: Message) -> Record {
    let Envelope { queue, tag, is_redelivered, exchange, routing_key } = envelope;
    let Message { properties, body, .. } = message;
    let text = |text: &Option<Arc<str>>| typed(text.clone().map_or(Value::Null, Value::String));
    let small = |number: Option<u8>| match number {
        Some(number) => typed(Value::Int32(number.into())),
        None => Data { value: Value::Null, ..typed(Value::Int32(0)) },
    };
    let key = text(&properties.message_id);
    let sent_at = match properties.timestamp {
        Some(seconds) => time(seconds),
        None => Data { value: Value::Null, ..time(0) },
    };
    let topic = Arc::clone(config.topic(&queue));
    let Properties { headers: own, .. } = &properties;
    let known = [
        ("consumer.tag", typed(Value::String(queue))),
        ("content.type", text(&properties.content_type)),
        ("content.encoding", text(&properties.content_encoding)),
        ("delivery.mode", small(properties.delivery_mode)),
        ("priority", small(properties.priority)),
        ("correlation.id", text(&properties.correlation_id)),
        ("reply.to", text(&properties.reply_to)),
        ("expiration", text(&properties.expiration)),
        ("message.id", key.clone()),
        ("timestamp", sent_at),
        ("type", text(&properties.message_type)),
        ("user.id", text(&properties.user_id)),
        ("app.id", text(&properties.app_id)),
        ("delivery.tag", typed(Value::Int64(i64::try_from(tag).unwrap_or(i64::MAX)))),
        ("redeliver", typed(Value::Boolean(is_redelivered))),
        ("exchange", typed(Value::String(exchange))),
        ("routing.key", typed(Value::String(routing_key))),
    ];
    let own = own.iter().map(|(name, data)| (&**name, data.clone()));
    let headers = known.into_iter().chain(own);
    let headers =
        headers.map(|(name, data)| Header { name: format!("rabbitmq.{name}").into(), data });
    let headers = headers.collect();
    Record {
        topic,
        partition: None,
        key,
        value: typed(Value::Bytes(body)),
        headers,
        timestamp: None,
    }
}
