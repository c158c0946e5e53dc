//! WriteShareGroupState: stores changes of share partitions (kafka-semantics 168).

use share::Checkpoint;
use share::coordinator::Write;
use wire::messages::{
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
    write_share_group_state_request::{PartitionData, StateBatch},
    write_share_group_state_response::{PartitionResult, WriteStateResult},
};

super::share_group_state::share_group_state_handler! {
    WriteShareGroupStateRequest -> WriteShareGroupStateResponse { WriteStateResult { PartitionResult } }
    verb: "write",
    call: |key, exists, asked: PartitionData| Write {
        key,
        state_epoch: asked.state_epoch,
        leader_epoch: asked.leader_epoch,
        start_offset: asked.start_offset,
        delivery_complete_count: asked.delivery_complete_count,
        batches: asked.state_batches.into_iter().map(batch).collect(),
        checkpoint: Checkpoint::from_tags(&asked.unknown_tagged_fields),
        exists,
    },
    result: |result, ()| result,
}

fn batch(batch: StateBatch) -> share::StateBatch {
    share::StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}
