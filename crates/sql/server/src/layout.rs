//! A topic's ID and leaders, with which a statement asks for offsets without further metadata.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Cluster, Connection, Error as ClientError, Isolation, check};
use wire::extension::Extension as _;
use wire::extensions::{SummaryRequest, SummaryResponse};
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ApiKey, ErrorCode, Str, TaggedFields, Uuid};

use crate::error::{ApiError, Result};

/// The pause before a partition that has failed is asked again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The first version of ListOffsets with tagged fields.
const FLEXIBLE: i16 = 6;
/// For a lookup in tiered storage. It is shorter than the client's timeout.
const LOOKUP_TIMEOUT_MS: i32 = 25_000;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) topic: Str,
    /// Zero if the brokers have no topic IDs.
    pub(crate) id: Uuid,
    pub(crate) replicas: i16,
    /// By partition.
    leaders: Vec<Leader>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leader {
    /// Negative if there is none.
    pub(crate) broker: i32,
    pub(crate) epoch: i32,
}

/// The committed records of a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub(crate) start: i64,
    /// The last stable offset.
    pub(crate) end: i64,
    /// None of the last records is later. It is `i64::MAX` if the leader cannot tell.
    pub(crate) newest_ms: i64,
}

/// What is asked of a partition.
#[derive(Clone)]
pub(crate) enum Lookup {
    Timestamp(i64),
    /// Also finds the end offset. The layout adds the topic's ID.
    Summary(SummaryRequest),
}

pub(crate) struct Found {
    pub(crate) offset: i64,
    /// Missing if the leader is Apache Kafka's or an earlier release's, or has another topic of the name.
    pub(crate) summary: Option<SummaryResponse>,
}

/// Returns the metadata of a topic, if it exists.
async fn describe(
    cluster: &Cluster,
    topic: &Str,
) -> Result<Option<MetadataResponseTopic>, ClientError> {
    let mut response = cluster.metadata(Some(std::slice::from_ref(topic))).await?;
    let Some(found) = response.topics.pop() else { return Ok(None) };
    match ErrorCode::from_code(found.error_code) {
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException) => Ok(None),
        _ => check(found.error_code, None).map(|()| Some(found)),
    }
}

impl Layout {
    /// Returns `None` if the topic does not exist.
    pub(crate) async fn fetch(cluster: &Cluster, name: &str) -> Result<Option<Self>> {
        let topic = Str::copy_from(name);
        match describe(cluster, &topic).await {
            Err(ClientError::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => {
                Err(ApiError::hidden_topic(name))
            }
            found => Ok(found?.map(|found| Self::new(topic, &found))),
        }
    }

    fn new(topic: Str, found: &MetadataResponseTopic) -> Self {
        let mut leaders = vec![Leader { broker: -1, epoch: -1 }; found.partitions.len()];
        for partition in &found.partitions {
            if let Some(leader) = leaders.get_mut(partition.partition_index as usize) {
                *leader = Leader { broker: partition.leader_id, epoch: partition.leader_epoch };
            }
        }
        let replicas = found.partitions.first().map_or(1, |it| it.replica_nodes.len());
        let replicas = i16::try_from(replicas).unwrap_or(i16::MAX);
        Self { topic, id: found.topic_id, replicas, leaders }
    }

    pub(crate) fn partitions(&self) -> i32 {
        i32::try_from(self.leaders.len()).unwrap_or(i32::MAX)
    }

    pub(crate) fn leader(&self, partition: i32) -> Leader {
        self.leaders.get(partition as usize).copied().unwrap_or(Leader { broker: -1, epoch: -1 })
    }

    /// Learns of new leaders and partitions, unless the brokers cannot tell now. Fails if the topic was
    /// deleted, even if it has been created again.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<()> {
        match describe(cluster, &self.topic).await {
            Ok(Some(found)) if found.topic_id == self.id => {
                *self = Self::new(self.topic.clone(), &found);
            }
            Ok(_) => {
                return Err(ApiError::statement(format!("The topic {} was deleted", self.topic)));
            }
            Err(error) if error.may_pass() => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Connects to the leader of these partitions.
    pub(crate) async fn connect(
        &self,
        cluster: &Cluster,
        broker: i32,
        partitions: &[i32],
    ) -> Result<Connection, ClientError> {
        if broker < 0 {
            return Err(ClientError::refused(ErrorCode::LeaderNotAvailable.code(), None));
        }
        cluster
            .leader(broker, partitions.iter().map(|it| (self.topic.clone(), *it)).collect())
            .await
    }

    /// Lists the offsets of all partitions, with one request to each of Ottla's leaders.
    pub(crate) async fn offsets(&mut self, cluster: &Cluster) -> Result<Vec<Offsets>> {
        let all = (0..self.partitions()).map(|it| (it, Lookup::Summary(SummaryRequest::default())));
        let ends = self.look_up(cluster, all.collect()).await?;
        let lacking = ends.iter().filter(|(_, end)| end.summary.is_none());
        let lacking = lacking.map(|(partition, _)| (*partition, Lookup::Timestamp(EARLIEST)));
        let lacking = lacking.collect();
        let starts = self.look_up(cluster, lacking).await?;
        let offsets = ends.into_iter().map(|(partition, Found { offset: end, summary })| {
            let (start, newest_ms) = match summary {
                Some(summary) => (summary.log_start_offset, summary.newest_timestamp),
                None => (starts.get(&partition).map_or(0, |it| it.offset), i64::MAX),
            };
            Offsets { start: start.min(end), end, newest_ms }
        });
        Ok(offsets.collect())
    }

    /// Asks about committed records, and follows partitions that move. Each partition has a result.
    pub(crate) async fn look_up(
        &mut self,
        cluster: &Cluster,
        mut asked: Vec<(i32, Lookup)>,
    ) -> Result<BTreeMap<i32, Found>> {
        let (env, mut found) = (cluster.env(), BTreeMap::new());
        let deadline = env.now() + cluster.config().api_timeout;
        while let Some((first, _)) = asked.first() {
            let broker = self.leader(*first).broker;
            let led =
                Vec::from_iter(asked.iter().filter(|(at, _)| self.leader(*at).broker == broker));
            let listing = self.list(cluster, broker, &led, Isolation::ReadCommitted, &mut found);
            let outcome = Box::pin(listing).await;
            asked.retain(|(partition, _)| !found.contains_key(partition));
            match outcome {
                Err(error) if error.may_pass() && env.now() < deadline => {
                    env.sleep(RETRY_PAUSE).await;
                    self.refresh(cluster).await?;
                }
                outcome => outcome?,
            }
        }
        Ok(found)
    }

    /// Sends one request to the leader of these partitions. Fails unless all get a result.
    pub(crate) async fn list(
        &self,
        cluster: &Cluster,
        broker: i32,
        asked: &[&(i32, Lookup)],
        isolation: Isolation,
        found: &mut BTreeMap<i32, Found>,
    ) -> Result<(), ClientError> {
        let numbers = Vec::from_iter(asked.iter().map(|(partition, _)| *partition));
        let connection = self.connect(cluster, broker, &numbers).await?;
        let has_tags = connection.version(ApiKey::ListOffsets, i16::MAX)? >= FLEXIBLE;
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition_index, lookup) in asked.iter().copied() {
            let (timestamp, unknown_tagged_fields) = match lookup {
                Lookup::Timestamp(timestamp) => (*timestamp, TaggedFields::new()),
                Lookup::Summary(_) if !has_tags => (LATEST, TaggedFields::new()),
                Lookup::Summary(summary) => {
                    (LATEST, SummaryRequest { topic_id: self.id, ..summary.clone() }.to_tags()?)
                }
            };
            partitions.push(ListOffsetsPartition {
                partition_index: *partition_index,
                current_leader_epoch: -1,
                timestamp,
                unknown_tagged_fields,
            });
        }
        let topic = ListOffsetsTopic { name: self.topic.clone(), partitions, ..Default::default() };
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: i8::from(isolation == Isolation::ReadCommitted),
            topics: vec![topic],
            timeout_ms: LOOKUP_TIMEOUT_MS,
            ..ListOffsetsRequest::default()
        };
        let mut error_code = ErrorCode::LeaderNotAvailable.code();
        for topic in connection.call(&request).await?.topics {
            for partition in topic.partitions {
                if partition.error_code != 0 {
                    error_code = partition.error_code;
                    continue;
                }
                let summary = SummaryResponse::from_tags(&partition.unknown_tagged_fields);
                let result = Found { offset: partition.offset, summary: summary.transpose()? };
                found.insert(partition.partition_index, result);
            }
        }
        if numbers.iter().all(|it| found.contains_key(it)) {
            Ok(())
        } else {
            check(error_code, None)
        }
    }
}
