//! Local state: write buffers in memory, over one fjall database per process.

mod budget;
mod buffer;
mod cache;
mod checkpoint;
mod contents;
mod database;
mod directory;
mod key;
mod keyspace;
mod simulated;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use env::{Env, Files};
use parking_lot::Mutex;
use streams_core::TaskId;

pub(crate) use self::budget::{Account, Budget};
pub use cache::{Cache, CacheCursor, Caches};
use database::Database;
use directory::{Claim, Directory, TEMPORARY};
use simulated::SimulatedDatabase;
pub(crate) use snapshot::Snapshot;
pub(crate) use store::LocalStore;

use crate::StreamsError;

/// The limit of fjall.
const TABLE_NAME_MAX: usize = 255;

/// Where applications keep their state. Clones share one database and one memory budget.
#[doc(hidden)]
#[derive(Clone)]
pub struct LocalState {
    location: Location,
    budget: Arc<Budget>,
}

#[derive(Clone)]
enum Location {
    Memory,
    Simulated(Arc<SimulatedDatabase>),
    Directory {
        files: Files,
        root: PathBuf,
        /// If present, keeps the database open while no application runs.
        retained: Option<Arc<Mutex<Option<Arc<Directory>>>>>,
    },
}

impl LocalState {
    /// Keeps state below `directory`, which is not touched before an application starts. In a
    /// simulation this is [`simulated`](Self::simulated).
    pub fn on_disk(env: &Env, directory: &Path) -> Self {
        let state = Self::in_directory(env, directory, true);
        state.budget.join(env.memory_pool());
        state
    }

    pub(crate) fn in_directory(env: &Env, directory: &Path, stays_open: bool) -> Self {
        if env.is_sim() {
            return Self::simulated();
        }
        let (files, root) = (env.files().clone(), directory.to_owned());
        let location = Location::Directory { files, root, retained: stays_open.then(Arc::default) };
        Self { location, budget: Budget::of_process() }
    }

    /// Keeps all state in memory, without a bound. Each start restores it from the changelogs.
    pub fn in_memory() -> Self {
        Self { location: Location::Memory, budget: Budget::new() }
    }

    /// Behaves as a directory does, but in memory: checkpoints last as long as a clone of this.
    pub fn simulated() -> Self {
        Self { location: Location::Simulated(Arc::default()), budget: Budget::new() }
    }

    pub(crate) fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Whether any process has left a database in `directory`. Blocks.
    pub fn has_database(files: &Files, directory: &Path) -> bool {
        !directory::with_database(files, directory).is_empty()
    }

    /// Opens the caches of a state that no application uses. Deletes those of other processes that
    /// have ended, since nobody would erase from them. Blocks.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn caches(&self, env: &Env) -> Result<Caches, StreamsError> {
        let state = self.claim("caches", false)?;
        if let Location::Directory { files, root, .. } = &self.location {
            directory::delete_unused(files, root, &self.budget)?;
        }
        Caches::open(env, state)
    }

    /// Takes an application's part of the state. Blocks.
    pub(crate) fn claim(
        &self,
        application_id: &str,
        is_temporary: bool,
    ) -> Result<ApplicationState, StreamsError> {
        let (database, claim): (Option<Arc<dyn Database>>, _) = match &self.location {
            Location::Memory => (None, None),
            Location::Simulated(database) => (Some(database.clone()), None),
            Location::Directory { files, root, retained } => {
                let claim = directory::claim(files, root, application_id, &self.budget)?;
                if let Some(retained) = retained {
                    retained.lock().get_or_insert_with(|| Arc::clone(&claim.directory));
                }
                (Some(claim.directory.clone()), Some(claim))
            }
        };
        Ok(ApplicationState {
            application_id: application_id.to_owned(),
            prefix: format!("{}{application_id}/", if is_temporary { TEMPORARY } else { "" }),
            database,
            _claim: claim,
        })
    }
}

/// The tables of one application. All methods may block, and so may dropping it.
pub(crate) struct ApplicationState {
    application_id: String,
    /// The start of its tables' names, which continue with `<task>/<store>`.
    prefix: String,
    database: Option<Arc<dyn Database>>,
    _claim: Option<Claim>,
}

impl ApplicationState {
    /// Opens a store of a task. Stored entries are used only if they have the same `origin`.
    pub(crate) fn open_store(
        &self,
        task: TaskId,
        (store, in_memory): (&str, bool),
        origin: Bytes,
    ) -> Result<Arc<LocalStore>, StreamsError> {
        let name = format!("{}{task}/{store}", self.prefix);
        let database = self.database.clone().filter(|_| !in_memory);
        if database.is_some() && name.len() > TABLE_NAME_MAX {
            return Err(StreamsError::Config(format!(
                "application.id, task id and store name ({name}) exceed {TABLE_NAME_MAX} bytes"
            )));
        }
        LocalStore::open(database.map(|database| (database, name)), origin)
    }

    /// Returns the application's tables, each after its task's id.
    fn tables(&self, database: &dyn Database) -> Result<Vec<(String, String)>, StreamsError> {
        let own = database.table_names()?.into_iter().filter_map(|name| {
            Some((name.strip_prefix(&self.prefix)?.split_once('/')?.0.to_owned(), name))
        });
        Ok(own.collect())
    }

    /// Returns the ids of the tasks that have state on disk.
    pub(crate) fn stored_tasks(&self) -> Result<BTreeSet<String>, StreamsError> {
        let Some(database) = &self.database else { return Ok(BTreeSet::new()) };
        Ok(self.tables(&**database)?.into_iter().map(|(task, _)| task).collect())
    }

    pub(crate) fn delete_tasks(&self, which: &dyn Fn(&str) -> bool) -> Result<(), StreamsError> {
        let Some(database) = &self.database else { return Ok(()) };
        let mut tables = self.tables(&**database)?.into_iter().filter(|(task, _)| which(task));
        tables.try_for_each(|(_, name)| database.delete_table(&name))
    }

    /// Deletes all state of the application, and the whole database if that cannot be opened.
    pub(crate) fn delete_all(&self) -> Result<(), StreamsError> {
        let Some(database) = &self.database else { return Ok(()) };
        database.delete_if_corrupt()?;
        self.delete_tasks(&|_| true)
    }

    /// Returns the note of the instance that ran here before.
    pub(crate) fn read_instance(&self) -> Option<String> {
        self.database.as_ref()?.read_instance(&self.application_id)
    }

    pub(crate) fn write_instance(&self, note: Option<&str>) -> Result<(), StreamsError> {
        let Some(database) = &self.database else { return Ok(()) };
        database.write_instance(&self.application_id, note)
    }
}
