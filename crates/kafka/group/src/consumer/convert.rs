//! Conversion between classic and consumer groups while they have members (kafka-semantics 124,
//! 135).

use std::sync::Arc;

use sorting::CollectMap as _;
use wire::Str;

use super::hash::TopicHashes;
use super::member::{Current, EpochPartitions, MemberState};
use super::part::Part;
use super::state::ConsumerGroup;
use crate::classic::{AfterWrite, ClassicGroup, Convert};
use crate::context::Context;
use crate::epoch::{Epoch, TargetEpoch};
use crate::error::Error;
use crate::record::Record;

impl ConsumerGroup {
    /// Converts a classic group and adds its records. Members keep their partitions, and the
    /// generation becomes the epoch.
    pub(crate) fn upgraded(
        classic: &ClassicGroup,
        hashes: &mut TopicHashes,
        records: &mut Vec<Record>,
        ctx: &mut Context<'_>,
    ) -> Result<Self, Error> {
        let converts = classic.converts(ctx)?;
        let epoch = classic.generation_id();
        let mut group = Self::new(classic.id.clone());
        let ids = || converts.iter().map(|convert| convert.member_id.clone());
        for convert in &converts {
            let subscription = Some(Arc::clone(&convert.subscription));
            group.apply(Part::Member(convert.member_id.clone(), subscription));
        }
        let metadata_hash = hashes.of(group.topic_counts.keys(), &**ctx.cluster);
        let members = ids().zip(&converts).map(|(member_id, convert)| {
            Part::Member(member_id, Some(Arc::clone(&convert.subscription)))
        });
        let targets = ids().zip(&converts).map(|(member_id, convert)| {
            Part::Target(member_id, Some(Arc::clone(&convert.assignment)))
        });
        let currents = ids().zip(&converts).map(|(member_id, convert)| {
            Part::Current(member_id, Some(Arc::new(current_of(convert, epoch))))
        });
        let parts: Vec<Part> = members
            .chain([Part::Epoch(Some(Epoch { epoch, metadata_hash }))])
            .chain(targets)
            .chain([Part::TargetEpoch(Some(TargetEpoch { epoch, timestamp_ms: 0 }))])
            .chain(currents)
            .collect();
        records.push(Record::Group { group_id: classic.id.clone(), value: None });
        for part in parts {
            records.push(group.record(part.clone()));
            group.apply(part);
        }
        for member_id in ids() {
            group.await_heartbeat(&member_id, ctx);
        }
        Ok(group)
    }

    /// Converts the group to a classic one if all members but these use the classic protocol.
    /// Returns whether it did.
    pub(super) fn downgrade_without(&self, leaving: &[Str], ctx: &mut Context<'_>) -> bool {
        let staying = || self.members.iter().filter(|(member_id, ..)| !leaving.contains(member_id));
        // This runs for each member that leaves, and usually ends at the first one that stays.
        if !ctx.settings.consumer.can_downgrade
            || staying().any(|(_, _, subscription)| subscription.classic.is_none())
        {
            return false;
        }
        let stays: Vec<Convert> = staying()
            .map(|(member_id, _, subscription)| Convert {
                member_id: member_id.clone(),
                subscription: Arc::clone(subscription),
                assignment: self.targets.get(member_id).cloned().unwrap_or_default(),
            })
            .collect();
        if stays.is_empty() || stays.len() > ctx.settings.max_size {
            return false;
        }
        let (id, cluster) = (self.id.clone(), &**ctx.cluster);
        let classic = ClassicGroup::of_converts(id, self.epoch.epoch, &stays, cluster, ctx.now_ms);
        let Some(classic) = classic else { return false };
        self.add_tombstones(&mut ctx.out.records);
        let value = Some(Box::new(classic.stored_now()));
        ctx.out.records.push(Record::Group { group_id: self.id.clone(), value });
        ctx.out.after_write = Some(AfterWrite::downgraded(self.id.clone()));
        true
    }
}

fn current_of(convert: &Convert, epoch: i32) -> Current {
    let topics = convert.assignment.iter();
    let since = |index: &i32| (*index, epoch);
    Current {
        epoch,
        previous_epoch: epoch,
        state: MemberState::Stable,
        assigned: topics
            .map(|(id, indexes)| (*id, indexes.iter().map(since).collect()))
            .collect_map(),
        revoking: EpochPartitions::new(),
    }
}
