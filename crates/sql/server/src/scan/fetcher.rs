//! Fetches ranges of offsets, one bounded response at a time, whatever the number of partitions.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use client_core::raw_fetch::{self, Aborted, ReadError};
use client_core::{Cluster, Error as ClientError, ReadReplicas, Redirect, check};
use wire::extension::Extension as _;
use wire::extensions::SearchResponse;
use wire::messages::fetch_request::FetchPartition;
use wire::messages::fetch_response::PartitionData;
use wire::messages::{FetchRequest, FetchResponse};
use wire::offset_spec::EARLIEST;
use wire::{ApiKey, ErrorCode, TaggedFields};

use super::chunk::{self, Chunk};
use super::ranges::OffsetRange;
use crate::error::{ApiError, Result};
use crate::layout::{Layout, Lookup, RETRY_PAUSE};

/// The size of a response, unless its first batch is larger. The first is smaller, for a `LIMIT`.
pub(super) const FETCH_BYTES: usize = 1 << 20;
const FIRST_FETCH_BYTES: usize = 256 << 10;
/// A request names further ranges until they have this many offsets or partitions.
const REQUEST_OFFSETS: i64 = 20_000;
const REQUEST_PARTITIONS: usize = 64;
/// The records exist, so only a new leader, a follower or tiered storage makes a fetch wait.
const WAIT_MS: i32 = 500;
/// How long a scan may make no progress.
const STALL_MAX: Duration = Duration::from_secs(60);
/// The first version of Fetch with tagged fields, and the last one with the names of topics.
const FLEXIBLE: i16 = 12;
const READ_COMMITTED: i8 = 1;

pub(super) struct Fetcher {
    pub(super) cluster: Cluster,
    pub(super) layout: Layout,
    topic: Arc<str>,
    /// The ranges of a partition are fetched in this order.
    pub(super) queue: VecDeque<OffsetRange>,
    /// Lets the brokers leave out the batches of other keys.
    pub(super) search: Option<TaggedFields>,
    replicas: ReadReplicas<i32>,
    /// The partitions in which it has met compaction.
    pub(super) compacted: BTreeSet<i32>,
    pub(super) fetched_bytes: usize,
}

/// What a request has achieved, the least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    None,
    Redirected,
    Advanced,
}

impl Fetcher {
    pub(super) fn new(cluster: &Cluster, layout: Layout) -> Self {
        Self {
            cluster: cluster.clone(),
            topic: Arc::from(&*layout.topic),
            layout,
            queue: VecDeque::new(),
            search: None,
            replicas: ReadReplicas::new(cluster.config().rack.clone()),
            compacted: BTreeSet::new(),
            fetched_bytes: 0,
        }
    }

    /// Moves on in the queue, which must not be empty. There may be no chunk in those offsets.
    pub(super) async fn fetch(&mut self) -> Result<Vec<Chunk>> {
        let env = self.cluster.env().clone();
        let (deadline, mut chunks) = (env.now() + STALL_MAX, Vec::new());
        loop {
            let progress = Box::pin(self.fetch_once(&mut chunks)).await?;
            self.queue.retain(|range| !range.is_empty());
            if progress == Progress::Advanced {
                return Ok(chunks);
            }
            if env.now() > deadline {
                let message = "Timed out: a partition of the query's topics is unavailable";
                return Err(ApiError::server(message));
            }
            if progress == Progress::None {
                env.sleep(RETRY_PAUSE).await;
                self.layout.refresh(&self.cluster).await?;
            }
        }
    }

    /// Returns the broker that serves a partition, and whether that is a follower.
    fn source(&self, partition: i32) -> (i32, bool) {
        let (leader, now) = (self.layout.leader(partition), self.cluster.env().now());
        let follower = self.replicas.follower(&partition, leader.epoch);
        match follower.filter(|_| !self.replicas.is_expired(&partition, now)) {
            Some(follower) => (follower, true),
            None => (leader.broker, false),
        }
    }

    /// Returns the positions in the queue of the next request's ranges, which have this source.
    fn choose(&self, source: (i32, bool)) -> Vec<usize> {
        let (mut chosen, mut seen, mut offsets) = (Vec::new(), BTreeSet::new(), 0_i64);
        for (index, range) in self.queue.iter().enumerate() {
            if offsets >= REQUEST_OFFSETS || chosen.len() == REQUEST_PARTITIONS {
                break;
            }
            if seen.insert(range.partition) && self.source(range.partition) == source {
                offsets = offsets.saturating_add(range.len());
                chosen.push(index);
            }
        }
        chosen
    }

    async fn fetch_once(&mut self, chunks: &mut Vec<Chunk>) -> Result<Progress> {
        let Some(first) = self.queue.front() else { return Ok(Progress::Advanced) };
        let source @ (_, is_follower) = self.source(first.partition);
        let (chosen, mut progress) = (self.choose(source), Progress::None);
        let topics = match self.request(source, &chosen).await {
            Ok(response) => response.responses,
            Err(error) if is_follower || error.may_pass() => Vec::new(),
            Err(error) => return Err(error.into()),
        };
        for data in topics.into_iter().flat_map(|topic| topic.partitions) {
            let is_asked = |at: &usize| self.queue[*at].partition == data.partition_index;
            if let Some(index) = chosen.iter().copied().find(is_asked) {
                progress = progress.max(self.take(index, data, is_follower, chunks).await?);
            }
        }
        // Only a leader's error counts.
        if is_follower && progress == Progress::None {
            self.replicas.fall_back(&"it has not sent the records", self.cluster.env().now());
            return Ok(Progress::Redirected);
        }
        Ok(progress)
    }

    async fn request(
        &self,
        (broker, is_follower): (i32, bool),
        chosen: &[usize],
    ) -> Result<FetchResponse, ClientError> {
        let Self { cluster, layout, .. } = self;
        let max_bytes = if self.fetched_bytes == 0 { FIRST_FETCH_BYTES } else { FETCH_BYTES };
        let mut request = FetchRequest {
            max_bytes: max_bytes as i32,
            isolation_level: READ_COMMITTED,
            rack_id: self.replicas.rack(cluster.env().now()),
            ..raw_fetch::request(WAIT_MS)
        };
        let mut partitions = Vec::new();
        for range in chosen.iter().map(|index| &self.queue[*index]) {
            let bytes = range.bytes.unwrap_or(u64::MAX).min(max_bytes as u64);
            let position = FetchPartition {
                current_leader_epoch: layout.leader(range.partition).epoch,
                ..raw_fetch::position(range.partition, range.start, bytes as i32)
            };
            raw_fetch::add(&mut request, layout.topic.clone(), layout.id, position);
            partitions.push(range.partition);
        }
        let connection = if is_follower {
            cluster.broker(broker).await?
        } else {
            layout.connect(cluster, broker, &partitions).await?
        };
        let at_most = if layout.id.is_zero() { FLEXIBLE } else { i16::MAX };
        let version = connection.version(ApiKey::Fetch, at_most)?;
        if let Some(search) = self.search.clone().filter(|_| version >= FLEXIBLE) {
            request.unknown_tagged_fields = search;
        }
        let timeout = cluster.config().request_timeout;
        let response = connection.call_version(&request, version, timeout).await?;
        check(response.error_code, None).map(|()| response)
    }

    /// Takes the result for the range at `index` of the queue.
    async fn take(
        &mut self,
        index: usize,
        data: PartitionData,
        is_follower: bool,
        chunks: &mut Vec<Chunk>,
    ) -> Result<Progress> {
        let (partition, start) = (data.partition_index, self.queue[index].start);
        match raw_fetch::read(&data) {
            Ok(bytes) => {
                self.fetched_bytes += bytes.len();
                self.replicas.reached(&partition, data.high_watermark);
                let searched = SearchResponse::from_tags(&data.unknown_tagged_fields).transpose();
                let searched = searched.map_err(ClientError::from)?;
                let (range, aborted) =
                    (&mut self.queue[index], Aborted::new(data.aborted_transactions));
                if chunk::split(&self.topic, range, &bytes, aborted, chunks)? {
                    self.compacted.insert(partition);
                }
                range.start = range.start.max(searched.map_or(0, |it| it.next_offset));
            }
            Err(_) if is_follower => {}
            Err(ReadError::Redirected(broker)) => {
                let leader_epoch = self.layout.leader(partition).epoch;
                let redirect =
                    Redirect { broker, leader_epoch, high_watermark: data.high_watermark };
                self.replicas.redirect(partition, redirect, self.cluster.env().now());
                return Ok(Progress::Redirected);
            }
            // Retention may have deleted the next records.
            Err(ReadError::OutOfRange) => {
                let asked = vec![(partition, Lookup::Timestamp(EARLIEST))];
                let found = Box::pin(self.layout.look_up(&self.cluster, asked)).await?;
                self.queue[index].start =
                    start.max(found.get(&partition).map_or(0, |it| it.offset));
            }
            // This error returns each time, although its code counts as retriable.
            Err(ReadError::Failed(ClientError::Refused {
                code: ErrorCode::CorruptMessage,
                ..
            })) => {
                return Err(ApiError::server(format!(
                    "Encountered corrupt message when fetching offset {start} for topic-partition \
                     {}-{partition}",
                    self.topic
                )));
            }
            Err(ReadError::Failed(error)) if !error.may_pass() => return Err(error.into()),
            Err(ReadError::Failed(_) | ReadError::Diverged) => {}
        }
        Ok(if self.queue[index].start > start { Progress::Advanced } else { Progress::None })
    }
}
