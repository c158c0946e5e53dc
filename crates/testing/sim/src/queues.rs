//! Runs with a queue: the plan of a cluster, with more clock skew, whose main client is a share
//! group with dead letters, delays, expiry and key order.

use std::time::Duration;

use env::Random;

use crate::cluster::{self, NodeFault};
use crate::history::Verdict;
use crate::plan::{ClientPlan, Plan, one_of};
use crate::run::Outcome;

/// The settings of a queue. Its records also have times and priorities of their own.
#[derive(Debug, Clone, Copy)]
pub struct QueuePlan {
    pub(crate) partitions: i32,
    /// Without workers, every record has to expire.
    pub(crate) workers: usize,
    pub(crate) has_dead_letters: bool,
    pub(crate) has_key_order: bool,
    pub(crate) has_append_time: bool,
    pub(crate) priority: &'static str,
    /// 0 for none.
    pub(crate) delivery_limit: i16,
    pub(crate) backoff_ms: i64,
    pub(crate) delay_ms: i64,
    pub(crate) ttl_ms: Option<i64>,
    /// The dead letter topic refuses records until the run stops, so failovers find some owed.
    pub(crate) holds_dead_letters_back: bool,
    /// A window so small that the queue needs checkpoints, and pages for its many timers.
    pub(crate) small_window: Option<u32>,
}

impl QueuePlan {
    pub(crate) fn backoff_max_ms(&self) -> i64 {
        2 * self.backoff_ms
    }
}

/// The partition and the offset of a record in the queue's topic.
pub type Place = (i32, i64);

/// What has happened to a record of a queue. Times in ms are those of the wall clock.
#[derive(Debug, Clone)]
pub enum QueueEvent {
    /// A worker has got the record, by a clock without skew.
    Delivered { worker: usize, count: i16, wall_ms: i64 },
    /// The worker is about to acknowledge it, or has lost its lock.
    Answered { worker: usize, verdict: Verdict },
    /// At the end, the topic has the record.
    Stored { key: Option<String>, value: String, due_ms: i64, expires_ms: i64 },
    /// At the end, the dead letter topic has it.
    DeadLetter { cause: String, count: i16, value: String, wall_ms: i64 },
}

/// Runs a seed.
#[must_use]
pub fn run_queues(seed: u64) -> Outcome {
    let mut plan = Plan::of_cluster(seed);
    let random = Random::seeded(seed ^ 0x9_0e0e);
    plan.topics.truncate(1);
    plan.topics[0].transactions = false;
    plan.clients = vec![ClientPlan::Queue(draw(&random))];
    // The same faults in half the time: failovers are what a queue has to survive.
    plan.faults_for /= 2;
    for faults in &mut plan.node_faults {
        faults.iter_mut().for_each(|(at, _)| *at /= 2);
        if random.chance(1, 5) {
            let at = Duration::from_millis(random.below(plan.faults_for.as_millis() as u64));
            faults.push((at, NodeFault::Clock(random.below(6_000) as i64 - 3_000)));
            faults.sort_by_key(|(at, _)| *at);
        }
    }
    cluster::run_plan(plan)
}

fn draw(random: &Random) -> QueuePlan {
    let workers = one_of(random, &[0, 1, 2, 2, 3, 3, 3, 3]);
    let has_dead_letters = workers == 0 || random.chance(4, 5);
    QueuePlan {
        partitions: 1 + random.below(3) as i32,
        workers,
        has_dead_letters,
        has_key_order: random.chance(2, 3),
        has_append_time: random.chance(1, 2),
        priority: one_of(random, &["none", "none", "header", "partition"]),
        // Nobody would see a record go that reaches the limit in responses that were lost.
        delivery_limit: if has_dead_letters { one_of(random, &[0, 2, 3]) } else { 0 },
        backoff_ms: one_of(random, &[0, 200, 700]),
        delay_ms: one_of(random, &[0, 0, 1_500]),
        ttl_ms: (workers == 0 || random.chance(1, 3)).then(|| one_of(random, &[4_000, 15_000])),
        holds_dead_letters_back: has_dead_letters && random.chance(1, 3),
        small_window: one_of(random, &[None, None, None, Some(2), Some(3), Some(10)]),
    }
}
