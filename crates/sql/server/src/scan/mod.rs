//! Reads a topic up to fixed end offsets, for a query that runs once.
//!
//! The brokers narrow its offsets to `ranges`, which the `fetcher` reads in responses of bounded size.
//! Each `chunk` of a response is decoded in place (`decoding`): at first in the query's task, and once
//! the scan has proven long, on several threads. The rows of one partition keep their order, except
//! in a `ranking`. Partitions have none among them.

mod chunk;
mod decoding;
mod fetcher;
mod ranges;
mod ranking;
mod sample;

use std::collections::VecDeque;
use std::sync::Arc;

use budget::{Account, Reservation};
use client_core::{Cluster, Search};
use sql::InputRecord;
use sql::standard::QueryInput;
use sql::table::{Counting, RecordBounds, RecordFilter, Shortcut};
use sql_format::Schemas;

use self::chunk::Chunk;
use self::decoding::{Decoding, Job, SLICE_BYTES, SLICES_AHEAD};
pub(crate) use self::decoding::{InputReader, Item};
use self::fetcher::{FETCH_BYTES, Fetcher};
use self::ranges::{OffsetRange, Ranges, Window};
use self::ranking::Ranking;
pub(crate) use self::sample::sample;
use crate::error::{ApiError, Result};
use crate::layout::Layout;
use crate::queries::{Bound, QueryThread};

/// What a query reserves for its scans, which run one after the other: a response and two slices.
pub(crate) const SCAN_BYTES: usize = FETCH_BYTES + 2 * SLICE_BYTES;
/// What each chunk takes that is decoded on another thread.
const DECODER_BYTES: usize = FETCH_BYTES + SLICES_AHEAD * SLICE_BYTES;
/// One thread runs the operators, and could not keep up with more.
const DECODERS_MAX: usize = 8;
/// A scan leaves the connection's thread after the first of these, and becomes parallel after the second.
const SHORT_BYTES: usize = FETCH_BYTES / 2;
const LONG_BYTES: usize = 2 * FETCH_BYTES;

/// What a scan uses of its query.
pub(crate) struct Context<'a> {
    pub(crate) reader: &'a Arc<InputReader>,
    pub(crate) schemas: &'a dyn Schemas,
    pub(crate) thread: &'a QueryThread,
    pub(crate) account: &'a Account,
    /// The number of the queries' threads.
    pub(crate) threads: usize,
}

enum Goal {
    All,
    Count(Counting),
    Top(Ranking),
}

pub(crate) struct Scan {
    fetcher: Fetcher,
    goal: Goal,
    window: Window,
    /// What is not in the fetcher's queue yet.
    rest: Ranges,
    /// By partition, where its bound is.
    ends: Vec<i64>,
    epoch: Option<i64>,
    notices_compaction: bool,
    chunks: VecDeque<Chunk>,
    /// In the order of their chunks.
    decodings: VecDeque<Decoding>,
    has_decoded: bool,
    /// Present once it is long: [`DECODER_BYTES`] for each chunk that it decodes ahead.
    decoders: Option<Reservation>,
}

impl Scan {
    /// Without a `bound`, it ends at the last stable offsets of now. A bound must be stable already. If
    /// it `notices_compaction`, it can be [extended](Self::extend).
    pub(crate) async fn open(
        cluster: &Cluster,
        input: &QueryInput,
        bound: Option<&Bound>,
        notices_compaction: bool,
    ) -> Result<Box<Self>> {
        let topic = &input.source.topic;
        let missing = || ApiError::statement(format!("Kafka topic does not exist: {topic}"));
        let mut layout = Layout::fetch(cluster, topic).await?.ok_or_else(missing)?;
        let offsets = layout.offsets(cluster).await?;
        let bounds = input.filter.as_ref().map_or_else(RecordBounds::default, RecordFilter::bounds);
        let (mut ends, mut ranges) = (Vec::new(), Vec::new());
        for (partition, listed) in (0..).zip(&offsets) {
            let end = bound.map_or(listed.end, |it| it.end(partition));
            ends.push(end);
            if bounds.partitions.contains(&i64::from(partition)) {
                ranges.push(OffsetRange::new(partition, listed.start, end));
            }
        }
        let (window, mut rest) = (Window::new(&bounds), Ranges::new(ranges));
        rest.skip(cluster, &mut layout, &window).await?;
        let mut fetcher = Fetcher::new(cluster, layout);
        let epoch = bound.and_then(|it| it.epoch);
        // Only the records themselves show compaction, and the end of an epoch.
        let may_leave_out = !notices_compaction && epoch.is_none();
        if let Some(keys) = input.record_keys.as_ref().filter(|_| may_leave_out) {
            let mut search = Search::default();
            search.require_key(keys.clone());
            fetcher.search = search.tags();
        }
        let goal = match input.shortcut.clone().filter(|_| may_leave_out) {
            Some(Shortcut::Count(counting)) => Goal::Count(counting),
            Some(Shortcut::Top(top)) => {
                Goal::Top(Ranking::new(top, offsets.iter().map(|it| it.newest_ms).collect()))
            }
            None => Goal::All,
        };
        Ok(Box::new(Self {
            fetcher,
            goal,
            window,
            rest,
            ends,
            epoch,
            notices_compaction,
            chunks: VecDeque::new(),
            decodings: VecDeque::new(),
            has_decoded: false,
            decoders: None,
        }))
    }

    /// About the number of its records, before it is read.
    pub(crate) fn size(&self) -> i64 {
        self.rest.offset_count()
    }

    /// Returns the next slice, which may be empty, or `None` at the end.
    pub(crate) async fn next(&mut self, context: &Context<'_>) -> Result<Option<Vec<Item>>> {
        let decoders = self.decoders.as_ref().map_or(0, |it| it.bytes() / DECODER_BYTES);
        if self.chunks.is_empty()
            && self.decodings.len() < decoders.max(1)
            && !self.fetcher.queue.is_empty()
        {
            self.fetch(context).await?;
        }
        while self.decodings.len() < decoders.max(1)
            && let Some(chunk) = self.chunks.pop_front()
        {
            let job = Job {
                chunk,
                reader: Arc::clone(context.reader),
                window: self.window,
                epoch: self.epoch,
                account: context.account.clone(),
                is_first: !std::mem::replace(&mut self.has_decoded, true),
            };
            let workers = (decoders > 0).then_some(&context.thread.workers);
            self.decodings.push_back(Decoding::start(job, workers));
        }
        let Some(decoding) = self.decodings.front_mut() else {
            if self.fetcher.queue.is_empty() {
                return Box::pin(self.next_round(context)).await;
            }
            return Ok(Some(Vec::new()));
        };
        let partition = decoding.partition;
        let Some(items) = decoding.next().await? else {
            self.decodings.pop_front();
            return Ok(Some(Vec::new()));
        };
        self.observe(partition, &items);
        Ok(Some(items))
    }

    async fn fetch(&mut self, context: &Context<'_>) -> Result<()> {
        self.chunks.extend(self.fetcher.fetch().await?);
        if self.fetcher.fetched_bytes > SHORT_BYTES {
            context.thread.leave().await;
        }
        if self.fetcher.fetched_bytes > LONG_BYTES && self.decoders.is_none() {
            // A connection answers in order, so the user's other statements would wait for this one.
            let config = self.fetcher.cluster.config().clone();
            self.fetcher.cluster = Cluster::new(&context.thread.workers, config);
            let mut memory = context.account.reservation();
            let wanted =
                if context.threads > 1 { DECODERS_MAX.min(context.threads + 1) } else { 0 };
            _ = (0..wanted).try_for_each(|_| memory.try_grow_spare(DECODER_BYTES));
            self.decoders = Some(memory);
        }
        Ok(())
    }

    fn observe(&mut self, partition: i32, items: &[Item]) {
        for item in items {
            match (item, &mut self.goal) {
                (Item::Rows(batch), Goal::Top(ranking)) => {
                    batch.rows().for_each(|row| ranking.observe(row));
                    ranking.tighten(&mut self.window);
                }
                (Item::End(offset), _) => {
                    if let Some(end) = self.ends.get_mut(partition as usize) {
                        *end = *offset;
                    }
                    self.fetcher.queue.retain(|it| it.partition != partition);
                    self.chunks.retain(|it| it.partition != partition);
                    self.decodings.retain(|it| it.partition != partition);
                }
                _ => {}
            }
        }
    }

    /// Queues the next ranges. Returns the rows that need no reading, or `None` at the end.
    async fn next_round(&mut self, context: &Context<'_>) -> Result<Option<Vec<Item>>> {
        let Self { fetcher: Fetcher { cluster, layout, queue, .. }, goal, window, rest, .. } = self;
        rest.skip(cluster, layout, window).await?;
        if rest.all.is_empty() {
            return Ok(None);
        }
        let mut counted = Vec::new();
        if let Goal::Count(counting) = goal {
            rest.summarize(cluster, layout, window, counting.prefix_bytes).await?;
            if counting.needs_schemas() {
                context.thread.leave().await;
            }
            for range in std::mem::take(&mut rest.all) {
                let are_rows = || counting.are_rows(&range.value_prefix, context.schemas);
                match range.values.filter(|_| window.covers(&range)) {
                    Some(count) if are_rows().map_err(ApiError::server)? => {
                        let row = counting.row(range.partition, range.start, range.min_ms);
                        counted.push(Item::Copies(row, count));
                    }
                    _ => rest.all.push(range),
                }
            }
        } else if rest.need_summaries(window) {
            rest.summarize(cluster, layout, window, 0).await?;
        }
        match goal {
            Goal::Top(ranking) => queue.extend(ranking.next_round(&mut rest.all)),
            Goal::All | Goal::Count(_) => queue.extend(std::mem::take(&mut rest.all)),
        }
        Ok(Some(counted))
    }

    /// Returns the offsets after the bound, if the scan has reached that and has met compaction.
    async fn after_bound(&mut self) -> Result<Vec<OffsetRange>> {
        let Fetcher { cluster, layout, compacted, .. } = &mut self.fetcher;
        if !self.notices_compaction || compacted.is_empty() {
            return Ok(Vec::new());
        }
        layout.refresh(cluster).await?;
        let offsets = layout.offsets(cluster).await?;
        let ranges = (0..).zip(offsets).map(|(partition, listed)| {
            let read = self.ends.get(partition as usize).copied().unwrap_or(0);
            OffsetRange::new(partition, read.max(listed.start), listed.end)
        });
        Ok(ranges.filter(|it| !it.is_empty()).collect())
    }

    /// Moves the bound of a scan that has met compaction, and returns whether there is more to read.
    /// All partitions move on, so that no commit is split.
    pub(crate) async fn extend(&mut self) -> Result<bool> {
        let ranges = self.after_bound().await?;
        self.ends.resize(self.fetcher.layout.partitions() as usize, 0);
        for range in &ranges {
            if let Some(end) = self.ends.get_mut(range.partition as usize) {
                *end = range.end;
            }
        }
        self.fetcher.compacted.clear();
        self.rest = Ranges::new(ranges);
        Ok(!self.rest.all.is_empty())
    }

    /// Of the first records after the bound in the compacted partitions, returns the oldest.
    pub(crate) async fn first_after_bound(&mut self) -> Result<Option<InputRecord>> {
        let mut ranges = self.after_bound().await?;
        ranges.retain(|it| self.fetcher.compacted.contains(&it.partition));
        self.fetcher.queue = ranges.into();
        let mut oldest: Option<InputRecord> = None;
        while !self.fetcher.queue.is_empty() {
            let mut done = None;
            for chunk in self.fetcher.fetch().await? {
                if done != Some(chunk.partition)
                    && let Some(first) = chunk.copy(1)?.pop()
                {
                    done = Some(chunk.partition);
                    self.fetcher.queue.retain(|it| it.partition != chunk.partition);
                    if oldest.as_ref().is_none_or(|it| first.timestamp < it.timestamp) {
                        oldest = Some(first);
                    }
                }
            }
        }
        Ok(oldest)
    }
}
