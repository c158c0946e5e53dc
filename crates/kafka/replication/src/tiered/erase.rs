//! Erases records from the remote segment that also has later ones. The leader uploads a copy without
//! them, as compaction does, and its next round deletes the original.

use std::sync::Arc;

use tier::{ObjectKind, Piece, RemoteLog, RemoteSegment, compaction};
use wire::Uuid;

use super::cache::Batches;
use super::clean::next_cleaned;
use super::copy::Source;
use super::maintain::Term;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

impl Tiering {
    /// Whether this broker leads a tiered partition whose store may have erased records.
    pub(crate) fn has_erased_records(&self, partition: &Partition) -> bool {
        let Some(erased) = partition.erased().filter(|_| partition.is_tiered()) else {
            return false;
        };
        let term = Term::of(partition, &partition.lock());
        term.is_leader && self.track(partition, |it| it.erased != Some((erased, term.leader_epoch)))
    }

    pub(crate) fn has_segments_of(&self, topic_id: Uuid) -> bool {
        let all = self.metadata.all();
        all.iter().any(|((id, _), segments)| *id == topic_id && segments.count() > 0)
    }

    /// Returns whether a segment was uploaded.
    pub(super) async fn erase(&self, partition: &Arc<Partition>) -> Result<bool, Failure> {
        // The local segments come first, or their upload would bring the records back.
        let Some(erased) = partition.erased() else { return Ok(false) };
        if partition.unfinished_erasure().is_some() || !self.has_erased_records(partition) {
            return Ok(false);
        }
        let (term, offset) = {
            let state = partition.lock();
            (Term::of(partition, &state), partition.erased_end(&state, erased))
        };
        let segments = self.sync(id_of(partition)).await?;
        let log = self.remote_log_of(partition, &segments);
        if log.obsolete(&segments, offset).iter().any(|it| it.start_offset < offset) {
            return Ok(false);
        }
        // A segment of another history stays until the log start passes it: no copy can replace it.
        let log_start = partition.log_start_offset();
        let is_replaceable = |it: &RemoteSegment| {
            it.next_offset <= log_start || it.matching_end(log.history()) == Some(it.next_offset)
        };
        let around =
            segments.finished().filter(|it| it.start_offset < offset && is_replaceable(it));
        let around = Vec::from_iter(around.cloned());
        let mut has_records = false;
        for segment in &around {
            has_records = has_records || self.has_records_below(segment, offset).await?;
        }
        if !has_records {
            self.track(partition, |it| it.erased = Some((erased, term.leader_epoch)));
            return Ok(false);
        }
        let Some(group) = group_over(&log, offset, &around) else { return Ok(false) };
        self.confirm_ownership().await?;
        let Some(_permit) = self.transfer_permit().await else { return Ok(false) };
        let cleaned = next_cleaned(&segments, term, compaction::first_dirty_offset(&log, offset));
        let mut source = self.copy_from(partition, term, &group, offset, cleaned).await?;
        // A segment becomes obsolete only if the copy spans all of its offsets.
        let starts = around.iter().map(|it| it.start_offset);
        source.offsets.start = starts.fold(source.offsets.start, i64::min);
        if let Some(first) = source.epochs.first_mut() {
            first.start_offset = source.offsets.start;
        }
        self.upload(partition, term, source).await.map(|()| true)
    }

    async fn has_records_below(
        &self,
        segment: &Arc<RemoteSegment>,
        offset: i64,
    ) -> Result<bool, Failure> {
        let piece = Piece { offsets: segment.offsets(), segment: Arc::clone(segment) };
        let mut next = segment.start_offset;
        while next < offset.min(segment.next_offset) {
            let Batches { bytes, next_offset } = self.remote_batches(&piece, next).await?;
            if self.without_erased(&piece, bytes.clone(), offset).await? != bytes {
                return Ok(true);
            }
            next = next_offset;
        }
        Ok(false)
    }

    /// Writes the records of `group` from `offset` on into a temporary file.
    async fn copy_from(
        &self,
        partition: &Partition,
        term: Term,
        group: &[Piece],
        offset: i64,
        cleaned: tier::Cleaned,
    ) -> Result<Source, Failure> {
        let file = self.file_for(partition, group).await?;
        let mut len = 0;
        let mut aborted = Vec::new();
        for piece in group {
            let mut next = offset.max(piece.offsets.start);
            let index = self.segment_index(&piece.segment).await?;
            let kept_offsets = next..piece.offsets.end;
            aborted
                .extend(index.aborted.iter().filter(|it| kept_offsets.contains(&it.last_offset)));
            while next < piece.offsets.end {
                drop(term.lock(partition)?);
                let Batches { bytes, next_offset } = self.remote_batches(piece, next).await?;
                let kept = self.without_erased(piece, bytes, offset).await?;
                let output = Arc::clone(&file);
                let position = len;
                len += kept.len() as u64;
                self.env.blocking(move || output.write_all_at(&kept, position)).await?;
                next = next_offset;
            }
        }
        self.replacement_of(group, file.range(0, len), aborted, cleaned).await
    }

    async fn without_erased(
        &self,
        piece: &Piece,
        bytes: bytes::Bytes,
        offset: i64,
    ) -> Result<Vec<u8>, Failure> {
        let kept = self.env.blocking(move || log::erase_from_batches(&bytes, offset)).await;
        kept.map_err(|error| self.bucket.invalid(&piece.segment, ObjectKind::Log, error.into()))
    }
}

/// The pieces from `offset` up to a producer snapshot at or above the ends of all of `segments`.
/// `None` if a later deletion has moved them to the trash.
fn group_over(log: &RemoteLog, offset: i64, segments: &[Arc<RemoteSegment>]) -> Option<Vec<Piece>> {
    let end = segments.iter().map(|it| it.next_offset).max()?;
    let mut group = Vec::new();
    for piece in log.contiguous_from(offset) {
        group.push(piece.clone());
        if piece.offsets.end >= end && piece.has_snapshot() {
            return Some(group);
        }
    }
    None
}
