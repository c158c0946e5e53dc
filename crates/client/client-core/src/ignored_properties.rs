//! Properties of the Java clients that have no effect here, so that existing files can be used.
//!
//! A value that would change which records are written or read, or how they are protected, is
//! rejected.

use crate::cluster::ClientConfig;
use crate::properties::{Property, PropertyError};

const RANGE_ASSIGNOR: &str = "org.apache.kafka.clients.consumer.RangeAssignor";

impl ClientConfig {
    /// Returns whether this is a property of the Java clients that is safe to ignore, and logs it.
    ///
    /// # Errors
    /// The value is invalid, or is not safe to ignore.
    pub fn ignores(name: &str, value: &str) -> Result<bool, PropertyError> {
        let (it, value) = (Property { name, value }, value.trim());
        let require =
            |is_met: bool, what: &str| is_met.then_some(()).ok_or_else(|| it.expected(what));
        let one_of = |words: &[&str]| {
            require(words.iter().any(|word| word.eq_ignore_ascii_case(value)), &words.join(" or "))
        };
        match name {
            "connections.max.idle.ms"
            | "metadata.max.idle.ms"
            | "metadata.recovery.rebootstrap.trigger.ms"
            | "metrics.num.samples"
            | "metrics.sample.window.ms"
            | "partitioner.availability.timeout.ms"
            | "receive.buffer.bytes"
            | "reconnect.backoff.max.ms"
            | "reconnect.backoff.ms"
            | "retry.backoff.max.ms"
            | "send.buffer.bytes"
            | "socket.connection.setup.timeout.max.ms"
            | "socket.connection.setup.timeout.ms" => {
                require(value.parse().is_ok_and(|number: i64| number >= -1), "a number")?;
            }
            "auto.include.jmx.reporter"
            | "enable.metrics.push"
            | "partitioner.adaptive.partitioning.enable" => _ = it.flag()?,
            "metric.reporters" => {}
            "client.dns.lookup" => one_of(&["use_all_dns_ips"])?,
            "metadata.recovery.strategy" => one_of(&["rebootstrap", "none"])?,
            "metrics.recording.level" => one_of(&["INFO", "DEBUG", "TRACE"])?,
            // In Java this is the highest version; `ssl.enabled.protocols` excludes lower ones.
            "ssl.protocol" => one_of(&["TLS", "TLSv1.2", "TLSv1.3"])?,
            "interceptor.classes" | "partitioner.class" => {
                require(value.is_empty(), "no class, because Java classes cannot be loaded")?;
            }
            "partition.assignment.strategy" => require(
                value.split(',').any(|class| class.trim() == RANGE_ASSIGNOR),
                "a list with RangeAssignor (for incremental rebalances, set group.protocol=consumer)",
            )?,
            "key.serializer" | "value.serializer" | "key.deserializer" | "value.deserializer" => {
                let class = value.strip_prefix("org.apache.kafka.common.serialization.");
                require(
                    class.is_some_and(|it| it.starts_with("String") || it.starts_with("Byte")),
                    "Kafka's class for strings or bytes, because the application serializes records",
                )?;
            }
            _ => return Ok(false),
        }
        tracing::info!("the property {name} has no effect in this client");
        Ok(true)
    }
}
