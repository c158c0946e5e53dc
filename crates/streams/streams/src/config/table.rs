//! The table of the properties that the runtime itself reads, and of those that it rejects.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use streams_core::{ErrorHandler, ErrorResponse};

use super::{GroupProtocol, StreamsConfig};

type Setter = fn(&mut StreamsConfig, &str) -> Result<(), String>;

/// The maximum of `num.stream.threads`.
const THREADS_MAX: usize = 1_024;
/// The minimum of `state.memory.max.bytes` and `watermarks.buffer.max.bytes`.
const MEMORY_MIN: usize = 1 << 10;

pub(super) const SETTINGS: &[(&str, Setter)] = &[
    ("allow.auto.create.topics", |c, v| put(&mut c.may_create_outputs, flag(v))),
    ("application.id", |c, v| put(&mut c.application_id, Ok(v.to_owned()))),
    ("application.server", |c, v| put(&mut c.endpoint, optional(v).map(str::parse).transpose())),
    ("buffered.records.per.partition", |c, v| put(&mut c.buffered_max, within(v, 1, usize::MAX))),
    ("cache.max.bytes.buffering", |c, v| put(&mut c.cache_bytes, number(v))),
    ("commit.interval.ms", |c, v| put(&mut c.commit_interval, millis(v).map(Some))),
    ("default.deserialization.exception.handler", deserialization_handler),
    ("default.production.exception.handler", production_handler),
    ("deserialization.exception.handler", deserialization_handler),
    ("errors.dead.letter.queue.late.records", |c, v| put(&mut c.sends_late_letters, flag(v))),
    ("errors.dead.letter.queue.source.records", |c, v| put(&mut c.sends_origins, flag(v))),
    ("errors.dead.letter.queue.topic.name", |c, v| {
        put(&mut c.task.dead_letter_topic, Ok(optional(v).map(Arc::from)))
    }),
    ("group.protocol", |c, v| {
        let names = [("streams", GroupProtocol::Streams), ("classic", GroupProtocol::Classic)];
        put(&mut c.group_protocol, one_of(&v.to_ascii_lowercase(), &names).map(Some))
    }),
    ("max.task.idle.ms", |c, v| {
        put(&mut c.task_idle_max, (v != "-1").then(|| millis(v)).transpose())
    }),
    ("num.standby.replicas", |c, v| put(&mut c.standby_replicas, within(v, 0, 32_767).map(Some))),
    ("num.stream.threads", |c, v| put(&mut c.threads, within(v, 1, THREADS_MAX))),
    ("processing.exception.handler", |c, v| put(&mut c.task.processing_handler, handler(v))),
    ("processing.guarantee", |c, v| {
        let words = [("at_least_once", Some(false)), ("exactly_once_v2", Some(true))];
        put(&mut c.exactly_once, one_of(v, &words))
    }),
    ("production.exception.handler", production_handler),
    ("repartition.purge.interval.ms", |c, v| put(&mut c.purge_interval, millis(v))),
    ("replication.factor", |c, v| {
        put(&mut c.replication_factor, (v != "-1").then(|| within(v, 1, i16::MAX)).transpose())
    }),
    ("state.checkpoint.interval.ms", |c, v| put(&mut c.checkpoint_interval, millis(v))),
    ("state.cleanup.delay.ms", |c, v| put(&mut c.cleanup_delay, positive_millis(v))),
    ("state.dir", |c, v| put(&mut c.state_dir, optional(v).map(Into::into).ok_or_else(empty))),
    ("state.memory.max.bytes", |c, v| {
        put(&mut c.memory_bytes, within(v, MEMORY_MIN, usize::MAX).map(Some))
    }),
    ("statestore.cache.max.bytes", |c, v| put(&mut c.cache_bytes, number(v))),
    ("stream.time.idle.ms", |c, v| {
        put(&mut c.stream_time_idle, (v != "-1").then(|| positive_millis(v)).transpose())
    }),
    ("streams.assignment.interval.ms", |c, v| put(&mut c.assignment_interval, millis(v).map(Some))),
    ("streams.initial.rebalance.delay.ms", |c, v| put(&mut c.initial_delay, millis(v).map(Some))),
    ("task.timeout.ms", |c, v| put(&mut c.task_timeout, millis(v))),
    ("topology.optimization", |_, v| one_of(v, &[("none", ())])),
    ("topology.update.enable", |c, v| put(&mut c.may_update_topology, flag(v))),
    ("watermarks.buffer.max.bytes", |c, v| {
        put(&mut c.watermark_bytes, within(v, MEMORY_MIN, usize::MAX))
    }),
    ("watermarks.enable", |c, v| put(&mut c.watermarks, flag(v))),
    ("__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", |c, v| {
        put(&mut c.task.outer_join_emit_interval_ms, within(v, 0, i64::MAX))
    }),
    ("__emit.interval.ms.kstreams.windowed.aggregation__", |c, v| {
        put(&mut c.task.window_emit_interval_ms, within(v, 0, i64::MAX))
    }),
];

const MANAGED: &str = "the runtime manages it";
const NO_WARM_UP: &str = "there are no warm-up replicas; use num.standby.replicas";
const TYPED: &str = "pass serdes and timestamp extractors to the topology, as with Consumed";
const ONE_STORE: &str = "stores are on fjall, or in memory with Materialized::in_memory";
const METRICS: &str = "read KafkaStreams::metrics instead";
const NO_RACKS: &str = "task assignment is not rack-aware";

/// Properties of Kafka Streams or its clients, and why each is rejected.
pub(super) const UNSUPPORTED: &[(&str, &str)] = &[
    ("acceptable.recovery.lag", NO_WARM_UP),
    ("allow.auto.create.topics", "without a prefix it applies to output topics"),
    ("auto.commit.interval.ms", "use commit.interval.ms"),
    ("built.in.metrics.version", METRICS),
    ("default.dsl.store", ONE_STORE),
    ("default.key.serde", TYPED),
    ("default.timestamp.extractor", TYPED),
    ("default.value.serde", TYPED),
    ("dsl.store.suppliers.class", ONE_STORE),
    ("enable.auto.commit", MANAGED),
    ("group.id", "the group's id is application.id"),
    ("group.instance.id", "streams groups have no static members"),
    ("max.warmup.replicas", NO_WARM_UP),
    ("metric.reporters", METRICS),
    ("metrics.recording.level", METRICS),
    ("partition.assignment.strategy", MANAGED),
    ("poll.ms", "a thread wakes when records arrive"),
    ("probing.rebalance.interval.ms", NO_WARM_UP),
    ("rack.aware.assignment.strategy", NO_RACKS),
    ("rack.aware.assignment.tags", NO_RACKS),
    ("rocksdb.config.setter", "stores are on fjall; use state.memory.max.bytes"),
    ("task.assignor.class", MANAGED),
    ("transactional.id", MANAGED),
    ("upgrade.from", "internal topics have the formats of Kafka Streams 4"),
    ("windowstore.changelog.additional.retention.ms", "it is always 24 hours"),
];

fn put<T>(field: &mut T, value: Result<T, String>) -> Result<(), String> {
    value.map(|value| *field = value)
}

fn optional(value: &str) -> Option<&str> {
    Some(value).filter(|value| !value.is_empty())
}

fn empty() -> String {
    "it must not be empty".to_owned()
}

fn number<T: FromStr>(value: &str) -> Result<T, String> {
    value.parse().map_err(|_| "expected a non-negative integer".to_owned())
}

fn within<T>(value: &str, min: T, max: T) -> Result<T, String>
where
    T: FromStr + PartialOrd + std::fmt::Display,
{
    match value.parse() {
        Ok(number) if number > max => Err(format!("the maximum is {max}")),
        Ok(number) if number >= min => Ok(number),
        _ => Err(format!("expected an integer of at least {min}")),
    }
}

/// Java's `Long.MAX_VALUE` means never; ten years does too, and no deadline overflows.
fn millis(value: &str) -> Result<Duration, String> {
    Ok(Duration::from_millis(number(value)?).min(Duration::from_secs(3_650 * 86_400)))
}

fn positive_millis(value: &str) -> Result<Duration, String> {
    within(value, 1, u64::MAX).and_then(|_| millis(value))
}

fn one_of<T: Copy>(value: &str, choices: &[(&str, T)]) -> Result<T, String> {
    let found = choices.iter().find(|(name, _)| *name == value).map(|(_, choice)| *choice);
    let names = || choices.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(" or ");
    found.ok_or_else(|| format!("expected {}", names()))
}

fn flag(value: &str) -> Result<bool, String> {
    one_of(value, &[("true", true), ("false", false)])
}

fn handler(value: &str) -> Result<Arc<dyn ErrorHandler>, String> {
    match value.strip_prefix("org.apache.kafka.streams.errors.").unwrap_or(value) {
        "continue"
        | "LogAndContinueExceptionHandler"
        | "LogAndContinueProcessingExceptionHandler" => Ok(Arc::new(ErrorResponse::Continue)),
        "fail"
        | "LogAndFailExceptionHandler"
        | "LogAndFailProcessingExceptionHandler"
        | "DefaultProductionExceptionHandler" => Ok(Arc::new(ErrorResponse::Fail)),
        _ => Err("expected fail or continue; set other handlers in code".to_owned()),
    }
}

fn deserialization_handler(config: &mut StreamsConfig, value: &str) -> Result<(), String> {
    put(&mut config.task.deserialization_handler, handler(value))
}

fn production_handler(config: &mut StreamsConfig, value: &str) -> Result<(), String> {
    put(&mut config.task.production_handler, handler(value))
}
