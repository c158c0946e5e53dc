//! A task: collects rows for each table, and loads them together.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::debezium::{Envelope, Operation};
use connector::{Data, Error, Errors, Refused, SinkRecord, SinkTask, TopicPartition, Value};
use connector_io::{Error as RemoteError, Retries};
use convert::JsonCodec;
use env::{Env, Instant};

use super::batch::{Batch, Row};
use super::logical;
use super::server::Server;
use super::settings::Config;

const UNMARKED_DELETE: &str = "the record deletes a row, but StarRocks deletes only one whose __op \
    is 1. Put the transform AddOpFieldForDebeziumRecord before ExtractNewRecordState, and set \
    delete.tombstone.handling.mode=rewrite; to keep deleted rows, set behavior.on.null.values=ignore";

pub(crate) struct Task {
    env: Env,
    config: Config,
    server: Server,
    json: JsonCodec,
    errors: Arc<dyn Errors>,
    retries: Retries,
    /// What is not loaded, by table.
    waiting: BTreeMap<String, VecDeque<Batch>>,
    /// The `DATE` and `DATETIME` columns by table, read again after each load.
    date_columns: BTreeMap<String, Vec<String>>,
    /// When the first row of it came.
    since: Option<Instant>,
    /// Whether the config says what a delete means, or a row has shown that its transforms do.
    handles_deletes: bool,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Result<Self, Error> {
        Ok(Task {
            env: env.clone(),
            server: Server::new(env, &config).map_err(Error::Failed)?,
            json: JsonCodec::new(false),
            errors,
            retries: Retries::new(env, config.retries),
            waiting: BTreeMap::new(),
            date_columns: BTreeMap::new(),
            since: None,
            handles_deletes: config.ignores_deletes || config.maps_deletes(),
            config,
        })
    }

    /// The row for a record; `None` for one without a value.
    fn row(&mut self, record: &SinkRecord) -> Result<Option<Bytes>, String> {
        let value = &record.record.value;
        match (&self.config.delimiter, &value.value) {
            (_, Value::Null) => Ok(None),
            (None, _) if logical::has_any(value) => {
                let columns = self.date_columns.get(self.config.table(&record.record.topic));
                let row = logical::as_text(value, columns.map_or(&[], Vec::as_slice))?;
                self.json.write(&row).map(Some)
            }
            (None, Value::Map(_) | Value::Struct(_)) => self.json.write(value).map(Some),
            (None, _) => Err("the record value must be a struct or a map".to_owned()),
            (Some(_), Value::String(line)) => Ok(Some(Bytes::copy_from_slice(line.as_bytes()))),
            (Some(_), _) => {
                Err("the csv format requires the record value to be a string".to_owned())
            }
        }
    }

    /// A tombstone cannot be sent as a delete: a table without a primary key would store it as a row.
    fn is_unmarked_delete(&mut self, row: &Data) -> bool {
        let field = |name: &str| row.field(name).map(|(value, _)| value);
        if let Some(op) = field("__op") {
            self.handles_deletes |= op.as_integer() == Some(1) || op.as_text() == Some("1");
        }
        let is_delete = row.value.is_null()
            || field("__deleted").and_then(Value::as_text) == Some("true")
            || Envelope::by_fields(row).and_then(Envelope::operation) == Some(Operation::Delete);
        is_delete && !self.handles_deletes
    }

    /// Reads the date columns of the tables that these records have logical types for.
    async fn read_date_columns(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        for SinkRecord { record, .. } in records {
            let table = self.config.table(&record.topic);
            if self.date_columns.contains_key(table) || !logical::has_any(&record.value) {
                continue;
            }
            let columns = match self.server.date_columns(table).await {
                Err(RemoteError::Retriable(reason)) => return Err(self.retries.failed(reason)),
                // Reading the schema needs SELECT, which loading does not. Strict mode then rejects
                // a number for a date column.
                Err(RemoteError::Auth(_)) => Vec::new(),
                columns => columns?,
            };
            self.date_columns.insert(table.to_owned(), columns);
        }
        Ok(())
    }

    fn is_due(&self) -> bool {
        let bytes: usize = self.waiting.values().flatten().map(|batch| batch.bytes).sum();
        let is_old = self.since.is_some_and(|since| self.env.now() >= since + self.config.interval);
        is_old || bytes >= self.config.bytes
    }

    /// Loads everything that waits.
    async fn load(&mut self) -> Result<(), Error> {
        self.retries.wait().await;
        while let Some((table, batches)) = self.waiting.iter_mut().next() {
            let Some(batch) = batches.front_mut().filter(|batch| !batch.rows.is_empty()) else {
                batches.pop_front();
                if batches.is_empty() {
                    self.waiting.pop_first();
                }
                continue;
            };
            let random = self.env.random();
            let body = batch.body(self.config.delimiter.as_deref());
            let label = batch.label.get_or_insert_with(|| format!("ottla-{:016x}", random.u64()));
            match self.server.load(table, label, &self.config.properties, body).await {
                Ok(()) => _ = batches.pop_front(),
                Err(RemoteError::Rejected(reason)) => {
                    let Some(batch) = batches.pop_front() else { continue };
                    if let [row] = &*batch.rows {
                        self.errors.report(&row.record, Refused(reason)).await?;
                        continue;
                    }
                    let [first, second] = batch.halves();
                    batches.push_front(second);
                    batches.push_front(first);
                }
                Err(RemoteError::Retriable(reason)) => return Err(self.retries.failed(reason)),
                Err(error) => return Err(error.into()),
            }
            self.retries.reset();
        }
        self.since = None;
        self.date_columns.clear();
        Ok(())
    }
}

#[async_trait]
impl SinkTask for Task {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        // Before the new ones are taken: after a failure they come again.
        if self.is_due() {
            self.load().await?;
        }
        self.read_date_columns(records).await?;
        for record in records {
            if self.is_unmarked_delete(&record.record.value) {
                self.errors.report(record, Refused(UNMARKED_DELETE.to_owned())).await?;
                continue;
            }
            match self.row(record) {
                Ok(None) => {}
                Ok(Some(text)) => {
                    let table = self.config.table(&record.record.topic).to_owned();
                    let batches = self.waiting.entry(table).or_default();
                    // One that was tried stays as it was.
                    if batches.back().is_none_or(|batch| batch.label.is_some()) {
                        batches.push_back(Batch::default());
                    }
                    if let Some(batch) = batches.back_mut() {
                        batch.add(Row::new(record, text));
                    }
                    self.since.get_or_insert_with(|| self.env.now());
                }
                Err(reason) => self.errors.report(record, Refused(reason)).await?,
            }
        }
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        self.load().await?;
        Ok(read.clone())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        self.waiting.values_mut().flatten().for_each(|batch| batch.invalidate(partitions));
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
