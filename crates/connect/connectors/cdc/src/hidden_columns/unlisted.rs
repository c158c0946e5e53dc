//! Keeps a rename from publishing a column that `column.include.list` leaves out.
//!
//! Such a rename may be meant, as when a new column replaces a listed one. So the column is neither
//! hidden nor published: the task stops until the list has its earlier name too.

use std::collections::BTreeMap;

use connector::SettingError;
use connector::rule::Note;

use super::{lost_track, too_many};
use crate::options::Options;

/// Takes a column of a captured table, and a name that it has had.
///
/// # Errors
/// The list has only the present name.
pub(crate) fn check_renamed(
    options: &Options,
    table: &str,
    former: &str,
    column: &str,
) -> Result<(), SettingError> {
    let rules = &options.columns;
    if rules.is_unlisted(table, column)? || !rules.is_unlisted(table, former)? {
        return Ok(());
    }
    let cause = format!(
        "{table}.{column} may be the former column {former}, which column.include.list leaves out; \
         take {column} out of the list, or add {table}.{former} to publish it"
    );
    lost_track(options, table, cause)
}

/// Follows a statement that names its renames. `to` is the table's name after it.
///
/// An online migration renames the columns of a new table, which then takes the name of the listed
/// one. So the renames to unlisted names are noted, and move with their table.
pub(crate) fn follow_renames(
    options: &Options,
    [from, to]: [&str; 2],
    renames: &[(&str, &str)],
    is_captured: bool,
) -> Result<(), SettingError> {
    if !options.columns.has_include_list() {
        return Ok(());
    }
    let record = options.log.status();
    let noted = Note::UnlistedColumns.get(&record, from).unwrap_or_default();
    let mut formers: BTreeMap<String, String> = serde_json::from_str(&noted).unwrap_or_default();
    formers.retain(|name, _| renames.iter().all(|(old, _)| !old.eq_ignore_ascii_case(name)));
    formers.extend(renames.iter().map(|(old, new)| ((*new).to_owned(), (*old).to_owned())));
    let mut kept = BTreeMap::new();
    for (column, former) in &formers {
        if !is_captured || options.columns.is_unlisted(to, column)? {
            kept.insert(column, former);
        } else if from != to || renames.iter().any(|(_, new)| new == column) {
            check_renamed(options, to, former, column)?;
        }
    }
    Note::UnlistedColumns.remove(&record, from);
    let text = serde_json::json!(kept).to_string();
    if !kept.is_empty() && Note::UnlistedColumns.set(&record, to, &text).is_err() {
        return too_many(options, to);
    }
    Ok(())
}
