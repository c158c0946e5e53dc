//! The handle of a running application.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::{Cluster, Partitioner};
use env::Env;
use parking_lot::Mutex;
use streams_core::{Data, Topology};

use crate::error::Fault;
use crate::instance::Instance;
use crate::lifecycle::Lifecycle;
use crate::query::StoreQuery;
use crate::watermark::flow::Flow;
use crate::{
    KeyQueryMetadata, LocalState, Metrics, MisplacedKeys, PartitionLag, QueryError, State,
    StorePartition, StreamsConfig, StreamsError, StreamsMetadata, TaskMetadata, TaskRole,
    TaskWatermark, UncaughtErrorResponse, barrier, group, supervisor, topics,
};

/// How an embedded instance gets its tasks.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// From the group `application.id`.
    Group,
    /// It runs all tasks on one thread, without offsets, changelogs or transactions. Its state is
    /// deleted when it closes.
    Standalone,
}

/// What a server or a simulation gives to the applications that it runs.
#[doc(hidden)]
#[derive(Clone)]
pub struct Embedding {
    /// Its `Env` runs the application. It replaces the connection properties.
    pub cluster: Cluster,
    /// It replaces `state.dir`.
    pub state: LocalState,
    /// How the instance gets its tasks.
    pub mode: Mode,
}

/// One instance of a stream processing application.
///
/// Its stream threads are tasks on the tokio runtime that created it, and yield every few
/// milliseconds. Dropping it starts a shutdown; [`close`](Self::close) also waits for it.
///
/// ```no_run
/// use ottla_streams::serdes::StringSerde;
/// use ottla_streams::{Consumed, KafkaStreams, Produced, StreamsBuilder, StreamsConfig, Topology};
///
/// fn topology() -> Result<Topology, ottla_streams::Error> {
///     let builder = StreamsBuilder::new();
///     builder
///         .stream("lines", Consumed::with(StringSerde, StringSerde))
///         .map_values(|line: String| line.to_uppercase())
///         .to("shouts", Produced::with(StringSerde, StringSerde));
///     builder.build()
/// }
///
/// # async fn run() -> Result<(), ottla_streams::StreamsError> {
/// let streams = KafkaStreams::new(topology()?, StreamsConfig::new("shout", "localhost:9092"))?;
/// streams.start()?;
/// streams.stopped().await
/// # }
/// ```
pub struct KafkaStreams(Arc<Instance>);

impl KafkaStreams {
    /// Creates an instance on the current tokio runtime, which needs its I/O and time drivers.
    ///
    /// # Errors
    /// The settings are invalid, or there is no runtime.
    pub fn new(topology: Topology, config: StreamsConfig) -> Result<Self, StreamsError> {
        let env = Env::current().map_err(|error| StreamsError::Config(error.to_string()))?;
        config.validate()?;
        let cluster = Cluster::new(&env, config.client()?);
        let state = LocalState::in_directory(&env, &config.state_dir, false);
        Self::embedded(topology, config, Embedding { cluster, state, mode: Mode::Group })
    }

    #[doc(hidden)]
    pub fn embedded(
        topology: Topology,
        mut config: StreamsConfig,
        Embedding { cluster, state, mode }: Embedding,
    ) -> Result<Self, StreamsError> {
        config.validate()?;
        let topology = topology.metadata(&config.application_id);
        if topology.all().next().is_none() {
            return Err(StreamsError::Config("the topology has no source".to_owned()));
        }
        if mode == Mode::Standalone || topology.subtopologies.is_empty() {
            config.threads = 1;
        }
        if let Some(bytes) = config.memory_bytes {
            state.budget().set_total(bytes);
        }
        Ok(Self(Arc::new(Instance {
            lifecycle: Lifecycle::new(config.threads),
            is_transactional: AtomicBool::new(mode == Mode::Group && config.wants_exactly_once()),
            config,
            flow: Flow::new(&topology),
            topology,
            cluster,
            local: state,
            mode,
            discards_state: AtomicBool::new(false),
            skips_small_checkpoints: AtomicBool::new(false),
            barriers: Mutex::default(),
            tasks: Mutex::default(),
            layout: Mutex::default(),
            hosts: Mutex::default(),
            outputs: Mutex::default(),
            commits: env::watch::Sender::new(Default::default()),
            committing: tokio::sync::RwLock::default(),
            placements: Mutex::default(),
            metrics: Mutex::default(),
        })))
    }

    /// Starts the instance, and returns at once.
    ///
    /// # Errors
    /// It was started or closed before.
    pub fn start(&self) -> Result<(), StreamsError> {
        match self.0.lifecycle.start() {
            State::Created => {
                supervisor::spawn(&self.0);
                Ok(())
            }
            state => Err(StreamsError::IllegalState { action: "start", state }),
        }
    }

    /// Waits for [`State::Running`]: the tasks have restored their state and committed their start
    /// positions.
    ///
    /// # Errors
    /// The instance has failed or was closed.
    pub async fn running(&self) -> Result<(), StreamsError> {
        let is_settled = |state: State| state == State::Running || state.is_stopped();
        match self.0.lifecycle.wait_for(is_settled).await {
            State::Running => Ok(()),
            state => {
                Err(self.error().unwrap_or(StreamsError::IllegalState { action: "run", state }))
            }
        }
    }

    /// Waits until the instance has stopped.
    ///
    /// # Errors
    /// The error that stopped it.
    pub async fn stopped(&self) -> Result<(), StreamsError> {
        self.0.lifecycle.wait_for(State::is_stopped).await;
        self.error().map_or(Ok(()), Err)
    }

    /// Commits, checkpoints the stores, leaves the group and releases the state directory. It gives
    /// up on the cluster after `request.timeout.ms`.
    ///
    /// # Errors
    /// The error that stopped the instance, now or earlier.
    pub async fn close(&self) -> Result<(), StreamsError> {
        self.0.lifecycle.close();
        self.stopped().await
    }

    /// Does the same as [`close`](Self::close) and [`clean_up`](Self::clean_up), without writing a
    /// checkpoint in between.
    ///
    /// # Errors
    /// As these two.
    pub async fn close_and_clean_up(&self) -> Result<(), StreamsError> {
        self.0.discards_state.store(true, Ordering::Relaxed);
        let closed = self.close().await;
        closed.and(self.clean_up().await)
    }

    /// Gives a small store with a short changelog no files, unless its memory is needed. In a process
    /// with many applications, creating them would take longer than restoring the stores.
    #[doc(hidden)]
    pub fn skip_small_checkpoints(&self) {
        self.0.skips_small_checkpoints.store(true, Ordering::Relaxed);
    }

    /// Raises, renews or lifts a barrier, at which threads commit and wait for a limited time. Returns
    /// how many input partitions wait, or `None` if more will come or the barrier has expired.
    #[doc(hidden)]
    pub fn set_barrier(&self, id: u64, is_raised: bool) -> Option<usize> {
        barrier::set(&self.0, id, is_raised)
    }

    /// Returns the number of the group's active and standby tasks, which is how many instances can
    /// have work. `None` unless it is a streams group, since only that can be observed.
    ///
    /// # Errors
    /// The cluster does not answer, or the topics do not fit the topology.
    #[doc(hidden)]
    pub async fn group_capacity(&self) -> Result<Option<usize>, StreamsError> {
        let asking: client_core::BoxFuture<'_, _> = Box::pin(group::capacity(&self.0));
        asking.await.map_err(Fault::into_error)
    }

    /// Lets an instance that has not started know the group's present members and their tasks, for
    /// [`instances`](Self::instances) and [`store_hosts`](Self::store_hosts).
    ///
    /// # Errors
    /// The cluster does not answer.
    #[doc(hidden)]
    pub async fn observe_group(&self) -> Result<(), StreamsError> {
        let asking: client_core::BoxFuture<'_, _> = Box::pin(group::observe(&self.0));
        asking.await.map_err(Fault::into_error)
    }

    /// Whether it commits in transactions.
    #[doc(hidden)]
    pub fn is_transactional(&self) -> bool {
        self.0.is_transactional()
    }

    fn require_idle(&self, action: &'static str) -> Result<(), StreamsError> {
        match self.state() {
            State::Created | State::NotRunning | State::Error => Ok(()),
            state => Err(StreamsError::IllegalState { action, state }),
        }
    }

    /// Deletes the local state of the application. The next start restores it from the changelogs.
    ///
    /// # Errors
    /// The instance runs, or the state directory cannot be written.
    pub async fn clean_up(&self) -> Result<(), StreamsError> {
        self.require_idle("clean up")?;
        let instance = Arc::clone(&self.0);
        let delete = move || {
            let state = instance.local.claim(instance.id(), !instance.has_group())?;
            state.delete_all()?;
            // The note of a crashed instance is still needed to fence it.
            let is_blank = state.read_instance().is_some_and(|note| note.is_empty());
            if is_blank { state.write_instance(None) } else { Ok(()) }
        };
        self.0.env().blocking(delete).await
    }

    /// Returns the names of the repartition topics and changelogs.
    pub fn internal_topics(&self) -> Vec<String> {
        topics::internal(&self.0).map(|(_, topic)| topic.name.to_string()).collect()
    }

    /// Deletes the group with its offsets and configuration, and then the internal topics. All
    /// instances must have stopped.
    ///
    /// # Errors
    /// This instance runs, the group has members, or the cluster rejects a request.
    pub async fn delete_internal_topics(&self) -> Result<(), StreamsError> {
        self.require_idle("delete the internal topics")?;
        let deleted: client_core::CallFuture<'_, ()> = Box::pin(async {
            group::delete(&self.0).await?;
            topics::delete(&self.0).await
        });
        deleted.await.map_err(|error| crate::error::kafka(&error))
    }

    /// The present state of this instance.
    pub fn state(&self) -> State {
        self.0.lifecycle.control().state
    }

    /// Returns the error that stops or has stopped the instance.
    pub fn error(&self) -> Option<StreamsError> {
        self.0.lifecycle.error()
    }

    /// Returns what keeps a thread from making progress while it retries, such as a missing output
    /// topic or records that no broker acknowledges. It is `None` again once the thread runs.
    pub fn transient_error(&self) -> Option<StreamsError> {
        self.0.lifecycle.transient_error()
    }

    /// Sets a function that gets the new and the old state after each change. It must not block.
    pub fn set_state_listener(&self, listener: impl Fn(State, State) + Send + Sync + 'static) {
        self.0.lifecycle.set_listener(Arc::new(listener));
    }

    /// Sets the function that decides what happens after an error that ends a stream thread.
    pub fn set_uncaught_error_handler(
        &self,
        handler: impl Fn(&StreamsError) -> UncaughtErrorResponse + Send + Sync + 'static,
    ) {
        self.0.lifecycle.set_handler(Arc::new(handler));
    }

    /// Stops processing and punctuating. The instance keeps its tasks, restores and answers
    /// queries.
    pub fn pause(&self) {
        self.0.lifecycle.set_paused(true);
    }

    /// Commits, and starts the tasks again with new processors. Stores and assignments stay.
    #[doc(hidden)]
    pub fn restart_tasks(&self) {
        self.0.lifecycle.announce_layout();
    }

    /// Continues processing after [`pause`](Self::pause).
    pub fn resume(&self) {
        self.0.lifecycle.set_paused(false);
    }

    /// Whether [`pause`](Self::pause) is in effect.
    pub fn is_paused(&self) -> bool {
        self.0.lifecycle.control().is_paused
    }

    /// A snapshot of this instance's metrics.
    pub fn metrics(&self) -> Metrics {
        let mut metrics = self.0.metrics.lock().clone();
        let mut stores = Vec::new();
        let lag =
            |all: &[PartitionLag]| all.iter().filter_map(PartitionLag::lag).sum::<i64>() as u64;
        for task in self.0.tasks.lock().values() {
            metrics.active_tasks += u64::from(task.metadata.role == TaskRole::Active);
            metrics.restoring_tasks += u64::from(task.metadata.role == TaskRole::Restoring);
            metrics.standby_tasks += u64::from(task.metadata.role == TaskRole::Standby);
            metrics.records_lag += lag(&task.metadata.inputs);
            metrics.restore_remaining_records += lag(&task.metadata.changelogs);
            stores.extend(task.stores.iter().cloned());
        }
        metrics.state_memory_bytes = stores.iter().map(|store| store.memory_bytes()).sum();
        metrics.state_disk_bytes = stores.iter().map(|store| store.disk_bytes()).sum();
        let tasks = self.watermarks();
        metrics.watermark_ms = tasks.iter().filter_map(|task| task.watermark_ms).min();
        metrics.waiting_tasks =
            tasks.iter().filter(|task| task.waiting_for.is_some()).count() as u64;
        metrics
    }

    /// Returns how far each active task of this instance has come in event time.
    pub fn watermarks(&self) -> Vec<TaskWatermark> {
        let tasks = self.0.tasks.lock();
        let active = tasks.values().filter(|task| task.metadata.role == TaskRole::Active);
        active.filter_map(|task| task.watermark.clone()).collect()
    }

    /// Returns the source topics in which this instance has seen keys of another partitioner.
    pub fn misplaced_keys(&self) -> Vec<MisplacedKeys> {
        self.0.placements.lock().values().filter_map(|topic| topic.misplaced.clone()).collect()
    }

    /// Waits for the transactions that are being committed. Then the stores of the active tasks have
    /// everything that a consumer could read of this instance's output before the call. No other
    /// transaction commits until the result is dropped.
    #[doc(hidden)]
    pub async fn hold_commits(&self) -> impl Send + '_ {
        self.0.committing.write().await
    }

    /// Returns the tasks of this instance, with their lag.
    pub fn local_tasks(&self) -> Vec<TaskMetadata> {
        self.0.tasks.lock().values().map(|task| task.metadata.clone()).collect()
    }

    /// Returns the instances that have an `application.server`, by the last heartbeat.
    pub fn instances(&self) -> Vec<StreamsMetadata> {
        self.0.hosts.lock().clone()
    }

    /// Returns the number of partitions of a store; 1 for a global store.
    ///
    /// # Errors
    /// The store is unknown, or the instance does not run.
    pub fn store_partition_count(&self, store: &str) -> Result<i32, QueryError> {
        Ok(StoreQuery::new(&self.0, store)?.partition_count())
    }

    /// Returns a partition of a store. With `stale`, a standby or a restoring task will do.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count), or the partition is elsewhere.
    pub fn store_partition(
        &self,
        store: &str,
        partition: i32,
        stale: bool,
    ) -> Result<StorePartition, QueryError> {
        StoreQuery::new(&self.0, store)?.local(partition, stale)
    }

    /// Returns the partitions of a store that are on this instance.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count).
    pub fn store_partitions(
        &self,
        store: &str,
        stale: bool,
    ) -> Result<Vec<StorePartition>, QueryError> {
        let query = StoreQuery::new(&self.0, store)?;
        Ok((0..query.partition_count()).filter_map(|at| query.local(at, stale).ok()).collect())
    }

    /// Returns the instances that have a partition of a store.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count).
    pub fn store_hosts(&self, store: &str, partition: i32) -> Result<KeyQueryMetadata, QueryError> {
        StoreQuery::new(&self.0, store)?.hosts(partition)
    }

    /// Returns the partition of a serialized key by the default partitioner, and its instances. For
    /// a windowed store, the key has no window.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count).
    pub fn query_metadata_for_key(
        &self,
        store: &str,
        serialized_key: &[u8],
    ) -> Result<KeyQueryMetadata, QueryError> {
        self.query_metadata_with_partitioner(store, serialized_key, Partitioner::Murmur2)
    }

    /// Does the same as [`query_metadata_for_key`](Self::query_metadata_for_key), for a store whose
    /// source topic is written with this partitioner.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count).
    pub fn query_metadata_with_partitioner(
        &self,
        store: &str,
        serialized_key: &[u8],
        partitioner: Partitioner,
    ) -> Result<KeyQueryMetadata, QueryError> {
        let query = StoreQuery::new(&self.0, store)?;
        let count = query.partition_count().max(1) as usize;
        query.hosts(partitioner.partition_for_key(serialized_key, count) as i32)
    }

    /// Does the same as [`store_hosts`](Self::store_hosts), but during a rebalance or a rollback it
    /// waits for an active host, for at most `timeout`.
    ///
    /// # Errors
    /// As [`store_partition_count`](Self::store_partition_count).
    pub async fn wait_for_store_host(
        &self,
        store: &str,
        partition: i32,
        timeout: Duration,
    ) -> Result<KeyQueryMetadata, QueryError> {
        let found = async {
            while self.store_hosts(store, partition).is_ok_and(|hosts| hosts.active.is_none()) {
                self.0.env().sleep(Duration::from_millis(20)).await;
            }
        };
        self.0.within(timeout, found).await;
        self.store_hosts(store, partition)
    }

    /// Serializes a key as a store does, for
    /// [`query_metadata_for_key`](Self::query_metadata_for_key).
    ///
    /// # Errors
    /// The store is unknown or has another type of keys, or its serde fails.
    pub fn serialize_key<K: Data>(
        &self,
        store: &str,
        key: &K,
    ) -> Result<Vec<u8>, streams_core::Error> {
        let unknown = || {
            let error = QueryError::UnknownStore(store.to_owned());
            streams_core::Error::new(streams_core::ErrorKind::Topology, error)
        };
        self.0.topology.store(store).ok_or_else(unknown)?.serialize_key(key)
    }
}

impl Drop for KafkaStreams {
    fn drop(&mut self) {
        self.0.lifecycle.close();
    }
}

impl std::fmt::Debug for KafkaStreams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KafkaStreams({}, {})", self.0.id(), self.state())
    }
}
