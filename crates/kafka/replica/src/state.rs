//! One replica of a partition, as leader or follower.

use crate::isr::{AlterPartitionAnswer, IsrProposal};
use crate::leader::{CommitStatus, Leader, Outcome};
use crate::remote::{FollowerFetch, RemoteReplica};
use crate::{Context, Refusal};

/// The start and end of the local log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogOffsets {
    /// The first offset that can be read.
    pub log_start_offset: i64,
    /// The offset after the last record.
    pub log_end_offset: i64,
    /// The end of the records that count for the high watermark. It is below the log end if records
    /// must be on the disk first and some are not.
    pub committable_offset: i64,
}

/// The settings that control replication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationRules {
    /// The topic's `min.insync.replicas`.
    pub min_insync_replicas: usize,
    /// The broker's `replica.lag.time.max.ms`.
    pub replica_lag_time_max_ms: i64,
    /// Followers fetch continuously, so one that has not fetched for this long cannot reach the
    /// leader.
    pub silence_max_ms: i64,
}

/// The state of a partition in the metadata log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The broker id of the leader, -1 if there is none.
    pub leader: i32,
    pub leader_epoch: i32,
    /// The epoch of the whole assignment, which grows with every change (kafka-semantics 51).
    pub partition_epoch: i32,
    /// All replicas; the preferred leader is the first.
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
}

/// The effect of a new assignment on the replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    /// The assignment is older than the known one: nothing changed.
    Stale,
    Leader {
        /// The start of the leader epoch, if it is new. The caller must add it to
        /// [`crate::LeaderEpochs`] before any append: followers that have records of epochs in
        /// between need it to find where to truncate.
        epoch_start_offset: Option<i64>,
        high_watermark_advanced: bool,
    },
    Follower {
        /// True if the leader epoch is new: then the follower must start to fetch again.
        is_new_epoch: bool,
    },
}

/// One replica of a partition, as its broker runs it.
///
/// Each event comes with the time and the log's offsets, and returns its effects. The log itself,
/// with its [`crate::LeaderEpochs`] and [`crate::ProducerStates`], is kept next to this state; the
/// partition's lock protects both. On a single node there are no remote replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaState {
    local_id: i32,
    leader_id: i32,
    leader_epoch: i32,
    partition_epoch: i32,
    high_watermark: i64,
    rules: ReplicationRules,
    /// `None` while this replica follows.
    leading: Option<Box<Leader>>,
}

impl ReplicaState {
    /// Creates a replica on broker `local_id` that knows no leader yet. `high_watermark` comes from
    /// the checkpoint, or is 0.
    pub fn new(
        local_id: i32,
        high_watermark: i64,
        log: LogOffsets,
        rules: ReplicationRules,
    ) -> Self {
        Self {
            local_id,
            leader_id: -1,
            leader_epoch: -1,
            partition_epoch: -1,
            high_watermark: clamp(high_watermark, log),
            rules,
            leading: None,
        }
    }

    /// Applies a new assignment of a partition to which the replicas `copying` are being added.
    /// None of them may be in the ISR or the ELR: records are committed without them.
    pub fn on_reassignment(
        &mut self,
        assignment: &Assignment,
        copying: &[i32],
        log: LogOffsets,
        context: &Context<'_>,
    ) -> Transition {
        if assignment.partition_epoch < self.partition_epoch() {
            return Transition::Stale;
        }
        let is_new_epoch = assignment.leader_epoch > self.leader_epoch;
        self.leader_id = assignment.leader;
        self.leader_epoch = assignment.leader_epoch;
        self.partition_epoch = assignment.partition_epoch;
        if assignment.leader != self.local_id {
            self.leading = None;
            return Transition::Follower { is_new_epoch };
        }
        let end = log.log_end_offset;
        let leader = match &mut self.leading {
            Some(leader) => {
                leader.continue_with(assignment, end, context.now_ms);
                leader
            }
            None => {
                let leader = Leader::begin(self.local_id, assignment, end, context.now_ms);
                self.leading.insert(Box::new(leader))
            }
        };
        leader.set_copying(copying);
        Transition::Leader {
            epoch_start_offset: is_new_epoch.then_some(end),
            high_watermark_advanced: self.advance_high_watermark(log, context),
        }
    }

    pub fn rules(&self) -> ReplicationRules {
        self.rules
    }

    pub fn on_rules(
        &mut self,
        rules: ReplicationRules,
        log: LogOffsets,
        context: &Context<'_>,
    ) -> Outcome {
        self.rules = rules;
        self.outcome(None, log, context)
    }

    /// Checks whether a leader may append for a request with these acks.
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`]; [`Refusal::NotEnoughReplicas`] (kafka-semantics 38).
    pub fn admit_append(&self, acks: i16) -> Result<(), Refusal> {
        self.leading()?.admit_append(acks, &self.rules)
    }

    /// Updates the high watermark after the leader appended. `log` has the offsets after the
    /// append.
    pub fn on_appended(&mut self, log: LogOffsets, context: &Context<'_>) -> Outcome {
        if let Some(leader) = &mut self.leading {
            leader.on_log_end(log.log_end_offset, context.now_ms);
        }
        self.outcome(None, log, context)
    }

    /// Returns the state of an append with acks=-1 whose last record is before `required_offset`.
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`] if this replica no longer leads.
    pub fn commit_status(&self, required_offset: i64) -> Result<CommitStatus, Refusal> {
        let leader = self.leading()?;
        Ok(leader.commit_status(required_offset, self.high_watermark, &self.rules))
    }

    /// Applies a follower's fetch. `log` must have the offsets from when the fetch was read:
    /// otherwise records appended later would make the follower look behind.
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`] if this replica does not lead, if it does not know the
    /// follower, or if the follower's broker has registered again since (KIP-903).
    pub fn on_follower_fetch(
        &mut self,
        fetch: &FollowerFetch,
        log: LogOffsets,
        context: &Context<'_>,
    ) -> Result<Outcome, Refusal> {
        let high_watermark = self.high_watermark;
        let leader = self.leading.as_deref_mut().ok_or(Refusal::NotLeaderOrFollower)?;
        let moved = leader.on_follower_fetch(fetch, log.log_end_offset, context)?;
        let proposal = leader.maybe_expand(fetch.replica_id, high_watermark, &self.rules, context);
        let high_watermark_advanced = moved && self.advance_high_watermark(log, context);
        Ok(Outcome { high_watermark_advanced, proposal })
    }

    /// Proposes to remove lagging followers from the ISR. The driver must call this every half of
    /// `replica.lag.time.max.ms` (kafka-semantics 47). The high watermark may move, too: it waits
    /// for followers that are about to join, but not longer than that time.
    pub fn check_lag(&mut self, log: LogOffsets, context: &Context<'_>) -> Outcome {
        let Some(leader) = self.leading.as_deref_mut() else { return Outcome::default() };
        let proposal = leader.maybe_shrink(log.log_end_offset, &self.rules, context);
        self.outcome(proposal, log, context)
    }

    /// Whether [`check_lag`](Self::check_lag) has nothing to find until records are appended, a
    /// follower falls back or the assignment changes: every follower in the ISR has all records,
    /// and all are committed.
    pub fn is_settled(&self, log: LogOffsets) -> bool {
        self.leading.as_ref().is_none_or(|leader| {
            self.high_watermark >= log.log_end_offset && leader.have_all(log.log_end_offset)
        })
    }

    /// Applies the controller's response to a proposal (kafka-semantics 49, 50).
    pub fn on_alter_partition(
        &mut self,
        proposal: &IsrProposal,
        answer: AlterPartitionAnswer,
        log: LogOffsets,
        context: &Context<'_>,
    ) -> Outcome {
        let Some(leader) = self.leading.as_deref_mut() else { return Outcome::default() };
        let again = leader.on_alter_partition(proposal, answer);
        self.outcome(again, log, context)
    }

    /// Moves a follower's high watermark to that of its leader, but not past its own log end
    /// (kafka-semantics 44). It does not move back: a new leader may have a lower high watermark.
    /// Returns whether it moved.
    pub fn on_leader_high_watermark(&mut self, high_watermark: i64, log: LogOffsets) -> bool {
        let before = self.high_watermark;
        if self.leading.is_none() {
            self.high_watermark = clamp(high_watermark.max(before), log);
        }
        self.high_watermark != before
    }

    /// Keeps the high watermark within the log after a truncation or a new log start.
    pub fn on_log_bounds(&mut self, log: LogOffsets) {
        self.high_watermark = clamp(self.high_watermark, log);
    }

    /// Records that DeleteRecords waits for the followers to adopt the leader's log start offset.
    pub fn on_records_deleted(&mut self) {
        let remotes = self.leading.iter_mut().flat_map(|leader| &mut leader.remotes);
        remotes.for_each(|remote| remote.is_deletion_pending = true);
    }

    /// Returns whether a follower's fetch must complete without records, so that the follower learns
    /// of a deletion. That is true once per deletion.
    pub fn take_pending_deletion(&mut self, replica_id: i32) -> bool {
        let mut remotes = self.leading.iter_mut().flat_map(|leader| &mut leader.remotes);
        let follower = remotes.find(|remote| remote.broker_id == replica_id);
        follower.is_some_and(|remote| std::mem::take(&mut remote.is_deletion_pending))
    }

    /// Applies a truncation of the leader's own log, after [`TruncationStep::Truncate`].
    ///
    /// [`TruncationStep::Truncate`]: crate::TruncationStep::Truncate
    pub fn on_truncated(&mut self, log: LogOffsets, context: &Context<'_>) {
        if let Some(leader) = &mut self.leading {
            leader.on_truncated(log.log_end_offset, context.now_ms);
        }
        self.on_log_bounds(log);
    }

    /// Returns the offset up to which records are committed, exclusive.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Returns the broker id of the leader, -1 if there is none.
    pub fn leader_id(&self) -> i32 {
        self.leader_id
    }

    /// Returns the leader epoch, -1 before the first assignment.
    pub fn leader_epoch(&self) -> i32 {
        self.leader_epoch
    }

    /// Returns the epoch of the assignment, -1 before the first. A leader learns of its own changes
    /// from the controller's response, which arrives before the metadata log.
    pub fn partition_epoch(&self) -> i32 {
        let answered = self.leading.as_ref().map_or(-1, |leader| leader.partition_epoch());
        self.partition_epoch.max(answered)
    }

    pub fn is_leader(&self) -> bool {
        self.leading.is_some()
    }

    /// Whether this replica leads, and has done so without a break since `leader_epoch`: what it
    /// appended then is in its log.
    pub fn has_led_since(&self, leader_epoch: i32) -> bool {
        self.leading.as_ref().is_some_and(|leader| leader.first_epoch <= leader_epoch)
    }

    /// Returns the committed ISR, which is empty while this replica follows.
    pub fn isr(&self) -> &[i32] {
        self.leading.as_ref().map_or(&[], |leader| leader.isr.committed())
    }

    /// Whether committing a record depends on other in-sync replicas.
    pub fn needs_others(&self) -> bool {
        self.leading.as_ref().is_none_or(|leader| leader.isr.committed().len() > 1)
    }

    /// Returns the followers as their leader sees them; there are none while this replica follows.
    pub fn remote_replicas(&self) -> &[RemoteReplica] {
        self.leading.as_ref().map_or(&[], |leader| &leader.remotes)
    }

    /// Whether this replica leads with fewer in-sync replicas than the effective minimum.
    pub fn is_under_min_isr(&self) -> bool {
        self.leading.as_ref().is_some_and(|leader| leader.is_under_min_isr(&self.rules))
    }

    /// Whether this replica leads with exactly as many in-sync replicas as the effective minimum.
    pub fn is_at_min_isr(&self) -> bool {
        self.leading.as_ref().is_some_and(|leader| {
            leader.isr.committed().len() == leader.effective_min_isr(&self.rules)
        })
    }

    /// Returns the smallest log start of this leader and its live followers. `DeleteRecords` waits
    /// for it (kafka-semantics 202).
    ///
    /// # Errors
    /// [`Refusal::NotLeaderOrFollower`].
    pub fn low_watermark(&self, log: LogOffsets, context: &Context<'_>) -> Result<i64, Refusal> {
        let is_alive =
            |broker_id| context.brokers.status(broker_id).is_some_and(|status| !status.is_fenced);
        let remotes = self.leading()?.remotes.iter();
        let starts = remotes
            .filter(|remote| is_alive(remote.broker_id))
            .map(|remote| remote.log_start_offset);
        Ok(starts.fold(log.log_start_offset, i64::min))
    }

    pub(crate) fn leading(&self) -> Result<&Leader, Refusal> {
        self.leading.as_deref().ok_or(Refusal::NotLeaderOrFollower)
    }

    fn outcome(
        &mut self,
        proposal: Option<IsrProposal>,
        log: LogOffsets,
        context: &Context<'_>,
    ) -> Outcome {
        let high_watermark_advanced = self.advance_high_watermark(log, context);
        Outcome { high_watermark_advanced, proposal }
    }

    /// Moves a leader's high watermark forward, never back (kafka-semantics 43).
    fn advance_high_watermark(&mut self, log: LogOffsets, context: &Context<'_>) -> bool {
        let Some(leader) = &self.leading else { return false };
        let limit = leader.high_watermark_limit(log, &self.rules, context);
        let advanced = limit.is_some_and(|limit| limit > self.high_watermark);
        if advanced {
            self.high_watermark = limit.unwrap_or(self.high_watermark);
        }
        advanced
    }
}

fn clamp(high_watermark: i64, log: LogOffsets) -> i64 {
    high_watermark.min(log.log_end_offset).max(log.log_start_offset)
}
