//! Translates offsets of one partition from its offset syncs.
//!
//! A translated offset is never beyond the record that the group would read next, so a group that
//! fails over can repeat records but not skip any.

use crate::formats::OffsetSync;

/// Syncs are dropped only where the gap that this leaves is at most this fraction of its distance
/// from the newest. A group repeats at most that much of its lag more than with all syncs.
const PRECISION: i64 = 16;
const THIN_ABOVE_MIN: usize = 256;

/// Ascending by upstream offset.
#[derive(Debug, Default)]
pub(super) struct Syncs {
    syncs: Vec<OffsetSync>,
    thin_above: usize,
}

impl Syncs {
    pub(super) fn add(&mut self, sync: OffsetSync) {
        // The source starts again from an earlier offset: after a restart, with a topic that was
        // re-created, or into a target that was. No earlier sync is known to hold any more.
        if self
            .syncs
            .last()
            .is_some_and(|last| sync.upstream < last.upstream || sync.downstream < last.downstream)
        {
            self.syncs.clear();
        }
        self.syncs.push(sync);
        if self.syncs.len() > self.thin_above.max(THIN_ABOVE_MIN) {
            self.thin(sync.upstream);
            self.thin_above = self.syncs.len() * 2;
        }
    }

    fn thin(&mut self, newest: i64) {
        let mut kept: Vec<OffsetSync> = Vec::new();
        for sync in self.syncs.drain(..) {
            let allowed = newest.saturating_sub(sync.upstream) / PRECISION;
            if let [.., before, _] = kept[..]
                && sync.upstream.saturating_sub(before.upstream) <= allowed
            {
                kept.pop();
            }
            kept.push(sync);
        }
        self.syncs = kept;
    }

    /// `None` if the offset is before the first sync. Past a sync only one record is sure to have
    /// been written: a transform may have dropped any other.
    pub(super) fn translate(&self, upstream: i64) -> Option<i64> {
        let after = self.syncs.partition_point(|sync| sync.upstream <= upstream);
        let sync = self.syncs.get(after.checked_sub(1)?)?;
        Some(sync.downstream.saturating_add(i64::from(sync.upstream < upstream)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translation_never_skips_and_repeats_a_small_part_of_the_lag() {
        let (mut syncs, end) = (Syncs::default(), 10_000_000);
        for upstream in (1_000..=end).step_by(100) {
            syncs.add(OffsetSync { upstream, downstream: upstream - 1_000 });
        }
        assert!(syncs.syncs.len() < 1_000, "{}", syncs.syncs.len());
        assert_eq!(
            [999, end, end + 1].map(|it| syncs.translate(it)),
            [None, Some(end - 1_000), Some(end - 999)]
        );
        for upstream in (1_000..end).step_by(997) {
            let repeated = upstream - 1_000 - syncs.translate(upstream).unwrap();
            assert!((0..=100 + (end - upstream) / PRECISION).contains(&repeated), "{upstream}");
        }
    }

    #[test]
    fn a_source_that_starts_again_invalidates_earlier_syncs() {
        let mut syncs = Syncs::default();
        for (upstream, downstream) in [(0, 0), (500, 500), (200, 501)] {
            syncs.add(OffsetSync { upstream, downstream });
        }
        assert_eq!([100, 200, 600].map(|it| syncs.translate(it)), [None, Some(501), Some(502)]);
    }
}
