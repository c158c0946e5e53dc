//! Finds the columns that `column.include.list` leaves out under a later name.
//!
//! These may be most columns of a database, so a table has one note for all of them. A column counts as
//! unlisted by the first name that is seen of it: the catalog's later name for a listed column says
//! nothing against the messages that still have the earlier one.

use std::collections::BTreeMap;

use connector::SettingError;
use connector::rule::Note;
use serde_json::json;

use super::Attribute;
use crate::hidden_columns::{check_renamed, too_many};
use crate::options::Options;

#[derive(Default)]
struct Unlisted {
    /// The fingerprint of the list when the columns were judged.
    list: String,
    /// The highest number of a column that was judged.
    last_number: u32,
    /// By number: the name that the list lacks, and the column's position in the last message.
    columns: BTreeMap<u32, (String, Option<usize>)>,
}

fn read(options: &Options, oid: u32) -> Unlisted {
    let text = Note::UnlistedColumns.get(&options.log.status(), &oid.to_string());
    let parsed = text.and_then(|it| serde_json::from_str(&it).ok());
    let (list, last_number, columns) = parsed.unwrap_or_default();
    Unlisted { list, last_number, columns }
}

/// The columns that a message may have at a position.
fn candidates<'a>(
    attributes: &'a [Attribute],
    names: &[String],
    position: usize,
) -> Vec<&'a Attribute> {
    let name = &names[position];
    if let Some(found) = attributes.iter().find(|it| it.is(position, name)) {
        return vec![found];
    }
    let mut found = Vec::from_iter(attributes.iter().filter(|it| it.may_be(position, name)));
    found.retain(|it| !names.iter().enumerate().any(|(at, other)| it.is(at, other)));
    found
}

/// Precedes each description of a table that has these columns.
///
/// # Errors
/// One of them has a listed name, and had an unlisted one.
pub(super) fn follow(
    options: &Options,
    oid: u32,
    table: &str,
    attributes: &[Attribute],
    names: &[String],
) -> Result<(), SettingError> {
    let rules = &options.columns;
    let Some(list) = rules.include_fingerprint.as_ref() else { return Ok(()) };
    let mut noted = read(options, oid);
    let judged = if noted.list == *list { noted.last_number } else { 0 };
    noted.columns.retain(|number, _| attributes.iter().any(|it| it.number == *number));
    noted.columns.values_mut().for_each(|(_, position)| *position = None);
    for (position, name) in names.iter().enumerate() {
        let found = candidates(attributes, names, position);
        for (former, _) in found.iter().filter_map(|it| noted.columns.get(&it.number)) {
            check_renamed(options, table, former, name)?;
        }
        let [only] = found[..] else { continue };
        let is_earlier_name = only.name.as_ref() != Some(name);
        if (only.number > judged || is_earlier_name) && rules.is_unlisted(table, name)? {
            noted.columns.entry(only.number).or_insert_with(|| (name.clone(), None));
        }
        if let Some((former, at)) = noted.columns.get_mut(&only.number) {
            *at = Some(position);
            if !rules.is_unlisted(table, former)? && rules.is_unlisted(table, name)? {
                former.clone_from(name);
            }
        }
        noted.last_number = noted.last_number.max(only.number);
    }
    let text = json!([list, noted.last_number, noted.columns]).to_string();
    let stored = Note::UnlistedColumns.set(&options.log.status(), &oid.to_string(), &text);
    if stored.is_err() && !noted.columns.is_empty() {
        return too_many(options, table);
    }
    Ok(())
}

/// The catalog tells nothing of a dropped table, so its columns are where they last were.
pub(super) fn follow_dropped(
    options: &Options,
    oid: u32,
    table: &str,
    names: &[String],
) -> Result<(), SettingError> {
    for (former, position) in read(options, oid).columns.values() {
        if let Some(name) = position.and_then(|it| names.get(it)) {
            check_renamed(options, table, former, name)?;
        }
    }
    Ok(())
}
