//! Reads the records from which the columns of a topic are inferred.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use client_core::Cluster;
use sorting::SharedSort as _;
use sql::{InputRecord, SAMPLE_RECORDS};

use super::fetcher::Fetcher;
use super::ranges::OffsetRange;
use crate::error::Result;
use crate::layout::{Layout, Offsets};

/// A full sample begins no further partition after this much, if the leaders have told which are newest.
const FETCHED_BYTES_MAX: usize = 4 << 20;

/// Returns some of the newest records of a topic, or else of the oldest: its last offsets may be those of
/// a restore's gap, or of aborted records. The newest comes last.
pub(crate) async fn sample(
    cluster: &Cluster,
    layout: Layout,
    offsets: &[Offsets],
) -> Result<Vec<InputRecord>> {
    let mut fetcher = Fetcher::new(cluster, layout);
    let mut records = newest(&mut fetcher, offsets).await?;
    if records.is_empty() {
        let all = (0..).zip(offsets).map(|(at, it)| OffsetRange::new(at, it.start, tail_start(it)));
        fetcher.queue = all.filter(|it| !it.is_empty()).collect();
        while !fetcher.queue.is_empty() && records.len() < SAMPLE_RECORDS {
            for chunk in fetcher.fetch().await? {
                records.extend(chunk.copy(SAMPLE_RECORDS - records.len())?);
            }
        }
    }
    Ok(records)
}

fn tail_start(offsets: &Offsets) -> i64 {
    offsets.start.max(offsets.end - SAMPLE_RECORDS as i64)
}

async fn newest(fetcher: &mut Fetcher, offsets: &[Offsets]) -> Result<Vec<InputRecord>> {
    let listed = |range: &OffsetRange| offsets[range.partition as usize];
    let tails = (0..).zip(offsets).map(|(at, it)| OffsetRange::new(at, tail_start(it), it.end));
    let mut tails = Vec::from_iter(tails.filter(|it| !it.is_empty()));
    tails.shared_sort_by_key(|range| Reverse(listed(range).newest_ms));
    fetcher.queue = tails.into();
    // A record counts as no older than those before it, so that each partition keeps its order.
    let mut latest_ms = vec![i64::MIN; offsets.len()];
    let mut kept = BTreeMap::new();
    while !fetcher.queue.is_empty() {
        for chunk in fetcher.fetch().await? {
            let latest_ms = &mut latest_ms[chunk.partition as usize];
            for record in chunk.copy(SAMPLE_RECORDS)? {
                *latest_ms = record.timestamp.max(*latest_ms);
                kept.insert((*latest_ms, record.partition, record.offset), record);
                if kept.len() > SAMPLE_RECORDS {
                    kept.pop_first();
                }
            }
        }
        let oldest = kept.keys().next().filter(|_| kept.len() == SAMPLE_RECORDS);
        if let Some(&(oldest_ms, ..)) = oldest {
            let has_enough = fetcher.fetched_bytes > FETCHED_BYTES_MAX;
            fetcher.queue.retain(|range| {
                let offsets = listed(range);
                let is_begun = range.start > tail_start(&offsets);
                is_begun
                    || offsets.newest_ms == i64::MAX
                    || offsets.newest_ms >= oldest_ms && !has_enough
            });
        }
    }
    Ok(kept.into_values().collect())
}
