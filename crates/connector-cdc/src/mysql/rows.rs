//! Reads all rows of tables as they are at one moment.

use std::sync::Arc;

use connector::Record;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::chunks;
use super::config::Config;
use super::connection::{MySqlError, expect_one_statement, name, one, text};
use super::ddl::Schemas;
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::source::Origin;
use crate::feed::Outbox;
use crate::incremental::PendingTable;
use crate::notifications::{INITIAL, Notice};
use crate::progress::Progress;
use crate::records::{Operation, Recorder, RowValues};

/// A table with no more rows is read in the server's own order, and again after a restart.
const SMALL_TABLE_ROWS: u32 = 10_000;

pub(crate) struct Rows<'a> {
    pub(crate) config: &'a Config,
    /// Inside a transaction that sees the moment.
    pub(crate) connection: &'a mut Conn,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<BinlogPosition>,
    pub(crate) at: BinlogPosition,
    /// Where a new start goes on while rows are missing.
    pub(crate) running: BinlogPosition,
    /// The same when all are there.
    pub(crate) complete: BinlogPosition,
    /// The signal that asked for it.
    pub(crate) signal: Option<String>,
    /// Tables as `database.table`, with the statements that read their rows.
    pub(crate) statements: &'a [(String, String)],
    pub(crate) progress: Progress,
    /// The definitions of the tables, for a snapshot that can resume.
    pub(crate) schemas: Option<&'a Schemas>,
}

/// A row that is written when it is known whether another follows.
struct PendingRow {
    table: usize,
    row: RowValues,
    is_first: bool,
    mark: Option<Arc<str>>,
}

impl Rows<'_> {
    pub(crate) async fn read(&mut self, tables: &[Mapped]) -> Result<(), MySqlError> {
        self.tell("STARTED", Vec::new()).await;
        let all: Vec<String> = tables.iter().map(|mapped| mapped.table.name()).collect();
        let all = ("data_collections", all.join(","));
        let mut waiting: Option<PendingRow> = None;
        let mut is_first = self.progress.table == 0 && self.progress.after.is_empty();
        for (at, mapped) in tables.iter().enumerate().skip(self.progress.table) {
            let name = mapped.table.name();
            let data = vec![all.clone(), ("current_collection_in_progress", name.clone())];
            self.tell("IN_PROGRESS", data).await;
            let query = self.remaining_rows(at, mapped).await?;
            if !self.statements.is_empty() {
                expect_one_statement(self.connection, &query).await?;
            }
            // Rows are taken off the connection one by one, never all at once.
            let mut result = self.connection.query_iter(query).await?;
            let mut of_table = 0u64;
            while let Some(row) = result.next().await? {
                let key = (mapped.names.len()..row.len()).filter_map(|at| text(&row, at));
                let mark = self.progress.mark(|| key.collect());
                let row = mapped.selected(&self.config.forms, &row.unwrap())?;
                let next = PendingRow { table: at, row, is_first: of_table == 0, mark };
                of_table += 1;
                if let Some(last) = waiting.replace(next) {
                    let marker = match (is_first, last.table != at, last.is_first) {
                        (true, ..) => "first",
                        (_, true, _) => "last_in_data_collection",
                        (_, _, true) => "first_in_data_collection",
                        _ => "true",
                    };
                    is_first = false;
                    self.running.progress = last.mark.or_else(|| self.running.progress.take());
                    let mapped = &tables[last.table];
                    let last = (mapped, last.row);
                    let records = records(self.config, self.recorder, &self.at, last, marker);
                    self.out.push(records, self.running.clone(), self.at.at * 1000, 256).await;
                }
            }
            drop(result);
            tracing::info!("snapshot read {of_table} rows of {name}");
            let data = vec![
                all.clone(),
                ("scanned_collection", name),
                ("total_rows_scanned", of_table.to_string()),
                ("status", "SUCCEEDED".to_owned()),
            ];
            self.tell("TABLE_SCAN_COMPLETED", data).await;
        }
        self.running = self.complete.clone();
        if let Some(last) = waiting {
            let mapped = &tables[last.table];
            let last = (mapped, last.row);
            let records = records(self.config, self.recorder, &self.at, last, "last");
            self.out.push(records, self.running.clone(), self.at.at * 1000, 256).await;
        }
        self.tell("COMPLETED", Vec::new()).await;
        self.out.flush().await;
        Ok(())
    }

    /// Returns the query for the rows that are still to be read. A large table is read in the order of
    /// its primary key, whose columns follow the row's as text.
    async fn remaining_rows(
        &mut self,
        index: usize,
        mapped: &Mapped,
    ) -> Result<String, MySqlError> {
        let path = mapped.table.path.each_ref().map(|part| part.to_string());
        let has_statement = self.statements.iter().any(|(table, _)| *table == mapped.table.name());
        let definition = self
            .schemas
            .filter(|_| !has_statement)
            .and_then(|it| it.tables.get(&path.clone().into()));
        let key: Option<Vec<_>> = definition
            .and_then(|it| it.key().iter().map(|name| it.columns.get(it.column(name)?)).collect());
        let is_large = format!(
            "SELECT 1 FROM {}.{} LIMIT {SMALL_TABLE_ROWS}, 1",
            name(&path[0]),
            name(&path[1])
        );
        let key = match key.filter(|key| !key.is_empty()) {
            Some(key) if one(self.connection, &is_large).await?.is_some() => key,
            _ => {
                self.progress.begin(index, None);
                return Ok(query(self.statements, mapped));
            }
        };
        let order = "SELECT GROUP_CONCAT(CONCAT_WS(' ', column_name, column_type, collation_name) \
            ORDER BY ordinal_position) FROM information_schema.columns \
            WHERE table_schema = ? AND table_name = ? AND column_key = 'PRI'";
        let types: Option<Option<String>> =
            self.connection.exec_first(order, (&path[0], &path[1])).await?;
        let names: Vec<&str> = key.iter().map(|column| column.name.as_str()).collect();
        self.progress
            .begin(index, types.flatten().map(|types| format!("{}: {types}", names.join(","))));
        let mut rest = PendingTable::new("", path);
        rest.after.clone_from(&self.progress.after);
        Ok(chunks::select(&rest, mapped, &key))
    }

    /// Says how far the snapshot is.
    pub(crate) async fn tell(&mut self, event: &'static str, data: Vec<(&'static str, String)>) {
        let notice = Notice { signal: self.signal.clone(), of: INITIAL, event, data };
        let record = self.recorder.notice(notice);
        self.out.push(record, self.running.clone(), self.at.at * 1000, 256).await;
    }
}

/// Returns the query for all rows of a table, or for those that the user's own statement selects.
pub(super) fn query(statements: &[(String, String)], mapped: &Mapped) -> String {
    let names = mapped.select_list();
    let [database, table] = &mapped.table.path;
    let own = mapped.table.name();
    let from = match statements.iter().find(|(table, _)| *table == own) {
        Some((_, statement)) => {
            format!("({}\n) AS chosen", statement.trim().trim_end_matches(';'))
        }
        None => format!("{}.{}", name(database), name(table)),
    };
    format!("SELECT {} FROM {from}", names.join(", "))
}

/// Returns the records for a row that was there at a moment.
pub(super) fn records(
    config: &Config,
    recorder: &mut Recorder,
    place: &BinlogPosition,
    (mapped, row): (&Mapped, RowValues),
    marker: &'static str,
) -> Vec<Record> {
    let [database, table] = &mapped.table.path;
    let source = config.source.value(&Origin {
        at: place.at * 1_000_000,
        snapshot: marker,
        database,
        table: Some(table),
        file: &place.file,
        position: place.position,
        server_id: place.server_id,
        ..Origin::default()
    });
    let mut records = Vec::with_capacity(1);
    let rows = (None, Some(row));
    recorder.change(&mapped.table, Operation::Read, rows, source, "", &mut records);
    records
}
