//! Takes share groups back to the cut, when other topics than those of queries go back.
//!
//! A record that was acknowledged after the cut has its result after the cut too. That result is
//! removed, so the record must be delivered again. This also covers queues, and the groups that move
//! AMQP messages from one topic to another.

use std::collections::BTreeMap;

use backup::StoredDeliveries;
use client_core::Partitions;
use serde::{Deserialize, Serialize};
use wire::Str;
use wire::messages::list_groups_response::ListedGroup;
use wire::offset_spec::EARLIEST;

use super::{Rewind, at};
use crate::error::During as _;
use crate::offsets::{self, Position};
use crate::state::LinkState;
use crate::supervisor::Context;
use crate::{Error, layout};

/// A share group's progress just before a cut, by topic and partition.
pub(crate) type ShareOffsets = BTreeMap<String, BTreeMap<i32, ShareOffset>>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShareOffset {
    start: i64,
    deliveries: StoredDeliveries,
}

pub(crate) fn share_offsets(positions: Partitions<Position>) -> ShareOffsets {
    let mut offsets = ShareOffsets::new();
    for ((topic, index), position) in positions {
        let offset = ShareOffset { start: position.offset, deliveries: position.deliveries.into() };
        offsets.entry(topic.to_string()).or_default().insert(index, offset);
    }
    offsets
}

pub(super) async fn move_all(
    context: &Context,
    state: &LinkState,
    plan: &mut Rewind,
) -> Result<(), Error> {
    let local = &context.local;
    let listed = offsets::groups(local).await.during("list this cluster's groups")?;
    for group in listed.iter().filter(|it| offsets::is_share_group(it)) {
        let id = group.group_id.as_str();
        if plan.groups.contains_key(id) {
            move_one(context, state, group, plan).await?;
        }
    }
    Ok(())
}

async fn move_one(
    context: &Context,
    state: &LinkState,
    group: &ListedGroup,
    plan: &mut Rewind,
) -> Result<(), Error> {
    let (local, id) = (&context.local, group.group_id.as_str());
    let step = format!("take share group {id} back");
    let mut wanted = Partitions::new();
    let mut log_starts: BTreeMap<Str, Vec<i64>> = BTreeMap::new();
    for ((topic, index), current) in offsets::read(local, group).await.during(&step)? {
        let Some(position) = at_cut(state, id, &topic, index, current.offset) else { continue };
        if !log_starts.contains_key(&topic) {
            let partitions = state.topics.get(topic.as_str()).map_or(0, |it| it.partitions);
            let starts = layout::offsets_of(local, (topic.clone(), partitions), (EARLIEST, false));
            log_starts.insert(topic.clone(), starts.await?);
        }
        let log_start = at(&log_starts[&topic], index);
        if position.offset < log_start.min(current.offset) {
            plan.notes.push(format!(
                "share group {id} cannot get offsets {} to {} of {topic}-{index} again, since they \
                 are deleted; results from after the cut are only among the saved records",
                position.offset,
                log_start - 1
            ));
        }
        wanted.insert((topic, index), position);
    }
    match offsets::write(local, group, &wanted).await {
        Err(error) if offsets::has_members(&error) => {
            plan.notes.push(format!("group {id} has members here, and keeps its offsets"));
            Ok(())
        }
        result => result.during(&step),
    }
}

/// Returns where a group continues in a partition, or `None` if the cut does not cover the topic.
fn at_cut(state: &LinkState, id: &str, name: &str, index: i32, current: i64) -> Option<Position> {
    let cut = state.exact_cut.as_ref()?;
    let mirror = state.topics.get(name).filter(|it| !it.has_left())?;
    let end = at(&cut.of(name, mirror)?.ends, index);
    let stored = cut.share_groups.get(id).and_then(|it| it.get(name)?.get(&index));
    if let Some(ShareOffset { start, deliveries }) =
        stored.filter(|_| cut.topics.contains_key(name))
    {
        let deliveries = deliveries.clone().into();
        return Some(Position { offset: *start, deliveries, ..Position::default() });
    }
    // The group began after the cut, or an older build took the cut. New records will get the
    // offsets from the cut's end on, so the group must not start above it.
    (current > end).then(|| Position { offset: end, ..Position::default() })
}
