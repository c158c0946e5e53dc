//! Broker state that partitions use: the clock, the cluster image and the controller queues.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::ArcSwap;
use env::Env;
use metadata::Image;
use parking_lot::{Mutex, MutexGuard};
use replica::{BrokerStatus, Brokers, Context, IsrProposal};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;
use wire::Uuid;

use crate::checkpoints::Behind;
use crate::damage::Suspects;
use crate::erasures::Erasures;
use crate::feed::Feed;
use crate::fetcher::LeaderChange;
use crate::flush::Flusher;
use crate::group_holds::GroupReaders;
use crate::isolation::Isolation;
use crate::isr_changes::{IsrChanges, Proposed};
use crate::mirror_cuts::MirrorCuts;
use crate::partition::{Following, LostEnds, Partition};
use crate::producer_expiry::ProducerLimit;
use crate::refill::Refills;
use crate::retention::ExpiryClock;
use crate::search::Searches;
use crate::table_holds::TableHolds;
use crate::throttles::Throttles;
use crate::tiered::Tiering;
use crate::trashed_records::RecordTrash;

/// A replica's log directory, to be reported to the controller (KIP-858).
#[derive(Debug)]
pub struct DirectoryAssignment {
    pub topic_id: Uuid,
    pub index: i32,
    /// The id of the directory that the replica is in, or will be in next.
    pub directory: Uuid,
    /// Signaled when the controller has committed the assignment; dropped if it never will.
    pub accepted: Option<oneshot::Sender<()>>,
}

/// The queues of requests to the controller.
#[derive(Debug)]
pub(crate) struct ToController {
    pub(crate) proposals: mpsc::UnboundedSender<Proposed>,
    pub(crate) assignments: mpsc::UnboundedSender<DirectoryAssignment>,
}

/// The queues from partitions to the controller and the fetchers.
#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) to_controller: ToController,
    pub(crate) leader_changes: mpsc::UnboundedSender<LeaderChange>,
}

/// The context shared by all partitions of a broker.
#[derive(Debug)]
pub(crate) struct BrokerContext {
    pub(crate) env: Env,
    began: Instant,
    image: Arc<ArcSwap<Image>>,
    broker_epoch: AtomicI64,
    queues: Queues,
    pub(crate) flusher: Flusher,
    pub(crate) isr_changes: IsrChanges,
    pub(crate) producers: ProducerLimit,
    pub(crate) throttles: Throttles,
    pub(crate) behind: Behind,
    pub(crate) isolation: Isolation,
    /// Partitions led by this broker whose followers may be lagging.
    watched: Mutex<Vec<Weak<Partition>>>,
    /// Notified when brokers are fenced or unfenced.
    pub(crate) brokers_changed: Notify,
    /// Partitions with new logs that may not be flushed yet.
    new_logs: Mutex<Vec<Weak<Partition>>>,
    pub(crate) tiering: OnceLock<Arc<Tiering>>,
    pub(crate) expiry_clock: OnceLock<Box<dyn ExpiryClock>>,
    pub(crate) mirror_cuts: MirrorCuts,
    pub(crate) table_holds: TableHolds,
    pub(crate) group_readers: OnceLock<Box<dyn GroupReaders>>,
    pub(crate) refills: Refills,
    pub(crate) lost_ends: LostEnds,
    pub(crate) suspects: Suspects,
    pub(crate) trash: RecordTrash,
    pub(crate) erasures: Erasures,
    pub(crate) feed: Feed,
    pub(crate) searches: Searches,
}

impl BrokerContext {
    pub(crate) fn new(
        env: Env,
        image: Arc<ArcSwap<Image>>,
        queues: Queues,
        throttles: Throttles,
    ) -> Self {
        let (began, flusher) = (env.now(), Flusher::new(env.clone()));
        let producers = ProducerLimit::new(env.memory());
        let searches = Searches::new(&env);
        let broker_epoch = AtomicI64::new(-1);
        let isr_changes = IsrChanges::default();
        let (behind, isolation, watched, new_logs) = Default::default();
        let brokers_changed = Notify::new();
        Self {
            env,
            began,
            image,
            broker_epoch,
            queues,
            flusher,
            isr_changes,
            producers,
            throttles,
            behind,
            isolation,
            watched,
            brokers_changed,
            new_logs,
            tiering: OnceLock::new(),
            mirror_cuts: MirrorCuts::default(),
            table_holds: TableHolds::default(),
            expiry_clock: OnceLock::new(),
            group_readers: OnceLock::new(),
            refills: Refills::default(),
            lost_ends: LostEnds::default(),
            suspects: Suspects::default(),
            trash: RecordTrash::default(),
            erasures: Erasures::default(),
            feed: Feed::default(),
            searches,
        }
    }

    /// The cluster image that is published to clients.
    pub(crate) fn image(&self) -> arc_swap::Guard<Arc<Image>> {
        self.image.load()
    }

    /// Runs an event of a replica's state machine with the current time and broker states.
    pub(crate) fn with<T>(&self, event: impl FnOnce(&Context<'_>) -> T) -> T {
        event(&Context {
            now_ms: self.elapsed_ms(),
            local_broker_epoch: self.broker_epoch(),
            brokers: self,
        })
    }

    /// Milliseconds since the broker started.
    pub(crate) fn elapsed_ms(&self) -> i64 {
        let elapsed = self.env.now().saturating_duration_since(self.began);
        i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
    }

    /// The partitions that [`Replicas::watch_followers`](crate::Replicas::watch_followers) checks.
    pub(crate) fn watched(&self) -> MutexGuard<'_, Vec<Weak<Partition>>> {
        self.watched.lock()
    }

    /// The partitions whose logs [`Replicas::upkeep`](crate::Replicas::upkeep) flushes.
    pub(crate) fn new_logs(&self) -> MutexGuard<'_, Vec<Weak<Partition>>> {
        self.new_logs.lock()
    }

    pub(crate) fn now(&self) -> Instant {
        self.env.now()
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    /// The wall time by which data expires. It does not follow a clock that has jumped ahead.
    pub(crate) fn expiry_ms(&self) -> i64 {
        self.expiry_clock.get().map_or_else(|| self.wall_ms(), |clock| clock.expiry_ms())
    }

    pub(crate) fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Relaxed)
    }

    pub(crate) fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Relaxed);
    }

    /// Queues an ISR proposal. At most one per partition is in flight, so the queue is bounded by
    /// the number of partitions.
    pub(crate) fn propose(&self, partition: &Partition, proposal: Option<IsrProposal>) {
        if let Some((partition, proposal)) = partition.me.upgrade().zip(proposal) {
            // The receiver is dropped during shutdown, when the ISR need not change.
            let _ = self.queues.to_controller.proposals.send(Proposed { partition, proposal });
        }
    }

    /// Notifies the fetchers that a partition's leader or leader epoch has changed.
    pub(crate) fn leader_changed(&self, partition: &Partition, following: Option<Following>) {
        let key = (partition.topic_id(), partition.index());
        // The receiver is dropped during shutdown.
        let _ = self.queues.leader_changes.send(LeaderChange { key, following });
    }

    /// Queues a directory assignment for the controller. The receiver keeps only the latest per
    /// replica, so the backlog is bounded by the number of replicas.
    pub(crate) fn assign_directory(
        &self,
        partition: &Partition,
        directory: Uuid,
        accepted: Option<oneshot::Sender<()>>,
    ) {
        let (topic_id, index) = (partition.topic_id(), partition.index());
        let assignment = DirectoryAssignment { topic_id, index, directory, accepted };
        // The receiver is dropped during shutdown; the assignment is resent at the next startup.
        let _ = self.queues.to_controller.assignments.send(assignment);
    }
}

impl Brokers for BrokerContext {
    fn status(&self, broker_id: i32) -> Option<BrokerStatus> {
        let image = self.image.load();
        let broker = image.cluster.broker(broker_id)?;
        Some(BrokerStatus {
            epoch: broker.epoch,
            is_fenced: broker.fenced,
            is_shutting_down: broker.in_controlled_shutdown,
            is_degraded: image.cluster.is_avoided(broker_id),
            silent_ms: self.isolation.silent_ms(broker_id, self.elapsed_ms()),
        })
    }
}
