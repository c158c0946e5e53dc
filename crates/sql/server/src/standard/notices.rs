//! Messages for the client of a running statement that are not errors.

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Further notices are dropped until these are taken.
const QUEUED_MAX: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Notice,
    Warning,
}

#[derive(Default)]
pub(crate) struct Notices {
    queue: Mutex<Vec<(Severity, String)>>,
    pub(crate) arrived: Notify,
}

impl Notices {
    pub(crate) fn push(&self, severity: Severity, message: String) {
        let (mut queue, notice) = (self.queue.lock(), (severity, message));
        if queue.len() < QUEUED_MAX && !queue.contains(&notice) {
            queue.push(notice);
            self.arrived.notify_one();
        }
    }

    pub(crate) fn take(&self) -> Vec<(Severity, String)> {
        std::mem::take(&mut self.queue.lock())
    }

    /// Takes all, and returns the warnings.
    pub(crate) fn take_warnings(&self) -> Vec<String> {
        let warnings = self.take().into_iter().filter(|it| it.0 == Severity::Warning);
        warnings.map(|(_, message)| message).collect()
    }
}
