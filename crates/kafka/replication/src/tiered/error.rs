//! Why work on remote storage failed.

use object_storage::ErrorKind;

use super::aborted::OpenTransaction;

/// Why a client's remote read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemoteError {
    /// The store, an object or the metadata is not available.
    #[error("{0}")]
    Unavailable(String),
    /// An object failed verification on every download.
    #[error("{0}")]
    Corrupt(String),
    /// `remote.list.offsets.request.timeout.ms` has passed.
    #[error("timed out waiting for remote storage")]
    TimedOut,
}

impl RemoteError {
    pub(crate) fn disabled() -> Self {
        Self::Unavailable("tiered storage is not enabled on this broker".to_owned())
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Store(#[from] object_storage::Error),
    #[error("{name} cannot be used: {error}")]
    Invalid { name: String, error: tier::Error },
    #[error("__remote_log_metadata is not available: {0}")]
    Metadata(String),
    #[error("the store is not confirmed as this cluster's: {0}")]
    Unconfirmed(String),
    #[error(
        "tiered storage in {location} is read-only, and local segments are kept, because {refusal}. \
         Correct the store's URL. If this store has all objects and no other cluster needs them, \
         restart one broker with {setting} (see \"Store ownership\" in the tiered storage guide)"
    )]
    Refused { location: String, refusal: tier::owner::Refusal, setting: String },
    #[error("the leader did not tell {0}")]
    Leader(&'static str),
    #[error("no remote segment has offset {0}; run `ottla tier verify`")]
    NoSegment(i64),
    #[error("offset {0} was restored, and is yet to be uploaded")]
    AwaitsUpload(i64),
    #[error("the cache is full of chunks that are yet to be read (remote.log.cache.bytes)")]
    CacheFull,
    /// The leader, the log or the topic's settings changed meanwhile.
    #[error("the partition has changed")]
    Superseded,
    #[error(transparent)]
    OpenTransaction(#[from] OpenTransaction),
    #[error(transparent)]
    Key(#[from] encryption::KeyError),
    #[error(transparent)]
    Log(#[from] log::Error),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl Failure {
    pub(super) fn corrupt(name: impl Into<String>, reason: impl ToString) -> Self {
        Self::Invalid { name: name.into(), error: tier::Error::Corrupt(reason.to_string()) }
    }

    pub(super) fn is_corrupt(&self) -> bool {
        match self {
            Self::Invalid { error, .. } => matches!(error, tier::Error::Corrupt(_)),
            Self::Store(error) => error.kind == ErrorKind::Truncated,
            _ => false,
        }
    }

    /// Whether newer metadata may name other objects.
    pub(super) fn is_missing(&self) -> bool {
        matches!(self, Self::NoSegment(_))
            || matches!(self, Self::Store(error) if error.is_not_found())
    }

    /// Whether a segment is unreadable until an object or a key is restored.
    pub(super) fn is_damage(&self) -> bool {
        match self {
            Self::Store(error) => matches!(error.kind, ErrorKind::NotFound | ErrorKind::Truncated),
            Self::Invalid { .. } | Self::Key(encryption::KeyError::Gone { .. }) => true,
            _ => false,
        }
    }

    /// Whether the failure is part of normal operation, and not worth a warning.
    pub(super) fn is_expected(&self) -> bool {
        use log::Error::{Closed, MovedToTieredStorage};
        matches!(
            self,
            Self::Superseded
                // Its cause is logged once, and not for each partition.
                | Self::Unconfirmed(_)
                | Self::CacheFull
                | Self::AwaitsUpload(_)
                | Self::OpenTransaction(OpenTransaction { is_overdue: false, .. })
                | Self::Log(Closed { .. } | MovedToTieredStorage { .. })
        )
    }

    /// Whether a reader only has to wait.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Store(error) => error.is_transient(),
            Self::Metadata(_) | Self::OpenTransaction(_) => true,
            Self::Key(encryption::KeyError::Unreachable(_)) => true,
            other => other.is_expected(),
        }
    }

    pub(super) fn for_client(&self) -> RemoteError {
        if self.is_corrupt() {
            RemoteError::Corrupt(self.to_string())
        } else {
            RemoteError::Unavailable(self.to_string())
        }
    }

    pub(super) fn report(&self, action: std::fmt::Arguments<'_>) {
        if self.is_expected() {
            tracing::debug!("cannot {action}: {self}")
        } else {
            tracing::warn!("cannot {action}: {self}")
        }
    }
}
