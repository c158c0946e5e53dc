//! A failover takes queries and [transactions] back to the last exact cut that the mirror has reached.
//!
//! The topics are frozen and the plan is stored before anything is removed, and none of them opens
//! until the plan is done. So every step can be repeated.

mod cut;
mod execute;
mod groups;
mod jobs;
mod later_records;
mod plan;
mod removed;
mod save;
mod share_groups;
mod stored;
pub(crate) mod tail;
mod transactions;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use self::cut::{ExactCut, Gap, Offsets, TopicCut, at, of_partition};
pub(crate) use self::execute::{run, unaffected_topics, without_transactions};
pub(crate) use self::jobs::Jobs;
use self::later_records::OpenRanges;
use self::removed::Removed;
pub use self::removed::RemovedRecords;
pub(crate) use self::share_groups::{ShareOffsets, share_offsets};
pub(crate) use self::stored::{Chain, CutEncoder, CutParts};
pub(crate) use self::transactions::Tails;
use crate::state::LinkState;

pub(crate) const UNSAVED: &str = "the records after the cut are not saved yet; if the failover command has stopped, run it again with a new file";

/// The plan of a failover, and then its result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rewind {
    planned_ms: i64,
    has_all_topics: bool,
    pub(crate) topics: BTreeMap<String, Truncation>,
    /// The topics that go back for their transactions, with the committed records that they lose.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    transactional: BTreeMap<String, i64>,
    /// Their records, once the brokers have saved them.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Removed>,
    groups: BTreeMap<String, Restart>,
    /// What does not go back exactly.
    notes: Vec<String>,
    is_done: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Truncation {
    ends: Vec<i64>,
    /// The log ends before.
    pub(crate) copied: Vec<i64>,
}

/// Where a group continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Restart {
    AtCut,
    /// At the cut if there is one, with a warning in its status.
    Inexact,
    Fail,
}

/// How far the command is with saving what a cut of all topics removes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CutAll {
    Unsaved,
    Saved { open: OpenRanges },
}

impl Rewind {
    /// Whether the removed records of this topic are saved.
    fn saves(&self, topic: &str) -> bool {
        self.has_all_topics || self.transactional.contains_key(topic)
    }
}

impl Truncation {
    /// The partitions that lose records, with their new ends.
    fn cuts(&self) -> Vec<(i32, i64)> {
        let partitions = (0..).zip(self.ends.iter().copied());
        partitions.filter(|(index, end)| *end < at(&self.copied, *index)).collect()
    }
}

/// Whether the failover has saved this record with its outcome.
pub(crate) fn was_saved(state: &LinkState, topic: &str, partition: i32, offset: i64) -> bool {
    let cut_all = state.link.as_ref().and_then(|it| it.cut_all.as_ref());
    let rewind = state.rewind.as_ref().filter(|it| it.saves(topic));
    let truncation = rewind.and_then(|it| it.topics.get(topic));
    let open = match cut_all {
        Some(CutAll::Saved { open }) => Some(open),
        _ => rewind.and_then(|it| it.removed.as_ref()).map(|it| &it.open),
    };
    let (Some(open), Some(truncation)) = (open, truncation) else { return false };
    let open = open.get(&format!("{topic}/{partition}"));
    offset.max(at(&truncation.ends, partition)) < at(&truncation.copied, partition)
        && open.is_none_or(|ranges| ranges.iter().all(|it| !it.contains(&offset)))
}

/// Says where the records are that a failover has removed.
pub(crate) fn removed_records(state: &LinkState) -> Vec<String> {
    let rewind = state.rewind.as_ref().filter(|it| it.is_done);
    let counts = rewind.and_then(|it| it.removed.as_ref()).into_iter().flat_map(|it| &it.counts);
    Vec::from_iter(counts.map(|(topic, count)| {
        format!(
            "the records after the cut ({count}); to write them again: ottla mirror replay {topic}"
        )
    }))
}

/// Says what a failover does not, or did not, take back exactly.
pub(crate) fn inexact(state: &LinkState) -> Vec<String> {
    if state.switch.as_ref().is_some_and(|it| it.is_planned) {
        return Vec::new();
    }
    let mut notes = state.rewind.as_ref().map(|it| it.notes.clone()).unwrap_or_default();
    if state.exact_cut.is_none() && !state.groups.is_empty() {
        let effect = if state.jobs.is_some() {
            "exactly-once queries with state fail, and others can count records twice"
        } else {
            "queries can count their last records twice, also with exactly-once"
        };
        notes.insert(0, format!("there is no exact cut, so {effect}: {}", why_no_cut(state)));
    }
    if state.switch.is_none()
        && state.rewind.is_none()
        && let Some(cut) = &state.exact_cut
    {
        let error = state.status.as_ref().and_then(|it| it.cut_error.as_deref());
        notes.extend(error.map(|why| format!("the latest cut was not stored: {why}")));
        for unit in state.jobs.iter().flat_map(|it| &it.queries.units) {
            if cut.is_ahead_of(unit) {
                notes.push(format!(
                    "query {} missed the cut, and fails or can repeat results",
                    unit.name
                ));
            }
        }
    }
    notes
}

fn why_no_cut(state: &LinkState) -> &str {
    let reason = state.status.as_ref().and_then(|it| it.cut_error.as_deref());
    reason.unwrap_or("the mirror has not reached one")
}
