//! A log that is a compacted topic, which all workers read from its beginning on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Cluster, ConsumedRecord, ConsumerConfig, Follow, Follower, Isolation, NewTopic, Producer,
    ProducerConfig, ProducerRecord, StateTopic,
};
use tokio::sync::Mutex;
use wire::Str;

use super::log::{Apply, Entry};
use crate::error::ApiError;
use crate::settings::{INTERNAL_TOPIC_CREATION, InternalTopic};

/// How long reading what is stored already may take.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

/// The settings of producers for a topic.
#[derive(Clone)]
pub(crate) struct Producers {
    pub(crate) all: ProducerConfig,
    /// Writes in transactions what only the leader may write; `None` if leaders fence nobody.
    pub(crate) leader: Option<ProducerConfig>,
}

/// Whether a leader that was fenced may fence the other one in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    Again,
    /// No: what is written counts only if nobody else has written since.
    Never,
}

/// The producer of a leader, and whether it has fenced the leaders before.
struct Leading {
    producer: Producer,
    has_claimed: Mutex<bool>,
}

/// A topic, producers for it, and a task that reads it.
pub(super) struct TopicLog {
    topic: StateTopic,
    producer: Producer,
    leading: Option<Leading>,
    follower: Follower,
}

impl TopicLog {
    /// Creates the topic if it does not exist, and starts reading it.
    pub(super) async fn open(
        cluster: &Cluster,
        (topic, producers): (&InternalTopic, Producers),
        apply: Arc<Apply>,
    ) -> Result<Self, ApiError> {
        let (spec, topic) = (topic, StateTopic::new(cluster, Str::copy_from(&topic.name)));
        if spec.is_created {
            create(&topic, spec).await?;
        } else if !topic.exists().await? {
            return Err(ApiError::internal(format!(
                "Topic '{}' specified via the '{}' property is missing. The config '{}' is set to \
                 'false', so automatic creation of internal topics is disabled. Either enable \
                 automatic creation or create the topics manually.",
                spec.name, spec.setting, INTERNAL_TOPIC_CREATION.name
            )));
        }
        let follow = Follow {
            task: "connect topic",
            partitions: partitions(&topic).await?,
            consumer: ConsumerConfig { isolation: Isolation::ReadCommitted, ..Default::default() },
            poll_timeout: Duration::from_millis(500),
            retry_delay: Duration::from_secs(1),
        };
        let name = topic.name().clone();
        let on_poll = move |polled: Result<Vec<ConsumedRecord>, client_core::Error>| {
            let polled =
                polled.inspect_err(|error| tracing::warn!("cannot read topic {name}: {error}"));
            for record in polled.unwrap_or_default() {
                let Some(key) = record.key else { continue };
                apply(Entry { offset: record.offset, key, value: record.value });
            }
        };
        let follower = Follower::start(&topic, follow, Box::new(on_poll));
        let leading = producers.leader.map(|config| Leading {
            producer: Producer::new(cluster, config),
            has_claimed: Mutex::default(),
        });
        let producer = Producer::new(cluster, producers.all);
        Ok(TopicLog { topic, producer, leading, follower })
    }

    /// Fences the leaders before this one, if that has not happened yet.
    pub(super) async fn lead(&self) -> Result<(), ApiError> {
        let Some(leading) = &self.leading else { return Ok(()) };
        let mut has_claimed = leading.has_claimed.lock().await;
        if !*has_claimed {
            leading.producer.init_transactions().await?;
            *has_claimed = true;
        }
        Ok(())
    }

    /// Stores records in a transaction, which fails if another leader has fenced this one.
    pub(super) async fn write_as_leader(
        &self,
        records: Vec<(Bytes, Option<Bytes>)>,
        claim: Claim,
    ) -> Result<(), ApiError> {
        let Some(leading) = &self.leading else { return self.write(records).await };
        let mut written = self.try_as_leader(leading, &records).await;
        if written.is_err() && claim == Claim::Again {
            written = self.try_as_leader(leading, &records).await;
        }
        written.map_err(|error| self.failed(&error))
    }

    async fn try_as_leader(
        &self,
        Leading { producer, has_claimed }: &Leading,
        records: &[(Bytes, Option<Bytes>)],
    ) -> Result<(), client_core::Error> {
        let mut has_claimed = has_claimed.lock().await;
        if !*has_claimed {
            producer.init_transactions().await?;
        }
        // Until the transaction is over, nobody knows whether the claim still holds.
        *has_claimed = false;
        producer.begin_transaction()?;
        for (key, value) in records {
            let (topic, key) = (self.topic.name().clone(), Some(key.clone()));
            let record =
                ProducerRecord { topic, key, value: value.clone(), ..ProducerRecord::default() };
            producer.send(record).await?;
        }
        producer.commit_transaction().await?;
        *has_claimed = true;
        Ok(())
    }

    /// Stores records in their order, and waits until they are safe.
    pub(super) async fn write(&self, records: Vec<(Bytes, Option<Bytes>)>) -> Result<(), ApiError> {
        let mut sent = Vec::with_capacity(records.len());
        for (key, value) in records {
            let topic = self.topic.name().clone();
            let record =
                ProducerRecord { topic, key: Some(key), value, ..ProducerRecord::default() };
            sent.push(self.producer.send(record).await?);
        }
        for delivery in sent {
            let settled = delivery.settled().await;
            settled.map_err(|error| self.failed(&error))?;
        }
        Ok(())
    }

    /// Waits until everything is applied that was stored before this call. With `waits_for_open`
    /// transactions that are open now have to end first.
    pub(super) async fn catch_up(&self, waits_for_open: bool) -> Result<(), ApiError> {
        let ends = self.topic.end_offsets(partitions(&self.topic).await?, !waits_for_open).await?;
        if self.follower.reach(&ends, CATCH_UP_MAX).await {
            return Ok(());
        }
        Err(self.failed(&format!("not read to its end within {} s", CATCH_UP_MAX.as_secs())))
    }

    fn failed(&self, error: &dyn std::fmt::Display) -> ApiError {
        ApiError::internal(format!("topic {}: {error}", self.topic.name()))
    }
}

async fn partitions(topic: &StateTopic) -> Result<Vec<i32>, client_core::Error> {
    let partitions = topic.cluster().partitions(topic.name(), false).await?;
    Ok(partitions.iter().map(|partition| partition.partition_index).collect())
}

/// Returns whether the topic was missing.
pub(crate) async fn create(topic: &StateTopic, spec: &InternalTopic) -> Result<bool, ApiError> {
    if topic.exists().await? {
        return Ok(false);
    }
    let mut configs = vec![(Str::from("cleanup.policy"), Str::from("compact"))];
    for (name, value) in &spec.settings {
        configs.push((Str::copy_from(name), Str::copy_from(value)));
    }
    let (partitions, replication_factor) = (spec.partitions, spec.replication_factor);
    let new = NewTopic { partitions, replication_factor, configs, ..NewTopic::default() };
    let name = topic.name();
    let failed = |error| ApiError::internal(format!("cannot create topic {name}: {error}"));
    let is_created = topic.create(new).await.map_err(failed)?;
    if is_created {
        tracing::info!("created topic {name}");
    }
    Ok(is_created)
}
