//! The client beside a broker whose host is silent: its packets are lost, and its connections stay
//! open.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, CommittedOffset, CommittedOffsets, ConfigChange, Consumer,
    ConsumerConfig, GroupMetadata, NewTopic, Partitions, Producer, ProducerConfig, ShareEvent,
    ShareStream, commit_offsets,
};
use env::{Env, Instant, Sim, SimNode};
use wire::messages::{
    CreateTopicsRequest, HeartbeatRequest, MetadataRequest, create_topics_request::CreatableTopic,
    metadata_request::MetadataRequestTopic,
};
use wire::{Bytes, ErrorCode, Str};

use crate::coordinators::{Settings, client_of, consumer_config, record, start_node, values};
use crate::support::{TOPIC, start_together};

const ALL: &str = "n1:9092,n2:9092,n3:9092";
/// How long after the failover a client has to work again.
const RESUME_MAX: Duration = Duration::from_secs(2);
const GROUP_RESOURCE: i8 = 32;
const LONG_POLL: Duration = Duration::from_secs(30);
const SECOND: Duration = Duration::from_secs(1);

/// Three nodes, and a topic whose partitions `n - 1` and `n + 2` node `n` leads.
struct World<'a> {
    sim: &'a Sim,
    hosts: &'a [SimNode],
    user: &'a SimNode,
    /// The client's host.
    env: Env,
    /// Its only bootstrap server is the victim.
    cluster: Cluster,
    /// A client on a host of its own, whose bootstrap server is another node.
    observer: Cluster,
    victim: i32,
}

fn with_each_victim(test: impl AsyncFn(&World<'_>)) {
    (1..=3).for_each(|victim| with_victim(victim, &test));
}

fn with_victim(victim: i32, test: impl AsyncFn(&World<'_>)) {
    with_settings(victim, &[], test);
}

fn with_settings(victim: i32, settings: Settings, test: impl AsyncFn(&World<'_>)) {
    let sim = Sim::new(victim.unsigned_abs().into());
    let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
    let (user, other) = (sim.node("user"), sim.node("observer"));
    sim.block_on(async {
        let start = |env, id| async move { start_node(&env, id, settings).await };
        let _nodes = start_together(&hosts, start).await;
        let env = user.start();
        let observer = client_of(&other.start(), &format!("n{}:9092", victim % 3 + 1));
        let on = |first: i32| vec![first, first % 3 + 1, (first + 1) % 3 + 1];
        let assignment = [1, 2, 3, 1, 2, 3].map(on).into();
        let topic = NewTopic { name: TOPIC, assignment, ..NewTopic::default() };
        let created = Admin::new(&observer).create_topics(vec![topic]).await.expect("a response");
        assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");
        env.sleep(SECOND).await;
        let cluster = client_of(&env, &format!("n{victim}:9092"));
        let world = World { sim: &sim, hosts: &hosts, user: &user, env, cluster, observer, victim };
        let ended = tokio::time::timeout(600 * SECOND, Box::pin(test(&world))).await;
        ended.expect("the test ends");
    });
}

impl World<'_> {
    fn cut_from_victim(&self, host: &SimNode) {
        let victim = self.hosts[self.victim as usize - 1].address();
        if host.address() != victim {
            self.sim.network().cut(victim, host.address());
        }
    }

    /// Silences the victim, and returns when another broker no longer names it as a leader.
    async fn failover(&self) -> Instant {
        self.hosts.iter().chain([self.user]).for_each(|host| self.cut_from_victim(host));
        let witness = self.observer.broker(self.victim % 3 + 1).await.expect("a connection");
        loop {
            let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
            let topics = witness.call(&request).await.expect("a response").topics;
            if topics.iter().flat_map(|it| &it.partitions).all(|it| it.leader_id != self.victim) {
                return self.env.now();
            }
            self.env.sleep(SECOND / 20).await;
        }
    }

    /// Starts `work` as the victim goes silent, and checks that it ends with the failover.
    async fn resumes<T>(&self, work: impl Future<Output = T>) -> T {
        let work = async { (Box::pin(work).await, self.env.now()) };
        let (failover, (output, end)) = tokio::join!(biased; self.failover(), work);
        let late = end.saturating_duration_since(failover);
        assert!(late <= RESUME_MAX, "{late:?} after the failover from node {}", self.victim);
        output
    }

    /// Checks that each partition has these values, once and in this order.
    async fn assert_stored(&self, expected: &[String]) {
        let cluster = client_of(&self.env, &format!("n{}:9092", self.victim % 3 + 1));
        for partition in 0..6 {
            let config = ConsumerConfig { group_id: None, ..consumer_config("") };
            let mut consumer = Consumer::new(&cluster, config);
            consumer.assign(&[(TOPIC, partition)]);
            assert_eq!(read(&mut consumer, expected.len()).await, expected, "{partition}");
            assert_eq!(consumer.poll(SECOND).await.expect("no error"), []);
        }
    }
}

fn numbers(range: std::ops::Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// Writes the values to each partition, in batches of their own.
async fn write(env: &Env, producer: &Producer, values: &[String]) {
    for value in values {
        for partition in 0..6 {
            producer.send(record(partition, value)).await.expect("accepted");
        }
        env.sleep(SECOND / 50).await;
    }
    producer.flush_checked().await.expect("delivered");
}

async fn read(consumer: &mut Consumer, count: usize) -> Vec<String> {
    let mut all = Vec::new();
    while all.len() < count {
        all.extend(values(consumer).await);
    }
    all
}

#[test]
fn a_producer_resumes_without_duplicates_or_reordering() {
    with_each_victim(async |world| {
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        write(&world.env, &producer, &numbers(0..3)).await;
        world.resumes(write(&world.env, &producer, &numbers(3..20))).await;
        world.assert_stored(&numbers(0..20)).await;
    });
}

#[test]
fn a_producer_without_retries_finds_the_new_leader() {
    with_victim(1, async |world| {
        let config = ProducerConfig { retries_max: 0, ..ProducerConfig::default() };
        let producer = Producer::new(&world.cluster, config);
        let send = async || producer.send(record(0, "")).await.expect("accepted").settled().await;
        send().await.expect("delivered");
        world.failover().await;
        send().await.expect_err("the old leader is silent");
        send().await.expect("delivered");
    });
}

#[test]
fn a_producer_resumes_after_it_has_filled_the_socket() {
    with_victim(2, async |world| {
        let (linger, in_flight_max) = (Duration::ZERO, usize::MAX);
        let config =
            ProducerConfig { idempotent: false, linger, in_flight_max, ..Default::default() };
        let producer = Producer::new(&world.cluster, config);
        write(&world.env, &producer, &numbers(0..1)).await;
        let flood = async {
            for _ in 0..200 {
                let mut large = record(1, "");
                large.value = Some(Bytes::from(vec![0; 64 << 10]));
                producer.send(large).await.expect("accepted");
            }
            producer.flush_checked().await.expect("delivered");
        };
        world.resumes(flood).await;
    });
}

#[test]
fn a_transaction_with_offsets_spans_the_failover() {
    with_each_victim(async |world| {
        let config = ProducerConfig { transactional_id: Some("x".into()), ..Default::default() };
        let producer = Producer::new(&world.cluster, config);
        let (member, offsets) = member_with_offset(7);
        producer.init_transactions().await.unwrap();
        world.cluster.coordinator("g").await.unwrap();
        producer.begin_transaction().unwrap();
        write(&world.env, &producer, &numbers(0..3)).await;
        let rest = async {
            let more = numbers(3..6);
            let sent = producer.send_offsets_to_transaction(&offsets, &member);
            tokio::join!(biased; write(&world.env, &producer, &more), sent).1.unwrap();
            producer.commit_transaction().await.unwrap();
        };
        world.resumes(rest).await;
        world.assert_stored(&numbers(0..6)).await;
    });
}

fn member_with_offset(offset: i64) -> (GroupMetadata, CommittedOffsets) {
    let offsets = CommittedOffsets::from([((TOPIC, 0), CommittedOffset::new(offset))]);
    (GroupMetadata::without_member("g".into()), offsets)
}

#[test]
fn a_commit_goes_to_the_new_coordinator() {
    with_each_victim(async |world| {
        let (member, offsets) = member_with_offset(7);
        commit_offsets(&world.cluster, &member, &offsets).await.unwrap();
        world.resumes(commit_offsets(&world.cluster, &member, &offsets)).await.unwrap();
    });
}

#[test]
fn a_consumer_leaves_a_long_poll() {
    with_each_victim(async |world| {
        let config =
            ConsumerConfig { fetch_wait_max: LONG_POLL, group_id: None, ..consumer_config("") };
        let mut consumer = Consumer::long_lived(&world.cluster, config);
        consumer.assign(&(0..6).map(|index| (TOPIC, index)).collect::<Vec<_>>());
        assert_eq!(consumer.poll(3 * SECOND).await.unwrap(), []);
        // Only the victim's partition gets a record, so no other long poll ends by itself.
        let (_, read) =
            world.resumes(both(write_after_failover(world), read(&mut consumer, 1))).await;
        assert_eq!(read, ["late"]);
    });
}

async fn both<A: Future, B: Future>(a: A, b: B) -> (A::Output, B::Output) {
    tokio::join!(biased; a, b)
}

async fn write_after_failover(world: &World<'_>) {
    world.failover().await;
    let producer = Producer::new(&world.observer, ProducerConfig::default());
    producer.send(record(world.victim - 1, "late")).await.expect("accepted");
    producer.flush_checked().await.expect("delivered");
}

#[test]
fn a_share_stream_leaves_a_long_poll() {
    with_each_victim(async |world| {
        // With `latest`, a new leader may start after the record that the test waits for.
        let earliest = (Str::from("share.auto.offset.reset"), ConfigChange::Set("earliest".into()));
        let admin = Admin::new(&world.observer);
        admin.alter_configs(GROUP_RESOURCE, &"workers".into(), vec![earliest]).await.unwrap();
        let config = ConsumerConfig { fetch_wait_max: LONG_POLL, ..consumer_config("workers") };
        let mut stream = ShareStream::open(&world.cluster, config, &[TOPIC]).unwrap();
        stream.handle().set_limit(100);
        world.env.sleep(10 * SECOND).await;
        let (_, event) = world.resumes(both(write_after_failover(world), stream.next())).await;
        assert!(matches!(event, Ok(ShareEvent::Records(records)) if records.len() == 1));
    });
}

#[test]
fn metadata_does_not_wait_for_a_silent_server() {
    with_victim(1, async |world| {
        world.cluster.metadata(None).await.unwrap();
        world.cut_from_victim(world.user);
        for cluster in [&world.cluster, &world.cluster.separate(), &client_of(&world.env, ALL)] {
            let began = world.env.now();
            cluster.metadata(None).await.unwrap();
            assert!(world.env.now() - began < SECOND);
        }
    });
}

/// A broker that has crashed is listed for a moment. A client that dials a silent one would hang.
#[test]
fn a_silent_broker_is_not_listed_again_when_its_followers_fetches_time_out() {
    with_victim(1, async |world| {
        world.failover().await;
        world.env.sleep(15 * SECOND).await;
        let witness = world.observer.broker(2).await.expect("a connection");
        let topic = MetadataRequestTopic { name: Some(TOPIC), ..MetadataRequestTopic::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
        for _ in 0..30 {
            let brokers = witness.call(&request).await.expect("a response").brokers;
            assert!(brokers.iter().all(|it| it.node_id != world.victim), "{brokers:?}");
            world.env.sleep(SECOND).await;
        }
    });
}

#[test]
fn metadata_does_not_wait_behind_a_long_poll() {
    with_victim(1, async |world| {
        let config =
            ConsumerConfig { fetch_wait_max: LONG_POLL, group_id: None, ..consumer_config("") };
        let mut consumer = Consumer::new(&world.cluster, config);
        consumer.assign(&(0..6).map(|index| (TOPIC, index)).collect::<Vec<_>>());
        assert_eq!(consumer.poll(SECOND).await.unwrap(), []);
        let began = world.env.now();
        world.cluster.metadata(None).await.unwrap();
        assert!(world.env.now() - began < SECOND / 10);
    });
}

#[test]
fn requests_to_all_brokers_end_with_the_failover() {
    with_each_victim(async |world| {
        let admin = Admin::new(&world.cluster);
        let (member, offsets) = member_with_offset(7);
        commit_offsets(&world.cluster, &member, &offsets).await.unwrap();
        let latest: Partitions<i64> = (0..6).map(|index| ((TOPIC, index), -1)).collect();
        let asked = both(admin.list_offsets(latest, false), admin.list_groups(&[], &[]));
        let (ends, groups) = world.resumes(asked).await;
        assert_eq!(ends.unwrap().values().filter(|end| end.is_ok()).count(), 6);
        assert_eq!(groups.unwrap().len(), 1);
    });
}

#[test]
fn a_change_in_doubt_is_not_repeated_and_the_next_goes_to_another_broker() {
    with_victim(2, async |world| {
        let idle = client_of(&world.env, "n2:9092");
        idle.metadata(None).await.unwrap();
        world.cluster.metadata(None).await.unwrap();
        let request = |name: &'static str| CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: Str::from_static(name),
                num_partitions: 1,
                replication_factor: 2,
                ..CreatableTopic::default()
            }],
            timeout_ms: 30_000,
            ..CreateTopicsRequest::default()
        };
        let error = world.resumes(world.cluster.call_control(&request("doubt"))).await.unwrap_err();
        assert!(error.to_string().contains("may or may not have taken effect"), "{error}");
        let response = idle.call(&request("next")).await.unwrap();
        assert_eq!(response.topics[0].error_code, 0);
        let topics = idle.metadata(None).await.unwrap().topics;
        let names: BTreeSet<Str> = topics.into_iter().filter_map(|topic| topic.name).collect();
        assert_eq!(names, [Str::from_static("next"), TOPIC].into());
    });
}

#[test]
fn a_slow_broker_that_keeps_its_partitions_causes_no_retry() {
    with_victim(1, async |world| {
        let config = ProducerConfig { idempotent: false, retries_max: 0, ..Default::default() };
        let producer = Producer::new(&world.cluster, config);
        write(&world.env, &producer, &numbers(0..3)).await;
        world.cut_from_victim(world.user);
        let heal = async {
            world.env.sleep(20 * SECOND).await;
            world.sim.network().heal();
        };
        both(heal, write(&world.env, &producer, &numbers(3..20))).await;
        world.assert_stored(&numbers(0..20)).await;
    });
}

#[test]
fn a_request_follows_a_leader_that_moves_without_a_fencing() {
    with_victim(1, async |world| {
        let producer = Producer::new(&world.cluster, ProducerConfig::default());
        write(&world.env, &producer, &numbers(0..1)).await;
        world.cut_from_victim(world.user);
        let delivery = producer.send(record(0, "moved")).await.unwrap();
        world.env.sleep(3 * SECOND).await;
        let replicas = Partitions::from([((TOPIC, 0), Some(vec![2, 3]))]);
        Admin::new(&world.observer).alter_partition_reassignments(replicas, true).await.unwrap();
        let moved = world.env.now();
        assert_eq!(delivery.settled().await.unwrap().offset, Some(1));
        assert!(world.env.now() - moved <= RESUME_MAX);
    });
}

#[test]
fn an_isolated_coordinator_rejects_the_heartbeats_of_built_in_members() {
    (1..=3).for_each(|victim| isolate_coordinator(victim, &[], ErrorCode::NotCoordinator));
}

#[test]
fn an_isolated_coordinator_without_other_replicas_accepts_all_heartbeats() {
    isolate_coordinator(1, &[("offsets.topic.replication.factor", "1")], ErrorCode::None);
}

/// Checks the responses to a client's member and to a built-in one, which then gets `isolated`.
fn isolate_coordinator(victim: i32, settings: Settings, isolated: ErrorCode) {
    with_settings(victim, settings, async |world| {
        let (cluster, mut members) = (&world.cluster, Vec::new());
        let mut groups = (0..).map(|number| Str::from(format!("g{number}")));
        for node_id in [None, Some(world.victim % 3 + 1)] {
            let (group, connection) = loop {
                let group = groups.next().expect("a name");
                let found = cluster.retrying(|| cluster.coordinator_node(&group)).await;
                if let (connection, node) = found.expect("a coordinator")
                    && node == world.victim
                {
                    break (group, connection);
                }
            };
            let client = ClientConfig { node_id, ..cluster.config().clone() };
            let config = ConsumerConfig { group_id: Some(group), ..consumer_config("") };
            let mut consumer = Consumer::new(&Cluster::new(&world.env, client), config);
            consumer.subscribe(&[TOPIC]);
            while consumer.assignment().is_empty() {
                consumer.poll(SECOND).await.expect("no error");
            }
            members.push((consumer, connection));
        }
        for (is_cut_off, built_in) in [(false, ErrorCode::None), (true, isolated)] {
            if is_cut_off {
                world.hosts.iter().for_each(|host| world.cut_from_victim(host));
                world.env.sleep(10 * SECOND).await;
            }
            for ((consumer, connection), expected) in
                members.iter().zip([ErrorCode::None, built_in])
            {
                let GroupMetadata { group_id, member_id, epoch: generation_id, .. } =
                    consumer.group_metadata().expect("a member");
                let request =
                    HeartbeatRequest { group_id, member_id, generation_id, ..Default::default() };
                let response = connection.call(&request).await.expect("a response");
                assert_eq!(response.error_code, expected.code());
            }
        }
    });
}
