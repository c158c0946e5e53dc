//! Deletes the keys that a topic has and a snapshot of its table lacks.
//!
//! The snapshot's records are read back from the topic, so both sides of the comparison have passed the
//! same transforms and converters. Nothing is stored: the source's offset passes a table only after its
//! deletes are acknowledged, and a restart reads the table again.

mod announce;
mod background;
mod deletion;
mod event;
mod keys;
mod range;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client_core::{ConsumedRecord, Offsets, ProducerRecord, StateTopic};
use connector::converge::{SnapshotTable, Step, StepOutcome};
use connector::definition::is_announcement;
use connector::{Data, Error, Original, Record, SourceTask};
use sorting::SharedSort as _;
use wire::{ErrorCode, Str};

use self::deletion::Deletion;
use self::keys::{StaleKeys, StoredKey};
use self::range::{TopicRange, end_offsets};
use super::commands::stopped;
use super::errors::{Cause, Failure};
use super::source::SourceRun;
use super::transaction::failed;

/// The keys of one pass over a topic, which take about 50 MB.
const KEYS_MAX: usize = 1 << 20;
/// The old key encodings of one pass over a snapshot. As JSON with a schema they take about 50 MB.
const ALIASES_MAX: usize = 1 << 17;

#[derive(Debug, thiserror::Error)]
enum SweepError {
    #[error("a transform drops rows")]
    Filtered,
    #[error("its records have no key")]
    NoKey,
    #[error("topic {0} has only {1} of the snapshot's {2} rows")]
    Incomplete(Str, u64, u64),
    #[error("another table is routed to topic {0}")]
    Shared(Str),
    #[error("the record at offset {2} of {0}-{1} does not name this table as its source")]
    Foreign(Str, i32, i64),
    #[error("{0} cannot process the topic's records, or an example of a row")]
    Conversion(String),
    #[error("the transforms drop tombstones, and a delete cannot be made from a row's record")]
    NoDelete,
    #[error("its last record lacks a value of the new columns")]
    UnknownValue,
    #[error(transparent)]
    Task(#[from] Error),
}

impl From<Failure> for SweepError {
    fn from(failure: Failure) -> Self {
        if failure.cause == Cause::Unavailable {
            return Error::Retry(failure.message).into();
        }
        // The message may quote a row, so it stays out of the status.
        tracing::warn!("cannot compare a topic with its table: {}", failure.message);
        Self::Conversion(failure.class.into_owned())
    }
}

impl From<client_core::Error> for SweepError {
    fn from(error: client_core::Error) -> Self {
        let mut text = format!(
            "cannot read a topic, or delete the rows that its table no longer has: {error}"
        );
        if matches!(
            error,
            client_core::Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }
        ) {
            text.push_str(
                ". Give the connector's producer READ on the topic, and restart the task",
            );
        }
        Self::Task(if error.may_pass() { Error::Retry(text) } else { Error::Failed(text) })
    }
}

/// Runs the step for which the source waits, if there is one.
pub(super) async fn run_step(
    run: &mut SourceRun<'_>,
    task: &mut dyn SourceTask,
) -> Result<(), Error> {
    let Some(source) = task.converge() else { return Ok(()) };
    let Some(step) = source.take_step() else { return Ok(()) };
    if !matches!(step, Step::Check(_)) {
        run.settle(task).await?;
    }
    let (context, mut commands) = (run.context, run.commands.clone());
    let outcome = tokio::select! {
        biased;
        () = stopped(&mut commands) => return Ok(()),
        outcome = context.watch("comparing a topic with its table", Box::pin(execute(run, step))) => outcome,
    };
    source.finish_step(match outcome {
        Ok(outcome) => outcome,
        Err(SweepError::Task(error)) => return Err(error),
        Err(refusal) => StepOutcome::Refused(refusal.to_string()),
    });
    Ok(())
}

async fn execute(run: &mut SourceRun<'_>, step: Step) -> Result<StepOutcome, SweepError> {
    if let Step::Begin(table) | Step::End { table, .. } | Step::Sweep { table, .. } = &step {
        run.context.counts.verification.versions.sweeps(&table.example.topic);
    }
    match step {
        Step::Flush => {
            run.producer.flush().await;
            Ok(StepOutcome::Clean)
        }
        Step::Announce(table) => Box::pin(Sweep::new(run, table)?.announce()).await,
        Step::Begin(table) => Sweep::new(run, table)?.begin().await,
        Step::End { table, start, rows } => {
            run.producer.flush().await;
            let mut sweep = Sweep::new(run, table)?;
            let end = end_offsets(&sweep.topic).await?;
            sweep.delete(&start, &Stale::Unwritten { end, rows }).await?;
            Ok(StepOutcome::Clean)
        }
        // A row that its topic has rejected would look deleted. The source drops this load next.
        Step::Sweep { table, .. } if run.rejected.is_parked(&table.example.topic) => {
            Ok(StepOutcome::Unfinished)
        }
        Step::Sweep { table, goal, progress } => {
            Box::pin(Sweep::new(run, table)?.slice(&goal, &progress)).await
        }
        Step::Check(topics) => {
            for name in topics.iter() {
                let topic = StateTopic::new(&run.topics.cluster, Str::copy_from(name));
                match end_offsets(&topic).await {
                    Ok(end) if end.values().all(|it| *it == 0) => {}
                    Ok(end) => return Ok(StepOutcome::HasRecords(end)),
                    Err(error) => return Ok(StepOutcome::Refused(error.to_string())),
                }
            }
            Ok(StepOutcome::Clean)
        }
    }
}

/// Which keys are deleted.
enum Stale {
    /// Those with other columns or types than this key.
    Unlike(Data),
    /// Those that are not among the `rows` records of the snapshot, which end at `end`.
    Unwritten { end: Offsets, rows: u64 },
}

struct Sweep<'a, 'r> {
    run: &'a mut SourceRun<'r>,
    table: Arc<SnapshotTable>,
    /// After the transforms.
    example: Record,
    deletion: Deletion,
    topic: StateTopic,
}

impl<'a, 'r> Sweep<'a, 'r> {
    fn new(run: &'a mut SourceRun<'r>, table: Arc<SnapshotTable>) -> Result<Self, SweepError> {
        let example = run.pipeline.transform(table.example.clone(), None)?;
        let example = example.ok_or(SweepError::Filtered)?;
        let topic = StateTopic::new(&run.topics.cluster, Str::copy_from(&example.topic));
        let deletion = Deletion::of(&mut run.pipeline, &table, &example.topic)?;
        Ok(Self { run, table, example, deletion, topic })
    }

    /// Checks that the table alone writes the topic. Keys of an earlier primary key are deleted now:
    /// after the rows, a sink could take them for the keys of live rows.
    async fn begin(&mut self) -> Result<StepOutcome, SweepError> {
        self.run.producer.flush().await;
        let end = end_offsets(&self.topic).await?;
        if self.deletion.is_dropped() || end.values().all(|it| *it == 0) {
            return Ok(StepOutcome::Clean);
        }
        self.check_routes()?;
        let stored = self.stored_example().await?;
        let (mut range, mut has_unlike) =
            (TopicRange::new(&self.topic, &Offsets::new(), &end), false);
        while let Some(records) = range.next().await? {
            for record in records {
                let read = self.read(&record).await?;
                if !read.value.value.is_null() && !event::is_of_table(&read, &stored) {
                    return Err(SweepError::Foreign(record.topic, record.partition, record.offset));
                }
                has_unlike |= !keys::are_comparable(&read.key, &stored.key);
            }
        }
        if !has_unlike {
            return Ok(StepOutcome::HasRecords(end));
        }
        self.delete(&end, &Stale::Unlike(stored.key)).await?;
        Ok(StepOutcome::HasRecords(end_offsets(&self.topic).await?))
    }

    /// Returns the example with the key and the headers that a consumer would get.
    async fn stored_example(&mut self) -> Result<Record, SweepError> {
        let written =
            self.run.pipeline.write(&Record { value: Data::NULL, ..self.example.clone() }).await?;
        let original = Original { key: written.key, value: None, headers: named(&written.headers) };
        let stored = self.run.pipeline.read_own(&self.example.topic, 0, &original).await?;
        if stored.key.value.is_null() {
            return Err(SweepError::NoKey);
        }
        Ok(Record { value: self.example.value.clone(), ..stored })
    }

    fn check_routes(&mut self) -> Result<(), SweepError> {
        let own = &self.table.example;
        // Names such as `a$b` and `a_b` have one topic.
        if self.table.captured.iter().filter(|it| **it == own.topic).count() > 1 {
            return Err(SweepError::Shared(self.topic.name().clone()));
        }
        for topic in self.table.captured.iter().filter(|it| **it != own.topic) {
            let other = Record { topic: Arc::clone(topic), ..own.clone() };
            if self
                .run
                .pipeline
                .transform(other, None)?
                .is_some_and(|it| it.topic == self.example.topic)
            {
                return Err(SweepError::Shared(self.topic.name().clone()));
            }
        }
        Ok(())
    }

    async fn read(&mut self, record: &ConsumedRecord) -> Result<Record, Failure> {
        let (key, value) = (record.key.clone(), record.value.clone());
        let original = Original { key, value, headers: named(&record.headers) };
        self.run.pipeline.read_own(&self.example.topic, record.partition, &original).await
    }

    async fn read_key(&mut self, record: &ConsumedRecord) -> Result<Data, Failure> {
        let original = Original { key: record.key.clone(), ..Original::default() };
        Ok(self.run.pipeline.read_own(&self.example.topic, record.partition, &original).await?.key)
    }

    /// Deletes the stale keys of the records below `start`.
    async fn delete(&mut self, start: &Offsets, stale: &Stale) -> Result<(), SweepError> {
        let mut from = None;
        loop {
            let mut found = StaleKeys::new(from, KEYS_MAX);
            self.find(start, stale, &mut found).await?;
            if found.has_moved_keys && self.run.tables.is_compacted(&self.example.topic) {
                self.warn_of_moved_keys();
            }
            from = found.rest;
            let mut aliases = std::mem::take(&mut found.aliases);
            let mut range = TopicRange::of_records(&self.topic, found.records());
            while let Some(records) = range.next().await? {
                let deletes = self.deletes(records).await?;
                self.send(deletes).await?;
            }
            // Without tombstones, the event of a later delete stays, and hides the old record.
            if let Stale::Unwritten { end, .. } = stale
                && self.deletion.has_tombstone
            {
                aliases.shared_sort();
                for aliases in aliases.chunks(ALIASES_MAX) {
                    Box::pin(self.remove_aliases(aliases, start, end)).await?;
                }
            }
            if from.is_none() {
                return Ok(());
            }
        }
    }

    /// Writes tombstones for the old bytes of live keys, which would outlast a later delete. A sink takes
    /// such a tombstone for a delete of the row, so the snapshot's record follows it at once. That record
    /// is still current, because the stream is paused.
    async fn remove_aliases(
        &mut self,
        aliases: &[(i32, i64)],
        start: &Offsets,
        end: &Offsets,
    ) -> Result<(), SweepError> {
        let mut old_keys: BTreeMap<(i32, u64), Vec<Bytes>> = BTreeMap::new();
        let mut range = TopicRange::of_records(&self.topic, aliases.to_vec());
        while let Some(records) = range.next().await? {
            for record in records {
                let value = keys::value_hash(&self.read_key(&record).await?);
                // A copy, which does not keep the whole fetch response in memory.
                let key = record.key.as_deref().map(Bytes::copy_from_slice);
                old_keys.entry((record.partition, value)).or_default().extend(key);
            }
        }
        let mut range = TopicRange::new(&self.topic, start, end);
        while let Some(rows) = range.next().await? {
            let mut records = Vec::new();
            for row in rows {
                let value = keys::value_hash(&self.read_key(&row).await?);
                // The entry stays, so that all rows with this hash are written again, in their order.
                let Some(old) = old_keys.get_mut(&(row.partition, value)) else { continue };
                let record = |key, value| self.in_place_of(&row, key, value);
                records.extend(old.drain(..).map(|key| record(Some(key), None)));
                records.push(record(row.key.clone(), row.value.clone()));
            }
            self.send(records).await?;
        }
        Ok(())
    }

    /// A new record with the partition and the headers of a row.
    fn in_place_of(
        &self,
        row: &ConsumedRecord,
        key: Option<Bytes>,
        value: Option<Bytes>,
    ) -> ProducerRecord {
        ProducerRecord {
            topic: row.topic.clone(),
            partition: Some(row.partition),
            timestamp: self.example.timestamp,
            key,
            value,
            headers: row.headers.clone(),
        }
    }

    /// A sink could read a tombstone in the old partition after the row in the new one, and lose the row.
    fn warn_of_moved_keys(&self) {
        let topic = &self.example.topic;
        let text = format!(
            "keys in topic {topic} moved to other partitions, so compaction keeps their old \
             records, and new readers may see deleted rows; set delete.retention.ms=3153600000000 \
             on the topic to keep its tombstones"
        );
        let warnings = self.run.context.counts.errors.warnings();
        if warnings.set_lasting(&format!("{topic} keys"), &text) {
            tracing::warn!("{text}");
        }
    }

    async fn find(
        &mut self,
        start: &Offsets,
        stale: &Stale,
        found: &mut StaleKeys,
    ) -> Result<(), SweepError> {
        let mut range = TopicRange::new(&self.topic, &Offsets::new(), start);
        while let Some(records) = range.next().await? {
            for record in records {
                let key = self.read_key(&record).await?;
                if !matches!(stale, Stale::Unlike(now) if keys::are_comparable(&key, now)) {
                    let bytes = record.key.as_deref().unwrap_or_default();
                    let key = StoredKey::new(keys::value_hash(&key), record.partition, bytes);
                    found.add(key, record.value.is_some().then_some(record.offset));
                }
            }
        }
        let Stale::Unwritten { end, rows } = stale else { return Ok(()) };
        let (mut range, mut written) = (TopicRange::new(&self.topic, start, end), 0);
        while let Some(records) = range.next().await? {
            for record in records {
                let value = keys::value_hash(&self.read_key(&record).await?);
                let bytes = record.key.as_deref().unwrap_or_default();
                found.keep(StoredKey::new(value, record.partition, bytes));
                written += u64::from(record.value.is_some());
            }
        }
        // A row that was filtered, routed elsewhere or skipped after an error still exists.
        if written < *rows {
            return Err(SweepError::Incomplete(self.topic.name().clone(), written, *rows));
        }
        Ok(())
    }

    /// A delete has the partition and the key bytes of its row, so that compaction removes the row.
    async fn deletes(
        &mut self,
        rows: Vec<ConsumedRecord>,
    ) -> Result<Vec<ProducerRecord>, SweepError> {
        let mut deletes = Vec::new();
        for row in rows {
            let Record { value: last, headers, .. } = self.read(&row).await?;
            // Its key may be made up, and so not even valid in a target.
            if is_announcement(&headers) && event::is_delete(&last) {
                continue;
            }
            let mut values = Vec::new();
            if self.deletion.has_event && !last.value.is_null() && !event::is_delete(&last) {
                values.extend(event::into_delete(last, &self.example.value));
                if values.is_empty() && !self.deletion.has_tombstone {
                    return Err(SweepError::NoDelete);
                }
            }
            if self.deletion.has_tombstone {
                values.push(Data::NULL);
            }
            for value in values {
                let record = Record { key: Data::NULL, value, ..self.example.clone() };
                let written = self.run.pipeline.write(&record).await?;
                deletes.push(ProducerRecord {
                    topic: row.topic.clone(),
                    partition: Some(row.partition),
                    timestamp: record.timestamp,
                    key: row.key.clone(),
                    value: written.value,
                    headers: written.headers,
                });
            }
        }
        Ok(deletes)
    }

    /// Waits until the records are acknowledged, or committed in a transaction of their own.
    async fn send(&mut self, records: Vec<ProducerRecord>) -> Result<(), SweepError> {
        if records.is_empty() {
            return Ok(());
        }
        let run = &mut *self.run;
        if let Some(transactions) = &mut run.transactions {
            transactions.begin(&run.producer)?;
            transactions.has_part = true;
        }
        let mut deliveries = Vec::with_capacity(records.len());
        for record in records {
            deliveries.push(run.producer.send(record).await?);
            run.context.counts.written(None, || 0);
        }
        if let Some(transactions) = &mut run.transactions {
            run.producer.commit_transaction().await.map_err(|error| failed(&error))?;
            (transactions.is_open, transactions.has_part) = (false, false);
        }
        for delivery in deliveries {
            delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
        }
        Ok(())
    }
}

fn named(headers: &[records::Header]) -> Vec<(Arc<str>, Option<Bytes>)> {
    headers.iter().map(|it| (String::from_utf8_lossy(&it.key).into(), it.value.clone())).collect()
}
