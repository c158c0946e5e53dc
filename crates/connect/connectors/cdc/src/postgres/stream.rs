//! Follows the changes that the server sends over a replication connection.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use connector::{Data, Distortion, Record, Value};
use env::{Env, Instant};

use super::capture::Capture;
use super::catalog::Types;
use super::config::Config;
use super::confirmed::Confirmed;
use super::connection::Connection;
use super::converge::{Drift, mark_superseded};
use super::error::PgError;
use super::first_rows::FirstRows;
use super::lag::LagProbe;
use super::messages::{MESSAGE_PATH, MessageSchemas};
use super::pgoutput::{self, Cell, Change, OldRow, Relation};
use super::position::{PgPosition, lsn_text, operation_name};
use super::quote;
use super::relation::{Describer, Mapped};
use super::resume::{Resume, ResumeAction};
use super::source::Origin;
use super::visibility::Visibility;
use crate::converge::reads_again;
use crate::feed::Outbox;
use crate::incremental::Incremental;
use crate::records::{Operation, Recorder};

/// The time from 1970 to 2000, where PostgreSQL begins to count, in microseconds.
pub(super) const EPOCH: i64 = 946_684_800_000_000;
/// The publication of a copy is checked once in so many status intervals.
pub(super) const WATCH_INTERVALS: u32 = 3;
/// How often a snapshot checks whether the streamed transactions have become visible.
pub(super) const VISIBILITY_INTERVAL: Duration = Duration::from_millis(50);

/// Follows changes.
pub(crate) struct Stream<'a> {
    pub(crate) env: &'a Env,
    pub(crate) config: &'a Config,
    /// Has nothing to do but replication.
    pub(crate) changes: &'a mut Connection,
    /// For questions about tables.
    pub(crate) queries: &'a mut Connection,
    pub(crate) types: &'a mut Types,
    pub(crate) first_rows: &'a mut FirstRows,
    pub(crate) recorder: &'a mut Recorder,
    pub(crate) out: &'a mut Outbox<PgPosition>,
    pub(crate) confirmed: &'a Confirmed,
    pub(crate) resume: Resume,
    pub(crate) position: PgPosition,
    /// Tables by the server's number; `None` for those that are not wanted.
    pub(crate) relations: HashMap<u32, Option<Arc<Mapped>>>,
    pub(crate) messages: MessageSchemas,
    pub(crate) transaction: Option<OpenTransaction>,
    pub(crate) incremental: Incremental,
    pub(crate) visibility: Visibility,
    pub(crate) drift: Drift,
    pub(crate) lag: LagProbe,
    /// The server's number of the table of signals, and the names of its columns.
    pub(crate) signal_table: Option<(u32, Vec<String>)>,
    /// What the publication sent when it was last checked.
    pub(crate) capture: Capture,
    /// The number of the last change that was handed over.
    pub(crate) handed_over: u64,
    /// The end of what the server has looked through.
    pub(crate) seen: u64,
    /// Where the last offset that was handed over resumes. Nothing later is confirmed.
    pub(crate) checkpointed: u64,
    pub(crate) next_checkpoint: Instant,
    /// The end of the WAL at the start. A transaction that was cut has committed before it.
    pub(crate) wal_end: u64,
}

/// The transaction whose changes come now.
#[derive(Debug)]
pub(crate) struct OpenTransaction {
    xid: u32,
    /// Where the server says that it begins.
    lsn: u64,
    /// In microseconds since 1970.
    at: i64,
    is_announced: bool,
    replicated: Option<(Arc<str>, u64)>,
}

/// Early releases of PostgreSQL 10 to 12 send 0.
fn send_time(micros: i64) -> Option<i64> {
    micros.checked_add(EPOCH).filter(|_| micros > 0)
}

impl Stream<'_> {
    /// Follows changes until something fails, or a signal wants to have tables read first.
    pub(crate) async fn follow(&mut self) -> Result<(), PgError> {
        self.start().await?;
        self.out.meter.connected();
        let heartbeat = self.config.options.heartbeat.as_ref().map(|heartbeat| heartbeat.every_ms);
        let heartbeat = heartbeat.map(Duration::from_millis);
        let mut next_status = self.env.now() + self.config.status_interval;
        let mut next_beat = heartbeat.map(|every| self.env.now() + every);
        let watch_interval = self.config.status_interval * self.watch_intervals();
        let mut next_watch = self.env.now() + watch_interval;
        let converge = &self.config.options.converge;
        let mut is_catching_up = self.config.options.is_copy;
        loop {
            if self.transaction.is_none() {
                if is_catching_up && self.seen >= self.wal_end {
                    is_catching_up = false;
                    self.out.caught_up().await;
                }
                let now = self.env.now();
                if now >= next_watch || self.visibility.is_full() {
                    self.visibility.prune(self.queries).await?;
                }
                if !self.resume.is_waiting() && (converge.take_rule_request() || now >= next_watch)
                {
                    self.watch().await?;
                    let intervals = self.watch_intervals();
                    next_watch = self.env.now() + self.config.status_interval * intervals;
                }
                self.converge(now).await?;
                self.probe_lag(now).await?;
                self.load().await?;
                let must_wait = self.must_wait().await?;
                if now >= self.next_checkpoint {
                    self.checkpoint().await;
                }
                // Streaming pauses too, or newer transactions could keep the snapshot waiting.
                if must_wait {
                    self.out.flush().await;
                    self.status(false).await?;
                    self.env.sleep(VISIBILITY_INTERVAL).await;
                    continue;
                }
                if self.incremental.is_blocked() {
                    return Ok(());
                }
            }
            if !self.receive(next_beat.map_or(next_status, |beat| beat.min(next_status))).await? {
                next_status = self.env.now();
            }
            // Also while changes never pause: the server ends a connection that is silent for long.
            if self.env.now() >= next_status {
                // A server that is busy with the changes of other tables tells its position only on request.
                self.status(self.incremental.waits_for_stream((0, self.seen))).await?;
                next_status = self.env.now() + self.config.status_interval;
            }
            if let (Some(every), Some(beat)) = (heartbeat, next_beat)
                && self.env.now() >= beat
            {
                self.beat().await?;
                next_beat = Some(self.env.now() + every);
            }
        }
    }

    async fn start(&mut self) -> Result<(), PgError> {
        let messages = if self.changes.version >= 140_000 { ", messages 'true'" } else { "" };
        let origin = self.config.origin.as_deref().map(quote::text);
        let origin = origin.map(|origin| format!(", origin {origin}")).unwrap_or_default();
        let publication = quote::text(&quote::name(&self.config.publication));
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', publication_names \
             {publication}{messages}{origin})",
            quote::name(&self.config.slot),
            lsn_text(self.position.start()),
        );
        tracing::info!(
            "streaming changes of {} from {}",
            self.config.slot,
            lsn_text(self.position.start())
        );
        self.changes.copy_both(&command).await
    }

    /// Handles the next message. Returns false if something else is due before one comes.
    async fn receive(&mut self, until: Instant) -> Result<bool, PgError> {
        let mut message = self.changes.arrived().await?;
        if message.is_none() {
            // Nothing has come yet: hand over what there is, then wait.
            self.out.flush().await;
            self.incremental.loads.stream_is_idle();
            message = tokio::select! {
                biased;
                message = self.changes.message() => message.map(Some),
                () = self.confirmed.changed.notified() => Ok(None),
                () = self.config.options.converge.requested.notified() => Ok(None),
                () = self.env.sleep_until(until) => Ok(None),
            }?;
        }
        let Some(message) = message else { return Ok(false) };
        if message.tag == b'c' {
            return Err(PgError::Broken("the server ended replication".to_owned()));
        } else if message.tag == b'd' {
            self.data(message.body).await?;
            self.measure_lag(self.transaction.as_ref().map(|open| open.at));
        }
        Ok(true)
    }

    async fn data(&mut self, mut body: Bytes) -> Result<(), PgError> {
        let malformed = |_| PgError::malformed("replication message");
        match body.try_get_u8().map_err(malformed)? {
            b'w' => {
                let lsn = body.try_get_u64().map_err(malformed)?;
                body.try_get_u64().map_err(malformed)?;
                self.position.sent_at = send_time(body.try_get_i64().map_err(malformed)?);
                self.seen = self.seen.max(lsn);
                let size = body.len();
                self.change_or_park(lsn, pgoutput::read(body)?, size).await
            }
            b'k' => {
                let end = body.try_get_u64().map_err(malformed)?;
                self.position.sent_at = send_time(body.try_get_i64().map_err(malformed)?);
                self.seen = self.seen.max(end);
                match body.try_get_u8().map_err(malformed)? {
                    0 => Ok(()),
                    _ => {
                        // A server that shuts down asks until everything is confirmed.
                        self.next_checkpoint = self.env.now();
                        self.confirmed.status_requested(self.env.now());
                        self.status(false).await
                    }
                }
            }
            _ => Err(PgError::malformed("replication message")),
        }
    }

    /// Has the position stored when the WAL has moved on without records, so that the server can
    /// remove it. Confirming it unstored would make the slot look like a re-created one.
    async fn checkpoint(&mut self) {
        self.next_checkpoint = self.env.now() + self.config.status_interval;
        if self.seen >= self.wal_end {
            self.resume.commit();
        }
        if self.seen > self.checkpointed && !self.resume.is_waiting() {
            self.store_position().await;
        }
    }

    pub(super) async fn store_position(&mut self) {
        self.handed_over += 1;
        self.checkpointed = self.seen;
        // Later offsets resume at the last commit, which is before this position.
        self.position.slot_limit = self.position.slot_limit.max(Some(self.seen));
        let position = PgPosition { number: self.handed_over, ..self.position.idle_at(self.seen) };
        self.out.checkpoint(position).await;
    }

    /// Tells the server that the connector lives, and what it may forget.
    pub(super) async fn status(&mut self, reply: bool) -> Result<(), PgError> {
        let flushed = self.confirmed.release(self.env.now()).min(self.checkpointed);
        let flushed = if self.config.confirms { flushed } else { 0 };
        let mut out = BytesMut::with_capacity(39);
        out.put_u8(b'd');
        out.put_u32(4 + 34);
        out.put_u8(b'r');
        out.put_u64(self.seen.max(flushed));
        out.put_u64(flushed);
        out.put_u64(flushed);
        out.put_i64(self.env.clock().wall_ms() * 1000 - EPOCH);
        out.put_u8(reply.into());
        self.changes.send(&out).await
    }

    pub(super) async fn change(
        &mut self,
        lsn: u64,
        change: Change,
        size: usize,
    ) -> Result<(), PgError> {
        if self.first_rows.repeats(&change) {
            // A restart finds its place in a transaction by counting changes, published or not.
            self.step(lsn, "INSERT");
            return Ok(());
        }
        match change {
            Change::Begin { commit_lsn, committed_at, xid } => {
                // That is where the commit record begins.
                self.position.note_read(commit_lsn.saturating_add(1));
                self.drift.migrations.commit_lsn = commit_lsn;
                let at = committed_at + EPOCH;
                let (is_announced, replicated) = (false, None);
                self.transaction = Some(OpenTransaction { xid, lsn, at, is_announced, replicated });
                self.position.changes_at_lsn = None;
                self.resume.begin(xid);
                self.drift.keys.begin_transaction();
                self.visibility.add(xid);
            }
            Change::Commit { end_lsn } => self.commit(end_lsn).await,
            Change::Origin { lsn, name } => {
                if let Some(open) = &mut self.transaction {
                    open.replicated = Some((String::from_utf8_lossy(&name).into(), lsn));
                }
            }
            Change::Relation(relation) => self.relation(relation).await?,
            Change::Insert { relation, new } => {
                self.signal(relation, &new).await?;
                let rows = (None, Some(new));
                self.row(lsn, relation, Operation::Create, rows, size).await?;
            }
            Change::Update { relation, old, mut new } => {
                if new.contains(&Cell::Unchanged) {
                    Box::pin(self.fill_unchanged(relation, old.as_ref(), &mut new)).await?;
                }
                if self.drift.is_superseded {
                    return Box::pin(self.superseded(lsn, relation, old, new, size)).await;
                }
                let rows = (old, Some(new));
                self.row(lsn, relation, Operation::Update, rows, size).await?;
            }
            Change::Delete { relation, old } => {
                let rows = (Some(old), None);
                self.row(lsn, relation, Operation::Delete, rows, size).await?;
            }
            Change::Truncate { relations } => self.truncate(lsn, relations).await?,
            Change::Message { transactional, prefix, content } => {
                self.message(lsn, transactional, &prefix, content).await?;
            }
            Change::Type { oid, schema, name } => {
                _ = self.types.streamed_names.insert(oid, [schema, name])
            }
            Change::Other => {}
        }
        Ok(())
    }

    pub(super) async fn relation(&mut self, relation: Relation) -> Result<(), PgError> {
        let name = format!("{}.{}", relation.schema, relation.table);
        if self.config.options.signals.as_ref() == Some(&name) {
            let names = relation.columns.iter().map(|column| column.name.clone()).collect();
            self.signal_table = Some((relation.id, names));
        }
        let mapped = if self.config.takes(&relation.schema, &relation.table)? {
            Box::pin(self.check_relation(&relation)).await?;
            let mut describer =
                Describer { connection: self.queries, types: self.types, config: self.config };
            let mapped = describer.replicated(&relation).await?;
            let options = &self.config.options;
            Box::pin(self.drift.keys.describe(self.queries, options, &relation, &mapped)).await?;
            Some(Arc::new(mapped))
        } else {
            None
        };
        let id = relation.id;
        self.drift.ignored.remove(&id);
        if mapped.is_none() && self.config.options.is_copy {
            self.drift.ignored.insert(id, relation);
        }
        self.relations.insert(id, mapped);
        Ok(())
    }

    pub(super) fn mapped(&self, relation: u32) -> Result<Option<Arc<Mapped>>, PgError> {
        let known = self.relations.get(&relation);
        known.cloned().ok_or_else(|| PgError::malformed("change for an unknown table"))
    }

    /// An update whose large values could not be selected has no event, since a later one replaces or
    /// deletes its row. Without deletes and reads, nothing would make up for it, so the task stops.
    async fn superseded(
        &mut self,
        lsn: u64,
        relation: u32,
        old: Option<OldRow>,
        new: Vec<Cell>,
        size: usize,
    ) -> Result<(), PgError> {
        let Some(mapped) = self.mapped(relation)? else { return Ok(()) };
        let options = &self.config.options;
        let table = mapped.table.name();
        let is_made_up_for = !options.skipped.deletes && reads_again(options, &table);
        if !is_made_up_for && !self.config.has_outbox {
            let cause = format!(
                "a row of {table} was deleted or rewritten before the unchanged TOAST value of its update \
                 could be selected, so that event has a placeholder; REPLICA IDENTITY FULL \
                 prevents this"
            );
            options.log.distort_or_halt(Distortion::UnchangedToast, &table, cause);
            return self.row(lsn, relation, Operation::Update, (old, Some(new)), size).await;
        }
        self.drift.is_superseded = false;
        // The later event is for the new key.
        if let Some(old) = old.filter(|old| mapped.changes_key(&old.cells, &new)) {
            return self.row(lsn, relation, Operation::Delete, (Some(old), None), size).await;
        }
        self.step(lsn, "UPDATE");
        self.out.meter.filtered();
        Ok(())
    }

    async fn row(
        &mut self,
        lsn: u64,
        relation: u32,
        operation: Operation,
        (old, new): (Option<OldRow>, Option<Vec<Cell>>),
        size: usize,
    ) -> Result<(), PgError> {
        let Some(mut mapped) = self.mapped(relation)? else {
            self.out.meter.filtered();
            return Ok(());
        };
        let complete = old.as_ref().filter(|old| old.complete).map(|old| &old.cells);
        for cells in [complete, new.as_ref()].into_iter().flatten() {
            if mapped.misfits(cells).next().is_some() {
                let mut describer =
                    Describer { connection: self.queries, types: self.types, config: self.config };
                mapped = Arc::new(describer.amended(&mapped, cells).await?);
                self.relations.insert(relation, Some(Arc::clone(&mapped)));
            }
        }
        let forms = &self.config.forms;
        let after = new.map(|cells| mapped.row(forms, &cells, old.as_ref())).transpose()?;
        let before = old.map(|old| mapped.row(forms, &old.cells, None)).transpose()?;
        let options = &self.config.options;
        self.drift.keys.check(options, relation, &mapped.table, before.as_ref(), after.as_ref())?;
        if matches!(operation, Operation::Update) && before.is_none() {
            self.drift.keys.check_update(options, relation, &mapped.table);
        }
        crate::keyless::changed(options, &mapped.table, before.as_ref(), after.as_ref());
        self.write(lsn, &mapped, operation, (before, after), size).await;
        Ok(())
    }

    async fn truncate(&mut self, lsn: u64, relations: Vec<u32>) -> Result<(), PgError> {
        for relation in relations {
            if let Some(mapped) = self.mapped(relation)? {
                if crate::converge::follows_truncate(&self.config.options, &mapped.table) {
                    self.table_changed(mapped.table.path.each_ref().map(|it| it.to_string()));
                }
                self.incremental.truncated(&mapped.table.path);
                self.write(lsn, &mapped, Operation::Truncate, (None, None), 64).await;
            }
        }
        Ok(())
    }

    async fn write(
        &mut self,
        lsn: u64,
        mapped: &Mapped,
        operation: Operation,
        rows: (Option<Vec<Value>>, Option<Vec<Value>>),
        size: usize,
    ) {
        let mut records = Vec::with_capacity(1);
        let is_superseded = std::mem::take(&mut self.drift.is_superseded);
        if self.step(lsn, operation_name(operation)) == ResumeAction::Seen {
            // It still counts for the places of those that follow.
            self.announce(&mut records);
            self.recorder.position(&mapped.table.name(), "");
            return;
        }
        self.announce(&mut records);
        let source = self.source(&mapped.table.path);
        let id = self.transaction_id(lsn);
        self.out.meter.changed(self.position.at / 1000);
        let watched = self.incremental.watch(&mapped.table, &rows);
        let announced = records.len();
        self.recorder.change(&mapped.table, operation, rows, source, &id, &mut records);
        self.incremental.published(&mapped.table, watched.filter(|_| records.len() > announced));
        if is_superseded {
            mark_superseded(&mut records);
        }
        self.push(records, size).await;
    }

    /// Moves on to a change, and tells whether it was handed over before.
    pub(super) fn step(&mut self, lsn: u64, message: &'static str) -> ResumeAction {
        let same = self.position.lsn == lsn && self.position.message.is_some_and(|m| m != "COMMIT");
        let before = if same { self.position.changes_at_lsn.unwrap_or_default() } else { 0 };
        self.position.changes_at_lsn = Some(before + 1);
        self.position.lsn = lsn;
        self.position.message = Some(message);
        self.position.snapshot = None;
        if let Some(open) = &self.transaction {
            self.position.xid = Some(open.xid.into());
            self.position.at = open.at;
        }
        self.resume.change(lsn)
    }

    fn source(&self, path: &[Arc<str>; 2]) -> Value {
        self.config.source.value(&self.origin(path))
    }

    pub(super) fn origin<'a>(&'a self, path: &'a [Arc<str>; 2]) -> Origin<'a> {
        let open = self.transaction.as_ref();
        Origin {
            at: open.map_or_else(|| self.env.clock().wall_ms() * 1000, |open| open.at),
            snapshot: "false",
            commit: self.position.commit,
            lsn: self.position.lsn,
            xid: open.map(|open| open.xid.into()),
            path,
            replicated: open.and_then(|open| open.replicated.as_ref()),
        }
    }

    fn transaction_id(&self, lsn: u64) -> String {
        match (&self.transaction, &self.config.options.transactions) {
            (Some(open), Some(_)) => format!("{}:{lsn}", open.xid),
            _ => String::new(),
        }
    }

    /// Writes the begin of the transaction before its first change.
    fn announce(&mut self, records: &mut Vec<Record>) {
        let id = self.transaction_id(self.transaction.as_ref().map_or(0, |open| open.lsn));
        if let Some(open) = &mut self.transaction
            && !std::mem::replace(&mut open.is_announced, true)
        {
            records.extend(self.recorder.begin(&id, open.at / 1000));
        }
    }

    async fn commit(&mut self, end_lsn: u64) {
        self.resume.commit();
        let id = self.transaction_id(end_lsn);
        let Some(open) = self.transaction.take() else { return };
        self.out.meter.committed();
        self.position.lsn = end_lsn;
        self.position.commit = Some(end_lsn);
        self.position.message = Some("COMMIT");
        self.position.snapshot = None;
        self.position.changes_at_lsn = None;
        self.seen = self.seen.max(end_lsn);
        if open.is_announced
            && let Some(end) = self.recorder.end(&id, open.at / 1000)
        {
            self.position.at = open.at;
            self.push(vec![end], 64).await;
        }
    }

    async fn message(
        &mut self,
        lsn: u64,
        transactional: bool,
        prefix: &Bytes,
        content: Bytes,
    ) -> Result<(), PgError> {
        let name = String::from_utf8_lossy(prefix).into_owned();
        if !self.config.messages.takes(&name)? || self.step(lsn, "MESSAGE") == ResumeAction::Seen {
            return Ok(());
        }
        let mut records = Vec::with_capacity(1);
        self.announce(&mut records);
        if !transactional {
            // Such a message comes between transactions.
            (self.position.xid, self.position.commit) = (None, Some(lsn));
        }
        let source = self.source(&MESSAGE_PATH.map(Arc::from));
        let block = match &self.transaction {
            Some(_) => self.recorder.position("message", &self.transaction_id(lsn)),
            None => Value::Null,
        };
        let size = content.len() + 64;
        let now = self.env.clock().wall_ms();
        let (key, value): (Data, Data) = self.messages.data(&name, content, source, block, now);
        records.push(crate::records::plain(Arc::clone(&self.messages.topic), key, value));
        self.push(records, size).await;
        Ok(())
    }

    pub(super) async fn push(&mut self, records: Vec<Record>, size: usize) {
        if !records.is_empty() {
            self.handed_over += 1;
            let position = PgPosition { number: self.handed_over, ..self.position.clone() };
            self.checkpointed = self.checkpointed.max(position.start());
            self.out.push(records, position, self.position.at / 1000, size).await;
        }
    }

    /// Writes a heartbeat, which also stores the place while nothing else is written.
    async fn beat(&mut self) -> Result<(), PgError> {
        let query = self.config.options.heartbeat.as_ref().and_then(|beat| beat.query.clone());
        if let Some(query) = query {
            self.queries.simple(&query).await?;
        }
        if self.transaction.is_some() {
            return Ok(());
        }
        if !self.resume.is_waiting() {
            self.position = self.position.idle_at(self.seen.max(self.position.lsn));
        }
        if let Some(record) = self.recorder.heartbeat() {
            self.push(vec![record], 64).await;
            self.out.flush().await;
        }
        Ok(())
    }
}
