//! Reads the tables before the log is followed: how they look, and their rows.

use std::collections::BTreeSet;

use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::config::Config;
use super::connection::{MySqlError, name, text};
use super::ddl::{Schemas, TableId};
use super::history::{History, changes_json};
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::reader::end_of_log;
use super::rows::Rows;
use super::schema_change::ChangeSchemas;
use super::source::Origin;
use crate::feed::Outbox;
use crate::records::Recorder;

const TABLES: &str = "SELECT table_schema, table_name FROM information_schema.tables \
    WHERE table_type = 'BASE TABLE'";

pub(crate) struct Snapshot<'a> {
    pub(crate) env: &'a Env,
    pub(crate) config: &'a Config,
    pub(crate) history: &'a History,
    pub(crate) connection: &'a mut Conn,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<BinlogPosition>,
    pub(crate) changes: &'a ChangeSchemas,
}

impl Snapshot<'_> {
    /// Reads tables, and rows if they are wanted, as they were at one moment; returns that moment.
    pub(crate) async fn read(
        &mut self,
        rows: bool,
    ) -> Result<(BinlogPosition, Schemas), MySqlError> {
        let now = self.env.clock().wall_ms() / 1000;
        let flavor = self.config.flavor;
        // Without a lock the place comes first: what changes in between is read twice.
        let before = end_of_log(self.connection, flavor, now).await?;
        let locked = self.config.locks && self.lock().await?;
        self.connection.query_drop("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
        self.connection.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
        let mut place = match locked {
            true => end_of_log(self.connection, flavor, now).await?,
            false => before,
        };
        place.snapshot = Some(false);
        let schemas = self.definitions(&place).await;
        if locked {
            self.connection.query_drop("UNLOCK TABLES").await?;
        }
        let schemas = schemas?;
        self.rows(&schemas, &place, rows).await?;
        self.connection.query_drop("COMMIT").await?;
        place.snapshot = None;
        Ok((place, schemas))
    }

    /// Stops all writing for a moment; returns whether the server allowed it.
    async fn lock(&mut self) -> Result<bool, MySqlError> {
        match self.connection.query_drop("FLUSH TABLES WITH READ LOCK").await {
            Ok(()) => Ok(true),
            Err(mysql_async::Error::Server(error)) => {
                tracing::warn!("starting the snapshot without a lock: {error}");
                Ok(false)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Reads how tables look now, and stores it as their history from a place on.
    pub(crate) async fn definitions(
        &mut self,
        place: &BinlogPosition,
    ) -> Result<Schemas, MySqlError> {
        let rows: Vec<Row> = self.connection.query(TABLES).await?;
        let names = rows.iter().filter_map(|row| Some((text(row, 0)?, text(row, 1)?)));
        // By the bytes of the names, whatever order the server has.
        let names: BTreeSet<TableId> = names.collect();
        let mut schemas = Schemas::default();
        for (database, table) in names {
            if !self.config.takes_database(&database)? {
                continue;
            }
            let Some(ddl) = table_ddl(self.connection, &database, &table).await? else { continue };
            let changes = schemas.apply(&ddl, &database);
            let changes = match changes {
                Ok(changes) => changes_json(&changes, &schemas),
                Err(error) if self.config.skip_ddl || !self.config.takes(&database, &table)? => {
                    tracing::warn!("{error}");
                    continue;
                }
                Err(error) => return Err(MySqlError::Wrong(error.to_string())),
            };
            let now = self.env.clock().wall_ms();
            self.history.store(place, now, &database, &ddl, &changes).await?;
            if self.config.schema_changes && self.config.takes(&database, &table)? {
                let source = self.config.source.value(&Origin {
                    at: now * 1000,
                    snapshot: "true",
                    database: &database,
                    table: Some(&table),
                    file: &place.file,
                    position: place.position,
                    ..Origin::default()
                });
                let record = self.changes.record(source, now, &database, &ddl, &changes);
                self.out.push([record], place.clone(), now, ddl.len()).await;
            }
        }
        Ok(schemas)
    }

    async fn rows(
        &mut self,
        schemas: &Schemas,
        place: &BinlogPosition,
        has_rows: bool,
    ) -> Result<(), MySqlError> {
        let options = &self.config.options;
        let mut tables: Vec<Mapped> = Vec::new();
        for (id, definition) in schemas.0.iter().filter(|_| has_rows) {
            let names = options.snapshot_tables.as_ref();
            if self.config.takes(&id.0, &id.1)?
                && names.map_or(Ok(true), |names| names.matches(&format!("{}.{}", id.0, id.1)))?
            {
                tables.push(self.config.mapped(id, definition)?);
            }
        }
        tables.sort_by_key(|mapped| options.tables.order(&mapped.table.name()));
        let mut rows = Rows {
            config: self.config,
            connection: self.connection,
            recorder: self.recorder,
            out: self.out,
            at: place.clone(),
            running: place.clone(),
            complete: BinlogPosition { snapshot: Some(true), ..place.clone() },
            signal: None,
            statements: &options.statements,
        };
        rows.read(&tables).await
    }
}

/// Asks for the statement that would make a table as it is now.
pub(crate) async fn table_ddl(
    connection: &mut Conn,
    database: &str,
    table: &str,
) -> Result<Option<String>, MySqlError> {
    let query = format!("SHOW CREATE TABLE {}.{}", name(database), name(table));
    let row: Option<Row> = connection.query_first(query).await?;
    Ok(row.and_then(|row| text(&row, 1)))
}
