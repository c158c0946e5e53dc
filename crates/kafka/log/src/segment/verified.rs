//! Verifies the batches that a read is about to return.
//!
//! What was verified within the last second is still in the page cache, and is not read again. So a
//! fetch that waits, a share group that takes a few records at a time, and several consumers of the same
//! records pay once.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::segment::Segment;
use crate::segment::rot;
use crate::segment::scan::{LOOKUP_CHUNK, SCAN_CHUNK};
use crate::segment::walk::{Walk, Walked};
use crate::{Error, ReadRequest};

const VALID_MS: i64 = 1_000;
/// For readers at different positions of one segment.
const WINDOWS_MAX: usize = 8;

/// Consecutive intact batches.
#[derive(Clone, Debug)]
struct Window {
    offsets: Range<i64>,
    /// The position after the last one.
    end: u32,
    /// When the first one was verified.
    since_ms: i64,
}

/// What was verified of a segment lately. Allocates nothing until then.
#[derive(Debug, Default)]
pub(crate) struct Verified(OnceLock<Box<Mutex<Vec<Window>>>>);

impl Verified {
    /// The window that has `offset`, or ends at it.
    fn find(&self, offset: i64, now_ms: i64) -> Option<Window> {
        let mut windows = self.0.get()?.lock();
        windows.retain(|it| now_ms.abs_diff(it.since_ms) < VALID_MS.unsigned_abs());
        windows.iter().rfind(|it| (it.offsets.start..=it.offsets.end).contains(&offset)).cloned()
    }

    fn put(&self, window: Window) {
        let mut windows = self.0.get_or_init(Box::default).lock();
        windows.retain(|it| it.offsets.start != window.offsets.start);
        if windows.len() == WINDOWS_MAX {
            windows.remove(0);
        }
        windows.push(window);
    }
}

/// The verification of one read.
pub(crate) struct Verification<'a> {
    /// Without a time, nothing is remembered.
    pub(crate) now_ms: Option<i64>,
    /// Whether the segments are still the log's. A truncation changes the files under a reader.
    pub(crate) is_current: &'a dyn Fn() -> bool,
}

impl Verification<'_> {
    /// Checks each batch of `segment` that begins within what `request` may return, and records those
    /// that are corrupt. The read then stops before them.
    pub(crate) fn run(
        &self,
        segment: &Arc<Segment>,
        next_segment: Option<i64>,
        request: &ReadRequest,
    ) -> Result<(), Error> {
        let ReadRequest { offset, bound, max_bytes, .. } = *request;
        let chunk = (max_bytes as usize).saturating_add(2 * LOOKUP_CHUNK).min(SCAN_CHUNK);
        let mut walk = Walk::with_chunk(segment, next_segment, chunk);
        let window = self.now_ms.and_then(|now_ms| segment.verified.find(offset, now_ms));
        // The position of the first batch of the read.
        let mut start = None;
        match &window {
            Some(window) => {
                walk.go_to(window.end, window.offsets.end);
                if offset < window.offsets.end {
                    start = segment.locate(offset, window.end)?.map(|batch| batch.position);
                }
            }
            None => walk.go_below(offset)?,
        }
        let mut intact = None;
        while start.is_none_or(|start: u32| {
            walk.position() < start.saturating_add(max_bytes) && walk.next_offset() < bound
        }) {
            match walk.step()? {
                None => break,
                Some(Walked::Intact(position, batch)) if batch.last_offset() >= offset => {
                    start = start.or(Some(position));
                    intact = Some((position + batch.size() as u32, batch.next_offset()));
                    continue;
                }
                Some(Walked::Intact(..)) => continue,
                Some(Walked::Known(_)) => {}
                Some(Walked::Corrupt(reason)) => self.note(segment, &mut walk, reason)?,
            }
            if start.is_some() {
                break;
            }
        }
        if let Some(((end, next_offset), now_ms)) = intact.zip(self.now_ms) {
            let (first, since_ms) =
                window.map_or((offset, now_ms), |it| (it.offsets.start, it.since_ms));
            segment.verified.put(Window { offsets: first..next_offset, end, since_ms });
        }
        Ok(())
    }

    fn note(&self, segment: &Segment, walk: &mut Walk<'_>, reason: String) -> Result<(), Error> {
        let flaw = walk.skip_flaw(reason)?;
        if !(self.is_current)() {
            // The caller repeats the read with the current segments.
            return Err(Error::Closed { path: segment.home.path() });
        }
        rot::note(segment, flaw);
        Ok(())
    }
}
