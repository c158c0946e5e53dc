//! The keys topic, which is created with the first key.
//!
//! Clients cache keys, so requests are rare, and each reads the topic to its end. No task follows
//! the topic, and a follower never reports a DEK as missing that the leader has stored.
//!
//! A change is a transaction, so that a former leader's late write cannot replace a key that clients
//! already encrypt with. A rule for readers would not do: compaction keeps the last record.

use std::sync::Arc;
use std::time::Duration;

use client_core::{
    Admin, Cluster, ConfigChange, Producer, ProducerConfig, ProducerRecord, StateTopic,
    TOPIC_RESOURCE, check,
};
use system_topics::DEK_REGISTRY_KEYS;
use system_topics::settings::PROTECTION;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;
use web::Response;
use wire::{ErrorCode, Str, Uuid};

use super::keys::Keys;
use super::stored::Key;
use super::{ChangeFn, ReadFn};
use crate::api::Call;
use crate::error::Error;
use crate::registry::Registry;
use crate::settings::Settings;
use crate::store::prepare;

/// Reads wait for the open transaction of a leader that has crashed.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct KeyStore {
    topic: StateTopic,
    timeout: Duration,
    cache: Mutex<Cache>,
    /// Keeps the changes of one leader from fencing each other.
    writer: Mutex<()>,
}

/// The topic's ID and leader epoch. With another ID or epoch, an offset may have another record.
type Origin = (Uuid, i32);

#[derive(Default)]
struct Cache {
    keys: Keys,
    /// `None` if the topic does not exist.
    origin: Option<Origin>,
    next_offset: i64,
}

fn failed(source: client_core::Error) -> Error {
    Error::Store { what: "cannot access the DEK Registry's topic", source: Arc::new(source) }
}

impl KeyStore {
    pub(crate) fn new(cluster: &Cluster, settings: &Settings) -> Self {
        let topic = StateTopic::new(cluster, Str::copy_from(&settings.dek_topic));
        if system_topics::find(topic.name()).is_none() {
            tracing::warn!(
                "dek.registry.topic: selective backups and filtered mirror links copy {} only if they \
                 name it, because it is not called {DEK_REGISTRY_KEYS}_SUFFIX",
                topic.name()
            );
        }
        Self {
            topic,
            timeout: settings.write_timeout,
            cache: Mutex::default(),
            writer: Mutex::default(),
        }
    }

    pub(crate) async fn read(&self, read: ReadFn, call: &Call) -> Result<Response, Error> {
        let cache = self.current(false).await?;
        read(&cache.keys, call)
    }

    /// Executes a request on the leader.
    pub(crate) async fn change(
        &self,
        registry: &Registry,
        decide: ChangeFn,
        call: &Call,
    ) -> Result<Response, Error> {
        // A rejected request creates no topic.
        let before = self.current(false).await?;
        decide(&before.keys, call)?;
        let is_new = before.origin.is_none();
        drop(before);
        prepare(&self.topic, registry.settings().replication_factor).await.map_err(failed)?;
        if is_new && system_topics::find(self.topic.name()).is_none() {
            Box::pin(self.protect()).await;
        }
        let _writer =
            timeout(self.timeout, self.writer.lock()).await.map_err(|_| self.timed_out())?;
        registry.term().ok_or(Error::UnknownLeader)?;
        let producer = self.fence().await?;
        let cache = self.current(true).await?;
        let decision = decide(&cache.keys, call)?;
        let records = Vec::from_iter(decision.records.iter().map(|(id, key)| ProducerRecord {
            topic: self.topic.name().clone(),
            partition: Some(0),
            key: Some(cache.keys.record_key(id)),
            value: key.as_ref().map(Key::encode),
            ..ProducerRecord::default()
        }));
        drop(cache);
        if let Err(error) = Box::pin(commit(&producer, records)).await {
            if let Ok(Err(error)) = timeout(self.timeout, producer.abort_transaction()).await {
                tracing::debug!("cannot abort a change of {}: {error}", self.topic.name());
            }
            return Err(failed(error));
        }
        let cache = self.current(true).await?;
        match &decision.returned {
            Some(id) => Ok(cache.keys.response(id)?),
            None => Ok(Response::empty()),
        }
    }

    /// Protects a topic whose name brokers do not know. Apache Kafka rejects the setting.
    async fn protect(&self) {
        let (admin, name) = (Admin::new(self.topic.cluster()), self.topic.name());
        let change = (Str::from_static(PROTECTION), ConfigChange::Set(Str::from_static("true")));
        if let Err(error) = admin.alter_configs(TOPIC_RESOURCE, name, vec![change]).await {
            tracing::warn!("topic {name} is not protected against deletion: {error}");
        }
    }

    /// Returns the only producer that can commit to the topic.
    async fn fence(&self) -> Result<Producer, Error> {
        let config = ProducerConfig {
            transactional_id: Some(self.topic.name().clone()),
            transaction_timeout: TRANSACTION_TIMEOUT,
            block_max: self.timeout,
            delivery_timeout: self.timeout,
            may_create_topics: false,
            ..ProducerConfig::default()
        };
        let producer = Producer::new(self.topic.cluster(), config);
        let what = "cannot begin a transaction of the DEK Registry";
        let fenced = producer.init_transactions().await;
        fenced.map_err(|it| Error::Store { what, source: Arc::new(it) })?;
        Ok(producer)
    }

    /// Locks the cache once it has every acknowledged record.
    async fn current(&self, must_exist: bool) -> Result<MutexGuard<'_, Cache>, Error> {
        let mut cache =
            timeout(self.timeout, self.cache.lock()).await.map_err(|_| self.timed_out())?;
        let finding = Box::pin(self.topic.cluster().retrying(|| self.find_end(must_exist)));
        let found = timeout(self.timeout, finding).await.map_err(|_| self.timed_out())?;
        let (origin, end) = found.map_err(failed)?;
        if cache.origin != origin || end < cache.next_offset {
            *cache = Cache { origin, ..Cache::default() };
        }
        self.replay(&mut cache, end).await?;
        Ok(cache)
    }

    async fn find_end(
        &self,
        must_exist: bool,
    ) -> Result<(Option<Origin>, i64), client_core::Error> {
        let names = std::slice::from_ref(self.topic.name());
        let mut metadata = self.topic.cluster().metadata(Some(names)).await?;
        let found = metadata.topics.pop().unwrap_or_default();
        match check(found.error_code, None) {
            Err(client_core::Error::Refused {
                code: ErrorCode::UnknownTopicOrPartition, ..
            }) if !must_exist => return Ok((None, 0)),
            checked => checked?,
        }
        let epoch = found.partitions.first().map_or(-1, |it| it.leader_epoch);
        let ends = self.topic.end_offsets(vec![0], false).await?;
        Ok((Some((found.topic_id, epoch)), ends.get(&0).copied().unwrap_or_default()))
    }

    /// Applies the committed records below `end`. After a timeout, the next request continues.
    async fn replay(&self, cache: &mut Cache, end: i64) -> Result<(), Error> {
        if cache.next_offset >= end {
            return Ok(());
        }
        let reading = Box::pin(async {
            let mut replay = self.topic.replay_committed();
            replay.seek(cache.next_offset);
            while let Some(records) = replay.next(end).await.map_err(failed)? {
                for record in records.iter().filter(|it| it.offset < end) {
                    let (key, offset) = (record.key.as_deref().unwrap_or_default(), record.offset);
                    if let Err(error) =
                        cache.keys.apply(key, record.value.as_deref(), record.timestamp)
                    {
                        tracing::error!(
                            offset,
                            "cannot parse a record of {}: {error}",
                            record.topic
                        );
                    }
                    cache.next_offset = offset + 1;
                }
            }
            cache.next_offset = end;
            Ok::<(), Error>(())
        });
        timeout(self.timeout, reading).await.map_err(|_| self.timed_out())?
    }

    fn timed_out(&self) -> Error {
        let (name, ms) = (self.topic.name(), self.timeout.as_millis());
        Error::TimedOut(format!("topic {name} was not read to its end within {ms} ms"))
    }
}

async fn commit(
    producer: &Producer,
    records: Vec<ProducerRecord>,
) -> Result<(), client_core::Error> {
    producer.begin_transaction()?;
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record).await?);
    }
    for delivery in deliveries {
        delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
    }
    producer.commit_transaction().await
}
