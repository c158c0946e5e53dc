//! Reads topics for a query without a group, and merges their partitions by time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use budget::{Account, Reservation};
use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, Record, TopicPartition,
};
use sorting::{CollectMap as _, SharedSort as _};
use sql::InputRecord;
use system_topics::commit_marks::EPOCH_HEADER;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::error::{ApiError, Result};
use crate::facts;
use crate::topic_watch::{TopicState, TopicWatch};

/// One fetch response, and the part of one partition. The merge holds a part of each partition.
const FETCH_BYTES_MAX: i32 = 2 << 20;
const PARTITION_BYTES_MAX: i32 = 256 << 10;
/// How long a backlog may make no progress.
const STALL_MAX: Duration = Duration::from_secs(60);
/// How often a query looks whether its topics still exist, and whether they have new partitions.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The pause before a broker is asked again for a partition that another has reported.
const METADATA_PAUSE: Duration = Duration::from_millis(100);

/// Where a topic is read from.
#[derive(Clone, Copy)]
pub(crate) enum Start {
    Beginning,
    End,
}

/// The records of a topic up to a logical time.
#[derive(Clone)]
pub(crate) struct Bound {
    /// By partition. Further partitions have no such records.
    pub(crate) ends: Vec<i64>,
    /// For a view: each partition ends before its first record of a later epoch.
    pub(crate) epoch: Option<i64>,
}

impl Bound {
    pub(crate) fn end(&self, partition: i32) -> i64 {
        self.ends.get(partition as usize).copied().unwrap_or(0)
    }

    /// Whether the value of a record's [`EPOCH_HEADER`] is after an epoch.
    pub(crate) fn is_later(label: Option<&[u8]>, epoch: i64) -> bool {
        label.and_then(|it| str::from_utf8(it).ok()?.parse::<i64>().ok()) > Some(epoch)
    }
}

/// The smallest is read first: a time, and what decides a tie.
type Order = (i64, bool);

/// When the end offsets are listed again. A partition may have older records than those that have
/// arrived from another, so it is passed only at an end that was listed after their arrival.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Never,
    AfterRecords,
    /// Also without records, to prove that the input is idle.
    Always,
}

/// `T` is a decoded record.
pub(crate) struct Feed<T = InputRecord> {
    pub(super) listing: Listing,
    /// The wall-clock time before the end offsets were last listed.
    pub(super) listed_ms: i64,
    /// A wall-clock time, and the high watermarks after it by index. Unlike the stable ends, they
    /// cover what an open transaction holds back.
    probe: (i64, Vec<(usize, i64)>),
    /// For listing offsets, which must not wait behind a fetch.
    cluster: Cluster,
    isolation: Isolation,
    env: env::Env,
    topics: TopicWatch,
    /// When the topics were last looked up.
    checked: env::Instant,
    consumer: Consumer,
    partitions: Vec<Partition<T>>,
    indexes: BTreeMap<TopicPartition, usize>,
    /// The partitions that have a head.
    heads: BinaryHeap<Reverse<(Order, usize)>>,
    /// The partitions that have queued records, but no head yet.
    undecoded: Vec<usize>,
    /// Partitions with a backlog and an empty queue. Their next record may be the oldest.
    starved: usize,
    /// Whether it ends at the partitions' end offsets of the start.
    is_bounded: bool,
    /// Present if the ends are [`Bound`]s: the partitions whose next record is beyond theirs.
    parked: Option<Vec<usize>>,
    /// How long a backlog has been waited for in vain.
    stalled: Duration,
    /// For the queued records.
    memory: Reservation,
}

struct Partition<T> {
    id: TopicPartition,
    topic: Arc<str>,
    queue: VecDeque<Record>,
    /// The record before the queued ones.
    head: Option<T>,
    /// The offset after the queued records.
    next: i64,
    /// The end offset when it was last listed.
    end: i64,
    /// That of its [`Bound`].
    epoch: Option<i64>,
    /// About the memory of the records that were queued since the queue was empty. They share buffers.
    bytes: usize,
}

impl<T> Partition<T> {
    fn new(id: TopicPartition, next: i64, end: i64) -> Self {
        let (topic, queue) = (Arc::from(&*id.0), VecDeque::new());
        Self { id, topic, queue, head: None, next, end, epoch: None, bytes: 0 }
    }

    fn is_empty(&self) -> bool {
        self.head.is_none() && self.queue.is_empty()
    }

    fn is_starved(&self) -> bool {
        self.is_empty() && self.next < self.end
    }

    fn is_at_bound(&self) -> bool {
        let Some(record) = self.queue.front() else { return false };
        let is_later = |epoch| Bound::is_later(last_header(record, EPOCH_HEADER), epoch);
        record.offset >= self.end || self.epoch.is_some_and(is_later)
    }

    fn dequeue(&mut self) -> Option<InputRecord> {
        let record = self.queue.pop_front()?;
        if self.queue.is_empty() {
            (self.queue, self.bytes) = (VecDeque::new(), 0);
        }
        Some(input_record(&self.topic, self.id.1, record))
    }
}

fn bytes_of(record: &Record) -> usize {
    let headers = record
        .headers
        .iter()
        .map(|it| size_of_val(it) + it.value.as_ref().map_or(0, |it| it.len()));
    let parts = [&record.key, &record.value].into_iter().flatten().map(|it| it.len());
    size_of::<Record>() + headers.chain(parts).sum::<usize>()
}

pub(crate) fn input_record(topic: &Arc<str>, partition: i32, record: Record) -> InputRecord {
    let Record { offset, timestamp, key, value, headers } = record;
    let headers = headers
        .into_iter()
        .map(|it| (String::from_utf8_lossy(&it.key).into_owned(), it.value))
        .collect();
    InputRecord { topic: Arc::clone(topic), partition, offset, timestamp, key, value, headers }
}

pub(crate) fn last_header<'a>(record: &'a Record, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().rfind(|it| *it.key == *name.as_bytes())?.value.as_deref()
}

impl Feed {
    /// Returns a topic's records only up to a bound, until the next call. All topics need one then.
    pub(crate) async fn set_bound(&mut self, topic: &str, bound: &Bound) -> Result<()> {
        let deadline = self.env.now() + STALL_MAX;
        while self.partition_count(topic) < bound.ends.len() {
            if self.env.now() > deadline {
                return Err(ApiError::server(format!("Timed out: {topic} lacks a partition")));
            }
            self.env.sleep(METADATA_PAUSE).await;
            self.check_topics().await?;
        }
        self.undecoded.append(self.parked.get_or_insert_default());
        for partition in self.partitions.iter_mut().filter(|it| *it.topic == *topic) {
            (partition.end, partition.epoch) = (bound.end(partition.id.1), bound.epoch);
        }
        self.starved = self.partitions.iter().filter(|it| it.is_starved()).count();
        Ok(())
    }

    /// Returns the next record by timestamp, or `None` if [`fill`](Self::fill) must be called first.
    pub(crate) fn pop(&mut self) -> Option<InputRecord> {
        let Ok(record) = self.pop_decoded::<Infallible>(|it| Ok(Some(((it.timestamp, false), it))));
        record
    }
}

impl<T> Feed<T> {
    /// Fixes the start offsets, so that every record produced after this returns is read.
    pub(crate) async fn open(
        cluster: &Cluster,
        topics: &[(&str, Start)],
        (is_bounded, isolation): (bool, Isolation),
        account: &Account,
    ) -> Result<Self> {
        let mut starts = BTreeMap::new();
        let mut watch = TopicWatch::new(cluster, topics.iter().map(|(topic, _)| *topic));
        for ((topic, state), (_, start)) in watch.check().await.into_iter().zip(topics) {
            let count = match state {
                TopicState::Present { partitions } => Some(partitions),
                _ => facts::layout(cluster, &topic).await?.map(|(count, _)| count),
            };
            let missing = || ApiError::statement(format!("Kafka topic does not exist: {topic}"));
            starts.extend(
                (0..count.ok_or_else(missing)?).map(|index| ((topic.clone(), index), *start)),
            );
        }
        let listed_ms = cluster.env().clock().wall_ms();
        let firsts = offsets(cluster, &starts, (EARLIEST, isolation)).await?;
        let ends = offsets(cluster, &starts, (LATEST, isolation)).await?;
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation,
            may_create_topics: false,
            fetch_bytes_max: FETCH_BYTES_MAX,
            partition_bytes_max: PARTITION_BYTES_MAX,
            ..ConsumerConfig::default()
        };
        let mut consumer = Consumer::long_lived(cluster, config);
        let mut partitions = Vec::new();
        for (((id, start), first), end) in starts.into_iter().zip(firsts).zip(ends) {
            let next = match start {
                Start::Beginning => first,
                Start::End => end,
            };
            if next < end || !is_bounded {
                partitions.push(Partition::new(id, next, end));
            }
        }
        partitions
            .shared_sort_by_key(|it| topics.iter().position(|(topic, _)| **topic == *it.topic));
        consumer.assign(&partitions.iter().map(|it| it.id.clone()).collect::<Vec<_>>());
        partitions.iter().for_each(|it| consumer.seek(&it.id, it.next));
        Ok(Self {
            listing: Listing::Never,
            listed_ms,
            probe: (0, Vec::new()),
            cluster: cluster.separate(),
            isolation,
            undecoded: Vec::new(),
            env: cluster.env().clone(),
            topics: watch,
            checked: cluster.env().now(),
            consumer,
            indexes: partitions
                .iter()
                .enumerate()
                .map(|(index, it)| (it.id.clone(), index))
                .collect_map(),
            heads: BinaryHeap::new(),
            starved: partitions.iter().filter(|it| it.is_starved()).count(),
            partitions,
            is_bounded,
            parked: None,
            stalled: Duration::ZERO,
            memory: account.reservation(),
        })
    }

    /// Whether every record up to the listed end offsets was returned.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.starved == 0 && self.heads.is_empty() && self.undecoded.is_empty()
    }

    /// Returns a wall-clock time such that every record from before it was returned.
    pub(crate) fn complete_ms(&self) -> Option<i64> {
        let is_read = self.probe.1.iter().all(|(index, end)| {
            let it = &self.partitions[*index];
            // A view is complete at each of its epochs.
            it.epoch.is_some() || it.queue.front().map_or(it.next, |first| first.offset) >= *end
        });
        (is_read && self.is_caught_up()).then_some(self.probe.0)
    }

    /// Lists the high watermarks again if they are from before a time that has come.
    pub(crate) async fn cover(&mut self, time_ms: i64) -> Result<()> {
        let now_ms = self.env.clock().wall_ms();
        if self.probe.0 < time_ms && time_ms <= now_ms {
            self.check_topics().await?;
            let high = (LATEST, Isolation::ReadUncommitted);
            let ends = offsets(&self.cluster, &self.indexes, high).await?;
            self.probe = (now_ms, self.indexes.values().copied().zip(ends).collect());
        }
        Ok(())
    }

    pub(crate) fn partition_count(&self, topic: &str) -> usize {
        self.partitions.iter().filter(|it| *it.topic == *topic).count()
    }

    /// As [`pop`](Feed::pop), in the order that `decode` gives. It returns `None` to skip a record.
    pub(super) fn pop_decoded<E>(
        &mut self,
        mut decode: impl FnMut(InputRecord) -> Result<Option<(Order, T)>, E>,
    ) -> Result<Option<T>, E> {
        while let Some(index) = self.undecoded.pop() {
            let partition = &mut self.partitions[index];
            if let Some(parked) = self.parked.as_mut().filter(|_| partition.is_at_bound()) {
                parked.push(index);
                continue;
            }
            match partition.dequeue().map(&mut decode).transpose()?.flatten() {
                Some((order, head)) => {
                    partition.head = Some(head);
                    self.heads.push(Reverse((order, index)));
                }
                None => self.request_head(index),
            }
        }
        if self.starved > 0 {
            return Ok(None);
        }
        let Some(Reverse((_, index))) = self.heads.pop() else { return Ok(None) };
        let head = self.partitions[index].head.take();
        self.request_head(index);
        Ok(head)
    }

    fn request_head(&mut self, index: usize) {
        let partition = &self.partitions[index];
        if partition.is_empty() {
            self.starved += usize::from(partition.is_starved());
            self.consumer.resume(&partition.id);
        } else {
            self.undecoded.push(index);
        }
    }

    async fn list_ends(&mut self) -> Result<()> {
        self.listed_ms = self.env.clock().wall_ms();
        let ends = offsets(&self.cluster, &self.indexes, (LATEST, self.isolation)).await;
        if ends.is_err() {
            self.check_topics().await?;
        }
        for (index, end) in self.indexes.values().zip(ends?) {
            self.partitions[*index].end = end;
        }
        Ok(())
    }

    /// Fails if a topic was deleted. New partitions are read from their beginning.
    async fn check_topics(&mut self) -> Result<()> {
        for (topic, state) in self.topics.check().await {
            let count = match state {
                TopicState::Missing | TopicState::Recreated => {
                    return Err(ApiError::statement(format!("The topic {topic} was deleted")));
                }
                TopicState::Present { partitions } if !self.is_bounded => partitions,
                _ => 0,
            };
            for id in (0..count).map(|index| (topic.clone(), index)) {
                if !self.indexes.contains_key(&id) {
                    self.consumer.add_partitions(std::slice::from_ref(&id));
                    self.indexes.insert(id.clone(), self.partitions.len());
                    self.partitions.push(Partition::new(id, 0, 0));
                }
            }
        }
        Ok(())
    }

    /// Notices deleted topics and new partitions.
    pub(crate) async fn check_if_due(&mut self) -> Result<()> {
        if self.env.now().saturating_duration_since(self.checked) > CHECK_INTERVAL {
            self.checked = self.env.now();
            self.check_topics().await?;
        }
        Ok(())
    }

    /// Waits for more records, at most for `timeout`.
    pub(crate) async fn fill(&mut self, timeout: Duration) -> Result<()> {
        let began = self.env.now();
        self.check_if_due().await?;
        let polled = self.consumer.poll_partitions(timeout).await?;
        self.stalled += self.env.now().saturating_duration_since(began);
        if !polled.is_empty() || self.starved == 0 {
            self.stalled = Duration::ZERO;
        }
        let is_merging = self.listing == Listing::AfterRecords && self.partitions.len() > 1;
        if self.listing == Listing::Always || (is_merging && !polled.is_empty()) {
            self.list_ends().await?;
        }
        for mut batch in polled {
            let Some(&index) = self.indexes.get(&batch.partition) else { continue };
            let partition = &mut self.partitions[index];
            if self.is_bounded {
                batch.records.retain(|record| record.offset < partition.end);
            }
            if !batch.records.is_empty() {
                self.undecoded.extend(partition.is_empty().then_some(index));
                // A partition at its bound fetches once more. If it were paused, its next records would
                // wait for the end of a fetch of the idle ones.
                if self.parked.is_none() || !partition.is_empty() {
                    self.consumer.pause(&partition.id);
                }
            }
            partition.bytes += batch.records.iter().map(bytes_of).sum::<usize>();
            partition.queue.extend(batch.records);
        }
        let bytes = self.partitions.iter().map(|it| it.bytes).sum();
        if bytes > FETCH_BYTES_MAX as usize {
            self.memory.try_resize(bytes)?;
        } else if bytes != self.memory.bytes() {
            // A full pool must not end a query that only follows its topics.
            self.memory.resize_anyway(bytes);
        }
        for partition in &mut self.partitions {
            // The position also moves when retention has deleted the rest of a backlog.
            let next = self.consumer.position(&partition.id).unwrap_or(partition.next);
            if next > partition.next {
                self.stalled = Duration::ZERO;
            }
            partition.next = next;
            if self.is_bounded && partition.next >= partition.end {
                self.consumer.release(&partition.id);
            }
        }
        self.starved = self.partitions.iter().filter(|it| it.is_starved()).count();
        if self.stalled > STALL_MAX {
            return Err(ApiError::server(
                "Timed out: a partition of the query's topics is unavailable",
            ));
        }
        Ok(())
    }
}

/// The offsets of the partitions, in their order.
pub(crate) async fn offsets(
    cluster: &Cluster,
    partitions: &BTreeMap<TopicPartition, impl Sync>,
    (timestamp, isolation): (i64, Isolation),
) -> Result<Vec<i64>> {
    let admin = Admin::new(cluster);
    let list = || async {
        let asked = partitions.keys().map(|id| (id.clone(), timestamp)).collect();
        let found = admin.list_offsets(asked, isolation == Isolation::ReadCommitted).await?;
        found.into_values().map(|result| Ok(result?.offset)).collect()
    };
    Ok(cluster.retrying(list).await?)
}
