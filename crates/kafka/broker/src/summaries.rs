//! Answers a `SummaryRequest` in a partition of ListOffsets with [spans](log::summary) of its log.
//!
//! What the cache has is answered on the request's thread. The rest is read on the blocking pool, in
//! turns with the searches and up to a budget for each request; the client asks again for what is left.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use log::summary::{PREFIX_BYTES_MAX, Span, Step, Wanted};
use replication::Partition;
use requests::{Operation, Resource};
use wire::Str;
use wire::extension::Extension as _;
use wire::extensions::summary_request::SummaryRange;
use wire::extensions::summary_response::SummarySpan;
use wire::extensions::{SummaryRequest, SummaryResponse};
use wire::messages::list_offsets_request::ListOffsetsPartition;
use wire::messages::list_offsets_response::ListOffsetsTopicResponse;

use crate::request::Request;

/// The work of a request on its own thread, and on the blocking pool, in bytes.
const CACHED_WORK: usize = 1 << 20;
const BLOCKING_WORK: usize = 8 << 20;
/// About the most spans of a response.
const SPANS_MAX: usize = 4_096;
/// A client that is over its fetch quota waits at most this long, and the rest at its next request.
const THROTTLE_MAX: Duration = Duration::from_secs(10);

/// The partitions of a request that have the tagged field.
#[derive(Default)]
pub(crate) struct Summaries {
    partitions: Vec<PartitionSummary>,
    spans: usize,
    bytes_read: usize,
}

struct PartitionSummary {
    /// The positions of its topic and partition in the response.
    position: (usize, usize),
    replica: Arc<Partition>,
    wanted: Wanted,
    /// What is left to do, the next range last.
    ranges: Vec<SummaryRange>,
    response: SummaryResponse,
}

impl Summaries {
    /// Adds a partition that the sender may describe. A request that is invalid or not allowed gets no
    /// summary, so its client fetches the records and learns the reason there.
    pub(crate) fn add(
        &mut self,
        request: &Request,
        topic: &Str,
        partition: &ListOffsetsPartition,
        position: (usize, usize),
    ) {
        let Some(Ok(asked)) = SummaryRequest::from_tags(&partition.unknown_tagged_fields) else {
            return;
        };
        let Ok(replica) = request.broker.replicas.get(topic, partition.partition_index) else {
            return;
        };
        let mut ranges = asked.ranges;
        let is_valid = replica.topic_id() == asked.topic_id
            && ranges.iter().all(|it| (0..it.end_offset).contains(&it.start_offset))
            && ranges.is_sorted_by(|one, next| one.end_offset <= next.start_offset);
        // A span tells of the values.
        let may_read = || {
            request.may(Operation::Read, Resource::Topic(topic))
                && !request.image.configs.is_closed_to_consumers(topic)
        };
        if !is_valid || !ranges.is_empty() && !may_read() {
            return;
        }
        ranges.reverse();
        let wanted = Wanted {
            min_timestamp: asked.min_timestamp,
            max_timestamp: asked.max_timestamp,
            or_untimed: asked.or_untimed,
            prefix_bytes: usize::from(asked.prefix_bytes.unsigned_abs()).min(PREFIX_BYTES_MAX),
        };
        let response = SummaryResponse {
            log_start_offset: replica.log_start_offset(),
            newest_timestamp: replica.newest_timestamp().unwrap_or(i64::MAX),
            ..SummaryResponse::default()
        };
        self.partitions.push(PartitionSummary { position, replica, wanted, ranges, response });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(crate) async fn respond(
        mut self,
        request: &Request,
        topics: &mut [ListOffsetsTopicResponse],
    ) {
        let broker = &request.broker;
        self = self.run(false, CACHED_WORK);
        if self.spans < SPANS_MAX && self.partitions.iter().any(|it| !it.ranges.is_empty()) {
            // With a quota, it reads no more than a fetch could return.
            let quota = request.limits.as_ref().map_or(i32::MAX, |it| it.fetch_bytes_max());
            let work_max = BLOCKING_WORK.min(quota.max(1) as usize);
            let turn = broker.replicas.search_turn().await;
            let read = move || {
                let _turn = turn;
                self.run(true, work_max)
            };
            self = broker.env.blocking(read).await;
            let wait = request.limits.as_ref().map(|it| it.fetched(self.bytes_read as u64));
            if let Some(wait) = wait.filter(|it| !it.is_zero()) {
                broker.env.sleep(wait.min(THROTTLE_MAX)).await;
            }
        }
        for PartitionSummary { position, ranges, mut response, .. } in self.partitions {
            response.next_offset = ranges.last().map_or(i64::MAX, |it| it.start_offset);
            let partition = &mut topics[position.0].partitions[position.1];
            partition.unknown_tagged_fields = response.to_tags().unwrap_or_default();
        }
    }

    fn run(mut self, may_read: bool, mut work_left: usize) -> Self {
        for PartitionSummary { replica, wanted, ranges, response, .. } in &mut self.partitions {
            while work_left > 0
                && self.spans < SPANS_MAX
                && let Some(range) = ranges.last_mut()
            {
                let step = Step {
                    offset: range.start_offset,
                    end: range.end_offset,
                    last_stable_offset: range.end_offset,
                    generation: 0,
                    may_read,
                    work_max: work_left,
                    spans_max: SPANS_MAX - self.spans,
                };
                let summary = replica.summarize(wanted, step);
                work_left = work_left.saturating_sub(summary.work.max(1));
                self.bytes_read += summary.bytes_read;
                self.spans += summary.spans.len();
                response.spans.extend(summary.spans.iter().map(to_wire));
                range.start_offset = summary.next_offset;
                if range.start_offset < range.end_offset {
                    break;
                }
                ranges.pop();
            }
        }
        self
    }
}

fn to_wire(span: &Span) -> SummarySpan {
    SummarySpan {
        start_offset: span.start,
        end_offset: span.end,
        value_count: span.values.unwrap_or(-1),
        size_bytes: i64::try_from(span.bytes).unwrap_or(i64::MAX),
        min_timestamp: span.min_timestamp,
        max_timestamp: span.max_timestamp,
        value_prefix: Bytes::copy_from_slice(span.prefix()),
        ..SummarySpan::default()
    }
}
