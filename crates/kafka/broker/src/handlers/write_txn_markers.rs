//! WriteTxnMarkers: ends transactions in partitions that this broker leads (kafka-semantics 148).

use std::collections::HashMap;

use records::EndTxnMarker;
use replica::TransactionEnd;
use requests::{Operation, Resource};
use wire::messages::{
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    write_txn_markers_request::WritableTxnMarker,
    write_txn_markers_response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    },
};
use wire::{ErrorCode, Str};

use crate::request::Request;
use crate::transactions::markers::Marker;

/// Appends all markers, then waits for the replicas.
pub(crate) async fn handle(
    request: Request,
    message: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let is_allowed = request.may_unlogged(Operation::Alter, Resource::Cluster)
        || request.may(Operation::ClusterAction, Resource::Cluster);
    let begin = |marker| Begun::new(&request, marker, is_allowed);
    let begun: Vec<_> = message.markers.into_iter().map(begin).collect();
    let mut markers: Vec<WritableTxnMarkerResult> = Vec::with_capacity(begun.len());
    let mut places = HashMap::with_capacity(begun.len());
    for begun in begun {
        let Begun { end, topics } = begun;
        let producer_id = end.producer_id;
        let mut results = Vec::with_capacity(topics.len());
        for (name, partitions) in topics {
            let mut result = WritableTxnMarkerTopicResult { name, ..Default::default() };
            for (partition_index, marker) in partitions {
                result.partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index,
                    error_code: request.broker.finish_marker(marker).await.code(),
                    ..WritableTxnMarkerPartitionResult::default()
                });
            }
            if result.partitions.iter().any(|it| it.error_code == 0)
                && !request.broker.store_missed_outcome(&result.name, end).await
            {
                let retry = ErrorCode::NotLeaderOrFollower.code();
                result.partitions.iter_mut().for_each(|it| it.error_code = retry);
            }
            results.push(result);
        }
        // The response has each producer once.
        let place = *places.entry(producer_id).or_insert(markers.len());
        match markers.get_mut(place) {
            Some(earlier) => earlier.topics.extend(results),
            None => markers.push(WritableTxnMarkerResult {
                producer_id,
                topics: results,
                ..WritableTxnMarkerResult::default()
            }),
        }
    }
    WriteTxnMarkersResponse { markers, ..WriteTxnMarkersResponse::default() }
}

/// The markers of one producer that are being written.
struct Begun {
    end: TransactionEnd,
    topics: Vec<(Str, Vec<(i32, Marker)>)>,
}

impl Begun {
    fn new(request: &Request, marker: WritableTxnMarker, is_allowed: bool) -> Self {
        let end = TransactionEnd {
            producer_id: marker.producer_id,
            producer_epoch: marker.producer_epoch,
            marker: EndTxnMarker {
                committed: marker.transaction_result,
                coordinator_epoch: marker.coordinator_epoch,
            },
            transaction_version: marker.transaction_version.into(),
        };
        let topics = marker.topics.into_iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().map(|index| {
                let marker = match request.broker.replicas.get(&topic.name, *index) {
                    _ if !is_allowed => Marker::Done(ErrorCode::ClusterAuthorizationFailed),
                    Ok(_) if marker.producer_id < 0 => Marker::Done(ErrorCode::UnknownServerError),
                    Ok(_) => request.broker.begin_marker(&topic.name, *index, &end),
                    Err(_) => Marker::Done(ErrorCode::UnknownTopicOrPartition),
                };
                (*index, marker)
            });
            let partitions = partitions.collect();
            (topic.name, partitions)
        });
        Self { end, topics: topics.collect() }
    }
}
