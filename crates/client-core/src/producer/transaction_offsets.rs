//! Offsets of a group as part of a transaction.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use wire::messages::{AddOffsetsToTxnRequest, TxnOffsetCommitRequest};
use wire::{ApiKey, ErrorCode, Str, Uuid};

use super::Producer;
use super::transaction::FEATURE;
use crate::CallFuture;
use crate::cluster::Cluster;
use crate::consumer::offsets::by_topic;
use crate::consumer::{CommittedOffsets, GroupMetadata};
use crate::error::{Error, check};

/// The highest version of TxnOffsetCommit that does not add the group to the transaction (KIP-890).
const COMMIT_BEFORE: i16 = 4;
/// The highest version of TxnOffsetCommit that has topic names instead of IDs (KIP-1319).
const BY_NAME: i16 = 5;

/// The IDs that topics had when the producer first committed offsets for them.
#[derive(Debug, Default)]
pub(super) struct TopicIds(Mutex<BTreeMap<Str, Uuid>>);

impl TopicIds {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Str, Uuid>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the IDs in a request. Returns false if a topic has none; the coordinator then tells why.
    async fn fill(
        &self,
        cluster: &Cluster,
        topics: &mut [TxnOffsetCommitRequestTopic],
    ) -> Result<bool, Error> {
        let names = topics.iter().map(|topic| topic.name.clone());
        let unknown: Vec<Str> = names.filter(|name| !self.lock().contains_key(name)).collect();
        if !unknown.is_empty() {
            let found = look_up(cluster, &unknown).await?;
            self.lock().extend(found);
        }
        let known = self.lock();
        for topic in topics.iter_mut() {
            topic.topic_id = known.get(&topic.name).copied().unwrap_or(Uuid::ZERO);
        }
        Ok(topics.iter().all(|topic| !topic.topic_id.is_zero()))
    }

    /// Tells a coordinator whose metadata is behind from a topic that is gone. The offsets of a
    /// deleted topic must not be committed for a new topic with its name.
    async fn check_current(
        &self,
        cluster: &Cluster,
        topics: &[TxnOffsetCommitRequestTopic],
    ) -> Result<(), Error> {
        let names: Vec<Str> = topics.iter().map(|topic| topic.name.clone()).collect();
        let current = look_up(cluster, &names).await?;
        let gone = topics.iter().filter(|topic| current.get(&topic.name) != Some(&topic.topic_id));
        let gone: Vec<&str> = gone.map(|topic| topic.name.as_str()).collect();
        if gone.is_empty() {
            return Ok(());
        }
        self.lock().retain(|name, _| !gone.contains(&name.as_str()));
        Err(Error::Transaction(format!(
            "cannot commit offsets of {}: deleted or re-created since the last commit; abort the \
             transaction",
            gone.join(", ")
        )))
    }
}

async fn look_up(cluster: &Cluster, names: &[Str]) -> Result<BTreeMap<Str, Uuid>, Error> {
    let topics = cluster.metadata(Some(names)).await?.topics.into_iter();
    let found = topics.filter(|topic| !topic.topic_id.is_zero());
    Ok(found.filter_map(|topic| Some((topic.name?.detach(), topic.topic_id))).collect())
}

impl Producer {
    /// Adds offsets to the open transaction. They are committed if and when it is.
    ///
    /// # Errors
    /// No transaction is open, or a coordinator refuses the request; see [`Error::is_fenced`]. The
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
            let mut commit = commit.clone();
            let at_most = if !adds_group {
                COMMIT_BEFORE
            } else if group.version(ApiKey::TxnOffsetCommit, i16::MAX)? > BY_NAME
                && transaction.topic_ids.fill(cluster, &mut commit.topics).await?
            {
                i16::MAX
            } else {
                BY_NAME
            };
            let response = group.begin(&commit, at_most).await?.wait().await?;
            let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
            let codes: Vec<i16> = partitions.map(|partition| partition.error_code).collect();
            if codes.contains(&ErrorCode::UnknownTopicId.code()) {
                transaction.topic_ids.check_current(cluster, &commit.topics).await?;
            }
            codes.into_iter().try_for_each(check_commit)
        };
        cluster.retrying(send).await
    }
}

/// A member whose group is gone is fenced. Version 6 has a code of its own for that.
fn check_commit(code: i16) -> Result<(), Error> {
    match ErrorCode::from_code(code) {
        Some(gone @ ErrorCode::GroupIdNotFound) => {
            check(ErrorCode::IllegalGeneration.code(), Some(gone.text()))
        }
        _ => check(code, None),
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
