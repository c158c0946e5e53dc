//! What a CDC source remembers of the columns that it hides, and a copy's source of its rule.
//!
//! These are assumptions in the task's [`JobRecord`], which the runtime and the connector share. Unlike
//! the others, they outlast a reset of the offsets: without them, a new snapshot would lack tables, and
//! have excluded columns, or masked ones in clear text.

use crate::{Error, JobRecord, Warnings};

/// The rule's lists of columns to copy, and to leave out. `column.exclude.list` follows from them.
pub const COLUMNS: &str = "ottla.copy.columns";
pub const EXCLUDED_COLUMNS: &str = "ottla.copy.exclude.columns";
/// Never stored: notes by their keys as a JSON object, for a test or another reader beside the task.
pub const NOTES: &str = "ottla.notes";

const PREFIX: &str = "copy ";

/// A kind of note. Each has a subject and a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note {
    /// A table that has joined the copy, with its name in the target.
    AddedTable,
    /// The ID or a later name of a table that the rule may exclude, with the names that it had, one on
    /// each line.
    FormerTable,
    /// A later `schema.table.column` of an excluded column, in lowercase, with the name that excluded it.
    ColumnName,
    /// `TABLE_OID NUMBER` of an excluded column in PostgreSQL, with the name that excluded it.
    ColumnNumber,
    /// As [`Note::ColumnName`], with the names that a mask or a transform hides, one on each line.
    MaskedName,
    /// The same for [`Note::ColumnNumber`].
    MaskedNumber,
    /// The fingerprint of a mask's or an exclusion's expression that has matched a column.
    MatchedMask,
    /// Where hidden columns are. In MySQL: a table, with their positions by name as a JSON object. In
    /// PostgreSQL: `TABLE_OID NUMBER` with a column's position in messages, or a parent table with the
    /// columns by which its former children are known.
    HiddenPositions,
    /// A table's OID in PostgreSQL or its name in MySQL, with the earlier names of the columns that
    /// `column.include.list` leaves out.
    UnlistedColumns,
    /// A table without a key that has lost rows since it was last checked for equal rows.
    UncheckedTable,
    /// A table of the copy that the source no longer has under its name.
    DroppedTable,
    /// Without a subject: up to where the renames in MySQL's binlog are known.
    LogPosition,
    /// Without a subject: a part of MySQL's binlog could not be read, so a new table may be a renamed one.
    LogGap,
}

#[derive(Debug, thiserror::Error)]
#[error("the source's record has no room to remember {0}")]
pub struct RecordFull(String);

impl From<RecordFull> for Error {
    fn from(error: RecordFull) -> Self {
        Error::Failed(error.to_string())
    }
}

impl Note {
    fn kind(self) -> &'static str {
        match self {
            Note::AddedTable => "table",
            Note::FormerTable => "former",
            Note::ColumnName => "column",
            Note::ColumnNumber => "number",
            Note::MaskedName => "masked",
            Note::MaskedNumber => "masked-number",
            Note::MatchedMask => "matched",
            Note::HiddenPositions => "hidden",
            Note::UnlistedColumns => "unlisted",
            Note::UncheckedTable => "unchecked",
            Note::DroppedTable => "dropped",
            Note::LogPosition => "position",
            Note::LogGap => "gap",
        }
    }

    pub fn key(self, subject: &str) -> String {
        format!("{PREFIX}{} {subject}", self.kind())
    }

    pub fn get(self, record: &Warnings, subject: &str) -> Option<String> {
        record.assumed(&self.key(subject))
    }

    /// # Errors
    /// It was not noted, so nothing may depend on it.
    pub fn set(self, record: &Warnings, subject: &str, value: &str) -> Result<(), RecordFull> {
        record.assume(&self.key(subject), value);
        self.get(record, subject).map(drop).ok_or_else(|| RecordFull(subject.to_owned()))
    }

    pub fn remove(self, record: &Warnings, subject: &str) {
        record.unassume(&self.key(subject));
    }

    /// The subjects and values of all notes of this kind.
    pub fn all(self, record: &JobRecord) -> Vec<(&str, &str)> {
        let prefix = self.key("");
        let notes = record.assumptions.iter();
        notes.filter_map(|(key, value)| Some((key.strip_prefix(&prefix)?, &**value))).collect()
    }
}

/// Returns a record with only the notes of this one.
pub fn notes(record: &JobRecord) -> JobRecord {
    let mut assumptions = record.assumptions.clone();
    assumptions.retain(|key, _| key.starts_with(PREFIX));
    JobRecord { assumptions, ..JobRecord::default() }
}
