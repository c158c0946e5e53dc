//! ReadShareGroupStateSummary: the start offsets of share partitions (kafka-semantics 168).

use share::coordinator::{ReadSummary, Summary};
use wire::messages::{
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    read_share_group_state_summary_request::PartitionData,
    read_share_group_state_summary_response::{PartitionResult, ReadStateSummaryResult},
};

super::share_group_state::share_group_state_handler! {
    ReadShareGroupStateSummaryRequest -> ReadShareGroupStateSummaryResponse {
        ReadStateSummaryResult { PartitionResult }
    }
    verb: "read summary of",
    call: |key, exists, _: PartitionData| ReadSummary { key, exists },
    result: |result, summary: Summary| PartitionResult {
        state_epoch: summary.state_epoch,
        leader_epoch: summary.leader_epoch,
        start_offset: summary.start_offset,
        delivery_complete_count: summary.delivery_complete_count,
        ..result
    },
}
