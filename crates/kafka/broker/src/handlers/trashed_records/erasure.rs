//! Has the controller record an erasure, and tells a client whether this broker has carried it out.

use requests::{Operation, Resource};
use wire::extension::trashed_records::{ERASE, ERASE_BELOW, WHOLE_TOPIC};
use wire::extensions::trashed_records_request::TrashAction;
use wire::extensions::trashed_records_response::TrashedRange;
use wire::{ErrorCode, Str, Uuid};

use super::notes::BATCH;
use super::{Rejection, ask_controller, authorize};
use crate::request::Request;

/// Erases a topic's removed records from the trash, and from the segments of the partitions that this
/// broker leads. Returns a range for each partition; those have the offset of their erasure.
pub(super) async fn erase(
    request: &Request,
    topic_id: Uuid,
) -> Result<Vec<TrashedRange>, Rejection> {
    authorize(request, topic_id, Operation::Delete)?;
    let broker = &request.broker;
    let topic = request.image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let mut ranges = Vec::new();
    let mut actions = Vec::new();
    for (partition, placed) in topic.partitions() {
        let replica = broker.replicas.get(&topic.name, partition).ok();
        let led = replica.filter(|it| it.topic_id() == topic_id && placed.leader == broker.node_id);
        let start_offset = led.as_ref().map_or(0, |it| it.log_start_offset());
        let is_leader = led.is_some();
        ranges.push(TrashedRange {
            topic_id,
            partition,
            is_leader,
            start_offset,
            ..Default::default()
        });
        if start_offset > 0 {
            let leader_epoch = placed.leader_epoch;
            actions.push(TrashAction {
                topic_id,
                partition,
                start_offset,
                leader_epoch,
                ..Default::default()
            });
        }
    }
    ask_controller(broker, ERASE, vec![TrashAction { topic_id, ..Default::default() }]).await?;
    for some in actions.chunks(BATCH) {
        match ask_controller(broker, ERASE_BELOW, some.to_vec()).await {
            Err(Rejection(ErrorCode::InvalidRequest, _)) => {
                let text = "The trash is erased, but not the segments: the controller runs an older \
                            release. Repeat the erasure after its upgrade.";
                return Err(Rejection(ErrorCode::PolicyViolation, Some(Str::from_static(text))));
            }
            // This broker's metadata is behind. The client repeats what no leader has confirmed.
            Err(Rejection(ErrorCode::FencedLeaderEpoch, _)) => {
                ranges.iter_mut().for_each(|range| range.is_leader = false);
            }
            result => result?,
        }
    }
    tracing::info!(principal = %request.principal, %topic_id, "erased removed records");
    Ok(ranges)
}

/// Returns those of the erasures that this broker has not finished, or not seen yet.
pub(super) fn unfinished(
    request: &Request,
    erased: &[TrashAction],
) -> Result<Vec<TrashedRange>, Rejection> {
    let replicas = &request.broker.replicas;
    let Some(first) = erased.first() else { return Ok(Vec::new()) };
    let topic_id = first.topic_id;
    let range = |partition| TrashedRange { topic_id, partition, ..TrashedRange::default() };
    // An erased topic has no name to authorize. Only who knew its ID learns that it is not gone yet.
    if first.partition == WHOLE_TOPIC {
        let remains = request.image.keeps_topic(topic_id) || replicas.has_erased_topic(topic_id);
        return Ok(Vec::from_iter(remains.then(|| range(WHOLE_TOPIC))));
    }
    // The topic has been deleted since. Its replicas resume the erasure if it is restored.
    let Some(topic) = request.image.topics.by_id(topic_id) else { return Ok(Vec::new()) };
    let is_allowed = request.local_name(&topic.name).is_some()
        && request.may_unlogged(Operation::Describe, Resource::Topic(&topic.name));
    if !is_allowed {
        return Err(ErrorCode::TopicAuthorizationFailed.into());
    }
    let remains =
        |it: &&TrashAction| replicas.has_erased_records(&topic.name, it.partition, it.start_offset);
    Ok(erased.iter().filter(remains).map(|it| range(it.partition)).collect())
}
