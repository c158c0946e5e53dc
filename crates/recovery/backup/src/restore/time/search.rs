//! Finds the end offset that a partition had at a time.
//!
//! The two backups and the brokers' append times narrow it to a range. Each batch in that range then
//! votes by its time, and the end that most agree with wins, so one wrong timestamp decides nothing.

use std::ops::Range;

use records::{BatchView, TimestampType};

use crate::Error;
use crate::arrivals::Span;
use crate::restore::part::Piece;
use crate::restore::{Plan, TopicPlan};

/// The weight of a broker's own timestamp. The search stops when later batches lead by this much.
const DECISIVE: i64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clock {
    Brokers,
    Producers,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) end: i64,
    /// All records from here on, also deleted ones, are known to be later.
    pub(super) latest_end: i64,
    pub(super) is_by_timestamps: bool,
    /// By how much the estimated append times around the end may be wrong.
    pub(super) error_ms: i64,
    /// Whether compaction has removed records that may matter.
    pub(super) is_compacted: bool,
    pub(super) has_diverged: bool,
}

struct Vote {
    end: i64,
    /// By how much later batches outweigh earlier ones since `end`.
    lead: i64,
    /// The first batch since `end`.
    first_later: Option<i64>,
}

impl Vote {
    fn count(&mut self, batch: &BatchView<'_>, is_earlier: bool, weight: i64) {
        self.lead += if is_earlier { -weight } else { weight };
        if is_earlier && self.lead <= 0 {
            *self = Vote { end: batch.next_offset(), lead: 0, first_later: None };
        } else {
            self.first_later.get_or_insert_with(|| batch.base_offset());
        }
    }
}

/// Narrows the offsets at which the end may be.
fn narrow(range: Range<i64>, spans: &[Span], at_ms: i64) -> Range<i64> {
    let later = spans.iter().filter(|it| it.first_ms > at_ms).map(|it| it.start).min();
    let end = later.unwrap_or(range.end).clamp(range.start, range.end);
    let earlier = spans.iter().filter(|it| it.last_ms <= at_ms).map(|it| it.end).max();
    earlier.unwrap_or(range.start).clamp(range.start, end)..end
}

impl Plan {
    pub(super) async fn search(
        &self,
        topic: &TopicPlan,
        index: usize,
        at_ms: i64,
        clock: Clock,
    ) -> Result<Found, Error> {
        let part = &topic.parts[index];
        let later = self.later_copy(topic, index).filter(|_| clock == Clock::Brokers);
        let spans = later.map_or(&[][..], |it| &it.arrivals);
        let range = narrow(part.seam..part.reached, spans, at_ms);
        let mut vote = Vote { end: range.start, lead: 0, first_later: None };
        let mut is_by_timestamps = false;
        for piece in &part.pieces {
            let offsets = piece.from.max(range.start)..piece.chunk.end.min(range.end);
            if offsets.is_empty() || vote.lead >= DECISIVE {
                continue;
            }
            let has_spans = spans.iter().any(|it| it.start < offsets.end && offsets.start < it.end);
            if !has_spans && vote.lead == 0 && piece.chunk.max_timestamp <= at_ms {
                (vote.end, is_by_timestamps) = (offsets.end, true);
                continue;
            }
            let bytes = self.read(topic, piece).await?;
            for batch in records::batches(&bytes).flatten() {
                if !offsets.contains(&batch.last_offset()) || vote.lead >= DECISIVE {
                    continue;
                }
                let is_exact = batch.is_control()
                    || topic.is_commits()
                    || batch.timestamp_type() == TimestampType::LogAppendTime;
                let span =
                    spans.iter().find(|it| (it.start..it.end).contains(&batch.last_offset()));
                let stamp_ms = batch.max_timestamp();
                is_by_timestamps |= span.is_none() && !is_exact;
                let time_ms = span
                    .filter(|_| !is_exact)
                    .map_or(stamp_ms, |it| it.estimate(batch.base_offset(), stamp_ms));
                // The empty batch that ends a gap has no time.
                if time_ms >= 0 || batch.record_count() != Some(0) {
                    vote.count(&batch, time_ms <= at_ms, if is_exact { DECISIVE } else { 1 });
                }
            }
        }
        let latest_end = vote.first_later.unwrap_or(range.end);
        let around = spans
            .iter()
            .filter(|it| (it.first_ms..it.last_ms).contains(&at_ms) && !topic.is_commits());
        Ok(Found {
            error_ms: around.map(Span::error_ms).max().unwrap_or_default(),
            end: vote.end,
            has_diverged: self.has_diverged(topic, index).await?,
            latest_end,
            is_by_timestamps: is_by_timestamps && clock == Clock::Brokers && !topic.is_commits(),
            is_compacted: self.was_compacted(topic, index, latest_end).await?,
        })
    }

    /// Whether the log was truncated below the end of the earlier backup. Another leader has then
    /// written the batch at that end.
    async fn has_diverged(&self, topic: &TopicPlan, index: usize) -> Result<bool, Error> {
        let copies = topic.origins.iter().filter_map(|it| self.copy_at(*it).partitions.get(index));
        let [earlier, later] = Vec::from_iter(copies)[..] else { return Ok(false) };
        let around =
            later.chunks.iter().find(|it| it.end >= earlier.end && later.start < earlier.end);
        let Some(&chunk) = around.filter(|it| earlier.chunks.last() != Some(*it)) else {
            return Ok(later.end < earlier.end);
        };
        let bytes = self.read(topic, &Piece { chunk, origin: 1, from: 0 }).await?;
        let last = records::batches(&bytes)
            .flatten()
            .take_while(|it| it.base_offset() < earlier.end)
            .last();
        Ok(last.is_some_and(|it| {
            it.next_offset() > earlier.end
                || earlier.last_epoch.is_some_and(|epoch| it.partition_leader_epoch() > epoch)
        }))
    }

    /// Whether compaction has removed records below `end` that the earlier backup does not have.
    async fn was_compacted(
        &self,
        topic: &TopicPlan,
        index: usize,
        end: i64,
    ) -> Result<bool, Error> {
        let part = &topic.parts[index];
        let is_whole_copy = topic.origins.len() == 1 && end == part.reached;
        if is_whole_copy || !topic.origins.iter().any(|it| self.copy_at(*it).is_compacted) {
            return Ok(false);
        }
        let mut next = part.seam;
        for piece in &part.pieces {
            if piece.chunk.end <= next || next >= end {
                continue;
            }
            let bytes = self.read(topic, piece).await?;
            for batch in records::batches(&bytes).flatten() {
                if batch.next_offset() <= next || next >= end {
                    continue;
                }
                if batch.record_count().is_none_or(|it| i64::from(it) < batch.next_offset() - next)
                {
                    return Ok(true);
                }
                next = batch.next_offset();
            }
        }
        Ok(next < end)
    }
}
