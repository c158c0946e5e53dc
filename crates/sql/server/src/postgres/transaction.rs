//! Transaction blocks. A rollback restores the settings and discards pending rows, and fails if it
//! would have to undo a statement that took effect at once.

use std::sync::Arc;

use parking_lot::Mutex;
use sql_scalar::{Error, Result, code};

use super::settings::Settings;
use crate::tables::Pending;

const SAVEPOINTS_MAX: usize = 1_000;
/// Longer names are cut, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 63;

struct Savepoint {
    name: String,
    settings: Settings,
    changes: u64,
    /// Of the pending records.
    position: i64,
}

pub(super) struct Transaction {
    pub(super) began_ms: i64,
    /// Whether a statement has failed, so that only a rollback is accepted.
    pub(super) has_failed: bool,
    pub(super) pending: Arc<Mutex<Pending>>,
    /// The first stands for the start of the block.
    savepoints: Vec<Savepoint>,
}

fn cut(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

/// In all methods, `changes` counts the statements that have taken effect at once since the last block.
impl Transaction {
    pub(super) fn new(began_ms: i64, settings: &Settings) -> Self {
        let start =
            Savepoint { name: String::new(), settings: settings.clone(), changes: 0, position: 0 };
        Self { began_ms, has_failed: false, pending: Arc::default(), savepoints: vec![start] }
    }

    pub(super) fn save(&mut self, name: &str, settings: &Settings, changes: u64) -> Result<()> {
        if self.savepoints.len() > SAVEPOINTS_MAX {
            let message = format!("a transaction has at most {SAVEPOINTS_MAX} savepoints");
            return Err(Error::new(code::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let (name, position) = (cut(name).to_owned(), self.pending.lock().position());
        self.savepoints.push(Savepoint { name, settings: settings.clone(), changes, position });
        Ok(())
    }

    fn find(&self, name: &str) -> Result<usize> {
        let found = self.savepoints.iter().rposition(|it| it.name == cut(name));
        found.filter(|index| *index > 0).ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            Error::new(code::INVALID_SAVEPOINT_SPECIFICATION, message)
        })
    }

    pub(super) fn release(&mut self, name: &str) -> Result<()> {
        self.savepoints.truncate(self.find(name)?);
        Ok(())
    }

    /// The settings return to the last savepoint at once, as in PostgreSQL.
    pub(super) fn fail(&mut self, settings: &mut Settings) {
        self.has_failed = true;
        self.savepoints.last().inspect(|last| settings.clone_from(&last.settings));
    }

    /// Returns to a savepoint, or to the start.
    pub(super) fn roll_back(
        &mut self,
        name: Option<&str>,
        settings: &mut Settings,
        changes: u64,
    ) -> Result<()> {
        let index = name.map_or(Ok(0), |name| self.find(name))?;
        self.savepoints.truncate(index + 1);
        settings.clone_from(&self.savepoints[index].settings);
        self.has_failed = false;
        self.pending.lock().roll_back(self.savepoints[index].position);
        if changes == self.savepoints[index].changes {
            return Ok(());
        }
        let message =
            "cannot roll back the statements that have taken effect at once, such as definitions";
        Err(Error::new(code::FEATURE_NOT_SUPPORTED, message))
    }
}
