//! Lists, shows and deletes groups of consumers.

use std::collections::BTreeMap;

use client::{Admin, OffsetResult, TopicPartition};
use serde_json::{Value, json};
use web::Response;
use wire::consumer_protocol::ConsumerProtocolAssignment;
use wire::{Bytes, Reader, Str};

use super::reason::{Part, reason};
use super::records::read;
use crate::call::{Call, json as answer};
use crate::console::Console;
use crate::error::Error;
use crate::survey::Group;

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
        "rate": group.topics.values().filter_map(|progress| progress.rate).reduce(|a, b| a + b),
        "topics": topics,
    })
}

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let mut view = call.console.survey().latest().await?;
    if view.picture.groups.is_none() && view.picture.missing.is_empty() {
        // The first picture has only topics.
        view = call.console.survey().after_change().await?;
    }
    let groups = view.picture.groups.iter().flatten().map(summary).collect::<Vec<_>>();
    answer(&json!({
        "time_ms": view.picture.time_ms,
        "failure": view.failure,
        "missing": view.picture.missing,
        "groups": groups,
    }))
}

fn unknown(id: &str) -> Error {
    Error::not_found(format!("Group {id} does not exist"))
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let id = Str::copy_from(call.argument(0));
    let survey = call.console.survey();
    let mut view = survey.latest().await?;
    if view.picture.group(&id).is_none() {
        view = survey.after_change().await?;
    }
    let group = view.picture.group(&id).ok_or_else(|| unknown(&id))?;
    let members = members(&call.admin(), group).await?;
    let partitions = partitions(&call, group, &members).await?;
    let members_shown = members.iter().map(|member| {
        json!({
            "id": &*member.id,
            "client": &*member.client,
            "host": &*member.host,
            "partitions": member.partitions.len(),
        })
    });
    answer(&json!({
        "time_ms": view.picture.time_ms,
        "group": summary(group),
        "reason": reason(group, &partitions, members.len(), view.picture.time_ms),
        "members": members_shown.collect::<Vec<_>>(),
        "partitions": partitions,
        "history": survey.lag_history(&id),
    }))
}

struct Member {
    id: Str,
    client: Str,
    host: Str,
    partitions: Vec<TopicPartition>,
}

/// The partitions that a member of a classic group got.
fn assigned(bytes: Bytes) -> Vec<TopicPartition> {
    let mut reader = Reader::new(bytes);
    let Ok(version) = reader.i16() else { return Vec::new() };
    let version = version.clamp(0, ConsumerProtocolAssignment::MAX_VERSION);
    let Ok(assignment) = ConsumerProtocolAssignment::decode(&mut reader, version) else {
        return Vec::new();
    };
    flat(assignment.assigned_partitions.into_iter().map(|topic| (topic.topic, topic.partitions)))
}

fn flat(topics: impl Iterator<Item = (Str, Vec<i32>)>) -> Vec<TopicPartition> {
    let each = topics.flat_map(|(name, partitions)| {
        partitions.into_iter().map(move |partition| (name.clone(), partition))
    });
    each.collect()
}

async fn members(admin: &Admin, group: &Group) -> Result<Vec<Member>, Error> {
    Ok(match group.kind.as_str() {
        "consumer" => {
            let found = admin.describe_consumer_group(&group.id).await?;
            let member = found.members.into_iter().map(|member| {
                let topics = member.assignment.topic_partitions.into_iter();
                let partitions = flat(topics.map(|topic| (topic.topic_name, topic.partitions)));
                let (client, host) = (member.client_id, member.client_host);
                Member { id: member.member_id, client, host, partitions }
            });
            member.collect()
        }
        "share" => {
            let found = admin.describe_share_group(&group.id).await?;
            let member = found.members.into_iter().map(|member| {
                let topics = member.assignment.topic_partitions.into_iter();
                let partitions = flat(topics.map(|topic| (topic.topic_name, topic.partitions)));
                let (client, host) = (member.client_id, member.client_host);
                Member { id: member.member_id, client, host, partitions }
            });
            member.collect()
        }
        "streams" => {
            let found = admin.describe_streams_group(&group.id).await?;
            let member = found.members.into_iter().map(|member| Member {
                id: member.member_id,
                client: member.client_id,
                host: member.client_host,
                partitions: Vec::new(),
            });
            member.collect()
        }
        _ => {
            let found = admin.describe_classic_group(&group.id).await?;
            let is_consumer = matches!(found.protocol_type.as_str(), "" | "consumer");
            let member = found.members.into_iter().map(|member| Member {
                id: member.member_id,
                client: member.client_id,
                host: member.client_host,
                partitions: if is_consumer {
                    assigned(member.member_assignment)
                } else {
                    Vec::new()
                },
            });
            member.collect()
        }
    })
}

/// The offset that a group has committed in each partition.
pub(crate) async fn committed(
    admin: &Admin,
    group: &Group,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    if group.kind == "share" {
        let found = admin.share_group_offsets(&group.id).await?;
        let known = found.into_iter().filter_map(|(at, offset)| Some((at, offset?.start_offset)));
        return Ok(known.collect());
    }
    let found = admin.group_offsets(&group.id, None).await?;
    Ok(found.into_iter().map(|(at, offset)| (at, offset.offset)).collect())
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
    Ok(found.into_iter().filter_map(|(at, result)| Some((at, result.ok()?))).collect())
}

async fn partitions(call: &Call, group: &Group, members: &[Member]) -> Result<Vec<Part>, Error> {
    let admin = call.admin();
    let committed = committed(&admin, group).await?;
    let owners: BTreeMap<&TopicPartition, &Member> = members
        .iter()
        .flat_map(|member| member.partitions.iter().map(move |partition| (partition, member)))
        .collect();
    let mut all: Vec<&TopicPartition> = committed.keys().chain(owners.keys().copied()).collect();
    all.sort();
    all.dedup();
    let ends = look_up(&admin, all.iter().copied(), -1).await?;
    let mut late: Vec<(i64, &TopicPartition)> = Vec::new();
    for at in &all {
        if let (Some(offset), Some(end)) = (committed.get(*at), ends.get(*at)) {
            late.push((end.offset - offset, at));
        }
    }
    late.retain(|(lag, _)| *lag > 0);
    late.sort_by_key(|(lag, _)| std::cmp::Reverse(*lag));
    let mut waiting_since = BTreeMap::new();
    for (_, at) in late.into_iter().take(TIMED_MAX) {
        if let Some(time) = next_time(&call.console, at, committed[at]).await {
            waiting_since.insert(at, time);
        }
    }
    let shown = all.into_iter().map(|at| {
        let (offset, end) = (committed.get(at), ends.get(at).map(|end| end.offset));
        let owner = owners.get(at);
        Part {
            topic: at.0.to_string(),
            partition: at.1,
            committed: offset.copied(),
            end,
            lag: offset.zip(end).map(|(offset, end)| (end - offset).max(0)),
            waiting_since_ms: waiting_since.get(at).copied(),
            member: owner.map(|member| member.id.to_string()),
            client: owner.map(|member| member.client.to_string()),
        }
    });
    Ok(shown.collect())
}

/// When the next record that a group will read was written.
async fn next_time(console: &Console, at: &TopicPartition, offset: i64) -> Option<i64> {
    let found = read(console, (&at.0, at.1), offset).await;
    found.ok().flatten().map(|record| record.timestamp).filter(|time| *time > 0)
}

pub(crate) async fn delete(call: Call) -> Result<Response, Error> {
    call.admin().delete_group(&Str::copy_from(call.argument(0))).await?;
    call.console.survey().after_change().await?;
    Ok(Response::empty())
}
