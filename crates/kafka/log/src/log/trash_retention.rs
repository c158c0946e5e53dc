//! Retention goes on in the trash, so that no record lives longer because it was deleted.
//!
//! A trashed segment has an empty file whose name is the time from which its age counts. So it expires
//! without its log and its encryption key, which a deleted topic or a moved replica no longer has.

use std::io;
use std::path::Path;

use env::{Files, OpenOptions};
use wire::Uuid;

use crate::log::Log;
use crate::{CleanupSettings, Error, LogDir, TrashItem, TrashKind};

const LATEST_PREFIX: &str = "latest-";

/// Records the time from which the age of the segment in `directory` counts.
pub(super) fn write_latest_ms(files: &Files, directory: &Path, latest_ms: i64) -> io::Result<()> {
    let path = directory.join(format!("{LATEST_PREFIX}{latest_ms}"));
    files.open(path, OpenOptions::truncate()).map(drop)
}

/// Release 0.2.0 recorded no time. The age then counts from the removal.
fn read_latest_ms(files: &Files, item: &TrashItem) -> i64 {
    let entries = files.read_dir(&item.path).unwrap_or_default();
    let parse = |name: &str| name.strip_prefix(LATEST_PREFIX)?.parse().ok();
    entries.iter().find_map(|entry| parse(&entry.name)).unwrap_or(item.deleted_ms)
}

impl CleanupSettings {
    /// Whether `retention.ms` has passed for a segment whose age counts from `latest_ms`.
    pub fn has_expired(&self, latest_ms: i64, now_ms: i64) -> bool {
        self.delete
            && self.retention_ms >= 0
            && now_ms.saturating_sub(latest_ms) > self.retention_ms
    }
}

/// The log that continues a partition's trashed segments.
#[derive(Clone, Copy, Debug)]
pub struct LiveLog {
    first_offset: i64,
    bytes: u64,
}

impl LiveLog {
    /// For a deleted topic, or a replica that has moved.
    pub const NONE: Self = Self { first_offset: i64::MAX, bytes: 0 };

    pub fn of(log: &Log) -> Self {
        Self { first_offset: log.first_segment_base_offset(), bytes: log.size() }
    }
}

impl LogDir {
    /// Erases the trashed segments of a partition that `cleanup` would have removed from its log.
    /// Returns the offset at which they ended. Blocks on disk I/O.
    pub fn trash_expire_segments(
        &self,
        topic_id: Uuid,
        partition: i32,
        cleanup: &CleanupSettings,
        live: LiveLog,
        now_ms: i64,
    ) -> Option<i64> {
        let retention_bytes = u64::try_from(cleanup.retention_bytes).unwrap_or(u64::MAX);
        if !cleanup.delete || (cleanup.retention_ms < 0 && cleanup.retention_bytes < 0) {
            return None;
        }
        // A removal links its segments before it takes them from the log. They must not count twice.
        let segments = self.trash_segments(topic_id, partition, live.first_offset);
        let mut later_bytes = live.bytes + segments.iter().map(|item| item.bytes).sum::<u64>();
        let expired = segments.iter().take_while(|item| {
            later_bytes -= item.bytes;
            later_bytes >= retention_bytes
                || cleanup.has_expired(read_latest_ms(self.files(), item), now_ms)
        });
        let TrashKind::Segment { end_offset, .. } = expired.last()?.kind else { return None };
        let ends = 0..end_offset + 1;
        self.discard_items(self.trash_take_segments(topic_id, partition, ends, &|_| true));
        Some(end_offset)
    }
}

/// What retention by time leaves of a log that no longer grows.
#[derive(Debug)]
pub(crate) struct Unexpired {
    pub(crate) start_offset: i64,
    pub(crate) bytes: u64,
    /// The time from which the age of the first segment counts; `i64::MAX` without records.
    pub(crate) first_segment_ms: i64,
}

impl Log {
    /// The time from which the age of the first segment counts, if that needs no disk I/O.
    pub(crate) fn known_first_segment_ms(&self) -> Option<i64> {
        if self.size() == 0 {
            return Some(i64::MAX);
        }
        let segments = self.shared.segments.load();
        let is_below_start = segments.all().get(1).map(|next| next.base_offset);
        if is_below_start.is_some_and(|end| end <= self.log_start_offset()) {
            return None;
        }
        let first = segments.first();
        Some(first.known_largest_timestamp()?.max(first.known_arrived_ms()?))
    }

    /// Unlike the retention of a live log, this also covers the local segments of a tiered one.
    pub(crate) fn unexpired(
        &self,
        cleanup: &CleanupSettings,
        now_ms: i64,
    ) -> Result<Unexpired, Error> {
        let segments = self.shared.segments.load_full();
        let all = segments.all();
        let mut bytes = self.size();
        for (index, segment) in all.iter().enumerate() {
            let next = all.get(index + 1);
            let is_below_start = next.is_some_and(|it| it.base_offset <= self.log_start_offset());
            if segment.size() > 0 && !is_below_start {
                let first_segment_ms = segment.latest_ms()?;
                if !cleanup.has_expired(first_segment_ms, now_ms) {
                    // A tiered log starts below its first local segment.
                    let first_offset = if index == 0 { 0 } else { segment.base_offset };
                    let start_offset = first_offset.max(self.log_start_offset());
                    return Ok(Unexpired { start_offset, bytes, first_segment_ms });
                }
            }
            bytes -= u64::from(segment.size());
        }
        // The records of a tiered log with only an empty segment are all in the store.
        let start_offset =
            if self.size() == 0 { self.log_start_offset() } else { self.log_end_offset() };
        Ok(Unexpired { start_offset, bytes: 0, first_segment_ms: i64::MAX })
    }
}
