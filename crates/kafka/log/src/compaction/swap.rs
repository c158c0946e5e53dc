//! Putting a cleaned segment in the place of its sources (kafka-storage 3.6).

use std::sync::Arc;

use super::output::remove_files;
use crate::log::{Log, producer_snapshot};
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::{Error, SegmentFileStage};

/// A synced cleaned segment, and the segments that it replaces.
#[derive(Debug)]
#[must_use]
pub struct Replacement {
    pub(crate) cleaned: Arc<Segment>,
    pub(crate) sources: Vec<Arc<Segment>>,
    /// The log's truncation count when the cleaning began.
    pub(crate) truncations: u64,
    is_done: bool,
}

impl Replacement {
    pub(crate) fn new(cleaned: Arc<Segment>, sources: Vec<Arc<Segment>>, truncations: u64) -> Self {
        Self { cleaned, sources, truncations, is_done: false }
    }

    /// Replaces the source segments with the cleaned one. Returns `false` if the log was truncated,
    /// or its oldest segments deleted, since the cleaning began.
    ///
    /// File systems keep the order of renames within a directory, so a crash leaves one of these:
    /// the sources; the cleaned segment as `.swap` beside some of its sources, which the next start
    /// removes; the cleaned segment.
    ///
    /// # Errors
    /// A file cannot be renamed.
    pub fn put_in_place(&mut self, log: &mut Log, now_ms: i64) -> Result<bool, Error> {
        log.home().check_open()?;
        let segments = log.shared.segments.load_full();
        let Some(range) = find(&segments, &self.sources) else { return Ok(false) };
        if self.truncations != log.home().truncations() {
            return Ok(false);
        }
        let cleaned = self.cleaned.clone();
        cleaned.rename(SegmentFileStage::Swap)?;
        self.is_done = true;
        // Publish the list first: a reader that finds a source missing retries with the new list.
        log.layout.replace(range, cleaned.clone());
        log.aborted_segments_changed |= self.sources.iter().any(|source| source.has_aborted());
        for source in &self.sources {
            log.discard(source, now_ms)?;
        }
        cleaned.rename(SegmentFileStage::Live)?;
        log.rolled.retain(|segment| !segment.is_discarded());
        producer_snapshot::remove_old(log);
        Ok(true)
    }

    /// Makes the new names durable. Blocks on disk I/O.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn sync(&self) -> Result<(), Error> {
        let home = &self.cleaned.home;
        let path = home.path();
        home.checked(&path, home.dir.files().sync_dir(&path))
    }
}

impl Drop for Replacement {
    fn drop(&mut self) {
        if !self.is_done {
            remove_files(&self.cleaned);
        }
    }
}

/// The index range of the sources, if all are still in the log and contiguous.
fn find(segments: &Segments, sources: &[Arc<Segment>]) -> Option<std::ops::Range<usize>> {
    let first = sources.first()?;
    let all = segments.all();
    let start = all.iter().position(|segment| Arc::ptr_eq(segment, first))?;
    let range = start..start + sources.len();
    let found = all.get(range.clone())?;
    let same = found.iter().zip(sources).all(|(found, source)| Arc::ptr_eq(found, source));
    // The active segment is never a source.
    (same && range.end < all.len()).then_some(range)
}
