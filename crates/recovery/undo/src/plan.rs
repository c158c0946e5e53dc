//! Decides which steps take changes back, and what is in their way.

use std::collections::BTreeSet;

use change_history::Entry;
use client_core::{Admin, BoxFuture};
use serde::{Deserialize, Serialize};

use crate::accident::{Accident, is_of_caller};
use crate::current::Current;
use crate::list::configured_group;
use crate::step::Step;
use crate::{
    Error, Listing, Services, ShownEntry, SkippedRecords, created, list, mark, older, presumed,
    records, retention, skips, switches, topics,
};

/// An older change needs its ID: the mistake that the caller means is probably not in the history.
const LAST_CHANGE_AGE_MAX_MS: i64 = 86_400_000;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// `None` is the caller's last change.
    pub id: Option<String>,
    /// Undoes all of the caller's changes from that one on.
    pub with_later: bool,
    /// Instead of an ID: undoes all of the caller's changes that are at most this old.
    #[serde(skip)]
    pub age_max_ms: Option<i64>,
    /// Another name for a deleted topic.
    pub new_name: Option<String>,
    /// A deleted topic replaces the new topic of its name, and gets that one's records after its own.
    pub append: bool,
    /// Sets the groups that have skipped the restored records back to them.
    pub reset_groups: bool,
    /// Executes the steps despite conflicts.
    pub force: bool,
}

#[derive(Debug, Serialize)]
pub struct Plan {
    /// The oldest of the changes that are undone.
    pub change: ShownEntry,
    /// The others, in their order.
    pub later_changes: Vec<ShownEntry>,
    /// What the undo does. Empty without conflicts if the change is undone already.
    pub steps: Vec<String>,
    /// Later changes that the undo would overwrite, and parts that it cannot take back.
    pub conflicts: Vec<String>,
    /// What the steps may destroy.
    pub warnings: Vec<String>,
    pub notes: Vec<String>,
    /// The groups that `reset_groups` of [`Options`] sets back.
    pub skipped: Vec<SkippedRecords>,
    /// The name of a deleted topic is in use, so [`Options`] needs `new_name` or `append`.
    pub is_name_in_use: bool,
    /// The plan is for all of the caller's changes since `change`.
    pub is_period: bool,
    /// Some of the removed records have left the trash, and do not return.
    #[serde(skip)]
    pub lacks_records: bool,
    #[serde(skip)]
    pub(crate) actions: Vec<Step>,
    #[serde(skip)]
    pub(crate) force: bool,
    #[serde(skip)]
    pub(crate) resets_groups: bool,
    /// The IDs of the caller's entries before the undo.
    #[serde(skip)]
    earlier_ids: BTreeSet<String>,
}

/// Plans an undo without changing anything.
///
/// # Errors
/// There is no such change, or the current values cannot be read.
pub fn plan<'a>(admin: &'a Admin, options: &'a Options) -> BoxFuture<'a, Result<Plan, Error>> {
    Box::pin(async move {
        let Listing { entries: mut history, warnings: mut notes, undos } = list(admin).await?;
        let earlier_ids = history.iter().filter(|it| it.is_own).map(|it| it.id.clone()).collect();
        let now_ms = admin.cluster().env().clock().wall_ms();
        let mut at = first_entry(&history, options, now_ms)?;
        let is_period = options.with_later || options.age_max_ms.is_some();
        let is_last = options.id.is_none() && !is_period;
        if is_last {
            notes.extend(Box::pin(presumed::leave_out(admin, &mut history, true)).await);
            at = first_entry(&history, options, now_ms)?;
        } else if is_period {
            // A change that the caller has named is meant.
            let unnamed = &mut history[at + usize::from(options.id.is_some())..];
            notes.extend(Box::pin(presumed::leave_out(admin, unnamed, false)).await);
        }
        let is_old = now_ms - history[at].time_ms > LAST_CHANGE_AGE_MAX_MS;
        let mut accident = if is_period {
            Accident::of_period(&history, at)
        } else {
            Accident::of_entry(&history, at)
        };
        let mut current = Current::read(admin, &accident.values).await?;
        if !is_period
            && let Some(typo) =
                Box::pin(retention::corrected_typo(admin, &history, at, &current)).await?
        {
            notes.push(describe_correction(&history[typo], &history[at], is_last));
            if is_last {
                accident = Accident::of_records(&history[typo]);
                at = typo;
            }
        }
        let mut plan = Plan { earlier_ids, ..Plan::new(&accident, options, notes)? };
        let id = &history[at].id;
        if is_last && undos.contains(id) {
            plan.conflicts.clear();
            plan.notes
                .push(format!("your last change is an undo; to revert it, run `ottla undo {id}`"));
        } else {
            if is_last && is_old {
                plan.conflicts.push("your last change is over a day old; pass its ID".to_owned());
            }
            Box::pin(plan.add_steps(admin, &history, accident, &mut current, options)).await?;
        }
        if is_last && options.reset_groups && plan.skipped.is_empty() {
            let text = "your last change has made no group skip records; to set back the groups of \
                        an earlier one, pass its ID";
            plan.conflicts.push(text.to_owned());
        }
        if is_last
            && let Some(older) = Box::pin(older::next_older(admin, &history, at, &current)).await
        {
            let ShownEntry { id, summary, .. } = ShownEntry::of(older);
            plan.notes.push(format!("to go further back, run `ottla undo {id}` ({summary})"));
        }
        Ok(plan)
    })
}

/// The position of the oldest entry to undo.
fn first_entry(history: &[Entry], options: &Options, now_ms: i64) -> Result<usize, Error> {
    match (&options.id, options.age_max_ms) {
        (Some(id), _) => history
            .iter()
            .rposition(|it| it.id == *id)
            .ok_or_else(|| Error::UnknownChange(id.clone())),
        (None, Some(age_ms)) => {
            history.iter().position(|it| now_ms - it.time_ms <= age_ms).ok_or(Error::EmptyPeriod)
        }
        (None, None) => history.iter().rposition(is_of_caller).ok_or(Error::NoOwnChange),
    }
}

fn describe_correction(typo: &Entry, correction: &Entry, is_typo_undone: bool) -> String {
    if is_typo_undone {
        format!(
            "change {} has corrected this setting already, so only the records are restored; to undo the correction, pass its ID",
            correction.id
        )
    } else {
        format!(
            "this change has corrected change {}; to restore the removed records, undo that one",
            typo.id
        )
    }
}

fn incomplete(reason: String) -> Error {
    Error::Incomplete(Box::new(Error::Rejected(reason)))
}

impl Plan {
    fn new(accident: &Accident<'_>, options: &Options, notes: Vec<String>) -> Result<Self, Error> {
        let mut conflicts = accident.conflicts.clone();
        for entry in accident.entries.iter().filter(|it| it.is_partial) {
            let change = if accident.is_period {
                format!("change {}", entry.id)
            } else {
                "the change".to_owned()
            };
            conflicts.push(format!(
                "only a part of {change} is known: it was too large, or you may not see the rest"
            ));
        }
        let mut shown = accident.entries.iter().map(|it| ShownEntry::of(it));
        Ok(Self {
            change: shown.next().ok_or(Error::EmptyPeriod)?,
            later_changes: shown.collect(),
            steps: Vec::new(),
            conflicts,
            warnings: Vec::new(),
            notes,
            skipped: Vec::new(),
            is_name_in_use: false,
            is_period: accident.is_period,
            lacks_records: false,
            actions: Vec::new(),
            force: options.force,
            resets_groups: options.reset_groups,
            earlier_ids: BTreeSet::new(),
        })
    }

    async fn add_steps(
        &mut self,
        admin: &Admin,
        history: &[Entry],
        mut accident: Accident<'_>,
        current: &mut Current,
        options: &Options,
    ) -> Result<(), Error> {
        let deletes_queue = |entry: &&Entry| {
            entry.changes.iter().any(|it| configured_group(it).is_some())
                && !topics::changes(entry, &[]).is_empty()
        };
        if accident.entries.iter().any(deletes_queue) {
            self.notes
                .push("the queue's offsets in its deleted topics do not come back".to_owned());
        }
        let mut unused = Vec::new();
        if accident.is_period {
            unused = Box::pin(created::plan(admin, &mut accident, current, self)).await;
        }
        // A rename that has taken the name of a deleted topic is undone before that is restored.
        let (first, mut last) = std::mem::take(&mut accident.switches)
            .into_iter()
            .partition::<Vec<_>, _>(|it| switches::has_taken_name(it, &accident.topics));
        Box::pin(switches::plan(admin, &first, current, self)).await?;
        Box::pin(topics::plan(admin, &accident.topics, current, options, self)).await?;
        accident.drop_values_of_temporary_topics(current);
        self.add_values(&accident, current);
        // After the settings, or the wrong retention would delete the records again.
        let starts = Box::pin(records::plan(admin, &accident, current, self)).await?;
        Box::pin(skips::plan(admin, history, &accident, starts, current, self)).await?;
        for name in unused {
            // A new topic that is deleted needs no other name.
            let id = current.id_of(&name).cloned();
            current.topics.retain(|other, _| Some(other) != id.as_ref());
            last.retain(|it| it.target.topic().map(|it| &it.id) != id.as_ref());
            created::delete(name, self);
        }
        Box::pin(switches::plan(admin, &last, current, self)).await?;
        Ok(())
    }

    pub(crate) fn add(&mut self, description: String, step: Step) {
        self.steps.push(description);
        step.add_to(&mut self.actions);
    }

    /// The command that plans this undo again. It has the change's ID: without one, it would do
    /// nothing, and a period would begin later.
    pub fn command(&self, resets_groups: bool) -> String {
        let since = if self.is_period { "--since " } else { "" };
        let reset = if resets_groups { " --reset-groups" } else { "" };
        format!("`ottla undo {since}{}{reset} --execute`", self.change.id)
    }

    pub(crate) fn repeat_command(&self) -> String {
        self.command(self.resets_groups)
    }

    /// Makes the inverse change.
    ///
    /// # Errors
    /// There are conflicts, a step fails, or records that a corrected setting has removed are lost.
    pub fn execute<'a>(
        &'a self,
        admin: &'a Admin,
        services: &'a dyn Services,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            // Among many topics, one whose name is in use can be left in the trash.
            let needs_name = self.is_name_in_use && !self.is_period;
            let may_force = self.force && !self.actions.is_empty() && !needs_name;
            if !self.conflicts.is_empty() && !may_force {
                return Err(Error::Conflicts);
            }
            let executed = Box::pin(self.execute_steps(admin, services)).await;
            if self.actions.is_empty() {
                return executed;
            }
            // Also after a failure, since some steps may have been made.
            let marked = Box::pin(mark::mark_undo(admin, &self.earlier_ids)).await;
            executed?;
            marked.map_err(|error| Error::Unmarked(Box::new(error)))
        })
    }

    async fn execute_steps(&self, admin: &Admin, services: &dyn Services) -> Result<(), Error> {
        for (done, step) in self.actions.iter().enumerate() {
            let is_repeatable =
                self.is_period || self.resets_groups || matches!(step, Step::RestoreRecords(_));
            match Box::pin(step.execute(admin, services)).await {
                Err(error @ Error::Incomplete(_)) => return Err(error),
                Err(error) if done > 0 && is_repeatable => {
                    let command = self.repeat_command();
                    return Err(incomplete(format!("{error}\nTo try again, run {command}.")));
                }
                Err(error) if done > 0 => return Err(Error::Incomplete(Box::new(error))),
                result => result?,
            }
        }
        if self.force {
            return Ok(());
        }
        match Box::pin(records::losses(admin, self)).await {
            Ok(losses) if losses.is_empty() => Ok(()),
            Ok(losses) => Err(incomplete(losses.join("\n"))),
            Err(error) => Err(Error::Incomplete(Box::new(error.into()))),
        }
    }
}
