//! The delivery state of a share partition, at its share coordinator. This needs ClusterAction.
//!
//! One record that waits holds the start offset back, so without this state a failover would deliver
//! all later records again.

use client_core::{Cluster, Connection, Error, TopicPartition, check};
use wire::messages::read_share_group_state_response::PartitionResult;
pub(crate) use wire::messages::read_share_group_state_response::StateBatch;
use wire::messages::{
    FindCoordinatorRequest, ReadShareGroupStateRequest, WriteShareGroupStateRequest,
    read_share_group_state_request as reading, write_share_group_state_request as writing,
};
use wire::{ErrorCode, Str, Uuid};

use super::Position;

const SHARE_KEY: i8 = 2;
/// It fences no leader of the partition.
const NO_LEADER_EPOCH: i32 = -1;
/// Acknowledged and archived.
pub(crate) const FINISHED: [i8; 2] = [2, 4];

/// Returns the coordinator too.
pub(crate) async fn read(
    cluster: &Cluster,
    group: &Str,
    topic_id: Uuid,
    partition: i32,
) -> Result<(Connection, PartitionResult), Error> {
    let missing = || Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None);
    let coordinator_keys = vec![format!("{group}:{topic_id}:{partition}").into()];
    let request =
        FindCoordinatorRequest { key_type: SHARE_KEY, coordinator_keys, ..Default::default() };
    let found = cluster.call(&request).await?.coordinators.pop().ok_or_else(missing)?;
    check(found.error_code, found.error_message.as_deref())?;
    let coordinator = cluster.broker(found.node_id).await?;
    let partitions = vec![reading::PartitionData {
        partition,
        leader_epoch: NO_LEADER_EPOCH,
        ..Default::default()
    }];
    let topics = vec![reading::ReadStateData { topic_id, partitions, ..Default::default() }];
    let request =
        ReadShareGroupStateRequest { group_id: group.clone(), topics, ..Default::default() };
    let mut results = coordinator.call(&request).await?.results;
    let state = results.pop().and_then(|mut it| it.partitions.pop()).ok_or_else(missing)?;
    check(state.error_code, state.error_message.as_deref())?;
    Ok((coordinator, state))
}

/// Adds the deliveries to a share partition whose start offset was just set.
pub(super) async fn write(
    cluster: &Cluster,
    group: &Str,
    (topic, partition): &TopicPartition,
    position: &Position,
) -> Result<(), Error> {
    let layout = cluster.snapshot(Some(std::slice::from_ref(topic))).await?;
    let topic_id = layout.topics.get(topic).map_or(Uuid::ZERO, |it| it.id);
    let (coordinator, state) = read(cluster, group, topic_id, *partition).await?;
    let (mut state_batches, mut finished) = (Vec::new(), 0);
    for batch in position.deliveries.iter().cloned() {
        let StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
            unknown_tagged_fields,
        } = batch;
        finished +=
            if FINISHED.contains(&delivery_state) { last_offset + 1 - first_offset } else { 0 };
        state_batches.push(writing::StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
            unknown_tagged_fields,
        });
    }
    let partitions = vec![writing::PartitionData {
        partition: *partition,
        state_epoch: state.state_epoch,
        leader_epoch: NO_LEADER_EPOCH,
        start_offset: position.offset,
        delivery_complete_count: finished.try_into().unwrap_or(i32::MAX),
        state_batches,
        ..Default::default()
    }];
    let topics = vec![writing::WriteStateData { topic_id, partitions, ..Default::default() }];
    let request =
        WriteShareGroupStateRequest { group_id: group.clone(), topics, ..Default::default() };
    let results = coordinator.call(&request).await?.results;
    results
        .iter()
        .flat_map(|it| &it.partitions)
        .try_for_each(|it| check(it.error_code, it.error_message.as_deref()))
}
