//! The state of a share group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use wire::Str;

use super::member::{Current, Subscription};
use super::part::Part;
use super::states::States;
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::members::{Members, count, uncount};
use crate::pace::Pace;
use crate::record::Record;

/// A share group (KIP-932).
///
/// The first block of fields is stored in records. The second block is derived from it, and changes
/// with it. The last block is not stored.
#[derive(Clone, Debug)]
pub(crate) struct ShareGroup {
    pub(crate) id: Str,
    pub(super) epoch: Epoch,
    pub(super) target_epoch: TargetEpoch,
    pub(crate) members: Members<Subscription, Current>,
    pub(super) targets: BTreeMap<Str, Arc<Partitions>>,
    pub(super) states: Option<Arc<States>>,

    /// The number of members that are subscribed to a topic.
    pub(super) topic_counts: BTreeMap<Str, usize>,

    /// The group epoch in which the topics were checked last. `None` if the next heartbeat has to
    /// check them.
    pub(super) checked_in_epoch: Option<i32>,
    pub(super) pace: Pace,
}

impl ShareGroup {
    /// A group without members.
    pub(crate) fn new(id: Str) -> Self {
        Self {
            id,
            epoch: Epoch::FIRST,
            target_epoch: TargetEpoch::FIRST,
            members: Members::new(),
            targets: BTreeMap::new(),
            states: None,
            topic_counts: BTreeMap::new(),
            checked_in_epoch: None,
            pace: Pace::default(),
        }
    }

    /// Applies a part and returns the previous one.
    pub(crate) fn apply(&mut self, part: Part) -> Part {
        match part {
            Part::Epoch(epoch) => {
                let epoch = epoch.unwrap_or(Epoch::FIRST);
                Part::Epoch(Some(std::mem::replace(&mut self.epoch, epoch)))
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
                let before = match value {
                    Some(value) => self.targets.insert(member_id.detach(), value),
                    None => self.targets.remove(&member_id),
                };
                Part::Target(member_id, before)
            }
            Part::Current(member_id, value) => {
                let before = self.members.set_current(&member_id, value);
                Part::Current(member_id, before)
            }
            Part::States(value) => Part::States(std::mem::replace(&mut self.states, value)),
        }
    }

    fn set_subscription(
        &mut self,
        member_id: &Str,
        value: Option<Arc<Subscription>>,
    ) -> Option<Arc<Subscription>> {
        let after = value.iter().flat_map(|after| &after.topics);
        after.for_each(|topic| count(&mut self.topic_counts, topic));
        let before = self.members.set_subscription(member_id, value);
        let topics = before.iter().flat_map(|before| &before.topics);
        topics.for_each(|topic| uncount(&mut self.topic_counts, topic));
        before
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn member_ids(&self) -> impl Iterator<Item = &Str> {
        self.members.iter().map(|(member_id, ..)| member_id)
    }

    /// Whether a member is subscribed to the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topic_counts.contains_key(topic)
    }

    /// The topics with a subscribed member or a share state, some of them twice.
    pub(crate) fn used_topics(&self) -> impl Iterator<Item = &Str> {
        let states = self.states.iter();
        let tracked = states.flat_map(|it| it.initializing.values().chain(it.initialized.values()));
        self.topic_counts.keys().chain(tracked.map(|it| &it.name))
    }

    /// The topics of all members, with a new subscription for one of them.
    pub(super) fn topics_with(
        &self,
        member_id: &str,
        subscription: Option<&Subscription>,
    ) -> BTreeSet<Str> {
        let before = self.members.get(member_id).map(|(_, subscription)| subscription);
        let only_theirs = |topic: &Str| {
            before.is_some_and(|before| before.topics.contains(topic))
                && self.topic_counts.get(topic) == Some(&1)
        };
        let others = self.topic_counts.keys().filter(|topic| !only_theirs(topic));
        let own = subscription.into_iter().flat_map(|subscription| &subscription.topics);
        others.chain(own).cloned().collect()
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

    /// The name of the state that clients see.
    pub(crate) fn state_name(&self) -> &'static str {
        if self.is_empty() { "Empty" } else { "Stable" }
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
            .chain([Part::States(None), Part::Epoch(None)]);
        records.extend(parts.map(|part| self.record(part)));
    }
}

pub(super) fn record(group_id: &Str, part: Part) -> Record {
    Record::Part { group_id: group_id.clone(), part: crate::part::Part::Share(part) }
}
