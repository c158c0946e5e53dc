//! The state of a consumer group.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use wire::stored::group::ConsumerGroupPartitionMetadataValue;
use wire::{Str, Uuid};

use super::member::{Current, Subscription};
use super::part::{Part, Resolved};
use super::regex::PatternReader;
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::members::{Members, count, uncount};
use crate::pace::Pace;
use crate::record::Record;

/// A consumer group (KIP-848).
///
/// The first block of fields is stored in records. The second block is derived from it, and changes
/// with it. The last block is not stored.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerGroup {
    pub(crate) id: Str,
    pub(super) epoch: Epoch,
    pub(super) target_epoch: TargetEpoch,
    pub(crate) members: Members<Subscription, Current>,
    pub(super) targets: BTreeMap<Str, Arc<Partitions>>,
    pub(super) regexes: BTreeMap<Str, Arc<Resolved>>,
    pub(super) partition_metadata: Option<Arc<ConsumerGroupPartitionMetadataValue>>,

    /// The member that has a partition, or has not revoked it yet.
    owners: HashMap<(Uuid, i32), Str>,
    /// Members by instance id.
    static_members: BTreeMap<Str, Str>,
    /// The number of members that name a topic.
    pub(super) topic_counts: BTreeMap<Str, usize>,
    /// The number of members with a pattern.
    pub(super) regex_counts: BTreeMap<Str, usize>,
    /// The number of members that prefer an assignor.
    pub(super) assignor_counts: BTreeMap<Str, usize>,

    /// The group epoch in which the topics were checked last. `None` if the next heartbeat has to
    /// check them.
    pub(super) checked_in_epoch: Option<i32>,
    pub(super) pace: Pace,
    /// Classic members that were instructed to rejoin.
    pub(super) rejoining: BTreeSet<Str>,
    /// When the running match of patterns was started.
    pub(super) resolving_since_ms: Option<i64>,
    /// The member with a pattern that sent the most recent heartbeat.
    pub(super) pattern_reader: PatternReader,
}

impl ConsumerGroup {
    /// A group without members.
    pub(crate) fn new(id: Str) -> Self {
        Self {
            id,
            epoch: Epoch::FIRST,
            target_epoch: TargetEpoch::FIRST,
            members: Members::new(),
            targets: BTreeMap::new(),
            regexes: BTreeMap::new(),
            partition_metadata: None,
            owners: HashMap::new(),
            static_members: BTreeMap::new(),
            topic_counts: BTreeMap::new(),
            regex_counts: BTreeMap::new(),
            assignor_counts: BTreeMap::new(),
            checked_in_epoch: None,
            pace: Pace::default(),
            rejoining: BTreeSet::new(),
            resolving_since_ms: None,
            pattern_reader: PatternReader::default(),
        }
    }

    /// Applies a part and returns the previous one.
    pub(crate) fn apply(&mut self, part: Part) -> Part {
        match part {
            Part::Epoch(epoch) => {
                let epoch = epoch.unwrap_or(Epoch::FIRST);
                Part::Epoch(Some(std::mem::replace(&mut self.epoch, epoch)))
            }
            Part::PartitionMetadata(value) => {
                Part::PartitionMetadata(std::mem::replace(&mut self.partition_metadata, value))
            }
            Part::Member(member_id, value) => {
                let before = self.set_subscription(&member_id, value);
                Part::Member(member_id, before)
            }
            Part::TargetEpoch(value) => {
                let value = value.unwrap_or(TargetEpoch::GONE);
                Part::TargetEpoch(Some(std::mem::replace(&mut self.target_epoch, value)))
            }
            Part::Target(member_id, value) => {
                let before = set(&mut self.targets, &member_id, value);
                Part::Target(member_id, before)
            }
            Part::Current(member_id, value) => {
                let before = self.set_current(&member_id, value);
                Part::Current(member_id, before)
            }
            Part::Regex(regex, value) => {
                let before = set(&mut self.regexes, &regex, value);
                Part::Regex(regex, before)
            }
        }
    }

    fn set_subscription(
        &mut self,
        member_id: &Str,
        value: Option<Arc<Subscription>>,
    ) -> Option<Arc<Subscription>> {
        let after = value.clone();
        let before = self.members.set_subscription(member_id, value);
        if let Some(before) = &before {
            before.topics.iter().for_each(|topic| uncount(&mut self.topic_counts, topic));
            before.pattern().iter().for_each(|regex| uncount(&mut self.regex_counts, regex));
            let assignor = before.server_assignor.iter();
            assignor.for_each(|name| uncount(&mut self.assignor_counts, name));
            if let Some(instance_id) = &before.instance_id
                && self.static_members.get(instance_id) == Some(member_id)
            {
                self.static_members.remove(instance_id);
            }
        }
        if let Some(after) = &after {
            after.topics.iter().for_each(|topic| count(&mut self.topic_counts, topic));
            after.pattern().iter().for_each(|regex| count(&mut self.regex_counts, regex));
            let assignor = after.server_assignor.iter();
            assignor.for_each(|name| count(&mut self.assignor_counts, name));
            if let Some(instance_id) = &after.instance_id {
                self.static_members.insert(instance_id.clone(), member_id.detach());
            }
        }
        before
    }

    fn set_current(
        &mut self,
        member_id: &Str,
        value: Option<Arc<Current>>,
    ) -> Option<Arc<Current>> {
        let after = value.clone();
        let before = self.members.set_current(member_id, value);
        for partition in before.iter().flat_map(|current| current.owned()) {
            if self.owners.get(&partition) == Some(member_id) {
                self.owners.remove(&partition);
            }
        }
        for partition in after.iter().flat_map(|current| current.owned()) {
            self.owners.insert(partition, member_id.detach());
        }
        before
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The member with an instance id.
    pub(super) fn static_member(&self, instance_id: &str) -> Option<&Str> {
        self.static_members.get(instance_id)
    }

    /// The member that has a partition, or has not revoked it yet.
    pub(super) fn owner(&self, topic_id: Uuid, partition: i32) -> Option<&Str> {
        self.owners.get(&(topic_id, partition))
    }

    /// Whether a member is subscribed to the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topic_counts.contains_key(topic)
            || self.regexes.values().any(|resolved| resolved.topics.contains(topic))
    }

    /// The topics to which members are subscribed, some of them twice.
    pub(crate) fn subscribed_topics(&self) -> impl Iterator<Item = &Str> {
        self.topic_counts.keys().chain(self.regexes.values().flat_map(|it| &it.topics))
    }

    /// Makes the next heartbeat check the topics.
    pub(crate) fn topics_changed(&mut self) {
        self.checked_in_epoch = None;
    }

    /// Whether the topics have to be checked. If the epoch of the last check was not written, the
    /// check does not count.
    pub(super) fn is_check_due(&self) -> bool {
        self.checked_in_epoch.is_none_or(|checked| self.epoch.epoch < checked)
    }

    /// The name of the state that clients see (kafka-semantics 134).
    pub(crate) fn state_name(&self) -> &'static str {
        let target_epoch = self.target_epoch.epoch;
        if self.is_empty() {
            "Empty"
        } else if self.epoch.epoch > target_epoch {
            "Assigning"
        } else if self.members.iter().all(|(_, member, _)| member.is_reconciled_to(target_epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// A record of this group.
    pub(crate) fn record(&self, part: Part) -> Record {
        record(&self.id, part)
    }

    /// The tombstones of the group, in Kafka's order.
    pub(crate) fn add_tombstones(&self, records: &mut Vec<Record>) {
        let ids = || self.members.recorded_ids().cloned();
        let parts = ids()
            .map(|member_id| Part::Current(member_id, None))
            .chain(ids().map(|member_id| Part::Target(member_id, None)))
            .chain([Part::TargetEpoch(None)])
            .chain(ids().map(|member_id| Part::Member(member_id, None)))
            .chain(self.regexes.keys().cloned().map(|regex| Part::Regex(regex, None)))
            .chain([Part::PartitionMetadata(None), Part::Epoch(None)]);
        records.extend(parts.map(|part| self.record(part)));
    }
}

pub(super) fn record(group_id: &Str, part: Part) -> Record {
    Record::Part { group_id: group_id.clone(), part: crate::part::Part::Consumer(part) }
}

fn set<T>(map: &mut BTreeMap<Str, T>, key: &Str, value: Option<T>) -> Option<T> {
    match value {
        Some(value) => map.insert(key.detach(), value),
        None => map.remove(key),
    }
}
