//! Keeps retention and compaction below the offset that a topic's Iceberg table has reached.
//!
//! Nothing is stored here: a replica that has not learned the offset holds all of its records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use log::newest_segments;
use parking_lot::Mutex;
use tier::RemoteLog;
use wire::Uuid;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// A node that has got no offsets for this long runs without the service that writes tables.
const SERVICE_TIMEOUT_MS: i64 = 3_600_000;

#[derive(Debug, Default)]
struct Hold {
    offset: i64,
    /// Of the expired segments that the last check has kept.
    bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct TableHolds {
    /// By topic ID and partition.
    all: Mutex<BTreeMap<(Uuid, i32), Hold>>,
    has_service: AtomicBool,
    has_warned: AtomicBool,
    first_check_ms: OnceLock<i64>,
}

impl TableHolds {
    /// The offset from which a table needs the records.
    fn needed(&self, key: (Uuid, i32), now_ms: i64) -> i64 {
        let waited_ms = now_ms - *self.first_check_ms.get_or_init(|| now_ms);
        if waited_ms >= SERVICE_TIMEOUT_MS
            && !self.has_service.load(Ordering::Relaxed)
            && !self.has_warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                "retention and compaction wait for Iceberg tables, but this broker's Iceberg \
                 service has not started; set iceberg.hold.bytes=0 on topics that need not wait"
            );
        }
        self.all.lock().get(&key).map_or(0, |it| it.offset)
    }
}

impl Replicas {
    /// Replaces the offsets that the tables have reached, by topic ID and partition. Returns the
    /// expired bytes that each topic keeps.
    pub fn set_table_offsets(&self, offsets: &BTreeMap<(Uuid, i32), i64>) -> BTreeMap<Uuid, u64> {
        self.context.table_holds.has_service.store(true, Ordering::Relaxed);
        let (mut holds, mut held) = (self.context.table_holds.all.lock(), BTreeMap::new());
        holds.retain(|key, _| offsets.contains_key(key));
        for (key, offset) in offsets {
            let hold = holds.entry(*key).or_default();
            hold.offset = *offset;
            *held.entry(key.0).or_insert(0) += hold.bytes;
        }
        held
    }
}

// These lock the partition if it has a table.
impl Partition {
    /// Lowers the end of what may be compacted.
    pub(crate) fn hold_compaction_for_table(&self, end: i64, remote: Option<&RemoteLog>) -> i64 {
        if self.settings().table_hold_bytes == 0 {
            return end;
        }
        self.table_hold(end, remote).0
    }

    /// Lowers the end of the expired offsets.
    pub(crate) fn hold_retention_for_table(&self, end: i64, remote: Option<&RemoteLog>) -> i64 {
        if self.settings().table_hold_bytes == 0 {
            return end;
        }
        let (end, bytes) = self.table_hold(end, remote);
        let key = (self.topic_id(), self.index());
        self.context.table_holds.all.lock().entry(key).or_default().bytes = bytes;
        end
    }

    /// Returns the first offset to keep, and the bytes of both tiers from there to `end`.
    fn table_hold(&self, end: i64, remote: Option<&RemoteLog>) -> (i64, u64) {
        let key = (self.topic_id(), self.index());
        let needed = self.context.table_holds.needed(key, self.context.expiry_ms());
        self.hold_within(needed..end, self.settings().table_hold_bytes, remote)
    }

    /// Returns the first of the `needed` offsets that fit into `limit`, and their bytes in both tiers.
    pub(crate) fn hold_within(
        &self,
        needed: Range<i64>,
        limit: u64,
        remote: Option<&RemoteLog>,
    ) -> (i64, u64) {
        let Range { start: needed, end } = needed;
        let wanted = needed.max(self.log_start_offset());
        if wanted >= end {
            return (end, 0);
        }
        let uncopied = remote.map_or(0, |it| it.first_uncopied(self.local_log_start_offset()));
        let uncopied = uncopied.clamp(wanted, end);
        let disk_limit = if self.dir().is_low() { 0 } else { limit };
        let reader = self.lock().log.reader();
        let (kept, bytes) = reader.newest_within(uncopied..end, disk_limit);
        let Some(remote) = remote.filter(|_| kept == uncopied && wanted < uncopied) else {
            return (kept, bytes);
        };
        let pieces = remote.pieces_in(wanted..uncopied);
        let pieces = Vec::from_iter(pieces.map(|it| (it.offsets.end.min(uncopied), it.size())));
        let (kept, more) = newest_segments(wanted, &pieces, limit - bytes);
        (kept, bytes + more)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_segments_are_held_up_to_the_limit() {
        for (limit, expected) in [(200, (3, 200)), (199, (10, 100)), (0, (20, 0))] {
            assert_eq!(newest_segments(3, &[(10, 100), (20, 100)], limit), expected);
        }
    }

    #[test]
    fn a_node_without_the_service_warns_and_keeps_holding() {
        let (holds, key) = (TableHolds::default(), (Uuid::ZERO, 0));
        assert_eq!(holds.needed(key, SERVICE_TIMEOUT_MS), 0);
        assert!(!holds.has_warned.load(Ordering::Relaxed));
        assert_eq!(holds.needed(key, 2 * SERVICE_TIMEOUT_MS), 0);
        assert!(holds.has_warned.load(Ordering::Relaxed));
    }
}
