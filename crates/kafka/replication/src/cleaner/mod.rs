//! The log cleaner: compacts logs on dedicated threads (kafka-storage §6).

use std::collections::HashSet;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Worker, panic_message};
use log::{CleanError, Cleanable, Cleaning, CleaningOptions, CleaningSummary, Pace, Step, Survey};
use parking_lot::{Mutex, MutexGuard};
use sorting::SharedSort as _;
use tokio::sync::Notify;
use tokio::time::Instant;
use wire::Str;

use crate::partition::Partition;
use crate::replicas::Replicas;

mod erasure;
mod metrics;
mod on_demand;

use metrics::Done;

pub use metrics::{CleanerFigures, cleanable_bytes};

/// The broker's log cleaner settings, which may change at any time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CleanerSettings {
    /// `log.cleaner.threads`; none without `log.cleaner.enable`.
    pub threads: usize,
    /// `log.cleaner.dedupe.buffer.size`: bytes for keys, over all threads.
    pub dedupe_buffer_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`.
    pub load_factor: f64,
    /// `log.cleaner.io.buffer.size`: bytes for reading and writing, over all threads.
    pub io_buffer_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`, over all threads.
    pub bytes_per_second: f64,
    /// `log.cleaner.backoff.ms`.
    pub backoff: Duration,
}

/// Returns `log.cleaner.dedupe.buffer.size`. Its default follows the memory of the process.
pub fn dedupe_buffer_bytes(env: &Env, config: &config::ServerConfig) -> usize {
    const NAME: &str = "log.cleaner.dedupe.buffer.size";
    let bytes = usize::try_from(config.log_manager.cleaner_dedupe_buffer_size).unwrap_or(0);
    let is_set = config.static_config().get(NAME).is_some()
        || config.cluster_settings().contains_key(NAME)
        || config.broker_settings().contains_key(NAME);
    let threads = usize::try_from(config.log_manager.cleaner_threads).unwrap_or(0);
    if is_set { bytes } else { env.memory_budget(bytes).max(threads << 20) }
}

/// Compacts the logs of a broker, the filthiest first, each by one thread at a time.
pub struct Cleaner {
    env: Env,
    began: Instant,
    replicas: Arc<Replicas>,
    state: Mutex<State>,
    /// Wakes idle threads when the settings change.
    changed: Notify,
    done: Done,
}

struct State {
    settings: CleanerSettings,
    pace: Pace,
    threads: Vec<Worker>,
    in_progress: HashSet<(Str, i32)>,
}

/// A cleaner thread's exclusive claim on a partition, released on drop.
struct Claim<'a> {
    cleaner: &'a Cleaner,
    partition: Arc<Partition>,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.cleaner.state().in_progress.remove(&key(&self.partition));
    }
}

fn key(partition: &Partition) -> (Str, i32) {
    (partition.topic().clone(), partition.index())
}

impl Cleaner {
    /// Starts compacting the logs of `replicas`. Ends with [`stop`](Self::stop).
    pub fn start(env: &Env, replicas: Arc<Replicas>, settings: CleanerSettings) -> Arc<Self> {
        let state = State {
            settings,
            pace: Pace::new(settings.bytes_per_second),
            threads: Vec::new(),
            in_progress: HashSet::new(),
        };
        let cleaner = Arc::new(Self {
            env: env.clone(),
            began: env.now(),
            replicas,
            state: Mutex::new(state),
            changed: Notify::new(),
            done: Done::new(env.now()),
        });
        cleaner.reconfigure(settings);
        cleaner
    }

    /// Applies new settings: thread count and throttle at once, buffer sizes from the next log on.
    pub fn reconfigure(self: &Arc<Self>, settings: CleanerSettings) {
        let mut state = self.state();
        state.settings = settings;
        state.pace.set(settings.bytes_per_second);
        state.threads.truncate(settings.threads);
        for number in state.threads.len()..settings.threads {
            match self.env.worker(&format!("cleaner-{number}")) {
                Ok(thread) => {
                    let cleaner = Arc::clone(self);
                    drop(thread.spawn("log cleaner", cleaner.run()));
                    state.threads.push(thread);
                }
                Err(error) => {
                    tracing::error!("cannot start a log cleaner thread: {error}");
                    break;
                }
            }
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// Stops the threads. Logs that are being compacted stay as they are.
    pub fn stop(&self) {
        let threads = std::mem::take(&mut self.state().threads);
        drop(threads);
    }

    pub(crate) fn is_cleaning(&self, partition: &Partition) -> bool {
        self.state().in_progress.contains(&key(partition))
    }

    pub fn figures(&self) -> CleanerFigures {
        let (threads, wanted) = {
            let state = self.state();
            (state.threads.len(), state.settings.threads)
        };
        self.done.figures(self.env.now(), threads, wanted)
    }

    async fn run(self: Arc<Self>) {
        loop {
            let changed = self.changed.notified();
            let cleaned = self.clean_filthiest().await;
            let held = self.replicas.delete_old_segments(&self.replicas.compacted());
            self.replicas.release_held(held).await;
            if !cleaned {
                let mut backoff = self.state().settings.backoff.max(Duration::from_millis(1));
                // The hold of a continuous backup is brief, and must not cost a whole backoff.
                if self.replicas.is_compaction_held() {
                    backoff = backoff.min(Duration::from_secs(1));
                }
                tokio::select! {
                    biased;
                    () = changed => {}
                    () = self.env.sleep(backoff) => {}
                }
            }
        }
    }

    /// Compacts one log if any is due. Returns whether it did.
    async fn clean_filthiest(&self) -> bool {
        let now_ms = self.replicas.context.expiry_ms();
        let Some((claim, cleanable)) = self.claim_filthiest(now_ms) else { return false };
        let (partition, began) = (&claim.partition, self.env.now());
        match self.clean(partition, cleanable, now_ms).await {
            Ok(Some(summary)) => {
                self.done.cleaned(&summary, self.env.now().saturating_duration_since(began));
                report(partition, &cleanable, &summary);
                true
            }
            Ok(None) | Err(Failure::Aborted) => {
                tracing::debug!("{partition:?} changed during compaction; retrying later");
                false
            }
            Err(Failure::Log(error)) if error.is_offline() => false,
            Err(Failure::Log(error)) if error.is_for_want_of_space() => {
                tracing::warn!(
                    "compaction of {partition:?} is postponed until disk space is available: \
                     {error}"
                );
                false
            }
            Err(failure) => {
                partition.mark_uncleanable(failure.to_string());
                false
            }
        }
    }

    /// Claims the dirtiest log that is due and that no other thread is compacting.
    fn claim_filthiest(&self, now_ms: i64) -> Option<(Claim<'_>, Cleanable)> {
        let (mut due, mut dirtiest, mut overdue_ms) = (Vec::new(), 0.0_f64, 0);
        for partition in self.replicas.compacted() {
            let cleanup = partition.settings().cleanup;
            if !cleanup.compact
                || partition.uncleanable().is_some()
                || partition.lock().log.has_missing_segment()
            {
                continue;
            }
            let end = partition.compactable_end();
            let survey = Survey::of(&partition.lock().log, end);
            match survey.cleanable(&cleanup, now_ms) {
                Ok(cleanable) => {
                    dirtiest = dirtiest.max(cleanable.dirty_ratio());
                    overdue_ms = overdue_ms.max(cleanable.overdue_ms);
                    if cleanable.is_due(&cleanup) {
                        due.push((partition, cleanable));
                    }
                }
                Err(log::Error::Closed { .. }) => {}
                Err(error) if error.is_offline() => {}
                Err(error) => partition.mark_uncleanable(error.to_string()),
            }
        }
        self.done.looked(self.env.now(), dirtiest);
        due.shared_sort_by(|(_, a), (_, b)| b.cmp_dirt(a));
        let mut state = self.state();
        let mut due = due.into_iter();
        let (partition, cleanable) =
            due.find(|(partition, _)| state.in_progress.insert(key(partition)))?;
        drop(state);
        self.done.chosen(overdue_ms);
        Some((Claim { cleaner: self, partition }, cleanable))
    }

    async fn clean(
        &self,
        partition: &Arc<Partition>,
        cleanable: Cleanable,
        now_ms: i64,
    ) -> Result<Option<CleaningSummary>, Failure> {
        let unread = partition.first_unread_tombstone(cleanable.first_dirty_offset).await;
        let options = self.options(partition, now_ms);
        let stable = partition.last_stable_offset();
        // Checked after reading `stable`: a hold that begins later chooses offsets above it.
        if self.replicas.is_compaction_held() {
            return Ok(None);
        }
        let begun = Cleaning::begin(&mut partition.lock().log, cleanable, stable, options);
        let Some(mut cleaning) = begun else { return Ok(None) };
        cleaning.set_first_unread_offset(unread);
        cleaning.write_progress(cleanable.first_dirty_offset)?;
        loop {
            if !partition.is_compacted() {
                return Ok(None);
            }
            match step(&mut cleaning) {
                Ok(Step::Worked(bytes)) => self.rest(bytes).await,
                Ok(Step::Replace(mut replacement)) => {
                    if !replacement.put_in_place(&mut partition.lock().log, now_ms)? {
                        return Ok(None);
                    }
                    partition.note_change();
                    replacement.sync()?;
                }
                Ok(Step::Done(summary)) => {
                    if !cleaning.finish(&mut partition.lock().log, summary.end_offset) {
                        return Ok(None);
                    }
                    cleaning.write_progress(summary.end_offset)?;
                    return Ok(Some(summary));
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    fn options(&self, partition: &Partition, now_ms: i64) -> CleaningOptions {
        let settings = self.state().settings;
        let threads = settings.threads.max(1);
        CleaningOptions {
            map_bytes: (settings.dedupe_buffer_bytes / threads).min(i32::MAX as usize),
            load_factor: settings.load_factor,
            buffer_bytes: settings.io_buffer_bytes / threads / 2,
            delete_retention_ms: partition.settings().cleanup.delete_retention_ms,
            horizon_delay_ms: partition.horizon_delay_ms(),
            now_ms,
            hash_key: self.env.random().uuid(),
        }
    }

    /// Sleeps for as long as the I/O throttle requires.
    async fn rest(&self, bytes: u64) {
        self.env.give_way();
        let now = self.env.now().saturating_duration_since(self.began);
        let rest = self.state().pace.work(bytes, now);
        if rest.is_zero() {
            // Yield so that the thread can be stopped.
            tokio::task::yield_now().await
        } else {
            self.env.sleep(rest).await
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Why a log could not be compacted.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the log changed during compaction")]
    Aborted,
    #[error(transparent)]
    Log(log::Error),
    #[error("compaction panicked: {0}")]
    Panic(String),
}

impl From<log::Error> for Failure {
    fn from(error: log::Error) -> Self {
        match error {
            log::Error::Closed { .. } => Self::Aborted,
            error => Self::Log(error),
        }
    }
}

/// Runs one step. A panic fails this cleaning but does not end the thread.
fn step(cleaning: &mut Cleaning) -> Result<Step, Failure> {
    match catch_unwind(AssertUnwindSafe(|| cleaning.step())) {
        Ok(Ok(step)) => Ok(step),
        Ok(Err(CleanError::Aborted)) => Err(Failure::Aborted),
        Ok(Err(CleanError::Failed(error))) => Err(Failure::Log(error)),
        Err(panic) => Err(Failure::Panic(panic_message(&*panic))),
    }
}

fn report(partition: &Partition, cleanable: &Cleanable, summary: &CleaningSummary) {
    tracing::info!(
        keys = summary.keys,
        table_utilization = summary.table_utilization,
        dirty_bytes = summary.dirty_bytes,
        records_before = summary.records_before,
        records_after = summary.records_after,
        "compacted {partition:?} (dirty offsets {} to {}) from {} bytes to {}",
        cleanable.first_dirty_offset,
        summary.end_offset,
        summary.bytes_before,
        summary.bytes_after,
    );
}

impl Replicas {
    /// The logs that cannot be compacted, and why.
    pub fn uncleanable(&self) -> Vec<(Arc<Partition>, String)> {
        self.compacted()
            .into_iter()
            .filter_map(|partition| {
                let reason = partition.uncleanable()?.to_owned();
                Some((partition, reason))
            })
            .collect()
    }
}

impl fmt::Debug for Cleaner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cleaner").field("settings", &self.state().settings).finish_non_exhaustive()
    }
}
