//! Why an operation on a queue fails.

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("queue {0} does not exist")]
    NotFound(String),
    /// The operation does not fit the queue. The text says what to do instead.
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Cluster(#[from] client_core::Error),
}
