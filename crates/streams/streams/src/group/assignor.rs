//! The assignment that the leader of a classic group computes, and the text that members exchange.

use std::collections::BTreeSet;

use sorting::SharedSort as _;
use streams_core::TaskId;

use super::TaskSets;
use crate::HostInfo;

/// A member with its tasks: those that it had when it joins, and those that it gets afterwards.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Seat {
    pub(super) process_id: String,
    pub(super) host: Option<HostInfo>,
    pub(super) tasks: TaskSets,
}

impl Seat {
    /// Returns one line: process id, endpoint, active tasks and standby tasks.
    pub(super) fn encode(&self) -> String {
        let list = |ids: &BTreeSet<TaskId>| Vec::from_iter(ids.iter().map(TaskId::to_string));
        let (active, standby) = (list(&self.tasks.active), list(&self.tasks.standby));
        let host = self.host.as_ref().map(HostInfo::to_string).unwrap_or_default();
        format!("{} {host} {} {}", self.process_id, active.join(","), standby.join(","))
    }

    pub(super) fn decode(line: &str) -> Option<Self> {
        let [process_id, host, active, standby] = line.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let id = |text: &str| {
            let (subtopology, partition) = text.split_once('_')?;
            Some(TaskId {
                subtopology: subtopology.parse().ok()?,
                partition: partition.parse().ok()?,
            })
        };
        let list = |text: &str| text.split_terminator(',').map(id).collect::<Option<_>>();
        let tasks = TaskSets { active: list(active)?, standby: list(standby)? };
        Some(Self { process_id: process_id.to_owned(), host: host.parse().ok(), tasks })
    }
}

/// Returns the tasks of each seat. Active tasks are spread evenly, and stay where they or a standby
/// were as far as that allows. The replicas of a stateful task are in different processes.
pub(super) fn assign(seats: &[Seat], tasks: &[(TaskId, bool)], standbys: usize) -> Vec<TaskSets> {
    let mut result = vec![TaskSets::default(); seats.len()];
    let quota = tasks.len() / seats.len().max(1);
    let mut spare = tasks.len() % seats.len().max(1);
    let mut unassigned: Vec<TaskId> = tasks.iter().map(|(id, _)| *id).collect();
    // Each seat's first tasks are then of different sub-topologies.
    unassigned.shared_sort_by_key(|id| (id.partition, id.subtopology));
    let preferences: [fn(&Seat, &TaskId) -> bool; 3] = [
        |seat, id| seat.tasks.active.contains(id),
        |seat, id| seat.tasks.standby.contains(id),
        |_, _| true,
    ];
    for prefers in preferences {
        unassigned.retain(|id| {
            let has_room = |at: &usize| result[*at].active.len() < quota + usize::from(spare > 0);
            let candidates =
                (0..seats.len()).filter(|at| prefers(&seats[*at], id)).filter(has_room);
            let same = |at: usize| {
                result[at].active.iter().filter(|own| own.subtopology == id.subtopology).count()
            };
            let Some(at) = candidates.min_by_key(|at| (result[*at].active.len(), same(*at))) else {
                return true;
            };
            spare -= usize::from(result[at].active.len() == quota);
            !result[at].active.insert(*id)
        });
    }
    let stateful = tasks.iter().filter(|(_, is_stateful)| *is_stateful);
    for (id, _) in stateful.flat_map(|task| std::iter::repeat_n(task, standbys.min(seats.len()))) {
        let holders = seats.iter().zip(&result).filter(|(_, tasks)| tasks.contains(id));
        let taken: Vec<_> = holders.map(|(seat, _)| &seat.process_id).collect();
        let free = (0..seats.len()).filter(|at| !taken.contains(&&seats[*at].process_id));
        let cost = |at: &usize| (!seats[*at].tasks.contains(id), result[*at].all().count());
        if let Some(at) = free.min_by_key(cost) {
            result[at].standby.insert(*id);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_are_complete_balanced_and_sticky() {
        let random = env::Random::seeded(1);
        for _ in 0..300 {
            let task =
                |n: u64| (TaskId { subtopology: n as u32 % 2, partition: n as i32 / 2 }, n < 9);
            let tasks: Vec<_> = (0..random.below(14)).map(task).collect();
            let seat = |_| Seat { process_id: random.below(3).to_string(), ..Seat::default() };
            let mut seats: Vec<_> = (0..=random.below(5)).map(seat).collect();
            let first = assign(&seats, &tasks, 1);
            let processes = BTreeSet::from_iter(seats.iter().map(|seat| &seat.process_id)).len();
            for (id, is_stateful) in &tasks {
                let holders = seats.iter().zip(&first).filter(|(_, tasks)| tasks.contains(id));
                let holders = BTreeSet::from_iter(holders.map(|(seat, _)| &seat.process_id));
                assert_eq!(holders.len(), if *is_stateful { processes.min(2) } else { 1 });
                assert_eq!(first.iter().filter(|own| own.active.contains(id)).count(), 1);
            }
            let sizes = || first.iter().map(|own| own.active.len());
            assert!(sizes().max().unwrap() - sizes().min().unwrap() <= 1);
            seats.iter_mut().zip(&first).for_each(|(seat, own)| seat.tasks = own.clone());
            assert_eq!(assign(&seats, &tasks, 1), first);
            for seat in &seats {
                let mut line = seat.encode();
                assert_eq!(Seat::decode(&line).as_ref(), Some(seat));
                line.insert(random.below(line.len() as u64) as usize, ' ');
                assert_eq!(Seat::decode(&line), None);
            }
        }
    }
}
