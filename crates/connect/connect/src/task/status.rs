//! Publishes the status of a task.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Mutex;

use super::Counts;
use crate::store::{State, Status, TaskId};
use crate::worker::Worker;

/// The minimum time between two statuses that only update the number of skipped records.
const SKIPPED_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct TaskStatus {
    worker: Worker,
    id: TaskId,
    counts: Arc<Counts>,
    /// The generation of the group that assigned the task.
    generation: i32,
    copy: Option<String>,
    /// Locked during a write, so that a repeated status cannot overtake a newer one.
    last: Mutex<Option<Status>>,
}

impl TaskStatus {
    pub(super) fn new(
        worker: Worker,
        id: TaskId,
        generation: i32,
        copy: Option<String>,
        counts: Arc<Counts>,
    ) -> Self {
        Self { worker, id, counts, generation, copy, last: Mutex::new(None) }
    }

    pub(super) async fn publish(&self, state: State, trace: Option<String>) {
        let mut last = self.last.lock().await;
        let status = Status {
            state,
            trace,
            worker_id: self.worker.id().to_owned(),
            generation: self.generation,
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            skipped: Some(self.skipped()),
            exactly_once: last.as_ref().and_then(|it| it.exactly_once),
            copy: self.copy.clone(),
            worker_kind: Some(self.worker.kind()),
        };
        if last.is_none() {
            self.worker.meter().tasks.count(state);
        }
        self.counts.states.lock().enter(state, self.worker.env().clock().wall_ms());
        self.write(last.insert(status)).await;
    }

    /// Publishes whether a running source writes in transactions, if that has changed.
    pub(super) async fn set_exactly_once(&self, is_on: bool) {
        if let Some(own) = &mut *self.last.lock().await
            && own.exactly_once.replace(is_on) != Some(is_on)
            && self.worker.statuses().task(&self.id).is_none_or(|it| !it.succeeds(own))
        {
            self.write(own).await;
        }
    }

    /// The state and the trace that were published last.
    pub(super) async fn last(&self) -> Option<(State, Option<String>)> {
        self.last.lock().await.as_ref().map(|it| (it.state, it.trace.clone()))
    }

    fn skipped(&self) -> u64 {
        self.counts.errors.records_skipped.load(Ordering::Relaxed)
    }

    /// Keeps the published status current while the state stays the same.
    pub(super) async fn maintain(self: Arc<Self>) {
        tokio::select! {
            biased;
            () = self.undo_overwrites() => {}
            () = self.publish_skipped() => {}
        }
    }

    async fn publish_skipped(&self) {
        loop {
            self.counts.errors.has_skipped.notified().await;
            if let Some(own) = &mut *self.last.lock().await
                && own.skipped != Some(self.skipped())
                && self.worker.statuses().task(&self.id).is_some_and(|it| !it.succeeds(own))
            {
                own.skipped = Some(self.skipped());
                self.write(own).await;
            }
            self.worker.env().sleep(SKIPPED_INTERVAL).await;
        }
    }

    /// Publishes the status again whenever a worker that ran the task earlier overwrites it. Readers
    /// cannot just ignore such a status, because the generations restart with a new group.
    async fn undo_overwrites(&self) {
        let statuses = self.worker.statuses();
        let mut overwrites = statuses.overwrites();
        overwrites.mark_changed();
        while overwrites.changed().await.is_ok() {
            let last = self.last.lock().await;
            if let (Some(own), Some(shown)) = (&*last, statuses.task(&self.id))
                && own.succeeds(&shown)
            {
                self.write(own).await;
            }
        }
    }

    async fn write(&self, status: &Status) {
        if let Err(error) = self.worker.statuses().put_task(&self.id, status).await {
            tracing::warn!("cannot store the status of task {}: {error}", self.id);
        }
    }
}
