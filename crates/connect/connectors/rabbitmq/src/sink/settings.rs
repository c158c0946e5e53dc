//! The settings of the sink.

use std::collections::BTreeMap;
use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

use crate::settings::{self as common, Address, map, short};

const EXCHANGE: Setting = Setting::string(
    "rabbitmq.exchange",
    "Exchange to publish to. If empty, rabbitmq.routing.key is the name of a queue.",
)
.default("")
.importance(Importance::High)
.group("Sink");
const ROUTING_KEY: Setting =
    Setting::string("rabbitmq.routing.key", "Routing key of all messages.")
        .default("")
        .importance(Importance::High)
        .group("Sink");
const QUEUES: Setting = Setting::string(
    "rabbitmq.topic.queue.map",
    r#"Queues for single topics, past the exchange, as JSON: `{"topic": "queue"}`."#,
)
.or_nothing()
.group("Sink");
const DELIVERY_MODE: Setting = Setting::string(
    "rabbitmq.delivery.mode",
    "Delivery mode. Persistent messages in durable queues survive a restart of RabbitMQ.",
)
.default("PERSISTENT")
.one_of(&["PERSISTENT", "TRANSIENT"])
.importance(Importance::High)
.group("Sink");
const KEY: Setting = Setting::boolean(
    "rabbitmq.forward.kafka.key",
    "Whether to use the record key as the message's correlation ID.",
)
.default("false")
.group("Sink");
const METADATA: Setting = Setting::boolean(
    "rabbitmq.forward.kafka.metadata",
    "Whether to add the headers KAFKA_TOPIC, KAFKA_PARTITION and KAFKA_OFFSET to each message.",
)
.default("false")
.group("Sink");
const HEADERS: Setting = Setting::boolean(
    "rabbitmq.forward.kafka.headers",
    "Whether to copy the record's headers to the message.",
)
.default("false")
.group("Sink");
const BATCH: Setting = Setting::int(
    "rabbitmq.publish.max.batch.size",
    "Maximum number of messages awaiting a publisher confirm.",
)
.default("100")
.between(1, 10_000)
.group("Sink");
const CONFIRM: Setting = Setting::int(
    "rabbitmq.publish.ack.timeout",
    "Timeout for publisher confirms, in milliseconds.",
)
.default("10000")
.between(1, 3_600_000)
.group("Sink");

pub(super) const ALL: &[Setting] = &[
    EXCHANGE,
    ROUTING_KEY,
    QUEUES,
    DELIVERY_MODE,
    KEY,
    METADATA,
    HEADERS,
    BATCH,
    CONFIRM,
    common::HOST,
    common::PORT,
    common::USERNAME,
    common::PASSWORD,
    common::VIRTUAL_HOST,
    common::PROTOCOL,
    common::TRUSTSTORE,
    common::TRUSTSTORE_PASSWORD,
    common::KEYSTORE,
    common::KEYSTORE_PASSWORD,
    common::CONNECT,
    common::HANDSHAKE,
    common::HEARTBEAT,
];

/// What a task does.
pub(super) struct Config {
    pub(super) address: Address,
    exchange: String,
    routing_key: String,
    pub(super) queues: BTreeMap<String, String>,
    /// As AMQP has it: 2 is persistent.
    pub(super) delivery_mode: u8,
    pub(super) has_key: bool,
    pub(super) has_metadata: bool,
    pub(super) has_headers: bool,
    pub(super) unconfirmed_max: usize,
    pub(super) confirm_timeout: Duration,
}

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let exchange = short(EXCHANGE.name, settings.required(&EXCHANGE)?)?;
        let routing_key = short(ROUTING_KEY.name, settings.required(&ROUTING_KEY)?)?;
        let queues = map(settings, &QUEUES)?;
        if exchange.is_empty() && routing_key.is_empty() && queues.is_empty() {
            let reason =
                "is empty, and so is rabbitmq.routing.key; set an exchange or a queue name";
            return Err(SettingError::new(EXCHANGE.name, reason));
        }
        let is_persistent = settings.required(&DELIVERY_MODE)?.eq_ignore_ascii_case("PERSISTENT");
        Ok(Config {
            address: Address::read(settings)?,
            exchange,
            routing_key,
            queues,
            delivery_mode: if is_persistent { 2 } else { 1 },
            has_key: settings.boolean(&KEY)?,
            has_metadata: settings.boolean(&METADATA)?,
            has_headers: settings.boolean(&HEADERS)?,
            unconfirmed_max: usize::try_from(settings.integer(&BATCH)?).unwrap_or(1),
            confirm_timeout: Duration::from_millis(settings.integer(&CONFIRM)?.unsigned_abs()),
        })
    }

    /// Exchange and routing key for a topic. The exchange without a name leads to the queue that the
    /// key names.
    pub(super) fn route(&self, topic: &str) -> (&str, &str) {
        match self.queues.get(topic) {
            Some(queue) => ("", queue),
            None => (&self.exchange, &self.routing_key),
        }
    }
}
