//! Finds the cleanable range of a log.

use std::sync::Arc;

use super::plan::{self, Bounds, Cleanable, Piece};
use crate::Error;
use crate::log::Log;
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::settings::CleanupSettings;

/// A point-in-time view of a log, taken under the partition's lock and evaluated outside it.
#[derive(Debug)]
pub struct Survey {
    segments: Arc<Segments>,
    bounds: Bounds,
}

impl Survey {
    /// Captures the current state of a log. Nothing at or above the last stable offset is cleaned.
    pub fn of(log: &Log, last_stable_offset: i64) -> Self {
        Self {
            segments: log.shared.segments.load_full(),
            bounds: Bounds {
                log_start_offset: log.log_start_offset(),
                log_end_offset: log.log_end_offset(),
                last_stable_offset,
                cleaned_up_to: log.cleaned_up_to(),
            },
        }
    }

    /// What a cleaning would cover now (kafka-storage 6.1, 6.2). Reads timestamps from the disk if
    /// the compaction lag settings require them.
    ///
    /// # Errors
    /// A file cannot be read, or is corrupt.
    pub fn cleanable(&self, cleanup: &CleanupSettings, now_ms: i64) -> Result<Cleanable, Error> {
        let (first_dirty_offset, is_invalid) = plan::first_dirty_offset(&self.bounds);
        let Some((active, closed)) = self.segments.all().split_last() else {
            unreachable!("a log has at least one segment");
        };
        if is_invalid && !cleanup.delete {
            tracing::warn!(
                log = %active.home.path().display(),
                "compacting from the log start offset {first_dirty_offset}, because the cleaner \
                 checkpoint ({:?}) is outside the log",
                self.bounds.cleaned_up_to
            );
        }
        let dirty = if first_dirty_offset <= active.base_offset {
            let after = closed.partition_point(|segment| segment.base_offset <= first_dirty_offset);
            let holds = first_dirty_offset < active.base_offset;
            &closed[if holds { after.saturating_sub(1) } else { after }..]
        } else {
            &[]
        };
        let pieces: Vec<Piece> = closed.iter().map(|segment| piece(segment)).collect();
        Ok(plan::cleanable(
            &pieces,
            active.base_offset,
            &self.bounds,
            first_too_young(dirty, cleanup, now_ms)?,
            overdue_ms(dirty, cleanup, now_ms)?,
        ))
    }
}

fn piece(segment: &Segment) -> Piece {
    Piece::new(segment.base_offset, segment.size().into())
}

/// The first segment that has a timestamp `min.compaction.lag.ms` protects.
fn first_too_young(
    dirty: &[Arc<Segment>],
    cleanup: &CleanupSettings,
    now_ms: i64,
) -> Result<Option<i64>, Error> {
    if cleanup.min_compaction_lag_ms <= 0 {
        return Ok(None);
    }
    let protected = now_ms.saturating_sub(cleanup.min_compaction_lag_ms);
    for segment in dirty {
        let largest = segment.largest_timestamp()?;
        let latest = if largest >= 0 { largest } else { segment.modified_ms()? };
        if latest > protected {
            return Ok(Some(segment.base_offset));
        }
    }
    Ok(None)
}

/// By how many ms the start of the oldest segment is past `max.compaction.lag.ms`, or 0. Segments
/// whose first batch has no timestamp do not count.
fn overdue_ms(
    dirty: &[Arc<Segment>],
    cleanup: &CleanupSettings,
    now_ms: i64,
) -> Result<i64, Error> {
    if cleanup.max_compaction_lag_ms == i64::MAX {
        return Ok(0);
    }
    let limit = now_ms.saturating_sub(cleanup.max_compaction_lag_ms.max(0));
    let mut overdue_ms = 0;
    for segment in dirty {
        let mut scanner = Scanner::new(segment.log(), 0, segment.size(), LOOKUP_CHUNK);
        let first = scanner.next_header()?.map(|(_, batch)| batch.max_timestamp());
        if let Some(timestamp) = first.filter(|timestamp| *timestamp > 0) {
            overdue_ms = overdue_ms.max(limit.saturating_sub(timestamp));
        }
    }
    Ok(overdue_ms)
}
