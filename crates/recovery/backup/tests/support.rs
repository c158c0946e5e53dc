//! Simulated clusters with a store, and reading and writing their topics.

use std::time::Duration;

use backup::{CreateOptions, Error, Plan, Progress, RestoreOptions, Summary};
use bytes::Bytes;
use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, Producer, ProducerConfig, ProducerRecord,
    TOPIC_RESOURCE,
};
use env::{Env, Sim, SimNode};
use node::Node;
use object_storage::{SimStore, Store};
use wire::Str;

pub(crate) use crate::sim_cluster::SECOND;
use crate::sim_cluster::{Layout, create_topic, set_config, until};

pub(crate) struct World {
    pub(crate) sim: Sim,
    pub(crate) user: SimNode,
    /// Of the user.
    pub(crate) env: Env,
    pub(crate) bucket: SimStore,
    pub(crate) store: Store,
}

/// A cluster, and the user's client of it.
pub(crate) struct Site {
    layout: Layout,
    /// Of tiered storage, if the settings enable it.
    pub(crate) tier: SimStore,
    pub(crate) hosts: Vec<SimNode>,
    pub(crate) nodes: Vec<Option<Node>>,
    pub(crate) cluster: Cluster,
}

/// A record: its offset, key and value.
pub(crate) type Row = (i64, String, Option<String>);

pub(crate) fn run(seed: u64, test: impl AsyncFnOnce(&World)) {
    let (sim, bucket) = (Sim::new(seed), SimStore::new());
    let user = sim.node("user");
    let env = user.start();
    let world = World { store: bucket.store(&env), sim, user, env, bucket };
    world.sim.block_on(test(&world));
}

impl World {
    /// Starts a new cluster on empty disks.
    pub(crate) async fn site(
        &self,
        name: &'static str,
        size: usize,
        more: &[(&'static str, &str)],
    ) -> Site {
        let mut layout = Layout::new(name, size, "PLAINTEXT");
        layout.set(&[
            ("offsets.topic.num.partitions", "3"),
            ("transaction.state.log.num.partitions", "3"),
            ("share.coordinator.state.topic.replication.factor", &size.to_string()),
            ("share.coordinator.state.topic.num.partitions", "1"),
            ("share.coordinator.state.topic.min.isr", "1"),
        ]);
        layout.set(more);
        let hosts = layout.hosts().map(|host| self.sim.node(&host)).collect();
        let cluster = Cluster::new(&self.env, layout.client_config("test"));
        let nodes = (0..size).map(|_| None).collect();
        let mut site = Site { layout, tier: SimStore::new(), hosts, nodes, cluster };
        site.start(&Vec::from_iter(0..size)).await;
        site
    }

    pub(crate) async fn backup(&self, site: &Site) -> Summary {
        let options = without_secrets();
        let created =
            backup::create(&site.cluster, &self.store, &options, &Progress::default()).await;
        created.expect("a backup").summary
    }

    /// Returns the warnings.
    pub(crate) async fn restore(
        &self,
        site: &Site,
        options: &RestoreOptions,
    ) -> Result<Vec<String>, Error> {
        let mut plan = Plan::new(&site.cluster, &self.store, options).await?;
        let later = plan.execute(&Progress::default()).await?;
        Ok([plan.warnings, later].concat())
    }

    pub(crate) async fn until(&self, what: &str, is_so: impl AsyncFn() -> bool) {
        until(&self.env, what, is_so).await;
    }
}

pub(crate) fn without_secrets() -> CreateOptions {
    CreateOptions { without_secrets: true, ..CreateOptions::default() }
}

/// Options that restore one topic under another name.
pub(crate) fn renamed(source: &str, name: &str) -> RestoreOptions {
    RestoreOptions {
        topics: vec![(source.to_owned(), name.to_owned())],
        ..RestoreOptions::default()
    }
}

impl Site {
    /// Starts nodes by their index.
    pub(crate) async fn start(&mut self, indexes: &[usize]) {
        self.layout.start(indexes, &self.hosts, &self.tier, &mut self.nodes).await;
        let is_whole = async || {
            self.cluster.metadata(Some(&[])).await.is_ok_and(|it| it.brokers.len() >= indexes.len())
        };
        while !is_whole().await {
            self.cluster.env().sleep(SECOND / 10).await;
        }
    }

    /// Starts the only node again with the same cluster ID and an empty data directory.
    pub(crate) async fn rebuild(&mut self) {
        self.hosts[0].kill();
        self.layout.set(&[("log.dirs", "/empty")]);
        self.cluster = Cluster::new(self.cluster.env(), self.cluster.config().clone());
        self.start(&[0]).await;
    }

    /// Loses every host with its disk.
    pub(crate) fn destroy(self) {
        self.hosts.iter().for_each(SimNode::kill);
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.cluster)
    }

    pub(crate) async fn create(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        create_topic(&self.admin(), self.layout.topic(name, partitions, configs)).await;
    }

    pub(crate) async fn set(&self, topic: &str, key: &str, value: &str) {
        set_config(&self.admin(), TOPIC_RESOURCE, topic, key, value).await;
    }

    pub(crate) async fn setting(&self, kind: i8, name: &str, key: &str) -> String {
        let entries = self
            .admin()
            .describe_config_synonyms(kind, &Str::copy_from(name))
            .await
            .expect("settings");
        let entry = entries.into_iter().find(|entry| *entry.name == *key);
        entry.and_then(|entry| entry.value).unwrap_or_default().to_string()
    }

    pub(crate) fn producer(&self, transactional_id: Option<&str>) -> Producer {
        let transactional_id = transactional_id.map(Str::copy_from);
        // With connections of its own: a commit that is held delays the responses behind it.
        Producer::new(
            &Cluster::new(self.cluster.env(), self.cluster.config().clone()),
            ProducerConfig {
                transactional_id,
                linger: Duration::ZERO,
                ..ProducerConfig::default()
            },
        )
    }

    /// The log start offset for -2, the high watermark for -1.
    pub(crate) async fn offset(&self, topic: &str, partition: i32, which: i64) -> i64 {
        let key = (Str::copy_from(topic), partition);
        let look_up = || async {
            let mut found = self.admin().list_offsets([(key.clone(), which)].into(), false).await?;
            found.remove(&key).expect("the partition")
        };
        self.cluster.retrying(look_up).await.expect("an offset").offset
    }

    /// Reads what is committed, up to the high watermark: so no transaction may be open.
    pub(crate) async fn read(&self, topic: &str, partition: i32) -> Vec<Row> {
        let config =
            ConsumerConfig { isolation: Isolation::ReadCommitted, ..ConsumerConfig::default() };
        let (mut consumer, key) =
            (Consumer::new(&self.cluster, config), (Str::copy_from(topic), partition));
        consumer.assign(std::slice::from_ref(&key));
        consumer.seek(&key, self.offset(topic, partition, -2).await);
        let (end, mut rows) = (self.offset(topic, partition, -1).await, Vec::new());
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).expect("text");
        let deadline = self.cluster.env().now() + SECOND * 60;
        while consumer.position(&key) < Some(end) {
            assert!(
                self.cluster.env().now() < deadline,
                "{key:?} is stuck at {:?} of {end}",
                consumer.position(&key)
            );
            let records = consumer.poll_once(SECOND / 10).await.expect("records").into_iter();
            rows.extend(
                records.map(|it| {
                    (it.offset, it.key.map(text).unwrap_or_default(), it.value.map(text))
                }),
            );
        }
        rows
    }
}

/// Writes one record as a batch of its own, and returns its offset.
pub(crate) async fn write(
    producer: &Producer,
    topic: &str,
    partition: i32,
    key: &str,
    value: Option<&str>,
) -> i64 {
    try_write(producer, topic, partition, key, value).await.expect("a delivery")
}

pub(crate) async fn try_write(
    producer: &Producer,
    topic: &str,
    partition: i32,
    key: &str,
    value: Option<&str>,
) -> Result<i64, String> {
    let record = ProducerRecord {
        topic: Str::copy_from(topic),
        partition: Some(partition),
        key: Some(Bytes::copy_from_slice(key.as_bytes())),
        value: value.map(|value| Bytes::copy_from_slice(value.as_bytes())),
        ..ProducerRecord::default()
    };
    let delivery = producer.send(record).await.map_err(|error| error.to_string())?;
    Ok(delivery.settled().await.map_err(|error| error.to_string())?.offset.unwrap_or(-1))
}

/// Writes records of `size` bytes to partition 0, with the keys `k0` to `k{keys - 1}` in turn.
pub(crate) async fn fill(producer: &Producer, topic: &str, count: usize, keys: usize, size: usize) {
    for number in 0..count {
        let value = format!("{topic} {number} {}", ".".repeat(size));
        write(producer, topic, 0, &format!("k{}", number % keys), Some(&value)).await;
    }
}
