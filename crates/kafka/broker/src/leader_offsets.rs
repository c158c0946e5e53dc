//! Start and end offsets of partitions led by other brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::pin::Pin;
use std::sync::Arc;

use peers::Purpose;
use wire::messages::{
    ListOffsetsRequest,
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Request, Response, Str};

use crate::error_map;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// The replica ID of a consumer, which reads up to the high watermark.
const CONSUMER: i32 = -1;

/// A request for a partition's log start offset or high watermark.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RemoteOffset {
    topic: Str,
    partition: i32,
    /// `EARLIEST` or `LATEST`.
    spec: i64,
}

impl RemoteRequest for RemoteOffset {
    type Answer = Result<i64, ErrorCode>;

    const PURPOSE: Purpose = Purpose::EndOffsets;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.leader_offsets
    }

    /// ListOffsets names a partition once. Equal requests share that entry.
    fn fits(&self, others: &[Self]) -> bool {
        others.iter().all(|it| {
            it.spec == self.spec || it.partition != self.partition || it.topic != self.topic
        })
    }

    fn request(questions: &[Self]) -> Request {
        let mut topics: BTreeMap<Str, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for Self { topic, partition, spec } in BTreeSet::from_iter(questions) {
            topics.entry(topic.clone()).or_default().push(ListOffsetsPartition {
                partition_index: *partition,
                timestamp: *spec,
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
                answers.insert((topic.name.clone(), found.partition_index), answer);
            }
        }
        questions.iter().map(|it| answers.get(&(it.topic.clone(), it.partition)).copied()).collect()
    }
}

type LeaderOffset = Pin<Box<dyn Future<Output = Result<i64, ErrorCode>> + Send>>;

impl Broker {
    /// A partition's high watermark. A request to a remote leader is queued before this returns.
    pub(crate) fn end_offset(self: &Arc<Self>, topic: &Str, partition: i32) -> LeaderOffset {
        self.leader_offset(topic, partition, LATEST)
    }

    /// As [`Self::end_offset`], for the log start offset.
    pub(crate) fn start_offset(self: &Arc<Self>, topic: &Str, partition: i32) -> LeaderOffset {
        self.leader_offset(topic, partition, EARLIEST)
    }

    fn leader_offset(self: &Arc<Self>, topic: &Str, partition: i32, spec: i64) -> LeaderOffset {
        let image = self.image();
        let placed = image.topics.partition(topic, partition);
        match placed.filter(|placed| placed.has_leader() && placed.leader != self.node_id) {
            Some(placed) => {
                let question = RemoteOffset { topic: topic.clone(), partition, spec };
                let answer = self.ask_broker(placed.leader, question);
                Box::pin(async move { answer.await? })
            }
            None => {
                let replica = self.replicas.get(topic, partition);
                let offset = replica.map(|it| {
                    if spec == EARLIEST { it.log_start_offset() } else { it.high_watermark() }
                });
                Box::pin(ready(offset.map_err(|error| error_map::lookup(&error))))
            }
        }
    }
}
