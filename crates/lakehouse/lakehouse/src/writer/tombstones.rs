//! Reads deletes from the log again. The table has no trace of them, so a new index would let an older
//! record of another partition bring a deleted key back.

use std::collections::BTreeMap;

use checkpoint::Position;
use client_core::Record;
use iceberg_rows::{Change, Mapper, Unmapped};

use super::batch::{DETOURS_MAX, view};
use super::{Job, registry};
use crate::error::Error;
use crate::log::RangeReader;
use crate::upsert::{Changes, Horizon, Index, Origin};

/// Gives the index the deletes that may be newer than one of `changes`, which begin at `start`. It
/// reads only the records before the index's horizon.
pub(super) async fn recall(
    job: &Job,
    mapper: &mut Mapper,
    index: &mut Index,
    changes: &Changes,
    start: &[Position],
) -> Result<(), Error> {
    if start.len() == 1 {
        return Ok(());
    }
    let (lake, log) = (job.shared.lake(), job.log());
    let mut horizon = index.horizon.clone().unwrap_or_else(|| Horizon {
        timestamp: i64::MAX,
        offsets: start.iter().map(|position| position.next).collect(),
    });
    let oldest = changes.oldest_insert(&lake, index, horizon.timestamp).await?;
    if oldest < horizon.timestamp {
        let (firsts, mut ranges) = (log.first_after(oldest).await?, BTreeMap::new());
        for (partition, (first, known)) in (0..).zip(firsts.into_iter().zip(&mut horizon.offsets)) {
            if (0..*known).contains(&first) {
                ranges.insert(partition, first..std::mem::replace(known, first));
            }
        }
        let mut reader = RangeReader::new(log, ranges);
        while let Some(polled) = reader.next().await? {
            for fetched in &polled {
                for record in &fetched.records {
                    learn(job, mapper, index, fetched.partition.1, record).await?;
                }
                lake.give_way().await;
            }
        }
        horizon.timestamp = oldest;
    }
    index.horizon = Some(horizon);
    Ok(())
}

async fn learn(
    job: &Job,
    mapper: &mut Mapper,
    index: &mut Index,
    partition: i32,
    record: &Record,
) -> Result<(), Error> {
    for _ in 0..DETOURS_MAX {
        let mapped = mapper.map(&view(partition, record));
        match mapped {
            Ok(Change::Delete { key }) => {
                return index
                    .learn_delete(&key, Origin { partition, timestamp: record.timestamp })
                    .await;
            }
            Err(Unmapped::NeedsSchema(request)) => {
                let response = Box::pin(registry::look_up(job, &request)).await?;
                mapper.learn(*request, response);
            }
            // A record that does not fit the table has deleted nothing from it.
            _ => break,
        }
    }
    Ok(())
}
