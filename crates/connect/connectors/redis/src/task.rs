//! A task: writes each batch together with its offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Assigned, Error, Errors, Refused, SinkRecord, SinkTask, TopicPartition, Value};
use env::Env;
use serde_json::json;

use crate::connection::{Connection, Write};
use crate::replay::{Entry, ReplayLog};
use crate::settings::{Config, Mode};

type Offsets = BTreeMap<TopicPartition, i64>;

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    connection: Option<Connection>,
    /// Stays empty for a cluster, where an offset says nothing about the keys of other nodes.
    log: ReplayLog,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        Task { env: env.clone(), config, errors, connection: None, log: ReplayLog::default() }
    }

    /// Takes the connection, which the caller puts back after a success. A new one may lead to
    /// another master, which first gets the writes that it lacks.
    async fn connection(&mut self) -> Result<Connection, Error> {
        if let Some(connection) = self.connection.take() {
            // A cluster's connection outlives errors: it knows nodes that the settings may not.
            if let Connection::Cluster(cluster) = &connection {
                self.connection = Some(Connection::Cluster(cluster.clone()));
            }
            return Ok(connection);
        }
        let mut connection = Connection::open(&self.env, &self.config).await?;
        let stored = read_offsets(&mut connection, self.log.written.keys().collect()).await?;
        let missing = self.log.missing(&stored)?;
        if !missing.is_empty() {
            tracing::warn!(records = missing.len(), "Redis has lost writes; repeating them");
            connection.write(&missing, &offset_writes(&self.log.written)).await?;
        }
        Ok(connection)
    }

    fn remembers_writes(&self) -> bool {
        !matches!(self.config.mode, Mode::Cluster)
    }
}

/// The key that holds the offset of a partition, as in the Java connector.
fn offset_key(at: &TopicPartition) -> String {
    format!("__kafka.offset.{}.{}", at.topic, at.partition)
}

/// The key that holds the ID of the topic that the offset is from. The Java connector has none.
fn topic_id_key(at: &TopicPartition) -> String {
    format!("{}.topic-id", offset_key(at))
}

fn offset_writes(offsets: &Offsets) -> Vec<Write> {
    let write = |(at, offset): (&TopicPartition, &i64)| {
        let state = json!({"topic": &*at.topic, "partition": at.partition, "offset": offset});
        Write { key: offset_key(at).into_bytes(), value: Some(state.to_string().into_bytes()) }
    };
    let identify = |at: &TopicPartition| {
        let value = Some(at.topic_id?.to_string().into_bytes());
        Some(Write { key: topic_id_key(at).into_bytes(), value })
    };
    offsets.iter().map(write).chain(offsets.keys().filter_map(identify)).collect()
}

async fn read_offsets(
    connection: &mut Connection,
    partitions: Vec<&TopicPartition>,
) -> Result<Offsets, Error> {
    let mut offsets = Offsets::new();
    if partitions.is_empty() {
        return Ok(offsets);
    }
    let identified = partitions.iter().copied().filter(|at| at.topic_id.is_some());
    let keys = partitions.iter().copied().map(offset_key).chain(identified.map(topic_id_key));
    let values = connection.get(&keys.collect::<Vec<_>>()).await?;
    let mut ids = values.iter().skip(partitions.len());
    for (at, value) in partitions.into_iter().zip(&values) {
        let is_of_former_topic = at.topic_id.is_some_and(
            |id| matches!(ids.next(), Some(Some(stored)) if *stored != id.to_string().into_bytes()),
        );
        let Some(value) = value.as_ref().filter(|_| !is_of_former_topic) else { continue };
        let state = serde_json::from_slice::<serde_json::Value>(value).unwrap_or_default();
        let offset = state["offset"].as_i64().filter(|offset| *offset >= 0).ok_or_else(|| {
            Error::Failed(format!("the key {} does not hold an offset; delete it", offset_key(at)))
        })?;
        offsets.insert(at.clone(), offset);
    }
    Ok(offsets)
}

/// The bytes of a key or a value; `None` if it is null.
fn bytes(value: &Value, what: &str) -> Result<Option<Vec<u8>>, Refused> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text.as_bytes().to_vec())),
        Value::Bytes(bytes) => Ok(Some(bytes.to_vec())),
        _ => Err(Refused(format!(
            "the record {what} must be a string or bytes; set {what}.converter to \
             org.apache.kafka.connect.storage.StringConverter"
        ))),
    }
}

fn entry(record: &SinkRecord) -> Result<Entry, Refused> {
    let key = bytes(&record.record.key.value, "key")?.filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| Refused("the record has no key".to_owned()))?;
    let write = Write { key, value: bytes(&record.record.value.value, "value")? };
    Ok(Entry { partition: record.origin.clone(), offset: record.offset, write })
}

#[async_trait]
impl SinkTask for Task {
    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        if partitions.is_empty() {
            return Ok(());
        }
        let mut connection = self.connection().await?;
        let stored = read_offsets(&mut connection, partitions.keys().collect()).await?;
        self.connection = Some(connection);
        for (at, offset) in stored {
            if self.remembers_writes() {
                self.log.open(&at, offset);
            }
            // This sink stores the offset of the last record, the Java connector that of the next
            // one. Reading from there skips nothing in either case, and writes are idempotent.
            partitions.insert(at, Some(offset));
        }
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let mut connection = self.connection().await?;
        let (mut entries, mut offsets) = (Vec::with_capacity(records.len()), Offsets::new());
        for record in records {
            match entry(record) {
                Ok(entry) => entries.push(entry),
                Err(reason) => self.errors.report(record, reason).await?,
            }
            offsets.insert(record.origin.clone(), record.offset);
        }
        let writes: Vec<_> = entries.iter().map(|entry| &entry.write).collect();
        connection.write(&writes, &offset_writes(&offsets)).await?;
        self.connection = Some(connection);
        if self.remembers_writes() {
            entries.into_iter().for_each(|entry| self.log.push(entry));
            self.log.written.extend(offsets);
        }
        Ok(())
    }

    async fn flush(&mut self, read: &Offsets) -> Result<Offsets, Error> {
        // Without new records, this is where a failover is noticed.
        if !self.log.written.is_empty() {
            if let Some(connection) = &mut self.connection
                && !connection.is_master().await
            {
                self.connection = None;
            }
            self.connection = Some(self.connection().await?);
        }
        Ok(read.clone())
    }

    async fn close(&mut self, partitions: &[TopicPartition]) {
        self.log.close(partitions);
    }
}
