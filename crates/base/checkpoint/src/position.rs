//! A job's position in a partition, and the verdict on that partition.

use records::Record;
use serde::{Deserialize, Serialize};
use system_topics::origin::{Fate, Gaps};
use twox_hash::XxHash3_64;

use crate::Verdict;

/// Stored as `[next, next - last.offset, last.hash]`, since every snapshot of a table has all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(i64, i64, u32)", into = "(i64, i64, u32)")]
pub struct Position {
    /// The offset to read next.
    pub next: i64,
    /// The last record before `next`. Only markers and aborted records are between them.
    pub last: Option<Fingerprint>,
}

/// Recognizes a record in a log that was restored or mirrored, where IDs and epochs differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    pub offset: i64,
    hash: u32,
}

/// A partition as it is now.
#[derive(Clone, Copy, Debug)]
pub struct Log<'a> {
    pub partition: i32,
    pub start: i64,
    pub high_watermark: i64,
    /// Whether the topic has the ID of the one that the job has read.
    pub is_same_topic: bool,
    pub gaps: &'a Gaps,
}

/// What a partition has at the offset of a job's last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    Record(Fingerprint),
    /// A hole, as compaction leaves. It has the end of the job's leader epoch, if one is stored.
    Hole(Option<EpochEnd>),
    /// A marker or an aborted record.
    Nothing,
}

/// The leader's response about an epoch in which the log had the job's last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// Whether the response is about that epoch, and not about an earlier one.
    pub has_epoch: bool,
    pub end_offset: i64,
}

impl Fingerprint {
    pub fn new(offset: i64, timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>) -> Self {
        let hash = [key, value].into_iter().fold(timestamp.cast_unsigned(), |seed, part| {
            XxHash3_64::oneshot_with_seed(seed, part.unwrap_or_default())
        });
        Self { offset, hash: hash as u32 }
    }

    pub fn of(record: &Record) -> Self {
        Self::new(record.offset, record.timestamp, record.key.as_deref(), record.value.as_deref())
    }
}

impl Position {
    pub fn at(next: i64) -> Self {
        Self { next, last: None }
    }

    pub fn after(last: Fingerprint) -> Self {
        Self { next: last.offset + 1, last: Some(last) }
    }

    /// The offset of the last record, if the verdict depends on what the log has there.
    pub fn offset_to_read(&self, log: &Log<'_>) -> Option<i64> {
        let offset = self.last?.offset;
        (log.start..log.high_watermark).contains(&offset).then_some(offset)
    }

    /// `found` is what the log has at [`Self::offset_to_read`]. Without it, only the bounds count.
    pub fn verdict(&self, log: &Log<'_>, found: Option<Found>) -> Verdict {
        let (Some(last), Some(found)) = (self.last, found) else { return self.by_bounds(log) };
        match found {
            Found::Record(record) if record == last => Verdict::Confirmed,
            Found::Record(_) | Found::Nothing => Verdict::Rewound,
            // In a copy, the hole may be where a restore or a failover has lost records.
            Found::Hole(_) if !log.is_same_topic => Verdict::Unknown,
            Found::Hole(Some(epoch)) if epoch.end_offset <= last.offset => Verdict::Rewound,
            // A replica that was rebuilt after the compaction lacks the epoch, and so may a truncated one.
            Found::Hole(Some(epoch)) if !epoch.has_epoch => Verdict::Unknown,
            Found::Hole(_) => self.by_bounds(log),
        }
    }

    fn by_bounds(&self, log: &Log<'_>) -> Verdict {
        let may_be_lost = |offset| log.gaps.fate(log.partition, offset, log.start) != Fate::Expired;
        match self.next {
            next if log.gaps.lead_to_start(log.partition, next, log.start) => Verdict::Skipped,
            next if next > log.high_watermark => Verdict::Rewound,
            next if next >= log.start => Verdict::Plausible,
            // The partition was restored empty, and had ended before the job.
            next if !log.is_same_topic && may_be_lost(next - 1) && may_be_lost(next) => {
                Verdict::Rewound
            }
            _ => Verdict::Expired,
        }
    }
}

impl From<(i64, i64, u32)> for Position {
    fn from((next, distance, hash): (i64, i64, u32)) -> Self {
        let last = Fingerprint { offset: next.saturating_sub(distance), hash };
        Self { next, last: (distance > 0).then_some(last) }
    }
}

impl From<Position> for (i64, i64, u32) {
    fn from(Position { next, last }: Position) -> Self {
        last.map_or((next, 0, 0), |last| (next, next - last.offset, last.hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(value: &str) -> Fingerprint {
        Fingerprint::new(9, 1_000, None, Some(value.as_bytes()))
    }

    fn log(start: i64, high_watermark: i64, gaps: &Gaps) -> Log<'_> {
        Log { partition: 0, start, high_watermark, is_same_topic: true, gaps }
    }

    #[test]
    fn a_position_without_a_hash_is_plausible_within_the_log() {
        let gaps = Gaps::default();
        let verdicts =
            [4, 5, 20, 21].map(|next| Position::at(next).verdict(&log(5, 20, &gaps), None));
        let expected = [Verdict::Expired, Verdict::Plausible, Verdict::Plausible, Verdict::Rewound];
        assert_eq!(verdicts, expected);
    }

    #[test]
    fn the_last_record_decides_unless_it_was_compacted() {
        let gaps = Gaps::default();
        let hole = |has_epoch, end_offset| Found::Hole(Some(EpochEnd { has_epoch, end_offset }));
        // Two markers follow the record.
        let position = Position { next: 12, last: Some(record("read")) };
        assert_eq!(position.offset_to_read(&log(9, 20, &gaps)), Some(9));
        assert_eq!(position.offset_to_read(&log(10, 20, &gaps)), None);
        for (found, expected) in [
            (Found::Record(record("read")), Verdict::Confirmed),
            (Found::Record(record("other")), Verdict::Rewound),
            (Found::Nothing, Verdict::Rewound),
            (Found::Hole(None), Verdict::Plausible),
            (hole(true, 10), Verdict::Plausible),
            (hole(true, 9), Verdict::Rewound),
            (hole(false, 15), Verdict::Unknown),
        ] {
            assert_eq!(position.verdict(&log(0, 20, &gaps), Some(found)), expected, "{found:?}");
        }
        let copy = Log { is_same_topic: false, ..log(0, 20, &gaps) };
        assert_eq!(position.verdict(&copy, Some(Found::Hole(None))), Verdict::Unknown);
    }

    #[test]
    fn the_gap_of_a_restore_is_not_an_expiry() {
        let gaps = Gaps::of("event=restore topic=B continues=A gaps=0:5-700");
        let verdict = |next, start| {
            let copy = Log { is_same_topic: false, ..log(start, 900, &gaps) };
            Position::at(next).verdict(&copy, None)
        };
        assert_eq!(verdict(4, 700), Verdict::Expired);
        assert_eq!(verdict(5, 700), Verdict::Skipped);
        assert_eq!(verdict(6, 700), Verdict::Rewound);
        assert_eq!(verdict(700, 701), Verdict::Expired);
    }
}
