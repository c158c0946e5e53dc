//! Tells people's changes from those that programs make in their normal operation.
//!
//! A client chooses its ID, so an ID can make a change automatic, but does not leave it out.

use change_history::{Change, Target};
use system_topics::hidden::{self, History};
use system_topics::{appending, jobs, settings};

/// The node's own clients that never act on a person's request, without their prefix.
const BACKGROUND: [&str; 8] =
    ["audit", "backup", "balancer", "growth", "iceberg", "mirror", "push", "secure"];
/// The prefixes of the clients whose changes are mostly side effects.
const SERVICES: [&str; 6] =
    ["ottla-amqp", "ksql", "_confluent-ksql", "connect", "schema-registry", "iceberg-catalog"];

/// What is known about a request besides its client ID and its changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    Unknown,
    Routine,
    /// A commit that a consumer would not have sent.
    Reset,
}

pub(super) fn is_background(client: &str) -> bool {
    client.strip_prefix("ottla-").is_some_and(|name| BACKGROUND.contains(&name))
}

/// The command line, the console, and Kafka's tools.
pub(super) fn is_interactive(client: &str) -> bool {
    matches!(client, "ottla" | "console" | "adminclient-1")
}

/// Whether a change is left out, whoever makes it.
pub(super) fn is_bookkeeping(change: &Change) -> bool {
    match &change.target {
        Target::Topic(topic) => {
            change.old.is_none() && !change.is_restore && system_topics::find(&topic.name).is_some()
        }
        Target::Records { topic, .. } => jobs::is_repartition(&topic.name),
        // The progress of a repartition, and the offsets that it gives groups in its copy.
        Target::Offset { group, topic, .. } => [group, &topic.name]
            .iter()
            .any(|it| appending::is_temporary(it) && appending::restored_name(it).is_none()),
        Target::TopicSetting { key, .. } | Target::Setting { key, .. } => {
            hidden::find(key).is_some_and(|row| row.history == History::LeftOut)
                || key.starts_with(settings::BALANCER_JOURNAL)
                || jobs::kinds().any(|kind| kind.owner.contains(&key.as_str()))
                || wire::queue::OWNER.contains(&key.as_str())
        }
        _ => false,
    }
}

/// Whether a change lets producers and retention back into a topic that a restore has filled.
pub(super) fn ends_restore(change: &Change) -> bool {
    let old = change.old.as_deref().and_then(|value| value.trim().parse::<i64>().ok());
    matches!(&change.target, Target::TopicSetting { key, .. } if key == "retention.bytes")
        && old >= Some(settings::RESTORE_MARK_BASE)
        && old < Some(i64::MAX)
}

fn moves_forward(change: &Change) -> bool {
    let number = |value: Option<&str>| value?.parse::<i64>().ok();
    number(change.new.as_deref()) > number(change.old.as_deref())
}

/// What a request advances, if a program may send it periodically with the client ID of Kafka's tools.
pub(super) fn progress_of(client: &str, changes: &[Change]) -> Option<String> {
    if matches!(client, "ottla" | "console") || !changes.iter().all(moves_forward) {
        return None;
    }
    match &changes.first()?.target {
        Target::Offset { group, .. } => Some(format!("offsets of {group}")),
        Target::Records { topic, partition } => Some(format!("start of {}-{partition}", topic.id)),
        _ => None,
    }
}

pub(super) fn is_automatic(client: &str, change: &Change, intent: Intent) -> bool {
    match &change.target {
        _ if intent == Intent::Routine => true,
        // Serializers register schemas.
        Target::Subject { part, .. } => change.old.is_none() && part.starts_with("version"),
        target if target.is_of_service() => false,
        Target::Topic(topic) if appending::is_temporary(&topic.name) => true,
        Target::Offset { group, .. } if appending::is_temporary(group) => true,
        _ if is_background(client) => true,
        _ if SERVICES.iter().any(|prefix| client.starts_with(*prefix)) => true,
        Target::TopicSetting { key, .. } | Target::Setting { key, .. } => {
            key.contains(".throttled.") || key == "replica.alter.log.dirs.io.max.bytes.per.second"
        }
        _ if is_interactive(client) || intent == Intent::Reset => false,
        Target::Topic(topic) if jobs::is_join_subscription(&topic.name) => true,
        Target::Topic(topic) | Target::Records { topic, .. } => jobs::is_of_streams(&topic.name),
        // A consumer without membership sends the same request as a tool, but only moves forward.
        Target::Offset { is_share: false, .. } => {
            moves_forward(change) && !client.to_ascii_lowercase().contains("admin")
        }
        _ => false,
    }
}
