//! Groups, transactions and share groups whose coordinators are on other brokers than their
//! partitions: three nodes on the simulated environment.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, GroupOffset, Isolation, NewTopic,
    OffsetReset, Producer, ProducerConfig, ProducerRecord, ShareConsumer,
};
use env::{Env, SimNode};
use node::Node;
use records::BatchBuilder;
use wire::messages::{
    AddPartitionsToTxnRequest, InitProducerIdRequest, ProduceRequest,
    add_partitions_to_txn_request::AddPartitionsToTxnTopic,
};
use wire::{Bytes, ErrorCode, Str};

use crate::support::{
    LIMIT, PRODUCE, TOPIC, on_three_hosts, produce_request, start_in, start_together,
};

pub(crate) type Settings = &'static [(&'static str, &'static str)];

const SETTINGS: Settings = &[
    ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
    ("offsets.topic.num.partitions", "6"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "6"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("share.coordinator.state.topic.num.partitions", "6"),
    ("share.coordinator.state.topic.replication.factor", "3"),
    ("share.coordinator.state.topic.min.isr", "2"),
    ("group.initial.rebalance.delay.ms", "0"),
];
const POLL_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts node `id` on host `n{id}`. The first three are voters.
pub(crate) async fn start_node(env: &Env, id: usize, more: Settings) -> Node {
    let node_id = id.to_string();
    let addresses = match id {
        ..=3 => format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093"),
        _ => format!("PLAINTEXT://n{id}:9092"),
    };
    let mut settings = vec![("node.id", &*node_id), ("advertised.listeners", &*addresses)];
    settings.extend(SETTINGS.iter().chain(more));
    start_in(env, "cluster", &settings).await
}

/// Three nodes, and a client with a topic of six partitions, of which each node leads two.
struct World {
    _nodes: Vec<Node>,
    env: Env,
    cluster: Cluster,
}

fn in_a_cluster(seed: u64, test: impl AsyncFnOnce(&World, &[SimNode])) {
    in_a_cluster_with(seed, &[], test);
}

fn in_a_cluster_with(seed: u64, more: Settings, test: impl AsyncFnOnce(&World, &[SimNode])) {
    on_three_hosts(seed, async |hosts, user| {
        let nodes =
            start_together(hosts, |env, id| async move { start_node(&env, id, more).await }).await;
        let env = user.start();
        let cluster = client_of(&env, "n1:9092,n2:9092,n3:9092");
        let on = |first: i32| vec![first, first % 3 + 1, (first + 1) % 3 + 1];
        let assignment = [1, 2, 3, 1, 2, 3].map(on).into();
        let topic = NewTopic { name: TOPIC, assignment, ..NewTopic::default() };
        let created = Admin::new(&cluster).create_topics(vec![topic]).await.expect("an answer");
        assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");
        test(&World { _nodes: nodes, env, cluster }, hosts).await;
    });
}

pub(crate) fn client_of(env: &Env, servers: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new(servers, "test").expect("addresses"))
}

/// The values that a poll brings.
pub(crate) async fn values(consumer: &mut Consumer) -> Vec<String> {
    let records = consumer.poll(POLL_TIMEOUT).await.expect("records");
    assert!(!records.is_empty(), "nothing comes any more");
    let value = |record: client_core::ConsumedRecord| record.value.expect("a value");
    records.into_iter().map(value).map(|it| String::from_utf8_lossy(&it).into_owned()).collect()
}

pub(crate) fn record(partition: i32, value: &str) -> ProducerRecord {
    ProducerRecord {
        topic: TOPIC,
        partition: Some(partition),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        ..ProducerRecord::default()
    }
}

pub(crate) fn consumer_config(group: &'static str) -> ConsumerConfig {
    ConsumerConfig {
        group_id: Some(Str::from(group)),
        offset_reset: OffsetReset::Earliest,
        isolation: Isolation::ReadCommitted,
        auto_commit_interval: None,
        ..ConsumerConfig::default()
    }
}

/// Ids whose coordinators are on all three brokers.
async fn ids_on_all_brokers(cluster: &Cluster) -> Vec<Str> {
    let mut brokers = BTreeSet::new();
    let mut ids = Vec::new();
    for number in 0..100 {
        let id = format!("id {number}");
        let found =
            cluster.retrying(|| cluster.transaction_coordinator_node(&id)).await.expect("found");
        if brokers.insert(found.1) {
            ids.push(Str::from(id));
        }
    }
    assert_eq!(brokers, BTreeSet::from([1, 2, 3]));
    ids
}

#[test]
fn transactions_end_in_partitions_of_all_brokers() {
    in_a_cluster(1, async |World { cluster, .. }, _| {
        let mut expected = BTreeSet::new();
        for id in ids_on_all_brokers(cluster).await {
            let config =
                ProducerConfig { transactional_id: Some(id.clone()), ..Default::default() };
            let producer = Producer::new(cluster, config);
            producer.init_transactions().await.expect("an id");
            for number in 0..4 {
                producer.begin_transaction().expect("begun");
                let mut deliveries = Vec::new();
                for partition in 0..6 {
                    let value = format!("{id} {number} {partition}");
                    deliveries.push(producer.send(record(partition, &value)).await.expect("sent"));
                    if number % 2 == 0 {
                        expected.insert(value);
                    }
                }
                if number % 2 == 0 {
                    producer.commit_transaction().await.expect("committed");
                } else {
                    producer.abort_transaction().await.expect("aborted");
                }
                for delivery in deliveries {
                    delivery.settled().await.expect("delivered");
                }
            }
            producer.close().await;
        }
        let mut consumer = Consumer::new(cluster, consumer_config("g"));
        consumer.subscribe(&[TOPIC]);
        let mut seen = BTreeSet::new();
        while seen.len() < expected.len() {
            for value in values(&mut consumer).await {
                assert!(seen.insert(value), "a record came twice");
            }
        }
        assert_eq!(seen, expected);
    });
}

/// A producer that adds partitions itself, and one that forgets to (kafka-semantics 142).
#[test]
fn leaders_ask_the_coordinator_on_another_broker_for_old_clients() {
    in_a_cluster(2, async |World { cluster, .. }, _| {
        for id in ids_on_all_brokers(cluster).await {
            let coordinator = cluster.transaction_coordinator(&id).await.expect("a coordinator");
            let init = InitProducerIdRequest {
                transactional_id: Some(id.clone()),
                transaction_timeout_ms: 60_000,
                producer_id: -1,
                producer_epoch: -1,
                ..InitProducerIdRequest::default()
            };
            let producer = cluster.retrying(|| async {
                let answer = coordinator.call_version(&init, 4, LIMIT).await?;
                client_core::check(answer.error_code, None).map(|()| answer)
            });
            let producer = producer.await.expect("an id");
            let topic = AddPartitionsToTxnTopic {
                name: TOPIC,
                partitions: vec![0, 1, 2],
                ..AddPartitionsToTxnTopic::default()
            };
            let add = AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: id.clone(),
                v3_and_below_producer_id: producer.producer_id,
                v3_and_below_producer_epoch: producer.producer_epoch,
                v3_and_below_topics: vec![topic],
                ..AddPartitionsToTxnRequest::default()
            };
            let added = coordinator.call_version(&add, 3, LIMIT).await.expect("an answer");
            let results = &added.results_by_topic_v3_and_below[0].results_by_partition;
            assert!(results.iter().all(|result| result.partition_error_code == 0), "{added:?}");
            for partition in 0..6 {
                let leader = cluster.broker(partition % 3 + 1).await.expect("a connection");
                let from = records::Producer {
                    id: producer.producer_id,
                    epoch: producer.producer_epoch,
                    base_sequence: 0,
                };
                let mut batch = BatchBuilder::new(0).transactional().producer(from);
                batch.push_key_value(1, None, Some(b"value"));
                let request = ProduceRequest {
                    transactional_id: Some(id.clone()),
                    ..produce_request(TOPIC, partition, batch)
                };
                let answer =
                    leader.call_version(&request, PRODUCE, LIMIT).await.expect("an answer");
                let expected = match partition {
                    0..3 => ErrorCode::None,
                    _ => ErrorCode::TransactionAbortable,
                };
                let code = answer.responses[0].partition_responses[0].error_code;
                assert_eq!(ErrorCode::from_code(code), Some(expected), "{id} in {partition}");
            }
        }
    });
}

#[test]
fn share_groups_keep_their_states_on_other_brokers() {
    in_a_cluster(3, async |World { cluster, env, .. }, _| {
        let group = Str::from_static("g");
        let config = ConsumerConfig { isolation: Isolation::default(), ..consumer_config("g") };
        let mut first = ShareConsumer::new(cluster, config.clone(), true).expect("a member");
        first.subscribe(&[TOPIC]);
        // The share partitions begin at the end of their partitions.
        let states = async || {
            let offsets = Admin::new(cluster).share_group_offsets(&group).await;
            offsets.unwrap_or_default()
        };
        while states().await.len() < 6 {
            first.poll(Duration::from_millis(500)).await.expect("records");
        }
        first.poll(Duration::from_secs(5)).await.expect("records");
        let producer = Producer::new(cluster, ProducerConfig::default());
        let mut expected = BTreeSet::new();
        for number in 0..60 {
            let value = number.to_string();
            producer.send(record(number % 6, &value)).await.expect("sent");
            expected.insert(value);
        }
        producer.flush().await;
        let mut seen = BTreeSet::new();
        while seen.len() < 60 {
            let records = first.poll(POLL_TIMEOUT).await.expect("records");
            seen.extend(records.into_iter().map(|record| {
                String::from_utf8_lossy(&record.value.expect("a value")).into_owned()
            }));
        }
        assert_eq!(seen, expected);
        first.commit().await.expect("acknowledged");
        for acknowledged in first.take_acknowledged() {
            acknowledged.result.expect("accepted");
        }
        first.close().await.expect("left");
        env.sleep(Duration::from_secs(1)).await;
        // What the next member reads comes from the stored states.
        producer.send(record(4, "new")).await.expect("sent");
        producer.flush().await;
        let mut next = ShareConsumer::new(cluster, config, true).expect("a member");
        next.subscribe(&[TOPIC]);
        let records = next.poll(POLL_TIMEOUT).await.expect("records");
        let values: Vec<_> = records.iter().filter_map(|record| record.value.clone()).collect();
        assert_eq!(values, ["new"]);
        next.commit().await.expect("acknowledged");
        next.close().await.expect("left");
        let states = states().await;
        assert_eq!(states.len(), 6);
        for (partition, state) in states {
            assert_eq!(state.and_then(|state| state.lag), Some(0), "{partition:?}");
        }
    });
}

/// kafka-semantics 110, 149: neither the group nor the producer of transactions hears of it.
#[test]
fn groups_and_transactions_go_on_when_their_coordinators_die() {
    for victim in 0..3 {
        in_a_cluster(4 + victim, async |World { cluster, .. }, hosts| {
            let ids = ids_on_all_brokers(cluster).await;
            let mut producers = Vec::new();
            for id in &ids {
                let transactional_id = Some(id.clone());
                let config = ProducerConfig { transactional_id, ..ProducerConfig::default() };
                let producer = Producer::new(cluster, config);
                producer.init_transactions().await.expect("an id");
                producers.push(producer);
            }
            let mut consumer = Consumer::new(cluster, consumer_config("g"));
            consumer.subscribe(&[TOPIC]);
            let mut seen = BTreeSet::new();
            for round in 0..6 {
                for (id, producer) in ids.iter().zip(&producers) {
                    producer.begin_transaction().expect("begun");
                    for partition in 0..6 {
                        let value = format!("{id} {round} {partition}");
                        producer.send(record(partition, &value)).await.expect("sent");
                    }
                }
                if round == 2 {
                    hosts[victim as usize].kill();
                }
                for producer in &producers {
                    producer.commit_transaction().await.expect("committed");
                }
                while seen.len() < (round + 1) * 6 * ids.len() {
                    for value in values(&mut consumer).await {
                        assert!(seen.insert(value), "a record came twice");
                    }
                }
                consumer.commit().await.expect("committed");
            }
            consumer.close().await.expect("left");
            // The offsets are where the group left them.
            producers[0].begin_transaction().expect("begun");
            producers[0].send(record(0, "new")).await.expect("sent");
            producers[0].commit_transaction().await.expect("committed");
            let mut next = Consumer::new(cluster, consumer_config("g"));
            next.subscribe(&[TOPIC]);
            assert_eq!(values(&mut next).await, ["new"]);
        });
    }
}

#[test]
fn a_follower_serves_a_group_at_once_however_long_its_log_is() {
    const ONE_BY_ONE: (&str, &str) = ("offsets.load.buffer.size", "1");
    const NO_STANDBY: Settings = &[ONE_BY_ONE, ("coordinator.standby.enable", "false")];
    for (settings, expected_ms) in [(&[ONE_BY_ONE][..], 0..1_000), (NO_STANDBY, 3_000..20_000)] {
        in_a_cluster_with(1, settings, async |World { cluster, env, .. }, hosts| {
            let (admin, group) = (Admin::new(cluster), Str::from("g"));
            for offset in 1..=300 {
                let offset = GroupOffset { offset, leader_epoch: -1, metadata: Str::new() };
                let offsets = [((TOPIC, 0), offset)].into_iter().collect();
                admin.alter_group_offsets(&group, &offsets).await.expect("committed");
            }
            env.sleep(Duration::from_secs(2)).await;
            let delay = Duration::from_millis(5);
            hosts.iter().for_each(|host| host.set_blocking_delay(delay..=delay));
            let (_, coordinator) = cluster.coordinator_node(&group).await.expect("a coordinator");
            let began = env.now();
            hosts[coordinator as usize - 1].kill();
            let offsets = admin.group_offsets(&group, None).await.expect("offsets");
            let took_ms = (env.now() - began).as_millis();
            assert_eq!(offsets[&(TOPIC, 0)].offset, 300);
            assert!(expected_ms.contains(&took_ms), "{settings:?}: {took_ms} ms");
        });
    }
}

#[test]
fn share_groups_go_on_when_their_coordinators_die() {
    for victim in 0..3 {
        in_a_cluster(7 + victim, async |World { cluster, .. }, hosts| {
            let config = ConsumerConfig { isolation: Isolation::default(), ..consumer_config("g") };
            let mut consumer = ShareConsumer::new(cluster, config, true).expect("a member");
            consumer.subscribe(&[TOPIC]);
            // The share partitions begin at the end of their partitions.
            for _ in 0..20 {
                consumer.poll(Duration::from_millis(500)).await.expect("records");
                consumer.take_acknowledged();
            }
            let producer = Producer::new(cluster, ProducerConfig::default());
            let mut seen = BTreeSet::new();
            for round in 0..4 {
                for partition in 0..6 {
                    let value = format!("{round} {partition}");
                    producer.send(record(partition, &value)).await.expect("sent");
                }
                if round == 1 {
                    hosts[victim as usize].kill();
                }
                producer.flush().await;
                let deadline = cluster.env().now() + Duration::from_secs(120);
                while seen.len() < (round + 1) * 6 {
                    assert!(cluster.env().now() < deadline, "round {round}: {seen:?}");
                    let records = consumer.poll(POLL_TIMEOUT).await.expect("records");
                    // Those of the broker that died may fail; their records come again.
                    consumer.take_acknowledged();
                    let value =
                        |record: client_core::ConsumedRecord| record.value.expect("a value");
                    let texts = records.into_iter().map(value);
                    seen.extend(texts.map(|it| String::from_utf8_lossy(&it).into_owned()));
                }
                // Without a state, a new leader would begin at the end, as in Apache Kafka.
                consumer.commit().await.expect("acknowledged");
            }
        });
    }
}
