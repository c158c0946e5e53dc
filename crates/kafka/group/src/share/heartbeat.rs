//! ShareGroupHeartbeat (kafka-semantics 158).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sorting::CollectMap as _;
use wire::{Str, Uuid};

use super::assign::{Spec, assign, assign_all};
use super::member::{Current, Subscription};
use super::part::Part;
use super::request::{BeginStates, JOINING, ShareBeat, ShareHeartbeat};
use super::state::ShareGroup;
use super::states::{States, Tracked};
use crate::cluster::Cluster;
use crate::consumer::TopicHashes;
use crate::context::Context;
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::error::Error;
use crate::pace::Last;

/// The target assignment of the member.
struct Target {
    epoch: i32,
    partitions: Arc<Partitions>,
}

impl ShareGroup {
    /// Handles a heartbeat of a member that joins or stays. The caller writes the parts in their
    /// order.
    pub(crate) fn heartbeat(
        &mut self,
        request: &ShareHeartbeat,
        hashes: &mut TopicHashes,
        ctx: &Context<'_>,
    ) -> Result<(ShareBeat, Vec<Part>), Error> {
        let member_id = &request.member_id;
        let known = self.members.get(member_id);
        if known.is_none() && self.members.len() >= ctx.settings.share.max_size {
            return Err(Error::ShareGroupFull(ctx.settings.share.max_size));
        }
        if known.is_none() && request.member_epoch != JOINING {
            return Err(self.not_a_member(member_id));
        }
        let current = known.and_then(|(member, _)| member.current.clone()).unwrap_or_default();
        check_epoch(&current, request.member_epoch)?;
        let before = known.map(|(_, subscription)| Arc::clone(subscription));
        let subscription = Arc::new(updated(before.as_deref(), request));

        let mut parts = Vec::new();
        let mut bump = before.as_ref().is_none_or(|before| before.topics != subscription.topics);
        if before.as_ref() != Some(&subscription) {
            parts.push(Part::Member(member_id.detach(), Some(Arc::clone(&subscription))));
        }
        let up_to_date = self.target_epoch.epoch >= self.epoch.epoch;
        bump |= up_to_date && self.has_unassigned_states(&**ctx.cluster);
        bump |= up_to_date && self.lacks_priorities(member_id, &subscription, &**ctx.cluster);
        let topics = self.topics_with(member_id, Some(&subscription));
        let mut epoch = self.epoch.epoch;
        if bump || self.is_check_due() {
            let metadata_hash = hashes.of(topics.iter(), &**ctx.cluster);
            bump |= metadata_hash != self.epoch.metadata_hash;
            if bump {
                epoch = epoch.wrapping_add(1);
                parts.push(Part::Epoch(Some(Epoch { epoch, metadata_hash })));
            }
            self.checked_in_epoch = Some(epoch);
        }
        let target = self.target(member_id, &subscription, epoch, ctx, &mut parts);
        let reconciled = reconcile(&current, &target, &subscription, bump, &**ctx.cluster);
        if reconciled != *current {
            let reconciled = Some(Arc::new(reconciled.clone()));
            parts.push(Part::Current(member_id.detach(), reconciled));
        }
        let is_told = request.member_epoch == JOINING
            || request.topics.is_some()
            || reconciled.assigned != current.assigned;
        let begins = self.states_to_begin(&topics, epoch, ctx, &mut parts);
        let interval_ms = ctx.settings.share.heartbeat_interval_ms;
        let beat = ShareBeat {
            member_id: member_id.clone(),
            member_epoch: reconciled.epoch,
            heartbeat_interval_ms: interval_ms.of_group(
                &**ctx.cluster,
                &self.id,
                "share.heartbeat.interval.ms",
            ),
            assignment: is_told.then_some(reconciled.assigned),
            begins,
        };
        Ok((beat, parts))
    }

    /// Removes a member that leaves, or whose session expired.
    pub(crate) fn remove_member(
        &self,
        member_id: &Str,
        hashes: &mut TopicHashes,
        ctx: &Context<'_>,
    ) -> Result<Vec<Part>, Error> {
        if self.members.get(member_id).is_none() {
            return Err(self.not_a_member(member_id));
        }
        let topics = self.topics_with(member_id, None);
        let metadata_hash = hashes.of(topics.iter(), &**ctx.cluster);
        let epoch = self.epoch.epoch.wrapping_add(1);
        let member_id = member_id.detach();
        let mut parts = vec![
            Part::Current(member_id.clone(), None),
            Part::Target(member_id.clone(), None),
            Part::Member(member_id, None),
            Part::Epoch(Some(Epoch { epoch, metadata_hash })),
        ];
        if self.members.len() == 1 {
            parts.push(Part::TargetEpoch(Some(TargetEpoch::of_empty_group(epoch))));
        }
        Ok(parts)
    }

    fn not_a_member(&self, member_id: &Str) -> Error {
        Error::NotAMember { member_id: member_id.clone(), group_id: self.id.clone() }
    }

    /// Whether an initialized partition has no member yet. Topics in the trash keep their states.
    fn has_unassigned_states(&self, cluster: &dyn Cluster) -> bool {
        let Some(states) = self.states.as_ref().filter(|_| !self.is_empty()) else { return false };
        let mut assigned = Partitions::new();
        for (topic_id, partitions) in self.targets.values().flat_map(|target| target.iter()) {
            assigned.entry(*topic_id).or_default().extend(partitions);
        }
        states.initialized.iter().any(|(topic_id, tracked)| {
            cluster.topic_name(*topic_id).is_some_and(|name| self.is_subscribed_to(&name))
                && assigned.get(topic_id) != Some(&tracked.partitions)
        })
    }

    /// Whether each partition is a priority level, so that every member needs all of them.
    fn has_partition_priority(&self, cluster: &dyn Cluster) -> bool {
        let priority = cluster.group_setting(&self.id, wire::queue::PRIORITY);
        priority.is_some_and(|priority| priority.trim() == "partition")
    }

    /// Whether a member's target is from before the group got `queue.priority=partition`.
    fn lacks_priorities(
        &self,
        member_id: &Str,
        subscription: &Subscription,
        cluster: &dyn Cluster,
    ) -> bool {
        let mut states = self.states.iter().flat_map(|states| &states.initialized);
        self.has_partition_priority(cluster)
            && states.any(|(topic_id, tracked)| {
                let has = self.targets.get(member_id).and_then(|target| target.get(topic_id));
                cluster.topic_name(*topic_id).is_some_and(|it| subscription.topics.contains(&it))
                    && has != Some(&tracked.partitions)
            })
    }

    /// The member's target. It is a new one if the group has changed and the last assignment is old
    /// enough.
    fn target(
        &mut self,
        member_id: &Str,
        subscription: &Arc<Subscription>,
        epoch: i32,
        ctx: &Context<'_>,
        parts: &mut Vec<Part>,
    ) -> Target {
        let interval_ms = ctx.settings.share.assignment_interval_ms.of_group(
            &**ctx.cluster,
            &self.id,
            "share.assignment.interval.ms",
        );
        let last = Last { made_ms: self.target_epoch.timestamp_ms, interval_ms };
        let is_allowed = self.pace.allows(self.epoch.epoch, epoch, last, ctx.now_ms);
        if self.target_epoch.epoch >= epoch || !is_allowed {
            return Target {
                epoch: self.target_epoch.epoch,
                partitions: self.targets.get(member_id).cloned().unwrap_or_default(),
            };
        }
        let mut targets = self.compute_targets(member_id, subscription, &**ctx.cluster);
        for (of_member, target) in &targets {
            if self.targets.get(of_member).is_none_or(|before| before != target) {
                parts.push(Part::Target(of_member.clone(), Some(Arc::clone(target))));
            }
        }
        let timestamp_ms = ctx.now_ms;
        parts.push(Part::TargetEpoch(Some(TargetEpoch { epoch, timestamp_ms })));
        Target { epoch, partitions: targets.remove(member_id).unwrap_or_default() }
    }

    fn compute_targets(
        &self,
        member_id: &Str,
        subscription: &Arc<Subscription>,
        cluster: &dyn Cluster,
    ) -> BTreeMap<Str, Arc<Partitions>> {
        let ids = |topics: &BTreeSet<Str>| -> BTreeSet<Uuid> {
            topics.iter().filter_map(|name| cluster.topic(name)).map(|topic| topic.id).collect()
        };
        let mut members: BTreeMap<&Str, &Arc<Subscription>> =
            self.members.iter().map(|(id, _, subscription)| (id, subscription)).collect_map();
        members.insert(member_id, subscription);
        let specs: Vec<Spec<'_>> = members
            .into_iter()
            .map(|(member_id, subscription)| Spec {
                member_id,
                topics: ids(&subscription.topics),
                target: self.targets.get(member_id).map(|target| &**target),
            })
            .collect();
        let states = self.states.iter().flat_map(|states| &states.initialized);
        let assignable =
            states.map(|(topic_id, tracked)| (*topic_id, tracked.partitions.clone())).collect_map();
        let assignor = if self.has_partition_priority(cluster) { assign_all } else { assign };
        let targets = assignor(&specs, &assignable).into_iter();
        targets.map(|(member_id, target)| (member_id.detach(), Arc::new(target))).collect_map()
    }

    /// Partitions without a state, and those whose initialization takes too long.
    pub(super) fn states_to_begin(
        &self,
        topics: &BTreeSet<Str>,
        state_epoch: i32,
        ctx: &Context<'_>,
        parts: &mut Vec<Part>,
    ) -> Option<BeginStates> {
        let none = Arc::new(States::default());
        let states = self.states.as_ref().unwrap_or(&none);
        let (now_ms, retry_ms) =
            (ctx.now_ms, ctx.settings.share.initialize_retry_interval_ms.into());
        let mut begin: BTreeMap<Uuid, Tracked> = BTreeMap::new();
        for name in topics {
            let Some(topic) = ctx.cluster.topic(name) else { continue };
            let missing = (0..topic.partitions)
                .filter(|index| !states.is_under_way(&topic.id, *index, now_ms, retry_ms));
            let partitions: BTreeSet<i32> = missing.collect();
            if !partitions.is_empty() {
                let tracked = Tracked { name: name.detach(), partitions, since_ms: now_ms };
                begin.insert(topic.id, tracked);
            }
        }
        if begin.is_empty() {
            return None;
        }
        let partitions = begin.iter().flat_map(|(topic_id, tracked)| {
            // A partition that is added to a topic which the group reads starts at its first record.
            // With `share.auto.offset.reset=latest`, those before the first fetch would be skipped.
            let last = states.initialized.get(topic_id).and_then(|known| known.partitions.last());
            let start =
                move |index: &i32| if last.is_some_and(|last| index > last) { 0 } else { -1 };
            tracked.partitions.iter().map(move |index| (*topic_id, *index, start(index)))
        });
        let partitions = partitions.collect();
        let mut states = (**states).clone();
        states.begin(begin);
        parts.push(Part::States(Some(Arc::new(states))));
        Some(BeginStates { group_id: self.id.clone(), state_epoch, partitions, is_reset: false })
    }
}

/// Checks the member's epoch. After a lost response, the previous epoch is valid, too.
fn check_epoch(current: &Current, epoch: i32) -> Result<(), Error> {
    let Current { epoch: known, previous_epoch: previous, .. } = *current;
    if epoch == JOINING || epoch == known || epoch == previous && epoch < known {
        return Ok(());
    }
    let what = if epoch > known {
        format!(
            "a greater member epoch ({epoch}) than the one known by the group coordinator ({known})"
        )
    } else {
        format!(
            "a smaller member epoch ({epoch}) than the one known by the group coordinator ({known}), \
             and it does not match the previous member epoch ({previous})"
        )
    };
    Err(Error::FencedMemberEpoch(format!(
        "The share group member has {what}. The member must abandon all its partitions and rejoin."
    )))
}

fn updated(before: Option<&Subscription>, request: &ShareHeartbeat) -> Subscription {
    let mut subscription = before.cloned().unwrap_or_default();
    if let Some(rack_id) = &request.rack_id {
        subscription.rack_id = Some(rack_id.detach());
    }
    if let Some(topics) = &request.topics {
        subscription.topics = topics.iter().map(Str::detach).collect();
    }
    subscription.client.id = request.client.id.detach();
    subscription.client.host = request.client.host.detach();
    subscription
}

/// A member gets its whole target at once, because several members may have the same partition.
fn reconcile(
    current: &Current,
    target: &Target,
    subscription: &Subscription,
    has_changed: bool,
    cluster: &dyn Cluster,
) -> Current {
    let moves = target.epoch != current.epoch;
    if !moves && !has_changed {
        return current.clone();
    }
    let names = subscription.topics.iter();
    let ids: BTreeSet<Uuid> =
        names.filter_map(|name| cluster.topic(name)).map(|topic| topic.id).collect();
    let assigned = target.partitions.iter().filter(|(topic_id, _)| ids.contains(topic_id));
    Current {
        epoch: target.epoch,
        previous_epoch: if moves { current.epoch } else { current.previous_epoch },
        assigned: assigned.map(|(topic_id, of)| (*topic_id, of.clone())).collect_map(),
    }
}
