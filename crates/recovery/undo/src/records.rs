//! Brings back the records that DeleteRecords or a shorter retention has moved to the trash.

use std::collections::BTreeSet;

use change_history::{Change, Target};
use client_core::{Admin, Error, Partitions, RecordRestore};
use wire::{ErrorCode, Str};

use crate::Plan;
use crate::accident::Accident;
use crate::current::Current;
use crate::removals::{Found, Removals, RetentionChange, not_in_trash};
use crate::retention::is_retention;
use crate::spans::spans;
use crate::step::Step;

#[derive(Debug)]
pub(crate) enum Restore {
    Deleted(Vec<RecordRestore>),
    /// Planned again once the setting is back, since retention goes on until then.
    Expired {
        change: RetentionChange,
        shown: Vec<RecordRestore>,
    },
    /// Planned only once the topics are back, since the trash does not list their records until then.
    OfRestoredTopics(Removals),
}

impl Restore {
    pub(crate) async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        match self {
            Self::Deleted(all) => admin.restore_records(all).await,
            Self::Expired { change, shown } => {
                admin
                    .replan_and_restore_records(change.topic.as_deref(), change.undone(), shown)
                    .await
            }
            Self::OfRestoredTopics(removals) => Box::pin(plan_and_restore(admin, removals)).await,
        }
    }
}

async fn plan_and_restore(admin: &Admin, removals: &Removals) -> Result<(), Error> {
    for topic in removals.topics() {
        // Waits for the leaders.
        spans(admin, &Str::copy_from(topic)).await?;
    }
    let Found { deleted: mut all, expired, missing: mut losses } = removals.find(admin).await?;
    all.extend(expired.into_iter().flat_map(|it| it.1));
    admin.restore_records(&all).await?;
    all.retain(|it| !it.is_possible() || it.restorable_offset > it.wanted_offset);
    losses.extend(all.iter().map(RecordRestore::to_string));
    if losses.is_empty() {
        return Ok(());
    }
    Err(Error::Refused { code: ErrorCode::PolicyViolation, message: losses.join("\n") })
}

pub(crate) fn starts_compaction(change: &Change) -> bool {
    let compacts = |value: Option<&str>| value.is_some_and(|it| it.contains("compact"));
    compacts(change.new.as_deref()) && !compacts(change.old.as_deref())
}

/// Returns the log start offsets to which partitions are restored.
pub(crate) async fn plan(
    admin: &Admin,
    accident: &Accident<'_>,
    current: &Current,
    plan: &mut Plan,
) -> Result<Partitions<i64>, Error> {
    let (removals, of_restored_topics) = removals_of(accident, current, plan);
    let corrects_setting = !plan.steps.is_empty();
    let Found { deleted, expired, missing } = removals.find(admin).await?;
    let mut starts = Partitions::new();
    for restore in deleted.iter().chain(expired.iter().flat_map(|it| &it.1)) {
        if restore.is_possible() {
            starts.insert((restore.topic.clone(), restore.partition), restore.restorable_offset);
        }
    }
    plan.conflicts.extend(missing);
    describe(admin, &deleted, false, plan).await?;
    if deleted.iter().any(RecordRestore::is_possible) {
        plan.actions.push(Step::RestoreRecords(Restore::Deleted(deleted)));
    }
    if corrects_setting
        && !plan.is_period
        && expired.iter().any(|it| it.0.is_shorter)
        && expired.iter().all(|it| it.1.is_empty())
    {
        plan.notes.push("the trash has no records that this setting has removed".to_owned());
    }
    for (change, shown) in expired {
        describe(admin, &shown, corrects_setting, plan).await?;
        if corrects_setting || shown.iter().any(RecordRestore::is_possible) {
            plan.actions.push(Step::RestoreRecords(Restore::Expired { change, shown }));
        }
    }
    let topics = Vec::from_iter(of_restored_topics.topics()).join(", ");
    if !topics.is_empty() {
        let text =
            format!("restore the records that were removed from {topics} before the deletion");
        plan.add(text, Step::RestoreRecords(Restore::OfRestoredTopics(of_restored_topics)));
    }
    Ok(starts)
}

/// The removals in existing topics, and those in topics that the plan restores.
fn removals_of(
    accident: &Accident<'_>,
    current: &Current,
    plan: &mut Plan,
) -> (Removals, Removals) {
    let mut existing = Removals::default();
    let mut restored = Removals::default();
    for entry in &accident.entries {
        for change in &entry.changes {
            let target = &change.target;
            let is_removal = is_retention(target) || matches!(target, Target::Records { .. });
            if !is_removal || accident.is_of_temporary_topic(change, current) {
                continue;
            }
            match target.topic() {
                Some(topic) if !current.has(topic) => {
                    if let Target::Records { partition, .. } = target {
                        plan.conflicts.push(not_in_trash(topic, *partition));
                    }
                    continue;
                }
                Some(topic) if current.is_being_restored(topic) => {
                    restored.add(change, entry.time_ms, current)
                }
                _ => existing.add(change, entry.time_ms, current),
            }
            if starts_compaction(change) {
                plan.notes.push("records that compaction has removed do not come back".to_owned());
            }
        }
    }
    (existing, restored)
}

/// Whether no records return because they have left the trash. Other obstacles are temporary.
pub(crate) fn is_lost(restore: &RecordRestore) -> bool {
    let has_no_replica = restore.start_offset == i64::MAX;
    !restore.is_possible() && !has_no_replica && !restore.has_later_deletion
}

/// Adds a step for each partition to which records return, and says why none return to the others.
async fn describe(
    admin: &Admin,
    restores: &[RecordRestore],
    corrects_setting: bool,
    plan: &mut Plan,
) -> Result<(), Error> {
    for restore in restores {
        plan.lacks_records |= restore.restorable_offset > restore.wanted_offset;
        let lines = if restore.is_possible() {
            &mut plan.steps
        } else if corrects_setting && is_lost(restore) {
            // A conflict would leave the wrong setting in force, and it would remove further records.
            &mut plan.notes
        } else {
            &mut plan.conflicts
        };
        lines.push(restore.to_string());
    }
    let notes = other_copies(admin, restores, &plan.repeat_command()).await?;
    plan.notes.extend(notes);
    Ok(())
}

/// The records that an executed plan has called lost, and that have not returned after all.
/// [`Restore::execute`] reports the losses that the plan did not show.
pub(crate) async fn losses(admin: &Admin, plan: &Plan) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    for step in &plan.actions {
        let Step::RestoreRecords(Restore::Expired { change, shown }) = step else {
            continue;
        };
        let lost = shown.iter().filter(|it| is_lost(it));
        let lost = BTreeSet::from_iter(lost.map(|it| (it.topic_id, it.partition)));
        if lost.is_empty() {
            continue;
        }
        let mut left = admin.plan_record_restore(change.topic.as_deref(), change.undone()).await?;
        left.retain(|it| lost.contains(&(it.topic_id, it.partition)));
        lines.extend(left.iter().map(RecordRestore::to_string));
        lines.extend(other_copies(admin, &left, &plan.repeat_command()).await?);
        if !left.iter().all(is_lost) {
            lines.push(format!("To try again, run {}.", plan.repeat_command()));
        }
    }
    Ok(lines)
}

/// Only in-sync replicas offer their records. Names the others, where those may have more.
async fn other_copies(
    admin: &Admin,
    restores: &[RecordRestore],
    repeat_command: &str,
) -> Result<Vec<String>, Error> {
    let mut partial = Vec::from_iter(restores);
    partial.retain(|it| it.restorable_offset > it.wanted_offset);
    let mut notes = Vec::new();
    if partial.is_empty() {
        return Ok(notes);
    }
    let mut names = Vec::from_iter(partial.iter().map(|it| it.topic.clone()));
    names.dedup();
    let topics = admin.cluster().snapshot(Some(&names)).await?.topics;
    for RecordRestore { topic, partition, .. } in partial {
        let placed = topics.get(topic).and_then(|it| it.partitions.get(*partition as usize));
        let Some(placed) = placed else { continue };
        let mut brokers = placed.replica_nodes.clone();
        brokers.retain(|id| !placed.isr_nodes.contains(id));
        if !brokers.is_empty() {
            notes.push(format!(
                "{topic}-{partition}: brokers {brokers:?} are not in sync, and may have more \
                 records; once they are, run {repeat_command}"
            ));
        }
    }
    Ok(notes)
}
