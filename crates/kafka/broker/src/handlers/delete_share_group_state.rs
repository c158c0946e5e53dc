//! DeleteShareGroupState: deletes the state of share partitions (kafka-semantics 168).

use share::coordinator::Delete;
use wire::messages::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse,
    delete_share_group_state_request::PartitionData,
    delete_share_group_state_response::{DeleteStateResult, PartitionResult},
};

super::share_group_state::share_group_state_handler! {
    DeleteShareGroupStateRequest -> DeleteShareGroupStateResponse { DeleteStateResult { PartitionResult } }
    verb: "delete",
    call: |key, exists, _: PartitionData| Delete { key, exists },
    result: |result, ()| result,
}
