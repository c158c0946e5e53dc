//! The processing log: errors that concern one record.

use std::fmt::Display;
use std::sync::Arc;

use budget::Account;
use bytes::Bytes;
use sql_expr::EvalError;
use sql_format::Schemas;
use sql_types::Value;
use streams_core::{ErrorHandler, ErrorResponse, LateRecord, LateRecordListener};

use super::Clock;
use crate::format::NoSchemas;

/// What a running query uses of its server.
#[derive(Clone)]
pub struct Hooks {
    pub log: Arc<dyn ProcessingLog>,
    pub schemas: Arc<dyn Schemas>,
    /// If set, a TIMESTAMP column more than an hour ahead of it is an error of its record, which a
    /// broker would reject.
    pub clock: Option<Clock>,
    /// The largest state of a group that a changelog record can hold.
    pub state_bytes_max: usize,
    pub indexes: IndexedColumns,
    /// Whether a materialized view only builds its state, and writes nothing to its topic.
    pub is_muted: bool,
    pub rules: Option<Arc<dyn SinkRules>>,
    /// Whether a setting tells a materialized view to leave out the records that it cannot read.
    pub skips_unreadable: bool,
    /// The sentence that tells how a materialized view can skip failing rows.
    pub skip_hint: Arc<str>,
    pub are_nodes_upgraded: UpgradeCheck,
    /// The query's account in the memory pool.
    pub memory: Account,
}

/// Returns whether no node of an earlier release can take over a query.
pub type UpgradeCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// The data contract rules of the schemas that a query writes with.
pub trait SinkRules: Send + Sync {
    /// Checks a serialized key and value, which must be stored as they are.
    fn verify(&self, key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(), sql_format::Error>;

    /// Checks a serialized value, and returns its replacement if a transform has changed it.
    fn apply(&self, value: &[u8]) -> Result<Option<Vec<u8>>, sql_format::Error>;
}

/// Returns the columns of each index of a materialized view. A task asks when it starts.
pub(crate) type IndexedColumns = Arc<dyn Fn() -> Vec<Vec<String>> + Send + Sync>;

/// Called on the thread that processes the record, so it must not block.
pub trait ProcessingLog: Send + Sync {
    fn log(&self, error: RecordError);

    /// Changes the number of rows with an error in the tasks of a materialized view.
    fn add_failed_rows(&self, _count: i64, _are_skipped: bool) {}

    /// Sets the error with which the task of this stage and partition holds such a view back.
    fn set_failure(&self, _task: (usize, i32), _message: Option<&str>) {}

    /// Changes the number of late rows that those tasks have dropped, also before their last start.
    fn add_late_rows(&self, _count: i64) {}

    /// Sets the warning with this key in the query's status, for what is not the error of a record.
    fn warn(&self, _key: &'static str, _message: &str) {}
}

#[derive(Clone, Debug)]
pub struct RecordError {
    /// The operator, such as `Source` or `Project`.
    pub step: Arc<str>,
    pub kind: RecordErrorKind,
    pub message: String,
    pub topic: Option<String>,
    pub is_key: bool,
    /// The bytes that could not be read, or the row as text. It is user data.
    pub record: Option<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordErrorKind {
    Deserialization,
    Processing,
    Serialization,
    /// A result could not be sent, for example because it is too large.
    Production,
    /// The record was dropped because its window had closed.
    Late,
}

impl RecordError {
    fn without_record(step: &str, kind: RecordErrorKind, message: &dyn Display) -> Self {
        let (step, message) = (step.into(), message.to_string());
        RecordError { step, kind, message, topic: None, is_key: false, record: None }
    }
}

struct Discard;

impl ProcessingLog for Discard {
    fn log(&self, _: RecordError) {}
}

impl Hooks {
    /// Returns hooks without limits.
    pub fn new(log: Arc<dyn ProcessingLog>, schemas: Arc<dyn Schemas>) -> Self {
        Hooks {
            log,
            schemas,
            clock: None,
            state_bytes_max: usize::MAX,
            indexes: Arc::new(Vec::<Vec<String>>::new),
            is_muted: false,
            rules: None,
            skips_unreadable: false,
            skip_hint: Arc::default(),
            are_nodes_upgraded: Arc::new(|| true),
            memory: Account::unlimited(),
        }
    }

    /// Returns the handler that logs and skips a record which an operator rejects, for a query that
    /// keeps a copy of it. A panic is not the record's fault, and fails the query.
    pub fn processing_handler(&self) -> impl ErrorHandler + use<> {
        let log = Arc::clone(&self.log);
        move |error: &streams_core::Error| {
            if error.is_panic() {
                return ErrorResponse::Fail;
            }
            log.log(RecordError::without_record("Process", RecordErrorKind::Processing, error));
            ErrorResponse::Continue
        }
    }

    /// Returns what logs the late records of a topology.
    pub fn late_record_listener(&self) -> LateRecordListener {
        let log = Arc::clone(&self.log);
        Arc::new(move |late: &LateRecord<'_>| {
            log.log(RecordError::without_record("Window", RecordErrorKind::Late, late));
        })
    }

    /// Logs an error that reached the production handler. A sink has logged those of its format.
    pub fn log_production_error(&self, error: &streams_core::Error) {
        if !error.cause().is_some_and(|cause| cause.is::<sql_format::Error>()) {
            let step = error.node().unwrap_or("Sink");
            self.log.log(RecordError::without_record(step, RecordErrorKind::Production, error));
        }
    }

    /// For topologies that are only checked or described.
    pub(crate) fn none() -> Self {
        Hooks::new(Arc::new(Discard), Arc::new(NoSchemas))
    }
}

#[derive(Clone)]
pub(crate) struct Log(Option<Arc<dyn ProcessingLog>>);

impl Log {
    pub(crate) const NONE: Log = Log(None);

    pub(crate) fn new(hooks: &Hooks) -> Self {
        Log(Some(Arc::clone(&hooks.log)))
    }

    pub(crate) fn add_failed_rows(&self, count: i64, are_skipped: bool) {
        self.0.iter().for_each(|log| log.add_failed_rows(count, are_skipped));
    }

    pub(crate) fn set_failure(&self, task: (usize, i32), message: Option<&str>) {
        self.0.iter().for_each(|log| log.set_failure(task, message));
    }

    pub(crate) fn add_late_rows(&self, count: i64) {
        self.0.iter().for_each(|log| log.add_late_rows(count));
    }

    pub(crate) fn warn(&self, key: &'static str, message: &str) {
        self.0.iter().for_each(|log| log.warn(key, message));
    }

    /// Counts and logs a late row of a materialized view.
    #[cold]
    pub(crate) fn late_row(&self) {
        let Some(log) = &self.0 else { return };
        let message = "a row was dropped because its time is behind the watermark, or null";
        log.add_late_rows(1);
        log.log(RecordError::without_record("View", RecordErrorKind::Late, &message));
    }

    /// Logs the errors of evaluating expressions on a row, and clears them.
    #[inline]
    pub(crate) fn drain(&self, step: &str, errors: &mut Vec<EvalError>, row: &[Value]) {
        while !errors.is_empty() {
            self.processing(step, &errors.remove(0), row);
        }
    }

    #[cold]
    pub(crate) fn processing(&self, step: &str, message: &dyn Display, row: &[Value]) {
        self.write(step, RecordErrorKind::Processing, message, None, || text(row));
    }

    #[cold]
    pub(crate) fn deserialization(
        &self,
        message: &dyn Display,
        topic: &str,
        is_key: bool,
        bytes: &[u8],
    ) {
        let record = || Bytes::copy_from_slice(bytes);
        self.write(
            "Source",
            RecordErrorKind::Deserialization,
            message,
            Some((topic, is_key)),
            record,
        );
    }

    #[cold]
    pub(crate) fn serialization(
        &self,
        message: &dyn Display,
        topic: &str,
        is_key: bool,
        row: &[Value],
    ) {
        self.write("Sink", RecordErrorKind::Serialization, message, Some((topic, is_key)), || {
            text(row)
        });
    }

    fn write(
        &self,
        step: &str,
        kind: RecordErrorKind,
        message: &dyn Display,
        part: Option<(&str, bool)>,
        record: impl FnOnce() -> Bytes,
    ) {
        let Some(log) = &self.0 else { return };
        log.log(RecordError {
            step: step.into(),
            kind,
            message: message.to_string(),
            topic: part.map(|(topic, _)| topic.to_owned()),
            is_key: part.is_some_and(|(_, is_key)| is_key),
            record: Some(record()),
        });
    }
}

fn text(row: &[Value]) -> Bytes {
    Bytes::from(format!("{row:?}"))
}
