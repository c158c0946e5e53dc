//! End offsets of partitions led by other brokers.

use std::collections::BTreeMap;
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;

use peers::Purpose;
use wire::messages::{
    ListOffsetsRequest,
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Request, Response, Str};

use crate::error_map;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// The replica ID of a consumer, which reads up to the high watermark.
const CONSUMER: i32 = -1;

/// A request for a partition's high watermark.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RemoteEndOffset {
    topic: Str,
    partition: i32,
}

impl RemoteRequest for RemoteEndOffset {
    type Answer = Result<i64, ErrorCode>;

    const PURPOSE: Purpose = Purpose::EndOffsets;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.end_offsets
    }

    fn fits(&self, others: &[Self]) -> bool {
        !others.contains(self)
    }

    fn request(questions: &[Self]) -> Request {
        let mut topics: BTreeMap<Str, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for Self { topic, partition } in questions {
            topics.entry(topic.clone()).or_default().push(ListOffsetsPartition {
                partition_index: *partition,
                timestamp: LATEST,
                ..ListOffsetsPartition::default()
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
            name,
            partitions,
            ..ListOffsetsTopic::default()
        });
        ListOffsetsRequest {
            replica_id: CONSUMER,
            topics: topics.collect(),
            ..ListOffsetsRequest::default()
        }
        .into()
    }

    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::ListOffsets(response) = response else { return Vec::new() };
        let mut answers = BTreeMap::new();
        for topic in response.topics {
            for found in topic.partitions {
                let code = ErrorCode::from_code(found.error_code);
                let answer = match code.unwrap_or(ErrorCode::UnknownServerError) {
                    ErrorCode::None => Ok(found.offset),
                    code => Err(code),
                };
                let (topic, partition) = (topic.name.clone(), found.partition_index);
                answers.insert(Self { topic, partition }, answer);
            }
        }
        questions.iter().map(|question| answers.remove(question)).collect()
    }
}

type EndOffset = Pin<Box<dyn Future<Output = Result<i64, ErrorCode>> + Send>>;

impl Broker {
    /// A partition's high watermark. A request to a remote leader is queued before this returns.
    pub(crate) fn end_offset(self: &Arc<Self>, topic: &Str, partition: i32) -> EndOffset {
        let image = self.image();
        let placed = image.topics.partition(topic, partition);
        match placed.filter(|placed| placed.has_leader() && placed.leader != self.node_id) {
            Some(placed) => {
                let question = RemoteEndOffset { topic: topic.clone(), partition };
                let answer = self.ask_broker(placed.leader, question);
                Box::pin(async move { answer.await? })
            }
            None => {
                let replica = self.replicas.get(topic, partition);
                let end = replica.map(|replica| replica.high_watermark());
                Box::pin(ready(end.map_err(|error| error_map::lookup(&error))))
            }
        }
    }
}
