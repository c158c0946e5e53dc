//! Reads everything at the end of a run, when no client writes any more.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Consumer, ConsumerConfig, Isolation, OffsetReset};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str};

use crate::history::{Event, History, Partition, Seen};
use crate::plan::Plan;
use crate::rot::Rotten;
use crate::workload::group::committed;
use crate::workload::offsets::list_offset;

/// The number of attempts after which the node counts as not serving.
const TRIES: usize = 40;
/// The number of timestamps that are looked up in a partition.
const LOOKUPS: usize = 6;

/// The content of a partition at the end of a run.
#[derive(Debug)]
pub struct StoredPartition {
    pub partition: Partition,
    /// The time when the read began.
    pub read_at: Duration,
    /// The start of the log, determined after the read.
    pub log_start: i64,
    pub end: i64,
    /// All records, by offset.
    pub records: Vec<Seen>,
    /// The committed records, for a topic with transactions.
    pub committed: Option<Vec<Seen>>,
    /// The first and last offsets of ranges that cannot be read.
    pub holes: Vec<(i64, i64)>,
    /// The timestamps that were looked up, with the offsets found, -1 for none.
    pub lookups: Vec<(i64, i64)>,
}

impl StoredPartition {
    /// Extends an unreadable range over the whole corrupt batch. The corrupt header may claim an
    /// earlier end than the batch had. Then its last records are also unreadable, unless other
    /// records are at their offsets.
    pub(crate) fn extend_holes(&mut self, rotten: &Rotten) {
        let (first, last) = rotten.offsets;
        for hole in self.holes.iter_mut().filter(|hole| (first..=last).contains(&hole.1)) {
            let next = self.records.iter().map(|seen| seen.offset).find(|offset| *offset > hole.1);
            hole.1 = last.min(next.unwrap_or(self.end) - 1);
        }
    }
}

/// Reads all partitions of the plan's topics, and the committed offsets of groups.
pub(crate) async fn read_everything(
    plan: &Plan,
    cluster: &client_core::Cluster,
    history: &History,
) -> Vec<StoredPartition> {
    let mut kept = Vec::new();
    for topic in &plan.topics {
        for index in 0..topic.partitions {
            let partition = (topic.name.clone(), index);
            match read(cluster, history, partition.clone(), topic.transactions).await {
                Ok(found) => kept.push(found),
                Err(error) => {
                    let what = format!("{partition:?} cannot be read at the end: {error}");
                    history.add(None, Event::Wrong { invariant: "the node gets on", what });
                }
            }
        }
    }
    for (nth, client) in plan.clients.iter().enumerate() {
        let (Some(group), Some(topic)) = (client.group(nth), client.topic()) else { continue };
        let topic = &plan.topics[topic];
        for index in 0..topic.partitions {
            let (group, partition) = (group.clone(), (topic.name.clone(), index));
            let asked_at = history.now();
            let group_id = Str::copy_from(&group);
            match asked(|| committed(cluster, &group_id, &partition)).await {
                Ok(offset) => {
                    let event = Event::Committed { group, partition, offset, asked_at };
                    history.add(None, event);
                }
                Err(error) => {
                    let what = format!("what {group} committed is not told: {error:?}");
                    history.add(None, Event::Wrong { invariant: "the node gets on", what });
                }
            }
        }
    }
    kept
}

/// Repeats a request until it succeeds, at most [`TRIES`] times.
pub(crate) async fn asked<T, F>(question: impl Fn() -> F) -> Result<T, client_core::Error>
where
    F: Future<Output = Result<T, client_core::Error>>,
{
    let mut tries = 0;
    loop {
        match question().await {
            Ok(answer) => return Ok(answer),
            Err(error) if tries >= TRIES => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(250)).await,
        }
        tries += 1;
    }
}

async fn read(
    cluster: &client_core::Cluster,
    history: &History,
    partition: Partition,
    transactions: bool,
) -> Result<StoredPartition, String> {
    let text = |error: client_core::Error| error.to_string();
    let read_at = history.now();
    let log_start = asked(|| list_offset(cluster, &partition, EARLIEST)).await.map_err(text)?;
    let end = asked(|| list_offset(cluster, &partition, LATEST)).await.map_err(text)?;
    let range = (&partition, log_start, end);
    // The committed records are read first. So records that retention deletes in between are still
    // missing only from the list of all records.
    let mut committed = None;
    if transactions {
        let only = Isolation::ReadCommitted;
        committed = Some(read_all(cluster, history, range, only).await?.0);
    }
    let all = Isolation::ReadUncommitted;
    let (mut records, holes) = read_all(cluster, history, range, all).await?;
    // Retention may have deleted some of the records while they were read.
    let log_start = asked(|| list_offset(cluster, &partition, EARLIEST)).await.map_err(text)?;
    records.retain(|seen| seen.offset >= log_start);
    committed.iter_mut().for_each(|seen| seen.retain(|seen| seen.offset >= log_start));
    let mut lookups = BTreeMap::new();
    let step = (records.len() / LOOKUPS).max(1);
    let stamps = records.iter().step_by(step).map(|seen: &Seen| seen.timestamp);
    for stamp in stamps.flat_map(|stamp| [stamp, stamp + 1]) {
        let found = asked(|| list_offset(cluster, &partition, stamp)).await;
        match found {
            Ok(found) => {
                lookups.insert(stamp, found);
            }
            Err(_) if !holes.is_empty() => {}
            Err(error) => return Err(text(error)),
        }
    }
    let lookups = lookups.into_iter().collect();
    Ok(StoredPartition { partition, read_at, log_start, end, records, committed, holes, lookups })
}

/// Reads all records of a partition, and returns them with the ranges that cannot be read.
async fn read_all(
    cluster: &client_core::Cluster,
    history: &History,
    (partition, log_start, end): (&Partition, i64, i64),
    isolation: Isolation,
) -> Result<(Vec<Seen>, Vec<(i64, i64)>), String> {
    let config = ConsumerConfig {
        isolation,
        offset_reset: OffsetReset::Earliest,
        auto_commit_interval: None,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    let place = (Str::copy_from(&partition.0), partition.1);
    consumer.assign(std::slice::from_ref(&place));
    consumer.seek(&place, log_start);
    let (mut records, mut empty) = (Vec::new(), 0);
    let mut holes: Vec<(i64, i64)> = Vec::new();
    while consumer.position(&place).is_none_or(|position| position < end) {
        match consumer.poll(Duration::from_millis(500)).await {
            Ok(found) if found.is_empty() => empty += 1,
            Ok(found) => {
                empty = 0;
                records.extend(found.iter().map(|record| history.seen(record)));
            }
            Err(error) if is_corrupt(&error) => {
                let at = consumer.position(&place).unwrap_or(log_start);
                match holes.last_mut().filter(|(_, last)| last + 1 == at) {
                    Some((_, last)) => *last = at,
                    None => holes.push((at, at)),
                }
                consumer.seek(&place, at + 1);
            }
            Err(error) => return Err(error.to_string()),
        }
        // After compaction, the last record may be before the end of the log.
        if empty > TRIES {
            let position = consumer.position(&place);
            return Err(format!("nothing comes at {position:?}, the log ends at {end}"));
        }
    }
    Ok((records, holes))
}

/// Tells whether a read failed because the stored data is corrupt.
pub(crate) fn is_corrupt(error: &client_core::Error) -> bool {
    match error {
        client_core::Error::Corrupt { .. } => true,
        client_core::Error::Refused { code, .. } => *code == ErrorCode::CorruptMessage,
        _ => false,
    }
}
