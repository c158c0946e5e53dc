//! Queues on a whole node: share groups with dead letters, delays, key order and priorities.

mod dead_letters;
mod delivery;
mod handover;
mod multiplexed;
mod recovery;
mod stream;
mod timers;

use std::time::Duration;

use client_core::{
    AcknowledgeType, Admin, Cluster, ConfigChange, ConsumedRecord, Consumer, ConsumerConfig, Error,
    Header, NewTopic, OffsetReset, Producer, ProducerConfig, ProducerRecord, QueueStats,
    ShareEvent, ShareHandle, ShareStream,
};
use env::{Env, SimNode};
use wire::Str;

use crate::metrics::assert_metrics;
use crate::support::*;

const SETTINGS: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("offsets.topic.num.partitions", "2"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "2"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("encryption.key.file", "/keys"),
];
const GROUP: Str = Str::from_static("g");
const TOPIC_RESOURCE: i8 = 2;
const GROUP_RESOURCE: i8 = 32;
const DLQ: &str = "dlq.t";
const TO_DLQ: (&str, &str) = ("errors.deadletterqueue.topic.name", DLQ);
const COPY: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");
const TAKES_DEAD_LETTERS: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// A node, and a user of it.
struct World<'a> {
    host: &'a SimNode,
    broker: Env,
    env: Env,
    cluster: Cluster,
    admin: Admin,
}

/// Runs a test with the topic `t` and the group `g`, which starts at the earliest offset.
fn with_queue(partitions: i32, settings: Pairs<'_>, test: impl AsyncFnOnce(World<'_>)) {
    with_queue_on(partitions, &[], settings, test);
}

/// The same with settings of the topic, which may name the key `k`.
fn with_queue_on(
    partitions: i32,
    configs: Pairs<'_>,
    settings: Pairs<'_>,
    test: impl AsyncFnOnce(World<'_>),
) {
    with_node_and_queue(&[], partitions, configs, settings, test);
}

/// The same with more settings of the node.
fn with_node_and_queue(
    of_node: Pairs<'_>,
    partitions: i32,
    configs: Pairs<'_>,
    settings: Pairs<'_>,
    test: impl AsyncFnOnce(World<'_>),
) {
    on_a_node(1, async |host, user| {
        let (broker, env) = (host.start(), user.start());
        let keys = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        broker.files().write_atomically("/keys", keys).expect("a key file");
        std::mem::forget(start_with(&broker, &[SETTINGS, of_node].concat()).await);
        let cluster = client(&env);
        let world = World { host, broker, env, admin: Admin::new(&cluster), cluster };
        world.create(&TOPIC, partitions, configs).await;
        world.set(&[&[("share.auto.offset.reset", "earliest")], settings].concat()).await;
        test(world).await;
    });
}

fn record(value: &str, headers: Pairs<'_>) -> ProducerRecord {
    let bytes = |text: &str| text.to_owned().into();
    let header =
        |(key, value): &(&str, &str)| Header { key: bytes(key), value: Some(bytes(value)) };
    ProducerRecord {
        topic: TOPIC,
        partition: Some(0),
        // What stands before a colon is the key.
        key: value.split_once(':').map(|(key, _)| bytes(key)),
        value: Some(bytes(value)),
        headers: headers.iter().map(header).collect(),
        timestamp: None,
    }
}

fn value(record: &ConsumedRecord) -> &str {
    str::from_utf8(record.value.as_deref().unwrap_or_default()).expect("text")
}

fn values(records: &[ConsumedRecord]) -> Vec<&str> {
    records.iter().map(value).collect()
}

fn header<'a>(record: &'a ConsumedRecord, name: &str) -> Option<&'a str> {
    let found = record.headers.iter().find(|header| header.key == name)?;
    str::from_utf8(found.value.as_deref()?).ok()
}

impl World<'_> {
    async fn create(&self, name: &str, partitions: i32, configs: Pairs<'_>) {
        let configs =
            configs.iter().map(|(name, value)| (Str::copy_from(name), Str::copy_from(value)));
        let (name, partitions) = (Str::copy_from(name), Some(partitions));
        let topic =
            NewTopic { name, partitions, configs: configs.collect(), ..NewTopic::default() };
        let created = self.admin.create_topics(vec![topic]).await.expect("an answer");
        assert!(created[0].1.is_ok(), "{created:?}");
    }

    /// An empty value deletes a setting.
    async fn alter(&self, resource_type: i8, name: &str, settings: Pairs<'_>) -> Result<(), Error> {
        let change = |(name, value): &(&str, &str)| match *value {
            "" => (Str::copy_from(name), ConfigChange::Delete),
            value => (Str::copy_from(name), ConfigChange::Set(Str::copy_from(value))),
        };
        let changes = settings.iter().map(change).collect();
        self.admin.alter_configs(resource_type, &Str::copy_from(name), changes).await?;
        self.env.sleep(Duration::from_millis(100)).await;
        Ok(())
    }

    async fn set(&self, settings: Pairs<'_>) {
        self.alter(GROUP_RESOURCE, &GROUP, settings).await.expect("valid settings");
    }

    async fn send_with(
        &self,
        config: ProducerConfig,
        records: impl IntoIterator<Item = ProducerRecord>,
    ) {
        let producer = Producer::new(&self.cluster, config);
        let mut deliveries = Vec::new();
        for record in records {
            deliveries.push(producer.send(record).await.expect("accepted"));
        }
        for delivery in deliveries {
            delivery.settled().await.expect("delivered");
        }
    }

    async fn send(&self, records: impl IntoIterator<Item = ProducerRecord>) {
        self.send_with(ProducerConfig::default(), records).await;
    }

    async fn send_values(&self, values: &[&str]) {
        self.send(values.iter().map(|value| record(value, &[]))).await;
    }

    fn worker(&self, limit: usize) -> Worker {
        let config = ConsumerConfig { group_id: Some(GROUP), ..ConsumerConfig::default() };
        let stream = ShareStream::open(&self.cluster, config, &[TOPIC]).expect("a group");
        let handle = stream.handle();
        handle.set_limit(limit);
        Worker { env: self.env.clone(), stream, handle }
    }

    async fn stats(&self) -> QueueStats {
        let stats = self.admin.queue_stats(&GROUP, &[TOPIC]).await.expect("statistics");
        stats[&(TOPIC, 0)]
    }

    /// All records in the first partition of a topic.
    async fn read(&self, topic: &str) -> Vec<ConsumedRecord> {
        let config =
            ConsumerConfig { offset_reset: OffsetReset::Earliest, ..ConsumerConfig::default() };
        let mut consumer = Consumer::new(&self.cluster.separate(), config);
        consumer.assign(&[(Str::copy_from(topic), 0)]);
        let mut all = Vec::new();
        loop {
            match consumer.poll(seconds(1)).await.expect("records") {
                records if records.is_empty() => return all,
                records => all.extend(records),
            }
        }
    }

    async fn assert_metric(&self, line: &str) {
        assert_metrics(&self.broker, "ottla_queue_", &[line]).await;
    }

    /// Kills the node, and starts it again.
    async fn crash(&mut self) {
        self.host.kill();
        self.broker = self.host.start();
        std::mem::forget(start_with(&self.broker, SETTINGS).await);
    }
}

struct Worker {
    env: Env,
    stream: ShareStream,
    handle: ShareHandle,
}

impl Worker {
    /// The next records, or none if there are none for so long.
    async fn take_within(&mut self, limit: Duration) -> Vec<ConsumedRecord> {
        let deadline = self.env.now() + limit;
        loop {
            tokio::select! {
                biased;
                event = self.stream.next() => match event.expect("no permanent error") {
                    ShareEvent::Records(records) => return records,
                    ShareEvent::Lost { .. } => {}
                },
                () = self.env.sleep_until(deadline) => return Vec::new(),
            }
        }
    }

    async fn take(&mut self) -> Vec<ConsumedRecord> {
        self.take_within(seconds(20)).await
    }

    async fn answer(&self, records: &[ConsumedRecord], kind: AcknowledgeType) {
        for record in records {
            self.handle.acknowledge(&record.topic, record.id(), kind);
        }
        self.handle.flush().await;
    }
}
