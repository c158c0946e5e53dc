//! Compacts the remote log of a partition: downloads its segments, filters them into a temporary
//! file, and uploads that as a new segment. The next round deletes the replaced ones.

use std::sync::Arc;

use bytes::Bytes;
use env::File;
use log::{CleaningOptions, StreamCleaning};
use replica::{AbortedTransaction, EpochEntry};
use tier::compaction::Plan;
use tier::{Cleaned, ObjectKind, Piece, RemoteLog, Segments};
use wire::FileRange;

use super::cache::Batches;
use super::copy::Source;
use super::maintain::Term;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

/// Reads the batches of pieces in order, a chunk at a time.
struct Input<'a> {
    tiering: &'a Tiering,
    partition: &'a Arc<Partition>,
    term: Term,
    log: &'a RemoteLog,
    pieces: &'a [Piece],
    offset: i64,
}

impl Input<'_> {
    /// The next batches, with the aborted transactions that overlap them.
    async fn next(&mut self) -> Result<Option<(Bytes, Vec<AbortedTransaction>)>, Failure> {
        while let Some((piece, later)) = self.pieces.split_first() {
            drop(self.term.lock(self.partition)?);
            self.offset = self.offset.max(piece.offsets.start);
            if self.offset >= piece.offsets.end {
                self.pieces = later;
                continue;
            }
            let Batches { bytes, next_offset } =
                self.tiering.remote_batches(piece, self.offset).await?;
            let offsets = self.offset..next_offset;
            self.offset = next_offset;
            if bytes.is_empty() {
                continue;
            }
            if !records::batches(&bytes).flatten().any(|batch| batch.is_transactional()) {
                return Ok(Some((bytes, Vec::new())));
            }
            let read = std::future::ready(Ok(bytes.clone()));
            let outcomes =
                self.tiering.outcomes_in(self.partition, self.log, offsets, read).await?;
            if let Some(open) = outcomes.first_open {
                return Err(open.into());
            }
            return Ok(Some((bytes, outcomes.aborted)));
        }
        Ok(None)
    }

    fn invalid(&self, error: records::Error) -> Failure {
        match self.pieces.first() {
            Some(piece) => {
                self.tiering.bucket.invalid(&piece.segment, ObjectKind::Log, error.into())
            }
            None => Failure::corrupt("a remote segment", error),
        }
    }
}

/// The leader epochs of contiguous pieces, including those of their records below the log start.
fn epochs_of(pieces: &[Piece]) -> Vec<EpochEntry> {
    let of_piece = |it: &Piece| tier::epochs_between(&it.segment.epochs, it.offsets.clone());
    let mut epochs: Vec<_> = pieces.iter().flat_map(of_piece).collect();
    epochs.dedup_by_key(|entry| entry.epoch);
    epochs
}

/// The mark by which a rewritten segment wins over all of `segments`.
pub(super) fn next_cleaned(segments: &Segments, term: Term, clean_offset: i64) -> Cleaned {
    let last = segments.iter().filter_map(|segment| segment.cleaned).map(|it| it.generation).max();
    let generation = last.unwrap_or(0).saturating_add(1);
    Cleaned { leader_epoch: term.leader_epoch, generation, clean_offset }
}

impl Tiering {
    pub(super) async fn clean(
        &self,
        partition: &Arc<Partition>,
        term: Term,
        plan: &Plan,
    ) -> Result<(), Failure> {
        let segments = self.metadata.segments(id_of(partition));
        let log = self.remote_log_of(partition, &segments);
        // The transaction indexes must be those of the segments that are read.
        if plan.pieces.iter().any(|piece| log.piece_at(piece.offsets.start) != Some(piece)) {
            return Err(Failure::Superseded);
        }
        let input =
            |pieces, offset| Input { tiering: self, partition, term, log: &log, pieces, offset };
        let dirty = plan.first_dirty_offset..plan.pieces.last().map_or(0, |it| it.offsets.end);
        let unread = partition.first_unread_tombstone(dirty.start).await;
        let options = self.cleaning_options(partition);
        let mut cleaning = StreamCleaning::new(&term.lock(partition)?.log, dirty.clone(), options);
        cleaning.set_first_unread_offset(unread);
        let first_dirty = plan.pieces.partition_point(|piece| piece.offsets.end <= dirty.start);
        let mapping = self.map_keys(cleaning, input(&plan.pieces[first_dirty..], dirty.start));
        let (mut cleaning, is_complete) = Box::pin(mapping).await?;
        let clean_offset = if is_complete { dirty.end } else { cleaning.mapped_end() };
        let cleaned = next_cleaned(&segments, term, clean_offset);
        for group in plan.groups(clean_offset, partition.settings().log.segment_bytes.into()) {
            if !partition.settings().cleanup.compact {
                return Err(Failure::Superseded);
            }
            let source;
            (cleaning, source) = Box::pin(self.rewrite(cleaning, input(group, 0), cleaned)).await?;
            self.upload(partition, term, source).await?;
        }
        self.counters.cleanings.add(1);
        let (first, end) = (dirty.start, clean_offset);
        tracing::info!(
            "compacted {partition:?} in remote storage (dirty offsets {first} to {end})"
        );
        Ok(())
    }

    fn cleaning_options(&self, partition: &Partition) -> CleaningOptions {
        let config = self.config.load();
        CleaningOptions {
            map_bytes: crate::dedupe_buffer_bytes(&self.env, &config).min(i32::MAX as usize),
            load_factor: config.log_manager.cleaner_io_buffer_load_factor,
            buffer_bytes: 0,
            delete_retention_ms: partition.settings().cleanup.delete_retention_ms,
            horizon_delay_ms: partition.horizon_delay_ms(),
            now_ms: partition.context.expiry_ms(),
            hash_key: self.env.random().uuid(),
        }
    }

    /// Builds the offset map. Also returns whether it had room for all keys.
    async fn map_keys(
        &self,
        mut cleaning: StreamCleaning,
        mut input: Input<'_>,
    ) -> Result<(StreamCleaning, bool), Failure> {
        while let Some((bytes, aborted)) = input.next().await? {
            let has_room;
            (has_room, cleaning) =
                self.env.blocking(move || (cleaning.map(&bytes, aborted), cleaning)).await;
            if !has_room.map_err(|error| input.invalid(error))? {
                return Ok((cleaning, false));
            }
        }
        Ok((cleaning, true))
    }

    /// Filters a group of pieces, which is not empty, into a temporary file.
    async fn rewrite(
        &self,
        mut cleaning: StreamCleaning,
        mut input: Input<'_>,
        cleaned: Cleaned,
    ) -> Result<(StreamCleaning, Source), Failure> {
        let group = input.pieces;
        let end = group[group.len() - 1].offsets.end;
        let file = self.file_for(input.partition, group).await?;
        let (mut len, mut retained) = (0, Vec::new());
        while let Some((bytes, aborted)) = input.next().await? {
            let result;
            (result, cleaning) =
                self.env.blocking(move || (cleaning.clean(&bytes, aborted, end), cleaning)).await;
            let (kept, aborted) = result.map_err(|error| input.invalid(error))?;
            let (output, position) = (Arc::clone(&file), len);
            len += kept.len() as u64;
            retained.extend(aborted);
            self.env.blocking(move || output.write_all_at(&kept, position)).await?;
        }
        Ok((cleaning, self.replacement_of(group, file.range(0, len), retained, cleaned).await?))
    }

    /// Creates the temporary file into which a group of pieces is rewritten.
    pub(super) async fn file_for(
        &self,
        partition: &Partition,
        group: &[Piece],
    ) -> Result<Arc<File>, Failure> {
        let size: u64 = group.iter().map(Piece::size).sum();
        let is_encrypted = partition.lock().log.data_key().is_some();
        let create = self.temporary_file(size as usize, is_encrypted)?;
        Ok(Arc::new(self.env.blocking(create).await?))
    }

    /// The segment that replaces a group of pieces, which is not empty.
    pub(super) async fn replacement_of(
        &self,
        group: &[Piece],
        batches: FileRange,
        aborted: Vec<AbortedTransaction>,
        cleaned: Cleaned,
    ) -> Result<Source, Failure> {
        let last = &group[group.len() - 1];
        let (indexes, _) = self.bucket.get_indexes(&last.segment).await?;
        log::producer_snapshot::decode(&indexes.producer_snapshot).map_err(|reason| {
            Failure::corrupt(self.bucket.key(&last.segment, ObjectKind::Log), reason)
        })?;
        Ok(Source {
            offsets: group[0].offsets.start..last.offsets.end,
            epochs: epochs_of(group),
            batches,
            max_timestamp_ms: group
                .iter()
                .map(|it| it.segment.max_timestamp_ms)
                .max()
                .unwrap_or(-1),
            arrived_ms: group.iter().map(|it| it.segment.arrived_ms).max().unwrap_or(-1),
            aborted,
            producer_snapshot: indexes.producer_snapshot,
            cleaned: Some(cleaned),
            is_detached: false,
        })
    }
}
