//! A partition replica on this broker.
//!
//! [`Partition`] is the public type. `state` holds what its lock protects, `log_view` is the
//! lock-free view for readers, and `waiters` is the purgatory. `appending`, `acknowledgement` and
//! `reading` serve requests, `transitions` applies role changes, and `traffic` has the metrics.

mod acknowledgement;
mod appending;
mod changes;
mod followers;
mod following;
mod generation;
mod importing;
mod list_offsets;
mod log_view;
mod lost_end;
mod reading;
mod restored;
mod restoring;
mod resuming;
mod sealing;
mod state;
mod traffic;
mod transactions;
mod transitions;
mod truncating;
mod waiters;

use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use env::Env;
use log::LogDir;
use parking_lot::{Mutex, MutexGuard};
use records::ProduceRules;
use replica::{ActiveProducer, ArrivalSpan, Refusal};
use tokio::time::Instant;
use wire::{Str, Uuid};

use crate::broker_context::BrokerContext;
use crate::delete_records;
use crate::error::AppendError;
use crate::moves::{FuturePlace, FutureReplica};
use crate::settings::TopicSettings;

pub use acknowledgement::{Appended, Awaited};
pub use changes::{Changes, Subscription};
pub(crate) use following::{Cut, FetchPosition, Fetched, Following};
use generation::Generation;
pub use list_offsets::{ListAsk, Listed, OffsetSpec};
pub(crate) use log_view::LogView;
pub use log_view::{CaughtUp, ReadAsk, ReadOutcome, RemoteState, ReplicaFetch};
pub use lost_end::LostEnd;
pub(crate) use lost_end::LostEnds;
pub use restoring::RemoteSync;
use state::Published;
pub(crate) use state::{State, committable_offset};
pub(crate) use traffic::Retired;
use traffic::Traffic;
pub use traffic::{TrafficCounts, TrafficSums};
pub use transactions::TransactionalBatch;
pub(crate) use transitions::Circumstances;
pub(crate) use waiters::Waiters;
pub use waiters::{Parked, Visibility};

/// The `acks` of a produce request that wants every in-sync replica to have the batch.
pub(crate) const ALL: i16 = -1;

/// One replica of a partition on this broker.
///
/// Appends hold a short lock to validate, write and index; nothing under it waits. Reads lock only
/// for the replica state, and find records through atomics and the log's immutable segment list.
pub struct Partition {
    topic: Str,
    topic_id: Uuid,
    index: i32,
    state: Mutex<State>,
    pub(crate) view: LogView,
    /// The future replica, during a move to another log directory.
    pub(crate) future: FutureReplica,
    pub(crate) waiters: Waiters,
    settings: ArcSwap<TopicSettings>,
    pub(crate) context: Arc<BrokerContext>,
    traffic: Traffic,
    /// The number of running truncations, which block on disk I/O under the lock.
    cuts: AtomicU32,
    generation: Generation,
    /// Committed records that this follower lacked at its last fetch.
    lag: AtomicI64,
    /// Whether the partition is registered for periodic follower lag checks.
    is_watched: AtomicBool,
    /// Whether the partition is in the queue of the change feed.
    pub(crate) is_queued: AtomicBool,
    /// Why its log is not compacted any more.
    uncleanable: OnceLock<String>,
    /// A reference to this partition for background tasks.
    pub(crate) me: Weak<Partition>,
}

impl Partition {
    /// A replica over a loaded log, not yet leader or follower.
    pub(crate) fn new(
        topic: Str,
        topic_id: Uuid,
        index: i32,
        state: State,
        settings: Arc<TopicSettings>,
        context: Arc<BrokerContext>,
    ) -> Arc<Self> {
        let view = LogView::new(state.log.reader(), state.replica.high_watermark());
        Arc::new_cyclic(|me| Self {
            topic,
            topic_id,
            index,
            state: Mutex::new(state),
            view,
            future: FutureReplica::default(),
            waiters: Waiters::default(),
            settings: ArcSwap::new(settings),
            context,
            traffic: Traffic::default(),
            cuts: AtomicU32::new(0),
            generation: Generation::new(),
            lag: AtomicI64::new(0),
            is_watched: AtomicBool::new(false),
            is_queued: AtomicBool::new(false),
            uncleanable: OnceLock::new(),
            me: me.clone(),
        })
    }

    pub fn topic(&self) -> &Str {
        &self.topic
    }

    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub fn index(&self) -> i32 {
        self.index
    }

    /// The topic's current settings.
    pub fn settings(&self) -> Arc<TopicSettings> {
        self.settings.load_full()
    }

    /// The current validation rules for produced batches.
    pub fn produce_rules(&self) -> ProduceRules {
        self.settings.load().produce
    }

    /// Everything below this offset is on all in-sync replicas.
    pub fn high_watermark(&self) -> i64 {
        self.view.high_watermark()
    }

    /// No transaction is open below this offset.
    pub fn last_stable_offset(&self) -> i64 {
        self.view.last_stable_offset()
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.view.log_start_offset()
    }

    /// The offset the next record will get.
    pub fn log_end_offset(&self) -> i64 {
        self.view.log_end_offset()
    }

    /// Whether this broker leads the partition.
    pub fn is_leader(&self) -> bool {
        self.lock().replica.is_leader()
    }

    /// The first offset that is on this broker's disk.
    pub fn local_log_start_offset(&self) -> i64 {
        self.view.local_log_start_offset()
    }

    /// Whether the log cleaner compacts this log. A tiered log is compacted in remote storage only:
    /// a local cleaning could remove a tombstone whose key is still there.
    pub(crate) fn is_compacted(&self) -> bool {
        let settings = self.settings.load();
        settings.cleanup.compact && settings.tiered.is_none()
    }

    /// Whether the topic has `remote.storage.enable`.
    pub fn is_tiered(&self) -> bool {
        self.settings.load().tiered.is_some()
    }

    /// Why this log is not compacted any more, if that failed; it stays so until a restart.
    pub fn uncleanable(&self) -> Option<&str> {
        self.uncleanable.get().map(String::as_str)
    }

    pub(crate) fn mark_uncleanable(&self, reason: String) {
        tracing::warn!("cannot compact {self:?}; skipping it until the next restart: {reason}");
        // The first reason is kept.
        let _ = self.uncleanable.set(reason);
    }

    /// The replica's log directory, and the size of its segments in bytes.
    pub fn place_and_size(&self) -> (PathBuf, u64) {
        let state = self.lock();
        (state.log.dir().path().to_owned(), state.log.size())
    }

    pub(crate) fn dir(&self) -> LogDir {
        self.lock().log.dir().clone()
    }

    /// The future replica, if this replica is moving to another directory.
    pub fn future(&self) -> Option<FuturePlace> {
        self.future.place(self.log_end_offset())
    }

    /// Waits until every live replica's log starts at `offset` or later; returns the smallest log
    /// start among them.
    ///
    /// # Errors
    /// [`AppendError::TimedOut`], or the leadership is lost.
    pub async fn await_low_watermark(
        &self,
        env: &Env,
        offset: i64,
        deadline: Instant,
    ) -> Result<i64, AppendError> {
        delete_records::await_low_watermark(self, env, offset, deadline).await
    }

    /// Wakes `parked` when data becomes visible to readers of `visibility`.
    pub fn await_data(&self, visibility: Visibility, parked: &Arc<Parked>) {
        self.waiters.await_data(visibility, parked);
    }

    /// Reports changes to `subscription`. Call before each read: an unread subscription lapses.
    pub fn subscribe(&self, subscription: &Arc<Subscription>) {
        self.waiters.subscribe(subscription);
    }

    pub fn unsubscribe(&self, subscription: &Arc<Subscription>) {
        self.waiters.unsubscribe(subscription);
    }

    /// Forgets a parked operation that is done.
    pub fn forget(&self, parked: &Arc<Parked>) {
        self.waiters.forget_data(parked);
    }

    /// The producers with state in this log. Also available on followers.
    pub fn active_producers(&self) -> Vec<ActiveProducer> {
        self.lock().log.producers().active().collect()
    }

    /// When this replica appended its records, since the broker started.
    pub fn arrivals(&self) -> Vec<ArrivalSpan> {
        let Ok(state) = self.lock_to_serve() else { return Vec::new() };
        state.arrivals.as_ref().map_or_else(Vec::new, |arrivals| arrivals.spans().to_vec())
    }

    /// Counts a fetch that returned `bytes`.
    pub fn count_fetch(&self, bytes: u64, is_follower: bool) {
        self.traffic.count_fetch(bytes, is_follower);
    }

    /// Counts a fetch that failed with a server-side error.
    pub fn count_failed_fetch(&self) {
        self.traffic.count_failed_fetch();
    }

    /// Counts a produce request that failed with a server-side error.
    pub fn count_failed_produce(&self) {
        self.traffic.count_failed_produce();
    }

    /// Counts the bytes of a batch that was rejected as too large.
    pub fn count_rejected(&self, bytes: u64) {
        self.traffic.count_rejected(bytes);
    }

    /// Committed records that this follower lacked at its last fetch; 0 for a leader.
    pub fn lag(&self) -> i64 {
        self.lag.load(Ordering::Relaxed)
    }

    /// Makes the state's bounds visible to readers, and to the change feed first.
    pub(crate) fn publish(&self, state: &mut State) -> Published {
        self.note_change();
        self.view.publish(state)
    }

    /// Notifies waiters of the offsets that have moved, and of how many bytes became visible.
    fn tell(&self, published: Published, bytes: Option<u64>) {
        if published.high_watermark.is_some() {
            self.context.behind.high_watermark_moved();
        }
        self.waiters.tell(published, bytes);
    }

    /// Flushes the whole log in the background.
    pub(crate) fn flush_all(&self) {
        let mut state = self.lock();
        state.flushing.want_all();
        let wanted = state.next_flush(self.context.wall_ms());
        drop(state);
        self.context.flusher.start(self, wanted);
    }

    /// Locks the state for a request thread. Fails instead of waiting for a truncation.
    pub(crate) fn lock_to_serve(&self) -> Result<MutexGuard<'_, State>, Refusal> {
        match self.cuts.load(Ordering::Acquire) {
            0 => self.unless_resuming(self.lock()),
            // The client looks up the leader again, and retries.
            _ => Err(Refusal::NotLeaderOrFollower),
        }
    }

    /// Locks the state. There is no poisoning: the log keeps itself consistent after a panic.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn try_lock_for(&self, wait: std::time::Duration) -> Option<MutexGuard<'_, State>> {
        self.state.try_lock_for(wait)
    }
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

#[cfg(test)]
mod tests {
    use super::Partition;

    /// A broker may have 100,000 partitions, nearly all idle, so rarely used state is boxed.
    #[test]
    fn an_idle_partition_is_small() {
        let size = size_of::<Partition>();
        assert!(size <= 896, "{size} bytes");
    }
}
