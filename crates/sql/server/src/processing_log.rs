//! The processing log: errors of single records, as JSON in a topic.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client_core::{
    BoxFuture, Cluster, NewTopic, Producer, ProducerConfig, ProducerRecord, StateTopic,
};
use connector::Warnings;
use metrics::Counter;
use ottla_streams::WarningStore;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use sql::{ProcessingLog, RecordError, RecordErrorKind};
use sql_syntax::{quote_name, quote_string};
use tokio::sync::{mpsc, watch};
use wire::Str;

use crate::config::LogConfig;
use crate::error::{ApiError, Result};

/// Entries that wait for the producer. A query never waits for its log.
const QUEUE_BYTES_MAX: usize = 16 << 20;
/// A longer message or record is cut off.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// How long a commit waits for the warnings before it. This is below a transaction's timeout.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

const COLUMNS: &str = "LOGGER STRING, LEVEL STRING, TIME BIGINT, MESSAGE STRUCT<TYPE INT, \
    DESERIALIZATIONERROR STRUCT<TARGET STRING, ERRORMESSAGE STRING, RECORDB64 STRING, \
    CAUSE ARRAY<STRING>, `topic` STRING>, \
    RECORDPROCESSINGERROR STRUCT<ERRORMESSAGE STRING, RECORD STRING, CAUSE ARRAY<STRING>>, \
    PRODUCTIONERROR STRUCT<ERRORMESSAGE STRING>, \
    SERIALIZATIONERROR STRUCT<TARGET STRING, ERRORMESSAGE STRING, RECORD STRING, \
    CAUSE ARRAY<STRING>, `topic` STRING>, \
    KAFKASTREAMSTHREADERROR STRUCT<THREADNAME STRING, ERRORMESSAGE STRING, CAUSE ARRAY<STRING>>>";

/// The statement that declares the log's stream, if one is wanted.
pub(crate) fn stream_statement(config: &LogConfig) -> Option<String> {
    let name = config.stream.as_ref()?.to_uppercase();
    Some(format!(
        "CREATE STREAM IF NOT EXISTS {} ({COLUMNS}) WITH (KAFKA_TOPIC={}, KEY_FORMAT='KAFKA', \
         VALUE_FORMAT='JSON');",
        quote_name(&name),
        quote_string(&config.topic)
    ))
}

/// Writes the entries of all queries.
pub(crate) struct LogWriter {
    topic: StateTopic,
    config: LogConfig,
    /// Its task starts with the first entry.
    queue: OnceLock<mpsc::UnboundedSender<Bytes>>,
    queued_bytes: AtomicUsize,
    pub(crate) dropped: Counter,
}

impl LogWriter {
    pub(crate) fn new(cluster: &Cluster, config: LogConfig) -> Arc<Self> {
        let topic = StateTopic::new(cluster, Str::copy_from(&config.topic));
        let (queue, queued_bytes) = (OnceLock::new(), AtomicUsize::new(0));
        Arc::new(Self { topic, config, queue, queued_bytes, dropped: Counter::new() })
    }

    /// Fails unless the topic exists or may be created.
    pub(crate) async fn ensure_topic(&self) -> Result<()> {
        if self.topic.exists().await? {
            return Ok(());
        }
        if !self.config.creates_topic {
            return Err(ApiError::server(format!("topic {} does not exist", self.config.topic)));
        }
        let (partitions, replication_factor) =
            (Some(self.config.partitions), Some(self.config.replicas));
        self.topic
            .create(NewTopic { partitions, replication_factor, ..NewTopic::default() })
            .await?;
        self.topic.cluster().partitions(self.topic.name(), false).await?;
        Ok(())
    }

    fn push(
        self: &Arc<Self>,
        (logger, level): (&str, &str),
        (kind, field): (u8, &str),
        details: Json,
    ) {
        let env = self.topic.cluster().env();
        let entry = json!({
            "logger": format!("processing.{logger}"),
            "level": level,
            "time": env.clock().wall_ms(),
            "message": {"type": kind, field: details},
        });
        let entry = Bytes::from(entry.to_string());
        let queue = self.queue.get_or_init(|| {
            let (queue, entries) = mpsc::unbounded_channel();
            drop(env.spawn(
                "processing log",
                Self::write(Arc::downgrade(self), self.topic.cluster().clone(), entries),
            ));
            queue
        });
        self.queued_bytes.fetch_add(entry.len(), Ordering::Relaxed);
        _ = queue.send(entry);
    }

    fn has_room(&self) -> bool {
        let has_room = self.queued_bytes.load(Ordering::Relaxed) < QUEUE_BYTES_MAX;
        self.dropped.add(u64::from(!has_room));
        has_room
    }

    /// Ends when the writer is dropped.
    async fn write(
        writer: Weak<Self>,
        cluster: Cluster,
        mut entries: mpsc::UnboundedReceiver<Bytes>,
    ) {
        let config = ProducerConfig {
            buffer_memory: 4 << 20,
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        let producer = Producer::new(&cluster, config);
        let mut batch = Vec::new();
        while entries.recv_many(&mut batch, 4_096).await > 0
            && let Some(writer) = writer.upgrade()
        {
            let mut is_open = writer.ensure_topic().await.is_ok();
            for entry in batch.drain(..) {
                writer.queued_bytes.fetch_sub(entry.len(), Ordering::Relaxed);
                let topic = writer.topic.name().clone();
                let record =
                    ProducerRecord { topic, value: Some(entry), ..ProducerRecord::default() };
                is_open = is_open && producer.send(record).await.is_ok();
                writer.dropped.add(u64::from(!is_open));
            }
        }
    }
}

/// The log of one query.
pub(crate) struct QueryLog {
    query_id: String,
    writer: Arc<LogWriter>,
    pub(crate) errors: Counter,
    pub(crate) last_error: Mutex<Option<String>>,
    pub(crate) late_records: Counter,
    /// The rows with an error in the tasks of a materialized view on this server.
    pub(crate) failed_rows: AtomicI64,
    /// Those of them that the view leaves out.
    pub(crate) skipped_rows: AtomicI64,
    /// By stage and partition, an error with which such a task holds the view back.
    pub(crate) failures: Mutex<BTreeMap<(usize, i32), String>>,
    /// The late rows of those tasks. Unlike `late_records`, they outlast a restart.
    pub(crate) late_rows: AtomicI64,
    /// The warnings that are not in the command topic yet.
    pub(crate) unstored: Warnings,
    /// How many warnings were raised, and how many of the first of them are stored.
    pub(crate) raised: watch::Sender<u64>,
    pub(crate) stored: watch::Sender<u64>,
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

impl QueryLog {
    pub(crate) fn new(writer: &Arc<LogWriter>, query_id: &str) -> Arc<Self> {
        let (query_id, writer) = (query_id.to_owned(), Arc::clone(writer));
        Arc::new(Self {
            query_id,
            writer,
            errors: Counter::new(),
            last_error: Mutex::default(),
            late_records: Counter::new(),
            failed_rows: AtomicI64::new(0),
            skipped_rows: AtomicI64::new(0),
            failures: Mutex::default(),
            late_rows: AtomicI64::new(0),
            unstored: Warnings::default(),
            raised: watch::Sender::new(0),
            stored: watch::Sender::new(0),
        })
    }

    fn raise(&self, key: &str, text: &str) {
        self.unstored.set_lasting(key, text);
        self.raised.send_modify(|count| *count += 1);
    }

    /// Logs the error that stopped the query.
    pub(crate) fn failed(&self, message: &str) {
        if self.writer.has_room() {
            let details =
                json!({"threadName": self.query_id, "errorMessage": cut(message), "cause": []});
            self.writer.push((&self.query_id, "ERROR"), (4, "kafkaStreamsThreadError"), details);
        }
    }
}

impl WarningStore for QueryLog {
    fn warn_inexact(&self, text: &str) {
        self.raise("inexact", text);
    }

    fn flush(&self) -> BoxFuture<'_, bool> {
        let raised = *self.raised.borrow();
        let mut stored = self.stored.subscribe();
        Box::pin(async move {
            let waiting = stored.wait_for(|count| *count >= raised);
            matches!(tokio::time::timeout(STORE_TIMEOUT, waiting).await, Ok(Ok(_)))
        })
    }
}

impl ProcessingLog for QueryLog {
    fn add_late_rows(&self, count: i64) {
        self.late_rows.fetch_add(count, Ordering::Relaxed);
    }

    fn add_failed_rows(&self, count: i64, are_skipped: bool) {
        self.failed_rows.fetch_add(count, Ordering::Relaxed);
        if are_skipped {
            self.skipped_rows.fetch_add(count, Ordering::Relaxed);
        }
    }

    fn set_failure(&self, task: (usize, i32), message: Option<&str>) {
        let mut failures = self.failures.lock();
        failures.remove(&task);
        failures.extend(message.map(|it| (task, it.to_owned())));
    }

    fn warn(&self, key: &'static str, message: &str) {
        self.raise(key, message);
    }

    fn log(&self, error: RecordError) {
        let is_late = error.kind == RecordErrorKind::Late;
        if is_late { &self.late_records } else { &self.errors }.add(1);
        if !self.writer.has_room() {
            return;
        }
        if !is_late {
            *self.last_error.lock() = Some(cut(&error.message).to_owned());
        }
        let record = error.record.as_ref().filter(|_| self.writer.config.includes_rows);
        let record = record.map(|record| &record[..record.len().min(TEXT_BYTES_MAX)]);
        let mut details = json!({"errorMessage": cut(&error.message), "cause": []});
        let kind = match error.kind {
            RecordErrorKind::Deserialization => (0, "deserializationError"),
            RecordErrorKind::Processing | RecordErrorKind::Late => (1, "recordProcessingError"),
            RecordErrorKind::Production => (2, "productionError"),
            RecordErrorKind::Serialization => (3, "serializationError"),
        };
        match error.kind {
            RecordErrorKind::Deserialization => {
                details["recordB64"] = record.map(|record| STANDARD.encode(record)).into();
            }
            RecordErrorKind::Production => details = json!({"errorMessage": cut(&error.message)}),
            _ => details["record"] = record.map(String::from_utf8_lossy).into(),
        }
        if let Some(topic) = error.topic.filter(|_| kind.0 != 1) {
            details["topic"] = json!(&*topic);
            details["target"] = if error.is_key { "key" } else { "value" }.into();
        }
        let logger = format!("{}.{}", self.query_id, error.step);
        self.writer.push((&logger, if is_late { "WARN" } else { "ERROR" }), kind, details);
    }
}
