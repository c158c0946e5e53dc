//! Tells the sender of a message when all its copies have arrived.

use std::sync::Arc;

use amqp_core::{Code, Exception};
use parking_lot::Mutex;
use tokio::sync::oneshot;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stored,
    /// A queue is full, or may be.
    Refused,
    Failed(Exception),
}

/// One copy's share in the outcome of a message, which is the worst of all copies. A ticket that is
/// dropped unfinished counts as failed, so nothing is confirmed by accident.
#[derive(Clone)]
pub(crate) struct Ticket {
    receipt: Arc<dyn Record>,
    is_finished: bool,
}

trait Record: Send + Sync {
    fn record(&self, outcome: Outcome);
}

struct Receipt<F: FnOnce(Outcome)> {
    outcome: Mutex<Outcome>,
    report: Option<F>,
}

impl<F: FnOnce(Outcome) + Send + Sync> Record for Receipt<F> {
    fn record(&self, outcome: Outcome) {
        let mut worst = self.outcome.lock();
        if !matches!(*worst, Outcome::Failed(_)) {
            *worst = outcome;
        }
    }
}

impl<F: FnOnce(Outcome)> Drop for Receipt<F> {
    fn drop(&mut self) {
        let outcome = self.outcome.get_mut();
        if let Some(report) = self.report.take() {
            report(std::mem::replace(outcome, Outcome::Stored));
        }
    }
}

impl Ticket {
    /// `report` runs where the last clone ends, so no queue's lock may be held there.
    pub(crate) fn new(report: impl FnOnce(Outcome) + Send + Sync + 'static) -> Self {
        let receipt = Receipt { outcome: Mutex::new(Outcome::Stored), report: Some(report) };
        Self { receipt: Arc::new(receipt), is_finished: false }
    }

    /// Returns a ticket, and the future of its outcome.
    pub(crate) fn awaited() -> (Self, impl Future<Output = Outcome>) {
        let (sender, receiver) = oneshot::channel();
        let ticket = Self::new(move |outcome| _ = sender.send(outcome));
        (ticket, async { receiver.await.unwrap_or_else(|_| abandoned()) })
    }

    pub(crate) fn finish(mut self, outcome: Outcome) {
        self.is_finished = true;
        if outcome != Outcome::Stored {
            self.receipt.record(outcome);
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if !self.is_finished {
            self.receipt.record(abandoned());
        }
    }
}

fn abandoned() -> Outcome {
    Outcome::Failed(Code::InternalError.because("the message was not stored"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome_of(copies: &[Option<Outcome>]) -> Option<Outcome> {
        let reported = Arc::new(Mutex::new(None));
        let seen = Arc::clone(&reported);
        let ticket = Ticket::new(move |outcome| *seen.lock() = Some(outcome));
        for copy in copies {
            let clone = ticket.clone();
            copy.clone().into_iter().zip([clone]).for_each(|(it, ticket)| ticket.finish(it));
            assert_eq!(*reported.lock(), None);
        }
        ticket.finish(Outcome::Stored);
        reported.lock().take()
    }

    #[test]
    fn the_worst_copy_decides_once_all_have_ended() {
        let (stored, refused) = (Some(Outcome::Stored), Some(Outcome::Refused));
        assert_eq!(outcome_of(&[stored.clone(), stored.clone()]), stored);
        assert_eq!(outcome_of(&[refused.clone(), stored]), refused);
        assert_eq!(outcome_of(&[None, refused]), Some(abandoned()));
    }
}
