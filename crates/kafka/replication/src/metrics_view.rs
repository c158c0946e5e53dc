//! Replica metrics.

use std::sync::Arc;

use metrics::Distribution;
use wire::Str;

use crate::partition::Partition;
use crate::replicas::{Replicas, Slot};

/// The metrics of one replica.
#[derive(Clone, Debug)]
pub struct PartitionFigures {
    /// First offset that may be read.
    pub log_start_offset: i64,
    /// Offset of the next record.
    pub log_end_offset: i64,
    /// Everything below is on all in-sync replicas.
    pub high_watermark: i64,
    /// No transaction is open below this offset.
    pub last_stable_offset: i64,
    /// Bytes in all segments.
    pub size: u64,
    pub segments: usize,
    /// Producers with state in the log.
    pub producers: usize,
    /// Records that the leader has committed and this follower lacks.
    pub lag: i64,
    /// `min.insync.replicas`.
    pub min_insync_replicas: usize,
}

impl PartitionFigures {
    /// Samples a partition's metrics. Holds its lock for a few instructions.
    pub fn of(partition: &Partition) -> Self {
        let (size, segments) = partition.view.size_and_segments();
        let state = partition.lock();
        let producers = state.log.producers().len();
        let min_insync_replicas = state.replica.rules().min_insync_replicas;
        drop(state);
        Self {
            log_start_offset: partition.log_start_offset(),
            log_end_offset: partition.log_end_offset(),
            high_watermark: partition.high_watermark(),
            last_stable_offset: partition.last_stable_offset(),
            size,
            segments,
            producers,
            lag: partition.lag(),
            min_insync_replicas,
        }
    }
}

impl Replicas {
    /// All replicas that are served, by topic and index, and how many are offline.
    pub fn sorted(&self) -> (Vec<Arc<Partition>>, usize) {
        let topics = self.read();
        let mut names: Vec<&Str> = topics.keys().collect();
        names.sort_unstable();
        let (mut online, mut offline) = (Vec::new(), 0);
        for slot in names.into_iter().flat_map(|name| &topics[name]) {
            match slot {
                Slot::Online(replica) => online.push(Arc::clone(replica)),
                Slot::Offline => offline += 1,
                Slot::Elsewhere => {}
            }
        }
        (online, offline)
    }

    /// How long flushes took since the start, in microseconds.
    pub fn flush_times(&self) -> Distribution {
        self.context.flusher.times()
    }
}
