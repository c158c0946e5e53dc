//! Bit rot: the corrupt ranges of closed segments. Reads stop before them.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use records::BatchView;
use sorting::SharedSort as _;

use crate::segment::Segment;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::{Error, SegmentFile};

/// A range of a segment file that holds no batches, or batches that must not be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stretch {
    pub(crate) position: u32,
    pub(crate) end: u32,
}

/// The known corrupt ranges of a segment, by position. Allocates nothing if there are none.
#[derive(Debug, Default)]
pub(crate) struct Rot(OnceLock<Box<Mutex<Vec<Stretch>>>>);

impl Rot {
    /// The first corrupt range that ends above `position`.
    pub(crate) fn from(&self, position: u32) -> Option<Stretch> {
        let known = self.0.get()?.lock();
        known.iter().find(|stretch| stretch.end > position).copied()
    }

    /// The corrupt range that contains `position`.
    pub(crate) fn at(&self, position: u32) -> Option<Stretch> {
        self.from(position).filter(|stretch| stretch.position <= position)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.get().is_none_or(|known| known.lock().is_empty())
    }

    /// Removes a range that was repaired.
    pub(crate) fn remove(&self, mended: Stretch) {
        if let Some(known) = self.0.get() {
            known.lock().retain(|stretch| *stretch != mended);
        }
    }

    /// Records a corrupt range. Returns whether it is new.
    fn add(&self, stretch: Stretch) -> bool {
        let mut known = self.0.get_or_init(Box::default).lock();
        let is_new = !known.contains(&stretch);
        if is_new {
            known.push(stretch);
            known.shared_sort_by_key(|stretch| stretch.position);
        }
        is_new
    }
}

impl Clone for Rot {
    fn clone(&self) -> Self {
        let copy = Self::default();
        let known = self.0.get().map(|known| known.lock().clone());
        known.into_iter().flatten().for_each(|stretch| {
            copy.add(stretch);
        });
        copy
    }
}

/// A batch that was found to be corrupt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RottenBatch {
    pub path: PathBuf,
    /// The position of the batch in the file.
    pub position: u64,
    /// The position of the next readable batch.
    pub end: u64,
    /// No record from this offset on up to the next batch can be read.
    pub offset: i64,
    pub reason: String,
}

impl RottenBatch {
    /// Reports the corrupt batch in the server log.
    pub fn report(&self) {
        let Self { path, position, end, offset, reason } = self;
        tracing::error!(
            "{} is corrupt at byte {position}: {reason}; records from offset {offset} up to byte \
             {end} will not be served",
            path.display()
        );
    }
}

/// Records a corrupt batch at a position of a closed segment, for the caller to log. Returns `None`
/// if it was already known.
pub(crate) fn note(
    segment: &Arc<Segment>,
    position: u32,
    offset: i64,
    reason: String,
) -> Result<Option<RottenBatch>, Error> {
    let end = match whole_at(segment, position)? {
        // The batch size is correct if a valid batch or the segment end follows.
        Some(end) if end == segment.size() || is_good(segment, end)? => end,
        _ => resume_after(segment, position)?,
    };
    let is_new = segment.rot.add(Stretch { position, end });
    let path = segment.path(SegmentFile::Log);
    let (position, end) = (position.into(), end.into());
    Ok(is_new.then_some(RottenBatch { path, position, end, offset, reason }))
}

/// Where the batch at a position ends, if its header can be read.
fn whole_at(segment: &Arc<Segment>, position: u32) -> Result<Option<u32>, Error> {
    let mut scanner = Scanner::new(segment.log(), position, segment.size(), LOOKUP_CHUNK);
    match scanner.next_header() {
        Ok(Some((_, header))) => Ok(Some(position + header.size() as u32)),
        Ok(None) | Err(Error::Corrupt { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether the batch at a position is intact.
pub(crate) fn is_good(segment: &Arc<Segment>, position: u32) -> Result<bool, Error> {
    let mut scanner = Scanner::new(segment.log(), position, segment.size(), LOOKUP_CHUNK);
    match scanner.next_batch() {
        Ok(Some((_, batch))) => Ok(is_sound(segment, &batch)),
        Ok(None) | Err(Error::Corrupt { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Bytes after a corrupt batch that are searched for the next one.
const SEARCH_MAX: u32 = 4 << 20;
/// The maximum bytes checksummed in that search: records may be crafted to look like batches.
const CHECKED_MAX: usize = 64 << 20;

/// Where the next valid batch begins when the size of the one at `position` is not to be trusted.
pub(crate) fn resume_after(segment: &Arc<Segment>, position: u32) -> Result<u32, Error> {
    let indexed = indexed_after(segment, position)?;
    if indexed - position > SEARCH_MAX {
        return Ok(indexed);
    }
    let mut bytes = vec![0; (indexed - position) as usize];
    segment.log().read_exact_at(&mut bytes, position.into())?;
    let mut left = CHECKED_MAX;
    let found = (1..bytes.len()).find(|at| leads_to_end(segment, &bytes, *at, &mut left));
    Ok(found.map_or(indexed, |at| position + at as u32))
}

/// Whether contiguous valid batches run from `at` to the end of `bytes`. Checks at most `left`
/// bytes.
fn leads_to_end(segment: &Segment, bytes: &[u8], mut at: usize, left: &mut usize) -> bool {
    while at < bytes.len() {
        let Ok(Some(batch)) = BatchView::first(&bytes[at..]) else { return false };
        let Some(rest) = left.checked_sub(batch.size()) else { return false };
        *left = rest;
        if !is_sound(segment, &batch) {
            return false;
        }
        at += batch.size();
    }
    true
}

fn is_sound(segment: &Segment, batch: &BatchView<'_>) -> bool {
    segment.can_hold(batch.base_offset())
        && segment.can_hold(batch.last_offset())
        && batch.verify_crc().is_ok()
}

/// The next indexed position with a valid batch; the end of the segment if there is none.
fn indexed_after(segment: &Arc<Segment>, position: u32) -> Result<u32, Error> {
    let io = segment.io(SegmentFile::OffsetIndex);
    let (mut nth, _) = segment.offsets.search(io, |entry| entry.position <= position)?;
    while let Some(entry) = segment.offsets.get(io, nth)? {
        if entry.position > position
            && entry.position < segment.size()
            && is_good(segment, entry.position)?
        {
            return Ok(entry.position);
        }
        nth += 1;
    }
    Ok(segment.size())
}
