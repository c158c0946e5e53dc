//! Keeps a KafkaTopic from deleting records of the topic that it adopts.
//!
//! Whoever writes a resource for an existing topic often copies `config` from an example. Once the
//! topic is adopted, a change of the resource is deliberate, and is applied.

use std::collections::BTreeMap;

use super::calls::Topic;
use crate::{Step, Stop};

const POLICY: &str = "cleanup.policy";
/// The settings that decide which records a topic keeps.
pub const RETENTION_SETTINGS: [&str; 3] = ["retention.ms", "retention.bytes", POLICY];

/// Stops if the wanted settings would remove records that the topic keeps now.
pub(super) fn check(wanted: &BTreeMap<String, String>, topic: &Topic) -> Step {
    let policy = wanted.get(POLICY).or_else(|| topic.retention.get(POLICY));
    let will_delete = policy.is_none_or(|it| policies(it).any(|policy| policy == "delete"));
    for (name, actual) in &topic.retention {
        let Some(value) = wanted.get(name) else { continue };
        let keeps_less = if name == POLICY {
            policies(value).any(|policy| policies(actual).all(|known| known != policy))
        } else {
            will_delete && limit(value) < limit(actual)
        };
        if keeps_less {
            let message = format!(
                "the topic exists with {name}={actual}, and would lose records with {value}; adopt it \
                 with its present value, and then change that"
            );
            return Err(Stop::not_ready("RetentionShortened", message));
        }
    }
    Ok(())
}

fn policies(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|policy| !policy.is_empty())
}

/// A negative value is no limit. So is an invalid one here, which the cluster then rejects.
fn limit(value: &str) -> u64 {
    value.trim().parse().unwrap_or(u64::MAX)
}
