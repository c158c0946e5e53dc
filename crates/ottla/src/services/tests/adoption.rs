//! A node takes over no connector and no registry from the other programs of its cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::Parser as _;
use client_core::{
    Admin, ClientConfig, Cluster, GroupConfig, GroupProtocol, JoinedMembers, Membership, StateTopic,
};
use connect::{Api, Catalogue, ConnectorFile, Herder, Worker, WorkerSettings, file_connectors};
use env::{Env, ListenOptions, Sim, SimNode, Task};
use parking_lot::Mutex;
use serde_json::{Value, json};
use web::Method;
use wire::Str;

use super::{LIMIT, PLAINTEXT, World, start};
use crate::commands::connector::{self, ConnectorArguments};

/// Longer than a node takes to notice the connectors of other nodes.
const NOTICE: Duration = Duration::from_secs(70);
const OWN_NAMES: [(&str, &str); 4] = [
    ("connect.group.id", "nodes"),
    ("connect.config.storage.topic", "nodes-configs"),
    ("connect.offset.storage.topic", "nodes-offsets"),
    ("connect.status.storage.topic", "nodes-status"),
];
const THEIR_TOPICS: [(&str, &str); 3] = [
    ("config.storage.topic", "their-configs"),
    ("offset.storage.topic", "their-offsets"),
    ("status.storage.topic", "their-status"),
];

/// The host of the node.
struct Broker {
    host: SimNode,
}

impl Broker {
    /// Starts the node with these settings, in place of the one that runs.
    async fn restart(&self, more: &[(&str, &str)]) -> World {
        self.host.kill();
        Box::pin(start(self.host.start(), &[&[PLAINTEXT], more].concat(), None)).await
    }
}

/// The test gets a node, a host for other programs, and the node's host.
fn beside_others(test: impl AsyncFnOnce(World, Env, &Broker)) {
    let sim = Sim::new(1);
    let broker = Broker { host: sim.node("broker") };
    let other = sim.node("other");
    sim.block_on(async {
        let world = start(broker.host.start(), &[PLAINTEXT], None).await;
        world.env.files().write_atomically("/in", b"one\n").unwrap();
        Box::pin(test(world, other.start(), &broker)).await;
    });
}

fn client(env: &Env, id: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new("broker:9092", id).unwrap())
}

fn topic(env: &Env, name: &'static str) -> StateTopic {
    StateTopic::new(&client(env, "test"), name.into())
}

async fn store(env: &Env, name: &'static str, key: &str, value: Value) {
    let topic = topic(env, name);
    topic.ensure_compacted(1).await.unwrap();
    topic.append(key.to_owned().into(), Some(value.to_string().into()), LIMIT).await.unwrap();
}

async fn records(env: &Env, name: &'static str) -> i64 {
    let topic = topic(env, name);
    if !topic.exists().await.unwrap() {
        return 0;
    }
    topic.cluster().retrying(|| topic.end_offsets(vec![0], false)).await.unwrap()[&0]
}

fn source() -> Value {
    json!({"name": "old", "connector.class": "FileStreamSource", "file": "/in", "topic": "lines"})
}

/// Stores a connector and its status as Apache Kafka's worker does. It reports the plugin's version.
async fn store_connector(env: &Env, name: &str, class: &str, version: &str) {
    let mut properties = source();
    properties["name"] = json!(name);
    properties["connector.class"] = json!(class);
    let status = json!({
        "state": "RUNNING", "trace": null, "worker_id": "a:8083", "generation": 2, "version": version,
    });
    store(env, "connect-status", &format!("status-connector-{name}"), status).await;
    let config = json!({"properties": properties});
    store(env, "connect-configs", &format!("connector-{name}"), config).await;
}

async fn connectors(world: &World) -> String {
    let (status, body) = Box::pin(world.ask(8083, None, (Method::GET, "/connectors"), "")).await;
    assert_eq!(status, 200, "{body}");
    body
}

async fn create(world: &World) -> (u16, String) {
    let config = json!({"connector.class": "FileStreamSink", "file": "/out", "topics": "t"});
    let request = (Method::PUT, "/connectors/new/config");
    Box::pin(world.ask(8083, None, request, &config.to_string())).await
}

async fn expect_rejection(world: &World, cause: &str) {
    let (status, body) = create(world).await;
    assert!(status == 500 && body.contains(cause), "{status} {body}");
}

/// Starts `ottla connect-distributed`.
async fn standalone_worker(env: &Env, more: &[(&str, &str)]) -> Herder {
    let values = [
        ("bootstrap.servers", "broker:9092"),
        ("group.id", "connect-cluster"),
        ("config.storage.replication.factor", "1"),
        ("offset.storage.replication.factor", "1"),
        ("status.storage.replication.factor", "1"),
    ];
    let values = values.iter().chain(more).map(|(name, value)| ((*name).into(), (*value).into()));
    let settings = WorkerSettings::new(values.collect()).unwrap();
    let catalogue = Catalogue::new(file_connectors(env), &[]);
    let worker = Box::pin(Worker::new(env, "other:8083".to_owned(), settings, catalogue)).await;
    let herder = Herder::start(&worker.unwrap()).await.unwrap();
    env.sleep(Duration::from_secs(5)).await;
    herder
}

async fn put(herder: &Herder, config: &Value) {
    let file = json!({"name": "old", "config": config}).to_string();
    Box::pin(herder.put_file(ConnectorFile::read(file.as_bytes()).unwrap())).await.unwrap();
}

async fn members(env: &Env, group: &'static str) -> usize {
    let admin = Admin::new(&client(env, "test"));
    admin.describe_classic_group(&group.into()).await.unwrap().members.len()
}

#[test]
fn the_connectors_of_apache_kafka_run_only_after_a_handover() {
    beside_others(async |world, other, broker| {
        store_connector(&other, "old", "FileStreamSource", "4.3.1").await;
        // A company's own plugin may have any version.
        store_connector(&other, "theirs", "com.example.Source", "0.3.0").await;
        other.sleep(NOTICE).await;
        assert_eq!(records(&other, "lines").await, 0);
        assert_eq!(connectors(&world).await, "[]");
        expect_rejection(&world, "set connect.config.storage.topic=connect-configs").await;
        assert_eq!(records(&other, "connect-configs").await, 2);

        let _world = broker.restart(&[("connect.config.storage.topic", "connect-configs")]).await;
        other.sleep(NOTICE).await;
        assert_eq!(records(&other, "lines").await, 1);
        // The config topic alone records the handover, so no other node needs the setting.
        let elsewhere = [OWN_NAMES[0], OWN_NAMES[3]];
        let world = broker.restart(&elsewhere).await;
        assert_eq!(connectors(&world).await, r#"["old","theirs"]"#);
    });
}

#[test]
fn connectors_that_an_earlier_release_has_run_are_kept() {
    for version in ["0.1.0", "0.3.0"] {
        beside_others(async |_world, other, broker| {
            store_connector(&other, "old", "FileStreamSource", version).await;
            // Apache Kafka's worker takes the connector while the node restarts.
            store_connector(&other, "old", "FileStreamSource", "4.3.1").await;
            let _world = broker.restart(&[]).await;
            other.sleep(NOTICE).await;
            assert_eq!(records(&other, "lines").await, 1, "{version}");
        });
    }
}

#[test]
fn the_connectors_of_a_standalone_worker_stay_there() {
    beside_others(async |world, other, _| {
        let herder = standalone_worker(&other, &[]).await;
        put(&herder, &source()).await;
        other.sleep(NOTICE).await;
        assert_eq!(connectors(&world).await, "[]");
        assert_eq!(members(&other, "connect-cluster").await, 1);
    });
}

#[test]
fn a_node_stays_out_of_a_group_with_other_topics() {
    beside_others(async |world, other, broker| {
        let _herder = standalone_worker(&other, &THEIR_TOPICS).await;
        expect_rejection(&world, "group connect-cluster").await;
        assert!(!topic(&other, "connect-configs").exists().await.unwrap());
        let world = broker.restart(&OWN_NAMES[..1]).await;
        assert_eq!(create(&world).await.0, 201);
    });
}

#[test]
fn a_node_stays_out_of_the_topics_of_a_group_without_connectors() {
    beside_others(async |world, other, _| {
        let herder = standalone_worker(&other, &[("group.id", "theirs")]).await;
        expect_rejection(&world, "topic connect-configs").await;
        // An earlier release leaves the same records if its first connector is rejected.
        herder.leave().await;
        assert_eq!(create(&world).await.0, 201);
    });
}

#[test]
fn a_node_needs_other_names_for_all_three_topics() {
    beside_others(async |_world, other, broker| {
        store_connector(&other, "old", "FileStreamSource", "4.3.1").await;
        store(&other, "connect-offsets", r#"["old",{}]"#, json!({"position": 4})).await;
        expect_rejection(&broker.restart(&OWN_NAMES[..2]).await, "topic connect-offsets").await;
        expect_rejection(&broker.restart(&OWN_NAMES[..3]).await, "topic connect-status").await;
        let world = broker.restart(&OWN_NAMES).await;
        assert_eq!(create(&world).await.0, 201);
        assert_eq!(connectors(&world).await, r#"["new"]"#);
    });
}

/// Stands in for Confluent Schema Registry in the election: the eligible member with the lowest
/// host name is the leader.
struct OtherRegistry {
    is_eligible: bool,
}

impl GroupProtocol for OtherRegistry {
    fn offers(&self) -> Result<Vec<(Str, Bytes)>, client_core::Error> {
        let identity = json!({
            "version": 1, "host": "zz", "port": 8081, "master_eligibility": self.is_eligible,
        });
        Ok(vec![("v0".into(), identity.to_string().into())])
    }

    async fn assign(
        &self,
        joined: JoinedMembers,
    ) -> Result<BTreeMap<Str, Bytes>, client_core::Error> {
        let mut eligible = BTreeMap::new();
        for member in &joined.members {
            let identity: Value = serde_json::from_slice(&member.metadata).unwrap();
            if identity["master_eligibility"] == true {
                let result = json!({"master": &*member.id, "master_identity": identity});
                eligible.insert(identity["host"].to_string(), result);
            }
        }
        let result = eligible.into_values().next().unwrap_or_else(|| json!({})).to_string();
        Ok(joined.members.into_iter().map(|it| (it.id, result.clone().into())).collect())
    }
}

/// Returns the hosts of all leaders that the registry is told of.
fn other_registry(env: &Env, is_eligible: bool) -> (Task<()>, Arc<Mutex<Vec<Value>>>) {
    let config = GroupConfig {
        group_id: "schema-registry".into(),
        instance_id: None,
        protocol_type: "sr".into(),
        session_timeout: Duration::from_secs(10),
        heartbeat_interval: Duration::from_secs(3),
        rebalance_timeout: LIMIT,
        poll_interval_max: None,
        retry_backoff: Duration::from_millis(100),
    };
    let mut membership = Membership::new(&client(env, "sr-1"), config);
    let leaders = Arc::new(Mutex::new(Vec::new()));
    let told = Arc::clone(&leaders);
    let member = async move {
        while let Ok(assignment) = membership.join(&OtherRegistry { is_eligible }).await {
            let result: Value = serde_json::from_slice(&assignment.bytes).unwrap();
            told.lock().push(result["master_identity"]["host"].clone());
            membership.changed().await;
        }
    };
    (env.spawn("registry", member), leaders)
}

async fn register(world: &World, subject: &str) {
    let path = format!("/subjects/{subject}/versions");
    let schema = r#"{"schema":"\"string\""}"#;
    let (status, body) = Box::pin(world.ask(8081, None, (Method::POST, &path), schema)).await;
    assert_eq!(status, 200, "{body}");
}

#[test]
fn a_node_leads_the_registries_only_while_no_other_product_can() {
    for listeners in ["http://localhost:8081", "http://0.0.0.0:8081"] {
        beside_others(async |_world, other, broker| {
            let world = broker.restart(&[("schema.registry.listeners", listeners)]).await;
            // The other registry is there first, and then returns to a node that leads.
            for round in ["first", "second"] {
                let (registry, leaders) = other_registry(&other, true);
                other.sleep(Duration::from_secs(5)).await;
                Box::pin(world.ask(8081, None, (Method::GET, "/subjects"), "")).await;
                other.sleep(LIMIT).await;
                let leaders = leaders.lock().clone();
                assert!(leaders.iter().all(|it| it == "zz"), "{listeners} {round}: {leaders:?}");
                assert!((1..=2).contains(&leaders.len()), "{listeners} {round}: {leaders:?}");
                registry.abort();
                other.sleep(LIMIT).await;
                register(&world, round).await;
            }
            let _follower = other_registry(&other, false);
            other.sleep(LIMIT).await;
            register(&world, "beside-a-follower").await;
        });
    }
}

#[derive(clap::Parser)]
struct Doctor {
    #[command(flatten)]
    options: cli::doctor::DoctorOptions,
}

#[derive(Clone, Default)]
struct Output {
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl std::io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.bytes.lock().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn doctor_lists_the_workers_and_registries_outside_the_nodes() {
    beside_others(async |_world, other, broker| {
        let world = broker.restart(&OWN_NAMES).await;
        assert_eq!(create(&world).await.0, 201);
        let _herder = standalone_worker(&other, &[]).await;
        let _registry = other_registry(&other, true);
        other.sleep(LIMIT).await;
        let output = Output::default();
        let options = Doctor::parse_from(["doctor", "--server", "broker:9092"]).options;
        Box::pin(cli::doctor::run_in(&other, options, Box::new(output.clone()))).await;
        let text = String::from_utf8(output.bytes.lock().clone()).unwrap();
        let found = Vec::from_iter(text.lines().filter(|it| it.contains("outside the nodes")));
        assert_eq!(found.len(), 2, "{text}");
        assert!(found[0].contains("group connect-cluster has 1 Kafka Connect worker"), "{text}");
        assert!(
            found[1].contains("group schema-registry has 1 Schema Registry instance"),
            "{text}"
        );
    });
}

#[derive(clap::Parser)]
struct Connector {
    #[command(flatten)]
    arguments: ConnectorArguments,
}

#[test]
fn a_connector_with_the_converters_of_its_worker_is_not_moved() {
    beside_others(async |world, other, _| {
        let strings = [("group.id", "theirs"), ("value.converter", "StringConverter")];
        let herder = standalone_worker(&other, &[&strings[..], &THEIR_TOPICS].concat()).await;
        let address = SocketAddr::from(([0, 0, 0, 0], 8083));
        let port = other.network().bind(address, &ListenOptions::default()).unwrap();
        let api = Arc::new(Api::new(&herder));
        let serving =
            web::serve(other.clone(), port.listen().unwrap(), web::Options::default(), api);
        let _serving = other.spawn("worker", serving);
        other.files().write_atomically("/in", b"one\n").unwrap();
        let mut config = source();
        for missing in ["key.converter", "value.converter", ""] {
            put(&herder, &config).await;
            other.sleep(LIMIT).await;
            let words =
                "connector --connect http://localhost:8083 move old --from http://other:8083";
            let arguments = Connector::parse_from(words.split(' ')).arguments;
            let moved = Box::pin(connector::run_in(&world.env, None, arguments)).await;
            let moved = moved.map_err(|error| error.to_string());
            if missing.is_empty() {
                assert_eq!(connectors(&world).await, r#"["old"]"#, "{moved:?}");
            } else {
                assert!(moved.as_ref().is_err_and(|it| it.contains(missing)), "{moved:?}");
                assert_eq!(connectors(&world).await, "[]");
                config[missing] = json!("StringConverter");
            }
        }
    });
}
