//! Fetches the ranges that replicas have lost from their peers, as [`replica::refill`] decides.
//!
//! Until then a follower does not join the ISR, and nobody reads past the loss. A range that was
//! deleted, or never had records, is passed over. One that is lost everywhere, or that only a stopped
//! replica may have, waits until an operator [gives it up](Partition::give_up).

mod attempt;
mod peers;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Backoff;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::cleaner::Cleaner;
use crate::fetcher::{Key, ToLeaders};
use crate::partition::Partition;
use crate::replicas::Replicas;
use attempt::Refilling;

const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The partitions with missing ranges.
#[derive(Debug, Default)]
pub(crate) struct Refills {
    pending: Mutex<BTreeMap<Key, Weak<Partition>>>,
    /// The followers that replicate although they lack a range. Either no running replica has it, or it
    /// is not committed, which may need them in the ISR. No other lock is taken under this one.
    released: Mutex<BTreeSet<Key>>,
    added: Notify,
}

impl Refills {
    pub(crate) fn is_released(&self, partition: &Partition) -> bool {
        self.released.lock().contains(&(partition.topic_id(), partition.index()))
    }

    pub(crate) fn release(&self, partition: &Partition) {
        self.released.lock().insert((partition.topic_id(), partition.index()));
    }

    pub(crate) fn add_if_incomplete(&self, partition: &Partition) {
        let missing = partition.missing_offsets();
        if !missing.is_empty() {
            tracing::warn!(
                "{partition:?} lacks the offsets {missing:?}; fetching them from its replicas"
            );
            let key = (partition.topic_id(), partition.index());
            self.pending.lock().insert(key, partition.me.clone());
            self.added.notify_one();
        }
    }
}

impl Partition {
    /// The offsets that this replica is yet to fetch from others.
    pub fn missing_offsets(&self) -> Vec<Range<i64>> {
        self.lock().log.missing().map(|range| range.offsets.clone()).collect()
    }

    /// See [`log::Log::audit`]. Holds the partition's lock while it reads the whole log.
    ///
    /// # Errors
    /// The log does not account for an offset, or cannot be read.
    pub fn audit(&self) -> Result<Vec<log::OffsetSpan>, log::AuditError> {
        self.lock().log.audit()
    }

    /// Whether the replica is in use, and yet to fetch [offsets](Self::missing_offsets).
    pub fn is_incomplete(&self) -> bool {
        let state = self.lock();
        state.log.is_incomplete() && state.log.check_online().is_ok()
    }

    fn continues_refill(&self) -> bool {
        let mut state = self.lock();
        if !state.log.is_incomplete() {
            state.end_refill();
        }
        state.log.is_incomplete() && state.log.check_online().is_ok()
    }

    /// Has the segments that overlap `offsets` replaced with the records of the broker `source`, in the
    /// background. Blocks on disk I/O.
    ///
    /// # Errors
    /// The active segment cannot be rolled.
    pub fn refetch(&self, offsets: Range<i64>, source: i32) -> Result<(), log::Error> {
        let mut state = self.lock();
        if offsets.end > state.log.active_segment_base_offset() {
            state.log.roll(self.context.wall_ms())?;
        }
        state.log.mark_for_repair(&offsets, source);
        drop(state);
        self.flush_all();
        self.context.refills.add_if_incomplete(self);
        Ok(())
    }
}

impl Replicas {
    /// How many replicas are yet to fetch missing ranges.
    pub fn incomplete(&self) -> usize {
        self.context.refills.pending.lock().len()
    }

    /// Fills missing ranges, one segment at a time, until the task is dropped.
    pub async fn refill(self: Arc<Self>, others: Arc<dyn ToLeaders>, cleaner: Arc<Cleaner>) {
        let refills = &self.context.refills;
        let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
        let mut running: BTreeMap<Key, Refilling> = BTreeMap::new();
        loop {
            refills
                .pending
                .lock()
                .retain(|_, it| it.upgrade().is_some_and(|it| it.continues_refill()));
            let pending = refills.pending.lock().clone();
            running.retain(|key, _| pending.contains_key(key));
            refills.released.lock().retain(|key| pending.contains_key(key));
            let mut has_progressed = pending.is_empty();
            if pending.is_empty() {
                refills.added.notified().await;
            }
            for (key, partition) in pending {
                // A cleaning that is yet to notice its end has files with the same names.
                let Some(partition) = partition.upgrade().filter(|it| !cleaner.is_cleaning(it))
                else {
                    continue;
                };
                let refilling =
                    running.entry(key).or_insert_with(|| Refilling::new(self.env().now()));
                has_progressed |= refilling.attempt(&partition, self.node_id, &*others).await;
            }
            if has_progressed {
                backoff.reset();
            } else {
                self.env().sleep(backoff.next(self.env().random())).await;
            }
        }
    }
}
