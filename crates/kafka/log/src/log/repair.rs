//! Rebuilds indexes that are inconsistent with their log.

use std::sync::Arc;

use crate::log::Log;
use crate::log::recovery::cut_file;
use crate::log::scrub;
use crate::segment::Segment;
use crate::segment::active::Active;
use crate::segment::scan::{SCAN_CHUNK, Scanner};
use crate::{Error, LogSettings, SegmentFile};

/// An index rebuild: [`run`](Self::run) it on a thread that may block, then pass the result to
/// [`Repaired::put_in_place`].
#[derive(Debug)]
#[must_use]
pub struct RepairJob {
    segment: Arc<Segment>,
    settings: Arc<LogSettings>,
}

/// A segment with new indexes, from a [`RepairJob`].
#[derive(Debug)]
#[must_use]
pub struct Repaired {
    old: Arc<Segment>,
    new: Arc<Segment>,
}

impl RepairJob {
    /// Returns a job for the first closed segment with inconsistent indexes, if any. Until it
    /// completes, reads bypass those indexes and are slower.
    pub fn of(log: &Log) -> Option<Self> {
        let segments = log.shared.segments.load();
        let (_, closed) = segments.all().split_last()?;
        let segment = closed.iter().find(|segment| segment.is_suspect())?.clone();
        Some(Self { segment, settings: log.settings.clone() })
    }

    /// Reads the segment and rebuilds its indexes in memory.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline.
    pub fn run(self) -> Result<Repaired, Error> {
        let new = reindex(&self.segment, &self.settings)?;
        Ok(Repaired { old: self.segment, new })
    }
}

impl Log {
    /// Flags the log directory again if an index is still inconsistent: it could not be rebuilt
    /// yet, or belongs to the active segment.
    pub fn keep_distrusted(&self) {
        if self.shared.segments.load().all().iter().any(|segment| segment.is_suspect()) {
            self.dir().note_distrusted();
        }
    }
}

impl Repaired {
    /// Writes the new indexes and puts the repaired segment in the place of the old one, if that is
    /// still there: else the files may belong to its successor by now.
    ///
    /// # Errors
    /// [`Error::Io`]: the log directory is offline, or full.
    pub fn put_in_place(self, log: &mut Log) -> Result<(), Error> {
        let Self { old, new } = self;
        let segments = log.shared.segments.load_full();
        if let Some(index) = segments.all().iter().position(|segment| Arc::ptr_eq(segment, &old)) {
            write_indexes(&old, &new)?;
            log.layout.replace(index..index + 1, new);
        }
        Ok(())
    }
}

/// Rebuilds the indexes of a closed segment from its batches.
pub(crate) fn rebuild_indexes(
    segment: &Arc<Segment>,
    settings: &LogSettings,
) -> Result<Arc<Segment>, Error> {
    let reindexed = reindex(segment, settings)?;
    write_indexes(segment, &reindexed)?;
    Ok(reindexed)
}

/// Returns the segment with its indexes rebuilt in memory. A corrupt segment is indexed as far as
/// it is readable.
fn reindex(segment: &Arc<Segment>, settings: &LogSettings) -> Result<Arc<Segment>, Error> {
    // An index entry from a corrupt header would misdirect reads.
    scrub::find(segment, None)?;
    let rebuilt = Arc::new(segment.reindexed());
    let mut active = Active::new(0, 0);
    let mut scanner = Scanner::new(segment.log(), 0, segment.size(), SCAN_CHUNK);
    let mut next_offset = segment.base_offset;
    loop {
        if let Some(stretch) = segment.rot.at(scanner.position()) {
            scanner.skip_to(stretch.end);
            continue;
        }
        match scanner.next_header() {
            Ok(Some((position, batch))) => {
                active.appended(&rebuilt, &batch, position, settings.index_interval_bytes)?;
                next_offset = batch.next_offset();
            }
            Ok(None) => break,
            Err(error @ Error::Corrupt { .. }) => {
                tracing::error!("{error}; cannot read records from offset {next_offset} onward");
                break;
            }
            Err(error) => return Err(error),
        }
    }
    active.index_time(&rebuilt)?;
    rebuilt.publish(next_offset, segment.size());
    rebuilt.set_has_aborted(segment.has_aborted());
    Ok(rebuilt)
}

/// Overwrites the old index files with the rebuilt indexes.
fn write_indexes(segment: &Arc<Segment>, reindexed: &Arc<Segment>) -> Result<(), Error> {
    segment.unshare_indexes()?;
    cut_file(segment, SegmentFile::OffsetIndex, 0)?;
    cut_file(segment, SegmentFile::TimeIndex, 0)?;
    reindexed.create_files()?;
    reindexed.offsets.write_out(reindexed.io(SegmentFile::OffsetIndex))?;
    reindexed.times.write_out(reindexed.io(SegmentFile::TimeIndex))?;
    reindexed.offsets.release();
    reindexed.times.release();
    segment.close_files();
    Ok(())
}
