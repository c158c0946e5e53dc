//! A shard's part of the change feed: the groups and committed offsets that have changed.
//!
//! Readers see the committed state, as in OffsetFetch. A change is noted when its record is written,
//! so a read notes the uncommitted ones again for the next read.
//!
//! An expired group has a state of its own and all its offsets, since a backup needs them. The expired
//! offsets of any other group count as deleted.

use std::collections::BTreeMap;

use change_index::{ChangeIndex, Version};
use wire::{Str, Uuid};

use crate::context::Context;
use crate::groups::{Group, ListedGroup};
use crate::offsets::request::{FetchOffsets, FetchTopic};
use crate::offsets::{CommittedOffset, Selection};
use crate::state::State;
use crate::uncommitted::Before;

/// With more changed offsets between two reads, a reader gets the whole shard again.
const KEYS_MAX: usize = 50_000;

#[derive(Clone, Debug, PartialEq)]
pub struct ReadFeed {
    pub since: Version,
    /// A random ID for the shard's index, in case this is the first read.
    pub new_index_id: i64,
    /// Whether the shard may take the time to copy all its offsets.
    pub may_be_full: bool,
}

/// Why a read has no page. The reader's version stays valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoPage {
    /// Only a full page would do.
    NeedsFull,
    /// Offsets are on their way into or out of the trash.
    OffsetsMoving,
}

#[derive(Clone, Debug, PartialEq)]
pub struct FeedPage {
    pub version: Version,
    /// The page has all groups with all their offsets.
    pub is_full: bool,
    pub groups: Vec<ChangedGroup>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ChangedGroup {
    pub group_id: Str,
    /// `None` if the group is deleted.
    pub listed: Option<ListedGroup>,
    /// Its members or their assignments may have changed.
    pub has_new_members: bool,
    pub topics: Vec<ChangedOffsets>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ChangedOffsets {
    pub topic: Str,
    /// By partition; `None` where the offset is deleted.
    pub offsets: Vec<(i32, Option<CommittedOffset>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Group(Str),
    Offset { group_id: Str, topic: Str, partition: i32 },
}

impl Key {
    /// A copy that keeps no request frame in memory.
    fn detach(&self) -> Self {
        match self {
            Self::Group(group_id) => Self::Group(group_id.detach()),
            Self::Offset { group_id, topic, partition } => Self::Offset {
                group_id: group_id.detach(),
                topic: topic.detach(),
                partition: *partition,
            },
        }
    }
}

/// Notes nothing until it has had a reader.
#[derive(Debug, Default)]
pub(crate) struct Feed(Option<ChangeIndex<Key>>);

impl Feed {
    pub(crate) fn note_group(&mut self, group_id: &Str) {
        if let Some(index) = &mut self.0 {
            index.note_with(&Key::Group(group_id.clone()), Key::detach);
        }
    }

    pub(crate) fn note_offset(&mut self, group_id: &Str, topic: &Str, partition: i32) {
        if let Some(index) = &mut self.0 {
            let key = Key::Offset { group_id: group_id.clone(), topic: topic.clone(), partition };
            index.note_with(&key, Key::detach);
        }
    }

    /// Notes the change whose undo entry this is.
    pub(crate) fn note(&mut self, change: &Before) {
        match change {
            Before::Offset { producer_id: None, group_id, topic, partition, .. } => {
                self.note_offset(group_id, topic, *partition);
            }
            Before::Group { group_id, .. } | Before::Part { group_id, .. } => {
                self.note_group(group_id);
            }
            Before::Offset { producer_id: Some(_), .. } | Before::Trashed { .. } => {}
        }
    }
}

/// What has changed in one group.
#[derive(Default)]
struct GroupKeys {
    has_new_members: bool,
    partitions: BTreeMap<Str, Vec<i32>>,
}

impl State {
    pub(crate) fn read_feed(
        &mut self,
        request: &ReadFeed,
        ctx: &mut Context<'_>,
    ) -> Result<FeedPage, NoPage> {
        let new_index = || ChangeIndex::new(request.new_index_id, KEYS_MAX);
        let read = self.feed.0.get_or_insert_with(new_index).read(request.since, ctx.now_ms);
        for change in self.uncommitted.changes() {
            self.feed.note(change);
        }
        if self.uncommitted.changes().any(|it| matches!(it, Before::Trashed { .. })) {
            return Err(NoPage::OffsetsMoving);
        }
        let is_full = read.changed.is_none();
        let groups = match read.changed {
            Some(keys) => self.changed_groups(keys),
            None if request.may_be_full => self.all_groups(),
            None => return Err(NoPage::NeedsFull),
        };
        // A move that a failed write or a failover has missed is in a group of this page.
        if groups.iter().any(|it| self.check_reconciled(&it.group_id, ctx).is_err()) {
            return Err(NoPage::OffsetsMoving);
        }
        Ok(FeedPage { version: read.version, is_full, groups })
    }

    fn all_groups(&self) -> Vec<ChangedGroup> {
        let committed = self.committed_groups().map(|group| self.listed(&group));
        let replacing = self.groups.keys().filter_map(|group_id| self.replacement(group_id));
        let groups = committed.chain(replacing).map(|listed| ChangedGroup {
            group_id: listed.group_id.clone(),
            topics: self.committed_offsets(&listed.group_id, None),
            listed: Some(listed),
            has_new_members: true,
        });
        groups.collect()
    }

    /// A classic group that replaces an empty group of another type is not listed before its first
    /// record is committed. A reader must not take that for a deletion, since the offsets stay.
    fn replacement(&self, group_id: &Str) -> Option<ListedGroup> {
        let has_offsets = self.is_unwritten(group_id) && self.offsets.of_group(group_id).is_some();
        self.groups.get(group_id).filter(|_| has_offsets).map(Group::listed)
    }

    fn changed_groups(&self, keys: Vec<Key>) -> Vec<ChangedGroup> {
        let mut by_group = BTreeMap::<Str, GroupKeys>::new();
        for key in keys {
            match key {
                Key::Group(group_id) => {
                    by_group.entry(group_id).or_default().has_new_members = true
                }
                Key::Offset { group_id, topic, partition } => {
                    let partitions = &mut by_group.entry(group_id).or_default().partitions;
                    partitions.entry(topic).or_default().push(partition);
                }
            }
        }
        let mut groups = Vec::with_capacity(by_group.len());
        for (group_id, keys) in by_group {
            let topics = keys.partitions.into_iter().map(|(name, partitions)| FetchTopic {
                name,
                id: Uuid::ZERO,
                partitions,
            });
            let mut topics = self.committed_offsets(&group_id, Some(topics.collect()));
            if self.is_expired_group(&group_id) {
                // Some may have expired before the group did.
                topics.extend(self.committed_offsets(&group_id, None));
            }
            let listed = self.committed_group(&group_id).map(|group| self.listed(&group));
            groups.push(ChangedGroup {
                listed: listed.or_else(|| self.replacement(&group_id)),
                has_new_members: keys.has_new_members,
                topics,
                group_id,
            });
        }
        groups
    }

    /// The offsets of these partitions, or of all.
    fn committed_offsets(
        &self,
        group_id: &Str,
        topics: Option<Vec<FetchTopic>>,
    ) -> Vec<ChangedOffsets> {
        let request = FetchOffsets {
            group_id: group_id.clone(),
            topics,
            member: (None, -1),
            require_stable: false,
        };
        let selection =
            Selection { is_newest: false, has_expired: self.is_expired_group(group_id) };
        let topics = self.fetch_offsets(&request, selection).into_iter().map(|topic| {
            // Only a request for stable offsets gets errors.
            let offsets = topic.partitions.into_iter();
            let offsets = offsets.map(|(partition, offset)| (partition, offset.ok().flatten()));
            ChangedOffsets { topic: topic.name, offsets: offsets.collect() }
        });
        topics.collect()
    }
}
