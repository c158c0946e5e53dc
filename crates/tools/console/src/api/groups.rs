//! Lists, shows and deletes groups of consumers.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::TopicPartition;
use client_core::lag::{GroupLag, Member, list_groups};
use serde_json::{Value, json};
use sorting::CollectMap as _;
use web::Response;
use wire::Str;

use super::reason::{Part, reason};
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::survey::lag::{self, PartitionLag};
use crate::survey::{ClusterSnapshot, Group, add_expected};

const LIST_TIMEOUT: Duration = Duration::from_secs(10);

fn summary(group: &Group, now_ms: i64) -> Value {
    let time = group.time_lag();
    let topics: Vec<_> = group.topics.iter().map(|(name, of)| (name.as_str(), of.lag)).collect();
    json!({
        "id": &*group.id,
        "kind": &*group.kind,
        "protocol": &*group.protocol,
        "state": &*group.state,
        "coordinator": group.coordinator,
        "lag": group.lag(),
        "lag_ms": time.ms(now_ms),
        "lag_unknown": time.is_unknown,
        "deleted": group.deleted(),
        "growth": group.growth,
        "uncommitted": group.uncommitted(),
        "rate": group.rate(),
        "members": group.members,
        "internal": group.is_internal(),
        "topics": topics,
    })
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let mut view = call.console.survey().latest().await?;
    if !view.snapshot.is_complete() {
        view = call.console.survey().after_change().await?;
    }
    let groups = view.snapshot.groups.iter().flatten();
    let groups: Vec<_> = groups.map(|group| summary(group, view.snapshot.time_ms)).collect();
    answer(&json!({
        "time_ms": view.snapshot.time_ms,
        "failure": view.failure,
        "missing": view.snapshot.missing,
        "groups": groups,
    }))
}

/// Browsers remove the segments `.` and `..` from a URL, even if they are percent-encoded. Groups
/// with these names are therefore encoded twice.
const DOT_SEGMENTS: [(&str, &str); 2] = [(".", "%2E"), ("..", "%2E%2E")];

/// The URL of a group's page.
pub(crate) fn link(id: &str) -> String {
    let escaped = DOT_SEGMENTS.iter().find(|(dots, _)| *dots == id);
    format!("/groups/{}", web::url::encode(escaped.map_or(id, |(_, escaped)| escaped)))
}

/// The group that a request's path names.
pub(super) fn group_id(call: &Call) -> Str {
    let id = call.argument(0);
    let exists = |id| call.console.survey().known().is_some_and(|known| known.group(id).is_some());
    let dots = DOT_SEGMENTS.iter().find(|(_, escaped)| *escaped == id && !exists(id));
    Str::copy_from(dots.map_or(id, |(dots, _)| dots))
}

fn unknown(id: &str) -> Error {
    Error::not_found(format!("Group {id} does not exist"))
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let id = group_id(&call);
    let survey = call.console.survey();
    let mut view = survey.latest().await?;
    if view.snapshot.group(&id).is_none() {
        view = survey.after_change().await?;
    }
    let group = view.snapshot.group(&id).ok_or_else(|| unknown(&id))?;
    let measured = measure(&call, &view.snapshot, group).await?;
    let lags = lag::by_partition(&measured.partitions, measured.is_sink, |at| {
        let start = view.snapshot.topic(&at.0).and_then(|topic| topic.partition(at.1)?.start);
        (start, measured.partitions.get(at).and_then(|position| position.end))
    });
    let members = measured.members.unwrap_or_default();
    let partitions = partitions(&lags, &members);
    // The totals are those of the partitions shown, not of the older snapshot.
    let mut topics = lag::by_topic(&lags);
    for (name, progress) in &mut topics {
        progress.rate = group.topics.get(name).and_then(|known| known.rate);
    }
    let group = &Group { topics, members: Some(members.len()), ..group.clone() };
    let now_ms = call.cluster().env().clock().wall_ms();
    let members_shown = members.iter().map(|member| {
        json!({
            "id": &*member.id,
            "client": &*member.client,
            "host": &*member.host,
            "partitions": member.partitions.len(),
        })
    });
    answer(&json!({
        "time_ms": now_ms,
        "group": summary(group, now_ms),
        "reason": reason(group, &partitions, members.len(), now_ms),
        "members": members_shown.collect::<Vec<_>>(),
        "partitions": partitions,
        "history": survey.lag_history(&id),
    }))
}

/// The group's members and lag, from offsets that are fetched now.
async fn measure(
    call: &Call,
    snapshot: &ClusterSnapshot,
    group: &Group,
) -> Result<GroupLag, Error> {
    let (cluster, brokers) = (call.cluster(), [group.coordinator]);
    let wanted = |id: &str| group.id == id;
    let (listed, failure) = list_groups(cluster, &brokers, &wanted, LIST_TIMEOUT).await;
    let Some(mut found) = listed.into_iter().find(|it| it.id == group.id) else {
        return Err(failure.map_or_else(|| unknown(&group.id), Error::from));
    };
    if let Some(error) = failure.or_else(|| found.error.take()) {
        return Err(error.into());
    }
    let connectors = call.console.connectors().await.unwrap_or_default();
    add_expected(&mut found, snapshot, &connectors);
    call.console.survey().meter().measure(cluster, std::slice::from_mut(&mut found)).await;
    Ok(found)
}

fn partitions(lags: &[PartitionLag], members: &[Member]) -> Vec<Part> {
    let owners: BTreeMap<&TopicPartition, &Member> = members
        .iter()
        .flat_map(|member| member.partitions.iter().map(move |partition| (partition, member)))
        .collect_map();
    let shown = lags.iter().map(|PartitionLag { at, committed, end, lag, time, .. }| {
        let owner = owners.get(at);
        Part {
            topic: at.0.to_string(),
            partition: at.1,
            committed: *committed,
            end: *end,
            lag: *lag,
            waiting_since_ms: time.since_ms,
            lag_unknown: time.is_unknown,
            member: owner.map(|member| member.id.to_string()),
            client: owner.map(|member| member.client.to_string()),
        }
    });
    shown.collect()
}

pub(crate) async fn delete(call: Call) -> Result<Response, Error> {
    call.admin().delete_group(&group_id(&call)).await?;
    call.console.survey().after_change().await?;
    Ok(Response::empty())
}
