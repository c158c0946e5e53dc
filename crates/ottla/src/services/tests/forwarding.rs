//! On three hosts whose services listen only on localhost, each service works through any node.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_core::{
    AclRule, Admin, ClientConfig, Cluster, ConfigChange, ResourcePattern, Security, UserLogins,
};
use env::{Env, Sim};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};
use service::{Forwarding, Host, NodeHost, Running, Service, Services};
use web::client::{Client, ClientRequest, StreamedResponse};
use web::{Authorization, Credentials, Handler, HeaderMap, Method, Nodes};
use wire::Str;
use wire::extension::Extension as _;
use wire::extensions::{ServiceRequest, ServiceResponse};
use wire::messages::DescribeClusterRequest;

use super::permissions::super_user;
use super::tenant_services::{ACME, sink};
use super::{LIMIT, OF_USERS, World, start};

/// The first is the only controller.
const HOSTS: [&str; 3] = ["broker", "second", "third"];
const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=node password=\"of node\" user_node=\"of node\" user_eve=pw \
                     \"user_acme/admin\"=pw;";
const NODE: &str = "node:of node";
const SALES: &str = "
    CREATE TABLE sales (id int PRIMARY KEY, shop text, amount int) WITH (partitions = 3, format = 'json');
    CREATE MATERIALIZED VIEW totals WITH (parallelism = 3) AS
      SELECT shop, sum(amount) AS total FROM sales GROUP BY shop;
    INSERT INTO sales VALUES (1, 'north', 7);
    REFRESH MATERIALIZED VIEW totals;";

pub(super) async fn start_host(env: Env, index: usize, more: &[(&str, &str)]) -> World {
    let (id, address) = ((index + 1).to_string(), format!("CLIENTS://{}:9092", HOSTS[index]));
    let mut settings = OF_USERS.to_vec();
    settings.extend([
        ("node.id", &*id),
        ("super.users", "User:node;User:ANONYMOUS"),
        ("listener.name.clients.plain.sasl.jaas.config", USERS),
        ("default.replication.factor", "3"),
        ("offsets.topic.replication.factor", "3"),
        ("offsets.topic.num.partitions", "3"),
        ("transaction.state.log.replication.factor", "3"),
        ("transaction.state.log.num.partitions", "3"),
    ]);
    if index > 0 {
        settings.extend([
            ("process.roles", "broker"),
            ("listeners", "CLIENTS://:9092"),
            ("advertised.listeners", &*address),
        ]);
    }
    settings.extend_from_slice(more);
    let trust = more.iter().find(|it| it.0 == "ssl.truststore.certificates").map(|it| {
        tls::Connector::new(tls::Settings::new(|name| (name == it.0).then(|| it.1.to_owned())))
    });
    Box::pin(start(env, &settings, trust)).await
}

/// The test also gets a function that starts a new process on a host.
pub(super) fn on_three_hosts(
    more: &[(&str, &str)],
    test: impl AsyncFnOnce(Vec<World>, &dyn Fn(usize) -> Env),
) {
    let sim = Sim::new(1);
    let hosts = HOSTS.map(|name| sim.node(name));
    sim.block_on(async {
        let mut worlds = Vec::new();
        for (index, host) in hosts.iter().enumerate() {
            worlds.push(start_host(host.start(), index, more).await);
        }
        let reboot = |index: usize| {
            hosts[index].kill();
            hosts[index].start()
        };
        Box::pin(test(worlds, &reboot)).await;
    });
}

async fn call(world: &World, service: &str, user: &str, request: &str, body: Value) -> Value {
    let (method, path) = request.split_once(' ').unwrap();
    let (target, body) = ((method.parse().unwrap(), path), body.to_string());
    let (status, text) = Box::pin(world.ask(world.port(service), Some(user), target, &body)).await;
    assert!(status < 300, "{user} {request}: {status} {text}");
    serde_json::from_str(&text).unwrap_or_default()
}

/// Runs statements in the console.
async fn sql(world: &World, user: &str, text: &str) -> String {
    let (target, body) = ((Method::POST, "/api/sql/stream"), json!({"sql": text}).to_string());
    let (_, lines) = Box::pin(world.ask(world.port("console"), Some(user), target, &body)).await;
    assert!(lines.ends_with("{\"end\":true}\n"), "{user} {text}: {lines}");
    lines
}

async fn read_view(world: &World, user: &str) {
    let rows = sql(world, user, "SELECT * FROM totals;").await;
    assert!(rows.contains("north"), "{rows}");
}

async fn use_each_node(worlds: &[World], user: &str) {
    sql(&worlds[0], user, SALES).await;
    let config = sink(&[("tasks.max", "3")]);
    for world in worlds {
        read_view(world, user).await;
        call(world, "console", user, "GET /api/registry/subjects", Value::Null).await;
        call(world, "console", user, "PUT /api/connect/connectors/c/config", config.clone()).await;
        world.env.sleep(Duration::from_secs(20)).await;
    }
    for (world, host) in worlds.iter().zip(HOSTS) {
        read_view(world, user).await;
        let status = call(world, "connect", user, "GET /connectors/c/status", Value::Null).await;
        assert!(status.to_string().contains(&format!("\"{host}:8083\"")), "{status}");
        let mut owned = 0;
        for task in 0..3 {
            let path = format!("/connectors/c/tasks/{task}/restart");
            call(world, "connect", user, &format!("POST {path}"), Value::Null).await;
            let path = format!("{path}?forward=false");
            let (code, _) = Box::pin(world.ask(8083, Some(user), (Method::POST, &path), "")).await;
            let is_here = status["tasks"][task]["worker_id"] == format!("{host}:8083").as_str();
            assert_eq!(code, if is_here { 204 } else { 409 }, "{host}: {path}");
            owned += usize::from(is_here);
        }
        assert!(owned < 3, "{status}");
    }
}

/// Each node's REST Proxy registers a schema, which two of the three registries must forward.
async fn produce_through_each_node(worlds: &[World], user: &str) {
    // A tenant has its own cluster ID.
    let clusters = call(&worlds[0], "rest", user, "GET /v3/clusters", Value::Null).await;
    let id = clusters["data"][0]["cluster_id"].as_str().unwrap();
    let topics = format!("POST /v3/clusters/{id}/topics");
    for (world, host) in worlds.iter().zip(HOSTS) {
        call(world, "rest", user, &topics, json!({"topic_name": host})).await;
        world.env.sleep(Duration::from_secs(1)).await;
        let record = json!({"value": {"type": "AVRO", "schema": "\"string\"", "data": "a"}});
        let produced = call(world, "rest", user, &format!("{topics}/{host}/records"), record).await;
        assert_eq!(produced["offset"], 0, "{produced}");
        let subjects = call(world, "schemas", user, "GET /subjects", Value::Null).await;
        assert!(subjects.to_string().contains(&format!("{host}-value")), "{subjects}");
    }
}

#[test]
fn with_default_listeners_users_and_tenants_use_any_node() {
    on_three_hosts(&[], async |worlds, _| {
        let tenant = [("tenant.acme.state", "active"), ("tenant.acme.super.users", "User:admin")];
        let changes =
            tenant.map(|(name, it)| (Str::from_static(name), ConfigChange::Set(it.into())));
        let admin = Admin::new(&super_user(&worlds[0].env));
        admin.alter_configs(4, &Str::new(), changes.into()).await.unwrap();
        use_each_node(&worlds, NODE).await;
        use_each_node(&worlds, ACME).await;
        produce_through_each_node(&worlds, NODE).await;
        produce_through_each_node(&worlds, ACME).await;
        let relay = vec![(Str::from_static(system_topics::SCHEMA_REQUESTS), 0)];
        let ends = admin.offsets(relay, -1, false).await.unwrap();
        assert!(ends.values().all(|end| matches!(end, Ok(0))), "the relay topic was used");
        for world in &worlds {
            let (status, _) =
                world.ask(8083, Some("eve:pw"), (Method::DELETE, "/connectors/c"), "").await;
            assert!(matches!(status, 403 | 404), "{status}");
        }
    });
}

const TABLES: usize = 6;

async fn ksql(world: &World, path: &str, text: &str) -> Value {
    Box::pin(call(world, "sql", NODE, &format!("POST {path}"), json!({"ksql": text}))).await
}

/// Reads each table through a node. Returns the servers of the queries, which have one each.
async fn servers_of_tables(world: &World) -> BTreeSet<String> {
    for n in 0..TABLES {
        let text = format!("SELECT total FROM t{n} WHERE page = 'home';");
        let rows = ksql(world, "/query", &text).await;
        assert!(rows.to_string().contains("[7]"), "{rows}");
    }
    let listed = ksql(world, "/ksql", "SHOW QUERIES EXTENDED;").await;
    let mut hosts = BTreeSet::new();
    for query in listed[0]["queryDescriptions"].as_array().unwrap() {
        let states = query["ksqlHostQueryStatus"].as_object().unwrap();
        assert!(states.values().eq([&json!("RUNNING")]), "{states:?}");
        hosts.extend(states.keys().cloned());
    }
    hosts
}

#[test]
fn queries_with_one_task_spread_over_the_nodes_and_leave_one_that_stops() {
    on_three_hosts(&[], async |mut worlds, _| {
        let mut text = "CREATE STREAM visits (page STRING KEY, seconds INT)
            WITH (KAFKA_TOPIC='visits', PARTITIONS=1, VALUE_FORMAT='JSON');"
            .to_owned();
        let select = "SELECT page, SUM(seconds) AS total FROM visits GROUP BY page";
        text.extend((0..TABLES).map(|n| format!("CREATE TABLE t{n} AS {select};")));
        ksql(&worlds[0], "/ksql", &text).await;
        ksql(&worlds[0], "/ksql", "INSERT INTO visits VALUES ('home', 7);").await;
        worlds[0].env.sleep(Duration::from_secs(90)).await;
        let mut hosts = BTreeSet::new();
        for world in &worlds {
            hosts = servers_of_tables(world).await;
        }
        assert!(hosts.len() > 1, "{hosts:?}");

        let index = (1..3).find(|it| hosts.contains(&format!("{}:8088", HOSTS[*it]))).unwrap();
        let World { services, node, .. } = worlds.remove(index);
        services.stop().await;
        node.stop().await;
        for world in &worlds {
            servers_of_tables(world).await;
        }
    });
}

fn with_https(test: impl AsyncFnOnce(Vec<World>)) {
    let names: Vec<_> = HOSTS.into_iter().chain(["localhost"]).map(str::to_owned).collect();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(names).unwrap().self_signed(&key).unwrap().pem();
    let key = key.serialize_pem();
    let settings = [
        ("listener.security.protocol.map", "CLIENTS:SASL_SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.key", &*key),
        ("ssl.keystore.certificate.chain", &*certificate),
        ("ssl.truststore.certificates", &*certificate),
        ("console.listeners", "https://localhost:8080"),
        ("schema.registry.listeners", "https://localhost:8081"),
        ("connect.listeners", "https://localhost:8083"),
        ("ksql.listeners", "https://localhost:8088"),
    ];
    on_three_hosts(&settings, async move |worlds, _| test(worlds).await);
}

#[test]
fn a_service_that_cannot_relay_an_address_rejects_the_clients_that_a_deny_names() {
    let key = KeyPair::generate().unwrap();
    let names = vec!["broker".to_owned()];
    let certificate = CertificateParams::new(names).unwrap().self_signed(&key).unwrap().pem();
    let key = key.serialize_pem();
    let protocols = "CLIENTS:SASL_PLAINTEXT,USERS:SASL_SSL,CONTROLLER:PLAINTEXT";
    let more = [
        ("listeners", "CLIENTS://:9092,USERS://:9094,CONTROLLER://:9093"),
        ("advertised.listeners", "CLIENTS://broker:9092,USERS://broker:9094"),
        ("listener.security.protocol.map", protocols),
        ("listener.name.users.plain.sasl.jaas.config", USERS),
        ("authentication.listener.name", "USERS"),
        ("ssl.keystore.key", &*key),
        ("ssl.keystore.certificate.chain", &*certificate),
        ("ssl.truststore.certificates", &*certificate),
    ];
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let world = start(broker.start(), &[&OF_USERS[..], &more].concat(), None).await;
        let admin = Admin::new(&super_user(&world.env));
        let pay = ResourcePattern { resource_type: 2, name: "pay".into(), pattern_type: 3 };
        for (principal, host, status) in [
            ("User:eve", "192.0.2.1", 200),
            ("User:ann", "0.0.0.0/0", 200),
            ("User:eve", "0.0.0.0/0", 403),
        ] {
            let denial = AclRule {
                principal: principal.into(),
                host: host.into(),
                operation: 3,
                permission: 2,
            };
            admin.create_acls(&pay, &[denial]).await.unwrap();
            world.env.sleep(Duration::from_secs(7)).await;
            let request = (Method::GET, "/subjects");
            let (found, text) = world.ask(world.port("schemas"), Some("eve:pw"), request, "").await;
            assert_eq!(found, status, "{text}");
        }
    });
}

#[test]
fn with_https_listeners_users_use_any_node() {
    with_https(async |worlds| use_each_node(&worlds, NODE).await);
}

#[test]
fn a_converter_reaches_its_nodes_https_registry_by_an_http_url_with_its_own_login() {
    with_https(async |worlds| {
        for world in &worlds {
            world.env.files().write_atomically("/in", b"line\n").unwrap();
        }
        for (name, login) in [("allowed", Some(NODE)), ("denied", Some("eve:pw")), ("none", None)] {
            let mut source = json!({
                "connector.class": "FileStreamSource",
                "file": "/in",
                "topic": name,
                "value.converter": "io.confluent.connect.avro.AvroConverter",
                "value.converter.schema.registry.url": "http://localhost:8081",
            });
            if let Some(login) = login {
                source["value.converter.basic.auth.user.info"] = json!(login);
            }
            let request = format!("PUT /connectors/{name}/config");
            call(&worlds[0], "connect", NODE, &request, source).await;
            worlds[0].env.sleep(Duration::from_secs(15)).await;
        }
        let subjects = call(&worlds[0], "schemas", NODE, "GET /subjects", Value::Null).await;
        // Without a login of its own, a converter has that of its connector.
        assert_eq!(subjects, json!(["allowed-value", "none-value"]));
    });
}

async fn tasks(world: &World) -> String {
    call(world, "connect", NODE, "GET /connectors/c/status", Value::Null).await["tasks"].to_string()
}

/// Makes each node a member of the registry's group and of Connect's.
async fn join_groups(worlds: &[World]) {
    for world in worlds {
        call(world, "schemas", NODE, "GET /subjects", Value::Null).await;
        call(world, "connect", NODE, "PUT /connectors/c/config", sink(&[("tasks.max", "3")])).await;
        world.env.sleep(Duration::from_secs(20)).await;
    }
    assert!(tasks(&worlds[0]).await.contains("second:8083"));
}

#[test]
fn a_rolling_restart_without_pauses_waits_for_no_session_to_expire() {
    on_three_hosts(&[], async |mut worlds, reboot| {
        join_groups(&worlds).await;
        let World { services, node, .. } = worlds.remove(2);
        services.stop().await;
        node.stop().await;
        let _third = start_host(reboot(2), 2, &[]).await;
        let World { services, node, .. } = worlds.remove(1);
        services.stop().await;
        node.stop().await;
        reboot(1);
        let (first, schema) = (&worlds[0], json!({"schema": "\"string\""}));
        let recovering = Box::pin(async {
            call(first, "schemas", NODE, "POST /subjects/s/versions", schema).await;
            while tasks(first).await.contains("second:8083") {
                first.env.sleep(Duration::from_millis(200)).await;
            }
        });
        tokio::time::timeout(Duration::from_secs(6), recovering).await.unwrap();
    });
}

#[test]
fn restarting_a_task_of_a_stopped_worker_is_no_server_error() {
    on_three_hosts(&[], async |mut worlds, _| {
        join_groups(&worlds).await;
        let World { services, node: _node, .. } = worlds.remove(1);
        services.stop().await;
        for task in 0..3 {
            let path = format!("/connectors/c/tasks/{task}/restart");
            let (status, text) = worlds[0].ask(8083, Some(NODE), (Method::POST, &path), "").await;
            assert!(matches!(status, 204 | 409), "{path}: {status} {text}");
        }
    });
}

async fn read_until(response: &mut StreamedResponse, wanted: &str) {
    let mut text = String::new();
    while !text.contains(wanted) {
        let piece = tokio::time::timeout(LIMIT, response.next()).await.expect(&text);
        text += &String::from_utf8_lossy(&piece.unwrap().expect(&text));
    }
}

#[test]
fn reads_and_a_subscription_survive_the_restart_of_other_nodes() {
    on_three_hosts(&[], async |mut worlds, reboot| {
        let first = worlds.remove(0);
        sql(&first, NODE, SALES).await;
        first.env.sleep(Duration::from_secs(60)).await;
        let mut headers = HeaderMap::new();
        Authorization::from(Credentials::parse(NODE).unwrap()).add_to(&mut headers);
        headers.insert("content-type", "application/json".parse().unwrap());
        let body = json!({"sql": "SUBSCRIBE totals;"}).to_string().into();
        let request = ClientRequest {
            method: Method::POST,
            target: "/api/sql/stream".to_owned(),
            headers,
            body,
        };
        let mut client = Client::new(first.env.clone(), "localhost", 8080, None, LIMIT);
        let mut changes = client.send_streaming(&request).await.unwrap();
        read_until(&mut changes, "north").await;
        for index in [1, 2] {
            let World { services, node, .. } = worlds.remove(0);
            let restarting = async {
                services.stop().await;
                node.stop().await;
                start_host(reboot(index), index, &[]).await
            };
            let reading = async {
                for _ in 0..60 {
                    read_view(&first, NODE).await;
                    first.env.sleep(Duration::from_millis(500)).await;
                }
            };
            let (world, ()) = tokio::join!(Box::pin(restarting), reading);
            let shop = HOSTS[index];
            sql(&world, NODE, &format!("INSERT INTO sales VALUES (1{index}, '{shop}', 1);")).await;
            read_until(&mut changes, shop).await;
            worlds.push(world);
        }
    });
}

async fn forward(sender: &Cluster, target: &'static str) -> Option<i32> {
    let request = ServiceRequest {
        service: "connect".into(),
        method: "GET".into(),
        target: target.into(),
        ..ServiceRequest::default()
    };
    let unknown_tagged_fields = request.to_tags().unwrap();
    let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
    let response = sender.any().await.unwrap().call(&request).await.unwrap();
    Some(ServiceResponse::from_tags(&response.unknown_tagged_fields)?.ok()?.status)
}

#[test]
fn forwarding_needs_cluster_action_and_does_not_replace_the_login() {
    on_three_hosts(&[], async |worlds, _| {
        let node = super_user(&worlds[0].env);
        assert_eq!(forward(&node, "/connectors").await, Some(401));
        assert_eq!(forward(&node, "/admin/loggers").await, None);
        let login = Some("a.PlainLoginModule required username=eve password=pw;");
        let security =
            Security::new("SASL_PLAINTEXT", tls::Settings::default(), "PLAIN", "", login);
        let eve = ClientConfig { security: security.unwrap(), ..node.config().clone() };
        assert_eq!(forward(&Cluster::new(&worlds[0].env, eve), "/connectors").await, None);
    });
}

/// A service with logins and without a listener, which calls itself `HOST:1`.
const PRIVATE: Service = Service {
    declaration: &system_topics::EVICTION,
    needs: &[],
    is_required: true,
    start: |host, running| Box::pin(start_private(host, running)),
};
/// Passes the result of its start to the one test that uses it.
static STARTED: Mutex<Option<Arc<dyn Nodes>>> = Mutex::new(None);

struct Empty;

impl Handler for Empty {
    fn answer(&self, _: web::Request) -> web::Answering {
        web::ready(web::Response::empty())
    }
}

async fn start_private(host: Host<'_>, running: &mut Running) -> Result<(), node::StartError> {
    let logins = UserLogins {
        protocol: "SASL_PLAINTEXT".to_owned(),
        tls: tls::Settings::default(),
        mechanisms: Vec::new(),
        subject_claim: None,
        node: None,
    };
    let address = format!("{}:1", NodeHost::of(host).unwrap().name);
    let handler: Arc<dyn Handler> = Arc::new(Empty);
    let forwarding = Forwarding { address: &address, paths: &["/"], logins: Some(&logins) };
    *STARTED.lock().unwrap() = forwarding.start_with(host, running, host.env, &handler);
    running.api = Some(handler);
    Ok(())
}

async fn host_private(world: &World) -> (Services, Arc<dyn Nodes>) {
    let (config, loggers) =
        (world.node.broker_view().unwrap().config().unwrap(), node::Loggers::none());
    let services =
        Box::pin(Services::start(&[PRIVATE], &world.env, &config, &world.node, &loggers)).await;
    (services.expect("the service starts"), STARTED.lock().unwrap().take().unwrap())
}

#[test]
fn a_node_keeps_its_address_until_it_runs_without_the_service() {
    on_three_hosts(&[], async |mut worlds, reboot| {
        let (env, (_first, nodes)) = (worlds[0].env.clone(), host_private(&worlds[0]).await);
        let is_node = async |address: &str| {
            env.sleep(Duration::from_secs(2)).await;
            nodes.by_address(address).await.is_some()
        };
        assert!(is_node("second:2").await, "a starting node may get any address on its host");
        assert!(!is_node("elsewhere:1").await);
        let (second, _) = host_private(&worlds[1]).await;
        assert!(is_node("second:1").await && !is_node("second:2").await);
        let World { services, node, .. } = worlds.remove(1);
        second.stop().await;
        services.stop().await;
        node.stop().await;
        assert!(is_node("second:1").await, "it is down");
        let _downgraded = start_host(reboot(1), 1, &[]).await;
        assert!(is_node("second:1").await, "it may be starting");
        env.sleep(Duration::from_secs(15)).await;
        assert!(!is_node("second:1").await);
    });
}
