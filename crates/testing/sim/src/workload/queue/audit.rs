//! Reads the topic of a queue and its dead letter topic into the history.

use std::str::FromStr;
use std::time::Duration;

use client_core::queue::header;
use client_core::{Admin, ConsumedRecord, Consumer, ConsumerConfig, Error, OffsetReset};
use wire::Str;
use wire::offset_spec::LATEST;

use super::{DEAD_LETTER_PARTITIONS, DEAD_LETTER_TOPIC, TOPIC};
use crate::history::Event;
use crate::queues::{QueueEvent, QueuePlan};
use crate::workload::Client;

pub(super) async fn read_all(client: &Client, plan: &QueuePlan) {
    for record in read(client, &TOPIC, plan.partitions).await {
        let after = |ms: i64| record.timestamp + ms;
        let own_due = parsed(&record, header::DELIVER_AT)
            .or_else(|| parsed(&record, header::DELAY_MS).map(after));
        let own_end = parsed(&record, header::EXPIRES_AT)
            .or_else(|| parsed(&record, header::TTL_MS).map(after));
        let due_ms =
            own_due.or_else(|| (plan.delay_ms > 0).then(|| after(plan.delay_ms))).unwrap_or(0);
        let queue_end = plan.ttl_ms.map(|ms| due_ms.max(record.timestamp) + ms);
        let stored = QueueEvent::Stored {
            key: record.key.as_deref().map(text),
            value: text(record.value.as_deref().unwrap_or_default()),
            due_ms,
            expires_ms: own_end.into_iter().chain(queue_end).min().unwrap_or(i64::MAX),
        };
        client.add(Event::Queue((record.partition, record.offset), stored));
    }
    for letter in read(client, &DEAD_LETTER_TOPIC, DEAD_LETTER_PARTITIONS).await {
        let place = parsed(&letter, header::PARTITION).zip(parsed(&letter, header::OFFSET));
        let event = QueueEvent::DeadLetter {
            cause: parsed(&letter, header::MESSAGE).unwrap_or_default(),
            count: parsed(&letter, header::DELIVERY_COUNT).unwrap_or(-1),
            value: text(letter.value.as_deref().unwrap_or_default()),
            wall_ms: letter.timestamp,
        };
        client.add(Event::Queue(place.unwrap_or((-1, -1)), event));
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn parsed<T: FromStr>(record: &ConsumedRecord, name: &str) -> Option<T> {
    let found = record.headers.iter().find(|header| header.key == name)?;
    text(found.value.as_deref()?).parse().ok()
}

async fn read(client: &Client, topic: &Str, partitions: i32) -> Vec<ConsumedRecord> {
    let mut all = Vec::new();
    for partition in 0..partitions {
        // All faults have ended, so any error is temporary.
        loop {
            match read_partition(client, (topic.clone(), partition)).await {
                Ok(records) => break all.extend(records),
                Err(error) => client.add(Event::Note(format!("reading {topic}: {error}"))),
            }
            client.env.sleep(Duration::from_millis(300)).await;
        }
    }
    all
}

async fn read_partition(client: &Client, at: (Str, i32)) -> Result<Vec<ConsumedRecord>, Error> {
    let ends =
        Admin::new(&client.cluster).list_offsets([(at.clone(), LATEST)].into(), false).await?;
    let end = ends.into_values().next().ok_or(Error::Closed)??.offset;
    let config =
        ConsumerConfig { offset_reset: OffsetReset::Earliest, ..ConsumerConfig::default() };
    let mut consumer = Consumer::new(&client.cluster, config);
    consumer.assign(&[at]);
    let mut records = Vec::new();
    while (records.len() as i64) < end {
        records.extend(consumer.poll(Duration::from_secs(1)).await?);
    }
    Ok(records)
}
