//! Lists, shows and deletes groups of consumers.

use std::collections::BTreeMap;

use client_core::{Admin, OffsetResult, TopicPartition};
use serde_json::{Value, json};
use sorting::{CollectMap as _, SharedSort as _};
use web::Response;
use wire::Str;

use super::reason::{Part, reason};
use super::records::read;
use crate::call::{Call, json as answer};
use crate::console::Console;
use crate::error::Error;
use crate::survey::lag::{self, PartitionLag, Position, Positions};
use crate::survey::members::{self, Member};
use crate::survey::{ClusterSnapshot, Group, add_expected};

/// Partitions whose lag is told in time, too: each costs a record.
const TIMED_MAX: usize = 50;

fn summary(group: &Group) -> Value {
    let topics: Vec<_> = group.topics.iter().map(|(name, of)| (name.as_str(), of.lag)).collect();
    json!({
        "id": &*group.id,
        "kind": &*group.kind,
        "protocol": &*group.protocol,
        "state": &*group.state,
        "coordinator": group.coordinator,
        "lag": group.lag(),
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
    let groups = view.snapshot.groups.iter().flatten().map(summary).collect::<Vec<_>>();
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
    let members = members(&call, group).await?;
    let lags = lags(&call, &view.snapshot, (group, &members)).await?;
    let partitions = partitions(&call.console, &lags, &members).await;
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
        "group": summary(group),
        "reason": reason(group, &partitions, members.len(), now_ms),
        "members": members_shown.collect::<Vec<_>>(),
        "partitions": partitions,
        "history": survey.lag_history(&id),
    }))
}

async fn members(call: &Call, group: &Group) -> Result<Vec<Member>, Error> {
    let of = (group.coordinator, group.kind.as_str());
    let described = members::describe(call.cluster(), of, vec![group.id.clone()]).await?;
    let (_, members) = described.into_iter().next().ok_or_else(|| unknown(&group.id))?;
    Ok(members?)
}

async fn positions(admin: &Admin, group: &Group) -> Result<Positions, Error> {
    if group.kind == "share" {
        let found = admin.share_group_offsets(&group.id).await?.into_iter();
        let known = found.filter_map(|(at, found)| {
            let found = found?;
            Some((at, Position { offset: Some(found.start_offset), lag: found.lag }))
        });
        return Ok(known.collect());
    }
    let found = admin.group_offsets(&group.id, None).await?.into_iter();
    Ok(found.map(|(at, found)| (at, Position { offset: Some(found.offset), lag: None })).collect())
}

/// The offset that a group has committed in each partition.
pub(crate) async fn committed(
    admin: &Admin,
    group: &Group,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let positions = positions(admin, group).await?.into_iter();
    Ok(positions.filter_map(|(at, position)| Some((at, position.offset?))).collect_map())
}

/// Looks offsets up by a time, or by Kafka's numbers for the start and the end.
pub(crate) async fn look_up(
    admin: &Admin,
    partitions: impl Iterator<Item = &TopicPartition>,
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, OffsetResult>, Error> {
    let asked = partitions.map(|at| (at.clone(), timestamp)).collect();
    let found = admin.list_offsets(asked, false).await?;
    // A deleted topic has no offsets.
    Ok(found.into_iter().filter_map(|(at, result)| Some((at, result.ok()?))).collect_map())
}

/// The lag in each partition, from offsets that are fetched now.
async fn lags(
    call: &Call,
    snapshot: &ClusterSnapshot,
    (group, members): (&Group, &[Member]),
) -> Result<Vec<PartitionLag>, Error> {
    let admin = call.admin();
    let connectors = call.console.connectors().await.unwrap_or_default();
    let mut positions = positions(&admin, group).await?;
    let is_sink = add_expected(&mut positions, (&group.id, members), snapshot, &connectors);
    let ends = look_up(&admin, positions.keys(), -1).await?;
    let bounds = |at: &TopicPartition| {
        let start = snapshot.topic(&at.0).and_then(|topic| topic.partition(at.1)?.start);
        (start, ends.get(at).map(|end| end.offset))
    };
    Ok(lag::by_partition(&positions, is_sink, bounds))
}

async fn partitions(console: &Console, lags: &[PartitionLag], members: &[Member]) -> Vec<Part> {
    let owners: BTreeMap<&TopicPartition, &Member> = members
        .iter()
        .flat_map(|member| member.partitions.iter().map(move |partition| (partition, member)))
        .collect_map();
    let mut late: Vec<&PartitionLag> = lags.iter().filter(|it| it.lag > Some(0)).collect();
    late.shared_sort_by_key(|partition| std::cmp::Reverse(partition.lag));
    let mut waiting_since = BTreeMap::new();
    for partition in late.into_iter().take(TIMED_MAX) {
        let Some(next) = partition.committed.or_else(|| Some(partition.end? - partition.lag?))
        else {
            continue;
        };
        if let Some(time) = next_time(console, &partition.at, next).await {
            waiting_since.insert(&partition.at, time);
        }
    }
    let shown = lags.iter().map(|PartitionLag { at, committed, end, lag, .. }| {
        let owner = owners.get(at);
        Part {
            topic: at.0.to_string(),
            partition: at.1,
            committed: *committed,
            end: *end,
            lag: *lag,
            waiting_since_ms: waiting_since.get(at).copied(),
            member: owner.map(|member| member.id.to_string()),
            client: owner.map(|member| member.client.to_string()),
        }
    });
    shown.collect()
}

/// When the next record that a group will read was written.
async fn next_time(console: &Console, at: &TopicPartition, offset: i64) -> Option<i64> {
    let found = read(console, (&at.0, at.1), offset).await;
    found.ok().flatten().map(|record| record.timestamp).filter(|time| *time > 0)
}

pub(crate) async fn delete(call: Call) -> Result<Response, Error> {
    call.admin().delete_group(&group_id(&call)).await?;
    call.console.survey().after_change().await?;
    Ok(Response::empty())
}
