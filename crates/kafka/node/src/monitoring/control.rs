//! The sources of the metrics that every node has, also one that is only a controller.

use std::sync::Arc;
use std::time::Duration;

use env::Env;
use metrics::{Distribution, Histogram};
use parking_lot::Mutex;
use quorum_node::Status;

use super::sources::{LONG, SHORT};
use super::window::Window;
use crate::cluster_metadata::ClusterMetadata;

pub(crate) struct Control {
    pub(super) env: Env,
    pub(super) is_controller: bool,
    pub(super) status: env::watch::Receiver<Status>,
    pub(super) metadata: controller::Metadata,
    pub(super) liveness: controller::Liveness,
    pub(super) quorum: Arc<quorum_node::Statistics>,
    /// The log end offset and the fetched records.
    records: Mutex<Window<[u64; 2]>>,
    /// By [`Times`]. The first scrape creates them.
    times: Mutex<[Option<Window<Distribution>>; 4]>,
}

#[derive(Clone, Copy)]
pub(super) enum Times {
    Commit,
    Election,
    Queue,
    Event,
}

impl Control {
    pub(super) fn new(env: &Env, cluster: &ClusterMetadata) -> Self {
        let (status, quorum) = (cluster.quorum.status(), Arc::clone(&cluster.statistics));
        let records = records(&status.borrow(), &quorum);
        Self {
            env: env.clone(),
            is_controller: cluster.server.is_some(),
            status,
            metadata: cluster.metadata.clone(),
            liveness: cluster.liveness.clone(),
            quorum,
            records: Mutex::new(Window::new(SHORT, env.now(), records)),
            times: Mutex::default(),
        }
    }

    /// The appended and the fetched records per second.
    pub(super) fn record_rates(&self) -> [f64; 2] {
        let now = records(&self.status.borrow(), &self.quorum);
        let (before, elapsed) = self.records.lock().compare(self.env.now(), &now);
        let seconds = elapsed.max(Duration::from_millis(1)).as_secs_f64();
        std::array::from_fn(|index| now[index].saturating_sub(before[index]) as f64 / seconds)
    }

    /// Returns the recent values, and all values.
    pub(super) fn times(&self, which: Times) -> (Distribution, Distribution) {
        let histogram: &Histogram = match which {
            Times::Commit => &self.quorum.commit_times,
            Times::Election => &self.quorum.election_times,
            Times::Queue => &self.metadata.statistics.queue_times,
            Times::Event => &self.metadata.statistics.event_times,
        };
        let (all, now, mut windows) = (histogram.snapshot(), self.env.now(), self.times.lock());
        let new = || Window::new(LONG, now, Distribution::default());
        let (before, _) = windows[which as usize].get_or_insert_with(new).compare(now, &all);
        (all.since(&before), all)
    }
}

fn records(status: &Status, quorum: &quorum_node::Statistics) -> [u64; 2] {
    [status.log_end_offset.unsigned_abs(), quorum.fetched_records.get()]
}
