//! Detects that a new leader lacks records that the consumer has read (KIP-320).

use std::collections::BTreeMap;

use wire::messages::OffsetForLeaderEpochRequest;
use wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wire::messages::offset_for_leader_epoch_response::EpochEndOffset;
use wire::{ErrorCode, Str};

use super::Consumer;
use super::config::OffsetReset;
use super::offsets::TopicPartition;
use crate::error::{Error, check};
use crate::{CallFuture, Cluster};

/// The replica id of a consumer.
const CONSUMER: i32 = -1;

impl Consumer {
    /// Requests from each new leader the end offset of the last consumed record's epoch.
    pub(super) async fn validate_positions(&mut self) -> Result<(), Error> {
        if self.retry_at(self.cluster.env().now()).is_some() {
            return Ok(());
        }
        let mut leaders: BTreeMap<i32, BTreeMap<Str, Vec<_>>> = BTreeMap::new();
        for (at, state) in self.assigned.iter().filter(|(_, state)| state.fetched.is_none()) {
            if let (Some((leader, current)), Some(epoch)) = (self.topics.leader(at), state.epoch)
                && state.needs_validation(current)
            {
                let partition = OffsetForLeaderPartition {
                    partition: at.1,
                    current_leader_epoch: current,
                    leader_epoch: epoch,
                    ..Default::default()
                };
                leaders.entry(leader).or_default().entry(at.0.clone()).or_default().push(partition);
            }
        }
        for (leader, topics) in leaders {
            let of_topics = topics.iter().flat_map(|(name, partitions)| {
                partitions.iter().map(|it: &OffsetForLeaderPartition| (name.clone(), it.partition))
            });
            let connection = self.cluster.leader(leader, of_topics.collect());
            let topic = |(topic, partitions)| OffsetForLeaderTopic {
                topic,
                partitions,
                ..Default::default()
            };
            let request = OffsetForLeaderEpochRequest {
                replica_id: CONSUMER,
                topics: topics.into_iter().map(topic).collect(),
                ..Default::default()
            };
            let response = async { connection.await?.call(&request).await }.await;
            let Some(response) = self.or_later(response)? else { continue };
            for topic in response.topics {
                for end in topic.partitions {
                    if self.or_later(check(end.error_code, None))?.is_some() {
                        self.validate(&(topic.topic.clone(), end.partition), &end)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn validate(&mut self, at: &TopicPartition, end: &EpochEndOffset) -> Result<(), Error> {
        let Some(state) = self.assigned.get_mut(at) else { return Ok(()) };
        let Some(position) = state.position else { return Ok(()) };
        if end.end_offset >= position {
            state.validated = self.topics.leader(at).map(|(_, epoch)| epoch);
            return Ok(());
        }
        let (topic, partition, end_offset) = (at.0.to_string(), at.1, end.end_offset);
        let error = Error::Truncated { topic, partition, position, end_offset };
        match self.config.offset_reset {
            OffsetReset::None => return Err(error),
            // The leader does not know the epoch at all.
            reset if end_offset < 0 => state.restart(None, Some(reset)),
            _ => state.restart(Some(end_offset), None),
        }
        tracing::warn!("{error}; resetting the position");
        Ok(())
    }
}

/// Queries a partition's leader for its last epoch up to `epoch`, and that epoch's end offset. Both
/// are -1 if its log has only earlier epochs.
///
/// # Errors
/// The partition has no leader, or the client may not describe its topic.
pub fn end_of_epoch<'a>(
    cluster: &'a Cluster,
    at: &'a TopicPartition,
    epoch: i32,
) -> CallFuture<'a, EpochEndOffset> {
    Box::pin(async move { cluster.retrying(|| ask_leader(cluster, at, epoch)).await })
}

async fn ask_leader(
    cluster: &Cluster,
    at: &TopicPartition,
    leader_epoch: i32,
) -> Result<EpochEndOffset, Error> {
    let no_leader = || Error::refused(ErrorCode::LeaderNotAvailable.code(), None);
    let partitions = cluster.partitions(&at.0, false).await?;
    let led = partitions.iter().find(|it| it.partition_index == at.1 && it.leader_id >= 0);
    let led = led.ok_or_else(no_leader)?;
    let partitions = vec![OffsetForLeaderPartition {
        partition: at.1,
        current_leader_epoch: led.leader_epoch,
        leader_epoch,
        ..Default::default()
    }];
    let topics =
        vec![OffsetForLeaderTopic { topic: at.0.clone(), partitions, ..Default::default() }];
    let request =
        OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics, ..Default::default() };
    let response = cluster.broker(led.leader_id).await?.call(&request).await?;
    let end = response.topics.first().and_then(|it| it.partitions.first()).ok_or_else(no_leader)?;
    check(end.error_code, None).map(|()| end.clone())
}
