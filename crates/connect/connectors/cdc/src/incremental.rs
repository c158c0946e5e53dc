//! The tables that wait to be read, and the signals that ask for that.
//!
//! An incremental snapshot reads its tables one after another in chunks, beside the stream. A blocking
//! snapshot reads them as a whole, while nobody follows the changes. A table that the connector reads
//! again by itself gets a [load](crate::load).

use std::collections::VecDeque;
use std::sync::Arc;

use connector::SettingError;
use serde_json::{Value as Json, json};

use crate::load::chunk::{ChunkReader, LogMark};
use crate::load::{self, Loads, SignalChunks, SignalStep, Turn, Unreadable};
use crate::notifications::{INCREMENTAL, Notice};
use crate::options::Options;
use crate::records::RowValues;
use crate::signal::Signal;
use crate::table::Table;
use crate::warning_log::WarningLog;

/// The key of offsets with what is still to read, in our own form: Debezium's holds Java objects.
pub(crate) const OFFSET: &str = "incremental_snapshot";

/// Stands for the signal of a newly captured table's first snapshot, if it cannot have a load.
pub(crate) const NEW_TABLE: &str = "new-table";

pub(crate) const NO_KEY: &str = "it has no primary key; name a column that is unique and never null \
    in the signal's surrogate-key or in message.key.columns, or use a blocking snapshot";

/// The status leaves out the server's message, which can quote a value.
pub(crate) const QUERY_REJECTED: &str =
    "the query of a signaled snapshot failed; see the worker's log";

/// The old and the new row of a change.
pub(crate) type ChangedRows = (Option<RowValues>, Option<RowValues>);

/// Tables that have to be read, and how far they are.
#[derive(Debug)]
pub(crate) struct Incremental {
    /// Those of incremental snapshots.
    jobs: VecDeque<PendingTable>,
    /// Those of blocking snapshots, and those whose loads begin after this transaction.
    blocking: Vec<PendingTable>,
    pub(crate) loads: Loads,
    chunks: SignalChunks,
    /// The PostgreSQL transactions that must become visible before the next read.
    pub(crate) awaited: Vec<u32>,
    is_paused: bool,
    notices: Vec<Notice>,
    log: WarningLog,
}

/// A table that has to be read.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PendingTable {
    /// The id of the signal that asks for it.
    pub(crate) signal: String,
    /// The table with what stands before it: its schema or database.
    pub(crate) path: [String; 2],
    /// What its rows have to fulfil, in SQL; for a blocking snapshot the statement that reads them.
    pub(crate) condition: Option<String>,
    /// The column by which a table without a primary key is read.
    pub(crate) surrogate_key: Option<String>,
    /// The key of the last row that was read.
    pub(crate) after: Vec<String>,
    /// How far its load is; null at the beginning.
    pub(crate) load: Json,
    rows: u64,
}

/// How the reading of a table ended, in Debezium's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Succeeded,
    Empty,
    NoPrimaryKey,
    UnknownSchema,
    SqlException,
}

/// When the stream has to put [`Incremental::state`] into its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stored {
    Unchanged,
    WithNextRecord,
    Now,
}

impl PendingTable {
    pub(crate) fn new(signal: &str, path: [String; 2]) -> Self {
        PendingTable { signal: signal.to_owned(), path, ..PendingTable::default() }
    }
}

impl Incremental {
    /// Reads what [`state`](Self::state) wrote.
    pub(crate) fn restore(state: Option<&str>, log: &WarningLog) -> Self {
        let json: Json =
            state.and_then(|state| serde_json::from_str(state).ok()).unwrap_or_default();
        let text = |json: &Json| json.as_str().map(str::to_owned);
        let job = |json: &Json| {
            Some(PendingTable {
                signal: text(&json["signal"]).unwrap_or_default(),
                path: [text(&json["schema"])?, text(&json["table"])?],
                condition: text(&json["condition"]),
                surrogate_key: text(&json["surrogate_key"]),
                after: json["after"].as_array()?.iter().filter_map(text).collect(),
                load: json[load::PROGRESS].clone(),
                rows: json["rows"].as_u64().unwrap_or_default(),
            })
        };
        let all = || json.as_array().into_iter().flatten();
        let is_blocking = |json: &&Json| json["blocking"] == true;
        Incremental {
            jobs: all().filter(|json| !is_blocking(json)).filter_map(job).collect(),
            blocking: all().filter(is_blocking).filter_map(job).collect(),
            loads: Loads::default(),
            chunks: SignalChunks::default(),
            awaited: serde_json::from_value(json[0]["awaited"].clone()).unwrap_or_default(),
            is_paused: false,
            notices: Vec::new(),
            log: log.clone(),
        }
    }

    /// What a new start has to know; nothing when all is read.
    pub(crate) fn state(&self) -> Option<Arc<str>> {
        let job = |job: &PendingTable, is_blocking: bool| {
            let PendingTable { signal, path: [schema, table], condition, after, rows, .. } = job;
            let mut json = json!({"signal": signal, "schema": schema, "table": table,
                "condition": condition, "after": after, "rows": rows});
            if let Some(name) = &job.surrogate_key {
                json["surrogate_key"] = name.as_str().into();
            }
            if is_blocking {
                json["blocking"] = true.into();
            }
            if !job.load.is_null() {
                json[load::PROGRESS] = job.load.clone();
            }
            json
        };
        let blocking = self.blocking.iter().map(|one| job(one, true));
        let mut jobs = Vec::from_iter(self.jobs.iter().map(|one| job(one, false)));
        // A new request follows the load that it replaces.
        jobs.extend(self.loads.stored().chain(blocking));
        let hidden = self.hidden();
        if let Some(first) = jobs.first_mut().filter(|_| !hidden.is_empty()) {
            first["awaited"] = json!(hidden);
        }
        (!jobs.is_empty()).then(|| Json::Array(jobs).to_string().into())
    }

    /// Whether tables have to be read before changes are followed again.
    pub(crate) fn is_blocked(&self) -> bool {
        self.blocking.iter().any(|job| !self.loads.takes(job))
    }

    /// Whether a read of the whole table is queued or running.
    pub(crate) fn is_pending(&self, path: &[String; 2]) -> bool {
        self.loads.has(path) || self.blocking.iter().any(|job| job.path == *path)
    }

    /// The PostgreSQL transactions that were streamed, and that queries did not see.
    pub(crate) fn hidden(&self) -> Vec<u32> {
        [&self.awaited[..], &self.loads.hidden[..]].concat()
    }

    /// Has chunks read from now on.
    pub(crate) fn start_loads(&mut self, options: &Options, reader: Arc<dyn ChunkReader>) {
        self.loads.start(options, reader, &mut self.blocking);
        if self.blocking.is_empty() && self.jobs.is_empty() {
            self.loads.hidden = std::mem::take(&mut self.awaited);
        }
    }

    /// Begins the loads that were asked for, and returns their tables.
    pub(crate) fn adopt_loads(&mut self, options: &Options) -> Vec<[String; 2]> {
        let new = self.blocking.iter().filter(|job| self.loads.takes(job));
        let paths = new.map(|job| job.path.clone()).collect();
        self.loads.adopt(options, &mut self.blocking);
        paths
    }

    /// Takes the tables of a blocking snapshot. A chunk on its way would follow their newer rows, so
    /// it is read again.
    pub(crate) fn take_blocking(&mut self) -> Vec<PendingTable> {
        self.chunks.cancel();
        self.blocking.extract_if(.., |job| !self.loads.takes(job)).collect()
    }

    /// Takes what has to be told about snapshots.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// The table whose next chunk has to be read; `None` if there is none, or one is on its way.
    fn due(&self) -> Option<&PendingTable> {
        self.jobs.front().filter(|_| !self.chunks.is_open() && !self.is_paused)
    }

    /// Gives up the table that is due.
    fn give_up(&mut self, outcome: Outcome, reason: &str) {
        if let Some(PendingTable { path: [schema, table], .. }) = self.jobs.front() {
            tracing::warn!("skipping the incremental snapshot of {schema}.{table}: {reason}");
            let shown = if outcome == Outcome::SqlException { QUERY_REJECTED } else { reason };
            self.log.snapshot_missing(&format!("{schema}.{table}"), shown);
        }
        self.finish(outcome);
    }

    /// Ends with the table that is due.
    fn finish(&mut self, outcome: Outcome) {
        let tables = self.tables();
        let Some(job) = self.jobs.pop_front() else { return };
        if matches!(outcome, Outcome::Succeeded | Outcome::Empty) {
            self.log.snapshot_ended(&job.path.join("."));
        }
        let data = vec![
            tables,
            ("scanned_collection", job.path.join(".")),
            ("total_rows_scanned", job.rows.to_string()),
            ("status", outcome.name().to_owned()),
        ];
        self.tell(&job.signal, "TABLE_SCAN_COMPLETED", data);
        if self.jobs.is_empty() {
            self.tell(&job.signal, "COMPLETED", Vec::new());
        }
    }

    fn tell(&mut self, signal: &str, event: &'static str, data: Vec<(&'static str, String)>) {
        let signal = Some(signal.to_owned());
        self.notices.push(Notice { signal, of: INCREMENTAL, event, data });
    }

    /// The tables that are still to read, as notices have them.
    fn tables(&self) -> (&'static str, String) {
        let tables: Vec<String> = self.jobs.iter().map(|job| job.path.join(".")).collect();
        ("data_collections", tables.join(","))
    }

    /// Takes a signal about the `captured` tables.
    pub(crate) fn signal(&mut self, signal: &Signal, captured: &[[String; 2]]) {
        let log = self.log.clone();
        let ignore = |error: SettingError| {
            tracing::warn!("ignoring signal {}: {error}", signal.id);
            log.rejected_signal(&signal.kind);
        };
        match signal.kind.as_str() {
            "snapshot-window-open" | "snapshot-window-close" => {}
            "execute-snapshot" => self.execute(signal, captured).unwrap_or_else(ignore),
            "stop-snapshot" => self.stop(signal).unwrap_or_else(ignore),
            "pause-snapshot" => self.pause(signal, true),
            "resume-snapshot" => self.pause(signal, false),
            "log" => {
                let data: Json = serde_json::from_str(&signal.data).unwrap_or_default();
                tracing::info!("signal {}: {}", signal.id, data["message"]);
            }
            other => tracing::warn!("ignoring a signal of the unknown type {other:?}"),
        }
    }

    /// Queues a blocking snapshot of a table, unless it has one.
    pub(crate) fn block(&mut self, job: PendingTable) {
        if !self.blocking.iter().any(|known| known.path == job.path) {
            self.blocking.push(job);
        }
    }

    /// Queues a blocking snapshot of a table in place of one that may have a filter.
    pub(crate) fn block_instead(&mut self, job: PendingTable) {
        self.blocking.retain(|known| known.path != job.path);
        self.blocking.push(job);
    }

    fn execute(&mut self, signal: &Signal, captured: &[[String; 2]]) -> Result<(), SettingError> {
        let had_jobs = !self.jobs.is_empty();
        self.loads.forget_tables();
        let request = signal.snapshot_request(captured)?;
        for (path, condition) in request.tables {
            let surrogate_key = request.surrogate_key.clone();
            let job =
                PendingTable { condition, surrogate_key, ..PendingTable::new(&signal.id, path) };
            if request.is_blocking {
                self.block(job);
            } else if !self.jobs.iter().any(|known| known.path == job.path) {
                self.jobs.push_back(job);
            }
        }
        if !had_jobs && !self.jobs.is_empty() {
            let tables = self.tables();
            self.tell(&signal.id, "STARTED", vec![tables]);
        }
        Ok(())
    }

    /// Forgets the tables that a signal names, or all.
    fn stop(&mut self, signal: &Signal) -> Result<(), SettingError> {
        let pending: Vec<[String; 2]> = self.jobs.iter().map(|job| job.path.clone()).collect();
        let named = signal.tables_to_stop(pending)?;
        let is_named = |job: &PendingTable| named.contains(&job.path);
        if self.jobs.front().is_some_and(is_named) {
            self.chunks.cancel();
        }
        let (stopped, left): (VecDeque<PendingTable>, _) = self.jobs.drain(..).partition(is_named);
        self.jobs = left;
        if !stopped.is_empty() {
            let stopped: Vec<String> = stopped.iter().map(|job| job.path.join(".")).collect();
            self.tell(&signal.id, "ABORTED", vec![("data_collections", stopped.join(","))]);
        }
        Ok(())
    }

    fn pause(&mut self, signal: &Signal, is_paused: bool) {
        if std::mem::replace(&mut self.is_paused, is_paused) != is_paused && !self.jobs.is_empty() {
            let tables = self.tables();
            self.tell(&signal.id, if is_paused { "PAUSED" } else { "RESUMED" }, vec![tables]);
        }
    }

    /// Returns whether [`Self::take_turn`] has nothing to do.
    pub(crate) fn is_idle(&self) -> bool {
        self.loads.is_empty()
            && self.due().is_none()
            && !self.chunks.is_open()
            && !self.chunks.is_waiting()
    }

    /// Does the next piece of work between two transactions.
    pub(crate) async fn take_turn<P: Clone>(
        &mut self,
        mut turn: Turn<'_, P>,
    ) -> Result<Stored, Unreadable> {
        let step = self.chunks.advance(&mut turn).await?;
        let mut stored = self.follow(step);
        for notice in self.take_notices() {
            let record = turn.recorder.notice(notice);
            let now_ms = turn.recorder.env.clock().wall_ms();
            turn.out.push(record, turn.position.clone(), now_ms, 256).await;
        }
        match self.jobs.front().filter(|_| !self.is_paused) {
            _ if self.chunks.is_open() => {}
            Some(job) => self.chunks.request(&self.loads, job, &turn),
            None => {
                self.chunks.end_wait(&turn.recorder.options);
                self.loads.disconnect();
            }
        }
        if !self.loads.is_empty() && self.loads.take_turn(&mut turn).await? {
            stored = Stored::Now;
        }
        Ok(stored)
    }

    /// Moves the first incremental snapshot on.
    fn follow(&mut self, step: SignalStep) -> Stored {
        match step {
            SignalStep::Waiting => Stored::Unchanged,
            SignalStep::Hidden(transactions) if transactions == self.awaited => Stored::Unchanged,
            SignalStep::Hidden(transactions) => {
                tracing::info!(
                    "the snapshot waits until transactions {transactions:?} are visible"
                );
                self.awaited = transactions;
                Stored::Now
            }
            SignalStep::Failed(outcome, reason) => {
                self.give_up(outcome, &reason);
                Stored::Now
            }
            SignalStep::Written { rows, last, has_more } => {
                self.awaited.clear();
                self.written(rows, last);
                if has_more {
                    return Stored::WithNextRecord;
                }
                let is_empty = self.jobs.front().is_some_and(|job| job.rows == 0);
                self.finish(if is_empty { Outcome::Empty } else { Outcome::Succeeded });
                Stored::Now
            }
        }
    }

    fn written(&mut self, rows: u64, last: Vec<String>) {
        let tables = self.tables();
        let Some(job) = self.jobs.front_mut().filter(|_| rows > 0) else { return };
        job.rows += rows;
        job.after = last;
        let data = vec![
            tables,
            ("current_collection_in_progress", job.path.join(".")),
            ("last_processed_key", job.after.join(",")),
        ];
        let signal = job.signal.clone();
        self.tell(&signal, "IN_PROGRESS", data);
    }

    /// Returns whether a chunk was read that the stream has not caught up with.
    pub(crate) fn waits_for_stream(&self, read: LogMark) -> bool {
        self.loads.waits_for_stream(read) || self.chunks.waits_for_stream(read)
    }

    /// Keeps the chunks that are on their way from bringing back the rows of a truncated table.
    pub(crate) fn truncated(&mut self, path: &[Arc<str>; 2]) {
        self.loads.discard_chunks(path);
        self.chunks.truncated(path);
    }

    /// Has the chunks of a table read again, which were described before the stream followed its DDL.
    pub(crate) fn altered(&mut self, path: &[&String; 2]) {
        self.loads.discard_chunks(path);
        self.chunks.discard(path);
    }

    /// Returns a copy of a change's rows for [`Self::published`], if a chunk of its table is on its way.
    pub(crate) fn watch(&self, table: &Table, rows: &ChangedRows) -> Option<ChangedRows> {
        let is_reading = self.loads.is_reading(&table.path) || self.chunks.is_reading(&table.path);
        is_reading.then(|| rows.clone())
    }

    /// Has chunks leave out the rows of a change. A change that is skipped must not do that, since the
    /// topic would then lack its row.
    pub(crate) fn published(&mut self, table: &Table, rows: Option<ChangedRows>) {
        let Some((before, after)) = rows else { return };
        for row in before.iter().chain(&after) {
            self.loads.changed(table, row);
            self.chunks.changed(table, row);
        }
    }
}

impl Outcome {
    fn name(self) -> &'static str {
        match self {
            Outcome::Succeeded => "SUCCEEDED",
            Outcome::Empty => "EMPTY",
            Outcome::NoPrimaryKey => "NO_PRIMARY_KEY",
            Outcome::UnknownSchema => "UNKNOWN_SCHEMA",
            Outcome::SqlException => "SQL_EXCEPTION",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signal(id: &str, kind: &str, data: &str) -> Signal {
        Signal { id: id.to_owned(), kind: kind.to_owned(), data: data.to_owned() }
    }

    fn captured() -> [[String; 2]; 2] {
        [["shop", "orders"], ["shop", "people"]].map(|path| path.map(str::to_owned))
    }

    /// What has been told since the last call.
    fn events(incremental: &mut Incremental) -> Vec<String> {
        let notices = incremental.take_notices().into_iter();
        let shown = notices.map(|notice| {
            let status = notice.data.iter().find(|(name, _)| *name == "status");
            let status = status.map_or("", |(_, status)| status);
            format!("{} {status}", notice.event).trim_end().to_owned()
        });
        shown.collect()
    }

    #[test]
    fn a_rejected_table_is_given_up_and_a_restart_resumes_the_next() {
        let mut incremental = Incremental::restore(None, &WarningLog::default());
        let wanted = r#"{"data-collections": ["`shop`.*"]}"#;
        incremental.signal(&signal("1", "execute-snapshot", wanted), &captured());
        assert_eq!(events(&mut incremental), ["STARTED"]);
        incremental.follow(SignalStep::Failed(Outcome::SqlException, "no column".to_owned()));
        assert_eq!(events(&mut incremental), ["TABLE_SCAN_COMPLETED SQL_EXCEPTION"]);
        let last = vec!["3".to_owned()];
        incremental.follow(SignalStep::Written { rows: 3, last: last.clone(), has_more: true });
        assert_eq!(events(&mut incremental), ["IN_PROGRESS"]);

        let mut restored =
            Incremental::restore(incremental.state().as_deref(), &WarningLog::default());
        let due = restored.due().unwrap();
        assert_eq!((due.path.join(".").as_str(), &due.after), ("shop.people", &last));
        restored.follow(SignalStep::Written { rows: 0, last: Vec::new(), has_more: false });
        assert_eq!(events(&mut restored), ["TABLE_SCAN_COMPLETED SUCCEEDED", "COMPLETED"]);
        assert!(restored.state().is_none());
    }

    #[test]
    fn a_blocking_snapshot_survives_a_restart_and_a_paused_one_waits() {
        let mut incremental = Incremental::restore(None, &WarningLog::default());
        let wanted = r#"{"data-collections": ["shop.people"], "type": "BLOCKING"}"#;
        incremental.signal(&signal("1", "execute-snapshot", wanted), &captured());
        assert!(incremental.due().is_none() && incremental.is_blocked());
        let mut restored =
            Incremental::restore(incremental.state().as_deref(), &WarningLog::default());
        let paths: Vec<_> = restored.take_blocking().iter().map(|job| job.path.join(".")).collect();
        assert_eq!(paths, ["shop.people"]);
        assert!(restored.state().is_none());

        let wanted = r#"{"data-collections": ["shop.people"]}"#;
        restored.signal(&signal("2", "execute-snapshot", wanted), &captured());
        restored.signal(&signal("3", "pause-snapshot", ""), &captured());
        assert!(restored.due().is_none());
        restored.signal(&signal("4", "resume-snapshot", ""), &captured());
        assert!(restored.due().is_some());
        restored.signal(&signal("5", "stop-snapshot", ""), &captured());
        assert_eq!(events(&mut restored), ["STARTED", "PAUSED", "RESUMED", "ABORTED"]);
    }
}
