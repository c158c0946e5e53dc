//! Records the offset that a group had before it committed past records that are in the trash.
//!
//! A group has skipped records if a commit takes it from below the log start offset to or past it.
//! The metadata has the log start after DeleteRecords. After a shorter retention only the leader
//! knows it. One task asks the leaders in rounds, once for all commits to a partition since the last
//! round. Commits to other partitions are not examined.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use change_history::Change;
use group::{CommitOffsets, OffsetChange};
use metadata::TrashedRecords;
use parking_lot::Mutex;
use requests::RequestContext;
use wire::extension::trashed_records::BY_RETENTION;
use wire::{Str, Uuid};

use super::offsets::offset_change;
use super::unchecked::{Round, Unchecked};
use crate::request::Request;
use crate::state::Broker;

/// With more skips than this, all are forgotten, and may be recorded again.
const SKIPS_MAX: usize = 100_000;
/// The pause between two rounds of lookups, and the longest that a round waits for the leaders.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TrashedPartition {
    topic_id: Uuid,
    index: i32,
    /// The time of its last removal.
    removed_ms: i64,
}

type Commit = (Arc<RequestContext>, Change);

#[derive(Default)]
pub(super) struct Skips {
    /// The offset before each recorded skip. A short retention overtakes a slow group again and again,
    /// and those entries would displace the first, which is the one that an undo needs.
    recorded: Mutex<BTreeMap<(TrashedPartition, Str), i64>>,
    unchecked: Mutex<Unchecked<TrashedPartition, Str, Commit>>,
}

impl Skips {
    fn has_earlier(&self, key: &(TrashedPartition, Str), offset: i64) -> bool {
        self.recorded.lock().get(key).is_some_and(|it| *it < offset)
    }

    /// Returns whether the skip is to be recorded.
    fn add(&self, key: (TrashedPartition, Str), offset: i64) -> bool {
        if self.has_earlier(&key, offset) {
            return false;
        }
        let mut recorded = self.recorded.lock();
        if recorded.len() >= SKIPS_MAX {
            recorded.clear();
        }
        recorded.insert(key, offset);
        true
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
    let skips = &broker.history.skips;
    let (mut found, mut context, mut needs_task) = (Vec::new(), None, false);
    for change in changes {
        let OffsetChange { group_id, topic, partition, old, new, .. } = change;
        if let Some(passed) = old.as_ref().zip(new.as_ref()).map(|it| it.0.offset..it.1.offset)
            && passed.start >= 0
            && !passed.is_empty()
            && let Some(topic_id) = request.image.topics.id(topic)
            && let Some(entry) = request.image.trashed_records.get(topic_id, *partition)
            && let Some(removed_ms) = entry.removals.last().map(|it| it.time_ms)
        {
            let key =
                (TrashedPartition { topic_id, index: *partition, removed_ms }, group_id.clone());
            let start = entry.deleted_before(i64::MAX);
            if !has_expired_records(entry) {
                if passed.start < start && start <= passed.end && skips.add(key, passed.start) {
                    let described = offset_change(request, change);
                    found.extend(described.map(|it| Change { skipped_to: Some(start), ..it }));
                }
            } else if !skips.has_earlier(&key, passed.start) {
                needs_task |= skips.unchecked.lock().add(key.0, key.1, passed, || {
                    let context = context.get_or_insert_with(|| Arc::new(request.context.clone()));
                    Some((Arc::clone(context), offset_change(request, change)?))
                });
            }
        }
    }
    if !found.is_empty() {
        drop(broker.identity.history.record_skips(request, found));
    }
    if needs_task {
        drop(broker.env.spawn("record skipped records", check_in_rounds(Arc::downgrade(broker))));
    }
}

async fn check_in_rounds(broker: Weak<Broker>) {
    while let Some(broker) = broker.upgrade() {
        let Some(round) = broker.history.skips.unchecked.lock().take() else { return };
        Box::pin(check(&broker, round)).await;
        let pause = broker.env.sleep(LOOKUP_INTERVAL);
        drop(broker);
        pause.await;
    }
}

async fn check(broker: &Arc<Broker>, round: Round<TrashedPartition, Str, Commit>) {
    let (skips, image) = (&broker.history.skips, broker.image());
    let mut lookups = Vec::new();
    for (partition, groups) in round {
        // Without a leader, the lookups end when the records leave the trash.
        if let Some(topic) = image.topics.by_id(partition.topic_id)
            && image.trashed_records.get(partition.topic_id, partition.index).is_some()
        {
            lookups.push((broker.start_offset(&topic.name, partition.index), partition, groups));
        }
    }
    let deadline = broker.env.now() + LOOKUP_INTERVAL;
    let mut found = BTreeMap::<Str, (Arc<RequestContext>, Vec<Change>)>::new();
    for (lookup, partition, groups) in lookups {
        let start = tokio::select! {
            biased;
            start = lookup => start.ok(),
            () = broker.env.sleep_until(deadline) => None,
        };
        let Some(start) = start else {
            skips.unchecked.lock().put_back(partition, groups);
            continue;
        };
        for (group, (passed, (context, change))) in groups {
            if passed.start < start && skips.add((partition.clone(), group.clone()), passed.start) {
                // The log start may have overtaken the group again since its commit.
                let skipped_to = Some(start.min(passed.end));
                let skip = Change { new: Some(passed.end.to_string()), skipped_to, ..change };
                found.entry(group).or_insert_with(|| (context, Vec::new())).1.push(skip);
            }
        }
    }
    for (context, changes) in found.into_values() {
        drop(broker.identity.history.record_skips(&context, changes));
    }
}
