//! The AMQP 0-9-1 server of a node.

use crate::metric::metrics;

metrics! {
    /// Open AMQP connections.
    CONNECTIONS: Gauge "ottla_amqp_connections" in "connections" [];
    /// Open AMQP channels.
    CHANNELS: Gauge "ottla_amqp_channels" in "channels" [];
    /// AMQP consumers on this node.
    CONSUMERS: Gauge "ottla_amqp_consumers" in "consumers" [];
    /// Queues in the cluster by kind (`stored`, `temporary`).
    QUEUES: Gauge "ottla_amqp_queues" in "queues" ["kind"];
    /// Messages by event (`published`, `unroutable`, `refused`, `delivered`, `redelivered`,
    /// `acknowledged`, `requeued`, `rejected`, `delayed`, `dead_letter_postponed`, `parked`, and `held`
    /// for a suspended route).
    MESSAGES: Counter "ottla_amqp_messages_total" in "messages" ["event"];
    /// Messages that this node routed to a dead-letter exchange, by reason (`rejected`, `expired`,
    /// `maxlen`, `delivery_limit`).
    DEAD_LETTERS: Counter "ottla_amqp_dead_letters_total" in "messages" ["reason"];
    /// Messages that this node dropped, by reason: `rejected`, `expired`, `maxlen` and
    /// `delivery_limit` without a dead-letter exchange; `unroutable`, `cycle` and `target_full` for
    /// delayed messages and the dead letters of exclusive queues; `purged`; `queue_deleted`.
    DROPPED: Counter "ottla_amqp_dropped_total" in "messages" ["reason"];
    /// Messages between exchanges and Kafka topics by event (`read`, `written`, `skipped` by a blocked
    /// exchange, and `looped` back to a topic that they came from).
    TOPIC_MESSAGES: Counter "ottla_amqp_topic_messages_total" in "messages" ["event"];
    /// Exchanges that cannot read or write their Kafka topic on this node.
    TOPIC_EXCHANGES_BLOCKED: Gauge "ottla_amqp_topic_exchanges_blocked" in "exchanges" [];
    /// Size of the messages in this node's exclusive queues.
    TEMPORARY_BYTES: Gauge "ottla_amqp_temporary_bytes" in "bytes" [];
    /// Channels and connections that the server closed with an error, by AMQP reply code.
    ERRORS: Counter "ottla_amqp_errors_total" in "errors" ["code"];
}
