//! Reads the rows that were there before changes are followed.

use std::sync::Arc;

use connector::Record;

use super::capture::CapturedTable;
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
use crate::progress::Progress;
use crate::records::{Operation, Recorder, RowValues};

/// The file of a table that can only be scanned sequentially, which a rewrite changes, and the oldest
/// transaction that the snapshot does not see.
const HEAP: &str = "SELECT c.relfilenode, txid_snapshot_xmin(txid_current_snapshot()) % 4294967296 \
    FROM pg_class c JOIN pg_am a ON a.oid = c.relam WHERE c.oid = $1::oid AND c.relkind = 'r' \
    AND a.amname = 'heap' AND NOT c.relrowsecurity AND has_table_privilege(c.oid, 'SELECT')";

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
    /// The default, which has no tables, for a snapshot that cannot resume.
    pub(crate) progress: Progress,
}

/// A row that is written when it is known whether another follows.
struct PendingRow {
    table: usize,
    row: RowValues,
    is_first: bool,
    bytes: usize,
    mark: Option<Arc<str>>,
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
    // As in pg_dump, a timeout of the role or the database must not end a long snapshot.
    let timeouts = "SELECT set_config(name, '0', true) FROM pg_settings WHERE source <> 'session' AND \
        name IN ('statement_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout')";
    connection.query(timeouts, &[]).await.map(drop)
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
        xid: Some(catalog::number(row, 0)?),
        at: now_micros,
        snapshot: Some(SnapshotPosition::Running),
        ..PgPosition::default()
    })
}

impl Snapshot<'_> {
    /// Reads all rows of these tables.
    pub(crate) async fn read(&mut self, tables: &[&CapturedTable]) -> Result<(), PgError> {
        self.lock(tables).await?;
        self.tell("STARTED", Vec::new()).await;
        let all: Vec<String> = tables.iter().map(|captured| captured.table.name()).collect();
        let all = ("data_collections", all.join(","));
        let mut described: Vec<Mapped> = Vec::with_capacity(tables.len());
        let mut waiting: Option<PendingRow> = None;
        let mut is_first = self.progress.table == 0 && self.progress.after.is_empty();
        for (index, captured) in tables.iter().enumerate().skip(self.progress.table) {
            let table = &captured.table;
            let (connection, types) = (&mut *self.connection, &mut *self.types);
            described.push(
                Describer { connection, types, config: self.config }.current(captured).await?,
            );
            let at = described.len() - 1;
            let (query, xmin) = self.remaining_rows(index, table, &described[at]).await?;
            self.connection.begin_query(&query, &[]).await?;
            let name = table.name();
            let data = vec![all.clone(), ("current_collection_in_progress", name.clone())];
            self.tell("IN_PROGRESS", data).await;
            let mut of_table = 0u64;
            while let Some(row) = self.connection.next_row().await? {
                let bytes = row.iter().flatten().map(|value| value.len() + 16).sum();
                let ctid = || catalog::text(&row, described[at].names.len());
                let mark = self.progress.mark(|| ctid().into_iter().chain(xmin.clone()).collect());
                let row = described[at].selected(&self.config.forms, &row)?;
                let next = PendingRow { table: at, row, is_first: of_table == 0, bytes, mark };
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
        if let Some(last) = waiting {
            self.write(&described[last.table], last, "last").await;
        }
        self.tell("COMPLETED", Vec::new()).await;
        self.out.flush().await;
        Ok(())
    }

    /// Returns the query for the rows that are still to be read. A plain table is read in its physical
    /// order, with `ctid` as a last column; the oldest transaction that may have moved a row since the
    /// first attempt is then returned too.
    async fn remaining_rows(
        &mut self,
        index: usize,
        table: &CatalogTable,
        mapped: &Mapped,
    ) -> Result<(String, Option<String>), PgError> {
        let heap = self.connection.query(HEAP, &[&table.oid.to_string()]).await?;
        let heap = heap.first().filter(|_| statement_for(self.statements, table).is_none());
        self.progress.begin(index, heap.and_then(|row| catalog::text(row, 0)));
        let Some(heap) = heap else {
            return Ok((query(self.connection, self.statements, table, mapped).await?, None));
        };
        self.connection.simple("SET LOCAL synchronize_seqscans = off; SET LOCAL max_parallel_workers_per_gather = 0").await?;
        let names: String = mapped.names.iter().map(|name| quote::name(name) + ", ").collect();
        let all = format!("SELECT {names}ctid FROM {}", table.rows());
        let [ctid, xmin] = &self.progress.after[..] else {
            return Ok((all, catalog::text(heap, 1)));
        };
        // An update can move an unread row backwards, and its event lacks unchanged TOAST values.
        let (after, since) = (quote::text(ctid), quote::text(xmin));
        Ok((
            format!("{all} WHERE ctid > {after} OR age(xmin) <= age({since}::xid)"),
            Some(xmin.clone()),
        ))
    }

    /// Says how far the snapshot is.
    pub(crate) async fn tell(&mut self, event: &'static str, data: Vec<(&'static str, String)>) {
        let notice = Notice { signal: self.signal.clone(), of: INITIAL, event, data };
        let record = self.recorder.notice(notice);
        self.out.push(record, self.running.clone(), self.at.at / 1000, 256).await;
    }

    async fn lock(&mut self, tables: &[&CapturedTable]) -> Result<(), PgError> {
        let Some(timeout) = self.config.snapshot_lock.filter(|_| !tables.is_empty()) else {
            return Ok(());
        };
        let tables = tables.iter().map(|captured| captured.table.rows()).collect::<Vec<_>>();
        let lock = format!("LOCK TABLE {} IN ACCESS SHARE MODE", tables.join(", "));
        self.connection
            .simple(&format!("SET LOCAL lock_timeout = {timeout}; {lock}"))
            .await
            .map(drop)
    }

    async fn write(&mut self, mapped: &Mapped, waiting: PendingRow, marker: &'static str) {
        if waiting.mark.is_some() {
            self.running.progress = waiting.mark;
        }
        let records = records(self.config, self.recorder, &self.at, (mapped, waiting.row), marker);
        self.out.push(records, self.running.clone(), self.at.at / 1000, waiting.bytes).await;
    }
}

/// Returns the query for all rows of a table, or for those that the user's own statement selects.
pub(super) async fn query(
    connection: &mut Connection,
    statements: &[(String, String)],
    table: &CatalogTable,
    mapped: &Mapped,
) -> Result<String, PgError> {
    let names = mapped.names.iter().map(|name| quote::name(name));
    let Some(statement) = statement_for(statements, table) else {
        return Ok(format!(
            "SELECT {} FROM {}",
            names.collect::<Vec<_>>().join(", "),
            table.rows()
        ));
    };
    let rows = format!("({}\n) AS rows", statement.trim().trim_end_matches(';'));
    let selected = connection.column_names(&format!("SELECT * FROM {rows}")).await?;
    // As in Debezium, a nullable column that the statement leaves out is null.
    let names = names.enumerate().map(|(place, name)| {
        let is_left_out = !selected.contains(&mapped.names[place]);
        if is_left_out && mapped.table.column(place).optional { "NULL".to_owned() } else { name }
    });
    Ok(format!("SELECT {} FROM {rows}", names.collect::<Vec<_>>().join(", ")))
}

/// Table names match in any case, as in the include list, unless one matches exactly.
fn statement_for<'a>(statements: &'a [(String, String)], table: &CatalogTable) -> Option<&'a str> {
    let name = table.name();
    let exact = statements.iter().find(|(table, _)| *table == name);
    let found =
        exact.or_else(|| statements.iter().find(|(table, _)| table.eq_ignore_ascii_case(&name)));
    found.map(|(_, statement)| statement.as_str())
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
