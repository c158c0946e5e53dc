//! What connectors know of their tables: their states, and the later names of hidden columns.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use connector::{Settings, TablePhase, TableState, rule};
use job_status::{JobState, JobStatus, StaleTable};

use super::Herder;
use crate::copy::COPY;

/// A job's reason names so many failed tables.
const NAMED_MAX: usize = 3;

/// A digest of the phases, and of the positions at which the tables' last loads have ended.
fn version(states: &BTreeMap<String, TableState>) -> u32 {
    let mut hasher = DefaultHasher::new();
    for (topic, state) in states {
        // A table that an earlier release has loaded gets its state with its first change.
        if state.phase != TablePhase::Live || !state.position.is_empty() {
            (topic, state.phase.name(), &state.position).hash(&mut hasher);
        }
    }
    hasher.finish() as u32
}

impl Herder {
    /// By topic. A task that runs here is ahead of its stored record.
    pub(crate) fn table_states(&self, name: &str) -> BTreeMap<String, TableState> {
        let mut parts = self.worker().offsets().record_parts(name);
        // The lock is held while tasks start and stop.
        if let Ok(running) = self.0.running.try_lock() {
            for (id, task) in running.tasks.range(crate::store::tasks_of(name)) {
                parts.extend(task.counts.record().map(|part| (id.task, part)));
            }
        }
        // A stopped connector has no tasks, and its tables are as they were.
        let count = self.worker().configs().task_count(name).unwrap_or(0).max(1);
        let current = parts.into_iter().filter(|(task, _)| (*task as usize) < count);
        current.flat_map(|(_, part)| part.tables).collect()
    }

    /// The causes of a connector's failed tables, by table.
    pub(crate) fn failed_tables(&self, name: &str) -> BTreeMap<String, String> {
        let states = self.table_states(name).into_iter();
        let failed = states.filter(|(_, state)| state.phase == TablePhase::Failed);
        let named = failed.map(|(topic, TableState { table, cause, .. })| {
            (if table.is_empty() { topic } else { table }, cause)
        });
        named.collect()
    }

    /// Gives the settings for a test what the task of that name would remember of its hidden columns.
    /// `None` if that is nothing.
    pub(super) fn with_notes(&self, settings: &Settings) -> Option<Settings> {
        let name = settings.given("name").filter(|_| settings.given(COPY).is_none())?;
        let parts = self.worker().offsets().record_parts(name);
        let notes = Some(rule::notes(parts.get(&0)?).assumptions).filter(|it| !it.is_empty())?;
        let mut values = settings.values().clone();
        values.insert(rule::NOTES.to_owned(), serde_json::json!(notes).to_string());
        Some(Settings::from_iter(values))
    }

    /// Adds the tables that are not current. A failed one is the reason of a job that has no other.
    pub(super) fn add_stale_tables(&self, job: &mut JobStatus) {
        let mut causes = Vec::new();
        let states = self.table_states(&job.name);
        job.tables_version = (!states.is_empty()).then(|| version(&states));
        for (topic, TableState { table, phase, cause, .. }) in states {
            let stale = match phase {
                TablePhase::Live => continue,
                TablePhase::Loading => StaleTable::Loading,
                TablePhase::Failed => {
                    causes.push(format!(
                        "{}: {cause}",
                        if table.is_empty() { &topic } else { &table }
                    ));
                    StaleTable::Failed(cause)
                }
            };
            job.tables.insert(topic, stale);
        }
        if job.state == JobState::Running && job.reason.is_none() && !causes.is_empty() {
            if causes.len() > NAMED_MAX {
                let more = causes.split_off(NAMED_MAX).len();
                causes.push(format!("and {more} more"));
            }
            job.reason = Some(causes.join("; "));
        }
    }
}
