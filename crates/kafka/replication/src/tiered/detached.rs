//! Uploads the removed records that a replica has kept in its trash when its log started over.
//!
//! An upload begins at the log start, so the store may lack them, and a replica that was added after
//! their removal never had them. Once they are in the store, any replica can restore them.

use std::ops::Range;
use std::sync::Arc;

use log::{DetachedSegment, producer_snapshot};
use replica::EpochEntry;
use tier::{RemoteLog, RemoteSegment};

use super::copy::Source;
use super::maintain::Term;
use super::trashed_records::final_start;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

/// How long a leader leaves another broker's unfinished upload of removed records alone.
const UPLOAD_GRACE_MS: u64 = 3_600_000;

/// Whether a follower may still be uploading the unfinished `segment` from its trash. `removed` are the
/// offsets that a restore can bring back.
pub(super) fn may_be_uploading(
    segment: &RemoteSegment,
    removed: &Range<i64>,
    leader: i32,
    now_ms: i64,
) -> bool {
    segment.broker_id != leader
        && !removed.is_empty()
        && segment.overlaps(removed)
        && segment.event_timestamp_ms.abs_diff(now_ms) < UPLOAD_GRACE_MS
}

impl Tiering {
    /// Uploads the next detached segment that the store lacks, and erases those that it has. Returns
    /// whether one was uploaded.
    pub(super) async fn upload_detached(
        &self,
        partition: &Arc<Partition>,
    ) -> Result<bool, Failure> {
        let uploads = partition.settings().tiered.is_some_and(|it| it.copies);
        if !uploads || partition.trash_start_offset().is_none() {
            return Ok(false);
        }
        if !partition.lock().log.has_detached() {
            return Ok(false);
        }
        let term = Term::of(partition, &partition.lock());
        let segments = self.sync(id_of(partition)).await?;
        let replica = Arc::clone(partition);
        let find = move || {
            let final_start = final_start(&replica, &segments);
            let is_lacking = |epochs: &[EpochEntry], end_offset: i64| {
                let start = epochs.first().map_or(end_offset, |it| it.start_offset);
                let offsets = start.max(final_start)..end_offset;
                !RemoteLog::new(&segments, epochs).gaps(offsets).is_empty()
            };
            let pinned = replica.lock().log.pin_detached();
            pinned.newest_wanted(final_start, &is_lacking)
        };
        let Some(DetachedSegment { export, epochs, name }) = self.env.blocking(find).await else {
            return Ok(false);
        };
        self.confirm_ownership().await?;
        let Some(_permit) = self.transfer_permit().await else { return Ok(false) };
        let source = Source {
            offsets: export.start_offset..export.next_offset,
            epochs,
            batches: export.batches,
            max_timestamp_ms: export.max_timestamp_ms,
            arrived_ms: export.arrived_ms,
            aborted: export.aborted,
            producer_snapshot: producer_snapshot::encode(export.producers.into_iter()).into(),
            cleaned: None,
            is_detached: true,
        };
        self.upload(partition, term, source).await?;
        self.env.blocking(move || name.erase()).await;
        Ok(true)
    }
}
