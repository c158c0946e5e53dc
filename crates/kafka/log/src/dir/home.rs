//! The location of a log's files.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use arc_swap::ArcSwapOption;
use encryption::{DataKey, FileCipher, HEADER_BYTES, Undecryptable};
use parking_lot::{Mutex, MutexGuard};

use crate::dir::LogDir;
use crate::{Error, SegmentFile};

/// The replica directory of one log. Its name changes when the replica is moved or removed.
#[derive(Debug)]
pub(crate) struct Home {
    pub(crate) dir: LogDir,
    pub(crate) location: Arc<Location>,
    closed: AtomicBool,
    /// Whether the log directory counts this replica.
    counted: AtomicBool,
    written: Mutex<Written>,
    /// How often the log was truncated. Changed under the lock of `written`.
    truncations: AtomicU64,
    journal_generation: AtomicU32,
    /// The data key of an encrypted log, as its file has it. Set before any segment is opened.
    pub(crate) key: ArcSwapOption<DataKey>,
}

/// What the journal keeps of a log, also after that is dropped.
#[derive(Debug)]
pub(crate) struct Location {
    /// The name of the replica directory.
    pub(crate) name: Mutex<Box<str>>,
    /// Whether the log was flushed and closed, so that its entries need no checkpoint.
    pub(crate) is_flushed: AtomicBool,
}

/// The write state of the files that a flush replaces whole. Its lock serializes concurrent flushes
/// with each other and with truncations.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// The sequence number of the last leader epoch checkpoint written.
    pub(crate) epochs: u64,
}

impl Home {
    pub(crate) fn new(dir: LogDir, name: impl Into<Box<str>>) -> Self {
        let location = Location { name: Mutex::new(name.into()), is_flushed: false.into() };
        Self {
            dir,
            location: Arc::new(location),
            closed: AtomicBool::new(false),
            counted: AtomicBool::new(false),
            written: Mutex::default(),
            truncations: AtomicU64::new(0),
            journal_generation: AtomicU32::new(0),
            key: ArcSwapOption::empty(),
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        let name = self.location.name.lock();
        self.dir.path().join(&**name)
    }

    pub(crate) fn segment_file(&self, file: SegmentFile, base_offset: i64) -> PathBuf {
        self.path().join(file.name(base_offset))
    }

    /// Creates the cipher for a segment file; `None` if the log is not encrypted.
    pub(crate) fn new_cipher(&self) -> Option<Arc<FileCipher>> {
        let secret = self.key.load().as_ref()?.secret().clone();
        Some(FileCipher::new(secret, &self.dir.encryption().random))
    }

    /// The bytes that a segment file has before its batches, if it has any.
    pub(crate) fn header_bytes(&self) -> u64 {
        if self.key.load().is_some() { HEADER_BYTES } else { 0 }
    }

    /// Adds this replica to the log directory's replica count, or removes it.
    pub(crate) fn count(&self, counted: bool) {
        if self.counted.swap(counted, Ordering::AcqRel) != counted {
            if counted { self.dir.replica_added() } else { self.dir.replica_removed() }
        }
    }

    pub(crate) fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock()
    }

    /// Does not wait for a flush that writes files.
    pub(crate) fn truncations(&self) -> u64 {
        self.truncations.load(Ordering::Acquire)
    }

    /// Voids the jobs that began before.
    pub(crate) fn note_truncation(&self) {
        let _no_file_is_written = self.written();
        self.truncations.fetch_add(1, Ordering::AcqRel);
    }

    /// The journal takes a job only in the generation in which it began.
    pub(crate) fn journal_generation(&self) -> u32 {
        self.journal_generation.load(Ordering::Acquire)
    }

    pub(crate) fn end_journal_generation(&self) {
        self.journal_generation.fetch_add(1, Ordering::AcqRel);
    }

    /// Replaces a file in the directory, which is not renamed meanwhile. Blocks on disk I/O.
    pub(crate) fn write_atomically(&self, file: &str, bytes: &[u8]) -> Result<(), Error> {
        let name = self.location.name.lock();
        let path = self.dir.path().join(&**name).join(file);
        let written = self.dir.files().write_atomically(&path, bytes);
        drop(name);
        self.written_to(&path, written)
    }

    /// Renames the directory.
    pub(crate) fn rename(&self, to: &str) -> Result<(), Error> {
        let mut name = self.location.name.lock();
        let (from, target) = (self.dir.path().join(&**name), self.dir.path().join(to));
        self.dir.checked(&from, self.dir.files().rename(&from, &target))?;
        *name = to.into();
        Ok(())
    }

    /// Rejects further use: the log is closed, or its directory gone.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }

    /// Checks that the log may be used.
    pub(crate) fn check_open(&self) -> Result<(), Error> {
        if self.closed.load(Ordering::Acquire) {
            return Err(Error::Closed { path: self.path() });
        }
        self.dir.check_online()
    }

    /// As [`LogDir::written`].
    pub(crate) fn written_to<T>(&self, path: &Path, result: io::Result<T>) -> Result<T, Error> {
        match result.map_err(io::Error::downcast::<Undecryptable>) {
            Ok(value) => Ok(value),
            Err(Ok(reason)) => Err(Error::undecryptable(path, reason)),
            Err(Err(error)) => self.dir.written(path, self.unless_gone(Err(error))?),
        }
    }

    /// Checks the result of an I/O operation; an error takes the log directory offline.
    pub(crate) fn checked<T>(&self, path: &Path, result: io::Result<T>) -> Result<T, Error> {
        self.dir.checked(path, self.unless_gone(result)?)
    }

    /// Missing files of a closed replica are not a disk failure.
    fn unless_gone<T>(&self, result: io::Result<T>) -> Result<io::Result<T>, Error> {
        match result {
            Err(error)
                if error.kind() == io::ErrorKind::NotFound
                    && self.closed.load(Ordering::Acquire) =>
            {
                Err(Error::Closed { path: self.path() })
            }
            result => Ok(result),
        }
    }
}
