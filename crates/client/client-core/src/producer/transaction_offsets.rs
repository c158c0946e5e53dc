//! Offsets of a group as part of a transaction.

use wire::Str;
use wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::messages::{AddOffsetsToTxnRequest, TxnOffsetCommitRequest};

use super::Producer;
use super::transaction::FEATURE;
use crate::CallFuture;
use crate::consumer::offsets::by_topic;
use crate::consumer::{CommittedOffsets, GroupMetadata};
use crate::error::{Error, check};

/// The highest version of TxnOffsetCommit that does not add the group to the transaction (KIP-890).
const COMMIT_BEFORE: i16 = 4;

impl Producer {
    /// Adds offsets to the open transaction. They are committed if and when it is.
    ///
    /// # Errors
    /// No transaction is open, or a coordinator rejects the request; see [`Error::is_fenced`]. The
    /// transaction can then only be aborted.
    pub fn send_offsets_to_transaction<'a>(
        &'a self,
        offsets: &'a CommittedOffsets,
        member: &'a GroupMetadata,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let sent = self.try_send_offsets(offsets, member).await;
            sent.inspect_err(|error| self.fail_transaction(error))
        })
    }

    /// Prevents the commit of the open transaction.
    pub(crate) fn fail_transaction(&self, error: &Error) {
        if let Some(transaction) =
            self.shared.transaction.as_ref().filter(|it| it.identity().is_ok())
        {
            transaction.fail(error);
        }
    }

    /// Sends the offsets. After an error the transaction stays usable.
    pub(crate) async fn try_send_offsets(
        &self,
        offsets: &CommittedOffsets,
        member: &GroupMetadata,
    ) -> Result<(), Error> {
        let (transaction, cluster) = (self.transaction()?, &self.shared.cluster);
        if let Some(error) = self.shared.failure().clone() {
            return Err(error);
        }
        let identity = transaction.identity()?;
        if offsets.is_empty() {
            return Ok(());
        }
        let add = AddOffsetsToTxnRequest {
            transactional_id: transaction.id.clone(),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            group_id: member.group_id.clone(),
            ..AddOffsetsToTxnRequest::default()
        };
        let commit = TxnOffsetCommitRequest {
            transactional_id: transaction.id.clone(),
            group_id: member.group_id.clone(),
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            generation_id_or_member_epoch: member.epoch,
            member_id: member.member_id.clone(),
            group_instance_id: member.instance_id.clone(),
            topics: topics(offsets),
            ..TxnOffsetCommitRequest::default()
        };
        let send = || async {
            let group = cluster.coordinator(&member.group_id).await?;
            let adds_group = group.finalized(FEATURE) >= 2;
            if !adds_group {
                let coordinator = cluster.transaction_coordinator(&transaction.id).await?;
                check(coordinator.call(&add).await?.error_code, None)?;
            }
            transaction.add_offsets();
            let at_most = if adds_group { COMMIT_BEFORE + 1 } else { COMMIT_BEFORE };
            let response = group.begin(&commit, at_most).await?.wait().await?;
            let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|partition| check(partition.error_code, None))
        };
        cluster.retrying(send).await
    }
}

fn topics(offsets: &CommittedOffsets) -> Vec<TxnOffsetCommitRequestTopic> {
    let partition = |name: &Str, partition_index: i32| {
        let offset = &offsets[&(name.clone(), partition_index)];
        TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset: offset.offset,
            committed_leader_epoch: offset.leader_epoch,
            committed_metadata: Some(offset.metadata.clone()),
            ..TxnOffsetCommitRequestPartition::default()
        }
    };
    let topics = by_topic(offsets.keys()).into_iter().map(|(name, indexes)| {
        let partitions = indexes.into_iter().map(|index| partition(&name, index)).collect();
        TxnOffsetCommitRequestTopic { name, partitions, ..TxnOffsetCommitRequestTopic::default() }
    });
    topics.collect()
}
