//! The command that lists, restores and erases the removed records in the trash.

mod erasure;
mod notes;

use std::sync::Arc;
use std::time::Duration;

use log::Restorable;
use metadata::{Removal, TrashedRecords};
use replication::{Partition, RemoteSync};
use requests::{Operation, RequestContext, Resource};
use wire::extension::Extension as _;
use wire::extension::trashed_records::{
    BY_RETENTION, CHECK_ERASURE, ERASE, FIND_KEYLESS, LIST, RESTORE, UNDONE,
};
use wire::extensions::trashed_records_request::TrashAction;
use wire::extensions::trashed_records_response::{TrashedRange, TrashedRemoval};
use wire::extensions::{TrashedRecordsRequest, TrashedRecordsResponse};
use wire::messages::DeleteTopicsRequest;
use wire::{ErrorCode, Response, Str, Uuid};

pub(crate) use self::notes::delete_records;
use crate::commands::Refused;
use crate::compaction_switch;
use crate::request::Request;
use crate::share::sole_queues;
use crate::state::Broker;

const DELETE_TOPICS_VERSION: i16 = 6;
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(5);
const ELECTION_BACKOFF: Duration = Duration::from_millis(100);

struct Rejection(ErrorCode, Option<Str>);

impl From<ErrorCode> for Rejection {
    fn from(code: ErrorCode) -> Self {
        Self(code, None)
    }
}

pub(crate) async fn handle(
    request: &Request,
    message: TrashedRecordsRequest,
) -> Result<TrashedRecordsResponse, Refused> {
    let mut response = TrashedRecordsResponse::default();
    let result = match (message.action, message.partitions.as_slice()) {
        (LIST, []) => {
            response.partitions = list(request, &message.topic).await;
            Ok(())
        }
        (RESTORE, [action]) => restore(request, action.clone()).await,
        (ERASE, [action]) => {
            erasure::erase(request, action.topic_id).await.map(|it| response.partitions = it)
        }
        (CHECK_ERASURE, erased) => {
            erasure::unfinished(request, erased).map(|it| response.partitions = it)
        }
        (FIND_KEYLESS, topics) if request.may(Operation::ClusterAction, Resource::Cluster) => {
            let ids = topics.iter().map(|it| it.topic_id).collect();
            response.partitions = compaction_switch::find_keyless(&request.broker, ids).await;
            Ok(())
        }
        _ => Err(ErrorCode::InvalidRequest.into()),
    };
    result.map_err(|Rejection(code, text)| Refused(code, text.map(|it| it.to_string())))?;
    Ok(response)
}

/// Describes this broker's replicas of a topic, or of all if `topic` is empty.
async fn list(request: &Request, topic: &str) -> Vec<TrashedRange> {
    let (queues, mut found) = (sole_queues(&request.image), Vec::new());
    for (topic_id, partition, entry) in request.image.trashed_records.iter() {
        if let Some(offset) = entry.start_offset()
            && let Some(stored) = request.image.topics.by_id(topic_id)
            && let Some(placed) = stored.partition(partition)
            && let Some(name) = request.local_name(&stored.name)
            && (topic.is_empty() || topic == name)
            && request.may_unlogged(Operation::Describe, Resource::Topic(&stored.name))
        {
            let queue = queues.get(&topic_id).and_then(|it| request.local_name(it));
            let replica = in_sync_replica(request, topic_id, partition);
            // Listed also without a replica, so that a plan cannot miss an unreachable partition.
            let start_offset = replica.as_ref().map_or(i64::MAX, |it| it.log_start_offset());
            let range = TrashedRange {
                topic: Str::copy_from(name),
                topic_id,
                partition,
                is_leader: placed.leader == request.broker.node_id,
                start_offset,
                restorable_offset: i64::MAX,
                queue: queue.map(Str::copy_from).unwrap_or_default(),
                removals: removals(entry, start_offset, placed.leader_epoch),
                is_shortened: replica.as_ref().is_some_and(|it| it.has_shortened_retention()),
                ..TrashedRange::default()
            };
            let sync = replica.as_ref().map(|it| it.sync_remote_segments());
            found.push((range, replica.zip(sync), offset));
        }
    }
    let mut ranges = Vec::new();
    for (mut range, replica, offset) in found {
        if let Some((replica, sync)) = replica {
            let sync = sync.await;
            range.expired_offset = replica.expired_offset();
            match restorable(&request.broker, replica, offset, sync).await {
                Ok((found, _)) => {
                    range.restorable_offset = found.start_offset;
                    range.size = found.bytes as i64;
                }
                Err(Rejection(_, reason)) => {
                    let reason = reason.unwrap_or_default();
                    let name = format!("{}-{}", range.topic, range.partition);
                    let text = format!("cannot tell which records of {name} are in the trash");
                    // A follower of a healthy cluster can start over, too.
                    if sync == RemoteSync::AwaitsUpload {
                        tracing::info!("{text}: {reason}");
                    } else {
                        tracing::warn!("{text}: {reason}");
                    }
                    // It counts as not responding, so that no plan calls the records lost.
                    range.is_leader = false;
                    range.start_offset = i64::MAX;
                }
            }
        }
        ranges.push(range);
    }
    ranges.extend(unnoted(request, topic));
    ranges
}

/// The replicas whose retention was shortened a moment ago, so that they have no removal yet.
fn unnoted(request: &Request, topic: &str) -> Vec<TrashedRange> {
    let (trash, mut ranges) = (&request.image.trashed_records, Vec::new());
    for (topic_id, ..) in trash.iter().filter(|it| !it.2.changes.is_empty()) {
        let Some(stored) = request.image.topics.by_id(topic_id) else { continue };
        let Some(name) = request.local_name(&stored.name) else { continue };
        if (!topic.is_empty() && topic != name)
            || !request.may_unlogged(Operation::Describe, Resource::Topic(&stored.name))
        {
            continue;
        }
        for (partition, _) in stored.partitions() {
            if trash.get(topic_id, partition).is_none_or(|it| it.removals.is_empty())
                && let Some(replica) = in_sync_replica(request, topic_id, partition)
                && replica.has_shortened_retention()
            {
                ranges.push(TrashedRange {
                    topic: Str::copy_from(name),
                    topic_id,
                    partition,
                    start_offset: replica.log_start_offset(),
                    restorable_offset: i64::MAX,
                    is_shortened: true,
                    ..TrashedRange::default()
                });
            }
        }
    }
    ranges
}

/// As [`Partition::restorable`], but fails if the store may have records that the replica does not
/// know of.
async fn restorable(
    broker: &Broker,
    replica: Arc<Partition>,
    offset: i64,
    sync: RemoteSync,
) -> Result<(Restorable, i32), Rejection> {
    let unavailable = |text: String| Rejection(ErrorCode::KafkaStorageError, Some(text.into()));
    let result = broker.env.blocking(move || replica.restorable(offset)).await;
    let (found, leader_epoch) = result.map_err(|it| unavailable(it.to_string()))?;
    let lacks_records = found.start_offset > offset;
    let reason = match sync {
        RemoteSync::AwaitsUpload if lacks_records => "removed records await their upload",
        RemoteSync::Failed if lacks_records => "the remote log metadata is not available",
        _ => return Ok((found, leader_epoch)),
    };
    Err(unavailable(reason.to_owned()))
}

/// The entry does not mark a removal by retention as undone, since that may remove the records again.
/// The list does, while they are back and no other leader may have removed them.
fn removals(
    entry: &TrashedRecords,
    log_start_offset: i64,
    leader_epoch: i32,
) -> Vec<TrashedRemoval> {
    let restored = entry.restored.as_ref().filter(|it| it.leader_epoch == leader_epoch);
    let is_undone = |removal: &Removal| {
        removal.end_offset == BY_RETENTION
            && removal.start_offset >= log_start_offset
            && restored.is_some_and(|it| it.time_ms > removal.time_ms)
    };
    let removals = entry.removals.iter().map(|it| TrashedRemoval {
        time_ms: it.time_ms,
        start_offset: it.start_offset.max(entry.deleted_before(it.time_ms)),
        end_offset: if is_undone(it) { UNDONE } else { it.end_offset },
        queue_offset: it.queue_offset,
        ..TrashedRemoval::default()
    });
    removals.collect()
}

fn in_sync_replica(request: &Request, topic_id: Uuid, index: i32) -> Option<Arc<Partition>> {
    let topic = request.image.topics.by_id(topic_id)?;
    let is_in_sync = topic.partition(index)?.isr.contains(&request.broker.node_id);
    let replica = request.broker.replicas.get(&topic.name, index).ok()?;
    (is_in_sync && replica.topic_id() == topic_id).then_some(replica)
}

fn authorize(request: &Request, topic_id: Uuid, operation: Operation) -> Result<(), ErrorCode> {
    let topic =
        request.image.topics.by_id(topic_id).filter(|it| request.local_name(&it.name).is_some());
    let topic = topic.ok_or(ErrorCode::UnknownTopicId)?;
    let is_allowed = request.may(operation, Resource::Topic(&topic.name));
    is_allowed.then_some(()).ok_or(ErrorCode::TopicAuthorizationFailed)
}

/// This broker vouches for having the records, and supplies their leader epochs.
async fn restore(request: &Request, mut action: TrashAction) -> Result<(), Rejection> {
    authorize(request, action.topic_id, Operation::Read)?;
    authorize(request, action.topic_id, Operation::Delete)?;
    let replica = in_sync_replica(request, action.topic_id, action.partition);
    let (replica, offset) = (replica.ok_or(ErrorCode::NotLeaderOrFollower)?, action.start_offset);
    // A retry. A restore to a higher offset would also hide the last one from replicas that are down.
    let start = replica.log_start_offset();
    if offset > start || (offset == start && !has_new_leader(request, &action)) {
        return Ok(());
    }
    let sync = replica.sync_remote_segments().await;
    let (found, leader_epoch) = restorable(&request.broker, replica, offset.max(0), sync).await?;
    if found.start_offset > offset {
        let text = "Records have left the trash since the plan was made.";
        return Err(Rejection(ErrorCode::PolicyViolation, Some(Str::from_static(text))));
    }
    action.leader_epoch = leader_epoch;
    action.epochs =
        found.epochs.iter().flat_map(|it| [i64::from(it.epoch), it.start_offset]).collect();
    let (topic_id, partition) = (action.topic_id, action.partition);
    ask_controller(&request.broker, RESTORE, vec![action]).await?;
    tracing::info!(principal = %request.principal, %topic_id, partition, offset, "restored records");
    Ok(())
}

/// Whether the leader has changed since the removal and the last restore. The former one may then have
/// removed records without telling the others.
fn has_new_leader(request: &Request, action: &TrashAction) -> bool {
    let (image, id, index) = (&request.image, action.topic_id, action.partition);
    let Some(entry) = image.trashed_records.get(id, index) else { return false };
    let removal = entry.removals.iter().find(|it| it.time_ms == action.first_ms);
    let restored = entry.restored.as_ref().map_or(-1, |it| it.leader_epoch);
    let placed = image.topics.by_id(id).and_then(|it| it.partition(index));
    removal.zip(placed).is_some_and(|it| it.1.leader_epoch > it.0.leader_epoch.max(restored))
}

/// Fails with UNSUPPORTED_VERSION if the controller has no trash.
async fn ask_controller(
    broker: &Broker,
    action: i8,
    partitions: Vec<TrashAction>,
) -> Result<(), Rejection> {
    let message = TrashedRecordsRequest { action, partitions, ..Default::default() };
    let unknown_tagged_fields = message.to_tags().unwrap_or_default();
    let request = DeleteTopicsRequest { unknown_tagged_fields, ..Default::default() };
    let ask = async {
        loop {
            // The channel retries only forwarded requests. A failover must not make a deletion final.
            match ask_once(broker, request.clone()).await {
                Err(Rejection(ErrorCode::NotController | ErrorCode::RequestTimedOut, _)) => {
                    broker.env.sleep(ELECTION_BACKOFF).await;
                }
                result => return result,
            }
        }
    };
    tokio::select! {
        biased;
        result = Box::pin(ask) => result,
        () = broker.env.sleep(CONTROLLER_TIMEOUT) => Err(ErrorCode::RequestTimedOut.into()),
    }
}

async fn ask_once(broker: &Broker, request: DeleteTopicsRequest) -> Result<(), Rejection> {
    let context = RequestContext::of_this_node(DELETE_TOPICS_VERSION);
    let response = broker.ask_controller(request.into(), context).await;
    let Ok(Response::DeleteTopics(response)) = response else {
        return Err(ErrorCode::RequestTimedOut.into());
    };
    let response = TrashedRecordsResponse::from_tags(&response.unknown_tagged_fields);
    let response = response.and_then(Result::ok).ok_or(ErrorCode::UnsupportedVersion)?;
    match ErrorCode::from(response.error_code) {
        ErrorCode::None => Ok(()),
        code => Err(Rejection(code, response.error_message)),
    }
}
