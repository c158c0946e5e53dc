//! AlterShareGroupOffsets: sets the start offsets of an empty share group (kafka-semantics 169).

use std::collections::BTreeMap;

use group::{AlterStates, AlteredTopic};
use requests::{Operation, Resource};
use wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    alter_share_group_offsets_response::{
        AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
    },
};
use wire::{ErrorCode, Str, Uuid};

use crate::error_map;
use crate::history::{record_share_offsets, share_changes};
use crate::request::Request;
use crate::share;

/// The error of each failed partition.
type Results = BTreeMap<(Uuid, i32), (ErrorCode, Str)>;

/// Reinitializes the partitions' share state, and waits for completion.
pub(crate) async fn handle(
    request: Request,
    message: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let group_id = message.group_id;
    if !share::is_enabled(&request.image) {
        return refused(ErrorCode::UnsupportedVersion, None);
    }
    if let Err((error, text)) = request.broker.check_unconsumed(&group_id).await {
        return refused(error, Some(text));
    }
    let (allowed, denied): (Vec<_>, Vec<_>) = message
        .topics
        .into_iter()
        .partition(|topic| request.may(Operation::Read, Resource::Topic(&topic.topic_name)));
    let mut starts = Vec::new();
    for topic in &allowed {
        let id = request.image.topics.id(&topic.topic_name).unwrap_or(Uuid::ZERO);
        starts.extend(
            topic.partitions.iter().map(|it| (id, it.partition_index, Some(it.start_offset))),
        );
    }
    let topics = allowed.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter();
        let partitions = partitions.map(|wanted| (wanted.partition_index, wanted.start_offset));
        (topic.topic_name, partitions.collect())
    });
    let is_queue = request.broker.share_settings(&group_id).is_queue;
    let alter = AlterStates { group_id: group_id.clone(), topics: topics.collect(), is_queue };
    let (altered, begins) = match request.broker.groups.call(&group_id, alter).await {
        Ok(Ok(altered)) => altered,
        Ok(Err(error)) => return refused(error_map::group(&error), error_map::about_group(&error)),
        Err(error) => return refused(error_map::coordination(error), None),
    };
    let mut changes = share_changes(&request, &group_id, starts).await;
    let failed: Results = request.broker.begin_states(&begins).await;
    changes.retain(|key, _| !failed.contains_key(key));
    record_share_offsets(&request, changes).await;
    let denied = denied.into_iter().map(|topic| {
        let topic_id = request.image.topics.id(&topic.topic_name).unwrap_or(Uuid::ZERO);
        let error = with_text(ErrorCode::TopicAuthorizationFailed);
        let partitions = topic.partitions.iter();
        AlterShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name,
            topic_id,
            partitions: partitions
                .map(|it| partition(it.partition_index, Some(error.clone())))
                .collect(),
            ..AlterShareGroupOffsetsResponseTopic::default()
        }
    });
    let responses = denied.chain(altered.into_iter().map(|topic| to_wire(topic, &failed)));
    let responses = responses.collect();
    AlterShareGroupOffsetsResponse { responses, ..AlterShareGroupOffsetsResponse::default() }
}

fn to_wire(topic: AlteredTopic, failed: &Results) -> AlterShareGroupOffsetsResponseTopic {
    let partitions = topic.partitions.iter().map(|(index, exists)| {
        let refusal = match failed.get(&(topic.topic_id, *index)) {
            _ if !exists => Some(with_text(ErrorCode::UnknownTopicOrPartition)),
            refusal => refusal.cloned(),
        };
        partition(*index, refusal)
    });
    AlterShareGroupOffsetsResponseTopic {
        topic_name: topic.name,
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..AlterShareGroupOffsetsResponseTopic::default()
    }
}

fn partition(
    partition_index: i32,
    refusal: Option<(ErrorCode, Str)>,
) -> AlterShareGroupOffsetsResponsePartition {
    AlterShareGroupOffsetsResponsePartition {
        partition_index,
        error_code: refusal.as_ref().map_or(ErrorCode::None, |(error, _)| *error).code(),
        error_message: refusal.map(|(_, text)| text),
        ..AlterShareGroupOffsetsResponsePartition::default()
    }
}

fn with_text(error: ErrorCode) -> (ErrorCode, Str) {
    (error, Str::from(error.text()))
}

fn refused(error: ErrorCode, text: Option<Str>) -> AlterShareGroupOffsetsResponse {
    AlterShareGroupOffsetsResponse {
        error_code: error.code(),
        error_message: Some(text.unwrap_or_else(|| Str::from(error.text()))),
        ..AlterShareGroupOffsetsResponse::default()
    }
}
