//! The topic with the epochs of a service.
//!
//! An epoch counts only at the offset that its writer expected. So of the servers that continue the
//! same epoch at most one succeeds, and none needs to be elected or fenced. A copy of the topic has
//! another ID, so its offsets are never applied to copies of the inputs, which may end elsewhere.

use std::sync::Arc;
use std::time::Duration;

use client_core::{
    Cluster, Consumer, ConsumerConfig, Isolation, NewTopic, OffsetReset, Producer, ProducerRecord,
    StateTopic,
};
use tokio::sync::watch;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::epoch::Epoch;
use crate::error::{ApiError, Result};
use crate::facts;
use crate::queries::offsets;
use crate::server::Server;
use crate::user::insert_config;

/// The last epoch is sought among this many records. Each lost race leaves one that does not count.
const TAIL_RECORDS: i64 = 256;
const TIMEOUT: Duration = Duration::from_secs(20);
/// Retention by size alone never deletes the last epoch.
const CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "16777216"),
    ("segment.bytes", "67108864"),
    ("unclean.leader.election.enable", "false"),
];

#[derive(Clone, Default)]
pub(super) struct Tail {
    /// Empty before the first.
    pub(super) epoch: Arc<Epoch>,
    /// Also of the records that do not count.
    pub(super) time_max: i64,
    /// The offset of the next record.
    end: i64,
}

pub(super) struct Log {
    pub(super) cluster: Cluster,
    name: Str,
    id: String,
    producer: Producer,
    /// `None` until the topic is read to its end.
    tail: watch::Sender<Option<Tail>>,
}

async fn topic_id(cluster: &Cluster, name: &Str) -> Result<Option<String>> {
    let ids = facts::topic_ids(cluster, std::slice::from_ref(name)).await?;
    Ok(ids.values().next().map(ToString::to_string))
}

impl Log {
    /// Creates the topic if need be.
    pub(super) async fn open(server: &Server) -> Result<Self> {
        let (config, cluster) = (&server.config, server.workers().await?.cluster.separate());
        // Whoever may run queries has access to the topics with their prefix.
        let name = Str::from(config.group_of("epochs"));
        let topic = StateTopic::new(&cluster, name.clone());
        if !topic.exists().await? {
            let min_isr = config
                .internal_min_isr
                .map(|it| ("min.insync.replicas".into(), it.to_string().into()));
            let spec = NewTopic {
                partitions: Some(1),
                replication_factor: Some(topic.replication_factor(config.internal_replicas).await?),
                configs: CONFIGS
                    .into_iter()
                    .map(|it| (it.0.into(), it.1.into()))
                    .chain(min_isr)
                    .collect(),
                ..NewTopic::default()
            };
            topic.create(spec).await?;
        }
        let missing = || ApiError::server(format!("topic {name} does not exist"));
        let id = topic_id(&cluster, &name).await?.ok_or_else(missing)?;
        let producer = Producer::new(&cluster, insert_config());
        Ok(Self { cluster, name, id, producer, tail: watch::Sender::new(None) })
    }

    /// Hands each epoch to the server's views. Returns when the topic was deleted.
    pub(super) async fn follow(&self, server: &Server) -> Result<()> {
        let (env, partition) = (self.cluster.env(), (self.name.clone(), 0));
        let mut asked = std::collections::BTreeMap::new();
        asked.insert(partition.clone(), 0_i64);
        let list =
            |spec| Box::pin(offsets(&self.cluster, &asked, (spec, Isolation::ReadUncommitted)));
        let start = list(EARLIEST).await?.pop().unwrap_or(0);
        let end = list(LATEST).await?.pop().unwrap_or(0);
        let config = ConsumerConfig {
            offset_reset: OffsetReset::None,
            may_create_topics: false,
            fetch_wait_max: Duration::from_secs(5),
            // A server waits for its own epoch, which a follower returns later.
            rack: Some(Str::new()),
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::long_lived(&self.cluster, config);
        let mut tail = Tail { end: start.max(end - TAIL_RECORDS), ..Tail::default() };
        consumer.assign(std::slice::from_ref(&partition));
        consumer.seek(&partition, tail.end);
        let mut checked = env.now();
        loop {
            if tail.end >= end {
                server.epochs.announce(&tail.epoch);
                self.tail.send_replace(Some(tail.clone()));
            }
            for fetched in consumer.poll_partitions(TIMEOUT).await? {
                tail.end = fetched.next_offset;
                for record in fetched.records {
                    let value = record.value.unwrap_or_default();
                    let Ok(epoch) = serde_json::from_slice::<Epoch>(&value) else {
                        tracing::warn!("offset {} of {} is not an epoch", record.offset, self.name);
                        continue;
                    };
                    tail.time_max = tail.time_max.max(epoch.time);
                    if epoch.offset == record.offset && epoch.topic_id == self.id {
                        tail.epoch = Arc::new(epoch);
                        if record.offset >= end {
                            server.epochs.announce(&tail.epoch);
                        }
                    }
                }
            }
            if env.now() >= checked + TIMEOUT {
                checked = env.now();
                if topic_id(&self.cluster, &self.name).await?.as_ref() != Some(&self.id) {
                    return Ok(());
                }
            }
        }
    }

    /// Waits until the topic is read up to an offset.
    pub(super) async fn tail(&self, end: i64) -> Result<Tail> {
        let mut tails = self.tail.subscribe();
        let reached = async {
            tails.wait_for(|it| it.as_ref().is_some_and(|it| it.end >= end)).await.ok()?.clone()
        };
        let tail = tokio::time::timeout(TIMEOUT, reached).await.ok().flatten();
        tail.ok_or_else(|| ApiError::server(format!("topic {} cannot be read", self.name)))
    }

    /// Appends the epoch after that of the time `after`. Returns false if another server was first.
    pub(super) async fn append(&self, after: i64, epoch: &mut Epoch) -> Result<bool> {
        let mut tail = self.tail(0).await?;
        while tail.epoch.time == after {
            (epoch.offset, epoch.topic_id) = (tail.end, self.id.clone());
            let record = ProducerRecord {
                topic: self.name.clone(),
                partition: Some(0),
                value: Some(serde_json::to_vec(&*epoch).map_err(ApiError::server)?.into()),
                ..ProducerRecord::default()
            };
            let delivery = self.producer.send(record).await?;
            let offset = delivery.settled().await.map_err(Arc::unwrap_or_clone)?.offset;
            tail = self.tail(offset.unwrap_or(0).max(epoch.offset) + 1).await?;
            if offset == Some(epoch.offset) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
