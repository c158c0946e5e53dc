//! Reads the rows that were there before changes are followed.

use std::sync::Arc;

use connector::Record;
use env::Env;

use super::capture::CapturedTable;
use super::catalog::{self, CatalogTable, Types};
use super::config::Config;
use super::connection::Connection;
use super::converge::sees_all_rows;
use super::error::PgError;
use super::position::{PgPosition, SnapshotPosition, read_lsn};
use super::quote;
use super::relation::{Describer, Mapped};
use super::row_security;
use super::source::Origin;
use crate::converge;
use crate::progress::Progress;
use crate::records::{Operation, Recorder, RowValues};
use crate::snapshot_writer::{RowEncoder, SnapshotOutput, SnapshotWriter, read_in_turns};

/// The file of a table that can only be scanned sequentially, which a rewrite changes, and the oldest
/// transaction that the snapshot does not see.
const HEAP: &str = "SELECT c.relfilenode, txid_snapshot_xmin(txid_current_snapshot()) % 4294967296 \
    FROM pg_class c JOIN pg_am a ON a.oid = c.relam WHERE c.oid = $1::oid AND c.relkind = 'r' \
    AND a.amname = 'heap' AND NOT c.relrowsecurity AND has_table_privilege(c.oid, 'SELECT')";

/// A migration may wait for one connection while another waits for the migration. The server does not
/// see that deadlock, so the snapshot gives up its locks and resumes.
const LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '10s'";

/// Reads tables as they were at one moment.
pub(crate) struct Snapshot<'a> {
    pub(crate) config: &'a Config,
    pub(crate) at: PgPosition,
    pub(crate) tables: &'a [&'a CapturedTable],
    /// Tables as `schema.table`, with the statements that read their rows.
    pub(crate) statements: &'a [(String, String)],
}

impl RowEncoder for Snapshot<'_> {
    type Position = PgPosition;
    type Row = (Arc<Mapped>, RowValues);

    fn records(
        &self,
        recorder: &mut Recorder,
        (mapped, row): Self::Row,
        marker: &'static str,
    ) -> Vec<Record> {
        records(self.config, recorder, &self.at, (&mapped, row), marker)
    }

    fn set_mark(position: &mut PgPosition, mark: Arc<str>) {
        position.progress = Some(mark);
    }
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
        read_up_to: now.unwrap_or_default(),
        snapshot: Some(SnapshotPosition::Running),
        ..PgPosition::default()
    })
}

impl Snapshot<'_> {
    /// Opens the further connections of `snapshot.max.threads`, which see what `first` sees.
    pub(crate) async fn further_connections(
        &self,
        env: &Env,
        first: &mut Connection,
    ) -> Result<Vec<Connection>, PgError> {
        let mut further = Vec::new();
        for count in 1..self.config.options.snapshot_connections.min(self.tables.len()) {
            match Connection::open(env, &self.config.address, false).await {
                Ok(connection) => further.push(connection),
                Err(error) => {
                    tracing::warn!("the snapshot reads only {count} tables at a time: {error}");
                    break;
                }
            }
        }
        if !further.is_empty() {
            first.simple(LOCK_TIMEOUT).await?;
            let rows = first.query("SELECT pg_export_snapshot()", &[]).await?;
            let exported = rows.first().and_then(|row| catalog::text(row, 0));
            let exported = exported.ok_or_else(|| PgError::malformed("answer"))?;
            for connection in &mut further {
                begin(connection, Some(&exported)).await?;
                connection.simple(LOCK_TIMEOUT).await?;
            }
        }
        Ok(further)
    }

    /// Reads the remaining rows. All connections are in transactions that see the snapshot's moment.
    pub(crate) async fn read(
        &self,
        first: &mut Connection,
        mut further: Vec<Connection>,
        output: &mut SnapshotOutput<'_, PgPosition>,
        progress: Progress,
    ) -> Result<(), PgError> {
        self.lock(first).await?;
        let writer = SnapshotWriter::start(self, output, progress).await;
        let mut scans = vec![self.scan(first, &writer)];
        scans.extend(further.iter_mut().map(|connection| self.scan(connection, &writer)));
        read_in_turns(scans).await?;
        writer.finish().await;
        Ok(())
    }

    /// Reads one table after another, until none is left.
    async fn scan(
        &self,
        connection: &mut Connection,
        writer: &SnapshotWriter<'_, '_, Self>,
    ) -> Result<(), PgError> {
        let (config, types) = (self.config, &mut Types::default());
        while let Some(mut scan) = writer.next_table().await {
            let captured = self.tables[scan.table];
            let mapped = Arc::new(Describer { connection, types, config }.current(captured).await?);
            let (query, xmin) =
                self.remaining_rows(connection, writer, scan.table, &mapped).await?;
            row_security::check(connection, &captured.table).await?;
            if converge::writes_deletes(&config.options) {
                let has_all_rows = statement_for(self.statements, &captured.table).is_none()
                    && sees_all_rows(connection, &captured.table).await?;
                // If the user loses BYPASSRLS now, the query must fail instead of hiding rows.
                if has_all_rows {
                    let set = "SELECT set_config('row_security', row_security_active($1::oid)::text, true)";
                    connection.query(set, &[&captured.table.oid.to_string()]).await?;
                }
                let row =
                    (Arc::clone(&mapped), converge::example_row(&mapped.table, mapped.names.len()));
                Box::pin(writer.delete_stale_keys(&mut scan, &mapped.table, row, has_all_rows))
                    .await;
            }
            connection.begin_query(&query, &[]).await?;
            while let Some(row) = connection.next_row().await? {
                let bytes = row.iter().flatten().map(|value| value.len() + 16).sum();
                let ctid = || catalog::text(&row, mapped.names.len());
                let key =
                    scan.wants_key().then(|| ctid().into_iter().chain(xmin.clone()).collect());
                let row = mapped.selected(&config.forms, &row)?;
                writer.push(&mut scan, (Arc::clone(&mapped), row), bytes, key).await;
            }
            if converge::writes_deletes(&config.options) {
                connection.simple("SET LOCAL row_security TO DEFAULT").await?;
            }
            writer.end_table(scan).await;
        }
        Ok(())
    }

    /// Returns the query for the rows that are still to be read. A plain table is read in its physical
    /// order, with `ctid` as a last column; the oldest transaction that may have moved a row since the
    /// first attempt is then returned too.
    async fn remaining_rows(
        &self,
        connection: &mut Connection,
        writer: &SnapshotWriter<'_, '_, Self>,
        index: usize,
        mapped: &Mapped,
    ) -> Result<(String, Option<String>), PgError> {
        let captured = self.tables[index];
        let table = &captured.table;
        let heap = connection.query(HEAP, &[&table.oid.to_string()]).await?;
        let heap = heap.first().filter(|_| statement_for(self.statements, table).is_none());
        let key = writer.resume_key(index, heap.and_then(|row| catalog::text(row, 0))).await;
        let Some(heap) = heap else {
            return Ok((query(connection, self.statements, captured, mapped).await?, None));
        };
        let in_order =
            "SET LOCAL synchronize_seqscans = off; SET LOCAL max_parallel_workers_per_gather = 0";
        connection.simple(in_order).await?;
        let names: String = mapped.names.iter().map(|name| quote::name(name) + ", ").collect();
        let all =
            format!("SELECT {names}ctid FROM {} WHERE {}", table.rows(), captured.condition());
        let [ctid, xmin] = &key[..] else {
            return Ok((all, catalog::text(heap, 1)));
        };
        // An update can move an unread row backwards, and its event lacks unchanged TOAST values.
        let (after, since) = (quote::text(ctid), quote::text(xmin));
        Ok((
            format!("{all} AND (ctid > {after} OR age(xmin) <= age({since}::xid))"),
            Some(xmin.clone()),
        ))
    }

    async fn lock(&self, connection: &mut Connection) -> Result<(), PgError> {
        let Some(timeout) = self.config.snapshot_lock.filter(|_| !self.tables.is_empty()) else {
            return Ok(());
        };
        let tables = self.tables.iter().map(|captured| captured.table.rows()).collect::<Vec<_>>();
        let lock = format!("LOCK TABLE {} IN ACCESS SHARE MODE", tables.join(", "));
        connection.simple(&format!("SET LOCAL lock_timeout = {timeout}; {lock}")).await.map(drop)
    }
}

/// Returns the query for the published rows of a table, or for those that the user's own statement selects.
pub(super) async fn query(
    connection: &mut Connection,
    statements: &[(String, String)],
    captured: &CapturedTable,
    mapped: &Mapped,
) -> Result<String, PgError> {
    let names = mapped.names.iter().map(|name| quote::name(name));
    let Some(statement) = statement_for(statements, &captured.table) else {
        return Ok(format!(
            "SELECT {} FROM {} WHERE {}",
            names.collect::<Vec<_>>().join(", "),
            captured.table.rows(),
            captured.condition()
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
