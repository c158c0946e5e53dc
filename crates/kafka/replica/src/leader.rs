//! Decides for a leader whether to append, how far the high watermark may move, and who is in sync.

use crate::isr::{AlterPartitionAnswer, Isr, IsrMember, IsrProposal};
use crate::remote::{FollowerFetch, RemoteReplica};
use crate::{Assignment, Context, LogOffsets, Refusal, ReplicationRules};

/// The state that a partition replica has only while it leads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Leader {
    local_id: i32,
    epoch: i32,
    /// The epoch since which this replica has been the leader without interruption.
    pub(crate) first_epoch: i32,
    partition_epoch: i32,
    /// The log end offset when this leader epoch began.
    pub(crate) epoch_start_offset: i64,
    /// The log end offset after the last append.
    log_end_offset: i64,
    /// Whether the log was truncated in this epoch.
    pub(crate) has_truncated: bool,
    pub(crate) isr: Isr,
    pub(crate) remotes: Vec<RemoteReplica>,
}

/// The effects of an event, for the driver to act on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The high watermark moved: the driver checks the waiting produce and fetch requests.
    pub high_watermark_advanced: bool,
    /// A change of the ISR to request from the controller. The driver passes the response, or the
    /// failure to get one, to [`crate::ReplicaState::on_alter_partition`].
    pub proposal: Option<IsrProposal>,
}

/// The state of an append with acks=-1 (kafka-semantics 39).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStatus {
    /// The high watermark has not reached the end of the append.
    Pending,
    Committed,
    /// The records are below the high watermark, but the ISR is by now smaller than its minimum:
    /// `NOT_ENOUGH_REPLICAS_AFTER_APPEND`.
    NotEnoughReplicas,
}

impl Leader {
    /// Starts to lead in the epoch of `assignment`, with a log that ends at `log_end_offset`.
    pub(crate) fn begin(
        local_id: i32,
        assignment: &Assignment,
        log_end_offset: i64,
        now_ms: i64,
    ) -> Self {
        let mut leader = Self {
            local_id,
            epoch: assignment.leader_epoch,
            first_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            epoch_start_offset: log_end_offset,
            log_end_offset,
            has_truncated: false,
            isr: Isr::new(assignment.isr.clone()),
            remotes: Vec::new(),
        };
        leader.assign(assignment);
        leader.reset_remotes(log_end_offset, now_ms);
        leader
    }

    /// Continues to lead under a newer assignment, which may have a new leader epoch.
    pub(crate) fn continue_with(
        &mut self,
        assignment: &Assignment,
        log_end_offset: i64,
        now_ms: i64,
    ) {
        self.assign(assignment);
        if assignment.leader_epoch > self.epoch {
            self.epoch = assignment.leader_epoch;
            self.epoch_start_offset = log_end_offset;
            self.has_truncated = false;
            self.reset_remotes(log_end_offset, now_ms);
        }
    }

    /// Restarts the epoch at a lower log end offset, and resets the followers' known log end
    /// offsets.
    pub(crate) fn on_truncated(&mut self, log_end_offset: i64, now_ms: i64) {
        (self.first_epoch, self.has_truncated) = (self.epoch, true);
        (self.epoch_start_offset, self.log_end_offset) = (log_end_offset, log_end_offset);
        self.remotes.iter_mut().for_each(|remote| remote.log_end_offset = -1);
        self.reset_remotes(log_end_offset, now_ms);
    }

    fn assign(&mut self, assignment: &Assignment) {
        // The response to this leader's last proposal may already have delivered this state. The
        // next proposal, which is based on it, is then still in flight.
        if assignment.partition_epoch > self.partition_epoch || assignment.leader_epoch > self.epoch
        {
            self.isr.commit(assignment.isr.clone());
        }
        self.partition_epoch = assignment.partition_epoch;
        let is_remote = |id: &i32| *id != self.local_id;
        let mut known = std::mem::take(&mut self.remotes);
        let followers = assignment.replicas.iter().copied().filter(is_remote);
        self.remotes = followers
            .map(|id| match known.iter().position(|remote| remote.broker_id == id) {
                Some(index) => known.swap_remove(index),
                None => RemoteReplica::new(id),
            })
            .collect();
    }

    fn reset_remotes(&mut self, log_end_offset: i64, now_ms: i64) {
        for remote in &mut self.remotes {
            let in_isr = self.isr.committed().contains(&remote.broker_id);
            remote.on_new_epoch(log_end_offset, in_isr, now_ms);
        }
    }

    /// Records the new log end offset. A follower that had all earlier records was caught up until
    /// now, however long ago it fetched: followers omit unchanged partitions from their fetches.
    pub(crate) fn on_log_end(&mut self, log_end_offset: i64, now_ms: i64) {
        let before = std::mem::replace(&mut self.log_end_offset, log_end_offset);
        if log_end_offset > before {
            for remote in self.remotes.iter_mut().filter(|remote| remote.log_end_offset >= before) {
                remote.last_caught_up_ms = remote.last_caught_up_ms.max(Some(now_ms));
            }
        }
    }

    pub(crate) fn set_copying(&mut self, copying: &[i32]) {
        for remote in &mut self.remotes {
            remote.is_copying = copying.contains(&remote.broker_id);
        }
    }

    /// Returns `min.insync.replicas`, capped at the number of replicas (kafka-semantics 38). Unlike
    /// in Kafka, replicas in their initial sync do not count: a partition with fewer replicas than
    /// the setting would reject all records until they are done.
    pub(crate) fn effective_min_isr(&self, rules: &ReplicationRules) -> usize {
        let followers = self.remotes.iter().filter(|remote| !remote.is_copying).count();
        rules.min_insync_replicas.min(followers + 1)
    }

    pub(crate) fn is_under_min_isr(&self, rules: &ReplicationRules) -> bool {
        self.isr.committed().len() < self.effective_min_isr(rules)
    }

    /// Rejects an append with acks=-1 while too few replicas are in sync (kafka-semantics 38).
    pub(crate) fn admit_append(&self, acks: i16, rules: &ReplicationRules) -> Result<(), Refusal> {
        if acks == -1 && self.is_under_min_isr(rules) {
            return Err(Refusal::NotEnoughReplicas {
                isr: self.isr.committed().len(),
                minimum: self.effective_min_isr(rules),
            });
        }
        Ok(())
    }

    pub(crate) fn commit_status(
        &self,
        required_offset: i64,
        high_watermark: i64,
        rules: &ReplicationRules,
    ) -> CommitStatus {
        if high_watermark < required_offset {
            CommitStatus::Pending
        } else if self.isr.maximal_len() < self.effective_min_isr(rules) {
            CommitStatus::NotEnoughReplicas
        } else {
            CommitStatus::Committed
        }
    }

    /// Returns the highest offset that the high watermark may move to (kafka-semantics 42, 43).
    /// This is the smallest log end of the maximal ISR and of the followers that are caught up and
    /// may join it; without these, the high watermark could run ahead of a joining follower
    /// forever. Returns `None` while too few replicas are in sync.
    pub(crate) fn high_watermark_limit(
        &self,
        log: LogOffsets,
        rules: &ReplicationRules,
        context: &Context<'_>,
    ) -> Option<i64> {
        if self.is_under_min_isr(rules) {
            return None;
        }
        let mut limit = log.committable_offset;
        for remote in &self.remotes {
            let counts = || {
                self.isr.is_in_maximal(remote.broker_id)
                    || (remote.is_caught_up(log.log_end_offset, rules, context)
                        && remote.is_eligible(context)
                        && !remote.is_on_probation(context))
            };
            if remote.log_end_offset < limit && counts() {
                limit = remote.log_end_offset;
            }
        }
        Some(limit)
    }

    /// Records how far a follower has fetched. Returns whether its log end moved.
    pub(crate) fn on_follower_fetch(
        &mut self,
        fetch: &FollowerFetch,
        log_end_offset: i64,
        context: &Context<'_>,
    ) -> Result<bool, Refusal> {
        let replica_id = fetch.replica_id;
        let status = context.brokers.status(replica_id).filter(|broker| !broker.is_fenced);
        if fetch.broker_epoch != -1
            && status.is_some_and(|broker| broker.epoch > fetch.broker_epoch)
        {
            return Err(Refusal::NotLeaderOrFollower);
        }
        let remote = self.remotes.iter_mut().find(|remote| remote.broker_id == replica_id);
        let remote = remote.ok_or(Refusal::NotLeaderOrFollower)?;
        let end_before = remote.log_end_offset;
        remote.check_hold_up(log_end_offset, context);
        remote.on_fetch(fetch, log_end_offset, context.now_ms);
        Ok(remote.log_end_offset != end_before)
    }

    /// Proposes to add a follower to the ISR once it has reached both the high watermark and the
    /// start of this leader epoch (kafka-semantics 48). Records between the two may already be
    /// committed: a follower without them would lose them if it became the leader.
    pub(crate) fn maybe_expand(
        &mut self,
        replica_id: i32,
        high_watermark: i64,
        rules: &ReplicationRules,
        context: &Context<'_>,
    ) -> Option<IsrProposal> {
        if self.isr.is_pending() || self.isr.committed().contains(&replica_id) {
            return None;
        }
        let remote = self.remotes.iter().find(|remote| remote.broker_id == replica_id)?;
        let is_in_sync = remote.log_end_offset >= high_watermark
            && remote.log_end_offset >= self.epoch_start_offset;
        let must_wait = remote.is_on_probation(context) && !self.is_under_min_isr(rules);
        if !is_in_sync || must_wait || !remote.is_eligible(context) {
            return None;
        }
        let mut isr = self.isr.committed().to_vec();
        isr.push(replica_id);
        let proposal = self.proposal(&isr, context);
        Some(self.isr.begin(Some(replica_id), proposal))
    }

    /// Proposes to remove lagging followers from the ISR (kafka-semantics 47). Those on degraded
    /// brokers leave sooner, as far as `min.insync.replicas` allows.
    pub(crate) fn maybe_shrink(
        &mut self,
        log_end_offset: i64,
        rules: &ReplicationRules,
        context: &Context<'_>,
    ) -> Option<IsrProposal> {
        if self.isr.is_pending() {
            return None;
        }
        let is_in_sync = |broker_id: &i32| {
            *broker_id == self.local_id
                || self.remotes.iter().any(|remote| {
                    remote.broker_id == *broker_id
                        && remote.is_caught_up(log_end_offset, rules, context)
                })
        };
        let mut isr: Vec<i32> = self.isr.committed().iter().copied().filter(is_in_sync).collect();
        let min_isr = self.effective_min_isr(rules);
        for remote in &mut self.remotes {
            if remote.check_hold_up(log_end_offset, context) && isr.len() > min_isr {
                isr.retain(|id| *id != remote.broker_id);
            }
        }
        if isr.len() == self.isr.committed().len() {
            return None;
        }
        let proposal = self.proposal(&isr, context);
        Some(self.isr.begin(None, proposal))
    }

    /// Whether all followers in the ISR have the records up to `log_end_offset`.
    pub(crate) fn have_all(&self, log_end_offset: i64) -> bool {
        let has_all = |id: &i32| {
            let mut remotes = self.remotes.iter();
            *id == self.local_id
                || remotes.any(|it| it.broker_id == *id && it.log_end_offset == log_end_offset)
        };
        self.isr.committed().iter().all(has_all)
    }

    /// Applies the controller's response to `proposal`. Returns the proposal if it must be sent
    /// again. A response to any proposal but the pending one is stale and changes nothing.
    pub(crate) fn on_alter_partition(
        &mut self,
        proposal: &IsrProposal,
        answer: AlterPartitionAnswer,
    ) -> Option<IsrProposal> {
        if self.isr.proposal() != Some(proposal) {
            return None;
        }
        match answer {
            AlterPartitionAnswer::Committed { leader_epoch, partition_epoch, isr } => {
                if leader_epoch == self.epoch && partition_epoch >= self.partition_epoch {
                    self.partition_epoch = partition_epoch;
                    for remote in &mut self.remotes {
                        remote.is_copying &= !isr.contains(&remote.broker_id);
                    }
                    self.isr.commit(isr);
                }
                None
            }
            AlterPartitionAnswer::NotDone => {
                self.isr.give_up();
                None
            }
            AlterPartitionAnswer::AwaitMetadata => None,
            AlterPartitionAnswer::Failed => Some(proposal.clone()),
        }
    }

    pub(crate) fn partition_epoch(&self) -> i32 {
        self.partition_epoch
    }

    fn proposal(&self, isr: &[i32], context: &Context<'_>) -> IsrProposal {
        let member = |&broker_id: &i32| {
            let remote = self.remotes.iter().find(|remote| remote.broker_id == broker_id);
            let broker_epoch = if broker_id == self.local_id {
                context.local_broker_epoch
            } else {
                remote.and_then(|remote| remote.broker_epoch).unwrap_or(-1)
            };
            IsrMember { broker_id, broker_epoch }
        };
        IsrProposal {
            leader_epoch: self.epoch,
            partition_epoch: self.partition_epoch,
            isr: isr.iter().map(member).collect(),
        }
    }
}
