//! Runs the steps of [searches](log::search) and [summaries](log::summary) on the blocking pool, a few
//! at a time.

use std::sync::Arc;

use env::Env;
use log::search::{Filters, Found, Query, SearchFigures, Step};
use log::summary::{self, Span, Summaries, Summary, Wanted};
use tokio::sync::Semaphore;

use crate::partition::Partition;
use crate::replicas::Replicas;

/// The memory for filters: about 85 million keys and headers.
const FILTER_BYTES_MAX: usize = 128 << 20;
/// The memory for summaries: about 16 GB of logs in their smallest spans.
const SUMMARY_BYTES_MAX: usize = 16 << 20;
/// One step runs at a time for each this many bytes of the node's memory, on at most half its cores.
const MEMORY_PER_SEARCH: u64 = 8 << 30;
const CONCURRENT_MAX: u64 = 4;

/// What the searches of a broker share.
#[derive(Debug)]
pub(crate) struct Searches {
    env: Env,
    filters: Filters,
    summaries: Summaries,
    turns: Arc<Semaphore>,
}

impl Searches {
    pub(crate) fn new(env: &Env) -> Self {
        let concurrent = (env.memory() / MEMORY_PER_SEARCH).clamp(1, CONCURRENT_MAX);
        let concurrent = (concurrent as usize).min(env::cores().div_ceil(2));
        Self {
            env: env.clone(),
            filters: Filters::new(env.memory_budget(FILTER_BYTES_MAX)),
            summaries: Summaries::new(env.memory_budget(SUMMARY_BYTES_MAX)),
            turns: Arc::new(Semaphore::new(concurrent)),
        }
    }
}

impl Replicas {
    /// Waits for a turn to call [`Partition::search`], which lasts until the result is dropped.
    pub async fn search_turn(&self) -> impl Send + use<> {
        Arc::clone(&self.context.searches.turns).acquire_owned().await
    }

    pub fn search_figures(&self) -> SearchFigures {
        self.context.searches.filters.figures()
    }
}

impl Partition {
    /// Runs a step of a search for a consumer whose fetch was admitted, with this log's generation.
    /// Returns `None` if the log has changed in a way that may have hidden records. Blocks on disk I/O.
    pub fn search(&self, query: &Query, step: Step) -> Option<Found> {
        // A truncation holds the lock from the new generation until its records are gone.
        let state = self.lock();
        let generation = self.generation();
        let bound = step.bound.min(state.replica.high_watermark());
        drop(state);
        let step = Step { generation, bound, ..step };
        let Searches { env, filters, .. } = &self.context.searches;
        let give_way = || env.give_way();
        let found = self
            .view
            .with_reader(|reader| Ok(reader.search(query, &step, filters, &give_way)))
            .ok()?;
        self.is_whole_from(step.offset, generation).then_some(found)
    }

    /// Runs a step of a summary, with this log's generation and last stable offset. If the step may
    /// read, it needs a [turn](Replicas::search_turn) and blocks on disk I/O.
    pub fn summarize(&self, wanted: &Wanted, step: summary::Step) -> Summary {
        let state = self.lock();
        let (generation, last_stable_offset) = (self.generation(), self.last_stable_offset());
        drop(state);
        let step = summary::Step { generation, last_stable_offset, ..step };
        let unknown = |end: i64| Summary {
            spans: vec![Span::unknown(step.offset, end)],
            next_offset: end,
            ..Summary::default()
        };
        let first_local = self.local_log_start_offset().max(self.log_start_offset());
        if step.offset < first_local {
            return unknown(first_local.min(step.end));
        }
        let Searches { env, summaries, .. } = &self.context.searches;
        let give_way = || env.give_way();
        let summary = self
            .view
            .with_reader(|reader| Ok(reader.summarize(wanted, &step, summaries, &give_way)));
        match summary {
            Ok(summary) if self.is_whole_from(step.offset, generation) => summary,
            Ok(Summary { bytes_read, work, .. }) => {
                Summary { bytes_read, work, ..unknown(step.end) }
            }
            Err(_) => unknown(step.end),
        }
    }

    /// See [`log::LogReader::newest_timestamp`].
    pub fn newest_timestamp(&self) -> Option<i64> {
        self.view.with_reader(|reader| Ok(reader.newest_timestamp())).ok().flatten()
    }

    /// A missing range, and a segment that was deleted meanwhile, look like a gap to a step.
    fn is_whole_from(&self, offset: i64, generation: u64) -> bool {
        self.missing_offsets().iter().all(|range| range.end <= offset)
            && self.local_log_start_offset() <= offset
            && self.generation() == generation
    }
}
