//! Requests on their way to the controller's task, and what it does with them.

use env::Instant;
use metadata::controller::{Controller, Decision, Error, Millis, QuorumState};
use tokio::sync::oneshot;
use wire::stored::metadata::MetadataRecord;

use crate::active::Dice;

/// A request in the controller's queue.
pub(crate) struct QueuedRequest {
    pub(crate) arrived: Instant,
    /// After this nobody waits for the answer.
    pub(crate) deadline: Option<Instant>,
    pub(crate) operation: Operation,
}

/// Decides what a request changes. If it is given an error instead of its turn, or comes to one, the
/// request is answered with it, and there is nothing to write.
pub(crate) type Operation =
    Box<dyn FnOnce(Result<&mut Context<'_>, Error>) -> Option<Written> + Send>;

/// Answers a request once its records are committed and shown, or could not be.
pub(crate) type Answer = Box<dyn FnOnce(Result<(), Error>) + Send>;

/// What a decision has to work with.
pub(crate) struct Context<'a> {
    pub(crate) machine: &'a mut Controller,
    pub(crate) random: Dice<'a>,
    /// When the request arrived.
    pub(crate) arrived: Millis,
    pub(crate) quorum: QuorumState,
    /// To be set where the quorum has to raise `kraft.version` before the records are written; with
    /// `true` it only says whether it could.
    pub(crate) raise_kraft_version: Option<(i16, bool)>,
    /// To be set to a broker in controlled shutdown: the machine has to learn the offset of the
    /// last record written for it.
    pub(crate) broker_in_shutdown: Option<i32>,
}

/// Records to append, and who is answered then.
pub(crate) struct Written {
    pub(crate) records: Vec<MetadataRecord>,
    /// Whether the records must be in one batch.
    pub(crate) is_atomic: bool,
    pub(crate) answer: Answer,
}

/// Makes an operation of a decision; the response goes to `reply`.
pub(crate) fn operation<T: Send + 'static>(
    decide: impl FnOnce(&mut Context<'_>) -> Result<Decision<T>, Error> + Send + 'static,
    reply: oneshot::Sender<Result<T, Error>>,
) -> Operation {
    // Nobody may be waiting for the reply any more; that is fine.
    Box::new(move |ctx| match ctx.and_then(decide) {
        Ok(Decision { records, is_atomic, response }) => {
            let answer = move |committed: Result<(), Error>| {
                let _ = reply.send(committed.map(|()| response));
            };
            Some(Written { records, is_atomic, answer: Box::new(answer) })
        }
        Err(error) => {
            let _ = reply.send(Err(error));
            None
        }
    })
}
