//! One partition on a simulated disk, for tests.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use config::{ServerConfig, StaticConfig};
use env::{Env, Sim, SimNode};
use log::{LogDirs, LogDirsOptions, TopicPartition};
use metadata::Image;
use records::{BatchBuilder, StampedBatch};
use replica::{LogOffsets, ReplicaState, ReplicationRules};
use tokio::sync::mpsc;
use wire::{Str, Uuid};

use crate::broker_context::{BrokerContext, Queues, ToController};
use crate::fetcher::LeaderChange;
use crate::isr_changes::Proposed;
use crate::partition::{Partition, State};
use crate::settings::{BrokerDefaults, TopicSettings};
use crate::throttles::Throttles;

const TOPIC_ID: Uuid = Uuid([7; 16]);
pub(crate) const FLUSH_MS: i64 = 1_000;

/// A partition with `flush.ms` of a second.
pub(crate) struct World {
    pub(crate) sim: Arc<Sim>,
    pub(crate) host: SimNode,
    pub(crate) env: Env,
    pub(crate) partition: Arc<Partition>,
    _proposed: mpsc::UnboundedReceiver<Proposed>,
    /// The leader changes sent to the fetchers.
    pub(crate) changes: mpsc::UnboundedReceiver<LeaderChange>,
    _dirs: LogDirs,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::on(&Arc::new(Sim::new(1)), 1)
    }

    /// The replica of broker `id`, on a host of its own.
    pub(crate) fn on(sim: &Arc<Sim>, id: i32) -> Self {
        let (sim, host) = (Arc::clone(sim), sim.node(&format!("node-{id}")));
        let env = host.start();
        let options = LogDirsOptions {
            dirs: vec![PathBuf::from("/a")],
            node_id: id,
            cluster_id: None,
            open_files_max: 100,
            recovery_threads_per_dir: 1,
            min_free_bytes: None,
        };
        let dirs = LogDirs::open(&env, options).unwrap();
        let config = ServerConfig::new(StaticConfig::without_file("/a")).unwrap();
        let config = config.topic_defaults.log_config([("flush.ms", "1000")]).unwrap();
        let broker = BrokerDefaults {
            producer_id_expiration_ms: 86_400_000,
            flush_before_ack: config::FlushBeforeAck::NoReplica,
        };
        let settings = Arc::new(TopicSettings::new(&config, broker));
        let name = TopicPartition::new("t", 0);
        let log = dirs.create(&dirs.dirs()[0], &name, TOPIC_ID, settings.log.clone()).unwrap();
        let rules = ReplicationRules {
            min_insync_replicas: 1,
            replica_lag_time_max_ms: 30_000,
            silence_max_ms: 6_000,
        };
        let offsets = LogOffsets { log_start_offset: 0, log_end_offset: 0, committable_offset: 0 };
        let state = State::new(log, ReplicaState::new(id, 0, offsets, rules));
        let (proposals, proposed) = mpsc::unbounded_channel();
        let (leader_changes, changes) = mpsc::unbounded_channel();
        let assignments = mpsc::unbounded_channel().0;
        let to_controller = ToController { proposals, assignments };
        let queues = Queues { to_controller, leader_changes };
        let image = Arc::new(ArcSwap::from_pointee(Image::default()));
        let context = Arc::new(BrokerContext::new(env.clone(), image, queues, Throttles::none()));
        let topic = Str::from_static("t");
        let partition = Partition::new(topic, TOPIC_ID, 0, state, settings, context);
        Self { sim, host, env, partition, _proposed: proposed, changes, _dirs: dirs }
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    /// Appends to the log alone: nothing is flushed, no timer runs.
    pub(crate) fn append(&self) {
        let mut builder = BatchBuilder::new(0);
        builder.push_key_value(self.now_ms(), None, Some(b"value"));
        let mut batch = StampedBatch::new(&builder.build()).unwrap().unwrap();
        batch.stamp(self.partition.log_end_offset(), 0);
        self.append_batch(&batch);
    }

    /// Appends a stamped batch directly to the log.
    pub(crate) fn append_batch(&self, batch: &StampedBatch) {
        self.partition.lock().log.append(batch, self.now_ms()).unwrap();
    }

    pub(crate) fn run_for(&self, time: Duration) {
        self.sim.block_on(async { self.env.sleep(time).await });
    }

    pub(crate) fn synced(&self) -> i64 {
        self.partition.lock().log.synced_offset()
    }
}
