//! What a task of a view has read from its inputs and written to its topic, for the audit after a
//! failover. It is the last changelog record of each commit, and follows the partition in the key of
//! an exchanged batch. Older servers ignore both.

use std::collections::BTreeMap;

use sorting::CollectMap as _;
use twox_hash::XxHash3_64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReadPosition {
    pub offset: i64,
    pub timestamp: i64,
}

#[derive(Default)]
pub struct Ledger {
    /// The task's last flush that it covers.
    pub(super) flushes: i64,
    /// The latest timestamp of the input.
    pub(super) time_ms: Option<i64>,
    /// The wrapping sum of [`Self::hash`] over the records of an append-only view.
    pub digest: i64,
    /// An older server has run the task, so the digest lacks records.
    pub has_gap: bool,
    /// The last record by input and partition.
    pub positions: BTreeMap<(usize, i32), ReadPosition>,
}

impl Ledger {
    /// In the task's store. No operator has this prefix.
    pub const KEY: &[u8] = &[0xff, 0xff];

    pub fn hash(value: &[u8]) -> i64 {
        XxHash3_64::oneshot(value).cast_signed()
    }

    pub fn decode(bytes: &[u8]) -> Self {
        let numbers: Vec<_> =
            bytes.as_chunks::<8>().0.iter().map(|it| i64::from_be_bytes(*it)).collect();
        let [[flushes, time_ms, digest, has_gap], positions @ ..] = numbers.as_chunks::<4>().0
        else {
            return Self::default();
        };
        let positions = positions.iter().map(|&[input, partition, offset, timestamp]| {
            ((input as usize, partition as i32), ReadPosition { offset, timestamp })
        });
        Self {
            flushes: *flushes,
            time_ms: Some(*time_ms).filter(|ms| *ms >= 0),
            digest: *digest,
            has_gap: *has_gap != 0,
            positions: positions.collect_map(),
        }
    }

    /// Returns that of the sender of a batch.
    pub fn of_batch(key: &[u8]) -> Self {
        Self::decode(key.get(size_of::<i32>()..).unwrap_or_default())
    }

    pub(super) fn encode(&self, with_positions: bool) -> impl Iterator<Item = u8> {
        let head = [self.flushes, self.time_ms.unwrap_or(-1), self.digest, self.has_gap.into()];
        let positions = self.positions.iter().filter(move |_| with_positions);
        let positions =
            positions.flat_map(|(at, it)| [at.0 as i64, at.1.into(), it.offset, it.timestamp]);
        head.into_iter().chain(positions).flat_map(i64::to_be_bytes)
    }

    pub(super) fn advance(&mut self, at: (usize, i32), position: ReadPosition) {
        let known = self.positions.entry(at).or_insert(position);
        *known = position.max(*known);
    }

    /// Takes in what another task has read.
    pub fn merge(&mut self, other: &Self) {
        self.time_ms = self.time_ms.max(other.time_ms);
        other.positions.iter().for_each(|(at, position)| self.advance(*at, *position));
    }
}
