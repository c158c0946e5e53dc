//! The connector of `CREATE SINK`, which copies a table or view of standard SQL into PostgreSQL.
//!
//! The connector is stored last, so a request that fails leaves at most an empty table.

use std::time::Duration;

use connector::{Data, JobRecord, Record, Settings, TopicId, Value};
use env::{Wait, WaitError};
use serde::Deserialize;
use wire::Str;

use super::address::Address;
use super::configs::{self, set, set_given};
use super::plan::{POSTGRES_NAME_BYTES_MAX, is_reserved};
use super::{Copies, System};
use crate::Properties;
use crate::error::ApiError;
use crate::owner::OWNER;
use crate::store::TaskId;
use crate::validate::Depth;

const ROWS: &str = "io.ottla.connect.SqlRows";
const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";
const AVRO: &str = "io.confluent.connect.avro.AvroConverter";
/// How long the task of a sink that was just dropped may take to leave its group.
const RESET_TIMEOUT: Duration = Duration::from_secs(10);

/// What differs from the sink of a database copy.
const DEFAULTS: &[(&str, &str)] = &[
    // `full` needs a topic with one partition.
    ("schema.evolution", "basic"),
    ("key.converter", BYTES),
    ("value.converter", BYTES),
    ("header.converter", BYTES),
    ("transforms", "rows"),
    ("transforms.rows.type", ROWS),
    ("consumer.override.isolation.level", "read_committed"),
    ("consumer.override.auto.offset.reset", "earliest"),
];
const APPEND_ONLY: &str = "transforms.rows.append.only";

/// Whether each record of a sink is a row of its own; `None` unless `CREATE SINK` has made the sink.
pub(crate) fn is_append_only(settings: &Settings) -> Option<bool> {
    // With further transforms or topics, other keys or no deletions, the table is no longer meant to
    // equal one relation.
    let is_unchanged = settings.given("transforms") == Some("rows")
        && settings.given("transforms.rows.type") == Some(ROWS)
        && settings.given("primary.key.mode") == Some("record_key")
        && settings.given("delete.enabled") == Some("true")
        && settings.given("topics").is_some_and(|it| !it.contains(','));
    is_unchanged.then(|| settings.given(APPEND_ONLY) == Some("true"))
}

/// The key of a topic's ID among the assumptions of any sink's record.
pub(crate) fn key_of_topic(topic: &str) -> String {
    format!("topic {topic}")
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SinkRequest {
    url: String,
    password: Option<String>,
    table: String,
    topic: String,
    /// Names and types.
    columns: Vec<[String; 2]>,
    is_append_only: bool,
    is_avro: bool,
    schema_registry_url: Option<String>,
    owner: Option<String>,
}

impl SinkRequest {
    fn config(&self, name: &str) -> Result<Properties, ApiError> {
        let Some(("postgres" | "postgresql", rest)) = self.url.trim().split_once("://") else {
            return Err(ApiError::bad(
                "expected the URL postgres://USER@HOST:PORT/DATABASE; for other systems, use CREATE \
                 SINK CONNECTOR",
            ));
        };
        let address = Address::parse(System::Postgres, rest, self.password.as_deref())?;
        let fits = |name: &str| (1..=POSTGRES_NAME_BYTES_MAX).contains(&name.len());
        if !self.table.splitn(2, '.').all(|it| fits(it) && !it.contains(is_reserved)) {
            return Err(ApiError::bad(
                "set the option table to NAME or SCHEMA.NAME, each with at most 63 bytes and none of .,:=${}",
            ));
        }
        if let Some([column, _]) = self.columns.iter().find(|it| !fits(&it[0])) {
            return Err(ApiError::bad(format!(
                "the name of column {column} exceeds PostgreSQL's 63 bytes; shorten it with AS"
            )));
        }
        let mut config = Properties::new();
        set(&mut config, &[("name", name), ("topics", &self.topic)]);
        set(&mut config, configs::JDBC_DEFAULTS);
        configs::set_sink_login(&mut config, &address);
        set(&mut config, &[("collection.name.format", &self.table)]);
        set(&mut config, DEFAULTS);
        let columns = serde_json::json!(self.columns).to_string();
        set(&mut config, &[("transforms.rows.sql.columns", &columns)]);
        set(&mut config, &[(APPEND_ONLY, &self.is_append_only.to_string())]);
        if self.is_avro {
            set(&mut config, &[("value.converter", AVRO)]);
            let registry = self.schema_registry_url.as_deref();
            set_given(&mut config, "value.converter.schema.registry.url", registry);
        }
        set_given(&mut config, OWNER, self.owner.as_deref());
        Ok(config)
    }
}

impl Copies<'_> {
    /// The caller has the permission to create this connector. Returns the warnings of the
    /// connection test.
    pub(crate) async fn create_sink(
        self,
        name: &str,
        request: &SinkRequest,
    ) -> Result<Vec<String>, ApiError> {
        if self.herder.existing(name).is_ok() {
            return Err(ApiError::new(409, format!("Connector {name} already exists")));
        }
        let mut config = request.config(name)?;
        if let Some(caller) = self.caller {
            caller.check_settings(self.herder, &config)?;
            caller.set_owner(self.herder, &mut config, None).await?;
        }
        let steps = Box::pin(self.herder.test(&config)).await?.steps;
        if let Some(step) = steps.iter().find(|it| matches!(it.outcome, connector::Outcome::Bad)) {
            return Err(ApiError::bad(format!("target: {}: {}", step.name, step.detail)));
        }
        Box::pin(self.forget_offsets(name, &config)).await?;
        let examples = Vec::from_iter(self.example(&request.topic, &config)?);
        let topics = std::slice::from_ref(&request.topic);
        let target = super::target::Target::new(self.herder.worker(), &config)?;
        target.expect_empty(topics).await?;
        Box::pin(target.create(&examples)).await.map_err(|mut error| {
            if error.message.contains("cannot add column") {
                error.message += "; a sink creates its own table, so drop this one or name another";
            }
            error
        })?;
        Box::pin(self.store_topic_id(name, &request.topic)).await?;
        Box::pin(self.herder.put(name, config, (None, false), Depth::Offline)).await?;
        // The missing schema has just been created.
        let warnings = steps.iter().filter(|it| {
            matches!(it.outcome, connector::Outcome::Warning)
                && !matches!(it.cause, Some(connector::WarningCause::MissingSchema))
        });
        Ok(warnings.map(|it| format!("target: {}: {}", it.name, it.detail)).collect())
    }

    /// A backup that has the sink then has the ID too, and its restore tells that the table may have
    /// later rows, although the sink had not committed yet.
    async fn store_topic_id(self, name: &str, topic: &str) -> Result<(), ApiError> {
        let worker = self.herder.worker();
        let topics = [Str::copy_from(topic)];
        let admin = self.admin()?;
        let found = admin.cluster().metadata(Some(&topics)).await?.topics;
        let Some(found) = found.first().filter(|it| !it.topic_id.is_zero()) else { return Ok(()) };
        let mut part = JobRecord::default();
        part.assumptions.insert(key_of_topic(topic), TopicId(found.topic_id.0).to_string());
        let task = TaskId { connector: name.to_owned(), task: 0 };
        worker.offsets().write_record_part(&task, Some(&part)).await
    }

    /// A row of nulls, as the task would get it.
    fn example(self, topic: &str, config: &Properties) -> Result<Option<Record>, ApiError> {
        let found = self.herder.worker().catalogue().transform(ROWS);
        let (plugin, part) =
            found.ok_or_else(|| ApiError::bad(format!("{ROWS} is not available")))?;
        let made = (plugin.make)(&Settings::from_iter(config).below("transforms.rows."), part);
        let empty = || Data::plain(Value::Bytes("{}".into()));
        let record = Record {
            topic: topic.into(),
            partition: Some(0),
            key: empty(),
            value: empty(),
            headers: Vec::new(),
            timestamp: None,
        };
        let mut transform = made.map_err(|error| ApiError::bad(error.to_string()))?;
        transform.apply(record, Some(0)).map_err(|error| ApiError::bad(error.0))
    }

    /// With the offsets of an earlier sink of this name, the table would lack rows.
    async fn forget_offsets(self, name: &str, config: &Properties) -> Result<(), ApiError> {
        let reason = "the tasks of the earlier sink to leave its consumer group";
        let wait = Wait { reason, timeout: RESET_TIMEOUT, interval: super::delete::POLL_INTERVAL };
        let delete = || async { self.herder.delete_sink_group(name, config).await.map(Some) };
        let is_retriable = |error: &ApiError| error.status >= 500;
        let deleted = self.herder.worker().env().poll_until(wait, is_retriable, delete).await;
        deleted.map_err(|error| {
            let text = format!("cannot reset the consumer group of connector {name}: {error}");
            match error {
                WaitError::Failed(error) => ApiError::new(error.status, text),
                WaitError::TimedOut { .. } => ApiError::internal(text),
            }
        })
    }
}
