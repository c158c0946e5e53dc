//! Records why remote reads fail, for commands that request the reason (`tier::read_failure`).

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use env::Instant;

use super::damage::DamagedPiece;
use super::{Failure, Tiering, id_of};
use crate::partition::Partition;

/// How long loads of an offset must fail before that is reported: `MISSING_FOR` for a missing
/// object, which newer metadata may explain, and `FAILING_FOR` for anything else but corruption.
const MISSING_FOR: Duration = Duration::from_secs(2);
const FAILING_FOR: Duration = Duration::from_secs(30);
/// After this time without another attempt, a failure says nothing about the next one.
const EXPIRY: Duration = Duration::from_secs(5);

/// The recent failures of one partition, by offset.
pub(super) type ReadFailures = BTreeMap<i64, ReadFailure>;

pub(super) struct ReadFailure {
    /// From the start of the first failed load to the end of the last.
    during: Range<Instant>,
    /// The message to report, once the failure has lasted long enough.
    message: Option<String>,
}

impl Tiering {
    /// Notes how the load that started at `began` has ended.
    pub(super) fn note_load(
        &self,
        partition: &Partition,
        offset: i64,
        began: Instant,
        failure: Option<&Failure>,
    ) {
        let log = self.remote_log(partition);
        let mut partitions = self.partitions.lock();
        let tracked = partitions.entry(id_of(partition)).or_default();
        if let Some((failure, piece)) =
            failure.filter(|it| it.is_damage()).zip(log.piece_at(offset))
        {
            tracked.damage.insert(piece.offsets.start, DamagedPiece::new(piece, failure));
        }
        let failures = &mut tracked.read_failures;
        failures.retain(|_, earlier| began < earlier.during.end + EXPIRY);
        let earlier = failures.remove(&offset);
        let Some(failure) = failure.filter(|failure| !failure.is_expected()) else { return };
        let during = earlier.map_or(began, |earlier| earlier.during.start)..self.env.now();
        let limit = match failure {
            Failure::Store(error) if error.is_not_found() => MISSING_FOR,
            Failure::NoSegment(_) if tracked.gaps.is_some() => MISSING_FOR,
            Failure::Invalid { .. } => Duration::ZERO,
            other if other.is_corrupt() => Duration::ZERO,
            _ => FAILING_FOR,
        };
        let (topic, index) = (partition.topic(), partition.index());
        let message = (during.end - during.start >= limit)
            .then(|| format!("offset {offset} of {topic}-{index} cannot be read: {failure}"));
        failures.insert(offset, ReadFailure { during, message });
    }
}

impl Partition {
    /// Why the remote records at `offset` cannot be read, if the failure is persistent.
    pub fn remote_read_failure(&self, offset: i64) -> Option<String> {
        let tiering = self.context.tiering.get().filter(|_| offset >= self.log_start_offset())?;
        let partitions = tiering.partitions.lock();
        let failure = partitions.get(&id_of(self))?.read_failures.get(&offset)?;
        failure.message.clone().filter(|_| tiering.env.now() < failure.during.end + EXPIRY)
    }
}
