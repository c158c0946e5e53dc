//! The delivery state of a share partition, at its share coordinator. This needs ClusterAction.
//!
//! One record that waits holds the start offset back, so without this state a failover or a restore
//! would deliver all later records again.

use bytes::Bytes;
use wire::extension::tag::QUEUE_CHECKPOINT;
use wire::messages::read_share_group_state_response::PartitionResult;
use wire::messages::{
    FindCoordinatorRequest, ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest,
    WriteShareGroupStateRequest, read_share_group_state_request as reading,
    read_share_group_state_summary_request as summarizing,
    write_share_group_state_request as writing,
};
use wire::{ErrorCode, Str, Uuid};

use super::Admin;
use crate::{CallFuture, Connection, Error, TopicPartition, check};

const SHARE_KEY: i8 = 2;
/// An epoch that fences no leader of the partition.
const NO_LEADER_EPOCH: i32 = -1;
/// Acknowledged and archived.
const FINISHED: [i8; 2] = [2, 4];

/// The acknowledgements and attempts above a start offset. Without any part of them, records are
/// repeated but not lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deliveries {
    /// The first and last offset, the state and the delivery count. They are newer than the checkpoint.
    pub ranges: Vec<(i64, i64, i8, i16)>,
    /// A queue's checkpoint: its generation and end offset in eight bytes each, and its body.
    pub checkpoint: Option<Bytes>,
    /// The number of finished offsets from 0 on, if the ranges do not show them all: those in the
    /// checkpoint, and transaction markers. Only the lag depends on it.
    pub progress: Option<i64>,
}

impl Deliveries {
    /// Keeps what holds for a copy of the log that ends at `end`. Later offsets get other records there.
    pub fn truncate(&mut self, end: i64) {
        // The first unfinished record must stay in the lag.
        self.progress = self.progress.map(|it| (it - self.finished_from(end)).min(end - 1));
        self.ranges.retain_mut(|(first, last, ..)| {
            *last = (*last).min(end - 1);
            first <= last
        });
        let end_of = |it: &Bytes| Some(i64::from_be_bytes(*it.get(8..)?.first_chunk()?));
        if self.checkpoint.take_if(|it| end_of(it).is_none_or(|own| own > end)).is_some() {
            self.progress = None;
        }
    }

    /// The number of finished offsets in the ranges, from `offset` on.
    fn finished_from(&self, offset: i64) -> i64 {
        let finished = self.ranges.iter().filter(|it| FINISHED.contains(&it.2));
        finished.map(|it| (it.1 + 1 - it.0.max(offset)).max(0)).sum()
    }
}

impl Admin {
    /// Returns the first offset that may be unfinished, and the deliveries from there on.
    pub fn share_deliveries<'a>(
        &'a self,
        group: &'a Str,
        topic_id: Uuid,
        partition: i32,
    ) -> CallFuture<'a, (i64, Deliveries)> {
        Box::pin(async move {
            let coordinator = self.share_coordinator(group, topic_id, partition).await?;
            // In this order, the progress counts no record that is unfinished in the state.
            let (epoch, progress) = read_progress(&coordinator, group, topic_id, partition).await?;
            let state = read_state(&coordinator, group, topic_id, partition).await?;
            let (mut start, mut ranges) = (state.start_offset.max(0), Vec::new());
            for it in state.state_batches {
                if it.first_offset <= start && FINISHED.contains(&it.delivery_state) {
                    start = start.max(it.last_offset + 1);
                } else {
                    ranges.push((
                        it.first_offset,
                        it.last_offset,
                        it.delivery_state,
                        it.delivery_count,
                    ));
                }
            }
            let tag =
                state.unknown_tagged_fields.as_slice().iter().find(|it| it.0 == QUEUE_CHECKPOINT);
            let checkpoint = tag.map(|it| Bytes::copy_from_slice(&it.1));
            let mut deliveries = Deliveries { ranges, checkpoint, progress: None };
            if epoch == state.state_epoch && progress > start + deliveries.finished_from(start) {
                deliveries.progress = Some(progress);
            }
            Ok((start, deliveries))
        })
    }

    /// Adds deliveries to a share partition whose start offset was just set.
    pub fn add_share_deliveries<'a>(
        &'a self,
        group: &'a Str,
        (topic, partition): &'a TopicPartition,
        deliveries: &'a Deliveries,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            if *deliveries == Deliveries::default() {
                return Ok(());
            }
            let layout = self.cluster.snapshot(Some(std::slice::from_ref(topic))).await?;
            let topic_id = layout.topics.get(topic).map_or(Uuid::ZERO, |it| it.id);
            let coordinator = self.share_coordinator(group, topic_id, *partition).await?;
            let state = read_state(&coordinator, group, topic_id, *partition).await?;
            for write in writes(&state, deliveries) {
                let topics = vec![writing::WriteStateData {
                    topic_id,
                    partitions: vec![write],
                    ..Default::default()
                }];
                let request = WriteShareGroupStateRequest {
                    group_id: group.clone(),
                    topics,
                    ..Default::default()
                };
                for result in
                    coordinator.call(&request).await?.results.iter().flat_map(|it| &it.partitions)
                {
                    check(result.error_code, result.error_message.as_deref())?;
                }
            }
            Ok(())
        })
    }

    async fn share_coordinator(
        &self,
        group: &Str,
        topic_id: Uuid,
        partition: i32,
    ) -> Result<Connection, Error> {
        let coordinator_keys = vec![format!("{group}:{topic_id}:{partition}").into()];
        let request =
            FindCoordinatorRequest { key_type: SHARE_KEY, coordinator_keys, ..Default::default() };
        let found = self.cluster.call(&request).await?.coordinators.pop().ok_or_else(missing)?;
        check(found.error_code, found.error_message.as_deref())?;
        self.cluster.broker(found.node_id).await
    }
}

fn missing() -> Error {
    Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None)
}

async fn read_state(
    coordinator: &Connection,
    group: &Str,
    topic_id: Uuid,
    partition: i32,
) -> Result<PartitionResult, Error> {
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
    Ok(state)
}

/// Returns the state epoch, and the number of finished offsets from 0 on.
async fn read_progress(
    coordinator: &Connection,
    group: &Str,
    topic_id: Uuid,
    partition: i32,
) -> Result<(i32, i64), Error> {
    let partitions = vec![summarizing::PartitionData {
        partition,
        leader_epoch: NO_LEADER_EPOCH,
        ..Default::default()
    }];
    let topics =
        vec![summarizing::ReadStateSummaryData { topic_id, partitions, ..Default::default() }];
    let request =
        ReadShareGroupStateSummaryRequest { group_id: group.clone(), topics, ..Default::default() };
    let mut results = coordinator.call(&request).await?.results;
    let summary = results.pop().and_then(|mut it| it.partitions.pop()).ok_or_else(missing)?;
    check(summary.error_code, summary.error_message.as_deref())?;
    Ok((
        summary.state_epoch,
        summary.start_offset.saturating_add(summary.delivery_complete_count.into()),
    ))
}

/// A checkpoint replaces the ranges of its own write, so it gets a separate write.
fn writes(state: &PartitionResult, deliveries: &Deliveries) -> Vec<writing::PartitionData> {
    let &PartitionResult { partition, state_epoch, start_offset, .. } = state;
    let counted = deliveries.progress.map_or(0, |it| it - start_offset);
    let finished = deliveries.finished_from(start_offset).max(counted);
    let empty = writing::PartitionData {
        partition,
        state_epoch,
        leader_epoch: NO_LEADER_EPOCH,
        start_offset,
        delivery_complete_count: finished.try_into().unwrap_or(i32::MAX),
        ..Default::default()
    };
    let checkpoint = deliveries.checkpoint.clone().map(|checkpoint| {
        let mut write = empty.clone();
        write.unknown_tagged_fields.push(QUEUE_CHECKPOINT, checkpoint);
        write
    });
    let batch =
        |&(first_offset, last_offset, delivery_state, delivery_count)| writing::StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
            ..Default::default()
        };
    let state_batches = deliveries.ranges.iter().map(batch).collect();
    checkpoint.into_iter().chain([writing::PartitionData { state_batches, ..empty }]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_beyond_the_end_of_a_copy_stays_finished() {
        let checkpoint = Some([1_i64, 6].map(i64::to_be_bytes).concat().into());
        let mut deliveries =
            Deliveries { ranges: vec![(2, 7, 2, 1), (9, 9, 2, 1)], checkpoint, progress: Some(8) };
        deliveries.truncate(6);
        assert!(deliveries.checkpoint.is_some());
        assert_eq!(deliveries.progress, Some(5));
        deliveries.truncate(5);
        assert_eq!(deliveries, Deliveries { ranges: vec![(2, 4, 2, 1)], ..Deliveries::default() });
    }
}
