//! Why a step of mirroring failed.

use std::fmt::Display;

use wire::ErrorCode;

/// The variants say what the caller can do.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// A request failed. `step` completes "cannot".
    #[error("cannot {step}: {source}")]
    Cluster { step: String, source: client_core::Error },
    /// The request cannot be carried out as it is.
    #[error("{0}")]
    Rejected(String),
    /// The caller has to say whether the source is fenced.
    #[error(transparent)]
    SourceAlive(#[from] backup::SourceAlive),
    /// It may succeed later.
    #[error("{0}")]
    Unavailable(String),
}

impl Error {
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Cluster { source: client_core::Error::Refused { code, .. }, .. } => Some(*code),
            _ => None,
        }
    }
}

/// Names the step that a client's error belongs to.
pub(crate) trait During<T> {
    fn during(self, step: impl Display) -> Result<T, Error>;
}

impl<T> During<T> for Result<T, client_core::Error> {
    fn during(self, step: impl Display) -> Result<T, Error> {
        self.map_err(|source| Error::Cluster { step: step.to_string(), source })
    }
}
