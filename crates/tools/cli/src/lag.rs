//! Computes the lag of groups: in records, and as the age of the oldest unread record.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, Consumer, ConsumerConfig, GroupOffset, Isolation};
use kafka_tools::error::Error;
use wire::Str;

use super::topic::{END, offsets};

/// The position of a group in a partition.
#[derive(Debug, Clone)]
pub(super) struct GroupPosition {
    pub(super) partition: (Str, i32),
    /// The offset of the next record that the group reads.
    pub(super) offset: i64,
    /// The end of the partition, if known.
    pub(super) end: Option<i64>,
    lag: Option<i64>,
}

impl GroupPosition {
    /// Returns the number of unread records.
    pub(super) fn lag(&self) -> Option<i64> {
        self.lag
    }
}

/// Returns the positions of a group in all partitions with a committed offset.
pub(super) async fn positions(admin: &Admin, group: &Str) -> Result<Vec<GroupPosition>, Error> {
    let committed = admin.group_offsets(group, None).await?;
    let ends = offsets(admin, committed.keys().cloned(), END).await?;
    let unread = committed
        .iter()
        .filter_map(|(key, it)| Some((key.clone(), it.offset..*ends.get(key)?)))
        .collect();
    let lags = ::backup::count_offsets(admin.cluster(), &unread).await;
    let position = |(partition, committed): ((Str, i32), GroupOffset)| {
        let end = ends.get(&partition).copied();
        GroupPosition {
            lag: lags.get(&partition).copied(),
            partition,
            offset: committed.offset,
            end,
        }
    };
    Ok(committed.into_iter().map(position).collect())
}

/// The maximum number of partitions that are checked at a time.
const PARTITIONS_MAX: usize = 200;
/// The maximum time to wait for the records.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A cache of record timestamps, so that each record is fetched only once.
#[derive(Debug, Default)]
pub(super) struct Times {
    known: BTreeMap<(Str, i32), BTreeMap<i64, i64>>,
}

impl Times {
    /// Returns the timestamp of the oldest unread record; `None` if there is none, or none was
    /// found in time.
    pub(super) fn oldest(&self, positions: &[GroupPosition]) -> Option<i64> {
        let behind = positions.iter().filter(|position| position.lag().is_some_and(|lag| lag > 0));
        behind.filter_map(|position| self.of(position)).min()
    }

    fn of(&self, position: &GroupPosition) -> Option<i64> {
        self.known.get(&position.partition)?.get(&position.offset).copied()
    }

    /// Fetches the missing timestamps for these positions, and removes all others from the cache.
    ///
    /// # Errors
    /// Records cannot be read.
    pub(super) async fn look_up(
        &mut self,
        admin: &Admin,
        positions: &[GroupPosition],
    ) -> Result<(), Error> {
        let mut known: BTreeMap<(Str, i32), BTreeMap<i64, i64>> = BTreeMap::new();
        // Several groups may have different positions in the same partition. Each round reads one
        // position per partition.
        let mut rounds: Vec<BTreeMap<(Str, i32), i64>> = Vec::new();
        let behind = positions.iter().filter(|position| position.lag().is_some_and(|lag| lag > 0));
        for position in behind.take(PARTITIONS_MAX) {
            if let Some(time) = self.of(position) {
                known.entry(position.partition.clone()).or_default().insert(position.offset, time);
                continue;
            }
            let asked =
                |round: &BTreeMap<_, i64>| round.get(&position.partition) == Some(&position.offset);
            if rounds.iter().any(asked) {
                continue;
            }
            let free = rounds.iter_mut().find(|round| !round.contains_key(&position.partition));
            match free {
                Some(round) => _ = round.insert(position.partition.clone(), position.offset),
                None => rounds.push([(position.partition.clone(), position.offset)].into()),
            }
        }
        for round in rounds {
            for (partition, offset, time) in first_records(admin, round).await? {
                known.entry(partition).or_default().insert(offset, time);
            }
        }
        self.known = known;
        Ok(())
    }
}

/// Returns the timestamps of the first records at or after these offsets.
async fn first_records(
    admin: &Admin,
    mut wanted: BTreeMap<(Str, i32), i64>,
) -> Result<Vec<((Str, i32), i64, i64)>, Error> {
    let cluster = admin.cluster();
    let config = ConsumerConfig {
        isolation: Isolation::ReadUncommitted,
        // The response contains at least one whole batch, which is enough.
        partition_bytes_max: 1,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    let partitions: Vec<(Str, i32)> = wanted.keys().cloned().collect();
    consumer.assign(&partitions);
    for (partition, offset) in &wanted {
        consumer.seek(partition, *offset);
    }
    let deadline = cluster.env().now() + TIMEOUT;
    let mut found = Vec::new();
    while !wanted.is_empty() && cluster.env().now() < deadline {
        // Records that retention has deleted since have no timestamp.
        let Ok(records) = consumer.poll(TIMEOUT).await else { break };
        if records.is_empty() {
            break;
        }
        for record in records {
            let partition = (record.topic.clone(), record.partition);
            if let Some(offset) = wanted.remove(&partition) {
                found.push((partition, offset, record.timestamp));
            }
        }
    }
    consumer.close().await?;
    Ok(found)
}

/// Formats a duration for people.
pub(super) fn span(ms: i64) -> String {
    let seconds = ms.max(0) / 1000;
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m {:02}s", seconds / 60, seconds % 60),
        3600..86_400 => format!("{}h {:02}m", seconds / 3600, seconds % 3600 / 60),
        _ => format!("{}d {:02}h", seconds / 86_400, seconds % 86_400 / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_spans_have_two_units() {
        let cases =
            [(999, "0s"), (61_000, "1m 01s"), (7_260_000, "2h 01m"), (90_000_000, "1d 01h")];
        for (ms, text) in cases {
            assert_eq!(span(ms), text);
        }
    }
}
