//! Copies the records of the source's Schema Registry, so that every schema keeps its ID.
//!
//! The topic is not mirrored with its offsets, because a running registry has written to it already.
//! Its records are appended instead, and the registry is in READONLY mode until the link ends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Cluster, ClusterSnapshot, Consumer, ConsumerConfig, Isolation, OffsetReset, Producer,
    ProducerConfig, ProducerRecord, StateTopic,
};
use serde_json::Value;
use sorting::CollectMap as _;
use system_topics::schema_ids::RESERVATION_KEY;
use system_topics::{DEK_REGISTRY_KEYS, SCHEMAS};
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::{Notes, reserved_ids};
use crate::Error;
use crate::error::During as _;
use crate::layout;
use crate::reader::Reader;
use crate::state::{Key, LinkState, Schemas, id_text};
use crate::supervisor::Context;

const MODE_KEY: &str = r#"{"keytype":"MODE","magic":0}"#;
const RECORD_BYTES_MAX: usize = 16 << 20;
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) type Records = Vec<(Bytes, Option<Bytes>)>;

/// The lock keeps a round of the coordinator and [`SchemaCopier::follow`] from copying the same records.
#[derive(Clone, Default)]
pub(super) struct SchemaCopier(Arc<tokio::sync::Mutex<()>>);

impl SchemaCopier {
    pub(super) async fn copy(
        &self,
        context: &Context,
        source: &Cluster,
        remote: &ClusterSnapshot,
    ) -> Result<Notes, Error> {
        let _guard = self.0.lock().await;
        copy(context, source, remote).await
    }

    /// Copies new schemas at once, because records wait for them. It runs until it is dropped. The rounds
    /// make the first copy, and report errors.
    pub(super) async fn follow(self, context: Arc<Context>) {
        loop {
            let copied = context.store.with(&context.name, |state| state.schemas.clone());
            if let Some(Schemas { next_offset, .. }) = copied
                && let Err(error) = self.follow_from(&context, next_offset).await
            {
                tracing::debug!("mirror link {}: {error}", context.name);
            }
            context.env().sleep(RETRY_DELAY).await;
        }
    }

    async fn follow_from(&self, context: &Context, offset: i64) -> Result<(), Error> {
        let (source, at) = (context.source()?, (Str::from_static(SCHEMAS), 0));
        let config = ConsumerConfig {
            offset_reset: OffsetReset::None,
            may_create_topics: false,
            fetch_wait_max: POLL_TIMEOUT,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::new(&source.separate(), config);
        consumer.assign(std::slice::from_ref(&at));
        consumer.seek(&at, offset);
        loop {
            let polled = consumer.poll_once(POLL_TIMEOUT).await;
            if !polled.during(format!("read topic {SCHEMAS}"))?.is_empty() {
                let topics = Some(std::slice::from_ref(&at.0));
                let remote = layout::source(&source, topics, &context.link.cluster_id).await?;
                crate::exposure::check_broker(context, &source, None).await?;
                self.copy(context, &source, &remote).await?;
            }
        }
    }
}

async fn copy(
    context: &Context,
    source: &Cluster,
    remote: &ClusterSnapshot,
) -> Result<Notes, Error> {
    let mut notes = Notes::default();
    let copied = context.store.with(&context.name, |state| state.schemas.clone());
    let Some(topic) = remote.topics.get(SCHEMAS).filter(|_| context.link.options.schemas) else {
        return Ok(notes);
    };
    let source_id = id_text(topic.id);
    let from = copied.as_ref().filter(|it| it.source_id == source_id).map(|it| it.next_offset);
    let (mut records, next_offset) = match read(source, SCHEMAS, from.unwrap_or(0)).await {
        Err(error) if error.code() == Some(wire::ErrorCode::TopicAuthorizationFailed) => {
            notes.not_copied.push(format!("schemas: {error}"));
            return Ok(notes);
        }
        read => read?,
    };
    if from == Some(next_offset) {
        return Ok(notes);
    }
    records.retain(|(key, _)| is_copied(key));
    if from.is_none() {
        let topic = StateTopic::new(&context.local, Str::from_static(SCHEMAS));
        topic.ensure_compacted(3).await.during(format!("create topic {SCHEMAS}"))?;
        if let Some(Stray { subject, .. }) =
            strays(&read(&context.local, SCHEMAS, 0).await?.0, &records).first()
        {
            return Err(Error::Rejected(format!(
                "schemas are not copied, because this cluster has a schema of subject {subject} that the \
                 source lacks; delete it permanently, or update the link with --schemas=false"
            )));
        }
        // The record comes first, so that the end of the link always lifts the mode.
        let begun = Schemas { source_id: "-".to_owned(), next_offset: 0 };
        context.store.write(vec![Key::Schemas.put(&context.name, &begun)]).await?;
        records.insert(0, (MODE_KEY.into(), Some(r#"{"mode":"READONLY"}"#.into())));
    }
    write(&context.local, records).await?;
    context
        .store
        .write(vec![Key::Schemas.put(&context.name, &Schemas { source_id, next_offset })])
        .await?;
    Ok(notes)
}

/// Reserves IDs, and lifts the mode if the link has set it.
pub(super) async fn release(context: &Context) -> Result<(), Error> {
    if !context.store.with(&context.name, LinkState::reserves_schema_ids) {
        return Ok(());
    }
    if let Some(value) = reserved_ids::due(context, SCHEMAS).await? {
        write(&context.local, vec![(RESERVATION_KEY.into(), Some(value))]).await?;
    }
    if context.store.with(&context.name, |state| state.schemas.is_some()) {
        let mode = (MODE_KEY.into(), Some(r#"{"mode":"READWRITE"}"#.into()));
        write(&context.local, vec![mode]).await?;
    }
    Ok(())
}

/// Whether a registry stores the keys of encrypted fields in this topic.
pub(crate) fn has_keys(topic: &str) -> bool {
    system_topics::find(topic).is_some_and(|row| row.name == DEK_REGISTRY_KEYS)
}

/// Whether a registry stores its schemas in this topic.
pub(crate) fn has_schemas(topic: &str) -> bool {
    system_topics::find(topic).is_some_and(|row| row.name == SCHEMAS)
}

fn json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

/// Modes are left out, since one of a subject would let clients register schemas here.
fn is_copied(key: &[u8]) -> bool {
    let key = json(key);
    // The records that preserve IDs are `NOOP`s.
    key["ottla"].is_string()
        || key["keytype"].as_str().is_some_and(|kind| !matches!(kind, "NOOP" | "MODE"))
}

/// A schema that only one cluster has. The other can give its ID to another schema.
#[derive(Clone, Debug)]
pub(crate) struct Stray {
    pub(crate) subject: String,
    pub(crate) id: i64,
    /// Whether the other cluster has the same schema with this ID, under another subject.
    pub(crate) is_known: bool,
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
}

pub(crate) fn strays(ours: &Records, theirs: &Records) -> Vec<Stray> {
    let versions = |records: &Records| {
        let mut versions = BTreeMap::new();
        for (key, value) in records {
            let parsed = json(key);
            if parsed["keytype"] == "SCHEMA" {
                let subject = parsed["subject"].as_str().unwrap_or_default().to_owned();
                versions.insert(
                    (subject, parsed["version"].as_i64()),
                    value.clone().map(|it| (key.clone(), it)),
                );
            }
        }
        versions
    };
    let schema = |value: &[u8]| {
        let mut parsed = json(value);
        (parsed["id"].as_i64().unwrap_or(-1), parsed.get_mut("schema").map(Value::take))
    };
    let (theirs, mut strays) = (versions(theirs), Vec::new());
    let by_id = theirs.values().flatten().map(|(_, value)| schema(value)).collect_map();
    for (version, record) in versions(ours) {
        let Some((key, value)) = record else { continue };
        let own = schema(&value);
        if theirs.get(&version).is_none_or(|it| it.as_ref().is_some_and(|it| schema(&it.1) != own))
        {
            let is_known = by_id.get(&own.0) == Some(&own.1);
            strays.push(Stray { subject: version.0, id: own.0, is_known, key, value });
        }
    }
    strays
}

/// Returns the records from an offset on, and the offset after them.
pub(crate) async fn read(
    cluster: &Cluster,
    topic: &str,
    from: i64,
) -> Result<(Records, i64), Error> {
    let at = (Str::copy_from(topic), 0);
    let offset = async |which| {
        Ok::<_, Error>(layout::offsets_of(cluster, (at.0.clone(), 1), (which, true)).await?[0])
    };
    let (end, mut records) = (offset(LATEST).await?, Records::new());
    if end != from {
        let start = offset(EARLIEST).await?.max(if end < from { 0 } else { from });
        let mut reader = Reader::new(cluster, &at, (start, end), Isolation::ReadCommitted);
        while let Some(record) = reader.next().await? {
            records.extend(record.key.map(|key| (key, record.value)));
        }
    }
    Ok((records, end))
}

pub(crate) async fn write(cluster: &Cluster, records: Records) -> Result<(), Error> {
    let topic = Str::from_static(SCHEMAS);
    let step = format!("write to topic {topic}");
    let config = ProducerConfig { request_size_max: RECORD_BYTES_MAX, ..ProducerConfig::default() };
    let producer = Producer::new(cluster, config);
    let mut deliveries = Vec::new();
    for (key, value) in records {
        let record = ProducerRecord {
            topic: topic.clone(),
            partition: Some(0),
            key: Some(key),
            value,
            ..Default::default()
        };
        deliveries.push(producer.send(record).await.during(&step)?);
    }
    for delivery in deliveries {
        delivery.settled().await.map_err(Arc::unwrap_or_clone).during(&step)?;
    }
    Ok(())
}
