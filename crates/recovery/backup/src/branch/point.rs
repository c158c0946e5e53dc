//! Finds where the partitions of a topic ended at an earlier time.

use std::ops::Range;

use client_core::{Cluster, ClusterSnapshot, Partitions};
use wire::offset_spec::{EARLIEST, LATEST};

use super::probe::{Batch, Probe, SCAN_BYTES};
use crate::arrivals::{self, Span};
use crate::{Error, brokers};

/// A search by timestamps ends when later batches outnumber earlier ones by this much.
const LATER_BATCHES_MAX: u32 = 100;
/// A larger uncertainty is reported.
const ERROR_MAX_MS: i64 = 1_000;

/// Returns the end offsets of the one topic in `layout` at `at_ms`, and warnings.
pub(super) async fn ends_at(
    cluster: &Cluster,
    layout: &ClusterSnapshot,
    at_ms: i64,
    is_compacted: bool,
) -> Result<(Partitions<i64>, Vec<String>), Error> {
    let Some((topic, of_topic)) = layout.topics.iter().next() else {
        return Ok(Default::default());
    };
    let all = layout.partitions(&|_| true);
    let starts = brokers::offsets(cluster, all.clone(), EARLIEST).await?;
    let mut ends = brokers::offsets(cluster, all, LATEST).await?;
    let (mut spans, mut doubts) = (arrivals::read(cluster, layout).await, Doubts::default());
    let began_later = |span: &Span| span.start == 0 && span.first_ms > at_ms;
    let mut written = ends.iter().filter(|(_, end)| **end > 0);
    if written.all(|(key, _)| spans.get(key).and_then(|it| it.first()).is_some_and(began_later)) {
        // The records were restored, mirrored or loaded later.
        doubts.was_empty = !std::mem::take(&mut spans).is_empty();
    }
    for ((key, end), start) in ends.iter_mut().zip(starts.into_values()) {
        let probe = Probe { cluster, topic, layout: of_topic, index: key.1 as usize };
        let spans = spans.get(key).map_or(&[][..], Vec::as_slice);
        let then = end_at(&probe, start..*end, spans, at_ms, &mut doubts).await?;
        doubts
            .deleted
            .extend((start > 0).then(|| format!("{topic}-{} starts at offset {start}", key.1)));
        doubts.is_compacted |= is_compacted && then < *end;
        *end = then;
    }
    Ok((ends, doubts.warnings(topic)))
}

async fn end_at(
    probe: &Probe<'_>,
    log: Range<i64>,
    spans: &[Span],
    at_ms: i64,
    doubts: &mut Doubts,
) -> Result<i64, Error> {
    let within = |offset: i64| offset.min(log.end).max(log.start);
    let (earlier, later) = spans.split_at(spans.partition_point(|span| span.last_ms <= at_ms));
    if let Some(span) = later.first().filter(|span| span.first_ms <= at_ms) {
        doubts.error_ms = doubts.error_ms.max(span.error_ms());
        let is_before = |it: &Batch| span.estimate(it.offsets.start, it.max_timestamp) <= at_ms;
        return probe.partition_point(within(span.start)..within(span.end), &is_before).await;
    }
    let start = within(earlier.last().map_or(log.start, |span| span.end));
    let end = within(later.first().map_or(log.end, |span| span.start));
    if start >= end {
        return Ok(start);
    }
    doubts.has_used_timestamps = true;
    by_timestamps(probe, start..end, at_ms).await
}

/// Chooses the end that leaves the fewest batches on the wrong side of the time.
async fn by_timestamps(probe: &Probe<'_>, offsets: Range<i64>, at_ms: i64) -> Result<i64, Error> {
    let key = (probe.topic.clone(), probe.index as i32);
    let later = brokers::offsets(probe.cluster, vec![key], at_ms.max(0).saturating_add(1)).await?;
    let first = later.into_values().find(|offset| *offset >= 0).unwrap_or(offsets.end);
    let mut end = first.clamp(offsets.start, offsets.end);
    let (mut offset, mut surplus) = (end, 0_u32);
    while offset < offsets.end {
        for batch in probe.read(offset, SCAN_BYTES).await? {
            (end, offset) = (end.min(batch.offsets.start), batch.offsets.end);
            if offset > offsets.end || surplus >= LATER_BATCHES_MAX {
                return Ok(end);
            }
            if batch.max_timestamp > at_ms {
                surplus += 1;
            } else if batch.max_timestamp >= 0 {
                surplus = surplus.saturating_sub(1);
            }
            end = if surplus == 0 { offset } else { end };
        }
    }
    Ok(end)
}

/// Why a branch may differ from the topic as it was.
#[derive(Default)]
struct Doubts {
    was_empty: bool,
    has_used_timestamps: bool,
    error_ms: i64,
    deleted: Vec<String>,
    is_compacted: bool,
}

impl Doubts {
    fn warnings(self, topic: &str) -> Vec<String> {
        let mut all = Vec::new();
        if self.was_empty {
            all.push(format!("all records of {topic} were written after that time, so they were selected by their timestamps"));
        } else if self.has_used_timestamps {
            all.push(format!("the brokers do not know when some records of {topic} were written, so these were selected by their timestamps"));
        }
        if self.error_ms > ERROR_MAX_MS {
            all.push(format!("the branch point may be up to {} ms from that time", self.error_ms));
        }
        if let Some(example) = self.deleted.first() {
            all.push(format!(
                "{example}: the branch lacks any records that were deleted after that time"
            ));
        }
        if self.is_compacted {
            all.push(format!("{topic} is compacted: a key that was written after that time may have lost its earlier value"));
        }
        all
    }
}
