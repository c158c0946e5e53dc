//! Decides how a leader removes committed records.
//!
//! **A leader epoch and an offset never name two records.** So the leader truncates only in an epoch
//! without records, and its followers find the new end by epoch divergence, however late they come.
//! New records then get a later epoch, which a fetch from before the truncation cannot append.

use crate::{LogOffsets, Refusal, ReplicaState};

/// The next step of a truncation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TruncationStep {
    /// The controller must start a leader epoch after this one.
    RenewEpoch(i32),
    Truncate,
    /// An in-sync follower may still have the records.
    AwaitFollowers,
    Done,
}

impl ReplicaState {
    /// Returns the next step towards a log without records from `offset` on.
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`]; [`Refusal::NotEnoughReplicas`], because replicas outside a
    /// small ISR are eligible leaders, and would bring the records back.
    pub fn truncation_step(&self, offset: i64, log: LogOffsets) -> Result<TruncationStep, Refusal> {
        self.admit_append(-1)?;
        let (leader, end) = (self.leading()?, log.log_end_offset);
        let mut in_sync = leader.remotes.iter().filter(|it| leader.isr.is_in_maximal(it.broker_id));
        Ok(if offset < end && leader.epoch_start_offset == end {
            TruncationStep::Truncate
        } else if offset < end || leader.has_truncated {
            TruncationStep::RenewEpoch(self.leader_epoch())
        } else if in_sync.any(|remote| remote.log_end_offset != end) {
            TruncationStep::AwaitFollowers
        } else {
            TruncationStep::Done
        })
    }
}
