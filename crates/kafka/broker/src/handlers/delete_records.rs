//! DeleteRecords: advances log start offsets (kafka-semantics 202).

use std::sync::Arc;
use std::time::Duration;

use metadata::protection::Protection;
use replication::Partition;
use requests::{Operation, Resource};
use wire::extension::tag::MUST_KEEP;
use wire::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse,
    delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult},
};
use wire::{ErrorCode, Str, TaggedFields};

use super::trashed_records;
use crate::error_map;
use crate::history::{log_starts, record_deletions};
use crate::once::{each_once, join_topics};
use crate::request::Request;
use crate::topic_name;

/// Advances each log start offset, and waits until all live replicas have done the same.
pub(crate) async fn handle(
    request: Request,
    mut message: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let timeout = Duration::from_millis(u64::try_from(message.timeout_ms).unwrap_or(0));
    let deadline = request.broker.env.now() + timeout;
    let mut topics = Vec::with_capacity(message.topics.len());
    let (mut places, mut asked) = (Vec::new(), Vec::new());
    join_topics(&mut message.topics, |topic| topic.name.clone(), |topic| &mut topic.partitions);
    message.topics.retain(|topic| !topic.partitions.is_empty());
    for mut topic in message.topics {
        each_once(&mut topic.partitions, |partition| partition.partition_index);
        let may_delete = request.may(Operation::Delete, Resource::Topic(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in topic.partitions {
            let (mut result, index) =
                (DeleteRecordsPartitionResult::default(), partition.partition_index);
            result.partition_index = index;
            let found = if may_delete {
                find(&request, &topic.name, index)
            } else {
                Err(ErrorCode::TopicAuthorizationFailed)
            };
            match found {
                Ok(replica) => {
                    places.push((topics.len(), partitions.len(), Arc::clone(&replica)));
                    asked.push((replica, partition.offset));
                }
                Err(error) => {
                    result.error_code = error.code();
                    result.low_watermark = -1;
                }
            }
            partitions.push(result);
        }
        topics.push(DeleteRecordsTopicResult {
            name: topic.name,
            partitions,
            ..DeleteRecordsTopicResult::default()
        });
    }
    let env = &request.broker.env;
    let deleted = delete(&request, &message.unknown_tagged_fields, asked).await;
    for ((topic, partition, replica), deleted) in places.into_iter().zip(deleted) {
        let result = &mut topics[topic].partitions[partition];
        let low_watermark = match deleted {
            Ok(offset) => {
                let awaited = replica.await_low_watermark(env, offset, deadline).await;
                awaited.map_err(|error| error_map::append(&error))
            }
            Err(error) => Err(error),
        };
        match low_watermark {
            Ok(low_watermark) => result.low_watermark = low_watermark,
            Err(error) => {
                result.error_code = error.code();
                result.low_watermark = -1;
            }
        }
    }
    DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() }
}

/// Deletes the records. Unless that is routine, the trash keeps them and the history has the change.
async fn delete(
    request: &Request,
    tags: &TaggedFields,
    asked: Vec<(Arc<Partition>, i64)>,
) -> Vec<Result<i64, ErrorCode>> {
    let is_routine =
        |(replica, _): &(Arc<Partition>, i64)| request.image.is_purged_routinely(replica.topic());
    let routine: Vec<bool> = asked.iter().map(is_routine).collect();
    let starts = log_starts(&asked);
    let deleted =
        trashed_records::delete_records(&request.broker, asked, tags.has(MUST_KEEP)).await;
    let (mut recorded, mut ends) = (Vec::new(), Vec::new());
    for ((start, result), is_routine) in starts.into_iter().zip(&deleted).zip(routine) {
        if let (Ok(end), false) = (result, is_routine) {
            recorded.push(start);
            ends.push(Ok(*end));
        }
    }
    record_deletions(request, recorded, &ends).await;
    deleted
}

fn find(request: &Request, topic: &Str, index: i32) -> Result<Arc<Partition>, ErrorCode> {
    if topic_name::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let replica =
        request.broker.replicas.get(topic, index).map_err(|error| error_map::lookup(&error))?;
    let describes_tier =
        **topic == *tier::METADATA_TOPIC && request.broker.replicas.tiering().is_some();
    let settings = replica.settings();
    if !settings.deletable || describes_tier || !settings.mirror_link.is_empty() {
        return Err(ErrorCode::PolicyViolation);
    }
    if let Some(protection) = Protection::of(&request.image, &request.broker.config(), topic) {
        // The response has no field for a message.
        tracing::info!("{}", protection.rejection(topic, "have its records deleted"));
        return Err(ErrorCode::PolicyViolation);
    }
    let copy = request.image.topics.id(&[topic.as_str(), system_topics::appending::NEW].concat());
    let copy = copy.and_then(|id| request.image.topic_mark(id).copy);
    if copy.is_some_and(|it| it.source == replica.topic_id()) {
        tracing::info!("cannot delete records of {topic}: its repartition would bring them back");
        return Err(ErrorCode::PolicyViolation);
    }
    // A backup needs the records that were unprocessed at its cut. Clients retry this error.
    if system_topics::jobs::is_repartition(topic) && request.broker.replicas.is_compaction_held() {
        return Err(ErrorCode::RequestTimedOut);
    }
    Ok(replica)
}
