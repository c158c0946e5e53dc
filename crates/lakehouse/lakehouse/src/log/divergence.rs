//! Finds where a log that was truncated, restored or re-created stops having a table's records.

use std::collections::BTreeMap;
use std::ops::Range;

use iceberg::Value;
use iceberg_files::{Layout, Positions};

use super::Log;
use crate::error::Error;
use crate::progress::Fingerprint;
use crate::table::Table;
use crate::upsert::Origin;

/// The records that are compared with the table at a time: about 10 MB.
const WINDOW: i64 = 100_000;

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
        let Some(share) = WINDOW.checked_div(ranges.len() as i64) else { return Ok(found) };
        let mut window = BTreeMap::new();
        for (partition, range) in &mut ranges {
            let start = range.start.max(range.end - share.max(1));
            window.insert(*partition, start..std::mem::replace(&mut range.end, start));
        }
        let mut records = BTreeMap::new();
        log.read(window, &mut |fetched| {
            for record in fetched.records.iter().filter(|it| it.timestamp <= newest_row) {
                records.insert(
                    (fetched.partition.1, record.offset, record.timestamp),
                    Fingerprint::of(record),
                );
            }
        })
        .await?;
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
