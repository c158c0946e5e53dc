//! Requests about share states that another broker coordinates: the five APIs of Apache Kafka's
//! persister (KIP-932).

use std::collections::BTreeMap;

use peers::Purpose;
use share::coordinator::{Delete, Initialize, Read, ReadState, ReadSummary, Summary, Write};
use share::{Checkpoint, ShareKey};
use wire::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
    delete_share_group_state_request, initialize_share_group_state_request,
    read_share_group_state_request, read_share_group_state_response,
    read_share_group_state_summary_request, write_share_group_state_request,
};
use wire::{ErrorCode, Request, Response, Str, Uuid};

use super::state::StateRefusal;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::state::Broker;

/// The requests about share states that wait for other brokers.
#[derive(Debug, Default)]
pub(crate) struct StateRequests {
    initialize: Waiting<Initialize>,
    read: Waiting<Read>,
    write: Waiting<Write>,
    delete: Waiting<Delete>,
    summary: Waiting<ReadSummary>,
}

/// Identifies a partition's result in a response.
type PartitionKey = (Uuid, i32);

/// Implements `RemoteRequest` for a share state call. `partition` builds a partition's request
/// entry; `answer` decodes its result.
macro_rules! state_question {
    (
        $question:ident in $waiting:ident: $request:ident, $response:ident,
        $module:ident::$topic:ident,
        partition: $partition:expr,
        answer: $answer:expr => $found:ty,
    ) => {
        impl RemoteRequest for $question {
            type Answer = Result<$found, StateRefusal>;

            const PURPOSE: Purpose = Purpose::ShareStates;

            fn waiting(broker: &Broker) -> &Waiting<Self> {
                &broker.remote_requests.share_states.$waiting
            }

            /// A wire request covers only one group.
            fn fits(&self, others: &[Self]) -> bool {
                others.first().is_none_or(|first| first.key.group_id == self.key.group_id)
                    && others.iter().all(|other| other.key != self.key)
            }

            fn request(questions: &[Self]) -> Request {
                let mut topics: BTreeMap<Uuid, Vec<$module::PartitionData>> = BTreeMap::new();
                for question in questions {
                    let partition = $partition(question);
                    topics.entry(question.key.topic_id).or_default().push(partition);
                }
                let topics = topics.into_iter().map(|(topic_id, partitions)| $module::$topic {
                    topic_id,
                    partitions,
                    ..$module::$topic::default()
                });
                let group_id = questions.first().map(|first| first.key.group_id.clone());
                $request {
                    group_id: group_id.unwrap_or_default(),
                    topics: topics.collect(),
                    ..$request::default()
                }
                .into()
            }

            fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
                let Response::$response(response) = response else { return Vec::new() };
                let mut answers: BTreeMap<PartitionKey, Self::Answer> = BTreeMap::new();
                for topic in response.results {
                    for result in topic.partitions {
                        let place = (topic.topic_id, result.partition);
                        let answer = match refusal(result.error_code, &result.error_message) {
                            Some(refusal) => Err(refusal),
                            None => Ok($answer(result)),
                        };
                        answers.insert(place, answer);
                    }
                }
                questions.iter().map(|question| answers.remove(&place(&question.key))).collect()
            }
        }
    };
}

state_question! {
    Initialize in initialize: InitializeShareGroupStateRequest, InitializeShareGroupState,
    initialize_share_group_state_request::InitializeStateData,
    partition: |question: &Initialize| initialize_share_group_state_request::PartitionData {
        partition: question.key.partition,
        state_epoch: question.state_epoch,
        start_offset: question.start_offset,
        ..Default::default()
    },
    answer: |_| () => (),
}

state_question! {
    Read in read: ReadShareGroupStateRequest, ReadShareGroupState,
    read_share_group_state_request::ReadStateData,
    partition: |question: &Read| read_share_group_state_request::PartitionData {
        partition: question.key.partition,
        leader_epoch: question.leader_epoch,
        ..Default::default()
    },
    answer: |result: read_share_group_state_response::PartitionResult| ReadState {
        state_epoch: result.state_epoch,
        start_offset: result.start_offset,
        batches: result.state_batches.into_iter().map(batch).collect(),
        checkpoint: Checkpoint::from_tags(&result.unknown_tagged_fields),
    } => ReadState,
}

state_question! {
    Write in write: WriteShareGroupStateRequest, WriteShareGroupState,
    write_share_group_state_request::WriteStateData,
    partition: |question: &Write| write_share_group_state_request::PartitionData {
        partition: question.key.partition,
        state_epoch: question.state_epoch,
        leader_epoch: question.leader_epoch,
        start_offset: question.start_offset,
        delivery_complete_count: question.delivery_complete_count,
        state_batches: question.batches.iter().copied().map(to_wire).collect(),
        unknown_tagged_fields: Checkpoint::to_tags(question.checkpoint.as_ref()),
    },
    answer: |_| () => (),
}

state_question! {
    Delete in delete: DeleteShareGroupStateRequest, DeleteShareGroupState,
    delete_share_group_state_request::DeleteStateData,
    partition: |question: &Delete| delete_share_group_state_request::PartitionData {
        partition: question.key.partition,
        ..Default::default()
    },
    answer: |_| () => (),
}

state_question! {
    ReadSummary in summary: ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummary,
    read_share_group_state_summary_request::ReadStateSummaryData,
    partition: |question: &ReadSummary| read_share_group_state_summary_request::PartitionData {
        partition: question.key.partition,
        // The caller is not acting as the partition leader.
        leader_epoch: -1,
        ..Default::default()
    },
    answer: |result: wire::messages::read_share_group_state_summary_response::PartitionResult| {
        Summary {
            state_epoch: result.state_epoch,
            leader_epoch: result.leader_epoch,
            start_offset: result.start_offset,
            delivery_complete_count: result.delivery_complete_count,
        }
    } => Summary,
}

fn place(key: &ShareKey) -> PartitionKey {
    (key.topic_id, key.partition)
}

fn refusal(code: i16, message: &Option<Str>) -> Option<StateRefusal> {
    let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    let text = || message.clone().unwrap_or_else(|| Str::from(code.text()));
    (code != ErrorCode::None).then(|| (code, text()))
}

fn batch(batch: read_share_group_state_response::StateBatch) -> share::StateBatch {
    share::StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}

fn to_wire(batch: share::StateBatch) -> write_share_group_state_request::StateBatch {
    write_share_group_state_request::StateBatch {
        first_offset: batch.first_offset,
        last_offset: batch.last_offset,
        delivery_state: batch.delivery_state,
        delivery_count: batch.delivery_count,
        ..Default::default()
    }
}
