//! Writes the backlog of one parked topic, a batch at a time beside those of the other tables.
//!
//! It has a consumer and a sink instance of its own, so neither its failure nor its waits disturb them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{ConsumedRecord, Consumer};
use connector::{Assigned, Error, Plugin, SinkTask, TopicPartition};
use env::Instant;
use wire::Str;

use super::super::errors::ErrorPolicy;
use super::super::replay::{self, POLL_TIMEOUT};
use super::super::sink::SinkRun;
use super::blame::Kind;
use super::write::{Outcome, ParkedBatch, Write};
use super::{BUSY_WAIT, Blame, PAUSE_MAX};

/// The `min.compaction.lag.ms` that a table's topic is created with.
const COMPACTION_LAG_MS: i64 = 7 * 86_400_000;
/// What an attempt rolls back is written in vain, so the next one waits this many times as long.
const WASTE_FACTOR: u32 = 10;

pub(super) struct Attempt {
    partition: TopicPartition,
    at: client_core::TopicPartition,
    consumer: Consumer,
    /// `None` while a write has it.
    task: Option<Box<dyn SinkTask>>,
    write: Option<Write>,
    /// The offsets to write: from the group's, to where the task was when the attempt began.
    start: i64,
    end: i64,
    /// The offset after the records that the sink has got.
    reached: i64,
    /// Since when the target's transaction has been held open for a deferred constraint.
    held_since: Option<Instant>,
    skips_replaced: bool,
    /// It first looks for the records that replace rejected ones.
    is_scanning: bool,
    /// The time of the first record in the batch that it writes.
    waiting_since_ms: Option<i64>,
}

/// Why an attempt has ended early.
struct Failure {
    error: Error,
    /// What the attempt knows of the cause, if the sink only names the table.
    kind: Option<Kind>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure { error, kind: None }
    }
}

fn retry(error: impl std::fmt::Display) -> Error {
    Error::Retry(error.to_string())
}

impl Attempt {
    /// How long the task may wait for records before the next step.
    pub(super) fn wait(&self) -> Duration {
        self.write.as_ref().map_or(BUSY_WAIT, |it| it.check_interval)
    }

    /// Returns the next records, and the offset after them.
    async fn read(&mut self) -> Result<(Vec<ConsumedRecord>, i64), Error> {
        let mut records = self.consumer.poll(POLL_TIMEOUT).await.map_err(retry)?;
        records.retain(|it| it.offset < self.end);
        Ok((records, self.consumer.position(&self.at).unwrap_or(0).min(self.end)))
    }

    async fn scan(&mut self, blame: &Blame) -> Result<(), Error> {
        let (records, reached) = self.read().await?;
        blame.with_later(&self.at.0, |later| {
            records.iter().for_each(|it| later.add(it.key.as_deref(), it.offset));
            later.scanned_to(reached);
        });
        if reached >= self.end {
            self.is_scanning = false;
            self.consumer.seek(&self.at, self.start);
        }
        Ok(())
    }
}

impl SinkRun<'_> {
    /// Takes the next step of the running attempt, or begins one that is due. Only valid between
    /// batches.
    pub(in crate::task) async fn attempt_parked(&mut self) {
        self.end_rejoining();
        let Some(mut attempt) = self.parking.attempt.take() else { return self.begin_due().await };
        match self.step(&mut attempt).await {
            Ok(false) => {
                self.parking.attempt = Some(attempt);
                return;
            }
            Ok(true) => self.unpark(&attempt),
            Err(Failure { error, kind }) => {
                self.warn_of_expired_deletes(&attempt);
                self.give_up_attempt(&attempt.partition.topic, &error, kind);
                self.postpone_for_waste(&attempt);
            }
        }
        if let Some(mut task) = attempt.task.take() {
            task.close(std::slice::from_ref(&attempt.partition)).await;
            task.stop().await;
        }
    }

    async fn begin_due(&mut self) {
        let now = self.context.env.now();
        let due = self.parking.parked.iter_mut().filter(|it| it.1.due <= now);
        let Some((topic, parked)) = due.min_by_key(|it| it.1.due) else { return };
        let (topic, at) = (topic.clone(), (Str::copy_from(topic), 0));
        let Some(partition) = self.opened.get(&at).cloned() else {
            // The topic has left the copy, or another task has it, which then fails there itself.
            let is_gone = !self.opened.is_empty() || parked.pause == PAUSE_MAX;
            parked.postpone(now);
            if is_gone && !self.consumer.is_assigned(&at) && !self.consumer.is_rebalancing() {
                self.parking.parked.remove(&topic);
                self.table_states().forget(&topic);
            }
            return;
        };
        let Some(end) = self.consumer.position(&at) else { return parked.postpone(now) };
        // The task drops records beyond the cut too, and the table must not get ahead of the others.
        let end = self.cut_end(&at).map_or(end, |cut| end.min(cut));
        match Box::pin(self.begin(partition, end)).await {
            Ok(attempt) => self.parking.attempt = attempt.map(Box::new),
            Err(error) => self.give_up_attempt(&topic, &error, None),
        }
    }

    /// Returns `None` while the task has not read beyond the table's position.
    async fn begin(
        &mut self,
        partition: TopicPartition,
        end: i64,
    ) -> Result<Option<Attempt>, Error> {
        let (topic, errors) = (&*partition.topic, Arc::clone(&self.errors));
        let at = (Str::copy_from(topic), 0);
        let parked = self.parking.parked.get_mut(topic);
        let (Some(parked), Some(blame)) = (parked, &errors.blame) else { return Ok(None) };
        // A cancelled attempt may have left its blame.
        blame.take(|it| it == topic);
        let skips_replaced = parked.skips_replaced;
        if parked.is_missing {
            // Before the table is created again, so that a crash cannot leave it with later rows only.
            let start = BTreeMap::from([(at.clone(), 0)]);
            self.consumer.commit_offsets(&start).await.map_err(retry)?;
            parked.is_missing = false;
        }
        let committed = self.consumer.committed(std::slice::from_ref(&at)).await.map_err(retry)?;
        let start = committed.get(&at).map_or(0, |it| it.offset);
        if start >= end && parked.pause < PAUSE_MAX {
            parked.postpone(self.context.env.now());
            return Ok(None);
        }
        if start == 0 {
            blame.reads_from_start(topic);
        }
        self.table_states().set_position(topic, &start.to_string());
        let mut consumer = replay::consumer(&self.cluster);
        consumer.assign(std::slice::from_ref(&at));
        let unscanned = blame.with_later(topic, |it| it.next_offset()).filter(|it| *it < end);
        consumer.seek(&at, unscanned.unwrap_or(start));
        let task = self.start_instance(&partition).await?;
        let (end, is_scanning) = (end.max(start), unscanned.is_some());
        Ok(Some(Attempt {
            partition,
            at,
            consumer,
            task: Some(task),
            write: None,
            start,
            end,
            reached: start,
            held_since: None,
            skips_replaced,
            is_scanning,
            waiting_since_ms: None,
        }))
    }

    async fn start_instance(
        &mut self,
        partition: &TopicPartition,
    ) -> Result<Box<dyn SinkTask>, Error> {
        let settings = self.parking.settings.clone().unwrap_or_default();
        let class = settings.given("connector.class").unwrap_or_default();
        let Some(Plugin::Sink(sink)) = self.context.worker.catalogue().connector(class) else {
            return Err(retry(format!("connector class {class} is not available")));
        };
        let mut task = sink.start(settings, Arc::<ErrorPolicy>::clone(&self.errors)).await?;
        task.catch_up();
        task.open(&mut Assigned::from([(partition.clone(), None)])).await?;
        Ok(task)
    }

    /// Returns whether the attempt has reached its end.
    async fn step(&mut self, attempt: &mut Attempt) -> Result<bool, Failure> {
        if self.opened.get(&attempt.at) != Some(&attempt.partition) {
            return Err(retry("the task no longer has the topic").into());
        }
        if let Some(write) = attempt.write.take_if(Write::has_ended) {
            self.finish_write(attempt, write).await?;
        }
        if attempt.write.is_some() {
            return Ok(false);
        }
        let errors = Arc::clone(&self.errors);
        let Some(blame) = &errors.blame else { return Ok(true) };
        if attempt.is_scanning {
            attempt.scan(blame).await?;
        } else if attempt.reached < attempt.end {
            self.start_write(attempt, blame).await?;
        } else {
            return Ok(true);
        }
        Ok(false)
    }

    async fn start_write(&mut self, attempt: &mut Attempt, blame: &Blame) -> Result<(), Error> {
        let (mut records, reached) = attempt.read().await?;
        if attempt.held_since.is_none() {
            attempt.waiting_since_ms = records.first().map(|it| it.timestamp).filter(|it| *it >= 0);
        }
        let jump = attempt.consumer.take_jump(&attempt.at);
        if let Some(jump) = jump.filter(|it| it.start > 0 && it.end > it.start) {
            let error = self.inputs.overtaken(&attempt.at, &jump);
            self.table_states().fail(&attempt.at.0, "", &error.to_string());
            return Err(error);
        }
        if attempt.skips_replaced {
            blame.with_later(&attempt.at.0, |later| {
                records.retain(|it| !later.replaces(it.key.as_deref(), it.offset));
            });
        }
        let mut converted = self.convert(records, false).await?;
        if let Some(failure) = converted.interruption {
            return Err(retry(failure.message));
        }
        let Some(task) = attempt.task.take_if(|_| reached > attempt.reached) else { return Ok(()) };
        super::super::distortions::screen(&*task, &*self.errors, &mut converted.records)?;
        attempt.reached = reached;
        let batch = ParkedBatch {
            records: converted.records,
            partition: attempt.partition.clone(),
            reached,
            is_last: reached >= attempt.end,
        };
        let errors = Arc::clone(&self.errors);
        attempt.write =
            Some(Write::start(&self.context.env, self.lease.clone(), errors, task, batch));
        Ok(())
    }

    /// Handles the outcome of a write.
    async fn finish_write(&mut self, attempt: &mut Attempt, write: Write) -> Result<(), Failure> {
        let (task, outcome) = write.end().await;
        attempt.task = task;
        match outcome {
            Outcome::Flushed(safe) => attempt.start = safe,
            Outcome::Held => {
                attempt.held_since.get_or_insert_with(|| self.context.env.now());
                return Ok(());
            }
            Outcome::Failed(error) => return Err(error.into()),
            Outcome::NotCommitted(error) => {
                return Err(Failure { error, kind: Some(Kind::Commit(attempt.start)) });
            }
        }
        attempt.held_since = None;
        self.context.save_record().await?;
        let checkpoint = self.positions.checkpoint(&attempt.partition, attempt.start, 0);
        let checkpoints = BTreeMap::from([(attempt.partition.clone(), checkpoint)]);
        self.commit_checkpoints(checkpoints).await.map_err(retry)?;
        self.table_states().set_position(&attempt.at.0, &attempt.start.to_string());
        Ok(())
    }

    fn postpone_for_waste(&mut self, attempt: &Attempt) {
        let now = self.context.env.now();
        let parked = self.parking.parked.get_mut(&*attempt.partition.topic);
        if let Some((parked, held_since)) = parked.zip(attempt.held_since) {
            parked.due = parked.due.max(now + (now - held_since) * WASTE_FACTOR);
        }
    }

    /// Compaction does not wait for a parked table, which would then keep rows that the source deleted.
    fn warn_of_expired_deletes(&self, attempt: &Attempt) {
        let limit_ms = self.context.env.clock().wall_ms() - COMPACTION_LAG_MS;
        if attempt.start > 0 && attempt.waiting_since_ms.is_some_and(|it| it < limit_ms) {
            let topic = &attempt.partition.topic;
            let text = format!(
                "records of topic {topic} have waited for more than a week, so compaction may have \
                 removed deletes; run `ottla copy verify --repair` once its table is live"
            );
            let warnings = self.context.counts.errors.warnings();
            if warnings.set_lasting(&format!("deletes {topic}"), &text) {
                tracing::warn!("task {}: {text}", self.context.id);
            }
        }
    }

    fn unpark(&mut self, attempt: &Attempt) {
        let topic = &*attempt.partition.topic;
        self.consumer.seek(&attempt.at, attempt.start);
        self.put.remove(&attempt.partition);
        self.parking.parked.remove(topic);
        self.parking.rejoining.insert(topic.to_owned());
        if let Some(blame) = &self.errors.blame {
            blame.forget_later(topic);
        }
    }

    fn end_rejoining(&mut self) {
        if self.parking.rejoining.is_empty() || !self.is_at_cut() {
            return;
        }
        for topic in std::mem::take(&mut self.parking.rejoining) {
            self.table_states().forget(&topic);
            tracing::info!("task {}: the table of {topic} is live again", self.context.id);
        }
    }

    /// An error of the connection leaves the table's cause as it is. The task meets that error itself.
    fn give_up_attempt(&mut self, topic: &str, error: &Error, kind: Option<Kind>) {
        let culprit = self.errors.blame.as_ref().and_then(|blame| blame.take(|it| it == topic));
        if let Some(mut culprit) = culprit {
            if culprit.kind == Kind::Other {
                culprit.kind = kind.unwrap_or(Kind::Other);
            }
            return self.fail_table(culprit, error);
        }
        tracing::warn!("task {}: cannot write the table of {topic}: {error}", self.context.id);
        if let Some(parked) = self.parking.parked.get_mut(topic) {
            parked.postpone(self.context.env.now());
        }
    }
}
