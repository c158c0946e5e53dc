//! A queue partition's task: runs timers, persists changes, and scans for expiry and delays.

use std::sync::{Arc, Weak};
use std::time::Duration;

use env::{Backoff, Env, Instant};
use replication::Parked;
use share::coordinator::Write;
use share::queue::{CHECKPOINT_BYTES_MAX, QueueWrite};
use tokio::sync::oneshot;
use wire::ErrorCode;

use super::scan::{Scan, scan};
use super::served::{EpochCheck, Served, now};
use crate::share::partition::{Access, Phase, Result, SharedPartition, as_leader};
use crate::state::Broker;

/// Without a fetch, scanning stops at this many ready records. Later ones expire when reached.
const LOOKAHEAD: usize = 1_000;
/// The minimum interval between background scans, so that fetches see new records first.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum sleep while timers are pending, because the wall clock can jump.
const SLEEP_MAX_MS: i64 = 10_000;
/// The initial and maximum backoff after a failed write.
const RETRY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

enum Step {
    Write(Write, Vec<oneshot::Sender<Result<()>>>),
    Scan,
    /// Sleep for at most the duration; with `true`, also watch for new records.
    Wait(Option<Duration>, bool),
}

/// A registered wait for new records; unregisters on drop.
struct Watch<'a>(&'a SharedPartition, Arc<Parked>);

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.0.replica.forget(&self.1);
    }
}

impl SharedPartition {
    /// Runs until the share partition is fenced. While it waits it does not keep the broker alive.
    pub(in crate::share) async fn run_queue(self: &Arc<Self>, weak: &Weak<Broker>, env: &Env) {
        let mut retry = Backoff::new(RETRY.0, RETRY.1);
        let mut scan_at = env.now();
        loop {
            let Some(broker) = weak.upgrade() else { return };
            let may_scan = scan_at <= env.now();
            let mut watch = None;
            let step = self.with_queue(&broker, |served| {
                if may_scan && wanted(served).is_some() {
                    let parked = Parked::new(1);
                    self.replica.await_data(served.settings.visibility, &parked);
                    watch = Some(Watch(self, parked));
                }
                self.step(&broker, served, may_scan)
            });
            let (timer, watches) = match step {
                Access::Done(Step::Write(write, waiters)) => {
                    drop(watch);
                    if self.store(&broker, write, waiters).await {
                        retry.reset();
                    } else {
                        drop(broker);
                        env.sleep(retry.next(env.random())).await;
                    }
                    continue;
                }
                Access::Done(Step::Scan) => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Access::Done(Step::Wait(timer, watches)) => (timer, watches),
                Access::Loading | Access::Refused(_) => return,
            };
            self.unload_if_unused(&broker);
            drop(broker);
            let timer = timer.map(|timer| env.now() + timer);
            let deadline = timer.into_iter().chain((watches && !may_scan).then_some(scan_at)).min();
            if self.sleep(env, deadline, watch).await {
                scan_at = env.now() + SCAN_INTERVAL;
            }
        }
    }

    /// Returns whether new records have ended the sleep.
    async fn sleep(&self, env: &Env, deadline: Option<Instant>, watch: Option<Watch<'_>>) -> bool {
        let records = async {
            match &watch {
                Some(Watch(_, parked)) => parked.woken().await,
                None => std::future::pending().await,
            }
        };
        let timer = async {
            match deadline {
                Some(deadline) => env.sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = records => true,
            () = self.work.notified() => false,
            () = timer => false,
        }
    }

    fn step(self: &Arc<Self>, broker: &Arc<Broker>, served: &mut Served, may_scan: bool) -> Step {
        let scanned = wanted(served).filter(|_| may_scan).map(|count| scan(self, served, count));
        broker.shares.counters.count_discarded(&self.key.group_id, served.machine.take_discarded());
        if served.needs_forwarder() {
            served.is_forwarding = true;
            let forward = Arc::clone(self).forward_dead_letters(Arc::downgrade(broker));
            drop(broker.env.spawn("dead letters", forward));
        }
        if served.needs_indexer() {
            served.is_indexing = true;
            let index = Arc::clone(self).index_timers(Arc::downgrade(broker), broker.env.clone());
            drop(broker.env.spawn("queue timers", index));
        }
        if served.has_unused_file() {
            // Freeing a large file takes time.
            let file = served.timer_file.take();
            drop(broker.env.blocking(move || drop(file)));
        }
        let now_ms = now(broker).monotonic_ms;
        self.warn_of_limit(served, now_ms);
        // No wakeup is needed: the task runs another step after a write or a scan.
        served.wakes_at_ms = i64::MIN;
        if let Some(write) = served.machine.take_write() {
            if served.epoch_check == EpochCheck::Due {
                served.epoch_check = EpochCheck::Running;
            }
            let QueueWrite {
                start_offset,
                delivery_complete_count,
                batches,
                checkpoint,
                exhausted,
            } = write;
            served.wrote_at_ms = now_ms;
            let mut write = Write {
                key: self.key.clone(),
                state_epoch: served.state_epoch,
                leader_epoch: self.leader_epoch,
                start_offset,
                delivery_complete_count,
                batches,
                checkpoint,
                exists: broker.exists(&self.key),
            };
            self.keep_parked(&mut write, &exhausted);
            return Step::Write(write, std::mem::take(&mut served.waiters));
        }
        if scanned == Some(Ok(Scan::More)) {
            return Step::Scan;
        }
        // While the queue is in use, a timer that ends before any new lock saves a wakeup per fetch.
        let is_in_use = now_ms < served.wrote_at_ms + SLEEP_MAX_MS;
        let looks_again =
            is_in_use || served.warns_at_ms.is_some() || matches!(scanned, Some(Err(_)));
        let retry_ms = looks_again.then_some(SLEEP_MAX_MS);
        let timer_ms =
            served.machine.next_timer_ms().or(retry_ms).map(|ms| ms.clamp(1, SLEEP_MAX_MS));
        served.wakes_at_ms = timer_ms.map_or(i64::MAX, |ms| now_ms + ms);
        let timer = timer_ms.map(|ms| Duration::from_millis(ms.unsigned_abs()));
        Step::Wait(timer, wanted(served).is_some())
    }

    /// Returns whether the write has succeeded.
    async fn store(
        &self,
        broker: &Arc<Broker>,
        write: Write,
        waiters: Vec<oneshot::Sender<Result<()>>>,
    ) -> bool {
        if write.checkpoint.as_ref().is_some_and(|it| it.body.len() >= CHECKPOINT_BYTES_MAX) {
            tracing::warn!(key = ?self.key, "the queue's state is too large; a failover repeats records");
        }
        let result = self.ask(broker, || write.clone()).await;
        self.parking.lock().written(result.is_ok());
        self.with_queue(broker, |served| {
            served.machine.written(result.is_ok());
            if result.is_ok() {
                served.stored_start_offset = write.start_offset;
                if served.epoch_check == EpochCheck::Running {
                    served.epoch_check = EpochCheck::Passed;
                }
            }
        });
        let result = result.map_err(|(error, text)| match error {
            // The state was deleted.
            ErrorCode::InvalidRequest => (ErrorCode::NotLeaderOrFollower, text),
            error => (as_leader(error), text),
        });
        for waiter in waiters {
            let _ = waiter.send(result.clone());
        }
        if let Err((error, text)) = &result {
            tracing::debug!(key = ?self.key, %error, "cannot write the queue's state: {text}");
            broker.shares.remove(self, *error);
        }
        result.is_ok()
    }

    fn unload_if_unused(&self, broker: &Broker) {
        let inner = self.lock();
        let Phase::Queue(served) = &inner.phase else { return };
        let is_unused = inner.retires
            && if self.replica.settings().mirror_link.is_empty() {
                !served.settings.topics.contains(self.replica.topic())
                    && served.machine.can_unload()
            } else {
                // Without members, the timers and dead letters of a mirror wait for its promotion.
                !served.machine.has_write()
            };
        drop(inner);
        if is_unused {
            broker.shares.remove(self, ErrorCode::NotLeaderOrFollower);
        }
    }
}

/// How many records the task wants to be ready, if it should scan.
fn wanted(served: &Served) -> Option<usize> {
    let settings = served.machine.settings();
    // Only scanned records are counted as delayed.
    let count = if settings.can_expire() || settings.delay_ms > 0 { LOOKAHEAD } else { 0 };
    served.machine.wants_scan(count).then_some(count)
}
