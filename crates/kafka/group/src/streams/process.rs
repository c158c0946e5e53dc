//! A process in the input of the assignor: its members, and their new tasks.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};

use wire::Str;

use super::assign::TaskId;

/// A process and its members.
#[derive(Debug, Default)]
pub(super) struct Process {
    /// The values of the rack-aware tags, in the order of the setting.
    tags: Vec<Option<Str>>,
    members: Vec<Load>,
    tasks: HashSet<TaskId>,
    /// The number of tasks; a task can count twice.
    task_count: u64,
    /// Members by load. `None` after a member got a task in another way; that ends before tasks go
    /// to the least loaded.
    by_load: Option<BinaryHeap<Reverse<(u64, usize)>>>,
}

/// A member and its number of tasks.
#[derive(Debug)]
struct Load {
    member: usize,
    task_count: u64,
}

/// The member that gets the next task, and its new number of tasks.
#[derive(Debug)]
pub(super) struct Added {
    pub(super) member: usize,
    pub(super) task_count: u64,
}

impl Process {
    pub(super) fn new(tags: Vec<Option<Str>>) -> Self {
        Self { tags, ..Self::default() }
    }

    pub(super) fn tags(&self) -> &[Option<Str>] {
        &self.tags
    }

    /// The number of tags in which this process has a value that none of the others has.
    pub(super) fn new_tag_values(&self, others: &[Vec<Option<Str>>]) -> usize {
        let is_new = |(at, value): &(usize, &Option<Str>)| {
            value.is_some() && others.iter().all(|other| other.get(*at) != Some(value))
        };
        self.tags.iter().enumerate().filter(is_new).count()
    }

    /// Adds a member and returns its index in the process.
    pub(super) fn add_member(&mut self, member: usize) -> usize {
        self.members.push(Load { member, task_count: 0 });
        self.members.len() - 1
    }

    /// A number that grows with the tasks per member.
    pub(super) fn load(&self) -> u64 {
        // The bits of positive floats have the same order as the floats.
        (self.task_count as f64 / self.members.len() as f64).to_bits()
    }

    pub(super) fn has_task(&self, task: TaskId) -> bool {
        self.tasks.contains(&task)
    }

    pub(super) fn member_task_count(&self, place: usize) -> u64 {
        self.members[place].task_count
    }

    /// Gives the task to a member, and returns its new number of tasks.
    pub(super) fn add(&mut self, place: usize, task: TaskId) -> u64 {
        self.by_load = None;
        self.add_to(place, task)
    }

    /// Gives the task to the member with the fewest tasks.
    pub(super) fn add_to_least_loaded(&mut self, task: TaskId) -> Option<Added> {
        let heap = self.by_load.get_or_insert_with(|| {
            self.members
                .iter()
                .enumerate()
                .map(|(place, load)| Reverse((load.task_count, place)))
                .collect()
        });
        let Reverse((_, place)) = heap.pop()?;
        let task_count = self.add_to(place, task);
        if let Some(heap) = &mut self.by_load {
            heap.push(Reverse((task_count, place)));
        }
        Some(Added { member: self.members[place].member, task_count })
    }

    fn add_to(&mut self, place: usize, task: TaskId) -> u64 {
        self.tasks.insert(task);
        self.task_count += 1;
        let load = &mut self.members[place];
        load.task_count += 1;
        load.task_count
    }
}
