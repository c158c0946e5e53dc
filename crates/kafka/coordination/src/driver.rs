//! The shards that this broker leads, and the routing of requests to them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use coordinator::{Call, Error, Shard};
use env::{Env, Task};
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use replica::TransactionEnd;
use tokio::sync::{Semaphore, oneshot};

use crate::inbox::Inbox;
use crate::log::ShardLog;
use crate::message::{InTransaction, Message, Origin};
use crate::partition::partition_for;
use crate::reply::{Reply, ReplyTo};
use crate::settings::Settings;
use crate::standby::Standbys;
use crate::status::{SharedStatus, Status};
use crate::task::{self, Context};

/// The maximum number of shards that replay their logs concurrently. With few cores, more would not
/// finish sooner and would slow down the active shards.
const LOADS_MAX: usize = 2;

/// A request that may wait for its shard to be loaded waits at most this long. Requests behind it
/// on the same connection, such as heartbeats, wait for its response.
const LOAD_WAIT: Duration = Duration::from_secs(2);

/// Runs the shards of one internal topic whose partitions are led here. Clones are the same
/// coordinator.
pub struct Coordinator<S: Shard> {
    common: Arc<Common<S>>,
    shards: Arc<RwLock<BTreeMap<i32, LedShard<S>>>>,
    /// Modified under the `shards` lock, so that no partition has both a shard and a standby.
    standbys: Arc<Standbys<S>>,
}

/// The state shared by all shards of a coordinator.
pub(crate) struct Common<S: Shard> {
    pub(crate) env: Env,
    pub(crate) settings: Settings,
    shard_settings: S::Settings,
    /// The cluster metadata for newly loaded shards.
    cluster: RwLock<S::Cluster>,
    /// The number of partitions that the topic has, or will have.
    partitions: AtomicI32,
    pub(crate) perform: Box<dyn Fn(Origin, S::Effect) + Send + Sync>,
    /// Permits to replay a part of a log.
    pub(crate) loads: Semaphore,
    load_times: RwLock<LoadTimes>,
}

#[derive(Default)]
struct LoadTimes {
    count: u32,
    sum: Duration,
    max: Duration,
}

impl<S: Shard> Common<S> {
    pub(crate) fn count_load(&self, began: env::Instant) {
        let took = self.env.now().saturating_duration_since(began);
        let mut times = self.load_times.write();
        *times =
            LoadTimes { count: times.count + 1, sum: times.sum + took, max: times.max.max(took) };
    }

    /// Creates a shard without cluster metadata, since a standby would keep a stale image in
    /// memory.
    pub(crate) fn new_shard(&self) -> S {
        S::new(self.shard_settings.clone(), S::Cluster::default())
    }

    pub(crate) fn cluster(&self) -> S::Cluster {
        self.cluster.read().clone()
    }
}

/// A shard whose partition this broker leads.
struct LedShard<S: Shard> {
    leader_epoch: i32,
    inbox: Arc<Inbox<S>>,
    status: Arc<SharedStatus>,
    task: Task<()>,
}

impl<S: Shard> Drop for LedShard<S> {
    /// Aborts the task. Its pending requests fail with [`Error::NotCoordinator`].
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<S: Shard> Coordinator<S> {
    /// Creates a coordinator without shards. `partitions` is the number of partitions that the
    /// topic has, or will have; `perform` executes the shards' side effects and must not block.
    pub fn new(
        env: Env,
        settings: Settings,
        shard_settings: S::Settings,
        partitions: i32,
        perform: impl Fn(Origin, S::Effect) + Send + Sync + 'static,
    ) -> Self {
        let common = Common {
            env,
            settings,
            shard_settings,
            cluster: RwLock::default(),
            partitions: AtomicI32::new(partitions.max(1)),
            perform: Box::new(perform),
            loads: Semaphore::new(LOADS_MAX),
            load_times: RwLock::default(),
        };
        Self { common: Arc::new(common), shards: Arc::default(), standbys: Standbys::new() }
    }

    /// Sets the cluster metadata for newly loaded shards and returns the previous value. Existing
    /// shards are notified through [`tell_all`](Self::tell_all).
    pub fn set_cluster(&self, cluster: S::Cluster) -> S::Cluster {
        let mut current = self.common.cluster.write();
        std::mem::replace(&mut *current, cluster)
    }

    /// Sets the topic's partition count, which is at least 1.
    pub fn set_partitions(&self, partitions: i32) {
        self.common.partitions.store(partitions.max(1), Ordering::Relaxed);
    }

    /// The partition that holds a key, such as a group id (kafka-semantics 244).
    pub fn partition_for(&self, key: &str) -> i32 {
        partition_for(key, self.common.partitions.load(Ordering::Relaxed))
    }

    /// Loads and activates the shard of a partition that this broker leads in `leader_epoch`.
    /// Duplicate and stale notifications are ignored. A shard of an earlier epoch is loaded again,
    /// because another broker may have written to its log in between.
    pub fn elected(&self, partition: i32, leader_epoch: i32, log: Arc<dyn ShardLog>) {
        let mut shards = self.shards_mut();
        if shards.get(&partition).is_some_and(|shard| shard.leader_epoch >= leader_epoch) {
            return;
        }
        shards.remove(&partition);
        let (inbox, queue) = Inbox::new(self.common.settings.queue_max);
        let inbox = Arc::new(inbox);
        let status = Arc::new(SharedStatus::new());
        let context = Context {
            common: Arc::clone(&self.common),
            name: format!("{}-{partition}", S::TOPIC),
            partition,
            leader_epoch,
            log,
            status: Arc::clone(&status),
        };
        let run = task::run(context, self.standbys.remove(partition), Arc::clone(&inbox), queue);
        let task = self.common.env.spawn("coordinator shard", run);
        shards.insert(partition, LedShard { leader_epoch, inbox, status, task });
    }

    /// Drops the shard of a partition that this broker no longer leads as of `leader_epoch`, or
    /// that was deleted (`None`). Its pending requests fail with [`Error::NotCoordinator`]. Stale
    /// notifications are ignored.
    pub fn resigned(&self, partition: i32, leader_epoch: Option<i32>) {
        let mut shards = self.shards_mut();
        let is_old =
            |shard: &LedShard<S>| leader_epoch.is_some_and(|now| now <= shard.leader_epoch);
        if shards.get(&partition).is_some_and(|shard| !is_old(shard)) {
            shards.remove(&partition);
        }
    }

    /// Starts a standby for a partition that this broker follows. It replays committed records, so
    /// that the shard loads immediately on failover. `None` stops the standby.
    pub fn follows(&self, partition: i32, log: Option<Arc<dyn ShardLog>>) {
        let shards = self.shards_mut();
        if let Some(log) = log.filter(|_| !shards.contains_key(&partition)) {
            return self.standbys.add(&self.common, partition, log);
        }
        let ended = self.standbys.remove(partition);
        // Freeing a large shard is slow and must not block requests for other shards.
        drop(shards);
        drop(ended);
    }

    /// Drops all shards and standbys.
    pub fn close(&self) {
        let mut shards = self.shards_mut();
        shards.clear();
        self.standbys.clear();
    }

    /// Sends a request to the shard that owns a key. On return, the request has been served or
    /// queued. A request that is invalid regardless of state is rejected here.
    pub fn call<C: Call<Shard = S>>(
        &self,
        key: &str,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        self.call_shard(self.partition_for(key), request)
    }

    /// As [`call`](Self::call), but while the shard is loading the request waits in its queue, for
    /// at most [`LOAD_WAIT`]. After that it may still be served.
    ///
    /// This is for offset commits: clients retry them only two or three times, within less than
    /// half a second, and then report the error to the application.
    pub fn call_when_loaded<C: Call<Shard = S>>(
        &self,
        key: &str,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        let partition = self.partition_for(key);
        let status = self.shards_ref().get(&partition).map(|shard| shard.status.get());
        let is_loading = matches!(status, Some(Status::Loading { .. }));
        let env = self.common.env.clone();
        let reply = self.request(partition, request, None, is_loading);
        async move {
            tokio::select! {
                biased;
                answer = reply => answer,
                () = env.sleep(LOAD_WAIT), if is_loading => Err(Error::CoordinatorLoadInProgress),
            }
        }
    }

    /// Sends a request that has no single key to the shard of a partition.
    pub fn call_shard<C: Call<Shard = S>>(
        &self,
        partition: i32,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        self.request(partition, request, None, false)
    }

    /// Sends a request to the shard of a partition, which writes its records in a transaction.
    pub fn call_in<C: Call<Shard = S>>(
        &self,
        transaction: InTransaction,
        partition: i32,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        self.request(partition, request, Some(Box::new(transaction)), false)
    }

    fn request<C: Call<Shard = S>>(
        &self,
        partition: i32,
        request: C,
        transaction: Option<Box<InTransaction>>,
        may_load: bool,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        let request: S::Request = request.into();
        let reply = match S::refusal(&request, &self.common.shard_settings) {
            Some(response) => Reply::ready(Ok(response)),
            None => self.send(partition, may_load, |reply_to| Message::Request {
                request: Box::new(request),
                transaction,
                reply_to,
            }),
        };
        // A shard's response type always matches the request type.
        async move { C::answer(reply.await?).ok_or(Error::UnknownServerError) }
    }

    /// Ends a transaction in a partition. Completes when the marker is committed.
    pub fn end_transaction(&self, partition: i32, end: TransactionEnd) -> Reply<()> {
        let message = |reply_to| Message::EndTransaction { end: Box::new(end), reply_to };
        self.send(partition, false, message)
    }

    fn send<R>(
        &self,
        partition: i32,
        may_load: bool,
        message: impl FnOnce(ReplyTo<R>) -> Message<S>,
    ) -> Reply<R> {
        let (reply_to, receiver) = oneshot::channel();
        let sent = self.inbox(partition, may_load).and_then(|inbox| inbox.send(message(reply_to)));
        match sent {
            Ok(()) => Reply::waiting(receiver),
            Err(error) => Reply::ready(Err(error)),
        }
    }

    /// The inbox of an active shard or, with `may_load`, of one that is still loading.
    fn inbox(&self, partition: i32, may_load: bool) -> Result<Arc<Inbox<S>>, Error> {
        let shards = self.shards_ref();
        let shard = shards.get(&partition).ok_or(Error::NotCoordinator)?;
        match shard.status.get() {
            Status::Active => Ok(Arc::clone(&shard.inbox)),
            Status::Loading { .. } if may_load => Ok(Arc::clone(&shard.inbox)),
            Status::Loading { .. } => Err(Error::CoordinatorLoadInProgress),
            Status::Failed => Err(Error::NotCoordinator),
        }
    }

    /// Sends a request to every shard here, also to those that are loading or overloaded, and does
    /// not wait for their responses. A shard gets such requests in the order of the calls.
    pub fn tell_all<C: Call<Shard = S> + Clone>(&self, request: &C) {
        for shard in self.shards_ref().values() {
            let (reply_to, _) = oneshot::channel();
            let request = Box::new(request.clone().into());
            // A shard that moves away meanwhile sees the change where it is loaded next.
            let _ = shard.inbox.enqueue(Message::Request { request, transaction: None, reply_to });
        }
    }

    /// The average and the longest time that loading a shard has taken.
    pub fn load_times(&self) -> Option<(Duration, Duration)> {
        let times = self.common.load_times.read();
        Some((times.sum.checked_div(times.count)?, times.max))
    }

    /// The partitions that this broker leads, with the status of their shards.
    pub fn shards(&self) -> Vec<(i32, Status)> {
        let shards = self.shards_ref();
        shards.iter().map(|(partition, shard)| (*partition, shard.status.get())).collect()
    }

    fn shards_ref(&self) -> RwLockReadGuard<'_, BTreeMap<i32, LedShard<S>>> {
        self.shards.read()
    }

    fn shards_mut(&self) -> RwLockWriteGuard<'_, BTreeMap<i32, LedShard<S>>> {
        self.shards.write()
    }
}

impl<S: Shard> Clone for Coordinator<S> {
    fn clone(&self) -> Self {
        let Self { common, shards, standbys } = self;
        Self {
            common: Arc::clone(common),
            shards: Arc::clone(shards),
            standbys: Arc::clone(standbys),
        }
    }
}

impl<S: Shard> fmt::Debug for Coordinator<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shards = self.shards();
        f.debug_struct("Coordinator").field("topic", &S::TOPIC).field("shards", &shards).finish()
    }
}
