//! What the operations ask of a cluster: its layout, offsets, and Ottla's extensions.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, BoxFuture, Cluster, Partitions, check};
use env::{Backoff, Env};
use wire::extension::{Extension, ExtensionRequest};
use wire::messages::AlterReplicaLogDirsRequest;
use wire::messages::metadata_response::MetadataResponsePartition;
use wire::{ErrorCode, Str, TaggedFields, Uuid};

use crate::Error;

/// The timestamps of a log's end and start in ListOffsets.
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;
/// How long a step is retried without progress. It outlasts a failover and a shrinking ISR.
pub(crate) const RETRY_FOR: Duration = Duration::from_secs(90);

/// The brokers and topics of a cluster.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) cluster_id: String,
    pub(crate) brokers: Vec<i32>,
    pub(crate) topics: BTreeMap<Str, TopicLayout>,
}

#[derive(Clone, Debug)]
pub(crate) struct TopicLayout {
    pub(crate) id: Uuid,
    /// By index.
    pub(crate) partitions: Vec<MetadataResponsePartition>,
}

impl Layout {
    /// Describes these topics, or all. One that does not exist is left out.
    pub(crate) async fn of(cluster: &Cluster, topics: Option<&[Str]>) -> Result<Self, Error> {
        let response = cluster.metadata(topics).await?;
        let mut brokers: Vec<i32> = response.brokers.iter().map(|broker| broker.node_id).collect();
        brokers.sort_unstable();
        let mut topics = BTreeMap::new();
        for mut topic in response.topics {
            let name = topic.name.unwrap_or_default();
            if topic.error_code != ErrorCode::UnknownTopicOrPartition.code() {
                check(topic.error_code, None)
                    .map_err(|it| Error::about(format!("topic {name}"), it))?;
                topic.partitions.sort_by_key(|partition| partition.partition_index);
                topics
                    .insert(name, TopicLayout { id: topic.topic_id, partitions: topic.partitions });
            }
        }
        Ok(Layout {
            cluster_id: response.cluster_id.unwrap_or_default().to_string(),
            brokers,
            topics,
        })
    }

    /// Describes topics that were just created, of which a broker may not have heard yet.
    pub(crate) async fn with_all(cluster: &Cluster, topics: &[Str]) -> Result<Self, Error> {
        let layout = Layout::of(cluster, Some(topics)).await?;
        match topics.iter().find(|name| !layout.topics.contains_key(*name)) {
            Some(name) => Err(Error::Interrupted(format!("topic {name} does not exist"))),
            None => Ok(layout),
        }
    }

    /// The leader of a partition, if it has one and the topic still has this ID.
    pub(crate) fn leader(&self, topic: &Str, id: Uuid, index: i32) -> Option<i32> {
        let topic = self.topics.get(topic).filter(|topic| topic.id == id)?;
        Some(topic.partitions.get(usize::try_from(index).ok()?)?.leader_id).filter(|id| *id >= 0)
    }

    /// The partitions of the topics that `wanted` accepts.
    pub(crate) fn partitions(&self, wanted: &dyn Fn(&str) -> bool) -> Vec<(Str, i32)> {
        let topics = self.topics.iter().filter(|(name, _)| wanted(name));
        let of = |(name, topic): (&Str, &TopicLayout)| {
            (0..topic.partitions.len() as i32)
                .map(|index| (name.clone(), index))
                .collect::<Vec<_>>()
        };
        topics.flat_map(of).collect()
    }
}

/// Looks up the offset for one timestamp in each partition; -1 where there is none.
pub(crate) async fn offsets(
    cluster: &Cluster,
    partitions: Vec<(Str, i32)>,
    timestamp: i64,
) -> Result<Partitions<i64>, Error> {
    let mut offsets = Partitions::new();
    if partitions.is_empty() {
        return Ok(offsets);
    }
    let asked: Partitions<i64> = partitions.into_iter().map(|key| (key, timestamp)).collect();
    let count = asked.len();
    for (key, found) in Admin::new(cluster).list_offsets(asked, false).await? {
        let found = found.map_err(|it| Error::about(format!("{}-{}", key.0, key.1), it))?;
        offsets.insert(key, found.offset);
    }
    if offsets.len() == count {
        Ok(offsets)
    } else {
        Err(Error::Interrupted("a broker has not returned all offsets".to_owned()))
    }
}

/// Sends an extension, other than an import, to a broker.
pub(crate) async fn call<R: ExtensionRequest>(
    cluster: &Cluster,
    broker: i32,
    request: &R,
) -> Result<R::Response, Error> {
    let unknown_tagged_fields = request.to_tags().map_err(client_core::Error::from)?;
    let carrier = AlterReplicaLogDirsRequest { unknown_tagged_fields, ..Default::default() };
    let response = cluster.broker(broker).await?.call(&carrier).await?;
    extension(broker, &response.unknown_tagged_fields)
}

/// Reads the response to an extension.
pub(crate) fn extension<R: Extension>(broker: i32, tags: &TaggedFields) -> Result<R, Error> {
    let response = R::from_tags(tags).ok_or_else(|| {
        Error::Rejected(format!(
            "broker {broker} does not support backups and branches: it is Apache Kafka, or an older \
             version of Ottla"
        ))
    })?;
    Ok(response.map_err(client_core::Error::from)?)
}

/// Decides whether to try again after an error, and waits if so.
pub(crate) struct Retry {
    env: Env,
    backoff: Backoff,
    limit: Duration,
    failing_since: Option<env::Instant>,
}

impl Retry {
    pub(crate) fn new(env: &Env, limit: Duration) -> Self {
        let backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));
        Retry { env: env.clone(), backoff, limit, failing_since: None }
    }

    pub(crate) fn progressed(&mut self) {
        self.failing_since = None;
        self.backoff.reset();
    }

    /// Returns the error if it is not transient, or if errors have lasted for the limit.
    pub(crate) async fn after(&mut self, error: Error) -> Result<(), Error> {
        let now = self.env.now();
        if !error.is_transient() || now - *self.failing_since.get_or_insert(now) >= self.limit {
            return Err(error);
        }
        tracing::debug!("retrying: {error}");
        self.env.sleep(self.backoff.next(self.env.random())).await;
        Ok(())
    }
}

/// Repeats an idempotent step while its errors are transient.
pub(crate) async fn retrying<'a, T>(
    env: &Env,
    step: &(dyn Fn() -> BoxFuture<'a, Result<T, Error>> + Sync),
) -> Result<T, Error> {
    let mut retry = Retry::new(env, RETRY_FOR);
    loop {
        match step().await {
            Ok(result) => return Ok(result),
            Err(error) => retry.after(error).await?,
        }
    }
}
