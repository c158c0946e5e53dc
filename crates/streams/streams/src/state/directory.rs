//! The state directory, of which each process locks a numbered subdirectory.
//!
//! `<state.dir>/ottla-<n>/` holds `.lock`, the database `db/`, and in `applications/` a file for
//! each application that has run there. An application prefers a subdirectory that has its file.
//! So several processes can share `state.dir`, and each finds its state again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use env::{FileLock, Files, LockError, OpenOptions};
use parking_lot::Mutex;

use super::budget::Budget;
use super::database::{Database, Table};
use super::keyspace::Keyspaces;
use crate::StreamsError;

/// The maximum number of processes that share a state directory.
const SUBDIRECTORIES_MAX: usize = 64;
const DATABASE: &str = "db";
/// Tables with this prefix do not outlive their process.
pub(super) const TEMPORARY: &str = "~";

/// The subdirectories that this process has locked.
static LOCKED: Mutex<BTreeMap<PathBuf, Weak<Directory>>> = Mutex::new(BTreeMap::new());

/// A locked subdirectory. Its database is opened when a store first needs it.
pub(super) struct Directory {
    files: Files,
    path: PathBuf,
    budget: Arc<Budget>,
    /// The applications that run here.
    running: Mutex<BTreeSet<String>>,
    keyspaces: Mutex<Option<Keyspaces>>,
    /// Declared last, so that it is released after the database is closed.
    _lock: FileLock,
}

/// An application's exclusive right to its tables in a directory.
pub(super) struct Claim {
    pub(super) directory: Arc<Directory>,
    application_id: String,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.directory.running.lock().remove(&self.application_id);
    }
}

fn failed(path: &Path, error: &io::Error) -> StreamsError {
    StreamsError::StateDirectory { path: path.to_owned(), reason: error.to_string() }
}

fn instance_path(directory: &Path, application_id: &str) -> PathBuf {
    directory.join("applications").join(application_id)
}

fn subdirectories(root: &Path) -> impl Iterator<Item = PathBuf> {
    (0..SUBDIRECTORIES_MAX).map(move |number| root.join(format!("ottla-{number}")))
}

/// Returns the subdirectories of `root` that have a database.
pub(super) fn with_database(files: &Files, root: &Path) -> Vec<PathBuf> {
    let exists = |path: &Path| files.exists(path).unwrap_or(false);
    let existing = subdirectories(root).take_while(|path| exists(path));
    existing.filter(|path| exists(&path.join(DATABASE))).collect()
}

/// Deletes the databases below `root` that nobody uses.
pub(super) fn delete_unused(
    files: &Files,
    root: &Path,
    budget: &Arc<Budget>,
) -> Result<(), StreamsError> {
    for path in with_database(files, root) {
        let Some(directory) = Directory::lock(files, path, budget)? else { continue };
        let running = directory.running.lock();
        if running.is_empty() && directory.keyspaces.lock().is_none() {
            directory.remove_all(&directory.database_path())?;
        }
    }
    Ok(())
}

/// Finds the subdirectory of `root` for an application.
pub(super) fn claim(
    files: &Files,
    root: &Path,
    application_id: &str,
    budget: &Arc<Budget>,
) -> Result<Claim, StreamsError> {
    let exists = |path: &Path| files.exists(path).unwrap_or(false);
    let existing = subdirectories(root).take_while(|path| exists(path));
    let used_before = existing.filter(|path| exists(&instance_path(path, application_id)));
    for path in used_before.chain(subdirectories(root)) {
        if let Some(directory) = Directory::lock(files, path, budget)?
            && directory.running.lock().insert(application_id.to_owned())
        {
            return Ok(Claim { directory, application_id: application_id.to_owned() });
        }
    }
    let reason = format!("{SUBDIRECTORIES_MAX} other instances use it");
    Err(StreamsError::StateDirectory { path: root.to_owned(), reason })
}

impl Directory {
    /// Returns `None` if another process has the lock.
    fn lock(
        files: &Files,
        path: PathBuf,
        budget: &Arc<Budget>,
    ) -> Result<Option<Arc<Self>>, StreamsError> {
        let mut locked = LOCKED.lock();
        if let Some(directory) = locked.get(&path).and_then(Weak::upgrade) {
            return Ok(Some(directory));
        }
        files.create_dir_all(path.join("applications")).map_err(|error| failed(&path, &error))?;
        let file_lock = match files.lock(path.join(".lock")) {
            Ok(file_lock) => file_lock,
            Err(LockError::Held { .. }) => return Ok(None),
            Err(LockError::Io { source, .. }) => return Err(failed(&path, &source)),
        };
        let directory = Arc::new(Self {
            files: files.clone(),
            path: path.clone(),
            budget: Arc::clone(budget),
            running: Mutex::default(),
            keyspaces: Mutex::default(),
            _lock: file_lock,
        });
        locked.retain(|_, directory| directory.strong_count() > 0);
        locked.insert(path, Arc::downgrade(&directory));
        Ok(Some(directory))
    }

    fn database_path(&self) -> PathBuf {
        self.path.join(DATABASE)
    }

    /// Opens the database, or creates it.
    fn open(&self) -> Result<Keyspaces, StreamsError> {
        let mut open = self.keyspaces.lock();
        if let Some(keyspaces) = &*open {
            return Ok(keyspaces.clone());
        }
        let path = self.database_path();
        if !self.has_database()? {
            // A crash while fjall creates a database leaves one that it cannot open.
            let new = self.path.join("db.new");
            self.remove_all(&new)?;
            drop(Keyspaces::open(&self.files, &new, &self.budget)?);
            self.files.rename(&new, &path).map_err(|error| failed(&path, &error))?;
        }
        let keyspaces = Keyspaces::open(&self.files, &path, &self.budget)?;
        for name in keyspaces.names().iter().filter(|name| name.starts_with(TEMPORARY)) {
            keyspaces.delete(name)?;
        }
        Ok(open.insert(keyspaces).clone())
    }

    fn has_database(&self) -> Result<bool, StreamsError> {
        self.files.exists(self.database_path()).map_err(|error| failed(&self.path, &error))
    }

    fn open_existing(&self) -> Result<Option<Keyspaces>, StreamsError> {
        self.has_database()?.then(|| self.open()).transpose()
    }

    fn remove_all(&self, path: &Path) -> Result<(), StreamsError> {
        match self.files.remove_dir_all(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(path, &error)),
            _ => Ok(()),
        }
    }
}

impl Database for Directory {
    fn table(&self, name: &str) -> Result<Option<Arc<dyn Table>>, StreamsError> {
        let keyspaces = self.open_existing()?.filter(|keyspaces| keyspaces.exists(name));
        keyspaces.map(|keyspaces| keyspaces.table(name)).transpose()
    }

    fn create_table(&self, name: &str) -> Result<Arc<dyn Table>, StreamsError> {
        self.open()?.table(name)
    }

    fn delete_table(&self, name: &str) -> Result<(), StreamsError> {
        self.open_existing()?.map_or(Ok(()), |keyspaces| keyspaces.delete(name))
    }

    fn table_names(&self) -> Result<Vec<String>, StreamsError> {
        Ok(self.open_existing()?.map(|keyspaces| keyspaces.names()).unwrap_or_default())
    }

    fn read_instance(&self, application_id: &str) -> Option<String> {
        String::from_utf8(self.files.read(instance_path(&self.path, application_id)).ok()?).ok()
    }

    fn write_instance(&self, application_id: &str, note: Option<&str>) -> Result<(), StreamsError> {
        let path = instance_path(&self.path, application_id);
        let written = match note {
            Some(note) => self
                .files
                .open(&path, OpenOptions::truncate())
                .and_then(|file| file.write_all_at(note.as_bytes(), 0)),
            None if self.files.exists(&path).unwrap_or(false) => self.files.remove_file(&path),
            None => Ok(()),
        };
        written.map_err(|error| failed(&path, &error))
    }

    fn delete_if_corrupt(&self) -> Result<(), StreamsError> {
        match self.open_existing() {
            Err(StreamsError::CorruptState { .. }) => {
                let _closed = self.keyspaces.lock();
                self.remove_all(&self.database_path())
            }
            other => other.map(drop),
        }
    }
}
