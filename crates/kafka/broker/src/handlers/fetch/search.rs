//! A fetch that asks only for the batches with a key or header (`wire::extensions::SearchRequest`).
//!
//! The ordinary fetch runs first: it authorizes, fences, waits, and finds file ranges without reading
//! them. A step of the search then replaces each range. Where a step gets nowhere, as in tiered
//! storage or at a corrupt batch, the range stays, and the client searches it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use log::search::{CHUNK_BYTES, Found, Query, Step};
use replication::{Partition, Visibility};
use requests::Reply;
use wire::extension::Extension as _;
use wire::extensions::{SearchRequest, SearchResponse};
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ErrorCode, FileRange, RangeSource};

use super::plan::{Outcome, Plan};
use crate::request::Request;

/// The work of one request, in bytes. It holds up other searches for some milliseconds.
const REQUEST_WORK: usize = 8 << 20;
/// `session_epoch` of a fetch without a session.
const SESSIONLESS: i32 = -1;

pub(super) struct Search {
    query: Arc<Query>,
    /// Where the search has ended in each partition of the plan.
    next_offsets: Vec<Option<i64>>,
    /// What the fetch quota is charged: the bytes that were read from the logs, or sent unread.
    charged_bytes: u64,
}

/// A partition that has records for the consumer.
struct Target {
    /// Its position in the plan.
    index: usize,
    replica: Arc<Partition>,
    step: Step,
    /// The size of its ordinary result.
    range_bytes: usize,
}

enum Searched {
    Found(Found),
    /// The ordinary result stays.
    Unsearchable,
    /// The request has used up its work or its bytes.
    Postponed,
}

/// The matching batches, in the place of a file.
#[derive(Debug)]
struct Batches(Vec<u8>);

impl RangeSource for Batches {
    fn read_range(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let bytes = self.0.get(offset as usize..).and_then(|rest| rest.get(..buffer.len()));
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

impl Search {
    /// Returns the search that a fetch asks for, if any.
    ///
    /// # Errors
    /// It is malformed or too large, or the sender is a follower or has a session.
    #[inline]
    pub(super) fn of(message: &FetchRequest, is_follower: bool) -> Result<Option<Self>, ErrorCode> {
        let Some(request) = SearchRequest::from_tags(&message.unknown_tagged_fields) else {
            return Ok(None);
        };
        let is_allowed = !is_follower && message.session_epoch == SESSIONLESS;
        let query = request.ok().filter(|_| is_allowed).and_then(|it| Query::new(&it));
        let query = Arc::new(query.ok_or(ErrorCode::InvalidRequest)?);
        Ok(Some(Self { query, next_offsets: Vec::new(), charged_bytes: 0 }))
    }

    /// Replaces the file ranges of the outcomes with at most `max_bytes` of matching batches.
    pub(super) async fn run(
        &mut self,
        request: &Request,
        plan: &Plan,
        outcomes: &mut [Outcome],
        max_bytes: i32,
    ) {
        // With a quota, a step reads no more than a fetch could return.
        let quota = request.limits.as_ref().map_or(i32::MAX, |limits| limits.fetch_bytes_max());
        let work_max = REQUEST_WORK.min(quota.max(1) as usize);
        let targets = targets(plan, outcomes, work_max);
        self.next_offsets = vec![None; outcomes.len()];
        if targets.is_empty() {
            return;
        }
        let turn = request.broker.replicas.search_turn().await;
        let query = Arc::clone(&self.query);
        let search = move || {
            let _turn = turn;
            search_all(&query, targets, work_max, max_bytes.max(0) as usize)
        };
        for (index, searched) in request.broker.env.blocking(search).await {
            let Outcome::Read(read) = &mut outcomes[index] else { continue };
            match searched {
                Searched::Unsearchable => {
                    let verified = plan.read_verified(index, read.bytes());
                    self.charged_bytes += verified.bytes();
                    outcomes[index] = verified;
                }
                Searched::Postponed => read.range = None,
                Searched::Found(Found { batches, next_offset, bytes_read, .. }) => {
                    let len = batches.len() as u64;
                    let range = FileRange { source: Arc::new(Batches(batches)), offset: 0, len };
                    read.range = (len > 0).then_some(range);
                    read.aborted_transactions.iter_mut().for_each(Vec::clear);
                    self.next_offsets[index] = Some(next_offset);
                    self.charged_bytes += bytes_read as u64;
                }
            }
        }
    }

    /// Completes a response that has every partition of the plan. The work is done, so a client over
    /// its quota gets the result, and waits afterwards.
    pub(super) fn reply(
        &self,
        request: &Request,
        mut response: FetchResponse,
    ) -> Reply<FetchResponse> {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        for (partition, next_offset) in partitions.zip(&self.next_offsets) {
            if let Some(next_offset) = *next_offset {
                let searched = SearchResponse { next_offset, ..SearchResponse::default() };
                match searched.to_tags() {
                    Ok(tags) => partition.unknown_tagged_fields = tags,
                    Err(_) => return Reply::Close("the result of a search cannot be encoded"),
                }
            }
        }
        let limits = request.limits.as_ref();
        let wait = limits.map_or(Duration::ZERO, |limits| limits.fetched(self.charged_bytes));
        Reply::Throttled(response, wait)
    }
}

fn targets(plan: &Plan, outcomes: &[Outcome], work_max: usize) -> Vec<Target> {
    let is_read_committed = plan.visibility() == Visibility::LastStable;
    let mut targets = Vec::new();
    for (index, ((replica, interest), outcome)) in plan.positions().zip(outcomes).enumerate() {
        let (Some(replica), Outcome::Read(read)) = (replica, outcome) else { continue };
        let bound = if is_read_committed { read.last_stable_offset } else { read.high_watermark };
        let is_elsewhere = read.diverging_epoch.is_some() || read.preferred_read_replica.is_some();
        if is_elsewhere || read.range.is_none() && interest.fetch_offset >= bound {
            continue;
        }
        let step = Step {
            offset: interest.fetch_offset,
            bound,
            is_read_committed,
            generation: replica.generation(),
            chunk_bytes: CHUNK_BYTES.min(work_max as u32),
            work_max,
            max_bytes: interest.max_bytes.max(0) as usize,
            at_least_one_batch: true,
        };
        let range_bytes = read.bytes() as usize;
        targets.push(Target { index, replica: Arc::clone(replica), step, range_bytes });
    }
    targets
}

/// Gives each partition an equal share of the work that is left, but at least one chunk.
fn search_all(
    query: &Query,
    targets: Vec<Target>,
    mut work_left: usize,
    max_bytes: usize,
) -> Vec<(usize, Searched)> {
    let count = targets.len();
    let mut results = Vec::with_capacity(count);
    let mut sent_bytes = 0;
    for Target { index, replica, step, range_bytes } in targets {
        let bytes_left = max_bytes.saturating_sub(sent_bytes);
        if work_left == 0 || (sent_bytes > 0 && bytes_left == 0) {
            results.push((index, Searched::Postponed));
            continue;
        }
        let step = Step {
            work_max: work_left.div_ceil(count - results.len()),
            max_bytes: step.max_bytes.min(bytes_left),
            at_least_one_batch: sent_bytes == 0,
            ..step
        };
        let found = replica.search(query, step);
        work_left = work_left.saturating_sub(found.as_ref().map_or(0, |it| it.work));
        let searched = match found.filter(|it| it.next_offset > step.offset || it.is_full) {
            Some(found) => {
                sent_bytes += found.batches.len();
                Searched::Found(found)
            }
            None if sent_bytes > 0 && range_bytes > bytes_left => Searched::Postponed,
            None => {
                sent_bytes += range_bytes;
                Searched::Unsearchable
            }
        };
        results.push((index, searched));
    }
    results
}
