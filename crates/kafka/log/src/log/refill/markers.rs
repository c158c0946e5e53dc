//! Writes the transaction markers of a damaged segment again, when its corrupt batches are given up.
//! Otherwise a producer's next marker would decide two transactions.
//!
//! The segment's transaction index names each abort marker. A transaction that it does not name was
//! committed, if the producer is known to have gone on without it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use records::{EndTxnMarker, StampedBatch};
use replica::{AbortedTransaction, LeaderEpochs, ProducerSnapshotEntry, ProducerStates};

use crate::Error;
use crate::log::producer_snapshot;
use crate::segment::walk::{Walk, Walked};
use crate::segment::{Segment, txn_index};

/// What is left to tell how the transactions of a damaged segment have ended.
pub(super) struct Outcomes {
    aborted: Vec<AbortedTransaction>,
    /// The producer ID and the offset of each intact marker.
    markers: BTreeSet<(i64, i64)>,
    /// The producers at the end of the segment, if their snapshot exists.
    at_end: Option<Vec<ProducerSnapshotEntry>>,
}

impl Outcomes {
    /// `end` is the base offset of the next segment.
    pub(super) fn read(damaged: &Arc<Segment>, end: i64) -> Result<Self, Error> {
        let mut markers = BTreeSet::new();
        let mut walk = Walk::new(damaged, Some(end));
        loop {
            match walk.step()? {
                None => break,
                Some(Walked::Intact(_, batch)) if batch.is_control() => {
                    markers.insert((batch.producer_id(), batch.base_offset()));
                }
                Some(Walked::Intact(..) | Walked::Known(_)) => {}
                Some(Walked::Corrupt(reason)) => _ = walk.skip_flaw(reason)?,
            }
        }
        Ok(Self {
            aborted: txn_index::read_valid_prefix(damaged)?,
            markers,
            at_end: producer_snapshot::read(&damaged.home, end)?,
        })
    }

    /// The markers, in order, with which the open transactions of `producers` have ended in `hole`.
    pub(super) fn markers_in(
        &self,
        hole: Range<i64>,
        producers: &ProducerStates,
        epochs: &LeaderEpochs,
    ) -> Result<Vec<Bytes>, Error> {
        let mut ended = BTreeMap::new();
        let mut committed = Vec::new();
        for producer in producers.active() {
            let Some(first_offset) = producer.current_txn_first_offset else { continue };
            let id = producer.producer_id;
            let abort = self.aborted.iter().find(|it| {
                it.producer_id == id && (it.first_offset..it.last_offset).contains(&first_offset)
            });
            match abort {
                Some(abort) if hole.contains(&abort.last_offset) => {
                    ended.insert(abort.last_offset, (producer, false));
                }
                None if self.has_gone_on(id, first_offset, hole.end) => committed.push(producer),
                Some(_) | None => {}
            }
        }
        // No index has the offset of a commit marker, and any of the hole will do.
        let free = hole.filter(|offset| !ended.contains_key(offset));
        let commits = Vec::from_iter(free.zip(committed));
        ended.extend(commits.into_iter().map(|(offset, producer)| (offset, (producer, true))));
        let mut batches = Vec::new();
        for (offset, (producer, committed)) in ended {
            let coordinator_epoch = producer.coordinator_epoch.max(0);
            let marker = EndTxnMarker { committed, coordinator_epoch };
            let bytes = marker.batch(producer.producer_id, producer.epoch, producer.last_timestamp);
            if let Some(mut batch) = StampedBatch::new(&bytes)? {
                batch.stamp(offset, epochs.epoch_for_offset(offset).unwrap_or(0));
                batches.push(batch.to_bytes());
            }
        }
        Ok(batches)
    }

    /// Whether the transaction from `first_offset` is known to be over when the producer's next intact
    /// marker from `offset` on is written, or else at the end of the segment.
    fn has_gone_on(&self, producer_id: i64, first_offset: i64, offset: i64) -> bool {
        match self.markers.range((producer_id, offset)..=(producer_id, i64::MAX)).next() {
            // A later commit marker decides the same.
            Some(&(_, marker)) => self.aborted.iter().any(|it| it.last_offset == marker),
            None => self.at_end.iter().flatten().any(|it| {
                it.producer_id == producer_id
                    && !(0..=first_offset).contains(&it.current_txn_first_offset)
            }),
        }
    }
}
