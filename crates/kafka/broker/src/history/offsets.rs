//! The changes that brokers decide: the offsets of groups, and log start offsets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::share::ShareKey;
use ::share::coordinator::ReadSummary;
use change_history::{Change, Inverse, Target};
use coordinator::{Call, Error};
use group::{EndStates, OffsetChange, TrackedOffsets};
use replication::{AppendError, Partition};
use requests::history::{Stored, topic_of};
use wire::{Str, Uuid};

use crate::request::Request;
use crate::share::{self, Attempts};

/// After this time, a share group's offsets are changed without knowing the old ones.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// By topic ID and partition.
type ShareChanges = BTreeMap<(Uuid, i32), Change>;

/// Records what a request in a [`group::TrackOffsets`] has changed, and returns its own answer.
pub(crate) async fn record_offsets<C: Call<Shard = group::Shard>>(
    request: &Request,
    answer: Result<TrackedOffsets, Error>,
) -> Result<C::Answer, Error> {
    let TrackedOffsets { response, changes } = answer?;
    let changes = changes.iter().filter_map(|it| offset_change(request, it)).collect();
    request.broker.identity.history.record(request, changes).await;
    C::answer(*response).ok_or(Error::UnknownServerError)
}

pub(super) fn offset_change(request: &Request, change: &OffsetChange) -> Option<Change> {
    let OffsetChange { group_id, topic, partition, old, new, .. } = change;
    let topic = request.image.topics.by_name(topic)?;
    let old = old.as_ref().filter(|it| it.topic_id.is_zero() || it.topic_id == topic.id);
    let (group, topic) = (group_id.to_string(), topic_of(topic));
    let target = Target::Offset { group, is_share: false, topic, partition: *partition };
    let metadata = old.map(|it| it.metadata.to_string()).filter(|it| !it.is_empty());
    let change = Change::new(
        target,
        old.map(|it| it.offset.to_string()),
        new.as_ref().map(|it| it.offset.to_string()),
    );
    Some(Change { inverse: metadata.map(Inverse::Metadata), ..change })
}

/// Describes new start offsets of a share group before they are written. The group coordinator must
/// have found the group empty, so that no consumer moves the old ones.
pub(crate) async fn share_changes(
    request: &Request,
    group_id: &Str,
    wanted: Vec<(Uuid, i32, Option<i64>)>,
) -> ShareChanges {
    let (broker, mut changes, mut keys) = (&request.broker, ShareChanges::new(), Vec::new());
    if !broker.identity.history.follows_share_group(request, group_id) {
        return changes;
    }
    for (topic_id, partition, new) in wanted {
        let topic = request.image.topics.by_id(topic_id);
        let Some(topic) = topic.filter(|it| it.partition(partition).is_some()) else { continue };
        let (group, topic) = (group_id.to_string(), topic_of(topic));
        let target = Target::Offset { group, is_share: true, topic, partition };
        let change = Change::new(target, Some("unknown".to_owned()), new.map(|it| it.to_string()));
        changes.insert((topic_id, partition), Change { is_masked: true, ..change });
        keys.push(ShareKey { group_id: group_id.clone(), topic_id, partition });
    }
    let read = |key: &ShareKey| ReadSummary { key: key.clone(), exists: broker.exists(key) };
    let summaries = tokio::select! {
        biased;
        all = Box::pin(share::ask_coordinators(broker, keys, read, Attempts::SHORT)) => all,
        () = broker.env.sleep(READ_TIMEOUT) => Vec::new(),
    };
    for (key, summary) in summaries {
        if let (Some(change), Ok(it)) = (changes.get_mut(&(key.topic_id, key.partition)), summary) {
            change.old = (it.start_offset >= 0).then(|| it.start_offset.to_string());
            change.is_masked = false;
        }
    }
    changes
}

/// The same for states that are about to be deleted.
pub(crate) async fn share_deletions(
    request: &Request,
    group_id: &Str,
    end: &EndStates,
) -> ShareChanges {
    let mut wanted = Vec::new();
    for (topic_id, _, partitions) in &end.topics {
        wanted.extend(partitions.iter().map(|index| (*topic_id, *index, None)));
    }
    share_changes(request, group_id, wanted).await
}

pub(crate) fn record_share_offsets(request: &Request, changes: ShareChanges) -> Stored {
    request.broker.identity.history.record(request, changes.into_values().collect())
}

/// The leaders of DeleteRecords, each with its log start offset.
pub(crate) fn log_starts(asked: &[(Arc<Partition>, i64)]) -> Vec<(Arc<Partition>, i64)> {
    asked.iter().map(|it| (Arc::clone(&it.0), it.0.log_start_offset())).collect()
}

pub(crate) fn record_deletions(
    request: &Request,
    starts: Vec<(Arc<Partition>, i64)>,
    results: &[Result<i64, AppendError>],
) -> Stored {
    let changes = starts.into_iter().zip(results).filter_map(|((replica, old), result)| {
        let new = result.as_ref().ok().filter(|new| **new > old)?;
        let topic = topic_of(request.image.topics.by_id(replica.topic_id())?);
        let target = Target::Records { topic, partition: replica.index() };
        Some(Change::new(target, Some(old.to_string()), Some(new.to_string())))
    });
    request.broker.identity.history.record(request, changes.collect())
}
