//! Writes the segments that fill a [missing range](Log::missing). [`replica::refill`] decides with what.
//!
//! The new segments get their transaction indexes from the markers in their own batches, as appended
//! ones do. What a peer knows of aborted transactions is not used, since it may be incomplete too.

mod install;
mod markers;
mod pieces;

use std::ops::Range;
use std::sync::Arc;

use records::BatchView;
use replica::refill::{Cause, GiveUp, MissingRange, Offer, Progress};
use replica::{LeaderEpochs, ProducerStates};

use crate::log::inheritance::Inheritance;
use crate::log::layout::JUMP_MIN;
use crate::log::{Log, replay};
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::segment::walk::{Walk, Walked};
use crate::{Error, Writer};
pub use install::Refilled;
use markers::Outcomes;
use pieces::Pieces;

/// A peer's response to a fetch.
#[derive(Clone, Debug)]
pub struct PeerBatches {
    /// The last batch may be incomplete.
    pub records: bytes::Bytes,
    pub high_watermark: i64,
}

/// The segments that are being written for a missing range. Dropping it leaves the log as it is. Its
/// methods block on disk I/O, and need no lock.
#[derive(Debug)]
pub struct RefillWriter {
    range: MissingRange,
    log: LogSnapshot,
    pieces: Pieces,
    /// The log start, which rises if the first offsets are given up.
    log_start_offset: i64,
    /// The first offset that is neither written nor given up.
    next_offset: i64,
    /// Whether holes between batches are the work of compaction, and so stay within a segment.
    has_holes: bool,
    given_up: Vec<Range<i64>>,
    is_full: bool,
}

/// The log around the range, as it was when the refill began.
#[derive(Debug)]
struct LogSnapshot {
    segments: Arc<Segments>,
    /// The segment that spans the range; `None` if the range lies before the first one.
    replaced: Option<Arc<Segment>>,
    epochs: LeaderEpochs,
    snapshots: Vec<i64>,
    /// The offsets around the range in which nothing else is missing.
    unbroken: Range<i64>,
    truncations: u64,
    is_compacted: bool,
    is_tiered: bool,
}

impl Log {
    /// Begins to fill the first missing range.
    pub fn refill(&self, now_ms: i64) -> Option<RefillWriter> {
        let range = self.missing().next()?.clone();
        let Range { start, end } = range.offsets;
        let segments = self.shared.segments.load_full();
        let replaced = segments.starting_at(start).first().filter(|it| it.base_offset == start);
        let below = self.layout.missing().iter().rfind(|it| it.offsets.end <= start);
        let unbroken_start =
            below.map_or_else(|| segments.first().base_offset, |it| it.offsets.end);
        let unbroken_end = self.first_unfetched_from(end).unwrap_or_else(|| self.log_end_offset());
        let log = LogSnapshot {
            replaced: replaced.cloned(),
            segments,
            epochs: self.epochs.clone(),
            snapshots: self.snapshots.offsets().to_vec(),
            unbroken: unbroken_start..unbroken_end,
            truncations: self.home().truncations(),
            is_compacted: self.is_or_was_compacted(),
            is_tiered: self.settings.tiered,
        };
        Some(RefillWriter {
            pieces: Pieces::new(self.home(), &self.settings, now_ms),
            log_start_offset: self.log_start_offset(),
            next_offset: start.max(self.log_start_offset()),
            has_holes: log.is_compacted,
            given_up: Vec::new(),
            is_full: false,
            range,
            log,
        })
    }

    /// The first offset from `offset` on whose record the log lacks, and is yet to fetch.
    pub(super) fn first_unfetched_from(&self, offset: i64) -> Option<i64> {
        let absent = self.layout.missing().iter().filter(|range| !range.is_repair());
        absent.map(|range| range.offsets.start).find(|start| *start >= offset)
    }
}

impl RefillWriter {
    pub fn range(&self) -> &MissingRange {
        &self.range
    }

    /// See [`replica::refill::Task::replaces_records`].
    pub fn replaces_records(&self) -> bool {
        self.log.replaced.as_ref().is_some_and(|segment| segment.size() > 0)
    }

    /// What a peer offers with a response.
    pub fn offer_in(&self, response: &PeerBatches) -> Offer {
        match records::batches(&response.records).next() {
            Some(Ok(batch)) if batch.verify_crc().is_err() => Offer::Failed,
            Some(Ok(batch)) if self.fits(&batch) => {
                Offer::Batches { first_offset: batch.base_offset() }
            }
            Some(Ok(_)) => Offer::Nothing,
            None if response.records.is_empty() => {
                Offer::Empty { high_watermark: response.high_watermark }
            }
            _ => Offer::Failed,
        }
    }

    /// Whether a batch belongs into the rest of the range.
    fn fits(&self, batch: &BatchView<'_>) -> bool {
        // The log start can lie inside the first batch.
        let lowest = match &self.log.replaced {
            _ if self.pieces.has_begun() => self.next_offset,
            Some(replaced) => replaced.base_offset,
            None => 0,
        };
        // A batch of an earlier epoch is one that its replica is yet to truncate.
        let epoch = self.log.epochs.epoch_for_offset(batch.base_offset()).unwrap_or(0);
        !(0..epoch).contains(&batch.partition_leader_epoch())
            && (lowest..=batch.last_offset()).contains(&batch.base_offset())
            && (self.next_offset..self.range.offsets.end).contains(&batch.last_offset())
    }

    /// Appends the leading batches of a response that fit and are intact. Offsets before the first one
    /// are given up, unless compaction has removed them.
    ///
    /// # Errors
    /// A segment cannot be written, or the disk is too full for a follower.
    pub fn append(&mut self, response: &PeerBatches) -> Result<Progress, Error> {
        self.pieces.home().dir.admit_for(Writer::Follower, response.records.len())?;
        let batches = Vec::from_iter(records::batches(&response.records).map_while(Result::ok));
        // A response is from one segment, which skips offsets only because of compaction. This log may
        // never have been compacted itself: it is a later copy, or a mirror.
        self.has_holes |= batches.windows(2).any(|it| it[1].base_offset() > it[0].next_offset());
        for batch in &batches {
            if !self.fits(batch) || batch.verify_crc().is_err() {
                break;
            }
            if self.pieces.is_too_large_with(batch) && !self.replaces_records() {
                self.is_full = true;
                break;
            }
            if !self.has_holes {
                self.give_up(GiveUp { end: batch.base_offset(), is_removed: false })?;
            }
            self.write(batch)?;
        }
        Ok(self.progress())
    }

    /// Goes on at `end`, since no peer has a record below it. The intact batches of a damaged segment
    /// are then the best copy. That segment itself cannot stay: no reader would get past its torn end.
    ///
    /// # Errors
    /// A segment cannot be read or written.
    pub fn give_up(&mut self, GiveUp { end, is_removed }: GiveUp) -> Result<Progress, Error> {
        let damaged = self.log.replaced.clone().filter(|_| !self.range.is_repair());
        if let Some(damaged) = damaged.filter(|_| self.next_offset < end) {
            let outcomes = (self.range.cause == Cause::Loss && !is_removed && damaged.size() > 0)
                .then(|| Outcomes::read(&damaged, self.range.offsets.end))
                .transpose()?;
            let mut walk = Walk::new(&damaged, Some(self.range.offsets.end));
            while walk.next_offset() < end {
                match walk.step()? {
                    None => break,
                    Some(Walked::Intact(_, batch))
                        if batch.last_offset() < end && self.fits(&batch) =>
                    {
                        self.write_markers(outcomes.as_ref(), batch.base_offset())?;
                        self.write(&batch)?;
                    }
                    Some(Walked::Intact(..) | Walked::Known(_)) => {}
                    Some(Walked::Corrupt(reason)) => _ = walk.skip_flaw(reason)?,
                }
            }
            self.write_markers(outcomes.as_ref(), end)?;
        }
        self.skip_to(end, is_removed)?;
        Ok(self.progress())
    }

    /// Writes the transaction markers that were among the offsets up to `end`, which are given up.
    fn write_markers(&mut self, outcomes: Option<&Outcomes>, end: i64) -> Result<(), Error> {
        let hole = self.next_offset..end;
        let Some(outcomes) = outcomes.filter(|_| !hole.is_empty()) else { return Ok(()) };
        self.begin_at(hole.start)?;
        for bytes in outcomes.markers_in(hole, self.pieces.producers(), &self.log.epochs)? {
            if let Some(marker) = BatchView::first(&bytes)? {
                self.write(&marker)?;
            }
        }
        Ok(())
    }

    fn progress(&self) -> Progress {
        Progress { next_offset: self.next_offset, is_full: self.is_full }
    }

    fn write(&mut self, batch: &BatchView<'_>) -> Result<(), Error> {
        let hole = batch.base_offset() - self.next_offset;
        if !self.has_holes || hole >= JUMP_MIN {
            self.skip_to(batch.base_offset(), false)?;
        }
        self.begin_at(self.next_offset.min(batch.base_offset()))?;
        self.pieces.append(batch)?;
        self.next_offset = batch.next_offset();
        Ok(())
    }

    /// Leaves a gap up to `end`. `is_removed` says that a peer has removed the offsets.
    fn skip_to(&mut self, end: i64, is_removed: bool) -> Result<(), Error> {
        let skipped = self.next_offset..end;
        if skipped.is_empty() {
            return Ok(());
        }
        // Otherwise the gap is a jump, or the work of compaction.
        let is_loss = is_removed || (end - skipped.start < JUMP_MIN && !self.has_holes);
        // A consumer that has waited at a damaged first segment must not find itself out of range.
        let was_damaged = self.log.replaced.is_some() && self.range.cause == Cause::Loss;
        let is_log_start = skipped.start == self.log_start_offset
            && !self.pieces.has_begun()
            && (is_removed || !was_damaged);
        // If the first records are lost, the log start rises past them. A tiered log keeps its start,
        // since the store may have what no peer has.
        if is_loss && is_log_start && !self.log.is_tiered {
            self.log_start_offset = end;
        } else {
            self.begin_at(skipped.start)?;
            self.pieces.add_gap(end)?;
        }
        if is_loss {
            self.given_up.push(skipped);
        }
        self.next_offset = end;
        Ok(())
    }

    /// Before the first segment: sets where it begins, and the producer state there.
    fn begin_at(&mut self, offset: i64) -> Result<(), Error> {
        if self.pieces.has_begun() {
            return Ok(());
        }
        let LogSnapshot { segments, snapshots, unbroken, .. } = &self.log;
        match &self.log.replaced {
            Some(replaced) if replaced.base_offset == offset => {
                let known = ProducerStates::new(unbroken.start);
                self.pieces
                    .begin(offset, replay::producers_at(known, segments, snapshots, offset)?);
            }
            // The offsets below the log start stay missing, since a restore can ask for them.
            Some(replaced) => {
                self.pieces.begin(replaced.base_offset, ProducerStates::new(offset));
                self.pieces.add_placeholder(offset)?;
            }
            None => self.pieces.begin(offset, ProducerStates::new(offset)),
        }
        Ok(())
    }

    /// Syncs the segments. What they do not reach stays missing.
    ///
    /// # Errors
    /// A segment cannot be read or written.
    pub fn finish(mut self) -> Result<Refilled, Error> {
        let end = self.range.offsets.end;
        let mut inheritance = None;
        if self.pieces.has_begun() && self.next_offset < end {
            self.pieces.add_placeholder(end)?;
        } else if self.pieces.has_begun() {
            self.pieces.close()?;
            inheritance = Some(self.inheritance()?);
        }
        Ok(Refilled {
            // A repair that has given up the local records has made them a loss.
            cause: if self.range.is_repair() { Cause::Loss } else { self.range.cause },
            range: self.range,
            pieces: self.pieces,
            inheritance,
            log_start_offset: self.log_start_offset,
            given_up: self.given_up,
            truncations: self.log.truncations,
        })
    }

    /// Searches the log for markers now, so that little is left to do under its lock.
    fn inheritance(&self) -> Result<Inheritance, Error> {
        let earlier = self.pieces.producers().snapshot().collect();
        let mut inheritance =
            Inheritance::new(self.pieces.home(), self.range.offsets.end, earlier)?;
        let all = self.log.segments.all();
        let below = &all[..all.partition_point(|it| it.base_offset < self.range.offsets.start)];
        let pieces = self.pieces.closed().iter().map(|piece| &piece.segment);
        inheritance.find_holes(&Vec::from_iter(below.iter().chain(pieces).cloned()))?;
        inheritance.search(
            self.log.segments.all(),
            self.log.unbroken.end,
            self.log.is_compacted,
        )?;
        Ok(inheritance)
    }
}
