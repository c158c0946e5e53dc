//! Carries out a decision. It sends only what differs from the metadata, so an idle round sends nothing.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Admin, ConfigChange, Error, Partitions};
use metadata::{Image, ResourceType};
use reassignment::throttle::{
    self, ALL_BROKERS, BROKER, RATES, REPLICAS, is_of_balancer, of_balancer,
};
use system_topics::settings::BALANCER_JOURNAL;
use wire::{ErrorCode, Str};

use super::cluster_setting;
use crate::machine::{Decision, Key, Reassign};

type Changes = Vec<(Str, ConfigChange)>;

/// Stores the journal and the throttles. The journal comes first and goes last, because it is what
/// makes a successor clean up even if the balancer is disabled.
pub(super) async fn settings(
    admin: &Admin,
    image: &Image,
    decision: &Decision,
) -> Result<(), Error> {
    let mut of_cluster = Some(cluster_changes(image, decision)).filter(|it| !it.is_empty());
    if let Some(changes) = of_cluster.take_if(|_| !decision.journal.moves.is_empty()) {
        admin.alter_configs(BROKER, &ALL_BROKERS, changes).await?;
    }
    for (topic, changes) in topic_changes(image, decision) {
        throttle::alter_topic(admin, &topic, changes).await?;
    }
    if let Some(changes) = of_cluster {
        admin.alter_configs(BROKER, &ALL_BROKERS, changes).await?;
    }
    Ok(())
}

/// A rate that an operator or a command has set stays.
fn cluster_changes(image: &Image, decision: &Decision) -> Changes {
    let rates =
        RATES.into_iter().filter(|name| cluster_setting(image, name).is_none_or(is_of_balancer));
    let rates = rates.map(|name| (name, decision.throttle.map(of_balancer)));
    let wanted = rates.chain([(BALANCER_JOURNAL, decision.journal.encode())]);
    let changed = wanted.filter(|(name, value)| cluster_setting(image, name) != value.as_deref());
    let change = |value: Option<String>| {
        value.map_or(ConfigChange::Delete, |it| ConfigChange::Set(it.into()))
    };
    changed.map(|(name, value)| (Str::from_static(name), change(value))).collect()
}

/// Appends and subtracts, so that the entries of others stay. One request can do only one of the two.
fn topic_changes(image: &Image, decision: &Decision) -> Vec<(Str, Changes)> {
    let mut wanted: BTreeMap<&Str, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (resource, settings) in image.configs.iter() {
        if resource.resource_type == ResourceType::Topic
            && REPLICAS.iter().any(|it| settings.contains_key(*it))
        {
            wanted.entry(&resource.name).or_default();
        }
    }
    for entry in &decision.journal.moves {
        let Some(topic) = image.topics.by_id(entry.key.0) else { continue };
        let [leaders, followers] = wanted.entry(&topic.name).or_default();
        let replica = |id: i32| format!("{}:{}", entry.key.1, of_balancer(id));
        leaders.extend(entry.from.iter().copied().map(replica));
        followers.extend(entry.added().map(replica));
    }
    let mut requests = Vec::new();
    for (topic, lists) in wanted {
        let (mut removals, mut additions) = (Changes::new(), Changes::new());
        for (name, wanted) in REPLICAS.into_iter().zip(lists) {
            let list =
                image.configs.value(ResourceType::Topic, topic, name).map_or("", |it| it.trim());
            let present = Vec::from_iter(list.split(','));
            let is_own = |it: &&str| it.split_once(':').is_some_and(|(_, id)| is_of_balancer(id));
            let stale = Vec::from_iter(
                present.iter().copied().filter(is_own).filter(|it| !wanted.contains(*it)),
            );
            let missing = Vec::from_iter(
                wanted.iter().map(String::as_str).filter(|it| !present.contains(it)),
            );
            if stale.len() == present.len() {
                removals.push((Str::from_static(name), ConfigChange::Delete));
            } else if !stale.is_empty() {
                removals
                    .push((Str::from_static(name), ConfigChange::Subtract(stale.join(",").into())));
            }
            if !missing.is_empty() && list != "*" {
                additions
                    .push((Str::from_static(name), ConfigChange::Append(missing.join(",").into())));
            }
        }
        requests.extend([(topic.clone(), removals), (topic.clone(), additions)]);
    }
    requests
}

/// Starts and cancels reassignments, and elects leaders. `image` is the newest one.
pub(super) async fn moves(admin: &Admin, image: &Image, decision: &Decision) -> Result<(), Error> {
    let name = |(id, index): &Key| Some((image.topics.by_id(*id)?.name.clone(), *index));
    let target = |Reassign { key, epoch, to }: &Reassign| {
        let partition = image.topics.by_id(key.0)?.partition(key.1)?;
        name(key).filter(|_| partition.partition_epoch == *epoch).map(|name| (name, to.clone()))
    };
    let targets = Partitions::from_iter(decision.reassign.iter().filter_map(target));
    let elections = Vec::from_iter(decision.elect.iter().filter_map(name));
    let mut results = Vec::new();
    if !targets.is_empty() {
        results.extend(admin.alter_partition_reassignments(targets, false).await?.into_values());
    }
    if !elections.is_empty() {
        results.extend(admin.elect_leaders(false, Some(elections)).await?.into_values());
    }
    results
        .into_iter()
        .filter_map(Result::err)
        .find(|error| !is_outdated(error))
        .map_or(Ok(()), Err)
}

fn is_outdated(error: &Error) -> bool {
    use ErrorCode::{ElectionNotNeeded, NoReassignmentInProgress, PreferredLeaderNotAvailable};
    reassignment::is_unknown_topic(error)
        || matches!(
            error,
            Error::Refused {
                code: ElectionNotNeeded | NoReassignmentInProgress | PreferredLeaderNotAvailable,
                ..
            }
        )
}
