//! The size of a sink's batches, which follows its backlog.
//!
//! Most targets take far less time for one large write than for many small ones. So a batch doubles
//! while the consumer fills it, the target is quick and the memory pool has room to spare. It stays
//! small for a slow target, where a large one would delay commits and rebalances.

use std::time::Duration;

use budget::{Account, Exhausted, Reservation};
use client_core::ConsumedRecord;
use connector::SinkTask;

use super::leased::Halt;
use super::memory::{UNRESERVED_BYTES_MAX, batch_memory};
use super::sink::SinkRun;

const RECORDS_MIN: usize = 500;
const BYTES_MIN: usize = 256 << 10;
const SCALE_MAX: usize = 32;
pub(crate) const BATCH_BYTES_MAX: usize = BYTES_MIN * SCALE_MAX;
/// A batch grows if the last took less, and shrinks if it took four times as long.
const QUICK: Duration = Duration::from_millis(250);
/// The first polls after a wait can end before the records have been fetched again.
const GRANTED_POLLS: u8 = 3;

/// How much the current batch has of what it may have.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fill {
    UnderHalf,
    /// A larger scale would allow more.
    Filled,
    /// `max.poll.records` allows no more.
    AtSetting,
}

pub(super) struct BatchSize {
    /// A power of two, by which both limits are multiplied.
    scale: usize,
    /// `max.poll.records`
    records_max: usize,
    fill: Fill,
    /// For the current batch, or for the next if the task has waited for it.
    reservation: Reservation,
    /// The memory that the task has to wait for before it reads on, and why.
    refused: Option<(usize, Exhausted)>,
    /// For how many more polls it keeps the memory that it has waited for.
    granted_polls: u8,
}

impl BatchSize {
    pub(super) fn new(account: &Account, records_max: usize) -> Self {
        let reservation = account.reservation();
        Self {
            scale: 1,
            records_max,
            fill: Fill::UnderHalf,
            reservation,
            refused: None,
            granted_polls: 0,
        }
    }

    fn records(&self) -> usize {
        (RECORDS_MIN * self.scale).min(self.records_max)
    }

    fn bytes(&self) -> usize {
        BYTES_MIN * self.scale
    }

    /// Reserves the memory of a batch.
    fn begin(&mut self, records: usize, bytes: usize) -> Result<(), Exhausted> {
        self.fill = if records >= self.records_max {
            Fill::AtSetting
        } else if records * 2 >= self.records() || bytes * 2 >= self.bytes() {
            Fill::Filled
        } else {
            Fill::UnderHalf
        };
        match batch_memory(records, bytes) {
            _ if records == 0 => Ok(()),
            // The records may be larger this time, but another wait could go on for ever.
            needed if std::mem::take(&mut self.granted_polls) > 0 => {
                self.reservation.resize_anyway(needed);
                Ok(())
            }
            ..=UNRESERVED_BYTES_MAX => Ok(()),
            needed => self.reservation.try_grow(needed).inspect_err(|_| self.reset()),
        }
    }

    /// Follows a batch that the sink has taken in this time.
    pub(super) fn end(&mut self, took: Duration) {
        self.granted_polls = self.granted_polls.saturating_sub(1);
        if self.granted_polls > 0 {
            return;
        }
        let bytes = self.reservation.bytes();
        let is_crowding = bytes > 0 && self.reservation.account().should_release();
        let may_grow = self.fill == Fill::Filled && took < QUICK && self.scale < SCALE_MAX;
        if is_crowding || took > 4 * QUICK {
            self.scale = self.scale.div_ceil(2);
        } else if may_grow && self.reservation.try_grow_spare(bytes).is_ok() {
            self.scale *= 2;
        } else if self.fill == Fill::UnderHalf {
            // Many idle sinks must not all fetch megabytes when their topics get busy.
            self.scale = self.scale.div_ceil(2);
        }
        self.reservation.shrink(usize::MAX);
    }

    pub(super) fn lacks_memory(&self) -> bool {
        self.refused.is_some()
    }

    pub(super) fn reset(&mut self) {
        self.scale = 1;
        self.granted_polls = 0;
        self.reservation.shrink(usize::MAX);
    }
}

impl SinkRun<'_> {
    /// Reads the records of the next batch. If the pool has no room for them, the batch is empty: the
    /// sink can then free what it keeps, before the next call waits.
    pub(super) async fn poll_batch(
        &mut self,
        task: &mut dyn SinkTask,
    ) -> Result<Vec<ConsumedRecord>, Halt> {
        if let Some((needed, refusal)) = self.batch_size.refused.take() {
            let mut commands = self.commands.clone();
            let waiting = self.context.await_memory(&mut commands, needed, &refusal);
            if let Some(granted) = Box::pin(waiting).await {
                self.batch_size.reservation = granted;
                self.batch_size.granted_polls = GRANTED_POLLS;
            }
        }
        self.consumer.limit_polls(self.batch_size.records(), self.batch_size.bytes());
        let records = self.poll_to_cut(task).await?;
        let bytes = records.iter().map(ConsumedRecord::size).sum();
        let Err(refusal) = self.batch_size.begin(records.len(), bytes) else { return Ok(records) };
        let needed = batch_memory(records.len().min(RECORDS_MIN), bytes.min(BYTES_MIN));
        self.batch_size.refused = Some((needed, refusal));
        self.rewind(&records);
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use budget::{Pool, Service};

    use super::*;

    /// Returns the records of the batch after so many full ones, with records of 200 bytes.
    fn after(size: &mut BatchSize, batches: usize, took: Duration) -> usize {
        for _ in 0..batches {
            size.begin(size.records(), 200 * size.records()).unwrap();
            size.end(took);
        }
        size.records()
    }

    #[test]
    fn a_batch_grows_with_a_backlog_and_a_quick_target() {
        let mut size = BatchSize::new(&Account::unlimited(), usize::MAX);
        assert_eq!(after(&mut size, 10, QUICK), 500);
        assert_eq!(after(&mut size, 10, Duration::ZERO), 16_000);
        assert_eq!(after(&mut size, 1, 5 * QUICK), 8_000);
        for _ in 0..4 {
            size.begin(3, 600).unwrap();
            size.end(Duration::ZERO);
        }
        assert_eq!(size.records(), 500);
    }

    #[test]
    fn a_given_limit_holds() {
        let mut size = BatchSize::new(&Account::unlimited(), 700);
        assert_eq!(after(&mut size, 10, Duration::ZERO), 700);
        assert_eq!(size.bytes(), 2 * BYTES_MIN);
    }

    #[test]
    fn a_batch_stays_within_the_pool() {
        let pool = Pool::new(8 << 20);
        let account = pool.account(Service::Connect, "sink");
        let mut size = BatchSize::new(&account, usize::MAX);
        assert!((1_000..=4_000).contains(&after(&mut size, 10, Duration::ZERO)));
        assert_eq!(account.reserved(), 0);
        let mut other = pool.account(Service::Sql, "query").reservation();
        other.resize_anyway(pool.limit());
        assert!(size.begin(2_000, 400_000).is_err());
        assert_eq!(size.records(), 500);
        assert_eq!(size.begin(10, 2_000), Ok(()));
    }
}
