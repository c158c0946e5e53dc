//! Digest and Refetch: compare this broker's replica with the others, and repair it or give up its
//! damage.

use std::sync::Arc;

use replication::{AppendError, Partition};
use requests::{Operation, Resource};
use wire::extensions::{DigestRequest, DigestResponse, RefetchRequest, RefetchResponse};
use wire::{ErrorCode, Str, Uuid};

use super::Refused;
use crate::error_map;
use crate::request::Request;

/// The source of a refetch that gives up what no replica provides.
const NO_SOURCE: i32 = -1;

pub(super) async fn digest(
    request: &Request,
    message: DigestRequest,
) -> Result<DigestResponse, Refused> {
    // The hash of a short key or value gives it away.
    let replica =
        find(request, Operation::Read, &message.topic, message.topic_id, message.partition)?;
    let is_member = is_in_sync(request, &replica, request.broker.node_id);
    let step = move || {
        let unavailable = |text: String| Refused(ErrorCode::OffsetNotAvailable, Some(text));
        if let Some(missing) = replica.missing_offsets().first() {
            let (first, last) = (missing.start, missing.end - 1);
            let is_lost = replica.damage().iter().any(|damage| damage.offsets == *missing);
            return Err(unavailable(if is_lost {
                format!(
                    "no running replica has offsets {first} to {last}; to go on without them, run \
                     `ottla cluster verify {} --give-up`",
                    message.topic
                )
            } else {
                format!("the replica is fetching offsets {first} to {last}")
            }));
        }
        // A replica that is far behind would leave nothing to compare among the others.
        if !is_member {
            return Err(unavailable("the replica is not in sync".to_owned()));
        }
        replica.digest(&message).map_err(|it| Refused(error_map::read(&it), Some(it.to_string())))
    };
    request.broker.env.blocking(step).await
}

pub(super) async fn refetch(
    request: &Request,
    message: RefetchRequest,
) -> Result<RefetchResponse, Refused> {
    let RefetchRequest { topic, topic_id, partition, start_offset, end_offset, source, .. } =
        message;
    let replica = find(request, Operation::Delete, &topic, topic_id, partition)?;
    if source == NO_SOURCE && !message.prepare_only {
        request.broker.env.blocking(move || replica.give_up(&(start_offset..end_offset))).await;
        return Ok(RefetchResponse::default());
    }
    if !(0..end_offset).contains(&start_offset) || end_offset > replica.high_watermark() {
        return Err(ErrorCode::OffsetOutOfRange.into());
    }
    if source == request.broker.node_id || !is_in_sync(request, &replica, source) {
        let text = format!("broker {source} is not another in-sync replica");
        return Err(Refused(ErrorCode::InvalidRequest, Some(text)));
    }
    let offsets = start_offset..end_offset;
    if message.prepare_only {
        let prepare = move || replica.prepare_refetch(replica.offsets_to_repair(offsets));
        let segments = request.broker.env.blocking(prepare).await.map_err(AppendError::from)?;
        let (start_offset, end_offset) = (segments.start, segments.end);
        return Ok(RefetchResponse { start_offset, end_offset, ..RefetchResponse::default() });
    }
    let mark = move || replica.refetch(replica.offsets_to_repair(offsets), source);
    request.broker.env.blocking(mark).await.map_err(AppendError::from)?;
    Ok(RefetchResponse::default())
}

fn find(
    request: &Request,
    operation: Operation,
    topic: &Str,
    topic_id: Uuid,
    index: i32,
) -> Result<Arc<Partition>, Refused> {
    if !request.may(operation, Resource::Topic(topic)) {
        let text = format!("this needs the permission {operation:?} on the topic");
        return Err(Refused(ErrorCode::TopicAuthorizationFailed, Some(text)));
    }
    let replica = request.broker.replicas.get(topic, index).map_err(AppendError::from)?;
    if replica.topic_id() != topic_id {
        return Err(ErrorCode::InconsistentTopicId.into());
    }
    Ok(replica)
}

fn is_in_sync(request: &Request, replica: &Partition, broker: i32) -> bool {
    let partition = request.image.topics.partition(replica.topic(), replica.index());
    partition.is_some_and(|partition| partition.isr.contains(&broker))
}
