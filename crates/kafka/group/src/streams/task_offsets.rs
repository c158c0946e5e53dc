//! The changelog offsets of a member's local task state, as it reports them. They are not stored.

use std::collections::BTreeMap;

use wire::Str;

use super::configure::ConfiguredTopology;
use super::request::{OffsetList, StreamsHeartbeat, StreamsRefused};
use crate::limits::TASK_OFFSETS_MAX;

/// The sum of a task's changelog offsets, by subtopology and partition.
pub type OffsetSums = BTreeMap<(Str, i32), i64>;

/// The last report of a member. It can include tasks that the member does not run, but whose state
/// is still in its directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskOffsets {
    /// The changelog offsets of the local state.
    pub offsets: OffsetSums,
    /// The end offsets of the changelogs.
    pub end_offsets: OffsetSums,
}

impl TaskOffsets {
    pub(super) fn entry_count(&self) -> usize {
        self.offsets.len() + self.end_offsets.len()
    }

    /// Replaces the lists that the heartbeat has.
    pub(super) fn updated(
        &self,
        request: &StreamsHeartbeat,
        topology: &ConfiguredTopology,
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

/// Leaves out unknown tasks: a state directory can have leftovers of an older topology.
fn sums(list: &OffsetList, topology: &ConfiguredTopology) -> Result<OffsetSums, StreamsRefused> {
    if list.len() > TASK_OFFSETS_MAX {
        let text = format!("Task offsets contain more than {TASK_OFFSETS_MAX} entries.");
        return Err(StreamsRefused::InvalidRequest(text));
    }
    let mut sums = OffsetSums::new();
    for (id, partition, offset) in list {
        let part = topology.subtopologies.get_key_value(id);
        let Some((id, _)) = part.filter(|(_, part)| (0..part.task_count).contains(partition))
        else {
            continue;
        };
        if sums.insert((id.clone(), *partition), *offset).is_some() {
            return Err(StreamsRefused::InvalidRequest(format!(
                "Task offsets contain a duplicate entry for subtopology {id} and partition \
                 {partition}."
            )));
        }
    }
    Ok(sums)
}
