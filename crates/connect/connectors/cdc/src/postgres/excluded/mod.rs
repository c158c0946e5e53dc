//! Finds the [hidden columns](crate::hidden_columns) of PostgreSQL under any name.
//!
//! A column keeps its number, so the numbers of the hidden ones are noted, also in partitions and other
//! child tables. A Relation message has only names, and those of a time that the catalog may have left
//! behind. But it lists the columns by number, so each number has a range of possible positions: a column
//! that was dropped since may have been in front of it or not. A name in the range of a hidden column is
//! hidden too, unless the catalog proves it to be another column's.

mod parents;
mod survey;
mod unlisted;

use std::ops::RangeInclusive;

use connector::rule::Note;

use self::parents::check_former_child;
pub(super) use self::parents::note_parents;
pub(super) use self::survey::{start, watch};
use super::catalog;
use super::connection::Connection;
use super::error::PgError;
use crate::hidden_columns::{BY_NUMBER, hide_as, lost_track};
use crate::keyless::read_again;
use crate::options::Options;

/// Of each column: its number and name; whether each message has it, from when it was added; whether it
/// is as it was at any change that a slot can still send; and its names and IDs in the table and in the
/// parents of that. `to_jsonb` reads an attribute that servers before 15 lack.
pub(super) const ATTRIBUTES: &str = "WITH RECURSIVE lineage (member) AS (SELECT $1::oid UNION \
    SELECT inhparent FROM pg_inherits JOIN lineage ON inhrelid = member) \
    SELECT attnum, CASE WHEN NOT attisdropped THEN attname END, \
    NOT attisdropped AND attgenerated = '' AND NOT EXISTS (SELECT FROM pg_publication_rel r \
    WHERE prrelid = a.attrelid AND to_jsonb(r) ->> 'prattrs' IS NOT NULL), \
    age(a.xmin) > (SELECT max(age(catalog_xmin)) FROM pg_replication_slots \
    WHERE database = current_database()), \
    (SELECT json_agg(json_build_array(nspname || '.' || relname, member::text || ' ' || p.attnum::text)) \
    FROM lineage JOIN pg_class c ON c.oid = member JOIN pg_namespace n ON n.oid = relnamespace \
    JOIN pg_attribute p ON p.attrelid = member AND p.attname = a.attname) \
    FROM pg_attribute a WHERE attrelid = $1::oid AND attnum > 0 ORDER BY attnum";

#[derive(Debug)]
struct Attribute {
    number: u32,
    /// `None` once it is dropped.
    name: Option<String>,
    positions: RangeInclusive<usize>,
    /// Whether it has its present name in all messages.
    is_settled: bool,
    origins: Vec<String>,
}

/// A column of a message that has to be hidden.
#[derive(Debug, PartialEq, Eq)]
struct Suspect<'a> {
    name: &'a str,
    origins: Vec<String>,
    is_certain: bool,
}

impl Attribute {
    fn is(&self, position: usize, name: &str) -> bool {
        self.name.as_deref() == Some(name) && self.positions.contains(&position)
    }

    fn may_be(&self, position: usize, name: &str) -> bool {
        self.is(position, name) || !self.is_settled && self.positions.contains(&position)
    }
}

fn suspects<'a>(attributes: &[Attribute], names: &'a [String]) -> Vec<Suspect<'a>> {
    let mut suspects = Vec::new();
    for (position, name) in names.iter().enumerate() {
        let mut candidates =
            Vec::from_iter(attributes.iter().filter(|it| it.may_be(position, name)));
        if candidates.iter().any(|it| it.is(position, name)) {
            candidates.retain(|it| it.is(position, name));
        }
        let origins = Vec::from_iter(candidates.iter().flat_map(|it| it.origins.clone()));
        if !origins.is_empty() {
            suspects.push(Suspect { name, origins, is_certain: candidates.len() == 1 });
        }
    }
    suspects
}

/// Returns the columns that a message may have.
async fn attributes(
    connection: &mut Connection,
    options: &Options,
    oid: u32,
    table: &str,
) -> Result<Vec<Attribute>, PgError> {
    let rows = connection.query(ATTRIBUTES, &[&oid.to_string()]).await?;
    let rules = &options.columns;
    let mut attributes = Vec::new();
    let mut always_before = 0;
    for row in &rows {
        let (number, name): (u32, _) = (catalog::number(row, 0)?, catalog::text(row, 1));
        let is_settled = catalog::is_true(row, 3);
        if is_settled && name.is_none() {
            continue;
        }
        let mut origins = rules.noted(BY_NUMBER, &format!("{oid} {number}"))?;
        if let Some(name) = &name {
            let lineage: Vec<[String; 2]> = catalog::text(row, 4)
                .and_then(|it| serde_json::from_str(&it).ok())
                .ok_or_else(|| PgError::malformed("catalog row"))?;
            origins.extend(rules.origins(table, name)?);
            for [relative, id] in lineage {
                origins.extend(rules.origins(&relative, name)?);
                origins.extend(rules.noted(BY_NUMBER, &id)?);
            }
        }
        let positions = always_before..=attributes.len();
        attributes.push(Attribute { number, name, positions, is_settled, origins });
        always_before += usize::from(catalog::is_true(row, 2));
    }
    Ok(attributes)
}

/// Precedes each description of a table that has these columns. Returns all their origins.
pub(super) async fn follow(
    connection: &mut Connection,
    options: &Options,
    oid: u32,
    table: &str,
    names: &[String],
) -> Result<Vec<String>, PgError> {
    if !options.columns.hides_columns() {
        return Ok(Vec::new());
    }
    let mut attributes = attributes(connection, options, oid, table).await?;
    if attributes.is_empty() && catalog::name(connection, oid).await?.is_none() {
        follow_dropped(options, oid, table, names)?;
        unlisted::follow_dropped(options, oid, table, names)?;
        check_former_child(connection, options, oid, table, names).await?;
        return Ok(Vec::new());
    }
    unlisted::follow(options, oid, table, &attributes, names)?;
    // A hidden column may have been renamed before the catalog was first read.
    for (position, name) in names.iter().enumerate() {
        let origins = options.columns.origins(table, name)?;
        let is_found = |it: &Attribute| {
            it.is(position, name)
                || it.may_be(position, name) && it.origins.iter().any(|it| origins.contains(it))
        };
        if origins.is_empty() || attributes.iter().any(is_found) {
            continue;
        }
        for attribute in attributes.iter_mut().filter(|it| it.may_be(position, name)) {
            attribute.origins.extend(origins.clone());
        }
    }
    for attribute in &attributes {
        let id = format!("{oid} {}", attribute.number);
        survey::bind(options, table, &id, &attribute.origins)?;
        let position = names.iter().enumerate().position(|(at, name)| attribute.is(at, name));
        if let Some(position) = position
            && !options.columns.noted(BY_NUMBER, &id)?.is_empty()
        {
            note_position(options, &id, position);
        }
    }
    for Suspect { name, origins, is_certain } in suspects(&attributes, names) {
        if hide_as(options, table, name, &origins)? && !is_certain && options.is_copy {
            // If it was another column after all, the table has it under its present name.
            read_again(options, table);
        }
    }
    check_former_child(connection, options, oid, table, names).await?;
    Ok(attributes.into_iter().flat_map(|it| it.origins).collect())
}

/// Where messages last had the column with this ID.
fn last_position(options: &Options, id: &str) -> Option<usize> {
    match Note::HiddenPositions.get(&options.log.status(), id) {
        Some(noted) => noted.parse().ok(),
        None => id.split_once(' ')?.1.parse::<usize>().ok()?.checked_sub(1),
    }
}

/// Takes room in the record only if the position does not follow from the column's number.
fn note_position(options: &Options, id: &str, position: usize) {
    if last_position(options, id) != Some(position) {
        // Without the note, the last changes of a dropped table stop the task.
        _ = Note::HiddenPositions.set(&options.log.status(), id, &position.to_string());
    }
}

/// The catalog tells nothing of a dropped table, so each hidden column needs a name that it has had, at
/// the position that it last had. Elsewhere, the name may be another column's after a swap.
fn follow_dropped(
    options: &Options,
    oid: u32,
    table: &str,
    names: &[String],
) -> Result<(), PgError> {
    let rules = &options.columns;
    let prefix = format!("{oid} ");
    for subject in rules.subjects(BY_NUMBER).iter().filter(|it| it.starts_with(&prefix)) {
        for origin in rules.noted(BY_NUMBER, subject)? {
            let mut is_found = false;
            let position = last_position(options, subject);
            for (at, name) in names.iter().enumerate() {
                if origin.ends_with(&format!(".{name}")) {
                    hide_as(options, table, name, std::slice::from_ref(&origin))?;
                }
                is_found |= position == Some(at)
                    && !rules.adds_to(&rules.origins(table, name)?, &origin)?;
            }
            if !is_found {
                let cause = format!(
                    "{table} has been dropped, and its last changes may have the masked or excluded \
                     column {origin} under another name; to skip them, take the table out of the \
                     captured ones"
                );
                lost_track(options, table, cause)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In `catalog`, `-` is a dropped column, `!` marks a hidden one, and `=` a settled one. `?` marks a
    /// doubt.
    fn hidden(catalog: &str, message: &str) -> String {
        let mut attributes = Vec::new();
        let mut always_before = 0;
        for (word, number) in catalog.split(' ').zip(1..) {
            let name = Some(word.trim_end_matches(['!', '=']).to_owned()).filter(|it| it != "-");
            let positions = always_before..=attributes.len();
            always_before += usize::from(name.is_some());
            let origins = Vec::from_iter(word.contains('!').then(String::new));
            attributes.push(Attribute {
                number,
                name,
                positions,
                is_settled: word.contains('='),
                origins,
            });
        }
        let names = Vec::from_iter(message.split(' ').map(str::to_owned));
        let shown =
            |it: &Suspect<'_>| format!("{}{}", it.name, if it.is_certain { "" } else { "?" });
        Vec::from_iter(suspects(&attributes, &names).iter().map(shown)).join(" ")
    }

    #[test]
    fn a_hidden_column_is_found_under_any_name() {
        for (history, catalog, message, expected) in [
            ("rename", "id new! n", "id new n", "new"),
            ("two renames", "id newer! n", "id new n", "new"),
            ("swap", "id n! pw", "id n pw", "n"),
            ("swap, and back", "id pw! n", "id n pw", "n"),
            ("rename and drop", "id -! n", "id new n", "new?"),
            ("drop and add", "id -! n more", "id n more", ""),
            ("drop in front, and two renames", "id - newer! n", "id new n", "new?"),
            ("before a drop in front, and a rename", "id - new! n", "id a new n", "a? new"),
            ("before a drop in front", "id - pw!= n", "id a pw n", "pw"),
            ("rename of another", "id pw! m", "id pw n", "pw"),
        ] {
            assert_eq!(hidden(catalog, message), expected, "{history}");
        }
    }
}
