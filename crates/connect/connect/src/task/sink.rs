//! Runs a task of a sink: reads topics, converts, transforms, puts, and commits what is safe.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::{AssignmentLease, Cluster, ConsumedRecord, Consumer, OffsetReset, Rebalance};
use connector::definition::marks_announced_delete;
use connector::{
    Assigned, Error, Original, Settings, Sink, SinkRecord, SinkTask, TopicId, TopicPartition,
};
use env::Instant;
use wire::{Str, Uuid};

use super::batch::Batch;
use super::batch_size::BatchSize;
use super::commands::{Command, Commands, stopped};
use super::cuts::Gate;
use super::errors::{Cause, ErrorPolicy, FailedRecord, Outage, Subject};
use super::inputs::{Inputs, Positions};
use super::leased::Halt;
use super::parking::Parking;
use super::pipeline::Pipeline;
use super::resync::Resync;
use super::{BACKOFF, Context, RETRY_PAUSE_MAX};

/// How long a poll waits for records: as often a sink hears that time goes by.
pub(super) const POLL_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);

/// A database copy's lag and verification go by its sink's committed offsets.
const COPY_COMMIT_DELAY: std::time::Duration = std::time::Duration::from_secs(2);
/// After a template has fitted no record, so many go without an attempt.
const RECORDS_AFTER_MISS: usize = 64;

fn is_announced_delete(record: &Original) -> bool {
    let mut headers = record.headers.iter();
    headers.any(|(name, value)| marks_announced_delete(name.as_bytes(), value.as_deref()))
}

pub(super) struct SinkRun<'a> {
    pub(super) context: &'a Context,
    pub(super) commands: Commands,
    pub(super) pipeline: Pipeline,
    pub(super) errors: Arc<ErrorPolicy>,
    pub(super) consumer: Consumer,
    pub(super) batch_size: BatchSize,
    /// The offsets below which the sink has all records.
    pub(super) put: BTreeMap<TopicPartition, i64>,
    pub(super) cluster: Cluster,
    /// The partitions that the sink has opened, by the consumer's names for them.
    pub(super) opened: BTreeMap<client_core::TopicPartition, TopicPartition>,
    /// The lease on the partitions in `opened`.
    pub(super) lease: Option<AssignmentLease>,
    outage: Option<Outage>,
    /// The last flush has failed, so a `put` that only buffers does not prove a recovery.
    pub(super) is_unflushed: bool,
    /// Whether the task's partitions had no committed offset at its first skipped record.
    pub(super) is_new: Option<bool>,
    pub(super) inputs: Inputs<'a>,
    pub(super) positions: Positions,
    pub(super) resync: Option<Resync>,
    pub(super) added: Option<super::added::AddedTables>,
    pub(super) parking: Parking,
    pub(super) gate: Option<Box<Gate>>,
    pub(super) poll_timeout: std::time::Duration,
}

impl<'a> SinkRun<'a> {
    pub(super) fn new(
        context: &'a Context,
        commands: Commands,
        (pipeline, errors): (Pipeline, Arc<ErrorPolicy>),
        consumer: Consumer,
        cluster: Cluster,
        batch_size: BatchSize,
    ) -> Self {
        let (put, opened) = (BTreeMap::new(), BTreeMap::new());
        SinkRun {
            context,
            commands,
            pipeline,
            errors,
            consumer,
            batch_size,
            put,
            cluster,
            opened,
            lease: None,
            outage: None,
            is_unflushed: false,
            is_new: None,
            inputs: Inputs::new(context),
            positions: Positions::default(),
            resync: None,
            added: None,
            parking: Parking::default(),
            gate: None,
            poll_timeout: POLL_TIMEOUT,
        }
    }

    /// Runs until it is told to stop.
    pub(super) async fn run(
        mut self,
        sink: &dyn Sink,
        mut settings: Settings,
    ) -> Result<(), Error> {
        self.inputs.configure(&settings);
        let result = loop {
            self.take_added_tables(&mut settings)?;
            let Some(mut task) = self.start(sink, &settings).await? else { break Ok(()) };
            self.open_gate(&mut *task, &settings);
            let mut result = self.work(&mut *task).await;
            if result.is_ok() {
                result = self.commit(&mut *task).await;
            }
            let all: Vec<TopicPartition> = self.opened.values().cloned().collect();
            task.close(&all).await;
            task.stop().await;
            match result {
                Ok(()) => break Ok(()),
                Err(Halt::Failed(error)) if self.park(&error) => self.start_over(),
                Err(Halt::Failed(error)) => break Err(error),
                Err(Halt::Cancelled) => self.start_over(),
            }
        };
        if let Err(error) = self.consumer.close().await {
            tracing::debug!("task {}: leaving the group: {error}", self.context.id);
        }
        result
    }

    /// Returns `None` if the task has to stop first.
    async fn start(
        &mut self,
        sink: &dyn Sink,
        settings: &Settings,
    ) -> Result<Option<Box<dyn SinkTask>>, Error> {
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        loop {
            let errors: Arc<dyn connector::Errors> = Arc::<ErrorPolicy>::clone(&self.errors);
            let Context { worker, id, counts, .. } = self.context;
            let starting = Box::pin(async move {
                worker.offsets().catch_up().await.map_err(|error| Error::Retry(error.message))?;
                counts.restore(worker, id).await;
                sink.start(settings.clone(), errors).await
            });
            let started = tokio::select! {
                biased;
                () = stopped(&mut commands) => return Ok(None),
                started = self.context.watch("starting", starting) => started,
            };
            match started {
                Ok(mut task) => {
                    task.use_memory(&self.context.account);
                    self.restore_parked(settings);
                    return Ok(Some(task));
                }
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Has the next instance of the sink continue at the committed offsets, as after a crash.
    fn start_over(&mut self) {
        for at in std::mem::take(&mut self.opened).keys() {
            self.consumer.seek_to_committed(at);
            // The gate of the last instance may have paused it.
            self.consumer.resume(at);
        }
        self.put.clear();
        self.batch_size.reset();
        self.positions = Positions::default();
        self.lease = None;
        self.consumer.set_paused(false);
    }

    async fn work(&mut self, task: &mut dyn SinkTask) -> Result<(), Halt> {
        let env = self.context.env.clone();
        let interval = self.context.worker.settings().flush_interval;
        let mut commit_due = env.now() + interval;
        self.context.works().await;
        loop {
            match self.commands.next() {
                Command::Stop => {
                    self.pass_markers();
                    return Ok(());
                }
                Command::Pause if self.is_midway() => return Err(Halt::Cancelled),
                Command::Pause => {
                    self.pass_markers();
                    self.commit(task).await?;
                    self.rest(task).await?;
                    continue;
                }
                Command::Run => {}
            }
            if !self.is_midway() && self.lacks_added_tables() {
                self.commit(task).await?;
                return Err(Halt::Cancelled);
            }
            if env.now() >= commit_due && !self.is_midway() {
                commit_due = env.now() + interval;
                self.pass_markers();
                self.commit(task).await?;
                if self.is_unflushed {
                    commit_due = commit_due.min(env.now() + RETRY_PAUSE_MAX);
                }
            }
            if task.wants_commit() && !Box::pin(self.commit_for_sink(task)).await? {
                continue;
            }
            let records = self.poll_batch(task).await?;
            let began = env.now();
            self.context.counts.polled(records.len(), env.clock().wall_ms());
            if self.inputs.is_copy && !records.is_empty() {
                commit_due = commit_due.min(env.now() + COPY_COMMIT_DELAY);
            }
            self.positions.note(&records);
            let mut batch = self.batch_for(task, records).await?;
            let interruption = batch.interruption.take();
            let has_read = !batch.ends.is_empty();
            if has_read || self.opened.is_empty() {
                self.outage = None;
            }
            if !self.put(task, batch, &mut commit_due).await? {
                return Ok(());
            }
            self.batch_size.end(env.now() - began);
            self.flush_at_cut(task, has_read).await?;
            if let Some(failure) = interruption {
                let backoff = self.errors.retry(&failure, &mut self.outage, env.now())?;
                self.context.wait(&failure.message, &mut self.commands, backoff).await;
            } else if self.outage.is_none() && !self.is_unflushed && !self.batch_size.lacks_memory()
            {
                self.context.goes_on().await;
            }
            if self.resync.is_some() {
                Box::pin(self.continue_resync(task)).await?;
            }
            if !self.is_midway() {
                Box::pin(self.attempt_parked()).await;
            }
        }
    }

    /// Converts records, and leaves out those that the sink must not get.
    async fn batch_for(
        &mut self,
        task: &mut dyn SinkTask,
        records: Vec<ConsumedRecord>,
    ) -> Result<Batch, Error> {
        // A resync looks at the key of each record.
        let takes_rows = task.takes_rows() && self.resync.is_none();
        let mut batch = self.convert(records, takes_rows).await?;
        super::distortions::screen(task, &*self.errors, &mut batch.records)?;
        if let Some(resync) = &mut self.resync {
            resync.filter(&mut batch.records);
        }
        Ok(batch)
    }

    /// Moves the offsets to commit past the transaction markers and aborted records that end a
    /// partition. Only valid between batches, when every polled record was put or rewound.
    pub(super) fn pass_markers(&mut self) {
        self.take_jumps();
        for (at, partition) in &self.opened {
            if let Some(end) = self.consumer.end_offset(at).filter(|end| *end > 0)
                && self.consumer.position(at) == Some(end)
                && !self.positions.has_jumped(at)
            {
                self.put.insert(partition.clone(), end);
            }
        }
    }

    /// Stays in the group without reading, until there is another command.
    async fn rest(&mut self, task: &mut dyn SinkTask) -> Result<(), Halt> {
        self.parking.cancel_attempt();
        self.context.paused().await;
        self.consumer.set_paused(true);
        while self.commands.next() == Command::Pause {
            self.poll(task).await?;
        }
        self.consumer.set_paused(false);
        if self.commands.next() == Command::Run {
            self.context.works().await;
        }
        Ok(())
    }

    /// Reads records. Before partitions go to others, what the sink has of them is made safe.
    pub(super) async fn poll(
        &mut self,
        task: &mut dyn SinkTask,
    ) -> Result<Vec<ConsumedRecord>, Halt> {
        if self.consumer.is_rebalancing() {
            self.commit(task).await?;
        }
        let mut commands = self.commands.clone();
        let polled = tokio::select! {
            biased;
            _ = commands.changed() => return Ok(Vec::new()),
            polled = self.consumer.poll_once(self.parking.limit_wait(self.poll_timeout)) => polled,
        };
        let mut records =
            polled.map_err(|error| Error::Failed(format!("cannot consume: {error}")))?;
        let mut moved = self.recreated();
        let mut gone = moved.clone();
        for (_, rebalance) in self.consumer.take_rebalances() {
            if let Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) = rebalance {
                gone.extend(partitions);
            }
        }
        gone.iter().for_each(|at| self.positions.close(at));
        let gone: Vec<_> = gone.iter().filter_map(|at| self.opened.remove(at)).collect();
        if !gone.is_empty() {
            gone.iter().for_each(|partition| _ = self.put.remove(partition));
            self.lease.take_if(|_| self.opened.is_empty());
            task.close(&gone).await;
            if self.is_midway() {
                self.rewind(&records);
                return Err(Halt::Cancelled);
            }
        }
        moved.extend(self.open(task).await?);
        if !moved.is_empty() {
            records.retain(|it| !moved.contains(&(it.topic.clone(), it.partition)));
        }
        self.check_positions(task, &mut records).await?;
        self.drop_parked(&mut records);
        let count = self.opened.len() as u64;
        self.context.counts.partitions.store(count, std::sync::atomic::Ordering::Relaxed);
        Ok(records)
    }

    /// Returns the open partitions whose topic was deleted and created again, and rewinds them.
    fn recreated(&mut self) -> Vec<client_core::TopicPartition> {
        let mut found = Vec::new();
        for (at, opened) in &self.opened {
            let current = self.consumer.topic_id(&at.0).and_then(topic_id);
            if current.zip(opened.topic_id).is_some_and(|(current, former)| current != former) {
                found.push(at.clone());
                if self.consumer.has_returned(&at.0) {
                    self.consumer.seek_to_committed(at);
                    continue;
                }
                tracing::warn!(
                    "task {}: topic {} was deleted and created again; reading partition {} from its start",
                    self.context.id,
                    at.0,
                    at.1
                );
                self.consumer.seek_partition_to(at, OffsetReset::Earliest);
            }
        }
        found
    }

    /// Opens the new partitions whose topic is known. Returns those whose position the sink has moved.
    async fn open(
        &mut self,
        task: &mut dyn SinkTask,
    ) -> Result<Vec<client_core::TopicPartition>, Error> {
        let new = self.consumer.assignment().into_iter().filter(|at| !self.opened.contains_key(at));
        let identified = |(topic, partition): client_core::TopicPartition| {
            let topic_id = topic_id(self.consumer.topic_id(&topic)?);
            Some((TopicPartition { topic: topic.as_str().into(), partition, topic_id }, None))
        };
        let (mut assigned, mut moved): (Assigned, _) =
            (new.filter_map(identified).collect(), Vec::new());
        if assigned.is_empty() {
            return Ok(moved);
        }
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        loop {
            match self.context.watch("opening partitions", task.open(&mut assigned)).await {
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    if commands.next() == Command::Stop {
                        return Ok(moved);
                    }
                }
                other => break other?,
            }
        }
        for (partition, offset) in assigned {
            let at = by_name(&partition);
            if let Some(offset) = offset {
                self.consumer.seek(&at, offset);
                moved.push(at.clone());
            }
            if let Some(id) = partition.topic_id {
                Box::pin(self.check_input(task, &at.0, id)).await?;
            }
            self.positions.open(at.clone());
            self.opened.insert(at, partition);
        }
        self.lease = self.consumer.lease();
        self.note_new_partitions();
        Ok(moved)
    }

    /// Has the consumer return these records again.
    pub(super) fn rewind(&mut self, records: &[ConsumedRecord]) {
        let runs = records.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic);
        for first in runs.rev().filter_map(<[_]>::first) {
            self.consumer.seek(&(first.topic.clone(), first.partition), first.offset);
        }
    }

    pub(super) async fn convert(
        &mut self,
        mut records: Vec<ConsumedRecord>,
        takes_rows: bool,
    ) -> Result<Batch, Error> {
        let converted = Vec::with_capacity(if takes_rows { 0 } else { records.len() });
        let mut batch = Batch { records: converted, ends: BTreeMap::new(), interruption: None };
        let mut noted: Option<Arc<str>> = None;
        let mut index = 0;
        let mut next_run = 0;
        while let Some(record) = records.get_mut(index) {
            let Some(origin) = self.opened.get(&(record.topic.clone(), record.partition)).cloned()
            else {
                self.rewind(&records[index..]);
                break;
            };
            if noted.as_ref() != Some(&origin.topic) {
                self.context.uses(&origin.topic).await;
                noted = Some(Arc::clone(&origin.topic));
            }
            let original = take_original(record, batch.records.last().map(|it| &it.original));
            let place = (record.partition, record.timestamp);
            let found = self
                .pipeline
                .read(&origin.topic, place, &original)
                .await
                .and_then(|read| self.pipeline.transform(read, Some(record.offset)));
            if found.as_ref().is_err_and(|failure| failure.cause == Cause::Unavailable) {
                batch.interruption = found.err();
                self.rewind(&records[index..]);
                break;
            }
            batch.has_read(&origin, record.offset);
            match found {
                Ok(Some(read)) => {
                    let offset = record.offset;
                    let mut first =
                        SinkRecord { record: read, origin, offset, original, rows: Vec::new() };
                    if takes_rows && index >= next_run {
                        let rows = self.pipeline.read_rows(&first, &mut records[index + 1..]);
                        if rows.as_ref().is_some_and(Vec::is_empty) {
                            next_run = index + RECORDS_AFTER_MISS;
                        }
                        first.rows = rows.unwrap_or_default();
                    }
                    index += first.rows.len();
                    batch.push(first);
                }
                Ok(None) => {}
                Err(failure)
                    if failure.cause == Cause::Record && is_announced_delete(&original) => {}
                Err(failure) => {
                    let letter = FailedRecord {
                        origin: &origin,
                        offset: record.offset,
                        timestamp: Some(record.timestamp).filter(|timestamp| *timestamp >= 0),
                        original: &original,
                    };
                    self.errors.skip(&failure, Subject::Consumed(letter)).await?;
                }
            }
            index += 1;
        }
        self.report_pipeline();
        Ok(batch)
    }

    /// Warns of what the converters and transforms have left undone.
    fn report_pipeline(&mut self) {
        let warnings = self.errors.counts.warnings();
        if let Some(text) = &self.pipeline.warning
            && warnings.set(super::errors::TRANSFORM_WARNING, text)
        {
            tracing::warn!("task {}: {text}", self.context.id);
        }
    }

    /// Puts records until the sink has taken them, or others have their partitions. Returns false
    /// if the task has to stop.
    async fn put(
        &mut self,
        task: &mut dyn SinkTask,
        Batch { records, ends, .. }: Batch,
        commit_due: &mut Instant,
    ) -> Result<bool, Halt> {
        let mut backoff = BACKOFF;
        let assigned = self.consumer.assignment().len();
        let tolerated = self.errors.tolerated();
        let began = self.context.env.now();
        loop {
            let (lease, call) = (self.lease.clone(), task.put(&records));
            match self.context.leased(lease, "writing a batch", call).await? {
                Some(Ok(())) => break,
                Some(Err(Error::Retry(reason))) => {
                    let mut commands = self.commands.clone();
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                }
                Some(Err(error)) => return Err(error.into()),
                None => {}
            }
            if self.commands.next() == Command::Stop {
                return Ok(false);
            }
            if self.is_midway() {
                // The earlier batches of the target's transaction are lost with it.
                return Err(Halt::Cancelled);
            }
            // The member stays in its group; if that gives its partitions to others, they read the
            // records again.
            self.consumer.set_paused(true);
            let polled = self.poll(task).await;
            self.consumer.set_paused(false);
            polled?;
            *commit_due = self.context.env.now();
            if assigned > 0 && self.consumer.assignment().is_empty() {
                return Ok(true);
            }
        }
        self.errors.note_delivery(&records, tolerated);
        if self.is_unproven().await {
            self.errors.limit_skipped()?;
        }
        let now = self.context.env.clock().wall_ms();
        self.context.counts.call_times.record_ms(self.context.env.now() - began, now);
        for record in &records {
            self.context.counts.written(record.record.timestamp, || now);
            self.context.counts.written_rows(record.rows.len());
        }
        // Others may have got a partition while the sink was away; they read it again.
        let is_ours = |at: &TopicPartition| self.opened.get(&by_name(at)) == Some(at);
        self.put.extend(ends.into_iter().filter(|(partition, _)| is_ours(partition)));
        Ok(true)
    }
}

fn take_original(record: &mut ConsumedRecord, before: Option<&Original>) -> Original {
    let headers = record.headers.drain(..).enumerate();
    let headers = headers.map(|(at, it)| (header_name(&it.key, before, at), it.value)).collect();
    Original { key: record.key.take(), value: record.value.take(), headers }
}

/// Shares the name with the record `before`, which most often has it at the same place.
fn header_name(key: &[u8], before: Option<&Original>, at: usize) -> Arc<str> {
    match before.and_then(|it| it.headers.get(at)) {
        Some((name, _)) if name.as_bytes() == key => Arc::clone(name),
        _ => String::from_utf8_lossy(key).into(),
    }
}

pub(super) fn topic_id(id: Uuid) -> Option<TopicId> {
    (!id.is_zero()).then_some(TopicId(id.0))
}

pub(super) fn by_name(partition: &TopicPartition) -> client_core::TopicPartition {
    (Str::copy_from(&partition.topic), partition.partition)
}
