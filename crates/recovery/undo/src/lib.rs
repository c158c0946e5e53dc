//! Reads the change history, and takes changes back, for the command line and the console.
//!
//! An undo makes ordinary requests with the caller's client, so it needs the permissions of those.
//! An erasure cannot be taken back; [`remaining_copies`] names what it has not reached.

mod accident;
mod created;
mod current;
mod erased;
mod list;
mod mark;
mod older;
mod plan;
mod presumed;
mod records;
mod removals;
mod retention;
mod shown;
mod skips;
mod spans;
mod step;
mod switches;
mod topics;
mod unrestorable;
mod values;

use client_core::BoxFuture;
use web::client::{ClientRequest, ClientResponse};

pub use self::erased::{Erased, remaining_copies};
pub use self::list::{Listing, list};
pub use self::plan::{Options, Plan, plan};
pub use self::shown::{ShownChange, ShownEntry};
pub use self::skips::SkippedRecords;
pub use self::unrestorable::Unrestorable;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] client_core::Error),
    #[error("no broker keeps a change history; it needs Ottla with history.max.bytes above 0")]
    NoHistory,
    #[error("the history has no change {0} that you may see")]
    UnknownChange(String),
    #[error("the history has no change of yours; pass the ID of another")]
    NoOwnChange,
    #[error("the history has no change of yours in that time")]
    EmptyPeriod,
    #[error("nothing was changed, because of conflicts")]
    Conflicts,
    /// The state of the cluster or of a service does not allow a step.
    #[error("{0}")]
    Rejected(String),
    #[error("the change is only partly undone: {0}")]
    Incomplete(Box<Error>),
    #[error("the change is undone, but another `ottla undo` without an ID would revert that: {0}")]
    Unmarked(Box<Error>),
}

impl From<topic_admin::Error> for Error {
    fn from(error: topic_admin::Error) -> Self {
        match error {
            topic_admin::Error::Client(error) => Self::Client(error),
            other => Self::Rejected(other.to_string()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    Registry,
    Connect,
    Sql,
}

/// Reaches the cluster's services as the caller.
pub trait Services: Sync {
    fn send(
        &self,
        to: Service,
        request: ClientRequest,
    ) -> BoxFuture<'_, Result<ClientResponse, Error>>;
}
