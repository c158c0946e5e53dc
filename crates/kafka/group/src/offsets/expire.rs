//! Removal of old offsets, and of groups without members and offsets (kafka-semantics 119).
//!
//! An [expired](super::expired) offset that stays by default is removed when its topic is gone, or when
//! it exceeds the budget.

use std::collections::BTreeSet;

use wire::Str;

use super::delete::tombstone;
use super::{CommittedOffset, Entry};
use crate::classic::ClassicGroup;
use crate::context::Context;
use crate::groups::Group;
use crate::record::Record;
use crate::settings::Settings;
use crate::state::State;

/// The time from which the age of an offset counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AgeSince {
    /// The offset was committed.
    Commit,
    /// The group became empty.
    Empty(i64),
}

impl State {
    /// The tombstones of old offsets, and of groups that are empty and without offsets.
    pub(crate) fn expire(&mut self, ctx: &Context<'_>) -> Vec<Record> {
        self.find_expired(ctx);
        let beyond_budget = self.beyond_budget();
        let mut records = Vec::new();
        for (group_id, group) in &self.groups {
            // Share groups keep the states of their partitions until an administrator deletes them.
            if matches!(group, Group::Share(_)) {
                continue;
            }
            let nothing_left = self.expire_group(group, &beyond_budget, ctx, &mut records);
            if nothing_left && group.is_empty() && !self.is_unwritten(group_id) {
                group.add_tombstones(&mut records);
            }
        }
        records
    }

    /// Whether no offset of the group is left.
    fn expire_group(
        &self,
        group: &Group,
        beyond_budget: &BTreeSet<(&Str, &Str)>,
        ctx: &Context<'_>,
        records: &mut Vec<Record>,
    ) -> bool {
        let group_id = group.id();
        let mut nothing_left = !self.offsets.has_transaction(group_id);
        let Some(topics) = self.offsets.of_group(group_id) else { return nothing_left };
        let Some(since) = age_since(group) else { return false };
        for (topic, partitions) in topics {
            if group.is_subscribed_to(topic) {
                nothing_left = false;
                continue;
            }
            for (index, Entry { committed, .. }) in partitions {
                let is_removed = if self.expired.contains(group_id, topic) {
                    beyond_budget.contains(&(group_id, topic)) || !has_topic(committed, topic, ctx)
                } else {
                    is_past_retention(committed, since, ctx.settings, ctx.now_ms)
                };
                if is_removed && !self.offsets.is_pending(group_id, topic, *index) {
                    records.push(tombstone(group_id, topic, *index));
                } else {
                    nothing_left = false;
                }
            }
        }
        nothing_left
    }
}

/// `None` if offsets do not expire in the group's state.
pub(super) fn age_since(group: &Group) -> Option<AgeSince> {
    let Some(group) = group.as_classic() else {
        return group.is_empty().then_some(AgeSince::Commit);
    };
    let ClassicGroup { protocol_type, subscribed_topics, state_timestamp_ms, .. } = group;
    if protocol_type.is_none() {
        return Some(AgeSince::Commit);
    }
    if group.is_empty() {
        // Records of old brokers have no time.
        return Some(state_timestamp_ms.map_or(AgeSince::Commit, AgeSince::Empty));
    }
    let knows_topics = group.uses_consumer_protocol() && subscribed_topics.is_some();
    (knows_topics && group.is_stable()).then_some(AgeSince::Commit)
}

/// A coordinator that has missed the deletion of a topic must not keep offsets for its namesake.
fn has_topic(committed: &CommittedOffset, name: &str, ctx: &Context<'_>) -> bool {
    let topic = ctx.cluster.topic(name);
    topic.is_some_and(|it| committed.topic_id.is_zero() || committed.topic_id == it.id)
}

/// Whether an explicit retention has ended: that of the commit, or that of the broker.
fn is_past_retention(
    committed: &CommittedOffset,
    since: AgeSince,
    settings: &Settings,
    now_ms: i64,
) -> bool {
    if let Some(expire_timestamp_ms) = committed.expire_timestamp_ms {
        return now_ms >= expire_timestamp_ms;
    }
    let since_ms = match since {
        AgeSince::Commit => committed.commit_timestamp_ms,
        AgeSince::Empty(since_ms) => since_ms,
    };
    !settings.keeps_expired_offsets
        && now_ms.saturating_sub(since_ms) >= settings.offsets_retention_ms
}
