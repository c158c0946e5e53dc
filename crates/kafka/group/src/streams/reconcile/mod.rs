//! Reconciliation: how a member moves from its current to its target tasks. First it revokes tasks,
//! in its old epoch. Then it gets the target epoch and all tasks that no other member has
//! (kafka-semantics 129, 175).

use std::collections::{BTreeMap, BTreeSet};

use wire::Str;

use super::tasks::{ActiveTasks, AssignedTasks, TaskSets, Tasks};

/// The reconciliation state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The member has its target assignment.
    Stable,
    /// The member has to revoke tasks.
    UnrevokedTasks,
    /// The member waits for tasks that others have.
    UnreleasedTasks,
    /// A state of a newer broker.
    Unknown,
}

/// The current assignment of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CurrentAssignment {
    pub member_epoch: i32,
    /// The previous epoch.
    pub previous_member_epoch: i32,
    pub state: MemberState,
    pub assigned: AssignedTasks,
    /// Tasks that the member has to revoke.
    pub pending_revocation: AssignedTasks,
}

/// Finds the processes of a task.
pub(crate) trait Owners {
    fn active(&self, subtopology_id: &str, partition: i32) -> Option<&Str>;
    fn has_standby(&self, subtopology_id: &str, partition: i32, process_id: &str) -> bool;
    fn has_warmup(&self, subtopology_id: &str, partition: i32, process_id: &str) -> bool;
}

/// The input of a step.
#[derive(Clone, Copy)]
pub(crate) struct Goal<'a> {
    pub(crate) target_epoch: i32,
    pub(crate) target: &'a TaskSets,
    pub(crate) process_id: &'a Str,
    /// The tasks that the member reports; `None` if it reports none.
    pub(crate) owned: Option<&'a TaskSets>,
    pub(crate) owners: &'a dyn Owners,
}

/// The member's state was written by a newer broker, so the member has to rejoin.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fenced;

impl MemberState {
    /// The stored number.
    pub(crate) fn code(self) -> i8 {
        match self {
            Self::Stable => 1,
            Self::UnrevokedTasks => 2,
            Self::UnreleasedTasks => 3,
            Self::Unknown => 127,
        }
    }

    pub(crate) fn from_code(code: i8) -> Self {
        match code {
            1 => Self::Stable,
            2 => Self::UnrevokedTasks,
            3 => Self::UnreleasedTasks,
            _ => Self::Unknown,
        }
    }
}

impl Default for CurrentAssignment {
    /// A member that has just joined.
    fn default() -> Self {
        Self {
            member_epoch: 0,
            previous_member_epoch: 0,
            state: MemberState::Stable,
            assigned: AssignedTasks::default(),
            pending_revocation: AssignedTasks::default(),
        }
    }
}

impl CurrentAssignment {
    /// Whether the member has its target assignment.
    pub(crate) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.member_epoch == target_epoch
    }

    /// The next step towards the target. `None` if the member has to wait.
    pub(crate) fn reconcile(&self, goal: Goal<'_>) -> Result<Option<Self>, Fenced> {
        let epoch = match self.state {
            MemberState::Stable if self.member_epoch == goal.target_epoch => return Ok(None),
            MemberState::Stable | MemberState::UnreleasedTasks => self.member_epoch,
            MemberState::UnrevokedTasks => {
                // Tasks count as revoked when the member reports its tasks without them.
                let is_revoked =
                    goal.owned.is_some_and(|owned| !owned.contains_any(&self.pending_revocation));
                if !is_revoked {
                    return Ok(None);
                }
                self.member_epoch.saturating_add(1)
            }
            MemberState::Unknown if goal.owned.is_some_and(TaskSets::is_empty) => goal.target_epoch,
            MemberState::Unknown => return Err(Fenced),
        };
        let next = self.next(epoch, goal);
        Ok((next != *self).then_some(next))
    }

    fn next(&self, epoch: i32, goal: Goal<'_>) -> Self {
        let (active, mut standby, mut warmup) = self.differences(goal);
        // A task that stays with the member changes its role in place, so its stores stay open.
        let AssignedTasks { standby: standbys, warmup: warmups, .. } = &self.assigned;
        for (id, task) in each(&self.assigned.active_tasks()) {
            standby.grant(id, task);
        }
        for (id, task) in each(standbys).filter(|(id, task)| warmup.grant(id, *task)) {
            remove(&mut standby.revoked, id, task);
        }
        for (id, task) in each(warmups).filter(|(id, task)| standby.grant(id, *task)) {
            remove(&mut warmup.revoked, id, task);
        }
        let mut promoted = [(standbys, &mut standby), (warmups, &mut warmup)].map(|(own, role)| {
            let mut promoted = Tasks::new();
            for (id, task) in each(own).filter(|(id, task)| has(&goal.target.active, id, *task)) {
                remove(&mut role.revoked, id, task);
                promoted.entry(id.clone()).or_default().insert(task);
            }
            promoted
        });
        let is_waiting = active.is_waiting || standby.is_waiting || warmup.is_waiting;
        let sets = |active, standby, warmup| AssignedTasks { active, standby, warmup };
        let mut assigned = sets(active.kept, standby.kept, warmup.kept);
        let revoked = sets(active.revoked, standby.revoked, warmup.revoked);
        let has_revoked = goal.owned.is_none_or(|owned| owned.contains_any(&revoked));
        let must_revoke = !revoked.is_empty() && has_revoked;
        // A replica that becomes active keeps its role until the member gets the active task.
        for (id, tasks) in active.added.iter().filter(|_| !must_revoke) {
            for role in &mut promoted {
                for task in tasks.keys() {
                    remove(role, id, *task);
                }
            }
        }
        let [standbys, warmups] = promoted;
        assigned.merge(sets(ActiveTasks::new(), standbys, warmups));
        if must_revoke {
            return Self {
                member_epoch: epoch,
                previous_member_epoch: self.member_epoch,
                state: MemberState::UnrevokedTasks,
                assigned,
                pending_revocation: revoked,
            };
        }
        assigned.merge(sets(active.added, standby.added, warmup.added));
        Self {
            member_epoch: goal.target_epoch,
            previous_member_epoch: self.member_epoch,
            state: if is_waiting { MemberState::UnreleasedTasks } else { MemberState::Stable },
            assigned,
            pending_revocation: AssignedTasks::default(),
        }
    }

    /// The changes of the active, standby and warm-up tasks. A task is active in one process at
    /// most, and a process has it in one role at most.
    fn differences(&self, goal: Goal<'_>) -> (ActiveDifference, CopyDifference, CopyDifference) {
        let Goal { target, target_epoch, process_id, owners, .. } = goal;
        let own = &self.assigned;
        let runs = |id: &str, task| owners.active(id, task) == Some(process_id);
        // A sibling is another member in the same process.
        let sibling_runs = |id: &str, task| {
            runs(id, task) && !own.active.get(id).is_some_and(|own| own.contains_key(&task))
        };
        let sibling_has_standby = |id: &str, task| {
            owners.has_standby(id, task, process_id) && !has(&own.standby, id, task)
        };
        let sibling_has_warmup =
            |id: &str, task| owners.has_warmup(id, task, process_id) && !has(&own.warmup, id, task);
        let sibling_has_copy =
            |id: &str, task| sibling_has_standby(id, task) || sibling_has_warmup(id, task);
        (
            active_difference(&own.active, &target.active, target_epoch, |id, task| {
                owners.active(id, task).is_some() || sibling_has_copy(id, task)
            }),
            difference(&own.standby, &target.standby, |id, task| {
                sibling_runs(id, task) || sibling_has_copy(id, task)
            }),
            difference(&own.warmup, &target.warmup, |id, task| {
                runs(id, task) || sibling_has_copy(id, task)
            }),
        )
    }
}

fn each(tasks: &Tasks) -> impl Iterator<Item = (&Str, i32)> {
    tasks.iter().flat_map(|(id, tasks)| tasks.iter().map(move |task| (id, *task)))
}

fn has(tasks: &Tasks, id: &str, task: i32) -> bool {
    tasks.get(id).is_some_and(|tasks| tasks.contains(&task))
}

/// Returns whether the task was there.
fn remove(tasks: &mut Tasks, id: &str, task: i32) -> bool {
    let Some(partitions) = tasks.get_mut(id) else { return false };
    let was_there = partitions.remove(&task);
    if partitions.is_empty() {
        tasks.remove(id);
    }
    was_there
}

type ActiveDifference = Difference<BTreeMap<i32, i32>>;
type CopyDifference = Difference<BTreeSet<i32>>;

impl CopyDifference {
    /// Gives the member a new task without waiting for its revocations. Returns whether the task is
    /// one of its new ones.
    fn grant(&mut self, id: &Str, task: i32) -> bool {
        let is_new = remove(&mut self.added, id, task);
        if is_new {
            self.kept.entry(id.clone()).or_default().insert(task);
        }
        is_new
    }
}

/// The change of the tasks of one role.
struct Difference<T> {
    kept: BTreeMap<Str, T>,
    revoked: BTreeMap<Str, T>,
    added: BTreeMap<Str, T>,
    /// Another member still has a task of the target.
    is_waiting: bool,
}

fn difference(
    current: &Tasks,
    target: &Tasks,
    is_taken: impl Fn(&str, i32) -> bool,
) -> CopyDifference {
    let (mut kept, mut revoked, mut added) = (Tasks::new(), Tasks::new(), Tasks::new());
    let mut is_waiting = false;
    for (id, tasks) in current {
        for &task in tasks {
            let stays = target.get(id).is_some_and(|target| target.contains(&task));
            let list = if stays { &mut kept } else { &mut revoked };
            list.entry(id.clone()).or_default().insert(task);
        }
    }
    for (id, tasks) in target {
        let own = kept.get(id);
        for &task in tasks.iter().filter(|task| own.is_none_or(|own| !own.contains(task))) {
            if is_taken(id, task) {
                is_waiting = true;
            } else {
                added.entry(id.clone()).or_default().insert(task);
            }
        }
    }
    Difference { kept, revoked, added, is_waiting }
}

fn active_difference(
    current: &ActiveTasks,
    target: &Tasks,
    target_epoch: i32,
    is_taken: impl Fn(&str, i32) -> bool,
) -> ActiveDifference {
    let mut result = Difference {
        kept: ActiveTasks::new(),
        revoked: ActiveTasks::new(),
        added: ActiveTasks::new(),
        is_waiting: false,
    };
    for (id, tasks) in current {
        for (&task, &epoch) in tasks {
            let stays = target.get(id).is_some_and(|target| target.contains(&task));
            let list = if stays { &mut result.kept } else { &mut result.revoked };
            list.entry(id.clone()).or_default().insert(task, epoch);
        }
    }
    for (id, tasks) in target {
        let own = result.kept.get(id);
        for &task in tasks.iter().filter(|task| own.is_none_or(|own| !own.contains_key(task))) {
            if is_taken(id, task) {
                result.is_waiting = true;
            } else {
                result.added.entry(id.clone()).or_default().insert(task, target_epoch);
            }
        }
    }
    result
}

#[cfg(test)]
mod tests;
