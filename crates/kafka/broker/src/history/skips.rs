//! Records the offset that a group had before it committed past records that are in the trash.
//!
//! A group has skipped records if a commit takes it from below the log start offset to or past it.
//! The metadata has the log start after DeleteRecords. After a shorter retention only the leader
//! knows it, and is asked in the background. Commits to other partitions are not examined.

use std::collections::BTreeMap;
use std::sync::Arc;

use change_history::Change;
use group::{CommitOffsets, OffsetChange};
use metadata::TrashedRecords;
use parking_lot::Mutex;
use wire::extension::trashed_records::BY_RETENTION;
use wire::{Str, Uuid};

use super::offsets::offset_change;
use crate::request::Request;

/// With more skips than this, all are forgotten, and may be recorded again.
const SKIPS_MAX: usize = 100_000;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SkipKey {
    topic_id: Uuid,
    partition: i32,
    /// The time of the partition's last removal.
    removed_ms: i64,
    group_id: Str,
}

/// The offset before each recorded skip. A short retention overtakes a slow group again and again,
/// and those entries would displace the first, which is the one that an undo needs.
#[derive(Default)]
pub(super) struct RecordedSkips(Mutex<BTreeMap<SkipKey, i64>>);

impl RecordedSkips {
    fn has_earlier(&self, key: &SkipKey, offset: i64) -> bool {
        self.0.lock().get(key).is_some_and(|it| *it < offset)
    }

    fn add(&self, key: SkipKey, offset: i64) {
        let mut skips = self.0.lock();
        if skips.len() >= SKIPS_MAX {
            skips.clear();
        }
        skips.insert(key, offset);
    }
}

/// Whether a shorter retention may have removed records that have not been restored.
fn has_expired_records(entry: &TrashedRecords) -> bool {
    entry.removals.iter().filter(|it| it.end_offset == BY_RETENTION).any(|removal| {
        let restored = entry.restored.as_ref().filter(|it| it.time_ms >= removal.time_ms);
        restored.is_none_or(|it| it.start_offset > removal.start_offset)
    })
}

/// Whether the commit is to a partition with removed records.
pub(super) fn is_possible(request: &Request, commit: &CommitOffsets) -> bool {
    let trash = &request.image.trashed_records;
    let has_removed =
        |it: &TrashedRecords| it.deleted_before(i64::MAX) > 0 || has_expired_records(it);
    trash.oldest_ms().is_some()
        && request.broker.identity.history.follows(request)
        && commit.topics.iter().any(|topic| {
            topic.partitions.iter().filter_map(|it| trash.get(topic.id, it.index)).any(has_removed)
        })
}

/// Records the skips among a commit's changes, without delaying its response.
pub(super) fn record(request: &Request, changes: &[OffsetChange]) {
    let broker = &request.broker;
    let mut candidates = Vec::new();
    for change in changes {
        let OffsetChange { group_id, topic, partition, old, new, .. } = change;
        if let Some(passed) = old.as_ref().zip(new.as_ref()).map(|it| it.0.offset..it.1.offset)
            && passed.start >= 0
            && !passed.is_empty()
            && let Some(topic_id) = request.image.topics.id(topic)
            && let Some(entry) = request.image.trashed_records.get(topic_id, *partition)
            && let Some(removed_ms) = entry.removals.last().map(|it| it.time_ms)
        {
            let deleted = entry.deleted_before(i64::MAX);
            let has_expired = has_expired_records(entry);
            let key =
                SkipKey { topic_id, partition: *partition, removed_ms, group_id: group_id.clone() };
            if (has_expired || passed.start < deleted)
                && !broker.history.skips.has_earlier(&key, passed.start)
                && let Some(described) = offset_change(request, change)
            {
                let of_leader = has_expired.then(|| broker.start_offset(topic, *partition));
                candidates.push((key, passed, described, deleted, of_leader));
            }
        }
    }
    if candidates.is_empty() {
        return;
    }
    let store = Arc::clone(&broker.history);
    let history = broker.identity.history.clone();
    let context = request.context.clone();
    drop(broker.env.spawn("record skipped records", async move {
        let mut skips = Vec::new();
        for (key, passed, described, deleted, of_leader) in candidates {
            let start = match of_leader {
                Some(start) => start.await.unwrap_or(deleted),
                None => deleted,
            };
            if passed.start < start && start <= passed.end {
                store.skips.add(key, passed.start);
                skips.push(Change { skipped_to: Some(start), ..described });
            }
        }
        history.record_skips(&context, skips).await;
    }));
}
