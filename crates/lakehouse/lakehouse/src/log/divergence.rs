//! Finds where a log that was truncated, restored or re-created stops having a table's records.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use checkpoint::Fingerprint;
use iceberg::Value;
use iceberg_files::{Layout, Positions};

use super::Log;
use crate::error::Error;
use crate::table::Table;
use crate::upsert::Origin;

/// The records that are compared with the table at a time: about 10 MB.
const WINDOW: usize = if cfg!(test) { 4 } else { 100_000 };

/// Returns for each partition the last record in its range whose offset and timestamp a row has.
/// `columns` selects `_kafka.partition`, `_kafka.timestamp` and `_kafka.offset`.
pub(crate) async fn last_common(
    log: Log<'_>,
    table: &Table,
    columns: &Layout,
    mut ranges: BTreeMap<i32, Range<i64>>,
) -> Result<BTreeMap<i32, Fingerprint>, Error> {
    let mut found: BTreeMap<i32, Fingerprint> = BTreeMap::new();
    // Known after the first scan. Newer records, which is nearly all that differ, need no other.
    let mut newest_row = i64::MAX;
    loop {
        ranges.retain(|partition, range| !Range::is_empty(range) && !found.contains_key(partition));
        if ranges.is_empty() {
            return Ok(found);
        }
        let mut records = read_last(log, &mut ranges).await?;
        records.retain(|(_, _, timestamp), _| *timestamp <= newest_row);
        if records.is_empty() {
            continue;
        }
        newest_row = -1;
        for entry in table.files.data_files().collect::<Vec<_>>() {
            // A deleted row also shows that the table had its record.
            let mut scan = table.scan(&entry.file, columns, Positions::default())?;
            while let Some((_, row)) = scan.next().await? {
                let Origin { partition, timestamp } = Origin::of(&row);
                newest_row = newest_row.max(timestamp);
                if let Some(Value::Int64(offset)) = row.get(2)
                    && let Some(record) = records.get(&(partition, *offset, timestamp))
                    && found.get(&partition).is_none_or(|it| it.offset < *offset)
                {
                    found.insert(partition, *record);
                }
            }
        }
    }
}

/// Returns the last records of each range by partition, offset and timestamp, and shortens the ranges
/// by them. The steps grow until they find one, since a restore leaves out billions of offsets.
async fn read_last(
    log: Log<'_>,
    ranges: &mut BTreeMap<i32, Range<i64>>,
) -> Result<BTreeMap<(i32, i64, i64), Fingerprint>, Error> {
    let share = WINDOW.div_ceil(ranges.len());
    let (mut last, mut step) = (BTreeMap::<i32, VecDeque<_>>::new(), share as i64);
    loop {
        let mut window = BTreeMap::new();
        for (partition, range) in &mut *ranges {
            if range.start < range.end && !last.contains_key(partition) {
                let start = range.start.max(range.end - step);
                window.insert(*partition, start..std::mem::replace(&mut range.end, start));
            }
        }
        if window.is_empty() {
            return Ok(last.into_values().flatten().collect());
        }
        log.read(window, &mut |fetched| {
            let partition = fetched.partition.1;
            for record in &fetched.records {
                let kept = last.entry(partition).or_default();
                kept.push_back((
                    (partition, record.offset, record.timestamp),
                    Fingerprint::of(record),
                ));
                if kept.len() > share
                    && let Some((_, dropped)) = kept.pop_front()
                {
                    ranges.entry(partition).and_modify(|range| range.end = dropped.offset + 1);
                }
            }
        })
        .await?;
        step = step.saturating_mul(2);
    }
}
