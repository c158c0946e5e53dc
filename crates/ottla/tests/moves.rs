//! `ottla cluster` moves replicas between simulated nodes, some of which die, while topics come and go.

use std::io::{self, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use clap::Parser;
use cli::{ClusterCommand, run_in};
use client_core::{
    Admin, ClientConfig, Cluster, ConfigChange, Producer, ProducerConfig, ProducerRecord,
    TOPIC_RESOURCE,
};
use env::{Env, Sim, SimNode};
use node::Node;
use wire::Str;
use wire::messages::metadata_response::MetadataResponsePartition;

use crate::support::*;

const VOTERS: &str = "1@n1:9093,2@n2:9093,3@n3:9093";
const SERVERS: &str = "n1:9092,n2:9092,n3:9092";
const LEADERS: &str = "leader.replication.throttled.replicas";
const RATE: &str = "leader.replication.throttled.rate";
const BROKER: i8 = 4;

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    command: ClusterCommand,
}

#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Output {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().expect("no panic").clone()).expect("text")
    }
}

/// Three voters, a broker that does not vote, and a user with a client.
struct World {
    sim: Sim,
    hosts: Vec<SimNode>,
    user: SimNode,
}

impl World {
    fn new(seed: u64) -> Self {
        let sim = Sim::new(seed);
        let hosts = ["n1", "n2", "n3", "n4"].map(|name| sim.node(name)).into();
        let user = sim.node("user");
        Self { sim, hosts, user }
    }

    fn run(&self, test: impl AsyncFnOnce(&Admin, Vec<Node>)) {
        self.sim.block_on(async {
            let nodes =
                start_together(&self.hosts, |env, id| async move { start_node(&env, id).await })
                    .await;
            let config = ClientConfig::new(SERVERS, "test").expect("addresses");
            test(&Admin::new(&Cluster::new(&self.user.start(), config)), nodes).await;
        });
    }

    /// Starts `ottla cluster` with these words in a process of its own; its exit code and output.
    fn command(&self, words: &str) -> Command {
        self.command_at(SERVERS, words)
    }

    fn command_at(&self, servers: &str, words: &str) -> Command {
        let host = self.sim.node(&format!("shell-{words}"));
        let (env, output) = (host.start(), Output::default());
        let words = format!("ottla cluster {words} --server {servers}");
        let Line { command } = Line::parse_from(words.split(' '));
        let (out, err) = (output.clone(), output.clone());
        let code = async move { run_in(&env, command, Box::new(out), Box::new(err)).await };
        Command { host, output, code: Box::pin(code) }
    }

    async fn finished(&self, words: &str) -> (u8, String) {
        self.command(words).finished().await
    }
}

/// A command, which goes on while the test waits for it.
struct Command {
    host: SimNode,
    output: Output,
    code: Pin<Box<dyn Future<Output = u8>>>,
}

impl Command {
    async fn finished(self) -> (u8, String) {
        (self.code.await, self.output.text())
    }

    async fn until(&mut self, env: &Env, what: &str, is_so: impl AsyncFn() -> bool) {
        tokio::select! {
            biased;
            code = &mut self.code => panic!("it ends with {code}: {}", self.output.text()),
            () = until(env, what, is_so) => {}
        }
    }

    async fn says(&mut self, env: &Env, words: &str) {
        let output = self.output.clone();
        self.until(env, words, async || output.text().contains(words)).await;
    }
}

async fn until(env: &Env, what: &str, is_so: impl AsyncFn() -> bool) {
    for _ in 0..600 {
        if is_so().await {
            return;
        }
        env.sleep(Duration::from_millis(200)).await;
    }
    panic!("never so: {what}");
}

async fn start_node(env: &Env, id: usize) -> Node {
    let is_voter = id <= 3;
    let node_id = id.to_string();
    let mut addresses = format!("PLAINTEXT://n{id}:9092");
    if is_voter {
        addresses.push_str(&format!(",CONTROLLER://n{id}:9093"));
    }
    let settings = [
        ("node.id", &*node_id),
        ("advertised.listeners", &*addresses),
        ("controller.quorum.voters", VOTERS),
        ("process.roles", if is_voter { "broker,controller" } else { "broker" }),
        (
            "listeners",
            if is_voter { "PLAINTEXT://:9092,CONTROLLER://:9093" } else { "PLAINTEXT://:9092" },
        ),
    ];
    start_in(env, "cluster", &settings).await
}

/// Starts a node of a dynamic quorum, as `--join` does.
async fn start_member(host: &SimNode, id: usize, controller: &str) -> Node {
    let options = node_options(member_configuration(id, controller, &[]), Some("cluster"));
    Box::pin(Node::start(&host.start(), options)).await.expect("the node starts")
}

async fn voters(admin: &Admin) -> Vec<i32> {
    let quorum = admin.describe_quorum().await.expect("a quorum");
    let mut ids = Vec::from_iter(quorum.state.current_voters.iter().map(|it| it.replica_id));
    ids.sort_unstable();
    ids
}

async fn create(admin: &Admin, name: &'static str, replicas: &[i32]) {
    create_assigned(admin.cluster(), Str::from_static(name), replicas).await;
}

/// Writes a record to the topic `t`, wherever it is; its offset.
async fn write(admin: &Admin) -> i64 {
    let producer = Producer::new(admin.cluster(), ProducerConfig::default());
    let value = Some(Bytes::from_static(b"value"));
    let record = ProducerRecord { topic: TOPIC, value, ..ProducerRecord::default() };
    let delivery = producer.send(record).await.expect("sent");
    delivery.settled().await.expect("acknowledged").offset.expect("an offset")
}

async fn partition(admin: &Admin, name: &'static str) -> MetadataResponsePartition {
    let topics = admin.list_topics().await.expect("topics");
    let topic = topics.into_iter().find(|topic| topic.name.as_deref() == Some(name));
    topic.expect("the topic").partitions.remove(0)
}

async fn brokers(admin: &Admin) -> Vec<i32> {
    let cluster = admin.describe_cluster(true).await.expect("brokers");
    let mut ids: Vec<i32> = cluster.brokers.iter().map(|broker| broker.broker_id).collect();
    ids.sort_unstable();
    ids
}

async fn until_down(admin: &Admin, id: i32) {
    until(admin.cluster().env(), "the broker is down", async || {
        let cluster = admin.describe_cluster(true).await.expect("brokers");
        cluster.brokers.iter().any(|broker| broker.broker_id == id && broker.is_fenced)
    })
    .await;
}

/// A setting that was made for this resource itself.
async fn setting(admin: &Admin, kind: i8, of: &'static str, name: &str) -> Option<String> {
    let entries = admin.describe_config_synonyms(kind, &Str::from_static(of)).await;
    let entry = entries.expect("settings").into_iter().find(|entry| *entry.name == *name)?;
    let value = entry.value?;
    Some(value.to_string()).filter(|value| !value.is_empty())
}

async fn set(admin: &Admin, kind: i8, of: &'static str, name: &'static str, value: &'static str) {
    let change = vec![(Str::from_static(name), ConfigChange::Set(Str::from_static(value)))];
    admin.alter_configs(kind, &Str::from_static(of), change).await.expect("changed");
}

#[test]
fn a_dead_node_with_an_only_copy_stays_until_its_loss_is_accepted() {
    let world = World::new(1);
    world.run(async |admin, _nodes| {
        create(admin, "t", &[4]).await;
        create(admin, "copied", &[4, 1]).await;
        assert_eq!(write(admin).await, 0);
        world.hosts[3].kill();
        until_down(admin, 4).await;
        let (code, said) = world.finished("drain 4").await;
        assert!(
            code == 0 && said.contains("Node 4 has the only up-to-date replica of: t-0."),
            "{said}"
        );
        let (code, said) = world.finished("drain 4 --execute").await;
        assert_eq!(code, 1, "{said}");
        assert!(
            said.contains("node 4 is down and has the only up-to-date replica of t-0."),
            "{said}"
        );
        assert!(!partition(admin, "copied").await.replica_nodes.contains(&4), "the rest has moved");
        assert_eq!(brokers(admin).await, [1, 2, 3, 4]);
        let (code, said) = world.finished("drain 4 --execute --accept-data-loss").await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(brokers(admin).await, [1, 2, 3]);
        let partition = partition(admin, "t").await;
        assert!(partition.leader_id > 0 && !partition.replica_nodes.contains(&4), "{partition:?}");
        assert_eq!(write(admin).await, 0, "the partition has begun anew");
    });
}

#[test]
fn a_drained_node_leaves_with_nothing_and_may_come_back() {
    let world = World::new(2);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        create(admin, "t", &[4]).await;
        let mut command = world.command("drain 4 --execute");
        command.says(&env, "Stop it now").await;
        command.host.terminate();
        let (code, said) = command.finished().await;
        assert!(code == 1 && said.contains("interrupted"), "{said}");

        let mut command = world.command("drain 4 --execute --throttle 60MB");
        command.says(&env, "Stop it now").await;
        assert_eq!(setting(admin, BROKER, "4", "cordoned.log.dirs").await.as_deref(), Some("*"));
        // Who names a broker gets it, whatever is cordoned.
        create(admin, "meanwhile", &[4, 1]).await;
        world.hosts[3].kill();
        let (code, said) = command.finished().await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(brokers(admin).await, [1, 2, 3]);
        assert!(!partition(admin, "meanwhile").await.replica_nodes.contains(&4));

        let _again = start_node(&world.hosts[3].start(), 4).await;
        until(&env, "4 is back", async || brokers(admin).await.len() == 4).await;
        assert_eq!(setting(admin, BROKER, "4", "cordoned.log.dirs").await, None);
    });
}

#[test]
fn a_drain_lowers_a_replication_factor_only_with_its_flag() {
    let world = World::new(6);
    world.run(async |admin, _nodes| {
        create(admin, "t", &[1, 2, 3, 4]).await;
        let (code, said) = world.finished("drain 4 --execute").await;
        assert!(code == 1 && said.contains("replication factor of t; add a broker"), "{said}");
        assert!(said.contains("--reduce-replicas"), "{said}");
        assert_eq!(setting(admin, BROKER, "4", "cordoned.log.dirs").await, None);

        world.hosts[3].kill();
        until_down(admin, 4).await;
        let (code, said) = world.finished("drain 3 --execute --reduce-replicas").await;
        assert!(code == 1 && said.contains("start or replace broker 4"), "{said}");
        let (code, said) = world.finished("drain 4 --execute --throttle 60MB").await;
        assert!(code == 1 && said.contains("ottla cluster replace 4"), "{said}");
        assert_eq!(partition(admin, "t").await.replica_nodes, [1, 2, 3, 4]);

        let (code, said) = world.finished("drain 4 --execute --reduce-replicas").await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(partition(admin, "t").await.replica_nodes, [1, 2, 3]);
    });
}

#[test]
fn a_node_with_the_iceberg_tables_stays_until_their_loss_is_accepted() {
    let world = World::new(3);
    world.run(async |admin, _nodes| {
        set(admin, BROKER, "", system_topics::settings::WAREHOUSE_BROKER, "4").await;
        world.hosts[3].kill();
        until_down(admin, 4).await;
        let (code, said) = world.finished("drain 4").await;
        assert!(code == 0 && said.contains("node 4 has the Iceberg tables"), "{said}");
        let (code, said) = world.finished("drain 4 --execute").await;
        assert!(code == 1 && said.contains("add --discard-tables"), "{said}");
        assert_eq!(brokers(admin).await, [1, 2, 3, 4]);
        let (code, said) = world.finished("drain 4 --execute --discard-tables").await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(brokers(admin).await, [1, 2, 3]);
    });
}

#[test]
fn the_first_drain_of_the_active_controller_succeeds() {
    for seed in 1..=3 {
        let world = World::new(seed);
        world.sim.block_on(async {
            let mut nodes = Vec::new();
            for (id, host) in (1..=3).zip(&world.hosts) {
                nodes.push(start_member(host, id, "n1:9093").await);
            }
            let env = world.user.start();
            let config = ClientConfig::new("n2:9092", "test").expect("an address");
            let admin = Admin::new(&Cluster::new(&env, config));
            until(&env, "all are voters", async || voters(&admin).await.len() == 3).await;
            // Another broker forwards the removal, and repeats it when the leader resigns.
            let mut command = world.command_at("n2:9092", "drain 1 --execute");
            command.says(&env, "Stop it now").await;
            world.hosts[0].kill();
            let (code, said) = command.finished().await;
            assert_eq!(code, 0, "{said}");
            assert_eq!(brokers(&admin).await, [2, 3]);
            assert!(!voters(&admin).await.contains(&1));
        });
    }
}

#[test]
fn a_replacement_waits_for_its_node_and_resumes() {
    let world = World::new(4);
    world.sim.block_on(async {
        let mut nodes = Vec::new();
        for (id, host) in (1..=3).zip(&world.hosts) {
            nodes.push(start_member(host, id, "n1:9093").await);
        }
        let env = world.user.start();
        let config = ClientConfig::new("n2:9092", "test").expect("an address");
        let admin = Admin::new(&Cluster::new(&env, config));
        until(&env, "all are voters", async || voters(&admin).await.len() == 3).await;
        create(&admin, "t", &[1, 2, 3]).await;
        create(&admin, "alone", &[1]).await;
        assert_eq!(write(&admin).await, 0);
        let (code, said) = world.finished("replace 1 --execute").await;
        assert!(code == 1 && said.contains("node 1 is running"), "{said}");

        world.hosts[0].kill();
        let (code, said) = world.finished("replace 1").await;
        assert!(code == 0 && said.contains("`--join n2:9092 --insecure`"), "{said}");
        assert!(said.contains("the only up-to-date replica of: alone-0"), "{said}");
        let mut command = world.command("replace 1 --execute");
        command.says(&env, "waiting for a new node").await;
        command.host.terminate();
        assert_eq!(command.finished().await.0, 1);
        assert_eq!(partition(&admin, "t").await.replica_nodes, [1, 2, 3], "a drain leaves two");

        let mut command = world.command("replace 1 --execute --throttle 60MB");
        command.says(&env, "waiting for a new node").await;
        nodes.push(start_member(&world.hosts[3], 4, "n2:9093").await);
        let (code, said) = command.finished().await;
        assert!(code == 1 && said.contains("add --accept-data-loss"), "{said}");
        assert_eq!(partition(&admin, "t").await.replica_nodes, [4, 2, 3]);

        let (code, said) = world.finished("replace 1 --execute --accept-data-loss").await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(voters(&admin).await, [2, 3, 4]);
        until(&env, "1 is gone", async || brokers(&admin).await == [2, 3, 4]).await;
        assert_eq!(write(&admin).await, 1);

        world.hosts[2].kill();
        world.hosts[3].kill();
        let (code, said) = world.command_at("n2:9092", "replace 3").finished().await;
        assert!(code == 1 && said.contains("the cluster has no quorum"), "{said}");
    });
}

#[test]
fn an_accepted_loss_does_not_include_a_broker_that_goes_down_later() {
    let world = World::new(5);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        create(admin, "t", &[3, 4]).await;
        create(admin, "wide", &[1, 2, 3, 4]).await;
        assert_eq!(write(admin).await, 0);
        world.hosts[3].kill();
        until_down(admin, 4).await;
        let mut command = world.command("replace 4 --execute --accept-data-loss");
        command.says(&env, "waiting for a new node").await;
        assert!(command.output.text().contains("No records are lost"));
        world.hosts[2].kill();
        until_down(admin, 3).await;
        let _new = start_node(&world.sim.node("n5").start(), 5).await;
        let (code, said) = command.finished().await;
        assert!(code == 1 && said.contains("t-0: broker 3 is down too"), "{said}");
        let (code, said) = world.finished("replace 4").await;
        assert!(code == 0 && said.contains("t-0. Broker 3 may have their records"), "{said}");

        let _again = start_node(&world.hosts[2].start(), 3).await;
        until(&env, "3 leads", async || partition(admin, "t").await.leader_id == 3).await;
        let (code, said) = world.finished("replace 4 --execute").await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(write(admin).await, 1, "the first record is still there");
    });
}

#[test]
fn a_move_ends_although_clients_write_more_than_the_throttle() {
    let world = World::new(7);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        create(admin, "t", &[1]).await;
        create(admin, "empty", &[1]).await;
        let record = "x".repeat(500_000);
        for _ in 0..12 {
            produce(admin.cluster(), &record).await;
        }
        let writing = async {
            for _ in 0..240 {
                produce(admin.cluster(), &record).await;
                env.sleep(Duration::from_millis(500)).await;
            }
        };
        let growing = async {
            let mut command = world.command("grow --all --replicas 3 --execute --throttle 1MB");
            command.says(&env, "producer traffic alone is").await;
            assert_eq!(setting(admin, TOPIC_RESOURCE, "empty", LEADERS).await, None);
            assert!(setting(admin, TOPIC_RESOURCE, "t", LEADERS).await.is_some());
            command.finished().await
        };
        tokio::select! {
            biased;
            (code, said) = growing => assert_eq!(code, 0, "{said}"),
            () = writing => panic!("the new replicas do not catch up"),
        }
        assert_eq!(partition(admin, "t").await.isr_nodes.len(), 3);
        assert_eq!(setting(admin, BROKER, "", RATE).await, None);
    });
}

#[test]
fn an_only_replica_takes_records_while_new_ones_copy() {
    let world = World::new(8);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        create(admin, "t", &[1]).await;
        set(admin, BROKER, "", "min.insync.replicas", "2").await;
        for _ in 0..12 {
            produce(admin.cluster(), &"x".repeat(500_000)).await;
        }
        let mut command = world.command("grow t --execute --throttle 500KB");
        command.says(&env, "0 of 1 partitions").await;
        assert_eq!(produce(admin.cluster(), "meanwhile").await, 12);
        let moving = partition(admin, "t").await;
        assert_eq!((moving.replica_nodes.len(), moving.isr_nodes.len()), (3, 1));
        let (code, said) = command.finished().await;
        assert_eq!(code, 0, "{said}");
    });
}

#[test]
fn an_interrupted_command_leaves_no_throttle_but_the_operators() {
    let world = World::new(3);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        create(admin, "t", &[1]).await;
        for number in 0..40 {
            produce(admin.cluster(), &format!("{number}").repeat(10_000)).await;
        }
        create(admin, "other", &[1]).await;
        create(admin, "throttled", &[1]).await;
        set(admin, TOPIC_RESOURCE, "other", LEADERS, "0:1").await;
        set(admin, TOPIC_RESOURCE, "throttled", LEADERS, "*").await;
        let grow = "grow --all --replicas 3 --execute --throttle 1KB";
        let mut command = world.command(grow);
        command
            .until(&env, "it is throttled", async || {
                let list = setting(admin, TOPIC_RESOURCE, "t", LEADERS).await;
                list.is_some() && !admin.list_reassignments().await.expect("moves").is_empty()
            })
            .await;
        command.host.terminate();
        let (code, said) = command.finished().await;
        assert!(code == 1 && said.contains("the throttled reassignment of"), "{said}");
        assert_eq!(setting(admin, TOPIC_RESOURCE, "t", LEADERS).await.as_deref(), Some("0:01"));
        assert!(setting(admin, BROKER, "", RATE).await.is_some());

        let (code, said) = world.finished(&grow.replace("1KB", "50MB")).await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(partition(admin, "t").await.isr_nodes.len(), 3);
        assert_eq!(setting(admin, TOPIC_RESOURCE, "t", LEADERS).await, None);
        assert_eq!(setting(admin, BROKER, "", RATE).await, None);
        assert_eq!(setting(admin, TOPIC_RESOURCE, "other", LEADERS).await.as_deref(), Some("0:1"));
        assert_eq!(
            setting(admin, TOPIC_RESOURCE, "throttled", LEADERS).await.as_deref(),
            Some("*")
        );
    });
}

#[test]
fn a_topic_that_is_deleted_meanwhile_keeps_nothing_from_moving() {
    let world = World::new(4);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env().clone();
        const NAMES: [&str; 30] = [
            "a0", "a1", "a2", "a3", "a4", "a5", "a6", "a7", "a8", "a9", "b0", "b1", "b2", "b3",
            "b4", "b5", "b6", "b7", "b8", "b9", "c0", "c1", "c2", "c3", "c4", "c5", "c6", "c7",
            "c8", "c9",
        ];
        for name in NAMES {
            create(admin, name, &[1]).await;
        }
        let mut command = world.command("grow --all --replicas 4 --execute");
        // Empty partitions are copied within milliseconds.
        let moving = async {
            while admin.list_reassignments().await.expect("moves").is_empty() {
                env.sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            biased;
            code = &mut command.code => panic!("it ends with {code}: {}", command.output.text()),
            () = moving => {}
        }
        let gone: Vec<Str> = NAMES[15..].iter().copied().map(Str::from_static).collect();
        admin.delete_topics(&gone).await.expect("deleted");
        let (code, said) = command.finished().await;
        assert_eq!(code, 0, "{said}");
        assert_eq!(partition(admin, "b4").await.isr_nodes.len(), 4);
    });
}

#[test]
fn nobody_says_that_a_node_may_stop_while_the_quorum_cannot_be_asked() {
    let world = World::new(5);
    world.run(async |admin, _nodes| {
        create(admin, "t", &[4]).await;
        let (code, said) = world.finished("restart-safe 4").await;
        assert!(code == 0 && said.contains("t-0 would pause"), "{said}");
        world.hosts[1].kill();
        world.hosts[2].kill();
        // The leader, if it is left, notices that nobody follows.
        admin.cluster().env().sleep(Duration::from_secs(10)).await;
        let (code, said) = world.finished("restart-safe 4").await;
        assert!(code == 1 && !said.contains("yes"), "{said}");
    });
}

#[test]
fn a_move_that_is_cut_short_is_not_reported_as_done() {
    for is_deleted in [true, false] {
        let world = World::new(8);
        world.run(async |admin, _nodes| {
            create(admin, "t", &[1]).await;
            for _ in 0..12 {
                produce(admin.cluster(), &"x".repeat(500_000)).await;
            }
            let mut command = world.command("grow t --execute --throttle 500KB");
            command.says(admin.cluster().env(), "0 of 1 partitions").await;
            let expected = if is_deleted {
                admin.delete_topics(&[TOPIC]).await.expect("deleted");
                (0, "skipped t-0: its topic was deleted")
            } else {
                let cancel = [((TOPIC, 0), None)].into_iter().collect();
                admin.alter_partition_reassignments(cancel, true).await.expect("cancelled");
                (1, "t-0: its reassignment was cancelled")
            };
            let (code, said) = command.finished().await;
            assert!(code == expected.0 && said.contains(expected.1), "{code} {said}");
            assert!(said.contains("0 partitions moved, 0 B copied"), "{said}");
        });
    }
}

#[test]
fn a_demoted_broker_leads_only_what_cannot_move_until_it_is_promoted() {
    let world = World::new(21);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env();
        create(admin, "t", &[4, 1]).await;
        create(admin, "alone", &[4]).await;
        write(admin).await;
        let (code, said) = world.finished("demote 9").await;
        assert!(code == 1 && said.contains("broker 9 does not exist"), "{said}");
        let (code, said) = world.finished("demote 4 --reason maintenance").await;
        assert!(code == 0 && said.contains("It still leads alone-0: "), "{said}");
        until(env, "broker 1 leads", async || partition(admin, "t").await.leader_id == 1).await;
        let (_, said) = world.finished("list --format json").await;
        for field in [r#""health": "demoted""#, r#""why": "maintenance""#] {
            assert_eq!(said.matches(field).count(), 1, "{said}");
        }
        let (code, said) = world.finished("promote 4").await;
        assert_eq!(code, 0, "{said}");
        // Preferred leaders are checked every five minutes.
        env.sleep(Duration::from_mins(4)).await;
        until(env, "broker 4 leads", async || partition(admin, "t").await.leader_id == 4).await;
        let (_, said) = world.finished("list").await;
        assert!(!said.contains("HEALTH"), "{said}");
    });
}

#[test]
fn a_broker_that_hangs_does_not_hold_up_the_health_report() {
    let world = World::new(22);
    world.run(async |admin, _nodes| {
        let env = admin.cluster().env();
        env.sleep(Duration::from_secs(1)).await;
        assert_eq!(world.finished("demote 4").await.0, 0);
        world.hosts[3].pause();
        let began = env.now();
        let health = admin.cluster_health(vec![4, 1, 2, 3]).await.expect("a response");
        assert!(health.expect("a report").in_effect.contains(&4));
        assert!(env.now() - began < Duration::from_secs(1));
        world.hosts[3].resume();
    });
}

const FIRST_SEGMENT: &str = "/data/t-0/00000000000000000000.log";

/// Creates `t` on brokers 1, 2 and 4, with one record in each of three segments.
async fn three_segments(admin: &Admin, cleanup_policy: &'static str) {
    create(admin, "t", &[1, 2, 4]).await;
    set(admin, BROKER, "", "log.scrub.bytes.per.second", "0").await;
    set(admin, TOPIC_RESOURCE, "t", "segment.ms", "1000").await;
    set(admin, TOPIC_RESOURCE, "t", "min.compaction.lag.ms", "3600000").await;
    set(admin, TOPIC_RESOURCE, "t", "cleanup.policy", cleanup_policy).await;
    let producer = Producer::new(admin.cluster(), ProducerConfig::default());
    for key in ["a", "b", "c"] {
        let (key, value) = (Some(Bytes::from(key)), Some(Bytes::from_static(b"value")));
        let record = ProducerRecord { topic: TOPIC, key, value, ..ProducerRecord::default() };
        producer.send(record).await.expect("sent").settled().await.expect("acknowledged");
        admin.cluster().env().sleep(Duration::from_secs(2)).await;
    }
}

fn first_segment(host: &SimNode) -> Vec<u8> {
    host.disk().files().read(FIRST_SEGMENT).expect("a segment")
}

/// Gives the first record another value, with a valid checksum.
fn diverge(host: &SimNode) {
    let mut batch = first_segment(host);
    let in_value = batch.len() - 2;
    batch[in_value] ^= 1;
    let checksum = records::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&checksum.to_be_bytes());
    let file = host.disk().files().open(FIRST_SEGMENT, env::OpenOptions::write());
    file.expect("a segment").write_all_at(&batch, 0).expect("written");
}

#[test]
fn verify_finds_and_repairs_a_corrupt_leader() {
    let world = World::new(23);
    world.run(async |admin, _nodes| {
        three_segments(admin, "delete").await;
        let (code, said) = world.finished("verify t").await;
        assert!(code == 0 && said.starts_with("1 partition: 1 equal"), "{said}");
        let intact = first_segment(&world.hosts[0]);
        world.hosts[0].disk().corrupt(FIRST_SEGMENT, intact.len() as u64 - 2).expect("a segment");
        let (code, said) = world.finished("verify").await;
        assert!(code == 1 && said.contains("differs  cannot read offset 0"), "{said}");
        let (code, said) = world.finished("verify --repair").await;
        assert!(code == 0 && said.contains("repaired"), "{said}");
        assert!(first_segment(&world.hosts[0]).starts_with(&intact));
    });
}

#[test]
fn verify_gives_up_a_batch_that_is_corrupt_on_every_replica() {
    let world = World::new(25);
    world.run(async |admin, _nodes| {
        three_segments(admin, "delete").await;
        let (code, said) = world.finished("verify t --give-up").await;
        assert!(code == 0 && said.contains("nothing was given up"), "{said}");
        let hosts = [0, 1, 3].map(|nth| &world.hosts[nth]);
        for host in hosts {
            host.disk().corrupt(FIRST_SEGMENT, 70).expect("a segment");
        }
        set(admin, BROKER, "", "log.scrub.bytes.per.second", "1000000").await;
        admin.cluster().env().sleep(Duration::from_secs(30)).await;
        let (code, said) = world.finished("verify t --give-up").await;
        assert!(code == 0 && said.contains("is corrupt at byte 0"), "{said}");
        assert!(hosts.iter().all(|host| first_segment(host).is_empty()));
        let (code, said) = world.finished("verify t").await;
        assert!(code == 0 && said.starts_with("1 partition: 1 equal"), "{said}");
    });
}

#[test]
fn verify_replaces_the_only_copy_of_a_record_only_from_a_named_source() {
    let world = World::new(24);
    world.run(async |admin, _nodes| {
        three_segments(admin, "delete").await;
        diverge(&world.hosts[3]);
        let only_copy = first_segment(&world.hosts[3]);
        let (code, said) = world.finished("verify t --repair").await;
        assert!(code == 1 && said.contains("--from BROKER"), "{said}");
        assert_eq!(first_segment(&world.hosts[3]), only_copy);
        let (code, said) = world.finished("verify t --repair --from 2").await;
        assert_eq!(code, 0, "{said}");
        assert!(first_segment(&world.hosts[3]).starts_with(&first_segment(&world.hosts[1])));
    });
}

#[test]
fn verify_replaces_the_last_values_of_a_compacted_topic_only_from_a_named_source() {
    let world = World::new(25);
    world.run(async |admin, _nodes| {
        three_segments(admin, "compact").await;
        diverge(&world.hosts[3]);
        let (code, said) = world.finished("verify t --repair").await;
        assert!(code == 1 && said.contains("--from BROKER"), "{said}");
        let (code, said) = world.finished("verify t --repair --from 1").await;
        assert!(code == 0 && said.contains("repaired  last values differ"), "{said}");
        assert!(first_segment(&world.hosts[3]).starts_with(&first_segment(&world.hosts[0])));
    });
}

#[test]
fn verify_does_not_call_a_replica_that_is_down_equal() {
    let world = World::new(26);
    world.run(async |admin, _nodes| {
        three_segments(admin, "delete").await;
        world.hosts[3].kill();
        until_down(admin, 4).await;
        let (code, said) = world.finished("verify t").await;
        assert!(code == 3 && said.contains("not compared") && said.contains("0 equal"), "{said}");
    });
}
