//! What the handle of an application and its threads share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client_core::Cluster;
use env::{Env, watch};
use parking_lot::Mutex;
use streams_core::{Subtopology, TaskId, TopologyMetadata};

use crate::barrier::Barriers;
use crate::lifecycle::Lifecycle;
use crate::placement::Placement;
use crate::state::{LocalState, LocalStore};
use crate::thread::OutputTopic;
use crate::topics::Layout;
use crate::watermark::flow::Flow;
use crate::watermark::probe::Commits;
use crate::{Metrics, Mode, State, StreamsConfig, StreamsMetadata, TaskMetadata, TaskWatermark};

pub(crate) struct Instance {
    pub(crate) config: StreamsConfig,
    pub(crate) topology: Arc<TopologyMetadata>,
    pub(crate) flow: Flow,
    pub(crate) cluster: Cluster,
    pub(crate) local: LocalState,
    pub(crate) mode: Mode,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) barriers: Mutex<Barriers>,
    /// Cleared before the threads start, if the brokers do not allow the default.
    pub(crate) is_transactional: AtomicBool,
    /// Set before a shutdown that deletes the local state.
    pub(crate) discards_state: AtomicBool,
    /// See [`crate::KafkaStreams::skip_small_checkpoints`].
    pub(crate) skips_small_checkpoints: AtomicBool,
    /// The open tasks of all threads. A task is open in at most one.
    pub(crate) tasks: Mutex<BTreeMap<TaskId, OpenTask>>,
    /// Known once the internal topics exist.
    pub(crate) layout: Mutex<Option<Arc<Layout>>>,
    /// The instances that have an `application.server`.
    pub(crate) hosts: Mutex<Vec<StreamsMetadata>>,
    /// The topics that a thread has written to, or has tried to.
    pub(crate) outputs: Mutex<BTreeMap<Arc<str>, OutputTopic>>,
    /// The last commits of the active tasks that write to repartition topics.
    pub(crate) commits: watch::Sender<Commits>,
    /// A thread shares it from ending a transaction until its stores show that transaction.
    pub(crate) committing: tokio::sync::RwLock<()>,
    /// How the keys of source topics are partitioned.
    pub(crate) placements: Mutex<BTreeMap<Arc<str>, Placement>>,
    /// Only the totals; the rest is computed when it is read.
    pub(crate) metrics: Mutex<Metrics>,
}

pub(crate) struct OpenTask {
    pub(crate) metadata: TaskMetadata,
    /// As of when the task was last active.
    pub(crate) watermark: Option<TaskWatermark>,
    /// In the order of the sub-topology's stores.
    pub(crate) stores: Vec<Arc<LocalStore>>,
}

impl Instance {
    pub(crate) fn env(&self) -> &Env {
        self.cluster.env()
    }

    pub(crate) fn id(&self) -> &str {
        &self.config.application_id
    }

    pub(crate) fn has_group(&self) -> bool {
        self.mode == Mode::Group
    }

    pub(crate) fn is_transactional(&self) -> bool {
        self.is_transactional.load(Ordering::Relaxed)
    }

    pub(crate) fn subtopology(&self, id: u32) -> Option<&Subtopology> {
        self.topology.all().find(|part| part.id == id)
    }

    pub(crate) fn count(&self, update: impl FnOnce(&mut Metrics)) {
        update(&mut self.metrics.lock());
    }

    /// Runs `work` unless a shutdown begins first.
    pub(crate) async fn unless_stopping<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            _ = self.lifecycle.wait_for(State::is_stopping) => None,
            result = work => Some(result),
        }
    }

    pub(crate) async fn within<T>(
        &self,
        time: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            result = work => Some(result),
            () = self.env().sleep(time) => None,
        }
    }
}
