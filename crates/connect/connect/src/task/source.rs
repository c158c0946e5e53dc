//! Runs a task of a source: polls, transforms, converts, sends, and stores offsets of what is safe.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Delivery, Producer, ProducerConfig, ProducerRecord};
use connector::{
    Error, Record, Settings, Source, SourceOffsets, SourceRecord, SourceTable, SourceTask,
};
use wire::ErrorCode;

use super::commands::{Command, Commands, stopped};
use super::cuts::CutWriter;
use super::errors::{Cause, ErrorPolicy, Failure, Stage, Subject};
use super::handover::Handover;
use super::parking::source::{RejectedRecords, is_counted};
use super::pipeline::{Pipeline, Written};
use super::sent::{Offsets, Sent};
use super::tables::TableTopics;
use super::topics::KnownTopics;
use super::transaction::{Transactions, failed};
use super::{BACKOFF, Context, RETRY_PAUSE_MAX};
use crate::herder::Ownership;
use crate::meters::Capture;
use crate::store::OffsetStore;

/// A poll only returns when there are records, so an idle source has recovered once it has run this
/// long without an error, and as long again as its last attempt took to fail.
const RECOVERY_TIME: Duration = Duration::from_secs(35);
/// A source that fails later than this had been working, and was not waiting for a timeout.
const ATTEMPT_MAX: Duration = Duration::from_secs(90);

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
    pub(super) transactions: Option<Transactions>,
    pub(super) producer_config: ProducerConfig,
    pub(super) producer: Producer,
    pub(super) sent: Sent,
    pub(super) rejected: RejectedRecords,
    pub(super) handover: Handover,
    pub(super) cuts: Option<Box<CutWriter>>,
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
                    self.sent.clear();
                    if let Some(transactions) = &mut self.transactions {
                        (transactions.is_open, transactions.has_part) = (false, false);
                    }
                    // What is still on its way in the old one must not get into a new transaction.
                    self.producer =
                        Producer::new(&self.topics.cluster, self.producer_config.clone());
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                }
                ended => return ended,
            }
        }
    }

    async fn run_once(&mut self, source: &dyn Source, settings: &Settings) -> Result<(), Error> {
        if self.transactions.is_some() && !self.take_over().await? {
            return Ok(());
        }
        let name = &self.context.id.connector;
        let offsets = if self.transactions.is_some() {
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
        self.context.counts.restore(&self.context.worker, &self.context.id).await;
        let has_record = self.offsets.record_part(&self.context.id).is_some();
        let offsets = if has_record { offsets.without_warnings() } else { offsets };
        let Some(mut task) = self.start(source, settings, offsets).await? else { return Ok(()) };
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

    /// Sees to it that no earlier task can write any more, so that the offsets that are read next
    /// are the last ones. Returns false if this task is itself an earlier one.
    async fn take_over(&mut self) -> Result<bool, Error> {
        self.ownership.fence_earlier().await?;
        self.producer.init_transactions().await.map_err(|error| failed(&error))?;
        self.ownership.holds().await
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
        let of_transactions = self.transactions.as_ref().and_then(|own| own.interval);
        let interval =
            of_transactions.unwrap_or_else(|| self.context.worker.settings().flush_interval);
        let mut commit_due = env.now() + interval;
        let (mut backoff, mut tried, mut recovery_due) = (BACKOFF, env.now(), env.now());
        self.context.works().await;
        loop {
            match self.commands.next() {
                Command::Stop => return Ok(()),
                Command::Pause => {
                    self.settle(task).await?;
                    self.cut_now().await;
                    self.context.paused().await;
                    if self.commands.changed().await == Command::Run {
                        self.context.works().await;
                    }
                    continue;
                }
                Command::Run => {}
            }
            let asked = env.now();
            let cut_due = self.cut_due();
            let polled = tokio::select! {
                biased;
                _ = self.commands.changed() => continue,
                () = env.sleep_until(commit_due) => {
                    commit_due = env.now() + interval;
                    self.commit(task).await?;
                    Box::pin(self.tables.review()).await;
                    continue;
                }
                () = env.sleep_until(recovery_due), if self.context.is_waiting() => {
                    self.context.works().await;
                    continue;
                }
                () = env.sleep_until(cut_due.unwrap_or(asked)), if cut_due.is_some() => {
                    self.collect(task).await?;
                    self.cut_if_due().await;
                    continue;
                }
                polled = task.poll() => polled,
            };
            match polled {
                Ok(records) => {
                    backoff.reset();
                    self.process(task, records, env.now() - asked).await?;
                    if task.wants_commit() {
                        self.settle(task).await?;
                        continue;
                    }
                    // The producer has the same thread: it sends these records while the next ones
                    // are read, not after all of them.
                    tokio::task::yield_now().await;
                }
                Err(Error::Retry(reason)) => {
                    let took = Some(env.now() - tried).filter(|it| *it < ATTEMPT_MAX);
                    let mut commands = self.commands.clone();
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    self.check_handover().await?;
                    tried = env.now();
                    recovery_due = tried + RECOVERY_TIME + took.unwrap_or_default();
                }
                Err(error) => return Err(error),
            }
        }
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
        for table in task.take_tables() {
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
        context.counts.polled(records.iter().filter(|r| !r.is_checkpoint()).count(), now_ms);
        context.counts.call_times.record_ms(poll_time, now_ms);
        context.counts.verification.versions.observe(&records);
        self.send(records).await?;
        self.collect(task).await?;
        context.counts.active.record(self.sent.unacknowledged() as f64, now_ms);
        if self.transactions.as_ref().is_some_and(Transactions::ends_with_poll) {
            self.commit(task).await?;
        }
        Ok(())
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
            if source_record.is_checkpoint() {
                self.sent.push((source_record.source_partition, source_record.source_offset), None);
                continue;
            }
            let SourceRecord { mut record, source_partition, source_offset, happened_at } =
                source_record;
            self.note_record(&record).await?;
            self.rejected.correct_counts(&mut record);
            let topic = Arc::clone(&record.topic);
            let is_counted = self.rejected.is_enabled() && is_counted(&record);
            let delivery = match self.write(record).await? {
                Sending::Sent(delivery) => Some((topic, delivery)),
                Sending::LeftOut => None,
                Sending::Failed(failure) if self.rejected.park(&topic, &failure, is_counted) => {
                    None
                }
                Sending::Failed(failure) => {
                    self.errors.skip(&failure, Subject::Polled(&source_offset)).await?;
                    None
                }
                Sending::Stopped => return Ok(()),
            };
            let now = || self.context.env.clock().wall_ms();
            self.context.counts.written(happened_at, now);
            self.sent.push((source_partition, source_offset), delivery);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.has_part = false;
        }
        Ok(())
    }

    /// Transforms, converts and sends a record.
    async fn write(&mut self, record: Record) -> Result<Sending, Error> {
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
            Ok(written) => self.produce(&record, written).await,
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

    /// Notes which of the records that were sent are safe.
    async fn collect(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        while let Some((error, offset)) = self.sent.collect(task) {
            if self.transactions.is_some() {
                // None of the transaction is written, so none can be left out alone.
                return Err(failed(self.sent.failure().as_deref().unwrap_or(&error)));
            }
            let failure = produce_failure(&error);
            if !self.sent.first_topic().is_some_and(|it| self.rejected.park(it, &failure, false)) {
                self.errors.skip(&failure, Subject::Polled(&offset)).await?;
            }
            self.sent.pass();
        }
        Ok(())
    }

    /// Stores the offsets of what is safe, and tells the source.
    async fn commit(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        if self.transactions.is_some() {
            return self.commit_transaction(task).await;
        }
        let began = self.context.env.now();
        let collected = self.collect(task).await;
        let offsets = self.sent.safe();
        if offsets.is_empty() {
            return collected;
        }
        if let Err(error) = self.context.save_record().await {
            self.context.counts.committed(began, self.context.env.now(), false);
            tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
            return collected;
        }
        let stored = offsets.iter().cloned().map(|(partition, offset)| (partition, Some(offset)));
        let stored = self.offsets.write(&self.context.id.connector, stored.collect());
        let limit = self.context.worker.settings().flush_timeout;
        let stored = tokio::time::timeout(limit, stored).await;
        self.context.counts.committed(began, self.context.env.now(), matches!(stored, Ok(Ok(()))));
        match stored {
            Ok(Ok(())) => self.sent.stored(),
            // They are stored with the next ones.
            Ok(Err(error)) => {
                tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
                return collected;
            }
            Err(_) => {
                tracing::warn!("task {}: offset commit timed out", self.context.id);
                return collected;
            }
        }
        collected.and(self.tell_source(task, offsets).await)
    }

    /// Writes the offsets after all records into the open transaction, and commits it.
    async fn commit_transaction(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        let offsets = self.sent.all();
        let is_whole = |own: &&mut Transactions| !own.has_part && !offsets.is_empty();
        let Some(transactions) = self.transactions.as_mut().filter(is_whole) else {
            return Ok(());
        };
        let began = self.context.env.now();
        self.context.save_new_facts().await?;
        // Records that were all left out still have offsets.
        transactions.begin(&self.producer)?;
        let topic = transactions.offsets_topic.clone();
        let stored = offsets.iter().cloned().map(|(partition, offset)| (partition, Some(offset)));
        let records = self.offsets.records(&self.context.id.connector, stored.collect());
        let ended = async {
            for (key, value) in records {
                let topic = topic.clone();
                let record =
                    ProducerRecord { topic, key: Some(key), value, ..ProducerRecord::default() };
                self.producer.send(record).await?;
            }
            self.producer.commit_transaction().await
        };
        let ended = ended.await;
        self.context.counts.committed(began, self.context.env.now(), ended.is_ok());
        if let Err(error) = ended {
            return Err(failed(self.sent.failure().as_deref().unwrap_or(&error)));
        }
        transactions.is_open = false;
        self.sent.collect(task);
        self.sent.clear();
        self.tell_source(task, offsets).await
    }

    async fn tell_source(
        &mut self,
        task: &mut dyn SourceTask,
        offsets: Offsets,
    ) -> Result<(), Error> {
        match task.committed(&SourceOffsets::new(offsets)).await {
            Err(Error::Retry(reason)) => {
                tracing::warn!("task {}: {reason}", self.context.id);
                Ok(())
            }
            other => other,
        }
    }

    /// Waits until everything that was sent is safe, then stores offsets.
    pub(super) async fn settle(&mut self, task: &mut dyn SourceTask) -> Result<(), Error> {
        if self.transactions.is_none() {
            let limit = self.context.worker.settings().flush_timeout;
            // What is not safe by then is only read again.
            let _ = tokio::time::timeout(limit, self.producer.flush()).await;
        }
        self.commit(task).await
    }

    /// Stores the last offsets. After a failure nothing is said of it: the first one counts.
    async fn end(&mut self, task: &mut dyn SourceTask, is_good: bool) -> Result<(), Error> {
        if let Some(transactions) = &mut self.transactions
            && (transactions.has_part || !is_good)
        {
            // Only after all records of a poll there is an offset for them; these are read again.
            if std::mem::take(&mut transactions.is_open) {
                let limit = self.context.worker.settings().flush_timeout;
                let _ = tokio::time::timeout(limit, self.producer.abort_transaction()).await;
            }
            return Ok(());
        }
        let ended = self.settle(task).await;
        if is_good && ended.is_ok() {
            self.cut_now().await;
        }
        if is_good { ended } else { Ok(()) }
    }
}

fn produce_failure(error: &client_core::Error) -> Failure {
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
