//! The state of a streams group.

use std::collections::BTreeMap;
use std::sync::Arc;

use wire::Str;

use super::configure::ConfiguredTopology;
use super::description::DescriptionSlot;
use super::member::{Member, MemberMetadata};
use super::owners::TaskOwners;
use super::part::{GroupHead, Part};
use super::reconcile::CurrentAssignment;
use super::task_offsets::TaskOffsets;
use super::tasks::TaskSets;
use super::topology::Topology;
use crate::epoch::TargetEpoch;
use crate::members::Members;
use crate::pace::Pace;

/// A streams group (kafka-semantics M).
///
/// The first block of fields is stored in records, and only [`apply`](Self::apply) changes it.
/// `owners` is derived from it. The last block is not stored.
#[derive(Clone, Debug)]
pub(crate) struct StreamsGroup {
    pub(crate) id: Str,
    pub(super) head: GroupHead,
    pub(super) target_epoch: TargetEpoch,
    pub(super) topology: Option<Arc<Topology>>,
    pub(crate) members: Members<MemberMetadata, CurrentAssignment>,
    pub(super) targets: BTreeMap<Str, Arc<TaskSets>>,

    /// The processes that have tasks.
    pub(super) owners: TaskOwners,

    /// The topology with the partition counts of its topics.
    pub(super) configured: Option<Arc<ConfiguredTopology>>,
    pub(super) refresh: Refresh,
    pub(super) pace: Pace,
    /// The member that requested a shutdown of the application.
    pub(super) shutdown_by: Option<Str>,
    /// Increases when endpoints or their partitions change.
    pub(super) endpoint_epoch: i32,
    /// The last report of each member.
    pub(super) task_offsets: BTreeMap<Str, Arc<TaskOffsets>>,
    pub(super) description: DescriptionSlot,
}

/// When topics have to be checked again. A new group checks them at once.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Refresh {
    pub(super) deadline_ms: i64,
    /// The group epoch of the last check. The deadline counts only when this epoch is written.
    pub(super) group_epoch: i32,
}

impl StreamsGroup {
    /// A new group.
    pub(crate) fn new(id: Str) -> Self {
        Self {
            id,
            head: GroupHead::default(),
            target_epoch: TargetEpoch::FIRST,
            topology: None,
            members: Members::new(),
            targets: BTreeMap::new(),
            owners: TaskOwners::default(),
            configured: None,
            refresh: Refresh::default(),
            pace: Pace::default(),
            shutdown_by: None,
            endpoint_epoch: 0,
            task_offsets: BTreeMap::new(),
            description: DescriptionSlot::default(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The name of the state that clients see (kafka-semantics 175).
    pub(crate) fn state_name(&self) -> &'static str {
        let is_validated =
            |topology: &Arc<Topology>| topology.epoch == self.head.validated_topology_epoch;
        let target_epoch = self.target_epoch.epoch;
        let has_arrived = |member: &Member| {
            let current = member.current.as_ref();
            current.is_some_and(|current| current.is_reconciled_to(target_epoch))
        };
        if self.is_empty() {
            "Empty"
        } else if !self.topology.as_ref().is_some_and(is_validated) {
            "NotReady"
        } else if self.head.epoch > target_epoch {
            "Assigning"
        } else if self.members.iter().all(|(_, member, _)| has_arrived(member)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Whether a member reads the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        let topology = self.topology.as_ref().filter(|_| !self.is_empty());
        topology.is_some_and(|topology| topology.reader_of(topic).is_some())
    }

    /// The topics of the topology, also those that no member reads.
    pub(crate) fn used_topics(&self) -> impl Iterator<Item = &Str> {
        self.topology.iter().flat_map(|it| it.required_topics())
    }

    /// If the group needs one of the topics, the next heartbeat has to check them.
    pub(crate) fn topics_changed<'a>(&mut self, topics: impl Iterator<Item = &'a Str>) {
        let Some(topology) = &self.topology else { return };
        let required = topology.required_topics();
        if topics.into_iter().any(|topic| required.contains(topic)) {
            self.refresh = Refresh::default();
        }
    }

    /// Applies a part and returns the previous one.
    pub(crate) fn apply(&mut self, part: Part) -> Part {
        match part {
            Part::Group(value) => {
                let value = value.unwrap_or_default();
                Part::Group(Some(std::mem::replace(&mut self.head, value)))
            }
            Part::Topology(value) => Part::Topology(std::mem::replace(&mut self.topology, value)),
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
            Part::Member(member_id, value) => {
                let before = self.change(&member_id, |it| it.set_subscription(&member_id, value));
                Part::Member(member_id, before)
            }
            Part::Current(member_id, value) => {
                let before = self.change(&member_id, |it| it.set_current(&member_id, value));
                Part::Current(member_id, before)
            }
        }
    }

    /// Changes a member, and the owners of its tasks.
    fn change<T>(
        &mut self,
        member_id: &Str,
        change: impl FnOnce(&mut Members<MemberMetadata, CurrentAssignment>) -> T,
    ) -> T {
        if let Some((member, metadata)) = self.members.get(member_id) {
            self.owners.remove(member, metadata);
        }
        let before = change(&mut self.members);
        match self.members.get(member_id) {
            Some((member, metadata)) => self.owners.add(member, metadata),
            None => drop(self.task_offsets.remove(member_id)),
        }
        if self.is_empty() {
            self.shutdown_by = None;
        }
        before
    }

    /// The tombstones of the group, in Kafka's order.
    pub(crate) fn tombstones(&self) -> Vec<Part> {
        let ids = || self.members.recorded_ids().cloned();
        ids()
            .map(|member_id| Part::Current(member_id, None))
            .chain(ids().map(|member_id| Part::Target(member_id, None)))
            .chain([Part::TargetEpoch(None)])
            .chain(ids().map(|member_id| Part::Member(member_id, None)))
            .chain([Part::Group(None), Part::Topology(None)])
            .collect()
    }
}

impl Member {
    /// The assignment; a new member has an empty one.
    pub(super) fn current(&self) -> Arc<CurrentAssignment> {
        self.current.clone().unwrap_or_default()
    }
}
