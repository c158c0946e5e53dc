//! Renames and repartitions topics, for the command line, the console and undo.
//!
//! Both make requests with the caller's client, by the protocol of [`wire::topic_change`]. Each step
//! follows from the state of the cluster, so calling again resumes an interrupted change.

mod copy;
mod groups;
mod placement;
mod producers;
mod progress;
mod reader;
mod references;
mod rename;
mod repartition;
mod repartition_plan;
mod revert;
mod sample;
mod seal;
mod topic;
mod translation;

use serde::Serialize;
pub use wire::topic_change::KeyHash;

pub use self::rename::{plan_rename, rename};
pub use self::repartition::{Options, Outcome, Report, Stage, cancel, check_no_copy, repartition};
pub use self::repartition_plan::plan_repartition;
pub use self::revert::{plan_revert, revert};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] client_core::Error),
    #[error("topic {0} does not exist")]
    UnknownTopic(String),
    /// The caller has to change something first.
    #[error("{0}")]
    Rejected(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Unsettled(String),
}

impl Error {
    /// Whether another attempt may succeed.
    fn may_pass(&self) -> bool {
        match self {
            Self::Unsettled(_) => true,
            Self::Client(error) => error.may_pass(),
            Self::UnknownTopic(_) | Self::Rejected(_) => false,
        }
    }
}

/// What a change would do.
#[derive(Debug, Default, Serialize)]
pub struct Plan {
    /// Empty without obstacles if there is nothing to do.
    pub steps: Vec<String>,
    pub warnings: Vec<String>,
    /// Why the change is rejected, each with the way out.
    pub obstacles: Vec<String>,
    /// Whether the topic's last records look like those of Schema Registry's serializers.
    #[serde(skip)]
    has_schema_ids: bool,
}

impl Plan {
    /// # Errors
    /// The plan has obstacles.
    pub fn ensure_possible(&self) -> Result<(), Error> {
        if self.obstacles.is_empty() {
            return Ok(());
        }
        Err(Error::Rejected(self.obstacles.join("\n")))
    }

    /// Takes the controller's rejection for an obstacle. A failed request is none, but an error.
    fn add_rejection(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        match result {
            Err(Error::Rejected(text)) => self.obstacles.push(text),
            other => return other,
        }
        Ok(())
    }
}
