//! A task of the source connector: consumes its share of the source's partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use client_core::{
    BoxFuture, Cluster, Consumer, OffsetReset, PartitionRecords, Str, TopicPartition,
};
use connector::{
    Data, Error, Header, JsonObject, Kind, Record, Schema, Settings, SourceOffsets, SourceRecord,
    SourceTask, Value,
};
use env::{Env, Instant};
use serde_json::json;
use wire::Uuid;

use super::offset_syncs::OffsetSyncs;
use super::topics::{Assignment, Topics};
use crate::background::Background;
use crate::flow::{Side, failure};
use crate::formats::{self, OffsetSync};
use crate::policy::Policy;

/// An empty poll lets the runtime report deliveries, from which offset syncs are made.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the last record of each partition gets an offset sync.
const SYNC_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The field of a source offset that says which topic of that name it is about. Apache Kafka's
/// connector ignores it.
const TOPIC_ID: &str = "topic_id";

/// A partition that is consumed, or was.
struct Partition {
    /// `None` if the source has no topic IDs.
    topic_id: Option<String>,
    remote_name: Arc<str>,
    source_partition: Arc<JsonObject>,
}

impl Partition {
    fn source_offset(&self, offset: i64) -> Arc<JsonObject> {
        let mut fields = formats::source_offset(offset);
        if let Some(id) = &self.topic_id {
            Arc::make_mut(&mut fields).insert(TOPIC_ID.to_owned(), id.as_str().into());
        }
        fields
    }
}

pub(super) struct Task {
    env: Env,
    policy: Policy,
    consumer: Consumer,
    source: Cluster,
    outage: BoxFuture<'static, Error>,
    assignments: Background<Assignment>,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Where partitions that are not assigned continue.
    positions: BTreeMap<TopicPartition, i64>,
    /// The topic IDs of the stored offsets, until their partitions are assigned.
    stored_ids: BTreeMap<TopicPartition, String>,
    syncs: Option<OffsetSyncs>,
    /// The partition of the last delivery, which is usually that of the next.
    last_delivered: Option<(Arc<JsonObject>, TopicPartition)>,
    sync_due: Instant,
    schema: Arc<Schema>,
}

/// Ends when no broker of the source responds, which the consumer does not tell from idle topics.
fn outage(source: Cluster) -> BoxFuture<'static, Error> {
    Box::pin(async move {
        loop {
            source.env().sleep(PROBE_INTERVAL).await;
            let reason = match tokio::time::timeout(PROBE_TIMEOUT, source.metadata(Some(&[]))).await
            {
                Ok(Ok(_)) => continue,
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no broker responds".to_owned(),
            };
            return Error::Retry(format!("cannot reach the source cluster: {reason}"));
        }
    })
}

impl Task {
    pub(super) async fn start(
        env: &Env,
        settings: &Settings,
        offsets: &SourceOffsets,
    ) -> Result<Self, Error> {
        let (policy, topics) = (Policy::new(settings)?, Topics::new(env, settings)?);
        let (mut positions, mut stored_ids) = (BTreeMap::new(), BTreeMap::new());
        for (partition, offset) in offsets.iter() {
            if partition.get("cluster").and_then(|it| it.as_str()) != Some(&policy.source) {
                continue;
            }
            let (Some(key), Some(last)) = (partition_of(partition), offset_of(offset)) else {
                let (partition, offset) = (json!(partition), json!(offset));
                return Err(Error::Failed(format!("invalid offset {offset} of {partition}")));
            };
            let topic_id = offset.get(TOPIC_ID).and_then(|it| it.as_str());
            stored_ids.extend(topic_id.map(|id| (key.clone(), id.to_owned())));
            positions.extend((last >= 0).then(|| (key, last.saturating_add(1))));
        }
        let source = Cluster::new(env, Side::Source.client(settings, "consumer")?);
        Ok(Task {
            env: env.clone(),
            policy,
            consumer: Consumer::long_lived(&source, super::consumer_config(settings)?),
            outage: outage(source.clone()),
            source,
            syncs: OffsetSyncs::start(env, settings).await?,
            assignments: Background::start(env, "mirror topics", |results| topics.run(results)),
            partitions: BTreeMap::new(),
            positions,
            stored_ids,
            last_delivered: None,
            sync_due: env.now() + SYNC_INTERVAL,
            schema: Schema::new(Kind::Bytes).optional().into(),
        })
    }

    fn assign(&mut self, assignment: Assignment) {
        for key in self.consumer.assignment() {
            if !assignment.contains_key(&key) {
                self.positions.extend(self.consumer.position(&key).map(|it| (key.clone(), it)));
                self.consumer.release(&key);
            }
        }
        self.consumer.add_partitions(&assignment.keys().cloned().collect::<Vec<_>>());
        for (key, topic_id) in assignment {
            let (topic, index) = (key.0.as_str(), key.1);
            let partition = self.partitions.entry(key.clone()).or_insert_with(|| Partition {
                topic_id: self.stored_ids.remove(&key),
                remote_name: self.policy.remote_name(topic).into(),
                source_partition: formats::object(
                    json!({"cluster": self.policy.source, "partition": index, "topic": topic}),
                ),
            });
            let position = self.positions.remove(&key);
            // A broker without topic IDs can get them in an upgrade.
            let known =
                (topic_id != Uuid::ZERO).then(|| partition.topic_id.replace(topic_id.to_string()));
            if known.is_some_and(|known| known.is_some() && known != partition.topic_id) {
                tracing::warn!("{topic}-{index} was re-created; it is replicated from its start");
                self.consumer.seek_partition_to(&key, OffsetReset::Earliest);
            } else if let Some(offset) = position {
                self.consumer.seek(&key, offset);
            }
        }
    }

    fn convert(&self, polled: Vec<PartitionRecords>) -> Vec<SourceRecord> {
        let data = |bytes: Option<Bytes>| {
            Data::new(Arc::clone(&self.schema), bytes.map_or(Value::Null, Value::Bytes))
        };
        let header = |it: client_core::Header| Header {
            name: String::from_utf8_lossy(&it.key).into(),
            data: data(it.value),
        };
        let mut converted = Vec::with_capacity(polled.iter().map(|it| it.records.len()).sum());
        for PartitionRecords { partition: key, records, .. } in polled {
            let Some(partition) = self.partitions.get(&key) else { continue };
            converted.extend(records.into_iter().map(|it| {
                let timestamp = Some(it.timestamp).filter(|timestamp| *timestamp >= 0);
                SourceRecord {
                    record: Record {
                        topic: Arc::clone(&partition.remote_name),
                        partition: Some(key.1),
                        key: data(it.key),
                        value: data(it.value),
                        headers: it.headers.into_iter().map(header).collect(),
                        timestamp,
                    },
                    source_partition: Arc::clone(&partition.source_partition),
                    source_offset: partition.source_offset(it.offset),
                    happened_at: timestamp,
                    rows: Vec::new(),
                }
            }));
        }
        converted
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        if let Some(syncs) = &mut self.syncs {
            if self.env.now() >= self.sync_due {
                self.sync_due = self.env.now() + SYNC_INTERVAL;
                syncs.choose_last();
            }
            syncs.send().await;
        }
        tokio::select! {
            biased;
            assignment = self.assignments.next() => {
                self.assign(assignment?);
                Ok(Vec::new())
            }
            error = &mut self.outage => {
                self.outage = outage(self.source.clone());
                Err(error)
            }
            polled = self.consumer.poll_partitions(POLL_TIMEOUT), if !self.partitions.is_empty() => {
                Ok(self.convert(polled.map_err(|error| failure("read the source", &error))?))
            }
        }
    }

    fn delivered(&mut self, partition: &Arc<JsonObject>, offset: &JsonObject, downstream: i64) {
        let Some(syncs) = &mut self.syncs else { return };
        if !self.last_delivered.as_ref().is_some_and(|(last, _)| Arc::ptr_eq(last, partition)) {
            self.last_delivered = partition_of(partition).map(|key| (Arc::clone(partition), key));
        }
        if let (Some((_, key)), Some(upstream)) = (&self.last_delivered, offset_of(offset)) {
            syncs.add(key, OffsetSync { upstream, downstream });
        }
    }

    async fn stop(&mut self) {
        if let Some(syncs) = &mut self.syncs {
            syncs.close().await;
        }
    }
}

fn partition_of(partition: &JsonObject) -> Option<TopicPartition> {
    let index = i32::try_from(partition.get("partition")?.as_i64()?).ok()?;
    Some((Str::copy_from(partition.get("topic")?.as_str()?), index))
}

fn offset_of(offset: &JsonObject) -> Option<i64> {
    offset.get("offset")?.as_i64()
}
