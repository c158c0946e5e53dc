//! Bounds what a partition keeps for groups that have not read it: a queue's finished records, and the
//! tombstones of a compacted topic.

use std::fmt::Debug;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// How far a group may be behind in a partition, in bytes of whole segments.
const HOLD_BYTES_MAX: u64 = 1 << 30;

/// Asks the group coordinators on behalf of compaction and retention.
pub trait GroupReaders: Debug + Send + Sync {
    /// The first of these offsets whose tombstones a group still needs, or else their end.
    fn first_unread(
        &self,
        partition: &Arc<Partition>,
        offsets: Range<i64>,
    ) -> Pin<Box<dyn Future<Output = i64> + Send>>;

    /// For each range, its first offset that a sink or a query still needs, or else its end.
    fn first_unread_by_jobs(
        &self,
        ranges: Vec<(Arc<Partition>, Range<i64>)>,
    ) -> Pin<Box<dyn Future<Output = Vec<i64>> + Send>>;
}

impl Replicas {
    /// Makes compaction wait for groups, and retention for jobs. The first call counts.
    pub fn hold_logs_for(&self, readers: Box<dyn GroupReaders>) {
        _ = self.context.group_readers.set(readers);
    }
}

impl Partition {
    /// The offsets before `end` that may stay for a group. Locks the partition.
    pub fn holdable_before(&self, end: i64) -> Range<i64> {
        let limit = if self.dir().is_low() { 0 } else { HOLD_BYTES_MAX };
        let reader = self.lock().log.reader();
        let (start, _) = reader.newest_within(self.log_start_offset().min(end)..end, limit);
        start..end
    }

    /// The offset from which tombstones wait for a group. Only the tombstones before the first dirty
    /// offset have a delete horizon, so the groups need not have read further.
    pub(crate) async fn first_unread_tombstone(self: &Arc<Self>, first_dirty_offset: i64) -> i64 {
        let offsets = self.holdable_before(first_dirty_offset);
        let Some(readers) = self.context.group_readers.get() else { return i64::MAX };
        let unread = readers.first_unread(self, offsets).await;
        if unread < first_dirty_offset { unread } else { i64::MAX }
    }
}
