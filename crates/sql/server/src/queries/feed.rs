//! Reads topics for a query without a group, the record with the smallest timestamp first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use client_core::{
    Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, Record, TopicPartition,
};
use sql::InputRecord;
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
/// Records from which the columns of an undeclared topic are inferred.
const SAMPLE_RECORDS: usize = 100;

/// Where a topic is read from.
#[derive(Clone, Copy)]
pub(super) enum Start {
    Beginning,
    End,
    /// This many offsets before the end of each partition.
    Last(i64),
}

pub(super) struct Feed {
    env: env::Env,
    topics: TopicWatch,
    /// When the topics were last looked up.
    checked: env::Instant,
    consumer: Consumer,
    partitions: Vec<Partition>,
    indexes: BTreeMap<TopicPartition, usize>,
    /// The timestamp of the first queued record of each partition that has one.
    heads: BinaryHeap<Reverse<(i64, usize)>>,
    /// Partitions with a backlog and an empty queue. Their next record may be the oldest.
    starved: usize,
    /// Whether it ends at the partitions' end offsets of the start.
    is_bounded: bool,
    progressed: env::Instant,
}

struct Partition {
    id: TopicPartition,
    topic: Arc<str>,
    queue: VecDeque<Record>,
    /// The offset after the queued records.
    next: i64,
    /// The end offset at the start.
    end: i64,
}

impl Partition {
    fn is_starved(&self) -> bool {
        self.queue.is_empty() && self.next < self.end
    }
}

impl Feed {
    /// Fixes the start offsets, so that every record produced after this returns is read.
    pub(super) async fn open(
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
                partitions.push(Partition {
                    topic: Arc::from(&*id.0),
                    id,
                    queue: VecDeque::new(),
                    next,
                    end,
                });
            }
        }
        consumer.assign(&partitions.iter().map(|it| it.id.clone()).collect::<Vec<_>>());
        partitions.iter().for_each(|it| consumer.seek(&it.id, it.next));
        Ok(Self {
            env: cluster.env().clone(),
            topics: watch,
            checked: cluster.env().now(),
            consumer,
            indexes: partitions
                .iter()
                .enumerate()
                .map(|(index, it)| (it.id.clone(), index))
                .collect(),
            heads: BinaryHeap::new(),
            starved: partitions.iter().filter(|it| it.is_starved()).count(),
            partitions,
            is_bounded,
            progressed: cluster.env().now(),
        })
    }

    /// Whether every record up to the end offsets of the start was returned.
    pub(super) fn is_caught_up(&self) -> bool {
        self.starved == 0 && self.heads.is_empty()
    }

    /// Returns the next record, or `None` if [`fill`](Self::fill) must be called first.
    pub(super) fn pop(&mut self) -> Option<InputRecord> {
        if self.starved > 0 {
            return None;
        }
        let Reverse((_, index)) = self.heads.pop()?;
        let partition = &mut self.partitions[index];
        let Record { offset, timestamp, key, value, headers } = partition.queue.pop_front()?;
        match partition.queue.front() {
            Some(head) => self.heads.push(Reverse((head.timestamp, index))),
            None => {
                self.starved += usize::from(partition.is_starved());
                self.consumer.resume(&partition.id);
            }
        }
        let headers =
            headers.into_iter().map(|it| (String::from_utf8_lossy(&it.key).into_owned(), it.value));
        let (topic, partition) = (Arc::clone(&partition.topic), partition.id.1);
        Some(InputRecord {
            topic,
            partition,
            offset,
            timestamp,
            key,
            value,
            headers: headers.collect(),
        })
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
                    self.partitions.push(Partition { id, topic, queue, next: 0, end: 0 });
                }
            }
        }
        Ok(())
    }

    /// Waits for more records, at most for `timeout`.
    pub(super) async fn fill(&mut self, timeout: Duration) -> Result<()> {
        let began = self.env.now();
        if began.saturating_duration_since(self.checked) > CHECK_INTERVAL {
            self.checked = began;
            self.check_topics().await?;
        }
        let polled = self.consumer.poll_partitions(timeout).await?;
        if !polled.is_empty() || self.starved == 0 {
            self.progressed = self.env.now();
        }
        for mut batch in polled {
            let Some(&index) = self.indexes.get(&batch.partition) else { continue };
            let partition = &mut self.partitions[index];
            if self.is_bounded {
                batch.records.retain(|record| record.offset < partition.end);
            }
            if let (true, Some(head)) = (partition.queue.is_empty(), batch.records.first()) {
                self.heads.push(Reverse((head.timestamp, index)));
                self.consumer.pause(&partition.id);
            }
            partition.queue.extend(batch.records);
        }
        for partition in &mut self.partitions {
            // The position also moves when retention has deleted the rest of a backlog.
            partition.next = self.consumer.position(&partition.id).unwrap_or(partition.next);
            if self.is_bounded && partition.next >= partition.end {
                self.consumer.release(&partition.id);
            }
        }
        self.starved = self.partitions.iter().filter(|it| it.is_starved()).count();
        if began.saturating_duration_since(self.progressed) > STALL_MAX {
            return Err(ApiError::server(
                "Timed out: a partition of the query's topics is unavailable",
            ));
        }
        Ok(())
    }
}

/// The offsets of the partitions, in their order.
async fn offsets(
    cluster: &Cluster,
    partitions: &BTreeMap<TopicPartition, Start>,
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

/// Returns some of the newest records of a topic.
pub(crate) async fn sample(cluster: &Cluster, topic: &str) -> Result<Vec<InputRecord>> {
    let start = [(topic, Start::Last(SAMPLE_RECORDS as i64))];
    let mut feed = Feed::open(cluster, &start, (true, Isolation::ReadCommitted)).await?;
    let mut records = VecDeque::new();
    while !feed.is_caught_up() {
        match feed.pop() {
            Some(record) => records.push_back(record),
            None => feed.fill(Duration::from_secs(1)).await?,
        }
        if records.len() > SAMPLE_RECORDS {
            records.pop_front();
        }
    }
    Ok(records.into())
}
