//! The transactional producer of a table's topic. All servers use the same transactional ID for it.
//!
//! A transaction on several topics has the ID of the first. Once its records are in the topics, it
//! checks that it still has the IDs of the others: whoever takes one later waits for its end.
//!
//! # Single records
//!
//! One record is atomic without a transaction, which would flush the disk four more times. It only
//! needs fencing, and a partition does that by the producer's epoch:
//!
//! 1. A server that takes the ID writes a marker with its epoch to each partition, before it reads.
//!    A record of the earlier owner is then either before that marker, and so is read, or rejected.
//! 2. The ID keeps its producer ID unless it expires or its epochs run out. So an owner writes single
//!    records only for a [`LEASE`] after a transaction, and not in the last epochs.
//! 3. Earlier releases write no such marker, so all nodes must be upgraded.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Header, Isolation, Producer, ProducerConfig, ProducerRecord};
use env::{Env, Instant};
use sql::{InputRecord, Source, UpgradeCheck};
use sql_scalar::{Error, code};
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str, Uuid};

use super::log::{Log, Offsets};
use super::send::{Ends, Failure, Records, extend_timeout, send};
use super::store::Seen;
use super::takeover;
use crate::error::{ApiError, Result};
use crate::server::Server;
use crate::user::insert_config;

/// Above this number of producers, those that are not in use are closed.
const PRODUCERS_MAX: usize = 256;
const BATCH_BYTES: usize = 128 << 10;
/// How long a write starts over while other servers write to its tables.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The random pause before that is up to this many times the failed attempt, so that the other
/// server can commit several statements.
const BACKOFF_FACTOR: u64 = 8;
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// Far below the times after which brokers forget a transactional ID or a producer.
const LEASE: Duration = Duration::from_secs(10);
const LEASED_EPOCH_MAX: i16 = 32_000;

/// A producer that has taken the ID and has seen all earlier transactions end.
struct Ready {
    producer: Producer,
    source: Arc<Source>,
    /// The ID of the topic whose partitions it has fenced, and their number.
    fenced: (Uuid, usize),
    /// Until when it may write single records.
    lease: Option<Instant>,
}

/// By topic.
#[derive(Default)]
pub(super) struct Writers(parking_lot::Mutex<BTreeMap<Str, Arc<Mutex<Option<Ready>>>>>);

/// While it exists, no other statement of this server writes to the topic.
pub(super) struct Writer {
    ready: OwnedMutexGuard<Option<Ready>>,
    log: Log,
    id: Str,
    source: Arc<Source>,
    /// Absent in a standalone server, which cannot know the releases of the others.
    are_nodes_upgraded: Option<UpgradeCheck>,
    /// Of the other topics of its transaction.
    others: Vec<Writer>,
}

pub(super) enum Outcome {
    Committed,
    /// Nothing was written, because another server has taken the ID.
    Fenced(Writer),
}

/// The attempts of one write.
pub(super) struct Attempts {
    env: Env,
    /// Set after the first, which may only have found that an ID was taken long ago.
    deadline: Option<Instant>,
    began: Instant,
}

impl Attempts {
    pub(super) fn new(writer: &Writer) -> Self {
        let env = writer.log.cluster.env().clone();
        Self { deadline: None, began: env.now(), env }
    }

    /// Reads must come after this.
    pub(super) async fn begin(&mut self, writer: &mut Writer) -> Result<()> {
        writer.acquire().await?;
        for other in &mut writer.others {
            other.acquire().await?;
        }
        self.began = self.env.now();
        Ok(())
    }

    /// Returns the writer if another attempt is due. See [`Writer::commit`].
    pub(super) async fn commit(
        &mut self,
        writer: Writer,
        records: Records,
        seen: Option<Seen>,
    ) -> Result<Option<Writer>> {
        if matches!(&records, Records::Few(all) if all.is_empty()) {
            return Ok(None);
        }
        let Outcome::Fenced(writer) = writer.commit(records, seen).await? else { return Ok(None) };
        let env = &self.env;
        let now = env.now();
        if now >= *self.deadline.get_or_insert(now + RETRY_TIMEOUT) {
            let message = "could not serialize access due to concurrent writes on other servers";
            return Err(Error::new(code::SERIALIZATION_FAILURE, message).into());
        }
        let factor = (1 + env.random().u64() % BACKOFF_FACTOR) as u32;
        env.sleep((now.saturating_duration_since(self.began) * factor).min(BACKOFF_MAX)).await;
        Ok(Some(writer))
    }
}

pub(super) fn transactional_id(server: &Server, log: &Log) -> Str {
    Str::from(format!(
        "{}{}table_{}",
        system_topics::SQL_PREFIX,
        server.config.service_id,
        log.topic
    ))
}

pub(super) fn producer_config(id: &Str) -> ProducerConfig {
    ProducerConfig {
        transactional_id: Some(id.clone()),
        batch_size: BATCH_BYTES,
        ..insert_config()
    }
}

/// Whether a new producer would succeed. An old one may remember an earlier topic of the same name, or
/// a sequence that the partition has forgotten.
fn is_outdated(error: &client_core::Error) -> bool {
    use client_core::Error::{NoSuchPartition, Refused};
    error.is_fenced()
        || matches!(error, NoSuchPartition { .. })
        || matches!(error, Refused { code: ErrorCode::OutOfOrderSequenceNumber, .. })
}

fn unknown_outcome(error: &client_core::Error) -> ApiError {
    let message = format!("the statement may or may not have been committed: {error}");
    Error::new(code::STATEMENT_COMPLETION_UNKNOWN, message).into()
}

impl Writer {
    pub(super) async fn lock(server: &Server, log: &Log, source: &Arc<Source>) -> Self {
        let slot = {
            let mut slots = server.tables.writers.0.lock();
            if slots.len() > PRODUCERS_MAX {
                slots.retain(|_, slot| Arc::strong_count(slot) > 1);
            }
            Arc::clone(slots.entry(log.topic.clone()).or_default())
        };
        Writer {
            ready: slot.lock_owned().await,
            log: log.clone(),
            id: transactional_id(server, log),
            source: Arc::clone(source),
            are_nodes_upgraded: server.tables.are_nodes_upgraded.clone(),
            others: Vec::new(),
        }
    }

    /// Adds a topic to its transaction.
    pub(super) fn join(mut self, other: Self) -> Self {
        self.others.push(other);
        self
    }

    /// Makes it take the ID again.
    pub(super) fn reset(&mut self) {
        *self.ready = None;
    }

    /// Takes the ID, unless this server had it last as far as it knows. Reads must come after this.
    pub(super) async fn acquire(&mut self) -> Result<()> {
        // Another definition may have another topic of the same name.
        if self.ready.as_ref().is_some_and(|it| Arc::ptr_eq(&it.source, &self.source)) {
            return Ok(());
        }
        *self.ready = None;
        *self.ready = Box::pin(self.take_over()).await?;
        Ok(())
    }

    /// Returns `None` if another server has taken the ID back at once. The commit then starts over.
    async fn take_over(&self) -> Result<Option<Ready>> {
        let Self { log, id, source, .. } = self;
        let (topic_id, partitions) = log.describe().await?;
        takeover::await_turn(log, id).await;
        let producer = Producer::new(&log.cluster, producer_config(id));
        producer.init_transactions().await?;
        // Nobody writes single records to a view, or has under a new producer ID.
        let is_first = producer.transactional_identity().is_some_and(|(_, epoch)| epoch == 0);
        if !is_first && !source.is_materialized_view() {
            match producer.fence_partitions(&log.topic, partitions.end).await {
                Ok(()) => takeover::await_markers(log, id).await?,
                Err(error) if error.is_fenced() => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
        let fenced = (topic_id, partitions.len());
        let ends = log.offsets(partitions.collect(), LATEST, Isolation::ReadUncommitted).await?;
        tokio::select! {
            biased;
            stable = log.await_stable(ends) => stable?,
            never = takeover::keep_aborting_blocks(log, id) => match never {},
        }
        Ok(Some(Ready { producer, source: Arc::clone(source), fenced, lease: None }))
    }

    /// Writes all records or none. The transaction is ended even if this is dropped, since an open
    /// one would hold up the topic's readers. `seen` is present if the records are of one table with a
    /// key, and are marked as one commit.
    pub(super) async fn commit(self, records: Records, seen: Option<Seen>) -> Result<Outcome> {
        let env = records.env().unwrap_or_else(|| self.log.cluster.env()).clone();
        let (caller, _waiting) = oneshot::channel();
        let writing = env.spawn("sql table commit", Box::pin(self.write(records, seen, caller)));
        writing.await.map_err(ApiError::server)?
    }

    async fn write(
        mut self,
        mut records: Records,
        seen: Option<Seen>,
        caller: oneshot::Sender<()>,
    ) -> Result<Outcome> {
        let Some(ready) = self.ready.take() else { return Ok(Outcome::Fenced(self)) };
        let Some(seen) = seen else { return Box::pin(self.transact(ready, records, caller)).await };
        if ready.fenced != (seen.topic_id, seen.ends.len()) {
            return Ok(Outcome::Fenced(self));
        }
        if ready.lease > Some(self.log.cluster.env().now())
            && let Records::Few(all) = &mut records
            && all.len() == 1
            && let Some(record) = all.pop()
        {
            return Box::pin(self.write_single(ready, record, &seen)).await;
        }
        Box::pin(self.transact(ready, records, caller)).await
    }

    async fn write_single(
        mut self,
        ready: Ready,
        record: ProducerRecord,
        seen: &Seen,
    ) -> Result<Outcome> {
        let partition = record.partition.unwrap_or(0);
        let mark = record.headers.last().cloned();
        let error = match ready.producer.send_without_transaction(record).await {
            Ok(delivered) => {
                // Without its offset, the next statement has to list the ends.
                if let Some(offset) = delivered.offset
                    && publish(&self.log, [(partition, offset + 1)].into()).await
                {
                    *self.ready = Some(ready);
                }
                return Ok(Outcome::Committed);
            }
            Err(error @ client_core::Error::RecordTooLarge { .. }) => return Err(error.into()),
            Err(error) => error,
        };
        drop(ready);
        // Even a rejected request may be the retry of one that succeeded. One without a response may
        // still arrive, unless it is fenced.
        if !is_outdated(&error) && !matches!(error, client_core::Error::Refused { .. }) {
            let taken = self.acquire().await;
            if taken.is_err() || self.ready.is_none() {
                return Err(unknown_outcome(&error));
            }
        }
        let start = seen.ends.get(partition as usize).copied().unwrap_or(0);
        match Box::pin(has_record(&self.log, partition, start, mark)).await {
            Ok(true) => Ok(Outcome::Committed),
            Ok(false) if is_outdated(&error) => Ok(Outcome::Fenced(self)),
            Ok(false) => Err(error.into()),
            Err(_) => Err(unknown_outcome(&error)),
        }
    }

    async fn transact(
        mut self,
        mut ready: Ready,
        records: Records,
        caller: oneshot::Sender<()>,
    ) -> Result<Outcome> {
        // After a failure, the next statements on those topics must wait for the abort.
        let held: Vec<_> = self.others.iter_mut().map(|it| it.ready.take()).collect();
        let env = self.log.cluster.env().clone();
        let producer = &ready.producer;
        let needed = records.timeout();
        let timeout = match needed {
            Some(needed) => match extend_timeout(producer, needed).await {
                Ok(granted) => granted,
                Err(error) if error.is_fenced() => return Ok(Outcome::Fenced(self)),
                Err(error) => return Err(error.into()),
            },
            None => Duration::MAX,
        };
        let began = env.now();
        let ends = match Box::pin(send(producer, &env, records, &caller)).await {
            Ok(ends) if self.holds_others(&held).await => ends,
            sent => {
                _ = producer.abort_transaction().await;
                return match sent {
                    Err(Failure::Statement(error)) => Err(error),
                    Err(Failure::Producer(error)) if !is_outdated(&error) => Err(error.into()),
                    _ if env.now().saturating_duration_since(began) >= timeout => {
                        Err(too_slow(timeout))
                    }
                    _ => Ok(Outcome::Fenced(self)),
                };
            }
        };
        if let Err(error) = producer.commit_transaction().await {
            return self.resolve(ends, error).await;
        }
        let is_leased =
            producer.transactional_identity().is_some_and(|(_, it)| it < LEASED_EPOCH_MAX)
                && self.are_nodes_upgraded.as_ref().is_some_and(|check| check());
        // The commit proves that it had the ID at some time after this.
        ready.lease = is_leased.then(|| began + LEASE);
        // Otherwise the next statement must not read before it has waited again.
        let of = |log: &Log| ends.get(&log.topic).cloned().unwrap_or_default();
        // With a long timeout, a small transaction of a lost server would hold up readers for long.
        if publish(&self.log, of(&self.log)).await && needed.is_none() {
            *self.ready = Some(ready);
        }
        for (other, ready) in self.others.iter_mut().zip(held) {
            if publish(&other.log, of(&other.log)).await {
                *other.ready = ready;
            }
        }
        Ok(Outcome::Committed)
    }

    async fn holds_others(&self, held: &[Option<Ready>]) -> bool {
        let admin = Admin::new(&self.log.cluster);
        for (other, ready) in self.others.iter().zip(held) {
            let own = ready.as_ref().and_then(|it| it.producer.transactional_identity());
            let described = admin.describe_transaction(&other.id).await;
            if !described.is_ok_and(|(_, it)| own == Some((it.producer_id, it.producer_epoch))) {
                return false;
            }
        }
        true
    }

    /// Asks the topic whether a failed commit took effect. Even a fenced request may be the retry
    /// of one that succeeded.
    async fn resolve(self, mut ends: Ends, error: client_core::Error) -> Result<Outcome> {
        let (topic, ends) = ends.pop_first().unwrap_or_default();
        let log = self.others.iter().find(|it| it.log.topic == topic).unwrap_or(&self).log.clone();
        let last = ends.iter().map(|(partition, end)| (*partition, end - 1)).collect();
        let read = async {
            if !error.is_fenced() {
                Admin::new(&self.log.cluster).fence_producer(&self.id).await?;
            }
            log.await_stable(ends.clone()).await?;
            log.read_at(last).await
        };
        match read.await {
            Ok(found) if !found.is_empty() => Ok(Outcome::Committed),
            Ok(_) if !ends.is_empty() && error.is_fenced() => Ok(Outcome::Fenced(self)),
            Ok(_) if !ends.is_empty() => Err(error.into()),
            _ => Err(unknown_outcome(&error)),
        }
    }
}

/// Waits until readers see what was committed. The statement has succeeded even if this does not.
pub(super) async fn publish(log: &Log, ends: Offsets) -> bool {
    let waited = log.await_stable(ends).await;
    waited
        .inspect_err(|error| {
            tracing::warn!("rows written to {} are not visible yet: {error}", log.topic)
        })
        .is_ok()
}

/// Whether a partition has a committed record with this header, from an offset on.
async fn has_record(log: &Log, partition: i32, start: i64, mark: Option<Header>) -> Result<bool> {
    let ends = log.offsets(vec![partition], LATEST, Isolation::ReadUncommitted).await?;
    log.await_stable(ends.clone()).await?;
    let value = mark.and_then(|it| it.value);
    let mut is_found = false;
    let mut visit = |records: Vec<InputRecord>| {
        let mut headers = records.iter().filter_map(|record| record.headers.last());
        is_found = headers.any(|(_, other)| other.is_some() && *other == value);
        Ok(if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    };
    log.read(ends.into_iter().map(|(at, end)| (at, start..end)).collect(), &mut visit).await?;
    Ok(is_found)
}

fn too_slow(timeout: Duration) -> ApiError {
    let message = format!("the rows could not be written within {} s", timeout.as_secs());
    let hint = "Raise the brokers' transaction.max.timeout.ms, or write fewer rows at once.";
    Error::new(code::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint).into()
}
