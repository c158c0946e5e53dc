//! Decides which chunks of a partition's earlier copy are still right.

use std::ops::Range;

use crate::manifest::{Partition, Topic};

/// A compacted partition is read anew when its chunks have doubled, and grown by this much.
const GROWTH_BYTES: u64 = 16 << 20;
/// It is also read anew after this time, so that what compaction has erased leaves the backups.
const REFRESH_MS: i64 = 7 * 86_400_000;
/// For the clocks of the brokers and of the backup.
pub(super) const SKEW_MS: i64 = 60_000;

/// Returns what of `earlier` is the beginning of a log that now has `range`. `topics` is its topic
/// then and now.
pub(super) fn reuse(
    earlier: Option<Partition>,
    topics: [&Topic; 2],
    range: Range<i64>,
    now_ms: i64,
) -> Partition {
    let start = range.start;
    let is_usable = |it: &Partition| {
        let is_intact = |topic: &&Topic| {
            // Compaction removes a tombstone or a transaction marker after this time. If one was
            // never read, what it deletes or aborts would come back.
            let may_have_missed = now_ms.saturating_sub(it.time_ms).saturating_add(SKEW_MS)
                >= topic.delete_retention_ms;
            let has_grown =
                it.bytes() > it.full_bytes.saturating_mul(2).saturating_add(GROWTH_BYTES);
            let is_recent = now_ms.saturating_sub(it.full_ms) < REFRESH_MS;
            !topic.is_compacted
                || (is_recent && (it.end == range.end || !(may_have_missed || has_grown)))
        };
        it.start <= start && start < it.end && it.end <= range.end && topics.iter().all(is_intact)
    };
    match earlier.filter(is_usable) {
        Some(mut kept) => {
            kept.chunks.retain(|chunk| chunk.end > start);
            Partition { start, full_ms: kept.full_ms.max(1), ..kept }
        }
        None => Partition::empty(start, now_ms),
    }
}

/// Whether a chunk of `earlier` may have records both below `start` and from it on.
pub(super) fn straddles(earlier: &Partition, start: i64) -> bool {
    // The releases that stored no `full_ms` never trimmed a chunk.
    let trimmed_to = if earlier.full_ms == 0 { 0 } else { earlier.start };
    trimmed_to < start && earlier.chunks.iter().all(|chunk| chunk.end != start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Chunk;

    const HOUR: i64 = 3_600_000;

    /// The end offsets of the chunks that are kept of offsets 10 to 30.
    fn kept(is_compacted: bool, size: u32, range: Range<i64>, now_ms: i64) -> Vec<i64> {
        let chunks = [20, 30].map(|end| Chunk { end, size, ..Chunk::default() }).into();
        let earlier =
            Partition { start: 10, end: 30, full_bytes: 100, chunks, ..Partition::default() };
        let topic = Topic { is_compacted, delete_retention_ms: 24 * HOUR, ..Topic::default() };
        reuse(Some(earlier), [&topic, &topic], range, now_ms)
            .chunks
            .iter()
            .map(|it| it.end)
            .collect()
    }

    #[test]
    fn chunks_are_kept_while_they_are_the_beginning_of_the_log() {
        assert_eq!(kept(false, 1, 10..50, 99 * HOUR), [20, 30]);
        assert_eq!(kept(false, 1, 20..50, 0), [30], "retention has deleted the first");
        assert_eq!(kept(false, 1, 35..50, 0), [0; 0], "and all of them");
        assert_eq!(kept(false, 1, 10..25, 0), [0; 0], "the log was truncated");
        assert_eq!(kept(false, 1, 0..50, 0), [0; 0], "another replica has older records");
    }

    #[test]
    fn a_compacted_log_is_read_anew_if_tombstones_may_be_gone_or_the_chunks_have_grown() {
        assert_eq!(kept(true, 1, 10..50, HOUR), [20, 30]);
        assert_eq!(kept(true, 1, 10..50, 24 * HOUR), [0; 0]);
        assert_eq!(kept(true, 1, 10..30, 24 * HOUR), [20, 30], "nothing was written");
        assert_eq!(kept(true, 1, 10..30, 7 * 24 * HOUR), [0; 0], "but keys may have been erased");
        assert_eq!(kept(true, 9 << 20, 10..50, HOUR), [0; 0]);
    }
}
