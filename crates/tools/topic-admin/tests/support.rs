//! A simulated cluster, its records, and what must hold of them.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::time::Duration;

use client_core::{
    Admin, BoxFuture, ClientConfig, Cluster, Consumer, ConsumerConfig, GroupOffset, Header,
    Isolation, NewTopic, Partitioner, Producer, ProducerConfig, ProducerRecord, Security,
};
use env::{Env, Sim, SimNode};
use node::Node;
use object_storage::SimStore;
use topic_admin::{Error, Options, Outcome};
use web::client::{ClientRequest, ClientResponse};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{Bytes, Str, Uuid};

pub(crate) use crate::sim_cluster::SECOND;
use crate::sim_cluster::{Layout, create_topic, set_config, until};

pub(crate) const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const KEYS: u64 = 40;
/// For the tests that set `encryption.key.file=/keys`.
const KEY_FILE: &str = "k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n";

pub(crate) struct World<'a> {
    pub(crate) sim: &'a Sim,
    pub(crate) env: Env,
    pub(crate) admin: Admin,
    layout: Layout,
    pub(crate) hosts: Vec<SimNode>,
    pub(crate) nodes: Vec<Option<Node>>,
    tier: SimStore,
}

/// A record, whose value is its number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) number: u64,
    pub(crate) key: Option<Bytes>,
    pub(crate) timestamp: i64,
    pub(crate) headers: Vec<Bytes>,
}

/// The offsets and records of each partition.
pub(crate) type Contents = Vec<Vec<(i64, Row)>>;

pub(crate) fn run(size: usize, settings: &[(&str, &str)], test: impl AsyncFnOnce(&mut World<'_>)) {
    let sim = Sim::new(7);
    let env = sim.node("user").start();
    sim.block_on(async {
        let mut world = World::start(&sim, &env, "n", size, settings).await;
        Box::pin(test(&mut world)).await;
    });
}

impl<'a> World<'a> {
    pub(crate) async fn start(
        sim: &'a Sim,
        env: &Env,
        prefix: &'static str,
        size: usize,
        more: &[(&str, &str)],
    ) -> Self {
        let mut layout = Layout::new(prefix, size, "CLIENTS");
        layout.set(&[
            ("listener.security.protocol.map", "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "CLIENTS"),
            ("group.initial.rebalance.delay.ms", "0"),
            ("offsets.topic.num.partitions", "2"),
            ("transaction.state.log.num.partitions", "1"),
        ]);
        layout.set(more);
        let mut config = layout.client_config("ottla");
        if more.iter().any(|it| it.0 == "sasl.enabled.mechanisms") {
            config.security = login("node");
        }
        let mut world = Self {
            sim,
            env: env.clone(),
            admin: Admin::new(&Cluster::new(env, config)),
            hosts: layout.hosts().map(|host| sim.node(&host)).collect(),
            layout,
            nodes: (0..size).map(|_| None).collect(),
            tier: SimStore::new(),
        };
        world.start_nodes(&Vec::from_iter(1..=size)).await;
        world
    }

    /// Returns when all nodes are up.
    pub(crate) async fn start_nodes(&mut self, ids: &[usize]) {
        self.start_only(ids).await;
        let is_whole = async || {
            let metadata = self.admin.cluster().metadata(Some(&[])).await;
            metadata.is_ok_and(|it| it.brokers.len() == self.hosts.len())
        };
        self.until("all brokers are up", is_whole).await;
    }

    pub(crate) async fn start_only(&mut self, ids: &[usize]) {
        let indexes = Vec::from_iter(ids.iter().map(|id| id - 1));
        for index in &indexes {
            let files = self.hosts[*index].disk().files();
            files.write_atomically("/keys", KEY_FILE.as_bytes()).expect("a key file");
        }
        self.layout.start(&indexes, &self.hosts, &self.tier, &mut self.nodes).await;
    }

    pub(crate) async fn until(&self, what: &str, is_so: impl AsyncFn() -> bool) {
        until(&self.env, what, is_so).await;
    }

    /// With connections of its own.
    pub(crate) fn client(&self) -> Cluster {
        Cluster::new(&self.env, self.admin.cluster().config().clone())
    }

    pub(crate) fn user(&self, name: &str) -> Admin {
        let config =
            ClientConfig { security: login(name), ..self.admin.cluster().config().clone() };
        Admin::new(&Cluster::new(&self.env, config))
    }

    pub(crate) async fn create(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        self.create_topic(self.layout.topic(name, partitions, configs)).await;
    }

    pub(crate) async fn create_topic(&self, topic: NewTopic) {
        create_topic(&self.admin, topic).await;
        self.env.sleep(SECOND / 2).await;
    }

    pub(crate) async fn set(&self, kind: i8, name: &str, key: &str, value: &str) {
        set_config(&self.admin, kind, name, key, value).await;
        self.env.sleep(SECOND / 2).await;
    }

    /// The ID and the number of partitions.
    pub(crate) async fn topic(&self, name: &str) -> Option<(Uuid, usize)> {
        let (cluster, name) = (self.admin.cluster(), Str::copy_from(name));
        let snapshot = cluster.retrying(|| cluster.snapshot(Some(from_ref(&name)))).await;
        snapshot.expect("metadata").topics.get(&name).map(|it| (it.id, it.partitions.len()))
    }

    pub(crate) fn producer(
        &self,
        partitioner: Partitioner,
        transactional_id: Option<&str>,
    ) -> Producer {
        let config = ProducerConfig {
            partitioner,
            transactional_id: transactional_id.map(Str::copy_from),
            linger: Duration::ZERO,
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        Producer::new(&self.client(), config)
    }

    pub(crate) async fn fill(&self, topic: &str, numbers: std::ops::Range<u64>) {
        send(&self.producer(Partitioner::Murmur2, None), topic, numbers).await;
    }

    pub(crate) async fn offset(&self, topic: &str, partition: i32, spec: i64) -> i64 {
        let at = (Str::copy_from(topic), partition);
        let look_up = || async {
            let mut found = self.admin.offsets(vec![at.clone()], spec, false).await?;
            found.remove(&at).expect("the partition")
        };
        self.admin.cluster().retrying(look_up).await.expect("an offset")
    }

    pub(crate) async fn read(&self, topic: &str) -> Contents {
        self.read_with(topic, Isolation::ReadUncommitted).await
    }

    pub(crate) async fn read_with(&self, topic: &str, isolation: Isolation) -> Contents {
        self.env.sleep(SECOND / 2).await;
        let mut contents = Contents::new();
        for index in 0..self.topic(topic).await.expect("the topic").1 as i32 {
            let config = ConsumerConfig { isolation, ..ConsumerConfig::default() };
            let mut consumer = Consumer::new(&self.client(), config);
            let at = (Str::copy_from(topic), index);
            consumer.assign(from_ref(&at));
            consumer.seek(&at, self.offset(topic, index, EARLIEST).await);
            let end = self.offset(topic, index, LATEST).await;
            let deadline = self.env.now() + SECOND * 60;
            let mut rows = Vec::new();
            while consumer.position(&at) < Some(end) {
                assert!(self.env.now() < deadline, "{at:?} is stuck before {end}");
                for it in consumer.poll_once(SECOND / 10).await.expect("records") {
                    let value = it.value.expect("a value");
                    let number = String::from_utf8_lossy(&value).trim().parse().expect("a number");
                    let headers = it
                        .headers
                        .into_iter()
                        .flat_map(|it| [it.key, it.value.unwrap_or_default()]);
                    let row = Row {
                        number,
                        key: it.key,
                        timestamp: it.timestamp,
                        headers: headers.collect(),
                    };
                    rows.push((it.offset, row));
                }
            }
            contents.push(rows);
        }
        contents
    }

    pub(crate) async fn commit(&self, group: &str, topic: &str, offsets: &[i64]) {
        let offsets = (0..).zip(offsets).map(|(index, offset)| {
            let offset = GroupOffset { offset: *offset, leader_epoch: -1, metadata: Str::new() };
            ((Str::copy_from(topic), index), offset)
        });
        let (group, offsets) = (Str::copy_from(group), offsets.collect());
        self.admin.alter_group_offsets(&group, &offsets).await.expect("a commit");
    }

    /// Commits a different share of each partition. Returns the numbers of the records read.
    pub(crate) async fn read_unevenly(&self, group: &str, topic: &str) -> BTreeSet<u64> {
        let contents = self.read(topic).await;
        let counts = contents.iter().map(Vec::len).enumerate();
        let shares = counts.map(|(index, count)| (count * (2 + index % 3) / 5) as i64);
        self.commit(group, topic, &Vec::from_iter(shares)).await;
        self.passed(group, topic).await
    }

    /// The numbers of the records below a group's offsets, of which it must have one in each partition.
    pub(crate) async fn passed(&self, group: &str, topic: &str) -> BTreeSet<u64> {
        let contents = self.read(topic).await;
        let partitions =
            Vec::from_iter((0..contents.len() as i32).map(|it| (Str::copy_from(topic), it)));
        let group = Str::copy_from(group);
        let offsets = self.admin.group_offsets(&group, Some(&partitions)).await.expect("offsets");
        let mut passed = BTreeSet::new();
        for (at, rows) in partitions.iter().zip(contents) {
            let offset = offsets.get(at).map(|it| it.offset).filter(|it| *it >= 0);
            let offset = offset.unwrap_or_else(|| panic!("{group} has no offset in {at:?}"));
            passed.extend(rows.iter().filter(|it| it.0 < offset).map(|it| it.1.number));
        }
        passed
    }

    pub(crate) async fn rename(&self, old: &str, new: &str) -> Result<(), Error> {
        let result =
            topic_admin::rename(&self.admin, &Str::copy_from(old), &Str::copy_from(new)).await;
        self.env.sleep(SECOND / 2).await;
        result
    }

    pub(crate) async fn repartition(&self, options: &Options) -> Result<Outcome, Error> {
        let result = topic_admin::repartition(&self.admin, options, &mut |_| {}).await;
        self.env.sleep(SECOND / 2).await;
        result
    }

    /// Undoes the last change, even if that is an undo. Returns its summary.
    pub(crate) async fn undo(&self) -> Result<String, String> {
        self.env.sleep(SECOND).await;
        let last = undo::plan(&self.admin, &undo::Options::default()).await.expect("a plan");
        let options = undo::Options { id: Some(last.change.id), ..undo::Options::default() };
        let plan = undo::plan(&self.admin, &options).await.expect("a plan");
        let result = plan.execute(&self.admin, &NoServices).await;
        self.env.sleep(SECOND / 2).await;
        result.map(|()| plan.change.summary).map_err(|it| format!("{it}: {:?}", plan.conflicts))
    }
}

struct NoServices;

impl undo::Services for NoServices {
    fn send(
        &self,
        _: undo::Service,
        _: ClientRequest,
    ) -> BoxFuture<'_, Result<ClientResponse, undo::Error>> {
        unreachable!("these tests change no service")
    }
}

fn login(user: &str) -> Security {
    let line = format!("{PLAIN} username=\"{user}\" password=pw;");
    Security::new("SASL_PLAINTEXT", Default::default(), "PLAIN", "", Some(&line)).expect("a login")
}

/// Each step copies about 25 records.
pub(crate) fn options(topic: &str, partitions: i32) -> Options {
    Options {
        topic: Str::copy_from(topic),
        partitions,
        throttle: Some(1_000),
        ..Options::default()
    }
}

/// For a switch beside a running producer.
pub(crate) fn accepting(options: Options) -> Options {
    Options { accepts_failed_deliveries: true, ..options }
}

/// Every tenth record has no key.
pub(crate) fn record(topic: &str, number: u64) -> ProducerRecord {
    let header = Header { key: "trace".into(), value: Some(format!("t{number}").into()) };
    ProducerRecord {
        topic: Str::copy_from(topic),
        key: (number % 10 != 9).then(|| format!("key-{}", number * 7 % KEYS).into()),
        value: Some(number.to_string().into()),
        headers: vec![header],
        ..ProducerRecord::default()
    }
}

/// Timestamps go back and forth, so that they do not show the order of a key's records.
pub(crate) async fn send(producer: &Producer, topic: &str, numbers: std::ops::Range<u64>) {
    let mut deliveries = Vec::new();
    for number in numbers {
        let timestamp = Some(producer_time_ms(number));
        deliveries.push(
            producer
                .send(ProducerRecord { timestamp, ..record(topic, number) })
                .await
                .expect("room"),
        );
    }
    for delivery in deliveries {
        delivery.settled().await.expect("a delivery");
    }
}

fn producer_time_ms(number: u64) -> i64 {
    1_000_000 + (number * 10 + number * 7_919 % 900) as i64
}

/// Such old timestamps need this setting.
pub(crate) const FOREVER: (&str, &str) = ("retention.ms", "-1");

pub(crate) fn rows(contents: &Contents) -> Vec<Row> {
    let mut rows = Vec::from_iter(contents.iter().flatten().map(|it| it.1.clone()));
    rows.sort();
    rows
}

/// Checks that each key is in its partition, with its records in the order in which they were written.
pub(crate) fn assert_ordered(contents: &Contents, partitioner: Partitioner) {
    let mut last = BTreeMap::new();
    for (index, rows) in contents.iter().enumerate() {
        for (_, row) in rows {
            let Some(key) = &row.key else { continue };
            assert_eq!(partitioner.partition_for_key(key, contents.len()), index, "{row:?}");
            assert!(last.insert(key, row.number) < Some(row.number), "{row:?} is out of order");
        }
    }
}

#[track_caller]
pub(crate) fn assert_rejected<T: std::fmt::Debug>(result: Result<T, impl ToString>, reason: &str) {
    let text = result.map_err(|it| it.to_string()).expect_err("a rejection");
    assert!(text.contains(reason), "{text}");
}
