//! The admin client.

use std::collections::BTreeMap;

use client_core::{ConfigChange, ErrorCode, Str};

use crate::config::Config;
use crate::error::Error;
use crate::offsets::{self, Offsets, TopicPartition};

/// Manages topics, configurations, groups and offsets.
///
/// Every call fails if the cluster refuses it ([`Error::code`]) or cannot be reached.
#[derive(Debug, Clone)]
pub struct Admin(client_core::Admin);

// These traits are part of the API, and the locks inside do not implement them.
impl std::panic::UnwindSafe for Admin {}
impl std::panic::RefUnwindSafe for Admin {}

/// A topic to create. What is not set has the broker's default.
#[derive(Debug, Clone)]
pub struct NewTopic(client_core::NewTopic);

impl NewTopic {
    /// Names the topic.
    pub fn new(name: &str) -> Self {
        Self(client_core::NewTopic { name: Str::copy_from(name), ..Default::default() })
    }

    /// Sets the number of partitions.
    #[must_use]
    pub fn partitions(mut self, count: i32) -> Self {
        self.0.partitions = Some(count);
        self
    }

    /// Sets the number of replicas of each partition.
    #[must_use]
    pub fn replication_factor(mut self, factor: i16) -> Self {
        self.0.replication_factor = Some(factor);
        self
    }

    /// Sets a topic configuration, such as `cleanup.policy`.
    #[must_use]
    pub fn config(mut self, name: &str, value: &str) -> Self {
        self.0.configs.push((Str::copy_from(name), Str::copy_from(value)));
        self
    }
}

/// A broker and its advertised address.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Broker {
    /// `node.id`.
    pub id: i32,
    /// host:port.
    pub address: String,
    /// `broker.rack`.
    pub rack: Option<String>,
}

/// The replicas of a partition, by broker id.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionInfo {
    /// The index of the partition.
    pub partition: i32,
    /// `None` while the partition is offline.
    pub leader: Option<i32>,
    /// The preferred leader comes first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

/// Something that has configurations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigResource<'a> {
    /// A topic, by name.
    Topic(&'a str),
    /// A broker, by id.
    Broker(i32),
    /// A group, by id.
    Group(&'a str),
}

impl ConfigResource<'_> {
    fn key(self) -> (i8, Str) {
        match self {
            Self::Topic(name) => (client_core::TOPIC_RESOURCE, Str::copy_from(name)),
            Self::Broker(id) => (4, id.to_string().into()),
            Self::Group(id) => (32, Str::copy_from(id)),
        }
    }
}

/// An offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// The last stable offset, where consumers with `read_committed` stop.
    LastStable,
    /// The first record at or after this time, in ms since the Unix epoch.
    Timestamp(u64),
}

impl Admin {
    /// Creates an admin client. It connects with the first call.
    ///
    /// # Errors
    /// A property is unknown or invalid, or the caller is not inside a Tokio runtime.
    pub fn new(config: &Config) -> Result<Self, Error> {
        Ok(Self(client_core::Admin::new(&config.cluster("admin", |_, _| Ok(false))?)))
    }

    /// Returns the brokers that are online.
    pub async fn brokers(&self) -> Result<Vec<Broker>, Error> {
        let cluster = self.0.describe_cluster(false).await.map_err(Error::of)?;
        let brokers = cluster.brokers.into_iter().map(|it| Broker {
            id: it.broker_id,
            address: format!("{}:{}", it.host, it.port),
            rack: it.rack.map(|rack| rack.to_string()),
        });
        Ok(brokers.collect())
    }

    /// Returns the names of all topics that are not internal, sorted.
    pub async fn list_topics(&self) -> Result<Vec<String>, Error> {
        let topics = self.0.list_topics().await.map_err(Error::of)?.into_iter();
        Ok(topics
            .filter(|it| !it.is_internal)
            .filter_map(|it| Some(it.name?.to_string()))
            .collect())
    }

    /// Creates a topic.
    pub async fn create_topic(&self, topic: NewTopic) -> Result<(), Error> {
        only(self.0.create_topics(vec![topic.0]).await).map(drop)
    }

    /// Deletes a topic with all its records.
    pub async fn delete_topic(&self, name: &str) -> Result<(), Error> {
        only(self.0.delete_topics(&[Str::copy_from(name)]).await)
    }

    /// Returns the partitions of a topic, in order.
    pub async fn describe_topic(&self, name: &str) -> Result<Vec<PartitionInfo>, Error> {
        let found = self.0.describe_topics(&[Str::copy_from(name)], 2_000).await;
        let topic = found.map_err(Error::of)?.pop().ok_or_else(|| {
            Error::of(client_core::Error::refused(ErrorCode::UnknownTopicOrPartition.code(), None))
        })?;
        let partitions = topic.partitions.into_iter().map(|it| PartitionInfo {
            partition: it.partition_index,
            leader: Some(it.leader_id).filter(|id| *id >= 0),
            replicas: it.replica_nodes,
            isr: it.isr_nodes,
        });
        Ok(partitions.collect())
    }

    /// Raises the number of partitions of a topic to `count`.
    pub async fn create_partitions(&self, topic: &str, count: i32) -> Result<(), Error> {
        self.0.create_partitions(&Str::copy_from(topic), count, None).await.map_err(Error::of)
    }

    /// Returns the configurations of a resource. Sensitive and unset ones have no value.
    pub async fn describe_configs(
        &self,
        resource: ConfigResource<'_>,
    ) -> Result<BTreeMap<String, Option<String>>, Error> {
        let (kind, name) = resource.key();
        let entries = self.0.describe_config_synonyms(kind, &name).await.map_err(Error::of)?;
        let entries = entries.into_iter();
        Ok(entries.map(|it| (it.name.to_string(), it.value.map(|it| it.to_string()))).collect())
    }

    /// Sets configurations of a resource, or with `None` returns them to their defaults.
    pub async fn alter_configs(
        &self,
        resource: ConfigResource<'_>,
        changes: &[(&str, Option<&str>)],
    ) -> Result<(), Error> {
        let (kind, name) = resource.key();
        let changes = changes.iter().map(|(name, value)| {
            let change = value.map(Str::copy_from).map_or(ConfigChange::Delete, ConfigChange::Set);
            (Str::copy_from(name), change)
        });
        self.0.alter_configs(kind, &name, changes.collect()).await.map_err(Error::of)
    }

    /// Looks up an offset in each partition. Leaves out partitions without a record at or after a
    /// timestamp.
    pub async fn list_offsets(
        &self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let timestamp = match spec {
            OffsetSpec::Earliest => -2,
            OffsetSpec::Latest | OffsetSpec::LastStable => -1,
            OffsetSpec::Timestamp(ms) => i64::try_from(ms).unwrap_or(i64::MAX),
        };
        let asked = partitions.iter().map(|at| (at.key(), timestamp)).collect();
        let found = self.0.list_offsets(asked, spec == OffsetSpec::LastStable).await;
        let mut offsets = BTreeMap::new();
        for (at, result) in found.map_err(Error::of)? {
            if let offset @ 0.. = result.map_err(Error::of)?.offset {
                offsets.insert(TopicPartition::of(at), offset);
            }
        }
        Ok(offsets)
    }

    /// Deletes the records before an offset, and returns the new log start offset.
    pub async fn delete_records(
        &self,
        partition: &TopicPartition,
        before: u64,
    ) -> Result<i64, Error> {
        let before = BTreeMap::from([(partition.key(), i64::try_from(before).unwrap_or(i64::MAX))]);
        only(self.0.delete_records(before).await)
    }

    /// Returns the ids of all groups, sorted.
    pub async fn list_groups(&self) -> Result<Vec<String>, Error> {
        let groups = self.0.list_groups(&[], &[]).await.map_err(Error::of)?;
        let mut ids: Vec<_> = groups.iter().map(|group| group.group_id.to_string()).collect();
        ids.sort();
        Ok(ids)
    }

    /// Returns all committed offsets of a group.
    pub async fn group_offsets(&self, group: &str) -> Result<Offsets, Error> {
        let found = self.0.group_offsets(&Str::copy_from(group), None).await;
        found.map(offsets::from_core).map_err(Error::of)
    }

    /// Sets offsets of a group that has no members.
    pub async fn alter_group_offsets(&self, group: &str, offsets: &Offsets) -> Result<(), Error> {
        let (group, offsets) = (Str::copy_from(group), offsets::to_core(offsets));
        self.0.alter_group_offsets(&group, &offsets).await.map_err(Error::of)
    }

    /// Deletes a group that has no members, with its offsets.
    pub async fn delete_group(&self, group: &str) -> Result<(), Error> {
        self.0.delete_group(&Str::copy_from(group)).await.map_err(Error::of)
    }
}

/// Returns the result for the only item of a request.
fn only<K, T>(
    results: Result<
        impl IntoIterator<Item = (K, Result<T, client_core::Error>)>,
        client_core::Error,
    >,
) -> Result<T, Error> {
    let missing = || client_core::Error::refused(ErrorCode::UnknownServerError.code(), None);
    let first = results.and_then(|all| all.into_iter().next().ok_or_else(missing));
    first.and_then(|(_, result)| result).map_err(Error::of)
}
