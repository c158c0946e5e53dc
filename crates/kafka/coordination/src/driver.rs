//! The shards that this broker leads, and the calls that reach them.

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

/// Shards that replay their logs at a time. More of them would not finish sooner where cores are
/// few, and would slow down the shards that serve.
const LOADS_MAX: usize = 2;

/// A request that may wait for its shard to be loaded waits at most this long. Requests behind it on
/// the same connection, such as heartbeats, wait for its answer.
const LOAD_WAIT: Duration = Duration::from_secs(2);

/// Runs the shards of one internal topic whose partitions are led here. Clones are the same
/// coordinator.
pub struct Coordinator<S: Shard> {
    common: Arc<Common<S>>,
    shards: Arc<RwLock<BTreeMap<i32, LedShard<S>>>>,
    /// Changed under the lock of `shards`, so that no partition has both.
    standbys: Arc<Standbys<S>>,
}

/// What all shards of a coordinator have in common.
pub(crate) struct Common<S: Shard> {
    pub(crate) env: Env,
    pub(crate) settings: Settings,
    shard_settings: S::Settings,
    /// What shards that are loaded from now on know of the cluster.
    cluster: RwLock<S::Cluster>,
    /// The number of partitions that the topic has, or will have.
    partitions: AtomicI32,
    pub(crate) perform: Box<dyn Fn(Origin, S::Effect) + Send + Sync>,
    /// Permits to replay a part of a log.
    pub(crate) loads: Semaphore,
}

impl<S: Shard> Common<S> {
    /// A shard that knows no cluster yet: a standby would keep an old one in memory.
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
    /// Ends the task. Requests that wait in it fail with [`Error::NotCoordinator`].
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<S: Shard> Coordinator<S> {
    /// A coordinator without shards. `partitions` is the number of partitions that the topic has, or
    /// will have; `perform` does what shards want done outside, and must not wait.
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
        };
        Self { common: Arc::new(common), shards: Arc::default(), standbys: Standbys::new() }
    }

    /// Sets what shards that are loaded from now on know of the cluster, and returns what they knew
    /// before. [`tell_all`](Self::tell_all) tells the others.
    pub fn set_cluster(&self, cluster: S::Cluster) -> S::Cluster {
        let mut current = self.common.cluster.write();
        std::mem::replace(&mut *current, cluster)
    }

    /// The topic has this many partitions, above 0.
    pub fn set_partitions(&self, partitions: i32) {
        self.common.partitions.store(partitions.max(1), Ordering::Relaxed);
    }

    /// The partition that holds a key, such as a group id (kafka-semantics 244).
    pub fn partition_for(&self, key: &str) -> i32 {
        partition_for(key, self.common.partitions.load(Ordering::Relaxed))
    }

    /// This broker leads a partition of the topic in `leader_epoch`: the shard is loaded and then
    /// serves. Repeated and older news change nothing. A shard of an earlier epoch is loaded again,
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

    /// This broker no longer leads a partition since `leader_epoch`, or the partition is deleted
    /// (`None`). The shard is dropped, and all requests that wait in it fail with
    /// [`Error::NotCoordinator`]. News that are older than the shard change nothing.
    pub fn resigned(&self, partition: i32, leader_epoch: Option<i32>) {
        let mut shards = self.shards_mut();
        let is_old =
            |shard: &LedShard<S>| leader_epoch.is_some_and(|now| now <= shard.leader_epoch);
        if shards.get(&partition).is_some_and(|shard| !is_old(shard)) {
            shards.remove(&partition);
        }
    }

    /// This broker follows a partition of the topic: a standby replays what is committed there, so
    /// that the shard is loaded at once if the broker is elected. `None` ends that.
    pub fn follows(&self, partition: i32, log: Option<Arc<dyn ShardLog>>) {
        let shards = self.shards_mut();
        if let Some(log) = log.filter(|_| !shards.contains_key(&partition)) {
            return self.standbys.add(&self.common, partition, log);
        }
        let ended = self.standbys.remove(partition);
        // To free a large shard takes a while, which requests for the others are not to wait for.
        drop(shards);
        drop(ended);
    }

    /// Drops all shards and standbys.
    pub fn close(&self) {
        let mut shards = self.shards_mut();
        shards.clear();
        self.standbys.clear();
    }

    /// Asks the shard that holds a key. When this returns, the request is served or in the shard's
    /// queue. A request that is wrong whatever the state is refused here.
    pub fn call<C: Call<Shard = S>>(
        &self,
        key: &str,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        self.call_shard(self.partition_for(key), request)
    }

    /// As [`call`](Self::call), but while the shard is loaded the request waits in its queue, for at
    /// most [`LOAD_WAIT`]. After that it may still be served.
    ///
    /// This is for commits: their clients try again only two or three times, within less than half a
    /// second, and then bother the application.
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

    /// Asks the shard of a partition, for requests that are not about one key.
    pub fn call_shard<C: Call<Shard = S>>(
        &self,
        partition: i32,
        request: C,
    ) -> impl Future<Output = Result<C::Answer, Error>> + Send + use<S, C> {
        self.request(partition, request, None, false)
    }

    /// Asks the shard of a partition; what it writes becomes part of a transaction.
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
        // A shard answers each request in its own kind.
        async move { C::answer(reply.await?).ok_or(Error::UnknownServerError) }
    }

    /// Ends a transaction in a partition. Answered when the marker is committed.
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

    /// The inbox of a shard that serves, or with `may_load` will do so when it is loaded.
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

    /// The partitions that are led here, and what their shards do.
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
