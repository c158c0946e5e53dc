//! Tells people's changes from those that programs make in their normal operation.
//!
//! A client chooses its ID, so it can keep itself out of the history, but not out of the audit log.

use change_history::{Change, Target};
use system_topics::{jobs, settings};
use wire::extension::{DEGRADED_PREFIX, USER_ID_PREFIX};

/// The node's own clients that never act on a person's request, without their prefix.
const IGNORED: [&str; 8] =
    ["audit", "backup", "balancer", "growth", "iceberg", "mirror", "push", "secure"];
/// The prefixes of the clients whose changes are mostly side effects.
const SERVICES: [&str; 6] =
    ["ottla-amqp", "ksql", "_confluent-ksql", "connect", "schema-registry", "iceberg-catalog"];

pub(super) fn is_ignored(client: &str) -> bool {
    client.strip_prefix("ottla-").is_some_and(|name| IGNORED.contains(&name))
}

/// The command line, the console, and Kafka's tools.
pub(super) fn is_interactive(client: &str) -> bool {
    matches!(client, "ottla" | "console" | "adminclient-1")
}

/// Whether a change is left out, whoever makes it.
pub(super) fn is_bookkeeping(change: &Change) -> bool {
    match &change.target {
        Target::Topic(topic) => change.old.is_none() && system_topics::find(&topic.name).is_some(),
        Target::Records { topic, .. } => jobs::is_repartition(&topic.name),
        Target::TopicSetting { key, .. } | Target::Setting { key, .. } => {
            [USER_ID_PREFIX, DEGRADED_PREFIX, settings::BALANCER_JOURNAL]
                .iter()
                .any(|prefix| key.starts_with(*prefix))
                || jobs::kinds().any(|kind| kind.owner.contains(&key.as_str()))
        }
        _ => false,
    }
}

pub(super) fn is_automatic(client: &str, change: &Change) -> bool {
    let number = |value: Option<&str>| value?.parse::<i64>().ok();
    match &change.target {
        // Serializers register schemas.
        Target::Subject { part, .. } => change.old.is_none() && part.starts_with("version"),
        target if target.is_of_service() => false,
        _ if SERVICES.iter().any(|prefix| client.starts_with(*prefix)) => true,
        Target::TopicSetting { key, .. } | Target::Setting { key, .. } => {
            key.contains(".throttled.") || key == "replica.alter.log.dirs.io.max.bytes.per.second"
        }
        _ if is_interactive(client) => false,
        Target::Topic(topic) | Target::Records { topic, .. } => jobs::is_of_streams(&topic.name),
        // A consumer without membership sends the same request as a tool, but only moves forward.
        Target::Offset { is_share: false, .. } => {
            number(change.new.as_deref()) > number(change.old.as_deref())
                && !client.to_ascii_lowercase().contains("admin")
        }
        _ => false,
    }
}
