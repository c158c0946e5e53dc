//! Reads topics for a query without a group, and merges their partitions by time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, Record, Search,
    TopicPartition,
};
use sorting::{CollectMap as _, SharedSort as _};
use sql::table::RecordFilter;
use sql::{InputRecord, SAMPLE_RECORDS};
use system_topics::commit_marks::EPOCH_HEADER;
use wire::offset_spec::{EARLIEST, LATEST};

use crate::error::{ApiError, Result};
use crate::facts;
use crate::topic_watch::{TopicState, TopicWatch};

/// One fetch response, and the part of one partition. They bound a query's memory.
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
    /// This many offsets before the end of each partition.
    Last(i64),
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

/// The partitions in which a scan is continued.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    All,
    Compacted,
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
    /// Present for a scan: the partitions in which it has met compaction.
    pub(crate) compacted: Option<BTreeSet<usize>>,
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
}

impl<T> Partition<T> {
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
        Some(input_record(&self.topic, self.id.1, self.queue.pop_front()?))
    }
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
    /// That of a bounded feed must have been stable when the feed was opened.
    pub(crate) async fn set_bound(&mut self, topic: &str, bound: &Bound) -> Result<()> {
        let deadline = self.env.now() + STALL_MAX;
        while !self.is_bounded && self.partition_count(topic) < bound.ends.len() {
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

    /// Leaves out the partitions and offsets that a filter excludes. The feed must be bounded, and
    /// not read yet.
    pub(crate) async fn narrow(&mut self, filter: &RecordFilter) -> Result<()> {
        let firsts = match filter.since_ms() {
            Some(ms) => offsets(&self.cluster, &self.indexes, (ms, self.isolation)).await?,
            None => vec![0; self.indexes.len()],
        };
        let (numbers, wanted) = (filter.partitions(), filter.offsets());
        for (index, first) in self.indexes.values().zip(firsts) {
            let partition = &mut self.partitions[*index];
            let next = partition.next.max(first).max(*wanted.start());
            let end = partition.end.min(wanted.end().saturating_add(1));
            // The first offset is negative if all records are older.
            if first >= 0 && next < end && numbers.contains(&i64::from(partition.id.1)) {
                (partition.next, partition.end) = (next, end);
                self.consumer.seek(&partition.id, next);
            } else {
                partition.next = partition.end;
                self.consumer.release(&partition.id);
            }
        }
        self.starved = self.partitions.iter().filter(|it| it.is_starved()).count();
        Ok(())
    }

    /// Lets the brokers leave out the records of other keys, unless the scan needs those to notice
    /// compaction or the end of an epoch. The feed must not be read yet.
    pub(crate) fn search(&mut self, keys: &[Bytes]) {
        if self.compacted.is_none() && self.partitions.iter().all(|it| it.epoch.is_none()) {
            let mut search = Search::default();
            search.require_key(keys.to_vec());
            self.consumer.set_search(&search);
        }
    }

    /// Returns a scan of the records after the bound, if this one has met compaction. The feed must
    /// have one topic, and be caught up.
    async fn after_bound(&mut self, extent: Extent) -> Result<Option<Box<Self>>> {
        let compacted = self.compacted.take().unwrap_or_default();
        let Some(first) = compacted.first() else { return Ok(None) };
        let start = [(&*self.partitions[*first].topic, Start::Beginning)];
        let mut rest = Box::pin(Self::open(&self.cluster, &start, (true, self.isolation))).await?;
        for partition in &mut rest.partitions {
            let index = self.indexes.get(&partition.id);
            if extent == Extent::Compacted && index.is_none_or(|it| !compacted.contains(it)) {
                partition.next = partition.end;
            } else if let Some(index) = index {
                let read = &self.partitions[*index];
                partition.next = read.queue.front().map_or(read.end, |it| it.offset);
            }
            if partition.is_starved() {
                rest.consumer.seek(&partition.id, partition.next);
            } else {
                rest.consumer.release(&partition.id);
            }
        }
        rest.starved = rest.partitions.iter().filter(|it| it.is_starved()).count();
        rest.compacted = Some(BTreeSet::new());
        Ok((rest.starved > 0).then(|| Box::new(rest)))
    }

    /// Continues a scan that has met compaction. All partitions move on, so that no commit is split.
    pub(crate) async fn extended(&mut self) -> Result<Option<Box<Self>>> {
        self.after_bound(Extent::All).await
    }

    /// Of the first records after the bound in the compacted partitions, returns the oldest.
    pub(crate) async fn first_after_bound(&mut self) -> Result<Option<InputRecord>> {
        let Some(mut rest) = self.after_bound(Extent::Compacted).await? else { return Ok(None) };
        while rest.starved > 0 {
            rest.fill(Duration::from_secs(1)).await?;
        }
        Ok(rest.pop())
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
                Start::Last(count) => first.max(end - count),
            };
            if next < end || !is_bounded {
                let (topic, queue) = (Arc::from(&*id.0), VecDeque::new());
                partitions.push(Partition { id, topic, queue, head: None, next, end, epoch: None });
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
            compacted: None,
        })
    }

    /// The offsets that are yet to be fetched, up to the listed ends.
    pub(crate) fn backlog(&self) -> i64 {
        self.partitions.iter().map(|it| (it.end - it.next).max(0)).sum()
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
                    let (topic, queue) = (Arc::from(&*topic), VecDeque::new());
                    self.partitions.push(Partition {
                        id,
                        topic,
                        queue,
                        head: None,
                        next: 0,
                        end: 0,
                        epoch: None,
                    });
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
            if let Some(compacted) = self.compacted.as_mut().filter(|_| batch.has_holes) {
                compacted.insert(index);
            }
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
            partition.queue.extend(batch.records);
        }
        for partition in &mut self.partitions {
            // The position also moves when retention has deleted the rest of a backlog.
            let next = self.consumer.position(&partition.id).unwrap_or(partition.next);
            // A search can go on for long without finding a record.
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

/// Returns some of the newest records of a topic, or else of the oldest: its last offsets may be those of
/// a restore's gap, or of aborted records.
pub(crate) async fn sample(cluster: &Cluster, topic: &str) -> Result<Vec<InputRecord>> {
    let mut records = VecDeque::new();
    for start in [Start::Last(SAMPLE_RECORDS as i64), Start::Beginning] {
        let is_from_beginning = matches!(start, Start::Beginning);
        let start = [(topic, start)];
        let mut feed: Feed = Feed::open(cluster, &start, (true, Isolation::ReadCommitted)).await?;
        while !(feed.is_caught_up() || is_from_beginning && records.len() == SAMPLE_RECORDS) {
            match feed.pop() {
                Some(record) => records.push_back(record),
                None => feed.fill(Duration::from_secs(1)).await?,
            }
            if records.len() > SAMPLE_RECORDS {
                records.pop_front();
            }
        }
        if !records.is_empty() {
            break;
        }
    }
    Ok(records.into())
}
