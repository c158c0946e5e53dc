//! Flushes logs while they are served.
//!
//! A *sync* makes a log's records durable, and a *background flush* also its indexes. A partition runs
//! at most one of each, off the request path. What is requested meanwhile is combined into the next
//! one, and a sync also covers the appends that arrive while it waits for a thread.
//!
//! A small sync goes to the [`journal`] of its log directory, where all partitions share one flush.
//! Any other job syncs the log's own files, in parallel with those of other partitions. The kernel
//! then merges their flushes of the device's cache, and a stalled file holds up only its own thread.
//!
//! **Invariant:** data that a flush reports as durable also has durable directory entries. Only a sync
//! that fits the journal runs beside a background flush, and it depends on no name which that one syncs.

mod journal;
mod log_starts;
mod new_logs;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Env, Instant, Task};
use log::{FlushJob, Log};
use metrics::{Distribution, Histogram};
use parking_lot::MutexGuard;

use crate::partition::{Partition, State};
pub(crate) use log_starts::DurableStart;
use log_starts::StartRequests;
pub(crate) use new_logs::{ONE_BY_ONE, flush_together};

/// A log with this many bytes above its recovery point is fully flushed in the background. This
/// bounds how much crash recovery scans, and how much the OS has to write at once.
pub(crate) const UNFLUSHED_BYTES_MAX: u64 = 256 << 20;

/// A follower syncs this much in the background, even if no commit waits for it. Its commits will wait
/// for the rest if it becomes the leader.
const FOLLOWER_UNSYNCED_BYTES_MAX: u32 = 8 << 20;

/// The retry interval for a flush that failed on a full disk.
const ROOM_PAUSE: Duration = Duration::from_secs(1);

/// The pending and running flushes of one log.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Flushing {
    /// Whether a sync is running.
    syncing: bool,
    /// Whether a background flush is running.
    running: bool,
    /// Whether the last job was a sync of the log's own files. A background flush goes first then,
    /// since a stream of large appends would otherwise keep it waiting for ever.
    has_synced_files: bool,
    /// Whether the `flush.ms` timer, which sets `records`, is running.
    timed: bool,
    /// Flush all records.
    records: bool,
    /// Flush the rolled segments and their indexes.
    rolled: bool,
    /// Flush the whole log, so that recovery has nothing to do.
    everything: bool,
    /// The last flush failed on a full disk.
    no_room: bool,
    /// A retry timer is running; no background flush starts until it fires. A sync needs no space.
    postponed: bool,
}

/// A flush to start and a timer to set, both after the partition's lock is released.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Wanted {
    sync: Option<FlushJob>,
    background: Option<FlushJob>,
    timer: Option<Duration>,
}

impl Flushing {
    pub(crate) fn want_rolled(&mut self) {
        self.rolled = true;
    }

    pub(crate) fn want_records(&mut self) {
        self.records = true;
    }

    /// Requests a full flush, for a new or swapped log of which little is known to be durable.
    pub(crate) fn want_all(&mut self) {
        self.records = true;
        self.everything = true;
    }

    /// Requests the flushes that an append makes due. Returns whether its acknowledgement must wait
    /// for the flush (`flush.messages`, kafka-storage §3.6).
    pub(crate) fn after_append(&mut self, log: &Log, rolled: bool) -> bool {
        let due = log.is_flush_due();
        let is_far_behind = log.settings().flush_policy.includes_leader()
            && log.unsynced_active_bytes() >= FOLLOWER_UNSYNCED_BYTES_MAX;
        self.records |= log.awaits_flush() || is_far_behind;
        self.rolled |= rolled;
        self.everything |= log.unflushed_bytes() >= UNFLUSHED_BYTES_MAX;
        due
    }

    pub(crate) fn next(&mut self, log: &mut Log, now_ms: i64) -> Wanted {
        let mut wanted = Wanted::default();
        if self.has_synced_files {
            wanted.background = self.next_background(log, now_ms);
        }
        wanted.sync = self.next_sync(log, now_ms);
        wanted.background = wanted.background.or_else(|| self.next_background(log, now_ms));
        Wanted { timer: self.next_timer(log, now_ms), ..wanted }
    }

    fn next_sync(&mut self, log: &mut Log, now_ms: i64) -> Option<FlushJob> {
        if !self.records || self.syncing || (self.running && !log.fits_journal()) {
            return None;
        }
        self.records = false;
        let job = log.sync(now_ms)?;
        self.syncing = true;
        self.has_synced_files = !job.fits_journal();
        Some(job)
    }

    fn next_background(&mut self, log: &mut Log, now_ms: i64) -> Option<FlushJob> {
        if self.running || self.postponed || (self.syncing && self.has_synced_files) {
            return None;
        }
        let mut job = None;
        if std::mem::take(&mut self.rolled) {
            job = log.flush_rolled(now_ms);
        }
        if job.is_none() && std::mem::take(&mut self.everything) {
            job = log.checkpoint(now_ms);
        }
        self.running = job.is_some();
        self.has_synced_files &= job.is_none();
        job
    }

    /// The time until `flush.ms` requires a flush, unless a timer is already running.
    fn next_timer(&mut self, log: &Log, now_ms: i64) -> Option<Duration> {
        // A running or pending flush makes the timer redundant. This is rechecked when it ends.
        if self.timed || self.syncing || self.running || self.records {
            return None;
        }
        let deadline_ms = log.flush_deadline_ms()?;
        self.timed = true;
        Some(Duration::from_millis(deadline_ms.saturating_sub(now_ms).try_into().unwrap_or(0)))
    }
}

/// Flushes the logs of a broker, off the request path.
#[derive(Debug)]
pub(crate) struct Flusher {
    env: Env,
    /// How long flushes took, in microseconds.
    times: Histogram,
    /// Approximate bytes by which the recovery points are ahead of their checkpoints.
    unwritten_bytes: AtomicU64,
    start_requests: StartRequests,
    journals: journal::Queues,
}

impl Flusher {
    pub(crate) fn new(env: Env) -> Self {
        Self {
            env,
            times: Histogram::default(),
            unwritten_bytes: AtomicU64::new(0),
            start_requests: StartRequests::default(),
            journals: journal::Queues::default(),
        }
    }

    /// Starts what [`State::next_flush`] found, once the partition's lock is released.
    pub(crate) fn start(&self, partition: &Partition, wanted: Wanted) {
        for job in wanted.sync.into_iter().chain(wanted.background) {
            if job.fits_journal() {
                self.queue_for_journal(partition, job);
            } else {
                self.run_in_background(partition.me.clone(), job);
            }
        }
        if let Some(delay) = wanted.timer {
            self.call_after(delay, "flush.ms", partition.me.clone(), Self::on_timer);
        }
    }

    fn run_in_background(&self, partition: Weak<Partition>, job: FlushJob) {
        // No task awaits the result, since each flush would wake the control runtime twice.
        drop(self.env.blocking(move || {
            // A log that is not used any more needs no flush.
            if let Some(partition) = partition.upgrade() {
                let flusher = &partition.context.flusher;
                flusher.report_panic(|| flusher.run(&partition, job, partition.context.wall_ms()));
            }
        }));
    }

    /// Passes a panic of `flush` to [`Env::task_panicked`]. Otherwise the partition would hang.
    fn report_panic(&self, flush: impl FnOnce()) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(flush)) {
            let task: Task<()> = self.env.spawn("flush", async move { resume_unwind(panic) });
            drop(task);
        }
    }

    fn call_after(
        &self,
        delay: Duration,
        name: &'static str,
        partition: Weak<Partition>,
        call: fn(&Self, &Partition, i64),
    ) {
        let env = self.env.clone();
        drop(self.env.spawn(name, async move {
            env.sleep(delay).await;
            if let Some(partition) = partition.upgrade() {
                call(&partition.context.flusher, &partition, env.clock().wall_ms());
            }
        }));
    }

    fn run(&self, partition: &Partition, mut job: FlushJob, now_ms: i64) {
        if job.is_journaled() {
            return self.done(partition, partition.lock(), job, Ok(()), now_ms);
        }
        partition.lock().log.extend_sync(&mut job);
        let began = self.env.now();
        let result = job.run();
        self.record_time(began);
        self.done(partition, partition.lock(), job, result, now_ms);
    }

    fn record_time(&self, began: Instant) {
        let took = self.env.now().saturating_duration_since(began).as_micros();
        self.times.record(u64::try_from(took).unwrap_or(u64::MAX));
    }

    /// Handles the expiry of the `flush.ms` timer.
    fn on_timer(&self, partition: &Partition, now_ms: i64) {
        let mut state = partition.lock();
        state.flushing.timed = false;
        if state.log.flush_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= now_ms) {
            state.flushing.want_records();
        }
        let wanted = state.next_flush(now_ms);
        drop(state);
        self.start(partition, wanted);
    }

    /// Completes a flush: may advance the high watermark, wakes waiters and starts the next flush.
    fn done(
        &self,
        partition: &Partition,
        mut state: MutexGuard<'_, State>,
        job: FlushJob,
        result: Result<(), log::Error>,
        now_ms: i64,
    ) {
        if job.is_of_records() {
            state.flushing.syncing = false;
        } else {
            state.flushing.running = false;
        }
        // Ignore a flush of the old log if the replica has moved meanwhile.
        if state.log.is_of_this_log(&job) {
            match result {
                Ok(()) => {}
                Err(error) if error.is_for_want_of_space() => {
                    state.log.flush_postponed(job);
                    return self.postpone(partition, state, &error, now_ms);
                }
                Err(error) => {
                    drop(state);
                    // The log of a deleted replica is closed, and needs no flush.
                    if !matches!(error, log::Error::Closed { .. }) {
                        tracing::error!("cannot flush {partition:?}: {error}");
                    }
                    // Waiting requests learn that the replica is offline or deleted.
                    partition.waiters.wake_all();
                    return;
                }
            }
            if std::mem::take(&mut state.flushing.no_room) {
                tracing::info!("flushed {partition:?}: disk space is available again");
            }
            let (unflushed, recovery_point) =
                (state.log.unflushed_bytes(), state.log.recovery_point());
            state.log.flushed(&job);
            if state.log.recovery_point() != recovery_point {
                partition.context.behind.recovery_point_moved();
            }
            let recoverable = unflushed.saturating_sub(state.log.unflushed_bytes());
            self.unwritten_bytes.fetch_add(recoverable, Ordering::Relaxed);
        }
        partition.on_disk(state, now_ms);
    }

    /// Schedules a retry when the disk is too full for a flush's auxiliary files. Warns only once.
    fn postpone(
        &self,
        partition: &Partition,
        mut state: MutexGuard<'_, State>,
        error: &log::Error,
        now_ms: i64,
    ) {
        state.flushing.everything = true;
        state.flushing.postponed = true;
        let is_first = !std::mem::replace(&mut state.flushing.no_room, true);
        let wanted = state.next_flush(now_ms);
        drop(state);
        self.start(partition, wanted);
        if is_first {
            tracing::warn!("cannot flush {partition:?} until disk space is available: {error}");
        }
        self.call_after(ROOM_PAUSE, "flush again", partition.me.clone(), Self::try_again);
    }

    /// Retries a flush that was postponed on a full disk.
    fn try_again(&self, partition: &Partition, now_ms: i64) {
        let mut state = partition.lock();
        state.flushing.postponed = false;
        let wanted = state.next_flush(now_ms);
        drop(state);
        self.start(partition, wanted);
    }

    /// Whether recovery points have advanced by at least `bytes` since this last returned true.
    pub(crate) fn have_recovery_points_moved(&self, bytes: u64) -> bool {
        let have_moved = self.unwritten_bytes.load(Ordering::Relaxed) >= bytes;
        if have_moved {
            self.unwritten_bytes.store(0, Ordering::Relaxed);
        }
        have_moved
    }

    /// How long flushes took, in microseconds.
    pub(crate) fn times(&self) -> Distribution {
        let mut times = Distribution::default();
        self.times.add_to(&mut times);
        times
    }
}

#[cfg(test)]
mod tests;
