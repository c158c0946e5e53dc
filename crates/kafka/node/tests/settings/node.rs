//! The node itself: its listeners, connections and requests, and how topics are made.

use std::time::Duration;

use client_core::Connection;
use wire::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeTopicPartitionsRequest, FetchRequest, MetadataRequest,
    create_topics_request::CreatableTopic,
    delete_topics_request::DeleteTopicState,
    describe_configs_request::DescribeConfigsResource,
    describe_topic_partitions_request::TopicRequest,
    fetch_request::{FetchPartition, FetchTopic},
};
use wire::{ErrorCode, Records, Str};

use super::{World, with};
use crate::support::*;

/// Creates a topic; the error and the number of partitions in the answer.
async fn create(world: &World, name: &'static str, partitions: i32, replicas: i16) -> (i16, i32) {
    let topic = CreatableTopic {
        name: Str::from_static(name),
        num_partitions: partitions,
        replication_factor: replicas,
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let answer = world.cluster.call(&request).await.expect("an answer");
    (answer.topics[0].error_code, answer.topics[0].num_partitions)
}

#[test]
fn topics_are_made_and_deleted_as_the_node_says() {
    let settings = [("num.partitions", "4"), ("delete.topic.enable", "false")];
    with(&settings, async |world| {
        assert_eq!(create(world, "a", -1, -1).await, (0, 4));
        let topic = DeleteTopicState { name: Some(TOPIC), ..DeleteTopicState::default() };
        let request = DeleteTopicsRequest {
            topics: vec![topic],
            timeout_ms: 10_000,
            ..DeleteTopicsRequest::default()
        };
        let answer = world.cluster.call(&request).await.expect("an answer");
        assert_eq!(answer.responses[0].error_code, ErrorCode::TopicDeletionDisabled.code());
    });
    with(&[("default.replication.factor", "2")], async |world| {
        let invalid = ErrorCode::InvalidReplicationFactor.code();
        assert_eq!(create(world, "a", 1, -1).await.0, invalid, "there is one broker");
        assert_eq!(create(world, "a", 1, 1).await, (0, 1));
    });
    with(&[], async |world| {
        assert_eq!(create(world, "a", 1, -1).await, (0, 1));
    });
}

#[test]
fn a_question_creates_a_topic_if_the_node_lets_it() {
    for (enabled, error) in [("true", 0), ("false", ErrorCode::UnknownTopicOrPartition.code())] {
        with(&[("auto.create.topics.enable", enabled)], async |world| {
            let name = Str::from("new");
            let names = std::slice::from_ref(&name);
            let mut answer = world.cluster.metadata_creating(Some(names), true).await;
            world.sleep(2).await;
            answer = answer.and(world.cluster.metadata(Some(names)).await);
            assert_eq!(answer.expect("an answer").topics[0].error_code, error, "{enabled}");
        });
    }
}

#[test]
fn an_answer_describes_as_many_partitions_as_the_node_says() {
    with(&[("max.request.partition.size.limit", "2")], async |world| {
        assert_eq!(create(world, "a", 3, 1).await, (0, 3));
        let name = Str::from("a");
        let request = DescribeTopicPartitionsRequest {
            topics: vec![TopicRequest { name, ..TopicRequest::default() }],
            response_partition_limit: 1_000,
            ..DescribeTopicPartitionsRequest::default()
        };
        let answer = world.cluster.call(&request).await.expect("an answer");
        assert_eq!(answer.topics[0].partitions.len(), 2);
        assert_eq!(answer.next_cursor.expect("more").partition_index, 2);
    });
}

#[test]
fn idle_connections_and_large_requests_end_as_the_node_says() {
    let settings = [("connections.max.idle.ms", "20000"), ("socket.request.max.bytes", "2000")];
    with(&settings, async |world| {
        let name = Str::from_static("test");
        let connection =
            Connection::open(&world.env, "broker", 9092, &name, LIMIT).await.expect("a connection");
        world.sleep(15).await;
        connection.call(&MetadataRequest::default()).await.expect("it is open");
        world.sleep(50).await;
        assert!(!connection.is_open());
        assert_eq!(try_produce(&world.cluster, &"x".repeat(1_000), -1).await.0, 0);
        let connection = world.cluster.any().await.expect("a connection");
        let topics = (0..200).map(|i| Str::from(format!("topic number {i}")));
        let topics = topics.map(|name| wire::messages::metadata_request::MetadataRequestTopic {
            name: Some(name),
            ..Default::default()
        });
        let request =
            MetadataRequest { topics: Some(topics.collect()), ..MetadataRequest::default() };
        assert!(connection.call(&request).await.is_err());
    });
}

#[test]
fn fetch_sessions_are_kept_in_as_many_slots_as_the_node_says() {
    for (slots, has_session) in [("0", false), ("10", true)] {
        with(&[("max.incremental.fetch.session.cache.slots", slots)], async |world| {
            let partitions = vec![FetchPartition::default()];
            let topic = FetchTopic { topic: TOPIC, partitions, ..FetchTopic::default() };
            // Epoch 0 asks for a new session.
            let request =
                FetchRequest { session_epoch: 0, topics: vec![topic], ..FetchRequest::default() };
            let connection = world.cluster.any().await.expect("a connection");
            let answer = connection.call_version(&request, FETCH, LIMIT).await.expect("an answer");
            assert_eq!(answer.session_id != 0, has_session, "{slots}");
        });
    }
}

#[test]
fn listeners_have_the_names_protocols_and_addresses_that_the_node_says() {
    let settings = [
        ("listeners", "INSIDE://:9092,OUTSIDE://:9192,CONTROLLER://:9093"),
        (
            "advertised.listeners",
            "INSIDE://broker:9092,OUTSIDE://broker:9192,CONTROLLER://broker:9093",
        ),
        (
            "listener.security.protocol.map",
            "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
        ),
        ("inter.broker.listener.name", "INSIDE"),
    ];
    with(&settings, async |world| {
        let name = Str::from_static("test");
        for port in [9092, 9192] {
            let connection =
                Connection::open(&world.env, "broker", port, &name, Duration::from_secs(5)).await;
            let answer = connection.expect("a connection").call(&MetadataRequest::default()).await;
            assert_eq!(answer.expect("an answer").brokers[0].port, i32::from(port));
        }
    });
}

#[test]
fn internal_topics_are_made_as_the_node_says() {
    let settings = [
        ("offsets.topic.num.partitions", "2"),
        ("offsets.topic.segment.bytes", "2000002"),
        ("transaction.state.log.num.partitions", "3"),
        ("transaction.state.log.segment.bytes", "2000003"),
        ("share.coordinator.state.topic.num.partitions", "4"),
        ("share.coordinator.state.topic.segment.bytes", "2000004"),
    ];
    with(&settings, async |world| {
        for (topic, key_type, key, count, segment_bytes) in [
            ("__consumer_offsets", 0, "g", 2, "2000002"),
            ("__transaction_state", 1, "x", 3, "2000003"),
            ("__share_group_state", 2, "g:AAAAAAAAAAAAAAAAAAAAAQ:0", 4, "2000004"),
        ] {
            let list = wire::messages::ListGroupsRequest::default();
            world.ask(key, key_type, &list, |answer| answer.error_code).await;
            world.sleep(1).await;
            let name = Str::from_static(topic);
            let answer = world.cluster.metadata(Some(std::slice::from_ref(&name))).await;
            assert_eq!(answer.expect("an answer").topics[0].partitions.len(), count, "{topic}");
            let resource = DescribeConfigsResource {
                resource_type: 2,
                resource_name: name,
                configuration_keys: Some(vec![Str::from("segment.bytes")]),
                ..DescribeConfigsResource::default()
            };
            let request =
                DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
            let answer = world.cluster.call(&request).await.expect("an answer");
            let value = answer.results[0].configs[0].value.clone();
            assert_eq!(value, Some(Str::from(segment_bytes)), "{topic}");
        }
    });
}

#[test]
fn an_answer_has_as_many_bytes_of_records_as_the_node_says() {
    for (max_bytes, is_cut) in [("1024", true), ("1000000", false)] {
        with(&[("fetch.max.bytes", max_bytes)], async |world| {
            for _ in 0..3 {
                produce(&world.cluster, &"x".repeat(700)).await;
            }
            let request = FetchRequest { max_bytes: 1 << 20, min_bytes: 1, ..fetch_request(0) };
            let connection = world.cluster.any().await.expect("a connection");
            let answer = connection.call_version(&request, FETCH, LIMIT).await.expect("an answer");
            let records = answer.responses[0].partitions[0].records.as_ref();
            let bytes = records.and_then(Records::as_bytes).expect("records").len();
            assert_eq!(bytes <= 1_024, is_cut, "{max_bytes}: {bytes}");
        });
    }
}

#[test]
fn the_metadata_has_snapshots_and_segments_as_often_as_the_node_says() {
    let settings =
        [("metadata.log.max.snapshot.interval.ms", "20000"), ("metadata.log.segment.ms", "30000")];
    with(&settings, async |world| {
        let count = |ending: &str| {
            let directory = world.broker.files().read_dir("/data/__cluster_metadata-0");
            let entries = directory.expect("a directory");
            entries.iter().filter(|entry| entry.name.ends_with(ending)).count()
        };
        let before = (count(".checkpoint"), count(".log"));
        world.sleep(10).await;
        assert_eq!((count(".checkpoint"), count(".log")), before, "it is too early");
        world.sleep(15).await;
        assert_eq!(count(".checkpoint"), before.0 + 1);
        world.sleep(40).await;
        create_other_topic(&world.cluster, "late").await;
        assert_eq!(count(".log"), before.1 + 1);
    });
}
