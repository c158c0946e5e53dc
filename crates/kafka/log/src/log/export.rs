//! Exports the data and state of a closed segment.

use std::sync::Arc;

use replica::{AbortedTransaction, ProducerSnapshotEntry, ProducerStates};
use wire::FileRange;

use crate::log::scrub;
use crate::log::tiered::timestamp_ms;
use crate::log::{Log, replay};
use crate::segment::list::Segments;
use crate::segment::txn_index;
use crate::{Error, TieredState};

/// A closed segment from some offset on.
#[derive(Debug)]
pub struct SegmentExport {
    pub start_offset: i64,
    /// The base offset of the next segment.
    pub next_offset: i64,
    /// Stays readable after the segment is deleted. The checksums are not verified.
    pub batches: FileRange,
    pub max_timestamp_ms: i64,
    /// When its last record arrived.
    pub arrived_ms: i64,
    pub aborted: Vec<AbortedTransaction>,
    /// The producer state at `next_offset`.
    pub producers: Vec<ProducerSnapshotEntry>,
}

impl Log {
    /// Returns a job that reads the closed segment that has `offset`, from the batch with that
    /// offset on; `None` if no such segment ends at or below `bound`. The job blocks on disk I/O,
    /// and needs no lock.
    pub fn export(
        &self,
        offset: i64,
        bound: i64,
    ) -> Option<impl FnOnce() -> Result<SegmentExport, Error> + Send + use<>> {
        let segments = self.shared.segments.load_full();
        let [segment, next, ..] = segments.starting_at(offset) else { return None };
        let (segment, next_offset) = (Arc::clone(segment), next.base_offset);
        let snapshots = self.snapshots.offsets().to_vec();
        (next_offset <= bound).then_some(move || {
            // A wrong offset would outlive the local segment, and nothing would find it then.
            scrub::find(&segment, Some(next_offset))?;
            let (offset, size) = (offset.max(segment.base_offset), segment.size());
            let (start_offset, position) = match segment.locate(offset, size)? {
                Some(batch) => (batch.base_offset.min(offset), batch.position),
                None => (offset, size),
            };
            if let Some(stretch) = segment.rot.from(position) {
                return Err(segment.rotten(stretch));
            }
            let mut aborted = txn_index::read(&segment)?;
            aborted.retain(|entry| entry.last_offset >= start_offset);
            Ok(SegmentExport {
                start_offset,
                next_offset,
                batches: segment.log().shared()?.range(position.into(), (size - position).into()),
                max_timestamp_ms: timestamp_ms(&segment)?,
                arrived_ms: segment.arrived_ms()?,
                aborted,
                producers: producers_at(&segments, &snapshots, next_offset)?,
            })
        })
    }

    /// Returns a job that reads the state at the first segment, for a copy of this log in another
    /// directory. The job blocks on disk I/O, and needs no lock.
    pub fn tiered_state(&self) -> impl FnOnce() -> Result<TieredState, Error> + use<> {
        let (segments, log_start_offset) =
            (self.shared.segments.load_full(), self.log_start_offset());
        let (snapshots, epochs) =
            (self.snapshots.offsets().to_vec(), self.epochs.entries().to_vec());
        move || {
            let offset = segments.first().base_offset;
            let producers = producers_at(&segments, &snapshots, offset)?;
            // The producer snapshot is deleted with its segment.
            if segments.first().is_discarded() {
                Err(Error::MovedToTieredStorage { offset })
            } else {
                Ok(TieredState { log_start_offset, offset, epochs, producers })
            }
        }
    }
}

fn producers_at(
    segments: &Segments,
    snapshots: &[i64],
    offset: i64,
) -> Result<Vec<ProducerSnapshotEntry>, Error> {
    let first = segments.first();
    let known = ProducerStates::new(first.base_offset);
    let producers = replay::producers_at(known, segments, snapshots, offset)?;
    // A log that was moved or deleted meanwhile has none of its files.
    first.home.check_open()?;
    Ok(producers.snapshot().collect())
}
