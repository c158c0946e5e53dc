//! The settings of the AMQP server.

use config::setting::{Setting, int, list, long, string};
use config::{Items, typed};

typed! {
    /// The settings of the AMQP server.
    pub struct AmqpConfig in crate::NODE => {
        /// 0: no limit.
        consumer_timeout_ms: i64 = "amqp.consumer.timeout.ms",
        definitions_file: String = "amqp.definitions.file",
        max_connections: i32 = "amqp.max.connections",
        message_max_bytes: i32 = "amqp.message.max.bytes",
        temporary_max_bytes: i64 = "amqp.temporary.max.bytes",
        virtual_hosts: Vec<String> = "amqp.virtual.hosts",
    }
}

/// The rows, by name.
pub(crate) const ROWS: &[Setting] = &[
    long("amqp.consumer.timeout.ms", 1_800_000).at_least(0).own().works().doc(
        "A channel that leaves a delivery unacknowledged for this long is closed. 0 disables the \
         limit.",
    ),
    string("amqp.definitions.file", "").own().works().doc(
        "A `definitions.json` exported from RabbitMQ. Its virtual hosts, policies, exchanges, \
         queues and bindings are declared at every start.",
    ),
    int("amqp.max.connections", 10_000)
        .at_least(1)
        .own()
        .works()
        .doc("Maximum number of AMQP connections of a node."),
    int("amqp.message.max.bytes", 16_777_216)
        .between(1024, 67_108_864)
        .own()
        .works()
        .doc("Maximum size of the body of an AMQP message."),
    string("amqp.ssl.client.auth", "").one_of(&["", "none", "requested", "required"]).own().works().doc(
        "Replaces `ssl.client.auth` for `amqps://` listeners. With `requested` or `required`, a \
         client can log in with its certificate (SASL EXTERNAL).",
    ),
    string("amqp.ssl.principal.mapping.rules", "")
        .own()
        .works()
        .doc("Replaces `ssl.principal.mapping.rules` for `amqps://` listeners."),
    string("amqp.ssl.truststore.location", "").own().works().doc(
        "PEM file with the CAs of AMQP clients' certificates. If empty, the node's truststore is used.",
    ),
    long("amqp.temporary.max.bytes", 268_435_456).at_least(0).own().works().doc(
        "Memory for the messages in the exclusive queues of a node. Messages beyond it are refused. \
         It is a cap within `services.memory.bytes`.",
    ),
    list("amqp.virtual.hosts", "/")
        .items(Items::ANY)
        .own()
        .works()
        .doc("Virtual hosts that AMQP clients may open, beside those of imported definitions."),
];
