//! The writer of one table on this broker, or why there is none.

use std::sync::Arc;

use env::Task;
use tokio::sync::oneshot;

use super::Permit;
use crate::settings::{Request, TableSettings};
use crate::shared::Shared;
use crate::status::{SharedStatus, State, Status};
use crate::writer;

/// Dropping this ends the writer.
#[derive(Default)]
pub(super) struct Entry {
    status: SharedStatus,
    halted: Option<State>,
    running: Option<(TableSettings, oneshot::Sender<()>)>,
    /// The last writer, which may have been told to stop.
    task: Option<Task<()>>,
}

impl Entry {
    pub(super) fn settings(&self) -> Option<&TableSettings> {
        self.running.as_ref().map(|(settings, _)| settings)
    }

    pub(super) fn status(&self) -> Status {
        let mut status = self.status.lock().clone();
        if let Some(state) = &self.halted {
            (status.state, status.lag) = (state.clone(), None);
        } else if self.task.as_ref().is_some_and(Task::is_finished) {
            status.state =
                State::Stopped("the writer has crashed; see the broker's log".to_owned());
        }
        status
    }

    pub(super) fn halt(&mut self, topic: &str, state: State) {
        if let State::Blocked(reason) = &state
            && self.halted.as_ref() != Some(&state)
        {
            tracing::warn!(topic, "the Iceberg table is blocked: {reason}");
        }
        (self.running, self.halted) = (None, Some(state));
    }

    /// Replaces the writer. The new one starts when the old one has ended.
    pub(super) fn start(
        &mut self,
        shared: &Arc<Shared>,
        settings: TableSettings,
        request: Request,
        permit: Permit,
    ) {
        // The old writer may still change its own status.
        let before = std::mem::take(&mut self.status);
        let is_renamed = self.settings().is_some_and(|old| {
            (&old.namespace, &old.name) != (&settings.namespace, &settings.name)
        });
        if !request.rebuild && !is_renamed {
            let Status { records, bad_records, commits, last_error, .. } = before.lock().clone();
            *self.status.lock() =
                Status { records, bad_records, commits, last_error, ..Status::default() };
        }
        let (stop, stopped) = oneshot::channel();
        (self.running, self.halted) = (Some((settings.clone(), stop)), None);
        let writing =
            writer::run(Arc::clone(shared), settings, request, self.status.clone(), stopped);
        let previous = self.task.take();
        self.task = Some(shared.env.spawn("table", async move {
            if let Some(previous) = previous {
                _ = previous.await;
            }
            writing.await;
            drop(permit);
        }));
    }

    pub(super) fn into_task(self) -> Option<Task<()>> {
        self.task
    }
}
