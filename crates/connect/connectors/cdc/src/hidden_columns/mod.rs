//! Binds the settings that hide data to their columns, so that no migration publishes one.
//!
//! An *origin* of a column is a name, `schema.table.column`, under which the settings hide it: its own, an
//! earlier one, or that of the same column in a parent table. The job's record has the origins of each
//! such column by its later name, and in PostgreSQL also by its table's OID and its number. An origin
//! counts for as long as the settings hide it.
//!
//! Each database finds the later names in its own way, before it describes a table. The record is stored
//! before the offsets, so after a crash it can only hide more.

mod transforms;
mod unlisted;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};

use connector::rule::Note;
use connector::{Distortion, SettingError};
use serde_json::json;

pub(crate) use self::transforms::TransformFields;
pub(crate) use self::unlisted::{check_renamed, follow_renames};
pub(crate) use self::upgrade::upgrade_table;
use crate::columns::ColumnRules;
use crate::options::Options;
use crate::progress::fingerprint;
use crate::rule::unremembered;
use crate::warning_log::WarningLog;

/// The notes with the origins of a column, which have the same subject.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binding {
    /// Has the origin that excludes it. A copy reads and writes this one too.
    pub(crate) excluded: Note,
    /// Has the others, one on each line.
    pub(crate) masked: Note,
}

/// The subject is `schema.table.column` in lowercase.
pub(crate) const BY_NAME: Binding =
    Binding { excluded: Note::ColumnName, masked: Note::MaskedName };
/// The subject is `TABLE_OID NUMBER`.
pub(crate) const BY_NUMBER: Binding =
    Binding { excluded: Note::ColumnNumber, masked: Note::MaskedNumber };

/// The subjects of notes whose columns were gone from PostgreSQL's catalog before a position in its WAL.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dropped {
    pub(crate) subjects: BTreeSet<String>,
    pub(crate) before_lsn: u64,
}

/// A table of PostgreSQL whose child tables inherit hidden columns.
#[derive(Clone, Debug)]
pub(crate) struct Parent {
    /// The highest OID of a relation when the parent was first noted.
    pub(crate) last_earlier_oid: u32,
    /// Some columns that it has had ever since.
    pub(crate) columns: Vec<String>,
    /// Each name that a hidden column has had, with an origin.
    pub(crate) hidden: BTreeMap<String, String>,
}

/// Hides a column as the settings hide these origins. Returns whether that is new.
pub(crate) fn hide_as(
    options: &Options,
    table: &str,
    column: &str,
    origins: &[String],
) -> Result<bool, SettingError> {
    let (rules, name) = (&options.columns, format!("{table}.{column}"));
    let mut is_new = false;
    for origin in origins {
        if rules.adds_to(&rules.origins(table, column)?, origin)? {
            rules.bind(BY_NAME, &name.to_ascii_lowercase(), origin)?.map_err(unremembered)?;
            tracing::info!("column {name} is hidden as {origin}");
            is_new = true;
        }
    }
    Ok(is_new)
}

/// Stops before a table's next record, unless the config accepts that a column cannot be followed.
pub(crate) fn lost_track(
    options: &Options,
    table: &str,
    cause: String,
) -> Result<(), SettingError> {
    let distorted = options.log.distort(Distortion::RenamedMaskedColumn, table, cause);
    distorted.map_err(crate::warning_log::stopped)
}

/// The same, if the record has no room for what it takes to follow the columns of a table.
pub(crate) fn too_many(options: &Options, table: &str) -> Result<(), SettingError> {
    let cause = format!(
        "the settings hide too many columns to follow those of {table} through renames; narrow their \
         expressions, or capture fewer tables"
    );
    lost_track(options, "", cause)
}

/// Takes the columns of each captured table, once their origins are known, and the origins that they
/// have from parent tables.
///
/// # Errors
/// A setting should hide a column, and has never matched one.
pub(crate) fn check_settings(
    log: &WarningLog,
    rules: &ColumnRules,
    tables: &BTreeMap<String, Vec<String>>,
    mut origins: Vec<String>,
) -> Result<(), SettingError> {
    for (table, columns) in tables {
        for column in columns {
            origins.push(format!("{table}.{column}"));
            origins.extend(rules.origins(table, column)?);
        }
    }
    let record = log.status();
    let expressions = rules.expressions(&origins);
    let subjects = Vec::from_iter(expressions.iter().map(|it| fingerprint(&json!(it.text))));
    for (subject, _) in Note::MatchedMask.all(&record.record()) {
        if subjects.iter().all(|it| it != subject) {
            Note::MatchedMask.remove(&record, subject);
        }
    }
    for (expression, subject) in expressions.iter().zip(&subjects) {
        if expression.has_match {
            // Its column may be dropped later. Without room for the note, that stops the task.
            _ = Note::MatchedMask.set(&record, subject, "");
        } else if Note::MatchedMask.get(&record, subject).is_none() {
            let cause = format!(
                "{} names no column of a captured table, so it would hide nothing; {}",
                expression.text, expression.advice
            );
            let checked = log.distort_table(Distortion::UnmatchedMask, subject, Some(cause));
            checked.map_err(|stop| SettingError::new(&expression.setting, stop.to_string()))?;
        }
    }
    Ok(())
}

/// One entry of a setting that hides columns.
#[derive(Debug)]
pub(crate) struct Expression {
    /// Without a salt.
    pub(crate) setting: String,
    pub(crate) text: String,
    pub(crate) has_match: bool,
    /// How a column is named there.
    pub(crate) advice: &'static str,
}

#[cfg(test)]
mod tests;
