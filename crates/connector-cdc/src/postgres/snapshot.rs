//! Reads the rows that were there before changes are followed.

use connector::Record;

use super::catalog::{self, CatalogTable, Types};
use super::config::Config;
use super::connection::Connection;
use super::error::PgError;
use super::position::{PgPosition, SnapshotPosition, read_lsn};
use super::quote;
use super::relation::{Describer, Mapped};
use super::source::Origin;
use crate::feed::Outbox;
use crate::notifications::{INITIAL, Notice};
use crate::records::{Operation, Recorder, RowValues};

/// Reads tables as they were at one moment.
pub(crate) struct Snapshot<'a> {
    pub(crate) config: &'a Config,
    /// Inside a transaction that sees this moment.
    pub(crate) connection: &'a mut Connection,
    pub(crate) types: &'a mut Types,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<PgPosition>,
    pub(crate) at: PgPosition,
    /// Where a new start goes on while rows are missing.
    pub(crate) running: PgPosition,
    /// The same when all are there.
    pub(crate) complete: PgPosition,
    /// The signal that asked for it.
    pub(crate) signal: Option<String>,
    /// Tables as `schema.table`, with the statements that read their rows.
    pub(crate) statements: &'a [(String, String)],
}

/// A row that is written when it is known whether another follows.
struct PendingRow {
    table: usize,
    row: RowValues,
    is_first: bool,
    bytes: usize,
}

/// Begins a transaction that sees one moment: that of an exported snapshot, or now.
pub(crate) async fn begin(
    connection: &mut Connection,
    exported: Option<&str>,
) -> Result<(), PgError> {
    connection.simple("BEGIN TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    if let Some(snapshot) = exported {
        let command = format!("SET TRANSACTION SNAPSHOT {}", quote::text(snapshot));
        connection.simple(&command).await?;
    }
    Ok(())
}

/// Tells the moment that a transaction sees.
pub(crate) async fn moment(
    connection: &mut Connection,
    start: Option<u64>,
    now_micros: i64,
) -> Result<PgPosition, PgError> {
    let query = "SELECT CASE WHEN pg_is_in_recovery() THEN 0 ELSE txid_current() END, \
                 CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
                 ELSE pg_current_wal_lsn() END";
    let rows = connection.query(query, &[]).await?;
    let row = rows.first().ok_or_else(|| PgError::malformed("answer"))?;
    let now = catalog::text(row, 1).and_then(|lsn| read_lsn(&lsn));
    Ok(PgPosition {
        lsn: start.or(now).ok_or_else(|| PgError::malformed("answer"))?,
        commit: None,
        xid: Some(catalog::number(row, 0)?),
        at: now_micros,
        message: None,
        changes_at_lsn: None,
        snapshot: Some(SnapshotPosition::Running),
        incremental: None,
        number: 0,
    })
}

impl Snapshot<'_> {
    /// Reads all rows of these tables. Returns whether a record with the last place was handed over.
    pub(crate) async fn read(&mut self, tables: &[&CatalogTable]) -> Result<bool, PgError> {
        self.tell("STARTED", Vec::new()).await;
        let all: Vec<String> = tables.iter().map(|table| table.name()).collect();
        let all = ("data_collections", all.join(","));
        let mut described: Vec<Mapped> = Vec::with_capacity(tables.len());
        let mut waiting: Option<PendingRow> = None;
        let mut is_first = true;
        for table in tables {
            let mapped = self.describe(table).await?;
            described.push(mapped);
            let at = described.len() - 1;
            self.select(table, &described[at]).await?;
            let name = table.name();
            let data = vec![all.clone(), ("current_collection_in_progress", name.clone())];
            self.tell("IN_PROGRESS", data).await;
            let mut of_table = 0u64;
            while let Some(row) = self.connection.next_row().await? {
                let bytes = row.iter().flatten().map(|value| value.len() + 16).sum();
                let row = described[at].selected(&self.config.forms, &row)?;
                let next = PendingRow { table: at, row, is_first: of_table == 0, bytes };
                if let Some(last) = waiting.replace(next) {
                    let marker = marker(is_first, last.is_first, last.table != at);
                    is_first = false;
                    self.write(&described[last.table], last, marker).await;
                }
                of_table += 1;
            }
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
        let has_rows = waiting.is_some();
        if let Some(last) = waiting {
            self.write(&described[last.table], last, "last").await;
        }
        let is_told = self.tell("COMPLETED", Vec::new()).await;
        self.out.flush().await;
        Ok(has_rows || is_told)
    }

    /// Says how far the snapshot is. Returns whether there is a record of it.
    pub(crate) async fn tell(
        &mut self,
        event: &'static str,
        data: Vec<(&'static str, String)>,
    ) -> bool {
        let notice = Notice { signal: self.signal.clone(), of: INITIAL, event, data };
        let record = self.recorder.notice(notice);
        let is_told = record.is_some();
        self.out.push(record, self.running.clone(), self.at.at / 1000, 256).await;
        is_told
    }

    async fn describe(&mut self, table: &CatalogTable) -> Result<Mapped, PgError> {
        let mut describer = Describer {
            connection: self.connection,
            types: self.types,
            forms: &self.config.forms,
            options: &self.config.options,
            source: &self.config.source.schema,
        };
        describer.current(table.oid, [&table.schema, &table.table]).await
    }

    async fn select(&mut self, table: &CatalogTable, mapped: &Mapped) -> Result<(), PgError> {
        self.connection.begin_query(&query(self.statements, table, mapped), &[]).await
    }

    async fn write(&mut self, mapped: &Mapped, waiting: PendingRow, marker: &'static str) {
        let records = records(self.config, self.recorder, &self.at, (mapped, waiting.row), marker);
        self.out.push(records, self.running.clone(), self.at.at / 1000, waiting.bytes).await;
    }
}

/// Returns the query for all rows of a table, or for those that the user's own statement selects.
pub(super) fn query(
    statements: &[(String, String)],
    table: &CatalogTable,
    mapped: &Mapped,
) -> String {
    let names: Vec<String> = mapped.names.iter().map(|name| quote::name(name)).collect();
    let names = names.join(", ");
    let name = table.name();
    match statements.iter().find(|(table, _)| *table == name) {
        Some((_, statement)) => {
            let statement = statement.trim().trim_end_matches(';');
            format!("SELECT {names} FROM ({statement}\n) AS rows")
        }
        None => {
            // The rows of tables that inherit are read with those tables.
            let only = if table.is_partitioned { "" } else { "ONLY " };
            format!("SELECT {names} FROM {only}{}", quote::table(&table.schema, &table.table))
        }
    }
}

/// Returns the records for a row that was there at a moment.
pub(super) fn records(
    config: &Config,
    recorder: &mut Recorder,
    position: &PgPosition,
    (mapped, row): (&Mapped, RowValues),
    marker: &'static str,
) -> Vec<Record> {
    let source = config.source.value(&Origin {
        at: position.at,
        snapshot: marker,
        commit: None,
        lsn: position.lsn,
        xid: position.xid,
        path: &mapped.table.path,
        replicated: None,
    });
    let mut records = Vec::with_capacity(1);
    let rows = (None, Some(row));
    recorder.change(&mapped.table, Operation::Read, rows, source, "", &mut records);
    records
}

/// What a row is within the snapshot.
fn marker(first: bool, first_of_table: bool, last_of_table: bool) -> &'static str {
    match (first, first_of_table, last_of_table) {
        (true, ..) => "first",
        (_, _, true) => "last_in_data_collection",
        (_, true, _) => "first_in_data_collection",
        _ => "true",
    }
}
