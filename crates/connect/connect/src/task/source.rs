//! Runs a task of a source: polls, transforms, converts, sends, and stores offsets of what is safe.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Delivery, Producer, ProducerConfig, ProducerRecord};
use connector::{
    Error, Record, Settings, Source, SourceOffsets, SourceRecord, SourceTable, SourceTask,
};
use env::Instant;
use wire::ErrorCode;

use super::commands::{Command, Commands, stopped};
use super::cuts::CutWriter;
use super::errors::{Cause, ErrorPolicy, Failure, Stage, Subject};
use super::guarantee::Guarantee;
use super::handover::Handover;
use super::marks::{Marked, Marks};
use super::memory::SourceMemory;
use super::parking::source::{RejectedRecords, is_counted};
use super::pipeline::{Pipeline, Written};
use super::sent::Sent;
use super::tables::TableTopics;
use super::topics::KnownTopics;
use super::transaction::{Boundary, Transactions};
use super::{BACKOFF, Context, RETRY_PAUSE_MAX};
use crate::herder::Ownership;
use crate::meters::Capture;
use crate::store::OffsetStore;

/// A poll only returns when there are records, so an idle source has recovered once it has run this
/// long without an error, and as long again as its last attempt took to fail.
const RECOVERY_TIME: Duration = Duration::from_secs(35);
/// A source that fails later than this had been working, and was not waiting for a timeout.
const ATTEMPT_MAX: Duration = Duration::from_secs(90);

/// What has ended the wait for a poll.
enum Event {
    Polled(Result<Vec<SourceRecord>, Error>),
    Command,
    FlushDue,
    CutDue,
    Recovered,
}

/// What became of a record.
enum Sending {
    Sent(Delivery),
    LeftOut,
    Failed(Failure),
    /// The task has to stop; what is not safe is read again.
    Stopped,
}

pub(super) struct SourceRun<'a> {
    pub(super) context: &'a Context,
    pub(super) commands: Commands,
    pub(super) pipeline: Pipeline,
    pub(super) errors: ErrorPolicy,
    pub(super) topics: KnownTopics,
    pub(super) tables: TableTopics,
    pub(super) offsets: OffsetStore,
    pub(super) ownership: Ownership,
    pub(super) guarantee: Option<Guarantee>,
    /// `None` while the task is at-least-once.
    pub(super) transactions: Option<Transactions>,
    /// For a producer without transactions.
    pub(super) producer_config: ProducerConfig,
    pub(super) producer: Producer,
    pub(super) memory: SourceMemory,
    pub(super) sent: Sent,
    /// The records of committed transactions that the source has not heard of yet.
    pub(super) committed: Sent,
    pub(super) rejected: RejectedRecords,
    pub(super) handover: Handover,
    pub(super) cuts: Option<Box<CutWriter>>,
    pub(super) marks: Option<Marks>,
}

impl SourceRun<'_> {
    /// Runs until it is told to stop. What was not committed is read again after a pause.
    pub(super) async fn run(
        mut self,
        source: &dyn Source,
        settings: Settings,
    ) -> Result<(), Error> {
        let env = self.context.env.clone();
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        loop {
            let began = env.now();
            let ended = match self.run_once(source, &settings).await {
                Err(error @ Error::Failed(_)) => self.check_handover().await.and(Err(error)),
                ended => ended,
            };
            match ended {
                Err(Error::Retry(_)) if commands.next() == Command::Stop => return Ok(()),
                Err(Error::Retry(reason)) => {
                    if env.now().duration_since(began) > RETRY_PAUSE_MAX {
                        backoff.reset();
                    }
                    self.memory.release();
                    self.sent.clear();
                    self.committed.clear();
                    self.open_plain_producer();
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                }
                ended => return ended,
            }
        }
    }

    async fn run_once(&mut self, source: &dyn Source, settings: &Settings) -> Result<(), Error> {
        if !Box::pin(self.open_producer()).await? {
            return Ok(());
        }
        let name = &self.context.id.connector;
        // The last task may have used transactions, also if this one does not.
        let offsets = if self.guarantee.is_some() {
            self.offsets.read_last(name).await
        } else {
            self.offsets.read(name).await
        };
        let offsets = offsets.map_err(|error| Error::Retry(error.message))?;
        let recovered = (self.context.worker.settings().recovered_ms)
            .filter(|ms| self.offsets.is_recovering(name, *ms))
            .and_then(|_| super::recovered::settings(name, source, settings));
        let settings = recovered.as_ref().unwrap_or(settings);
        self.handover.start_from(offsets.clone());
        let resumes = offsets.iter().next().is_some();
        Box::pin(self.open_cuts(settings, resumes)).await?;
        let marked = Box::pin(self.open_marks(source, settings)).await?;
        let settings = marked.as_ref().unwrap_or(settings);
        self.context.counts.restore(&self.context.worker, &self.context.id).await;
        let has_record = self.offsets.record_part(&self.context.id).is_some();
        let offsets = if has_record { offsets.without_warnings() } else { offsets };
        let Some(mut task) = self.start(source, settings, offsets).await? else { return Ok(()) };
        task.use_memory(&self.context.account);
        let prefix = settings.given("topic.prefix").unwrap_or_default();
        *self.context.counts.capture.lock() =
            task.meter().and_then(|it| Capture::new(source.description().class, prefix, it));
        self.context.counts.errors.adopt_warnings(task.warnings().unwrap_or_default());
        let tables = self.context.counts.errors.warnings().tables();
        self.rejected = RejectedRecords::new(settings, tables);
        *self.context.counts.converge.lock() = task.converge();
        let result = self.work(&mut *task).await;
        let last = self.end(&mut *task, result.is_ok()).await;
        task.stop().await;
        self.context.counts.disconnected();
        result.and(last)
    }

    /// Asks for a restart if the source's offsets were outdated when it started.
    async fn check_handover(&mut self) -> Result<(), Error> {
        tokio::select! {
            biased;
            () = stopped(&mut self.commands) => Ok(()),
            checked = self.handover.check(&self.offsets, &self.context.id.connector) => checked,
        }
    }

    /// Starts the source, which may be away. `None` if the task has to stop before.
    async fn start(
        &mut self,
        source: &dyn Source,
        settings: &Settings,
        offsets: SourceOffsets,
    ) -> Result<Option<Box<dyn SourceTask>>, Error> {
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        loop {
            let cluster = Box::new(self.topics.cluster.clone());
            let starting = source.start_in(cluster, settings.clone(), offsets.clone());
            let started = tokio::select! {
                biased;
                () = stopped(&mut commands) => return Ok(None),
                started = self.context.watch("starting", starting) => started,
            };
            match started {
                Ok(task) => return Ok(Some(task)),
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    self.check_handover().await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn work(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        let env = self.context.env.clone();
        let mut flush_due = env.now() + self.flush_interval();
        let (mut backoff, mut tried, mut recovery_due) = (BACKOFF, env.now(), env.now());
        self.context.works().await;
        self.publish_guarantee().await;
        loop {
            match self.commands.next() {
                Command::Stop => return Ok(()),
                Command::Pause => {
                    Box::pin(self.pause(task)).await?;
                    continue;
                }
                Command::Run => {}
            }
            if !self.has_memory(task).await? {
                continue;
            }
            let asked = env.now();
            match self.poll(task, flush_due, recovery_due).await? {
                Event::Command => {}
                Event::FlushDue => {
                    flush_due = env.now() + self.flush_interval();
                    self.commit(task).await?;
                    Box::pin(self.tables.review()).await;
                    if !Box::pin(self.review_guarantee(task)).await? {
                        return Ok(());
                    }
                    self.publish_guarantee().await;
                }
                Event::Recovered => self.context.works().await,
                Event::CutDue => {
                    self.collect(task).await?;
                    self.cut_if_due().await;
                }
                Event::Polled(Ok(records)) => {
                    backoff.reset();
                    self.process(task, records, env.now() - asked).await?;
                }
                Event::Polled(Err(Error::Retry(reason))) => {
                    let took = Some(env.now() - tried).filter(|it| *it < ATTEMPT_MAX);
                    // An open transaction would hold up consumers during the pause.
                    self.commit_transaction().await?;
                    let mut commands = self.commands.clone();
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    self.check_handover().await?;
                    tried = env.now();
                    recovery_due = tried + RECOVERY_TIME + took.unwrap_or_default();
                }
                Event::Polled(Err(error)) => return Err(error),
            }
        }
    }

    /// Polls the source, and meanwhile commits the open transaction when that is due. The poll goes on
    /// afterwards, since dropping it can cost a source its query.
    async fn poll(
        &mut self,
        task: &mut dyn SourceTask,
        flush_due: Instant,
        recovery_due: Instant,
    ) -> Result<Event, Error> {
        let context = self.context;
        let env = &context.env;
        let mut polling = task.poll();
        loop {
            let now = env.now();
            let cut_due = self.cut_due();
            let commit_due = self.transactions.as_ref().and_then(|it| it.due(now));
            let release_due = self.memory.release_due();
            let event = tokio::select! {
                biased;
                _ = self.commands.changed() => Event::Command,
                () = env.sleep_until(flush_due) => Event::FlushDue,
                () = env.sleep_until(commit_due.unwrap_or(now)), if commit_due.is_some() => {
                    self.commit_transaction().await?;
                    continue;
                }
                () = env.sleep_until(recovery_due), if context.is_waiting() => Event::Recovered,
                () = env.sleep_until(cut_due.unwrap_or(now)), if cut_due.is_some() => Event::CutDue,
                polled = &mut polling => Event::Polled(polled),
                () = env.sleep_until(release_due.unwrap_or(now)), if release_due.is_some() => {
                    self.memory.release();
                    continue;
                }
            };
            return Ok(event);
        }
    }

    fn flush_interval(&self) -> Duration {
        match self.transactions.as_ref().map(|it| it.boundary) {
            Some(Boundary::Interval(interval)) => interval,
            _ => self.context.worker.settings().flush_interval,
        }
    }

    /// Returns with the next command.
    async fn pause(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        self.settle(task).await?;
        self.memory.release();
        self.cut_now().await;
        self.context.paused().await;
        if self.commands.changed().await == Command::Run {
            self.context.works().await;
        }
        Ok(())
    }

    /// Sends the records of one poll.
    async fn process(
        &mut self,
        task: &mut dyn SourceTask,
        records: Vec<SourceRecord>,
        poll_time: Duration,
    ) -> Result<(), Error> {
        let context = self.context;
        self.note_poll(task);
        self.report_commits(task).await?;
        for table in task.take_tables() {
            // Creating a topic can take long.
            self.commit_paced().await?;
            Box::pin(self.adopt_keys(&table.example.topic)).await?;
            if !Box::pin(self.declare(&table)).await? {
                return Ok(());
            }
        }
        if records.is_empty() {
            Box::pin(super::sweep::run_step(self, task)).await?;
        } else {
            self.handover.end();
            context.goes_on().await;
        }
        let now_ms = context.env.clock().wall_ms();
        let shown = records.iter().filter(|it| self.is_shown(it));
        context.counts.polled(shown.map(SourceRecord::count).sum(), now_ms);
        context.counts.call_times.record_ms(poll_time, now_ms);
        context.counts.verification.versions.observe(&records);
        Box::pin(self.check_offsets(task, &records)).await?;
        self.send(records).await?;
        self.collect(task).await?;
        self.renew_memory();
        context.counts.active.record(self.sent.unacknowledged() as f64, now_ms);
        let now = context.env.now();
        let commit_due = self.transactions.as_ref().and_then(|it| it.due(now));
        if task.wants_commit() || commit_due.is_some_and(|due| due <= now) {
            return self.settle(task).await;
        }
        // The producer has the same thread: it sends these records while the next ones are read,
        // not after all of them.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Whether the metrics count a record.
    fn is_shown(&self, polled: &SourceRecord) -> bool {
        !polled.is_checkpoint()
            && self.marks.as_ref().is_none_or(|it| !it.is_boundary(&polled.record))
    }

    /// Prepares the topic of a table. Returns false if the task has to stop before.
    async fn declare(&mut self, table: &SourceTable) -> Result<bool, Error> {
        let mut backoff = BACKOFF;
        loop {
            let declared = tokio::select! {
                biased;
                () = stopped(&mut self.commands) => return Ok(false),
                it = self.tables.declare(table, &mut self.pipeline, &mut self.topics) => it,
            };
            match declared {
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut self.commands, &mut backoff).await;
                }
                other => return other.map(|()| true),
            }
        }
    }

    async fn send(&mut self, records: Vec<SourceRecord>) -> Result<(), Error> {
        if let Some(transactions) = self.transactions.as_mut().filter(|_| !records.is_empty()) {
            transactions.begin(&self.producer)?;
            transactions.has_part = true;
        }
        for source_record in records {
            let goes_on = if source_record.rows.is_empty() {
                self.send_record(source_record).await?
            } else {
                Box::pin(self.send_rows(source_record)).await?
            };
            if !goes_on {
                return Ok(());
            }
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.has_part = false;
        }
        Ok(())
    }

    /// Sends a record that has no rows. Returns false if the task has to stop.
    pub(super) async fn send_record(&mut self, source_record: SourceRecord) -> Result<bool, Error> {
        if source_record.is_checkpoint() {
            self.sent.push((source_record.source_partition, source_record.source_offset), None);
            return Ok(true);
        }
        let is_shown = self.is_shown(&source_record);
        let SourceRecord { mut record, source_partition, source_offset, happened_at, .. } =
            source_record;
        self.note_record(&record).await?;
        self.rejected.correct_counts(&mut record);
        let marked = self.mark(&mut record);
        let topic = Arc::clone(&record.topic);
        let is_counted = self.rejected.is_enabled() && is_counted(&record);
        let sending = match marked {
            Marked::Event(header) => self.write(record, header).await?,
            Marked::Boundary(written) => self.produce(&record, written).await?,
            Marked::LeftOut => Sending::LeftOut,
        };
        let delivery = match sending {
            Sending::Sent(delivery) => Some((topic, delivery)),
            Sending::LeftOut => None,
            Sending::Failed(failure) if self.rejected.park(&topic, &failure, is_counted) => None,
            Sending::Failed(failure) => {
                self.errors.skip(&failure, Subject::Polled(&source_offset)).await?;
                None
            }
            Sending::Stopped => return Ok(false),
        };
        if is_shown {
            self.context.counts.written(happened_at, || self.context.env.clock().wall_ms());
        }
        self.sent.push((source_partition, source_offset), delivery);
        Ok(true)
    }

    /// Transforms, converts and sends a record.
    async fn write(
        &mut self,
        record: Record,
        mark: Option<records::Header>,
    ) -> Result<Sending, Error> {
        let record = match self.pipeline.transform(record, None) {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(Sending::LeftOut),
            Err(failure) => return Ok(Sending::Failed(failure)),
        };
        let mut outage = None;
        let converted = loop {
            match self.pipeline.write(&record).await {
                Err(failure) if failure.cause == Cause::Unavailable => {
                    let backoff =
                        self.errors.retry(&failure, &mut outage, self.context.env.now())?;
                    self.context.wait(&failure.message, &mut self.commands, backoff).await;
                    if self.commands.next() == Command::Stop {
                        return Ok(Sending::Stopped);
                    }
                }
                converted => break converted,
            }
        };
        if outage.is_some() {
            self.context.goes_on().await;
        }
        match converted {
            Ok(mut written) => {
                written.headers.extend(mark);
                self.produce(&record, written).await
            }
            Err(failure) => Ok(Sending::Failed(failure)),
        }
    }

    /// Hands a record to the producer, which may wait as long as the cluster is away.
    async fn produce(&mut self, record: &Record, written: Written) -> Result<Sending, Error> {
        let mut backoff = BACKOFF;
        let topic = loop {
            let preparing = async {
                if written.key.is_none() && self.tables.is_compacted(&record.topic) {
                    Box::pin(self.tables.allow_keyless(&record.topic)).await?;
                }
                self.topics.prepare(&record.topic).await
            };
            // Most often both are there at once, and nobody needs to look for commands.
            let prepared = tokio::select! {
                biased;
                prepared = preparing => prepared,
                () = stopped(&mut self.commands) => return Ok(Sending::Stopped),
            };
            match prepared {
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut self.commands, &mut backoff).await;
                    if self.commands.next() == Command::Stop {
                        return Ok(Sending::Stopped);
                    }
                }
                other => break other?,
            }
        };
        self.memory.count(&written);
        let record = ProducerRecord {
            topic,
            partition: record.partition,
            timestamp: record.timestamp,
            key: written.key,
            value: written.value,
            headers: written.headers,
        };
        let sent = tokio::select! {
            biased;
            sent = self.producer.send(record) => sent,
            () = stopped(&mut self.commands) => return Ok(Sending::Stopped),
        };
        Ok(sent.map_or_else(|error| Sending::Failed(produce_failure(&error)), Sending::Sent))
    }
}

pub(super) fn produce_failure(error: &client_core::Error) -> Failure {
    use client_core::Error as E;
    let (cause, advice) = match error {
        E::RecordTooLarge { .. }
        | E::Refused { code: ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge, .. } => (
            Cause::Record,
            " (the limits are producer.override.max.request.size and the topic's max.message.bytes)",
        ),
        E::NoSuchPartition { .. }
        | E::Refused {
            code:
                ErrorCode::InvalidRecord
                | ErrorCode::InvalidTimestamp
                | ErrorCode::InvalidTopicException,
            ..
        } => (Cause::Record, ""),
        E::Refused { code: ErrorCode::OutOfOrderSequenceNumber, .. }
        | E::Expired { .. }
        | E::NoRoom { .. }
        | E::NotInMetadata { .. } => (Cause::Unavailable, ""),
        _ if error.may_pass() => (Cause::Unavailable, ""),
        _ => (Cause::Other, ""),
    };
    Failure {
        cause,
        stage: Stage::KafkaProduce,
        class: "org.apache.kafka.clients.producer.KafkaProducer".into(),
        exception: "org.apache.kafka.common.KafkaException",
        message: format!("cannot produce the record: {error}{advice}"),
    }
}
