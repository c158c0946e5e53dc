//! Moves a group to other offsets, shows what that would do, or deletes its offsets in a topic.

use std::collections::BTreeMap;

use client_core::{Admin, GroupOffset, OffsetResult, TopicPartition};
use serde::Deserialize;
use serde_json::json;
use sorting::CollectMap as _;
use web::Response;
use wire::Str;

use super::groups::group_id;
use crate::call::{Call, json as answer};
use crate::error::Error;
use crate::survey::Group;

/// Where a group shall go on reading.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Target {
    Earliest,
    Latest,
    Offset(i64),
    /// The first record at or after a time in ms since 1970.
    Time(i64),
    /// So many records further; back if negative.
    Shift(i64),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    to: Target,
    /// All topics of the group if it is left out.
    #[serde(default)]
    topic: Option<String>,
    #[serde(default)]
    partition: Option<i32>,
    /// Only shows what would change.
    #[serde(default)]
    preview: bool,
}

const END: i64 = -1;
const START: i64 = -2;

pub(crate) async fn reset(mut call: Call) -> Result<Response, Error> {
    let reset: Reset = call.json().await?;
    let id = group_id(&call);
    let view = call.console.survey().after_change().await?;
    // The first commit creates a group. Its coordinator rejects it if there are members after all.
    let new = Group { id: id.clone(), state: "Empty".into(), ..Group::default() };
    let group = match view.snapshot.group(&id) {
        Some(group) => group,
        None if reset.topic.is_some() => &new,
        None => return Err(Error::not_found(format!("Group {id} does not exist"))),
    };
    let admin = call.admin();
    let mut before = committed(&admin, group).await?;
    if let Some(topic) = &reset.topic {
        // A group may begin with a topic that it has not read yet.
        for partition in call.cluster().partitions(&Str::copy_from(topic), false).await? {
            let at = (Str::copy_from(topic), partition.partition_index);
            before.entry(at).or_insert(-1);
        }
    }
    before.retain(|(topic, partition), _| {
        reset.topic.as_ref().is_none_or(|wanted| *wanted == **topic)
            && reset.partition.is_none_or(|wanted| wanted == *partition)
    });
    let ends = look_up(&admin, before.keys(), END).await?;
    let after = targets(&admin, &reset.to, &before, &ends).await?;
    // A deleted topic has no offsets.
    let mut unknown = Vec::new();
    for at in before.keys().filter(|at| !after.contains_key(*at)) {
        if view.snapshot.topic(&at.0).is_some() {
            unknown.push(json!({"topic": &*at.0, "partition": at.1}));
        }
    }
    if !reset.preview {
        if after.is_empty() && !unknown.is_empty() {
            return Err(Error::new(503, "No offset was reset: the partitions are unavailable"));
        }
        apply(&admin, group, &after).await?;
        call.console.survey().after_change().await?;
    }
    let changes = after.iter().map(|(at, new)| {
        json!({
            "topic": &*at.0,
            "partition": at.1,
            "before": before.get(at).filter(|offset| **offset >= 0),
            "after": new,
            "lag": ends.get(at).map(|end| end.offset - new),
        })
    });
    answer(&json!({
        "is_done": !reset.preview,
        "has_members": group.has_members(),
        "changes": changes.collect::<Vec<_>>(),
        "unknown": unknown,
    }))
}

pub(crate) async fn delete_offsets(call: Call) -> Result<Response, Error> {
    let (id, topic, admin) = (group_id(&call), Str::copy_from(call.argument(1)), call.admin());
    let view = call.console.survey().after_change().await?;
    let results: Vec<_> = if view.snapshot.group(&id).is_some_and(|group| group.kind == "share") {
        admin.delete_share_group_offsets(&id, &[topic]).await?.into_values().collect()
    } else {
        let offsets = admin.group_offsets(&id, None).await?;
        let partitions: Vec<_> = offsets.into_keys().filter(|at| at.0 == topic).collect();
        // Also without partitions, so that the coordinator checks the permission and the group.
        let results = admin.delete_group_offsets(&id, &partitions).await?;
        if partitions.is_empty() {
            return Err(Error::not_found(format!("Group {id} has no offsets in topic {topic}")));
        }
        results.into_values().collect()
    };
    results.into_iter().collect::<Result<(), client_core::Error>>()?;
    call.console.survey().after_change().await?;
    Ok(Response::empty())
}

/// The committed offsets of a group, or the start offsets of a share group.
async fn committed(admin: &Admin, group: &Group) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    if group.kind == "share" {
        let found = admin.share_group_offsets(&group.id).await?.into_iter();
        return Ok(found.filter_map(|(at, it)| Some((at, it?.start_offset))).collect_map());
    }
    let found = admin.group_offsets(&group.id, None).await?.into_iter();
    Ok(found.map(|(at, it)| (at, it.offset)).collect_map())
}

/// Looks offsets up by a time, or by Kafka's numbers for the start and the end. Partitions whose
/// lookup fails are left out.
async fn look_up(
    admin: &Admin,
    partitions: impl Iterator<Item = &TopicPartition>,
    timestamp: i64,
) -> Result<BTreeMap<TopicPartition, OffsetResult>, Error> {
    let asked = partitions.map(|at| (at.clone(), timestamp)).collect();
    let found = admin.list_offsets(asked, false).await?;
    Ok(found.into_iter().filter_map(|(at, result)| Some((at, result.ok()?))).collect_map())
}

/// Where a group goes on in each partition, within what is there.
async fn targets(
    admin: &Admin,
    to: &Target,
    before: &BTreeMap<TopicPartition, i64>,
    ends: &BTreeMap<TopicPartition, OffsetResult>,
) -> Result<BTreeMap<TopicPartition, i64>, Error> {
    let starts = look_up(admin, before.keys(), START).await?;
    let times = match to {
        Target::Time(time) => look_up(admin, before.keys(), (*time).max(0)).await?,
        _ => BTreeMap::new(),
    };
    let mut after = BTreeMap::new();
    for (at, old) in before {
        let (Some(start), Some(end)) = (starts.get(at), ends.get(at)) else { continue };
        let (start, end) = (start.offset, end.offset);
        let wanted = match to {
            Target::Earliest => start,
            Target::Latest => end,
            Target::Offset(offset) => *offset,
            Target::Time(_) => match times.get(at).map(|found| found.offset) {
                None => continue,
                // No record is that new.
                Some(..0) => end,
                Some(offset) => offset,
            },
            Target::Shift(by) => (*old).max(start).saturating_add(*by),
        };
        after.insert(at.clone(), wanted.clamp(start, end.max(start)));
    }
    Ok(after)
}

async fn apply(
    admin: &Admin,
    group: &Group,
    after: &BTreeMap<TopicPartition, i64>,
) -> Result<(), Error> {
    let id = &group.id;
    if group.has_members() {
        let text =
            format!("Group {id} has active members. Stop its application before resetting offsets");
        return Err(Error::new(409, text));
    }
    if group.kind == "share" {
        return Ok(admin.alter_share_group_offsets(id, after).await?);
    }
    let offset = |(at, offset): (&TopicPartition, &i64)| {
        let to = GroupOffset { offset: *offset, leader_epoch: -1, metadata: Str::new() };
        (at.clone(), to)
    };
    Ok(admin.alter_group_offsets(id, &after.iter().map(offset).collect()).await?)
}
