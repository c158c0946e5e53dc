//! What a task reserves from the memory pool, and how it waits for that.

use std::time::Duration;

use budget::{Account, Exhausted, Reservation};
use connector::{Error, SourceTask};
use env::Instant;

use super::Context;
use super::commands::Commands;
use super::pipeline::Written;
use super::source::SourceRun;

/// A smaller batch needs no reservation, so a trickle of records goes on while the pool is used up.
pub(super) const UNRESERVED_BYTES_MAX: usize = 64 << 10;
/// A sink has to poll now and then, or its group's rebalance would wait for it.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// A source whose poll takes longer is idle, and its producer's buffer is empty by then.
const SOURCE_IDLE_TIME: Duration = Duration::from_secs(1);

/// Estimates the memory of records that are in flight: as bytes, as values, and in the form of the
/// other system.
pub(super) fn batch_memory(records: usize, bytes: usize) -> usize {
    const RECORD_OVERHEAD: usize = 500;
    const EXPANSION: usize = 5;
    records * RECORD_OVERHEAD + bytes * EXPANSION
}

impl Context {
    /// Waits for memory that the pool has refused. Returns `None` at a command, or after some time.
    pub(super) async fn await_memory(
        &self,
        commands: &mut Commands,
        bytes: usize,
        refusal: &Exhausted,
    ) -> Option<Reservation> {
        // A larger batch overdraws the pool. Waiting for more could last for ever, since only a poll
        // frees what a source has read ahead.
        let bytes = bytes.min(self.account.limit() / 4);
        tokio::select! {
            biased;
            _ = commands.changed() => None,
            granted = self.account.reserve(bytes) => {
                Some(granted.unwrap_or_else(|_| self.account.reservation()))
            }
            () = self.env.sleep(WAIT_MAX) => {
                if !self.is_waiting() {
                    self.waits(format!("The task waits for memory: {refusal}")).await;
                }
                None
            }
        }
    }
}

/// A source cannot know the size of a poll beforehand, so it reserves for one like the last.
pub(super) struct SourceMemory {
    reservation: Reservation,
    /// What the current poll has written so far.
    polled_records: usize,
    polled_bytes: usize,
    /// The memory for the next poll, and why the task lacks it.
    refused: Option<(usize, Exhausted)>,
    reserved_at: Option<Instant>,
}

impl SourceMemory {
    pub(super) fn new(account: &Account) -> Self {
        let reservation = account.reservation();
        Self { reservation, polled_records: 0, polled_bytes: 0, refused: None, reserved_at: None }
    }

    pub(super) fn count(&mut self, written: &Written) {
        let parts = [&written.key, &written.value].into_iter().flatten();
        self.count_all(1, parts.map(|part| part.len()).sum());
    }

    pub(super) fn count_all(&mut self, records: usize, bytes: usize) {
        self.polled_records += records;
        self.polled_bytes += bytes;
    }

    /// When an idle source gives its memory back.
    pub(super) fn release_due(&self) -> Option<Instant> {
        self.reserved_at.map(|at| at + SOURCE_IDLE_TIME)
    }

    pub(super) fn release(&mut self) {
        self.reservation.shrink(usize::MAX);
        self.reserved_at = None;
    }
}

impl SourceRun<'_> {
    /// Follows each poll.
    pub(super) fn renew_memory(&mut self) {
        let records = std::mem::take(&mut self.memory.polled_records);
        let bytes = std::mem::take(&mut self.memory.polled_bytes);
        let of_poll = batch_memory(records, bytes);
        let unacknowledged = self.sent.unacknowledged() * bytes / records.max(1);
        let needed = of_poll + unacknowledged.min(self.producer_config.buffer_memory);
        // A new request takes its turn behind the tasks that wait.
        self.memory.release();
        if needed <= UNRESERVED_BYTES_MAX {
            return;
        }
        match self.memory.reservation.try_grow(needed) {
            Ok(()) => self.memory.reserved_at = Some(self.context.env.now()),
            Err(refusal) => self.memory.refused = Some((of_poll, refusal)),
        }
    }

    /// Returns whether the task may poll.
    pub(super) async fn has_memory(&mut self, task: &mut dyn SourceTask) -> Result<bool, Error> {
        let Some((bytes, refusal)) = self.memory.refused.clone() else { return Ok(true) };
        // That empties the producer's buffer, and an open transaction would hold up consumers.
        Box::pin(self.settle(task)).await?;
        let waiting = self.context.await_memory(&mut self.commands, bytes, &refusal);
        let Some(granted) = Box::pin(waiting).await else { return Ok(false) };
        self.memory.reservation = granted;
        self.memory.reserved_at = Some(self.context.env.now());
        self.memory.refused = None;
        self.context.goes_on().await;
        Ok(true)
    }
}
