//! A client of Kafka Connect's REST API, and the types that it shares with the worker.
//!
//! The other end may be Apache Kafka or another release, so the types accept missing and unknown
//! fields. Code that passes a response on uses [`Reply::body`], which keeps all of them.

mod address;
mod client;
mod connectors;
mod copies;
mod slots;

pub use address::RestAddress;
pub use client::{Client, Reply, connector_path, request};
pub use connectors::{
    ConnectorInfo, ConnectorList, ConnectorStatus, Expanded, PartStatus, State, TaskId, TaskStatus,
    Topics,
};
pub use copies::{
    CopiedState, CopiedTable, CopyChange, CopyRule, CopyStatus, EventFormat, Snapshot, TableStatus,
};
pub use slots::{ConnectorSlot, ConnectorSlots};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There is no response. Whether the request had an effect is unknown.
    #[error("{0}")]
    Unreachable(String),
    /// The login is missing or wrong.
    #[error("{0}")]
    Unauthorized(String),
    /// The worker's own error.
    #[error("{message}")]
    Rejected { status: u16, message: String },
    /// The server lacks the route: it is another release, is still starting, or is not Kafka Connect.
    #[error("{summary}")]
    NoRoute { status: u16, summary: String },
    /// A successful response does not have the expected JSON.
    #[error("the response is invalid: {0}")]
    Invalid(String),
}

impl Error {
    /// The HTTP status of a failed request.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Unauthorized(_) => Some(401),
            Self::Rejected { status, .. } | Self::NoRoute { status, .. } => Some(*status),
            Self::Unreachable(_) | Self::Invalid(_) => None,
        }
    }

    /// Whether it may pass by itself. Workers respond with 409 during a rebalance, and with 404
    /// until they have learned of a new connector.
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Unreachable(_)) || matches!(self.status(), Some(404 | 409 | 500..))
    }
}
