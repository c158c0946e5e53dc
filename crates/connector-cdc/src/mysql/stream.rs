//! Follows the binary log.

use std::collections::HashMap;
use std::sync::Arc;

use connector::{Error, Record};
use env::Env;
use mysql_async::binlog::events::{Event, EventData, QueryEvent, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::prelude::Queryable;
use mysql_async::{BinlogStream, BinlogStreamRequest, Conn, Sid, Value as Raw};

use super::Flavor;
use super::chunks;
use super::config::Config;
use super::connection::MySqlError;
use super::ddl::{Change, Schemas, TableId};
use super::event::{gtid_text, next, raw};
use super::history::{History, changes_json};
use super::mapped::Mapped;
use super::position::{BinlogPosition, Gtids};
use super::schema_change::ChangeSchemas;
use super::source::Origin;
use crate::feed::Outbox;
use crate::incremental::{COLUMNS, Incremental, Outcome, Signal};
use crate::records::{Operation, Recorder};

/// The kinds of events that only MariaDB has.
const MARIADB_GTID: u8 = 162;
const MARIADB_COMPRESSED: std::ops::RangeInclusive<u8> = 165..=171;

pub(crate) struct Stream<'a> {
    pub(crate) env: &'a Env,
    pub(crate) config: &'a Config,
    pub(crate) history: &'a History,
    pub(crate) queries: &'a mut Conn,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<BinlogPosition>,
    pub(crate) changes: &'a ChangeSchemas,
    pub(crate) schemas: Schemas,
    /// What is made of the schemas; `None` for tables that are not wanted.
    pub(crate) tables: HashMap<TableId, Option<Arc<Mapped>>>,
    /// What was handed over before; only its counts are used, and only for the first transaction.
    pub(crate) skip: BinlogPosition,
    pub(crate) position: BinlogPosition,
    pub(crate) transaction: Option<OpenTransaction>,
    pub(crate) incremental: Incremental<Mapped>,
    /// The transaction that comes next, where that is said before it begins.
    pub(crate) gtid: Option<String>,
    /// When it was committed, in microseconds since 1970; 0 if the server tells only the second.
    pub(crate) committed_at: i64,
    /// Names of tables by the numbers of this part of the log.
    pub(crate) numbers: HashMap<u64, TableId>,
    /// The files of the log at the start.
    pub(crate) files: Vec<String>,
}

/// The transaction whose events come now.
pub(crate) struct OpenTransaction {
    id: String,
    gtid: Option<String>,
    thread: Option<u32>,
    is_announced: bool,
}

impl Stream<'_> {
    /// Follows the log until something fails, or a signal wants to have tables read first.
    pub(crate) async fn follow(&mut self) -> Result<(), MySqlError> {
        let mut log = self.start().await?;
        let heartbeat = self.config.options.heartbeat.as_ref().map(|heartbeat| heartbeat.every_ms);
        let every = std::time::Duration::from_millis(heartbeat.unwrap_or(86_400_000));
        let mut beat = self.env.now() + every;
        loop {
            if self.transaction.is_none() && self.incremental.is_blocked() {
                return Ok(());
            }
            self.read_chunk().await?;
            let event = tokio::select! {
                biased;
                event = next(&mut log) => Some(event),
                // Nothing has come yet: hand over what there is, then wait.
                () = std::future::ready(()) => None,
            };
            let event = match event {
                Some(event) => event,
                None => {
                    self.out.flush().await;
                    tokio::select! {
                        biased;
                        event = next(&mut log) => event,
                        () = self.env.sleep_until(beat) => {
                            self.beat().await?;
                            beat = self.env.now() + every;
                            continue;
                        }
                    }
                }
            };
            match event {
                Some(event) => self.event(&log, &event?).await?,
                None => {
                    return Err(
                        Error::Retry("the server ended the binlog stream".to_owned()).into()
                    );
                }
            }
        }
    }

    async fn start(&mut self) -> Result<BinlogStream, MySqlError> {
        let mut connection = self.config.address.connect().await?;
        // So the server says that it lives, and a broken connection is noticed.
        connection.query_drop("SET @master_heartbeat_period = 10000000000").await?;
        connection.query_drop("SET @source_heartbeat_period = 10000000000").await?;
        let file = self.position.file.clone();
        let request = BinlogStreamRequest::new(self.config.server_id);
        let gtids = self.position.gtids.clone();
        let request = match (self.config.flavor, &gtids) {
            (Flavor::MariaDb, Some(gtids)) => {
                connection.query_drop("SET @mariadb_slave_capability = 4").await?;
                connection.exec_drop("SET @slave_connect_state = ?", (gtids,)).await?;
                request
            }
            (Flavor::MySql, Some(gtids)) => {
                let parts = gtids.split(',').map(|part| part.trim().parse::<Sid<'_>>());
                let set = parts.collect::<Result<Vec<_>, _>>()?;
                request.with_gtid().with_gtid_set(set)
            }
            (flavor, None) => {
                if flavor == Flavor::MariaDb {
                    connection.query_drop("SET @mariadb_slave_capability = 4").await?;
                }
                request.with_filename(file.as_bytes()).with_pos(self.position.position)
            }
        };
        tracing::info!("streaming the binlog from {file}:{}", self.position.position);
        let started = connection.get_binlog_stream(request).await;
        started.map_err(MySqlError::from)
    }

    async fn event(&mut self, log: &BinlogStream, event: &Event) -> Result<(), MySqlError> {
        let header = event.header();
        let (kind, end, size) =
            (header.event_type_raw(), u64::from(header.log_pos()), u64::from(header.event_size()));
        let start = end.saturating_sub(size);
        if header.timestamp() != 0 {
            self.position.at = header.timestamp().into();
        }
        if kind == MARIADB_GTID {
            self.position.server_id = header.server_id();
            return self.mariadb_gtid(event, start);
        }
        if MARIADB_COMPRESSED.contains(&kind) && self.config.flavor == Flavor::MariaDb {
            let text = "binlog compression is not supported; set log_bin_compress = OFF";
            return Err(MySqlError::Wrong(text.to_owned()));
        }
        match event.read_data()? {
            Some(EventData::RotateEvent(rotate)) => {
                if !rotate.is_fake() {
                    self.finish();
                }
                let name = self.known_file(&rotate.name());
                if self.position.file != name {
                    (self.position.file, self.position.position) = (name, rotate.position());
                }
                self.numbers.clear();
                return Ok(());
            }
            Some(EventData::GtidEvent(gtid)) => {
                // What came under the last name changed no table, such as GRANT, if it is still here.
                let passed = self.gtid.replace(gtid_text(&gtid));
                self.complete(passed);
                self.committed_at = gtid.original_commit_timestamp().cast_signed();
                return Ok(());
            }
            Some(EventData::QueryEvent(query)) => {
                self.position.server_id = header.server_id();
                self.query(&query, start, end).await?;
            }
            Some(EventData::TableMapEvent(map)) => self.table_map(&map),
            Some(EventData::RowsEvent(rows)) => self.rows(log, &rows, start).await?,
            Some(EventData::XidEvent(_)) => {
                self.commit(end).await;
                return Ok(());
            }
            _ => {}
        }
        if self.transaction.is_some() {
            self.position.events += 1;
        }
        Ok(())
    }

    /// The first event of a connection has its checksum at the end of the file's name, since
    /// nothing before it says that there are checksums.
    fn known_file(&self, name: &str) -> String {
        let known = self.files.iter().find(|file| name.starts_with(file.as_str()));
        known.cloned().unwrap_or_else(|| name.to_owned())
    }

    /// MariaDB begins each transaction with its name: number, domain, flags.
    fn mariadb_gtid(&mut self, event: &Event, start: u64) -> Result<(), MySqlError> {
        let data = event.data();
        let (number, rest) = data.split_first_chunk::<8>().unwrap_or((&[0; 8], &[]));
        let (domain, _) = rest.split_first_chunk::<4>().unwrap_or((&[0; 4], &[]));
        let (number, domain) = (u64::from_le_bytes(*number), u32::from_le_bytes(*domain));
        let gtid = format!("{domain}-{}-{number}", event.header().server_id());
        self.finish();
        self.begin(start, Some(gtid), None);
        self.position.events = 1;
        Ok(())
    }

    fn begin(&mut self, start: u64, gtid: Option<String>, thread: Option<u32>) {
        (self.position.position, self.position.events, self.position.rows) = (start, 0, 0);
        let id = gtid.clone();
        let id = id.unwrap_or_else(|| format!("file={},pos={start}", self.position.file));
        self.transaction = Some(OpenTransaction { id, gtid, thread, is_announced: false });
    }

    /// Adds the last transaction to those that are complete.
    fn finish(&mut self) {
        let Some(open) = self.transaction.take() else { return };
        self.complete(open.gtid);
        // Only the first transaction may have been handed over in part.
        self.skip = BinlogPosition::default();
        (self.position.events, self.position.rows) = (0, 0);
    }

    fn complete(&mut self, gtid: Option<String>) {
        if let Some(gtid) = gtid {
            let mut gtids = Gtids::read(self.position.gtids.as_deref().unwrap_or_default());
            gtids.add(&gtid);
            self.position.gtids = Some(gtids.to_string());
        }
    }

    async fn commit(&mut self, end: u64) {
        let open = self.transaction.as_ref().filter(|open| open.is_announced);
        let record = open.map(|open| open.id.clone());
        let record = record.and_then(|id| self.recorder.end(&id, self.at() / 1000));
        self.position.events += 1;
        self.finish();
        self.position.position = end;
        if let Some(record) = record {
            self.push(vec![record], 64).await;
        }
    }

    async fn query(
        &mut self,
        query: &QueryEvent<'_>,
        start: u64,
        end: u64,
    ) -> Result<(), MySqlError> {
        let (sql, database) = (query.query(), query.schema());
        let (sql, database) = (sql.trim(), database.as_ref());
        let word = sql.split_whitespace().next().unwrap_or_default().to_ascii_uppercase();
        match word.as_str() {
            "BEGIN" if sql.len() == 5 => {
                // MariaDB has begun it with its name already.
                if self.config.flavor == Flavor::MySql {
                    let gtid = self.gtid.take();
                    self.begin(start, gtid, Some(query.thread_id()));
                }
                return Ok(());
            }
            "COMMIT" => {
                self.commit(end).await;
                return Ok(());
            }
            "SAVEPOINT" | "ROLLBACK" | "XA" | "GRANT" | "REVOKE" | "FLUSH" | "ANALYZE"
            | "OPTIMIZE" | "INSERT" | "UPDATE" | "DELETE" | "REPLACE" => return Ok(()),
            _ => {}
        }
        if self.transaction.is_none() {
            let gtid = self.gtid.take();
            self.begin(start, gtid, None);
            // Debezium has the times of statements in milliseconds.
            self.committed_at -= self.committed_at % 1000;
        }
        if self.position.events >= self.skip.events || self.skip.file.is_empty() {
            self.statement(sql, database, start).await?;
        }
        if self.config.flavor == Flavor::MySql {
            self.position.events += 1;
            self.finish();
            self.position.position = end;
        }
        Ok(())
    }

    /// Follows a statement that changes tables: first in the history, then in a record.
    async fn statement(&mut self, sql: &str, database: &str, start: u64) -> Result<(), MySqlError> {
        let changes = match self.schemas.apply(sql, database) {
            Ok(changes) => changes,
            Err(error) if self.config.skip_ddl => {
                tracing::warn!("{error}");
                return Ok(());
            }
            Err(error) => {
                return Err(MySqlError::Wrong(format!(
                    "{error}. To skip such statements, set \
                     schema.history.internal.skip.unparseable.ddl=true"
                )));
            }
        };
        if changes.is_empty() {
            return Ok(());
        }
        self.tables.clear();
        if let [Change::Truncated(id)] = changes.as_slice() {
            return self.truncated(id.clone(), start).await;
        }
        let now = self.env.clock().wall_ms();
        let json = changes_json(&changes, &self.schemas);
        let mut position = self.position.clone();
        position.events = position.events.max(1);
        self.history.store(&position, now, database, sql, &json).await?;
        let table = changes.iter().find_map(|change| match change {
            Change::Created(id)
            | Change::Altered(id)
            | Change::Renamed(_, id)
            | Change::Dropped(id) => Some(id),
            Change::Truncated(_) | Change::Database(_) => None,
        });
        let wanted = match table {
            Some((database, table)) => self.config.takes(database, table)?,
            None => self.config.takes_database(database)?,
        };
        if self.config.schema_changes && wanted {
            let of = table.map(|(_, table)| table.clone());
            let source = self.source([database, of.as_deref().unwrap_or_default()], start, 0);
            let record = self.changes.record(source, now, database, sql, &json);
            self.position.events += 1;
            self.push(vec![record], sql.len()).await;
            self.position.events -= 1;
        }
        Ok(())
    }

    async fn truncated(&mut self, id: TableId, start: u64) -> Result<(), MySqlError> {
        if let Some(mapped) = self.mapped(&id)? {
            let source = self.source([&id.0, &id.1], start, 0);
            // MySQL has no transaction around a statement.
            let (transaction, mut records) = match self.config.flavor {
                Flavor::MySql => (String::new(), Vec::new()),
                Flavor::MariaDb => self.announced(),
            };
            let (operation, rows) = (Operation::Truncate, (None, None));
            self.recorder.change(
                &mapped.table,
                operation,
                rows,
                source,
                &transaction,
                &mut records,
            );
            self.position.events += 1;
            self.push(records, 64).await;
            self.position.events -= 1;
        }
        Ok(())
    }

    fn table_map(&mut self, map: &TableMapEvent<'_>) {
        let id = (map.database_name().into_owned(), map.table_name().into_owned());
        self.numbers.insert(map.table_id(), id);
    }

    fn mapped(&mut self, id: &TableId) -> Result<Option<Arc<Mapped>>, MySqlError> {
        if let Some(known) = self.tables.get(id) {
            return Ok(known.clone());
        }
        let definition = self.schemas.0.get(id);
        let mapped = match definition {
            Some(definition) if self.config.takes(&id.0, &id.1)? => {
                Some(Arc::new(self.config.mapped(id, definition)?))
            }
            _ => None,
        };
        self.tables.insert(id.clone(), mapped.clone());
        Ok(mapped)
    }

    async fn rows(
        &mut self,
        log: &BinlogStream,
        rows: &RowsEventData<'_>,
        start: u64,
    ) -> Result<(), MySqlError> {
        let is_skipped = !self.skip.file.is_empty() && self.position.events < self.skip.events;
        let Some(id) = self.numbers.get(&rows.table_id()).cloned() else { return Ok(()) };
        if is_skipped {
            return Ok(());
        }
        let seen = if self.skip.file.is_empty() { 0 } else { self.skip.rows as usize };
        self.skip = BinlogPosition::default();
        if self.config.options.signals.as_ref() == Some(&format!("{}.{}", id.0, id.1)) {
            self.signals(log, rows, start).await?;
        }
        let Some(mapped) = self.mapped(&id)? else {
            return match self.config.takes(&id.0, &id.1)? {
                true => Err(MySqlError::Wrong(format!(
                    "the binlog has rows of {}.{}, which is not in the schema history; restart \
                     the connector once with snapshot.mode=recovery",
                    id.0, id.1
                ))),
                false => Ok(()),
            };
        };
        let Some(map) = log.get_tme(rows.table_id()) else { return Ok(()) };
        for (at, row) in rows.rows(map).enumerate() {
            let (before, after) = row?;
            if at < seen {
                continue;
            }
            let forms = &self.config.forms;
            let read = |row: Option<BinlogRow>| {
                row.map(|row| mapped.logged(forms, &raw(row)?)).transpose()
            };
            let (before, after) = (read(before)?, read(after)?);
            let operation = match (&before, &after) {
                (None, _) => Operation::Create,
                (Some(_), Some(_)) => Operation::Update,
                (Some(_), None) => Operation::Delete,
            };
            self.incremental.changed(&mapped.table, &before);
            self.incremental.changed(&mapped.table, &after);
            let source = self.source([&id.0, &id.1], start, at);
            let (transaction, mut records) = self.announced();
            let both = (before, after);
            self.recorder.change(
                &mapped.table,
                operation,
                both,
                source,
                &transaction,
                &mut records,
            );
            self.position.rows = at as u64 + 1;
            self.push(records, 256).await;
        }
        self.position.rows = 0;
        Ok(())
    }

    /// Looks what new rows of the signal table ask for.
    async fn signals(
        &mut self,
        log: &BinlogStream,
        rows: &RowsEventData<'_>,
        start: u64,
    ) -> Result<(), MySqlError> {
        let id = self.numbers.get(&rows.table_id());
        let definition = id.and_then(|id| self.schemas.0.get(id));
        let names: Vec<String> = match definition {
            Some(table) => table.columns.iter().map(|column| column.name.clone()).collect(),
            None => COLUMNS.map(str::to_owned).into(),
        };
        let Some(map) = log.get_tme(rows.table_id()) else { return Ok(()) };
        for row in rows.rows(map) {
            let (None, Some(new)) = row? else { continue };
            let texts = raw(new)?.into_iter().map(|value| match value {
                Some(Raw::Bytes(bytes)) => Some(String::from_utf8_lossy(&bytes).into_owned()),
                _ => None,
            });
            let signal = Signal::read(names.iter().map(String::as_str).zip(texts));
            self.signal(&signal, start).await?;
        }
        Ok(())
    }

    /// Follows a signal, and writes the chunk that it completes.
    async fn signal(&mut self, signal: &Signal, start: u64) -> Result<(), MySqlError> {
        let captured = self.config.captured(self.schemas.0.keys())?;
        let captured: Vec<[String; 2]> = captured.into_iter().map(Into::into).collect();
        let chunk = self.incremental.signal(signal, &captured);
        let state = self.incremental.state();
        let rows = chunk.as_ref().map_or(0, |chunk| chunk.rows.len());
        let Some(chunk) = chunk.filter(|_| rows > 0) else {
            self.position.incremental = state;
            self.tell().await;
            return Ok(());
        };
        let table = &chunk.mapped.table;
        for (at, row) in chunk.rows.into_iter().enumerate() {
            if at + 1 == rows {
                // Only now the whole chunk is handed over.
                self.position.incremental.clone_from(&state);
            }
            let path = [&*table.path[0], &*table.path[1]];
            let origin = Origin { snapshot: "incremental", ..self.origin(path, start, 0) };
            let source = self.config.source.value(&origin);
            let mut records = Vec::with_capacity(1);
            let rows = (None, Some(row));
            self.recorder.change(table, Operation::Read, rows, source, "", &mut records);
            self.push(records, 256).await;
        }
        self.tell().await;
        Ok(())
    }

    /// Reads a chunk if a signal asked for it and none is on its way.
    async fn read_chunk(&mut self) -> Result<(), MySqlError> {
        let Some(job) = self.incremental.due() else { return Ok(()) };
        let id = (job.path[0].clone(), job.path[1].clone());
        let is_captured = self.config.takes(&id.0, &id.1)?;
        let definition = self.schemas.0.get(&id).filter(|_| is_captured);
        let Some(definition) = definition.filter(|_| self.config.options.signals.is_some()) else {
            let reason = "the table is not captured, or signaling is disabled";
            self.incremental.give_up(Outcome::UnknownSchema, reason);
            self.position.incremental = self.incremental.state();
            self.tell().await;
            return Ok(());
        };
        let mapped = self.config.mapped(&id, definition)?;
        let from = (self.env, self.config);
        chunks::read(&mut self.incremental, from, self.queries, (mapped, definition)).await?;
        // The table may have been given up.
        self.position.incremental = self.incremental.state();
        self.tell().await;
        Ok(())
    }

    /// Says what has become of snapshots.
    async fn tell(&mut self) {
        for notice in self.incremental.take_notices() {
            let record = self.recorder.notice(notice);
            self.push(record.into_iter().collect(), 256).await;
        }
    }

    /// When the change was committed, in microseconds since 1970.
    fn at(&self) -> i64 {
        if self.committed_at == 0 { self.position.at * 1_000_000 } else { self.committed_at }
    }

    /// Returns the name of the transaction, and the record of its begin if that is due.
    fn announced(&mut self) -> (String, Vec<Record>) {
        let at = self.at();
        let Some(open) = &mut self.transaction else { return (String::new(), Vec::new()) };
        if self.config.options.transactions.is_none() {
            return (String::new(), Vec::new());
        }
        let is_due = !std::mem::replace(&mut open.is_announced, true);
        let id = open.id.clone();
        let begin = is_due.then(|| self.recorder.begin(&id, at / 1000)).flatten();
        (id, begin.into_iter().collect())
    }

    fn source(&self, path: [&str; 2], start: u64, row: usize) -> connector::Value {
        self.config.source.value(&self.origin(path, start, row))
    }

    fn origin<'a>(&'a self, [database, table]: [&'a str; 2], start: u64, row: usize) -> Origin<'a> {
        let open = self.transaction.as_ref();
        Origin {
            at: self.at(),
            snapshot: "false",
            database,
            table: Some(table).filter(|table| !table.is_empty()),
            server_id: self.position.server_id,
            gtid: open.and_then(|open| open.gtid.as_deref()),
            file: &self.position.file,
            position: start,
            row,
            thread: open.and_then(|open| open.thread),
        }
    }

    async fn push(&mut self, records: Vec<Record>, size: usize) {
        self.out.push(records, self.position.clone(), self.position.at * 1000, size).await;
    }

    async fn beat(&mut self) -> Result<(), MySqlError> {
        let query = self.config.options.heartbeat.as_ref().and_then(|beat| beat.query.clone());
        if let Some(query) = query {
            self.queries.query_drop(query).await?;
        }
        if let Some(record) = self.recorder.heartbeat() {
            self.push(vec![record], 64).await;
            self.out.flush().await;
        }
        Ok(())
    }
}
