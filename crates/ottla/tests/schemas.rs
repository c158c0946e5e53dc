//! The registry of schemas, by the transcripts in `tests/schemas`: requests, their answers, and what
//! stands in the topic then. The broker is one of ours, in a simulation.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Cluster, Consumer, ConsumerConfig, OffsetReset};
use config::StaticConfig;
use env::{Env, ListenOptions, Sim};
use registry::{Registry, Settings};
use service_config::RegistryConfig;
use wire::Str;

use crate::support;
use crate::transcript;

/// Everything in the topic, a record a line.
pub(crate) async fn topic(cluster: &Cluster) -> String {
    let config =
        ConsumerConfig { offset_reset: OffsetReset::Earliest, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(cluster, config);
    consumer.assign(&[(Str::from_static("_schemas"), 0)]);
    let mut lines = String::new();
    loop {
        let records = consumer.poll(Duration::from_secs(2)).await.expect("records");
        if records.is_empty() {
            return lines;
        }
        for record in records {
            let text = |bytes: Option<bytes::Bytes>| {
                bytes.map_or_else(
                    || "null".to_owned(),
                    |bytes| String::from_utf8_lossy(&bytes).into(),
                )
            };
            lines += &format!("{} {}\n", text(record.key), text(record.value));
        }
    }
}

fn new_registry(cluster: &Cluster) -> Registry {
    let (config, _) = RegistryConfig::new(&StaticConfig::new()).expect("defaults");
    Registry::new(cluster, Settings::new(&config).expect("settings"))
}

/// `> restart` reads the topic anew, `> topic` shows it.
fn play(text: &str) -> String {
    let sim = Sim::new(1);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let _node = support::start(&broker.start()).await;
        let cluster = support::client(&user.start());
        let mut registry = new_registry(&cluster);
        let played = transcript::play(text, async |request, body| match request {
            "restart" => {
                registry = new_registry(&cluster);
                String::new()
            }
            "topic" => topic(&cluster).await,
            request => transcript::ask(&registry, request, body).await,
        });
        played.await
    })
}

fn check(name: &str) {
    transcript::check(&format!("schemas/{name}"), play);
}

#[test]
fn schemas_are_registered_and_found() {
    check("register");
}

#[test]
fn a_registration_gives_the_guid_of_the_stored_schema() {
    check("guids");
}

#[test]
fn what_is_deleted_goes_in_two_steps() {
    check("delete");
}

#[test]
fn new_versions_have_to_be_compatible() {
    check("compatibility");
}

#[test]
fn contexts_modes_and_aliases_hold() {
    check("contexts");
}

#[test]
fn metadata_and_rules_are_kept_and_checked() {
    check("contracts");
}

#[test]
fn tags_stand_in_schemas() {
    check("tags");
}

#[test]
fn whatever_comes_is_answered() {
    check("refusals");
}

/// A registry that others reach by the name of its machine.
async fn serve(env: &Env, host_name: &str) -> Registry {
    serve_with(env, host_name, "_schemas").await
}

async fn serve_with(env: &Env, host_name: &str, topic: &str) -> Registry {
    let (config, _) = RegistryConfig::new(&StaticConfig::new()).expect("defaults");
    let mut settings = Settings::new(&config).expect("settings");
    settings.host_name = host_name.to_owned();
    (settings.topic, settings.group_id) = (topic.to_owned(), topic.to_owned());
    let registry = Registry::new(&support::client(env), settings);
    let address = SocketAddr::from(([0, 0, 0, 0], 8081));
    let port = env.network().bind(address, &ListenOptions::default()).expect("a port");
    let listener = port.listen().expect("a listener");
    let handler = Arc::new(registry.clone());
    drop(env.spawn("schemas", web::serve(env.clone(), listener, Default::default(), handler)));
    registry.serves_at("http", 8081);
    registry
}

#[test]
fn an_exporter_copies_schemas_to_another_registry() {
    let sim = Sim::new(5);
    let [broker, a, b] = ["broker", "a", "b"].map(|name| sim.node(name));
    sim.block_on(async {
        let settings =
            [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
        let (env_a, env_b) = (a.start(), b.start());
        let _node = support::start_with(&broker.start(), &settings).await;
        let original = serve(&env_a, "a").await;
        // The topic makes it another registry, although the cluster is the same.
        let copy = serve_with(&env_b, "b", "_copies").await;
        let ask = async |registry: &Registry, request: &str, body: &str| {
            transcript::ask(registry, request, body).await
        };
        let int = r#"{"schema": "\"int\""}"#;
        let list = r#"{"schema": "{\"type\":\"array\",\"items\":\"E\"}",
            "references": [{"name": "E", "subject": "e", "version": 1}]}"#;
        let sort = r#"{"schema": "{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"A\"]}"}"#;
        for (subject, schema) in [("x", int), ("e", sort), ("l", list)] {
            let made = ask(&original, &format!("POST /subjects/{subject}/versions"), schema).await;
            assert!(made.starts_with("200"), "{made}");
        }
        let exporter = r#"{"name": "all", "contextType": "CUSTOM", "context": "near",
            "subjects": ["e", "l"], "config": {"schema.registry.url": "http://b:8081"}}"#;
        assert_eq!(ask(&original, "POST /exporters", exporter).await, r#"200 {"name":"all"}"#);
        env_a.sleep(Duration::from_secs(30)).await;
        let status = ask(&original, "GET /exporters/all/status", "").await;
        assert!(status.contains(r#""state":"RUNNING""#), "{status}");
        assert_eq!(ask(&copy, "GET /subjects", "").await, r#"200 [":.near:e",":.near:l"]"#);
        let same = ask(&copy, "GET /subjects/:.near:l/versions/1", "").await;
        assert!(same.contains(r#""id":3"#) && same.contains(r#""subject":":.near:e""#), "{same}");
        // What is new follows by itself, what is deleted goes.
        ask(&original, "DELETE /subjects/l", "").await;
        let longer = sort.replace(r#"\"A\""#, r#"\"A\",\"B\""#);
        let made = ask(&original, "POST /subjects/e/versions", &longer).await;
        assert_eq!(made, r#"200 {"id":4}"#);
        env_a.sleep(Duration::from_secs(30)).await;
        assert_eq!(ask(&copy, "GET /subjects/:.near:e/versions", "").await, "200 [1,2]");
        assert_eq!(ask(&copy, "GET /subjects", "").await, r#"200 [":.near:e"]"#);
        assert_eq!(ask(&original, "PUT /exporters/all/pause", "").await, r#"200 {"name":"all"}"#);
        // What is deleted for ever meanwhile goes when it runs again.
        for request in
            ["DELETE /subjects/e/versions/2", "DELETE /subjects/e/versions/2?permanent=true"]
        {
            assert_eq!(ask(&original, request, "").await, "200 2");
        }
        env_a.sleep(Duration::from_secs(30)).await;
        assert_eq!(ask(&copy, "GET /subjects/:.near:e/versions", "").await, "200 [1,2]");
        ask(&original, "PUT /exporters/all/resume", "").await;
        env_a.sleep(Duration::from_secs(30)).await;
        let left = ask(&copy, "GET /subjects/:.near:e/versions?deleted=true", "").await;
        assert_eq!(left, "200 [1]");
        assert_eq!(ask(&original, "PUT /exporters/all/pause", "").await, r#"200 {"name":"all"}"#);
        let refused = ask(&original, "POST /exporters", exporter).await;
        assert_eq!(
            refused,
            r#"409 {"error_code":40960,"message":"Exporter 'all' already exists"}"#
        );
        assert_eq!(ask(&original, "DELETE /exporters/all", "").await, "204");
        assert_eq!(ask(&original, "GET /exporters", "").await, "200 []");
    });
}

#[test]
fn exporters_run_on_when_another_registry_takes_over() {
    let sim = Sim::new(4);
    let [broker, a, b, c] = ["broker", "a", "b", "c"].map(|name| sim.node(name));
    sim.block_on(async {
        let settings =
            [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
        let _node = support::start_with(&broker.start(), &settings).await;
        let (env_a, env_b, env_c) = (a.start(), b.start(), c.start());
        let first = serve(&env_a, "a").await;
        let second = serve(&env_b, "b").await;
        let copy = serve_with(&env_c, "c", "_copies").await;
        for registry in [&first, &second] {
            registry.open().await.expect("the topic");
        }
        env_b.sleep(Duration::from_secs(10)).await;
        // The second registry hears nothing of the exporter: requests go to the one that writes.
        let exporter = r#"{"name": "all", "contextType": "NONE",
            "config": {"schema.registry.url": "http://c:8081"}}"#;
        let made = transcript::ask(&first, "POST /exporters", exporter).await;
        assert_eq!(made, r#"200 {"name":"all"}"#);
        a.kill();
        let schema = r#"{"schema": "\"int\""}"#;
        let made = transcript::ask(&second, "POST /subjects/x/versions", schema).await;
        assert_eq!(made, r#"200 {"id":1}"#);
        env_b.sleep(Duration::from_secs(30)).await;
        assert_eq!(transcript::ask(&copy, "GET /subjects", "").await, r#"200 ["x"]"#);
    });
}

#[test]
fn when_the_registry_that_writes_dies_another_takes_over_at_once() {
    let sim = Sim::new(3);
    let [broker, a, b, c] = ["broker", "a", "b", "c"].map(|name| sim.node(name));
    sim.block_on(async {
        let settings =
            [("group.initial.rebalance.delay.ms", "0"), ("offsets.topic.replication.factor", "1")];
        let _node = support::start_with(&broker.start(), &settings).await;
        let (env_a, env_b, env_c) = (a.start(), b.start(), c.start());
        let first = serve(&env_a, "a").await;
        let second = serve(&env_b, "b").await;
        let third = serve(&env_c, "c").await;
        let register = async |registry: &Registry, subject: &str| {
            let request = format!("POST /subjects/{subject}/versions");
            let schema = format!(
                r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"{subject}\",\"size\":1}}"}}"#
            );
            transcript::ask(registry, &request, &schema).await
        };
        for registry in [&first, &second, &third] {
            registry.open().await.expect("the topic");
        }
        env_b.sleep(Duration::from_secs(10)).await;
        assert_eq!(register(&third, "one").await, r#"200 {"id":1}"#);
        assert_eq!(register(&first, "two").await, r#"200 {"id":2}"#);

        a.kill();
        let began = env_b.now();
        assert_eq!(register(&second, "three").await, r#"200 {"id":3}"#);
        // The others learn of it with their next heartbeat, and not when a session of 10 s ends.
        let took = env_b.now().duration_since(began);
        assert!(took < Duration::from_secs(5), "{took:?}");
        assert_eq!(register(&third, "four").await, r#"200 {"id":4}"#);
        let found = transcript::ask(&third, "GET /subjects", "").await;
        assert_eq!(found, r#"200 ["four","one","three","two"]"#);
    });
}

#[test]
fn ids_are_not_assigned_again_after_the_topic_is_deleted() {
    let sim = Sim::new(1);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let settings = [("deletion.protection.services.enable", "false")];
        let _node = support::start_with(&broker.start(), &settings).await;
        let cluster = support::client(&user.start());
        let (registry, post) = (new_registry(&cluster), "POST /subjects/s/versions");
        let first = transcript::ask(&registry, post, r#"{"schema": "\"int\""}"#).await;
        assert_eq!(first, r#"200 {"id":1}"#);
        client_core::Admin::new(&cluster).delete_topics(&["_schemas".into()]).await.unwrap();
        cluster.env().sleep(Duration::from_secs(10)).await;
        let second = transcript::ask(&registry, post, r#"{"schema": "\"long\""}"#).await;
        assert!(second.starts_with("200") && second != first, "{second}");
    });
}
