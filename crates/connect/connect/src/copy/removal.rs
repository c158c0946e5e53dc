//! Deletes the data that leaves a copy's rule, after a plan that the user has accepted.
//!
//! A table that leaves loses its topic and its target table. So does one that loses a column, because
//! the topic's records and the target's files have the column's values; it is then copied again.
//!
//! The connectors are stopped meanwhile. The tables are first marked as loading, so they are complete
//! again under the old rule or the new one, wherever the removal is interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use connector::rule::Note;
use connector::{FoundTable, JobRecord, TablePhase, TableState};
use env::Wait;
use job_status::Endpoint;
use wire::{ErrorCode, Str};

use super::added::task_of;
use super::delete::POLL_INTERVAL;
use super::plan::columns;
use super::rule::{Rule, split_column};
use super::target::Target;
use super::{CopiedTable, Copies, DatabaseCopy, System, sink_name, source_name};
use crate::error::ApiError;

/// How long the writer of an Iceberg table may take to notice that its topic is gone.
const DETACH_TIMEOUT: Duration = Duration::from_secs(20);

/// What a new rule does to the tables that a copy has.
#[derive(Debug, Default)]
pub(super) struct Removal {
    /// With the reason.
    pub(super) leaving: Vec<(CopiedTable, &'static str)>,
    /// With the columns that they lose.
    pub(super) narrowed: Vec<(CopiedTable, Vec<String>)>,
    /// These only gain columns, so they are read again.
    pub(super) widened: Vec<CopiedTable>,
}

/// The columns of each table that can be copied.
pub(super) fn columns_by_table(found: &[FoundTable]) -> BTreeMap<String, BTreeSet<String>> {
    let names = |it: &FoundTable| {
        let fields = columns(it.example.as_ref().ok()?).iter();
        Some((it.qualified_name(), fields.map(|field| field.name.to_string()).collect()))
    };
    found.iter().filter_map(names).collect()
}

/// Takes out the notes of the columns that were excluded by the old rule, and are not by the new one.
pub(super) fn release_columns(record: &mut JobRecord, old: &Rule, new: &Rule) {
    let mut released = Vec::new();
    for note in [Note::ColumnName, Note::ColumnNumber] {
        for (subject, origin) in note.all(record) {
            let (table, column) = split_column(origin);
            if old.excludes_column(table, column) && !new.excludes_column(table, column) {
                released.push(note.key(subject));
            }
        }
    }
    record.assumptions.retain(|key, _| !released.contains(key));
}

impl Removal {
    /// Compares the columns that the old and the new rule give the tables that stay.
    pub(super) fn compare_columns(
        &mut self,
        kept: &[CopiedTable],
        before: &[FoundTable],
        after: &[FoundTable],
    ) -> Result<(), ApiError> {
        let (old, new) = (columns_by_table(before), columns_by_table(after));
        for table in kept {
            let Some(old) = old.get(&table.source) else { continue };
            let Some(new) = new.get(&table.source) else {
                let found = after.iter().find(|it| it.qualified_name() == table.source);
                let reason = found.and_then(|it| it.example.as_ref().err());
                let reason = reason.map_or("it was just dropped", |it| it.0.as_str());
                return Err(ApiError::bad(format!("{} cannot be copied: {reason}", table.source)));
            };
            let lost = Vec::from_iter(old.difference(new).cloned());
            if !lost.is_empty() {
                self.narrowed.push((table.clone(), lost));
            } else if old != new {
                self.widened.push(table.clone());
            }
        }
        Ok(())
    }

    /// The tables whose topics and target tables go.
    pub(super) fn deleted(&self) -> Vec<&CopiedTable> {
        let leaving = self.leaving.iter().map(|it| &it.0);
        leaving.chain(self.narrowed.iter().map(|it| &it.0)).collect()
    }

    pub(super) fn deleted_topics(&self) -> Vec<String> {
        self.deleted().iter().map(|it| it.topic.clone()).collect()
    }

    /// One line for each table that loses data.
    pub(super) fn plan(&self) -> Vec<String> {
        let parts = |table: &CopiedTable| match table.target.as_str() {
            "" => format!("topic {}", table.topic),
            target => format!("topic {} and the target's table {target}", table.topic),
        };
        let mut plan = Vec::new();
        for (table, reason) in &self.leaving {
            plan.push(format!("{}, because {} {reason}", parts(table), table.source));
        }
        for (table, lost) in &self.narrowed {
            let lost = lost.join(", ");
            plan.push(format!("{}, to copy {} again without {lost}", parts(table), table.source));
        }
        plan
    }
}

impl Copies<'_> {
    /// Names the views, queries and other jobs that fail without these topics of a copy.
    pub(super) async fn dependents(
        self,
        copy: &DatabaseCopy,
        topics: &[String],
    ) -> Result<Vec<String>, ApiError> {
        let mut jobs = self.jobs(&self.admin()?).await?.jobs;
        let connectors = copy.connectors();
        jobs.retain(|it| it.kind != "table" && !connectors.contains(&it.name));
        let mut lost: BTreeSet<String> = topics.iter().cloned().collect();
        let mut names = BTreeSet::new();
        // A view over a view that fails gets no changes either.
        while let Some(at) = jobs.iter().position(|job| {
            job.reads.iter().filter_map(Endpoint::topic).any(|it| lost.contains(it))
        }) {
            let job = jobs.swap_remove(at);
            lost.extend(job.writes.iter().filter_map(Endpoint::topic).map(str::to_owned));
            names.insert(format!("{} {}", job.kind, job.label.as_ref().unwrap_or(&job.name)));
        }
        Ok(names.into_iter().collect())
    }

    /// Changes the record of a connector that is stopped.
    pub(super) async fn edit_record(
        self,
        connector: String,
        edit: impl FnOnce(&mut JobRecord) + Send,
    ) -> Result<(), ApiError> {
        let (store, task) = (self.herder.worker().offsets(), task_of(connector));
        store.catch_up().await?;
        let before = store.record_part(&task).unwrap_or_default();
        let mut record = before.clone();
        edit(&mut record);
        if record != before {
            store.write_record_part(&task, Some(&record)).await?;
        }
        store.catch_up().await
    }

    /// Stops the connectors, and deletes the data.
    pub(super) async fn remove(
        self,
        copy: &DatabaseCopy,
        removal: &Removal,
    ) -> Result<(), ApiError> {
        for connector in copy.connectors() {
            Box::pin(self.stop(&connector)).await?;
        }
        let deleted = removal.deleted();
        let mark = |record: &mut JobRecord| {
            for table in deleted.iter().copied().chain(&removal.widened) {
                let phase = TablePhase::Loading;
                let state =
                    TableState { table: table.source.clone(), phase, ..TableState::default() };
                record.tables.insert(table.topic.clone(), state);
            }
        };
        self.edit_record(source_name(&copy.name), mark).await?;
        let topics = removal.deleted_topics();
        if topics.is_empty() {
            return Ok(());
        }
        if let Some(sink) = &copy.sink {
            Target::new(self.herder.worker(), sink)?.remove(&topics).await?;
            let forget = |record: &mut JobRecord| {
                topics.iter().for_each(|topic| forget_subject(record, topic));
                record.tables.retain(|topic, _| !topics.contains(topic));
            };
            self.edit_record(sink_name(&copy.name), forget).await?;
        }
        let topics = Vec::from_iter(topics.iter().map(|it| Str::copy_from(it)));
        self.delete_topics(&topics).await?;
        Box::pin(self.delete_subjects(&copy.source, &topics)).await;
        if copy.target_system() == Some(System::Iceberg) {
            for table in deleted {
                Box::pin(self.drop_iceberg_table(&table.target)).await?;
            }
        }
        Ok(())
    }

    /// Follows the new configs. Until then, a table that was added stays in the copy and in its plan.
    pub(super) async fn forget_removed(
        self,
        copy: &DatabaseCopy,
        removal: &Removal,
    ) -> Result<(), ApiError> {
        let forget = |record: &mut JobRecord| {
            for (table, _) in &removal.leaving {
                record.assumptions.remove(&Note::AddedTable.key(&table.source));
                record.warnings.retain(|key, _| !is_about(key, &table.source));
                record.tables.remove(&table.topic);
            }
        };
        self.edit_record(source_name(&copy.name), forget).await?;
        // The tasks note the others again as they start.
        for connector in copy.connectors().iter().filter(|_| !removal.leaving.is_empty()) {
            self.herder.worker().statuses().forget_topics(connector).await?;
        }
        Ok(())
    }

    async fn drop_iceberg_table(self, table: &str) -> Result<(), ApiError> {
        let admin = self.admin()?;
        let reason = format!("Iceberg table {table} to be dropped");
        let wait = Wait { reason: &reason, timeout: DETACH_TIMEOUT, interval: POLL_INTERVAL };
        let drop = || async {
            match table_admin::drop_table(admin.cluster(), table).await {
                Err(client_core::Error::Refused { code: ErrorCode::ResourceNotFound, .. }) => {
                    Ok(Some(()))
                }
                dropped => dropped.map(Some),
            }
        };
        let dropped = self.herder.worker().env().poll_until(wait, |_| true, drop).await;
        dropped.map_err(|error| ApiError::new(409, error.to_string()))
    }
}

/// The keys of a record are `KIND SUBJECT`.
fn is_about(key: &str, subject: &str) -> bool {
    key.strip_suffix(subject).is_some_and(|kind| kind.ends_with(' '))
}

/// A sink would warn of a topic that was created again.
fn forget_subject(record: &mut JobRecord, topic: &str) {
    record.assumptions.retain(|key, _| !is_about(key, topic));
    record.warnings.retain(|key, _| !is_about(key, topic));
}
