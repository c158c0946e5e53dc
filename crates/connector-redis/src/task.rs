//! A task: each batch is one transaction, with the offsets after it.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use connector::{Assigned, Error, Errors, Refused, SinkRecord, SinkTask, TopicPartition, Value};
use env::Env;
use serde_json::json;

use crate::server::{Commands, Response, Server};
use crate::settings::Config;

pub(crate) struct Task {
    env: Env,
    config: Config,
    errors: Arc<dyn Errors>,
    server: Option<Server>,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, errors: Arc<dyn Errors>) -> Self {
        Task { env: env.clone(), config, errors, server: None }
    }

    async fn run(&mut self, commands: &Commands) -> Result<Vec<Response>, Error> {
        // A connection that was given up halfway has answers to what nobody asks any more.
        let mut server = match self.server.take() {
            Some(server) => server,
            None => Server::connect(&self.env, &self.config).await?,
        };
        let replies = server.run(commands).await?;
        self.server = Some(server);
        Ok(replies)
    }
}

/// The key under which the offset of a partition is, as the connector for Java has it.
fn place(at: &TopicPartition) -> String {
    format!("__kafka.offset.{}.{}", at.topic, at.partition)
}

/// The bytes of a key or a value; `None` if there is none.
fn bytes<'a>(value: &'a Value, what: &str) -> Result<Option<&'a [u8]>, Refused> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text.as_bytes())),
        Value::Bytes(bytes) => Ok(Some(bytes)),
        _ => Err(Refused(format!(
            "the record {what} must be a string or bytes; set {what}.converter to \
             org.apache.kafka.connect.storage.StringConverter"
        ))),
    }
}

/// Adds the command for a record.
fn add(commands: &mut Commands, record: &SinkRecord) -> Result<(), Refused> {
    let key = bytes(&record.record.key.value, "key")?.filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| Refused("the record has no key".to_owned()))?;
    match bytes(&record.record.value.value, "value")? {
        Some(value) => commands.add(&[b"SET", key, value]),
        None => commands.add(&[b"DEL", key]),
    }
    Ok(())
}

#[async_trait]
impl SinkTask for Task {
    async fn open(&mut self, partitions: &mut Assigned) -> Result<(), Error> {
        if partitions.is_empty() {
            return Ok(());
        }
        let places: Vec<String> = partitions.keys().map(place).collect();
        let mut words: Vec<&[u8]> = vec![b"MGET"];
        words.extend(places.iter().map(String::as_bytes));
        let mut ask = Commands::default();
        ask.add(&words);
        let found = match self.run(&ask).await?.pop() {
            Some(Response::Several(found)) => found,
            _ => Vec::new(),
        };
        for (offset, found) in partitions.values_mut().zip(found) {
            let state =
                found.and_then(|text| serde_json::from_slice::<serde_json::Value>(&text).ok());
            // It is that of the last record.
            *offset = state.and_then(|state| state["offset"].as_i64()).map(|last| last + 1);
        }
        Ok(())
    }

    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let mut commands = Commands::default();
        commands.add(&[b"MULTI"]);
        let mut last = BTreeMap::new();
        for record in records {
            if let Err(server_error) = add(&mut commands, record) {
                self.errors.report(record, server_error).await?;
            }
            last.insert(&record.origin, record.offset);
        }
        for (at, offset) in last {
            let state = json!({"topic": &*at.topic, "partition": at.partition, "offset": offset});
            commands.add(&[b"SET", place(at).as_bytes(), state.to_string().as_bytes()]);
        }
        commands.add(&[b"EXEC"]);
        self.run(&commands).await?;
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        Ok(read.clone())
    }
}
