//! Reads the record batches of many partitions up to their end offsets, as the logs have them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use budget::Reservation;
use bytes::Bytes;
use client_core::raw_fetch::{self, ReadError};
use client_core::{
    BoxFuture, BufferPool, Cluster, ClusterSnapshot, Partitions, ReadReplicas, Redirect, check,
};
use futures_util::future::join_all;
use sorting::SharedSort as _;
use tier::read_failure;
use wire::messages::{FetchRequest, FetchResponse};
use wire::offset_spec::EARLIEST;
use wire::{ErrorCode, Str, Uuid};

use crate::brokers::{self, RETRY_FOR, Retry};
use crate::{Error, Progress};

const RESPONSE_BYTES: i32 = 16 << 20;
/// The size of a chunk, unless one batch is larger.
const PARTITION_BYTES: i32 = 4 << 20;
const PARTITIONS_PER_REQUEST: usize = 1_000;
/// Outlasts a failover, and the time after which a broker explains why a remote read fails.
const SKIP_AFTER: Duration = Duration::from_secs(35);

/// What is left to read of a partition.
#[derive(Clone, Debug)]
pub(crate) struct Cursor {
    pub(crate) topic: Str,
    pub(crate) topic_id: Uuid,
    pub(crate) index: i32,
    pub(crate) offset: i64,
    pub(crate) end: i64,
    /// If earlier records were read before: the leader epoch of the last one, until it is confirmed.
    pub(crate) last_epoch: Option<i32>,
}

#[derive(Debug)]
pub(crate) enum Event {
    Batches(Run),
    /// What was read before does not count: the log was truncated, or starts above it now.
    StartsAt(i64),
    /// All records below the end have been read.
    Finished,
}

/// Whole batches whose checksums are right.
#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) bytes: Bytes,
    /// The offset after the last one.
    pub(crate) end: i64,
    pub(crate) last_epoch: i32,
    pub(crate) max_timestamp: i64,
    pub(crate) has_transactions: bool,
}

/// The receiver of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Replica {
    broker: i32,
    is_follower: bool,
}

/// The partitions of a request, by topic ID and index.
type Keys<K> = BTreeMap<(Uuid, i32), K>;

/// Reads partitions, each under a key of the caller's.
pub(crate) struct Reader<K> {
    cluster: Cluster,
    cursors: BTreeMap<K, Cursor>,
    layout: Option<ClusterSnapshot>,
    replicas: ReadReplicas<K>,
    retry: Retry,
    /// Whether a topic that cannot be read is skipped, instead of being an error.
    skips: bool,
    partition_bytes: i32,
    buffers: Option<BufferPool>,
    /// For the batches of the last round, and for the caller's copy of them.
    memory: Reservation,
    /// How many requests have been sent.
    requests: usize,
    /// The partitions that made no progress in the last round, with their errors.
    stalled: BTreeMap<K, Option<Error>>,
    /// The skipped topics, with the reasons.
    pub(crate) failed: BTreeMap<Str, String>,
    /// The brokers that batches came from.
    pub(crate) sources: BTreeSet<i32>,
}

impl<K: Copy + Ord> Reader<K> {
    pub(crate) fn new(cluster: &Cluster, cursors: BTreeMap<K, Cursor>) -> Self {
        let retry = Retry::new(cluster.env(), RETRY_FOR);
        Reader {
            cluster: cluster.clone(),
            cursors,
            layout: None,
            replicas: ReadReplicas::new(Str::new()),
            retry,
            skips: false,
            partition_bytes: PARTITION_BYTES,
            buffers: None,
            memory: env::current_account().reservation(),
            requests: 0,
            stalled: BTreeMap::new(),
            failed: BTreeMap::new(),
            sources: BTreeSet::new(),
        }
    }

    pub(crate) fn skipping_failures(self) -> Self {
        Reader { skips: true, ..self }
    }

    /// Fetches less of each partition at a time, for a caller that may [stop](Self::stop) early.
    pub(crate) fn limited_to(self, partition_bytes: i32) -> Self {
        Reader { partition_bytes, ..self }
    }

    /// Reads large responses into these buffers, for a caller that does not keep the batches.
    pub(crate) fn use_buffers(&mut self, buffers: &BufferPool) {
        self.buffers = Some(buffers.clone());
    }

    /// Begins with the leaders of a recent layout, and asks for them only after an error.
    pub(crate) fn use_layout(&mut self, layout: &ClusterSnapshot) {
        let mut own = ClusterSnapshot::default();
        for name in self.topics() {
            own.topics.extend(layout.topics.get(&name).map(|topic| (name, topic.clone())));
        }
        self.layout = Some(own);
    }

    fn topics(&self) -> BTreeSet<Str> {
        self.cursors.values().map(|cursor| cursor.topic.clone()).collect()
    }

    pub(crate) fn stop(&mut self, key: &K) {
        self.cursors.remove(key);
    }

    /// Reads from followers in the client's rack, until one of them fails.
    pub(crate) fn use_followers(&mut self) {
        self.replicas = ReadReplicas::new(self.cluster.config().rack.clone());
    }

    /// Fetches from all brokers once, or until something happens. Empty when all is read.
    pub(crate) async fn next(&mut self) -> Result<Vec<(K, Event)>, Error> {
        self.next_reporting(&Progress::default()).await
    }

    /// Like [`Reader::next`], and reports what it waits for.
    pub(crate) async fn next_reporting(
        &mut self,
        progress: &Progress,
    ) -> Result<Vec<(K, Event)>, Error> {
        let (mut events, mut since) = (Vec::new(), self.cluster.env().now());
        while events.is_empty() && !self.cursors.is_empty() {
            let error = match self.round(&mut events).await {
                // A topic that is gone does not come back.
                Err(error @ Error::Interrupted(_)) => return Err(error),
                Err(error) => Some(error),
                Ok(()) => {
                    let now = self.cluster.env().now();
                    let is_overdue = events.is_empty() && now - since >= SKIP_AFTER;
                    since = if is_overdue { now } else { since };
                    self.settle(is_overdue)?
                }
            };
            match error.filter(|_| events.is_empty()) {
                Some(error) => {
                    progress.doing(format!("retrying: {error}"));
                    self.retry.after(error).await?;
                }
                None => self.retry.progressed(),
            }
        }
        let sizes = events.iter().map(|(_, event)| match event {
            Event::Batches(run) => run.bytes.len(),
            Event::StartsAt(_) | Event::Finished => 0,
        });
        // A backup does not wait for memory, since it would fall behind. The pool's size bounds a round.
        self.memory.resize_anyway(2 * sizes.sum::<usize>());
        Ok(events)
    }

    /// Takes as many replicas as half of the account has room for, in turn.
    fn next_replicas(&mut self, all: BTreeMap<Replica, Keys<K>>) -> Vec<(Replica, Keys<K>)> {
        let fitting = (self.memory.account().limit() / 2 / (2 * RESPONSE_BYTES as usize)).max(1);
        let mut replicas = Vec::from_iter(all);
        if replicas.len() > fitting {
            let first = self.requests % replicas.len();
            replicas.rotate_left(first);
            replicas.truncate(fitting);
        }
        self.requests += replicas.len();
        replicas
    }

    /// Gives up on the stalled partitions whose errors last, and returns an error to retry.
    fn settle(&mut self, is_overdue: bool) -> Result<Option<Error>, Error> {
        let (mut stalled, mut first) = (Vec::from_iter(std::mem::take(&mut self.stalled)), None);
        stalled.shared_sort_by_key(|(_, error)| error.is_none());
        for (key, error) in stalled {
            let Some(Cursor { topic, index, offset, .. }) = self.cursors.get(&key).cloned() else {
                continue;
            };
            if error.is_some() {
                self.layout = None;
            }
            let error = error.unwrap_or_else(|| {
                Error::Interrupted(format!("{topic}-{index} returns no records at offset {offset}"))
            });
            if self.skips && (is_overdue || !error.is_transient()) {
                self.cursors.retain(|_, cursor| cursor.topic != topic);
                self.failed.insert(topic, error.to_string());
            } else if error.is_transient() {
                first.get_or_insert(error);
            } else {
                return Err(error);
            }
        }
        Ok(first)
    }

    /// Goes on after the error of one partition or broker, which it notes in `stalled`.
    async fn round(&mut self, events: &mut Vec<(K, Event)>) -> Result<(), Error> {
        let all = self.by_replica().await?;
        let led = self.next_replicas(all);
        let fetches: Vec<_> = (led.iter())
            .map(|(replica, keys)| {
                fetch_into(&self.cluster, replica.broker, self.request(keys), self.buffers.as_ref())
            })
            .collect();
        for (response, (replica, keys)) in join_all(fetches).await.into_iter().zip(led) {
            if replica.is_follower {
                self.take_from_follower(replica.broker, &keys, response, events);
                continue;
            }
            let topics = match response {
                Ok(response) => response.responses,
                Err(error) => {
                    self.blame(keys.into_values().collect(), &error);
                    continue;
                }
            };
            self.sources.insert(replica.broker);
            self.stalled.extend(keys.values().map(|key| (*key, None)));
            for topic in topics {
                for data in topic.partitions {
                    let Some(key) = keys.get(&(topic.topic_id, data.partition_index)) else {
                        continue;
                    };
                    let before = events.len();
                    let taken = match raw_fetch::read(&data) {
                        Ok(bytes) => self.take_batches(*key, bytes, events),
                        Err(ReadError::Failed(error)) => Err(Error::about(self.name(key), error)),
                        Err(ReadError::Diverged | ReadError::OutOfRange) => {
                            self.restart(*key, events).await
                        }
                        Err(ReadError::Redirected(broker)) => {
                            self.redirect(*key, broker, data.high_watermark);
                            continue;
                        }
                    };
                    match taken {
                        Err(error @ Error::Interrupted(_)) => return Err(error),
                        Ok(()) if events.len() > before => self.stalled.remove(key),
                        taken => self.stalled.insert(*key, taken.err()),
                    };
                }
            }
        }
        Ok(())
    }

    fn name(&self, key: &K) -> String {
        self.cursors.get(key).map(|it| format!("{}-{}", it.topic, it.index)).unwrap_or_default()
    }

    fn leader_epoch(&self, key: &K) -> Option<i32> {
        let cursor = self.cursors.get(key)?;
        Some(self.layout.as_ref()?.leader(&cursor.topic, cursor.index)?.1)
    }

    fn request(&self, keys: &Keys<K>) -> FetchRequest {
        let mut request =
            request(keys.values().map(|key| &self.cursors[key]), self.partition_bytes);
        request.rack_id = self.replicas.rack(self.cluster.env().now());
        if !request.rack_id.is_empty() {
            // A former leader, or a follower of one, has to reject the request.
            let positions = request.topics.iter_mut().flat_map(|it| &mut it.partitions);
            for (position, key) in positions.zip(keys.values()) {
                position.current_leader_epoch = self.leader_epoch(key).unwrap_or(-1);
            }
        }
        request
    }

    fn redirect(&mut self, key: K, broker: i32, high_watermark: i64) {
        let leader_epoch = self.leader_epoch(&key).unwrap_or(-1);
        let redirect = Redirect { broker, leader_epoch, high_watermark };
        self.replicas.redirect(key, redirect, self.cluster.env().now());
        self.stalled.remove(&key);
    }

    /// After an error, a truncation or a response without progress, the leaders serve the rest.
    fn take_from_follower(
        &mut self,
        broker: i32,
        keys: &Keys<K>,
        response: Result<FetchResponse, Error>,
        events: &mut Vec<(K, Event)>,
    ) {
        let (before, mut has_failed) = (events.len(), false);
        for topic in response.map(|it| it.responses).unwrap_or_default() {
            for data in topic.partitions {
                let Some(key) = keys.get(&(topic.topic_id, data.partition_index)) else { continue };
                has_failed |= !raw_fetch::read(&data)
                    .is_ok_and(|bytes| self.take_batches(*key, bytes, events).is_ok());
            }
        }
        let has_progressed = events.len() > before;
        self.sources.extend(has_progressed.then_some(broker));
        if has_failed || !has_progressed {
            self.replicas = ReadReplicas::new(Str::new());
        }
    }

    /// Notes the error of a request for the partition that it names, or else for all of them.
    fn blame(&mut self, keys: Vec<K>, error: &Error) {
        let text = error.to_string();
        let named =
            keys.iter().copied().find(|key| text.contains(&format!(" {} ", self.name(key))));
        let keys = named.map_or(keys, |key| vec![key]);
        self.stalled.extend(keys.into_iter().map(|key| (key, Some(error.clone()))));
    }

    async fn by_replica(&mut self) -> Result<BTreeMap<Replica, Keys<K>>, Error> {
        let layout = match &self.layout {
            Some(layout) => layout,
            None => self.layout.insert(brokers::layout_of(&self.cluster, self.topics()).await?),
        };
        let mut led = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (key, Cursor { topic, topic_id, index, .. }) in &self.cursors {
            let error = layout.errors.get(topic);
            if error.is_none() && layout.topics.get(topic).is_none_or(|it| it.id != *topic_id) {
                return Err(Error::Interrupted(format!(
                    "topic {topic} was deleted while it was read"
                )));
            }
            let Some(leader) = layout.leader_of_same(topic, *topic_id, *index) else {
                let error = error.cloned().unwrap_or_else(|| {
                    client_core::Error::refused(ErrorCode::LeaderNotAvailable.code(), None)
                });
                self.stalled.insert(*key, Some(Error::about(format!("{topic}-{index}"), error)));
                continue;
            };
            let follower = layout
                .leader(topic, *index)
                .and_then(|(_, epoch)| self.replicas.follower(key, epoch));
            let replica =
                Replica { broker: follower.unwrap_or(leader), is_follower: follower.is_some() };
            let keys = led.entry(replica).or_default();
            if keys.len() < PARTITIONS_PER_REQUEST {
                keys.insert((*topic_id, *index), *key);
            }
        }
        Ok(led)
    }

    /// Reads a partition again from its log start offset.
    async fn restart(&mut self, key: K, events: &mut Vec<(K, Event)>) -> Result<(), Error> {
        let name = self.name(&key);
        let Some(cursor) = self.cursors.get_mut(&key) else { return Ok(()) };
        let partition = vec![(cursor.topic.clone(), cursor.index)];
        let start = brokers::offsets(&self.cluster, partition, EARLIEST).await?;
        let start = start.into_values().next().unwrap_or_default().min(cursor.end);
        if start <= cursor.offset && cursor.last_epoch.is_none() {
            return Err(Error::Interrupted(format!("{name} was truncated while it was read")));
        }
        (cursor.offset, cursor.last_epoch) = (start, None);
        events.push((key, Event::StartsAt(start)));
        self.finish_at_end(key, events);
        Ok(())
    }

    /// An error leaves the cursor as it was, so another replica can continue there.
    fn take_batches(
        &mut self,
        key: K,
        bytes: Bytes,
        events: &mut Vec<(K, Event)>,
    ) -> Result<(), Error> {
        let name = self.name(&key);
        let Some(cursor) = self.cursors.get_mut(&key) else { return Ok(()) };
        let mut next = Cursor { last_epoch: None, ..cursor.clone() };
        let run = next.advance(bytes).map_err(|error| {
            Error::Rejected(format!("{name} is corrupt at offset {}: {error}", next.offset))
        })?;
        *cursor = next;
        events.extend(run.map(|run| (key, Event::Batches(run))));
        self.finish_at_end(key, events);
        Ok(())
    }

    fn finish_at_end(&mut self, key: K, events: &mut Vec<(K, Event)>) {
        if self.cursors.get(&key).is_some_and(|it| it.offset >= it.end) {
            self.cursors.remove(&key);
            events.push((key, Event::Finished));
        }
    }
}

impl Cursor {
    /// Moves past the whole batches that lie below the end, and returns them.
    fn advance(&mut self, bytes: Bytes) -> Result<Option<Run>, records::Error> {
        let (mut run, mut size) = (Run { max_timestamp: -1, ..Run::default() }, 0);
        for batch in records::batches(&bytes) {
            let batch = batch?;
            if batch.next_offset() > self.end {
                self.offset = self.end;
                break;
            }
            batch.verify_crc()?;
            if batch.next_offset() <= self.offset {
                return Err(records::Error::Record("a batch is out of order"));
            }
            size += batch.size();
            (self.offset, run.end) = (batch.next_offset(), batch.next_offset());
            run.last_epoch = batch.partition_leader_epoch();
            run.max_timestamp = run.max_timestamp.max(batch.max_timestamp());
            run.has_transactions |= batch.is_transactional();
        }
        Ok((size > 0).then(|| Run { bytes: bytes.slice(..size), ..run }))
    }
}

/// The cursors of a topic follow each other.
fn request<'a>(cursors: impl Iterator<Item = &'a Cursor>, partition_bytes: i32) -> FetchRequest {
    let mut request = empty_request(RESPONSE_BYTES);
    for cursor in cursors {
        let max_bytes = if cursor.offset < cursor.end { partition_bytes } else { 1 };
        let mut position = raw_fetch::position(cursor.index, cursor.offset, max_bytes);
        position.last_fetched_epoch = cursor.last_epoch.unwrap_or(-1);
        raw_fetch::add(&mut request, Str::new(), cursor.topic_id, position);
    }
    request
}

pub(crate) fn empty_request(max_bytes: i32) -> FetchRequest {
    let unknown_tagged_fields = read_failure::to_tags("");
    // The wait is for records that a broker has to load from tiered storage.
    FetchRequest { max_bytes, unknown_tagged_fields, ..raw_fetch::request(100) }
}

pub(crate) async fn fetch(
    cluster: &Cluster,
    leader: i32,
    request: FetchRequest,
) -> Result<FetchResponse, Error> {
    fetch_into(cluster, leader, request, None).await
}

async fn fetch_into(
    cluster: &Cluster,
    broker: i32,
    request: FetchRequest,
    buffers: Option<&BufferPool>,
) -> Result<FetchResponse, Error> {
    let connection = cluster.broker(broker).await?;
    let response = match buffers {
        Some(buffers) => connection.call_pooled(&request, buffers).await?,
        None => connection.call(&request).await?,
    };
    check(response.error_code, None)?;
    match read_failure::from_tags(&response.unknown_tagged_fields) {
        Some(reason) => Err(Error::Rejected(reason)),
        None => Ok(response),
    }
}

/// Asks the leaders why a consumer does not get the records at these offsets. There is an answer if
/// tiered storage cannot serve one of them, and waiting is in vain.
pub fn why_unreadable(
    cluster: &Cluster,
    offsets: Partitions<i64>,
) -> BoxFuture<'_, Option<String>> {
    Box::pin(async move {
        let names: BTreeSet<Str> = offsets.keys().map(|(topic, _)| topic.clone()).collect();
        let layout = brokers::snapshot(cluster, Some(&Vec::from_iter(names))).await.ok()?;
        let mut led = BTreeMap::<i32, Vec<Cursor>>::new();
        for ((topic, index), offset) in offsets {
            let topic_id = layout.topics.get(&topic)?.id;
            let Some(leader) = layout.leader_of_same(&topic, topic_id, index) else { continue };
            let cursor = Cursor { topic, topic_id, index, offset, end: offset, last_epoch: None };
            led.entry(leader).or_default().push(cursor);
        }
        for (leader, cursors) in led {
            if let Err(Error::Rejected(reason)) =
                fetch(cluster, leader, request(cursors.iter(), PARTITION_BYTES)).await
            {
                return Some(reason);
            }
        }
        None
    })
}
