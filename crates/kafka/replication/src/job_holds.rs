//! Makes retention wait for the sinks and SQL queries that have not read a partition.
//!
//! Nothing is stored, and a partition without expired records costs no request. Retention takes these
//! steps:
//!
//! 1. It deletes what it may not hold: what has outlived a second retention, or exceeds the size limit.
//! 2. It asks the group coordinators how far the jobs have read the other expired records.
//! 3. It deletes those up to that offset.

use std::ops::Range;
use std::sync::Arc;

use tier::RemoteLog;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// The partitions of one request to the coordinators, which has a short timeout.
const PARTITIONS_PER_CHECK: usize = 256;

/// A partition, and its expired offsets that stay unless all jobs have read them.
pub(crate) type Held = (Arc<Partition>, Range<i64>);

/// A limit of age or size for the records that a job has not read. A negative one is none.
pub(crate) fn extended(limit: i64) -> i64 {
    if limit < 0 { limit } else { limit.saturating_mul(2) }
}

impl Partition {
    /// Takes expired offsets that are within the [`extended`] limits, and returns those that may wait
    /// for a job. The range always ends where they do. Locks the partition if there are any.
    pub(crate) fn holdable_for_jobs(
        &self,
        expired: Range<i64>,
        remote: Option<&RemoteLog>,
    ) -> Range<i64> {
        let end = expired.end;
        if self.context.group_readers.get().is_none() {
            return end..end;
        }
        let (start, _) = self.hold_within(expired, self.settings().job_hold_bytes, remote);
        start.min(end)..end
    }

    /// The first of the `held` offsets that a job has not read, or else their end.
    pub(crate) async fn first_unread_by_jobs(self: &Arc<Self>, held: Range<i64>) -> i64 {
        let Some(readers) = self.context.group_readers.get() else { return held.end };
        let unread = readers.first_unread_by_jobs(vec![(Arc::clone(self), held.clone())]).await;
        unread.first().copied().unwrap_or(held.start)
    }
}

impl Replicas {
    /// Deletes the held segments that all jobs have read.
    pub(crate) async fn release_held(self: &Arc<Self>, held: Vec<Held>) {
        let Some(readers) = self.context.group_readers.get() else { return };
        for some in held.chunks(PARTITIONS_PER_CHECK) {
            let unread = readers.first_unread_by_jobs(some.to_vec()).await;
            let mut released = Vec::new();
            for ((partition, offsets), read_until) in some.iter().zip(unread) {
                if read_until > offsets.start {
                    released.push((Arc::clone(partition), read_until));
                }
            }
            let replicas = Arc::clone(self);
            let delete = move || {
                for (partition, read_until) in released {
                    replicas.apply_retention(&partition, read_until);
                }
            };
            self.env().blocking(delete).await;
        }
    }
}
