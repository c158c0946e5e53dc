//! Detects corruption by slowly rereading all closed segments on a dedicated thread. A corrupt
//! batch is logged, and is not served until it is repaired from another replica.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Env, Worker};
use log::{Pace, RottenBatch};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::fetcher::ToLeaders;
use crate::partition::Partition;
use crate::repair::mend;
use crate::replicas::Replicas;

/// The pause between passes, so that a broker with little data does not reread it constantly.
const BETWEEN_PASSES: Duration = Duration::from_secs(10);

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
    rotten_batches: AtomicU64,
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
    /// Starts scrubbing at `log.scrub.bytes.per.second` (0 disables it), until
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
            rotten_batches: AtomicU64::new(0),
        });
        scrubber.reconfigure(bytes_per_second);
        scrubber
    }

    /// Changes the rate; 0 stops the thread.
    pub fn reconfigure(self: &Arc<Self>, bytes_per_second: f64) {
        let mut state = self.state();
        state.bytes_per_second = bytes_per_second;
        state.pace.set(bytes_per_second);
        if bytes_per_second > 0.0 && state.thread.is_none() {
            match self.env.worker("scrubber") {
                Ok(thread) => {
                    drop(thread.spawn("scrubber", Arc::clone(self).run()));
                    state.thread = Some(thread);
                }
                Err(error) => tracing::error!("cannot start the log scrubber thread: {error}"),
            }
        } else if bytes_per_second <= 0.0 {
            state.thread = None;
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
            rotten_batches: self.rotten_batches.load(Ordering::Relaxed),
        }
    }

    async fn run(self: Arc<Self>) {
        loop {
            for partition in self.replicas.online() {
                self.scrub(&partition).await;
            }
            self.env.sleep(BETWEEN_PASSES).await;
        }
    }

    async fn scrub(&self, partition: &Partition) {
        let Ok(mut scrubbing) = partition.view.with_reader(|reader| Ok(reader.scrub())) else {
            return;
        };
        loop {
            match scrubbing.step() {
                Ok(Some(scrubbed)) => {
                    scrubbed.found.iter().for_each(RottenBatch::report);
                    let found = scrubbed.found.len() as u64;
                    self.rotten_batches.fetch_add(found, Ordering::Relaxed);
                    self.bytes_read.fetch_add(scrubbed.bytes, Ordering::Relaxed);
                    for rotten in &scrubbed.rotten {
                        mend(partition, rotten, &*self.others).await;
                    }
                    self.rest(scrubbed.bytes).await;
                }
                Ok(None) => return,
                // A directory failure is logged where the directory is taken offline.
                Err(error) => {
                    tracing::debug!("cannot finish scrubbing {partition:?}: {error}");
                    return;
                }
            }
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
