//! AlterPartition: leaders propose new in-sync replicas (kafka-semantics 49, 50).

use wire::Uuid;

use super::error::Reason;
use super::error::Result;
use super::partition_change::PartitionChange;
use super::{ByTopic, Controller, Decision};
use crate::ids::BrokerIds;
use crate::image::{LeaderRecoveryState, NO_LEADER_CHANGE, Partition};
use wire::stored::metadata::MetadataRecord;

/// A request of a leader to change in-sync replicas.
#[derive(Clone, Debug)]
pub struct AlterPartition {
    /// The leader that sends the request.
    pub broker_id: i32,
    pub broker_epoch: i64,
    pub topics: ByTopic<Uuid, PartitionProposal>,
}

#[derive(Clone, Debug)]
pub struct PartitionProposal {
    pub index: i32,
    /// The leader epoch that the leader knows.
    pub leader_epoch: i32,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: i32,
    /// The in-sync replicas, each with the broker epoch of its last fetch, -1 if unknown.
    pub new_isr: Vec<(i32, i64)>,
    /// `None` if the request holds an undefined value.
    pub leader_recovery_state: Option<LeaderRecoveryState>,
}

/// The state of a partition after its proposal was accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlteredPartition {
    pub leader: i32,
    pub leader_epoch: i32,
    pub isr: BrokerIds,
    pub leader_recovery_state: LeaderRecoveryState,
    pub partition_epoch: i32,
}

/// The result for each partition, by topic.
pub type AlterPartitionResult = ByTopic<Uuid, (i32, Result<AlteredPartition, Reason>)>;

impl Controller {
    /// Accepts or refuses the proposals of a leader.
    ///
    /// # Errors
    /// `StaleBrokerEpoch` for the whole request.
    pub fn alter_partition(
        &self,
        request: &AlterPartition,
    ) -> Result<Decision<AlterPartitionResult>> {
        self.check_broker_epoch(request.broker_id, request.broker_epoch)?;
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(request.topics.len());
        for (topic_id, proposals) in &request.topics {
            let of_topic = proposals.iter().map(|proposal| {
                let result = self.alter_one(request.broker_id, *topic_id, proposal, &mut records);
                (proposal.index, result)
            });
            results.push((*topic_id, of_topic.collect()));
        }
        Ok(Decision::of(records, results))
    }

    fn alter_one(
        &self,
        broker_id: i32,
        topic_id: Uuid,
        proposal: &PartitionProposal,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<AlteredPartition, Reason> {
        let topic = self.image.topics.by_id(topic_id).ok_or(Reason::UnknownTopicId)?;
        let partition = topic.partition(proposal.index).ok_or(Reason::UnknownTopicOrPartition)?;
        let leader_recovery_state = self.check_proposal(broker_id, partition, proposal)?;
        let may_lead = |id| self.may_lead(partition, id);
        let default_directory = |id| self.default_directory(id);
        let change = PartitionChange {
            election: self.election_of(&topic.name),
            isr: proposal.new_isr.iter().map(|(id, _)| *id).collect(),
            leader_recovery_state,
            ..self.partition_change(topic, proposal.index, partition, &may_lead, &default_directory)
        };
        let mut after = partition.clone();
        if let Some(record) = change.build() {
            // The record was made from this very partition, so the merge cannot fail.
            after = partition.merge(&record).map_err(|_| Reason::UnknownServerError)?;
            let leader = record.leader;
            records.push(MetadataRecord::PartitionChange(record));
            // The change completed a reassignment that took leadership away from the sender. The
            // change stands, but the sender must fetch metadata before it goes on.
            if leader != broker_id && leader != NO_LEADER_CHANGE {
                return Err(Reason::NewLeaderElected);
            }
        }
        Ok(AlteredPartition {
            leader: after.leader,
            leader_epoch: after.leader_epoch,
            isr: after.isr,
            leader_recovery_state: after.leader_recovery_state,
            partition_epoch: after.partition_epoch,
        })
    }

    fn check_proposal(
        &self,
        broker_id: i32,
        partition: &Partition,
        proposal: &PartitionProposal,
    ) -> Result<LeaderRecoveryState, Reason> {
        // A leader that knows a later epoch than this controller has probably heard of a newer
        // controller.
        if proposal.leader_epoch > partition.leader_epoch
            || proposal.partition_epoch > partition.partition_epoch
        {
            return Err(Reason::NotController);
        }
        if proposal.leader_epoch < partition.leader_epoch {
            return Err(Reason::FencedLeaderEpoch);
        }
        if broker_id != partition.leader {
            return Err(Reason::InvalidRequest);
        }
        if proposal.partition_epoch < partition.partition_epoch {
            return Err(Reason::InvalidUpdateVersion);
        }
        let isr: Vec<i32> = proposal.new_isr.iter().map(|(id, _)| *id).collect();
        let state = proposal.leader_recovery_state.ok_or(Reason::InvalidRequest)?;
        let regresses = partition.leader_recovery_state == LeaderRecoveryState::Recovered
            && state == LeaderRecoveryState::Recovering;
        if !is_valid_isr(&isr, &partition.replicas)
            || !isr.contains(&partition.leader)
            || (state == LeaderRecoveryState::Recovering && isr.len() > 1)
            || regresses
        {
            return Err(Reason::InvalidRequest);
        }
        if proposal.new_isr.iter().all(|(id, epoch)| self.may_join_isr(*id, *epoch)) {
            Ok(state)
        } else {
            Err(Reason::IneligibleReplica)
        }
    }

    /// Tells whether a broker is active and still has the epoch with which its replica fetched.
    /// Epoch -1 matches any (kafka-semantics 48).
    fn may_join_isr(&self, id: i32, epoch: i64) -> bool {
        self.image
            .cluster
            .broker(id)
            .is_some_and(|broker| broker.is_active() && (epoch == -1 || epoch == broker.epoch))
    }
}

/// Checks that the ISR is not empty, has no duplicates and contains only replicas.
fn is_valid_isr(isr: &[i32], replicas: &BrokerIds) -> bool {
    let mut sorted = isr.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    !isr.is_empty() && sorted.len() == isr.len() && replicas.contains_all(isr)
}
