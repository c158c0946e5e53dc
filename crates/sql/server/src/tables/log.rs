//! Reads the offsets and the committed records of a table's topic.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, check};
use parking_lot::Mutex;
use sql::InputRecord;
use sql_scalar::{Error, code};
use wire::offset_spec::LATEST;
use wire::{ErrorCode, Str, Uuid};

use crate::error::{ApiError, Result};
use crate::queries::input_record;
use crate::server::Server;

/// How long a read may make no progress, or wait for an open transaction.
pub(super) const STALL_MAX: Duration = Duration::from_secs(30);
/// A commit's markers usually arrive within this many requests, which is sooner than any timer.
const EAGER_POLLS: u64 = 4;
const POLL_INTERVAL_MAX_MS: u64 = 100;
const FETCH_BYTES_MAX: i32 = 4 << 20;

/// The memory for the records that are read at once.
pub(super) const READ_BYTES_MAX: usize = 256 << 20;

/// By partition.
pub(super) type Offsets = BTreeMap<i32, i64>;
pub(super) type Visit<'a> = &'a mut (dyn FnMut(Vec<InputRecord>) -> Result<ControlFlow<()>> + Send);

#[derive(Clone)]
pub(super) struct Layout {
    pub(super) id: Uuid,
    /// By partition.
    pub(super) leaders: Vec<Leader>,
}

#[derive(Clone, Copy)]
pub(super) struct Leader {
    /// Negative if there is none.
    pub(super) id: i32,
    pub(super) epoch: i32,
}

#[derive(Clone)]
pub(super) struct Log {
    pub(super) cluster: Cluster,
    pub(super) topic: Str,
    /// The leader of all partitions, if the last description had one. That saves a request.
    leader: Arc<Mutex<Option<i32>>>,
}

impl Log {
    /// For work on the queries' threads.
    pub(super) async fn new(server: &Server, topic: &str) -> Result<Self> {
        let workers = server.workers().await?;
        Ok(Self::on(server.tables.of_workers.get_or_init(|| workers.cluster.separate()), topic))
    }

    /// For a statement. Its own broker serves a small request on the thread of its connection.
    pub(super) fn of_statement(server: &Server, topic: &str) -> Self {
        Self::on(server.tables.of_statements.get_or_init(|| server.own.cluster.separate()), topic)
    }

    pub(super) fn on(cluster: &Cluster, topic: &str) -> Self {
        Log { cluster: cluster.clone(), topic: Str::copy_from(topic), leader: Arc::default() }
    }

    /// Returns the topic's ID and its partitions.
    pub(super) async fn describe(&self) -> Result<(Uuid, Range<i32>)> {
        let layout = self.layout().await?;
        Ok((layout.id, 0..layout.leaders.len() as i32))
    }

    pub(super) async fn layout(&self) -> Result<Layout> {
        let response = self.cluster.metadata(Some(std::slice::from_ref(&self.topic))).await?;
        let topic = response
            .topics
            .first()
            .filter(|it| it.error_code != ErrorCode::UnknownTopicOrPartition.code());
        let missing = || {
            Error::new(code::UNDEFINED_TABLE, format!("topic \"{}\" does not exist", self.topic))
        };
        let topic = topic.ok_or_else(missing)?;
        check(topic.error_code, None)?;
        let mut leaders = topic.partitions.iter().map(|partition| partition.leader_id);
        *self.leader.lock() =
            leaders.next().filter(|first| *first >= 0 && leaders.all(|it| it == *first));
        let mut all = vec![Leader { id: -1, epoch: -1 }; topic.partitions.len()];
        for partition in &topic.partitions {
            if let Some(leader) = all.get_mut(partition.partition_index as usize) {
                *leader = Leader { id: partition.leader_id, epoch: partition.leader_epoch };
            }
        }
        Ok(Layout { id: topic.topic_id, leaders: all })
    }

    /// `spec` is one of [`wire::offset_spec`].
    pub(super) async fn offsets(
        &self,
        partitions: Vec<i32>,
        spec: i64,
        isolation: Isolation,
    ) -> Result<Offsets> {
        let admin = Admin::new(&self.cluster);
        let asked: BTreeMap<_, _> =
            partitions.into_iter().map(|index| ((self.topic.clone(), index), spec)).collect();
        let (leader, is_committed) = (*self.leader.lock(), isolation == Isolation::ReadCommitted);
        let list = |leader| {
            let (admin, asked) = (&admin, asked.clone());
            async move {
                let found = match leader {
                    Some(leader) => {
                        Box::pin(admin.list_offsets_at(leader, asked, is_committed)).await?
                    }
                    None => admin.list_offsets(asked, is_committed).await?,
                };
                found
                    .into_iter()
                    .map(|((_, index), found)| Ok((index, found?.offset)))
                    .collect::<Result<Offsets, client_core::Error>>()
            }
        };
        if leader.is_some()
            && let Ok(found) = list(leader).await
        {
            return Ok(found);
        }
        *self.leader.lock() = None;
        Ok(self.cluster.retrying(|| list(None)).await?)
    }

    /// Waits until no transaction is open before these offsets.
    pub(super) async fn await_stable(&self, mut ends: Offsets) -> Result<()> {
        let env = self.cluster.env();
        let (deadline, mut polls) = (env.now() + STALL_MAX, 0);
        while !ends.is_empty() {
            if env.now() > deadline {
                let message = format!(
                    "another producer's transaction on topic \"{}\" is still open",
                    self.topic
                );
                return Err(Error::new(code::LOCK_NOT_AVAILABLE, message).into());
            }
            if polls > EAGER_POLLS {
                env.sleep(Duration::from_millis((polls - EAGER_POLLS).min(POLL_INTERVAL_MAX_MS)))
                    .await;
            }
            let stable = self
                .offsets(ends.keys().copied().collect(), LATEST, Isolation::ReadCommitted)
                .await?;
            ends.retain(|partition, end| stable.get(partition).is_none_or(|stable| stable < end));
            polls += 1;
        }
        Ok(())
    }

    /// Visits the committed records in these ranges of offsets, in batches of one partition.
    pub(super) async fn read(
        &self,
        mut ranges: BTreeMap<i32, Range<i64>>,
        visit: Visit<'_>,
    ) -> Result<()> {
        ranges.retain(|_, range| !range.is_empty());
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: Isolation::ReadCommitted,
            may_create_topics: false,
            fetch_bytes_max: FETCH_BYTES_MAX,
            // A waiting fetch would delay the other requests on its connection.
            fetch_wait_max: Duration::ZERO,
            ..ConsumerConfig::default()
        };
        let (mut consumer, env) = (Consumer::new(&self.cluster, config), self.cluster.env());
        let (id, topic) =
            (|partition: &i32| (self.topic.clone(), *partition), Arc::from(&*self.topic));
        consumer.assign(&ranges.keys().map(id).collect::<Vec<_>>());
        ranges.iter().for_each(|(partition, range)| consumer.seek(&id(partition), range.start));
        let mut deadline = env.now() + STALL_MAX;
        while !ranges.is_empty() {
            if env.now() > deadline {
                return Err(ApiError::server(format!(
                    "Timed out: a partition of {topic} is unavailable"
                )));
            }
            for batch in consumer.poll_partitions(Duration::from_secs(1)).await? {
                let partition = batch.partition.1;
                let Some(range) = ranges.get(&partition) else { continue };
                let records = batch.records.into_iter().filter(|it| range.contains(&it.offset));
                if visit(records.map(|it| input_record(&topic, partition, it)).collect())?
                    .is_break()
                {
                    return Ok(());
                }
                deadline = env.now() + STALL_MAX;
            }
            ranges.retain(|partition, range| {
                let is_read =
                    consumer.position(&id(partition)).is_some_and(|next| next >= range.end);
                if is_read {
                    consumer.release(&id(partition));
                }
                !is_read
            });
        }
        Ok(())
    }

    /// Returns the committed records at these partitions and offsets, up to [`READ_BYTES_MAX`].
    pub(super) async fn read_at(&self, mut places: Vec<(i32, i64)>) -> Result<Vec<InputRecord>> {
        places.sort_unstable();
        let (mut ranges, mut found, mut bytes) = (BTreeMap::new(), Vec::new(), 0);
        for &(partition, offset) in &places {
            ranges.entry(partition).or_insert(offset..offset).end = offset + 1;
        }
        let mut visit = |records: Vec<InputRecord>| {
            let wanted = records
                .into_iter()
                .filter(|it| places.binary_search(&(it.partition, it.offset)).is_ok());
            for record in wanted {
                bytes += record.value.as_deref().map_or(0, <[u8]>::len);
                found.push(detached(record));
            }
            Ok(if bytes > READ_BYTES_MAX {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        };
        self.read(ranges, &mut visit).await?;
        Ok(found)
    }
}

/// Returns roughly the memory of a record.
pub(super) fn record_bytes(record: &InputRecord) -> usize {
    let length = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, bytes::Bytes::len);
    let headers = record.headers.iter().map(|(name, value)| 56 + name.len() + length(value));
    size_of::<InputRecord>() + length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// Copies a record's bytes, which would keep their whole fetch response in memory.
pub(super) fn detached(mut record: InputRecord) -> InputRecord {
    let headers = record.headers.iter_mut().map(|(_, value)| value);
    for bytes in [&mut record.key, &mut record.value].into_iter().chain(headers).flatten() {
        *bytes = bytes::Bytes::copy_from_slice(bytes);
    }
    record
}
