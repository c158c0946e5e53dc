//! Answers to requests that no good client sends, as Apache Kafka gives them. `cargo xtask interop
//! broker/test_answers.py` finds where they differ, and these are its regression tests.

use std::time::Duration;

use client_core::Cluster;
use env::Env;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{
    DescribeProducersRequest, FetchRequest, FetchResponse, FindCoordinatorRequest,
    ListOffsetsRequest, OffsetFetchRequest, ProduceRequest, ShareGroupHeartbeatRequest,
    describe_producers_request::TopicRequest, offset_fetch_request::OffsetFetchRequestGroup,
};
use wire::{ErrorCode, Str};

use crate::support::*;

/// Runs the test against a node whose topic `t` has one partition with one record.
fn on_a_topic(test: impl AsyncFnOnce(&Env, &Cluster)) {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "1").await;
        produce(&cluster, "one").await;
        test(&env, &cluster).await;
    });
}

fn partition(index: i32, fetch_offset: i64) -> FetchPartition {
    let partition_max_bytes = 1 << 20;
    FetchPartition { partition: index, fetch_offset, partition_max_bytes, ..Default::default() }
}

fn fetch(partitions: Vec<FetchPartition>) -> FetchRequest {
    let topics = vec![FetchTopic { topic: TOPIC, partitions, ..FetchTopic::default() }];
    FetchRequest { max_wait_ms: 5_000, min_bytes: 1, topics, ..FetchRequest::default() }
}

/// How long the answer took, and what it says.
async fn ask(env: &Env, cluster: &Cluster, request: &FetchRequest) -> (Duration, FetchResponse) {
    let connection = cluster.any().await.expect("a connection");
    let began = env.now();
    let response = connection.call_version(request, FETCH, LIMIT).await.expect("an answer");
    (env.now() - began, response)
}

fn codes(response: &FetchResponse) -> Vec<i16> {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).collect()
}

#[test]
fn an_unknown_partition_does_not_end_the_wait_for_records_of_others() {
    on_a_topic(async |env, cluster| {
        let unknown = ErrorCode::UnknownTopicOrPartition.code();
        let (took, both) = ask(env, cluster, &fetch(vec![partition(0, 1), partition(9, 0)])).await;
        assert_eq!(codes(&both), [0, unknown]);
        assert!(took >= Duration::from_secs(5), "{took:?}");
        let (took, alone) = ask(env, cluster, &fetch(vec![partition(9, 0)])).await;
        assert_eq!(codes(&alone), [unknown]);
        assert!(took < Duration::from_secs(1), "{took:?}");
        let (took, data) = ask(env, cluster, &fetch(vec![partition(0, 0), partition(9, 0)])).await;
        assert_eq!(codes(&data), [0, unknown]);
        assert!(took < Duration::from_secs(1), "{took:?}");
    });
}

#[test]
fn a_fetch_of_less_than_nothing_or_with_an_unknown_isolation_is_an_error() {
    on_a_topic(async |env, cluster| {
        let failed = [ErrorCode::UnknownServerError.code()];
        let negative = FetchRequest { max_bytes: -1, ..fetch(vec![partition(0, 0)]) };
        assert_eq!(codes(&ask(env, cluster, &negative).await.1), failed);
        let mut negative = fetch(vec![partition(0, 0)]);
        negative.topics[0].partitions[0].partition_max_bytes = -1;
        assert_eq!(codes(&ask(env, cluster, &negative).await.1), failed);
        let isolation = FetchRequest { isolation_level: 2, ..fetch(vec![partition(0, 0)]) };
        let answer = ask(env, cluster, &isolation).await.1;
        assert_eq!((answer.error_code, codes(&answer)), (failed[0], failed.to_vec()));
    });
}

#[test]
fn a_partition_that_is_named_twice_is_told_once() {
    on_a_topic(async |env, cluster| {
        let twice = fetch(vec![partition(0, 0), partition(0, 0)]);
        assert_eq!(codes(&ask(env, cluster, &twice).await.1), [0]);
        let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
        let partitions = vec![partition.clone(), partition];
        let topic = ListOffsetsTopic { name: TOPIC, partitions, ..Default::default() };
        let empty = ListOffsetsTopic { name: Str::from("empty"), ..Default::default() };
        let topics = vec![topic.clone(), empty, topic];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let answer = cluster.call(&request).await.expect("an answer");
        let [topic] = answer.topics.as_slice() else { panic!("{answer:?}") };
        let [only] = topic.partitions.as_slice() else { panic!("{answer:?}") };
        assert_eq!(only.error_code, ErrorCode::InvalidRequest.code());
    });
}

#[test]
fn times_and_isolations_that_mean_nothing_are_refused_by_list_offsets() {
    on_a_topic(async |_, cluster| {
        for (timestamp, isolation_level, error) in [
            (-1, 1, ErrorCode::None),
            (-7, 0, ErrorCode::UnsupportedVersion),
            (i64::MIN, 0, ErrorCode::UnsupportedVersion),
            (-1, 2, ErrorCode::UnknownServerError),
        ] {
            let partition =
                ListOffsetsPartition { timestamp, current_leader_epoch: -1, ..Default::default() };
            let partitions = vec![partition];
            let topics = vec![ListOffsetsTopic { name: TOPIC, partitions, ..Default::default() }];
            let request = ListOffsetsRequest {
                replica_id: -1,
                isolation_level,
                topics,
                ..Default::default()
            };
            let answer = cluster.call(&request).await.expect("an answer");
            let code = answer.topics[0].partitions[0].error_code;
            assert_eq!(code, error.code(), "{timestamp} {isolation_level}");
        }
    });
}

#[test]
fn topics_without_partitions_are_not_answered_and_garbage_is_corrupt() {
    on_a_topic(async |_, cluster| {
        let garbage = wire::Records::Bytes(vec![0xff; 100].into());
        let data = PartitionProduceData { records: Some(garbage), ..Default::default() };
        let topic =
            TopicProduceData { name: TOPIC, partition_data: vec![data], ..Default::default() };
        let topic_data = vec![TopicProduceData { name: TOPIC, ..Default::default() }, topic];
        let request = ProduceRequest { acks: 1, topic_data, ..Default::default() };
        let connection = cluster.any().await.expect("a connection");
        let answer = connection.call_version(&request, PRODUCE, LIMIT).await.expect("an answer");
        let [topic] = answer.responses.as_slice() else { panic!("{answer:?}") };
        assert_eq!(topic.partition_responses[0].error_code, ErrorCode::CorruptMessage.code());
    });
}

#[test]
fn describe_producers_says_what_is_wrong_with_a_name() {
    on_a_topic(async |_, cluster| {
        let unknown = ErrorCode::UnknownTopicOrPartition;
        for (name, error, message) in [
            ("unknown", unknown, "This server does not host this topic"),
            ("", ErrorCode::InvalidTopicException, "Topic name is invalid: the empty string"),
            // Of a topic that exists, an unknown partition.
            ("t", unknown, ""),
        ] {
            let name = Str::from(name);
            let topic = TopicRequest { name, partition_indexes: vec![9], ..Default::default() };
            let request = DescribeProducersRequest { topics: vec![topic], ..Default::default() };
            let answer = cluster.call(&request).await.expect("an answer");
            let partition = &answer.topics[0].partitions[0];
            assert_eq!(partition.error_code, error.code());
            let said = partition.error_message.as_deref().unwrap_or_default();
            assert!(said.starts_with(message) && said.is_empty() == message.is_empty(), "{said}");
        }
    });
}

#[test]
fn share_groups_begin_with_epoch_2_and_have_no_committed_offsets() {
    on_a_node(1, async |broker, user| {
        let settings = [
            ("offsets.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.min.isr", "1"),
        ];
        let _node = start_with(&broker.start(), &settings).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "1").await;
        let group_id = Str::from("g");
        let find = FindCoordinatorRequest {
            coordinator_keys: vec![group_id.clone()],
            ..FindCoordinatorRequest::default()
        };
        let join = ShareGroupHeartbeatRequest {
            group_id: group_id.clone(),
            member_id: Str::from("m"),
            subscribed_topic_names: Some(vec![TOPIC]),
            ..ShareGroupHeartbeatRequest::default()
        };
        let connection = cluster.any().await.expect("a connection");
        let mut epoch = 0;
        for _ in 0..100 {
            // It creates the topic of groups.
            connection.call_version(&find, 6, LIMIT).await.expect("an answer");
            epoch = cluster.call(&join).await.expect("an answer").member_epoch;
            if epoch > 0 {
                break;
            }
            env.sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(epoch, 2);
        let group = OffsetFetchRequestGroup {
            group_id,
            topics: None,
            member_epoch: -1,
            ..OffsetFetchRequestGroup::default()
        };
        let fetch = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let answer = connection.call_version(&fetch, 9, LIMIT).await.expect("an answer");
        assert_eq!((answer.groups[0].error_code, answer.groups[0].topics.len()), (0, 0));
    });
}
