//! What a node serves over HTTP, to users of its broker.

mod accidents;
mod adoption;
mod balancing;
mod bearer;
mod commands;
mod conditions;
mod connector_configs;
mod declarations;
mod denied_copies;
mod dependents;
mod exactly_once;
mod expired_groups;
mod forwarding;
mod held_jobs;
mod hidden_settings;
mod history;
mod hosting;
mod java_plugins;
mod job_health;
mod job_list;
mod job_records;
mod lag_problems;
mod listeners;
mod logins;
mod mirror_settings;
mod namesakes;
mod observer;
mod pages;
mod permissions;
mod problem_list;
mod read_rules;
mod record_errors;
mod recovering;
mod resets;
mod restored_queries;
mod risks;
mod scrape;
mod secrets;
mod standard_port;
mod standby;
mod tenant_services;
mod tenants;
mod trash;

use client_core::{AclRule, Admin, ClientConfig, Cluster, ResourcePattern, Security};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Sim};
use node::Loggers;
use node::Node;
use node::NodeOptions;
use rcgen::{CertificateParams, KeyPair};
use service::Services;
use web::client::{ClientRequest, ClientResponse, ask_over};
use web::{Credentials, HeaderMap, Method, header};
use wire::Str;

use super::SERVICES;

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=node password=\"of node\" user_node=\"of node\" \
                     user_alice=\"of alice\" user_bob=\"of bob\";";
/// The settings of a node whose users log in.
const OF_USERS: [(&str, &str); 8] = [
    ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("listener.name.clients.plain.sasl.jaas.config", USERS),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:node"),
    ("controller.quorum.bootstrap.servers", ""),
    ("controller.quorum.voters", "1@broker:9093"),
];
const PLAINTEXT: (&str, &str) =
    ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT");
const LIMIT: std::time::Duration = std::time::Duration::from_secs(60);

struct World {
    env: Env,
    node: Node,
    services: Services,
    tls: Option<tls::Connector>,
}

/// A node with these settings, and what it serves over HTTP.
async fn start(env: Env, more: &[(&str, &str)], tls: Option<tls::Connector>) -> World {
    let (config, node) = start_node(&env, more).await;
    let services =
        Services::start(SERVICES, &env, &config, &node, &Loggers::none()).await.expect("services");
    World { env, node, services, tls }
}

async fn start_node(env: &Env, more: &[(&str, &str)]) -> (ServerConfig, Node) {
    let options = node_options(more);
    let config = options.config.clone();
    (config, Box::pin(Node::start(env, options)).await.expect("the node starts"))
}

fn node_options(more: &[(&str, &str)]) -> NodeOptions {
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("listeners", "CLIENTS://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "CLIENTS://broker:9092,CONTROLLER://broker:9093"),
        ("inter.broker.listener.name", "CLIENTS"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.bootstrap.servers", "broker:9093"),
        ("log.dirs", "/data"),
        ("offsets.topic.replication.factor", "1"),
        // One broker then has no transactions, and no markers between its records, unless a test asks.
        ("transaction.state.log.replication.factor", "3"),
        ("group.initial.rebalance.delay.ms", "0"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    for (name, value) in more {
        settings.set(*name, *value, Origin::CommandLine);
    }
    service_config::join();
    let config = ServerConfig::new(settings).expect("a configuration");
    NodeOptions { config, cluster_id: None, data_threads: 1, loggers: Loggers::none() }
}

impl World {
    fn urls(&self, name: &str) -> Vec<&str> {
        self.services.urls().filter(|(it, _)| it.name == name).map(|(_, url)| url).collect()
    }

    fn port(&self, name: &str) -> u16 {
        web::client::Target::parse(self.urls(name)[0]).expect("a URL").port
    }

    async fn ask(
        &self,
        port: u16,
        user: Option<&str>,
        (method, target): (Method, &str),
        body: &str,
    ) -> (u16, String) {
        let mut headers = HeaderMap::new();
        let json = "application/json".parse().expect("a value");
        headers.insert(header::CONTENT_TYPE, json);
        if let Some(user) = user {
            let user = Credentials::parse(user).expect("a name and a password");
            headers.insert(header::AUTHORIZATION, user.header());
        }
        let question = ClientRequest {
            method,
            target: target.to_owned(),
            headers,
            body: bytes::Bytes::copy_from_slice(body.as_bytes()),
        };
        let asked = ask_over(&self.env, self.tls.as_ref(), ("localhost", port), question, LIMIT);
        let ClientResponse { status, body, .. } = asked.await.expect("an answer");
        (status, String::from_utf8_lossy(&body).into_owned())
    }
}

/// Lets a user do something with a topic: 3 is to read, 4 to write.
async fn allow(cluster: &Cluster, user: &str, operation: i8, topic: &'static str) {
    let pattern =
        ResourcePattern { resource_type: 2, name: Str::from_static(topic), pattern_type: 3 };
    let rule = AclRule {
        principal: Str::copy_from(&format!("User:{user}")),
        host: Str::from_static("*"),
        operation,
        permission: 3,
    };
    Admin::new(cluster).create_acls(&pattern, &[rule]).await.expect("an ACL");
}

#[test]
fn users_of_the_broker_log_in_and_have_their_own_rights() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &OF_USERS, None).await;
        let mut admin = ClientConfig::new("broker:9092", "test").expect("an address");
        let line = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username=node password=\"of node\";";
        let security =
            Security::new("SASL_PLAINTEXT", tls::Settings::default(), "PLAIN", "", Some(line));
        admin.security = security.expect("a login");
        let admin = Cluster::new(&world.env, admin);
        allow(&admin, "alice", 4, "orders").await;
        allow(&admin, "alice", 3, "orders").await;

        let schemas = world.port("schemas");
        let register = (Method::POST, "/subjects/orders-value/versions");
        let schema = r#"{"schema":"\"string\""}"#;
        let asked = world.ask(schemas, None, register.clone(), schema).await;
        assert_eq!(asked, (401, r#"{"error_code":401,"message":"Unauthorized"}"#.to_owned()));
        let asked = world.ask(schemas, Some("alice:of bob"), register.clone(), schema).await;
        assert_eq!(asked.0, 401);
        let (alice, bob) = (Some("alice:of alice"), Some("bob:of bob"));
        let asked = world.ask(schemas, bob, register.clone(), schema).await;
        let denied = "User is denied operation Write on subject 'orders-value'";
        assert_eq!(asked, (403, format!("{{\"error_code\":40301,\"message\":\"{denied}\"}}")));
        let asked = world.ask(schemas, alice, register, schema).await;
        assert_eq!(asked.0, 200, "{}", asked.1);
        for (user, status, subjects) in [(alice, 200, "[\"orders-value\"]"), (bob, 403, "[]")] {
            let asked = world.ask(schemas, user, (Method::GET, "/schemas/ids/1"), "").await;
            assert_eq!(asked.0, status, "{}", asked.1);
            let asked = world.ask(schemas, user, (Method::GET, "/subjects"), "").await;
            assert_eq!(asked, (200, subjects.to_owned()));
            // Only who may change the cluster may change the registry.
            let level = (Method::PUT, "/config");
            let asked = world.ask(schemas, user, level, r#"{"compatibility":"NONE"}"#).await;
            assert_eq!(asked.0, 403, "{}", asked.1);
        }

        let rest = world.port("rest");
        let node = Some("node:of node");
        let asked = world.ask(rest, node, (Method::GET, "/v3/clusters"), "").await;
        assert_eq!(asked.0, 200, "{}", asked.1);
        let cluster = world.node.cluster_id().to_string();
        let topics = format!("/v3/clusters/{cluster}/topics");
        let topic = r#"{"topic_name":"orders","partitions_count":1,"replication_factor":1}"#;
        assert_eq!(world.ask(rest, alice, (Method::POST, &topics), topic).await.0, 403);
        let asked = world.ask(rest, node, (Method::POST, &topics), topic).await;
        assert_eq!(asked.0, 201, "{}", asked.1);
        let records = format!("{topics}/orders/records");
        // The proxy shows the registry who asks.
        let record = r#"{"value":{"schema_id":1,"data":"one"}}"#;
        for (user, status) in [(alice, 200), (bob, 403)] {
            let asked = world.ask(rest, user, (Method::POST, &records), record).await;
            let told = asked.1.contains(&format!("\"error_code\":{status}"));
            assert!(told, "{} {}", asked.0, asked.1);
        }
    });
}

/// A connector without an owner has the node's own permissions.
#[test]
fn who_may_alter_the_cluster_may_have_connectors() {
    check_connectors(&OF_USERS, "");
}

fn check_connectors(settings: &[(&str, &str)], registry_url: &str) {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), settings, None).await;
        let port = world.port("connect");
        let list = (Method::GET, "/connectors");
        let (alice, node) = (Some("alice:of alice"), Some("node:of node"));
        assert_eq!(world.ask(port, None, list.clone(), "").await.0, 401);
        assert_eq!(world.ask(port, Some("node:of bob"), list.clone(), "").await.0, 401);
        assert_eq!(world.ask(port, node, list.clone(), "").await, (200, "[]".to_owned()));
        world.env.files().write_atomically("/in", b"one\n").expect("a file");
        let source = r#"{"name":"src","config":{"connector.class":"FileStreamSource","file":"/in",
            "topic":"lines","value.converter":"io.confluent.connect.avro.AvroConverter",
            "value.converter.schema.registry.url":"URL"}}"#;
        let source = &source.replace("URL", registry_url);
        let create = (Method::POST, "/connectors");
        assert_eq!(world.ask(port, alice, create.clone(), source).await.0, 403);
        let created = world.ask(port, node, create, source).await;
        assert_eq!(created.0, 201, "{}", created.1);
        assert_eq!(world.ask(port, alice, list, "").await, (200, "[]".to_owned()));
        // It logs in to the broker and to the registry.
        let mut told = String::new();
        for _ in 0..600 {
            let offsets = (Method::GET, "/connectors/src/offsets");
            told = world.ask(port, node, offsets, "").await.1;
            if told.contains("\"position\":4") {
                return;
            }
            world.env.sleep(std::time::Duration::from_millis(100)).await;
        }
        let status = (Method::GET, "/connectors/src/status");
        panic!("{told} {}", world.ask(port, node, status, "").await.1);
    });
}

#[test]
fn a_node_with_tls_only_serves_https() {
    let params = CertificateParams::new(vec!["broker".to_owned(), "localhost".to_owned()]);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.expect("parameters").self_signed(&key).expect("a certificate").pem();
    let key = key.serialize_pem();
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let settings = [
            ("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:PLAINTEXT"),
            ("ssl.keystore.key", &*key),
            ("ssl.keystore.certificate.chain", &certificate),
            ("schema.registry.listeners", "https://localhost:8081"),
            ("rest.proxy.listeners", "https://localhost:8082"),
        ];
        let trust =
            |name: &str| (name == "ssl.truststore.certificates").then(|| certificate.clone());
        let tls = tls::Connector::new(tls::Settings::new(trust));
        let world = start(broker.start(), &settings, Some(tls)).await;
        assert_eq!(world.urls("schemas"), ["https://127.0.0.1:8081"]);
        let schema = r#"{"schema":"\"string\""}"#;
        let register = (Method::POST, "/subjects/orders-value/versions");
        let asked = world.ask(8081, None, register, schema).await;
        assert_eq!(asked.0, 200, "{}", asked.1);
        let asked = world.ask(8082, None, (Method::GET, "/v3/clusters"), "").await;
        assert!(asked.1.contains("\"self\":\"https://localhost:8082/v3/clusters"), "{}", asked.1);
    });
}

#[test]
fn a_tls_listener_without_a_host_is_reached_by_the_name_of_the_host() {
    // That is `localhost` in the simulator. The certificate has no IP address.
    let params = CertificateParams::new(vec!["localhost".to_owned()]).expect("parameters");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let settings = [
            ("advertised.listeners", "CLIENTS://:9092,CONTROLLER://broker:9093"),
            ("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:PLAINTEXT"),
            ("ssl.keystore.key", &*key.serialize_pem()),
            ("ssl.keystore.certificate.chain", &certificate),
            ("ssl.truststore.certificates", &certificate),
        ];
        let world = start(broker.start(), &settings, None).await;
        for (port, target) in [(8081, "/subjects"), (8082, "/topics"), (8083, "/connectors")] {
            let (status, body) = world.ask(port, None, (Method::GET, target), "").await;
            assert_eq!(status, 200, "{target}: {body}");
        }
    });
}

#[test]
fn services_reach_their_broker_whatever_it_advertises() {
    let params = CertificateParams::new(vec!["outside".to_owned()]).expect("parameters");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    let key = key.serialize_pem();
    let with_tls = vec![
        ("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.key", key.as_str()),
        ("ssl.keystore.certificate.chain", certificate.as_str()),
        ("ssl.truststore.certificates", certificate.as_str()),
    ];
    for (advertised, mut settings, user) in [
        ("CLIENTS://localhost:19092,CONTROLLER://broker:9093", vec![PLAINTEXT], None),
        ("CLIENTS://outside:9092,CONTROLLER://broker:9093", with_tls, None),
        ("CLIENTS://outside:1,CONTROLLER://broker:9093", OF_USERS.to_vec(), Some("node:of node")),
    ] {
        settings.push(("advertised.listeners", advertised));
        let sim = Sim::new(1);
        let broker = sim.node("broker");
        sim.block_on(async {
            let world = start(broker.start(), &settings, None).await;
            let register = (Method::POST, "/subjects/s/versions");
            let (status, body) = world.ask(8081, user, register, r#"{"schema":"\"int\""}"#).await;
            assert_eq!(status, 200, "{advertised}: {body}");
            for (port, target) in [(8082, "/topics"), (8083, "/connectors")] {
                let (status, body) = world.ask(port, user, (Method::GET, target), "").await;
                assert_eq!(status, 200, "{advertised}, {target}: {body}");
            }
        });
    }
}

#[test]
fn no_service_is_a_way_around_client_certificates_unless_that_is_allowed() {
    let params = CertificateParams::new(vec!["broker".to_owned()]).expect("parameters");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    let key = key.serialize_pem();
    let required = ("ssl.client.auth", "required");
    let per_listener = ("listener.name.clients.ssl.client.auth", "required");
    let acls = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let allow = ("allow.everyone.if.no.acl.found", "true");
    let opt_in = ("authentication.method", "NONE");
    let beside_plaintext = vec![
        required,
        ("listeners", "CLIENTS://:9092,CONTROLLER://:9093,OPEN://127.0.0.1:9094"),
        ("advertised.listeners", "CLIENTS://broker:9092,CONTROLLER://broker:9093,OPEN://a:9094"),
        ("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:PLAINTEXT,OPEN:PLAINTEXT"),
    ];
    for (more, expected) in [
        (beside_plaintext, false),
        (vec![required], false),
        (vec![per_listener], false),
        (vec![required, acls, allow, opt_in], true),
    ] {
        let sim = Sim::new(1);
        let broker = sim.node("broker");
        sim.block_on(async {
            let mut settings = vec![
                ("listener.security.protocol.map", "CLIENTS:SSL,CONTROLLER:PLAINTEXT"),
                ("ssl.keystore.key", &*key),
                ("ssl.keystore.certificate.chain", &*certificate),
                ("ssl.truststore.certificates", &*certificate),
            ];
            settings.extend(more.iter().copied());
            let world = start(broker.start(), &settings, None).await;
            for (name, target) in
                [("schemas", "/subjects"), ("rest", "/topics"), ("connect", "/connectors")]
            {
                let is_served = !world.urls(name).is_empty();
                assert_eq!(is_served, expected, "{name} with {more:?}");
                if is_served {
                    let asked = world.ask(world.port(name), None, (Method::GET, target), "").await;
                    assert_eq!(asked.0, 200, "{name} with {more:?}: {}", asked.1);
                }
            }
        });
    }
}

#[test]
fn who_cannot_be_let_in_is_not_served() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let settings = [
            ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("authentication.method", "BASIC"),
        ];
        let world = start(broker.start(), &settings, None).await;
        assert!(world.urls("schemas").is_empty() && world.urls("rest").is_empty());
        assert!(world.urls("connect").is_empty());
    });
}

/// Writes a record, and returns the code, the message and the errors of single records.
async fn produce(cluster: &Cluster, value: &'static [u8]) -> (i16, String, Vec<String>) {
    use wire::messages::ProduceRequest;
    use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};

    let mut batch = records::BatchBuilder::new(0);
    batch.push_key_value(-1, None, Some(b"\0\0\0\0\x01\x02a"));
    batch.push_key_value(-1, None, Some(value));
    let data = PartitionProduceData {
        records: Some(wire::Records::Bytes(batch.build())),
        ..PartitionProduceData::default()
    };
    let name = Str::from_static("orders");
    let topic =
        TopicProduceData { name, partition_data: vec![data], ..TopicProduceData::default() };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![topic],
        ..ProduceRequest::default()
    };
    let connection = cluster.any().await.expect("a connection");
    let response = connection.call_version(&request, 11, LIMIT).await.expect("an answer");
    let told = &response.responses[0].partition_responses[0];
    let errors = told.record_errors.iter().map(|error| {
        format!(
            "{} {}",
            error.batch_index,
            error.batch_index_error_message.as_deref().unwrap_or("")
        )
    });
    let message = told.error_message.as_deref().unwrap_or_default().to_owned();
    (told.error_code, message, errors.collect())
}

#[test]
fn a_topic_with_schemas_refuses_what_does_not_fit() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let settings = [
            ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("confluent.schema.registry.url", "http://127.0.0.1:8081"),
        ];
        let world = start(broker.start(), &settings, None).await;
        let schema = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}"#;
        let schema = serde_json::json!({ "schema": schema }).to_string();
        for subject in ["orders-value", "other-value"] {
            let other =
                schema.replace("Order", if subject == "orders-value" { "Order" } else { "Other" });
            let register = format!("/subjects/{subject}/versions");
            let asked = world.ask(8081, None, (Method::POST, &register), &other).await;
            assert_eq!(asked.0, 200, "{}", asked.1);
        }
        let client = ClientConfig::new("broker:9092", "test").expect("an address");
        let cluster = Cluster::new(&world.env, client);
        let configs = [
            ("confluent.value.schema.validation", "true"),
            (
                "confluent.value.subject.name.strategy",
                "io.confluent.kafka.serializers.subject.TopicNameStrategy",
            ),
            ("confluent.key.schema.validation", "false"),
            (
                "confluent.key.subject.name.strategy",
                "io.confluent.kafka.serializers.subject.RecordNameStrategy",
            ),
            ("schema.validation.strict", "true"),
        ];
        let topic = client_core::NewTopic {
            name: Str::from_static("orders"),
            partitions: Some(1),
            configs: configs
                .map(|(name, value)| (Str::from_static(name), Str::from_static(value)))
                .into(),
            ..client_core::NewTopic::default()
        };
        let created = Admin::new(&cluster).create_topics(vec![topic]).await.expect("an answer");
        assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");

        assert_eq!(produce(&cluster, b"\0\0\0\0\x01\x02b").await, (0, String::new(), vec![]));
        for (value, wrong) in [
            (&b"plain text"[..], "the value does not start with a schema ID"),
            (b"\0\0\0\0\x09\x02b", "schema 9 is not in Schema Registry"),
            (b"\0\0\0\0\x02\x02b", "schema 2 is not registered under subject 'orders-value'"),
            (
                b"\0\0\0\0\x01\x08b",
                "the value does not match schema 1: at id: unexpected end of record: 4 bytes \
                 expected, 1 remaining",
            ),
        ] {
            let (code, message, errors) = produce(&cluster, value).await;
            assert_eq!((code, errors), (87, vec![format!("1 {wrong}")]));
            assert_eq!(message, format!("record 1 of the batch: {wrong}"));
        }
        drop(world.services);
    });
}
