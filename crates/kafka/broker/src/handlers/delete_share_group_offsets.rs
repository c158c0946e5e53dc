//! DeleteShareGroupOffsets: removes topics from an empty share group (kafka-semantics 169).

use group::{DeleteStates, NotDeleted, StatesDeleted};
use requests::{Operation, Resource};
use wire::messages::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
    delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic,
};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::history::{record_share_offsets, share_deletions};
use crate::request::Request;
use crate::share;

/// Deletes the share state of all partitions of the topics, and waits for completion.
pub(crate) async fn handle(
    request: Request,
    message: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let group_id = message.group_id;
    if !share::is_enabled(&request.image) {
        return refused(ErrorCode::UnsupportedVersion, None);
    }
    if let Err((error, text)) = request.broker.check_unconsumed(&group_id).await {
        return refused(error, Some(text));
    }
    let topics = message.topics.into_iter().map(|topic| topic.topic_name);
    let (topics, denied): (Vec<Str>, Vec<Str>) =
        topics.partition(|topic| request.may(Operation::Read, Resource::Topic(topic)));
    let delete = DeleteStates { group_id: group_id.clone(), topics: Some(topics) };
    let end = match request.broker.groups.call(&group_id, delete).await {
        Ok(Ok(end)) => end,
        Ok(Err(error)) => return refused(error_map::group(&error), error_map::about_group(&error)),
        Err(error) => return refused(error_map::coordination(error), None),
    };
    let mut changes = share_deletions(&request, &group_id, &end).await;
    let denied = denied
        .into_iter()
        .map(|topic_name| failed(topic_name, ErrorCode::TopicAuthorizationFailed, None));
    let (mut responses, mut ended) = (denied.collect::<Vec<_>>(), Vec::new());
    for (topic_id, topic_name, partitions) in end.topics {
        let partitions = partitions.into_iter().map(|index| (topic_id, index));
        let error = request.broker.end_states(&group_id, partitions).await;
        if error.is_none() {
            ended.push(topic_id);
        }
        responses.push(DeleteShareGroupOffsetsResponseTopic {
            topic_name,
            topic_id,
            error_code: error.unwrap_or(ErrorCode::None).code(),
            error_message: error.map(|error| Str::from(error.text())),
            ..DeleteShareGroupOffsetsResponseTopic::default()
        });
    }
    changes.retain(|key, _| ended.contains(&key.0));
    record_share_offsets(&request, changes).await;
    if !ended.is_empty() {
        let deleted = StatesDeleted { group_id: group_id.clone(), topic_ids: ended };
        if let Err(error) = request.broker.groups.call(&group_id, deleted).await {
            return refused(error_map::coordination(error), None);
        }
    }
    responses.extend(end.refused.into_iter().map(|(topic_name, why)| {
        let error = ErrorCode::UnknownTopicOrPartition;
        let text = match why {
            NotDeleted::UnknownTopic => None,
            NotDeleted::NoStates => Some("There is no offset information to delete."),
        };
        failed(topic_name, error, text)
    }));
    DeleteShareGroupOffsetsResponse { responses, ..DeleteShareGroupOffsetsResponse::default() }
}

fn failed(
    topic_name: Str,
    error: ErrorCode,
    text: Option<&'static str>,
) -> DeleteShareGroupOffsetsResponseTopic {
    DeleteShareGroupOffsetsResponseTopic {
        topic_name,
        error_code: error.code(),
        error_message: Some(Str::from(text.unwrap_or_else(|| error.text()))),
        ..DeleteShareGroupOffsetsResponseTopic::default()
    }
}

fn refused(error: ErrorCode, text: Option<Str>) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse {
        error_code: error.code(),
        error_message: Some(text.unwrap_or_else(|| Str::from(error.text()))),
        ..DeleteShareGroupOffsetsResponse::default()
    }
}
