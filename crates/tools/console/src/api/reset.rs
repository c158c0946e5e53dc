//! Moves a group to other offsets, or shows what that would do.

use std::collections::BTreeMap;

use client_core::{Admin, GroupOffset, OffsetResult, TopicPartition};
use serde::Deserialize;
use serde_json::json;
use web::Response;
use wire::Str;

use super::groups::{committed, group_id, look_up};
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
    let unknown = || Error::not_found(format!("Group {id} does not exist"));
    let group = view.snapshot.group(&id).ok_or_else(unknown)?;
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
    if !reset.preview {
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
    }))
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
            // Nothing may be that new.
            Target::Time(_) => times.get(at).map_or(end, |found| match found.offset {
                ..0 => end,
                offset => offset,
            }),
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
