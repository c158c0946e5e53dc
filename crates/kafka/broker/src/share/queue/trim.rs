//! Deletes the finished records of queues with `queue.trim.enable`, and frees their disk space.
//!
//! A finished record stays while an unexpired group has not read it, within the bound of
//! [`Partition::holdable_before`].

use std::collections::BTreeMap;
use std::sync::Arc;

use replication::Partition;
use share::ShareKey;
use wire::{Str, Uuid};

use super::kept::Kept;
use crate::commit_checks::Awaited;
use crate::share::partition::Access;
use crate::state::Broker;

/// A smaller log keeps its active segment, or a slow queue would get a new one for each record.
const RECLAIM_BYTES_MIN: u64 = 1 << 20;

struct Trimmed {
    key: ShareKey,
    topic: Str,
    /// The log start offset at which the space was last freed.
    reclaimed_offset: i64,
}

struct Finished {
    key: ShareKey,
    replica: Arc<Partition>,
    end_offset: i64,
}

#[derive(Default)]
pub(super) struct Trimmer {
    /// `None` after a change of the metadata.
    partitions: Option<Vec<Trimmed>>,
    /// The stored start offsets at the previous call.
    start_offsets: BTreeMap<ShareKey, i64>,
}

impl Trimmer {
    pub(super) fn invalidate(&mut self) {
        self.partitions = None;
    }

    /// Leaders delete the records that were already finished at the previous call. Without that delay,
    /// fast consumers would keep a distant mirror from ever seeing the last records.
    ///
    /// All replicas remove the segments that an earlier call has emptied. The next call retries failed
    /// deletions.
    pub(super) async fn trim(&mut self, broker: &Arc<Broker>, all: &[&Kept]) {
        let earlier = std::mem::take(&mut self.start_offsets);
        let (mut finished, mut emptied) = (Vec::new(), Vec::new());
        for trimmed in self.partitions.get_or_insert_with(|| partitions(all)) {
            let Ok(replica) = broker.replicas.get(&trimmed.topic, trimmed.key.partition) else {
                continue;
            };
            let start_offset = replica.log_start_offset();
            if std::mem::replace(&mut trimmed.reclaimed_offset, start_offset) < start_offset
                && replica.place_and_size().1 >= RECLAIM_BYTES_MIN
            {
                emptied.push(Arc::clone(&replica));
            }
            if start_offset < replica.high_watermark()
                && let Some((replica, offset)) = deletable(broker, &trimmed.key)
            {
                self.start_offsets.insert(trimmed.key.clone(), offset);
                if let Some(earlier) = earlier.get(&trimmed.key) {
                    let key = trimmed.key.clone();
                    finished.push(Finished { key, replica, end_offset: offset.min(*earlier) });
                }
            }
        }
        let finished = read_by_all(broker, &finished).await;
        // A backup needs the records that were unfinished at its cut.
        if !finished.is_empty() && !broker.replicas.is_compaction_held() {
            replication::delete_records(&broker.env, finished).await;
        }
        if !emptied.is_empty() {
            let replicas = Arc::clone(&broker.replicas);
            broker.env.blocking(move || replicas.reclaim(emptied)).await;
        }
    }
}

/// The replicas with their new log start offsets, which no other group is behind.
async fn read_by_all(broker: &Arc<Broker>, finished: &[Finished]) -> Vec<(Arc<Partition>, i64)> {
    let range =
        |it: &Finished| (Arc::clone(&it.replica), it.replica.holdable_before(it.end_offset));
    let ranges = Vec::from_iter(finished.iter().map(range));
    let unread = broker.first_unread(&ranges, Awaited::Unexpired).await;
    let mut deletions = Vec::new();
    for (Finished { key, .. }, unread) in finished.iter().zip(unread) {
        // The queue may have been reset or restored meanwhile.
        if let Some((replica, offset)) = deletable(broker, key)
            && unread > replica.log_start_offset()
        {
            deletions.push((replica, offset.min(unread)));
        }
    }
    deletions
}

/// A topic that several queues share is not trimmed.
fn partitions(all: &[&Kept]) -> Vec<Trimmed> {
    let mut readers: BTreeMap<Uuid, usize> = BTreeMap::new();
    all.iter().for_each(|kept| *readers.entry(kept.topic_id).or_default() += 1);
    let topics = all.iter().filter(|kept| kept.trims && readers.get(&kept.topic_id) == Some(&1));
    let trimmed = topics.flat_map(|kept| {
        (0..kept.partitions).map(|partition| Trimmed {
            key: ShareKey { group_id: kept.group_id.clone(), topic_id: kept.topic_id, partition },
            topic: kept.topic.clone(),
            reclaimed_offset: 0,
        })
    });
    trimmed.collect()
}

/// The replica and its new log start offset, if this broker leads it and can delete records.
fn deletable(broker: &Broker, key: &ShareKey) -> Option<(Arc<Partition>, i64)> {
    let shared = broker.shares.get(key)?;
    let (replica, settings) = (&shared.replica, shared.replica.settings());
    let Access::Done(offset) = shared.with_queue(broker, |it| it.stored_start_offset) else {
        return None;
    };
    let is_allowed = settings.deletable
        && settings.mirror_link.is_empty()
        && !super::restored::awaits_rewind(broker, key)
        && broker.may_trim(&key.group_id, replica.topic());
    (is_allowed && offset > replica.log_start_offset()).then(|| (Arc::clone(replica), offset))
}
