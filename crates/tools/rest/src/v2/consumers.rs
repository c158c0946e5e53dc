//! The consumers of this proxy, and requests to them. One without requests for five minutes ends.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use client_core::{ConsumedRecord, TopicPartition};
use env::Instant;
use schema_client::{Decoder, Format, Part, Style};
use serde::Deserialize;
use serde_json::{Value, json};
use sorting::{CollectMap as _, SharedSort as _};
use tokio::sync::Mutex;
use web::Response;
use web::url::encode;
use wire::{Str, Uuid};

use super::instance::{Instance, NewInstance, Topics};
use super::{json as answer, media};
use crate::call::Call;
use crate::error::Error;
use crate::proxy::Proxy;
use crate::{data, time};

/// `consumer.instance.timeout.ms`
const IDLE_MAX: Duration = Duration::from_mins(5);
const IDLE_CHECK: Duration = Duration::from_secs(5);
/// Consumers at a time: each is a member of a group with its own requests to brokers.
const CONSUMERS_MAX: usize = 1_000;
/// Bytes of records in one answer (`consumer.request.max.bytes`).
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The timestamps that stand for the ends of a partition in ListOffsets.
const BEGINNING: i64 = -2;
const END: i64 = -1;

/// A consumer, and when it was used last.
struct Entry {
    instance: Arc<Mutex<Option<Instance>>>,
    used: Instant,
}

type Entries = HashMap<(String, String), Entry>;

/// All consumers, by group and name.
#[derive(Clone, Default)]
pub(crate) struct Consumers(Arc<parking_lot::Mutex<Entries>>);

impl Consumers {
    fn find(&self, call: &Call) -> Result<Arc<Mutex<Option<Instance>>>, Error> {
        let key = (call.argument(0).to_owned(), call.argument(1).to_owned());
        let mut entries = self.0.lock();
        let entry = entries.get_mut(&key).ok_or_else(missing)?;
        entry.used = call.proxy.cluster().env().now();
        Ok(Arc::clone(&entry.instance))
    }

    fn insert(
        &self,
        proxy: &Proxy,
        key: (String, String),
        instance: Instance,
    ) -> Result<(), Error> {
        let mut entries = self.0.lock();
        if entries.contains_key(&key) {
            let what = "Consumer with specified consumer ID already exists in the specified \
                        consumer group.";
            return Err(Error::new(40902, what));
        }
        if entries.len() >= CONSUMERS_MAX {
            let what =
                format!("this proxy has reached its limit of {CONSUMERS_MAX} consumer instances");
            return Err(Error::new(50301, what));
        }
        let instance = Arc::new(Mutex::new(Some(instance)));
        entries.insert(key, Entry { instance, used: proxy.cluster().env().now() });
        if entries.len() == 1 {
            let (entries, env) = (Arc::clone(&self.0), proxy.cluster().env().clone());
            drop(proxy.cluster().env().spawn("end idle consumers", end_idle(env, entries)));
        }
        Ok(())
    }
}

/// Runs while there are consumers.
async fn end_idle(env: env::Env, entries: Arc<parking_lot::Mutex<Entries>>) {
    loop {
        env.sleep(IDLE_CHECK).await;
        // The proxy of a user who has lost access is gone, and no request reaches its consumers.
        let is_orphaned = Arc::strong_count(&entries) == 1;
        let now = env.now();
        let idle: Vec<Entry> = {
            let mut entries = entries.lock();
            let is_idle =
                |entry: &Entry| is_orphaned || now.saturating_duration_since(entry.used) > IDLE_MAX;
            let mut keys: Vec<_> = entries
                .iter()
                .filter(|(_, entry)| is_idle(entry))
                .map(|(key, _)| key.clone())
                .collect();
            keys.shared_sort();
            keys.iter().filter_map(|key| entries.remove(key)).collect()
        };
        for entry in idle {
            if let Some(instance) = entry.instance.lock().await.take() {
                instance.close().await;
            }
        }
        if entries.lock().is_empty() {
            return;
        }
    }
}

fn missing() -> Error {
    Error::new(40403, "Consumer instance not found.")
}

pub(super) async fn create(mut call: Call) -> Result<Response, Error> {
    let body = call.bytes().await?;
    let new: NewInstance = if body.is_empty() {
        NewInstance::default()
    } else {
        serde_json::from_slice(&body).map_err(|e| Error::invalid_json(42204, &e))?
    };
    let (proxy, group) = (&call.proxy, call.argument(0));
    let name = new.name.clone().unwrap_or_else(|| {
        format!("rest-consumer-{}", Uuid(proxy.cluster().env().random().uuid()))
    });
    let instance = Instance::new(proxy, group, &new)?;
    proxy.consumers().insert(proxy, (group.to_owned(), name.clone()), instance)?;
    let uri = format!("{}/consumers/{}/instances/{}", call.base, encode(group), encode(&name));
    Ok(answer(&json!({"instance_id": name, "base_uri": uri})))
}

pub(super) async fn delete(call: Call) -> Result<Response, Error> {
    let key = (call.argument(0).to_owned(), call.argument(1).to_owned());
    let entry = call.proxy.consumers().0.lock().remove(&key).ok_or_else(missing)?;
    if let Some(instance) = entry.instance.lock().await.take() {
        instance.close().await;
    }
    Ok(Response::empty())
}

/// Lets a request use its consumer; others wait for it.
macro_rules! with {
    ($call:ident, $instance:ident) => {
        let found = $call.proxy.consumers().find(&$call)?;
        let mut found = found.lock().await;
        let $instance = found.as_mut().ok_or_else(missing)?;
    };
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Subscription {
    #[serde(default)]
    topics: Option<Vec<String>>,
    #[serde(default)]
    topic_pattern: Option<String>,
}

pub(super) async fn subscribe(mut call: Call) -> Result<Response, Error> {
    let wanted: Subscription = call.json().await?;
    with!(call, instance);
    match (wanted.topics, wanted.topic_pattern) {
        (Some(topics), None) => instance.subscribe(topics)?,
        (None, Some(pattern)) => instance.subscribe_to_pattern(&pattern)?,
        _ => {
            return Err(Error::new(
                42204,
                "a subscription must have either topics or topic_pattern",
            ));
        }
    }
    Ok(Response::empty())
}

pub(super) async fn subscription(call: Call) -> Result<Response, Error> {
    with!(call, instance);
    let topics = match &instance.topics {
        Topics::Subscribed(topics) => topics.as_slice(),
        _ => &[],
    };
    Ok(answer(&json!({"topics": topics})))
}

pub(super) async fn unsubscribe(call: Call) -> Result<Response, Error> {
    with!(call, instance);
    instance.unsubscribe();
    Ok(Response::empty())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Partitions {
    partitions: Vec<PartitionId>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PartitionId {
    topic: String,
    partition: i32,
}

impl PartitionId {
    fn key(&self) -> TopicPartition {
        (Str::copy_from(&self.topic), self.partition)
    }
}

pub(super) async fn assign(mut call: Call) -> Result<Response, Error> {
    let wanted: Partitions = call.json().await?;
    with!(call, instance);
    instance.assign(wanted.partitions.iter().map(PartitionId::key).collect())?;
    Ok(Response::empty())
}

pub(super) async fn assignment(call: Call) -> Result<Response, Error> {
    with!(call, instance);
    let partitions = instance.assignment().into_iter();
    let partitions: Value = partitions
        .map(|(topic, partition)| json!({"topic": &*topic, "partition": partition}))
        .collect();
    Ok(answer(&json!({"partitions": partitions})))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Offsets {
    offsets: Vec<Offset>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Offset {
    topic: String,
    partition: i32,
    offset: i64,
    /// Stored with a commit.
    #[serde(default)]
    metadata: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Positions {
    #[serde(default)]
    offsets: Vec<Offset>,
    #[serde(default)]
    timestamps: Vec<Timestamp>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Timestamp {
    topic: String,
    partition: i32,
    /// In ISO 8601.
    timestamp: String,
    /// Confluent's proxy accepts it, and nothing stores it.
    #[serde(default, rename = "metadata")]
    _metadata: Option<String>,
}

impl Offset {
    fn key(&self) -> TopicPartition {
        (Str::copy_from(&self.topic), self.partition)
    }
}

pub(super) async fn seek(mut call: Call) -> Result<Response, Error> {
    let wanted: Positions = call.json().await?;
    let mut offsets: Vec<_> = wanted.offsets.iter().map(|at| (at.key(), at.offset)).collect();
    for Timestamp { topic, partition, timestamp, .. } in wanted.timestamps {
        let at = (Str::from(topic), partition);
        let offset = match offset_at(&call.proxy, &at, time::read(&timestamp)?.max(0)).await? {
            // No record is that new.
            ..0 => offset_at(&call.proxy, &at, END).await?,
            offset => offset,
        };
        offsets.push((at, offset));
    }
    with!(call, instance);
    for (at, offset) in offsets {
        instance.seek(&at, offset)?;
    }
    Ok(Response::empty())
}

async fn offset_at(proxy: &Proxy, at: &TopicPartition, timestamp: i64) -> Result<i64, Error> {
    let found = proxy.admin().list_offsets([(at.clone(), timestamp)].into(), false).await?;
    let found = found.into_iter().next().map(|(_, found)| found).transpose()?;
    Ok(found.map_or(-1, |found| found.offset))
}

pub(super) async fn seek_to_beginning(call: Call) -> Result<Response, Error> {
    seek_to(call, BEGINNING).await
}

pub(super) async fn seek_to_end(call: Call) -> Result<Response, Error> {
    seek_to(call, END).await
}

async fn seek_to(mut call: Call, timestamp: i64) -> Result<Response, Error> {
    let wanted: Partitions = call.json().await?;
    let asked = wanted.partitions.iter().map(|place| (place.key(), timestamp)).collect();
    let found = call.proxy.admin().list_offsets(asked, false).await?;
    with!(call, instance);
    for (at, offset) in found {
        instance.seek(&at, offset?.offset)?;
    }
    Ok(Response::empty())
}

pub(super) async fn records(call: Call) -> Result<Response, Error> {
    let number = |name: &str| match call.query.get(name) {
        None | Some("") => Ok(None),
        Some(text) => {
            let invalid = || Error::bad_request(format!("{name}: '{text}' is not a valid number"));
            text.parse::<u64>().map(Some).map_err(|_| invalid())
        }
    };
    let patience = number("timeout")?.map(Duration::from_millis).map(|time| time.min(IDLE_MAX));
    let bytes_max = number("max_bytes")?.and_then(|bytes| usize::try_from(bytes).ok());
    let bytes_max = bytes_max.unwrap_or(ANSWER_BYTES_MAX).min(ANSWER_BYTES_MAX);
    with!(call, instance);
    let format = instance.format;
    let accepted = media::named(&call.accept);
    if !accepted.is_empty() && !accepted.contains(&format) {
        let what = "The requested embedded data format does not match the deserializer for this \
                    consumer instance";
        return Err(Error::new(40601, what));
    }
    let mut decoder = Decoder::new(call.proxy.registry(), Style::Standard).with_cached_rules();
    let memory = call.body.memory();
    let mut body = String::from("[");
    let mut count = 0;
    let mut bytes = 0;
    for record in instance.poll(&call.proxy, patience).await? {
        let size = |part: &Option<bytes::Bytes>| part.as_ref().map_or(0, bytes::Bytes::len);
        bytes += size(&record.key) + size(&record.value);
        if bytes > bytes_max && count > 0 {
            break;
        }
        let json = to_json(&mut decoder, format, record).await;
        let json = json.map_err(|error| undecodable(record, &error)).and_then(|json| {
            // The capacity of the body doubles.
            memory.try_reserve((body.len() + json.len()).next_power_of_two())?;
            Ok(json)
        });
        match json {
            Ok(json) => body.extend([if count > 0 { "," } else { "" }, json.as_str()]),
            // The records before it are delivered; the next request gets the error.
            Err(_) if count > 0 => break,
            Err(error) => return Err(error),
        }
        count += 1;
    }
    instance.delivered(count);
    body.push(']');
    Ok(Response::new(200, media::media_type(format), body))
}

async fn to_json(
    decoder: &mut Decoder<'_>,
    format: Format,
    record: &ConsumedRecord,
) -> Result<String, Error> {
    let key = data::to_json(decoder, format, record, Part::Key).await?;
    let value = data::to_json(decoder, format, record, Part::Value).await?;
    let (topic, partition, offset) = (Value::from(&*record.topic), record.partition, record.offset);
    Ok(format!(
        r#"{{"topic":{topic},"key":{key},"value":{value},"partition":{partition},"offset":{offset}}}"#
    ))
}

fn undecodable(record: &ConsumedRecord, error: &Error) -> Error {
    let ConsumedRecord { topic, partition, offset, .. } = record;
    let remedy = match error.code {
        42200..42300 => format!("; seek to offset {} to skip it", offset + 1),
        _ => String::new(),
    };
    let what = format!(
        "cannot decode the record at topic {topic}, partition {partition}, offset {offset}: \
         {error}{remedy}"
    );
    Error::new(error.code, what)
}

pub(super) async fn commit(mut call: Call) -> Result<Response, Error> {
    let body = call.bytes().await?;
    let wanted: Option<Offsets> = if body.is_empty() {
        None
    } else {
        serde_json::from_slice(&body).map_err(|error| Error::invalid_json(400, &error))?
    };
    with!(call, instance);
    match wanted {
        None => instance.commit().await?,
        Some(wanted) => {
            // What is named was read: the group goes on after it.
            let offsets = wanted.offsets.iter().map(|at| (at.key(), at.offset.saturating_add(1)));
            let offsets = offsets.collect_map();
            let metadata = wanted.offsets.iter();
            let metadata = metadata.filter_map(|at| Some((at.key(), at.metadata.clone()?.into())));
            instance.commit_offsets(&offsets, metadata.collect()).await?;
        }
    }
    Ok(answer(&json!([])))
}

pub(super) async fn committed(mut call: Call) -> Result<Response, Error> {
    let wanted: Partitions = call.json().await?;
    call.proxy.consumers().find(&call)?;
    let asked: Vec<TopicPartition> = wanted.partitions.iter().map(PartitionId::key).collect();
    let found =
        call.proxy.admin().group_offsets(&Str::copy_from(call.argument(0)), Some(&asked)).await?;
    let offsets = found.iter().map(|((topic, partition), found)| {
        json!({
            "topic": &**topic,
            "partition": partition,
            "offset": found.offset,
            "metadata": &*found.metadata,
        })
    });
    Ok(answer(&json!({"offsets": offsets.collect::<Value>()})))
}
