//! Decides what a follower does when the leader's response does not continue its log
//! (kafka-semantics E).

use crate::{EpochEndOffset, LeaderEpochs, LogOffsets};

/// The offset to which a follower truncates its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Truncation {
    /// The new log end; never above the present one.
    pub offset: i64,
    /// True if the logs agree up to `offset`. If false, the next fetch may truncate further.
    pub is_complete: bool,
}

/// The next step of a follower after `OFFSET_OUT_OF_RANGE` (kafka-semantics 67).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutOfRange {
    /// The leader's log ends before ours, after an unclean election: the follower truncates to this
    /// offset, the leader's log end.
    TruncateTo(i64),
    /// The leader still has the next record: the follower fetches from this offset.
    FetchFrom(i64),
    /// The leader's log starts after our log end: the follower deletes its log and starts at this
    /// offset.
    StartOverAt(i64),
}

impl LogOffsets {
    /// Decides where this follower truncates when `leader` reports where an epoch ends in the
    /// leader's log (kafka-semantics 64, 65).
    pub fn truncation(
        &self,
        leader: EpochEndOffset,
        own_epochs: &LeaderEpochs,
        high_watermark: i64,
    ) -> Truncation {
        let cut = |offset: i64, is_complete| Truncation {
            offset: offset.min(self.log_end_offset),
            is_complete,
        };
        if leader.end_offset < 0 {
            // The leader knows none of our epochs: only committed records are certain to be in both
            // logs.
            return cut(high_watermark, true);
        }
        let own = own_epochs.end_offset_for(leader.epoch, self.log_end_offset);
        if own == EpochEndOffset::UNDEFINED {
            cut(leader.end_offset, true)
        } else if own.epoch != leader.epoch {
            cut(own.end_offset, false)
        } else {
            cut(own.end_offset.min(leader.end_offset), true)
        }
    }

    /// Decides how this follower resumes when its fetch offset is not in the leader's log.
    pub fn out_of_range(&self, leader: LogOffsets) -> OutOfRange {
        if leader.log_end_offset < self.log_end_offset {
            OutOfRange::TruncateTo(leader.log_end_offset)
        } else if leader.log_start_offset > self.log_end_offset {
            OutOfRange::StartOverAt(leader.log_start_offset)
        } else {
            OutOfRange::FetchFrom(self.log_end_offset)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EpochEntry;

    fn log(log_start_offset: i64, log_end_offset: i64) -> LogOffsets {
        LogOffsets { log_start_offset, log_end_offset, committable_offset: log_end_offset }
    }

    #[test]
    fn kafka_semantics_64_65_truncation() {
        let own = LeaderEpochs::from_entries(
            [(1, 0), (3, 100), (4, 150)]
                .map(|(epoch, start_offset)| EpochEntry { epoch, start_offset }),
        );
        let truncation = |epoch, end_offset| {
            let cut = log(0, 180).truncation(EpochEndOffset { epoch, end_offset }, &own, 90);
            (cut.offset, cut.is_complete)
        };
        assert_eq!(truncation(3, 120), (120, true), "the leader's epoch ended earlier");
        assert_eq!(truncation(3, 170), (150, true), "our epoch ended earlier");
        assert_eq!(truncation(2, 90), (100, false), "an epoch we lack: where its elders end");
        assert_eq!(truncation(-1, -1), (90, true), "the high watermark");
        assert_eq!(truncation(9, 500), (180, true), "not beyond the end");
    }

    #[test]
    fn kafka_semantics_67_out_of_range() {
        assert_eq!(log(0, 180).out_of_range(log(0, 120)), OutOfRange::TruncateTo(120));
        assert_eq!(log(0, 180).out_of_range(log(100, 200)), OutOfRange::FetchFrom(180));
        assert_eq!(log(0, 180).out_of_range(log(190, 200)), OutOfRange::StartOverAt(190));
    }
}
