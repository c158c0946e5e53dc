//! Brings back the records that DeleteRecords or a shorter retention has moved to the trash.

use std::collections::BTreeSet;

use change_history::{Change, Entry, Target};
use client_core::{Admin, Error, RecordRestore, Undone};

use crate::Plan;
use crate::current::Current;
use crate::step::Step;

#[derive(Debug)]
pub(crate) enum Restore {
    Deleted(Vec<RecordRestore>),
    /// Planned again once the setting is back, since retention goes on until then. Without a topic,
    /// the setting is a default.
    Expired {
        topic: Option<String>,
        time_ms: i64,
        shown: Vec<RecordRestore>,
    },
}

impl Restore {
    pub(crate) async fn execute(&self, admin: &Admin) -> Result<(), Error> {
        match self {
            Self::Deleted(all) => admin.restore_records(all).await,
            Self::Expired { topic, time_ms, shown } => {
                let undone = Undone::Retention { time_ms: *time_ms };
                admin.replan_and_restore_records(topic.as_deref(), undone, shown).await
            }
        }
    }
}

fn is_retention(key: &str) -> bool {
    let key = key.strip_prefix("log.").unwrap_or(key);
    key.starts_with("retention.") || key == "cleanup.policy"
}

fn starts_compaction(change: &Change) -> bool {
    let compacts = |value: Option<&str>| value.is_some_and(|it| it.contains("compact"));
    compacts(change.new.as_deref()) && !compacts(change.old.as_deref())
}

pub(crate) async fn plan(
    admin: &Admin,
    entry: &Entry,
    current: &Current,
    plan: &mut Plan,
) -> Result<(), Error> {
    let (mut deleted, mut expired) = (Vec::new(), BTreeSet::new());
    for change in &entry.changes {
        match &change.target {
            Target::Records { topic, partition } => {
                let mut found = Vec::new();
                let old = change.old.as_deref().and_then(|it| it.parse::<i64>().ok());
                if let Some(start_offset) = old.filter(|_| current.has(topic)) {
                    let undone = Undone::Deletion { partition: *partition, start_offset };
                    found = admin.plan_record_restore(Some(topic.name.as_str()), undone).await?;
                }
                if found.is_empty() {
                    plan.conflicts.push(format!(
                        "the records of {}-{partition} are not in the trash",
                        topic.name
                    ));
                }
                deleted.extend(found);
            }
            Target::TopicSetting { topic, key } if is_retention(key) && current.has(topic) => {
                expired.insert(Some(topic.name.clone()));
            }
            Target::Setting { key, .. } if is_retention(key) => _ = expired.insert(None),
            _ => continue,
        }
        if starts_compaction(change) {
            plan.notes.push("records that compaction has removed do not come back".to_owned());
        }
    }
    if describe(&deleted, plan) {
        plan.actions.push(Step::RestoreRecords(Restore::Deleted(deleted)));
    }
    let time_ms = entry.time_ms;
    for topic in expired {
        let found =
            admin.plan_record_restore(topic.as_deref(), Undone::Retention { time_ms }).await?;
        if found.is_empty() && !plan.steps.is_empty() {
            plan.notes.push("the trash has no records that this setting has removed".to_owned());
        }
        if describe(&found, plan) || !plan.steps.is_empty() {
            plan.actions.push(Step::RestoreRecords(Restore::Expired {
                topic,
                time_ms,
                shown: found,
            }));
        }
    }
    Ok(())
}

/// Returns whether any records come back.
fn describe(restores: &[RecordRestore], plan: &mut Plan) -> bool {
    for restore in restores {
        let lines = if restore.is_possible() { &mut plan.steps } else { &mut plan.conflicts };
        lines.push(restore.to_string());
    }
    restores.iter().any(RecordRestore::is_possible)
}
