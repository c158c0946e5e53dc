//! Shards of partitions that this broker follows. They replay committed records as those come, so
//! that little is left to load when the broker is elected.
//!
//! **Invariant:** a standby is taken over only if it is what a replay of the leader's log would
//! give. It is dropped when its log was truncated, and when compaction removed records that it had
//! not seen.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use coordinator::Shard;
use env::Instant;
use parking_lot::{Mutex, MutexGuard};

use crate::driver::Common;
use crate::log::{LogError, ShardLog};
use crate::replay::Replay;

/// How often standbys poll for new records. A new leader replays at most one such period.
const PERIOD: Duration = Duration::from_secs(1);
/// The backoff before a failed replay is retried. A replica that copies a compacted log fails until
/// it has caught up.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// The standbys of one coordinator. One task keeps all of them up to date, and runs while there are
/// any.
pub(crate) struct Standbys<S: Shard> {
    by_partition: Mutex<ByPartition<S>>,
}

struct ByPartition<S: Shard> {
    standbys: BTreeMap<i32, Arc<Standby<S>>>,
    has_task: bool,
}

pub(crate) struct Standby<S: Shard> {
    partition: i32,
    log: Arc<dyn ShardLog>,
    /// Held while one part of the log is read and replayed.
    state: tokio::sync::Mutex<State<S>>,
}

enum State<S: Shard> {
    /// Nothing has been replayed, and the replay is paused until this time.
    Paused(Instant),
    /// The replay, and the generation of the log in which it began.
    Replaying(Box<Replay<S>>, u64),
    /// The broker was elected.
    Taken,
}

impl<S: Shard> Standbys<S> {
    pub(crate) fn new() -> Arc<Self> {
        let by_partition = ByPartition { standbys: BTreeMap::new(), has_task: false };
        Arc::new(Self { by_partition: Mutex::new(by_partition) })
    }

    /// Begins a standby, unless the partition has one on the same log.
    pub(crate) fn add(
        self: &Arc<Self>,
        common: &Arc<Common<S>>,
        partition: i32,
        log: Arc<dyn ShardLog>,
    ) {
        let mut all = self.lock();
        let known = all.standbys.get(&partition);
        if known.is_some_and(|known| known.log.generation() == log.generation()) {
            return;
        }
        let state = State::Paused(common.env.now()).into();
        all.standbys.insert(partition, Arc::new(Standby { partition, log, state }));
        if !std::mem::replace(&mut all.has_task, true) {
            let keeping = Self::keep_up(Arc::downgrade(self), Arc::clone(common));
            drop(common.env.spawn("standby shards", keeping));
        }
    }

    pub(crate) fn remove(&self, partition: i32) -> Option<Arc<Standby<S>>> {
        self.lock().standbys.remove(&partition)
    }

    pub(crate) fn clear(&self) {
        self.lock().standbys.clear();
    }

    async fn keep_up(standbys: Weak<Self>, common: Arc<Common<S>>) {
        while let Some(all) = standbys.upgrade().and_then(|standbys| standbys.next_round()) {
            for standby in all {
                // A standby that was removed meanwhile stops replaying.
                while let Some(standby) = standby.upgrade()
                    && standby.step(&common).await
                {}
            }
            common.env.sleep(PERIOD).await;
        }
    }

    /// `None` ends the task.
    fn next_round(&self) -> Option<Vec<Weak<Standby<S>>>> {
        let mut all = self.lock();
        all.has_task = !all.standbys.is_empty();
        all.has_task.then(|| all.standbys.values().map(Arc::downgrade).collect())
    }

    fn lock(&self) -> MutexGuard<'_, ByPartition<S>> {
        self.by_partition.lock()
    }
}

impl<S: Shard> Standby<S> {
    /// Stops the standby. Returns its replay if that matches the log that the broker now leads.
    pub(crate) async fn take(&self, led: &dyn ShardLog) -> Option<Replay<S>> {
        match std::mem::replace(&mut *self.state.lock().await, State::Taken) {
            State::Replaying(replay, generation) if generation == led.generation() => Some(*replay),
            State::Replaying(..) | State::Paused(_) | State::Taken => None,
        }
    }

    /// Replays the next part of the log. Returns whether this round has more to do.
    async fn step(&self, common: &Common<S>) -> bool {
        let mut state = self.state.lock().await;
        let (generation, now) = (self.log.generation(), common.env.now());
        let replay = match std::mem::replace(&mut *state, State::Taken) {
            State::Replaying(replay, began_in) if began_in == generation => replay,
            State::Taken => return false,
            State::Paused(until) if now < until => {
                *state = State::Paused(until);
                return false;
            }
            State::Replaying(..) | State::Paused(_) => Box::new(Replay::new(common, &*self.log)),
        };
        // Records committed during this step wait for the next round; otherwise the round would
        // never end on a busy log.
        let (from, high_watermark) = (replay.next_offset, self.log.high_watermark());
        match self.advance(common, replay, generation, high_watermark).await {
            Ok(replay) => {
                let has_more = (from + 1..high_watermark).contains(&replay.next_offset);
                *state = State::Replaying(replay, generation);
                has_more
            }
            Err(reason) => {
                let (topic, partition) = (S::TOPIC, self.partition);
                tracing::debug!(topic, partition, reason, "standby replay failed; retrying later");
                *state = State::Paused(now + RETRY_PAUSE);
                false
            }
        }
    }

    async fn advance(
        &self,
        common: &Common<S>,
        replay: Box<Replay<S>>,
        generation: u64,
        high_watermark: i64,
    ) -> Result<Box<Replay<S>>, String> {
        if replay.next_offset >= high_watermark {
            return Ok(replay);
        }
        let read = self.log.read_committed(replay.next_offset, common.settings.load_buffer_bytes);
        let bytes = match read.await {
            Ok(bytes) if self.log.generation() == generation => bytes,
            // The log was truncated meanwhile, is being truncated, or is closed.
            Ok(_) | Err(LogError::NotLeader) => return Ok(replay),
            Err(error) => return Err(error.to_string()),
        };
        let replay = match replay.advance(common, bytes, high_watermark).await {
            Ok(replay) => replay,
            Err(failure) => {
                // Otherwise this replica would give the record back to one that has given it up.
                failure.reject(&*self.log).await;
                return Err(failure.to_string());
            }
        };
        if replay.has_seen_all_below(replay.next_offset) {
            Ok(Box::new(replay))
        } else {
            Err("compaction removed records that were not yet replayed".to_owned())
        }
    }
}
