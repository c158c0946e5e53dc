//! What happens to records that cannot be converted or written.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use client_core::{Cluster, Producer, ProducerConfig, ProducerRecord};
use connector::reporter::{RESULTS, Reply};
use connector::{
    Error, Errors, JsonObject, Original, Policy, Refused, Setting, SettingError, Settings,
    SinkRecord, TopicPartition, Warnings,
};
use env::{Backoff, Instant};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Str;

use super::parking::Blame;
use super::reporter::Reporter;
use super::topics::create_side_topic;
use crate::connector_settings::{
    DEAD_LETTERS, DEAD_LETTERS_FACTOR, DEAD_LETTERS_HEADERS, LOG_ERRORS, LOG_MESSAGES,
    RETRY_DELAY_MAX, RETRY_TIMEOUT, TOLERANCE,
};
use crate::store::TaskId;

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(300);
/// If a new sink rejects so many records and delivers none, its config or their schema is to blame.
const REJECTED_FIRST_MAX: u64 = 1_000;
const PARKED_ADVICE: &str = "Update or delete that row in the source, or alter the target's table";
/// The key of the warning that a sink gets other records than its transforms promise.
pub(super) const TRANSFORM_WARNING: &str = "transform";

/// Where a record failed, in Kafka Connect's words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Transformation,
    KeyConverter,
    ValueConverter,
    HeaderConverter,
    TaskPut,
    KafkaProduce,
}

impl Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Transformation => "TRANSFORMATION",
            Stage::KeyConverter => "KEY_CONVERTER",
            Stage::ValueConverter => "VALUE_CONVERTER",
            Stage::HeaderConverter => "HEADER_CONVERTER",
            Stage::TaskPut => "TASK_PUT",
            Stage::KafkaProduce => "KAFKA_PRODUCE",
        }
    }
}

/// Why a record failed.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) stage: Stage,
    /// The plugin that refused it.
    pub(crate) class: Cow<'static, str>,
    /// The exception that Kafka Connect would throw.
    pub(crate) exception: &'static str,
    pub(crate) message: String,
    pub(crate) cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The record itself. Only such a failure may be tolerated.
    Record,
    /// A server that is unavailable for now.
    Unavailable,
    /// Anything else, such as a missing permission.
    Other,
}

/// A time in which conversions fail with [`Cause::Unavailable`].
pub(crate) struct Outage {
    began: Instant,
    backoff: Backoff,
}

/// The record that has failed.
pub(crate) enum Subject<'a> {
    Consumed(FailedRecord<'a>),
    /// A source's record, by its source offset.
    Polled(&'a JsonObject),
}

impl std::fmt::Display for Subject<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Subject::Consumed(FailedRecord { origin, offset, .. }) => {
                write!(f, "record {}-{} at offset {offset}", origin.topic, origin.partition)
            }
            Subject::Polled(offset) => {
                write!(f, "record with source offset {}", serde_json::json!(offset))
            }
        }
    }
}

/// A record that was read from a topic.
pub(crate) struct FailedRecord<'a> {
    pub(crate) origin: &'a TopicPartition,
    pub(crate) offset: i64,
    pub(crate) timestamp: Option<i64>,
    pub(crate) original: &'a Original,
}

/// Counts of failures, under the names of Kafka Connect's metrics.
#[derive(Debug, Default)]
pub(crate) struct ErrorCounts {
    pub(crate) record_errors: AtomicU64,
    pub(crate) record_failures: AtomicU64,
    pub(crate) records_skipped: AtomicU64,
    pub(crate) retries: AtomicU64,
    pub(crate) errors_logged: AtomicU64,
    pub(crate) dead_letter_requests: AtomicU64,
    pub(crate) dead_letter_failures: AtomicU64,
    /// Why the last record was skipped.
    pub(crate) last_rejection: Mutex<Option<String>>,
    /// Notified when `records_skipped` rises.
    pub(super) has_skipped: Notify,
    /// Those of the source or sink. Each instance of a source brings its own.
    warnings: Mutex<Warnings>,
}

impl ErrorCounts {
    pub(crate) fn warnings(&self) -> Warnings {
        self.warnings.lock().clone()
    }

    /// Goes on with the warnings of a source that has started, and hands it the task's record.
    pub(super) fn adopt_warnings(&self, next: Warnings) {
        let mut current = self.warnings.lock();
        next.restore_record(&current.record());
        *current = next;
    }

    /// Ends the warnings about past events, and the one that the next such record sets again.
    pub(super) fn dismiss_warnings(&self) {
        let current = self.warnings.lock();
        current.dismiss();
        current.clear(TRANSFORM_WARNING);
    }

    /// The trace of a failed task, with a likely cause that the sink cannot know.
    pub(super) fn trace(&self, error: &Error) -> String {
        match self.warnings().entries().get(TRANSFORM_WARNING) {
            Some(warning) => format!("{error}. Note that {warning}"),
            None => error.to_string(),
        }
    }

    fn skipped(&self, reason: &str) {
        *self.last_rejection.lock() = Some(reason.to_owned());
        self.records_skipped.fetch_add(1, Ordering::Relaxed);
        self.has_skipped.notify_one();
    }

    /// Counts an attempt that has failed, was logged, and will be repeated.
    pub(super) fn retried(&self) {
        for counter in [&self.record_failures, &self.errors_logged, &self.retries] {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// How a connector treats failures.
pub(crate) struct ErrorPolicy {
    id: TaskId,
    class: &'static str,
    pub(super) tolerates: bool,
    distortions: Policy,
    logs: bool,
    logs_records: bool,
    /// `None` is for ever.
    retry_for: Option<Duration>,
    retry_pause_max: Duration,
    dead_letters: Option<DeadLetterQueue>,
    reporter: Option<Reporter>,
    /// Records that `errors.tolerance` has skipped.
    tolerated: AtomicU64,
    /// Whether the sink has accepted a record with a value.
    has_delivered: AtomicBool,
    pub(crate) counts: Arc<ErrorCounts>,
    /// Set for a database copy, in which an error parks one table.
    pub(super) blame: Option<Blame>,
}

struct DeadLetterQueue {
    topic: Str,
    has_headers: bool,
    producer: Producer,
}

impl ErrorPolicy {
    /// Reads the settings.
    ///
    /// # Errors
    /// One of them is wrong.
    pub(crate) fn new(
        (id, class): (&TaskId, &'static str),
        settings: &Settings,
        counts: Arc<ErrorCounts>,
    ) -> Result<Self, SettingError> {
        let ms = |setting| -> Result<Option<Duration>, SettingError> {
            Ok(u64::try_from(settings.integer(setting)?).ok().map(Duration::from_millis))
        };
        Ok(ErrorPolicy {
            id: id.clone(),
            class,
            tolerates: settings.required(&TOLERANCE)?.eq_ignore_ascii_case("all"),
            distortions: Policy::read(settings)?,
            logs: settings.boolean(&LOG_ERRORS)?,
            logs_records: settings.boolean(&LOG_MESSAGES)?,
            retry_for: ms(&RETRY_TIMEOUT)?.filter(|limit| !limit.is_zero()),
            retry_pause_max: ms(&RETRY_DELAY_MAX)?.unwrap_or(Duration::MAX),
            dead_letters: None,
            reporter: None,
            tolerated: AtomicU64::new(0),
            has_delivered: AtomicBool::new(false),
            counts,
            blame: settings.given(crate::copy::COPY).map(|_| Blame::default()),
        })
    }

    /// Prepares the topics for dead letters and responses that the settings of a sink name.
    ///
    /// # Errors
    /// A topic cannot be created.
    pub(crate) async fn for_sink(
        mut self,
        defined: &[Setting],
        settings: &Settings,
        cluster: &Cluster,
        config: ProducerConfig,
    ) -> Result<Self, Error> {
        self.open_dead_letters(settings, cluster, Producer::new(cluster, config.clone())).await?;
        if defined.iter().any(|it| it.name == RESULTS.name.name) {
            self.reporter = Reporter::open(&self.id.connector, settings, cluster, config).await?;
        }
        Ok(self)
    }

    async fn open_dead_letters(
        &mut self,
        settings: &Settings,
        cluster: &Cluster,
        producer: Producer,
    ) -> Result<(), Error> {
        let topic = settings.required(&DEAD_LETTERS)?.trim();
        if topic.is_empty() {
            return Ok(());
        }
        let topic = Str::copy_from(topic);
        let size = (1, settings.integer(&DEAD_LETTERS_FACTOR)?);
        create_side_topic(cluster, cluster, settings, ("dead letter queue", &topic), size).await?;
        let has_headers = settings.boolean(&DEAD_LETTERS_HEADERS)?;
        self.dead_letters = Some(DeadLetterQueue { topic, has_headers, producer });
        Ok(())
    }

    /// Returns the back-off before a conversion is tried again.
    ///
    /// # Errors
    /// The outage has lasted longer than `errors.retry.timeout`.
    pub(crate) fn retry<'a>(
        &self,
        failure: &Failure,
        outage: &'a mut Option<Outage>,
        now: Instant,
    ) -> Result<&'a mut Backoff, Error> {
        let longest = self.retry_pause_max.clamp(RETRY_PAUSE_MIN, super::RETRY_PAUSE_MAX);
        let outage = outage.get_or_insert_with(|| Outage {
            began: now,
            backoff: Backoff::new(RETRY_PAUSE_MIN, longest),
        });
        if self.retry_for.is_some_and(|limit| now.duration_since(outage.began) > limit) {
            return Err(Error::Failed(format!(
                "{} (errors.retry.timeout has passed)",
                failure.message
            )));
        }
        Ok(&mut outage.backoff)
    }

    pub(super) fn tolerated(&self) -> u64 {
        self.tolerated.load(Ordering::Relaxed)
    }

    /// Notes a batch that the sink has taken. `earlier` is [`Self::tolerated`] before that.
    pub(super) fn note_delivery(&self, records: &[SinkRecord], earlier: u64) {
        if let Some(blame) = &self.blame {
            blame.written(records);
        }
        if !self.has_delivered.load(Ordering::Relaxed) {
            // A tombstone passes any converter.
            let values = records.iter().filter(|it| !it.record.value.value.is_null());
            let values: usize = values.map(SinkRecord::count).sum();
            self.has_delivered.store(values as u64 > self.tolerated() - earlier, Ordering::Relaxed);
        }
    }

    /// Whether the task has only skipped records, and no dead letter queue keeps them.
    pub(super) fn has_only_skipped(&self) -> bool {
        self.tolerated() > 0
            && self.dead_letters.is_none()
            && !self.has_delivered.load(Ordering::Relaxed)
    }

    /// Fails a new sink that [has only skipped](Self::has_only_skipped) too many records.
    pub(super) fn limit_skipped(&self) -> Result<(), Error> {
        let tolerated = self.tolerated();
        if tolerated < REJECTED_FIRST_MAX {
            return Ok(());
        }
        let last = self.counts.last_rejection.lock().clone().unwrap_or_default();
        Err(Error::Failed(format!(
            "the task has skipped {tolerated} records and delivered none: {last}. Check the \
             converters and the connector's config; if the records are really bad, set {}",
            DEAD_LETTERS.name
        )))
    }

    /// Notes a record that is left out.
    ///
    /// # Errors
    /// The failure is not the record's own, the connector tolerates no errors, or the dead letter
    /// cannot be written.
    pub(crate) async fn skip(&self, failure: &Failure, subject: Subject<'_>) -> Result<(), Error> {
        let Failure { stage, class, message, cause, .. } = failure;
        match cause {
            Cause::Record => self.counts.record_errors.fetch_add(1, Ordering::Relaxed),
            Cause::Unavailable => return Err(Error::Retry(message.clone())),
            Cause::Other => return Err(Error::Failed(message.clone())),
        };
        let place = format!(" ({subject})");
        if self.logs {
            self.counts.errors_logged.fetch_add(1, Ordering::Relaxed);
            let place = if self.logs_records { place.as_str() } else { "" };
            tracing::error!(
                "task {}: {} by {class} failed{place}: {message}",
                self.id,
                stage.name()
            );
        }
        if let (Some(blame), Subject::Consumed(it), false) = (&self.blame, &subject, self.tolerates)
        {
            if blame.rejects(&it.origin.topic, it.offset, it.original.key.as_deref()) {
                return Ok(());
            }
            self.counts.record_failures.fetch_add(1, Ordering::Relaxed);
            return Err(Error::Failed(format!("{message}{place}. {PARKED_ADVICE}")));
        }
        if !self.tolerates {
            self.counts.record_failures.fetch_add(1, Ordering::Relaxed);
            let setting = match stage {
                Stage::KeyConverter => "key.converter",
                Stage::ValueConverter => "value.converter",
                Stage::HeaderConverter => "header.converter",
                _ => "the connector's config",
            };
            // A source has no dead letter queue, so what it skips is lost.
            let advice = match subject {
                _ if message.contains(connector::debezium::UNAVAILABLE) => "",
                Subject::Consumed(_) if !self.has_delivered.load(Ordering::Relaxed) => {
                    " first, because the task has delivered no record yet; use a dead letter queue \
                     only if other records fit"
                }
                Subject::Consumed(_) => {
                    "; if it is right, set errors.tolerance=all to skip such records"
                }
                Subject::Polled(_) => "",
            };
            return Err(Error::Failed(format!("{message}{place}. Check {setting}{advice}")));
        }
        self.counts.skipped(message);
        self.tolerated.fetch_add(1, Ordering::Relaxed);
        if let (Some(letters), Subject::Consumed(letter)) = (&self.dead_letters, subject) {
            return self.send(letters, failure, letter).await;
        }
        if !self.logs {
            tracing::warn!("task {}: skipping a record{place}: {message}", self.id);
        }
        Ok(())
    }

    async fn send(
        &self,
        letters: &DeadLetterQueue,
        failure: &Failure,
        letter: FailedRecord<'_>,
    ) -> Result<(), Error> {
        self.counts.dead_letter_requests.fetch_add(1, Ordering::Relaxed);
        let headers = letter.original.headers.iter().map(|(name, value)| records::Header {
            key: Bytes::copy_from_slice(name.as_bytes()),
            value: value.clone(),
        });
        let mut headers: Vec<_> = headers.collect();
        if letters.has_headers {
            headers.extend(self.context(failure, &letter));
        }
        let record = ProducerRecord {
            topic: letters.topic.clone(),
            partition: None,
            timestamp: letter.timestamp,
            key: letter.original.key.clone(),
            value: letter.original.value.clone(),
            headers,
        };
        let sent = async { letters.producer.send(record).await.map_err(Arc::new)?.settled().await };
        match sent.await {
            Ok(_) => Ok(()),
            Err(error) => {
                self.counts.dead_letter_failures.fetch_add(1, Ordering::Relaxed);
                let topic = &letters.topic;
                Err(Error::Failed(format!(
                    "cannot write to dead letter queue topic {topic}: {error}"
                )))
            }
        }
    }

    fn context(&self, failure: &Failure, letter: &FailedRecord<'_>) -> [records::Header; 10] {
        let header = |name: &str, value: String| records::Header {
            key: format!("__connect.errors.{name}").into(),
            value: Some(value.into()),
        };
        [
            header("topic", letter.origin.topic.to_string()),
            header("partition", letter.origin.partition.to_string()),
            header("offset", letter.offset.to_string()),
            header("connector.name", self.id.connector.clone()),
            header("task.id", self.id.task.to_string()),
            header("stage", failure.stage.name().to_owned()),
            header("class.name", failure.class.to_string()),
            header("exception.class.name", failure.exception.to_owned()),
            header("exception.message", failure.message.clone()),
            header("exception.stacktrace", format!("{}: {}", failure.exception, failure.message)),
        ]
    }
}

#[async_trait]
impl Errors for ErrorPolicy {
    async fn report(&self, record: &SinkRecord, reason: Refused) -> Result<(), Error> {
        let failure = Failure {
            stage: Stage::TaskPut,
            class: self.class.into(),
            exception: "org.apache.kafka.connect.errors.DataException",
            message: reason.0,
            cause: Cause::Record,
        };
        let letter = FailedRecord {
            origin: &record.origin,
            offset: record.offset,
            timestamp: record.record.timestamp,
            original: &record.original,
        };
        self.skip(&failure, Subject::Consumed(letter)).await
    }

    fn dropped(&self, reason: &str) {
        self.counts.record_errors.fetch_add(1, Ordering::Relaxed);
        self.counts.skipped(reason);
    }

    fn warning(&self, key: &str, text: &str) {
        let warnings = self.counts.warnings();
        if warnings.set_lasting(key, text) {
            tracing::warn!("task {}: {text}", self.id);
        }
        warnings.count(key);
    }

    fn policy(&self) -> Policy {
        self.distortions.clone()
    }

    fn is_upgraded(&self) -> bool {
        super::upgrade::is_upgraded(&self.counts.warnings())
    }

    fn blame(&self, topic: &str) {
        if let Some(blame) = &self.blame {
            blame.table(topic);
        }
    }

    fn may_create(&self, topic: &str) -> Result<(), Error> {
        self.blame.as_ref().map_or(Ok(()), |it| it.may_create(topic))
    }

    fn clear_warning(&self, key: &str) {
        self.counts.warnings().clear(key);
    }

    async fn reply(&self, records: &[SinkRecord], reply: Reply<'_>) -> Result<(), Error> {
        match &self.reporter {
            Some(reporter) => reporter.write(records, reply).await,
            None => Ok(()),
        }
    }
}
