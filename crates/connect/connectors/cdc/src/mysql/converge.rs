//! Reads from MySQL what its binlog lacks: tables after DDL, and requested keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use connector::Value;
use connector::converge::{Step, StepOutcome};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row, Value as Raw};

use super::catalog::Catalog;
use super::chunks::{comparable, literal};
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Schemas, Statement, TableId};
use super::definition::{Column, Definition};
use super::mapped::Mapped;
use super::output::Output;
use super::server::{self, Current};
use super::source::Origin;
use super::types::Type;
use super::visibility::wait_for_commits;
use super::{connection, rows};
use crate::converge::{self, NOT_CAPTURED, WRONG_KEY};
use crate::incremental::PendingTable;

/// Lists the tables whose rows or names a statement changes, given the definitions before it.
pub(super) fn changed_tables(statement: &Statement, schemas: &Schemas) -> Vec<TableId> {
    let known = schemas.tables.keys();
    match statement {
        Statement::AlterTable(id, edit) => {
            let mut altered =
                Schemas { databases: schemas.databases.clone(), ..Schemas::default() };
            let old = schemas.tables.get(id);
            altered.tables.extend(old.map(|it| (id.clone(), it.clone())));
            altered.apply(statement);
            let is_same =
                old.zip(altered.tables.get(id)).is_some_and(|(old, new)| keeps_rows(old, new));
            if is_same && !edit.removes_rows && edit.drops.is_empty() && !edit.generates_values() {
                return Vec::new();
            }
            [id].into_iter().chain(&edit.new_name).chain(&edit.exchanged).cloned().collect()
        }
        Statement::Unparsed(id) => vec![id.clone()],
        Statement::RenameTables(pairs) => {
            pairs.iter().flat_map(|it| [it.0.clone(), it.1.clone()]).collect()
        }
        Statement::DropTables(ids) => known.filter(|it| ids.contains(it)).cloned().collect(),
        // CREATE OR REPLACE
        Statement::CreateTable { id, if_not_exists: false, .. } => {
            known.filter(|it| *it == id).cloned().collect()
        }
        Statement::DropDatabase(name)
        | Statement::CreateDatabase { name, if_not_exists: false, .. } => {
            known.filter(|it| it.0 == *name).cloned().collect()
        }
        _ => Vec::new(),
    }
}

/// Returns whether the records of existing rows stay right, given that a missing field is null.
fn keeps_rows(old: &Definition, new: &Definition) -> bool {
    let (kept, added) =
        new.columns.iter().partition::<Vec<&Column>, _>(|it| old.column(&it.name).is_some());
    old.key() == new.key()
        && kept.len() == old.columns.len()
        && old.columns.iter().zip(kept).all(|(old, new)| keeps_values(old, new))
        && added.iter().all(|it| it.optional && it.default.is_none() && !it.generated)
}

fn keeps_values(old: &Column, new: &Column) -> bool {
    let may_grow = matches!(new.kind(), Some(Type::VarChar | Type::VarBinary));
    (&old.name, &old.type_name, old.scale, &old.charset)
        == (&new.name, &new.type_name, new.scale, &new.charset)
        && (old.generated, old.auto_increment) == (new.generated, new.auto_increment)
        && (old.length == new.length || may_grow && old.length < new.length)
        && (new.optional || !old.optional)
        && new.words.starts_with(&old.words)
}

pub(super) fn set_captured(config: &Config, schemas: &Schemas) -> Result<(), MySqlError> {
    let mut paths = Vec::new();
    for (database, table) in schemas.tables.keys() {
        if config.takes(database, table)? {
            paths.push([database.clone(), table.clone()]);
        }
    }
    converge::set_captured(&config.options, &paths);
    Ok(())
}

/// Returns the value of a key column as a query would, from the text of a request.
fn raw(column: &Column, text: &str) -> Option<Raw> {
    Some(Raw::Bytes(match column.kind() {
        Some(Type::Binary | Type::VarBinary | Type::Blob) => hex::decode(text).ok()?,
        Some(Type::Bit) => text.parse::<u64>().ok()?.to_be_bytes().to_vec(),
        // No text equals a FLOAT, so its row would seem to be gone.
        Some(Type::Float) => return None,
        _ => text.as_bytes().to_vec(),
    }))
}

/// Returns the tables that a blocking snapshot reads, and warns of those that it cannot describe.
pub(super) async fn tables_to_read(
    config: &Config,
    queries: &mut Conn,
    jobs: &[PendingTable],
) -> Result<Vec<Mapped>, MySqlError> {
    let mut tables = Vec::new();
    for job in jobs {
        let id = (job.path[0].clone(), job.path[1].clone());
        match server::current(queries, &id, config.flavor).await {
            Ok(Current::Table(_, table)) => {
                Box::pin(super::renames::follow_ahead(config, queries, &id, &table)).await?;
                tables.push(config.mapped(&id, &table)?);
            }
            Err(error) if !error.is_refusal() => return Err(error),
            _ => config
                .options
                .log
                .snapshot_missing(&job.path.join("."), "the blocking snapshot cannot describe it"),
        }
    }
    Ok(tables)
}

impl Output<'_> {
    pub(super) fn tables_changed(&mut self, tables: Vec<TableId>) -> Result<(), MySqlError> {
        for (database, table) in tables {
            if self.config.takes(&database, &table)? {
                converge::table_changed(
                    &self.config.options,
                    &mut self.incremental,
                    [database, table],
                );
                self.position.incremental = self.incremental.state();
            }
        }
        Ok(())
    }

    /// Reads a new table, whose topic may have the rows of an earlier one with its name.
    pub(super) async fn table_created(
        &mut self,
        id: &TableId,
        schemas: &Schemas,
    ) -> Result<(), MySqlError> {
        let has_key = schemas.tables.get(id).is_some_and(|it| !it.key().is_empty());
        let options = &self.config.options;
        let path = [id.0.clone(), id.1.clone()];
        if !has_key
            || !converge::writes_deletes(options)
            || !converge::reads_again(options, &path.join("."))
            || !self.config.takes(&id.0, &id.1)?
        {
            return Ok(());
        }
        // The binlog has all rows of the new table, so a read would only repeat them.
        let check = Step::Check(Arc::from([converge::topic(options, &path)]));
        if options.converge.is_forced()
            || options.converge.run(self.out, check).await != StepOutcome::Clean
        {
            self.tables_changed(vec![id.clone()])?;
        }
        Ok(())
    }

    /// The `source` of a row that a query has read.
    pub(super) fn read_source(&self, id: &TableId) -> Value {
        self.config.source.value(&Origin {
            at: self.position.at * 1_000_000,
            snapshot: "incremental",
            database: &id.0,
            table: Some(&id.1),
            server_id: self.position.server_id,
            file: &self.position.file,
            position: self.position.position,
            ..Origin::default()
        })
    }

    /// Answers a request between two transactions.
    pub(super) async fn reread(
        &mut self,
        catalog: &Catalog<'_>,
        queries: &mut Conn,
        request: connector::converge::Reread,
    ) -> Result<(), MySqlError> {
        let name = request.table;
        let found =
            catalog.schemas.tables.iter().find(|(id, _)| format!("{}.{}", id.0, id.1) == name);
        let failure = match (found, request.keys) {
            (Some((id, _)), _) if !self.config.takes(&id.0, &id.1)? => Some(NOT_CAPTURED),
            (None, _) => Some(NOT_CAPTURED),
            (Some((id, _)), None) => {
                let path = [id.0.clone(), id.1.clone()];
                converge::queue_load(&self.config.options, &mut self.incremental, path);
                self.position.incremental = self.incremental.state();
                self.out.checkpoint(self.position.clone()).await;
                None
            }
            (Some((id, definition)), Some(keys)) => {
                wait_for_commits(self.env, queries, catalog.server.flavor).await?;
                match self.read_keys(queries, id, definition, &keys).await {
                    Err(error) if error.is_refusal() || matches!(error, MySqlError::Wrong(_)) => {
                        tracing::warn!("cannot read rows of {name} again: {error}");
                        Some("a key is invalid or the query failed; see the worker's log")
                    }
                    other => other?,
                }
            }
        };
        converge::report_request(&self.config.options, &name, failure);
        Ok(())
    }

    /// Returns why a key is invalid, if one is.
    async fn read_keys(
        &mut self,
        queries: &mut Conn,
        id: &TableId,
        definition: &Definition,
        keys: &[BTreeMap<String, String>],
    ) -> Result<Option<&'static str>, MySqlError> {
        let mapped = self.config.mapped(id, definition)?;
        let select = rows::query(&[], &mapped);
        for key in keys {
            let Some(key) = converge::key_texts(&mapped.table, &mapped.names, key) else {
                return Ok(Some(WRONG_KEY));
            };
            let (mut absent, mut conditions) = (vec![Raw::NULL; mapped.names.len()], Vec::new());
            for (place, text) in key {
                let column = definition.columns.iter().find(|it| it.name == mapped.names[place]);
                let Some((column, value)) = column.and_then(|it| Some((it, raw(it, text)?))) else {
                    return Ok(Some("a key has a FLOAT, or an invalid binary or BIT value"));
                };
                let (_, begin, end) = match column.kind() {
                    Some(Type::Enum | Type::Set) => (String::new(), "", ""),
                    _ => comparable(column),
                };
                absent[place] = value;
                conditions.push(format!(
                    "{} = {begin}{}{end}",
                    connection::name(&column.name),
                    literal(text)
                ));
            }
            let query = format!("{select} WHERE {} LIMIT 1", conditions.join(" AND "));
            let found: Option<Row> = queries.query_first(query).await?;
            let exists = found.is_some();
            let row = mapped.selected(&self.config.forms, &found.map_or(absent, Row::unwrap))?;
            let source = self.read_source(id);
            let records =
                converge::reread_records(self.recorder, &mapped.table, row, exists, source);
            self.out.push(records, self.position.clone(), self.position.at * 1000, 256).await;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mysql::Flavor;
    use crate::mysql::ddl::Session;

    #[test]
    fn only_ddl_that_changes_rows_or_names_counts() {
        let parse = |sql: &str| Statement::parse(sql, &Session::new(Flavor::MySql, "d")).unwrap();
        let mut schemas = Schemas::default();
        schemas.apply(&parse("CREATE TABLE t (id int PRIMARY KEY, a varchar(5)) CHARSET latin1"));
        schemas.apply(&parse("ALTER TABLE t ADD g int AS (id * 2) STORED"));
        for (sql, expected) in [
            ("ALTER TABLE t ADD b int, ADD INDEX (a)", ""),
            ("ALTER TABLE t MODIFY a varchar(9)", ""),
            ("CREATE TABLE u (id int)", ""),
            ("ALTER TABLE t ADD b int DEFAULT 1", "t"),
            ("ALTER TABLE t MODIFY g int AS (id * 3) STORED", "t"),
            ("ALTER TABLE t DROP a, ADD a varchar(5)", "t"),
            ("ALTER TABLE t RENAME COLUMN a TO b", "t"),
            ("ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", "tu"),
            ("ALTER TABLE t RENAME TO u", "tu"),
            ("DROP DATABASE d", "t"),
        ] {
            let changed = changed_tables(&parse(sql), &schemas);
            assert_eq!(changed.into_iter().map(|it| it.1).collect::<String>(), expected, "{sql}");
        }
    }
}
