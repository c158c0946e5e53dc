//! A reader that chooses its partitions, starts at a random offset, and starts again.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{ConsumedRecord, Consumer, ConsumerConfig, Error, Isolation, OffsetReset};
use env::Random;
use wire::Str;
use wire::offset_spec::{EARLIEST, LATEST};

use super::Client;
use super::offsets::list;
use crate::audit::is_corrupt;
use crate::history::{Event, Partition, Seen};

/// Returns random consumer settings, so that responses have few or many records.
pub(super) fn config(random: &Random) -> ConsumerConfig {
    ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        auto_commit_interval: None,
        poll_records_max: 1 + random.below(200) as usize,
        // Without a wait, and on a network without latency, virtual time would stop while a reader
        // is at the end of a log.
        fetch_wait_max: Duration::from_millis(1 + random.below(500)),
        partition_bytes_max: 200 + random.below(20_000) as i32,
        metadata_age_max: Duration::from_secs(5),
        may_create_topics: false,
        ..ConsumerConfig::default()
    }
}

/// Reads until the run stops.
pub(super) async fn run(client: Client, topic: usize, committed: bool) {
    let random = client.random.clone();
    let plan = client.topic(topic);
    let name = Str::copy_from(&plan.name);
    while !client.stopped() {
        let isolation =
            if committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        let config = ConsumerConfig { isolation, ..config(&random) };
        let mut consumer = Consumer::new(&client.cluster, config);
        let partition = (name.clone(), random.below(plan.partitions as u64) as i32);
        let Some(start) = begin(&client, &partition).await else {
            client.pause(500).await;
            continue;
        };
        consumer.assign(std::slice::from_ref(&partition));
        consumer.seek(&partition, start);
        let since = client.history.now();
        for _ in 0..1 + random.below(10) {
            match consumer.poll(Duration::from_millis(300)).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => {
                    record(&client, records, since, committed);
                    client.add(Event::Progress("read"));
                }
                Err(error) => failed(&client, &partition, &error),
            }
            client.pause(1_000).await;
            if client.stopped() {
                break;
            }
        }
        reached_the_end(&client, &consumer, &partition).await;
    }
}

/// Chooses a start offset: the start of the log, or any offset up to its end.
async fn begin(client: &Client, partition: &(Str, i32)) -> Option<i64> {
    let of = (partition.0.to_string(), partition.1);
    let start = list(client, &of, EARLIEST).await?;
    let end = list(client, &of, LATEST).await?;
    let random = &client.random;
    let within = u64::try_from(end - start).unwrap_or(0) + 1;
    Some(if random.chance(1, 3) { start } else { start + random.below(within) as i64 })
}

/// Reaching the end also counts as progress, because there may be no more records.
async fn reached_the_end(client: &Client, consumer: &Consumer, partition: &(Str, i32)) {
    let of = (partition.0.to_string(), partition.1);
    if let (Some(position), Some(end)) =
        (consumer.position(partition), list(client, &of, LATEST).await)
        && position >= end
    {
        client.add(Event::Progress("at the end"));
    }
}

/// Records what was read, by partition.
pub(super) fn record(
    client: &Client,
    records: Vec<ConsumedRecord>,
    since: Duration,
    committed: bool,
) {
    let partitions: BTreeSet<Partition> =
        records.iter().map(|record| (record.topic.to_string(), record.partition)).collect();
    for partition in partitions {
        let of_it = records
            .iter()
            .filter(|record| *record.topic == *partition.0 && record.partition == partition.1);
        let seen: Vec<Seen> = of_it.map(|record| client.history.seen(record)).collect();
        client.add(Event::Read { partition, seen, since, committed });
    }
}

/// Records why a read failed.
pub(super) fn failed(client: &Client, (topic, partition): &(Str, i32), error: &Error) {
    let rotten = |event: &Event| match event {
        Event::BitRot(rotten) => rotten.partition.0 == **topic,
        _ => false,
    };
    // A broker may report downloads that were damaged again and again, but must not serve them.
    let is_reported = client.plan.store.is_some() && matches!(error, Error::Refused { .. });
    let is_wrong = is_corrupt(error) && !is_reported || matches!(error, Error::Decode(_));
    let is_explained = || client.history.state().entries.iter().any(|entry| rotten(&entry.event));
    if is_wrong && !is_explained() {
        client.wrong("what is corrupt is not served", error.to_string());
    }
    let partition = (topic.to_string(), *partition);
    client.add(Event::ReadFailed { partition, error: error.to_string() });
}
