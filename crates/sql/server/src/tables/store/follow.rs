//! Brings a store to the last stable offsets of its topic.
//!
//! That takes one Metadata request, and one Fetch from each leader: its response has the log's start
//! and end together with the new records. A log is truncated only when its leader epoch changes, so only
//! then is it compared with the store's position. A few records are applied on the caller's thread.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use checkpoint::{Fingerprint, Found, Position, Verdict};
use client_core::Isolation::ReadUncommitted;
use client_core::raw_fetch::{self, Committed, ReadError};
use client_core::{Cluster, check, end_of_epoch};
use env::Instant;
use sql_format::standard::sql_error;
use system_topics::origin::Gaps;
use tokio::sync::{OwnedMappedMutexGuard, OwnedMutexGuard};
use wire::messages::fetch_response::PartitionData;
use wire::offset_spec::{EARLIEST, LATEST};

use super::checkpoint::{Checkpoint, Progress};
use super::reader::{Reader, UNREADABLE};
use super::{Store, Ticket, account, discard};
use crate::error::{ApiError, Result};
use crate::facts::TopicConfigs;
use crate::tables::entry::newest;
use crate::tables::log::{Layout, Log, Offsets, STALL_MAX};
use crate::tables::lookup::Lookup;
use crate::tables::map::{FLUSH_BYTES_MIN, Map, Secrecy};
use crate::tables::on_workers;

/// More records are decoded on the queries' threads.
const INLINE_BYTES_MAX: i32 = 16 << 10;
const FETCH_BYTES_MAX: i32 = 1 << 20;
/// How long a broker may wait for records that it is known to have, as in tiered storage.
const FETCH_WAIT_MS: i32 = 500;
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How often a key that could not be decoded is tried again. Its schema may have been imported.
const KEY_RETRY_INTERVAL: Duration = Duration::from_secs(5);

pub(in crate::tables) type Followed = OwnedMappedMutexGuard<Option<Store>, Store>;

/// What a statement takes from a store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::tables) enum Use {
    Keys,
    Rows,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Done,
    Continue,
}

/// One read of a topic, with the lock of its store.
struct Follower {
    lookup: Lookup,
    place: OwnedMutexGuard<Option<Store>>,
    /// Present on the queries' threads.
    bulk: Option<Cluster>,
    layout: Option<Layout>,
    /// By partition, the last stable offset in its first response.
    ends: Offsets,
    began_ms: i64,
    /// Whether the store is known to lack no tombstone that compaction has removed.
    has_all_tombstones: bool,
    deadline: Instant,
}

/// Returns the store with all that was committed before the ticket was taken.
pub(in crate::tables) async fn follow(
    lookup: &Lookup,
    ticket: Ticket,
    usage: Use,
) -> Result<Followed> {
    let env = &lookup.server.env;
    lookup.slot.used_ms.store(env.clock().wall_ms(), Ordering::Relaxed);
    let mut place = Arc::clone(&lookup.slot.store).lock_owned().await;
    loop {
        if let Some(store) = place.as_mut()
            && (store.map.is_broken() || Box::pin(is_outdated(lookup, store, usage)).await?)
        {
            discard(&mut place);
        }
        if place.as_ref().is_some_and(|store| store.covered >= ticket.0) {
            let store = OwnedMutexGuard::try_map(place, Option::as_mut);
            return store.map_err(|_| ApiError::server("The table has no store"));
        }
        let follower = Follower {
            lookup: lookup.clone(),
            place,
            bulk: None,
            layout: None,
            ends: Offsets::new(),
            began_ms: env.clock().wall_ms(),
            has_all_tombstones: false,
            deadline: env.now() + STALL_MAX,
        };
        place = Box::pin(Box::new(follower).run()).await?;
    }
}

/// Whether its records would now be stored differently.
async fn is_outdated(lookup: &Lookup, store: &mut Store, usage: Use) -> Result<bool> {
    let server = &lookup.server;
    if let Some(registry) = server.own.registry.as_ref().filter(|_| usage == Use::Rows) {
        for used in &store.state.schemas {
            let rules = server.read_rules.find(registry, used.records(&store.state.topic), None);
            if rules.await.map_err(ApiError::server)?.is_some() {
                return Ok(true);
            }
        }
    }
    let now = server.env.now();
    let Some(identity) = store.state.unreadable.as_ref().filter(|_| now >= store.retry_due) else {
        return Ok(false);
    };
    let entry = store.map.get(identity)?.unwrap_or_default();
    store.retry_due = now + KEY_RETRY_INTERVAL;
    let record = newest(&entry, &[])?.and_then(|it| it.version.record(&lookup.topic));
    let Some(record) = record.filter(|it| it.key.is_some()) else { return Ok(false) };
    let reader = reader(lookup, store)?;
    let identity = reader.schemas.decode(|| reader.identity(&record)).await.map_err(sql_error)?;
    Ok(identity.is_some_and(|it| !it.starts_with(UNREADABLE)))
}

fn reader(lookup: &Lookup, store: &mut Store) -> Result<Arc<Reader>> {
    // The newest inference knows best which columns a record must have.
    if let Some(reader) = store.reader.as_ref().filter(|it| Arc::ptr_eq(&it.source, &lookup.source))
    {
        return Ok(Arc::clone(reader));
    }
    let reader = Arc::new(Reader::new(&lookup.server, &lookup.source, &lookup.stored)?);
    store.reader = Some(Arc::clone(&reader));
    Ok(reader)
}

impl Follower {
    async fn run(mut self: Box<Self>) -> Result<OwnedMutexGuard<Option<Store>>> {
        let covered = self.lookup.slot.tickets.load(Ordering::SeqCst);
        if Box::pin(self.step()).await? == Step::Continue {
            let server = Arc::clone(&self.lookup.server);
            self.bulk = Some(Log::new(&server, &self.lookup.topic).await?.cluster.separate());
            let account = self.place.as_ref().map(|store| store.map.account().clone());
            let work = async move {
                Box::pin(self.read_backlog()).await?;
                Ok(self)
            };
            let work = server.env.metered(&account.unwrap_or_default(), work);
            self = on_workers(&server, Box::pin(work)).await?;
        }
        let Self { mut place, began_ms, .. } = *self;
        if let Some(store) = place.as_mut() {
            store.covered = covered;
            store.state.read_ms = began_ms;
            store.state.is_built = true;
        }
        Ok(place)
    }

    async fn read_backlog(&mut self) -> Result<()> {
        while self.step().await? == Step::Continue {
            tokio::task::yield_now().await;
        }
        if let Some(store) = self.place.as_mut()
            && store.map.cache().buffered_bytes() >= FLUSH_BYTES_MIN
        {
            store.flush(&self.lookup.server.env).await;
        }
        Ok(())
    }

    fn restart(&mut self, reason: &str) {
        if self.place.is_some() {
            tracing::info!("the store of topic {} is built again: {reason}", self.lookup.topic);
        }
        discard(&mut self.place);
        self.layout = None;
        self.ends.clear();
    }

    async fn step(&mut self) -> Result<Step> {
        let layout = match self.layout.clone() {
            Some(layout) => layout,
            None => {
                let layout = self.lookup.log.layout().await?;
                Box::pin(self.open(&layout)).await?;
                self.layout.insert(layout).clone()
            }
        };
        let mut obstacle = None;
        match self.fetch(&layout).await {
            Ok(responses) => {
                for data in responses {
                    obstacle = Box::pin(self.take(data)).await?.or(obstacle);
                    if self.layout.is_none() {
                        break;
                    }
                }
            }
            Err(error) => obstacle = Some(error),
        }
        if obstacle.is_none() && self.layout.is_some() && self.unfinished().next().is_none() {
            // A record that compaction has removed was replaced by one that may follow the ends.
            if !self.place.as_mut().is_some_and(|store| std::mem::take(&mut store.has_holes)) {
                return Ok(Step::Done);
            }
            self.ends.clear();
        }
        let env = self.lookup.server.env.clone();
        let is_overdue = env.now() > self.deadline;
        match obstacle {
            Some(error) if is_overdue || !error.may_pass() => return Err(error.into()),
            Some(_) => {
                self.layout = None;
                env.sleep(RETRY_PAUSE).await;
            }
            None if is_overdue => {
                let topic = &self.lookup.topic;
                let message = format!("Timed out: a partition of {topic} is unavailable");
                return Err(ApiError::server(message));
            }
            None => {}
        }
        Ok(Step::Continue)
    }

    /// Returns the partitions that have not reached their ends, each with its next offset.
    fn unfinished(&self) -> impl Iterator<Item = (i32, i64)> {
        let all = self.place.iter().flat_map(|store| &store.state.partitions);
        let positions = (0..).zip(all.map(|it| it.position.next));
        positions.filter(|(partition, next)| self.ends.get(partition).is_none_or(|end| next < end))
    }

    /// Makes sure that there is a store which the topic continues.
    async fn open(&mut self, layout: &Layout) -> Result<()> {
        let count = layout.leaders.len();
        if let Some(store) = self.place.as_ref() {
            let known = store.state.partitions.len();
            // The store of a single partition has forgotten its deletions.
            if store.state.topic_id != layout.id.0 || count < known || known == 1 && count > 1 {
                self.restart("it is another topic, or has other partitions");
            }
        }
        let is_verified = |partition: &i32| {
            let known = self.place.as_ref().and_then(|store| store.verified.get(partition));
            known == Some(&layout.leaders[*partition as usize].epoch)
        };
        let changed = Vec::from_iter((0..count as i32).filter(|it| !is_verified(it)));
        if changed.is_empty() {
            return Ok(());
        }
        // Unlike a fetch, this waits until a new leader has the high watermark of the last.
        let highs = self.lookup.log.offsets(changed, LATEST, ReadUncommitted).await?;
        let known = self.place.as_ref().map(|store| store.state.partitions.clone());
        for (&partition, &high) in &highs {
            let progress = known.as_ref().and_then(|all| all.get(partition as usize));
            if let Some(progress) = progress.filter(|it| it.position.next > 0)
                && !Box::pin(continues(&self.lookup.log, partition, progress, high)).await?
            {
                self.restart("it was truncated");
                break;
            }
        }
        if self.place.is_none() {
            *self.place = Some(Box::pin(self.create(layout)).await?);
            self.has_all_tombstones = true;
        }
        if let Some(store) = self.place.as_mut() {
            store.state.partitions.resize(count, Progress::default());
            store.verified = (0..).zip(layout.leaders.iter().map(|it| it.epoch)).collect();
        }
        Ok(())
    }

    async fn create(&self, layout: &Layout) -> Result<Store> {
        let Lookup { server, log, stores, stored, topic, .. } = &self.lookup;
        let configs = TopicConfigs::fetch(&log.cluster, topic).await?;
        let secrecy = if configs.may_be_encrypted() { Secrecy::All } else { Secrecy::Nothing };
        let state = Checkpoint {
            topic: topic.to_string(),
            topic_id: layout.id.0,
            signature: stored.signature.clone(),
            read_ms: self.began_ms,
            rewritten_ms: self.began_ms,
            ..Checkpoint::default()
        };
        let map = Map::new(&stores.disk, secrecy, &account(&server.env, topic));
        Ok(Store::new(&server.env, map, state))
    }

    async fn fetch(&self, layout: &Layout) -> Result<Vec<PartitionData>, client_core::Error> {
        let log = &self.lookup.log;
        let bytes_max = if self.bulk.is_some() { FETCH_BYTES_MAX } else { INLINE_BYTES_MAX };
        let mut requests = BTreeMap::new();
        for (partition, next) in self.unfinished() {
            let leader = layout.leaders[partition as usize];
            let request = requests.entry(leader.id).or_insert_with(|| raw_fetch::request(0));
            request.max_bytes = bytes_max;
            request.isolation_level = 1;
            if self.ends.contains_key(&partition) {
                request.max_wait_ms = FETCH_WAIT_MS;
            }
            let mut position = raw_fetch::position(partition, next, bytes_max);
            position.current_leader_epoch = leader.epoch;
            raw_fetch::add(request, log.topic.clone(), layout.id, position);
        }
        let cluster = self.bulk.as_ref().unwrap_or(&log.cluster);
        let mut all = Vec::new();
        for (leader, request) in requests {
            let asked = request.topics.iter().flat_map(|it| &it.partitions);
            let led = asked.map(|it| (log.topic.clone(), it.partition)).collect();
            let response = cluster.leader(leader, led).await?.call(&request).await?;
            check(response.error_code, None)?;
            all.extend(response.responses.into_iter().flat_map(|topic| topic.partitions));
        }
        Ok(all)
    }

    /// Applies the response for a partition, or returns the broker's error.
    async fn take(&mut self, data: PartitionData) -> Result<Option<client_core::Error>> {
        let partition = data.partition_index;
        let known = self.place.as_ref().and_then(|it| it.state.partitions.get(partition as usize));
        let Some(&Progress { position: Position { next, .. }, start, .. }) = known else {
            return Ok(None);
        };
        let (bytes, log_start) = match raw_fetch::read(&data) {
            Ok(bytes) => (Some(bytes.len()), data.log_start_offset),
            Err(ReadError::Failed(error)) => return Ok(Some(error)),
            Err(_) => {
                let firsts = self.lookup.log.offsets(vec![partition], EARLIEST, ReadUncommitted);
                (None, firsts.await?.get(&partition).copied().unwrap_or(0))
            }
        };
        if log_start < start || bytes.is_none() && log_start <= next {
            self.restart("it was truncated, or removed records were restored");
            return Ok(None);
        }
        if let Some(store) = self.place.as_mut().filter(|_| log_start > start.min(next)) {
            store.stamp = store.stamp.wrapping_add(1);
            let progress = store.progress(partition);
            progress.start = log_start;
            // All that the store has of the partition has expired, so it misses nothing.
            if log_start > next {
                progress.position = Position::at(log_start);
                progress.epoch = None;
            }
        }
        let Some(bytes) = bytes else { return Ok(None) };
        let end = *self.ends.entry(partition).or_insert(data.last_stable_offset);
        if next < end && bytes > 0 && (self.bulk.is_some() || bytes <= INLINE_BYTES_MAX as usize) {
            let records = Committed::new(&self.lookup.log.topic, next, data);
            self.apply(partition, records, end).await?;
        }
        Ok(None)
    }

    async fn apply(&mut self, partition: i32, mut records: Committed, end: i64) -> Result<()> {
        while let Some(mut chunk) = records.next_chunk()? {
            if chunk.has_holes && !Box::pin(self.check_tombstones()).await? {
                self.restart("compaction may have removed a tombstone that it lacks");
                return Ok(());
            }
            let Some(store) = self.place.as_mut() else { return Ok(()) };
            store.has_holes |= chunk.has_holes;
            // Only a stable offset is sure to split no transaction.
            chunk.records.retain(|record| record.offset < end);
            if !chunk.records.is_empty() {
                let reader = reader(&self.lookup, store)?;
                store.apply(&reader, partition, &chunk.records).await?;
            }
            let progress = store.progress(partition);
            progress.position.next = chunk.next_offset.min(end);
            progress.position.last =
                chunk.records.last().map(Fingerprint::of).or(progress.position.last);
            progress.epoch = Some(chunk.leader_epoch).filter(|epoch| *epoch >= 0);
            if let Err(error) = store.make_room().await {
                *self.lookup.slot.refusal.lock() =
                    Some((self.lookup.server.env.now(), error.clone()));
                discard(&mut self.place);
                return Err(error);
            }
            self.deadline = self.lookup.server.env.now() + STALL_MAX;
            if chunk.next_offset >= end {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether each tombstone since the store's last read is still in the log.
    async fn check_tombstones(&mut self) -> Result<bool> {
        let Some(store) = self.place.as_ref().filter(|_| !self.has_all_tombstones) else {
            return Ok(true);
        };
        let age_ms = self.began_ms - store.state.read_ms;
        let configs = TopicConfigs::fetch(&self.lookup.log.cluster, &self.lookup.topic).await?;
        self.has_all_tombstones = configs.number::<i64>("delete.retention.ms") > Some(age_ms);
        Ok(self.has_all_tombstones)
    }
}

/// Whether a partition still has what a store has read of it.
async fn continues(log: &Log, partition: i32, progress: &Progress, high: i64) -> Result<bool> {
    let position = progress.position;
    if let Some(epoch) = progress.epoch
        && end_of_epoch(&log.cluster, &(log.topic.clone(), partition), epoch).await?.end_offset
            < position.next
    {
        return Ok(false);
    }
    let firsts = log.offsets(vec![partition], EARLIEST, ReadUncommitted).await?;
    let start = firsts.get(&partition).copied().unwrap_or(0);
    let gaps = Gaps::default();
    let now = checkpoint::Log {
        partition,
        start,
        high_watermark: high,
        is_same_topic: true,
        gaps: &gaps,
    };
    let mut found = None;
    if let Some(offset) = position.offset_to_read(&now) {
        let record = log.read_at(vec![(partition, offset)]).await?.pop();
        found = Some(record.map_or(Found::Hole(None), |it| {
            Found::Record(Fingerprint::new(
                offset,
                it.timestamp,
                it.key.as_deref(),
                it.value.as_deref(),
            ))
        }));
    }
    let verdict = position.verdict(&now, found);
    Ok(position.next <= high && (verdict.continues() || verdict == Verdict::Expired))
}
