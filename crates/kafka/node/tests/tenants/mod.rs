//! Tenants: their isolation, their users and their limits.

mod conversation;
mod disabling;
mod erasure;
mod feed;
mod isolation;
mod lifetimes;
mod limits;
mod parked;
mod queues;
mod search;
mod trash;
mod users;

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, ConfigChange, Error, NewTopic, Security};
use env::{Env, Sim};
use wire::{ErrorCode, Str};

use crate::support::start_with;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const AUTHORIZER: &[(&str, &str)] = &[
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:node;User:ANONYMOUS"),
];
const BROKER: i8 = 4;
const TOPIC: i8 = 2;

/// A node with the tenants `acme` and `globex`, whose administrators are called `admin`.
struct World {
    env: Env,
    /// The operator of the cluster.
    operator: Admin,
    /// The environment of the node.
    of_node: Env,
}

fn with_tenants(more: &[(&str, &str)], test: impl AsyncFnOnce(World)) {
    let names = ["node", "bob", "acme/admin", "acme/ann", "globex/admin", "globex/ann"];
    let users: String = names.iter().map(|name| format!(" \"user_{name}\"=pw")).collect();
    let users = format!("{PLAIN} username=node password=pw{users};");
    let settings = [
        ("listeners", "CLIENTS://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "CLIENTS://broker:9092,CONTROLLER://broker:9093"),
        ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "CLIENTS"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.clients.plain.sasl.jaas.config", &users),
        ("group.initial.rebalance.delay.ms", "0"),
        ("offsets.topic.replication.factor", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    let sim = Sim::new(44);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let (of_node, env) = (broker.start(), user.start());
        let _node = start_with(&of_node, &[&settings, more].concat()).await;
        let world = World { operator: Admin::new(&log_in(&env, "node")), env, of_node };
        for tenant in ["acme", "globex"] {
            world.set(tenant, &[("state", "active"), ("super.users", "User:admin")]).await;
        }
        test(world).await;
    });
}

fn log_in(env: &Env, user: &str) -> Cluster {
    log_in_with(env, "PLAIN", &format!("{PLAIN} username=\"{user}\" password=pw;"))
}

fn log_in_with(env: &Env, mechanism: &str, line: &str) -> Cluster {
    let mut config = ClientConfig::new("broker:9092", "test").expect("an address");
    let security = Security::new("SASL_PLAINTEXT", Default::default(), mechanism, "", Some(line));
    config.security = security.expect("a login");
    config.api_timeout = Duration::from_secs(5);
    Cluster::new(env, config)
}

impl World {
    fn user(&self, name: &str) -> Admin {
        Admin::new(&log_in(&self.env, name))
    }

    async fn set(&self, tenant: &str, settings: &[(&str, &str)]) {
        for (key, value) in settings {
            let name = config::tenant::setting_name(tenant, key);
            set(&self.operator, (BROKER, ""), &name, value).await.expect("a setting");
        }
    }
}

async fn set(by: &Admin, (kind, name): (i8, &str), key: &str, value: &str) -> Result<(), Error> {
    let change = (Str::copy_from(key), ConfigChange::Set(Str::copy_from(value)));
    by.alter_configs(kind, &Str::copy_from(name), vec![change]).await
}

async fn settings(by: &Admin, (kind, name): (i8, &str)) -> Vec<String> {
    let mut described = by.describe_configs(kind, &[Str::copy_from(name)]).await.expect("answered");
    let entries = described.remove(0).1.expect("settings").into_iter();
    entries.map(|entry| format!("{}={}", entry.name, entry.value.unwrap_or_default())).collect()
}

fn topic(name: &str, partitions: i32) -> NewTopic {
    NewTopic { name: Str::copy_from(name), partitions: Some(partitions), ..NewTopic::default() }
}

async fn create(by: &Admin, topic: NewTopic) -> Result<wire::Uuid, Error> {
    by.create_topics(vec![topic]).await?.remove(0).1
}

async fn topics(by: &Admin) -> Vec<String> {
    let topics = by.list_topics().await.expect("topics").into_iter();
    topics.filter_map(|topic| Some(topic.name?.to_string())).collect()
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, expected: ErrorCode, text: &str) {
    let is_expected = matches!(&result, Err(Error::Refused { code, message })
        if *code == expected && message.contains(text));
    assert!(is_expected, "{result:?}");
}
