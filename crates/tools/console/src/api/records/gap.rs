//! Finds the last record before a gap in a partition's offsets, such as the one that a restore leaves.
//!
//! A fetch only reads forward, so this is a binary search, in all partitions at once.

use std::collections::BTreeMap;

use client_core::TopicPartition;
use sorting::CollectMap as _;

use super::cursor::{Cursor, Incomplete};
use super::range::Ranges;
use crate::console::Console;

/// Fewer offsets without a record are not worth a search.
const GAP_MIN: i64 = 10_000;

/// For each range that ends in a gap, returns the offset at which that gap begins.
pub(super) async fn starts(
    console: &Console,
    mut ranges: Ranges,
) -> Result<BTreeMap<TopicPartition, i64>, Incomplete> {
    ranges.retain(|_, (start, end)| *end - *start > GAP_MIN);
    let tails = ranges.iter().map(|(at, (_, end))| (at.clone(), (end - GAP_MIN, *end)));
    let found = probe(console, tails.collect()).await?;
    ranges.retain(|at, _| !found.contains_key(at));
    // Each gap begins between `low` and `high`, both included.
    while ranges.values().any(|(low, high)| low < high) {
        let halves =
            ranges.iter().map(|(at, &(low, high))| (at.clone(), (low.midpoint(high), high)));
        let found = probe(console, halves.collect()).await?;
        for (at, (low, high)) in &mut ranges {
            match found.get(at) {
                Some(offset) => *low = offset + 1,
                None => *high = low.midpoint(*high),
            }
        }
    }
    Ok(ranges.into_iter().map(|(at, (_, high))| (at, high)).collect_map())
}

/// Returns the offset of a record for each range that has one.
async fn probe(
    console: &Console,
    ranges: Ranges,
) -> Result<BTreeMap<TopicPartition, i64>, Incomplete> {
    let (mut cursor, mut found) = (Cursor::new(console, ranges), BTreeMap::new());
    while let Some(records) = cursor.next().await? {
        for record in records {
            let at = (record.topic, record.partition);
            if found.insert(at.clone(), record.offset).is_none() {
                cursor.release(&at);
            }
        }
    }
    Ok(found)
}
