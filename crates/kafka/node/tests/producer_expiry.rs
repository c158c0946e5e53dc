//! What a broker remembers of producers, and for how long, on the simulated environment.

use std::ops::Range;
use std::time::Duration;

use client_core::{
    Admin, ClientConfig, Cluster, NewTopic, Producer, ProducerConfig, ProducerRecord,
};
use env::{Env, SimNode};
use log::producer_snapshot;
use node::Node;
use records::BatchBuilder;
use wire::messages::describe_producers_request::TopicRequest;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{DescribeProducersRequest, ProduceRequest};
use wire::{Bytes, ErrorCode, Records};

use crate::support::{
    self, LIMIT, PRODUCE, TOPIC, client, create_topic, on_a_node, set_for_all_brokers,
};

async fn start(env: &Env) -> Node {
    let settings = [
        ("producer.id.expiration.ms", "60000"),
        ("producer.id.expiration.check.interval.ms", "1000"),
    ];
    support::start_with(env, &settings).await
}

async fn produce(producer: &Producer) {
    let record = ProducerRecord {
        topic: TOPIC,
        key: Some(Bytes::from_static(b"k")),
        ..ProducerRecord::default()
    };
    let delivery = producer.send(record).await.expect("taken");
    producer.flush().await;
    delivery.settled().await.expect("delivered");
}

/// How many producers the partition's leader knows.
async fn known(cluster: &Cluster) -> usize {
    let topic = TopicRequest { name: TOPIC, partition_indexes: vec![0], ..TopicRequest::default() };
    let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
    let response = cluster.call(&request).await.expect("an answer");
    response.topics[0].partitions[0].active_producers.len()
}

/// kafka-semantics 36, while the broker runs: the time counts from the last write, and is the one
/// that is in force now.
#[test]
fn a_silent_producer_is_forgotten_after_the_time_that_is_set() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let env = user.start();
        let config = ClientConfig::new("broker:9092", "test").expect("an address");
        let cluster = Cluster::new(&env, config);
        let topic = NewTopic { name: TOPIC, partitions: Some(1), ..NewTopic::default() };
        let created = Admin::new(&cluster).create_topics(vec![topic]).await.expect("an answer");
        assert!(created.iter().all(|(_, result)| result.is_ok()), "{created:?}");

        let producer = Producer::new(&cluster, ProducerConfig::default());
        produce(&producer).await;
        env.sleep(Duration::from_secs(50)).await;
        assert_eq!(known(&cluster).await, 1);
        produce(&producer).await;
        env.sleep(Duration::from_secs(50)).await;
        assert_eq!(known(&cluster).await, 1, "it wrote 50 s ago");
        env.sleep(Duration::from_secs(15)).await;
        assert_eq!(known(&cluster).await, 0, "it wrote 65 s ago");

        produce(&producer).await;
        assert_eq!(known(&cluster).await, 1);
        set_for_all_brokers(&cluster, "producer.id.expiration.ms", "5000").await;
        env.sleep(Duration::from_secs(10)).await;
        assert_eq!(known(&cluster).await, 0, "5 s are enough now");
        produce(&producer).await;
        assert_eq!(known(&cluster).await, 1, "it goes on as if nothing had been");
        producer.close().await;
    });
}

/// Sends the first batch of each producer ID, and returns how many were not throttled.
async fn admitted(env: &Env, client_id: &'static str, ids: Range<i64>) -> usize {
    let batches = ids.map(|id| {
        let producer = records::Producer { id, epoch: 0, base_sequence: 0 };
        let mut batch = BatchBuilder::new(0).producer(producer);
        batch.push_key_value(env.clock().wall_ms(), None, None);
        PartitionProduceData { records: Some(Records::Bytes(batch.build())), ..Default::default() }
    });
    let topic =
        TopicProduceData { name: TOPIC, partition_data: batches.collect(), ..Default::default() };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let config = ClientConfig::new("broker:9092", client_id).expect("an address");
    let cluster = Cluster::new(env, config);
    let connection = cluster.any().await.expect("a connection");
    let response = connection.call_version(&request, PRODUCE, LIMIT).await.expect("a response");
    let results = &response.responses[0].partition_responses;
    let count = |code: ErrorCode| results.iter().filter(|it| it.error_code == code.code()).count();
    assert_eq!(count(ErrorCode::None) + count(ErrorCode::NotEnoughReplicas), results.len());
    count(ErrorCode::None)
}

/// Leaves a stopped node with batches of `written` producer IDs, and a snapshot of `kept` IDs.
async fn prepare_log(broker: &SimNode, env: &Env, written: i64, kept: i32) {
    let node = support::start(&broker.start()).await;
    create_topic(&client(env), "9223372036854775807").await;
    admitted(env, "setup", 0..written).await;
    node.stop().await;
    broker.kill();
    let (files, path) = (broker.disk().files(), format!("/data/t-0/{written:020}.snapshot"));
    let bytes = files.read(&path).expect("a snapshot");
    let mut entry = producer_snapshot::decode(&bytes).expect("a valid snapshot")[0];
    let entries = (0..kept).map(|id| {
        entry.producer_id = i64::from(id);
        entry
    });
    files.write_atomically(&path, &producer_snapshot::encode(entries)).expect("written");
}

/// A simulated node has 1 GiB of memory, and so a limit of 2^20 IDs.
#[test]
fn a_full_budget_throttles_new_ids_until_idle_ones_are_evicted() {
    const NEW: i64 = 1 << 20;
    on_a_node(1, async |broker, user| {
        let env = user.start();
        prepare_log(broker, &env, 1, 1 << 20).await;
        std::mem::forget(support::start(&broker.start()).await);
        assert_eq!(admitted(&env, "leaky", NEW..NEW + 4100).await, 4096);
        assert_eq!(admitted(&env, "leaky", 0..1).await, 1, "a known producer");
        assert_eq!(admitted(&env, "shop", 2 * NEW..2 * NEW + 1).await, 1, "another client");

        // A new ID starts the eviction before the next periodic check.
        env.sleep(Duration::from_secs(16 * 60)).await;
        assert_eq!(admitted(&env, "leaky", 3 * NEW..3 * NEW + 1).await, 1);
        env.sleep(Duration::from_secs(5)).await;
        assert_eq!(known(&client(&env)).await, 4098);
        broker.kill();
        let _node = support::start(&broker.start()).await;
        assert!(known(&client(&env)).await < 4200);
    });
}

#[test]
fn crash_recovery_does_not_restore_evicted_ids() {
    on_a_node(1, async |broker, user| {
        let env = user.start();
        prepare_log(broker, &env, 2000, 10).await;
        for _ in 0..3 {
            std::mem::forget(support::start(&broker.start()).await);
            // Recovery replays the batches from the last index entry on.
            let count = known(&client(&env)).await;
            assert!((10..200).contains(&count), "{count} producers");
            broker.kill();
        }
    });
}

/// Sends one record of the producer `id`. Returns its offset, or the error code.
async fn send(env: &Env, id: i64, base_sequence: i32, value: &str) -> Result<i64, i16> {
    let mut batch =
        BatchBuilder::new(0).producer(records::Producer { id, epoch: 0, base_sequence });
    // The same for each batch of a test, so that only the value tells a retry.
    let timestamp = env.clock().wall_ms() / 3_600_000 * 3_600_000;
    batch.push_key_value(timestamp, None, Some(value.as_bytes()));
    let data =
        PartitionProduceData { records: Some(Records::Bytes(batch.build())), ..Default::default() };
    let topic_data =
        vec![TopicProduceData { name: TOPIC, partition_data: vec![data], ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() };
    // The broker applies the last metadata change meanwhile.
    env.sleep(Duration::from_secs(1)).await;
    let cluster = Cluster::new(env, ClientConfig::new("broker:9092", "test").expect("an address"));
    let connection = cluster.any().await.expect("a connection");
    let response = connection.call_version(&request, PRODUCE, LIMIT).await.expect("a response");
    let result = &response.responses[0].partition_responses[0];
    if result.error_code == 0 { Ok(result.base_offset) } else { Err(result.error_code) }
}

#[test]
fn a_sequence_may_jump_once_after_a_restore_only_if_another_topic_had_the_name() {
    for way in ["plain", "deleted namesake", "erased namesake", "renamed"] {
        on_a_node(1, async |broker, user| {
            let (node, env) = (support::start(&broker.start()).await, user.start());
            let cluster = client(&env);
            let admin = Admin::new(&cluster);
            create_topic(&cluster, "9223372036854775807").await;
            for (id, sequence) in [(1, 0), (2, 0), (3, 0), (3, 1)] {
                send(&env, id, sequence, "old").await.expect("appended");
            }
            admin.delete_topics(&[TOPIC]).await.expect("deleted");
            let id = admin.list_trash().await.expect("the trash").topics[0].id;
            if way.ends_with("namesake") {
                create_topic(&cluster, "9223372036854775807").await;
            }
            match way {
                "deleted namesake" => _ = admin.delete_topics(&[TOPIC]).await.expect("deleted"),
                "erased namesake" => _ = admin.erase_topics(&[TOPIC]).await.expect("erased"),
                "renamed" => {
                    admin.restore_topic(id, &"t.ottla-old".into(), false).await.expect("restored");
                    admin.hold_in_trash(id, "t.ottla-old".into()).await.expect("held");
                }
                _ => {}
            }
            admin.restore_topic(id, &TOPIC, false).await.expect("restored");
            let out_of_order = Err(ErrorCode::OutOfOrderSequenceNumber.code());
            assert_eq!(send(&env, 1, 0, "old").await, Ok(0), "{way}: a retry");
            if way == "plain" {
                assert_eq!(send(&env, 2, 7, "new").await, out_of_order);
                return;
            }
            for (sequence, offset) in [(0, 4), (1, 5), (0, 4)] {
                assert_eq!(send(&env, 3, sequence, "new").await, Ok(offset), "{way}");
            }
            node.stop().await;
            broker.kill();
            let _node = support::start(&broker.start()).await;
            assert_eq!(send(&env, 2, 7, "new").await, Ok(6), "{way}");
            assert_eq!(send(&env, 2, 9, "new").await, out_of_order, "{way}");
        });
    }
}
