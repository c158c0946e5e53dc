//! No service is a way around the login of a Kafka listener.

#[allow(dead_code, reason = "the tests of amqp-server use the rest")]
#[path = "../../../../queues/amqp-server/tests/server/peer.rs"]
pub(super) mod peer;

use client_core::{
    AclRule, Admin, ClientConfig, Cluster, NewTopic, ResourcePattern, ScramChange, acl,
};
use env::Sim;
use job_status::JobState;
use security::ScramHash;
use serde_json::json;
use web::Method;
use wire::Str;

use self::peer::Peer;
use super::permissions::super_user;
use super::tenant_services::expect;
use super::tenants::{jobs_of, with_tenants};
use super::{LIMIT, PLAINTEXT, USERS, World, allow, check_connectors, produce, start};

/// Users log in at LOGIN. The node itself has no password, and is anonymous at CLIENTS.
const MIXED: [(&str, &str); 7] = [
    ("listeners", "CLIENTS://:9092,CONTROLLER://:9093,LOGIN://:9094"),
    ("advertised.listeners", "CLIENTS://broker:9092,CONTROLLER://broker:9093,LOGIN://broker:9094"),
    (
        "listener.security.protocol.map",
        "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
    ),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("listener.name.login.plain.sasl.jaas.config", USERS),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS;User:node"),
];
pub(super) const AMQP: [(&str, &str); 4] = [
    ("amqp.listeners", "amqp://127.0.0.1:5672"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
];
const ACCESS_REFUSED: u16 = 403;

fn anonymous(world: &World) -> Cluster {
    Cluster::new(&world.env, ClientConfig::new("broker:9092", "test").unwrap())
}

/// Logs in with AMQP and at its management API, which have to agree.
async fn amqp_accepts(world: &World, name: &str, password: &str) -> bool {
    let peer = Peer::dial(&world.env, ([127, 0, 0, 1], 5672).into()).await;
    let refusal = peer.open(name, password, "/").await.err();
    let login = format!("{name}:{password}");
    let (status, _) = world.ask(15672, Some(&login), (Method::GET, "/api/whoami"), "").await;
    match (refusal, status) {
        (None, 200) => true,
        (Some(ACCESS_REFUSED), 401) => false,
        other => panic!("{login}: {other:?}"),
    }
}

#[test]
fn every_service_authenticates_if_one_listener_does() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &[&MIXED[..], &AMQP].concat(), None).await;
        let mut checked = Vec::new();
        for (service, url) in world.services.urls() {
            let path = match service.name {
                "amqp" if url.starts_with("amqp:") => continue,
                "amqp" => "/api/overview",
                "schemas" => "/subjects",
                "rest" => "/topics",
                "console" => "/api/topics",
                "connect" => "/connectors",
                "sql" => "/info",
                "iceberg" => "/v1/config",
                other => panic!("the service {other} needs a path here"),
            };
            let port = web::client::Target::parse(url).unwrap().port;
            for (login, expected) in [
                (None, 401),
                (Some("node:wrong"), 401),
                (Some("ottla-process:wrong"), 401),
                (Some("node:of node"), 200),
            ] {
                let (status, body) = world.ask(port, login, (Method::GET, path), "").await;
                assert_eq!(status, expected, "{url}{path} as {login:?}: {body}");
            }
            checked.push(service.name);
        }
        assert_eq!(checked, ["schemas", "rest", "console", "connect", "sql", "amqp", "iceberg"]);
        assert!(amqp_accepts(&world, "alice", "of alice").await);
        assert!(!amqp_accepts(&world, "alice", "wrong").await);
        assert!(!amqp_accepts(&world, "guest", "guest").await);
    });
}

#[test]
fn a_connector_uses_the_registry_of_a_node_without_a_password() {
    check_connectors(&MIXED, "");
    check_connectors(&MIXED, "http://localhost:8081");
}

/// The node logs in at CLIENTS, and anybody is anonymous at OPEN.
const NODE_WITH_PASSWORD: [(&str, &str); 3] = [
    ("listeners", "CLIENTS://:9092,CONTROLLER://:9093,OPEN://:9094"),
    ("advertised.listeners", "CLIENTS://broker:9092,CONTROLLER://broker:9093,OPEN://broker:9094"),
    (
        "listener.security.protocol.map",
        "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT",
    ),
];

#[test]
fn jobs_from_before_the_logins_keep_the_permissions_of_the_anonymous_user() {
    const NODE: &str = "node:of node";
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    let source = |topic: &str| json!({"connector.class": "FileStreamSource", "file": format!("/{topic}"), "topic": topic});
    sim.block_on(async {
        let settings = [&super::OF_USERS[..], &NODE_WITH_PASSWORD].concat();
        let open = [("authentication.method", "NONE"), ("super.users", "User:node;User:ANONYMOUS")];
        let world = start(broker.start(), &[&settings[..], &open].concat(), None).await;
        for topic in ["allowed", "denied"] {
            world.env.files().write_atomically(format!("/{topic}"), b"").unwrap();
            let put = format!("PUT /connectors/{topic}/config");
            expect(&world, (NODE, &put), source(topic), (201, "")).await;
        }
        let script = "CREATE STREAM a (id INT) WITH (kafka_topic='a', value_format='JSON', \
                      partitions=1); CREATE STREAM b AS SELECT * FROM a;";
        expect(&world, (NODE, "POST /ksql"), json!({"ksql": script}), (200, "")).await;
        allow(&super_user(&world.env), "ANONYMOUS", 2, "allowed").await;
        let World { node, services, .. } = world;
        services.stop().await;
        node.stop().await;
        broker.kill();

        let world = start(broker.start(), &settings, None).await;
        for topic in ["allowed", "denied", "new"] {
            world.env.files().write_atomically(format!("/{topic}"), b"one\n").unwrap();
        }
        expect(&world, (NODE, "PUT /connectors/new/config"), source("new"), (201, "")).await;
        world.env.sleep(4 * LIMIT).await;
        for (name, has_written) in [("allowed", true), ("denied", false), ("new", true)] {
            let offsets = format!("/connectors/{name}/offsets");
            let (_, text) = world.ask(8083, Some(NODE), (Method::GET, &offsets), "").await;
            assert_eq!(text.contains("\"position\":4"), has_written, "{name}: {text}");
        }
        let explain = json!({"ksql": "EXPLAIN CSAS_B_2;"});
        expect(&world, (NODE, "POST /ksql"), explain, (200, "for ANONYMOUS")).await;
    });
}

#[test]
fn a_deny_for_the_host_of_its_author_stops_a_running_query() {
    with_tenants(async |world| {
        let cluster = super_user(&world.env);
        for topic in ["a", "b"] {
            allow(&cluster, "bob", acl::ALL, topic).await;
        }
        let script = "CREATE STREAM a (id INT) WITH (kafka_topic='a', value_format='JSON', \
                      partitions=1); CREATE STREAM b WITH (kafka_topic='b') AS SELECT * FROM a;";
        expect(&world, ("bob:pw", "POST /ksql"), json!({"ksql": script}), (200, "")).await;
        let topic = ResourcePattern {
            resource_type: acl::TOPIC,
            name: Str::from_static("a"),
            pattern_type: acl::LITERAL,
        };
        for (host, is_running) in [("192.0.2.1", true), ("127.0.0.1", false)] {
            let rule = AclRule {
                principal: Str::from_static("User:bob"),
                host: Str::from_static(host),
                operation: acl::READ,
                permission: acl::DENY,
            };
            Admin::new(&cluster).create_acls(&topic, &[rule]).await.unwrap();
            world.env.sleep(LIMIT).await;
            let jobs = jobs_of(&world, "node:of node").await;
            let query = jobs.iter().find(|it| it.kind == "query").expect("the query");
            assert_eq!(query.state == JobState::Running, is_running, "{query:?}");
            let names_host = query.reason.as_ref().is_some_and(|it| it.contains(host));
            assert_eq!(names_host, !is_running, "{query:?}");
        }
    });
}

#[test]
fn a_node_without_a_password_validates_schemas_with_its_registry() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &MIXED, None).await;
        let register = (Method::POST, "/subjects/orders-value/versions");
        let schema = r#"{"schema":"\"string\""}"#;
        assert_eq!(world.ask(8081, Some("node:of node"), register, schema).await.0, 200);
        let topic = NewTopic {
            name: Str::from_static("orders"),
            partitions: Some(1),
            configs: vec![("confluent.value.schema.validation".into(), "true".into())],
            ..NewTopic::default()
        };
        let cluster = anonymous(&world);
        let created = Admin::new(&cluster).create_topics(vec![topic]).await.unwrap();
        assert!(created[0].1.is_ok(), "{created:?}");
        assert_eq!(produce(&cluster, b"\0\0\0\0\x01\x02b").await, (0, String::new(), vec![]));
    });
}

#[test]
fn amqp_without_logins_rejects_a_wrong_password_of_a_user_that_exists() {
    let by_choice = [&MIXED[..], &AMQP, &[("authentication.method", "NONE")]].concat();
    let without_sasl = [&[PLAINTEXT][..], &AMQP].concat();
    for (settings, has_alice) in [(without_sasl, false), (by_choice, true)] {
        let sim = Sim::new(1);
        let broker = sim.node("broker");
        sim.block_on(async {
            let world = start(broker.start(), &settings, None).await;
            let password = ScramChange::Upsert {
                mechanism: ScramHash::Sha256.code(),
                iterations: 4_096,
                salt: b"salt".to_vec(),
                salted_password: ScramHash::Sha256.salted("of ann", b"salt", 4_096),
            };
            let admin = Admin::new(&anonymous(&world));
            admin.alter_scram(&Str::from_static("ann"), vec![password]).await.unwrap();
            for (name, password, expected) in [
                ("guest", "guest", true),
                ("nobody", "anything", true),
                ("ann", "of ann", true),
                ("ann", "wrong", false),
                ("alice", "of alice", true),
                ("alice", "wrong", !has_alice),
            ] {
                assert_eq!(
                    amqp_accepts(&world, name, password).await,
                    expected,
                    "{name}:{password}"
                );
            }
        });
    }
}
