//! ReadShareGroupState: a new leader reads the state of share partitions.

use share::Checkpoint;
use share::coordinator::{Read, ReadState};
use wire::messages::{
    ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    read_share_group_state_request::PartitionData,
    read_share_group_state_response::{PartitionResult, ReadStateResult, StateBatch},
};

super::share_group_state::share_group_state_handler! {
    ReadShareGroupStateRequest -> ReadShareGroupStateResponse { ReadStateResult { PartitionResult } }
    verb: "read",
    call: |key, exists, asked: PartitionData| {
        Read { key, leader_epoch: asked.leader_epoch, exists }
    },
    result: |result, state: ReadState| PartitionResult {
        state_epoch: state.state_epoch,
        start_offset: state.start_offset,
        state_batches: state.batches.into_iter().map(batch).collect(),
        unknown_tagged_fields: Checkpoint::to_tags(state.checkpoint.as_ref()),
        ..result
    },
}

fn batch(batch: share::StateBatch) -> StateBatch {
    StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
        ..StateBatch::default()
    }
}
