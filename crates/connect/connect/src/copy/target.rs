//! Checks, creates and drops the tables of a sink before its task writes them.
//!
//! Each table takes several round trips, so many tables are shared among connections, and each batch
//! has a time limit of its own.

use connector::{Original, Plugin, Record, Settings, Sink, SinkRecord, TopicPartition};
use futures_util::future::join_all;

use super::{configs, in_database, setting, unavailable};
use crate::Properties;
use crate::error::ApiError;
use crate::worker::Worker;

const BATCH: usize = 16;
/// Creating a table takes many more round trips than looking into it.
const CREATION_BATCH: usize = 4;
const CONNECTIONS: usize = 8;

pub(super) struct Target<'a> {
    sink: &'a dyn Sink,
    settings: Settings,
}

fn example(record: &Record) -> SinkRecord {
    SinkRecord {
        origin: TopicPartition { topic: record.topic.clone(), partition: 0, topic_id: None },
        record: record.clone(),
        offset: 0,
        original: Original::default(),
        rows: Vec::new(),
    }
}

impl<'a> Target<'a> {
    pub(super) fn new(worker: &'a Worker, config: &Properties) -> Result<Self, ApiError> {
        let plugin = worker.catalogue().connector(setting(config, configs::CLASS));
        let Some(plugin @ Plugin::Sink(sink)) = plugin else { return Err(unavailable(config)) };
        let settings = worker.resolve(config, plugin);
        let settings = settings.map_err(|error| ApiError::bad(error.to_string()))?;
        Ok(Target { sink: sink.as_ref(), settings })
    }

    /// Returns the tables of these topics that have rows.
    pub(super) async fn occupied(&self, topics: &[String]) -> Result<Vec<String>, ApiError> {
        let mut occupied = Vec::new();
        for round in topics.chunks(BATCH * CONNECTIONS) {
            let mut calls = Vec::new();
            for batch in round.chunks(BATCH) {
                calls.push(in_database("target", self.sink.occupied_tables(&self.settings, batch)));
            }
            for found in join_all(calls).await {
                occupied.extend(found?);
            }
        }
        Ok(occupied)
    }

    /// Rows that the source does not have would stay forever, and others would be overwritten.
    pub(super) async fn expect_empty(&self, topics: &[String]) -> Result<(), ApiError> {
        let occupied = self.occupied(topics).await?;
        if occupied.is_empty() {
            return Ok(());
        }
        let tables = occupied.join(", ");
        Err(ApiError::new(
            409,
            format!("target: these tables have rows: {tables}; drop or empty them"),
        ))
    }

    pub(super) async fn create(&self, rows: &[Record]) -> Result<(), ApiError> {
        let examples: Vec<SinkRecord> = rows.iter().map(example).collect();
        for round in examples.chunks(CREATION_BATCH * CONNECTIONS) {
            let mut calls = Vec::new();
            for batch in round.chunks(CREATION_BATCH) {
                calls.push(self.create_batch(batch));
            }
            let results = join_all(calls).await;
            for (batch, result) in round.chunks(CREATION_BATCH).zip(results) {
                if result.is_ok() || round.len() == 1 {
                    result?;
                    continue;
                }
                // The server is slow, or two connections have tried to create one schema or type.
                for table in batch.chunks(1) {
                    self.create_batch(table).await?;
                }
            }
        }
        Ok(())
    }

    async fn create_batch(&self, examples: &[SinkRecord]) -> Result<(), ApiError> {
        in_database("target", self.sink.create_tables(&self.settings, examples)).await
    }

    pub(super) async fn remove(&self, topics: &[String]) -> Result<(), ApiError> {
        for batch in topics.chunks(BATCH) {
            in_database("target", self.sink.drop_tables(&self.settings, batch)).await?;
        }
        Ok(())
    }
}
