//! What the driver counts and times for the node's metrics.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use env::{Env, Instant};
use metrics::{Counter, Histogram};
use quorum::Command;

/// Further uncommitted appends are not timed.
const TIMED_APPENDS_MAX: usize = 1_024;

/// Times are in microseconds.
#[derive(Debug, Default)]
pub struct Statistics {
    pub commit_times: Histogram,
    pub election_times: Histogram,
    pub fetched_records: Counter,
    pub traffic: Arc<Traffic>,
    pub(crate) vote: AtomicI32,
}

/// The requests to other voters.
#[derive(Debug, Default)]
pub struct Traffic {
    pub requests: Counter,
    pub responses: Counter,
    pub bytes_out: Counter,
    pub bytes_in: Counter,
}

impl Statistics {
    /// The candidate that this node has voted for in the epoch, or -1.
    pub fn vote(&self) -> i32 {
        self.vote.load(Ordering::Relaxed)
    }
}

/// Derives the times from the state machine's commands.
pub(crate) struct Recorder {
    pub(crate) statistics: Arc<Statistics>,
    /// The base offset and time of each uncommitted append.
    appends: VecDeque<(i64, Instant)>,
    candidate_since: Option<Instant>,
}

impl Recorder {
    pub(crate) fn new(traffic: Arc<Traffic>) -> Self {
        let statistics = Arc::new(Statistics { traffic, ..Statistics::default() });
        Self { statistics, appends: VecDeque::new(), candidate_since: None }
    }

    pub(crate) fn observe(&mut self, env: &Env, node_id: i32, command: &Command) {
        let elapsed = |since: Instant| env.now().saturating_duration_since(since);
        match command {
            Command::AppendData { base_offset, .. } if self.appends.len() < TIMED_APPENDS_MAX => {
                self.appends.push_back((*base_offset, env.now()));
            }
            Command::HighWatermarkAdvanced { high_watermark } => {
                let committed = self.appends.partition_point(|it| it.0 < *high_watermark);
                for (_, since) in self.appends.drain(..committed) {
                    self.statistics.commit_times.record_time(elapsed(since));
                }
            }
            Command::PersistElection { election, .. }
                if election.leader.is_none()
                    && election.voted.is_some_and(|it| it.id == node_id) =>
            {
                self.candidate_since.get_or_insert_with(|| env.now());
            }
            Command::LeaderChanged { leader, .. } => {
                self.appends.clear();
                if let Some(since) = self.candidate_since.take_if(|_| leader.is_some()) {
                    self.statistics.election_times.record_time(elapsed(since));
                }
            }
            _ => {}
        }
    }
}
