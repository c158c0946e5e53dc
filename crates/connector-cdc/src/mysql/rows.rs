//! Reads all rows of tables as they are at one moment.

use connector::Record;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::config::Config;
use super::connection::{MySqlError, expect_one_statement, name};
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::source::Origin;
use crate::feed::Outbox;
use crate::notifications::{INITIAL, Notice};
use crate::records::{Operation, Recorder, RowValues};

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
}

/// A row that is written when it is known whether another follows.
struct PendingRow {
    table: usize,
    row: RowValues,
    is_first: bool,
}

impl Rows<'_> {
    pub(crate) async fn read(&mut self, tables: &[Mapped]) -> Result<(), MySqlError> {
        self.tell("STARTED", Vec::new()).await;
        let all: Vec<String> = tables.iter().map(|mapped| mapped.table.name()).collect();
        let all = ("data_collections", all.join(","));
        let mut waiting: Option<PendingRow> = None;
        let mut is_first = true;
        for (at, mapped) in tables.iter().enumerate() {
            let name = mapped.table.name();
            let data = vec![all.clone(), ("current_collection_in_progress", name.clone())];
            self.tell("IN_PROGRESS", data).await;
            let query = query(self.statements, mapped);
            if !self.statements.is_empty() {
                expect_one_statement(self.connection, &query).await?;
            }
            // Rows are taken off the connection one by one, never all at once.
            let mut result = self.connection.query_iter(query).await?;
            let mut of_table = 0u64;
            while let Some(row) = result.next().await? {
                let row = mapped.selected(&self.config.forms, &row.unwrap())?;
                let next = PendingRow { table: at, row, is_first: of_table == 0 };
                of_table += 1;
                if let Some(last) = waiting.replace(next) {
                    let marker = match (is_first, last.table != at, last.is_first) {
                        (true, ..) => "first",
                        (_, true, _) => "last_in_data_collection",
                        (_, _, true) => "first_in_data_collection",
                        _ => "true",
                    };
                    is_first = false;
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
