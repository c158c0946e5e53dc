//! Notes the hidden columns of tables that have no change yet, and forgets those that are gone.

use std::collections::{BTreeMap, BTreeSet};

use connector::SettingError;
use connector::rule::Note;
use serde_json::json;

use super::{follow, note_parents};
use crate::hidden_columns::{BY_NAME, BY_NUMBER, Dropped, check_settings, too_many, upgrade_table};
use crate::options::{Options, SnapshotMode};
use crate::postgres::capture::Capture;
use crate::postgres::config::Config;
use crate::postgres::connection::Connection;
use crate::postgres::error::PgError;
use crate::postgres::{catalog, slot};

/// Each column of a parent table: the table's schema and name, the column's name and ID, and the schema,
/// name and column ID of each table below it.
const INHERITED: &str = "WITH RECURSIVE tree (member, root) AS (SELECT inhrelid, inhparent FROM \
    pg_inherits UNION SELECT member, inhparent FROM tree JOIN pg_inherits ON inhrelid = root) \
    SELECT n.nspname, c.relname, a.attname, root::text || ' ' || a.attnum::text, \
    json_agg(json_build_array(mn.nspname, mc.relname, member::text || ' ' || m.attnum::text)) \
    FROM tree JOIN pg_class c ON c.oid = root AND c.relkind IN ('r', 'p') \
    JOIN pg_namespace n ON n.oid = c.relnamespace \
    JOIN pg_attribute a ON a.attrelid = root AND a.attnum > 0 AND NOT a.attisdropped \
    JOIN pg_class mc ON mc.oid = member JOIN pg_namespace mn ON mn.oid = mc.relnamespace \
    JOIN pg_attribute m ON m.attrelid = member AND m.attname = a.attname GROUP BY 1, 2, 3, 4";
/// Those of some names and IDs that no column or table has.
const GONE: &str = "SELECT json_array_elements_text($1::json) COLLATE \"C\" EXCEPT \
    SELECT unnest(ARRAY[lower((nspname || '.' || relname || '.' || attname) COLLATE \"C\"), \
    c.oid::text || ' ' || attnum::text, c.oid::text]) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid \
    JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped";
/// Fewer notes are not worth a scan of all columns.
const FORGETS_FROM: usize = 100;

/// Notes the origins of the column with this ID.
pub(super) fn bind(
    options: &Options,
    table: &str,
    id: &str,
    origins: &[String],
) -> Result<(), SettingError> {
    let rules = &options.columns;
    for origin in origins {
        if !rules.hides_any_name(origin)?
            && rules.adds_to(&rules.noted(BY_NUMBER, id)?, origin)?
            && rules.bind(BY_NUMBER, id, origin)?.is_err()
        {
            return too_many(options, table);
        }
    }
    Ok(())
}

/// Binds the settings that hide columns, before the first record.
///
/// # Errors
/// One of them names no column.
pub(in crate::postgres) async fn start(
    connection: &mut Connection,
    config: &Config,
    capture: &Capture,
) -> Result<(), PgError> {
    let options = &config.options;
    if !options.columns.hides_columns() {
        return Ok(());
    }
    let mut origins = note_parents(connection, config).await?;
    let oids = Vec::from_iter(capture.tables.iter().map(|it| it.table.oid));
    catalog::prefetch(connection, &oids).await?;
    let mut tables = BTreeMap::new();
    for captured in &capture.tables {
        let (oid, name) = (captured.table.oid, captured.table.name());
        let all = catalog::columns(connection, oid).await?;
        let sent = all.iter().filter(|it| captured.columns.has(it));
        let sent = Vec::from_iter(sent.map(|it| it.name.clone()));
        upgrade_table(options, &oid.to_string(), &name, &sent)?;
        origins.extend(follow(connection, options, oid, &name, &sent).await?);
        if options.snapshot != SnapshotMode::InitialOnly {
            let key = catalog::key(connection, oid).await?;
            options.log.foresee_masked_key(&options.columns, &name, &sent, &key.columns)?;
        }
        tables.insert(name, all.into_iter().map(|it| it.name).collect());
    }
    connection.prefetched.clear();
    check_settings(&options.log, &options.columns, &tables, origins)?;
    bind_children(connection, config).await
}

/// Runs periodically beside the stream.
pub(in crate::postgres) async fn watch(
    connection: &mut Connection,
    config: &Config,
) -> Result<(), PgError> {
    if !config.options.columns.hides_columns() {
        return Ok(());
    }
    forget_dropped(connection, config).await?;
    note_parents(connection, config).await?;
    bind_children(connection, config).await
}

/// A partition that is detached keeps no trace of its parent, and may not have been described before.
async fn bind_children(connection: &mut Connection, config: &Config) -> Result<(), PgError> {
    let (options, rules) = (&config.options, &config.options.columns);
    for row in connection.query(INHERITED, &[]).await? {
        let [schema, parent, column, id, children] =
            [0, 1, 2, 3, 4].map(|at| catalog::text(&row, at).unwrap_or_default());
        let table = format!("{schema}.{parent}");
        let mut origins = rules.origins(&table, &column)?;
        origins.extend(rules.noted(BY_NUMBER, &id)?);
        if origins.is_empty() {
            continue;
        }
        let children: Vec<[String; 3]> =
            serde_json::from_str(&children).map_err(|_| PgError::malformed("catalog row"))?;
        let is_captured = config.takes(&schema, &parent)?;
        for [schema, child, child_id] in children {
            if is_captured || config.takes(&schema, &child)? {
                bind(options, &table, &id, &origins)?;
                bind(options, &table, &child_id, &origins)?;
            }
        }
    }
    Ok(())
}

/// Makes room in the record, as for daily partitions. The notes of a column that is gone are needed
/// until the slot has passed its last change, so one call finds them, and a later one removes them.
async fn forget_dropped(connection: &mut Connection, config: &Config) -> Result<(), PgError> {
    let rules = &config.options.columns;
    let mut subjects = [rules.subjects(BY_NAME), rules.subjects(BY_NUMBER)].concat();
    let record = config.options.log.status().record();
    subjects.extend(Note::UnlistedColumns.all(&record).into_iter().map(|(oid, _)| oid.to_owned()));
    if subjects.len() < FORGETS_FROM {
        return Ok(());
    }
    let confirmed = slot::find(connection, config).await?.and_then(|it| it.confirmed);
    let earlier = rules.dropped.lock().clone();
    if !earlier.subjects.is_empty() && confirmed.is_none_or(|it| it < earlier.before_lsn) {
        return Ok(());
    }
    let rows = connection.query(GONE, &[&json!(subjects).to_string()]).await?;
    let mut subjects = BTreeSet::from_iter(rows.iter().filter_map(|it| catalog::text(it, 0)));
    for subject in subjects.extract_if(.., |it| earlier.subjects.contains(it)) {
        rules.unbind(&subject);
    }
    let before_lsn = slot::wal_end(connection).await?.lsn;
    *rules.dropped.lock() = Dropped { subjects, before_lsn };
    Ok(())
}
