//! Three nodes, one of which is half alive, and a partition whose preferred leader is node 1.

mod degraded;
mod durability;
mod erasure;
mod final_changes;
mod flipped_bits;
mod routine_deletions;
mod segments;
mod space;
mod trash;
mod trash_limits;
mod trashed_records;

use std::time::Duration;

use client_core::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use env::{Env, Sim, SimNode};
use node::{Loggers, Node, NodeOptions};
use wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::PartitionData;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{CreateTopicsRequest, FetchRequest, IncrementalAlterConfigsRequest};
use wire::{Bytes, ErrorCode, Records, Str};

use crate::support::*;
use crate::verify::{give_up, give_up_on};

const OF_TOPIC: i8 = 2;
const OF_BROKERS: i8 = 4;
/// Four such values fill a segment.
const VALUE_BYTES: usize = 250_000;

type BrokerSettings = &'static [(&'static str, &'static str)];

struct World<'a> {
    sim: &'a Sim,
    hosts: Vec<SimNode>,
    nodes: Vec<Option<Node>>,
    env: Env,
    producer: Producer,
}

async fn start_node(env: Env, id: usize) -> Node {
    start_node_with(env, id, &[]).await
}

async fn start_node_with(env: Env, id: usize, more: BrokerSettings) -> Node {
    let node_id = id.to_string();
    let addresses = format!("PLAINTEXT://n{id}:9092,CONTROLLER://n{id}:9093");
    let settings = [
        ("node.id", node_id.as_str()),
        ("advertised.listeners", &addresses),
        ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
        ("log.dirs.min.free.bytes", "2000000"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.initial.task.delay.ms", "1000"),
        ("log.cleaner.backoff.ms", "500"),
        ("log.segment.bytes", "1048576"),
        ("offsets.retention.check.interval.ms", "1000"),
        ("offsets.topic.num.partitions", "1"),
        ("metrics.listeners", "http://0.0.0.0:9404"),
    ];
    let config = configuration(&[&settings[..], more].concat());
    let cluster_id = Some("cluster".to_owned());
    let options = NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() };
    Box::pin(Node::start(&env, options)).await.expect("the node starts")
}

fn connect(env: &Env, servers: &str) -> Cluster {
    Cluster::new(env, ClientConfig::new(servers, "test").expect("addresses"))
}

fn with_topic(settings: &[(&str, &str)], test: impl AsyncFnOnce(&mut World<'_>)) {
    with_brokers_and_topic(&[], settings, test);
}

/// `of_brokers` applies until a node is restarted.
fn with_brokers_and_topic(
    of_brokers: BrokerSettings,
    settings: &[(&str, &str)],
    test: impl AsyncFnOnce(&mut World<'_>),
) {
    let sim = Sim::new(90);
    let hosts = Vec::from(["n1", "n2", "n3"].map(|name| sim.node(name)));
    let user = sim.node("user");
    sim.block_on(async {
        let start = |env, id| start_node_with(env, id, of_brokers);
        let nodes = start_together(&hosts, start).await.into_iter().map(Some).collect();
        let env = user.start();
        let cluster = connect(&env, "n2:9092,n3:9092,n1:9092");
        let configs =
            settings.iter().chain(&[("min.insync.replicas", "2")]).map(|it| CreatableTopicConfig {
                name: Str::copy_from(it.0),
                value: Some(Str::copy_from(it.1)),
                ..Default::default()
            });
        let replicas =
            CreatableReplicaAssignment { broker_ids: vec![1, 2, 3], ..Default::default() };
        let topic = CreatableTopic {
            name: TOPIC,
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![replicas],
            configs: configs.collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        assert_eq!(cluster.call(&request).await.expect("a response").topics[0].error_code, 0);
        let producer = Producer::new(&cluster, ProducerConfig::default());
        let mut world = World { sim: &sim, hosts, nodes, env, producer };
        world.await_state(5, 1, &[1, 2, 3]).await;
        Box::pin(test(&mut world)).await;
    });
}

impl World<'_> {
    async fn pass(&self, seconds: u64) {
        self.env.sleep(Duration::from_secs(seconds)).await;
    }

    fn host(&self, id: usize) -> &SimNode {
        &self.hosts[id - 1]
    }

    async fn stop(&mut self, id: usize) {
        self.nodes[id - 1].take().expect("it runs").stop().await;
        self.host(id).kill();
    }

    async fn start(&mut self, ids: &[usize]) {
        let envs = ids.iter().map(|id| (*id, self.host(*id).start()));
        let starting = envs.map(|(id, env)| (id, env.spawn("start", start_node(env.clone(), id))));
        for (id, node) in Vec::from_iter(starting) {
            self.nodes[id - 1] = Some(node.await.expect("the node starts"));
        }
    }

    /// The newest metadata of any node.
    fn image(&self) -> metadata::Image {
        let brokers = self.nodes.iter().flatten().filter_map(Node::broker_and_cleaner);
        let images = brokers.map(|it| metadata::Image::clone(&it.0.image()));
        images.max_by_key(|it| it.provenance.last_contained_offset).expect("a node runs")
    }

    /// The leader and the ISR.
    fn state(&self) -> (i32, Vec<i32>) {
        let image = self.image();
        let partition = image.topics.partition(&TOPIC, 0).expect("the topic");
        (partition.leader, (1..=3).filter(|id| partition.isr.contains(id)).collect())
    }

    async fn await_state(&self, seconds: u64, leader: i32, isr: &[i32]) {
        for _ in 0..seconds * 10 {
            if self.state() == (leader, isr.to_vec()) {
                return;
            }
            self.env.sleep(Duration::from_millis(100)).await;
        }
        panic!("not {leader} of {isr:?}: {:?}, degraded: {:?}", self.state(), self.degraded());
    }

    fn degraded(&self) -> Vec<String> {
        self.image().cluster.degraded.iter().map(|(id, why)| format!("{id}: {why}")).collect()
    }

    /// Sets or deletes a setting, and returns the error code.
    async fn configure(&self, resource_type: i8, name: &str, value: Option<&str>) -> i16 {
        let config = AlterableConfig {
            name: Str::copy_from(name),
            config_operation: value.is_none().into(),
            value: value.map(Str::copy_from),
            ..Default::default()
        };
        let resource_name = if resource_type == OF_TOPIC { TOPIC } else { Str::default() };
        let resource = AlterConfigsResource {
            resource_type,
            resource_name,
            configs: vec![config],
            ..Default::default()
        };
        let request =
            IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
        let cluster = connect(&self.env, "n2:9092");
        cluster.call(&request).await.expect("a response").responses[0].error_code
    }

    /// Returns how long the acknowledgement took.
    async fn send(&self, key: &str, bytes: Option<usize>) -> Duration {
        let (key, began) = (Some(Bytes::from(key.to_owned())), self.env.now());
        let value = bytes.map(|len| Bytes::from(vec![b'v'; len]));
        let record = ProducerRecord { topic: TOPIC, key, value, ..Default::default() };
        let delivery = self.producer.send(record).await.expect("a record");
        delivery.settled().await.expect("acknowledged");
        self.env.now() - began
    }

    /// Sends large values, and returns their keys.
    async fn fill(&self, keys: std::ops::Range<usize>) -> Vec<String> {
        let keys = Vec::from_iter(keys.map(|key| key.to_string()));
        for key in &keys {
            self.send(key, Some(VALUE_BYTES)).await;
        }
        keys
    }

    async fn fetch(&self, id: usize, fetch_offset: i64) -> PartitionData {
        let partition =
            FetchPartition { fetch_offset, partition_max_bytes: 2 << 20, ..Default::default() };
        let topic = FetchTopic { topic: TOPIC, partitions: vec![partition], ..Default::default() };
        let request = FetchRequest { topics: vec![topic], ..Default::default() };
        let connection =
            connect(&self.env, &format!("n{id}:9092")).any().await.expect("a connection");
        let mut response =
            connection.call_version(&request, FETCH, LIMIT).await.expect("a response");
        response.responses.remove(0).partitions.remove(0)
    }

    /// What a consumer reads from one replica, which retries as clients do. A tombstone is `-KEY`.
    async fn keys(&self, id: usize, mut offset: i64) -> Vec<String> {
        let mut keys = Vec::new();
        for _ in 0..100 {
            self.env.sleep(Duration::from_millis(200)).await;
            let data = self.fetch(id, offset).await;
            match ErrorCode::from(data.error_code) {
                ErrorCode::None if offset >= data.high_watermark => return keys,
                ErrorCode::None | ErrorCode::OffsetNotAvailable => {}
                error => panic!("{error:?} at offset {offset} of node {id}"),
            }
            let bytes =
                data.records.as_ref().and_then(Records::as_bytes).cloned().unwrap_or_default();
            let batches = records::batches(&bytes).map_while(Result::ok);
            for batch in batches.take_while(|batch| batch.verify_crc().is_ok()) {
                for record in &batch.records(2 << 20).expect("records") {
                    let record = record.expect("a record");
                    let key = String::from_utf8_lossy(record.key.expect("a key"));
                    keys.push(format!("{}{key}", if record.value.is_none() { "-" } else { "" }));
                }
                offset = batch.next_offset();
            }
        }
        panic!("the consumer of node {id} is stuck at offset {offset}")
    }

    async fn assert_everywhere(&self, offset: i64, keys: &[String]) {
        for id in 1..=3 {
            assert_eq!(self.keys(id, offset).await, keys, "node {id}");
        }
    }

    /// Gives up the offsets on each of these brokers.
    async fn give_up(&self, ids: &[usize], offsets: std::ops::Range<i64>) {
        let cluster = connect(&self.env, "n1:9092");
        for id in ids {
            give_up_on(&cluster, *id as i32, offsets.clone()).await;
        }
    }

    async fn metrics(&self, id: usize) -> String {
        http::get(&self.env, (self.host(id).address(), 9404).into(), "/metrics").await.1
    }
}
