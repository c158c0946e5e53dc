//! The errors of the quorum driver, grouped by how the caller can handle them.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Why the node cannot participate in the quorum. All of these are fatal, since a node cannot run
/// without metadata.
#[derive(Debug, Error)]
pub enum Error {
    /// The metadata log failed.
    #[error(transparent)]
    Log(#[from] log::Error),
    /// A file beside the log could not be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// The path of the failed operation.
        path: PathBuf,
        source: io::Error,
    },
    /// A file has invalid content.
    #[error("{}: {reason}", path.display())]
    Corrupt {
        path: PathBuf,
        /// What is wrong with the file, and where.
        reason: String,
    },
    /// A record or batch in the metadata log is invalid.
    #[error("the metadata log is corrupt at offset {offset}: {reason}")]
    CorruptLog {
        /// Offset of the batch.
        offset: i64,
        reason: String,
    },
    /// The metadata log could not be read.
    #[error("cannot read the metadata log from offset {from}: {source}")]
    ReadLog {
        /// The offset at which the read began.
        from: i64,
        source: io::Error,
    },
    /// The log directories are inconsistent: the metadata log is misplaced or missing.
    #[error("{}: {reason}; {remedy}", path.display())]
    Identity {
        /// The file or directory.
        path: PathBuf,
        reason: String,
        /// How the operator can fix the error.
        remedy: String,
    },
    /// The leader lacks records that are committed here.
    #[error(
        "{violation}: this node has committed metadata that the leader lacks, and keeps it. The \
         other voters were restored from older copies, or the quorum was recovered without this \
         node. To keep that metadata, stop the other nodes and give them their up-to-date \
         directories. To give it up and follow the leader, delete {} and start again",
        voter_state.display()
    )]
    Violation {
        violation: quorum::Violation,
        /// The file with the stored high watermark.
        voter_state: PathBuf,
    },
    /// The node would advertise a loopback address that was not configured explicitly.
    #[error(
        "this node belongs to a cluster with a controller at {host}, but it would listen on \
         loopback only; start it with the --listen or --join flag of its first start, such as \
         --listen 0.0.0.0:9092"
    )]
    Loopback {
        /// The host of a voter.
        host: String,
    },
    /// The node's task was aborted, or panicked.
    #[error(transparent)]
    Task(env::TaskError),
    /// The node has stopped.
    #[error("the quorum node has stopped")]
    Stopped,
}

impl Error {
    pub(crate) fn io(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { path: path.as_ref().to_owned(), source }
    }

    pub(crate) fn corrupt(path: impl AsRef<Path>, reason: impl ToString) -> Self {
        Self::Corrupt { path: path.as_ref().to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn corrupt_log(offset: i64, reason: impl ToString) -> Self {
        Self::CorruptLog { offset, reason: reason.to_string() }
    }
}

/// Why records of the active controller were not appended.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AppendError {
    /// This node does not lead, or leads in another epoch: nothing was appended.
    #[error("this node is not the leader of epoch {epoch}")]
    NotLeader {
        /// The requested epoch.
        epoch: i32,
    },
    /// The records do not fit into one batch: nothing was appended.
    #[error("{size} bytes of records exceed the maximum batch size of {max} bytes")]
    TooLarge {
        /// The batch size, in bytes.
        size: usize,
        max: usize,
    },
    /// There was no record to append.
    #[error("there is nothing to append")]
    Empty,
    /// The node has stopped.
    #[error("the quorum node has stopped")]
    Stopped,
}

/// Why a commit could not be confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CommitError {
    /// Another epoch began first: the records may or may not survive.
    #[error("leadership of epoch {epoch} ended before the records were committed")]
    LeadershipLost {
        /// The epoch of the records.
        epoch: i32,
    },
    /// The node has stopped.
    #[error("the quorum node has stopped")]
    Stopped,
}
