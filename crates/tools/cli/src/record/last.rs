//! Finds the last records of partitions by reading backwards in growing steps. Offsets do not count
//! records: transaction markers, aborted records and those that compaction has removed have one, too.

use std::ops::Range;
use std::time::Duration;

use client_core::{Admin, Cluster, Consumer, ConsumerConfig, Isolation, OffsetReset, Partitions};
use kafka_tools::error::Error;
use wire::{ErrorCode, Str};

use super::begin::offsets;
use super::read::check_readable;
use crate::TIMEOUT;
use crate::topic::{BEGINNING, END};

/// The fewest offsets that a step reads in a partition.
const STEP_MIN: i64 = 16;
/// The most offsets that a step reads, and keeps in memory, in all partitions together.
const STEP_MAX: i64 = 4_000_000;
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// Returns the offsets from which `count` committed records lie before the ends. Records after the
/// start of an open transaction are not counted.
pub(super) async fn last(
    admin: &Admin,
    ends: &Partitions<i64>,
    count: i64,
) -> Result<Partitions<i64>, Error> {
    let starts = offsets(admin, ends.keys().cloned(), BEGINNING).await?;
    let start_of = |partition: &(Str, i32)| starts.get(partition).copied().unwrap_or(0);
    let mut begins = ends.clone();
    let mut missing: Partitions<i64> = ends.keys().map(|at| (at.clone(), count)).collect();
    let mut step = count;
    while !missing.is_empty() {
        let share = STEP_MAX / i64::try_from(missing.len()).unwrap_or(STEP_MAX);
        step = step.saturating_mul(2).min(share).max(STEP_MIN);
        let mut ranges = Partitions::new();
        for (partition, begin) in &mut begins {
            let Some(&wanted) = missing.get(partition) else { continue };
            let (start, end) = (start_of(partition), *begin);
            if end - start <= wanted {
                *begin = start;
            } else {
                *begin = step_back(admin.cluster(), partition, start..end, step).await?;
                ranges.insert(partition.clone(), *begin..end);
            }
        }
        missing.retain(|partition, _| ranges.contains_key(partition));
        let found = committed_offsets(admin, ranges).await?;
        for (partition, offset) in
            found.iter().flat_map(|(at, all)| all.iter().rev().map(move |it| (at, *it)))
        {
            let Some(wanted) = missing.get_mut(partition) else { continue };
            *wanted -= 1;
            if *wanted == 0 {
                missing.remove(partition);
                begins.insert(partition.clone(), offset);
            }
        }
    }
    Ok(begins)
}

/// Passes over the offsets that a restore has skipped, which can be billions.
async fn step_back(
    cluster: &Cluster,
    partition: &(Str, i32),
    range: Range<i64>,
    step: i64,
) -> Result<i64, Error> {
    let begin = backup::offset_before_end(cluster, partition, range, step).await;
    begin.map_err(|it| Error::Refused(it.to_string()))
}

/// Returns the offsets of the committed records in the ranges.
async fn committed_offsets(
    admin: &Admin,
    mut ranges: Partitions<Range<i64>>,
) -> Result<Partitions<Vec<i64>>, Error> {
    let (cluster, env) = (admin.cluster(), admin.cluster().env());
    let config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        offset_reset: OffsetReset::Earliest,
        fetch_wait_max: POLL_TIMEOUT,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let mut consumer = Box::new(Consumer::new(cluster, config));
    consumer.assign(&ranges.keys().cloned().collect::<Vec<_>>());
    for (partition, range) in &ranges {
        consumer.seek(partition, range.start);
    }
    let mut found: Partitions<Vec<i64>> = Partitions::new();
    let mut checked = env.now();
    while !ranges.is_empty() {
        let polled = consumer.poll(POLL_TIMEOUT).await;
        if matches!(
            polled,
            Err(client_core::Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. })
        ) {
            return Err(Error::Refused(
                "finding the last records needs Read on the topic\n  `ottla why-denied USER read \
                 topic:NAME` names the missing ACL or the DENY."
                    .to_owned(),
            ));
        }
        // The consumer would wait for ever for a partition that is offline or has lost an object.
        if polled.is_err() || env.now() >= checked + TIMEOUT {
            let positions =
                ranges.keys().filter_map(|at| Some((at.clone(), consumer.position(at)?)));
            check_readable(cluster, positions.collect()).await?;
            offsets(admin, ranges.keys().cloned(), END).await?;
            checked = env.now();
        }
        for record in polled? {
            let partition = (record.topic, record.partition);
            if ranges.get(&partition).is_some_and(|range| range.contains(&record.offset)) {
                found.entry(partition).or_default().push(record.offset);
            }
        }
        ranges.retain(|at, range| {
            let is_read = consumer.position(at) >= Some(range.end) || consumer.lag(at) == Some(0);
            if is_read {
                consumer.pause(at);
            }
            !is_read
        });
    }
    consumer.close().await?;
    Ok(found)
}
