//! Tiered storage (KIP-405): runs the decisions of the `tier` crate.
//!
//! [`Tiering`] exists only on a node that has an object store, and works on a thread of its own.
//!
//! - `metadata` follows and writes `__remote_log_metadata`; `bucket` has the objects of a segment.
//! - `owner` and `copied_dirs` make sure that the store is this cluster's.
//! - `maintain` is one task per partition: retention, then `delete`, `copy`, `clean` and `rewrap`.
//! - `read`, `cache`, `aborted` and `read_failures` serve fetches; `search` finds offsets by time.
//! - `markers` finds how the transactions of restored records ended.
//! - `restored_producers` gives a replica the producer state of restored records.
//! - `sweep` deletes objects that were written after their segment was deleted.
//! - `rebuild` starts a follower at the end of a remote segment, and `resume` an empty leader.
//! - `trashed_records` keeps removed segments for a restore, and uploads what only a follower has.
//! - `detached` uploads the removed records that a replica has kept when its log started over.
//! - `gaps`, `check`, `inventory` and `damage` find lost metadata and objects.
//!
//! **Invariants.** A local segment is deleted only after its copy is recorded as finished and found
//! in the store. Nothing is uploaded or deleted on the basis of metadata or ownership that was read
//! before the decision began. No byte from the store is served before its checksum is verified.
//! A missing record of the metadata never moves a log start or deletes an object.

mod aborted;
mod bucket;
mod cache;
mod check;
mod check_tasks;
mod cipher;
mod clean;
mod copied_dirs;
mod copy;
mod damage;
mod delete;
mod detached;
mod erase;
mod error;
mod gaps;
mod inventory;
mod maintain;
mod markers;
mod metadata;
mod metrics;
mod owner;
mod quota;
mod read;
mod read_failures;
mod rebuild;
mod restored_producers;
mod resume;
mod rewrap;
mod search;
mod sweep;
mod trashed_records;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ::metadata::Image;
use arc_swap::ArcSwap;
use config::ServerConfig;
use env::{Env, Task, watch};
use log::LogDir;
use parking_lot::Mutex;
use sorting::SharedSort as _;
use tier::{PartitionId, RemoteLog, Segments};
use tokio::sync::{Notify, Semaphore};

use crate::fetcher::ToLeaders;
use crate::partition::Partition;
use crate::replicas::Replicas;

pub use bucket::Bucket;
use cache::Cache;
pub use check::CheckOptions;
use error::Failure;
pub use error::RemoteError;
use metadata::MetadataTopic;
use metrics::Counters;
pub use metrics::{RemoteCounts, RemoteFigures, TieringFigures};
use quota::Quota;
pub(crate) use read::RemoteRead;

/// Keeps a batch of events well below `max.message.bytes`.
const EVENTS_PER_BATCH: usize = 1_000;
/// The segments of one partition that are deleted, checked or rewrapped at the same time.
const PARALLEL_REQUESTS: usize = 16;
/// The passes between two attempts at work that needs an operator.
const RETRY_PASSES: u32 = 20;

/// The tiered storage of a broker.
pub struct Tiering {
    /// Has its own thread, so that TLS and checksums never delay requests or coordinators.
    env: Env,
    node_id: i32,
    config: Arc<ArcSwap<ServerConfig>>,
    image: Arc<ArcSwap<Image>>,
    dirs: Vec<LogDir>,
    keyring: encryption::Keyring,
    bucket: Bucket,
    brokers: Arc<dyn ToLeaders>,
    metadata: MetadataTopic,
    ownership: owner::Ownership,
    cache: Cache,
    loads: read::Loads,
    partitions: Mutex<BTreeMap<PartitionId, Tracked>>,
    /// The partitions whose task is running. Each has at most one.
    busy: Mutex<BTreeSet<PartitionId>>,
    /// Bounds the partitions that copy or delete at the same time.
    transfers: Semaphore,
    /// One cleaning at a time, since each takes the whole deduplication buffer.
    cleanings: Semaphore,
    /// One replay of a metadata partition at a time.
    replays: Semaphore,
    checks: check_tasks::Checks,
    copy_quota: Quota,
    fetch_quota: Quota,
    counters: Counters,
    /// Starts the next pass early.
    due: Notify,
    stopped: watch::Sender<bool>,
}

/// What is remembered of a tiered partition.
#[derive(Default)]
struct Tracked {
    /// The last remote log, with the segments that it was made from.
    log: Option<(Arc<Segments>, Arc<RemoteLog>)>,
    /// When the oldest uncopied closed segment was last written, or became due with a copy lag set.
    uncopied_since_ms: Option<i64>,
    read_failures: read_failures::ReadFailures,
    damage: damage::Damage,
    gaps: Option<gaps::Gaps>,
    /// The leader epoch in which the empty log was compared with the remote log.
    resumed_epoch: Option<i32>,
    /// The leader epoch in which the leader and the store had all of this follower's restored records.
    complete_epoch: Option<i32>,
    /// The offset below which this broker has deleted remote segments because they expired.
    expired_offset: i64,
    restored_producers: Option<restored_producers::Progress>,
    /// The erasure that the store has had, and the leader epoch in which this broker made sure.
    erased: Option<(::metadata::ErasedRecords, i32)>,
    rewrap: rewrap::Progress,
    marker_searches: markers::Searches,
}

impl Replicas {
    /// Gives these replicas tiered storage. `env` is a [separate](Env::separate) one, and `brokers`
    /// reaches all brokers, including this one. Nothing happens before [`Tiering::run`].
    pub fn enable_tiering(
        &self,
        env: Env,
        config: Arc<ArcSwap<ServerConfig>>,
        bucket: Bucket,
        brokers: Arc<dyn ToLeaders>,
    ) -> Arc<Tiering> {
        let dirs = self.dirs().dirs().to_vec();
        let image = self.image_cell();
        let copiers = usize::try_from(config.load().remote_log.copier_thread_pool_size);
        let tiering = Tiering {
            metadata: MetadataTopic::default(),
            ownership: owner::Ownership::default(),
            cache: Cache::default(),
            loads: read::Loads::default(),
            partitions: Mutex::default(),
            busy: Mutex::default(),
            transfers: Semaphore::new(copiers.unwrap_or(1)),
            cleanings: Semaphore::new(1),
            replays: Semaphore::new(1),
            checks: Mutex::default(),
            copy_quota: Quota::new(&env),
            fetch_quota: Quota::new(&env),
            counters: Counters::default(),
            due: Notify::new(),
            stopped: watch::Sender::new(false),
            node_id: self.node_id,
            keyring: self.dirs().keyring().clone(),
            env,
            config,
            image,
            dirs,
            bucket,
            brokers,
        };
        Arc::clone(self.context.tiering.get_or_init(|| Arc::new(tiering)))
    }

    /// `None` on a node without tiered storage.
    pub fn tiering(&self) -> Option<&Arc<Tiering>> {
        self.context.tiering.get()
    }
}

/// Ends all tasks of the tiering when it is dropped.
struct Running(Arc<Tiering>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.stopped.send_replace(true);
    }
}

impl Tiering {
    /// Runs until the future is dropped, and panics if one of its tasks does. `create_topic`
    /// requests the creation of the metadata topic.
    pub async fn run(
        self: Arc<Self>,
        replicas: Arc<Replicas>,
        create_topic: Box<dyn Fn() + Send + Sync>,
    ) {
        let _running = Running(Arc::clone(&self));
        self.spawn("remote log metadata", Arc::clone(&self).follow_metadata());
        self.spawn("remote store owner", Arc::clone(&self).keep_ownership());
        self.spawn("remote sweep", Arc::clone(&self).sweep_periodically());
        self.spawn(
            "remote log checks",
            Arc::clone(&self).check_periodically(Arc::clone(&replicas)),
        );
        self.spawn("remote log tasks", Arc::clone(&self).make_passes(replicas, create_topic));
        let task = self.env.task_panicked().await;
        std::panic::resume_unwind(Box::new(format!("task \"{task}\" panicked")));
    }

    async fn make_passes(
        self: Arc<Self>,
        replicas: Arc<Replicas>,
        create_topic: Box<dyn Fn() + Send + Sync>,
    ) {
        loop {
            let tiered = tiered_replicas(&replicas);
            let is_known = |id: &_| tiered.binary_search_by_key(id, |it| id_of(it)).is_ok();
            self.partitions.lock().retain(|id, _| is_known(id));
            self.counters.forget_deleted(&self.image.load());
            let interval = self.pass_interval(&tiered);
            if self.image.load().topics.by_name(tier::METADATA_TOPIC).is_some() {
                self.purge_dropped(&replicas);
                for partition in tiered {
                    let (id, replicas) = (id_of(&partition), Arc::clone(&replicas));
                    self.start_task(id, Arc::clone(&self).maintain(replicas, partition));
                }
            } else if !tiered.is_empty() {
                create_topic();
            }
            tokio::select! {
                biased;
                () = self.due.notified() => {}
                () = self.env.sleep(interval) => {}
            }
        }
    }

    /// Runs `task` unless the partition has one.
    fn start_task(
        self: &Arc<Self>,
        id: PartitionId,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        if !self.busy.lock().insert(id) {
            return;
        }
        let (tiering, task) = (Arc::clone(self), Box::pin(task));
        self.spawn("remote log task", async move {
            task.await;
            tiering.busy.lock().remove(&id);
        });
    }

    /// Spawns a task whose result is `None` if tiered storage stops first.
    fn spawn<T: Send + 'static>(
        &self,
        name: &'static str,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Task<Option<T>> {
        let (mut stopped, task) = (self.stopped.subscribe(), Box::pin(task));
        self.env.spawn(name, async move {
            tokio::select! {
                biased;
                _ = stopped.wait_for(|stopped| *stopped) => None,
                result = task => Some(result),
            }
        })
    }

    /// The remote log of a replica as far as the metadata has been read.
    pub(crate) fn remote_log(&self, partition: &Partition) -> Arc<RemoteLog> {
        self.remote_log_of(partition, &self.metadata.segments(id_of(partition)))
    }

    fn remote_log_of(&self, partition: &Partition, segments: &Arc<Segments>) -> Arc<RemoteLog> {
        self.updated_remote_log(partition, segments).unwrap_or_else(|| {
            let history = partition.lock().log.leader_epochs().entries().to_vec();
            self.remember(partition, segments, RemoteLog::new(segments, &history))
        })
    }

    /// `None` if so much has changed that a data thread must not do the work.
    fn updated_remote_log(
        &self,
        partition: &Partition,
        segments: &Arc<Segments>,
    ) -> Option<Arc<RemoteLog>> {
        let history = partition.lock().log.leader_epochs().entries().to_vec();
        let (source, log) = self.track(partition, |it| it.log.clone()).unwrap_or_default();
        if Arc::ptr_eq(&source, segments) && log.history() == history {
            return Some(log);
        }
        Some(self.remember(partition, segments, log.updated(segments, &history)?))
    }

    fn remember(
        &self,
        partition: &Partition,
        segments: &Arc<Segments>,
        log: RemoteLog,
    ) -> Arc<RemoteLog> {
        let log = Arc::new(log);
        // The previous one is freed outside of the lock.
        drop(self.track(partition, |it| it.log.replace((Arc::clone(segments), Arc::clone(&log)))));
        log
    }

    /// `access` must not lock the partition.
    fn track<T>(&self, partition: &Partition, access: impl FnOnce(&mut Tracked) -> T) -> T {
        access(self.partitions.lock().entry(id_of(partition)).or_default())
    }

    fn task_interval(&self) -> Duration {
        milliseconds(self.config.load().remote_log.task_interval_ms)
    }

    fn now_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    /// Where the cache and the metadata snapshot are.
    fn dir(&self) -> Result<&LogDir, Failure> {
        let online = self.dirs.iter().find(|dir| !dir.is_offline());
        online.ok_or_else(|| std::io::Error::other("all log directories are offline").into())
    }
}

impl fmt::Debug for Tiering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tiering").field("bucket", &self.bucket).finish_non_exhaustive()
    }
}

/// Ordered by ID.
fn tiered_replicas(replicas: &Replicas) -> Vec<Arc<Partition>> {
    let mut tiered = replicas.online();
    tiered.retain(|partition| partition.is_tiered());
    tiered.shared_sort_by_key(|partition| id_of(partition));
    tiered
}

fn id_of(partition: &Partition) -> PartitionId {
    (partition.topic_id(), partition.index())
}

fn milliseconds(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}
