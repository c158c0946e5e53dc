//! Three nodes, a topic with three replicas: nothing that was acknowledged is lost, whichever node
//! dies, and all logs end up the same.

use std::time::Duration;

use bytes::Bytes;
use client_core::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use env::{Env, Sim, SimNode, Task};
use node::Node;
use wire::messages::{
    ElectLeadersRequest, FetchRequest, FindCoordinatorRequest, MetadataRequest,
    OffsetCommitRequest,
    fetch_response::PartitionData,
    metadata_request::MetadataRequestTopic,
    metadata_response::MetadataResponsePartition,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
};
use wire::{ErrorCode, Records, Str, Uuid};

use crate::coordinators::client_of;
use crate::support::*;

const SERVERS: &str = "n1:9092,n2:9092,n3:9092";
const LOG: &str = "/data/t-0/00000000000000000000.log";

async fn start_node(env: &Env, id: usize) -> Node {
    let rack = format!("rack-{id}");
    let settings = [
        ("broker.rack", &*rack),
        ("metrics.listeners", "http://0.0.0.0:9404"),
        ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    ];
    start_voter(env, id, &settings).await
}

fn begin(host: &SimNode, id: usize) -> Task<Node> {
    let env = host.start();
    env.clone().spawn("start", async move { Box::pin(start_node(&env, id)).await })
}

async fn start_all(hosts: &[SimNode]) -> Vec<Node> {
    start_together(hosts, |env, id| async move { Box::pin(start_node(&env, id)).await }).await
}

async fn create_replicated(cluster: &Cluster, min_in_sync: &str) {
    create_partitions(cluster, TOPIC, 1, min_in_sync).await;
}

async fn create_partitions(cluster: &Cluster, name: Str, count: i32, min_in_sync: &str) {
    create_with(cluster, name, count, 3, &[("min.insync.replicas", min_in_sync)]).await;
}

/// The partition as the cluster knows it.
async fn partition(cluster: &Cluster) -> Option<MetadataResponsePartition> {
    let metadata = cluster.metadata(Some(&[TOPIC])).await.ok()?;
    let topic = metadata.topics.into_iter().find(|topic| topic.topic_id != Uuid::ZERO)?;
    topic.partitions.into_iter().next()
}

/// Waits until the partition has a leader and so many replicas in sync; the leader.
async fn in_sync(cluster: &Cluster, count: usize) -> usize {
    for _ in 0..1_000 {
        if let Some(known) = partition(cluster).await
            && known.leader_id > 0
            && known.isr_nodes.len() == count
        {
            return usize::try_from(known.leader_id).expect("a broker");
        }
        cluster.env().sleep(Duration::from_millis(100)).await;
    }
    panic!("there are never {count} replicas in sync: {:?}", partition(cluster).await)
}

/// Sends records one after the other; all are acknowledged by all replicas in sync.
async fn send(producer: &Producer, values: &[String]) {
    for value in values {
        let value = Some(Bytes::copy_from_slice(value.as_bytes()));
        let record = ProducerRecord { topic: TOPIC, value, ..ProducerRecord::default() };
        let delivery = producer.send(record).await.expect("a record");
        delivery.settled().await.expect("acknowledged");
    }
}

async fn logs_become_equal(hosts: &[SimNode], env: &Env) -> Vec<u8> {
    let read = |host: &SimNode| host.disk().files().read(LOG).expect("a log");
    for _ in 0..300 {
        let logs: Vec<Vec<u8>> = hosts.iter().map(read).collect();
        if logs.iter().all(|log| *log == logs[0]) {
            return logs[0].clone();
        }
        env.sleep(Duration::from_millis(100)).await;
    }
    let lengths: Vec<usize> = hosts.iter().map(|host| read(host).len()).collect();
    panic!("the logs stay different: {lengths:?} bytes")
}

#[test]
fn records_survive_their_leader_and_all_logs_end_up_the_same() {
    on_three_hosts(31, async |hosts, user| {
        let mut nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        let producer = Producer::new(&cluster, ProducerConfig::default());
        let mut expected = Vec::new();
        for round in 0..6 {
            let values: Vec<String> = (0..20).map(|number| format!("{round}-{number}")).collect();
            let leader = in_sync(&cluster, 3).await;
            send(&producer, &values[..10]).await;
            if round % 2 == 0 {
                hosts[leader - 1].kill();
            } else {
                hosts[leader - 1].power_loss();
            }
            send(&producer, &values[10..]).await;
            expected.extend(values);
            nodes[leader - 1] = begin(&hosts[leader - 1], leader).await.expect("it comes back");
        }
        in_sync(&cluster, 3).await;
        let log = logs_become_equal(hosts, &env).await;
        assert_eq!(decode(&log.into()), expected);
    });
}

#[test]
fn with_too_few_replicas_in_sync_nothing_is_acknowledged() {
    on_three_hosts(32, async |hosts, user| {
        let _nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "3").await;
        let leader = in_sync(&cluster, 3).await;
        let other = leader % 3 + 1;
        let of_leader = client_of(&env, &format!("n{leader}:9092"));
        assert_eq!(try_produce(&of_leader, "a", -1).await, (0, 0));
        hosts[other - 1].kill();
        // It takes a while until the controller misses the broker; until then nobody answers.
        let refused = loop {
            let (error, _) = try_produce(&of_leader, "b", -1).await;
            if error != ErrorCode::RequestTimedOut.code() {
                break error;
            }
        };
        let expected = [ErrorCode::NotEnoughReplicas, ErrorCode::NotEnoughReplicasAfterAppend];
        assert!(expected.map(ErrorCode::code).contains(&refused), "{refused}");
        let _again = begin(&hosts[other - 1], other).await.expect("it comes back");
        in_sync(&cluster, 3).await;
        assert_eq!(try_produce(&of_leader, "c", -1).await.0, 0);
        let log = logs_become_equal(hosts, &env).await;
        let stored = decode(&log.into());
        assert_eq!(
            (stored.first().map(String::as_str), stored.last().map(String::as_str)),
            (Some("a"), Some("c"))
        );
    });
}

/// What a consumer in a rack is answered by a broker.
async fn fetch_from(cluster: &Cluster, rack: &str) -> PartitionData {
    let rack_id = Str::copy_from(rack);
    let request = FetchRequest { max_wait_ms: 1_000, min_bytes: 1, rack_id, ..fetch_request(0) };
    fetch_one(cluster, &request).await
}

#[test]
fn a_consumer_is_sent_to_the_replica_in_its_rack() {
    on_three_hosts(33, async |hosts, user| {
        let _nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        let leader = in_sync(&cluster, 3).await;
        let other = leader % 3 + 1;
        let (of_leader, of_other) = (
            client_of(&env, &format!("n{leader}:9092")),
            client_of(&env, &format!("n{other}:9092")),
        );
        assert_eq!(try_produce(&of_leader, "a", -1).await, (0, 0));
        let values = |data: &PartitionData| {
            let records = data.records.as_ref().and_then(Records::as_bytes).cloned();
            decode(&records.unwrap_or_default())
        };
        for rack in ["", "elsewhere", &format!("rack-{leader}")] {
            let data = fetch_from(&of_leader, rack).await;
            assert_eq!((data.preferred_read_replica, values(&data)), (-1, vec!["a".to_owned()]));
        }
        let rack = format!("rack-{other}");
        let sent_on = fetch_from(&of_leader, &rack).await;
        assert_eq!(usize::try_from(sent_on.preferred_read_replica), Ok(other));
        assert_eq!(values(&sent_on), [""; 0]);
        let data = fetch_from(&of_other, &rack).await;
        assert_eq!((data.error_code, values(&data)), (0, vec!["a".to_owned()]));

        let host = format!("n{other}");
        let addresses = env.network().resolve(&host, 9404).await.expect("an address");
        let (_, page) = http::get(&env, addresses[0], "/metrics").await;
        let lag = "kafka_server_fetcherlagmetrics_consumerlag{topic=\"t\",partition=\"0\"} 0\n";
        assert!(page.contains(lag), "{page}");
        // Every node has fetched metadata, or has asked for votes.
        assert!(
            !page.contains("kafka_server_raftchannelmetrics_incoming_byte_total 0\n"),
            "{page}"
        );
    });
}

#[test]
fn a_follower_with_a_damaged_log_fetches_it_anew() {
    on_three_hosts(34, async |hosts, user| {
        let _nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        let producer = Producer::new(&cluster, ProducerConfig::default());
        let values: Vec<String> = (0..20).map(|number| number.to_string()).collect();
        let leader = in_sync(&cluster, 3).await;
        send(&producer, &values).await;
        let log = logs_become_equal(hosts, &env).await;
        let follower = &hosts[leader % 3];
        follower.kill();
        follower.disk().corrupt(LOG, log.len() as u64 / 2).expect("a log");
        let _again = begin(follower, leader % 3 + 1).await.expect("it comes back");
        in_sync(&cluster, 3).await;
        assert_eq!(logs_become_equal(hosts, &env).await, log);
    });
}

/// Runs a test with the host of the topic's leader, the leader's id, and a client of another node.
fn with_a_follower(test: impl AsyncFnOnce(&SimNode, i32, &Cluster)) {
    with_another_node(true, async |_, leader, id, client| test(leader, id, client).await);
}

/// The same, but the other node has a replica only if it `follows`. The test also gets a function
/// that cuts the network between that node and the leader.
fn with_another_node(follows: bool, test: impl AsyncFnOnce(&dyn Fn(), &SimNode, i32, &Cluster)) {
    let sim = Sim::new(37);
    sim.network().set_latency(Duration::ZERO..=Duration::ZERO);
    let hosts: Vec<SimNode> = ["n1", "n2", "n3"].map(|name| sim.node(name)).into();
    let user = sim.node("user");
    sim.block_on(async {
        let _nodes = start_all(&hosts).await;
        let env = user.start();
        // The leader is also the active controller, so that its succession takes some time.
        let admin = client_core::Admin::new(&client_of(&env, SERVERS));
        let first = admin.describe_quorum().await.expect("a quorum").state.leader_id;
        let mut replicas = vec![first, first % 3 + 1, (first + 1) % 3 + 1];
        replicas.retain(|id| follows || *id != first % 3 + 1);
        let (count, assignment) = (replicas.len(), vec![replicas]);
        let configs = vec![(Str::from("min.insync.replicas"), Str::from("2"))];
        let topic =
            client_core::NewTopic { name: TOPIC, assignment, configs, ..Default::default() };
        for (_, created) in admin.create_topics(vec![topic]).await.expect("a response") {
            created.expect("a topic");
        }
        let leader = in_sync(&client_of(&env, SERVERS), count).await;
        let other = client_of(&env, &format!("n{}:9092", leader % 3 + 1));
        assert!(partition(&other).await.is_some());
        let cut = || sim.network().cut(hosts[leader - 1].address(), hosts[leader % 3].address());
        test(&cut, &hosts[leader - 1], leader as i32, &other).await;
    });
}

/// A request for the topic as librdkafka sends it: only its producers allow topic creation.
fn metadata_request(is_producer: bool) -> MetadataRequest {
    let topic = MetadataRequestTopic { name: Some(TOPIC), ..Default::default() };
    MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: is_producer,
        ..Default::default()
    }
}

/// librdkafka asks at once when it loses a leader, and then not for a second.
#[test]
fn the_first_answer_after_a_leader_is_lost_names_the_next_one() {
    for is_producer in [true, false] {
        with_a_follower(async |host, leader, follower| {
            let request = metadata_request(is_producer);
            host.kill();
            for (pause_ms, shows_the_lost_one) in [(5, is_producer), (2_100, false)] {
                follower.env().sleep(Duration::from_millis(pause_ms)).await;
                let answer = follower.call(&request).await.expect("an answer");
                let known = &answer.topics[0].partitions[0];
                assert!(known.leader_id > 0 && known.leader_id != leader, "{known:?}");
                let is_shown = answer.brokers.iter().any(|broker| broker.node_id == leader);
                assert_eq!(is_shown, shows_the_lost_one);
                assert_ne!(answer.controller_id, leader);
            }
        });
    }
}

/// Without a second connection librdkafka first asks after 100 ms, or at its next topic scan.
#[test]
fn a_producer_that_first_asks_after_the_failover_is_still_shown_the_lost_leader() {
    with_a_follower(async |host, leader, follower| {
        host.kill();
        follower.env().sleep(Duration::from_millis(1_100)).await;
        let no_topics = MetadataRequest { topics: Some(Vec::new()), ..metadata_request(true) };
        let cases =
            [(metadata_request(true), true), (metadata_request(false), false), (no_topics, false)];
        for (request, shows_the_lost_one) in cases {
            let answer = follower.call(&request).await.expect("an answer");
            let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
            assert!(partitions.all(|known| known.leader_id > 0 && known.leader_id != leader));
            let is_shown = answer.brokers.iter().any(|broker| broker.node_id == leader);
            assert_eq!(is_shown, shows_the_lost_one, "{request:?}");
        }
    });
}

#[test]
fn metadata_does_not_wait_for_a_successor_of_a_leader_that_has_returned() {
    with_another_node(true, async |cut, host, leader, other| {
        let env = other.env();
        let follower = other.broker(leader % 3 + 1).await.expect("a connection");
        host.kill();
        in_sync(other, 2).await;
        let _again = begin(host, leader as usize).await.expect("it comes back");
        in_sync(other, 3).await;
        // The follower's fetcher gets no answer that would show that the leader is back.
        cut();
        let election = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
        follower.call(&election).await.expect("an answer");
        for _ in 0..100 {
            let asked = env.now();
            let answer = follower.call(&metadata_request(true)).await.expect("an answer");
            assert!(env.now() - asked < Duration::from_millis(100));
            if answer.topics[0].partitions[0].leader_id == leader {
                return;
            }
            env.sleep(Duration::from_millis(10)).await;
        }
        panic!("broker {leader} does not lead again");
    });
}

/// A node without a replica never notices the loss by fetching, so it has to ask the leader.
#[test]
fn a_client_that_asks_before_the_followers_notice_the_loss_gets_the_next_leader() {
    for follows in [true, false] {
        with_another_node(follows, async |_, host, leader, other| {
            other.env().sleep(Duration::from_secs(2)).await;
            host.kill();
            let known = partition(other).await.expect("an answer");
            assert!(known.leader_id > 0 && known.leader_id != leader, "{known:?}");
        });
    }
}

#[test]
fn metadata_waits_only_for_a_living_leaders_answer_and_briefly_for_a_silent_one() {
    with_another_node(false, async |cut, _, leader, other| {
        let env = other.env();
        let timed = async || {
            env.sleep(Duration::from_secs(2)).await;
            let asked = env.now();
            assert_eq!(partition(other).await.map(|known| known.leader_id), Some(leader));
            env.now() - asked
        };
        assert!(timed().await < Duration::from_millis(5));
        cut();
        assert!((20..25).contains(&timed().await.as_millis()));
    });
}

#[test]
fn a_client_that_starts_or_asks_often_does_not_wait_for_metadata() {
    with_a_follower(async |_, leader, follower| {
        let env = follower.env();
        let config = ClientConfig::new(&format!("n{}:9092", leader % 3 + 1), "test");
        let client = Cluster::new(env, config.expect("an address"));
        for _ in 0..5 {
            let asked = env.now();
            assert!(partition(&client).await.is_some());
            assert!(env.now() - asked < Duration::from_millis(5));
            env.sleep(Duration::from_millis(500)).await;
        }
    });
}

/// The broker that coordinates a group, once it does.
async fn coordinator(cluster: &Cluster, group: &str) -> usize {
    let find = FindCoordinatorRequest { key: Str::copy_from(group), ..Default::default() };
    for _ in 0..1_000 {
        let connection = cluster.any().await.expect("a connection");
        let found = connection.call_version(&find, 3, LIMIT).await.expect("an answer");
        if found.error_code == 0 {
            return usize::try_from(found.node_id).expect("a broker");
        }
        cluster.env().sleep(Duration::from_millis(10)).await;
    }
    panic!("nobody coordinates {group}")
}

/// Commits the first offset of partition 0 for a group without members.
async fn commit_start(coordinator: &Cluster, group: &str) {
    let partition = OffsetCommitRequestPartition::default();
    let topic = OffsetCommitRequestTopic {
        name: TOPIC,
        partitions: vec![partition],
        ..OffsetCommitRequestTopic::default()
    };
    let request = OffsetCommitRequest {
        group_id: Str::copy_from(group),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    for _ in 0..1_000 {
        let connection = coordinator.any().await.expect("a connection");
        let response = connection.call_version(&request, 9, LIMIT).await.expect("an answer");
        if response.topics[0].partitions[0].error_code == 0 {
            return;
        }
        coordinator.env().sleep(Duration::from_millis(10)).await;
    }
    panic!("the offset is not committed")
}

#[test]
fn the_lag_of_a_group_is_known_where_another_broker_leads_the_partition() {
    on_three_hosts(35, async |hosts, user| {
        let _nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        let leader = in_sync(&cluster, 3).await;
        let producer = Producer::new(&cluster, ProducerConfig::default());
        send(&producer, &["a", "b", "c"].map(str::to_owned)).await;
        let (mut group, mut place) = (String::new(), leader);
        for number in 0.. {
            group = format!("g{number}");
            place = coordinator(&cluster, &group).await;
            if place != leader {
                break;
            }
        }
        commit_start(&client_of(&env, &format!("n{place}:9092")), &group).await;
        let addresses = env.network().resolve(&format!("n{place}"), 9404).await.expect("one");
        let (_, page) = http::get(&env, addresses[0], "/metrics").await;
        let labels = format!("{{consumergroup=\"{group}\",topic=\"t\",partition=\"0\"}}");
        let lag = format!("kafka_consumergroup_lag{labels} 3\n");
        assert!(page.contains(&lag), "{page}");
        env.sleep(Duration::from_secs(10)).await;
        let (_, page) = http::get(&env, addresses[0], "/metrics").await;
        let name = format!("kafka_consumergroup_lag_ms{labels} ");
        let ms = page.lines().find_map(|line| line.strip_prefix(&name)?.parse::<i64>().ok());
        assert!(ms > Some(9_000), "{page}");
    });
}

#[test]
fn old_records_that_rot_on_one_disk_are_mended_by_another_replica() {
    on_three_hosts(36, async |hosts, user| {
        let _nodes = start_all(hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        set_for_all_brokers(&cluster, "log.scrub.bytes.per.second", "1e9").await;
        set_for_all_brokers(&cluster, "log.segment.bytes", "1048576").await;
        create_replicated(&cluster, "2").await;
        let producer = Producer::new(&cluster, ProducerConfig::default());
        // Two segments.
        let values: Vec<String> =
            (0..12).map(|number| number.to_string().repeat(100_000)).collect();
        let leader = in_sync(&cluster, 3).await;
        send(&producer, &values).await;
        let log = logs_become_equal(hosts, &env).await;
        // A follower, and the leader itself.
        for (host, byte) in [(&hosts[leader % 3], 3), (&hosts[leader - 1], 2)] {
            host.disk().corrupt(LOG, log.len() as u64 / byte).expect("a log");
            assert_eq!(logs_become_equal(hosts, &env).await, log);
        }
    });
}

/// What a node answers on a path of its web page.
async fn page(env: &Env, node: usize, path: &str) -> (u16, String) {
    let addresses = env.network().resolve(&format!("n{node}"), 9404).await.expect("an address");
    http::get(env, addresses[0], path).await
}

#[test]
fn a_planned_restart_is_hardly_noticed_and_the_node_leads_again() {
    on_three_hosts(38, async |hosts, user| {
        let mut nodes: Vec<Option<Node>> = start_all(hosts).await.into_iter().map(Some).collect();
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        // Followers fetch these from every node already, and wait there for records.
        create_partitions(&cluster, Str::from("idle"), 6, "2").await;
        // With the default of 100 ms it would wait longer than the cluster needs.
        let retry_backoff = Duration::from_millis(5);
        let config = ProducerConfig { retry_backoff, ..ProducerConfig::default() };
        let producer = Producer::new(&cluster, config);
        let leader = in_sync(&cluster, 3).await;
        let other = leader % 3 + 1;
        for round in 0..3 {
            while page(&env, other, "/ready?restart").await.0 != 200 {
                env.sleep(Duration::from_millis(100)).await;
            }
            let node = nodes[leader - 1].take().expect("it runs");
            let sending = async {
                let mut longest = Duration::ZERO;
                for number in 0..200 {
                    let asked = env.now();
                    send(&producer, &[format!("{round}-{number}")]).await;
                    longest = longest.max(env.now() - asked);
                    env.sleep(Duration::from_millis(5)).await;
                }
                longest
            };
            let ((), longest) = tokio::join!(node.stop(), sending);
            hosts[leader - 1].kill();
            assert!(longest < Duration::from_millis(50), "round {round}: {longest:?}");
            let (status, reason) = page(&env, other, "/ready?restart").await;
            assert_eq!(status, 503, "{reason}");
            let expected =
                "-0 would have 1 replica in sync and needs 2; so would 6 other partitions";
            assert!(reason.contains(expected), "{reason}");
            assert_eq!(page(&env, other, "/ready").await.0, 200, "it serves all the same");
            let again = begin(&hosts[leader - 1], leader).await.expect("it comes back");
            nodes[leader - 1] = Some(again);
            in_sync(&cluster, 3).await;
            env.sleep(Duration::from_secs(3)).await;
            assert_eq!(in_sync(&cluster, 3).await, leader, "round {round}");
        }
    });
}

#[test]
fn a_leader_without_its_network_holds_clients_up_for_seconds_only() {
    let sim = Sim::new(36);
    let hosts: Vec<SimNode> = ["n1", "n2", "n3"].map(|name| sim.node(name)).into();
    let user = sim.node("user");
    sim.block_on(async {
        let _nodes = start_all(&hosts).await;
        let env = user.start();
        let cluster = client_of(&env, SERVERS);
        create_replicated(&cluster, "2").await;
        let producer = Producer::new(&cluster, ProducerConfig::default());
        for _ in 0..2 {
            let leader = in_sync(&cluster, 3).await;
            send(&producer, &["before".to_owned()]).await;
            // Clients reach it still, and nobody tells it that others lead.
            let leader = &hosts[leader - 1];
            for other in &hosts {
                sim.network().cut(leader.address(), other.address());
            }
            let began = env.now();
            send(&producer, &["meanwhile".to_owned()]).await;
            let took = env.now() - began;
            assert!(took < Duration::from_secs(8), "{took:?}");
            sim.network().heal();
            env.sleep(Duration::from_secs(10)).await;
        }
    });
}
