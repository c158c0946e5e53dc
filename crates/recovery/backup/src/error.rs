//! Why a backup, a restore or a branch failed.

/// The variants say what the caller can do.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Cluster(#[from] client_core::Error),
    #[error(transparent)]
    Store(#[from] object_storage::Error),
    /// The cluster changed or stalled in a way that spoils this attempt. Another one can succeed.
    #[error("{0}")]
    Interrupted(String),
    /// An object is missing, or is not what was written.
    #[error("{object} is damaged: {reason}")]
    Damaged { object: String, reason: String },
    /// The request cannot be carried out as it is.
    #[error("{0}")]
    Rejected(String),
}

impl Error {
    /// Whether it is worth trying again at once. The store has retried its own errors already.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Error::Cluster(error) => error.may_pass(),
            Error::Interrupted(_) => true,
            Error::Store(_) | Error::Damaged { .. } | Error::Rejected(_) => false,
        }
    }

    /// Names the topic, partition or group that the cluster's error is about.
    pub(crate) fn about(subject: impl std::fmt::Display, error: client_core::Error) -> Self {
        match error {
            client_core::Error::Refused { code, message } => {
                Error::Cluster(client_core::Error::Refused {
                    code,
                    message: format!("{subject}: {message}"),
                })
            }
            other => Error::Cluster(other),
        }
    }

    pub(crate) fn has_code(&self, wanted: wire::ErrorCode) -> bool {
        matches!(self, Error::Cluster(client_core::Error::Refused { code, .. }) if *code == wanted)
    }
}
