//! Groups, topic writers, state topics and log truncation, on a simulated node.

use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, CommittedOffset, CommittedOffsets, Consumer, ConsumerConfig,
    Endpoint, Error, Follow, Follower, InternalTopic, NewTopic, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, Rebalance, StateTopic, Str, StreamsAssignment, StreamsMember,
    StreamsMemberConfig, StreamsTasks, Subtopology, remove_streams_member,
};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Sim, SimNode};
use node::{Loggers, Node, NodeOptions};

pub(crate) const TOPIC: Str = Str::from_static("t");
const MINUTE: Duration = Duration::from_secs(60);

async fn start(host: &SimNode) -> Node {
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "PLAINTEXT://broker:9092,CONTROLLER://broker:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.bootstrap.servers", "broker:9093"),
        ("log.dirs", "/data"),
        // As in Apache Kafka, a power loss then takes records that consumers have read.
        ("log.flush.before.ack", "false"),
        ("transaction.state.log.num.partitions", "1"),
        ("transaction.state.log.replication.factor", "1"),
        ("transaction.state.log.min.isr", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("offsets.topic.num.partitions", "1"),
        ("offsets.topic.replication.factor", "1"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    let config = ServerConfig::new(settings).expect("a configuration");
    let options =
        NodeOptions { config, cluster_id: None, data_threads: 1, loggers: Loggers::none() };
    Node::start(&host.start(), options).await.expect("the node starts")
}

/// Runs a test with a topic of four partitions.
pub(crate) fn simulate(test: impl AsyncFnOnce(&Cluster, &SimNode)) {
    let sim = Sim::new(1);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(async {
        let _node = start(&broker).await;
        let config = ClientConfig::new("broker:9092", "test").expect("an address");
        let cluster = Cluster::new(&user.start(), config);
        let topic = NewTopic { name: TOPIC, partitions: Some(4), ..NewTopic::default() };
        Admin::new(&cluster).create_topics(vec![topic]).await.expect("an answer");
        let test = Box::pin(test(&cluster, &broker));
        tokio::time::timeout(10 * MINUTE, test).await.expect("the test ends");
    });
}

fn join(cluster: &Cluster, name: &'static str) -> StreamsMember {
    let changelog = InternalTopic { name: "app-changelog".into(), ..InternalTopic::default() };
    let subtopology = Subtopology {
        id: "0".into(),
        source_topics: vec![TOPIC],
        changelog_topics: vec![changelog],
        ..Subtopology::default()
    };
    let config = StreamsMemberConfig {
        group_id: "app".into(),
        member_id: name.into(),
        process_id: name.into(),
        rebalance_timeout: MINUTE,
        endpoint: Some(Endpoint { host: name.into(), port: 1 }),
        subtopologies: vec![subtopology],
        ..StreamsMemberConfig::default()
    };
    StreamsMember::join(cluster, config)
}

async fn until(member: &StreamsMember, is_it: fn(&StreamsAssignment) -> bool) -> StreamsTasks {
    loop {
        member.changed().await;
        if let Some(assignment) = member.poll().expect("no refusal").filter(is_it) {
            return assignment.target;
        }
    }
}

#[test]
fn a_task_moves_only_after_its_owner_has_given_it_up() {
    simulate(async |cluster, _| {
        let one = join(cluster, "one");
        // It may be starting the tasks, although it has not reported them yet.
        until(&one, |it| it.target.active.len() == 4).await;
        let two = join(cluster, "two");
        let kept = until(&one, |it| it.target.active.len() == 2).await;
        cluster.env().sleep(Duration::from_secs(20)).await;
        assert_eq!(two.poll().unwrap().unwrap().target, StreamsTasks::default());
        one.set_owned(kept.clone());
        let moved = until(&two, |it| it.target.active.len() == 2 && it.endpoints.len() == 2).await;
        assert!(moved.active.is_disjoint(&kept.active));
        one.leave().await.unwrap();
        until(&two, |it| it.target.active.len() == 4).await;
    });
}

#[test]
fn a_lost_member_cannot_commit_until_it_has_joined_again() {
    simulate(async |cluster, _| {
        let member = join(cluster, "one");
        let offsets = CommittedOffsets::from([((TOPIC, 0), CommittedOffset::new(7))]);
        for is_removed in [true, false] {
            member.set_owned(until(&member, |it| it.target.active.len() == 4).await);
            member.commit(&offsets).await.unwrap();
            if is_removed {
                remove_streams_member(cluster, &"app".into(), "one".into()).await.unwrap()
            } else {
                cluster.env().sleep(2 * MINUTE).await
            }
            assert!(
                member
                    .commit(&CommittedOffsets::from([((TOPIC, 0), CommittedOffset::new(9))]))
                    .await
                    .unwrap_err()
                    .is_fenced()
            );
            assert_eq!(until(&member, |it| it.is_lost).await, StreamsTasks::default());
            member.rejoin();
            assert_eq!(member.committed(&[(TOPIC, 0)]).await.unwrap(), offsets);
        }
    });
}

async fn write(cluster: &Cluster, producer: &Producer, partitions: &[i32], count: i64) {
    let writer = producer.writer(&TOPIC).await.expect("a topic");
    let now = cluster.env().clock().wall_ms();
    for &partition in (0..count).flat_map(|_| partitions) {
        writer.write(Some(partition), now, None, Some(b"value"), &[]).expect("taken");
    }
    producer.flush_checked().await.expect("delivered");
}

#[test]
fn partitions_share_a_request_and_are_read_with_their_lag() {
    simulate(async |cluster, _| {
        let producer = Producer::new(cluster, ProducerConfig::default());
        write(cluster, &producer, &[0, 1, 2], 5).await;
        let before = producer.stats();
        write(cluster, &producer, &[0, 1, 2], 5).await;
        assert_eq!(producer.stats().batches - before.batches, 3);
        assert_eq!(producer.stats().requests - before.requests, 1);
        let writer = producer.writer(&TOPIC).await.unwrap();
        assert_eq!((writer.last_offset(2), writer.last_offset(3)), (Some(9), None));

        let (offset_reset, fetch_wait_max) = (OffsetReset::Earliest, 60 * MINUTE);
        let config = ConsumerConfig { offset_reset, fetch_wait_max, ..Default::default() };
        let mut consumer = Consumer::long_lived(cluster, config);
        consumer.add_partitions(&[(TOPIC, 3)]);
        assert_eq!(consumer.poll_partitions(60 * MINUTE).await.unwrap(), []);
        assert_eq!(consumer.lag(&(TOPIC, 3)), Some(0));
        // The leader holds the next fetch, which must not delay another partition.
        assert_eq!(consumer.poll_partitions(MINUTE).await.unwrap(), []);
        consumer.add_partitions(&[(TOPIC, 1)]);
        let read = consumer.poll_partitions(MINUTE).await.unwrap();
        assert_eq!((read.len(), read[0].records.len(), read[0].next_offset), (1, 10, 10));

        drop(producer);
        assert!(matches!(writer.write(None, 0, None, None, &[]), Err(Error::Closed)));
    });
}

#[test]
fn records_that_a_new_leader_lacks_are_noticed() {
    simulate(async |cluster, broker| {
        write(cluster, &Producer::new(cluster, ProducerConfig::default()), &[0], 10).await;
        let mut consumers = [OffsetReset::None, OffsetReset::Latest].map(|offset_reset| {
            Consumer::long_lived(cluster, ConsumerConfig { offset_reset, ..Default::default() })
        });
        for consumer in &mut consumers {
            consumer.assign(&[(TOPIC, 0)]);
            consumer.seek(&(TOPIC, 0), 0);
            assert_eq!(consumer.poll(MINUTE).await.unwrap().len(), 10);
        }
        broker.power_loss();
        let _node = start(broker).await;
        write(cluster, &Producer::new(cluster, ProducerConfig::default()), &[0], 20).await;
        let [strict, lenient] = &mut consumers;
        let error = strict.poll(MINUTE).await.unwrap_err();
        assert!(matches!(error, Error::Truncated { position: 10, end_offset: 0, .. }), "{error}");
        assert_eq!(lenient.poll(MINUTE).await.unwrap().len(), 20);
    });
}

#[test]
fn batches_that_are_too_large_are_split_and_only_a_large_record_fails() {
    simulate(async |cluster, _| {
        for (name, idempotent) in [("idempotent", true), ("plain", false)] {
            let (name, configs) =
                (Str::from(name), vec![("max.message.bytes".into(), "900".into())]);
            let topic = NewTopic { name: name.clone(), configs, ..NewTopic::default() };
            Admin::new(cluster).create_topics(vec![topic]).await.unwrap();
            let (batch_size, in_flight_max) = (4_000, if idempotent { 5 } else { 1 });
            let config =
                ProducerConfig { idempotent, batch_size, in_flight_max, ..Default::default() };
            let (producer, mut deliveries) = (Producer::new(cluster, config), Vec::new());
            for number in 0..400 {
                let value = format!("{number:0$}", if number % 90 == 45 { 1_000 } else { 50 });
                let value = Some(bytes::Bytes::from(value));
                let record = ProducerRecord { topic: name.clone(), value, ..Default::default() };
                deliveries.push((record.value.clone(), producer.send(record).await.unwrap()));
            }
            let mut expected = Vec::new();
            for (value, delivery) in deliveries {
                let result = delivery.settled().await;
                assert_eq!(result.is_err(), value.as_ref().unwrap().len() > 900, "{result:?}");
                expected.extend(result.map(|delivered| (delivered.offset.unwrap(), value)));
            }
            assert!(producer.flush_checked().await.unwrap_err().to_string().contains(&*name));
            let config =
                ConsumerConfig { offset_reset: OffsetReset::Earliest, ..Default::default() };
            let mut consumer = Consumer::long_lived(cluster, config);
            consumer.assign(&[(name, 0)]);
            let read = consumer.poll(MINUTE).await.unwrap();
            assert_eq!(Vec::from_iter(read.into_iter().map(|it| (it.offset, it.value))), expected);
        }
    });
}

/// A member that stayed behind would hold up the group for its session timeout of 45 s.
#[test]
fn a_consumer_that_abandons_a_join_leaves_the_group() {
    let second = Duration::from_secs(1);
    // The coordinator holds the first join for 3 s. After that, its result waits for a poll.
    for (idle, closes) in [(0, true), (5, true), (0, false), (5, false)] {
        simulate(async |cluster, _| {
            let config = ConsumerConfig { group_id: Some("g".into()), ..Default::default() };
            let new = || Consumer::new(&cluster.separate(), config.clone());
            let mut consumer = new();
            consumer.subscribe(&[TOPIC, "other".into()]);
            consumer.poll(2 * second).await.unwrap();
            assert_eq!(consumer.assignment(), []);
            cluster.env().sleep(idle * second).await;
            if closes {
                consumer.close().await.unwrap();
                consumer = new();
            }
            consumer.subscribe(&[TOPIC]);
            consumer.poll(10 * second).await.unwrap();
            assert_eq!(consumer.assignment().len(), 4, "idle for {idle} s, closes: {closes}");
        });
    }
}

async fn create_again(cluster: &Cluster, partitions: i32) {
    let admin = Admin::new(cluster);
    admin.delete_topics(&[TOPIC]).await.expect("an answer");
    cluster.env().sleep(Duration::from_secs(10)).await;
    let topic = NewTopic { name: TOPIC, partitions: Some(partitions), ..NewTopic::default() };
    admin.create_topics(vec![topic]).await.expect("an answer");
}

#[test]
fn a_topic_that_is_missing_only_during_the_assignment_is_read() {
    simulate(async |cluster, _| {
        let config = ConsumerConfig {
            group_id: Some("g".into()),
            offset_reset: OffsetReset::Earliest,
            may_create_topics: false,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(&cluster.separate(), config);
        consumer.subscribe(&[TOPIC]);
        // The join begins, and ends in the background while the topic is missing.
        consumer.poll(Duration::ZERO).await.unwrap();
        create_again(cluster, 4).await;
        write(cluster, &Producer::new(cluster, ProducerConfig::default()), &[0], 1).await;
        let records = consumer.poll(MINUTE).await.unwrap();
        let nothing = Rebalance::Assigned(Vec::new());
        assert_eq!(consumer.take_rebalances()[0].1, nothing);
        assert_eq!(records.len(), 1);
    });
}

#[test]
fn a_write_to_a_deleted_partition_says_so() {
    simulate(async |cluster, _| {
        let config = ProducerConfig { transactional_id: Some("id".into()), ..Default::default() };
        let producer = Producer::new(cluster, config);
        producer.init_transactions().await.unwrap();
        let writer = producer.writer(&TOPIC).await.unwrap();
        create_again(cluster, 1).await;
        producer.begin_transaction().unwrap();
        writer.write(Some(3), cluster.env().clock().wall_ms(), None, None, &[]).unwrap();
        let error = producer.flush_checked().await.unwrap_err().to_string();
        assert!(error.contains("t-3") && error.contains("its topic was deleted"), "{error}");
    });
}

#[test]
fn the_readers_of_a_state_topic_pass_a_last_marker_at_once() {
    const SOON: Duration = Duration::from_millis(100);
    simulate(async |cluster, _| {
        let topic = StateTopic::new(cluster, TOPIC);
        let follow = Follow {
            task: "follow",
            partitions: vec![0, 1],
            consumer: ConsumerConfig::default(),
            poll_timeout: MINUTE,
            retry_delay: MINUTE,
        };
        let follower = Follower::start(&topic, follow, Box::new(|polled| _ = polled.unwrap()));
        let config = ProducerConfig { transactional_id: Some("id".into()), ..Default::default() };
        let producer = Producer::new(cluster, config);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        write(cluster, &producer, &[0, 1], 1).await;
        assert!(follower.reach(&[(0, 1), (1, 1)].into(), MINUTE).await);
        producer.commit_transaction().await.unwrap();
        assert!(follower.reach(&[(0, 2), (1, 2)].into(), SOON).await);

        let mut replay = topic.replay();
        replay.seek(1);
        let records = tokio::time::timeout(SOON, replay.next(2)).await.expect("no long poll");
        assert_eq!((records.unwrap(), replay.position()), (Some(Vec::new()), 2));
    });
}
