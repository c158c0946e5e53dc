//! Whether the groups of a partition have committed the records before an offset.
//!
//! A group belongs to a partition if it has an offset or a share state there, or is subscribed to its
//! topic. A check looks only at the groups of its topics, and so does a change of topics. The first
//! use builds the index for that, and later ones add the groups that have changed since.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use wire::{Str, Uuid, queue};

use crate::cluster::Cluster;
use crate::groups::Group;
use crate::offsets::Entry;
use crate::record::Record;
use crate::state::State;

/// A check that has more changed groups to index is not quick.
const QUICK_CHANGES_MAX: usize = 64;
/// Nor is a check of more offsets, such as that for the trimming of thousands of queues.
const QUICK_OFFSETS_MAX: usize = 64;
/// With this many more changed groups than indexed ones, nobody uses the index, and it is dropped.
const UNUSED_CHANGES_MAX: usize = 10_000;

/// Requests the [`CommitStatus`] of each offset, among the groups of one shard.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckCommits(pub Arc<[CheckedOffset]>);

#[derive(Clone, Debug, PartialEq)]
pub struct CheckedOffset {
    pub topic: Str,
    pub topic_id: Uuid,
    pub partition: i32,
    pub offset: i64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckedCommits {
    /// For each offset, without the share groups, whose progress is in the share coordinators.
    pub statuses: Vec<CommitStatus>,
    /// Those groups, each with the index of its offset. A queue that trims the topic is left out.
    pub share_groups: Vec<(usize, Str)>,
}

/// The status of several groups is the greatest of theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommitStatus {
    NoGroup,
    Committed,
    /// The group is behind, but its offsets in the topic have expired.
    ExpiredBehind,
    Behind,
    /// The commit is part of an open transaction, or the coordinator is not available.
    Unknown,
    /// The group of a sink or a SQL query is behind, for which retention waits.
    JobBehind,
}

#[derive(Debug, Default)]
pub(crate) struct Readers(Option<Index>);

/// Has at least the groups of each topic, once `changed` is applied.
#[derive(Debug, Default)]
struct Index {
    by_topic: BTreeMap<Str, BTreeSet<Str>>,
    by_group: BTreeMap<Str, BTreeSet<Str>>,
    changed: BTreeSet<Str>,
}

impl Readers {
    pub(crate) fn on_record(&mut self, record: &Record) {
        let Some(index) = &mut self.0 else { return };
        let group_id = match record {
            Record::TrashedOffset { .. } => return,
            Record::Offset { group_id, topic, value: Some(_), .. }
                if index.by_group.get(group_id).is_some_and(|it| it.contains(topic)) =>
            {
                return;
            }
            Record::Offset { group_id, .. }
            | Record::Group { group_id, .. }
            | Record::Part { group_id, .. }
            | Record::Other { group_id, .. } => group_id,
        };
        if !index.changed.contains(group_id) {
            index.changed.insert(group_id.detach());
        }
        if index.changed.len() > index.by_group.len() + UNUSED_CHANGES_MAX {
            self.0 = None;
        }
    }

    pub(crate) fn is_quick(&self, request: &CheckCommits) -> bool {
        request.0.len() <= QUICK_OFFSETS_MAX
            && self.0.as_ref().is_some_and(|it| it.changed.len() <= QUICK_CHANGES_MAX)
    }
}

impl Index {
    fn set(&mut self, group_id: Str, topics: BTreeSet<Str>) {
        for topic in self.by_group.remove(&group_id).unwrap_or_default() {
            let Some(groups) = self.by_topic.get_mut(&topic) else { continue };
            groups.remove(&group_id);
            if groups.is_empty() {
                self.by_topic.remove(&topic);
            }
        }
        for topic in &topics {
            self.by_topic.entry(topic.clone()).or_default().insert(group_id.clone());
        }
        if !topics.is_empty() {
            self.by_group.insert(group_id, topics);
        }
    }
}

impl State {
    /// Brings the index up to date. The caller puts it back.
    fn take_index(&mut self) -> Index {
        let mut index = self.readers.0.take().unwrap_or_else(|| Index {
            changed: self.groups.keys().cloned().collect(),
            ..Index::default()
        });
        for group_id in std::mem::take(&mut index.changed) {
            let topics = self.topics_of(&group_id);
            index.set(group_id, topics);
        }
        index
    }

    /// Returns at least the groups that use one of these topics or have an offset there, each with
    /// those topics.
    pub(crate) fn groups_of<'a>(
        &mut self,
        topics: impl IntoIterator<Item = &'a Str>,
    ) -> BTreeMap<Str, Vec<&'a Str>> {
        let mut found = BTreeMap::<Str, Vec<&Str>>::new();
        let mut topics = topics.into_iter().peekable();
        if topics.peek().is_none() {
            return found;
        }
        let index = self.take_index();
        for topic in topics {
            for group_id in index.by_topic.get(topic).into_iter().flatten() {
                found.entry(group_id.clone()).or_default().push(topic);
            }
        }
        self.readers.0 = Some(index);
        found
    }

    pub(crate) fn check_commits(
        &mut self,
        request: &CheckCommits,
        cluster: &dyn Cluster,
    ) -> CheckedCommits {
        let index = self.take_index();
        let mut found = CheckedCommits::default();
        for (place, checked) in request.0.iter().enumerate() {
            let mut worst = CommitStatus::NoGroup;
            for group_id in index.by_topic.get(&checked.topic).into_iter().flatten() {
                if !matches!(self.groups.get(group_id), Some(Group::Share(_))) {
                    worst = worst.max(self.commit_status(group_id, checked));
                } else if !trims(group_id, &checked.topic, cluster) {
                    found.share_groups.push((place, group_id.clone()));
                }
            }
            found.statuses.push(worst);
        }
        self.readers.0 = Some(index);
        found
    }

    fn topics_of(&self, group_id: &str) -> BTreeSet<Str> {
        let mut topics: Vec<&Str> = match self.groups.get(group_id) {
            Some(Group::Classic(group)) => group.subscribed_topics.iter().flatten().collect(),
            Some(Group::Consumer(group)) => group.subscribed_topics().collect(),
            Some(Group::Streams(group)) => group.used_topics().collect(),
            Some(Group::Share(group)) => group.used_topics().collect(),
            Some(Group::Other(_)) | None => Vec::new(),
        };
        topics.extend(self.offsets.partitions(group_id).into_iter().map(|it| it.0));
        topics.into_iter().cloned().collect()
    }

    fn commit_status(&self, group_id: &str, checked: &CheckedOffset) -> CommitStatus {
        let CheckedOffset { topic, topic_id, partition, offset } = checked;
        let group = self.groups.get(group_id);
        let is_of_topic =
            |it: &&Entry| it.committed.topic_id.is_zero() || it.committed.topic_id == *topic_id;
        let committed = self.offsets.get(group_id, topic, *partition).filter(is_of_topic);
        let pending = |producer_id| {
            self.offsets.of_transaction(producer_id)?.get(group_id)?.get(topic)?.get(partition)
        };
        let mut pending = self.offsets.producers_of(group_id).into_iter().filter_map(pending);
        let is_active = group.is_some_and(|it| !it.is_empty());
        let is_subscribed = is_active && group.is_some_and(|it| it.is_subscribed_to(topic));
        // A sink's group outlasts the sink, so only its checkpoints count. A query's is deleted with it.
        let is_job = system_topics::jobs::of_query(group_id).is_some()
            || committed.is_some_and(|it| checkpoint::is_checkpoint(&it.committed.metadata));
        // A job keeps its offsets in a topic that was removed from its config.
        let is_needed = is_subscribed || (!is_active && committed.is_some());
        if committed.is_some_and(|it| it.committed.offset >= *offset) {
            CommitStatus::Committed
        } else if is_job && is_needed {
            CommitStatus::JobBehind
        } else if pending.any(|it| it.committed.offset >= *offset) {
            CommitStatus::Unknown
        } else if is_subscribed || self.offsets.is_pending(group_id, topic, *partition) {
            CommitStatus::Behind
        } else if committed.is_some() {
            let is_expired = self.expired.contains(group_id, topic);
            if is_expired { CommitStatus::ExpiredBehind } else { CommitStatus::Behind }
        } else {
            CommitStatus::NoGroup
        }
    }
}

fn trims(group_id: &str, topic: &str, cluster: &dyn Cluster) -> bool {
    let setting = |name| cluster.group_setting(group_id, name).unwrap_or_default();
    setting(queue::TRIM).trim().eq_ignore_ascii_case("true")
        && setting(queue::TOPICS).split(',').any(|it| it.trim() == topic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offsets::CommittedOffset;

    #[test]
    fn a_change_of_a_topic_finds_only_its_groups_as_they_come_and_go() {
        let mut state = State::default();
        let mut record_offset = 0;
        let mut commit = |state: &mut State, group: &str, topic: &str, offset: Option<i64>| {
            let value = offset.map(|offset| CommittedOffset {
                offset,
                leader_epoch: -1,
                metadata: Str::new(),
                commit_timestamp_ms: 0,
                expire_timestamp_ms: None,
                topic_id: Uuid::ZERO,
                skipped: None,
            });
            let (group_id, topic) = (Str::copy_from(group), Str::copy_from(topic));
            record_offset += 1;
            let record = Record::Offset { group_id, topic, partition: 0, value };
            state.replay(record_offset, None, record, 0);
        };
        for n in 0..100 {
            commit(&mut state, &format!("g{n}"), &format!("t{n}"), Some(1));
        }
        let changed = [Str::from_static("t7"), Str::from_static("new")];
        let found = |state: &mut State| -> Vec<String> {
            state.groups_of(&changed).keys().map(ToString::to_string).collect()
        };
        assert_eq!(found(&mut state), ["g7"]);
        commit(&mut state, "g8", "new", Some(1));
        commit(&mut state, "g7", "t7", None);
        assert_eq!(found(&mut state), ["g8"]);
    }
}
