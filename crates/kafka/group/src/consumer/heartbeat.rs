//! ConsumerGroupHeartbeat (kafka-semantics 123 to 134).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sorting::CollectMap as _;
use wire::{Str, Uuid};

use super::assign::{Assignor, Candidate};
use super::hash::TopicHashes;
use super::member::{Current, MemberState, Subscription};
use super::part::Part;
use super::reconcile::Step;
use super::regex::{self, Change};
use super::request::{ConsumerBeat, ConsumerHeartbeat};
use super::state::ConsumerGroup;
use super::subscribe::{Arrival, Subject, topic_ids};
use crate::context::Context;
use crate::epoch::{Epoch, Partitions, TargetEpoch};
use crate::error::Error;
use crate::pace::Last;
use crate::record::Record;
use crate::timer::Timer;

/// The target assignment of the member after a heartbeat.
struct Target {
    epoch: i32,
    /// `None` if it is the stored one, which most heartbeats need not look up.
    partitions: Option<Arc<Partitions>>,
}

impl ConsumerGroup {
    /// Handles a heartbeat of a member that joins or stays. Stored state changes only by the
    /// records.
    pub(crate) fn heartbeat(
        &mut self,
        request: &ConsumerHeartbeat,
        hashes: &mut TopicHashes,
        records: &mut Vec<Record>,
        ctx: &mut Context<'_>,
    ) -> Result<ConsumerBeat, Error> {
        let member_id = if request.member_id.is_empty() {
            Str::from(request.random.to_string())
        } else {
            request.member_id.detach()
        };
        self.check_room(&member_id, request.instance_id.as_ref(), ctx.settings.consumer.max_size)?;
        let owned = request.owned.as_deref();
        let arrival = Arrival {
            member_id: &member_id,
            instance_id: request.instance_id.as_ref(),
            joins: request.is_join(),
            epoch: Some(request.member_epoch),
            owned,
        };
        let subject = self.subject(&arrival, records)?;
        let after = subject.updated(request);
        if after.pattern().is_some() {
            self.note_pattern_reader(request);
        }
        let current = self.advance(&subject, &after, owned, hashes, records, ctx)?;
        self.await_heartbeat(&member_id, ctx);
        let has_moved = !Arc::ptr_eq(&current, &subject.current)
            && current.assigned != subject.current.assigned;
        let is_answered = request.is_join() || request.is_full() || has_moved;
        let interval_ms = ctx.settings.consumer.heartbeat_interval_ms;
        Ok(ConsumerBeat {
            member_id,
            member_epoch: current.epoch,
            heartbeat_interval_ms: interval_ms.of_group(
                &**ctx.cluster,
                &self.id,
                "consumer.heartbeat.interval.ms",
            ),
            assignment: is_answered.then(|| without_epochs(&current)),
        })
    }

    /// Whether a heartbeat is that of a stable member without changes, in a group whose target
    /// assignment is current. It then runs no assignor and writes no record.
    pub(crate) fn only_renews_session(&self, request: &ConsumerHeartbeat) -> bool {
        let epoch = self.target_epoch.epoch;
        request.member_epoch == epoch
            && self.epoch.epoch <= epoch
            && !self.is_check_due()
            && self.members.get(&request.member_id).is_some_and(|(member, subscription)| {
                member.is_reconciled_to(epoch) && request.says_nothing_new(subscription)
            })
    }

    /// Updates the member's subscription, the group's epoch and the target assignment, and moves
    /// the member one step towards its target. Returns its new assignment.
    pub(super) fn advance(
        &mut self,
        subject: &Subject,
        after: &Arc<Subscription>,
        owned: Option<&[(Uuid, Vec<i32>)]>,
        hashes: &mut TopicHashes,
        records: &mut Vec<Record>,
        ctx: &mut Context<'_>,
    ) -> Result<Arc<Current>, Error> {
        let member_id = &subject.member_id;
        let before = subject.subscription.as_deref();
        let is_same = subject.subscription.as_ref().is_some_and(|it| Arc::ptr_eq(it, after));
        if !is_same && before != Some(&**after) {
            let part = Part::Member(member_id.clone(), Some(Arc::clone(after)));
            records.push(self.record(part));
        }
        let nothing = BTreeSet::new();
        let has_new_topics =
            !is_same && before.map_or(&nothing, |before| &before.topics) != &after.topics;
        let change = self.update_regexes(before, after, records, ctx)?;
        let has_new_assignor = !is_same
            && self.preferred_assignor(before, Some(after), ctx)
                != self.preferred_assignor(None, None, ctx);
        let must_bump = has_new_topics || has_new_assignor || change == Change::Resolved;
        let mut epoch = self.epoch.epoch;
        if must_bump || self.is_check_due() {
            epoch = self.check_topics(must_bump, before, after, hashes, records, ctx);
        }
        let target = self.update_target(epoch, subject, after, records, ctx);
        let has_changed = has_new_topics || change != Change::None;
        let current = self.reconcile(subject, after, &target, has_changed, owned, ctx)?;
        if !Arc::ptr_eq(&current, &subject.current) {
            let part = Part::Current(member_id.clone(), Some(Arc::clone(&current)));
            records.push(self.record(part));
            // Members that use the classic protocol have timers for their joins instead.
            if after.classic.is_none() {
                self.time_revocation(member_id, &current, after, ctx);
            }
        }
        Ok(current)
    }

    /// A static member that replaces another does not count towards the maximum group size.
    pub(super) fn check_room(
        &self,
        member_id: &Str,
        instance_id: Option<&Str>,
        max_size: usize,
    ) -> Result<(), Error> {
        if self.members.len() >= max_size
            && self.members.get(member_id).is_none()
            && instance_id.is_none_or(|id| self.static_member(id).is_none())
        {
            return Err(Error::ConsumerGroupFull(max_size));
        }
        Ok(())
    }

    /// Compares the hash of the group's topics. Returns the group's epoch, which is a new one if
    /// the hash changed or `must_bump` is set.
    fn check_topics(
        &mut self,
        must_bump: bool,
        before: Option<&Subscription>,
        after: &Subscription,
        hashes: &mut TopicHashes,
        records: &mut Vec<Record>,
        ctx: &Context<'_>,
    ) -> i32 {
        let mut counts = self.topic_counts.clone();
        for topic in before.into_iter().flat_map(|before| &before.topics) {
            counts.entry(topic.clone()).and_modify(|count| *count -= 1);
        }
        for topic in &after.topics {
            *counts.entry(topic.clone()).or_default() += 1;
        }
        counts.retain(|_, count| *count > 0);
        let mut regexes = self.regexes.clone();
        regexes.retain(|regex, _| self.is_matched_for(regex, before, after));
        let names = regex::topic_names(&counts, &regexes);
        let metadata_hash = hashes.of(names.into_iter(), &**ctx.cluster);
        let mut epoch = self.epoch.epoch;
        if must_bump || metadata_hash != self.epoch.metadata_hash {
            epoch = epoch.saturating_add(1);
            let part = Part::Epoch(Some(Epoch { epoch, metadata_hash }));
            records.push(self.record(part));
        }
        if self.partition_metadata.is_some() {
            records.push(self.record(Part::PartitionMetadata(None)));
        }
        self.checked_in_epoch = Some(epoch);
        epoch
    }

    /// Whether a pattern still has subscribers after the member's change.
    fn is_matched_for(
        &self,
        regex: &Str,
        before: Option<&Subscription>,
        after: &Subscription,
    ) -> bool {
        let was = before.and_then(Subscription::pattern) == Some(regex);
        let is = after.pattern() == Some(regex);
        let others = self.regex_counts.get(regex).map_or(0, |count| count - usize::from(was));
        is || others > 0
    }

    /// Makes a new target assignment if the group has a new epoch and the last assignment is old
    /// enough.
    fn update_target(
        &mut self,
        epoch: i32,
        subject: &Subject,
        after: &Arc<Subscription>,
        records: &mut Vec<Record>,
        ctx: &Context<'_>,
    ) -> Target {
        let made = self.target_epoch;
        let interval_ms = ctx.settings.consumer.assignment_interval_ms.of_group(
            &**ctx.cluster,
            &self.id,
            "consumer.assignment.interval.ms",
        );
        let last = Last { made_ms: made.timestamp_ms, interval_ms };
        let is_allowed = self.pace.allows(self.epoch.epoch, epoch, last, ctx.now_ms);
        if made.epoch >= epoch || !is_allowed {
            return Target { epoch: made.epoch, partitions: None };
        }
        let (candidates, partitions) = self.candidates(subject, after, ctx);
        let assignor = self.preferred_assignor(subject.subscription.as_deref(), Some(after), ctx);
        let assignment = assignor.assign(&candidates, &partitions);
        let mut own = Arc::default();
        for (candidate, partitions) in candidates.iter().zip(assignment) {
            let is_own = candidate.member_id == subject.member_id;
            // If the member replaces another one, the records already have its target.
            let has_target = self.targets.contains_key(&candidate.member_id)
                || (is_own && subject.replaces.is_some());
            let target = if has_target && partitions == *candidate.target {
                Arc::clone(&candidate.target)
            } else {
                let target = Arc::new(partitions);
                let value = Some(Arc::clone(&target));
                records.push(self.record(Part::Target(candidate.member_id.clone(), value)));
                target
            };
            if is_own {
                own = target;
            }
        }
        let made = TargetEpoch { epoch, timestamp_ms: ctx.now_ms };
        records.push(self.record(Part::TargetEpoch(Some(made))));
        Target { epoch, partitions: Some(own) }
    }

    /// The input of the assignor: members, with the new subscription of this one, and topics.
    fn candidates(
        &self,
        subject: &Subject,
        after: &Arc<Subscription>,
        ctx: &Context<'_>,
    ) -> (Vec<Candidate>, BTreeMap<Uuid, i32>) {
        let mut members: BTreeMap<&Str, (&Arc<Subscription>, Arc<Partitions>)> = self
            .members
            .iter()
            .map(|(member_id, _, subscription)| {
                let target = self.targets.get(member_id).cloned().unwrap_or_default();
                (member_id, (subscription, target))
            })
            .collect_map();
        if let Some(replaced) = &subject.replaces {
            members.remove(replaced);
        }
        members.insert(&subject.member_id, (after, self.target_of(subject)));
        // Most members are subscribed to the same topics.
        let mut known = BTreeMap::new();
        let candidates: Vec<Candidate> = members
            .into_iter()
            .map(|(member_id, (subscription, target))| {
                let topics =
                    known.entry((&subscription.topics, subscription.pattern())).or_insert_with(
                        || Arc::new(topic_ids(subscription, &self.regexes, &**ctx.cluster)),
                    );
                Candidate {
                    member_id: member_id.clone(),
                    instance_id: subscription.instance_id.clone(),
                    topics: Arc::clone(topics),
                    target,
                }
            })
            .collect();
        let names = known.keys().flat_map(|(names, regex)| {
            let resolved = regex.and_then(|regex| self.regexes.get(regex));
            names.iter().chain(resolved.into_iter().flat_map(|resolved| &resolved.topics))
        });
        let topics = names.filter_map(|name| ctx.cluster.topic(name));
        let partitions = topics.map(|topic| (topic.id, topic.partitions)).collect();
        (candidates, partitions)
    }

    /// The assignor that most members prefer, once a member has changed its subscription.
    fn preferred_assignor(
        &self,
        before: Option<&Subscription>,
        after: Option<&Subscription>,
        ctx: &Context<'_>,
    ) -> Assignor {
        let mut counts = self.assignor_counts.clone();
        if let Some(before) = before.and_then(|before| before.server_assignor.as_ref()) {
            counts.entry(before.clone()).and_modify(|count| *count -= 1);
        }
        if let Some(after) = after.and_then(|after| after.server_assignor.as_ref()) {
            *counts.entry(after.clone()).or_default() += 1;
        }
        let preferred = counts.iter().filter(|(_, count)| **count > 0).max_by_key(|it| it.1);
        preferred
            .and_then(|(name, _)| Assignor::from_name(name))
            .unwrap_or_else(|| ctx.settings.consumer.default_assignor())
    }

    fn reconcile(
        &self,
        subject: &Subject,
        after: &Subscription,
        target: &Target,
        has_subscription_changed: bool,
        owned: Option<&[(Uuid, Vec<i32>)]>,
        ctx: &Context<'_>,
    ) -> Result<Arc<Current>, Error> {
        if !has_subscription_changed && subject.current.is_reconciled_to(target.epoch) {
            return Ok(Arc::clone(&subject.current));
        }
        let is_own =
            |owner: &Str| *owner == subject.member_id || subject.replaces.as_ref() == Some(owner);
        let is_taken =
            |topic_id, index| self.owner(topic_id, index).is_some_and(|owner| !is_own(owner));
        let step = Step {
            target_epoch: target.epoch,
            target: &target.partitions.clone().unwrap_or_else(|| self.target_of(subject)),
            subscribed: &topic_ids(after, &self.regexes, &**ctx.cluster),
            has_subscription_changed,
            owned,
            is_taken: &is_taken,
        };
        let next = step.next(&subject.current)?;
        Ok(if next == *subject.current { Arc::clone(&subject.current) } else { Arc::new(next) })
    }

    /// Starts or stops the revocation timer (kafka-semantics 129).
    fn time_revocation(
        &self,
        member_id: &Str,
        current: &Current,
        subscription: &Subscription,
        ctx: &mut Context<'_>,
    ) {
        let timer = Timer::Revocation { group_id: self.id.clone(), member_id: member_id.clone() };
        match current.state {
            MemberState::UnrevokedPartitions => {
                ctx.out.schedule(timer, i64::from(subscription.rebalance_timeout_ms));
            }
            MemberState::Stable | MemberState::UnreleasedPartitions | MemberState::Unknown => {
                ctx.out.cancel(timer);
            }
        }
    }

    /// Restarts the member's session timer (kafka-semantics 131).
    pub(super) fn await_heartbeat(&self, member_id: &Str, ctx: &mut Context<'_>) {
        let classic = self.members.get(member_id).and_then(|(_, it)| it.classic.as_ref());
        let after_ms = match classic {
            Some(classic) => classic.session_timeout_ms,
            None => ctx.settings.consumer.session_timeout_ms.of_group(
                &**ctx.cluster,
                &self.id,
                "consumer.session.timeout.ms",
            ),
        };
        ctx.out.schedule(self.session_timer(member_id), i64::from(after_ms));
    }
}

fn without_epochs(current: &Current) -> Partitions {
    let topics = current.assigned.iter();
    topics.map(|(topic_id, indexes)| (*topic_id, indexes.keys().copied().collect())).collect_map()
}
