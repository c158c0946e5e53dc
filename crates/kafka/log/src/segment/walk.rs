//! Walks over the batches of a segment, and tells intact ones from corrupt ones. Recovery, verified
//! reads, the scrubber and a refill all judge a batch here.
//!
//! A batch's checksum covers neither its base offset nor its leader epoch, so these are checked against
//! its neighbours. A gap alone proves nothing: compaction, mirrors and old formats leave gaps. But a
//! batch that has moved overlaps a neighbour, unless it had a gap on that side.

use std::ops::Range;
use std::sync::Arc;

use records::BatchView;

use crate::segment::Segment;
use crate::segment::offset_index::OffsetEntry;
use crate::segment::rot::{Flaw, Stretch};
use crate::segment::scan::{Head, LOOKUP_CHUNK, SCAN_CHUNK, Scanner};
use crate::{Error, SegmentFile};

/// A longer batch is read only if another one follows it: its length may be corrupt.
const PLAUSIBLE_BYTES: u32 = 64 << 20;
/// The maximum bytes checksummed in the search for an intact batch: records may look like batches.
const CHECKED_MAX: u64 = 256 << 20;

/// What a [`Walk`] has come upon.
pub(crate) enum Walked<'a> {
    /// A batch, and its position.
    Intact(u32, BatchView<'a>),
    /// A range that was known to be corrupt. The walk has passed it.
    Known(Stretch),
    /// Why the next batch is corrupt. [`Walk::skip_flaw`] passes it.
    Corrupt(String),
}

pub(crate) struct Walk<'a> {
    segment: &'a Arc<Segment>,
    scanner: Scanner<'a>,
    position: u32,
    size: u32,
    /// The offsets that the remaining batches may have. The end is `i64::MAX` if it is not known.
    offsets: Range<i64>,
    /// The leader epoch of the last intact batch.
    epoch: Option<i32>,
    /// In recovery: an offset at which a batch is known to end.
    synced_offset: Option<i64>,
    /// The end of the corrupt range at `position`, if a checksum has proven it.
    flaw_end: Option<u32>,
}

impl<'a> Walk<'a> {
    /// Begins at the first batch. `next_segment` is the base offset of the segment after this one.
    pub(crate) fn new(segment: &'a Arc<Segment>, next_segment: Option<i64>) -> Self {
        Self::with_chunk(segment, next_segment, SCAN_CHUNK)
    }

    /// As [`new`](Self::new), with reads of `chunk` bytes.
    pub(crate) fn with_chunk(
        segment: &'a Arc<Segment>,
        next_segment: Option<i64>,
        chunk: usize,
    ) -> Self {
        let (end_offset, size) = segment.end();
        Self {
            segment,
            scanner: Scanner::new(segment.log(), 0, size, chunk),
            position: 0,
            size,
            offsets: segment.base_offset..next_segment.or(end_offset).unwrap_or(i64::MAX),
            epoch: None,
            synced_offset: None,
            flaw_end: None,
        }
    }

    /// A walk that takes nothing from what the segment remembers. `epoch` is that of the batch before.
    pub(crate) fn for_recovery(
        segment: &'a Arc<Segment>,
        next_segment: Option<i64>,
        epoch: i32,
        synced_offset: i64,
    ) -> Self {
        Self {
            epoch: Some(epoch),
            synced_offset: Some(synced_offset),
            ..Self::new(segment, Some(next_segment.unwrap_or(i64::MAX)))
        }
    }

    /// Goes on at `position`, where the batches before end at `next_offset`.
    pub(crate) fn go_to(&mut self, position: u32, next_offset: i64) {
        self.position = position;
        self.offsets.start = next_offset;
    }

    /// Goes on at the batch of an index entry. Returns false if no intact batch matches the entry.
    pub(crate) fn go_to_entry(&mut self, entry: OffsetEntry) -> Result<bool, Error> {
        let Some(head) = self.scanner.peek(entry.position)? else { return Ok(false) };
        let offset = self.segment.base_offset + i64::from(entry.offset);
        let is_known = head.last_offset == offset;
        // Apache Kafka may name the first offset, or the last one of several batches. Only a next batch
        // can then show that this one has not moved.
        let next = self.scanner.peek(entry.position + head.size)?;
        let is_plausible =
            head.base_offset <= offset && next.is_some_and(|it| it.base_offset > head.last_offset);
        if !(is_known || is_plausible) || !is_good(self.segment, entry.position)? {
            return Ok(false);
        }
        self.go_to(entry.position, if is_known { head.base_offset } else { self.offsets.start });
        Ok(true)
    }

    /// Goes on at an intact batch that ends below `offset`, so that the batch with `offset` has a
    /// neighbour to be checked against. Stays at the start if the index has none.
    pub(crate) fn go_below(&mut self, offset: i64) -> Result<(), Error> {
        /// The entries that are tried, since one may point to a corrupt batch.
        const TRIES: usize = 4;
        let mut below = offset;
        for _ in 0..TRIES {
            let entry = match self.segment.indexed(below.saturating_sub(1)) {
                Ok(Some(entry)) if !self.segment.is_suspect() => entry,
                Ok(_) | Err(Error::Corrupt { .. }) => break,
                Err(error) => return Err(error),
            };
            let head = self.scanner.peek(entry.position)?;
            if head.is_some_and(|head| head.last_offset < offset) && self.go_to_entry(entry)? {
                break;
            }
            below = self.segment.base_offset + i64::from(entry.offset);
        }
        Ok(())
    }

    /// Where the next batch begins.
    pub(crate) fn position(&self) -> u32 {
        self.position
    }

    /// The offset after the last intact batch.
    pub(crate) fn next_offset(&self) -> i64 {
        self.offsets.start
    }

    /// Whether all of the next batch has been read already.
    pub(crate) fn has_next_buffered(&self) -> bool {
        self.scanner.position() == self.position && self.scanner.has_next_buffered()
    }

    /// Checks the next batch; `None` at the end of the segment.
    pub(crate) fn step(&mut self) -> Result<Option<Walked<'_>>, Error> {
        let position = self.position;
        if position >= self.size {
            return Ok(None);
        }
        if let Some(stretch) = self.segment.rot.at(position)
            && self.synced_offset.is_none()
        {
            self.position = stretch.end;
            return Ok(Some(Walked::Known(stretch)));
        }
        let head = match self.check() {
            Ok(head) => head,
            Err(Error::Corrupt { reason, .. }) => return Ok(Some(Walked::Corrupt(reason))),
            Err(error) => return Err(error),
        };
        self.go_to(position + head.size, head.last_offset + 1);
        self.epoch = head.epoch;
        Ok(Some(Walked::Intact(position, self.scanner.buffered_batch(position)?)))
    }

    fn check(&mut self) -> Result<Head, Error> {
        let position = self.position;
        self.flaw_end = None;
        self.scanner.skip_to(position);
        let claimed = self.scanner.next_header()?.map_or(0, |(_, header)| header.size() as u32);
        let end = position + claimed;
        if claimed > PLAUSIBLE_BYTES && end < self.size && self.scanner.peek(end)?.is_none() {
            return Err(self.corrupt("the batch length is not plausible"));
        }
        self.scanner.skip_to(position);
        let checked = self.scanner.next_batch()?.map(|(_, it)| (Head::of(&it), it.verify_crc()));
        let Some((head, checksum)) = checked else { return Err(self.corrupt("no batch")) };
        checksum.map_err(|error| self.corrupt(error))?;
        self.flaw_end = Some(end);
        if !self.may_have(head) {
            let Head { base_offset, last_offset, .. } = head;
            return Err(self.corrupt(format!(
                "offsets {base_offset} to {last_offset} are out of order or outside the segment"
            )));
        }
        if head.base_offset > self.offsets.start {
            self.check_gap(head, end)?;
        }
        self.check_epoch(head, end)?;
        Ok(head)
    }

    fn may_have(&self, head: Head) -> bool {
        self.offsets.contains(&head.base_offset)
            && (head.base_offset..self.offsets.end).contains(&head.last_offset)
            && self.segment.can_hold(head.last_offset)
    }

    /// Checks that a batch after a gap has not moved up. It ends at the position `end`.
    fn check_gap(&mut self, head: Head, end: u32) -> Result<(), Error> {
        let Head { base_offset, last_offset, .. } = head;
        let lowest_end = self.offsets.start + (last_offset - base_offset) + 1;
        if end == self.size && self.offsets.end == i64::MAX {
            return match self.synced_offset {
                Some(synced) if synced == lowest_end && head.epoch.is_some() => Err(self.corrupt(
                    format!("the last batch has offset {base_offset}, but ended at {synced}"),
                )),
                _ => Ok(()),
            };
        }
        // A next batch that would overlap this one wherever it is, is corrupt itself.
        let overlaps = |next: &Head| (lowest_end..=last_offset).contains(&next.base_offset);
        let Some(next) = self.scanner.peek(end)?.filter(overlaps) else { return Ok(()) };
        if !is_good(self.segment, end)? {
            return Ok(());
        }
        // The next batch may have moved down instead, if there is room above it.
        let after = self.scanner.peek(end + next.size)?;
        let above = after.map_or(self.offsets.end, |after| after.base_offset);
        if above != i64::MAX && above.saturating_sub(1) > next.last_offset {
            self.flaw_end = Some(end + next.size);
        }
        Err(self.corrupt(format!(
            "the batch at offset {base_offset} overlaps the next batch at offset {}",
            next.base_offset
        )))
    }

    /// Checks that the leader epoch lies between those of the neighbours.
    fn check_epoch(&self, head: Head, end: u32) -> Result<(), Error> {
        let Some((before, epoch)) =
            self.epoch.zip(head.epoch).filter(|(before, epoch)| before != epoch)
        else {
            return Ok(());
        };
        let next = self.scanner.peek(end)?.filter(|next| next.base_offset > head.last_offset);
        match next.and_then(|next| next.epoch) {
            Some(after) if before <= after && !(before..=after).contains(&epoch) => {
                Err(self.corrupt(format!("leader epoch {epoch} is not from {before} to {after}")))
            }
            _ => Ok(()),
        }
    }

    fn corrupt(&self, reason: impl ToString) -> Error {
        Error::corrupt(self.segment.path(SegmentFile::Log), self.position.into(), reason)
    }

    /// After [`Walked::Corrupt`]: finds the extent of the corruption, and goes on behind it.
    pub(crate) fn skip_flaw(&mut self, reason: String) -> Result<Flaw, Error> {
        let end = self.flaw_end.take().map_or_else(|| self.find_intact(), Ok)?;
        let Range { start, end: end_offset } = self.offsets;
        let next_offset = match self.scanner.peek(end)? {
            Some(next) => next.base_offset.min(end_offset),
            None if end == self.size => end_offset,
            None => start,
        };
        let stretch = Stretch { position: self.position, end };
        self.position = end;
        Ok(Flaw { stretch, offsets: start..next_offset.max(start), reason, is_rejected: false })
    }

    /// Where the next intact batch begins. The length of the corrupt one is only a hint.
    fn find_intact(&self) -> Result<u32, Error> {
        if let Some(head) = self.scanner.peek(self.position)?
            && let end = self.position + head.size
            && let Some(next) = self.scanner.peek(end)?
            && next.base_offset.checked_sub(1) == Some(head.last_offset)
            && self.may_have(next)
            && is_good(self.segment, end)?
        {
            return Ok(end);
        }
        let mut budget = CHECKED_MAX;
        let mut bytes = Vec::new();
        // The chunks overlap, so that each base offset is whole in one of them.
        for from in (self.position + 1..self.size).step_by(SCAN_CHUNK) {
            bytes.resize(((self.size - from) as usize).min(SCAN_CHUNK + 7), 0);
            match self.segment.log().read_exact_at(&mut bytes, from.into()) {
                Err(Error::Corrupt { .. }) => break,
                read => read?,
            }
            for (position, window) in (from..).zip(bytes.windows(8)) {
                let base_offset = window.try_into().map_or(-1, i64::from_be_bytes);
                let has_length = || {
                    let length = bytes.get((position - from) as usize + 8..).unwrap_or_default();
                    !length.starts_with(&[0; 4])
                };
                if self.offsets.contains(&base_offset)
                    && self.segment.can_hold(base_offset)
                    && has_length()
                    && self.resumes_at(position, &mut budget)?
                {
                    return Ok(position);
                }
            }
        }
        Ok(self.size)
    }

    /// Whether an intact batch begins at `position`. One that is only the value of a record is neither
    /// where the corrupt batch says it ends, nor followed by another.
    fn resumes_at(&self, position: u32, budget: &mut u64) -> Result<bool, Error> {
        let head = self.scanner.peek(position)?.filter(|head| self.may_have(*head));
        let Some(head) = head else { return Ok(false) };
        let end = position + head.size;
        let is_claimed = || {
            let corrupt = self.scanner.peek(self.position);
            corrupt.map(|it| it.is_some_and(|it| self.position + it.size == position))
        };
        let is_followed = end == self.size
            || is_claimed()?
            || self.scanner.peek(end)?.is_some_and(|next| next.base_offset > head.last_offset);
        let Some(left) = budget.checked_sub(head.size.into()).filter(|_| is_followed) else {
            return Ok(false);
        };
        *budget = left;
        is_good(self.segment, position)
    }
}

/// Whether the batch at a position has a valid checksum, and offsets that fit the segment.
pub(crate) fn is_good(segment: &Arc<Segment>, position: u32) -> Result<bool, Error> {
    let mut scanner = Scanner::new(segment.log(), position, segment.size(), LOOKUP_CHUNK);
    match scanner.next_batch() {
        Ok(Some((_, batch))) => Ok(segment.can_hold(batch.base_offset())
            && segment.can_hold(batch.last_offset())
            && batch.verify_crc().is_ok()),
        Ok(None) | Err(Error::Corrupt { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
