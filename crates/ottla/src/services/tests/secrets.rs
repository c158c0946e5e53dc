//! Who gets at stored secrets, the topics behind SQL's names, and fields that a rule encrypts.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, ConfigChange, StateTopic, UserLogins, Users};
use env::Sim;
use iceberg_catalog::{Call, Logins, Server, Source, Topics, Warehouse};
use log::MetaProperties;
use quorum_node::bootstrap::{FRESH_FEATURES, feature_records};
use quorum_node::{FormatOptions, InitialVoters};
use security::Operation::{Create, Describe, Read, Write};
use serde_json::json;
use system_topics::{ALERTS, SECRET_READERS};
use web::client::ClientRequest;
use web::{Handler, HeaderMap, Method, Route};
use wire::{Str, Uuid};

use super::permissions::super_user;
use super::tenant_services::{expect, standard_sql};
use super::{LIMIT, OF_USERS, World, allow, start};

const NODE: &str = "node:of node";
const ALICE: &str = "alice:of alice";
/// Longer than a service relies on a permission or a list of topics.
const CACHE_AGE: Duration = Duration::from_secs(6);

fn simulate(test: impl AsyncFnOnce(World, Cluster)) {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let more = [("connect.config.storage.topic", "pipelines")];
        let world = start(broker.start(), &[&OF_USERS[..], &more[..]].concat(), None).await;
        let admin = super_user(&world.env);
        Box::pin(test(world, admin)).await;
    });
}

async fn fill(admin: &Cluster, name: &'static str) {
    let topic = StateTopic::new(admin, Str::from_static(name));
    topic.ensure_compacted(1).await.unwrap();
    topic.append("k".into(), Some(r#"{"word":"sesame"}"#.into()), LIMIT).await.unwrap();
}

async fn sql(world: &World, user: &str, text: &str, expected: (u16, &str)) {
    expect(world, (user, "POST /ksql"), json!({"ksql": text}), expected).await;
}

#[test]
fn the_wildcard_reaches_secrets_only_for_a_listed_reader() {
    simulate(async |world, admin| {
        fill(&admin, ALERTS).await;
        allow(&admin, "alice", Read.code(), "*").await;
        let path = format!("/api/topics/{ALERTS}/records");
        let reads = async |user: &str| {
            world.env.sleep(CACHE_AGE).await;
            let asked = world.ask(world.port("console"), Some(user), (Method::GET, &path), "");
            asked.await.1.contains("sesame")
        };
        assert!(reads(NODE).await && !reads(ALICE).await);
        let listed = ConfigChange::Set(Str::from("User:bob;User:alice"));
        for (change, is_listed) in [(listed, true), (ConfigChange::Delete, false)] {
            let change = (Str::from(SECRET_READERS), change);
            Admin::new(&admin).alter_configs(4, &Str::new(), vec![change]).await.unwrap();
            assert_eq!(reads(ALICE).await, is_listed);
        }
    });
}

#[test]
fn an_administrators_agent_reads_no_secret_topic() {
    simulate(async |world, admin| {
        fill(&admin, ALERTS).await;
        let alias = format!(
            "CREATE STREAM receivers (word STRING) WITH (kafka_topic='{ALERTS}', value_format='JSON');"
        );
        sql(&world, NODE, &alias, (200, "")).await;
        for (tool, arguments) in [
            ("read_records", json!({"topic": ALERTS})),
            ("read_records", json!({"topic": "pipelines"})),
            (
                "query_sql",
                json!({"sql": format!("PRINT '{ALERTS}' FROM BEGINNING;"), "dialect": "ksql"}),
            ),
            ("query_sql", json!({"sql": format!("SELECT * FROM `{ALERTS}`;"), "dialect": "ksql"})),
            ("query_sql", json!({"sql": format!("SELECT * FROM \"{ALERTS}\";")})),
            ("query_sql", json!({"sql": "SELECT * FROM receivers;", "dialect": "ksql"})),
            ("query_sql", json!({"sql": "SELECT * FROM receivers ORDER BY word;"})),
            ("query_sql", json!({"sql": "SELECT MAX(word) FROM receivers;"})),
        ] {
            let params = json!({"name": tool, "arguments": arguments});
            let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
            let (port, call) = (world.port("console"), call.to_string());
            let (_, text) = world.ask(port, Some(NODE), (Method::POST, "/mcp"), &call).await;
            assert!(text.contains("holds secrets") && !text.contains("sesame"), "{call}: {text}");
        }
    });
}

#[test]
fn a_name_needs_the_permissions_of_the_topic_that_it_hides() {
    simulate(async |world, admin| {
        for topic in ["team.x", "orders", "Wages"] {
            fill(&admin, topic).await;
        }
        allow(&admin, "alice", Read.code(), "team.x").await;
        world.env.sleep(CACHE_AGE).await;
        let hides = (403, "would hide");
        for (name, expected) in [("orders", hides), ("wages", hides), ("later", (200, ""))] {
            let text = format!(
                "CREATE STREAM {name} (id INT) WITH (kafka_topic='team.x', value_format='JSON');"
            );
            sql(&world, ALICE, &text, expected).await;
        }
        standard_sql(&world, ALICE, "CREATE VIEW v AS SELECT 1 AS one;", (403, "quote the name"))
            .await;
        for text in ["INSERT INTO early (id) VALUES (1);", "CREATE STREAM c AS SELECT * FROM soon;"]
        {
            let name = if text.contains("early") { "early" } else { "soon" };
            let create = format!(
                "CREATE STREAM {name} (id INT) WITH (kafka_topic='team.x', value_format='JSON');"
            );
            sql(&world, ALICE, &create, (200, "")).await;
            // Caches a list without the topic.
            sql(&world, NODE, "INSERT INTO later (id) VALUES (0);", (400, "without key")).await;
            fill(&admin, name).await;
            sql(&world, NODE, text, (403, "hides the topic")).await;
        }
        fill(&admin, "later").await;
        world.env.sleep(CACHE_AGE).await;
        sql(&world, NODE, "INSERT INTO later (id) VALUES (1);", (403, "hides the topic")).await;
        sql(&world, ALICE, "EXPLAIN SELECT * FROM later;", (200, "")).await;
        sql(&world, NODE, "DROP STREAM later;", (200, "")).await;
    });
}

#[test]
fn a_denied_statement_changes_nothing() {
    simulate(async |world, admin| {
        fill(&admin, "t").await;
        for (operation, topic) in [(Write, "t"), (Create, "fresh"), (Describe, "fresh")] {
            allow(&admin, "alice", operation.code(), topic).await;
        }
        let table = |name: &str| {
            format!(
                "CREATE TABLE {name} (id STRING PRIMARY KEY, word STRING) WITH \
                 (kafka_topic='{name}', partitions=1, value_format='JSON');"
            )
        };
        sql(&world, NODE, &table("t"), (200, "")).await;
        standard_sql(&world, ALICE, "TRUNCATE t;", (403, "denied to Read")).await;
        sql(&world, ALICE, "DROP TABLE t DELETE TOPIC;", (403, "denied to Delete")).await;
        sql(&world, NODE, "DESCRIBE t;", (200, "")).await;
        sql(&world, ALICE, &table("fresh"), (403, "denied to Read")).await;
        sql(&world, NODE, "ASSERT NOT EXISTS TOPIC 'fresh';", (200, "")).await;
    });
}

#[test]
fn a_catalog_token_has_no_room_for_a_long_password() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let password = "x".repeat(500);
        let users = super::USERS.replace("of alice", &password);
        let more = [("listener.name.clients.plain.sasl.jaas.config", users.as_str())];
        let world = start(broker.start(), &[&OF_USERS[..], &more[..]].concat(), None).await;
        let issue = async |form: String| {
            let request = (Method::POST, "/v1/oauth/tokens");
            let (_, text) = world.ask(world.port("iceberg"), None, request, &form).await;
            let body: serde_json::Value = serde_json::from_str(&text).unwrap();
            body["access_token"].as_str().expect(&text).to_owned()
        };
        let login =
            format!("grant_type=client_credentials&client_id=alice&client_secret={password}");
        let token = issue(login).await;
        assert!(token.len() < password.len(), "{token}");
        let exchange = "urn:ietf:params:oauth:grant-type:token-exchange";
        issue(format!("grant_type={exchange}&subject_token={token}")).await;
    });
}

#[test]
fn a_catalog_token_does_not_work_while_its_user_is_disabled() {
    simulate(async |world, admin| {
        let issue = async |form: &str| {
            world.ask(world.port("iceberg"), None, (Method::POST, "/v1/oauth/tokens"), form).await
        };
        let login = "grant_type=client_credentials&client_id=alice&client_secret=of%20alice";
        let body: serde_json::Value = serde_json::from_str(&issue(login).await.1).unwrap();
        let exchange = format!(
            "grant_type=urn:ietf:params:oauth:grant-type:token-exchange&subject_token={}",
            body["access_token"].as_str().unwrap()
        );
        assert_eq!(issue(&exchange).await.0, 200);
        let (users, alice) = (client_core::Admin::new(&admin), "alice".into());
        users.disable_user(&alice, false).await.unwrap();
        world.env.sleep(Duration::from_secs(6)).await;
        assert_eq!(issue(&exchange).await.0, 401);
        users.enable_user(&alice).await.unwrap();
        world.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(issue(&exchange).await.0, 200);
    });
}

struct NoLocalUsers;

impl Topics for NoLocalUsers {
    fn is_current<'a>(&'a self, _: &'a Source) -> Call<'a, bool> {
        Box::pin(async { Ok(true) })
    }

    fn verifier(&self, _: &str) -> Option<Vec<u8>> {
        None
    }
}

/// Gets a token from a new server that cannot act as a user, as beside Apache Kafka's brokers.
async fn token_of_new_server(admin: &Cluster, form: String) -> String {
    let (env, client) = (admin.env(), ClientConfig::new("broker:9092", "test").unwrap());
    let logins = UserLogins {
        protocol: "SASL_PLAINTEXT".to_owned(),
        tls: tls::Settings::default(),
        mechanisms: vec!["PLAIN".to_owned()],
        subject_claim: None,
        node: None,
    };
    let users = Users::new(env, client, logins, |cluster, _| cluster.clone());
    let warehouse = Warehouse::built_in(env, "file:///lake").unwrap();
    let server =
        Server::new(admin, warehouse, Logins::Users(Box::new(users)), Box::new(NoLocalUsers));
    let server: Arc<dyn Handler> = Arc::new(server);
    let route = Route::local(env.clone(), Arc::downgrade(&server), "127.0.0.1:1".parse().unwrap());
    let (target, headers) = ("/v1/oauth/tokens".to_owned(), HeaderMap::new());
    let request = ClientRequest { method: Method::POST, target, headers, body: form.into() };
    let response = route.exchange(request).await.unwrap();
    let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(response.status, 200, "{body}");
    body["access_token"].as_str().unwrap().to_owned()
}

#[test]
fn the_token_of_a_session_outlives_the_server_that_issued_it() {
    simulate(async |_world, admin| {
        let login = "grant_type=client_credentials&client_id=alice&client_secret=of%20alice";
        let token = token_of_new_server(&admin, login.to_owned()).await;
        let exchange = "urn:ietf:params:oauth:grant-type:token-exchange";
        token_of_new_server(&admin, format!("grant_type={exchange}&subject_token={token}")).await;
    });
}

async fn may_write(world: &World, topic: &str) -> bool {
    world.env.sleep(CACHE_AGE).await;
    let path = format!("/api/permissions?topic={topic}");
    let (_, text) = world.ask(world.port("console"), Some(ALICE), (Method::GET, &path), "").await;
    serde_json::from_str::<serde_json::Value>(&text).unwrap()["write"].as_bool().expect(&text)
}

#[test]
fn a_cluster_that_was_formatted_before_its_start_protects_secrets() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let (env, id) = (broker.start(), Uuid([7; 16]));
        let meta = MetaProperties::new("QkE4NkU0Q0ItNTY0Ny00QQ", 1, id);
        env.files().create_dir_all("/data").unwrap();
        env.files().write_atomically("/data/meta.properties", &meta.encode()).unwrap();
        let options = FormatOptions {
            node_id: 1,
            log_dirs: vec!["/data".into()],
            metadata_log_dir: "/data".into(),
            metadata_directory_id: id,
            initial_voters: InitialVoters::Static,
            bootstrap_records: feature_records(&FRESH_FEATURES).unwrap(),
        };
        quorum_node::format(&env, &options).unwrap();
        let world = start(env, &OF_USERS, None).await;
        allow(&super_user(&world.env), "alice", Write.code(), "*").await;
        assert!(may_write(&world, "orders").await && !may_write(&world, ALERTS).await);
    });
}

#[test]
fn resend_needs_write_on_some_topic() {
    simulate(async |world, admin| {
        for (operation, topic) in [(Read, "dead"), (Write, "orders")] {
            fill(&admin, topic).await;
            allow(&admin, "alice", operation.code(), topic).await;
            assert_eq!(may_write(&world, "*").await, operation == Write);
        }
    });
}

#[test]
fn an_agents_connector_selects_no_secret_topic() {
    simulate(async |world, _| {
        for (kind, class, more, expected) in [
            ("SINK", "FileStreamSink", "'topics'='a,pipelines'", "holds secrets"),
            ("SINK", "FileStreamSink", "'topics.regex'='.*alert.'", "holds secrets"),
            ("SOURCE", "MirrorSourceConnector", "'topics'='a, .*alert.'", "holds secrets"),
            ("SOURCE", "MirrorSourceConnector", "'tasks.max'='1'", "holds secrets"),
            ("SINK", "FileStreamSink", "'topics.regex'='a.*', 'file'='/out'", "connector_info"),
        ] {
            let text =
                format!("CREATE {kind} CONNECTOR c WITH ('connector.class'='{class}', {more});");
            let request = (Method::POST, "/api/sql/statements?agent=true");
            let body = json!({"sql": text}).to_string();
            let (_, response) = world.ask(world.port("console"), Some(NODE), request, &body).await;
            assert!(response.contains(expected), "{text}: {response}");
        }
    });
}

#[test]
fn neither_the_rest_proxy_nor_a_source_skips_the_rule_of_a_schema() {
    simulate(async |world, admin| {
        let send = async |service: &str, method: Method, path: &str, body: serde_json::Value| {
            world.ask(world.port(service), Some(NODE), (method, path), &body.to_string()).await.1
        };
        let rule = json!({"name": "pii", "type": "ENCRYPT", "mode": "WRITEREAD"});
        let config = json!({"defaultRuleSet": {"domainRules": [rule]}});
        send("schemas", Method::PUT, "/config", config).await;
        fill(&admin, "people").await;
        let path = format!("/v3/clusters/{}/topics/people/records", world.node.cluster_id());
        for value in [
            json!({"type": "AVRO", "schema": "\"string\"", "data": "secret"}),
            json!({"schema_id": 1, "data": "secret"}),
        ] {
            let response = send("rest", Method::POST, &path, json!({"value": value})).await;
            assert!(response.contains("'pii'"), "{response}");
        }

        world.env.files().write_atomically("/in", b"secret\n").unwrap();
        let source = json!({
            "connector.class": "FileStreamSource",
            "file": "/in",
            "topic": "lines",
            "value.converter": "io.confluent.connect.avro.AvroConverter",
            "errors.tolerance": "all",
        });
        expect(&world, (NODE, "PUT /connectors/c/config"), source, (201, "")).await;
        world.env.sleep(LIMIT).await;
        for part in ["FAILED", "'pii'"] {
            expect(&world, (NODE, "GET /connectors/c/status"), json!({}), (200, part)).await;
        }
    });
}
