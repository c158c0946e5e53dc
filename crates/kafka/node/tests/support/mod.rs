//! A node in a simulated world, and the few requests the tests send it.

#![allow(dead_code, reason = "not every test uses all of it")]

use std::time::Duration;

use client_core::{ClientConfig, Cluster};
use config::{Origin, ServerConfig, StaticConfig};
use env::{Env, Sim, SimNode};
use node::{Loggers, Node, NodeOptions, StartError};
use records::{BatchBuilder, batches};
use wire::messages::{
    CreateTopicsRequest, FetchRequest, IncrementalAlterConfigsRequest, ListOffsetsRequest,
    ProduceRequest,
    create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig},
    fetch_request::{FetchPartition, FetchTopic},
    fetch_response::PartitionData,
    incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig},
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
    produce_request::{PartitionProduceData, TopicProduceData},
    produce_response::PartitionProduceResponse,
};
use wire::{Bytes, Records, Str};

pub(crate) mod http;
pub(crate) mod logging;

pub(crate) const TOPIC: Str = Str::from_static("t");

/// Versions that name topics by name.
pub(crate) const PRODUCE: i16 = 11;
pub(crate) const FETCH: i16 = 12;
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

pub(crate) fn configuration(more: &[(&str, &str)]) -> ServerConfig {
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("advertised.listeners", "PLAINTEXT://broker:9092,CONTROLLER://broker:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.bootstrap.servers", "broker:9093"),
        ("log.dirs", "/data"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    for (name, value) in more {
        settings.set(*name, *value, Origin::CommandLine);
    }
    ServerConfig::new(settings).expect("a configuration")
}

/// The configuration of a node that `--join` has given its ID and its controller, on host `n{id}`.
pub(crate) fn member_configuration(
    id: usize,
    controller: &str,
    more: &[(&str, &str)],
) -> ServerConfig {
    let addresses = format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
    let mut settings = vec![("advertised.listeners", &*addresses)];
    settings.extend(more);
    let mut settings = configuration(&settings).static_config().clone();
    settings.join(id as i32, &[controller.to_owned()]);
    ServerConfig::new(settings).expect("a configuration")
}

pub(crate) async fn start(env: &Env) -> Node {
    start_with(env, &[]).await
}

pub(crate) async fn start_with(env: &Env, settings: &[(&str, &str)]) -> Node {
    try_to_start(env, settings).await.expect("the node starts")
}

pub(crate) async fn try_to_start(env: &Env, settings: &[(&str, &str)]) -> Result<Node, StartError> {
    Box::pin(Node::start(env, node_options(configuration(settings), None))).await
}

pub(crate) fn node_options(config: ServerConfig, cluster_id: Option<&str>) -> NodeOptions {
    let cluster_id = cluster_id.map(str::to_owned);
    NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() }
}

pub(crate) async fn start_in(env: &Env, cluster_id: &str, settings: &[(&str, &str)]) -> Node {
    let options = node_options(configuration(settings), Some(cluster_id));
    Box::pin(Node::start(env, options)).await.expect("the node starts")
}

/// Starts node `id` on host `n{id}`, as a broker and one of three voters.
pub(crate) async fn start_voter(env: &Env, id: usize, more: &[(&str, &str)]) -> Node {
    let node_id = id.to_string();
    let addresses = format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
    let mut settings = vec![
        ("node.id", &*node_id),
        ("advertised.listeners", &*addresses),
        ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
    ];
    settings.extend(more);
    start_in(env, "cluster", &settings).await
}

/// Starts a node on each host, with ids from 1. They start at once, since each waits for a quorum.
pub(crate) async fn start_together<F>(
    hosts: &[SimNode],
    start: impl Fn(Env, usize) -> F,
) -> Vec<Node>
where
    F: Future<Output = Node> + Send + 'static,
{
    let envs = hosts.iter().map(SimNode::start);
    let starting: Vec<_> =
        envs.zip(1..).map(|(env, id)| env.spawn("start", start(env.clone(), id))).collect();
    let mut nodes = Vec::new();
    for node in starting {
        nodes.push(node.await.expect("the node starts"));
    }
    nodes
}

pub(crate) fn client(env: &Env) -> Cluster {
    Cluster::new(env, ClientConfig::new("broker:9092", "test").expect("an address"))
}

pub(crate) async fn create_topic(cluster: &Cluster, flush_messages: &'static str) {
    create_with(cluster, TOPIC, 1, 1, &[("flush.messages", flush_messages)]).await;
}

pub(crate) async fn create_other_topic(cluster: &Cluster, name: &'static str) {
    let configs = [("flush.messages", "9223372036854775807")];
    create_with(cluster, Str::from_static(name), 1, 1, &configs).await;
}

pub(crate) async fn create_with(
    cluster: &Cluster,
    name: Str,
    num_partitions: i32,
    replication_factor: i16,
    configs: &[(&str, &str)],
) {
    let mut topic =
        CreatableTopic { name, num_partitions, replication_factor, ..CreatableTopic::default() };
    topic.configs.extend(configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: Str::copy_from(name),
        value: Some(Str::copy_from(value)),
        ..CreatableTopicConfig::default()
    }));
    create(cluster, topic).await;
}

/// Creates a topic with one partition on these brokers.
pub(crate) async fn create_assigned(cluster: &Cluster, name: Str, broker_ids: &[i32]) {
    let assignment = CreatableReplicaAssignment {
        broker_ids: broker_ids.to_vec(),
        ..CreatableReplicaAssignment::default()
    };
    let topic = CreatableTopic {
        name,
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![assignment],
        ..CreatableTopic::default()
    };
    create(cluster, topic).await;
}

async fn create(cluster: &Cluster, topic: CreatableTopic) {
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let response = cluster.call(&request).await.expect("an answer");
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
}

/// Changes a setting while brokers run.
pub(crate) async fn set_for_all_brokers(cluster: &Cluster, name: &str, value: &str) {
    set_config(cluster, 4, "", name, value).await;
}

pub(crate) async fn set_config(cluster: &Cluster, kind: i8, of: &str, name: &str, value: &str) {
    let response = cluster.call(&set_request(kind, of, name, value)).await.expect("an answer");
    assert_eq!(response.responses[0].error_code, 0, "{response:?}");
}

/// A request that sets one config of the resource named `of`.
pub(crate) fn set_request(
    kind: i8,
    of: &str,
    name: &str,
    value: &str,
) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig {
        name: Str::copy_from(name),
        value: Some(Str::copy_from(value)),
        ..AlterableConfig::default()
    };
    let resource = AlterConfigsResource {
        resource_type: kind,
        resource_name: Str::copy_from(of),
        configs: vec![config],
        ..AlterConfigsResource::default()
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

/// Produces one record and returns its offset.
pub(crate) async fn produce(cluster: &Cluster, value: &str) -> i64 {
    let (error_code, offset) = try_produce(cluster, value, -1).await;
    assert_eq!(error_code, 0);
    offset
}

/// Produces one record; the error code and the offset of the answer.
pub(crate) async fn try_produce(cluster: &Cluster, value: &str, acks: i16) -> (i16, i64) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, Some(b"key"), Some(value.as_bytes()));
    let request = ProduceRequest { acks, ..produce_request(TOPIC, 0, batch) };
    let answer = produce_one(cluster, &request).await;
    (answer.error_code, answer.base_offset)
}

/// A request for one batch, with `acks=all`.
pub(crate) fn produce_request(name: Str, index: i32, batch: BatchBuilder) -> ProduceRequest {
    let records = Some(Records::Bytes(batch.build()));
    let partition_data = vec![PartitionProduceData { index, records, ..Default::default() }];
    let topic_data = vec![TopicProduceData { name, partition_data, ..Default::default() }];
    ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() }
}

/// Sends a request for one partition to any broker.
pub(crate) async fn produce_one(
    cluster: &Cluster,
    request: &ProduceRequest,
) -> PartitionProduceResponse {
    let connection = cluster.any().await.expect("a connection");
    let mut response = connection.call_version(request, PRODUCE, LIMIT).await.expect("an answer");
    response.responses.remove(0).partition_responses.remove(0)
}

/// A request for up to 1 MiB of the topic's first partition.
pub(crate) fn fetch_request(fetch_offset: i64) -> FetchRequest {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    let topic = FetchTopic { topic: TOPIC, partitions: vec![partition], ..FetchTopic::default() };
    FetchRequest { topics: vec![topic], ..FetchRequest::default() }
}

/// Sends a request for one partition to any broker.
pub(crate) async fn fetch_one(cluster: &Cluster, request: &FetchRequest) -> PartitionData {
    let connection = cluster.any().await.expect("a connection");
    let mut response = connection.call_version(request, FETCH, LIMIT).await.expect("an answer");
    response.responses.remove(0).partitions.remove(0)
}

/// What a consumer gets that asks for this offset.
pub(crate) async fn fetch_at(cluster: &Cluster, offset: i64) -> PartitionData {
    let request = FetchRequest { max_wait_ms: 100, min_bytes: 1, ..fetch_request(offset) };
    fetch_one(cluster, &request).await
}

/// The values of all records from the start of the topic.
pub(crate) async fn read_all(cluster: &Cluster) -> Vec<String> {
    let end = log_end(cluster).await;
    let mut values = Vec::new();
    while (values.len() as i64) < end {
        let data = fetch_at(cluster, values.len() as i64).await;
        assert_eq!(data.error_code, 0);
        let bytes = data.records.as_ref().and_then(Records::as_bytes).cloned();
        values.extend(decode(&bytes.unwrap_or_default()));
    }
    values
}

pub(crate) fn decode(bytes: &Bytes) -> Vec<String> {
    let mut values = Vec::new();
    for batch in batches(bytes) {
        let batch = batch.expect("a batch");
        batch.verify_crc().expect("whole");
        for record in &batch.records(1 << 20).expect("records") {
            let record = record.expect("a record");
            values.push(String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned());
        }
    }
    values
}

pub(crate) async fn log_end(cluster: &Cluster) -> i64 {
    offset_of(cluster, -1).await
}

/// The log start offset for -2, the high watermark for -1.
pub(crate) async fn offset_of(cluster: &Cluster, timestamp: i64) -> i64 {
    let partition = ListOffsetsPartition {
        partition_index: 0,
        timestamp,
        current_leader_epoch: -1,
        ..ListOffsetsPartition::default()
    };
    let topic = ListOffsetsTopic {
        name: TOPIC,
        partitions: vec![partition],
        ..ListOffsetsTopic::default()
    };
    let request =
        ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
    let response = cluster.call(&request).await.expect("an answer");
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    response.topics[0].partitions[0].offset
}

pub(crate) fn on_a_node(seed: u64, test: impl AsyncFnOnce(&SimNode, &SimNode)) {
    let sim = Sim::new(seed);
    let (broker, user) = (sim.node("broker"), sim.node("user"));
    sim.block_on(test(&broker, &user));
}

/// Runs a test with the hosts `n1` to `n3`, and the user's host.
pub(crate) fn on_three_hosts(seed: u64, test: impl AsyncFnOnce(&[SimNode], &SimNode)) {
    let sim = Sim::new(seed);
    let hosts = ["n1", "n2", "n3"].map(|name| sim.node(name));
    let user = sim.node("user");
    sim.block_on(test(&hosts[..], &user));
}
