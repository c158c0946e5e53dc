//! The offsets that a restore skips, because the old cluster may have given them to lost records.

use std::ops::Range;
use std::time::Duration;

use client_core::{BoxFuture, Cluster, Partitions, raw_fetch};
use futures_util::future::{Either, select};
use system_topics::origin;
use wire::Str;

use crate::Error;
use crate::brokers::{self, retrying};

/// More than a partition can take.
const RECORDS_PER_MS: i64 = 10_000;
/// For the clocks of the backup and of the restore: a minute.
const SKEW_MS: i64 = SMALLEST_GAP / RECORDS_PER_MS;
const ROUNDING: i64 = 1_000_000;
pub(super) const SMALLEST_GAP: i64 = origin::SMALLEST_GAP;
/// A listing must not wait for an object store that is down.
const COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// An offset that a partition cannot have reached `elapsed_ms` after it ended at `end`.
pub(super) fn unreached(end: i64, elapsed_ms: i64) -> i64 {
    let most = elapsed_ms.max(0).saturating_add(SKEW_MS).saturating_mul(RECORDS_PER_MS);
    end.saturating_add(most).saturating_add(ROUNDING - 1) / ROUNDING * ROUNDING
}

/// Finds the gaps that restores have left within these offsets, in ascending order.
pub fn gaps<'a>(
    cluster: &'a Cluster,
    ranges: &'a Partitions<Range<i64>>,
) -> BoxFuture<'a, Result<Partitions<Vec<Range<i64>>>, Error>> {
    Box::pin(async move {
        let mut all = Partitions::new();
        for (partition, range) in ranges {
            let (log, mut gaps, mut from) = (Log { cluster, partition }, Vec::new(), range.start);
            while range.end - range.start >= SMALLEST_GAP && range.end - from > SMALLEST_GAP / 2 {
                let offset = from + SMALLEST_GAP / 2;
                let gap = log.gap_around(from, offset).await?;
                from = gap.as_ref().map_or(offset, |gap| gap.end);
                gaps.extend(gap.map(|gap| gap.start..gap.end.min(range.end)));
            }
            all.insert(partition.clone(), gaps);
        }
        Ok(all)
    })
}

/// Counts the offsets of each range, without the gaps if the user may read them.
pub fn count_offsets<'a>(
    cluster: &'a Cluster,
    ranges: &'a Partitions<Range<i64>>,
) -> BoxFuture<'a, Partitions<i64>> {
    Box::pin(async move {
        let gaps = match select(gaps(cluster, ranges), Box::pin(cluster.env().sleep(COUNT_TIMEOUT)))
            .await
        {
            Either::Left((Ok(gaps), _)) => gaps,
            _ => Partitions::new(),
        };
        let skipped =
            |key| gaps.get(key).into_iter().flatten().map(|it| it.end - it.start).sum::<i64>();
        ranges
            .iter()
            .map(|(key, it)| (key.clone(), (it.end - it.start - skipped(key)).max(0)))
            .collect()
    })
}

/// Goes back `count` offsets from the end of `range`, without counting those in gaps.
pub fn offset_before_end<'a>(
    cluster: &'a Cluster,
    partition: &'a (Str, i32),
    range: Range<i64>,
    mut count: i64,
) -> BoxFuture<'a, Result<i64, Error>> {
    Box::pin(async move {
        let (log, mut end) = (Log { cluster, partition }, range.end);
        while count > 0 && end - count > range.start && end - range.start >= SMALLEST_GAP {
            let Some(gap) = log.gap_around(range.start, end - count).await? else { break };
            (count, end) = (count - (end - gap.end).max(0), gap.start);
        }
        Ok((end - count).max(range.start))
    })
}

struct Log<'a> {
    cluster: &'a Cluster,
    partition: &'a (Str, i32),
}

impl Log<'_> {
    /// The offsets without records around `offset`, from `low` on, unless it has a record.
    async fn gap_around(&self, mut low: i64, offset: i64) -> Result<Option<Range<i64>>, Error> {
        let skip = async |at| retrying(self.cluster.env(), &|| Box::pin(self.skip(at))).await;
        let (end, mut high) = (skip(offset).await?, offset);
        if end <= offset {
            return Ok(None);
        }
        while low < high {
            let middle = low + (high - low) / 2;
            if skip(middle).await? >= end {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(Some(low..end))
    }

    /// The start of the batch that a fetch at `offset` gets, or its end if it is empty.
    async fn skip(&self, offset: i64) -> Result<i64, Error> {
        let (name, index) = self.partition;
        let stalled =
            || Error::Interrupted(format!("cannot read offset {offset} of {name}-{index}"));
        let layout = brokers::snapshot(self.cluster, Some(std::slice::from_ref(name))).await?;
        let topic_id = layout.topics.get(name).ok_or_else(stalled)?.id;
        let leader = layout.leader_of_same(name, topic_id, *index).ok_or_else(stalled)?;
        let mut request = raw_fetch::request(500);
        let position = raw_fetch::position(*index, offset, 1);
        raw_fetch::add(&mut request, name.clone(), topic_id, position);
        let fetched = raw_fetch::fetch_one(self.cluster, leader, request).await;
        let bytes = fetched.map_err(|error| Error::about(format!("{name}-{index}"), error))?;
        let batch = records::batches(&bytes).flatten().next().ok_or_else(stalled)?;
        Ok(match batch.record_count() {
            Some(0) => batch.next_offset(),
            Some(_) => batch.base_offset(),
            None => offset,
        })
    }
}
