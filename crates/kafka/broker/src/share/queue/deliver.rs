//! Delivers the records of a queue. A response has only the batches with acquired records, however
//! far apart they are.

use replication::Visibility;
use wire::{ErrorCode, FileRange, Piece, Records, Str};

use super::scan::{Scan, scan};
use super::served::{EpochCheck, Served};
use crate::share::fetch::{Found, error_code, is_out_of_range, read};
use crate::share::partition::{Access, SharedPartition};
use crate::share::walk::walk;
use crate::state::Broker;

/// The bytes of one read. A larger batch is read whole.
const READ_BYTES: u32 = 1 << 20;
/// Up to this many offsets, walking over batches is cheaper than another look-up.
const WALK_MAX: i64 = 32;

/// A member's fetch limits for one partition.
#[derive(Clone, Copy)]
pub(in crate::share) struct Wanted<'a> {
    pub(in crate::share) member: &'a Str,
    pub(in crate::share) records: usize,
    pub(in crate::share) bytes: u64,
    /// The member may get more records, up to the end of the last batch.
    pub(in crate::share) takes_whole_batches: bool,
    /// The first batch is returned whatever its size.
    pub(in crate::share) at_least_one_batch: bool,
}

/// The result for one partition.
pub(in crate::share) struct Delivery {
    pub(in crate::share) found: Found,
    /// More records are available, or may be. Waiting fetches are woken once that is known.
    pub(in crate::share) has_more: bool,
}

/// The batches of the first `count` offsets.
#[derive(Default)]
pub(super) struct Picked {
    pub(super) ranges: Vec<FileRange>,
    pub(super) count: usize,
    bytes: u64,
    last_offset: i64,
}

impl SharedPartition {
    pub(in crate::share) fn deliver(&self, broker: &Broker, wanted: Wanted<'_>) -> Delivery {
        let error = match self.with_queue(broker, |served| self.acquire(served, wanted)) {
            Access::Done(Ok(delivery)) => return delivery,
            Access::Loading => return Delivery { found: Found::Nothing, has_more: true },
            Access::Done(Err(error)) | Access::Refused(error) => error,
        };
        broker.shares.remove(self, error);
        Delivery { found: Found::Failed(error), has_more: false }
    }

    fn acquire(&self, served: &mut Served, wanted: Wanted<'_>) -> Result<Delivery, ErrorCode> {
        let count = wanted.records.min(served.machine.free_locks());
        let count = if self.parking.lock().is_full() { 0 } else { count };
        if count == 0 || served.epoch_check != EpochCheck::Passed {
            return Ok(Delivery { found: Found::Nothing, has_more: count > 0 });
        }
        let is_scanning = scan(self, served, count)? == Scan::More;
        let (machine, visibility) = (&mut served.machine, served.settings.visibility);
        // The rest of the window may hold a higher priority.
        let is_undecided = is_scanning && machine.settings().has_header_priority;
        let mut offsets = machine.select(if is_undecided { 0 } else { count });
        let picked = self.pick(&offsets, visibility, wanted.bytes, wanted.at_least_one_batch)?;
        offsets.truncate(picked.count);
        if wanted.takes_whole_batches {
            machine.extend_selection(&mut offsets, picked.last_offset);
        }
        let acquired = machine.acquire(wanted.member, &offsets);
        if is_scanning && acquired.is_empty() {
            self.wake();
        }
        let records = Records::Pieces(picked.ranges.into_iter().map(Piece::File).collect());
        let found =
            if acquired.is_empty() { Found::Nothing } else { Found::Records(records, acquired) };
        Ok(Delivery { found, has_more: is_scanning || machine.can_deliver() })
    }

    /// Finds the batches that hold the ascending `offsets`, up to `max_bytes`. An offset removed by
    /// compaction maps to the next batch, where the consumer detects the gap.
    pub(super) fn pick(
        &self,
        offsets: &[i64],
        visibility: Visibility,
        max_bytes: u64,
        at_least_one_batch: bool,
    ) -> Result<Picked, ErrorCode> {
        let mut picked = Picked::default();
        while let rest @ [first, ..] = &offsets[picked.count..] {
            let range = match read(&self.replica, visibility, *first, READ_BYTES, true) {
                Ok(outcome) => outcome.range,
                Err(error) if is_out_of_range(&error) => None,
                Err(error) => return Err(error_code(&error)),
            };
            let Some(range) = range else { break };
            let near = rest.windows(2).take_while(|pair| pair[1] - pair[0] <= WALK_MAX).count();
            let walked = walk(&range, rest[near] - 1, false).map_err(|error| {
                tracing::error!(partition = ?self.replica, "share fetch failed: {error}");
                ErrorCode::KafkaStorageError
            })?;
            let (count, ranges) = (picked.count, picked.ranges.len());
            for (last_offset, batch) in walked.ranges(&range) {
                let inside = offsets[picked.count..].partition_point(|at| *at <= last_offset);
                if inside == 0 {
                    continue;
                }
                if picked.bytes + batch.len > max_bytes && (picked.count > 0 || !at_least_one_batch)
                {
                    return Ok(picked);
                }
                (picked.count, picked.last_offset) = (picked.count + inside, last_offset);
                picked.bytes += batch.len;
                // Only ranges of this read are known to be in the same file.
                match picked.ranges[ranges..].last_mut() {
                    Some(last) if last.offset + last.len == batch.offset => last.len += batch.len,
                    _ => picked.ranges.push(batch),
                }
            }
            if picked.count == count {
                break;
            }
        }
        Ok(picked)
    }
}
