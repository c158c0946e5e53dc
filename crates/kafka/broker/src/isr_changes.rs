//! Sends the ISR changes that local leaders propose to the controller (AlterPartition, KIP-497).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use env::Backoff;
use replica::AlterPartitionAnswer;
use replication::Proposed;
use requests::RequestContext;
use tokio::sync::mpsc;
use wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use wire::messages::{AlterPartitionRequest, AlterPartitionResponse, alter_partition_response};
use wire::{ErrorCode, Response, Uuid};

use crate::state::Broker;

/// The version that this broker sends: the first one with epochs of brokers (KIP-903).
const VERSION: i16 = 3;
/// `leader_recovery_state`: a leader has recovered when it leads, also after an unclean election.
const RECOVERED: i8 = 0;
const PER_REQUEST_MAX: usize = 5_000;
/// The initial retry backoff; doubles with each consecutive failure.
const BACKOFF: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Sends proposals to the controller until `proposals` closes, one request at a time, and passes
/// the results to the leaders.
pub async fn keep_isrs_altered(
    broker: Arc<Broker>,
    mut proposals: mpsc::UnboundedReceiver<Proposed>,
) {
    let mut backoff = Backoff::new(BACKOFF, BACKOFF_MAX);
    while let Some(first) = proposals.recv().await {
        let mut sent = vec![first];
        while sent.len() < PER_REQUEST_MAX
            && let Ok(next) = proposals.try_recv()
        {
            sent.push(next);
        }
        let request = AlterPartitionRequest {
            broker_id: broker.node_id,
            broker_epoch: broker.replicas.broker_epoch(),
            topics: to_wire(&sent),
            ..AlterPartitionRequest::default()
        };
        let context = RequestContext::of_this_node(VERSION);
        let answers = match broker.controller.send(request.into(), context).await {
            Ok(Response::AlterPartition(response)) => Answers::new(response),
            _ => Answers::default(),
        };
        let has_failed = answers.0.is_empty();
        // Leaders that get no result repeat their proposal.
        sent.into_iter().for_each(|proposed| answers.tell(proposed));
        if has_failed {
            broker.env.sleep(backoff.next(broker.env.random())).await;
        } else {
            backoff.reset();
        }
    }
}

fn to_wire(sent: &[Proposed]) -> Vec<TopicData> {
    let mut topics: BTreeMap<Uuid, Vec<PartitionData>> = BTreeMap::new();
    for proposed in sent {
        let proposal = proposed.proposal();
        let isr = proposal.isr.iter().map(|member| BrokerState {
            broker_id: member.broker_id,
            broker_epoch: member.broker_epoch,
            ..BrokerState::default()
        });
        topics.entry(proposed.topic_id()).or_default().push(PartitionData {
            partition_index: proposed.index(),
            leader_epoch: proposal.leader_epoch,
            new_isr_with_epochs: isr.collect(),
            leader_recovery_state: RECOVERED,
            partition_epoch: proposal.partition_epoch,
            ..PartitionData::default()
        });
    }
    let topics = topics.into_iter().map(|(topic_id, partitions)| TopicData {
        topic_id,
        partitions,
        ..TopicData::default()
    });
    topics.collect()
}

/// The controller's results by topic and partition; empty if the request failed.
#[derive(Debug, Default)]
struct Answers(HashMap<(Uuid, i32), alter_partition_response::PartitionData>);

impl Answers {
    fn new(response: AlterPartitionResponse) -> Self {
        if response.error_code != ErrorCode::None.code() {
            let error = ErrorCode::from_code(response.error_code);
            tracing::warn!(?error, "the controller rejected the ISR changes");
            return Self::default();
        }
        let topics = response.topics.into_iter();
        let partitions = topics.flat_map(|topic| {
            let keyed = move |data: alter_partition_response::PartitionData| {
                ((topic.topic_id, data.partition_index), data)
            };
            topic.partitions.into_iter().map(keyed)
        });
        Self(partitions.collect())
    }

    fn tell(&self, proposed: Proposed) {
        let data = self.0.get(&(proposed.topic_id(), proposed.index()));
        proposed.answered(data.map_or(AlterPartitionAnswer::Failed, answer));
    }
}

/// Maps a partition's response to the outcome for its leader (kafka-semantics 50).
fn answer(data: &alter_partition_response::PartitionData) -> AlterPartitionAnswer {
    match ErrorCode::from_code(data.error_code) {
        Some(ErrorCode::None) => AlterPartitionAnswer::Committed {
            leader_epoch: data.leader_epoch,
            partition_epoch: data.partition_epoch,
            isr: data.isr.clone(),
        },
        Some(ErrorCode::IneligibleReplica | ErrorCode::OperationNotAttempted) => {
            AlterPartitionAnswer::NotDone
        }
        Some(
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected,
        ) => AlterPartitionAnswer::AwaitMetadata,
        _ => AlterPartitionAnswer::Failed,
    }
}
