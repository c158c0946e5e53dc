//! The topic with the schemas: one task reads it into the state, one writer at a time adds to it.

mod claim;
mod lifetime;
mod lost_ids;
mod recent;
mod topic;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Cluster, ConsumedRecord, ConsumerConfig, Follow, Follower, Offsets, Producer, ProducerConfig,
    ProducerRecord, StateTopic,
};
use env::{Env, Instant};
use parking_lot::{RwLock, RwLockReadGuard};
use system_topics::origin::has_room_for_gap;
use system_topics::schema_ids::range_start;
use tokio::sync::{Mutex, Semaphore, watch};
use wire::Str;

use crate::error::Error;
use crate::settings::Settings;
use crate::state::State;
use crate::stored::{Key, Record, Value};

use lifetime::TopicLifetime;
use recent::{Encoded, Recent};
pub(crate) use topic::prepare;

/// The topic and what it says.
pub(crate) struct Store {
    env: Env,
    topic: StateTopic,
    /// Once it has ended, the store writes nothing more, and its registry opens another.
    pub(crate) lifetime: Arc<TopicLifetime>,
    timeout: Duration,
    producer: Producer,
    state: Arc<Shared>,
    /// The offset after the last record that the state has.
    applied: watch::Receiver<i64>,
    /// Held while something is decided and written.
    writer: Mutex<Writer>,
    follower: Follower,
    /// One permit for each call of [`Store::look`] that may run at once.
    looks: Arc<Semaphore>,
}

#[derive(Default)]
struct Writer {
    /// The offset of the last record, and when the state had it. `None` after a write that may have
    /// failed.
    last: Option<(i64, Instant)>,
    /// When this registry became the one that writes. In between, others did. `None` until then: it
    /// only finds the end of the topic, and must fence nobody.
    term: Option<u64>,
    /// Whether the last write of this term has succeeded, so that its [`claim`] can go on.
    is_claimed: bool,
}

struct Shared {
    state: RwLock<State>,
    /// Whether the registry's own settings stand under keys with `null`, as before 2021.
    has_null_keys: std::sync::atomic::AtomicBool,
    recent: Recent,
    /// The highest ID of a state that was dropped because the topic was recreated.
    dropped_id: std::sync::atomic::AtomicI32,
}

impl Shared {
    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }
}

/// How long a fetch waits at the broker for something new. It is answered as soon as there is.
const FETCH_WAIT: Duration = Duration::from_secs(30);
/// Bytes of one fetch; more are read with the next.
const FETCH_BYTES: i32 = 16 << 20;
/// How long reading stops after an error that lasts.
const PAUSE: Duration = Duration::from_secs(5);
/// How long the first reading of the topic may take (`kafkastore.init.timeout.ms`).
const FIRST_READING_MAX: Duration = Duration::from_secs(60);
/// Records are sent only this long after the write that found the end of the topic began. No other
/// registry takes over as fast, so a leader that was paused and replaced finds its successor's
/// records first. That is for a successor without a [`claim`]: Confluent's, or an earlier release.
const LEASE: Duration = Duration::from_millis(500);
/// If this many leases in a row expire while they are taken, the cause is a slow cluster, not a pause.
const LEASE_ATTEMPTS: usize = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The memory that a comparison of two large JSON Schemas can take. It cannot be stopped half way.
const LOOK_BYTES_MAX: usize = 192 << 20;
/// With fewer, one slow comparison would delay every producer that looks its schema up.
const LOOKS_MIN: usize = 2;

impl Store {
    /// Creates the topic if it is not there, and reads all of it.
    pub(crate) async fn open(cluster: &Cluster, settings: &Settings) -> Result<Self, Error> {
        let env = cluster.env().clone();
        let topic = Str::copy_from(&settings.topic);
        let stored = StateTopic::new(cluster, topic.clone());
        let prepared = async {
            prepare(&stored, settings.replication_factor).await?;
            TopicLifetime::watch(&stored).await
        };
        let lifetime = prepared.await.map_err(|source| Error::Store {
            what: "cannot create or validate the schemas topic",
            source: Arc::new(source),
        })?;
        let producer = Producer::new(
            cluster,
            ProducerConfig {
                linger: Duration::ZERO,
                request_size_max: REQUEST_BYTES_MAX,
                block_max: settings.write_timeout,
                delivery_timeout: settings.write_timeout,
                // A retry needs a new lease.
                retries_max: 0,
                // The broker would create it with retention instead of compaction.
                may_create_topics: false,
                ..ProducerConfig::default()
            },
        );
        let (sender, applied) = watch::channel(0);
        let state = Arc::new(Shared {
            state: RwLock::default(),
            has_null_keys: Default::default(),
            recent: Recent::default(),
            dropped_id: Default::default(),
        });
        let reader = Reader { topic, state: Arc::clone(&state), applied: sender };
        let follower = reader.follow(&stored);
        let looks = (env.memory_pool().limit() / LOOK_BYTES_MAX).max(LOOKS_MIN);
        let store = Self {
            env,
            topic: stored,
            lifetime,
            timeout: settings.write_timeout,
            producer,
            state,
            applied,
            writer: Mutex::default(),
            follower,
            looks: Arc::new(Semaphore::new(looks)),
        };
        let mut writer = store.writer.lock().await;
        match store.catch_up(&mut writer, FIRST_READING_MAX).await {
            Err(Error::Store { source, .. }) if is_read_only(&source) => {
                store.read_to_end(FIRST_READING_MAX).await?
            }
            result => result?,
        }
        drop(writer);
        Ok(store)
    }

    /// Waits until the state has all that other registries have acknowledged.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        let read = tokio::time::timeout(self.timeout, self.read_to_end(self.timeout)).await;
        read.unwrap_or_else(|_| {
            Err(Error::TimedOut(format!(
                "topic {} was not read to its end within {} ms",
                self.topic.name(),
                self.timeout.as_millis()
            )))
        })
    }

    /// Like [`Store::catch_up`], but without a write, which a mirror topic rejects.
    async fn read_to_end(&self, limit: Duration) -> Result<(), Error> {
        let ends = self.topic.cluster().retrying(|| self.topic.end_offsets(vec![0], false)).await;
        let ends = ends.map_err(|source| Error::Store {
            what: "cannot find the end of the schemas topic",
            source: Arc::new(source),
        })?;
        self.reach(ends.get(&0).map_or(-1, |end| end - 1), limit).await
    }

    pub(crate) fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    /// The offset after the last record that the state has.
    pub(crate) fn applied(&self) -> watch::Receiver<i64> {
        self.applied.clone()
    }

    /// Lets `look` look at the state on another thread, since it may take long.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> T + Send + 'static,
    ) -> T {
        let state = Arc::clone(&self.state);
        let env = self.env.clone();
        let account = env::current_account();
        let permit = Arc::clone(&self.looks).acquire_owned().await;
        let work = move || {
            // The work goes on if the request is dropped, so it holds the permit itself.
            let _permit = permit;
            env.metered_call(&account, || look(&state.read()))
        };
        self.env.blocking(work).await
    }

    /// Decides on the newest state, and writes what is decided. Returns when the state has it.
    /// `may_write` tells since when this registry is the one that writes, or that it is not.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        may_write: impl Fn() -> Option<u64> + Send,
        decide: impl FnOnce(&State) -> Result<(Vec<Record>, T), Error> + Send + 'static,
    ) -> Result<T, Error> {
        let mut writer = self.writer.lock().await;
        let term = may_write().ok_or(Error::UnknownLeader)?;
        if writer.term != Some(term) {
            *writer = Writer { term: Some(term), ..Writer::default() };
        }
        self.catch_up(&mut writer, self.timeout).await?;
        let since_decision = self.state.recent.record();
        let decide = move |state: &State| {
            decide(state).map(|(records, answer)| (state.with_id_records(records), answer))
        };
        let (records, answer) = self.look(decide).await?;
        let records: Vec<Encoded> = records.into_iter().map(|it| self.encode(it)).collect();
        let (deadline, mut failure) = (self.env.now() + self.timeout, None);
        while !records.is_empty() {
            for _ in 0..LEASE_ATTEMPTS {
                writer.last = writer.last.filter(|(_, at)| self.env.now() < *at + LEASE);
                self.catch_up(&mut writer, self.timeout).await?;
            }
            // Another registry may have taken over that this one has not heard of.
            let missing = since_decision.missing(&records).ok_or(Error::Overtaken)?;
            if missing.is_empty() {
                break;
            }
            if let Some(failure) = failure.take().filter(|_| self.env.now() >= deadline) {
                return Err(failure);
            }
            self.check_topic()?;
            // If this is dropped half way, nobody knows what was written.
            writer.last = None;
            let began = self.env.now();
            match self.write(&mut writer, missing).await {
                Ok(Some(offset)) => {
                    self.reach(offset, self.timeout).await?;
                    writer.last = Some((offset, began));
                    if since_decision.missing(&records).ok_or(Error::Overtaken)?.is_empty() {
                        break;
                    }
                    // The broker took it for a duplicate of a no-op record with the same epoch.
                    *writer = Writer { term: Some(term), ..Writer::default() };
                    failure = Some(Error::Overtaken);
                }
                Ok(None) => failure = Some(Error::Overtaken),
                Err(error) if claim::may_retry(&error) => {
                    failure = Some(self.write_error(error));
                    self.env.sleep(RETRY_BACKOFF).await;
                }
                Err(error) => return Err(self.write_error(error)),
            }
        }
        Ok(answer)
    }

    /// Writes a record that says nothing, and returns its offset: all that was there before is below
    /// it.
    pub(crate) async fn end(
        &self,
        may_write: impl Fn() -> Option<u64> + Send,
    ) -> Result<i64, Error> {
        let mut writer = self.writer.lock().await;
        let term = may_write().ok_or(Error::UnknownLeader)?;
        writer.is_claimed &= writer.term == Some(term);
        writer.term = Some(term);
        writer.last = None;
        self.catch_up(&mut writer, self.timeout).await?;
        writer.last.map(|(offset, _)| offset).ok_or(Error::Overtaken)
    }

    /// Waits until the state has every record. Where the topic ends is learnt by writing to it:
    /// that works whatever happens to its brokers.
    async fn catch_up(&self, writer: &mut Writer, limit: Duration) -> Result<(), Error> {
        let deadline = self.env.now() + self.timeout;
        while writer.last.is_none() {
            self.check_topic()?;
            let began = self.env.now();
            match self.write_noop(writer).await {
                Ok(Some(end)) => {
                    self.reach(end, limit).await?;
                    writer.last = Some((end, began));
                }
                Ok(None) => {}
                Err(_) if self.lifetime.has_ended() => {}
                Err(error) if claim::may_retry(&error) && self.env.now() < deadline => {
                    self.env.sleep(RETRY_BACKOFF).await;
                }
                Err(error) => return Err(self.write_error(error)),
            }
        }
        Ok(())
    }

    /// Only this record begins a claim: the former writer's may be stored until it is.
    async fn write_noop(
        &self,
        writer: &mut Writer,
    ) -> Result<Option<i64>, Arc<client_core::Error>> {
        if writer.term.is_some() && !writer.is_claimed {
            let renewing = Box::pin(claim::renew(&self.topic, &self.producer));
            let late = client_core::Error::refused(wire::ErrorCode::RequestTimedOut.code(), None);
            tokio::time::timeout(self.timeout, renewing).await.unwrap_or(Err(late))?;
        }
        self.write(writer, &[self.encode(Record::tombstone(Key::Noop))]).await
    }

    /// With this error a write is tried again, on the next store.
    fn check_topic(&self) -> Result<(), Error> {
        if self.lifetime.has_ended() { Err(Error::UnknownLeader) } else { Ok(()) }
    }

    fn encode(&self, Record { key, value }: Record) -> Encoded {
        let with_null = self.state.has_null_keys.load(std::sync::atomic::Ordering::Relaxed);
        (key.write(with_null).into(), value.map(|value| Bytes::from(value.write(&key))))
    }

    /// Makes one attempt to write records in order. Returns the offset of the last one, if the broker
    /// has told it.
    async fn write(
        &self,
        writer: &mut Writer,
        records: &[Encoded],
    ) -> Result<Option<i64>, Arc<client_core::Error>> {
        writer.is_claimed = false;
        let applied = *self.applied.borrow();
        let mut deliveries = Vec::with_capacity(records.len());
        for (key, value) in records {
            let record = ProducerRecord {
                topic: self.topic.name().clone(),
                partition: Some(0),
                key: Some(key.clone()),
                value: value.clone(),
                ..ProducerRecord::default()
            };
            deliveries.push(self.producer.send(record).await?);
        }
        let mut last = None;
        for delivery in deliveries {
            last = delivery.settled().await?.offset;
        }
        writer.is_claimed = true;
        // Only a new topic has such an offset, and the state does not have its records.
        if last.is_some_and(|offset| offset < applied) {
            self.lifetime.end();
        }
        Ok(last)
    }

    fn write_error(&self, source: Arc<client_core::Error>) -> Error {
        match *source {
            client_core::Error::RecordTooLarge { .. }
            | client_core::Error::Refused { code: wire::ErrorCode::MessageTooLarge, .. } => {
                too_large(&source)
            }
            _ if claim::may_retry(&source)
                || matches!(*source, client_core::Error::Expired { .. }) =>
            {
                Error::TimedOut(format!(
                    "Write to the Kafka store timed out after {} ms: {source}",
                    self.timeout.as_millis()
                ))
            }
            _ => Error::Store { what: "Error while writing to the Kafka store", source },
        }
    }

    async fn reach(&self, offset: i64, limit: Duration) -> Result<(), Error> {
        self.check_topic()?;
        if self.follower.reach(&Offsets::from([(0, offset + 1)]), limit).await {
            return Ok(());
        }
        Err(Error::TimedOut(format!(
            "topic {} was not read up to offset {offset} within {} ms",
            self.topic.name(),
            limit.as_millis()
        )))
    }
}

/// The broker's own bound decides; this is only to let larger ones through that were raised.
const REQUEST_BYTES_MAX: usize = 16 << 20;

fn is_read_only(error: &client_core::Error) -> bool {
    matches!(error, client_core::Error::Refused { code: wire::ErrorCode::PolicyViolation, .. })
}

fn too_large(source: &client_core::Error) -> Error {
    Error::TooLarge(format!("Register operation failed because schema is too large: {source}"))
}

struct Reader {
    topic: Str,
    state: Arc<Shared>,
    applied: watch::Sender<i64>,
}

impl Reader {
    fn follow(self, topic: &StateTopic) -> Follower {
        let follow = Follow {
            task: "read schemas",
            partitions: vec![0],
            consumer: ConsumerConfig {
                poll_records_max: usize::MAX,
                fetch_wait_max: FETCH_WAIT,
                partition_bytes_max: FETCH_BYTES,
                ..ConsumerConfig::default()
            },
            poll_timeout: FETCH_WAIT,
            retry_delay: PAUSE,
        };
        let on_poll = move |polled| match polled {
            Ok(records) => self.apply(records),
            Err(error) => tracing::error!("cannot read topic {}: {error}", self.topic),
        };
        Follower::start(topic, follow, Box::new(on_poll))
    }

    fn apply(&self, records: Vec<ConsumedRecord>) {
        let mut state = self.state.state.write();
        let mut next = *self.applied.borrow();
        for record in records {
            if record.offset < next {
                tracing::warn!("topic {} was recreated; reading it from the beginning", self.topic);
                self.state
                    .dropped_id
                    .fetch_max(state.highest_id(), std::sync::atomic::Ordering::Relaxed);
                *state = State::default();
            }
            // A broker continues after a gap if it finds that the log has lost its end.
            if has_room_for_gap(next..record.offset) {
                state.skip_lost_ids(range_start(record.timestamp));
            }
            next = record.offset + 1;
            let Some(bytes) = &record.key else { continue };
            if let Some((key, value)) = self.read(bytes, record.value.as_deref(), record.offset) {
                if !matches!(key, Key::Noop) {
                    self.state.recent.add(bytes, record.value.as_ref());
                }
                state.note_spelling(&key, bytes, value.is_some());
                state.apply(key, value, record.timestamp);
            }
        }
        drop(state);
        self.applied.send_replace(next);
    }

    /// Reads a record. One that nobody can read is left out, as other registries do.
    fn read(&self, key: &[u8], value: Option<&[u8]>, offset: i64) -> Option<(Key, Option<Value>)> {
        let unreadable = |error: serde_json::Error| {
            tracing::error!(offset, "cannot parse a record of {}: {error}", self.topic);
        };
        let read = Key::read(key).map_err(unreadable).ok()??;
        if matches!(read, Key::Config(None) | Key::Mode(None)) && contains(key, b"null") {
            self.state.has_null_keys.store(true, std::sync::atomic::Ordering::Relaxed);
        }
        let value = match value {
            Some(value) => Value::read(&read, value).map_err(unreadable).ok()?,
            None => None,
        };
        Some((read, value))
    }
}

fn contains(text: &[u8], word: &[u8]) -> bool {
    text.windows(word.len()).any(|window| window == word)
}
