//! One entry of `log.dirs`.

pub(crate) mod ballast;
mod checkpoints;
pub(crate) mod encryption;
pub(crate) mod home;
pub(crate) mod open_files;
pub(crate) mod pending_start;
pub(crate) mod space;
pub(crate) mod stalls;
pub(crate) mod trash;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use env::{FileLock, Files};
use parking_lot::{Mutex, RwLock};
use wire::Uuid;

use crate::dir::encryption::Encryption;
use crate::dir::open_files::OpenFiles;
use crate::dir::space::Room;
use crate::dir::stalls::Writes;
use crate::format::clean_shutdown::{self, CLEAN_SHUTDOWN_FILE};
use crate::format::running::{self, RUNNING_FILE};
use crate::journal::Journal;
use crate::{Error, TopicPartition};

/// A directory with its identity.
#[derive(Debug)]
pub(crate) struct FoundDir {
    pub(crate) path: PathBuf,
    /// The directory id; zero if it cannot be read.
    pub(crate) id: Uuid,
    /// The directory's lock, or why it cannot be used.
    pub(crate) lock: Result<FileLock, Error>,
    pub(crate) has_encrypted_logs: bool,
}

/// A log directory. Clones are the same directory.
#[derive(Clone)]
pub struct LogDir(Arc<State>);

struct State {
    path: PathBuf,
    id: Uuid,
    stop: Stop,
    has_lost_records: AtomicBool,
    /// Whether an index in this directory was found inconsistent with its log.
    has_distrusted: AtomicBool,
    corrupt_batches: AtomicU64,
    files: Files,
    open_files: Arc<OpenFiles>,
    /// Why the directory is offline, if it is.
    offline: OnceLock<Arc<str>>,
    room: Room,
    journal: Journal,
    trash: trash::Trash,
    writes: Writes,
    replicas: AtomicUsize,
    removals: Mutex<Vec<Removal>>,
    /// Shared while files are removed, so that a purge can wait for those of other threads.
    removing: RwLock<()>,
    /// The truncation offsets of logs truncated since the recovery points were written. The lock is
    /// held while a checkpoint is replaced.
    cut: Mutex<HashMap<TopicPartition, i64>>,
    /// Log start offsets persisted individually since the last full checkpoint.
    kept_starts: Mutex<HashMap<TopicPartition, i64>>,
    /// The old and new start of each log that was truncated below it since the last checkpoint.
    lowered_starts: Mutex<HashMap<TopicPartition, (i64, i64)>>,
    /// How often a log start offset was lowered. Changed under the lock of `cut`.
    start_lowerings: AtomicU64,
    /// The log start offsets of logs that are present but not served.
    unserved_starts: Mutex<HashMap<TopicPartition, i64>>,
    encryption: Encryption,
    _lock: Option<FileLock>,
}

/// How the last process that used a directory shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// A clean shutdown: everything was flushed.
    Clean,
    /// The process died but the host kept running, so its writes are intact.
    Killed,
    /// The host may have crashed too.
    Crash,
}

/// A file or directory that was renamed for deletion and awaits removal.
#[derive(Debug)]
struct Removal {
    path: PathBuf,
    due_ms: i64,
}

impl LogDir {
    pub(crate) fn new(
        found: FoundDir,
        stop: Stop,
        files: Files,
        open_files: Arc<OpenFiles>,
        min_free_bytes: Option<u64>,
        encryption: Encryption,
    ) -> Self {
        let total = files.space(&found.path).ok().map(|space| space.total);
        let offline = OnceLock::new();
        let lock = found.lock.map_err(|error| {
            tracing::error!(dir = %found.path.display(), "log directory is offline: {error}");
            _ = offline.set(error.to_string().into());
        });
        Self(Arc::new(State {
            path: found.path,
            id: found.id,
            stop,
            has_lost_records: AtomicBool::new(false),
            has_distrusted: AtomicBool::new(false),
            corrupt_batches: AtomicU64::new(0),
            files,
            open_files,
            offline,
            room: Room::new(min_free_bytes, total),
            journal: Journal::new(total),
            trash: trash::Trash::default(),
            writes: Writes::default(),
            replicas: AtomicUsize::new(0),
            removals: Mutex::default(),
            removing: RwLock::default(),
            cut: Mutex::default(),
            lowered_starts: Mutex::default(),
            start_lowerings: AtomicU64::new(0),
            kept_starts: Mutex::default(),
            unserved_starts: Mutex::default(),
            encryption,
            _lock: lock.ok(),
        }))
    }

    /// Whether this is the same directory.
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether an index in this directory was found inconsistent with its log since the last call.
    pub fn take_distrusted(&self) -> bool {
        self.0.has_distrusted.swap(false, Ordering::AcqRel)
    }

    pub(crate) fn note_distrusted(&self) {
        self.0.has_distrusted.store(true, Ordering::Release);
    }

    /// How many corrupt batches this process has found in the directory.
    pub fn corrupt_batches(&self) -> u64 {
        self.0.corrupt_batches.load(Ordering::Relaxed)
    }

    pub(crate) fn count_corrupt_batch(&self) {
        self.0.corrupt_batches.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the last process died while the host kept running.
    pub(crate) fn was_killed(&self) -> bool {
        self.0.stop == Stop::Killed
    }

    pub fn path(&self) -> &Path {
        &self.0.path
    }

    /// Syncs the whole file system that holds this directory.
    ///
    /// # Errors
    /// The sync failed, or the OS does not support it.
    pub fn sync_file_system(&self) -> io::Result<()> {
        self.0.files.sync_file_system(self.path())
    }

    /// The `directory.id`; zero for a directory that could not be opened when the process started,
    /// which is offline.
    pub fn id(&self) -> Uuid {
        self.0.id
    }

    /// Whether the last shutdown was clean. If not, logs are recovered from their recovery point.
    pub fn was_clean(&self) -> bool {
        self.0.stop == Stop::Clean
    }

    /// Records that a log has missing or unreadable records.
    pub(crate) fn records_are_lost(&self) {
        self.0.has_lost_records.store(true, Ordering::Relaxed);
    }

    /// Whether no record was lost since the node stopped: the controller may rely on that
    /// ([`LogDirs::previous_broker_epoch`](crate::LogDirs::previous_broker_epoch)).
    pub(crate) fn has_all_records(&self) -> bool {
        self.0.stop != Stop::Crash && !self.0.has_lost_records.load(Ordering::Relaxed)
    }

    /// Whether an I/O error took the directory offline; nothing in it is written any more.
    pub fn is_offline(&self) -> bool {
        self.0.offline.get().is_some()
    }

    /// How many replicas are placed here.
    pub fn replicas(&self) -> usize {
        self.0.replicas.load(Ordering::Relaxed)
    }

    pub(crate) fn replica_added(&self) {
        self.0.replicas.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn replica_removed(&self) {
        self.0.replicas.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn files(&self) -> &Files {
        &self.0.files
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.0.journal
    }

    pub(crate) fn encryption(&self) -> &Encryption {
        &self.0.encryption
    }

    pub(crate) fn open_files(&self) -> &OpenFiles {
        &self.0.open_files
    }

    /// Checks that the directory is online.
    ///
    /// # Errors
    /// [`Error::Offline`] with the cause.
    pub fn check_online(&self) -> Result<(), Error> {
        match self.0.offline.get() {
            Some(cause) => {
                Err(Error::Offline { dir: self.path().to_owned(), cause: Arc::clone(cause) })
            }
            None => Ok(()),
        }
    }

    /// Checks the result of an I/O operation on `path`; an error takes the directory offline.
    pub(crate) fn checked<T>(&self, path: &Path, result: io::Result<T>) -> Result<T, Error> {
        result.map_err(|source| {
            let cause = format!("{}: {source}", path.display());
            if self.0.offline.set(cause.into()).is_ok() {
                tracing::error!(
                    dir = %self.path().display(),
                    path = %path.display(),
                    "taking the log directory offline: {source}"
                );
                // Unsynced data may be lost by now. Removing the file may fail too.
                _ = self.files().remove_file(self.path().join(RUNNING_FILE));
            }
            Error::Io { path: path.to_owned(), source }
        })
    }

    /// Checks the result of a retriable write to `path`. Any error except a full disk takes the
    /// directory offline.
    pub(crate) fn written<T>(&self, path: &Path, result: io::Result<T>) -> Result<T, Error> {
        match result {
            Err(error) if is_full(&error) => {
                self.0.room.check_next_append();
                self.free_trash(u64::MAX);
                ballast::release(self.files(), self.path());
                Err(Error::NoSpace { path: path.to_owned() })
            }
            result => self.checked(path, result),
        }
    }

    /// Makes the creation, renaming and removal of replica directories durable. Blocks on disk I/O.
    ///
    /// # Errors
    /// The directory cannot be synced.
    pub fn sync(&self) -> Result<(), Error> {
        self.check_online()?;
        self.checked(self.path(), self.files().sync_dir(self.path()))
    }

    /// Writes the clean shutdown marker. It must be written last, after all logs were closed and
    /// the checkpoints written, and only if none of that failed. `broker_epoch` is reported to the
    /// controller at the next start.
    ///
    /// # Errors
    /// The file cannot be written; then the shutdown does not count as clean.
    pub fn mark_clean(&self, broker_epoch: i64) -> Result<(), Error> {
        // Apache Kafka, which may use the directory next, would not replay the journal.
        self.wipe_journal()?;
        // A log that has waited for its key since a crash is yet to be recovered.
        if self.encryption().locked().values().any(|locked| !locked.is_clean) {
            return Ok(());
        }
        let path = self.path().join(CLEAN_SHUTDOWN_FILE);
        let bytes = clean_shutdown::encode(broker_epoch);
        self.written(&path, self.files().write_atomically(&path, &bytes))?;
        // From here on only the clean shutdown marker counts, as in Apache Kafka.
        _ = self.files().remove_file(self.path().join(RUNNING_FILE));
        self.unmark_if_plain()
    }

    /// Records that the broker with this epoch uses the directory. If the process is killed while
    /// the host keeps running, the next process then knows that no data was lost.
    ///
    /// # Errors
    /// The file cannot be written; then records may count as lost.
    pub fn mark_running(&self, broker_epoch: i64) -> Result<(), Error> {
        self.check_online()?;
        let Some(lifetime) = running::lifetime(self.files(), self.path()) else { return Ok(()) };
        let path = self.path().join(RUNNING_FILE);
        let bytes = running::encode(broker_epoch, &lifetime);
        self.written(&path, self.files().write_atomically(&path, &bytes))
    }

    /// Schedules the removal of `path` at or after `due_ms`.
    pub(crate) fn remove_later(&self, path: PathBuf, due_ms: i64) {
        let mut removals = self.0.removals.lock();
        removals.push(Removal { path, due_ms });
    }

    /// Whether any file or directory is due for removal.
    pub fn has_deleted(&self, now_ms: i64) -> bool {
        let removals = self.0.removals.lock();
        removals.iter().any(|removal| removal.due_ms <= now_ms)
    }

    /// Removes the files and directories that are due (`file.delete.delay.ms`). May take long. What
    /// cannot be removed is logged and left to the next start.
    pub fn remove_deleted(&self, now_ms: i64) {
        self.remove_selected(&|removal| removal.due_ms <= now_ms);
    }

    /// Removes at once what an erasure must not leave: all deleted directories, the deleted files in
    /// the directories `replicas`, and the journal. Blocks on disk I/O.
    ///
    /// # Errors
    /// The log directory is offline.
    pub fn purge(&self, replicas: &BTreeSet<PathBuf>) -> Result<(), Error> {
        self.check_online()?;
        // The deleted segments of another log may be the only sign of where that starts.
        let is_purged = |parent: &Path| parent == self.path() || replicas.contains(parent);
        self.remove_selected(&|removal| removal.path.parent().is_some_and(is_purged));
        drop(self.0.removing.write());
        self.wipe_journal()
    }

    fn remove_selected(&self, selects: &dyn Fn(&Removal) -> bool) {
        let _removing = self.0.removing.read();
        let due: Vec<Removal> = {
            let mut removals = self.0.removals.lock();
            removals.extract_if(.., |removal| selects(removal)).collect()
        };
        if !due.is_empty() {
            self.note_removal();
        }
        for Removal { path, .. } in due {
            if let Err(error) = remove(self.files(), &path) {
                tracing::warn!(
                    path = %path.display(),
                    "cannot remove files scheduled for deletion: {error}"
                );
            }
        }
    }
}

/// Whether an error says that the disk, or a quota on it, is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Removes a file, or a directory recursively. A missing path is not an error.
pub(crate) fn remove(files: &Files, path: &Path) -> io::Result<()> {
    let removed = match files.metadata(path) {
        Ok(metadata) if metadata.is_dir => files.remove_dir_all(path),
        Ok(_) => files.remove_file(path),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

impl fmt::Debug for LogDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LogDir").field(&self.0.path).finish()
    }
}
