//! The offsets that restores have skipped, which do not count as lag.

use std::ops::Range;

use checkpoint::Position;
use client_core::Partitions;
use sorting::CollectMap as _;

use super::Log;

pub(crate) struct Gaps(Partitions<Vec<Range<i64>>>);

impl Gaps {
    /// Sends no request unless a partition has enough unread offsets for a gap.
    pub(crate) async fn find(log: Log<'_>, positions: &[Position], ends: &[i64]) -> Self {
        let mut unread = Partitions::new();
        for ((at, position), end) in log.partitions().into_iter().zip(positions).zip(ends) {
            unread.insert(at, position.next..*end);
        }
        Gaps(backup::gaps(log.cluster, &unread).await.unwrap_or_else(|error| {
            tracing::debug!("the lag of {} may include a gap: {error}", log.settings.topic);
            unread.keys().map(|at| (at.clone(), Vec::new())).collect_map()
        }))
    }

    pub(crate) fn lag(&self, positions: &[Position], ends: &[i64]) -> i64 {
        let mut lag = 0;
        for ((Position { next, .. }, end), gaps) in positions.iter().zip(ends).zip(self.0.values())
        {
            let skipped: i64 = gaps.iter().map(|it| (it.end - it.start.max(*next)).max(0)).sum();
            lag += (end - next - skipped).max(0);
        }
        lag
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_gaps_ahead_are_subtracted() {
        let gaps = Gaps([(("t".into(), 0), vec![5..100, 101..200])].into());
        assert_eq!([3, 50, 150, 201].map(|at| gaps.lag(&[Position::at(at)], &[203])), [6, 4, 3, 2]);
    }
}
