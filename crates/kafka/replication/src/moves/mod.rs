//! Moves replicas between the log directories of this broker (KIP-113, KIP-858).
//!
//! A move creates a *future* log in the destination directory and copies the current log into it.
//! Once the future log has caught up, the move reports the new directory to the controller and
//! swaps the logs. Appends and reads continue during the move.
//!
//! - `request`: AlterReplicaLogDirs. Moves found at startup resume in `crate::replicas::start`.
//! - `future_replica`: a partition's future log. `copy`: the steps of a move.
//! - `phase`: the state machine. `throttle`: the rate limit.
//! - `carry_out`: the driver, with one task per concurrent move.
//!
//! **Invariant:** a future replica is locked before its partition's state.
//! **Invariant:** the current log is not replaced until the future log has all of its records.

mod carry_out;
pub(crate) mod copy;
mod future_replica;
mod phase;
mod request;
#[cfg(test)]
mod tests;
pub(crate) mod throttle;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use log::LogDir;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;
use wire::{Str, Uuid};

pub use future_replica::FuturePlace;
pub(crate) use future_replica::FutureReplica;
pub use request::AlterError;

use crate::partition::Partition;
use throttle::Throttle;

/// The current settings of log directories and of moves between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectorySettings {
    /// `cordoned.log.dirs`: directories that get no new replicas.
    pub cordoned: Cordoned,
    /// `metadata.log.dir`, unless it is one of `log.dirs`. It gets no new replicas.
    pub metadata_only: Option<Box<Path>>,
    /// `lost.log.dirs`: ids of directories that will not come back.
    pub lost: Vec<Uuid>,
    /// `balancer.enable`: replicas that were replaced while the broker was down are deleted, if
    /// their leaders have all their records.
    pub deletes_replaced: bool,
    /// `trash.retention.ms`; 0 if deleted data is not kept.
    pub trash_retention_ms: i64,
    /// `trash.max.disk.percent`.
    pub trash_max_disk_percent: u64,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`: of all moves together.
    pub move_bytes_per_second_max: u64,
    /// `alter.log.dirs.replication.quota.window.num` samples of
    /// `alter.log.dirs.replication.quota.window.size.seconds`: what the rate is measured over.
    pub rate_samples: u32,
    /// The length of a sample, ms.
    pub rate_sample_ms: u64,
    /// `replica.fetch.max.bytes`: how much is copied at a time.
    pub copy_bytes_max: u32,
}

/// Which directories get no new replicas (KIP-1066).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cordoned {
    /// Every directory is cordoned.
    All,
    /// The directories at these paths are cordoned.
    These(Vec<Box<Path>>),
}

impl Cordoned {
    /// Whether `dir` gets no new replicas.
    pub fn contains(&self, dir: &LogDir) -> bool {
        match self {
            Self::All => true,
            Self::These(paths) => paths.iter().any(|path| &**path == dir.path()),
        }
    }
}

/// The move of one replica to another log directory.
#[derive(Debug)]
pub(crate) struct Move {
    partition: Arc<Partition>,
    /// Distinguishes this move of the partition from earlier and later ones.
    number: u64,
    target: LogDir,
}

/// The queue of pending moves, and the throttle that all moves share.
#[derive(Debug, Default)]
pub(crate) struct Moves {
    /// Ordered by topic and partition, as in Apache Kafka. At most one move per partition is live;
    /// the others were cancelled and end when they are dequeued.
    waiting: Mutex<BTreeMap<(Str, i32, u64), Move>>,
    came: Notify,
    numbers: AtomicU64,
    throttle: Mutex<Throttle>,
    began: Mutex<Option<Instant>>,
}

impl Moves {
    /// Allocates a unique move number.
    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    fn add(&self, next: Move) {
        let key = (next.partition.topic().clone(), next.partition.index(), next.number);
        self.waiting().insert(key, next);
        self.came.notify_one();
    }

    /// Waits for a pending move and dequeues it.
    async fn next(&self) -> Move {
        loop {
            if let Some((_, next)) = self.waiting().pop_first() {
                // Wake another task, since more moves may be pending.
                self.came.notify_one();
                return next;
            }
            self.came.notified().await;
        }
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<(Str, i32, u64), Move>> {
        self.waiting.lock()
    }

    fn throttle(&self) -> MutexGuard<'_, Throttle> {
        self.throttle.lock()
    }

    /// Milliseconds since the first call.
    fn elapsed_ms(&self, now: Instant) -> u64 {
        let mut began = self.began.lock();
        let began = *began.get_or_insert(now);
        u64::try_from(now.saturating_duration_since(began).as_millis()).unwrap_or(u64::MAX)
    }
}
