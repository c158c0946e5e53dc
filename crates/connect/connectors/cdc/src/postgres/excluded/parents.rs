//! Stops at a table that may have been a partition of one with hidden columns.
//!
//! A child table that is created and then detached or dropped between two looks at the catalog leaves no
//! trace of its parent. So the columns of each parent are noted, and a later table that has them must
//! either hide the same ones, or be proven by the catalog not to be a former child.

use std::collections::{BTreeMap, BTreeSet};

use connector::rule::Note;
use serde_json::json;

use super::survey::bind;
use crate::hidden_columns::{BY_NUMBER, Parent, lost_track, too_many};
use crate::options::Options;
use crate::postgres::catalog;
use crate::postgres::config::Config;
use crate::postgres::connection::Connection;
use crate::postgres::error::PgError;

/// Each table at the top of a hierarchy: its schema and name, the names and IDs of its columns, and the
/// highest OID of any relation.
const ROOTS: &str = "SELECT nspname, relname, \
    json_agg(json_build_array(attname, c.oid::text || ' ' || attnum::text) ORDER BY attnum), \
    (SELECT max(oid) FROM pg_class) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped \
    WHERE (relkind = 'p' OR relkind = 'r' AND relhassubclass) AND NOT relispartition GROUP BY 1, 2";
/// Whether a table has a parent now, or one of these columns is as `CREATE TABLE` wrote it, together with
/// `ctid`. A detachment updates each inherited column in `pg_attribute`.
const IS_ACCOUNTED_FOR: &str = "SELECT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = $1::oid) OR \
    EXISTS (SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = a.attrelid AND \
    s.attname = 'ctid' WHERE a.attrelid = $1::oid AND a.xmin = s.xmin AND a.cmin = s.cmin AND \
    a.attname::text IN (SELECT json_array_elements_text($2::json)))";
/// So many columns tell a child from other tables, and take little room in the record.
const COLUMNS_MAX: usize = 8;
/// A setting that hides a column of this table hides it in each child by the child's own name.
const ANY_TABLE: &str = "?.?";

fn read(text: &str) -> Option<Parent> {
    let (last_earlier_oid, columns, hidden) = serde_json::from_str(text).ok()?;
    Some(Parent { last_earlier_oid, columns, hidden })
}

/// Notes the parents that have hidden columns. Returns the origins of those in captured ones, which may
/// have no child yet.
pub(in crate::postgres) async fn note_parents(
    connection: &mut Connection,
    config: &Config,
) -> Result<Vec<String>, PgError> {
    let options = &config.options;
    let rules = &options.columns;
    if !rules.hides_columns() {
        return Ok(Vec::new());
    }
    let record = options.log.status();
    let mut captured = Vec::new();
    for row in connection.query(ROOTS, &[]).await? {
        let [schema, name, columns] =
            [0, 1, 2].map(|at| catalog::text(&row, at).unwrap_or_default());
        let table = format!("{schema}.{name}");
        let columns: Vec<[String; 2]> =
            serde_json::from_str(&columns).map_err(|_| PgError::malformed("catalog row"))?;
        let names = BTreeSet::from_iter(columns.iter().map(|[name, _]| name));
        let first = Parent {
            last_earlier_oid: catalog::number(&row, 3)?,
            columns: Vec::from_iter(columns.iter().take(COLUMNS_MAX).map(|[name, _]| name.clone())),
            hidden: BTreeMap::new(),
        };
        let noted = Note::HiddenPositions.get(&record, &table);
        let mut parent = noted.as_deref().and_then(read).unwrap_or(first);
        parent.columns.retain(|it| names.contains(it));
        for [column, id] in &columns {
            let mut origins = rules.origins(&table, column)?;
            origins.extend(rules.noted(BY_NUMBER, id)?);
            if !origins.is_empty() && config.takes(&schema, &name)? {
                captured.extend(origins.clone());
            }
            let everywhere = rules.origins(ANY_TABLE, column)?;
            for origin in &origins {
                if rules.adds_to(&everywhere, origin)? {
                    bind(options, &table, id, &origins)?;
                    parent.hidden.insert(column.clone(), origin.clone());
                }
            }
        }
        let text = json!([parent.last_earlier_oid, parent.columns, parent.hidden]).to_string();
        if !parent.hidden.is_empty() && Note::HiddenPositions.set(&record, &table, &text).is_err() {
            too_many(options, &table)?;
        }
    }
    // The stream may be behind, so a parent that is gone still counts.
    let record = record.record();
    let notes = Note::HiddenPositions.all(&record).into_iter();
    *rules.parents.lock() = notes.filter_map(|(_, text)| read(text)).collect();
    Ok(captured)
}

/// Takes a table whose hidden columns have been followed.
///
/// # Errors
/// It may be a former child table, and has a column in clear text that its parent hides.
pub(super) async fn check_former_child(
    connection: &mut Connection,
    options: &Options,
    oid: u32,
    table: &str,
    names: &[String],
) -> Result<(), PgError> {
    let rules = &options.columns;
    let is_alike = |it: &&Parent| {
        oid > it.last_earlier_oid && it.columns.iter().all(|column| names.contains(column))
    };
    let parents = Vec::from_iter(rules.parents.lock().iter().filter(is_alike).cloned());
    for parent in &parents {
        for (column, origin) in parent.hidden.iter().filter(|(column, _)| names.contains(column)) {
            if !rules.adds_to(&rules.origins(table, column)?, origin)? {
                continue;
            }
            let inherited = Vec::from_iter(parent.columns.iter().chain([column]));
            let inherited = json!(inherited).to_string();
            let rows = connection.query(IS_ACCOUNTED_FOR, &[&oid.to_string(), &inherited]).await?;
            if !rows.iter().any(|row| catalog::is_true(row, 0)) {
                let cause = format!(
                    "{table} may be a detached or dropped partition with the masked or excluded column \
                     {origin}; widen the expression that hides it to match {table}.{column} too, or \
                     take the table out of the captured ones"
                );
                lost_track(options, table, cause)?;
            }
        }
    }
    Ok(())
}
