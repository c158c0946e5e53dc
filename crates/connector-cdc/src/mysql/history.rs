//! How tables looked at each place of the log, kept in a topic as Debezium does.

use std::time::Duration;

use client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, NewTopic, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, Security, TopicPartition,
};
use connector::{Error, JsonObject, SettingError, Settings};
use env::Env;
use serde_json::{Value as Json, json};

use super::ddl::{Change, Schemas, TableId};
use super::definition::Definition;
use super::position::BinlogPosition;
use super::settings as s;
use crate::feed::SourcePosition;

/// Settings of the clients that read and write the topic begin so.
const CONSUMER: &str = "schema.history.internal.consumer.";
/// How long an answer may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The topic.
pub(crate) struct History {
    cluster: Cluster,
    producer: Producer,
    topic: wire::Str,
    server: String,
}

/// What was found.
pub(crate) struct Recovered {
    pub(crate) schemas: Schemas,
    /// How many records there were.
    pub(crate) records: usize,
}

impl History {
    pub(crate) fn open(env: &Env, settings: &Settings, server: &str) -> Result<Self, SettingError> {
        let wrong = |reason: String| SettingError::new(s::HISTORY_SERVERS.name, reason);
        let servers = settings.required(&s::HISTORY_SERVERS)?;
        let mut config =
            ClientConfig::new(servers, "ottla-cdc").map_err(|error| wrong(error.to_string()))?;
        let own = |name: &str| settings.given(&format!("{CONSUMER}{name}"));
        config.security = Security::of_client(own).map_err(|error| wrong(error.to_string()))?;
        let cluster = Cluster::new(env, config);
        let producer = Producer::new(&cluster, ProducerConfig::default());
        let topic = wire::Str::copy_from(settings.required(&s::HISTORY_TOPIC)?.trim());
        Ok(History { cluster, producer, topic, server: server.to_owned() })
    }

    fn failed(&self, error: &client::Error) -> Error {
        Error::Retry(format!("schema history topic {}: {error}", self.topic))
    }

    /// Makes the topic if it is not there.
    pub(crate) async fn create(&self) -> Result<(), Error> {
        let text = |text: &'static str| wire::Str::from(text);
        let topic = NewTopic {
            name: self.topic.clone(),
            partitions: Some(1),
            configs: vec![
                (text("cleanup.policy"), text("delete")),
                (text("retention.ms"), text("-1")),
                (text("retention.bytes"), text("-1")),
            ],
            ..NewTopic::default()
        };
        let made = Admin::new(&self.cluster).create_topics(vec![topic]).await;
        for (_, result) in made.map_err(|error| self.failed(&error))? {
            match result {
                Err(error) if !error.to_string().contains("exists") => {
                    return Err(self.failed(&error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads the tables as they were at a place of the log.
    pub(crate) async fn recover(&self, until: &BinlogPosition) -> Result<Recovered, Error> {
        let mut recovered = Recovered { schemas: Schemas::default(), records: 0 };
        let partition: TopicPartition = (self.topic.clone(), 0);
        let asked = std::iter::once((partition.clone(), -1)).collect();
        let ends = Admin::new(&self.cluster).list_offsets(asked, false).await;
        let ends = ends.map_err(|error| self.failed(&error))?;
        let end = match ends.into_values().next() {
            Some(Ok(end)) => end.offset,
            Some(Err(error)) => return Err(self.failed(&error)),
            None => 0,
        };
        let config = ConsumerConfig { offset_reset: OffsetReset::Earliest, ..Default::default() };
        let mut consumer = Consumer::new(&self.cluster, config);
        consumer.assign(std::slice::from_ref(&partition));
        while consumer.position(&partition).unwrap_or_default() < end {
            let records =
                consumer.poll(RESPONSE_TIMEOUT).await.map_err(|error| self.failed(&error))?;
            for record in records {
                recovered.records += 1;
                let json = record.value.and_then(|value| serde_json::from_slice(&value).ok());
                if let Some(json) = json {
                    self.apply(&json, until, &mut recovered.schemas);
                }
            }
        }
        Ok(recovered)
    }

    fn apply(&self, record: &Json, until: &BinlogPosition, schemas: &mut Schemas) {
        if record["source"]["server"].as_str() != Some(&self.server) {
            return;
        }
        let place = record["position"].as_object().and_then(BinlogPosition::read);
        if place.is_some_and(|place| is_after(&place, until)) {
            return;
        }
        let changes = record["tableChanges"].as_array().map(Vec::as_slice).unwrap_or_default();
        for change in changes {
            let Some(id) = change["id"].as_str().and_then(read_id) else { continue };
            match Definition::read(&change["table"]) {
                Some(table) if change["type"] != "DROP" => {
                    // A renamed table is not there under its old name any more.
                    if let Some(old) = change["previousId"].as_str().and_then(read_id) {
                        schemas.0.remove(&old);
                    }
                    schemas.0.insert(id, table);
                }
                _ => drop(schemas.0.remove(&id)),
            }
        }
        let database = record["databaseName"].as_str().unwrap_or_default();
        if let (true, Some(ddl)) = (changes.is_empty(), record["ddl"].as_str()) {
            // What could not be understood then is not understood now.
            let _ = schemas.apply(ddl, database);
        }
    }

    /// Stores a statement, before rows that need it are handed over.
    pub(crate) async fn store(
        &self,
        place: &BinlogPosition,
        now_ms: i64,
        database: &str,
        ddl: &str,
        changes: &Json,
    ) -> Result<(), Error> {
        let position: JsonObject = place.offset();
        let record = json!({
            "source": {"server": self.server},
            "position": position,
            "ts_ms": now_ms,
            "databaseName": database,
            "ddl": ddl,
            "tableChanges": changes,
        });
        let record = ProducerRecord {
            topic: self.topic.clone(),
            partition: Some(0),
            value: Some(record.to_string().into()),
            ..ProducerRecord::default()
        };
        let sent = self.producer.send(record).await.map_err(|error| self.failed(&error))?;
        sent.settled().await.map(drop).map_err(|error| self.failed(&error))
    }
}

/// Whether a place lies behind another in the log. Files are numbered.
fn is_after(place: &BinlogPosition, other: &BinlogPosition) -> bool {
    let number =
        |file: &str| file.rsplit('.').next().and_then(|end| end.parse().ok()).unwrap_or(0u64);
    let key = |place: &BinlogPosition| (number(&place.file), place.position, place.events);
    key(place) > key(other)
}

/// Writes what a statement did, as both the history and the topic of schema changes have it.
pub(crate) fn changes_json(changes: &[Change], schemas: &Schemas) -> Json {
    let id = |(database, table): &TableId| format!("\"{database}\".\"{table}\"");
    let table = |id: &TableId| schemas.0.get(id).map(Definition::json);
    let changes = changes.iter().filter_map(|change| {
        Some(match change {
            Change::Created(of) => json!({"type": "CREATE", "id": id(of), "table": table(of)?}),
            Change::Altered(of) => json!({"type": "ALTER", "id": id(of), "table": table(of)?}),
            Change::Renamed(from, to) => {
                json!({"type": "ALTER", "id": id(to), "previousId": id(from), "table": table(to)?})
            }
            Change::Dropped(of) => json!({"type": "DROP", "id": id(of)}),
            Change::Truncated(_) | Change::Database(_) => return None,
        })
    });
    changes.collect()
}

/// Reads `"database"."table"`.
fn read_id(text: &str) -> Option<TableId> {
    let inner = text.strip_prefix('"')?.strip_suffix('"')?;
    let (database, table) = inner.split_once("\".\"")?;
    Some((database.to_owned(), table.to_owned()))
}
