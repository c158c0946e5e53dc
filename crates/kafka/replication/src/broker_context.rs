//! What a partition needs of its broker: the time, the cluster image, the way to the controller.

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
use crate::fetcher::LeaderChange;
use crate::flush::Flusher;
use crate::isolation::Isolation;
use crate::isr_changes::{IsrChanges, Proposed};
use crate::partition::{Following, Partition};
use crate::throttles::Throttles;
use crate::tiered::Tiering;

/// What the controller is to know of the directory of a replica (KIP-858).
#[derive(Debug)]
pub struct DirectoryAssignment {
    /// The topic.
    pub topic_id: Uuid,
    /// The partition.
    pub index: i32,
    /// The id of the directory that the replica is in, or will be in next.
    pub directory: Uuid,
    /// Told when the controller has written it down; dropped when it will not be.
    pub accepted: Option<oneshot::Sender<()>>,
}

/// The queues of what the controller is asked for.
#[derive(Debug)]
pub(crate) struct ToController {
    pub(crate) proposals: mpsc::UnboundedSender<Proposed>,
    pub(crate) assignments: mpsc::UnboundedSender<DirectoryAssignment>,
}

/// The queues in which partitions tell others what there is to do.
#[derive(Debug)]
pub(crate) struct Queues {
    pub(crate) to_controller: ToController,
    pub(crate) leader_changes: mpsc::UnboundedSender<LeaderChange>,
}

/// One for all partitions of a broker.
#[derive(Debug)]
pub(crate) struct BrokerContext {
    env: Env,
    began: Instant,
    image: Arc<ArcSwap<Image>>,
    broker_epoch: AtomicI64,
    queues: Queues,
    pub(crate) flusher: Flusher,
    pub(crate) isr_changes: IsrChanges,
    pub(crate) throttles: Throttles,
    pub(crate) behind: Behind,
    pub(crate) isolation: Isolation,
    /// Partitions led here whose followers may lack something.
    watched: Mutex<Vec<Weak<Partition>>>,
    /// Notified when brokers were fenced or came back.
    pub(crate) brokers_changed: Notify,
    /// Partitions whose logs are new, and may not be on the disk yet.
    new_logs: Mutex<Vec<Weak<Partition>>>,
    pub(crate) tiering: OnceLock<Arc<Tiering>>,
}

impl BrokerContext {
    pub(crate) fn new(
        env: Env,
        image: Arc<ArcSwap<Image>>,
        queues: Queues,
        throttles: Throttles,
    ) -> Self {
        let (began, flusher) = (env.now(), Flusher::new(env.clone()));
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
            throttles,
            behind,
            isolation,
            watched,
            brokers_changed,
            new_logs,
            tiering: OnceLock::new(),
        }
    }

    /// The cluster as clients are shown it.
    pub(crate) fn image(&self) -> arc_swap::Guard<Arc<Image>> {
        self.image.load()
    }

    /// Hands an event to a replica's machine, with the time and the brokers as they are now.
    pub(crate) fn with<T>(&self, event: impl FnOnce(&Context<'_>) -> T) -> T {
        event(&Context {
            now_ms: self.elapsed_ms(),
            local_broker_epoch: self.broker_epoch(),
            brokers: self,
        })
    }

    /// The milliseconds since the broker began.
    pub(crate) fn elapsed_ms(&self) -> i64 {
        let elapsed = self.env.now().saturating_duration_since(self.began);
        i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
    }

    /// The partitions that [`Replicas::watch_followers`](crate::Replicas::watch_followers) looks at.
    pub(crate) fn watched(&self) -> MutexGuard<'_, Vec<Weak<Partition>>> {
        self.watched.lock()
    }

    /// The partitions whose logs [`Replicas::upkeep`](crate::Replicas::upkeep) brings onto the disk.
    pub(crate) fn new_logs(&self) -> MutexGuard<'_, Vec<Weak<Partition>>> {
        self.new_logs.lock()
    }

    pub(crate) fn now(&self) -> Instant {
        self.env.now()
    }

    pub(crate) fn wall_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    pub(crate) fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Relaxed)
    }

    pub(crate) fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Relaxed);
    }

    /// Passes on what a partition proposes. At most one proposal per partition is under way, so
    /// the queue is bounded by the number of partitions.
    pub(crate) fn propose(&self, partition: &Partition, proposal: Option<IsrProposal>) {
        if let Some((partition, proposal)) = partition.me.upgrade().zip(proposal) {
            // Nobody listens while the node goes down, when nothing is to be changed any more.
            let _ = self.queues.to_controller.proposals.send(Proposed { partition, proposal });
        }
    }

    /// Has the fetchers told that a partition has another leader, or another epoch.
    pub(crate) fn leader_changed(&self, partition: &Partition, following: Option<Following>) {
        let key = (partition.topic_id(), partition.index());
        // Nobody listens while the node goes down.
        let _ = self.queues.leader_changes.send(LeaderChange { key, following });
    }

    /// Has the controller told in which directory a replica is. The receiver keeps the latest of
    /// each replica, so what waits is bounded by their number.
    pub(crate) fn assign_directory(
        &self,
        partition: &Partition,
        directory: Uuid,
        accepted: Option<oneshot::Sender<()>>,
    ) {
        let (topic_id, index) = (partition.topic_id(), partition.index());
        let assignment = DirectoryAssignment { topic_id, index, directory, accepted };
        // Nobody listens while the node goes down; the next start tells it again.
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
            silent_ms: self.isolation.silent_ms(broker_id, self.elapsed_ms()),
        })
    }
}
