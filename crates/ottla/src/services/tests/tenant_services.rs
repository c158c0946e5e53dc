//! Kafka Connect and SQL serve each tenant apart, and act as its users.

use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, ConfigChange, ScramChange, Security, UserLogins, Users,
};
use env::Sim;
use serde_json::{Value, json};
use web::{Credentials, Method};
use wire::Str;

use super::permissions::super_user;
use super::{OF_USERS, World, start};

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                     username=node password=\"of node\" user_node=\"of node\" user_eve=pw \
                     \"user_acme/admin\"=pw \"user_acme/bob\"=pw \"user_acme/_service\"=pw \
                     \"user_globex/admin\"=pw;";
pub(super) const ACME: &str = "acme/admin:pw";
const BOB: &str = "acme/bob:pw";
const GLOBEX: &str = "globex/admin:pw";

async fn set(world: &World, settings: &[(&'static str, &'static str)]) {
    let changes =
        settings.iter().map(|(name, it)| ((*name).into(), ConfigChange::Set((*it).into())));
    let admin = Admin::new(&super_user(&world.env));
    admin.alter_configs(4, &Str::new(), changes.collect()).await.expect("settings");
    world.env.sleep(Duration::from_secs(1)).await;
}

pub(super) fn with_tenants(test: impl AsyncFnOnce(World)) {
    let sim = Sim::new(44);
    let broker = sim.node("broker");
    sim.block_on(async {
        let more = [
            ("listener.name.clients.plain.sasl.jaas.config", USERS),
            ("transaction.state.log.replication.factor", "1"),
            ("transaction.state.log.min.isr", "1"),
        ];
        let world = start(broker.start(), &[&OF_USERS[..], &more].concat(), None).await;
        let tenants = [
            ("tenant.acme.state", "active"),
            ("tenant.acme.super.users", "User:admin"),
            ("tenant.globex.state", "active"),
            ("tenant.globex.super.users", "User:admin"),
        ];
        set(&world, &tenants).await;
        Box::pin(test(world)).await;
    });
}

/// Sends `METHOD PATH` to a service, and checks the status and a part of the response.
pub(super) async fn expect(
    world: &World,
    (user, request): (&str, &str),
    body: Value,
    expected: (u16, &str),
) {
    let (method, path) = request.split_once(' ').expect("a path");
    let port = world.port(if path == "/ksql" { "sql" } else { "connect" });
    let method: Method = method.parse().expect("a method");
    let (status, text) = world.ask(port, Some(user), (method, path), &body.to_string()).await;
    assert!(status == expected.0 && text.contains(expected.1), "{user} {request}: {status} {text}");
}

/// Sends each statement of a script in standard SQL.
pub(super) async fn standard_sql(world: &World, user: &str, script: &str, expected: (u16, &str)) {
    for text in script.split_terminator(';') {
        let body = json!({"sql": text, "dialect": "postgres"});
        expect(world, (user, "POST /ksql"), body, expected).await;
    }
}

pub(super) fn sink(more: &[(&str, &str)]) -> Value {
    let mut config = json!({
        "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
        "topics": "t",
        "http.url": "http://broker:1/",
        "http.authorization.type": "none",
    });
    more.iter().for_each(|(name, value)| config[*name] = json!(value));
    config
}

fn client(name: &str) -> ClientConfig {
    let line = format!("a.PlainLoginModule required username=\"{name}\" password=pw;");
    let security =
        Security::new("SASL_PLAINTEXT", tls::Settings::default(), "PLAIN", "", Some(&line));
    let config = ClientConfig::new("broker:9092", "test").expect("an address");
    ClientConfig { security: security.expect("a login"), ..config }
}

#[test]
fn only_a_node_acts_as_a_user_and_only_while_the_user_exists() {
    with_tenants(async |world| {
        let node = super_user(&world.env);
        let tenant = async |config: ClientConfig| Cluster::new(&world.env, config).tenant().await;
        let found = tenant(node.config().impersonating("acme/bob")).await;
        assert_eq!(found.expect("a connection").as_deref(), Some("acme"));
        for user in ["acme/ann", "eve", "nobody/bob", ""] {
            let found = tenant(node.config().impersonating(user)).await;
            assert!(found.is_err_and(|error| error.is_denial()), "{user}");
        }
        for own in ["eve", "acme/admin", "globex/admin"] {
            let found = tenant(client(own).impersonating("acme/bob")).await;
            assert!(found.is_err_and(|error| error.to_string().contains("ClusterAction")), "{own}");
        }
        assert!(tenant(client("acme/_service")).await.is_err());
        let (admin, ann) = (Admin::new(&node), Str::from("acme/ann"));
        let (salt, salted_password) = (vec![1; 16], vec![1; 32]);
        let create = ScramChange::Upsert { mechanism: 1, iterations: 4096, salt, salted_password };
        admin.alter_scram(&ann, vec![create]).await.expect("a user");
        world.env.sleep(Duration::from_secs(1)).await;
        let as_ann = Cluster::new(&world.env, node.config().impersonating(&ann));
        as_ann.metadata(None).await.expect("the user exists");
        admin.alter_scram(&ann, vec![ScramChange::Delete { mechanism: 1 }]).await.expect("no user");
        world.env.sleep(Duration::from_secs(1)).await;
        assert!(as_ann.metadata(None).await.is_err());
    });
}

#[test]
fn a_connector_belongs_to_its_tenant_and_its_owner() {
    with_tenants(async |world| {
        let (put, get) = ("PUT /connectors/c/config", "GET /connectors/c/config");
        expect(&world, (ACME, put), sink(&[]), (201, "")).await;
        let status = "GET /connectors/c/status?expand=runtime";
        world.env.sleep(Duration::from_secs(5)).await;
        expect(&world, (ACME, status), json!({}), (200, r#""owner":"admin""#)).await;
        expect(&world, (GLOBEX, get), json!({}), (404, "")).await;
        expect(&world, ("node:of node", "GET /connectors"), json!({}), (200, "[]")).await;
        expect(&world, (BOB, "GET /connectors"), json!({}), (200, "[]")).await;
        for request in [put, get, "GET /connectors/%63/tasks", "GET /metrics"] {
            expect(&world, (BOB, request), sink(&[]), (403, "")).await;
        }
        let put = "PUT /connectors/d/config";
        expect(&world, (BOB, put), sink(&[("ottla.owner", "admin")]), (403, "ottla.owner")).await;
        for owner in ["_service", "", "nobody"] {
            expect(&world, (ACME, put), sink(&[("ottla.owner", owner)]), (400, "ottla.owner"))
                .await;
        }
        expect(&world, (BOB, put), sink(&[]), (201, "")).await;
        expect(&world, (ACME, put), sink(&[]), (200, "")).await;
        world.env.sleep(Duration::from_secs(5)).await;
        let status = "GET /connectors/d/status?expand=runtime";
        expect(&world, (ACME, status), json!({}), (200, r#""owner":"bob""#)).await;
    });
}

#[test]
fn a_connector_has_only_safe_settings_and_allowed_hosts() {
    with_tenants(async |world| {
        let put = (ACME, "PUT /connectors/c/config");
        for setting in [
            ("ssl.truststore.location", "/data/meta.properties"),
            ("ssl.keystore.location", "/data/meta.properties"),
            ("http.headers.authorization", "${env:SECRET}"),
            ("consumer.override.sasl.jaas.config", "x"),
            ("value.converter.schema.registry.url", "http://broker:1"),
        ] {
            expect(&world, put, sink(&[setting]), (400, "not available to tenants")).await;
        }
        let file = json!({"connector.class": "FileStreamSource", "file": "/data/meta.properties"});
        expect(&world, put, file, (400, "Failed to find any class")).await;
        let test = (ACME, "PUT /connector-plugins/HttpSinkConnector/config/test");
        let test = (test.0, &*test.1.replace("Http", "io.aiven.kafka.connect.http.Http"));
        expect(&world, test, sink(&[]), (200, "broker:1 is not in tenant.connector.hosts")).await;
        let limits =
            [("tenant.acme.connector.hosts", "broker:1"), ("tenant.acme.max.connector.tasks", "1")];
        set(&world, &limits).await;
        expect(&world, test, sink(&[]), (200, "refused")).await;
        expect(&world, put, sink(&[("tasks.max", "2")]), (400, "max.connector.tasks=1")).await;
    });
}

#[test]
fn each_tenant_has_its_own_streams() {
    with_tenants(async |world| {
        let sql = async |user, text: &str, expected| {
            expect(&world, (user, "POST /ksql"), json!({"ksql": text}), expected).await;
        };
        for (user, column) in [(ACME, "A"), (GLOBEX, "G")] {
            let text = format!(
                "CREATE STREAM s ({column} INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');"
            );
            sql(user, &text, (200, "SUCCESS")).await;
        }
        sql(ACME, "DESCRIBE s;", (200, r#""name":"A""#)).await;
        sql(GLOBEX, "DESCRIBE s;", (200, r#""name":"G""#)).await;
        sql("node:of node", "DESCRIBE s;", (400, "")).await;
        sql(BOB, "CREATE STREAM t AS SELECT * FROM s;", (403, "Authorization denied")).await;
        sql(ACME, "CREATE STREAM t AS SELECT * FROM s;", (200, "CSAS_T")).await;
        set(&world, &[("tenant.acme.state", "suspended")]).await;
        world.env.sleep(Duration::from_secs(5)).await;
        sql(ACME, "SHOW QUERIES;", (401, "")).await;
        set(&world, &[("tenant.acme.state", "active")]).await;
        sql(ACME, "SHOW QUERIES;", (200, "CSAS_T")).await;
    });
}

#[test]
fn the_logins_of_one_tenant_neither_lock_out_nor_displace_those_of_another() {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(async {
        let names: Vec<_> = (0..1_001).map(|it| format!("acme/u{it}")).collect();
        let users = USERS.replace(';', &format!(" \"user_{}\"=pw;", names.join("\"=pw \"user_")));
        let users = [("listener.name.clients.plain.sasl.jaas.config", &*users)];
        let world = start(broker.start(), &[&OF_USERS[..], &users].concat(), None).await;
        set(&world, &[("tenant.acme.state", "active"), ("tenant.globex.state", "active")]).await;
        let logins = UserLogins {
            protocol: "SASL_PLAINTEXT".to_owned(),
            tls: tls::Settings::default(),
            mechanisms: vec!["PLAIN".to_owned()],
            subject_claim: None,
            node: None,
        };
        let users = Users::new(&world.env, client(""), logins, |it, _| it.env().random().u64())
            .with_tenants();
        let log_in = async |name: &str| {
            let login = Credentials { name: name.to_owned(), password: "pw".to_owned() };
            users.log_in(&login.into()).await.expect("room").1
        };
        let before = (log_in("globex/admin").await, log_in("acme/admin").await);
        for name in &names {
            log_in(name).await;
        }
        assert_eq!(log_in("globex/admin").await, before.0);
        assert_ne!(log_in("acme/admin").await, before.1);
    });
}
