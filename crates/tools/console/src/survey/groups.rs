//! Lists groups with their members, offsets and lag.

use std::time::Duration;

use client_core::lag::{GroupLag, LagMeter, TimeLag, list_groups};
use client_core::{Cluster, TopicPartition};
use sorting::SharedSort as _;
use wire::ErrorCode;

use super::lag;
use super::snapshot::{ClusterSnapshot, Group};
use crate::connectors::Connector;
use crate::error::Error;

const LIST_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a denied group is left alone. Each attempt is an event in the audit log.
const DENIED_PAUSE: Duration = Duration::from_mins(10);

pub(super) async fn survey(
    cluster: &Cluster,
    snapshot: &ClusterSnapshot,
    before: Option<&ClusterSnapshot>,
    connectors: &[Connector],
    meter: &LagMeter,
) -> Result<Vec<Group>, Error> {
    let denied = |id: &str| {
        let denied = before?.group(id)?.denied;
        denied.filter(|at| snapshot.began.saturating_duration_since(*at) < DENIED_PAUSE)
    };
    // Whoever may describe the cluster gets all groups listed, even without any topic.
    let wanted = |id: &str| denied(id).is_none() && !snapshot.topics.is_empty();
    let brokers: Vec<i32> = snapshot.brokers.iter().map(|broker| broker.id).collect();
    let (mut listed, failure) = list_groups(cluster, &brokers, &wanted, LIST_TIMEOUT).await;
    let known = before.and_then(|before| before.groups.as_deref()).unwrap_or_default();
    if let Some(error) = failure.as_ref().filter(|_| known.is_empty()) {
        return Err(error.into());
    }
    for group in listed.iter_mut().filter(|group| group.error.is_none()) {
        add_expected(group, snapshot, connectors);
        for (at, position) in &mut group.partitions {
            position.end = current_end(snapshot, at);
        }
    }
    meter.measure(cluster, &mut listed).await;
    let mut all = Vec::new();
    for found in &listed {
        let is_denied = matches!(
            found.error,
            Some(client_core::Error::Refused { code: ErrorCode::GroupAuthorizationFailed, .. })
        );
        let denied = if is_denied { Some(snapshot.began) } else { denied(found.id.as_str()) };
        let has_failed = found.error.is_some() && !is_denied && wanted(found.id.as_str());
        all.push(match before.and_then(|before| before.group(&found.id)) {
            Some(known) if has_failed => unavailable(known),
            _ => Group { denied, ..group(found, snapshot) },
        });
    }
    let shards = snapshot.topic(system_topics::CONSUMER_OFFSETS);
    if failure.is_some() || shards.is_some_and(|topic| topic.without_leader() > 0) {
        // The sort is stable, so only the groups that no broker lists are added.
        all.extend(known.iter().map(unavailable));
        all.shared_sort_by(|a, b| a.id.cmp(&b.id));
        all.dedup_by(|a, b| a.id == b.id);
    }
    Ok(all)
}

/// Adds all partitions of a sink connector's topics to its group, and removes the assigned
/// partitions that the user may not describe.
pub(crate) fn add_expected(
    group: &mut GroupLag,
    snapshot: &ClusterSnapshot,
    connectors: &[Connector],
) {
    group.partitions.retain(|at, it| it.offset.is_some() || snapshot.topic(&at.0).is_some());
    let sink = connectors.iter().find(|it| it.group.as_deref() == Some(group.id.as_str()));
    let topics = sink.map(|sink| sink.topics_in(snapshot)).unwrap_or_default();
    for topic in topics.into_iter().filter_map(|name| snapshot.topic(name)) {
        for partition in &topic.partitions {
            group.partitions.entry((topic.name.clone(), partition.index)).or_default();
        }
    }
    group.is_sink |= sink.is_some();
}

fn bounds(snapshot: &ClusterSnapshot, at: &TopicPartition) -> (Option<i64>, Option<i64>) {
    let partition = snapshot.topic(&at.0).and_then(|topic| topic.partition(at.1));
    partition.map_or((None, None), |partition| (partition.start, partition.end))
}

/// An end offset from an earlier survey does not prove that a group has caught up.
fn current_end(snapshot: &ClusterSnapshot, at: &TopicPartition) -> Option<i64> {
    snapshot.topic(&at.0)?.partition(at.1).filter(|it| it.is_end_current)?.end
}

fn group(found: &GroupLag, snapshot: &ClusterSnapshot) -> Group {
    let lags = lag::by_partition(&found.partitions, found.is_sink, |at| bounds(snapshot, at));
    Group {
        id: found.id.clone(),
        kind: found.kind.clone(),
        protocol: found.protocol.clone(),
        state: found.state.clone(),
        coordinator: found.coordinator,
        members: found.members.as_ref().filter(|_| found.error.is_none()).map(Vec::len),
        topics: lag::by_topic(&lags),
        ..Group::default()
    }
}

/// A group whose coordinator does not respond keeps its last known offsets.
fn unavailable(known: &Group) -> Group {
    let mut group = Group { members: None, ..known.clone() };
    for progress in group.topics.values_mut() {
        progress.time = TimeLag::UNKNOWN;
    }
    group
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::Topic;
    use super::super::topics::keep_slow_part;
    use super::*;

    #[test]
    fn the_last_known_end_counts_for_offset_lag_but_not_for_time_lag() {
        let before = ClusterSnapshot::of_topics(0, vec![Topic::with_records("t", 12)]);
        let at: TopicPartition = ("t".into(), 0);
        assert_eq!(current_end(&before, &at), Some(12));
        let mut next = before.clone();
        keep_slow_part(&mut next, &before);
        assert_eq!((bounds(&next, &at).1, current_end(&next, &at)), (Some(12), None));
    }
}
