//! Compares a leader's remote log with the store, and rebuilds lost metadata from the manifests.

use std::ops::Range;

use futures_util::future::join_all;
use tier::{ObjectKind, Piece, RemoteLog, RemoteSegment, recovery};
use wire::extensions::CheckRemoteLogResponse;
use wire::extensions::check_remote_log_response::DamagedRange;

use super::damage::{self, Damage, DamagedPiece};
use super::inventory::Inventory;
use super::{Failure, PARALLEL_REQUESTS, Tiering, id_of};
use crate::partition::Partition;

/// What a check does besides listing the objects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckOptions {
    /// Downloads all records, and verifies their checksums.
    pub read_data: bool,
    /// Records the segments that the metadata has lost.
    pub rebuild: bool,
}

impl Tiering {
    pub(super) async fn check(
        &self,
        partition: &Partition,
        options: CheckOptions,
    ) -> Result<CheckRemoteLogResponse, Failure> {
        if !partition.lock_to_serve().is_ok_and(|state| state.replica.is_leader()) {
            return Err(Failure::Superseded);
        }
        let offsets = partition.log_start_offset()..partition.local_log_start_offset();
        let mut response = CheckRemoteLogResponse { is_done: true, ..Default::default() };
        if offsets.is_empty() {
            return Ok(response);
        }
        let inventory = self.inventory(partition).await?;
        let gaps = Box::pin(self.check_gaps(partition, &inventory, &offsets, options)).await?;
        let pieces: Vec<Piece> = self.remote_log(partition).pieces_in(offsets).cloned().collect();
        let (known, mut damage) = (self.track(partition, |it| it.damage.clone()), Damage::new());
        for some in pieces.chunks(PARALLEL_REQUESTS) {
            let mut checks = Vec::new();
            for piece in some {
                // Only reading shows that a corrupt object has been repaired.
                let read_data = options.read_data || known.contains_key(&piece.offsets.start);
                checks.push(self.check_segment(&piece.segment, &inventory, read_data));
            }
            for (result, piece) in join_all(checks).await.into_iter().zip(some) {
                match result {
                    Err(failure) if failure.is_damage() => {
                        damage.insert(piece.offsets.start, DamagedPiece::new(piece, &failure));
                    }
                    other => other?,
                }
            }
        }
        // A segment that was deleted meanwhile is not damaged.
        self.sync(id_of(partition)).await?;
        self.track(partition, |it| it.damage = damage);
        response.segments = pieces.len() as i64;
        response.damage = self.with_damaged_pieces(partition, gaps);
        Ok(response)
    }

    async fn check_segment(
        &self,
        segment: &RemoteSegment,
        inventory: &Inventory,
        read_data: bool,
    ) -> Result<(), Failure> {
        match inventory.0.get(&segment.id).filter(|stored| stored.is_complete) {
            // It may be newer than the listing, or have the key that Aiven's plugin recorded.
            None => self.bucket.check_present(segment).await?,
            Some(stored)
                if segment.image_offset.is_some() && stored.log_size < segment.size.into() =>
            {
                let reason = format!("it has {} of {} bytes", stored.log_size, segment.size);
                return Err(self.bucket.invalid(
                    segment,
                    ObjectKind::Log,
                    tier::Error::Corrupt(reason),
                ));
            }
            Some(_) => {}
        }
        if read_data {
            let index = self.download_index(segment).await?;
            for number in 0..index.chunks.count() {
                let _permit = self.loads.downloads.acquire().await;
                self.download(segment, &index, number).await?;
            }
        }
        Ok(())
    }

    /// Divides the offsets without a segment into those that a rebuild brings back, and the rest.
    async fn check_gaps(
        &self,
        partition: &Partition,
        inventory: &Inventory,
        offsets: &Range<i64>,
        options: CheckOptions,
    ) -> Result<Vec<DamagedRange>, Failure> {
        let segments = self.sync(id_of(partition)).await?;
        let log = self.remote_log_of(partition, &segments);
        if log.gaps(offsets.clone()).is_empty() {
            return Ok(Vec::new());
        }
        let deletions = self.deletions(partition).await?;
        let gaps = log.gaps(deletions.log_start().max(offsets.start)..offsets.end);
        let mut found =
            self.read_manifests(partition, inventory.unrecorded(&segments, &deletions)).await?;
        // An unfinished segment outside of the gaps may be a running upload.
        found
            .segments
            .retain(|it| segments.get(it.id).is_none() || gaps.iter().any(|gap| it.overlaps(gap)));
        let all = recovery::rebuilt(&segments, &found.segments);
        let history = tier::restore_epochs(&all, log.history(), offsets.start);
        let rebuilt = RemoteLog::new(&all, history.as_deref().unwrap_or_else(|| log.history()));
        let mut ranges = Vec::new();
        for gap in gaps {
            let mut next = gap.start;
            for lost in rebuilt.gaps(gap.clone()) {
                ranges.push(self.gap_range(partition, next..lost.start, true));
                next = lost.end;
                ranges.push(match found.unusable.iter().find(|(at, _)| lost.contains(at)) {
                    Some((_, failure)) => damage::range(lost, false, failure.to_string()),
                    None => self.gap_range(partition, lost, false),
                });
            }
            ranges.push(self.gap_range(partition, next..gap.end, true));
        }
        ranges.retain(|it| it.start_offset < it.end_offset);
        if options.rebuild && ranges.iter().any(|it| it.is_rebuildable) {
            self.record(partition, &found.segments).await?;
            self.track(partition, |it| it.gaps = None);
            self.due.notify_one();
        }
        Ok(ranges)
    }
}
