//! The sink's task: groups writes into commands, and continues where an error interrupted it.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bson::RawArrayBuf;
use connector::{
    Error, Errors, OffsetUse, Placeholders, Refused, SinkRecord, SinkTask, TopicPartition,
};
use env::Env;

use super::config::{Config, Configs, OnError, Tombstones};
use super::id::IdStrategy;
use super::model::{Input, models};
use super::writer::{BYTES_MAX, Statement, Writer};
use crate::capture::Namespace;
use crate::connection::Connection;

/// The type and the index of an array element take at most this many bytes.
const ELEMENT_OVERHEAD: usize = 8;

const UNKEYED_TOMBSTONE: &str = "the record is a tombstone, but the sink does not write by the \
    record key; choose a document.id.strategy that does, or to keep deleted documents, set \
    delete.on.null.values=false";

pub(super) struct Task {
    env: Env,
    configs: Configs,
    errors: Arc<dyn Errors>,
    writer: Writer,
    /// The first record and the length of the batch that `pending` is of.
    batch: Option<(TopicPartition, i64, usize)>,
    /// What is left of the batch. It is kept across retries, so that generated IDs stay the same
    /// and nothing is written or reported twice.
    pending: VecDeque<Entry>,
    /// Collections that are known to be time series.
    time_series: HashSet<Namespace>,
    commands: u64,
}

struct Entry {
    /// The record's index in the batch.
    record: usize,
    write: Result<Write, Refused>,
}

struct Write {
    namespace: Namespace,
    statement: Statement,
}

impl Task {
    pub(super) fn new(env: &Env, configs: Configs, errors: Arc<dyn Errors>) -> Self {
        Task {
            env: env.clone(),
            writer: Writer::new(Connection::new(env, configs.uri.clone())),
            configs,
            errors,
            batch: None,
            pending: VecDeque::new(),
            time_series: HashSet::new(),
            commands: 0,
        }
    }

    fn writes(&self, record: &SinkRecord) -> Result<Vec<Write>, Refused> {
        let config = self.configs.of(&record.record.topic);
        let mut input = Input::new(&self.env, record)?;
        match config.tombstones {
            Tombstones::Ignore if input.value.is_none() => return Ok(Vec::new()),
            Tombstones::Reject if input.value.is_none() => {
                return Err(Refused(UNKEYED_TOMBSTONE.to_owned()));
            }
            _ => {}
        }
        let namespace = config.mapper.namespace(&mut input)?;
        let write =
            |model| Ok(Write { namespace: namespace.clone(), statement: Statement::new(model)? });
        models(config, input)?.into_iter().map(write).collect()
    }

    fn deletes_by_default(&self, record: &SinkRecord) -> bool {
        let tombstones = self.configs.of(&record.record.topic).tombstones;
        record.record.value.value.is_null()
            && matches!(tombstones, Tombstones::Delete { is_default: true, .. })
    }

    fn plan(&mut self, records: &[SinkRecord]) {
        self.pending.clear();
        self.writer.begin_command();
        for (index, record) in records.iter().enumerate() {
            let entry = |write| Entry { record: index, write };
            match self.writes(record) {
                Ok(writes) => self.pending.extend(writes.into_iter().map(Ok).map(entry)),
                Err(reason) => self.pending.push_back(entry(Err(reason))),
            }
        }
    }

    async fn report(
        &self,
        config: &Config,
        record: &SinkRecord,
        reason: Refused,
    ) -> Result<(), Error> {
        let TopicPartition { topic, partition, .. } = &record.origin;
        let offset = record.offset;
        match config.on_error {
            OnError::Report => self.errors.report(record, reason).await?,
            OnError::Skip => {
                tracing::warn!(%topic, partition, offset, %reason, "skipped a record");
                self.errors.dropped(&reason.0);
            }
            OnError::Fail => {
                return Err(Error::Failed(format!(
                    "record {topic}-{partition} at offset {offset}: {reason}"
                )));
            }
        }
        Ok(())
    }

    /// The leading writes that fit one command with the first, and their number.
    fn next_command(&self, first: &Write, batch_size: usize) -> (RawArrayBuf, usize) {
        let (mut statements, mut count, mut bytes) = (RawArrayBuf::new(), 0, 0);
        for write in
            self.pending.iter().map_while(|entry| entry.write.as_ref().ok()).take(batch_size)
        {
            bytes += write.statement.body.as_bytes().len() + ELEMENT_OVERHEAD;
            let is_alike =
                write.statement.verb == first.statement.verb && write.namespace == first.namespace;
            if count > 0 && (!is_alike || bytes > BYTES_MAX) {
                break;
            }
            statements.push(&write.statement.body);
            count += 1;
        }
        (statements, count)
    }

    /// Writes or reports the leading entries, and removes them.
    async fn advance(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let Some(entry) = self.pending.front() else { return Ok(()) };
        let record = &records[entry.record];
        let config = Arc::clone(self.configs.of(&record.record.topic));
        let first = match &entry.write {
            Ok(first) => first,
            Err(reason) => {
                self.report(&config, record, reason.clone()).await?;
                self.pending.pop_front();
                return Ok(());
            }
        };
        if let Some(series) = &config.time_series
            && !self.time_series.contains(&first.namespace)
        {
            series.create(&self.writer.connection.get().await?, &first.namespace).await?;
            self.time_series.insert(first.namespace.clone());
        }
        let (statements, count) = self.next_command(first, config.batch_size);
        let rejection =
            self.writer.write(&first.namespace, first.statement.verb, statements).await?;
        self.pending
            .drain(..rejection.as_ref().map_or(count, |rejection| rejection.index.min(count - 1)));
        if let Some((rejection, entry)) = rejection.zip(self.pending.front_mut()) {
            entry.write = Err(Refused(rejection.reason));
        }
        self.commands += 1;
        if let Some((_, pause)) =
            config.rate_limit.filter(|(every, _)| self.commands.is_multiple_of(*every))
        {
            self.env.sleep(pause).await;
        }
        Ok(())
    }
}

#[async_trait]
impl SinkTask for Task {
    fn placeholders(&self, topic: &str) -> Placeholders {
        self.configs.of(topic).placeholders()
    }

    fn offset_use(&self, topic: &str) -> OffsetUse {
        match self.configs.of(topic).id {
            IdStrategy::KafkaMetadata => OffsetUse::Identity,
            _ => OffsetUse::None,
        }
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let Some(first) = records.first() else { return Ok(()) };
        let batch = Some((first.origin.clone(), first.offset, records.len()));
        if self.batch != batch {
            if self.errors.is_upgraded() && records.iter().any(|it| self.deletes_by_default(it)) {
                return Err(Error::undecided_delete(
                    "delete.on.null.values=true",
                    "delete.on.null.values=false",
                ));
            }
            self.plan(records);
            self.batch = batch;
        }
        while !self.pending.is_empty() {
            Box::pin(self.advance(records)).await?;
        }
        self.batch = None;
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        // Whatever was put is written.
        Ok(read.clone())
    }

    async fn close(&mut self, _: &[TopicPartition]) {
        self.batch = None;
    }
}
