//! The `sticky` assignor of Apache Kafka 4.4. Tasks stay where they are if the balance allows it,
//! and otherwise move to a member that has their state. Processes get equal shares, and so do the
//! members of a process. Unlike Kafka's, it spreads standbys over the values of client tags.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};

use wire::Str;

use super::configure::ConfiguredSubtopology;
use super::member::MemberMetadata;
use super::process::{Added, Process};
use super::target::AssignmentConfigs;
use super::task_offsets::OffsetSums;
use super::tasks::{AssignedTasks, TaskSets, Tasks};

/// A member in the input of the assignor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberSpec<'a> {
    pub(crate) metadata: &'a MemberMetadata,
    /// The current assignment.
    pub(crate) tasks: &'a AssignedTasks,
    /// The offsets of the member's local state, if it has reported them.
    pub(crate) offsets: Option<&'a OffsetSums>,
}

/// A task: the index of its subtopology, ordered by id, and its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct TaskId {
    part: u32,
    partition: i32,
}

/// The target of every member. Like Apache Kafka 4.4, it assigns no warm-up tasks.
pub(crate) fn assign(
    members: &BTreeMap<&Str, MemberSpec<'_>>,
    subtopologies: &BTreeMap<Str, ConfiguredSubtopology>,
    configs: &AssignmentConfigs,
) -> BTreeMap<Str, TaskSets> {
    let standby_replicas = configs.standby_replicas;
    let mut assignor = Assignor::new(members, subtopologies, configs);
    assignor.assign_active(task_ids(subtopologies, false));
    if standby_replicas > 0 {
        assignor.assign_standby(task_ids(subtopologies, true), standby_replicas);
    }
    let ids: Vec<&Str> = subtopologies.keys().collect();
    let sets = assignor.members.into_iter().map(|member| TaskSets {
        active: by_subtopology(&member.active, &ids),
        standby: by_subtopology(&member.standby, &ids),
        warmup: Tasks::new(),
    });
    members.keys().map(|id| (*id).clone()).zip(sets).collect()
}

fn task_ids(parts: &BTreeMap<Str, ConfiguredSubtopology>, only_stateful: bool) -> Vec<TaskId> {
    (0u32..)
        .zip(parts.values())
        .filter(|(_, part)| !only_stateful || !part.state_changelog_topics.is_empty())
        .flat_map(|(place, part)| {
            (0..part.task_count).map(move |partition| TaskId { part: place, partition })
        })
        .collect()
}

fn by_subtopology(tasks: &[TaskId], ids: &[&Str]) -> Tasks {
    let mut sets = Tasks::new();
    for task in tasks {
        if let Some(id) = ids.get(task.part as usize) {
            sets.entry((*id).clone()).or_default().insert(task.partition);
        }
    }
    sets
}

/// A member with its process and its new tasks.
#[derive(Debug)]
struct Member {
    process: usize,
    /// The member's index in the process.
    place: usize,
    active: Vec<TaskId>,
    standby: Vec<TaskId>,
}

/// The number of tasks that a member may have, so that members are balanced. When a member is full,
/// the shares of the others are computed again.
#[derive(Debug)]
struct Quota {
    tasks: u64,
    members: u64,
    per_member: u64,
}

impl Quota {
    fn new(tasks: u64, members: u64) -> Self {
        Self { tasks, members, per_member: share(tasks, members) }
    }

    fn taken(&mut self, task_count: u64) {
        if task_count == self.per_member {
            self.members = self.members.saturating_sub(1);
            self.tasks = self.tasks.saturating_sub(task_count);
            self.per_member = share(self.tasks, self.members);
        }
    }
}

fn share(tasks: u64, members: u64) -> u64 {
    if members == 0 { 0 } else { tasks.div_ceil(members) }
}

#[derive(Debug)]
struct Assignor {
    members: Vec<Member>,
    processes: Vec<Process>,
    active_quota: Quota,
    total_quota: Quota,
    active_before: HashMap<TaskId, usize>,
    /// The members that have state of a task: standbys first, then by their offsets.
    standby_before: HashMap<TaskId, Vec<usize>>,
    is_rack_aware: bool,
}

impl Assignor {
    fn new(
        members: &BTreeMap<&Str, MemberSpec<'_>>,
        parts: &BTreeMap<Str, ConfiguredSubtopology>,
        configs: &AssignmentConfigs,
    ) -> Self {
        let tasks = |part: &ConfiguredSubtopology| u64::try_from(part.task_count).unwrap_or(0);
        let active: u64 = parts.values().map(tasks).sum();
        let stateful = parts.values().filter(|part| !part.state_changelog_topics.is_empty());
        let standby = stateful.map(tasks).sum::<u64>() * u64::from(configs.standby_replicas);
        let count = members.len() as u64;
        let places: HashMap<&Str, u32> = parts.keys().zip(0..).collect();
        let mut assignor = Self {
            members: Vec::with_capacity(members.len()),
            processes: Vec::new(),
            active_quota: Quota::new(active, count),
            total_quota: Quota::new(active + standby, count),
            active_before: HashMap::new(),
            standby_before: members_with_state(members, &places),
            is_rack_aware: !configs.rack_aware_tags.is_empty(),
        };
        let mut process_of: HashMap<&Str, usize> = HashMap::new();
        for (index, spec) in members.values().enumerate() {
            let MemberMetadata { process_id, client_tags, .. } = spec.metadata;
            let process = *process_of.entry(process_id).or_insert(assignor.processes.len());
            if process == assignor.processes.len() {
                let tags = configs.rack_aware_tags.iter().map(|tag| client_tags.get(tag).cloned());
                assignor.processes.push(Process::new(tags.collect()));
            }
            let place = assignor.processes[process].add_member(index);
            let (active, standby) = (Vec::new(), Vec::new());
            assignor.members.push(Member { process, place, active, standby });
            for task in known_tasks(&spec.tasks.active_tasks(), &places) {
                assignor.active_before.insert(task, index);
            }
        }
        assignor
    }

    fn assign_active(&mut self, mut tasks: Vec<TaskId>) {
        // Tasks of the same partition are next to each other.
        tasks.sort_by_key(|task| (task.partition, task.part));
        tasks.retain(|task| {
            let before = self.active_before.get(task).copied();
            !self.keep_active(*task, before)
        });
        tasks.retain(|task| {
            let before = self.standby_before.get(task).map(Vec::as_slice).unwrap_or_default();
            let before = self.least_loaded(before.iter().copied());
            !self.keep_active(*task, before)
        });
        tasks.sort_by_key(|task| (task.part, task.partition));
        let mut queue = self.queue();
        for task in tasks {
            let Some(Reverse((_, process))) = queue.pop() else { return };
            if let Some(added) = self.processes[process].add_to_least_loaded(task) {
                self.members[added.member].active.push(task);
                self.active_taken(added.task_count);
            }
            queue.push(Reverse((self.processes[process].load(), process)));
        }
    }

    /// Gives the task to a member that had it before, if one has room.
    fn keep_active(&mut self, task: TaskId, member: Option<usize>) -> bool {
        let Some(member) = member else { return false };
        if self.task_count(member) >= self.active_quota.per_member {
            return false;
        }
        let Member { process, place, .. } = self.members[member];
        let task_count = self.processes[process].add(place, task);
        self.members[member].active.push(task);
        self.active_taken(task_count);
        true
    }

    fn active_taken(&mut self, task_count: u64) {
        self.active_quota.taken(task_count);
        self.total_quota.taken(task_count);
    }

    fn assign_standby(&mut self, mut tasks: Vec<TaskId>, replicas: u32) {
        tasks.sort_by_key(|task| Reverse((task.partition, task.part)));
        let mut left = Vec::new();
        for task in tasks {
            let kept = (0..replicas).take_while(|_| self.keep_standby(task)).count();
            let missing = replicas as usize - kept;
            if missing > 0 {
                left.push((task, missing));
            }
        }
        left.sort_by_key(|(task, _)| Reverse(*task));
        let mut queue = self.queue();
        for (task, missing) in left {
            for _ in 0..missing {
                // There are not enough processes for all standbys of the task.
                let Some(added) = self.add_standby(task, &mut queue) else { break };
                self.members[added.member].standby.push(task);
                self.total_quota.taken(added.task_count);
            }
        }
    }

    /// Returns a predicate for which processes may get the next standby of a task: those that do
    /// not have the task, and among them those that add the most new tag values.
    fn takers(&self, task: TaskId) -> impl Fn(&Process) -> bool + use<> {
        let processes = self.processes.iter().filter(|_| self.is_rack_aware);
        let (holders, others): (Vec<_>, Vec<_>) = processes.partition(|it| it.has_task(task));
        let taken: Vec<_> = holders.into_iter().map(|holder| holder.tags().to_vec()).collect();
        let most = others.into_iter().map(|process| process.new_tag_values(&taken)).max();
        move |process| {
            !process.has_task(task) && most.is_none_or(|it| process.new_tag_values(&taken) == it)
        }
    }

    /// Gives the standby to a member that has the state already, and room.
    fn keep_standby(&mut self, task: TaskId) -> bool {
        let may_take = self.takers(task);
        let may_take = |member: &usize| may_take(self.process_of(*member));
        let active = self.active_before.get(&task).copied().filter(may_take);
        let fits = |assignor: &Self, member: &usize| {
            assignor.task_count(*member) < assignor.total_quota.per_member
        };
        let member = active.filter(|member| fits(self, member)).or_else(|| {
            let before = self.standby_before.get(&task)?.iter().copied().filter(may_take);
            self.least_loaded(before).filter(|member| fits(self, member))
        });
        let Some(member) = member else { return false };
        let Member { process, place, .. } = self.members[member];
        let task_count = self.processes[process].add(place, task);
        self.members[member].standby.push(task);
        self.total_quota.taken(task_count);
        true
    }

    /// Gives the standby to the least loaded process that may take it.
    fn add_standby(
        &mut self,
        task: TaskId,
        queue: &mut BinaryHeap<Reverse<(u64, usize)>>,
    ) -> Option<Added> {
        let may_take = self.takers(task);
        let mut passed = Vec::new();
        let mut added = None;
        while let Some(Reverse((load, process))) = queue.pop() {
            if !may_take(&self.processes[process]) {
                passed.push(Reverse((load, process)));
                continue;
            }
            added = self.processes[process].add_to_least_loaded(task);
            passed.push(Reverse((self.processes[process].load(), process)));
            break;
        }
        queue.extend(passed);
        added
    }

    /// The first member, unless a later one has a lower load in both its process and itself.
    fn least_loaded(&self, members: impl Iterator<Item = usize>) -> Option<usize> {
        let load = |member: usize| (self.process_of(member).load(), self.task_count(member));
        members.reduce(|candidate, member| {
            let ((process, own), (least_process, least)) = (load(member), load(candidate));
            if process < least_process && own < least { member } else { candidate }
        })
    }

    fn queue(&self) -> BinaryHeap<Reverse<(u64, usize)>> {
        self.processes.iter().zip(0..).map(|(process, at)| Reverse((process.load(), at))).collect()
    }

    fn process_of(&self, member: usize) -> &Process {
        &self.processes[self.members[member].process]
    }

    fn task_count(&self, member: usize) -> u64 {
        self.process_of(member).member_task_count(self.members[member].place)
    }
}

fn members_with_state(
    members: &BTreeMap<&Str, MemberSpec<'_>>,
    places: &HashMap<&Str, u32>,
) -> HashMap<TaskId, Vec<usize>> {
    let mut ranked: HashMap<TaskId, Vec<_>> = HashMap::new();
    for (index, spec) in members.values().enumerate() {
        let mut ranks: HashMap<TaskId, (bool, i64)> =
            known_tasks(&spec.tasks.standby, places).map(|task| (task, (true, 0))).collect();
        for ((id, partition), offset) in spec.offsets.into_iter().flatten() {
            if let Some(&part) = places.get(id) {
                ranks.entry(TaskId { part, partition: *partition }).or_default().1 = *offset;
            }
        }
        for (task, rank) in ranks {
            ranked.entry(task).or_default().push((Reverse(rank), index));
        }
    }
    let in_order = ranked.into_iter().map(|(task, mut members)| {
        members.sort_unstable();
        (task, members.into_iter().map(|(_, member)| member).collect())
    });
    in_order.collect()
}

fn known_tasks<'a>(
    tasks: &'a Tasks,
    places: &'a HashMap<&Str, u32>,
) -> impl Iterator<Item = TaskId> + 'a {
    tasks.iter().filter_map(|(id, partitions)| Some((*places.get(id)?, partitions))).flat_map(
        |(part, partitions)| partitions.iter().map(move |&partition| TaskId { part, partition }),
    )
}

#[cfg(test)]
mod tests;
