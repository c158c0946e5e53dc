//! Topics grow with the cluster, and nodes that have joined become voters.

use std::time::Duration;

use client_core::{AclRule, Admin, ClientConfig, Cluster, NewTopic, ResourcePattern, StateTopic};
use config::ServerConfig;
use env::{Env, Sim, SimNode};
use metadata::ResourceType;
use node::Node;
use wire::{ErrorCode, Str, acl};

use crate::support::*;

const SETTLE: Duration = Duration::from_secs(30);

/// Node 1 is the only controller.
async fn start_node(host: &SimNode, id: usize) -> Node {
    start_node_with(host, id, &[]).await
}

async fn start_node_with(host: &SimNode, id: usize, more: &[(&str, &str)]) -> Node {
    let (env, node_id) = (host.start(), id.to_string());
    let (roles, listeners) = match id {
        1 => ("broker,controller", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        _ => ("broker", "PLAINTEXT://:9092"),
    };
    let advertised = listeners.replace("//", &format!("//n{id}"));
    let mut settings = vec![
        ("node.id", &*node_id),
        ("process.roles", roles),
        ("listeners", listeners),
        ("advertised.listeners", &*advertised),
        ("controller.quorum.voters", "1@n1:9093"),
        ("controller.quorum.bootstrap.servers", "n1:9093"),
        ("broker.rack", ["a", "a", "a", "b", "c"][id - 1]),
        ("offsets.topic.num.partitions", "2"),
        ("connect.offset.storage.topic", "positions"),
    ];
    settings.extend(more);
    launch(env, configuration(&settings)).await
}

async fn launch(env: Env, config: ServerConfig) -> Node {
    let options = node_options(config, Some("cluster"));
    let start =
        env.clone().spawn("start", async move { Box::pin(Node::start(&env, options)).await });
    start.await.expect("the task ends").expect("the node starts")
}

/// Creates topics without a replication factor, and has a broker create `__consumer_offsets`.
async fn create_topics(env: &Env, names: &[&'static str]) -> Cluster {
    let cluster = Cluster::new(env, ClientConfig::new("n1:9092", "test").expect("an address"));
    let topics = names.iter().map(|name| NewTopic { name: (*name).into(), ..NewTopic::default() });
    let created = Admin::new(&cluster).create_topics(topics.collect()).await.expect("an answer");
    assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");
    let group = Str::from("group");
    cluster.retrying(|| cluster.coordinator(&group)).await.expect("a coordinator");
    cluster
}

/// The smallest ISR of a topic.
async fn in_sync(cluster: &Cluster, name: &'static str) -> usize {
    let metadata = cluster.metadata(Some(&[name.into()])).await.expect("an answer");
    metadata.topics[0].partitions.iter().map(|it| it.isr_nodes.len()).min().expect("partitions")
}

#[test]
fn topics_created_while_a_broker_is_down_have_three_replicas() {
    let sim = Sim::new(1);
    let [n1, n2, n3, user] = ["n1", "n2", "n3", "user"].map(|name| sim.node(name));
    sim.block_on(async {
        let _nodes = [start_node(&n1, 1).await, start_node(&n2, 2).await, start_node(&n3, 3).await];
        let env = user.start();
        n3.kill();
        env.sleep(SETTLE).await;
        let cluster = create_topics(&env, &["orders"]).await;
        assert_eq!(in_sync(&cluster, "__consumer_offsets").await, 2);
        let state = StateTopic::new(&cluster, "state".into());
        state.ensure_compacted(3).await.expect("a topic");
        let _third = start_node(&n3, 3).await;
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "orders").await, 3);
        assert_eq!(in_sync(&cluster, "state").await, 3);
    });
}

/// How many partitions of a topic each broker from 1 to `N` leads.
async fn leaders<const N: usize>(cluster: &Cluster, name: &'static str) -> [usize; N] {
    let metadata = cluster.metadata(Some(&[name.into()])).await.expect("an answer");
    let partitions = &metadata.topics[0].partitions;
    std::array::from_fn(|at| partitions.iter().filter(|it| it.leader_id == at as i32 + 1).count())
}

async fn min_isr(cluster: &Cluster, name: &'static str) -> usize {
    let minimums = reassignment::min_in_sync(&Admin::new(cluster), &[name.into()]).await;
    minimums.expect("an answer").into_values().next().expect("the topic")
}

fn throttle(node: &Node) -> Option<String> {
    let image = node.broker_view().expect("a broker").image().expect("metadata");
    let rate = image.configs.value(ResourceType::Broker, "", "leader.replication.throttled.rate");
    rate.map(ToString::to_string)
}

#[test]
fn topics_without_a_replication_factor_grow_with_each_broker() {
    let growing = [
        "_schemas",
        "_schemas.tenant.acme",
        "_ottla_amqp",
        "_ottla_amqp_inbox_1",
        "positions",
        "orders",
    ];
    let settings = &[("offsets.topic.num.partitions", "12")];
    on_three_hosts(2, async |hosts, user| {
        let mut nodes = vec![start_node_with(&hosts[0], 1, settings).await];
        let env = user.start();
        let cluster = create_topics(&env, &growing).await;
        create_with(&cluster, "chosen".into(), 1, 1, &[]).await;
        for (id, minimum) in [(2, 1), (3, 2)] {
            nodes.push(start_node_with(&hosts[id - 1], id, settings).await);
            env.sleep(SETTLE).await;
            for name in growing.into_iter().chain(["__consumer_offsets"]) {
                assert_eq!(in_sync(&cluster, name).await, id, "{name}");
                assert_eq!(min_isr(&cluster, name).await, minimum, "{name}");
            }
        }
        assert_eq!(in_sync(&cluster, "chosen").await, 1);
        assert_eq!(leaders::<3>(&cluster, "__consumer_offsets").await, [4; 3]);
    });
}

#[test]
fn an_internal_topic_keeps_the_replication_factor_of_its_setting() {
    let settings = &[("offsets.topic.replication.factor", "1")];
    on_three_hosts(2, async |hosts, user| {
        let _first = start_node_with(&hosts[0], 1, settings).await;
        let env = user.start();
        let cluster = create_topics(&env, &["orders"]).await;
        let _second = start_node_with(&hosts[1], 2, settings).await;
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "orders").await, 2);
        assert_eq!(in_sync(&cluster, "__consumer_offsets").await, 1);
    });
}

#[test]
fn the_coordinators_spread_over_brokers_that_could_not_lead_at_first() {
    let settings = &[("offsets.topic.num.partitions", "6")];
    on_three_hosts(3, async |hosts, user| {
        let mut nodes = Vec::new();
        for (host, id) in hosts.iter().zip(1..) {
            nodes.push(start_node_with(host, id, settings).await);
        }
        let env = user.start();
        hosts[1..].iter().for_each(SimNode::kill);
        env.sleep(SETTLE).await;
        let cluster = create_topics(&env, &["orders"]).await;
        assert_eq!(leaders::<3>(&cluster, "__consumer_offsets").await, [6, 0, 0]);
        for id in [2, 3] {
            nodes.push(start_node_with(&hosts[id - 1], id, settings).await);
        }
        env.sleep(SETTLE).await;
        assert_eq!(leaders::<3>(&cluster, "__consumer_offsets").await, [2; 3]);
    });
}

#[test]
fn a_topic_grows_at_a_limited_rate_and_only_where_there_is_room() {
    let settings =
        &[("balancer.throttle.bytes.per.second", "200000"), ("log.dirs.min.free.bytes", "1000000")];
    on_three_hosts(4, async |hosts, user| {
        let first = start_node_with(&hosts[0], 1, settings).await;
        let env = user.start();
        let cluster = create_topics(&env, &["t", "small"]).await;
        for _ in 0..24 {
            produce(&cluster, &"x".repeat(500_000)).await;
        }
        hosts[1].disk().set_capacity(10_000_000);
        let _second = start_node_with(&hosts[1], 2, settings).await;
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "small").await, 2);
        let metadata = cluster.metadata(Some(&[TOPIC])).await.expect("an answer");
        assert_eq!(metadata.topics[0].partitions[0].replica_nodes, [1]);

        hosts[1].disk().set_capacity(1 << 30);
        let deadline = env.now() + SETTLE * 3;
        while throttle(&first).is_none() {
            assert!(env.now() < deadline, "no copy has started");
            env.sleep(Duration::from_secs(1)).await;
        }
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "t").await, 1, "12 MB take a minute");
        env.sleep(SETTLE * 3).await;
        assert_eq!(in_sync(&cluster, "t").await, 2);
        assert_eq!(throttle(&first), None);
    });
}

#[test]
fn the_throttle_of_a_broker_that_has_crashed_is_removed() {
    for operators_rate in [None, Some("150000")] {
        on_three_hosts(4, async |hosts, user| {
            let rate = |bytes| [("balancer.throttle.bytes.per.second", bytes)];
            let first = start_node_with(&hosts[0], 1, &rate("100000")).await;
            let env = user.start();
            let cluster = create_topics(&env, &["t"]).await;
            for _ in 0..12 {
                produce(&cluster, &"x".repeat(500_000)).await;
            }
            if let Some(rate) = operators_rate {
                set_for_all_brokers(&cluster, "leader.replication.throttled.rate", rate).await;
            }
            let _second = start_node(&hosts[1], 2).await;
            env.sleep(Duration::from_secs(10)).await;
            assert!(has_throttled_replicas(&first));

            hosts[0].kill();
            let first = start_node_with(&hosts[0], 1, &rate("200000")).await;
            env.sleep(SETTLE * 5).await;
            assert_eq!(in_sync(&cluster, "t").await, 2);
            assert_eq!(throttle(&first).as_deref(), operators_rate);
            assert!(!has_throttled_replicas(&first));
        });
    }
}

fn has_throttled_replicas(node: &Node) -> bool {
    let image = node.broker_view().expect("a broker").image().expect("metadata");
    let lists = reassignment::throttle::REPLICAS;
    lists.iter().any(|name| image.configs.value(ResourceType::Topic, "t", name).is_some())
}

#[test]
fn a_copy_of_a_topic_grows_if_only_the_cluster_has_limited_it() {
    on_three_hosts(6, async |hosts, user| {
        let _first = start_node(&hosts[0], 1).await;
        let env = user.start();
        let cluster = create_topics(&env, &["orders"]).await;
        for (name, grows) in [("limited", true), ("chosen", false)] {
            let topic =
                NewTopic { name: name.into(), replication_factor: Some(1), ..NewTopic::default() };
            Admin::new(&cluster).create_copy(topic, grows).await.expect("a topic");
        }
        let _others = [start_node(&hosts[1], 2).await, start_node(&hosts[2], 3).await];
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "limited").await, 3);
        assert_eq!(in_sync(&cluster, "chosen").await, 1);
    });
}

#[test]
fn a_broker_reports_that_acls_keep_it_from_adding_replicas() {
    let settings = &[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    on_three_hosts(7, async |hosts, user| {
        let first = start_node_with(&hosts[0], 1, settings).await;
        let env = user.start();
        let cluster = create_topics(&env, &["orders"]).await;
        let orders = ResourcePattern {
            resource_type: acl::TOPIC,
            name: "orders".into(),
            pattern_type: acl::LITERAL,
        };
        let allow = async |principal: &'static str| {
            let rule = AclRule {
                principal: principal.into(),
                host: "*".into(),
                operation: acl::ALL,
                permission: acl::ALLOW,
            };
            Admin::new(&cluster).create_acls(&orders, &[rule]).await.expect("an ACL");
        };
        let failure = || first.broker_view()?.metrics.vitals()?.growth_failure;
        allow("User:ann").await;
        let _second = start_node_with(&hosts[1], 2, settings).await;
        env.sleep(SETTLE).await;
        assert!(failure().is_some_and(|it| it.contains("may not describe")), "{:?}", failure());
        assert_eq!(in_sync(&cluster, "__consumer_offsets").await, 2, "the other topics grow");

        allow("User:ANONYMOUS").await;
        env.sleep(SETTLE * 3).await;
        assert_eq!(failure(), None);
        assert_eq!(in_sync(&cluster, "orders").await, 2);
    });
}

#[test]
fn one_of_three_replicas_acknowledges_nothing_unless_a_user_says_so() {
    on_three_hosts(5, async |hosts, user| {
        let mut nodes = Vec::new();
        for (host, id) in hosts.iter().zip(1..) {
            nodes.push(start_node(host, id).await);
        }
        let env = user.start();
        let cluster = create_topics(&env, &["t"]).await;
        hosts[1..].iter().for_each(SimNode::kill);
        env.sleep(SETTLE).await;
        let cluster =
            Cluster::new(cluster.env(), ClientConfig::new("n1:9092", "test").expect("an address"));
        assert_eq!(try_produce(&cluster, "a", -1).await.0, ErrorCode::NotEnoughReplicas.code());
        set_for_all_brokers(&cluster, "min.insync.replicas", "1").await;
        env.sleep(Duration::from_secs(1)).await;
        assert_eq!(produce(&cluster, "b").await, 0);
    });
}

#[test]
fn a_later_start_repairs_an_internal_topic_across_racks() {
    let sim = Sim::new(3);
    let (hosts, user) =
        (["n1", "n2", "n3", "n4", "n5"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let (env, mut nodes) = (user.start(), Vec::new());
        for (host, id) in hosts.iter().zip(1..) {
            nodes.push(start_node(host, id).await);
        }
        env.sleep(SETTLE).await;
        let cluster = create_topics(&env, &["orders"]).await;
        let spec =
            NewTopic { partitions: Some(10), replication_factor: Some(1), ..NewTopic::default() };
        StateTopic::new(&cluster, "positions".into()).create(spec).await.expect("a topic");
        env.sleep(SETTLE).await;
        hosts[1].kill();
        nodes[1] = start_node(&hosts[1], 2).await;
        env.sleep(SETTLE).await;
        let metadata = cluster.metadata(Some(&["positions".into()])).await.expect("an answer");
        let all: Vec<_> = metadata.topics[0].partitions.iter().map(|it| &it.isr_nodes).collect();
        let spread = all.iter().filter(|it| it.len() == 3 && it.contains(&4) && it.contains(&5));
        assert_eq!(spread.count(), 10, "{all:?}");
    });
}

/// Node 1 forms a dynamic quorum, and the others join it.
async fn start_member(host: &SimNode, id: usize, more: &[(&str, &str)]) -> Node {
    let mut settings = vec![("balancer.heal.broker.failure.threshold.ms", "40000")];
    settings.extend(more);
    launch(host.start(), member_configuration(id, "n1:9093", &settings)).await
}

/// Starts `N` nodes, each `pause` after the other. Returns their leaders of `__consumer_offsets`.
fn leaders_of_new_cluster<const N: usize>(pause: Duration, has_application: bool) -> [usize; N] {
    let sim = Sim::new(8);
    let hosts = Vec::from_iter((1..=N).map(|id| sim.node(&format!("n{id}"))));
    let user = sim.node("user");
    sim.block_on(async {
        let (env, mut nodes) = (user.start(), Vec::new());
        let settings = &[("offsets.topic.num.partitions", "12")];
        nodes.push(start_member(&hosts[0], 1, settings).await);
        let cluster = create_topics(&env, if has_application { &["orders"] } else { &[] }).await;
        for (host, id) in hosts.iter().zip(1..).skip(1) {
            env.sleep(pause).await;
            nodes.push(start_member(host, id, settings).await);
        }
        env.sleep(SETTLE).await;
        assert_eq!(in_sync(&cluster, "__consumer_offsets").await, 3);
        leaders(&cluster, "__consumer_offsets").await
    })
}

#[test]
fn a_new_cluster_starts_balanced() {
    for pause in [Duration::ZERO, SETTLE] {
        assert_eq!(leaders_of_new_cluster::<3>(pause, false), [4; 3], "{pause:?}");
        assert_eq!(leaders_of_new_cluster::<4>(pause, false), [3; 4], "{pause:?}");
    }
}

#[test]
fn a_cluster_in_use_moves_no_replica_to_its_fourth_broker() {
    assert_eq!(leaders_of_new_cluster::<4>(SETTLE, true), [4, 4, 4, 0]);
}

fn client_of_fourth(env: &Env) -> Cluster {
    Cluster::new(env, ClientConfig::new("n4:9092", "test").expect("an address"))
}

async fn voters_after(env: &Env, wait: Duration) -> Vec<i32> {
    env.sleep(wait).await;
    let admin = Admin::new(&client_of_fourth(env));
    let quorum = admin.describe_quorum().await.expect("a quorum");
    quorum.state.current_voters.iter().map(|it| it.replica_id).collect()
}

#[test]
fn with_self_balancing_an_observer_replaces_a_lost_voter() {
    let sim = Sim::new(4);
    let (hosts, user) = (["n1", "n2", "n3", "n4"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let (env, mut nodes) = (user.start(), Vec::new());
        for (host, id) in hosts.iter().zip(1..) {
            nodes.push(start_member(host, id, &[]).await);
        }
        assert_eq!(voters_after(&env, SETTLE).await, [1, 2, 3]);
        set_for_all_brokers(&client_of_fourth(&env), "min.insync.replicas", "3").await;
        hosts[0].kill();
        assert_eq!(voters_after(&env, SETTLE * 3).await, [1, 2, 3], "self-balancing is off");
        set_for_all_brokers(&client_of_fourth(&env), "balancer.enable", "true").await;
        assert_eq!(voters_after(&env, SETTLE * 3).await, [2, 3, 4]);
        let image = nodes[3].broker_view().expect("a broker").image().expect("metadata");
        let minimum = image.configs.value(ResourceType::Broker, "", "min.insync.replicas");
        assert_eq!(minimum.map(|it| it.as_str()), Some("3"));

        nodes[0] = start_member(&hosts[0], 1, &[]).await;
        hosts[1].kill();
        assert_eq!(voters_after(&env, SETTLE).await, [2, 3, 4], "node 2 is not lost yet");
        assert_eq!(voters_after(&env, SETTLE * 3).await, [1, 3, 4]);
    });
}

#[test]
fn a_replaced_voter_gives_no_rack_the_majority() {
    let sim = Sim::new(5);
    let (hosts, user) =
        (["n1", "n2", "n3", "n4", "n5"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let (env, mut nodes) = (user.start(), Vec::new());
        for (at, rack) in ["a", "b", "c", "a", "c"].into_iter().enumerate() {
            let settings = [("broker.rack", rack), ("balancer.enable", "true")];
            nodes.push(start_member(&hosts[at], at + 1, &settings).await);
        }
        assert_eq!(voters_after(&env, SETTLE).await, [1, 2, 3]);
        hosts[2].kill();
        assert_eq!(voters_after(&env, SETTLE * 4).await, [1, 2, 5]);
        hosts[4].kill();
        assert_eq!(voters_after(&env, SETTLE * 4).await, [1, 2, 5]);
    });
}

#[test]
fn auto_join_gives_five_voters() {
    let sim = Sim::new(6);
    let (hosts, user) =
        (["n1", "n2", "n3", "n4", "n5"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let (env, mut nodes) = (user.start(), Vec::new());
        for (host, id) in hosts.iter().zip(1..) {
            if id == 4 {
                env.sleep(SETTLE).await;
            }
            let joins = if id > 3 { "true" } else { "false" };
            nodes.push(
                start_member(host, id, &[("controller.quorum.auto.join.enable", joins)]).await,
            );
        }
        assert_eq!(voters_after(&env, SETTLE).await, [1, 2, 3, 4, 5]);
    });
}
