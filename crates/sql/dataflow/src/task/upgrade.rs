//! Keeps a view's store readable for the nodes of 0.3.0, during a rolling upgrade.
//!
//! Such a node would write held results although a row still fails, and lose those of a view without
//! epochs. So a task that has to commit any stops instead, and its transaction is aborted.

use sql_scalar::{Error, Result, code};

use super::{Host, Task, UNKNOWN_FAILURE};

impl Task {
    /// Fails if the next commit would store what holds the view back, while a node could misread it.
    pub(super) fn check_upgraded(&self, host: &mut dyn Host) -> Result<()> {
        let has_failures = !self.plan.skips_failures && self.graph.failures.rows > 0;
        let has_backlog = !self.plan.has_epochs && self.epochs.has_backlog();
        if !(has_failures || has_backlog || self.is_blocked()) || host.are_nodes_upgraded() {
            return Ok(());
        }
        let cause = self.failure(host)?.unwrap_or_else(|| UNKNOWN_FAILURE.to_owned());
        let message =
            format!("{cause} (a correction of the row takes effect once all nodes are upgraded)");
        Err(host.stop(Error::new(code::DATA_EXCEPTION, message)))
    }
}
