//! Tiered storage on simulated clusters with a simulated object store (kafka-semantics 230 to 235).
//!
//! `scenarios` follows the life of a tiered topic, `replicas` moves and rebuilds it, `faults`
//! has the failures that are known from Apache Kafka and its plugins, and `owners` has wrong URLs,
//! copied disks and lost claims. `losses` has lost metadata, objects and logs, and `keys` rotates a
//! key. The tests name the scenarios of Apache Kafka's
//! `tiered.storage.integration` that they cover.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod arrivals;
mod erasure;
mod faults;
mod keys;
mod losses;
mod owners;
mod replicas;
mod restored_transactions;
mod restores;
mod scenarios;
mod search;
mod share_groups;
mod trashed_records;
mod verify;

use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, ClientConfig, Cluster, ConfigChange, Consumer, ConsumerConfig, Isolation, NewTopic,
    OffsetReset, TOPIC_RESOURCE,
};
use env::{Env, Sim, SimNode};
use node::{Loggers, Node, NodeOptions, StartError};
use object_storage::SimStore;
use records::BatchBuilder;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::fetch_response::PartitionData;
use wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use wire::messages::{FetchRequest, ProduceRequest, WriteTxnMarkersRequest};
use wire::{Records, Str};

use crate::support::{
    FETCH, LIMIT, PRODUCE, TOPIC, configuration, http, produce_request, start_together,
};

const METADATA: Str = Str::from_static("__remote_log_metadata");

const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const PENDING_UPLOAD: i64 = -6;

/// The size of the batch of one [`value`]; a segment has room for five.
const BATCH_BYTES: usize = 168;

const SETTINGS: &[(&str, &str)] = &[
    ("metrics.listeners", "http://0.0.0.0:9404"),
    ("log.dirs", "/data,/more"),
    ("broker.heartbeat.interval.ms", "500"),
    ("broker.session.timeout.ms", "3000"),
    ("transaction.partition.verification.enable", "false"),
    ("remote.log.storage.url", "sim://store"),
    ("remote.log.compaction.enable", "true"),
    ("remote.log.manager.task.interval.ms", "500"),
    ("rsm.config.chunk.size", "300"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
];

type Settings = &'static [(&'static str, &'static str)];

/// How a node is started.
#[derive(Clone)]
struct Start {
    /// The hosts are `<site>1` to `<site><count>`.
    site: &'static str,
    count: usize,
    settings: Settings,
    /// The directory of the store that the URL names.
    prefix: &'static str,
    adoption_code: Option<String>,
}

struct World {
    sim: Rc<Sim>,
    hosts: Vec<SimNode>,
    nodes: Vec<Option<Node>>,
    start: Start,
    store: SimStore,
    env: Env,
    cluster: Cluster,
    admin: Admin,
}

fn on_cluster(count: usize, settings: Settings, test: impl AsyncFnOnce(&mut World)) {
    let sim = Rc::new(Sim::new(40));
    sim.block_on(Box::pin(async {
        let start = Start { site: "n", count, settings, prefix: "", adoption_code: None };
        let mut world = World::new(&sim, start, SimStore::new());
        world.start_all().await;
        test(&mut world).await;
    }));
}

async fn start_node(
    env: Env,
    id: usize,
    start: Start,
    store: SimStore,
) -> Result<Node, StartError> {
    let Start { site, count, settings: more, prefix, adoption_code } = start;
    let (node_id, replicas) = (id.to_string(), count.to_string());
    // One voter, so that any other node can be stopped.
    let (controller, voter) = (format!("{site}1:9093"), format!("1@{site}1:9093"));
    let mut address = format!("PLAINTEXT://{site}{id}:9092");
    address.extend((id == 1).then(|| format!(",CONTROLLER://{controller}")));
    let mut settings = [SETTINGS, more].concat();
    settings.extend([
        ("node.id", &*node_id),
        ("advertised.listeners", &*address),
        ("controller.quorum.voters", &*voter),
        ("controller.quorum.bootstrap.servers", &*controller),
        ("offsets.topic.replication.factor", &*replicas),
    ]);
    settings.extend(adoption_code.as_deref().map(|code| ("rsm.config.adopt", code)));
    if count == 2 {
        settings.push(("rlmm.config.remote.log.metadata.topic.min.isr", "1"));
    }
    if id > 1 {
        settings.extend([("process.roles", "broker"), ("listeners", "PLAINTEXT://:9092")]);
    }
    let (config, cluster_id) = (configuration(&settings), Some("cluster".to_owned()));
    let options = NodeOptions { config, cluster_id, data_threads: 1, loggers: Loggers::none() };
    Box::pin(Node::start_with_store(&env, options, Some(store.store(&env).child(prefix)))).await
}

fn value(number: i64) -> String {
    format!("{number:098}")
}

fn numbers(range: Range<i64>) -> Vec<i64> {
    range.collect()
}

impl World {
    /// With empty disks, and no running node.
    fn new(sim: &Rc<Sim>, start: Start, store: SimStore) -> Self {
        let Start { site, count, .. } = start;
        let hosts = (1..=count).map(|id| sim.node(&format!("{site}{id}"))).collect();
        let env = sim.node(&format!("user-of-{site}")).start();
        let config = ClientConfig::new(&format!("{site}1:9092"), "test").expect("an address");
        let cluster = Cluster::new(&env, config);
        let (sim, admin) = (Rc::clone(sim), Admin::new(&cluster));
        World { sim, hosts, nodes: Vec::new(), start, store, env, cluster, admin }
    }

    async fn start_all(&mut self) {
        let start = |env, id| {
            let starting = start_node(env, id, self.start.clone(), self.store.clone());
            async move { starting.await.expect("the node starts") }
        };
        self.nodes = start_together(&self.hosts, start).await.into_iter().map(Some).collect();
    }

    async fn try_restart(&mut self, id: usize) -> Result<(), StartError> {
        let env = self.hosts[id - 1].start();
        let starting = start_node(env.clone(), id, self.start.clone(), self.store.clone());
        self.nodes[id - 1] = Some(env.spawn("start", starting).await.expect("no panic")?);
        Ok(())
    }

    async fn restart(&mut self, id: usize) {
        self.try_restart(id).await.expect("the node starts again");
    }

    async fn stop(&mut self, id: usize) {
        self.nodes[id - 1].take().expect("it runs").stop().await;
        self.hosts[id - 1].kill();
    }

    /// Creates the topic, which keeps no closed segment on the disk once that is copied.
    async fn create(&self, assignment: &[&[i32]], more: &[(&'static str, &'static str)]) {
        let mut configs = std::collections::BTreeMap::from([
            ("remote.storage.enable", "true"),
            ("internal.segment.bytes", "900"),
            ("local.retention.bytes", "1"),
            ("file.delete.delay.ms", "0"),
        ]);
        configs.extend(more.iter().copied());
        let topic = NewTopic {
            name: TOPIC,
            assignment: assignment.iter().map(|replicas| replicas.to_vec()).collect(),
            configs: configs.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            ..NewTopic::default()
        };
        self.admin.create_topics(vec![topic]).await.unwrap().remove(0).1.unwrap();
        self.env.sleep(Duration::from_millis(100)).await;
    }

    async fn set(&self, settings: &[(&'static str, &'static str)]) {
        let changes =
            settings.iter().map(|&(name, value)| (name.into(), ConfigChange::Set(value.into())));
        self.admin.alter_configs(TOPIC_RESOURCE, &TOPIC, changes.collect()).await.unwrap();
    }

    /// So that removed records leave the store at once.
    async fn turn_trash_off(&self) {
        let off = [("trash.retention.ms".into(), ConfigChange::Set("0".into()))];
        self.admin.alter_configs(4, &Str::default(), off.into()).await.unwrap();
    }

    /// The leader and the number of in-sync replicas of a partition.
    async fn placement(&self, index: i32) -> (i32, usize) {
        let Ok(metadata) = self.cluster.metadata(Some(&[TOPIC])).await else { return (-1, 0) };
        let found = metadata.topics[0].partitions.iter().find(|it| it.partition_index == index);
        found.map_or((-1, 0), |partition| (partition.leader_id, partition.isr_nodes.len()))
    }

    async fn leader(&self, index: i32) -> client_core::Connection {
        self.cluster.broker(self.placement(index).await.0).await.unwrap()
    }

    /// Returns the error code and the base offset.
    async fn send(&self, index: i32, batch: BatchBuilder) -> (i16, i64) {
        let request = ProduceRequest {
            transactional_id: Some(Str::from("id")),
            ..produce_request(TOPIC, index, batch)
        };
        let response =
            self.leader(index).await.call_version(&request, PRODUCE, LIMIT).await.unwrap();
        let response = &response.responses[0].partition_responses[0];
        (response.error_code, response.base_offset)
    }

    async fn produce_to(&self, index: i32, values: Range<i64>) {
        for number in values {
            let mut batch = BatchBuilder::new(0);
            batch.push_key_value(self.env.clock().wall_ms(), None, Some(value(number).as_bytes()));
            assert_eq!(self.send(index, batch).await.0, 0);
        }
    }

    async fn produce(&self, values: Range<i64>) {
        self.produce_to(0, values).await;
    }

    /// Sends one record of a producer; returns the error code and the offset.
    async fn produce_as(
        &self,
        (id, base_sequence): (i64, i32),
        number: i64,
        in_transaction: bool,
    ) -> (i16, i64) {
        let mut batch =
            BatchBuilder::new(0).producer(records::Producer { id, epoch: 0, base_sequence });
        if in_transaction {
            batch = batch.transactional();
        }
        batch.push_key_value(
            self.env.clock().wall_ms(),
            Some(b"k"),
            Some(value(number).as_bytes()),
        );
        self.send(0, batch).await
    }

    async fn end_transaction(&self, producer_id: i64, transaction_result: bool) {
        let topic = WritableTxnMarkerTopic {
            name: TOPIC,
            partition_indexes: vec![0],
            ..Default::default()
        };
        let marker = WritableTxnMarker {
            producer_id,
            transaction_result,
            topics: vec![topic],
            ..Default::default()
        };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        let response = self.leader(0).await.call_version(&request, 1, LIMIT).await.unwrap();
        assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
    }

    /// -1 if there is no such offset, or the leader does not tell it yet.
    async fn offset_in(&self, index: i32, timestamp: i64) -> i64 {
        let found = self.admin.list_offsets([((TOPIC, index), timestamp)].into(), false).await;
        found.ok().and_then(|mut found| found.pop_first()?.1.ok()).map_or(-1, |found| found.offset)
    }

    async fn offset(&self, timestamp: i64) -> i64 {
        self.offset_in(0, timestamp).await
    }

    #[track_caller]
    fn until(&self, holds: impl AsyncFn() -> bool) -> impl Future<Output = ()> {
        let caller = std::panic::Location::caller();
        async move {
            let deadline = self.env.now() + Duration::from_secs(600);
            while !holds().await {
                assert!(self.env.now() < deadline, "the condition at {caller} never holds");
                self.env.sleep(Duration::from_millis(250)).await;
            }
        }
    }

    #[track_caller]
    fn until_offset(&self, timestamp: i64, expected: i64) -> impl Future<Output = ()> {
        self.until(async move || self.offset(timestamp).await == expected)
    }

    /// The keys and the numbers in the values of a partition, from its start to its end.
    async fn records(&self, index: i32, isolation: Isolation) -> Vec<(Option<Bytes>, Option<i64>)> {
        let offset_reset = OffsetReset::Earliest;
        let config = ConsumerConfig {
            isolation,
            offset_reset,
            auto_commit_interval: None,
            ..Default::default()
        };
        let (mut consumer, partition) = (Consumer::new(&self.cluster, config), (TOPIC, index));
        consumer.assign(std::slice::from_ref(&partition));
        self.until(async || self.offset_in(index, -1).await >= 0).await;
        let (end, deadline) = (self.offset_in(index, -1).await, self.env.now() + LIMIT);
        let mut records = Vec::new();
        while consumer.position(&partition).is_none_or(|position| position < end) {
            assert!(self.env.now() < deadline, "stuck at {:?}", consumer.position(&partition));
            records.extend(consumer.poll(Duration::from_millis(100)).await.unwrap());
        }
        let number = |value: Bytes| String::from_utf8_lossy(&value).parse().unwrap();
        records.into_iter().map(|record| (record.key, record.value.map(number))).collect()
    }

    async fn read_from(&self, index: i32, isolation: Isolation) -> Vec<i64> {
        self.records(index, isolation).await.into_iter().filter_map(|(_, value)| value).collect()
    }

    async fn read(&self) -> Vec<i64> {
        self.read_from(0, Isolation::ReadUncommitted).await
    }

    /// One Fetch from the leader of partition 0, which itself does not ask to wait.
    async fn fetch(
        &self,
        offsets: &[i64],
        max_bytes: i32,
        isolation_level: i8,
    ) -> Vec<PartitionData> {
        let partitions = (0..).zip(offsets).map(|(partition, &fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: 1 << 20,
            ..Default::default()
        });
        let topic =
            FetchTopic { topic: TOPIC, partitions: partitions.collect(), ..Default::default() };
        let request = FetchRequest {
            min_bytes: 1,
            max_bytes,
            isolation_level,
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.leader(0).await.call_version(&request, FETCH, LIMIT).await;
        response.unwrap().responses.remove(0).partitions
    }

    /// The keys of all objects but those that name the owner.
    fn objects(&self) -> Vec<String> {
        self.store.keys().into_iter().filter(|key| !key.contains("ottla-owners/")).collect()
    }

    /// The keys of the objects that have records.
    fn remote_segments(&self) -> Vec<String> {
        self.store.keys().into_iter().filter(|key| key.ends_with(".log")).collect()
    }

    /// The directory of a broker's replica of partition 0.
    fn replica_dir(&self, id: usize) -> Option<&'static str> {
        let files = self.hosts[id - 1].disk().files();
        ["/data/t-0", "/more/t-0"].into_iter().find(|dir| files.exists(dir).unwrap())
    }

    /// The base offsets of a broker's segments of partition 0.
    fn local_segments(&self, id: usize) -> Vec<i64> {
        let entries =
            self.replica_dir(id).map(|dir| self.hosts[id - 1].disk().files().read_dir(dir));
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.name);
        let mut bases: Vec<i64> =
            names.filter_map(|name| name.strip_suffix(".log")?.parse().ok()).collect();
        bases.sort_unstable();
        bases
    }

    async fn metrics(&self, id: usize) -> String {
        let address = SocketAddr::new(self.hosts[id - 1].address(), 9404);
        http::get(&self.env, address, "/metrics").await.1
    }

    /// The total of the first broker's metric whose name ends like this.
    async fn metric(&self, name: &str) -> f64 {
        let page = self.metrics(1).await;
        let samples = page.lines().filter_map(|line| line.split_once(' '));
        let mut totals =
            samples.filter(|(series, _)| series.trim_end_matches("{topic=\"\"}").ends_with(name));
        totals.next().unwrap_or_else(|| panic!("{name} is missing")).1.parse().unwrap()
    }
}

fn bytes_of(data: &PartitionData) -> usize {
    data.records.as_ref().and_then(Records::as_bytes).map_or(0, Bytes::len)
}
