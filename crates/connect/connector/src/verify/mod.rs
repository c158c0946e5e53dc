//! What a source and a target provide so that the runtime can compare a table with its copy.
//!
//! Each end streams its rows in any order into a [`Scanner`], which hashes their canonical texts.
//! No database sorts or hashes for the other, so collations and type names do not matter.

mod checksums;
mod form;
mod report;
mod shape;

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::{Error, Setting, Settings, Value};
pub use checksums::Checksums;
pub use form::Form;
pub use report::{Difference, DifferenceKind, Report, Request, Status, TableReport, Verdict};
pub use shape::{Column, Projection, Shape};

pub const SINK: Setting = Setting::string(
    "verify.sink",
    "Sink connector whose tables a verification compares with the captured ones. Without it, the \
     topics' Iceberg tables are compared.",
)
.or_nothing()
.group("Records");
pub const INTERVAL: Setting = Setting::long(
    "verify.interval.ms",
    "Time between two verifications of the copy, in milliseconds. 0 disables the schedule.",
)
.default("0")
.between(0, 366 * 86_400_000)
.group("Records");

/// The schema or database of a table, and its name.
pub type TablePath = [String; 2];

/// A table of a source's database, captured or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyedTable {
    /// With its schema or database.
    pub name: String,
    /// What it keeps when it is renamed, if the database has such a thing.
    pub id: Option<String>,
    /// Whether an administrator's publication leaves it out.
    pub is_withheld: bool,
    /// Changes when the table may have become fit or unfit for a copy.
    pub version: String,
}

/// A column of a source's database, captured or not.
#[derive(Clone, Debug)]
pub struct SurveyedColumn {
    /// With its schema.
    pub table: String,
    pub name: String,
    /// What it keeps when it or its table is renamed.
    pub id: String,
}

/// Reads tables on a connection of its own, which it opens when needed, and again after an error.
#[async_trait]
pub trait TableReader: Send {
    /// Lists the captured tables.
    async fn list(&mut self) -> Result<Vec<TablePath>, Error>;

    /// Lists all tables, with a few queries.
    async fn survey(&mut self) -> Result<Vec<SurveyedTable>, Error>;

    /// Lists the columns of all tables, if the database has IDs for them.
    async fn columns(&mut self) -> Result<Vec<SurveyedColumn>, Error> {
        Ok(Vec::new())
    }

    /// Returns the end of the log, if only the log tells of renames.
    async fn log_position(&mut self) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Returns the table's present shape, and gives all rows to the scanner if there is one.
    async fn read(
        &mut self,
        path: &TablePath,
        scanner: Option<&mut Scanner>,
    ) -> Result<Shape, Error>;
}

/// A source whose tables can be read beside its task.
pub trait SourceTables: Send + Sync {
    /// # Errors
    /// A setting is wrong.
    fn reader(&self, settings: &Settings) -> Result<Box<dyn TableReader>, Error>;

    /// Spells the canonical text of a key column for a [`crate::converge::Reread`].
    fn key_text(&self, form: &Form, text: &str) -> Option<String>;
}

/// Reads the tables that a sink writes, on connections of its own.
#[async_trait]
pub trait SinkTables: Send + Sync {
    /// Whether an array can be null. Otherwise a null one is stored as empty.
    fn has_null_arrays(&self) -> bool;

    /// Gives the scanner all rows of the table for this topic and captured table, if it exists.
    async fn read(
        &self,
        settings: &Settings,
        topic: &str,
        path: &TablePath,
        scanner: &mut Scanner,
    ) -> Result<(), Error>;
}

/// Keys, by their hashes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Wanted {
    /// The checksums of an inclusive range.
    Range(u64, u64),
    Rows(BTreeSet<u64>),
}

/// One pass over a table. Brokers get it as JSON, so a change of the hashes needs another command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scan {
    pub columns: Vec<Column>,
    pub has_null_arrays: bool,
    pub wanted: Wanted,
}

impl Scan {
    /// Hashes either the key of a row or its other columns. `buffer` is scratch space.
    pub fn hash(&self, row: &[Value], is_key: bool, buffer: &mut Vec<u8>) -> u64 {
        buffer.clear();
        for (column, value) in self.columns.iter().zip(row).filter(|it| it.0.is_key == is_key) {
            let is_empty = !self.has_null_arrays && matches!(column.form, Form::Array(_));
            let text = column.form.text(value).or_else(|| is_empty.then(|| "[]".into()));
            // No UTF-8 text has these bytes.
            buffer.extend_from_slice(text.as_deref().map_or(&[0xfe][..], str::as_bytes));
            buffer.push(0xff);
        }
        XxHash3_64::oneshot(buffer)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct FoundRow {
    /// The sum over all rows with this key.
    pub hash: u64,
    /// The canonical texts of the key's columns.
    pub key: Vec<Option<String>>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Scanned {
    /// In the whole table.
    pub rows: u64,
    pub checksums: Checksums,
    pub found: BTreeMap<u64, FoundRow>,
    /// The columns that a target lacks, which count as null.
    pub absent_columns: Vec<String>,
    /// The columns in which a source has a value that it publishes as another one.
    #[serde(skip)]
    pub lossy_columns: BTreeSet<String>,
}

#[derive(Debug)]
pub struct Scanner {
    pub scan: Scan,
    pub result: Scanned,
    buffer: Vec<u8>,
}

impl Scanner {
    pub fn new(scan: Scan) -> Self {
        Scanner { scan, result: Scanned::default(), buffer: Vec::new() }
    }

    /// Takes a value for each column of the scan.
    pub fn push(&mut self, row: &[Value]) {
        let Scanner { scan, result, buffer } = self;
        result.rows += 1;
        let key = scan.hash(row, true, buffer);
        match &scan.wanted {
            Wanted::Range(first, last) if (*first..=*last).contains(&key) => {
                result.checksums.add(key, scan.hash(row, false, buffer));
            }
            Wanted::Rows(keys) if keys.contains(&key) => {
                let texts = scan.columns.iter().zip(row).filter(|it| it.0.is_key);
                let texts = texts.map(|(column, value)| column.form.text(value).map(String::from));
                let found = result
                    .found
                    .entry(key)
                    .or_insert_with(|| FoundRow { hash: 0, key: texts.collect() });
                found.hash = found.hash.wrapping_add(scan.hash(row, false, buffer));
            }
            _ => {}
        }
    }
}
