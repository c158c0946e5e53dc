//! Runs a task of a sink: reads topics, converts, transforms, puts, and commits what is safe.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{ConsumedRecord, Consumer, Rebalance};
use connector::{Assigned, Error, Original, Settings, Sink, SinkRecord, SinkTask, TopicPartition};
use env::Instant;
use wire::Str;

use super::commands::{Command, Commands, stopped};
use super::errors::{ErrorPolicy, FailedRecord, Failure};
use super::pipeline::Pipeline;
use super::{BACKOFF, Context};
use crate::store::State;

/// How long a poll waits for records: as often a sink hears that time goes by.
const POLL_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);

/// What a poll brought.
struct Batch {
    records: Vec<SinkRecord>,
    /// The offsets after all that was read, also after records that were left out. They count once
    /// the sink has the records before them.
    ends: BTreeMap<TopicPartition, i64>,
}

impl Batch {
    fn has_read(&mut self, origin: &TopicPartition, offset: i64) {
        match self.ends.get_mut(origin) {
            Some(end) => *end = offset + 1,
            None => _ = self.ends.insert(origin.clone(), offset + 1),
        }
    }
}

pub(super) struct SinkRun<'a> {
    pub(super) context: &'a Context,
    pub(super) commands: Commands,
    pub(super) pipeline: Pipeline,
    pub(super) errors: Arc<ErrorPolicy>,
    pub(super) consumer: Consumer,
    /// The offsets after the last records that the sink has.
    put: BTreeMap<TopicPartition, i64>,
    /// Topic names of this task's records, which are shared by all of them.
    names: BTreeMap<Str, Arc<str>>,
}

impl<'a> SinkRun<'a> {
    pub(super) fn new(
        context: &'a Context,
        commands: Commands,
        (pipeline, errors): (Pipeline, Arc<ErrorPolicy>),
        consumer: Consumer,
    ) -> Self {
        let (put, names) = (BTreeMap::new(), BTreeMap::new());
        SinkRun { context, commands, pipeline, errors, consumer, put, names }
    }

    /// Runs until it is told to stop.
    pub(super) async fn run(mut self, sink: &dyn Sink, settings: Settings) -> Result<(), Error> {
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        let mut task = loop {
            let errors: Arc<dyn connector::Errors> = Arc::<ErrorPolicy>::clone(&self.errors);
            let started = tokio::select! {
                biased;
                () = stopped(&mut commands) => return Ok(()),
                started = sink.start(settings.clone(), errors) => started,
            };
            match started {
                Ok(task) => break task,
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                }
                Err(error) => return Err(error),
            }
        };
        let result = self.work(&mut *task).await;
        let last = if result.is_ok() { self.commit(&mut *task).await } else { Ok(()) };
        let all: Vec<TopicPartition> = self.put.keys().cloned().collect();
        task.close(&all).await;
        task.stop().await;
        if let Err(error) = self.consumer.close().await {
            tracing::debug!("task {}: leaving the group: {error}", self.context.id);
        }
        result.and(last)
    }

    async fn work(&mut self, task: &mut dyn SinkTask) -> Result<(), Error> {
        let env = self.context.env.clone();
        let interval = self.context.worker.settings().flush_interval;
        let mut commit_due = env.now() + interval;
        self.context.works().await;
        loop {
            match self.commands.next() {
                Command::Stop => return Ok(()),
                Command::Pause => {
                    self.commit(task).await?;
                    self.rest(task).await?;
                    continue;
                }
                Command::Run => {}
            }
            if env.now() >= commit_due {
                commit_due = env.now() + interval;
                self.commit(task).await?;
            }
            let records = self.poll(task).await?;
            self.context.counts.polled(records.len());
            let began = env.now();
            let batch = self.convert(records).await?;
            if !self.put(task, batch, &mut commit_due).await? {
                return Ok(());
            }
            self.context.counts.busy(env.now().saturating_duration_since(began));
        }
    }

    /// Stays in the group without reading, until there is another command.
    async fn rest(&mut self, task: &mut dyn SinkTask) -> Result<(), Error> {
        self.context.tell(State::Paused, None).await;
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
    async fn poll(&mut self, task: &mut dyn SinkTask) -> Result<Vec<ConsumedRecord>, Error> {
        if self.consumer.is_rebalancing() {
            self.commit(task).await?;
        }
        let mut commands = self.commands.clone();
        let polled = tokio::select! {
            biased;
            _ = commands.changed() => return Ok(Vec::new()),
            polled = self.consumer.poll_once(POLL_TIMEOUT) => polled,
        };
        let records = polled.map_err(|error| Error::Failed(format!("cannot consume: {error}")))?;
        for (_, rebalance) in self.consumer.take_rebalances() {
            match rebalance {
                Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                    let gone: Vec<_> = partitions.iter().map(|at| self.partition(at)).collect();
                    gone.iter().for_each(|partition| _ = self.put.remove(partition));
                    task.close(&gone).await;
                }
                Rebalance::Assigned(partitions) => self.open(task, &partitions).await?,
            }
        }
        let count = self.consumer.assignment().len() as u64;
        self.context.counts.partitions.store(count, std::sync::atomic::Ordering::Relaxed);
        Ok(records)
    }

    async fn open(
        &mut self,
        task: &mut dyn SinkTask,
        partitions: &[client::TopicPartition],
    ) -> Result<(), Error> {
        let mut assigned: Assigned =
            partitions.iter().map(|at| (self.partition(at), None)).collect();
        let mut commands = self.commands.clone();
        let mut backoff = BACKOFF;
        loop {
            match task.open(&mut assigned).await {
                Err(Error::Retry(reason)) => {
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    if commands.next() == Command::Stop {
                        return Ok(());
                    }
                }
                other => break other?,
            }
        }
        for (partition, offset) in assigned {
            if let Some(offset) = offset {
                let at = (Str::copy_from(&partition.topic), partition.partition);
                self.consumer.seek(&at, offset);
            }
        }
        Ok(())
    }

    fn partition(&mut self, (topic, partition): &client::TopicPartition) -> TopicPartition {
        TopicPartition { topic: self.name(topic), partition: *partition }
    }

    fn name(&mut self, topic: &Str) -> Arc<str> {
        if let Some(known) = self.names.get(topic) {
            return Arc::clone(known);
        }
        let name: Arc<str> = topic.as_str().into();
        self.names.insert(topic.detach(), Arc::clone(&name));
        name
    }

    async fn convert(&mut self, records: Vec<ConsumedRecord>) -> Result<Batch, Error> {
        let mut batch = Batch { records: Vec::with_capacity(records.len()), ends: BTreeMap::new() };
        let mut noted: Option<Arc<str>> = None;
        for record in records {
            let origin =
                TopicPartition { topic: self.name(&record.topic), partition: record.partition };
            if noted.as_ref() != Some(&origin.topic) {
                self.context.uses(&origin.topic).await;
                noted = Some(Arc::clone(&origin.topic));
            }
            let headers = record
                .headers
                .into_iter()
                .map(|header| (String::from_utf8_lossy(&header.key).into(), header.value));
            let original =
                Original { key: record.key, value: record.value, headers: headers.collect() };
            let place = (record.partition, record.timestamp);
            let found = self
                .read(&origin.topic, place, &original)
                .await
                .and_then(|read| self.pipeline.transform(read, Some(record.offset)));
            batch.has_read(&origin, record.offset);
            match found {
                Ok(Some(read)) => {
                    batch.records.push(SinkRecord {
                        record: read,
                        origin,
                        offset: record.offset,
                        original,
                    });
                }
                Ok(None) => {}
                Err(failure) => {
                    let timestamp = Some(record.timestamp).filter(|timestamp| *timestamp >= 0);
                    let letter = FailedRecord {
                        origin: &origin,
                        offset: record.offset,
                        timestamp,
                        original: &original,
                    };
                    self.errors.skip(&failure, Some(letter)).await?;
                }
            }
        }
        Ok(batch)
    }

    async fn read(
        &mut self,
        topic: &Arc<str>,
        place: (i32, i64),
        original: &Original,
    ) -> Result<connector::Record, Failure> {
        let began = self.context.env.now();
        let mut tries = 0;
        loop {
            let failure = match self.pipeline.read(topic, place, original).await {
                Ok(read) => return Ok(read),
                Err(failure) => failure,
            };
            let spent = self.context.env.now().duration_since(began);
            match self
                .errors
                .pause(tries, spent, self.context.env.random())
                .filter(|_| failure.may_pass())
            {
                Some(pause) => self.context.env.sleep(pause).await,
                None => return Err(failure),
            }
            tries += 1;
        }
    }

    /// Puts records until the sink has taken them, or others have their partitions. Returns false
    /// if the task has to stop.
    async fn put(
        &mut self,
        task: &mut dyn SinkTask,
        Batch { records, ends }: Batch,
        commit_due: &mut Instant,
    ) -> Result<bool, Error> {
        let mut backoff = BACKOFF;
        let assigned = self.consumer.assignment().len();
        loop {
            match task.put(&records).await {
                Ok(()) => break,
                Err(Error::Retry(reason)) => {
                    let mut commands = self.commands.clone();
                    self.context.wait(&reason, &mut commands, &mut backoff).await;
                    if self.commands.next() == Command::Stop {
                        return Ok(false);
                    }
                    // The member stays in its group; if that gives its partitions to others, they
                    // read the records again.
                    self.consumer.set_paused(true);
                    let polled = self.poll(task).await;
                    self.consumer.set_paused(false);
                    polled?;
                    *commit_due = self.context.env.now();
                    if assigned > 0 && self.consumer.assignment().is_empty() {
                        return Ok(true);
                    }
                }
                Err(error) => return Err(error),
            }
        }
        self.context.goes_on().await;
        let now = self.context.env.clock().wall_ms();
        for record in &records {
            self.context.counts.written(record.record.timestamp, || now);
        }
        // Others may have got a partition while the sink was away; they read it again.
        let assigned = self.consumer.assignment();
        let is_ours = |at: &TopicPartition| {
            assigned.iter().any(|(topic, index)| *index == at.partition && **topic == *at.topic)
        };
        self.put.extend(ends.into_iter().filter(|(partition, _)| is_ours(partition)));
        Ok(true)
    }

    /// Makes records safe, and commits how far the sink is.
    async fn commit(&mut self, task: &mut dyn SinkTask) -> Result<(), Error> {
        if self.put.is_empty() {
            return Ok(());
        }
        let began = self.context.env.now();
        let safe = match task.flush(&self.put).await {
            Ok(safe) => safe,
            Err(Error::Retry(reason)) => {
                self.context.counts.committed(began, self.context.env.now(), false);
                tracing::warn!("task {}: not committed: {reason}", self.context.id);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let offsets: BTreeMap<client::TopicPartition, i64> = safe
            .into_iter()
            .map(|(at, offset)| ((Str::copy_from(&at.topic), at.partition), offset))
            .collect();
        let committed = match offsets.is_empty() {
            true => Ok(()),
            false => self.consumer.commit_offsets(&offsets).await,
        };
        self.context.counts.committed(began, self.context.env.now(), committed.is_ok());
        if let Err(error) = committed {
            // Others have the partitions, or the next commit has these offsets, too.
            tracing::warn!("task {}: offset commit failed: {error}", self.context.id);
        }
        Ok(())
    }
}
