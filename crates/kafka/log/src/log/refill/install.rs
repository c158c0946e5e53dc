//! Puts the segments of a refill in the place of their missing range.
//!
//! The state that they pass on is written first, since it does no harm without them. The renames are
//! those with which Apache Kafka splits a segment (kafka-storage 3.6). So a crash leaves the log with
//! the range missing, or with `.swap` files that the next start puts in place.

use std::ops::Range;
use std::sync::Arc;

use replica::refill::{Cause, MissingRange};

use super::pieces::Pieces;
use crate::compaction::output::remove_files;
use crate::log::inheritance::Inheritance;
use crate::log::{Log, missing, producer_snapshot};
use crate::{Error, SegmentFileStage};

/// The synced segments of a [`RefillWriter`](super::RefillWriter).
#[derive(Debug)]
#[must_use]
pub struct Refilled {
    pub(super) range: MissingRange,
    /// The cause of what stays missing.
    pub(super) cause: Cause,
    pub(super) pieces: Pieces,
    /// `None` unless the segments reach the end of the range.
    pub(super) inheritance: Option<Inheritance>,
    pub(super) log_start_offset: i64,
    pub(super) given_up: Vec<Range<i64>>,
    /// The log's truncation count when the refill began.
    pub(super) truncations: u64,
}

impl Refilled {
    /// Bytes of records.
    pub fn size(&self) -> u64 {
        self.pieces.closed().iter().map(|piece| u64::from(piece.segment.size())).sum()
    }

    /// The offsets that are no longer missing.
    pub fn offsets(&self) -> Range<i64> {
        let mut filled = self.pieces.closed().iter().filter(|piece| !piece.is_placeholder);
        let first = filled.next().map(|piece| piece.offsets.clone()).unwrap_or_default();
        first.start..filled.next_back().map_or(first.end, |piece| piece.offsets.end)
    }

    /// The offsets whose records no replica has.
    pub fn given_up(&self) -> &[Range<i64>] {
        &self.given_up
    }

    /// Adds the segments to the log. Returns `false` if the log has changed since the refill began.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be written or renamed.
    pub fn put_in_place(mut self, log: &mut Log, now_ms: i64) -> Result<bool, Error> {
        log.home().check_open()?;
        let is_current = Arc::ptr_eq(self.pieces.home(), log.home())
            && self.truncations == log.home().truncations()
            && log.missing().next() == Some(&self.range)
            && self.range.offsets.end <= log.recovery_point;
        if !is_current {
            return Ok(false);
        }
        if let Some(first) = self.pieces.closed().first() {
            let base_offset = first.offsets.start;
            log.leave_journal(i64::MIN..=self.range.offsets.end - 1)?;
            prepare_checkpoints(log, base_offset, self.log_start_offset)?;
            self.keep_log_end(log)?;
            self.write_producer_state(log)?;
            self.swap(log, now_ms)?;
        }
        log.raise_log_start_offset(self.log_start_offset);
        Ok(true)
    }

    /// After a gap, only the name of the active segment tells a load where the log ends. That segment
    /// has no files before its first batch.
    fn keep_log_end(&self, log: &Log) -> Result<(), Error> {
        let ends_with_gap = self.pieces.closed().last().is_some_and(|it| it.segment.size() == 0);
        if !ends_with_gap || self.range.offsets.end < log.log_end_offset() {
            return Ok(());
        }
        log.active_segment().create_files()?;
        let path = log.path();
        log.home().checked(&path, log.dir().files().sync_dir(&path))
    }

    fn write_producer_state(&mut self, log: &mut Log) -> Result<(), Error> {
        let end = self.range.offsets.end;
        producer_snapshot::write_empty_if_absent(log, end)?;
        if let Some(inheritance) = self.inheritance.take() {
            let segments = log.shared.segments.load_full();
            inheritance.pass_on(log, segments.starting_at(end), log.first_unfetched_from(end))?;
        }
        for piece in self.pieces.closed().iter().filter(|piece| piece.offsets.end < end) {
            producer_snapshot::write(log.home(), piece.offsets.end, &piece.snapshot)?;
            log.snapshots.insert(piece.offsets.end);
        }
        Ok(())
    }

    fn swap(&mut self, log: &mut Log, now_ms: i64) -> Result<(), Error> {
        let Range { start, end } = self.range.offsets;
        let old = log.shared.segments.load_full();
        let replaced = old.starting_at(start).first().filter(|it| it.base_offset == start);
        // The rename of the first segment commits all of them.
        for piece in self.pieces.closed().iter().rev() {
            piece.segment.rename(SegmentFileStage::Swap)?;
        }
        let pieces = self.pieces.take();
        let segments = Vec::from_iter(pieces.iter().map(|piece| Arc::clone(&piece.segment)));
        let placeholders = pieces.iter().filter(|piece| piece.is_placeholder);
        let still_missing =
            missing::with_cause(placeholders.map(|it| it.offsets.clone()), self.cause);
        log.aborted_segments_changed |= segments.iter().any(|segment| segment.has_aborted());
        log.layout.fill(end, segments, still_missing);
        match replaced {
            // A load takes `.deleted` files for the work of retention, and nobody reads a placeholder.
            Some(placeholder) if placeholder.size() == 0 => remove_files(placeholder),
            Some(damaged) => log.discard(damaged, now_ms)?,
            None => {}
        }
        for piece in &pieces {
            piece.segment.rename(SegmentFileStage::Live)?;
        }
        log.rolled.retain(|segment| !segment.is_discarded());
        let path = log.path();
        log.home().checked(&path, log.dir().files().sync_dir(&path))
    }
}

/// Makes the checkpoints fit a log with a new segment at `base_offset`.
fn prepare_checkpoints(
    log: &mut Log,
    base_offset: i64,
    log_start_offset: i64,
) -> Result<(), Error> {
    // Crash recovery would take an empty segment for a lost tail, and truncate the log there.
    log.checkpoint_recovery_point()?;
    // The peer may have compacted less.
    let home = Arc::clone(log.home());
    log.cleaned_up_to.lower(base_offset, &home.dir, &log.topic_partition)?;
    log.first_on_disk = log.first_on_disk.min(base_offset);
    if base_offset < log_start_offset {
        home.dir.keep_log_starts(&[(log.topic_partition.clone(), log_start_offset)])?;
    }
    Ok(())
}
