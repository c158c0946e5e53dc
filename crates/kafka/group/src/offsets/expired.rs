//! Expired offsets that stay, so that a group that returns finds its place.
//!
//! Without an explicit `offsets.retention.minutes`, expiry writes nothing. A group's offsets in a topic
//! become *expired* together: they leave the metrics and the responses with all of a group's offsets,
//! but a consumer that names a partition still gets its offset. An empty group that has only expired
//! offsets is expired itself, and is neither listed nor described.
//!
//! What is expired follows from the stored timestamps. So a new coordinator computes it when it loads,
//! and every deletion works on these offsets as on any others.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use sorting::SharedSort as _;
use wire::Str;

use super::Entry;
use super::expire::{AgeSince, age_since};
use super::request::FetchOffsets;
use crate::context::Context;
use crate::groups::{Group, ListedGroup};
use crate::limits::EXPIRED_BYTES_MAX;
use crate::record::Record;
use crate::state::State;

/// The state of an expired group in the change feed, and in a list that is filtered by this state.
pub const EXPIRED_STATE: &str = "Expired";

/// What counts against [`EXPIRED_BYTES_MAX`] for each topic of a group, and for each of its offsets.
const TOPIC_BYTES: usize = 2048;
const OFFSET_BYTES: usize = 128;

/// The topics with expired offsets by group, each with the time from which its age counts.
#[derive(Debug, Default)]
pub(crate) struct Expired(BTreeMap<Str, BTreeMap<Str, i64>>);

impl Expired {
    pub(crate) fn contains(&self, group_id: &str, topic: &str) -> bool {
        self.since_ms(group_id, topic).is_some()
    }

    fn since_ms(&self, group_id: &str, topic: &str) -> Option<i64> {
        self.0.get(group_id)?.get(topic).copied()
    }

    /// Each group, topic and time.
    fn iter(&self) -> impl Iterator<Item = (&Str, &Str, i64)> {
        self.0.iter().flat_map(|(group_id, topics)| {
            topics.iter().map(move |(topic, since_ms)| (group_id, topic, *since_ms))
        })
    }
}

impl State {
    pub(crate) fn is_expired_group(&self, group_id: &str) -> bool {
        let Some(expired) = self.expired.0.get(group_id) else { return false };
        let mut topics = self.offsets.of_group(group_id).into_iter().flatten();
        self.groups.get(group_id).is_some_and(Group::is_empty)
            && !self.offsets.has_transaction(group_id)
            && topics.all(|(topic, _)| expired.contains_key(topic))
    }

    /// The committed state of a group that has not expired.
    pub(crate) fn described_group(&self, group_id: &Str) -> Option<Cow<'_, Group>> {
        self.committed_group(group_id).filter(|_| !self.is_expired_group(group_id))
    }

    pub(crate) fn listed(&self, group: &Group) -> ListedGroup {
        let mut listed = group.listed();
        if self.is_expired_group(group.id()) {
            listed.state = EXPIRED_STATE;
        }
        listed
    }

    /// Deletes the group if it has expired, so that a share group can take its ID.
    pub(crate) fn add_expired_tombstones(&self, group_id: &Str, records: &mut Vec<Record>) {
        if let Some(group) = self.groups.get(group_id).filter(|_| self.is_expired_group(group_id)) {
            self.add_offset_tombstones(group_id, records);
            group.add_tombstones(records);
        }
    }

    /// Computes anew which offsets are expired.
    pub(crate) fn find_expired(&mut self, ctx: &Context<'_>) {
        if !ctx.settings.keeps_expired_offsets {
            return;
        }
        let mut found = Expired::default();
        for (group_id, topics) in self.offsets.groups() {
            let Some(group) = self.groups.get(group_id) else { continue };
            for (topic, partitions) in topics {
                if let Some(since_ms) = self.unused_since_ms(group, topic, partitions)
                    && ctx.now_ms.saturating_sub(since_ms) >= ctx.settings.offsets_retention_ms
                {
                    found.0.entry(group_id.clone()).or_default().insert(topic.clone(), since_ms);
                }
            }
        }
        let before = std::mem::take(&mut self.expired);
        for (one, other) in [(&before, &found), (&found, &before)] {
            for (group_id, topic, _) in one.iter() {
                if !other.contains(group_id, topic) {
                    self.note_in_feed(group_id, topic);
                }
            }
        }
        self.expired = found;
    }

    /// Since when a group has neither read a topic nor committed there. `None` if it may be reading.
    fn unused_since_ms(
        &self,
        group: &Group,
        topic: &str,
        partitions: &BTreeMap<i32, Entry>,
    ) -> Option<i64> {
        if group.is_subscribed_to(topic) {
            return None;
        }
        let mut since_ms = match age_since(group) {
            Some(AgeSince::Commit) => i64::MIN,
            Some(AgeSince::Empty(since_ms)) => since_ms,
            // A rebalance changes nothing.
            None => return self.expired.since_ms(group.id(), topic),
        };
        for (index, Entry { committed, .. }) in partitions {
            // An offset with its own retention is deleted at that time.
            if committed.expire_timestamp_ms.is_some()
                || self.offsets.is_pending(group.id(), topic, *index)
            {
                return None;
            }
            since_ms = since_ms.max(committed.commit_timestamp_ms);
        }
        Some(since_ms)
    }

    /// The groups and topics whose expired offsets do not fit into the budget. The newest fit first.
    pub(super) fn beyond_budget(&self) -> BTreeSet<(&Str, &Str)> {
        let mut all = Vec::from_iter(self.expired.iter());
        all.shared_sort_by_key(|(_, _, since_ms)| Reverse(*since_ms));
        let mut free_bytes = EXPIRED_BYTES_MAX;
        let mut beyond = BTreeSet::new();
        for (group_id, topic, _) in all {
            let partitions = self.offsets.of_group(group_id).and_then(|topics| topics.get(topic));
            let entries = partitions.into_iter().flat_map(BTreeMap::values);
            let of_offsets: usize =
                entries.map(|it| OFFSET_BYTES + it.committed.metadata.len()).sum();
            match free_bytes.checked_sub(TOPIC_BYTES + group_id.len() + of_offsets) {
                Some(rest) => free_bytes = rest,
                None => _ = beyond.insert((group_id, topic)),
            }
        }
        beyond
    }

    /// The group uses its offsets in this topic again.
    pub(crate) fn revive(&mut self, group_id: &Str, topic: &Str) {
        let Some(topics) = self.expired.0.get_mut(group_id) else { return };
        if topics.remove(topic).is_none() {
            return;
        }
        if topics.is_empty() {
            self.expired.0.remove(group_id);
        }
        self.note_in_feed(group_id, topic);
    }

    /// The group is deleted, or replaced by one of another type.
    pub(crate) fn revive_all(&mut self, group_id: &Str) {
        for topic in self.expired.0.remove(group_id).unwrap_or_default().keys() {
            self.note_in_feed(group_id, topic);
        }
    }

    /// A member that has joined fetches its offsets. Its lag counts even if it never commits.
    pub(super) fn revive_subscribed(&mut self, request: &FetchOffsets) {
        let group_id = &request.group_id;
        for topic in request.topics.iter().flatten() {
            if self.expired.contains(group_id, &topic.name)
                && self.groups.get(group_id).is_some_and(|it| it.is_subscribed_to(&topic.name))
            {
                self.revive(group_id, &topic.name);
            }
        }
    }

    fn note_in_feed(&mut self, group_id: &Str, topic: &Str) {
        self.feed.note_group(group_id);
        let partitions = self.offsets.of_group(group_id).and_then(|topics| topics.get(topic));
        for index in partitions.into_iter().flat_map(BTreeMap::keys) {
            self.feed.note_offset(group_id, topic, *index);
        }
    }
}
