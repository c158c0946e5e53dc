//! What can go wrong in a log, by what the caller can do about it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use encryption::Wanted;
use env::LockError;

use crate::Malformed;

/// Why a log or a log directory could not do what was asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file could not be read or written. The log directory counts as failed from now on: what
    /// was asked did not happen, and nothing more is written to any log in it.
    #[error("{}: {source}{}", path.display(), advice(source))]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The log directory failed before, so it is not used any more.
    #[error("log directory {} is offline: {cause}", dir.display())]
    Offline {
        /// The log directory.
        dir: PathBuf,
        /// What failed in it.
        cause: Arc<str>,
    },
    /// The disk has less free space than is to be kept free, so nothing of clients is appended.
    #[error(
        "log directory {} has {free} bytes free, and {min_free} are reserved; delete records or \
         topics, shorten the retention, or lower log.dirs.min.free.bytes",
        dir.display()
    )]
    LowSpace {
        /// The log directory.
        dir: PathBuf,
        /// Bytes left on its file system.
        free: u64,
        /// Bytes to be kept free.
        min_free: u64,
    },
    /// The disk is full. What was to be written is not there; nothing else changed.
    #[error("no space left for {}", path.display())]
    NoSpace {
        /// The file.
        path: PathBuf,
    },
    /// The log was closed, or its directory was removed.
    #[error("the log {} is closed", path.display())]
    Closed {
        /// The replica directory.
        path: PathBuf,
    },
    /// Stored bytes are not what was written. They are not served.
    #[error("{} is corrupt at byte {position}: {reason}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Where in the file.
        position: u64,
        /// What does not fit.
        reason: String,
    },
    /// The log is encrypted, or is to be, and its key is not available. Its files stay as they are.
    #[error("{}: {reason}", path.display())]
    NoKey {
        /// The replica directory, or a file in it.
        path: PathBuf,
        /// The data key that would help, if one would.
        wanted: Option<Box<Wanted>>,
        /// Why it is not available.
        reason: String,
    },
    /// A text file of a log directory cannot be understood.
    #[error("{}: {malformed}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line and what is wrong with it.
        malformed: Malformed,
    },
    /// The offset lies outside of the log.
    #[error(
        "offset {offset} is out of range: the log start offset is {log_start_offset} and the log \
         end offset is {log_end_offset}"
    )]
    OffsetOutOfRange {
        /// What was asked for.
        offset: i64,
        /// The first offset that may be read.
        log_start_offset: i64,
        /// The offset the next record will get.
        log_end_offset: i64,
    },
    /// The offset is in the log, but below its local segments.
    #[error("offset {offset} is only in tiered storage")]
    MovedToTieredStorage { offset: i64 },
    /// One append is larger than a segment may become (`RECORD_LIST_TOO_LARGE`).
    #[error("an append of {size} bytes exceeds segment.bytes ({segment_bytes})")]
    AppendTooLarge {
        /// Bytes to append.
        size: usize,
        /// The limit.
        segment_bytes: u32,
    },
    /// A batch does not continue the log: its offsets lie below the end of the log, or are not
    /// in order.
    #[error("cannot append a batch at offset {offset}: the log end offset is {expected}")]
    UnexpectedOffset {
        /// First offset of the batch.
        offset: i64,
        /// The smallest offset it may have.
        expected: i64,
    },
    /// Bytes to append are not a sequence of batches.
    #[error("cannot append an invalid batch: {0}")]
    InvalidBatch(#[from] records::Error),
    /// Another process uses the log directory.
    #[error(
        "{0}; two nodes cannot share a log directory: stop the other node, or give each node its \
         own log.dirs"
    )]
    Locked(LockError),
    /// A log directory belongs to another cluster or node, or is there twice.
    #[error("{}: {key} is {found}, expected {expected}; {remedy}", path.display())]
    Identity {
        /// The `meta.properties` file.
        path: PathBuf,
        /// The property that does not fit.
        key: &'static str,
        /// Its value in the file.
        found: String,
        /// What it should be.
        expected: String,
        /// What to do about it.
        remedy: &'static str,
    },
    /// A log directory has replicas but no `meta.properties`, so it cannot be told whose they are.
    #[error(
        "{} contains replicas but no meta.properties, so their cluster is unknown; restore the \
         file, or move the directory aside and keep it",
        dir.display()
    )]
    NoIdentity {
        /// The log directory.
        dir: PathBuf,
    },
    /// There is a replica of this partition already.
    #[error("{} already exists", path.display())]
    Exists {
        /// Its directory.
        path: PathBuf,
    },
}

/// What to do about an error of the system. A systemd unit can write only to directories that it
/// names.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => {
            "; if systemd starts the node, add the directory to ReadWritePaths with `systemctl edit`"
        }
        io::ErrorKind::PermissionDenied => {
            "; the directory must be owned by the user that runs the node"
        }
        _ => "",
    }
}

impl Error {
    pub(crate) fn io(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { path: path.as_ref().to_owned(), source }
    }

    pub(crate) fn corrupt(path: impl Into<PathBuf>, position: u64, reason: impl ToString) -> Self {
        Self::Corrupt { path: path.into(), position, reason: reason.to_string() }
    }

    /// No key of the key store would help.
    pub(crate) fn undecryptable(path: impl Into<PathBuf>, reason: impl ToString) -> Self {
        Self::NoKey { path: path.into(), wanted: None, reason: reason.to_string() }
    }

    pub(crate) fn malformed(path: impl Into<PathBuf>) -> impl FnOnce(Malformed) -> Self {
        move |malformed| Self::Malformed { path: path.into(), malformed }
    }

    /// Whether there is no room for what was to be written (`KAFKA_STORAGE_ERROR`, to be tried
    /// again).
    pub fn is_for_want_of_space(&self) -> bool {
        matches!(self, Self::LowSpace { .. } | Self::NoSpace { .. })
    }

    /// Whether the log directory failed: its replicas are offline (`KAFKA_STORAGE_ERROR`).
    pub fn is_offline(&self) -> bool {
        matches!(self, Self::Io { .. } | Self::Offline { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_cannot_be_written_comes_with_advice() {
        for (kind, advice) in [
            (io::ErrorKind::ReadOnlyFilesystem, "ReadWritePaths"),
            (io::ErrorKind::PermissionDenied, "owned by the user"),
        ] {
            let error = Error::io("/data")(kind.into()).to_string();
            assert!(error.starts_with("/data: ") && error.contains(advice), "{error}");
        }
    }
}
