//! Removing old segments: by log start, by size, by age, in this order (kafka-storage §5).

use std::fmt;
use std::sync::Arc;

use crate::Error;
use crate::log::read::LogReader;
use crate::log::{Log, producer_snapshot};
use crate::segment::Segment;
use crate::segment::list::Segments;
use crate::settings::CleanupSettings;

/// Segments that were removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Expired {
    pub segments: usize,
    /// Bytes of records in them.
    pub bytes: u64,
}

/// Which rule removes a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The segment is below the log start, which DeleteRecords or the leader moved.
    LogStart,
    /// The log is larger than `retention.bytes`.
    Size,
    /// The segment's largest timestamp and its last arrival are older than `retention.ms`.
    Time,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LogStart => "they are below the log start offset",
            Self::Size => "the log is larger than retention.bytes",
            Self::Time => "they are older than retention.ms",
        })
    }
}

/// The properties of a segment that the retention rules evaluate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Facts {
    size: u64,
    /// Base offset of the next segment; the log end for the last one.
    end_offset: i64,
    is_active: bool,
}

/// Counts the oldest segments for which `breaches` holds and that are entirely below the high
/// watermark. An empty active segment is never deleted.
fn deletable(
    segments: impl IntoIterator<Item = Facts>,
    high_watermark: i64,
    mut breaches: impl FnMut(usize, &Facts) -> Result<bool, Error>,
) -> Result<usize, Error> {
    let mut count = 0;
    for (index, facts) in segments.into_iter().enumerate() {
        let is_empty_active = facts.is_active && facts.size == 0;
        if is_empty_active || high_watermark < facts.end_offset || !breaches(index, &facts)? {
            break;
        }
        count = index + 1;
    }
    Ok(count)
}

fn facts(segments: &Segments, log_end_offset: i64) -> impl Iterator<Item = Facts> {
    let all = segments.all();
    all.iter().enumerate().map(move |(index, segment)| Facts {
        size: segment.size().into(),
        end_offset: all.get(index + 1).map_or(log_end_offset, |next| next.base_offset),
        is_active: index + 1 == all.len(),
    })
}

/// The age of a segment. Negative for timestamps in the future, which keep it until they have passed.
fn age_ms(segment: &Arc<Segment>, now_ms: i64) -> Result<i64, Error> {
    Ok(now_ms.saturating_sub(segment.latest_ms()?))
}

/// Takes the newest segments that fit into `limit` bytes, given their end offsets and sizes. Returns
/// their first offset, which is `start` if all fit, and their bytes.
pub fn newest_segments(start: i64, segments: &[(i64, u64)], limit: u64) -> (i64, u64) {
    let mut bytes = 0;
    for &(end, size) in segments.iter().rev() {
        if bytes + size > limit {
            return (end, bytes);
        }
        bytes += size;
    }
    (start, bytes)
}

impl LogReader {
    /// Of the segments that end within `offsets` or at its end, takes the newest that fit into
    /// `limit` bytes. Returns the first offset that they cover, and their bytes.
    pub fn newest_within(&self, offsets: std::ops::Range<i64>, limit: u64) -> (i64, u64) {
        let segments = self.segments.load();
        let all: Vec<Facts> = facts(&segments, self.log_end_offset()).collect();
        let ends = offsets.start.saturating_add(1)..=offsets.end;
        let within = all.iter().filter(|it| ends.contains(&it.end_offset));
        let sizes = Vec::from_iter(within.map(|it| (it.end_offset, it.size)));
        newest_segments(offsets.start, &sizes, limit)
    }

    /// Preloads what [`Log::delete_old_segments`] needs, so that it does not block on disk I/O.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn prepare_expiry(&self, cleanup: &CleanupSettings, now_ms: i64) -> Result<(), Error> {
        if !cleanup.delete || cleanup.retention_ms < 0 {
            return Ok(());
        }
        self.with_segments(|segments| {
            // Most idle logs have only an empty segment, whose age would cost a system call.
            for segment in segments.all().iter().filter(|segment| segment.size() > 0) {
                let age_ms = age_ms(segment, now_ms)?;
                if age_ms < 0 {
                    tracing::warn!(
                        log = %segment.log().path().display(),
                        "a segment has a timestamp {} ms in the future; time-based retention \
                         will not delete it before then",
                        age_ms.saturating_neg()
                    );
                }
                if age_ms <= cleanup.retention_ms {
                    break;
                }
            }
            Ok(())
        })
    }
}

impl Log {
    /// Removes the expired segments, whole and oldest first; the log then starts at the first one
    /// that stays. If all have expired, the log rolls first. Files are renamed now and removed
    /// after `file.delete.delay.ms`.
    ///
    /// # Errors
    /// A file cannot be read or renamed.
    pub fn delete_old_segments(
        &mut self,
        cleanup: &CleanupSettings,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<Expired, Error> {
        self.home().check_open()?;
        let mut expired = Expired::default();
        let counts =
            self.count_expired(cleanup, self.log_start_offset(), high_watermark, now_ms)?;
        for (count, rule) in counts.into_iter().zip([Rule::LogStart, Rule::Size, Rule::Time]) {
            self.delete_first(count, rule, &mut expired, now_ms)?;
        }
        Ok(expired)
    }

    /// The base offset of the first segment that [`Self::delete_old_segments`] would leave, if the log
    /// started at `log_start_offset`.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn first_unexpired(
        &self,
        cleanup: &CleanupSettings,
        log_start_offset: i64,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<i64, Error> {
        self.home().check_open()?;
        let counts = self.count_expired(cleanup, log_start_offset, high_watermark, now_ms)?;
        let (segments, end) = (self.shared.segments.load_full(), self.log_end_offset());
        Ok(segments.all().get(counts.iter().sum::<usize>()).map_or(end, |it| it.base_offset))
    }

    /// How many segments each [`Rule`] removes, after those before it.
    fn count_expired(
        &self,
        cleanup: &CleanupSettings,
        log_start_offset: i64,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<[usize; 3], Error> {
        let (segments, end) = (self.shared.segments.load_full(), self.log_end_offset());
        let below = deletable(facts(&segments, end), high_watermark, |_, facts| {
            Ok(!facts.is_active && facts.end_offset <= log_start_offset)
        })?;
        // The limits of a tiered log apply to both tiers, which this log does not see.
        if !cleanup.delete || self.settings.tiered {
            return Ok([below, 0, 0]);
        }
        let mut large = 0;
        if let Ok(retention) = u64::try_from(cleanup.retention_bytes) {
            let size: u64 = facts(&segments, end).skip(below).map(|it| it.size).sum();
            let mut excess = size.checked_sub(retention);
            large = deletable(facts(&segments, end).skip(below), high_watermark, |_, facts| {
                excess = excess.and_then(|excess| excess.checked_sub(facts.size));
                Ok(excess.is_some())
            })?;
        }
        // The age of a segment says nothing about missing records after it.
        if cleanup.retention_ms < 0 || self.is_incomplete() {
            return Ok([below, large, 0]);
        }
        let gone = below + large;
        let old = deletable(facts(&segments, end).skip(gone), high_watermark, |index, _| {
            Ok(age_ms(&segments.all()[gone + index], now_ms)? > cleanup.retention_ms)
        })?;
        Ok([below, large, old])
    }

    fn delete_first(
        &mut self,
        count: usize,
        rule: Rule,
        expired: &mut Expired,
        now_ms: i64,
    ) -> Result<(), Error> {
        if count == 0 {
            return Ok(());
        }
        if count == self.shared.segments.load().all().len() {
            self.roll(now_ms)?;
        }
        let active = self.active_segment();
        if active.size() == 0 {
            // The active segment's file name may become the only record of the log end offset.
            active.create_files()?;
        }
        self.directory_changed = true;
        let segments = self.shared.segments.load_full();
        let (gone, kept) = segments.all().split_at(count);
        let Some(start) = kept.first().map(|segment| segment.base_offset) else { return Ok(()) };
        let bytes = gone.iter().map(|segment| u64::from(segment.size())).sum::<u64>();
        self.prepare_recovery_point(start)?;
        self.advance_log_start_offset(start)?;
        self.layout.remove_first(count);
        self.recovery_point = self.recovery_point.max(start);
        gone.iter().try_for_each(|segment| self.discard(segment, now_ms))?;
        self.rolled.retain(|segment| !segment.is_discarded());
        producer_snapshot::remove_old(self);
        tracing::info!(
            log = %self.path().display(),
            "deleted {count} segments ({bytes} bytes) because {rule}; the log start offset is \
             now {}",
            self.log_start_offset()
        );
        expired.segments += count;
        expired.bytes += bytes;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ends: &[(i64, u64)], high_watermark: i64, breaching: usize, expected: usize) {
        let last = ends.len() - 1;
        let facts = ends.iter().enumerate().map(|(index, &(end_offset, size))| Facts {
            size,
            end_offset,
            is_active: index == last,
        });
        let count = deletable(facts, high_watermark, |index, _| Ok(index < breaching)).unwrap();
        assert_eq!(count, expected);
    }

    #[test]
    fn kafka_storage_5_only_a_front_below_the_high_watermark_goes() {
        let log = [(10, 5), (20, 5), (30, 5), (35, 5)];
        check(&log, 35, 0, 0);
        check(&log, 35, 2, 2);
        check(&log, 35, 4, 4);
        check(&log, 34, 4, 3);
        check(&log, 19, 4, 1);
        check(&log, 9, 4, 0);
    }

    #[test]
    fn kafka_storage_5_an_empty_active_segment_stays() {
        check(&[(10, 5), (10, 0)], 10, 2, 1);
        check(&[(0, 0)], 0, 1, 0);
    }
}
