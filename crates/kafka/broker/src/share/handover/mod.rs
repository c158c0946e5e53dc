//! Moves acquisition locks to a partition's next leader, while the previous one is running.
//!
//! A share partition that is fenced leaves a [`Handover`] in memory (`partition`). A broker that
//! gains a partition fetches these from the previous leader (`exchange`), before it loads any of its
//! share partitions. Only members that sent [`SHARE_LOCKS`](wire::extension::tag::SHARE_LOCKS) keep
//! their locks: Apache Kafka's consumer never acknowledges a record at another broker (`drain`).
//!
//! **Lock order:** the table of share partitions, a share partition, the handovers.

mod drain;
mod exchange;
mod failures;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use env::{Env, Instant};
use parking_lot::Mutex;
use share::{Lock, ShareKey, StateBatch};
use tokio::sync::Notify;
use wire::Uuid;

pub(super) use partition::Holders;

/// A handover is kept at least this long, and until its locks have expired.
const RETENTION_MS: i64 = 60_000;
/// The interval of the short waits for a handover.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What a share partition knows beyond its stored state.
#[derive(Clone, Debug, Default)]
struct Handover {
    /// The last epoch in which this broker is known to have led the partition.
    leader_epoch: i32,
    state_epoch: i32,
    counted_from_epoch: i32,
    is_queue: bool,
    locks: Vec<Lock>,
    unwritten: Vec<StateBatch>,
    created_ms: i64,
}

impl Handover {
    /// Whether no other broker can have led the partition between this handover and `leader_epoch`.
    fn is_for(&self, leader_epoch: i32) -> bool {
        (self.leader_epoch..=self.leader_epoch.saturating_add(1)).contains(&leader_epoch)
    }
}

/// A topic ID, a partition and a leader epoch.
type Leadership = (Uuid, i32, i32);

/// The handovers that wait for a share partition on this broker, or for another broker's request.
pub(super) struct Handovers {
    env: Env,
    /// The origin of the locks' clock.
    began: Instant,
    state: Mutex<State>,
    arrived: Notify,
    is_draining: AtomicBool,
}

#[derive(Default)]
struct State {
    kept: BTreeMap<ShareKey, Handover>,
    /// The leaderships for which the previous leader is being asked.
    requested: BTreeSet<Leadership>,
    /// By topic and partition: the leader epoch after the last failure of a leader.
    failures: BTreeMap<Uuid, BTreeMap<i32, i32>>,
    /// Whether this broker has started. Earlier, a restart of the whole cluster looks like failures.
    is_watching: bool,
    swept_ms: i64,
    /// When another broker last took a handover.
    given_at: Option<Instant>,
}

impl State {
    fn is_requested(&self, topic_id: Uuid, partition: i32, leader_epoch: i32) -> bool {
        let epochs = (topic_id, partition, i32::MIN)..=(topic_id, partition, leader_epoch);
        self.requested.range(epochs).next().is_some()
    }
}

impl Handovers {
    pub(super) fn new(env: &Env, began: Instant) -> Self {
        Self {
            env: env.clone(),
            began,
            state: Mutex::default(),
            arrived: Notify::new(),
            is_draining: AtomicBool::new(false),
        }
    }

    fn now_ms(&self) -> i64 {
        let ms = self.env.now().saturating_duration_since(self.began).as_millis();
        i64::try_from(ms).unwrap_or(i64::MAX)
    }

    fn keep(&self, key: ShareKey, handover: Handover) {
        let (mut state, now_ms) = (self.state.lock(), handover.created_ms);
        if now_ms >= state.swept_ms + RETENTION_MS {
            state.swept_ms = now_ms;
            state.kept.retain(|_, it| {
                now_ms < it.created_ms + RETENTION_MS
                    || it.locks.iter().any(|lock| now_ms < lock.until_ms)
            });
        }
        if state.kept.get(&key).is_none_or(|it| it.leader_epoch <= handover.leader_epoch) {
            state.kept.insert(key, handover);
        }
    }

    /// Waits for the requests about a partition up to `leader_epoch`, which have a timeout.
    async fn wait(&self, topic_id: Uuid, partition: i32, leader_epoch: i32) {
        loop {
            let arrived = self.arrived.notified();
            let is_requested = self.state.lock().is_requested(topic_id, partition, leader_epoch);
            if !is_requested {
                return;
            }
            arrived.await;
        }
    }
}
