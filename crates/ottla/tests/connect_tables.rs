//! The topics that a worker creates for the tables that a source declares.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use client_core::{Admin, ClientConfig, Cluster, NewTopic, TOPIC_RESOURCE};
use connector::{
    Connector, Data, Description, Error, JsonObject, Record, Report, Settings, Source,
    SourceOffsets, SourceRecord, SourceTable, SourceTask, Value,
};
use env::Sim;
use security::{Operation, Owner};
use serde_json::json;
use wire::Str;

use crate::connect::{AWAY, BROKER, worker};
use crate::support;

/// A source of one table, which has the connector's name. The table `late` gets a record without a key.
pub(crate) struct Database;

struct Task(Option<SourceTable>);

const DESCRIPTION: Description = Description { class: "test.Database", ..AWAY };

#[async_trait]
impl Connector for Database {
    fn description(&self) -> &Description {
        &DESCRIPTION
    }

    async fn test(&self, _: &Settings) -> Report {
        Report::default()
    }
}

#[async_trait]
impl Source for Database {
    async fn start(&self, given: Settings, _: SourceOffsets) -> Result<Box<dyn SourceTask>, Error> {
        let (name, one) = (given.given("name").expect("a name"), Data::plain(Value::Int32(1)));
        let example = Record {
            topic: name.into(),
            partition: None,
            key: if name == "keyless" { Data::NULL } else { one.clone() },
            value: one,
            headers: Vec::new(),
            timestamp: None,
        };
        let table =
            SourceTable { example, has_unique_key: true, has_truncates: name == "truncated" };
        Ok(Box::new(Task(Some(table))))
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let Some(table) = &self.0 else { return std::future::pending().await };
        let position = Arc::new(JsonObject::from_iter([("written".to_owned(), json!(1))]));
        let record = SourceRecord {
            record: Record { key: Data::NULL, ..table.example.clone() },
            ..SourceRecord::checkpoint(Arc::clone(&position), position)
        };
        Ok(if &*table.example.topic == "late" { vec![record] } else { Vec::new() })
    }

    fn take_tables(&mut self) -> Vec<SourceTable> {
        self.0.take().into_iter().collect()
    }
}

struct SuperUser;

impl job_status::Viewer for SuperUser {
    fn may_on_cluster(&self, _: Operation) -> bool {
        true
    }

    fn may_on_topic(&self, _: Operation, _: &str) -> bool {
        true
    }

    fn decided(&self, _: Operation, _: &str) -> Option<bool> {
        Some(true)
    }

    fn may_act_as(&self, _: &Owner) -> bool {
        true
    }
}

/// The policy, the compaction lag and the retention of a topic.
async fn cleanup(admin: &Admin, topic: &str) -> String {
    let names = [Str::copy_from(topic)];
    let mut found = admin.describe_configs(TOPIC_RESOURCE, &names).await.expect("a response");
    let Ok(configs) = found.remove(0).1 else { return "missing".to_owned() };
    let value = |name: &str| {
        let entry = configs.iter().find(|it| &*it.name == name).expect(name);
        entry.value.as_deref().unwrap_or_default().to_owned()
    };
    ["cleanup.policy", "min.compaction.lag.ms", "retention.ms"].map(value).join(" ")
}

#[test]
fn the_topic_of_an_empty_table_exists_and_keeps_its_rows() {
    let sim = Sim::new(1);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let settings = &[BROKER[0], BROKER[1], ("log.retention.ms", "900000")];
        let _broker = support::start_with(&broker.start(), settings).await;
        let worker = worker(&node, "one", &[("offset.storage.file.filename", "/offsets")]).await;
        let client = ClientConfig::new("broker:9092", "test").expect("an address");
        let admin = Admin::new(&Cluster::new(&worker.env, client));
        let old = NewTopic { name: "old".into(), ..NewTopic::default() };
        admin.create_topics(vec![old]).await.expect("a response");
        let own = json!({
            "topic.creation.default.partitions": "1",
            "topic.creation.default.replication.factor": "1",
            "topic.creation.default.retention.ms": "5000",
        });
        let router = "org.apache.kafka.connect.transforms.TimestampRouter";
        for (name, mut config, expected) in [
            ("keyed", json!({}), "compact 900000 900000"),
            ("late", json!({}), "delete 900000 -1"),
            ("keyless", json!({}), "delete 0 900000"),
            ("truncated", json!({}), "delete 0 -1"),
            ("old", json!({}), "delete 0 900000"),
            ("own", own, "delete 0 5000"),
            ("routed", json!({"transforms": "r", "transforms.r.type": router}), "missing"),
        ] {
            config["connector.class"] = json!(DESCRIPTION.class);
            let body = json!({"name": name, "config": config}).to_string();
            assert!(worker.ask("POST /connectors", &body).await.starts_with("201 "));
            worker.env.sleep(Duration::from_secs(3)).await;
            assert_eq!(cleanup(&admin, name).await, expected, "{name}");
        }
        worker.until("/connectors/late/offsets", "written").await;
        for job in worker.herder.jobs(&SuperUser) {
            assert_eq!(job.warnings.is_empty(), job.name != "old", "{job:?}");
        }
    });
}

#[test]
fn without_auto_creation_only_a_connector_that_asks_for_topics_creates_them() {
    let sim = Sim::new(1);
    let (broker, node) = (sim.node("broker"), sim.node("one"));
    sim.block_on(async {
        let settings = &[BROKER[0], BROKER[1], ("auto.create.topics.enable", "false")];
        let _broker = support::start_with(&broker.start(), settings).await;
        let worker = worker(&node, "one", &[("offset.storage.file.filename", "/offsets")]).await;
        let client = ClientConfig::new("broker:9092", "test").expect("an address");
        let admin = Admin::new(&Cluster::new(&worker.env, client));
        let asks = json!({
            "topic.creation.default.partitions": "1",
            "topic.creation.default.replication.factor": "1",
        });
        for (name, mut config, expected) in
            [("plain", json!({}), "missing"), ("asks", asks, "compact")]
        {
            config["connector.class"] = json!(DESCRIPTION.class);
            let body = json!({"name": name, "config": config}).to_string();
            assert!(worker.ask("POST /connectors", &body).await.starts_with("201 "));
            worker.env.sleep(Duration::from_secs(3)).await;
            assert!(cleanup(&admin, name).await.starts_with(expected), "{name}");
        }
    });
}
