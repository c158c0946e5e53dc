//! Why the cluster did not start, or a control request failed.

use wire::ErrorCode;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is wrong in any state of the cluster.
    #[error("{0}")]
    Invalid(String),
    #[error("{0} does not exist")]
    NotFound(String),
    /// The request does not fit the present state of the cluster.
    #[error("{0}")]
    Conflict(String),
    #[error("timed out waiting for {0}")]
    Timeout(String),
    #[error("node {node} failed: {reason}")]
    NodeFailed { node: i32, reason: String },
    #[error("invalid request body: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Body(#[from] web::BodyError),
    #[error(transparent)]
    Kafka(#[from] client_core::Error),
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error(transparent)]
    Listen(#[from] env::ListenError),
    #[error(transparent)]
    Start(#[from] node::StartError),
}

impl Error {
    pub(crate) fn http_status(&self) -> u16 {
        match self {
            Self::Invalid(_) | Self::Json(_) | Self::Config(_) => 400,
            Self::NotFound(_) => 404,
            Self::Timeout(_) => 408,
            Self::Body(error) => error.status(),
            Self::Kafka(client_core::Error::Refused { code, .. }) => match code {
                ErrorCode::GroupIdNotFound | ErrorCode::TransactionalIdNotFound => 404,
                ErrorCode::TopicAlreadyExists => 409,
                _ => 400,
            },
            Self::Conflict(_) | Self::Kafka(_) => 409,
            Self::NodeFailed { .. } | Self::Listen(_) | Self::Start(_) => 500,
        }
    }
}
