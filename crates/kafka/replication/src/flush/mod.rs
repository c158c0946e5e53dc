//! Bringing logs onto the disk while they are served.
//!
//! A partition has one flush under way at most, off the request path. What is asked for meanwhile
//! is taken up when it is done, all at once: that is the group commit which lets many appends
//! share a sync.
//!
//! **Invariant:** what a flush says is on the disk is there with the names of its files, since no
//! other flush of the same log runs beside it.

mod new_logs;

use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Env;
use log::{FlushJob, Log};
use metrics::{Distribution, Histogram};
use parking_lot::{Mutex, MutexGuard};

use crate::partition::{Partition, State};
pub(crate) use new_logs::{ONE_BY_ONE, flush_together};

/// A log that has this many bytes above its recovery point is flushed whole in the background: it
/// bounds what a start after a crash has to look at, and what the system has to write at once.
pub(crate) const UNFLUSHED_BYTES_MAX: u64 = 256 << 20;

/// A flush that found no room is tried again this often.
const ROOM_PAUSE: Duration = Duration::from_secs(1);

/// What of one log is to be brought onto the disk, and whether that happens already.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Flushing {
    running: bool,
    /// A timer runs that will ask for `records` (`flush.ms`).
    timed: bool,
    /// All records.
    records: bool,
    /// Segments that were closed, with their indexes.
    rolled: bool,
    /// The whole log, so that recovery would have nothing to do.
    everything: bool,
    /// The last flush found no room on the disk.
    no_room: bool,
    /// A timer runs that will try again; until then nothing is tried.
    postponed: bool,
}

/// A flush to start and a timer to set, both after the partition's lock is released.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Wanted {
    job: Option<FlushJob>,
    timer: Option<Duration>,
}

impl Flushing {
    /// Segments were closed.
    pub(crate) fn want_rolled(&mut self) {
        self.rolled = true;
    }

    /// Somebody waits for the records.
    pub(crate) fn want_records(&mut self) {
        self.records = true;
    }

    /// The log is another one, of which little is known to be on the disk.
    pub(crate) fn want_all(&mut self) {
        self.records = true;
        self.everything = true;
    }

    /// Notes what an append makes due; whether its acknowledgement waits for the disk
    /// (`flush.messages`, kafka-storage §3.6).
    pub(crate) fn after_append(&mut self, log: &Log, rolled: bool) -> bool {
        let due = log.is_flush_due();
        if due || log.settings().sync_appends {
            self.want_records();
        }
        self.rolled |= rolled;
        self.everything |= log.unflushed_bytes() >= UNFLUSHED_BYTES_MAX;
        due
    }

    /// What is to be started next.
    pub(crate) fn next(&mut self, log: &mut Log, now_ms: i64) -> Wanted {
        Wanted { job: self.next_job(log, now_ms), timer: self.next_timer(log, now_ms) }
    }

    /// The next flush, if one is wanted and none runs.
    fn next_job(&mut self, log: &mut Log, now_ms: i64) -> Option<FlushJob> {
        if self.running || self.postponed {
            return None;
        }
        let mut job = None;
        if std::mem::take(&mut self.records) {
            job = log.sync(now_ms);
        }
        if job.is_none() && std::mem::take(&mut self.rolled) {
            job = log.flush_rolled(now_ms);
        }
        if job.is_none() && std::mem::take(&mut self.everything) {
            job = log.checkpoint(now_ms);
        }
        self.running = job.is_some();
        job
    }

    /// How long until `flush.ms` asks for a flush, unless a timer runs already.
    fn next_timer(&mut self, log: &Log, now_ms: i64) -> Option<Duration> {
        // A flush that runs, or waits for one that does, is the one the timer would ask for; when it
        // is done the question comes again.
        if self.timed || self.running || self.records {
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
    times: Mutex<Histogram>,
    /// Bytes below recovery points that no checkpoint tells of yet, about.
    unwritten_bytes: AtomicU64,
}

impl Flusher {
    pub(crate) fn new(env: Env) -> Self {
        Self { env, times: Mutex::default(), unwritten_bytes: AtomicU64::new(0) }
    }

    /// Starts what [`State::next_flush`] found, once the partition's lock is released.
    pub(crate) fn start(&self, partition: &Partition, wanted: Wanted) {
        if let Some(job) = wanted.job {
            self.run_in_background(partition.me.clone(), job);
        }
        if let Some(delay) = wanted.timer {
            self.call_after(delay, "flush.ms", partition.me.clone(), Self::on_timer);
        }
    }

    fn run_in_background(&self, partition: Weak<Partition>, job: FlushJob) {
        let clock = self.env.clock().clone();
        let flushed = self.env.blocking(move || {
            // A log that is not used any more needs no flush.
            if let Some(partition) = partition.upgrade() {
                partition.context.flusher.run(&partition, job, clock.wall_ms());
            }
        });
        // Awaited, so that a panic in it is heard of: the partition would wait for it for ever.
        drop(self.env.spawn("flush", flushed));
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

    fn run(&self, partition: &Partition, job: FlushJob, now_ms: i64) {
        let began = self.env.now();
        let result = job.run();
        let took = self.env.now().saturating_duration_since(began).as_micros();
        self.lock_times().record(u64::try_from(took).unwrap_or(u64::MAX));
        self.done(partition, job, result, now_ms);
    }

    /// The time of `flush.ms` has come.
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

    /// A flush is done: records on the disk may count for the high watermark now, and who waits
    /// for them goes on. The next one begins.
    fn done(
        &self,
        partition: &Partition,
        job: FlushJob,
        result: Result<(), log::Error>,
        now_ms: i64,
    ) {
        let mut state = partition.lock();
        state.flushing.running = false;
        // The log of a replica that has moved meanwhile does not count any more.
        if state.log.is_of_this_log(&job) {
            match result {
                Ok(()) => {}
                Err(error) if error.is_for_want_of_space() => {
                    state.log.flush_postponed(job);
                    return self.postpone(partition, state, &error);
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

    /// There is no room for what a flush writes beside the records: it is tried again from time to
    /// time, and said once.
    fn postpone(
        &self,
        partition: &Partition,
        mut state: MutexGuard<'_, State>,
        error: &log::Error,
    ) {
        state.flushing.everything = true;
        state.flushing.postponed = true;
        let is_first = !std::mem::replace(&mut state.flushing.no_room, true);
        drop(state);
        if is_first {
            tracing::warn!("cannot flush {partition:?} until disk space is available: {error}");
        }
        self.call_after(ROOM_PAUSE, "flush again", partition.me.clone(), Self::try_again);
    }

    /// The time has come to look whether there is room.
    fn try_again(&self, partition: &Partition, now_ms: i64) {
        let mut state = partition.lock();
        state.flushing.postponed = false;
        let wanted = state.next_flush(now_ms);
        drop(state);
        self.start(partition, wanted);
    }

    /// Whether recovery points have moved over `bytes` since this was last the case.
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
        self.lock_times().add_to(&mut times);
        times
    }

    fn lock_times(&self) -> MutexGuard<'_, Histogram> {
        self.times.lock()
    }
}

#[cfg(test)]
mod tests;
