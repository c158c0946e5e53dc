//! How far the local state of a member's tasks is, as the member reports it. It is not stored.

use std::collections::BTreeMap;

use wire::Str;

use super::request::{OffsetList, StreamsHeartbeat, StreamsRefused};
use super::topology::Topology;
use crate::limits::TASK_OFFSETS_MAX;

/// The sum of a task's changelog offsets, by subtopology and partition.
pub type OffsetSums = BTreeMap<(Str, i32), i64>;

/// The last report of a member. It can include tasks that the member does not run, but whose state
/// is still in its directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskOffsets {
    /// What the local state contains.
    pub offsets: OffsetSums,
    /// Where the changelogs end.
    pub end_offsets: OffsetSums,
}

impl TaskOffsets {
    /// Replaces the lists that the heartbeat has.
    pub(super) fn updated(
        &self,
        request: &StreamsHeartbeat,
        topology: &Topology,
    ) -> Result<Self, StreamsRefused> {
        let read = |list: &Option<OffsetList>, before: &OffsetSums| match list {
            Some(list) => sums(list, topology),
            None => Ok(before.clone()),
        };
        Ok(Self {
            offsets: read(&request.task_offsets, &self.offsets)?,
            end_offsets: read(&request.task_end_offsets, &self.end_offsets)?,
        })
    }
}

/// Leaves out unknown subtopologies: a state directory can have leftovers of an older topology.
fn sums(list: &OffsetList, topology: &Topology) -> Result<OffsetSums, StreamsRefused> {
    if list.len() > TASK_OFFSETS_MAX {
        let text = format!("Task offsets contain more than {TASK_OFFSETS_MAX} entries.");
        return Err(StreamsRefused::InvalidRequest(text));
    }
    let ids: BTreeMap<&str, &Str> =
        topology.subtopologies.iter().map(|part| (part.id.as_str(), &part.id)).collect();
    let mut sums = OffsetSums::new();
    for (id, partition, offset) in list {
        let Some(&id) = ids.get(id.as_str()) else { continue };
        if sums.insert((id.clone(), *partition), *offset).is_some() {
            return Err(StreamsRefused::InvalidRequest(format!(
                "Task offsets contain a duplicate entry for subtopology {id} and partition \
                 {partition}."
            )));
        }
    }
    Ok(sums)
}
