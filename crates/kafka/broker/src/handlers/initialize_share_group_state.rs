//! InitializeShareGroupState: creates the state of share partitions (kafka-semantics 168).

use share::coordinator::Initialize;
use wire::messages::{
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse,
    initialize_share_group_state_request::PartitionData,
    initialize_share_group_state_response::{InitializeStateResult, PartitionResult},
};

super::share_group_state::share_group_state_handler! {
    InitializeShareGroupStateRequest -> InitializeShareGroupStateResponse {
        InitializeStateResult { PartitionResult }
    }
    verb: "initialize",
    call: |key, exists, asked: PartitionData| {
        let PartitionData { state_epoch, start_offset, .. } = asked;
        Initialize { key, state_epoch, start_offset, exists }
    },
    result: |result, ()| result,
}
