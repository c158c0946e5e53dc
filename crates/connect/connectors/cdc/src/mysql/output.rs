//! Turns what the stream read into records, each with the position after it.

use connector::{Record, Value};
use env::Env;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Value as Raw};

use super::binlog::Span;
use super::catalog::{At, Catalog};
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Change, TableId};
use super::decoder::{Row, RowDecoder};
use super::history::Entry;
use super::mapped::Mapped;
use super::position::BinlogPosition;
use super::source::Origin;
use super::transaction::{Held, Transaction};
use crate::feed::Outbox;
use crate::incremental::Incremental;
use crate::parking;
use crate::records::{Operation, Recorder};
use crate::signal::Signal;

pub(crate) struct Output<'a> {
    pub(crate) env: &'a Env,
    pub(crate) config: &'a Config,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<BinlogPosition>,
    /// Everything before it was pushed, so a restart may always continue here.
    pub(crate) position: BinlogPosition,
    /// In microseconds since 1970; 0 if the server tells only the second.
    pub(crate) committed_at: i64,
    pub(crate) incremental: Incremental,
}

impl Output<'_> {
    /// Writes the rows of an event. `span` is that of the event that is being read now.
    pub(crate) async fn rows(
        &mut self,
        transaction: &mut Transaction,
        held: &Held,
        catalog: &mut Catalog<'_>,
        span: Span,
    ) -> Result<(), MySqlError> {
        // The rows of an XA transaction take the position and the time of its commit.
        let (index, start, first, at) = match transaction.xa_rows {
            Some(before) => (1, span.start, before, self.position.at),
            None => (held.index, held.start, 0, held.at),
        };
        let (now, mut number) = (std::mem::replace(&mut self.position.at, at), first);
        for row in held.decoder.rows(&held.event) {
            let row = match row {
                Err(error) if self.parks(&held.decoder.id, &error) => break,
                row => row?,
            };
            let place = (index, number);
            number += 1;
            if place < transaction.delivered {
                continue;
            }
            (self.position.events, self.position.rows) = place;
            if let ([None, Some(new)], true) = (&row, held.decoder.is_signal_table) {
                self.signal(&held.decoder, new, catalog, span).await?;
            }
            self.position.rows = number;
            if let Some(mapped) = &held.decoder.mapped
                && parking::admits(&self.config.options, &mapped.table)
            {
                let origin = self.origin(transaction, &mapped.table.path, start);
                let origin =
                    Origin { row: place.1 as usize, query: held.query.as_deref(), ..origin };
                let source = self.config.source.value(&origin);
                match self.change(transaction, mapped, row, source).await {
                    Err(error) if self.parks(&held.decoder.id, &error) => {}
                    changed => changed?,
                }
            }
        }
        transaction.xa_rows = transaction.xa_rows.map(|_| number);
        self.position.at = now;
        Ok(())
    }

    /// Returns whether a table was [parked](crate::parking) for this error, so that the stream goes on.
    pub(super) fn parks(&self, id: &TableId, error: &MySqlError) -> bool {
        let position = format!("{}:{}", self.position.file, self.position.position);
        error.is_of_table()
            && self.config.takes(&id.0, &id.1).is_ok_and(|it| it)
            && parking::fail_at(&self.config.options, &[&id.0, &id.1], error, &position)
    }

    async fn change(
        &mut self,
        transaction: &mut Transaction,
        mapped: &Mapped,
        [before, after]: [Option<Row>; 2],
        source: Value,
    ) -> Result<(), MySqlError> {
        let operation = match (&before, &after) {
            (None, None) => return Ok(()),
            (None, Some(_)) => Operation::Create,
            (Some(_), Some(_)) => Operation::Update,
            (Some(_), None) => Operation::Delete,
        };
        let values = before.iter().chain(&after).flatten();
        let size = values.map(|raw| if let Raw::Bytes(bytes) = raw { bytes.len() } else { 0 });
        let size = 256 + size.sum::<usize>();
        let read =
            |row: Option<Row>| row.map(|row| mapped.logged(&self.config.forms, &row)).transpose();
        let rows = (read(before)?, read(after)?);
        let watched = self.incremental.watch(&mapped.table, &rows);
        let mut records = self.announce(transaction);
        let announced = records.len();
        self.out.meter.changed(self.at() / 1000);
        self.recorder.change(&mapped.table, operation, rows, source, &transaction.id, &mut records);
        self.incremental.published(&mapped.table, watched.filter(|_| records.len() > announced));
        self.push(records, size).await;
        Ok(())
    }

    pub(crate) async fn truncate(
        &mut self,
        transaction: &mut Transaction,
        mapped: &Mapped,
        span: Span,
        is_transaction: bool,
    ) {
        let source =
            self.config.source.value(&self.origin(transaction, &mapped.table.path, span.start));
        let mut records = if is_transaction { self.announce(transaction) } else { Vec::new() };
        let (table, id) = (&mapped.table, &transaction.id);
        self.recorder.change(table, Operation::Truncate, (None, None), source, id, &mut records);
        self.push(records, 64).await;
    }

    pub(crate) async fn schema_change(
        &mut self,
        transaction: &Transaction,
        entry: &Entry<'_>,
        span: Span,
    ) -> Result<(), MySqlError> {
        let mut captured = None;
        for change in entry.changes {
            let path = match change {
                Change::Database(name, _) | Change::DatabaseDropped(name) => {
                    self.config.takes_database(name)?.then_some([name.as_str(), ""])
                }
                _ => match change.table() {
                    Some((database, table)) if self.config.takes(database, table)? => {
                        Some([database.as_str(), table.as_str()])
                    }
                    _ => None,
                },
            };
            captured = captured.or(path);
        }
        let Some(path) = captured.filter(|_| self.config.schema_changes) else { return Ok(()) };
        let origin = self.origin(transaction, &path, span.start);
        // Debezium has the times of statements in milliseconds.
        let source = self.config.source.value(&Origin { at: origin.at / 1000 * 1000, ..origin });
        let entry = Entry { database: path[0], ..*entry };
        let record = self.config.changes.record(source, self.env.clock().wall_ms(), &entry);
        self.push(vec![record], entry.ddl.len()).await;
        Ok(())
    }

    /// Returns the BEGIN record, if it is wanted and due.
    fn announce(&mut self, transaction: &mut Transaction) -> Vec<Record> {
        let is_due = !std::mem::replace(&mut transaction.is_announced, true);
        let at_ms = self.at() / 1000;
        is_due.then(|| self.recorder.begin(&transaction.id, at_ms)).flatten().into_iter().collect()
    }

    /// Writes the END record of a transaction that has a BEGIN record.
    pub(crate) async fn end(&mut self, transaction: &Transaction) {
        let at_ms = self.at() / 1000;
        if transaction.is_announced
            && let Some(record) = self.recorder.end(&transaction.id, at_ms)
        {
            self.push(vec![record], 64).await;
        }
    }

    /// Follows a new row of the signal table.
    async fn signal(
        &mut self,
        decoder: &RowDecoder,
        row: &Row,
        catalog: &mut Catalog<'_>,
        span: Span,
    ) -> Result<(), MySqlError> {
        let texts = row.iter().map(|value| match value {
            Raw::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            _ => None,
        });
        let (signal, mut captured) = (Signal::read(decoder.names().zip(texts)), Vec::new());
        if signal.kind == "execute-snapshot" {
            catalog.recover_tables(At { position: &self.position, end: span.end }, false).await?;
            for (database, table) in catalog.schemas.tables.keys() {
                if self.config.takes(database, table)? {
                    captured.push([database.clone(), table.clone()]);
                }
            }
        }
        self.incremental.signal(&signal, &captured);
        self.position.incremental = self.incremental.state();
        // A restart must not follow the signal again, unless the row's own record is still due.
        self.position.rows += u64::from(decoder.mapped.is_none());
        for notice in self.incremental.take_notices() {
            let record = self.recorder.notice(notice);
            self.push(record.into_iter().collect(), 256).await;
        }
        Ok(())
    }

    pub(crate) async fn heartbeat(&mut self, queries: &mut Conn) -> Result<(), MySqlError> {
        if let Some(query) = self.config.options.heartbeat.as_ref().and_then(|it| it.query.as_ref())
        {
            queries.query_drop(query).await?;
        }
        if let Some(record) = self.recorder.heartbeat() {
            self.push(vec![record], 64).await;
            self.out.flush().await;
        }
        Ok(())
    }

    /// When the change was committed, in microseconds since 1970.
    pub(super) fn at(&self) -> i64 {
        if self.committed_at == 0 { self.position.at * 1_000_000 } else { self.committed_at }
    }

    fn origin<'a>(
        &'a self,
        transaction: &'a Transaction,
        [database, table]: &'a [impl AsRef<str>; 2],
        start: u64,
    ) -> Origin<'a> {
        Origin {
            at: self.at(),
            snapshot: "false",
            database: database.as_ref(),
            table: Some(table.as_ref()).filter(|table| !table.is_empty()),
            server_id: self.position.server_id,
            gtid: transaction.gtid.as_deref(),
            file: &self.position.file,
            position: start,
            thread: transaction.thread,
            ..Origin::default()
        }
    }

    async fn push(&mut self, records: Vec<Record>, size: usize) {
        self.out.push(records, self.position.clone(), self.position.at * 1000, size).await;
    }
}
