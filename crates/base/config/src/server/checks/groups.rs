//! Settings of group coordinators that bound each other.

use crate::error::Error;
use crate::fields::{Typed, Values};
use crate::value::Value;

/// A setting and the settings that bound it.
struct Bounded {
    name: &'static str,
    min: &'static str,
    max: &'static str,
}

macro_rules! bounded {
    ($($name:literal in $min:literal to $max:literal,)*) => {
        &[$(Bounded { name: $name, min: $min, max: $max },)*]
    };
}

const BOUNDED: &[Bounded] = bounded! {
    "group.consumer.heartbeat.interval.ms"
        in "group.consumer.min.heartbeat.interval.ms" to "group.consumer.max.heartbeat.interval.ms",
    "group.consumer.session.timeout.ms"
        in "group.consumer.min.session.timeout.ms" to "group.consumer.max.session.timeout.ms",
    "group.consumer.assignment.interval.ms"
        in "group.consumer.min.assignment.interval.ms"
        to "group.consumer.max.assignment.interval.ms",
    "group.share.heartbeat.interval.ms"
        in "group.share.min.heartbeat.interval.ms" to "group.share.max.heartbeat.interval.ms",
    "group.share.session.timeout.ms"
        in "group.share.min.session.timeout.ms" to "group.share.max.session.timeout.ms",
    "group.share.assignment.interval.ms"
        in "group.share.min.assignment.interval.ms" to "group.share.max.assignment.interval.ms",
    "group.share.record.lock.duration.ms"
        in "group.share.min.record.lock.duration.ms" to "group.share.max.record.lock.duration.ms",
    "group.share.delivery.count.limit"
        in "group.share.min.delivery.count.limit" to "group.share.max.delivery.count.limit",
    "group.share.partition.max.record.locks"
        in "group.share.min.partition.max.record.locks"
        to "group.share.max.partition.max.record.locks",
    "group.streams.heartbeat.interval.ms"
        in "group.streams.min.heartbeat.interval.ms" to "group.streams.max.heartbeat.interval.ms",
    "group.streams.session.timeout.ms"
        in "group.streams.min.session.timeout.ms" to "group.streams.max.session.timeout.ms",
    "group.streams.assignment.interval.ms"
        in "group.streams.min.assignment.interval.ms"
        to "group.streams.max.assignment.interval.ms",
};

/// The first of each pair must be less than the second.
const LESS: &[(&str, &str)] = &[
    ("group.consumer.heartbeat.interval.ms", "group.consumer.session.timeout.ms"),
    ("group.share.heartbeat.interval.ms", "group.share.session.timeout.ms"),
    ("group.streams.heartbeat.interval.ms", "group.streams.session.timeout.ms"),
];

/// The first of each pair must not exceed the second.
const AT_MOST: &[(&str, &str)] = &[
    ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
    ("group.streams.num.warmup.replicas", "group.streams.max.warmup.replicas"),
];

/// The name and the class of the built-in task assignor.
const STICKY_ASSIGNOR: [&str; 2] =
    ["sticky", "org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor"];

const IN_MEMORY_PLUGIN: &str = "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin";

/// Refuses bounds that are crossed.
pub(super) fn check(values: &Values) -> Result<(), Error> {
    let number = |name: &str| i32::take(values.get(name)).unwrap_or_default();
    for Bounded { name, min, max } in BOUNDED {
        if number(max) < number(min) {
            return Err(relation(max, "greater than or equal to", min));
        }
        if number(name) < number(min) {
            return Err(relation(name, "greater than or equal to", min));
        }
        if number(name) > number(max) {
            // Kafka says it from the other end for these
            return Err(match name.strip_prefix("group.share.") {
                Some("heartbeat.interval.ms" | "session.timeout.ms" | "assignment.interval.ms")
                | None => relation(name, "less than or equal to", max),
                Some(_) => relation(max, "greater than or equal to", name),
            });
        }
    }
    for (lesser, greater) in LESS {
        if number(lesser) >= number(greater) {
            return Err(relation(lesser, "less than", greater));
        }
    }
    for (name, max) in AT_MOST {
        if number(name) > number(max) {
            return Err(relation(name, "less than or equal to", max));
        }
    }
    let (interval, min) =
        ("group.streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms");
    if number(interval) < number(min) {
        return Err(relation(interval, "greater than or equal to", min));
    }
    check_lists(values)?;
    check_streams_plugins(values)
}

/// Rejects Java classes that Ottla has no equivalent of.
fn check_streams_plugins(values: &Values) -> Result<(), Error> {
    let name = "group.streams.assignors";
    let assignors = Vec::<String>::take(values.get(name)).unwrap_or_default();
    if let Some(other) = assignors.iter().find(|it| !STICKY_ASSIGNOR.contains(&it.as_str())) {
        let reason = "Ottla cannot load Java classes; its only task assignor is sticky";
        return Err(Error::invalid(name, other, reason));
    }
    let name = "group.streams.topology.description.plugin.class";
    match values.get(name).map(Value::to_string) {
        Some(class) if class != IN_MEMORY_PLUGIN => Err(Error::invalid(
            name,
            &class,
            "Ottla cannot load Java classes; without this setting it keeps topology descriptions \
             in memory",
        )),
        _ => Ok(()),
    }
}

fn relation(name: &str, relation: &str, other: &str) -> Error {
    Error::Rejected(format!("{name} must be {relation} {other}"))
}

fn check_lists(values: &Values) -> Result<(), Error> {
    let codec = i32::take(values.get("offsets.topic.compression.codec")).unwrap_or_default();
    if !(0..=4).contains(&codec) {
        return Err(Error::Rejected(format!("Unknown compression type id: {codec}")));
    }
    let protocols = values.get("group.coordinator.rebalance.protocols");
    if let Some(Value::List(protocols)) = protocols
        && !protocols.iter().any(|protocol| protocol == "classic")
    {
        return Err(Error::rejected("Disabling the 'classic' protocol is not supported."));
    }
    match values.get("group.share.assignors") {
        Some(Value::List(assignors)) if assignors.len() != 1 => Err(Error::Rejected(format!(
            "group.share.assignors must contain exactly one assignor, but found {}",
            assignors.len()
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_classes_for_streams_groups_are_rejected_by_name() {
        for (name, text) in [
            ("group.streams.assignors", "sticky,com.example.Mine"),
            ("group.streams.topology.description.plugin.class", "com.example.Mine"),
        ] {
            let row = crate::table::find(crate::table::broker(), name).unwrap();
            let values = Values::from([(row.name, row.parse(text).unwrap())]);
            let error = check_streams_plugins(&values).unwrap_err().to_string();
            let expected = format!("Invalid value com.example.Mine for configuration {name}: ");
            assert!(error.starts_with(&expected), "{error}");
        }
    }
}
