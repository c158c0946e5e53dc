//! Markers for partitions that another broker leads (WriteTxnMarkers, kafka-semantics 148).

use std::collections::{BTreeMap, BTreeSet};

use peers::Purpose;
use replica::TransactionEnd;
use txn::TopicPartition;
use wire::messages::{
    WriteTxnMarkersRequest,
    write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use wire::{ErrorCode, Request, Response, Str};

use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// The end of one transaction in the partitions that a broker leads.
#[derive(Clone, Debug)]
pub(crate) struct RemoteMarkers {
    pub(crate) end: TransactionEnd,
    pub(crate) partitions: BTreeSet<TopicPartition>,
}

impl RemoteRequest for RemoteMarkers {
    /// The result for each partition.
    type Answer = BTreeMap<TopicPartition, ErrorCode>;

    const PURPOSE: Purpose = Purpose::TransactionMarkers;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.markers
    }

    fn fits(&self, others: &[Self]) -> bool {
        others.iter().all(|other| other.end.producer_id != self.end.producer_id)
    }

    fn request(questions: &[Self]) -> Request {
        let markers = questions.iter().map(|Self { end, partitions }| WritableTxnMarker {
            producer_id: end.producer_id,
            producer_epoch: end.producer_epoch,
            transaction_result: end.marker.committed,
            topics: by_topic(partitions)
                .map(|(name, partition_indexes)| WritableTxnMarkerTopic {
                    name,
                    partition_indexes,
                    ..WritableTxnMarkerTopic::default()
                })
                .collect(),
            coordinator_epoch: end.marker.coordinator_epoch,
            transaction_version: i8::try_from(end.transaction_version).unwrap_or(i8::MAX),
            ..WritableTxnMarker::default()
        });
        WriteTxnMarkersRequest { markers: markers.collect(), ..Default::default() }.into()
    }

    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::WriteTxnMarkers(response) = response else { return Vec::new() };
        let mut by_producer: BTreeMap<i64, Self::Answer> = BTreeMap::new();
        for marker in response.markers {
            let results = by_producer.entry(marker.producer_id).or_default();
            for topic in marker.topics {
                for result in topic.partitions {
                    let partition = TopicPartition {
                        topic: topic.name.clone(),
                        partition: result.partition_index,
                    };
                    let code = ErrorCode::from_code(result.error_code);
                    results.insert(partition, code.unwrap_or(ErrorCode::UnknownServerError));
                }
            }
        }
        questions.iter().map(|question| by_producer.remove(&question.end.producer_id)).collect()
    }
}

/// Partitions by the name of their topic.
pub(crate) fn by_topic(
    partitions: &BTreeSet<TopicPartition>,
) -> impl Iterator<Item = (Str, Vec<i32>)> + use<> {
    let mut topics: BTreeMap<Str, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic.clone()).or_default().push(*partition);
    }
    topics.into_iter()
}
