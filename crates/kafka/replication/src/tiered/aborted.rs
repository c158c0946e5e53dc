//! Finds the aborted transactions among remote records. Their markers can be in any later segment
//! of either tier.
//!
//! A transaction index has only the transactions whose records its writer has seen. A replica that
//! starts over above the first records of a transaction indexes it from a later offset or not at
//! all, and a cleaning that starts above them drops the entry. That is harmless until a restore
//! lowers the log start. So for records older than the last restore, `markers` decides instead.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use replica::AbortedTransaction;
use tier::RemoteLog;

use super::trashed_records::precedes_restore;
use super::{Failure, Tiering};
use crate::partition::Partition;

/// The aborted transactions of a range of offsets in which none is open.
#[derive(Debug)]
pub(super) struct Decided {
    pub(super) offsets: Range<i64>,
    /// The partition's generation, since a truncation can change how a transaction ends.
    pub(super) generation: u64,
    pub(super) aborted: Vec<AbortedTransaction>,
}

/// How the transactions of some batches ended.
pub(super) struct Outcomes {
    /// The part of the batches for which `aborted` is complete.
    pub(super) offsets: Range<i64>,
    pub(super) aborted: Vec<AbortedTransaction>,
    /// The first transaction without a marker. The last stable offset is above it if this replica
    /// has never had its records.
    pub(super) first_open: Option<OpenTransaction>,
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "the restored transaction of producer {producer_id} at offset {first_offset} has no marker on \
     this replica yet; `read_committed` fetches and compaction stop there until it has one"
)]
pub(super) struct OpenTransaction {
    pub(super) producer_id: i64,
    pub(super) first_offset: i64,
    /// Whether it should have ended by now. Until then readers wait, as for any open transaction.
    pub(super) is_overdue: bool,
}

/// Whether a transaction has records or its marker in the range.
pub(super) fn overlaps(transaction: &AbortedTransaction, offsets: &Range<i64>) -> bool {
    transaction.last_offset >= offsets.start && transaction.first_offset < offsets.end
}

impl Tiering {
    /// How the transactions in `offsets` ended, which lie in one piece of the log and below the last
    /// stable offset. `bytes` reads their batches, and is awaited only if the indexes cannot tell.
    pub(super) async fn outcomes_in(
        &self,
        partition: &Arc<Partition>,
        log: &RemoteLog,
        offsets: Range<i64>,
        bytes: impl Future<Output = Result<Bytes, Failure>>,
    ) -> Result<Outcomes, Failure> {
        // Every later record was above the log start of every replica and cleaning that has
        // indexed its transaction.
        if precedes_restore(partition, log.history(), offsets.start) {
            let bytes = bytes.await?;
            return Box::pin(self.outcomes_from_markers(partition, log, offsets, bytes)).await;
        }
        let aborted = self.aborted_from_indexes(partition, log, offsets.clone()).await?;
        Ok(Outcomes { offsets, aborted, first_open: None })
    }

    /// The aborted transactions that overlap `offsets`. It looks at later segments only while a
    /// transaction from the range is open, and downloads no empty index.
    async fn aborted_from_indexes(
        &self,
        partition: &Arc<Partition>,
        log: &RemoteLog,
        offsets: Range<i64>,
    ) -> Result<Vec<AbortedTransaction>, Failure> {
        let (mut aborted, mut from) = (Vec::new(), offsets.start);
        while from == offsets.start || from < partition.local_log_start_offset() {
            let piece = log.piece_at(from).ok_or(Failure::NoSegment(from))?;
            if from == offsets.start || !piece.segment.txn_index_empty {
                let index = self.segment_index(&piece.segment).await?;
                let first = index.aborted.partition_point(|entry| entry.last_offset < from);
                let ended = index.aborted[first..].iter();
                for entry in ended.take_while(|entry| entry.last_offset < piece.offsets.end) {
                    aborted.extend(overlaps(entry, &offsets).then_some(*entry));
                    if entry.last_stable_offset >= offsets.end {
                        return Ok(aborted);
                    }
                }
                if piece.has_snapshot()
                    && index.first_open_offset.is_none_or(|open| open >= offsets.end)
                {
                    return Ok(aborted);
                }
            }
            from = piece.offsets.end;
        }
        let partition = Arc::clone(partition);
        let local =
            move || partition.view.with_reader(|reader| reader.aborted_since(from, offsets.end));
        aborted.extend(self.env.blocking(local).await?);
        Ok(aborted)
    }
}
