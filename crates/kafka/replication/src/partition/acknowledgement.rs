//! The result of an append, and the wait for its acknowledgement.

use std::pin::pin;
use std::time::Duration;

use env::{Env, Instant};
use replica::{CommitStatus, Refusal};

use super::Partition;
use crate::error::AppendError;

/// A producer that waits only for the leader's flush does so for at least this long.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record.
    pub base_offset: i64,
    /// The append time if the topic uses `LogAppendTime`, otherwise -1.
    pub log_append_time_ms: i64,
    /// First offset of the log.
    pub log_start_offset: i64,
    pub awaits: Awaited,
}

/// What an acknowledgement waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Awaited {
    /// The offset below which all records must be replicated or flushed.
    pub end_offset: i64,
    /// The epoch of the append. This broker must have been the leader ever since.
    pub leader_epoch: i32,
    /// Whether to wait for the other in-sync replicas (acks=all).
    pub replicas: bool,
    /// Whether to wait for the leader's flush, even if not for the high watermark.
    pub disk: bool,
    /// Whether the wait fails when this broker is isolated, since there may be a new leader.
    pub unless_isolated: bool,
}

impl Partition {
    /// The time that a producer's append may wait. Its `timeout` is for other replicas: Apache Kafka
    /// acknowledges at once if there are none, so a client may have set it to less than a flush takes.
    pub fn time_to_acknowledge(&self, awaited: Awaited, timeout: Duration) -> Duration {
        let awaits_others = || awaited.replicas && self.lock().replica.isr().len() > 1;
        if timeout >= FLUSH_TIMEOUT || awaits_others() { timeout } else { FLUSH_TIMEOUT }
    }

    /// Waits until an append can be acknowledged.
    ///
    /// # Errors
    /// [`AppendError::TimedOut`] at the deadline; [`AppendError::NotEnoughReplicasAfterAppend`];
    /// [`AppendError::Refused`] and [`AppendError::Fenced`] when this broker does not lead any
    /// more, or is isolated; [`AppendError::Log`] when the log directory failed meanwhile.
    pub async fn acknowledged(
        &self,
        env: &Env,
        awaited: Awaited,
        deadline: Instant,
    ) -> Result<(), AppendError> {
        self.acknowledged_before(awaited, env.sleep_until(deadline)).await
    }

    /// Waits until an append can be acknowledged, and times out when `over` completes.
    ///
    /// # Errors
    /// As [`acknowledged`](Self::acknowledged).
    pub async fn acknowledged_before(
        &self,
        awaited: Awaited,
        over: impl Future<Output = ()>,
    ) -> Result<(), AppendError> {
        awaited.wait(self, over).await
    }
}

impl Awaited {
    /// Whether there is anything to wait for.
    pub fn any(self) -> bool {
        self.replicas || self.disk
    }

    async fn wait(
        self,
        partition: &Partition,
        over: impl Future<Output = ()>,
    ) -> Result<(), AppendError> {
        let mut over = pin!(over);
        loop {
            // The wait is usually over after a wake-up, and for a request's later partitions.
            if let Some(outcome) = self.outcome(partition) {
                return outcome;
            }
            let parked = partition.waiters.park();
            if self.disk {
                parked.for_sync(self.end_offset);
            }
            parked.for_high_watermark(self.end_offset);
            if let Some(outcome) = self.outcome(partition) {
                return outcome;
            }
            tokio::select! {
                biased;
                () = parked.woken() => {}
                () = &mut over => {
                    return self.outcome(partition).unwrap_or(Err(AppendError::TimedOut));
                }
            }
        }
    }

    /// The result of the wait, or `None` while it is pending.
    fn outcome(self, partition: &Partition) -> Option<Result<(), AppendError>> {
        let state = partition.lock();
        let Self { end_offset, leader_epoch: requested, replicas, disk, unless_isolated } = self;
        if let Err(error) = state.log.check_online() {
            return Some(Err(error.into()));
        }
        let current = state.replica.leader_epoch();
        if !state.replica.has_led_since(requested) {
            return Some(Err(AppendError::Fenced { requested, current }));
        }
        if disk && end_offset > state.log.synced_offset() {
            return None;
        }
        if !replicas {
            return Some(Ok(()));
        }
        match state.replica.commit_status(end_offset) {
            Ok(CommitStatus::Pending) if unless_isolated && partition.is_isolated() => {
                Some(Err(Refusal::NotLeaderOrFollower.into()))
            }
            Ok(CommitStatus::Pending) => None,
            Ok(CommitStatus::Committed) => Some(Ok(())),
            Ok(CommitStatus::NotEnoughReplicas) => {
                Some(Err(AppendError::NotEnoughReplicasAfterAppend))
            }
            Err(refusal) => Some(Err(refusal.into())),
        }
    }
}
