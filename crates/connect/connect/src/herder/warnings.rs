//! The warnings of connectors: those in their stored records, and those of this worker's tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::{JobRecord, RetainedLog, Warnings};

use super::Herder;
use crate::error::ApiError;
use crate::store::TaskId;
use crate::task::upgrade::ORIGIN;
use crate::task::{Counts, REUSED_PREFIX};

fn is_reuse(key: &str) -> bool {
    key.starts_with(REUSED_PREFIX)
}

impl Herder {
    /// The warnings of the chosen tasks, by key. `running` has those of them that run here.
    pub(super) fn warnings(
        &self,
        name: &str,
        running: &BTreeMap<u32, Arc<Counts>>,
        is_chosen: impl Fn(u32) -> bool,
    ) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        let mut parts = self.worker().offsets().record_parts(name);
        for (task, counts) in running {
            all.extend(counts.conditions());
            parts.extend(counts.record().map(|part| (*task, part)));
        }
        let mut record = JobRecord::default();
        for (_, part) in parts.iter().filter(|(task, _)| is_chosen(**task)) {
            record.add_warnings(part);
        }
        all.extend(record.shown(&Warnings::dismissal(name)));
        all
    }

    /// The warnings of a task. Task 0 also has those of the tasks that the connector no longer has.
    pub(crate) async fn task_warnings(&self, id: &TaskId) -> Result<Vec<String>, ApiError> {
        let count = self.task_count(&id.connector);
        let mut running = BTreeMap::new();
        running.extend(self.task_here(id, count).await?.map(|counts| (id.task, counts)));
        let is_chosen = |task| task == id.task || (id.task == 0 && task >= count);
        Ok(self.warnings(&id.connector, &running, is_chosen).into_values().collect())
    }

    /// Dismisses those of [`Self::task_warnings`] that are about past events.
    pub(crate) async fn dismiss_warnings(&self, id: &TaskId) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        let count = self.task_count(&id.connector);
        let running = self.task_here(id, count).await?;
        store.catch_up().await?;
        if let Some(counts) = running {
            counts.dismiss(self.worker(), id).await?;
        }
        let mut parts = store.record_parts(&id.connector);
        // An empty part overrides the warnings in the offset of a source that is stopped.
        parts.entry(0).or_default();
        for (task, mut part) in parts.into_iter().filter(|(task, _)| id.task == 0 && *task >= count)
        {
            part.warnings.clear();
            let former = TaskId { connector: id.connector.clone(), task };
            store.write_record_part(&former, Some(&part)).await?;
        }
        store.catch_up().await
    }

    /// Removes a connector's record, unless it has source offsets, at which a namesake would resume.
    pub(super) async fn forget_record(&self, name: &str) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        let parts = store.record_parts(name);
        if parts.is_empty() || store.read(name).await?.iter().next().is_some() {
            return Ok(());
        }
        for (task, part) in parts {
            // A copy whose offsets are reset still has its tables, and its excluded columns.
            let mut kept = connector::rule::notes(&part);
            // Any source still has its slot.
            let slot = part.assumptions.get_key_value(RetainedLog::CREATED);
            kept.assumptions.extend(slot.map(|(key, slot)| (key.clone(), slot.clone())));
            if self.existing(name).is_err() {
                kept = JobRecord::default();
            }
            // A sink's origin lasts as long as its group's offsets.
            let origin = part.assumptions.get_key_value(ORIGIN);
            kept.assumptions.extend(origin.map(|(key, origin)| (key.clone(), origin.clone())));
            kept.assumptions.extend(part.assumptions.into_iter().filter(|(key, _)| is_reuse(key)));
            let kept = Some(kept).filter(|it| !it.is_empty());
            let task = TaskId { connector: name.to_owned(), task };
            store.write_record_part(&task, kept.as_ref()).await?;
        }
        store.catch_up().await
    }

    /// Removes the origin that [`Self::forget_record`] has kept of a deleted sink, whose offsets are gone.
    pub(super) async fn forget_origin(&self, name: &str) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        for (task, mut part) in store.record_parts(name) {
            if part.assumptions.remove(ORIGIN).is_some() {
                let task = TaskId { connector: name.to_owned(), task };
                let has_reuse = part.assumptions.keys().any(|key| is_reuse(key));
                store.write_record_part(&task, has_reuse.then_some(&part)).await?;
            }
        }
        Ok(())
    }

    /// Lets a stopped sink go on that had found reused offsets.
    pub(super) async fn forget_reused_offsets(&self, name: &str) -> Result<(), ApiError> {
        let store = self.worker().offsets();
        store.catch_up().await?;
        for (task, mut part) in store.record_parts(name) {
            let count = part.assumptions.len();
            part.assumptions.retain(|key, _| !is_reuse(key));
            if part.assumptions.len() < count {
                let task = TaskId { connector: name.to_owned(), task };
                store.write_record_part(&task, Some(&part)).await?;
            }
        }
        store.catch_up().await
    }

    fn task_count(&self, name: &str) -> u32 {
        let count = self.worker().configs().task_count(name).unwrap_or(0);
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// `None` for task 0 of a connector without tasks, such as a stopped one.
    async fn task_here(&self, id: &TaskId, count: u32) -> Result<Option<Arc<Counts>>, ApiError> {
        match self.running_tasks().await.into_iter().find(|(task, _)| task == id) {
            Some((_, counts)) => Ok(Some(counts)),
            None if id.task == 0 && count == 0 => Ok(None),
            None => Err(ApiError::new(409, format!("Task {id} is not running"))),
        }
    }
}
