//! Names the groups that have committed past the records that an undo restores, and sets them back.
//!
//! The group coordinators record each such commit, with the offset that it replaced.

use std::collections::BTreeMap;

use change_history::{Change, Entry, Target};
use client_core::{Admin, Error, Partitions};
use serde::Serialize;
use wire::Str;

use crate::accident::Accident;
use crate::current::Current;
use crate::spans::start_offset;
use crate::step::Step;
use crate::{Plan, retention};

/// A removal is recorded after it has taken effect, and by another broker's clock.
const TIME_TOLERANCE_MS: i64 = 5_000;

#[derive(Debug, Serialize)]
pub struct SkippedRecords {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    /// The group's offset before it skipped the records.
    pub offset: i64,
    /// Where a reset puts the group. Above `offset` if records have left the trash.
    pub reset_offset: i64,
}

/// A group's earliest skip in one partition.
struct Skip<'a> {
    change: &'a Change,
    offset: i64,
    /// The log start offset at the commit.
    end_offset: i64,
}

pub(crate) fn number(value: Option<&String>) -> Option<i64> {
    value?.parse().ok()
}

impl<'a> Skip<'a> {
    fn of(change: &'a Change) -> Option<Self> {
        Some(Self { change, end_offset: change.skipped_to?, offset: number(change.old.as_ref())? })
    }

    fn is_caused_by(&self, removal: &Change, current: &Current) -> bool {
        let Target::Offset { topic, partition, .. } = &self.change.target else { return false };
        match &removal.target {
            Target::Records { topic: purged, partition: index } => {
                purged.id == topic.id
                    && index == partition
                    && Some(self.offset) < number(removal.new.as_ref())
            }
            target => {
                retention::applies_to(target, topic) && !retention::lengthens(removal, current)
            }
        }
    }
}

/// The skips that followed the accident's removals, unless the group has been set back since.
fn find<'a>(
    history: &'a [Entry],
    accident: &Accident<'_>,
    current: &Current,
) -> BTreeMap<&'a Target, Skip<'a>> {
    let mut skips = BTreeMap::<&Target, Skip<'_>>::new();
    for entry in history {
        for change in &entry.changes {
            if let Some(skip) = Skip::of(change) {
                let earlier = accident.entries.iter();
                let earlier = earlier.filter(|it| it.time_ms <= entry.time_ms + TIME_TOLERANCE_MS);
                if earlier.flat_map(|it| &it.changes).any(|it| skip.is_caused_by(it, current)) {
                    skips.entry(&change.target).or_insert(skip);
                }
            } else if skips
                .get(&change.target)
                .is_some_and(|it| number(change.new.as_ref()) < Some(it.end_offset))
            {
                skips.remove(&change.target);
            }
        }
    }
    skips
}

/// `starts` has the log start offsets to which the plan restores partitions.
pub(crate) async fn plan(
    admin: &Admin,
    history: &[Entry],
    accident: &Accident<'_>,
    mut starts: Partitions<i64>,
    current: &mut Current,
    plan: &mut Plan,
) -> Result<(), Error> {
    let mut skips = find(history, accident, current);
    skips.retain(|target, _| target.topic().is_some_and(|it| current.has(it)));
    current.read_offsets(admin, skips.values().map(|it| it.change).collect()).await?;
    for (target, Skip { change, offset, end_offset }) in skips {
        let Target::Offset { group, topic, partition, .. } = target else { continue };
        let at = (Str::copy_from(&topic.name), *partition);
        if !starts.contains_key(&at) && !current.is_being_restored(topic) {
            starts.insert(at.clone(), start_offset(admin, &topic.name, *partition).await?);
        }
        let reset_offset = starts.get(&at).map_or(offset, |start| offset.max(*start));
        // Where the group is after the plan's other steps.
        let position = match accident.values.iter().find(|it| it.target == *target) {
            Some(reset) => reset.old.clone(),
            None => current.value(target).unwrap_or_else(|| change.new.clone()),
        };
        if reset_offset >= end_offset || number(position.as_ref()) < Some(end_offset) {
            continue;
        }
        plan.notes.push(format!(
            "group {group} was at offset {offset} of {}-{partition}, and has skipped removed records",
            topic.name
        ));
        let reset = Change { old: Some(reset_offset.to_string()), ..change.clone() };
        if let Some((description, step)) = Step::inverse(&reset).filter(|_| plan.resets_groups) {
            plan.add(description, step);
        }
        plan.skipped.push(SkippedRecords {
            group: group.clone(),
            topic: topic.name.clone(),
            partition: *partition,
            offset,
            reset_offset,
        });
    }
    Ok(())
}
