//! The topics in which the brokers keep the committed records that a failover removes.
//!
//! A failover has one such topic for each encryption key of the truncated topics. A value is a line of a
//! saved file, and its key is `TOPIC/PARTITION/OFFSET`. Nothing is truncated until the plan says that all
//! are written. A coordinator that is interrupted begins again, so a reader skips the offsets that it has
//! seen. A replay notes its progress in the same topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use backup::Openness;
use bytes::Bytes;
use client_core::{
    BoxFuture, Cluster, Isolation, NewTopic, Producer, ProducerConfig, ProducerRecord, StateTopic,
};
use serde::{Deserialize, Serialize};
use system_topics::MIRROR_REMOVED;
use wire::Str;
use wire::acl::{ALLOW, DESCRIBE, LITERAL, TOPIC};
use wire::offset_spec::{EARLIEST, LATEST};

use super::Rewind;
use super::later_records::{LaterRecords, OpenRanges};
use crate::access::{self, Item, Value};
use crate::error::During as _;
use crate::gate::Settings;
use crate::reader::Reader;
use crate::reverse::saved::State;
use crate::state::LinkState;
use crate::supervisor::Context;
use crate::{Error, exposure, layout};

/// A line has a record uncompressed, and in Base64.
const LINE_BYTES_MAX: usize = 64 << 20;
const IN_FLIGHT_MAX: usize = 1_000;
const PROGRESS_KEY: &str = "replayed";
const TIMEOUT: Duration = Duration::from_secs(60);

/// What the brokers have saved of a failover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Removed {
    /// The number of records, by the topic that keeps them.
    pub(super) counts: BTreeMap<String, u64>,
    pub(super) open: OpenRanges,
}

/// Saves the records of the topics that go back for their transactions.
pub(super) async fn save(
    context: &Context,
    state: &LinkState,
    plan: &Rewind,
) -> Result<Removed, Error> {
    let local = &context.local;
    let existing = layout::local(local, None).await?;
    // Brokers that are down must not hold up a failover.
    let replication_factor = existing.brokers.len().clamp(1, layout::USUAL_REPLICAS) as i16;
    let config = ProducerConfig {
        batch_size: 256 << 10,
        buffer_memory: LINE_BYTES_MAX,
        request_size_max: LINE_BYTES_MAX,
        may_create_topics: false,
        ..ProducerConfig::default()
    };
    let producer = Producer::new(local, config);
    let mut removed = Removed::default();
    for (name, truncation) in &plan.topics {
        if !plan.saves(name) || !existing.topics.contains_key(name.as_str()) {
            continue;
        }
        let settings = Settings::of_one(local, &Str::copy_from(name)).await?;
        let key = settings.get(config::ENCRYPTION_KEY).trim();
        let target = topic_name(&context.name, plan.planned_ms, key);
        let step = format!("save the removed records of topic {name} in {target}");
        let mut records = LaterRecords::new(local, state, name, truncation).await?;
        let mut deliveries = Vec::new();
        while let Some(mut record) = Box::pin(records.next()).await? {
            let line = record.line_mut();
            if matches!(line.state, State::Internal | State::Aborted) {
                continue;
            }
            if !removed.counts.contains_key(&target) {
                close(context, &target).await?;
                create(local, &target, key, replication_factor).await.during(&step)?;
            }
            *removed.counts.entry(target.clone()).or_default() += 1;
            let record = ProducerRecord {
                topic: Str::copy_from(&target),
                partition: Some(0),
                key: Some(format!("{name}/{}/{}", line.partition, line.offset).into()),
                value: Some(serde_json::json!(line).to_string().into()),
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(record).await.during(&step)?);
            if deliveries.len() >= IN_FLIGHT_MAX {
                for delivery in std::mem::take(&mut deliveries) {
                    delivery.settled().await.map_err(Arc::unwrap_or_clone).during(&step)?;
                }
            }
        }
        for delivery in deliveries {
            delivery.settled().await.map_err(Arc::unwrap_or_clone).during(&step)?;
        }
        removed.open.append(&mut records.open);
    }
    Ok(removed)
}

fn topic_name(link: &str, planned_ms: i64, encryption_key: &str) -> String {
    let name = MIRROR_REMOVED.replace('*', &format!("{link}.{}", planned_ms / 1_000));
    if encryption_key.is_empty() {
        return name;
    }
    // The name of a key may be too long for that of a topic.
    let hash = digest(&SHA256, encryption_key.as_bytes());
    let number =
        hash.as_ref().iter().take(8).fold(0_u64, |all, byte| (all << 8) | u64::from(*byte));
    format!("{name}.{number:x}")
}

/// With `allow.everyone.if.no.acl.found`, anybody could read the topic unless it has some ACL.
async fn close(context: &Context, name: &str) -> Result<(), Error> {
    if matches!(exposure::own_openness(context).await?, Openness::Everything | Openness::Nothing) {
        return Ok(());
    }
    let rule = ("User:*".into(), "*".into(), DESCRIBE, ALLOW);
    let acl = Item::Acl((TOPIC, name.to_owned(), LITERAL), rule);
    let written = access::write(&context.local, &acl, None, Some(&Value::default())).await;
    written.during(format!("create an ACL for topic {name}"))
}

async fn create(
    cluster: &Cluster,
    name: &str,
    encryption_key: &str,
    replication_factor: i16,
) -> Result<bool, client_core::Error> {
    let bytes_max = LINE_BYTES_MAX.to_string();
    let configs = [
        ("cleanup.policy", "delete"),
        ("retention.ms", "-1"),
        ("retention.bytes", "-1"),
        ("max.message.bytes", bytes_max.as_str()),
        (config::ENCRYPTION_KEY, encryption_key),
    ];
    let configs = configs.into_iter().filter(|(_, value)| !value.is_empty());
    let spec = NewTopic {
        partitions: Some(1),
        replication_factor: Some(replication_factor),
        configs: configs.map(|(key, value)| (Str::copy_from(key), Str::copy_from(value))).collect(),
        ..NewTopic::default()
    };
    StateTopic::new(cluster, Str::copy_from(name)).create(spec).await
}

/// Reads a topic with the records that a failover has removed.
pub struct RemovedRecords {
    reader: Reader,
    /// The last offset, by `TOPIC/PARTITION`.
    seen: BTreeMap<String, i64>,
    progress: Option<Bytes>,
}

impl RemovedRecords {
    /// Whether the name is that of such a topic.
    pub fn is_topic(name: &str) -> bool {
        system_topics::matches(MIRROR_REMOVED, name)
    }

    /// # Errors
    /// The topic does not exist, or the user may not describe it.
    pub fn open<'a>(cluster: &'a Cluster, name: &'a str) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let topic = Str::copy_from(name);
            let starts = layout::offsets_of(cluster, (topic.clone(), 1), (EARLIEST, false)).await?;
            let ends = layout::offsets_of(cluster, (topic.clone(), 1), (LATEST, false)).await?;
            let range = (super::at(&starts, 0), super::at(&ends, 0));
            let reader = Reader::new(cluster, &(topic, 0), range, Isolation::ReadUncommitted);
            Ok(RemovedRecords { reader, seen: BTreeMap::new(), progress: None })
        })
    }

    /// Returns the JSON of the next [`SavedRecord`](crate::SavedRecord).
    ///
    /// # Errors
    /// The topic cannot be read, or has a record that no failover has written.
    pub fn next_line(&mut self) -> BoxFuture<'_, Result<Option<String>, Error>> {
        Box::pin(async move {
            while let Some(record) = self.reader.next().await? {
                let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
                if key == PROGRESS_KEY {
                    self.progress.clone_from(&record.value);
                    continue;
                }
                let Some((partition, Ok(offset))) =
                    key.rsplit_once('/').map(|(partition, it)| (partition, it.parse::<i64>()))
                else {
                    let text = format!("no failover has written offset {}", record.offset);
                    return Err(Error::Rejected(text));
                };
                if self.seen.get(partition).is_none_or(|last| offset > *last) {
                    self.seen.insert(partition.to_owned(), offset);
                    let line = record.value.as_deref().unwrap_or_default();
                    return Ok(Some(String::from_utf8_lossy(line).into_owned()));
                }
            }
            Ok(None)
        })
    }

    /// Returns what a replay has [noted](Self::note_progress) last.
    ///
    /// # Errors
    /// As [`next_line`](Self::next_line).
    pub fn into_progress(mut self) -> BoxFuture<'static, Result<Option<Bytes>, Error>> {
        Box::pin(async move {
            while self.next_line().await?.is_some() {}
            Ok(self.progress)
        })
    }

    /// # Errors
    /// The topic cannot be written.
    pub fn note_progress<'a>(
        cluster: &'a Cluster,
        name: &'a str,
        progress: String,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let topic = StateTopic::new(cluster, Str::copy_from(name));
            let noted = topic.append(PROGRESS_KEY.into(), Some(progress.into()), TIMEOUT).await;
            noted.map(drop).during(format!("note the progress in {name}"))
        })
    }
}
