//! One node observes the cluster, at the cost of what changes.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, GroupOffset, NewTopic, StateTopic};
use env::{Env, Sim, SimNode};
use health::{Monitor, Query};
use serde_json::Value;
use web::Method;
use wire::Str;

use super::permissions::super_user;
use super::tenant_services::{ACME, with_tenants};
use super::{LIMIT, PLAINTEXT, World, allow, start};
use crate::services::problems::observer_order;

const MINUTE: Duration = Duration::from_mins(1);
const SECOND: Duration = Duration::from_secs(1);
const ONLY_CONSOLE: (&str, &str) = ("services.enabled", "console");

fn hosts(sim: &Sim, count: usize) -> Vec<SimNode> {
    (1..=count).map(|id| sim.node(&format!("n{id}"))).collect()
}

/// The first `voters` nodes are controllers too.
async fn start_all(
    hosts: &[SimNode],
    voters: usize,
    more: &'static [(&'static str, &'static str)],
) -> Vec<World> {
    let quorum = Vec::from_iter((1..=voters).map(|id| format!("{id}@n{id}:9093"))).join(",");
    let mut starting = Vec::new();
    for (id, env) in (1..).zip(hosts.iter().map(SimNode::start)) {
        let (own, quorum) = (env.clone(), quorum.clone());
        let node = async move {
            let mut addresses = format!("CLIENTS://n{id}:9092");
            let node_id = id.to_string();
            let mut settings = vec![
                PLAINTEXT,
                ("node.id", &*node_id),
                ("controller.quorum.bootstrap.servers", ""),
                ("controller.quorum.voters", &*quorum),
            ];
            if id <= voters {
                addresses = format!("{addresses},CONTROLLER://n{id}:9093");
            } else {
                settings.extend([("process.roles", "broker"), ("listeners", "CLIENTS://:9092")]);
            }
            settings.push(("advertised.listeners", &*addresses));
            settings.extend_from_slice(more);
            start(own, &settings, None).await
        };
        starting.push(env.spawn("start", Box::pin(node)));
    }
    let mut worlds = Vec::new();
    for task in starting {
        worlds.push(task.await.unwrap());
    }
    worlds
}

fn client(env: &Env, id: usize) -> Cluster {
    Cluster::new(env, ClientConfig::new(&format!("n{id}:9092"), "test").unwrap())
}

async fn append(cluster: &Cluster, topic: &str, bytes: usize) {
    let topic = StateTopic::new(cluster, Str::copy_from(topic));
    topic.append("k".into(), Some(vec![b'v'; bytes].into()), LIMIT).await.unwrap();
}

/// Creates a topic with a record, and a group of the same name that has not read it.
async fn add_unread(cluster: &Cluster, name: &str, replicas: i16) {
    let (admin, id) = (Admin::new(cluster), Str::copy_from(name));
    let topic = NewTopic {
        name: id.clone(),
        partitions: Some(1),
        replication_factor: Some(replicas),
        ..NewTopic::default()
    };
    admin.create_topics(vec![topic]).await.unwrap().remove(0).1.unwrap();
    append(cluster, name, 10).await;
    let offset = GroupOffset { offset: 0, leader_epoch: -1, metadata: Str::new() };
    admin.alter_group_offsets(&id, &[((id.clone(), 0), offset)].into()).await.unwrap();
}

async fn get(world: &World, path: &str) -> Value {
    let (status, body) = world.ask(world.port("console"), None, (Method::GET, path), "").await;
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// The bytes that all nodes send in two minutes, with one busy topic and this many idle ones.
fn bytes_sent(
    nodes: usize,
    idle: usize,
    has_page: bool,
    more: &'static [(&'static str, &'static str)],
) -> u64 {
    let sim = Sim::new(1);
    let (hosts, user) = (hosts(&sim, nodes), sim.node("user"));
    let sent = || hosts.iter().map(|it| sim.network().sent_by(it.address()).bytes).sum::<u64>();
    sim.block_on(async {
        let worlds = start_all(&hosts, 1, more).await;
        let env = user.start();
        let cluster = client(&env, 1);
        for number in 0..=idle {
            add_unread(&cluster, &format!("topic-{number}"), 1).await;
        }
        let mut before = 0;
        // The first two minutes load the copies.
        for _ in 0..2 {
            before = sent();
            for _ in 0..24 {
                append(&cluster, "topic-0", 10).await;
                if has_page {
                    let overview = get(&worlds[nodes - 1], "/api/overview").await;
                    assert_eq!(overview["counts"]["topics"], idle + 1);
                }
                env.sleep(5 * SECOND).await;
            }
        }
        sent() - before
    })
}

#[test]
fn ten_times_the_idle_topics_and_lagging_groups_add_little_traffic() {
    for has_page in [false, true] {
        let [small, large] = [20, 200].map(|idle| bytes_sent(3, idle, has_page, &[ONLY_CONSOLE]));
        println!("with a page: {has_page}; {small} and {large} bytes");
        assert!(large * 4 <= small * 5, "with a page: {has_page}; {small} and {large} bytes");
    }
}

#[test]
fn four_times_the_nodes_at_most_double_the_consoles_traffic_for_each() {
    let [few, many] = [2, 8].map(|nodes| {
        let with = bytes_sent(nodes, 20, false, &[ONLY_CONSOLE]);
        let without = bytes_sent(nodes, 20, false, &[ONLY_CONSOLE, ("console.listeners", "")]);
        (with - without) / nodes as u64
    });
    println!("{few} and {many} bytes for each node");
    assert!(many <= 2 * few, "{few} and {many} bytes for each node");
}

/// The records per second of the topic `t`, for each two minutes.
async fn history(world: &World) -> Vec<Value> {
    let history = get(world, "/api/history?topic=t").await;
    history["series"]["written"].as_array().unwrap().clone()
}

#[test]
fn another_node_continues_the_charts_and_problems_of_a_lost_observer() {
    for lose in [SimNode::kill, SimNode::pause] {
        let sim = Sim::new(1);
        let (hosts, user) = (hosts(&sim, 3), sim.node("user"));
        sim.block_on(async {
            let settings = &[ONLY_CONSOLE, ("offsets.topic.replication.factor", "3")];
            let mut worlds = start_all(&hosts, 3, settings).await;
            let env = user.start();
            // The first node may not know yet that the last one is unfenced.
            env.sleep(SECOND).await;
            let order = observer_order(&worlds[0].node.broker_view().unwrap().image().unwrap());
            let [first, second, third] = [0, 1, 2].map(|at| order[at] as usize);
            let (cluster, monitor) = (client(&env, third), Monitor::new(&client(&env, third)));
            add_unread(&cluster, "t", 3).await;
            for _ in 0..42 {
                append(&cluster, "t", 10).await;
                env.sleep(10 * SECOND).await;
            }
            assert!(monitor.list(Query::default()).await.get("lag/t").unwrap().is_raised());
            let _lost = worlds.remove(first - 1);
            let histories = [history(&worlds[0]).await, history(&worlds[1]).await];

            lose(&hosts[first - 1]);
            for _ in 0..42 {
                let list = monitor.list(Query::default()).await;
                assert!(!list.is_resolved("lag/t"), "{list:?}");
                append(&cluster, "t", 10).await;
                env.sleep(10 * SECOND).await;
            }
            let mut charts = Vec::new();
            for (world, before) in worlds.iter().zip(&histories) {
                let after = history(world).await;
                assert!(before.len() >= 2 && after.starts_with(before), "{before:?} {after:?}");
                assert!(after.len() >= before.len() + 3, "{before:?} {after:?}");
                assert!(after.last().unwrap().as_f64() > Some(0.0), "{after:?}");
                get(world, "/api/metrics?range=3600").await;
                env.sleep(6 * SECOND).await;
                charts.push(
                    get(world, "/api/metrics?range=3600").await["times"]
                        .as_array()
                        .unwrap()
                        .clone(),
                );
            }
            // Two nodes that sampled for themselves would have different times.
            let common = charts[0].len().min(charts[1].len());
            assert!(common > 20, "{charts:?}");
            assert_eq!(charts[0][..common], charts[1][..common], "{second} and {third}");
        });
    }
}

#[test]
fn users_and_tenants_see_only_their_part_of_what_is_observed() {
    with_tenants(async |world| {
        const NODE: &str = "node:of node";
        let node = super_user(&world.env);
        for name in ["of-nobody", "of-eve", "acme.own"] {
            add_unread(&node, name, 1).await;
        }
        allow(&node, "eve", 8, "of-eve").await;
        for _ in 0..8 {
            for name in ["of-nobody", "of-eve", "acme.own"] {
                append(&node, name, 10).await;
            }
            world.env.sleep(MINUTE).await;
        }
        let paths = [
            "/api/topics",
            "/api/groups",
            "/api/overview",
            "/api/history",
            "/api/metrics?by=topic&metric=records_in",
            "/api/metrics?by=group&metric=lag",
        ];
        for (user, visible) in
            [(NODE, [true; 3]), ("eve:pw", [false, true, false]), (ACME, [false, false, true])]
        {
            let mut shown = String::new();
            for path in paths.iter().chain(&paths) {
                let (status, body) = world.send("console", user, &format!("GET {path}")).await;
                assert_eq!(status, 200, "{user} {path}: {body}");
                shown += &body;
                world.env.sleep(SECOND).await;
            }
            let own = if user == ACME { "\"own\"" } else { "acme.own" };
            assert_eq!(
                ["of-nobody", "of-eve", own].map(|it| shown.contains(it)),
                visible,
                "{shown}"
            );
            assert!(user != ACME || !shown.contains("acme.own"), "{shown}");
        }
    });
}

#[test]
fn a_topic_that_was_left_out_of_reports_continues_from_its_last_count() {
    let sim = Sim::new(1);
    let hosts = hosts(&sim, 1);
    sim.block_on(async {
        let world = start_all(&hosts, 1, &[ONLY_CONSOLE]).await.remove(0);
        let cluster = client(&world.env, 1);
        add_unread(&cluster, "t", 1).await;
        append(&cluster, "t", 500_000).await;
        world.env.sleep(5 * MINUTE).await;
        append(&cluster, "t", 600).await;
        world.env.sleep(2 * MINUTE).await;
        let chart = get(&world, "/api/metrics?topic=t&range=180").await;
        let rates =
            chart["series"]["bytes_in"].as_array().unwrap().iter().filter_map(Value::as_f64);
        assert!((5.0..100.0).contains(&rates.fold(0.0, f64::max)), "{chart}");
    });
}
