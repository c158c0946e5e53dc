//! The future replica of a partition: the log that replaces the current one after a move.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use log::{Log, LogDir, LogReader};
use parking_lot::{Mutex, MutexGuard};
use wire::Uuid;

/// The slot for a future replica; empty unless the replica is moving to another directory.
#[derive(Debug, Default)]
pub(crate) struct FutureReplica {
    /// Boxed, because few replicas ever move.
    copy: Mutex<Option<Box<Copy>>>,
    /// Readable without waiting for a step of the move.
    view: ArcSwapOption<View>,
}

/// A future log and the state of its move.
#[derive(Debug)]
pub(crate) struct Copy {
    pub(crate) log: Log,
    /// Number of the move.
    pub(crate) number: u64,
    /// Whether the move is running or queued.
    pub(crate) is_carried_out: bool,
    /// Whether the controller may have assigned the replica to the future log's directory.
    pub(crate) is_assigned: bool,
}

/// A lock-free view of a future log.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) dir: LogDir,
    pub(crate) reader: Arc<LogReader>,
}

/// The log directory, size and lag of a future replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FuturePlace {
    pub dir: PathBuf,
    /// The total size of the segments in bytes.
    pub size: u64,
    /// How many offsets the future log is behind the current log.
    pub offset_lag: i64,
}

impl FutureReplica {
    /// Attaches a future log. The slot must be empty.
    pub(crate) fn attach(&self, log: Log, number: u64, is_assigned: bool) {
        let view = View { dir: log.dir().clone(), reader: log.reader() };
        let mut copy = self.lock();
        debug_assert!(copy.is_none(), "a replica moves to one directory at a time");
        *copy = Some(Box::new(Copy { log, number, is_carried_out: true, is_assigned }));
        self.view.store(Some(Arc::new(view)));
    }

    /// Removes the future log and releases the lock.
    pub(crate) fn detach(&self, mut copy: MutexGuard<'_, Option<Box<Copy>>>) -> Option<Box<Copy>> {
        self.view.store(None);
        copy.take()
    }

    /// Locks the future log, which blocks until a running step ends.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Box<Copy>>> {
        self.copy.lock()
    }

    /// Describes the future replica, with its lag relative to `log_end_offset`.
    pub(crate) fn place(&self, log_end_offset: i64) -> Option<FuturePlace> {
        let view = self.view()?;
        Some(FuturePlace {
            dir: view.dir.path().to_owned(),
            size: view.reader.size(),
            offset_lag: log_end_offset - view.reader.log_end_offset(),
        })
    }

    /// Whether the future log is in the directory with this id.
    pub(crate) fn is_in(&self, directory: Uuid) -> bool {
        self.view().is_some_and(|view| view.dir.id() == directory)
    }

    pub(crate) fn view(&self) -> Option<Arc<View>> {
        self.view.load_full()
    }
}
