//! A connection to a server in the same process.
//!
//! It carries whole frames, each with its length prefix. The server's side is one future, which has
//! two places to run:
//!
//! - The *caller's thread*. The client polls the future whenever it looks for a response, so a
//!   request takes no system call and wakes no thread.
//! - Its *data thread*, as for a socket. It moves there for all that may take long: see `placement`.
//!
//! Wherever it runs, its timers and sockets belong to the data thread, because a handler may open a
//! connection that the whole node goes on to use. Aborting the task on the data thread ends the
//! connection, also while the client's thread is stuck.
//!
//! **Invariant:** the client polls its reader after each write, until that is pending.

mod ends;
mod frames;
mod listeners;
mod placement;
mod serving;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use env::{Env, Executor};

use self::ends::{ClientEnd, ServerEnd};
pub use self::listeners::{Caller, Listener, Published, any_listener, listener_at, publish};
pub use self::placement::BriefApis;
use self::placement::Placement;
pub use self::serving::Serving;
use self::serving::Shared;
use crate::Halves;

/// Opens a connection for a client whose tasks run in `caller`. `serve` gets the server's end, and
/// returns the future that serves it. Returns the client's end, and the task to start on `executor`.
pub fn open<F>(
    caller: &Env,
    executor: &Executor,
    brief: BriefApis,
    serve: impl FnOnce(Halves) -> F,
) -> (Halves, Serving)
where
    F: Future<Output = ()> + Send + 'static,
{
    // The control runtime also runs the coordinators and the heartbeats, so it must never block.
    let placement = Placement::new(caller.is_separate(), brief);
    let shared = Arc::new(Shared::new(caller, executor.clone(), placement));
    let server = env::layered(Box::new(ServerEnd::new(Arc::clone(&shared))));
    let serving = Serving::new(Arc::clone(&shared), Box::pin(serve(server)));
    (env::layered(Box::new(ClientEnd::new(shared))), serving)
}
