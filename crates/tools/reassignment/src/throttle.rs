//! Limits the bandwidth of moves, with the settings of brokers and topics that Kafka has for it.
//!
//! An operator uses the same settings, and a command can be killed at any time. So the cluster itself
//! has to tell whose a limit is: every number that is set here begins with a zero, which changes
//! nothing for the brokers. What begins otherwise is left alone. The balancer's numbers begin with two
//! zeros. A command replaces its rate, and leaves its replicas alone. Those of topics that grow with the
//! cluster begin with three, so that any broker can remove them; a command treats them as its own.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, ConfigChange, Error, Reassignments, TOPIC_RESOURCE};
use system_topics::settings::{FOLLOWER_THROTTLED_REPLICAS, LEADER_THROTTLED_REPLICAS};
use wire::Str;

use crate::layout::Move;
use crate::survey::{is_unknown_topic, names, topic_settings};

pub const BROKER: i8 = 4;
/// The name of the settings that all brokers share. One that is down is then no obstacle.
pub const ALL_BROKERS: Str = Str::from_static("");
pub const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
pub const REPLICAS: [&str; 2] = [LEADER_THROTTLED_REPLICAS, FOLLOWER_THROTTLED_REPLICAS];

/// What the numbers of a command begin with, and those of a topic's growth.
pub(crate) const COMMAND: &str = "0";
pub(crate) const GROWTH: &str = "000";

/// A throttled replica, as it stands in the setting of its topic.
fn entry(index: i32, broker: i32, mark: &str) -> String {
    format!("{index}:{mark}{broker}")
}

/// Returns the partition of a throttled replica that was set here.
fn own_entry(entry: &str) -> Option<i32> {
    let (index, broker) = entry.split_once(':')?;
    is_own(broker).then(|| index.parse().ok())?
}

/// Limits what each broker may send and receive for moves, in bytes per second. A rate that an
/// operator has set stays.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn limit(admin: &Admin, rate: u64) -> Result<(), Error> {
    limit_as(admin, rate, COMMAND).await
}

/// The same as [`limit`], for the topics that grow with the cluster.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn limit_growth(admin: &Admin, rate: u64) -> Result<(), Error> {
    limit_as(admin, rate, GROWTH).await
}

pub(crate) async fn limit_as(admin: &Admin, rate: u64, mark: &str) -> Result<(), Error> {
    let rate = Str::from(format!("{mark}{rate}"));
    let may_replace = |old: &str| is_own(old) || is_of_balancer(old);
    change_rates(admin, |old| old.is_none_or(may_replace).then(|| ConfigChange::Set(rate.clone())))
        .await
}

/// Whether a rate, or the broker of a throttled replica, was set for a topic's growth.
pub fn is_of_growth(number: &str) -> bool {
    number.len() > GROWTH.len() && number.starts_with(GROWTH)
}

fn is_own(number: &str) -> bool {
    number.len() > 1 && number.starts_with('0') && !is_of_balancer(number)
}

/// Marks a rate, or the broker of a throttled replica, as the balancer's.
pub fn of_balancer(number: impl std::fmt::Display) -> String {
    format!("00{number}")
}

pub fn is_of_balancer(number: &str) -> bool {
    number.len() > 2 && number.starts_with("00") && !is_of_growth(number)
}

async fn change_rates(
    admin: &Admin,
    change: impl Fn(Option<&str>) -> Option<ConfigChange>,
) -> Result<(), Error> {
    let mut rates = BTreeMap::new();
    for (_, entries) in admin.describe_configs(BROKER, &[ALL_BROKERS]).await? {
        for entry in entries? {
            rates.insert(entry.name, entry.value);
        }
    }
    let old = |name: &str| rates.get(name).and_then(|rate| rate.as_deref());
    let changes =
        RATES.iter().filter_map(|name| Some((Str::from_static(name), change(old(name))?)));
    let changes: Vec<(Str, ConfigChange)> = changes.collect();
    if changes.is_empty() {
        return Ok(());
    }
    admin.alter_configs(BROKER, &ALL_BROKERS, changes).await
}

/// Puts the copies of these moves under the limit. Replicas that were in sync before stay free,
/// since clients wait for them.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn cover(admin: &Admin, moves: &[Move]) -> Result<(), Error> {
    cover_as(admin, moves, COMMAND).await
}

pub(crate) async fn cover_as(admin: &Admin, moves: &[Move], mark: &str) -> Result<(), Error> {
    let mut topics: BTreeMap<Str, [BTreeSet<String>; 2]> = BTreeMap::new();
    for change in moves.iter().filter(|change| change.copies_records()) {
        let [leaders, followers] = topics.entry(change.topic.clone()).or_default();
        leaders.extend(change.from.iter().map(|id| entry(change.index, *id, mark)));
        followers.extend(change.added().map(|id| entry(change.index, id, mark)));
    }
    let asked: Vec<Str> = topics.keys().cloned().collect();
    let settings = topic_settings(admin, &asked, &REPLICAS).await?;
    for (topic, lists) in topics {
        let Some(settings) = settings.get(&topic) else { continue };
        let changes = REPLICAS.iter().zip(lists).filter_map(|(name, list)| {
            // An operator has throttled all replicas.
            let is_covered = settings.get(*name).is_some_and(|replicas| **replicas == *"*");
            let list = list.into_iter().collect::<Vec<_>>().join(",");
            (!is_covered).then(|| (Str::from_static(name), ConfigChange::Append(list.into())))
        });
        alter_topic(admin, &topic, changes.collect()).await?;
    }
    Ok(())
}

/// Changes settings of a topic, if it still exists.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn alter_topic(
    admin: &Admin,
    topic: &Str,
    changes: Vec<(Str, ConfigChange)>,
) -> Result<(), Error> {
    if changes.is_empty() {
        return Ok(());
    }
    match admin.alter_configs(TOPIC_RESOURCE, topic, changes).await {
        Err(error) if is_unknown_topic(&error) => Ok(()),
        changed => changed,
    }
}

/// Removes the limits that were set here, by whichever command, from all partitions that do not move
/// any more. With the last one the rate goes, too. Returns how many partitions still move.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn lift(admin: &Admin) -> Result<usize, Error> {
    let moving = admin.list_reassignments().await?;
    let topics = names(&admin.list_topics().await?);
    if !uncover(admin, &topics, &moving).await? {
        let delete = |old: Option<&str>| old.is_some_and(is_own).then_some(ConfigChange::Delete);
        change_rates(admin, delete).await?;
    }
    Ok(moving.len())
}

/// Undoes [`cover`] for the partitions of these topics that are not `moving`. Returns true if some
/// stay under the limit.
///
/// # Errors
/// The cluster refuses or does not answer.
pub async fn uncover(admin: &Admin, topics: &[Str], moving: &Reassignments) -> Result<bool, Error> {
    let mut is_needed = false;
    for (topic, settings) in topic_settings(admin, topics, &REPLICAS).await? {
        let mut changes = Vec::new();
        for name in REPLICAS {
            let entries = settings.get(name).map_or("", |list| list);
            let is_done = |entry: &&str| {
                own_entry(entry).is_some_and(|index| !moving.contains_key(&(topic.clone(), index)))
            };
            let (done, others): (Vec<&str>, Vec<&str>) = entries.split(',').partition(is_done);
            is_needed |= others.iter().any(|entry| own_entry(entry).is_some());
            if !done.is_empty() {
                let change = if others.is_empty() {
                    ConfigChange::Delete
                } else {
                    ConfigChange::Subtract(done.join(",").into())
                };
                changes.push((Str::from_static(name), change));
            }
        }
        alter_topic(admin, &topic, changes).await?;
    }
    Ok(is_needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_tell_whose_they_are() {
        for mark in [COMMAND, GROWTH] {
            assert_eq!(own_entry(&entry(12, 3, mark)), Some(12));
            assert_eq!(own_entry(&entry(0, 0, mark)), Some(0));
        }
        for number in [0, 1, 1_000] {
            let marked = [COMMAND, "00", GROWTH].map(|mark| format!("{mark}{number}"));
            assert_eq!(marked.each_ref().map(|it| is_of_balancer(it)), [false, true, false]);
            assert_eq!(marked.each_ref().map(|it| is_of_growth(it)), [false, false, true]);
        }
        for operators in ["12:3", "0:0", "*", "", "1:10"] {
            assert_eq!(own_entry(operators), None, "{operators}");
        }
        assert!(is_own("01000") && !is_own("1000") && !is_own("0"));
    }
}
