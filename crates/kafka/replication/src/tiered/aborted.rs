//! Finds the aborted transactions among remote records. Their markers can be in any later segment
//! of either tier.

use std::ops::Range;
use std::sync::Arc;

use replica::AbortedTransaction;
use tier::RemoteLog;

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

/// Whether a transaction has records or its marker in the range.
pub(super) fn overlaps(transaction: &AbortedTransaction, offsets: &Range<i64>) -> bool {
    transaction.last_offset >= offsets.start && transaction.first_offset < offsets.end
}

impl Tiering {
    /// The aborted transactions that overlap `offsets`, which lie in one piece of the log and below
    /// the last stable offset. It looks at later segments only while a transaction from the range
    /// is open, and downloads no empty index.
    pub(super) async fn aborted_in(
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
