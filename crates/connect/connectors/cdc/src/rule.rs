//! The connector's side of a copy's rule: the tables that were added while it runs. They are
//! [notes](Note) in the task's record.

use std::collections::HashSet;

use connector::SettingError;
use connector::rule::{Note, RecordFull};
use parking_lot::Mutex;

use crate::options::Options;
use crate::settings::COLUMN_EXCLUDE;

/// The added tables that the reader has taken up. A note counts only from then on, so the captured
/// tables never change in the middle of a step.
#[derive(Debug, Default)]
pub(crate) struct AddedTables(Mutex<HashSet<String>>);

impl AddedTables {
    pub(crate) fn contains(&self, table: &str) -> bool {
        self.0.lock().contains(table)
    }
}

/// Takes up the tables that were added before the reader has started.
pub(crate) fn restore_added(options: &Options) {
    let record = options.log.status().record();
    let noted = Note::AddedTable.all(&record).into_iter().map(|it| it.0.to_owned());
    options.added.0.lock().extend(noted);
}

/// Takes up the tables that were added since, and returns them.
pub(crate) fn take_added(options: &Options) -> Vec<String> {
    let mut new = options.converge.take_added();
    let mut added = options.added.0.lock();
    new.retain(|it| added.insert(it.clone()));
    new
}

/// A hidden column that cannot be remembered must not be described.
pub(crate) fn unremembered(error: RecordFull) -> SettingError {
    SettingError::new(COLUMN_EXCLUDE.name, error.to_string())
}
