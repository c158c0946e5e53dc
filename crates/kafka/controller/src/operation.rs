//! Operations in the queue of the controller's task.

use env::Instant;
use metadata::controller::{Controller, Decision, Error, Millis, QuorumState};
use tokio::sync::oneshot;
use wire::stored::metadata::MetadataRecord;

use crate::active::Dice;

/// A request in the controller's queue.
pub(crate) struct QueuedRequest {
    pub(crate) arrived: Instant,
    /// The request times out if it is still queued after this.
    pub(crate) deadline: Option<Instant>,
    pub(crate) operation: Operation,
}

/// Decides what a request changes. If it is passed an error or fails, it responds with that error
/// and returns `None`.
pub(crate) type Operation =
    Box<dyn FnOnce(Result<&mut Context<'_>, Error>) -> Option<Written> + Send>;

/// Completes a request once its records are committed and published, or have failed.
pub(crate) type Answer = Box<dyn FnOnce(Result<(), Error>) + Send>;

/// The state that an operation can use.
pub(crate) struct Context<'a> {
    pub(crate) machine: &'a mut Controller,
    pub(crate) random: Dice<'a>,
    pub(crate) arrived: Millis,
    pub(crate) quorum: QuorumState,
    /// The `kraft.version` to upgrade to before the records are written, and `validate_only`.
    pub(crate) raise_kraft_version: Option<(i16, bool)>,
    /// A broker in controlled shutdown: the state machine needs the offset of its last record.
    pub(crate) broker_in_shutdown: Option<i32>,
}

/// Records to append, and the callback that completes their request.
pub(crate) struct Written {
    pub(crate) records: Vec<MetadataRecord>,
    /// Whether the records must be in one batch.
    pub(crate) is_atomic: bool,
    pub(crate) answer: Answer,
}

/// Wraps `decide` as an operation that sends its response to `reply`.
pub(crate) fn operation<T: Send + 'static>(
    decide: impl FnOnce(&mut Context<'_>) -> Result<Decision<T>, Error> + Send + 'static,
    reply: oneshot::Sender<Result<T, Error>>,
) -> Operation {
    // Send errors are ignored: the caller may have stopped waiting.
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
