//! Detects corruption by slowly rereading all closed segments on a dedicated thread. That thread
//! also repairs the corrupt batches that it or a [read](crate::damage) finds.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Env, Worker};
use log::{LogDir, Pace, Scrubbing};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::fetcher::{Key, ToLeaders};
use crate::partition::Partition;
use crate::repair::repair;
use crate::replicas::Replicas;

/// The pause between passes, so that a broker with little data does not reread it constantly.
const BETWEEN_PASSES: Duration = Duration::from_secs(10);
/// The default rate, at which each segment is checked once in [`RECHECK`].
const DEFAULT_BYTES_PER_SECOND: f64 = (4 << 20) as f64;
const RECHECK: Duration = Duration::from_secs(7 * 24 * 3600);
/// At the default rate: the pause before each search for new segments.
const DEFAULT_PAUSE: Duration = Duration::from_secs(300);
/// Fetches verify a record at the latest this long after its append.
const OLD_AFTER: Duration = Duration::from_secs(300);

/// Scans the closed segments of a broker's logs for corrupt batches.
pub struct Scrubber {
    env: Env,
    began: Instant,
    replicas: Arc<Replicas>,
    /// The connections to other replicas, for repairs.
    others: Arc<dyn ToLeaders>,
    state: Mutex<State>,
    /// Wakes the thread when settings change.
    changed: Notify,
    bytes_read: AtomicU64,
}

struct State {
    pace: Pace,
    bytes_per_second: f64,
    thread: Option<Worker>,
}

/// [`Scrubber`] metrics since startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubFigures {
    /// Bytes of segments that were read.
    pub bytes_read: u64,
    /// Corrupt batches found.
    pub rotten_batches: u64,
}

impl Scrubber {
    /// Starts scrubbing at `log.scrub.bytes.per.second` (0 disables it, -1 is the default), until
    /// [`stop`](Self::stop).
    pub fn start(
        env: &Env,
        replicas: Arc<Replicas>,
        others: Arc<dyn ToLeaders>,
        bytes_per_second: f64,
    ) -> Arc<Self> {
        let state = State { pace: Pace::new(0.0), bytes_per_second: 0.0, thread: None };
        let scrubber = Arc::new(Self {
            env: env.clone(),
            began: env.now(),
            replicas,
            others,
            state: Mutex::new(state),
            changed: Notify::new(),
            bytes_read: AtomicU64::new(0),
        });
        scrubber.reconfigure(bytes_per_second);
        scrubber
    }

    /// Changes the rate. At 0 the thread only repairs.
    pub fn reconfigure(self: &Arc<Self>, bytes_per_second: f64) {
        let mut state = self.state();
        state.bytes_per_second = bytes_per_second;
        let rate = if bytes_per_second < 0.0 { DEFAULT_BYTES_PER_SECOND } else { bytes_per_second };
        state.pace.set(rate);
        if state.thread.is_none() {
            match self.env.worker("scrubber") {
                Ok(thread) => {
                    drop(thread.spawn("scrubber", Arc::clone(self).run()));
                    drop(thread.spawn("suspects", Arc::clone(self).check_suspects()));
                    drop(thread.spawn("old records", Arc::clone(self).mark_old_records()));
                    state.thread = Some(thread);
                }
                Err(error) => tracing::error!("cannot start the log scrubber thread: {error}"),
            }
        }
        drop(state);
        self.changed.notify_waiters();
    }

    pub fn stop(&self) {
        let thread = self.state().thread.take();
        drop(thread);
    }

    pub fn figures(&self) -> ScrubFigures {
        ScrubFigures {
            bytes_read: self.bytes_read.load(Ordering::Relaxed),
            rotten_batches: self.replicas.dirs().dirs().iter().map(LogDir::corrupt_batches).sum(),
        }
    }

    /// Whether an operator has set a rate, at which all segments are checked again and again.
    fn is_continuous(&self) -> bool {
        self.state().bytes_per_second > 0.0
    }

    fn is_off(&self) -> bool {
        self.state().bytes_per_second == 0.0
    }

    async fn run(self: Arc<Self>) {
        // The offsets below which logs were checked in this round.
        let (mut checked, mut round_began) = (HashMap::<Key, i64>::new(), self.env.now());
        loop {
            let changed = self.changed.notified();
            if !self.is_continuous() {
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = self.env.sleep(DEFAULT_PAUSE) => {}
                }
            }
            if self.is_off() {
                continue;
            }
            if self.is_continuous() || self.env.now() >= round_began + RECHECK {
                (checked, round_began) = (HashMap::new(), self.env.now());
            }
            // A pass may take days, and must not keep the files of deleted replicas open.
            let partitions = Vec::from_iter(self.replicas.online().iter().map(Arc::downgrade));
            for partition in partitions {
                let Some(partition) = partition.upgrade() else { continue };
                let key = (partition.topic_id(), partition.index());
                let from = checked.get(&key).copied().unwrap_or(0);
                let end = self.scrub_log(&partition, from).await;
                if end > 0 {
                    checked.insert(key, end);
                }
            }
            self.env.sleep(BETWEEN_PASSES).await;
        }
    }

    /// Scrubs the closed segments from `offset` on, and returns where they end. It holds one segment at
    /// a time, since that keeps a deleted segment's space in use.
    async fn scrub_log(&self, partition: &Partition, mut offset: i64) -> i64 {
        let end = partition.log_end_offset();
        while offset < end
            && !self.is_off()
            && let Ok(Some((scrubbing, next))) =
                partition.view.with_reader(|it| Ok(it.scrub_segment(offset)))
        {
            self.scrub(partition, scrubbing).await;
            offset = next;
        }
        // Compaction and the rebuild of an index find corrupt batches too.
        partition.repair_if_rotten();
        offset
    }

    async fn check_suspects(self: Arc<Self>) {
        loop {
            let suspect = self.replicas.context.suspects.next().await;
            if let Some(partition) = suspect.upgrade() {
                repair(&partition, &*self.others).await;
            }
            self.env.sleep(Duration::from_secs(1)).await;
        }
    }

    /// Lets fetches verify the active segments, where a quiet topic keeps its records for days.
    async fn mark_old_records(self: Arc<Self>) {
        loop {
            self.env.sleep(OLD_AFTER).await;
            self.replicas.online().iter().for_each(|partition| partition.mark_old());
        }
    }

    async fn scrub(&self, partition: &Partition, mut scrubbing: Scrubbing) {
        while !self.is_off() {
            let scrubbed = match scrubbing.step() {
                Ok(Some(scrubbed)) => scrubbed,
                Ok(None) => return,
                // A directory failure is logged where the directory is taken offline.
                Err(error) => {
                    return tracing::debug!("cannot finish scrubbing {partition:?}: {error}");
                }
            };
            self.bytes_read.fetch_add(scrubbed.bytes, Ordering::Relaxed);
            if !scrubbed.found.is_empty() {
                partition.repair_if_rotten();
            }
            self.rest(scrubbed.bytes).await;
        }
    }

    /// Sleeps for as long as the throttle requires, or until the rate changes.
    async fn rest(&self, bytes: u64) {
        self.env.give_way();
        let changed = self.changed.notified();
        let now = self.env.now().saturating_duration_since(self.began);
        let rest = self.state().pace.work(bytes, now);
        if rest.is_zero() {
            // Yield so that the thread can be stopped.
            tokio::task::yield_now().await;
            return;
        }
        tokio::select! {
            biased;
            () = changed => {}
            () = self.env.sleep(rest) => {}
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl fmt::Debug for Scrubber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes_per_second = self.state().bytes_per_second;
        f.debug_struct("Scrubber")
            .field("bytes_per_second", &bytes_per_second)
            .field("figures", &self.figures())
            .finish_non_exhaustive()
    }
}
