//! Compares retention settings, and notices a typo that has been corrected by hand.

use change_history::{Change, Entry, Target, Topic};
use client_core::{Admin, Error, Undone};

use crate::current::{Current, setting_of};
use crate::records::is_lost;

/// Apache Kafka's defaults, for a value whose inherited one the brokers do not show.
const DEFAULTS: [(&str, &str); 3] =
    [("retention.ms", "604800000"), ("retention.bytes", "-1"), ("cleanup.policy", "delete")];

fn topic_key(key: &str) -> &str {
    key.strip_prefix("log.").unwrap_or(key)
}

pub(crate) fn is_retention(target: &Target) -> bool {
    let key = setting_of(target).map(|it| topic_key(it.2));
    key.is_some_and(|key| key.starts_with("retention.") || key == "cleanup.policy")
}

/// Whether this is a retention setting of the topic, or a default for all topics.
pub(crate) fn applies_to(target: &Target, topic: &Topic) -> bool {
    is_retention(target) && target.topic().is_none_or(|it| it.id == topic.id)
}

/// How much a value keeps. `u64::MAX` is everything.
fn parse_limit(key: &str, value: &str) -> Option<u64> {
    let unit = match topic_key(key) {
        "cleanup.policy" => return Some(if value.contains("delete") { 0 } else { u64::MAX }),
        "retention.ms" | "retention.bytes" => 1,
        "retention.minutes" => 60_000,
        "retention.hours" => 3_600_000,
        _ => return None,
    };
    let number: i64 = value.trim().parse().ok()?;
    Some(u64::try_from(number).map_or(u64::MAX, |it| it.saturating_mul(unit)))
}

fn limit(target: &Target, value: Option<&str>, current: &Current) -> Option<u64> {
    let (_, _, key) = setting_of(target)?;
    let default = DEFAULTS.into_iter().find(|it| it.0 == topic_key(key));
    let own = value.map(|it| (key, it));
    let (key, value) = own.or_else(|| current.inherited(target)).or(default)?;
    parse_limit(key, value)
}

/// Whether a retention setting keeps less with `value` than with `other`. `None` is the inherited value.
pub(crate) fn is_shorter(
    target: &Target,
    value: Option<&str>,
    other: Option<&str>,
    current: &Current,
) -> bool {
    let limits = limit(target, value, current).zip(limit(target, other, current));
    is_retention(target) && limits.is_some_and(|(value, other)| value < other)
}

pub(crate) fn shortens(change: &Change, current: &Current) -> bool {
    is_shorter(&change.target, change.new.as_deref(), change.old.as_deref(), current)
}

pub(crate) fn lengthens(change: &Change, current: &Current) -> bool {
    is_shorter(&change.target, change.old.as_deref(), change.new.as_deref(), current)
}

/// The entry with a shorter retention that the one at `at` has corrected, if the records that it
/// removed are still to be restored.
pub(crate) async fn corrected_typo(
    admin: &Admin,
    history: &[Entry],
    at: usize,
    current: &Current,
) -> Result<Option<usize>, Error> {
    for change @ Change { target, new, .. } in &history[at].changes {
        if !lengthens(change, current) || target.topic().is_some_and(|it| !current.has(it)) {
            continue;
        }
        for (nth, entry) in history[..at].iter().enumerate().rev() {
            let Some(earlier) = entry.changes.iter().find(|it| it.target == *target) else {
                continue;
            };
            if !is_shorter(target, earlier.new.as_deref(), new.as_deref(), current) {
                break;
            }
            if shortens(earlier, current) {
                let topic = target.topic().map(|it| it.name.as_str());
                let undone = Undone::Retention { time_ms: entry.time_ms };
                if !admin.plan_record_restore(topic, undone).await?.iter().all(is_lost) {
                    return Ok(Some(nth));
                }
            }
        }
    }
    Ok(None)
}
