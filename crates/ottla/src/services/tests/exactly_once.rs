//! The sources of a node's worker write each record once, without a setting or an ACL.

use std::time::Duration;

use client_core::{
    ClientConfig, Cluster, Consumer, ConsumerConfig, Error, Isolation, NewTopic, OffsetReset,
    Producer, ProducerConfig, StateTopic,
};
use env::{Env, OpenOptions, Sim};
use serde_json::json;
use web::Method;
use wire::{ErrorCode, Str};

use super::permissions::super_user;
use super::{OF_USERS, PLAINTEXT, World, allow, start, start_node};

const TRANSACTIONS: [(&str, &str); 2] =
    [("transaction.state.log.replication.factor", "1"), ("transaction.state.log.min.isr", "1")];

fn lines(count: usize) -> Vec<String> {
    (0..count).map(|line| line.to_string()).collect()
}

/// Extends the source's file to these lines.
fn write_input(env: &Env, lines: &[String]) {
    let file = env.files().open("/in", OpenOptions::create()).expect("a file");
    file.write_all_at((lines.join("\n") + "\n").as_bytes(), 0).expect("written");
}

async fn create_source(world: &World, user: Option<&str>, more: &[(&str, &str)]) {
    let mut config = json!({
        "connector.class": "FileStreamSource",
        "file": "/in",
        "topic": "lines",
        "value.converter": "StringConverter",
    });
    more.iter().for_each(|(name, value)| config[*name] = json!(value));
    let request = (Method::PUT, "/connectors/in/config");
    let (status, text) = world.ask(world.port("connect"), user, request, &config.to_string()).await;
    assert_eq!(status, 201, "{text}");
}

fn client(env: &Env) -> Cluster {
    Cluster::new(env, ClientConfig::new("broker:9092", "test").expect("an address"))
}

/// Reads committed records until `last` has come, and nothing after it for two seconds.
async fn read_up_to(cluster: &Cluster, last: &str) -> Vec<String> {
    let config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(&[(Str::from_static("lines"), 0)]);
    let mut found: Vec<String> = Vec::new();
    for _ in 0..60 {
        let records = consumer.poll(Duration::from_secs(2)).await.expect("records");
        if records.is_empty() && found.iter().any(|it| it == last) {
            break;
        }
        let values = records.iter().filter_map(|record| record.value.as_deref());
        found.extend(values.map(|value| String::from_utf8_lossy(value).into_owned()));
    }
    found
}

async fn end_offset(cluster: &Cluster) -> i64 {
    let topic = StateTopic::new(cluster, Str::from_static("lines"));
    topic.end_offsets(vec![0], false).await.expect("an offset")[&0]
}

/// The status of the source's task, with Ottla's fields or without.
async fn task_status(world: &World, query: &str) -> serde_json::Value {
    let path = format!("/connectors/in/tasks/0/status{query}");
    let (_, text) = world.ask(world.port("connect"), None, (Method::GET, &path), "").await;
    serde_json::from_str(&text).expect("JSON")
}

async fn create_topic(cluster: &Cluster, configs: Vec<(Str, Str)>) {
    let new = NewTopic { partitions: Some(1), configs, ..NewTopic::default() };
    StateTopic::new(cluster, Str::from_static("lines")).create(new).await.expect("a topic");
}

#[test]
fn three_kills_repeat_no_line() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        for round in 1..=4 {
            let settings = [PLAINTEXT, TRANSACTIONS[0], TRANSACTIONS[1]];
            let world = start(broker.start(), &settings, None).await;
            let expected = lines(100 * round);
            write_input(&world.env, &expected);
            let cluster = client(&world.env);
            if round == 1 {
                create_topic(&cluster, Vec::new()).await;
                create_source(&world, None, &[]).await;
            }
            assert_eq!(read_up_to(&cluster, &expected[expected.len() - 1]).await, expected);
            broker.kill();
        }
    });
}

#[test]
fn an_owner_needs_no_acl_and_gets_no_transactional_id_for_itself() {
    let sim = Sim::new(2);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &[&OF_USERS[..], &TRANSACTIONS].concat(), None).await;
        let node = super_user(&world.env);
        create_topic(&node, Vec::new()).await;
        allow(&node, "bob", 4, "lines").await;
        write_input(&world.env, &lines(100));
        let more = [("ottla.owner", "bob"), ("exactly.once.support", "required")];
        create_source(&world, Some("node:of node"), &more).await;
        assert_eq!(read_up_to(&node, "99").await, lines(100));
        assert!(end_offset(&node).await > 100, "a commit marker follows the lines");
        let request = (Method::GET, "/connectors/in/offsets");
        let (_, offsets) =
            world.ask(world.port("connect"), Some("node:of node"), request, "").await;
        assert!(offsets.contains(r#""position":290"#), "{offsets}");

        let id = Str::from_static("_ottla.job.connect-cluster-in-0");
        let line = "a.PlainLoginModule required username=bob password=\"of bob\";";
        let mut bob = node.config().clone();
        bob.security = bob.security.with(|it| (it == "sasl.jaas.config").then_some(line)).unwrap();
        let config = ProducerConfig { transactional_id: Some(id), ..ProducerConfig::default() };
        let producer = Producer::new(&Cluster::new(&world.env, bob), config);
        let taken = producer.init_transactions().await;
        let denied = ErrorCode::TransactionalIdAuthorizationFailed;
        assert!(matches!(taken, Err(Error::Refused { code, .. }) if code == denied), "{taken:?}");
    });
}

#[test]
fn a_running_source_becomes_exactly_once_when_the_brokers_allow_it() {
    let sim = Sim::new(3);
    let (broker, second) = (sim.node("broker"), sim.node("second"));
    sim.block_on(async {
        let replicas = ("transaction.state.log.replication.factor", "2");
        let world = start(broker.start(), &[PLAINTEXT, replicas], None).await;
        let cluster = client(&world.env);
        create_topic(&cluster, Vec::new()).await;
        write_input(&world.env, &lines(100));
        create_source(&world, None, &[]).await;
        assert_eq!(read_up_to(&cluster, "99").await, lines(100));
        assert_eq!(end_offset(&cluster).await, 100);
        assert_eq!(task_status(&world, "?expand=runtime").await["exactly_once"], false);
        let settings = [
            PLAINTEXT,
            replicas,
            ("node.id", "2"),
            ("process.roles", "broker"),
            ("listeners", "CLIENTS://:9092"),
            ("advertised.listeners", "CLIENTS://second:9092"),
        ];
        let _second = start_node(&second.start(), &settings).await;
        // Lines keep coming across the change.
        for count in 101..=400 {
            write_input(&world.env, &lines(count));
            world.env.sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(read_up_to(&cluster, "399").await, lines(400));
        assert!(end_offset(&cluster).await > 400, "commit markers are among the lines");
        assert_eq!(task_status(&world, "?expand=runtime").await["exactly_once"], true);
        assert_eq!(task_status(&world, "").await.get("exactly_once"), None);
    });
}

#[test]
fn a_tolerant_source_gets_past_a_record_that_the_broker_rejects() {
    let sim = Sim::new(4);
    let broker = sim.node("broker");
    sim.block_on(async {
        let settings = [PLAINTEXT, TRANSACTIONS[0], TRANSACTIONS[1]];
        let world = start(broker.start(), &settings, None).await;
        let cluster = client(&world.env);
        create_topic(&cluster, vec![("max.message.bytes".into(), "2000".into())]).await;
        let mut input = lines(10);
        input.insert(5, "x".repeat(3_000));
        write_input(&world.env, &input);
        create_source(&world, None, &[("errors.tolerance", "all")]).await;
        assert_eq!(read_up_to(&cluster, "9").await, lines(10));
    });
}
