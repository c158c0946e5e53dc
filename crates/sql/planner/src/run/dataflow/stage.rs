//! The processor that runs one stage of a view.
//!
//! A row of a view without state has the timestamp of its input record, and any other the latest
//! timestamp of the input so far. Internal topics have the time of the wall clock, so that their
//! retention does not depend on the input.

use std::sync::Arc;
use std::time::Duration;

use budget::Account;
use bytes::Bytes;
use sql_dataflow::{Barrier, Host, Store, Task, Unreadable, Upsert};
use sql_format::standard::sql_error;
use sql_scalar::Result;
use sql_types::Value;
use streams_core::{
    BoxError, CutEnd, Error, ErrorKind, Headers, KeyValueStore, Processor, ProcessorContext,
    PunctuationType, Record, Schedule,
};
use system_topics::commit_marks::{CONTINUED_HEADER, EPOCH_HEADER};

use super::source::{Arrival, Flaw};
use super::store::to_sql;
use super::{Dataflow, Ledger, ReadPosition};
use crate::run::binary::fatal;
use crate::run::log::IndexedColumns;
use crate::run::{Hooks, Log, SinkRules, UpgradeCheck};

/// By default, brokers reject a timestamp that is further ahead.
const AHEAD_MAX_MS: i64 = 3_600_000;
/// How soon a task that builds an index asks for its next commit, which builds a part of it.
const INDEXING_INTERVAL: Duration = Duration::from_millis(50);

/// The entries in which the task that writes a view's topic commits [`Task::epochs`].
pub const EPOCH_ENTRIES: [&str; 2] = ["#epoch", "#exact-since"];
/// The entry with the last of [`Task::epochs`]: the epoch that is held back for failing rows, or zero.
pub const STALLED_ENTRY: &str = "#stalled";
/// The entry with [`Task::due_ms`], or zero: when the view needs an epoch even without input.
pub const DUE_ENTRY: &str = "#due";
/// The entry that is 1 while a task's output lacks results of the input that it has committed.
pub const BEHIND_ENTRY: &str = "#behind";

/// As in the dead letters that the library writes.
const MESSAGE_HEADER: &str = "__streams.errors.message";

type Context<'a> = ProcessorContext<'a, Vec<u8>, Vec<u8>>;

/// The cause of the error with which a view stops at a failing row. Its message has the position of
/// the record, and ends with a statement that the user may copy.
#[derive(Debug, thiserror::Error)]
#[error("the view has stopped at its last true result")]
pub struct ViewStopped;

struct Setup {
    view: Arc<Dataflow>,
    number: usize,
    store: String,
    log: Log,
    record_bytes_max: usize,
    indexes: IndexedColumns,
    rules: Option<Arc<dyn SinkRules>>,
    skips_unreadable: bool,
    skip_hint: Arc<str>,
    are_nodes_upgraded: UpgradeCheck,
    memory: Account,
}

pub(super) struct Stage {
    setup: Setup,
    /// Opened at the first record or commit, since it may have records to write.
    task: Option<Task>,
    ledger: Ledger,
    /// As last reported to the log.
    failed_rows: i64,
    /// The task, while the log has its [`Task::failure`].
    failing: Option<(usize, i32)>,
    /// Set while the task has work that needs no input.
    resumption: Option<Schedule>,
    /// Set while the task builds or deletes an index.
    indexing: Option<Schedule>,
    /// Causes a commit at [`Task::timer_ms`].
    timer: Option<(i64, Schedule)>,
    /// As last reported to the log.
    late_rows: Option<i64>,
    /// Whether [`Task::split_key`] was reported.
    has_split_key: bool,
    /// The last value of [`BEHIND_ENTRY`].
    is_behind: bool,
}

impl Drop for Stage {
    fn drop(&mut self) {
        self.setup.log.add_failed_rows(-self.failed_rows, self.setup.view.plan.skips_failures());
        if let Some(task) = self.failing {
            self.setup.log.set_failure(task, None);
        }
        self.setup.log.add_late_rows(-self.late_rows.unwrap_or(0));
    }
}

impl Stage {
    pub(super) fn new(view: Arc<Dataflow>, number: usize, store: String, hooks: &Hooks) -> Self {
        let (log, record_bytes_max) = (Log::new(hooks), hooks.state_bytes_max);
        Self {
            setup: Setup {
                view,
                number,
                store,
                log,
                record_bytes_max,
                indexes: Arc::clone(&hooks.indexes),
                rules: hooks.rules.clone(),
                skips_unreadable: hooks.skips_unreadable,
                skip_hint: Arc::clone(&hooks.skip_hint),
                are_nodes_upgraded: Arc::clone(&hooks.are_nodes_upgraded),
                memory: hooks.memory.clone(),
            },
            task: None,
            ledger: Ledger::default(),
            failed_rows: 0,
            failing: None,
            resumption: None,
            indexing: None,
            timer: None,
            late_rows: None,
            has_split_key: false,
            is_behind: false,
        }
    }

    /// No handler may skip an error of the task, which concerns a whole batch.
    fn run<T>(
        &mut self,
        cx: &mut Context<'_>,
        call: impl FnOnce(&mut Task, &mut Runtime<'_, '_>) -> Result<T>,
    ) -> Result<T, BoxError> {
        let mut host = Runtime {
            setup: &self.setup,
            ledger: &mut self.ledger,
            cx,
            failure: None,
            has_stopped: false,
            headers: Headers::default(),
        };
        let result = match &mut self.task {
            Some(task) => call(task, &mut host),
            None => host.open().and_then(|task| {
                self.setup.log.add_late_rows(*self.late_rows.insert(task.late_rows()));
                call(self.task.insert(task), &mut host)
            }),
        };
        result.map_err(|error| match host.failure {
            Some(failure) if failure.kind() == ErrorKind::Storage => failure.into(),
            _ if host.has_stopped => {
                Error::new(ErrorKind::Store, &error.message).with_cause(ViewStopped).into()
            }
            _ => fatal(&error.message),
        })
    }

    /// Runs a call that may end an epoch, which is then committed at once.
    fn run_in_epoch(
        &mut self,
        cx: &mut Context<'_>,
        call: &dyn Fn(&mut Task, &mut Runtime<'_, '_>) -> Result<()>,
    ) -> Result<(), BoxError> {
        let is_due = self.run(cx, |task, host| {
            let before = task.epochs();
            call(task, host)?;
            Ok(task.epochs() != before || task.is_busy())
        })?;
        if is_due {
            cx.commit();
        }
        self.regulate(cx);
        Ok(())
    }

    /// Holds the input back until the next commit, if the task has done enough for a transaction.
    fn regulate(&self, cx: &mut Context<'_>) {
        if self.task.as_ref().is_some_and(Task::needs_commit) {
            cx.commit();
            cx.set_input_paused(true);
        }
    }

    fn run_schedule(&mut self, schedule: Schedule, cx: &mut Context<'_>) -> Result<(), BoxError> {
        // A commit follows every punctuation.
        if self.timer.take_if(|own| own.1 == schedule).is_some() {
            cx.cancel(schedule);
        }
        if self.resumption.take_if(|own| *own == schedule).is_some() {
            cx.cancel(schedule);
            self.run_in_epoch(cx, &|task, host| task.resume(host))?;
            // The input may be paused, and only a commit lets it go on.
            cx.commit();
        }
        Ok(())
    }

    /// Before a commit: tells other views how far this one is, and schedules the rest of its work.
    fn report_epoch(&mut self, cx: &mut Context<'_>) {
        let Setup { view, number, .. } = &self.setup;
        let Some(task) = &self.task else { return };
        if view.plan.has_epochs() && *number == view.plan.depth() && cx.task_id().partition == 0 {
            for (name, time) in EPOCH_ENTRIES.into_iter().chain([STALLED_ENTRY]).zip(task.epochs())
            {
                cx.set_commit_entry(name, time);
            }
            cx.set_commit_entry(DUE_ENTRY, task.due_ms().unwrap_or(0));
        }
        if std::mem::replace(&mut self.is_behind, task.is_behind()) != task.is_behind() {
            cx.set_commit_entry(BEHIND_ENTRY, self.is_behind.into());
        }
        cx.set_input_paused(task.is_suspended());
        if task.is_busy() && self.resumption.is_none() {
            self.resumption = Some(cx.schedule(Duration::ZERO, PunctuationType::WallClockTime));
        }
    }

    /// Before a commit: reports the new late rows, and sets the timer.
    fn report_time(&mut self, cx: &mut Context<'_>) {
        let Some(task) = &self.task else { return };
        let known = self.late_rows.replace(task.late_rows()).unwrap_or(0);
        (known..task.late_rows()).for_each(|_| self.setup.log.late_row());
        let Some(due) = task.timer_ms() else { return };
        if self.timer.is_none_or(|timer| due < timer.0) {
            let schedule = cx.schedule_from(due, Duration::ZERO, PunctuationType::WallClockTime);
            if let Some((_, later)) = self.timer.replace((due, schedule)) {
                cx.cancel(later);
            }
        }
    }

    fn commit(&mut self, cx: &mut Context<'_>) -> Result<(), BoxError> {
        if let Some((task, cut)) = self.task.as_mut().zip(cx.current_cut()) {
            task.expect_epoch(cut.time, cut.tasks);
        }
        let flushes = self.run(cx, |task, host| task.flush(host))?;
        cx.raise_mark(flushes);
        if self.task.as_ref().is_some_and(Task::is_indexing) {
            self.indexing.get_or_insert_with(|| {
                cx.schedule(INDEXING_INTERVAL, PunctuationType::WallClockTime)
            });
        } else if let Some(schedule) = self.indexing.take() {
            cx.cancel(schedule);
        }
        self.report_epoch(cx);
        self.report_time(cx);
        if let Some(warning) = self.task.as_ref().and_then(Task::split_key)
            && !std::mem::replace(&mut self.has_split_key, true)
        {
            self.setup.log.warn("split-key", warning);
        }
        let before = std::mem::replace(&mut self.ledger.flushes, flushes);
        if before == flushes {
            return Ok(());
        }
        self.ledger.has_gap |= before + 1 != flushes;
        let entry: Vec<_> = self.ledger.encode(true).collect();
        self.run(cx, |_, host| host.put(Ledger::KEY, Some(&entry)))?;
        self.report_failures(cx)
    }

    fn report_failures(&mut self, cx: &mut Context<'_>) -> Result<(), BoxError> {
        let failure = self.run(cx, |task, host| task.failure(host))?;
        if failure.is_some() || self.failing.is_some() {
            let task = (self.setup.number, cx.task_id().partition);
            self.setup.log.set_failure(task, failure.as_deref());
            self.failing = failure.map(|_| task);
        }
        if self.setup.number == self.setup.view.plan.depth() {
            let count = self.run(cx, |_, host| sql_dataflow::failed_rows(host))?;
            let added = count - std::mem::replace(&mut self.failed_rows, count);
            self.setup.log.add_failed_rows(added, self.setup.view.plan.skips_failures());
        }
        Ok(())
    }

    /// Takes a record that is not a whole row. The library logs it and writes its dead letter if this
    /// returns an error of deserialization.
    #[cold]
    fn reject(
        &mut self,
        input: usize,
        record: Upsert,
        flaw: Flaw,
        cx: &mut Context<'_>,
    ) -> Result<(), BoxError> {
        let Flaw { what, message, is_bad } = flaw;
        let skips_all = self.setup.view.plan.skips_failures();
        let is_skipped = is_bad && (skips_all || self.setup.skips_unreadable);
        if skips_all || !is_skipped {
            let reason = format!(
                "cannot read the record at offset {} of partition {} of topic {}: {message}",
                record.offset, record.partition, self.setup.view.sources[input].topic
            );
            self.run(cx, |task, host| {
                host.advance(task, input, &record)?;
                task.reject(input, &record, &what, &reason, host)
            })?;
        } else if let Unreadable::Value(key) = what {
            // The key's earlier row is no longer current.
            self.run(cx, |task, host| host.push(task, input, Upsert { key, ..record }))?;
        }
        if is_skipped {
            Err(Error::new(ErrorKind::Deserialization, message).into())
        } else {
            Ok(())
        }
    }

    fn take(&mut self, arrival: Arrival, cx: &mut Context<'_>) -> Result<(), BoxError> {
        let Arrival { input, record, flaw } = arrival;
        if let Some(flaw) = flaw {
            return self.reject(input, record, *flaw, cx);
        }
        if !self.setup.view.plan.skips_failures() {
            return self.run(cx, |task, host| host.push(task, input, record));
        }
        // Each record runs alone, so that the library writes the one that fails as a dead letter.
        let failure = self.run(cx, |task, host| {
            host.push(task, input, record)?;
            task.run(host)?;
            Ok(task.take_failure())
        })?;
        failure.map_or(Ok(()), |error| Err(Error::new(ErrorKind::Processing, error).into()))
    }
}

impl Processor<(), Arrival> for Stage {
    type Key = Vec<u8>;
    type Value = Vec<u8>;

    fn process(
        &mut self,
        record: Record<(), Arrival>,
        cx: &mut Context<'_>,
    ) -> Result<(), BoxError> {
        let Some(arrival) = record.value else { return Ok(()) };
        let result = self.take(arrival, cx);
        self.regulate(cx);
        result
    }

    fn punctuate(
        &mut self,
        schedule: Schedule,
        _: i64,
        cx: &mut Context<'_>,
    ) -> Result<(), BoxError> {
        self.run_schedule(schedule, cx)
    }

    fn end_cut(&mut self, end: CutEnd, cx: &mut Context<'_>) -> Result<(), BoxError> {
        let barrier = Barrier {
            time: end.time,
            previous: end.previous,
            complete: end.complete,
            senders: end.tasks,
        };
        self.run_in_epoch(cx, &|task, host| task.end_epoch(barrier, host))
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Result<(), BoxError> {
        self.commit(cx)
    }
}

impl Processor<Vec<u8>, Vec<u8>> for Stage {
    type Key = Vec<u8>;
    type Value = Vec<u8>;

    fn process(
        &mut self,
        record: Record<Vec<u8>, Vec<u8>>,
        cx: &mut Context<'_>,
    ) -> Result<(), BoxError> {
        self.run_in_epoch(cx, &|task, host| {
            host.ledger.merge(&Ledger::of_batch(record.key.as_deref().unwrap_or_default()));
            task.receive(record.value.as_deref().unwrap_or_default(), host)
        })
    }

    fn punctuate(
        &mut self,
        schedule: Schedule,
        _: i64,
        cx: &mut Context<'_>,
    ) -> Result<(), BoxError> {
        self.run_schedule(schedule, cx)
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Result<(), BoxError> {
        self.commit(cx)
    }
}

struct Encoded {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

struct Runtime<'a, 'b> {
    setup: &'a Setup,
    ledger: &'a mut Ledger,
    cx: &'a mut Context<'b>,
    /// The original of the last error, whose kind decides whether the runtime retries.
    failure: Option<Error>,
    /// Whether the error is one of [`Host::stop`].
    has_stopped: bool,
    /// Of the records that it forwards.
    headers: Headers,
}

impl Runtime<'_, '_> {
    fn open(&mut self) -> Result<Task> {
        let Setup { view, number, record_bytes_max, .. } = self.setup;
        *self.ledger = Ledger::decode(&self.get(Ledger::KEY)?.unwrap_or_default());
        let committed = Some(self.cx.raise_mark(-1)).filter(|mark| *mark >= 0);
        let id = (*number, self.cx.task_id().partition);
        let indexes: Vec<_> =
            (self.setup.indexes)().iter().filter_map(|it| view.index_columns(it)).collect();
        let mut task = Task::open(
            Arc::clone(&view.plan),
            id,
            view.env.clone(),
            *record_bytes_max,
            committed,
            self,
        )?;
        task.set_indexes(&indexes, self)?;
        Ok(task)
    }

    fn push(&mut self, task: &mut Task, input: usize, record: Upsert) -> Result<()> {
        self.advance(task, input, &record)?;
        task.push(input, record, self)
    }

    fn advance(&mut self, task: &mut Task, input: usize, record: &Upsert) -> Result<()> {
        let position = ReadPosition { offset: record.offset, timestamp: record.time_ms };
        self.ledger.advance((input, record.partition), position);
        let time_ms = Some(record.time_ms).filter(|ms| *ms >= 0);
        if !self.setup.view.plan.keeps_timestamps() {
            self.ledger.time_ms = self.ledger.time_ms.max(time_ms);
        } else if self.ledger.time_ms != time_ms {
            // The queued records have the old timestamp.
            task.run_all(self)?;
            self.ledger.time_ms = time_ms;
        }
        Ok(())
    }

    /// Returns the record of a row, or why the view's topic cannot hold it.
    fn encode(&self, row: &[Value], is_deleted: bool) -> Result<Encoded> {
        let Setup { view, rules, record_bytes_max, .. } = self.setup;
        let key = view.encoder.key(row).map_err(sql_error)?;
        let value =
            (!is_deleted).then(|| view.encoder.value(row)).transpose().map_err(sql_error)?;
        // No transform may run, because the topic must have the same rows as the store.
        if let Some(rules) = rules.as_ref().filter(|_| !is_deleted) {
            rules.verify(key.as_deref(), value.as_deref()).map_err(sql_error)?;
        }
        let bytes: usize = key.iter().chain(&value).map(Vec::len).sum();
        if bytes > *record_bytes_max {
            let message = format!(
                "a row has {bytes} bytes, but a record of the view can hold {record_bytes_max}"
            );
            return Err(sql_scalar::Error::new("54000", message));
        }
        Ok(Encoded { key, value })
    }

    fn with_store<T>(
        &mut self,
        call: impl FnOnce(KeyValueStore<'_, Bytes, Bytes>) -> Result<T, Error>,
    ) -> Result<T> {
        let result = self.cx.key_value_store(&self.setup.store).and_then(call);
        result.map_err(|error| to_sql(self.failure.insert(error)))
    }

    fn forward(
        &mut self,
        key: Option<Vec<u8>>,
        value: Option<Vec<u8>>,
        timestamp: i64,
    ) -> Result<()> {
        let record = Record { key, value, timestamp, headers: self.headers.clone() };
        self.cx.forward(record).map_err(|error| to_sql(self.failure.insert(error)))
    }
}

impl Store for Runtime<'_, '_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.with_store(|mut store| store.get_bytes(key))
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let now = self.now_ms();
        self.with_store(|mut store| store.put_bytes(key, value, now))
    }

    fn scan(
        &mut self,
        range: (&[u8], &[u8]),
        reverse: bool,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        self.with_store(|mut store| store.scan_bytes(range, reverse, limit))
    }
}

impl Host for Runtime<'_, '_> {
    fn now_ms(&self) -> i64 {
        self.cx.system_time()
    }

    fn account(&self) -> Account {
        self.setup.memory.clone()
    }

    fn send(&mut self, partition: i32, batch: Vec<u8>) -> Result<()> {
        // The stamps of batches show any later stage that is ahead of the one before it.
        let ledger = self.ledger.encode(self.setup.number == 0);
        let key = partition.to_be_bytes().into_iter().chain(ledger).collect();
        self.forward(Some(key), Some(batch), self.now_ms())
    }

    fn publish(&mut self, row: &[Value], is_deleted: bool) -> Result<Option<sql_scalar::Error>> {
        let Encoded { key, value } = match self.encode(row, is_deleted) {
            Ok(record) => record,
            Err(error) => return Ok(Some(error)),
        };
        if let (None, Some(value)) = (&key, &value) {
            self.ledger.digest = self.ledger.digest.wrapping_add(Ledger::hash(value));
        }
        let now = self.now_ms();
        let timestamp = self.ledger.time_ms.filter(|ms| *ms <= now + AHEAD_MAX_MS).unwrap_or(now);
        self.forward(key, value, timestamp).map(|()| None)
    }

    fn set_epoch(&mut self, time: i64) {
        self.headers = Headers::default();
        self.headers.push(EPOCH_HEADER, Some(time.to_string().into()));
    }

    fn continue_epoch(&mut self) {
        self.headers.push(CONTINUED_HEADER, Some("true".into()));
    }

    fn timestamp(&self) -> i64 {
        self.ledger.time_ms.unwrap_or(-1)
    }

    fn set_timestamp(&mut self, time_ms: i64) {
        self.ledger.time_ms = Some(time_ms).filter(|ms| *ms >= 0);
    }

    fn log(&mut self, message: &str) {
        self.setup.log.processing("View", &message, &[]);
    }

    fn warn(&mut self, key: &'static str, message: &str) {
        self.setup.log.warn(key, message);
    }

    fn rejection(&self, row: &[Value]) -> Option<sql_scalar::Error> {
        self.encode(row, false).err()
    }

    fn skip(&mut self, message: &str) -> Result<()> {
        self.log(message);
        let mut headers = Headers::default();
        headers.push(MESSAGE_HEADER, Some(message.to_owned().into()));
        let letter = Record { key: None, value: None, timestamp: self.now_ms(), headers };
        self.cx.forward(letter).map_err(|error| to_sql(self.failure.insert(error)))
    }

    fn stop(&mut self, error: sql_scalar::Error) -> sql_scalar::Error {
        self.has_stopped = true;
        let hint = &self.setup.skip_hint;
        sql_scalar::Error::new(error.code, format!("{error}; {ViewStopped}. {hint}"))
    }

    fn are_nodes_upgraded(&self) -> bool {
        (self.setup.are_nodes_upgraded)()
    }
}
