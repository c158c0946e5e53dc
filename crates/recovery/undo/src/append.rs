//! Restores a topic whose name is in use, with the new topic's records after its own.
//!
//! The old topic is filled under a temporary name, and then renamed by way of the trash. So the new
//! topic is only deleted once all of its records are copied.

use std::ops::Range;
use std::time::Duration;

use client_core::{
    Admin, Consumer, ConsumerConfig, Isolation, OffsetReset, Partitions, Producer, ProducerConfig,
    ProducerRecord, TopicPartition,
};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{Str, Uuid};

use crate::Error;
use crate::step::delete_topic;

const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// Without progress for this long, a partition is offline or has an open transaction.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The new topic must have had no writes for this long.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// The topic's own limit decides.
const REQUEST_BYTES_MAX: usize = 16 << 20;

/// The offsets that each partition has.
pub(crate) async fn spans(
    admin: &Admin,
    topic: &Str,
) -> Result<Partitions<Range<i64>>, client_core::Error> {
    let read = || async {
        let found = admin.cluster().partitions(topic, false).await?;
        let all: Vec<_> = found.iter().map(|it| (topic.clone(), it.partition_index)).collect();
        let starts = admin.offsets(all.clone(), EARLIEST, false).await?;
        let ends = admin.offsets(all, LATEST, false).await?;
        let mut spans = Partitions::new();
        for ((at, start), end) in starts.into_iter().zip(ends.into_values()) {
            spans.insert(at, start?..end?);
        }
        Ok::<_, client_core::Error>(spans)
    };
    admin.cluster().retrying(read).await
}

async fn check_quiet(
    admin: &Admin,
    name: &Str,
    before: &Partitions<Range<i64>>,
) -> Result<(), Error> {
    let now = spans(admin, name).await?;
    if now.values().map(|it| it.end).eq(before.values().map(|it| it.end)) {
        return Ok(());
    }
    Err(Error::Rejected(format!("topic {name} is being written to; stop its producers")))
}

pub(crate) async fn execute(admin: &Admin, id: Uuid, name: &Str) -> Result<(), Error> {
    let new = spans(admin, name).await?;
    admin.cluster().env().sleep(QUIET_TIME).await;
    check_quiet(admin, name, &new).await?;
    if new.values().all(|it| it.is_empty()) {
        delete_topic(admin, name).await?;
        return Ok(admin.restore_topic(id, name, false).await?);
    }
    let temporary = Str::from(format!("{name}.undo"));
    admin.restore_topic(id, &temporary, false).await?;
    let filling = async {
        fill(admin, &new, &temporary).await?;
        let both = [temporary.clone(), name.clone()];
        if admin.too_large_for_trash(&both).await?.is_none_or(|it| !it.is_empty()) {
            return Err(Error::Rejected("the trash has no room to rename the topic".to_owned()));
        }
        check_quiet(admin, name, &new).await?;
        // The trash evicts the oldest first, so the complete topic goes last.
        delete_topic(admin, name).await?;
        Ok(delete_topic(admin, &temporary).await?)
    };
    let filled: Result<(), Error> = filling.await;
    filled
        .map_err(|it| Error::Rejected(format!("{it}; the old topic is restored as {temporary}")))?;
    let renamed = admin.restore_topic(id, name, false).await;
    renamed.map_err(|it| {
        Error::Rejected(format!("{it}; the complete topic is in the trash as {temporary}"))
    })
}

async fn fill(admin: &Admin, from: &Partitions<Range<i64>>, to: &Str) -> Result<(), Error> {
    // Otherwise keys are hashed again, so that each stays in the partition of its old records.
    let keeps_partitions = spans(admin, to).await?.len() == from.len();
    let config = ProducerConfig {
        may_create_topics: false,
        request_size_max: REQUEST_BYTES_MAX,
        ..ProducerConfig::default()
    };
    let producer = Producer::new(admin.cluster(), config);
    for (at, span) in from {
        let template = ProducerRecord {
            topic: to.clone(),
            partition: keeps_partitions.then_some(at.1),
            ..ProducerRecord::default()
        };
        Box::pin(copy(admin, at, span, &producer, &template)).await?;
    }
    producer.close().await;
    Ok(())
}

async fn copy(
    admin: &Admin,
    from: &TopicPartition,
    span: &Range<i64>,
    producer: &Producer,
    template: &ProducerRecord,
) -> Result<(), Error> {
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        isolation: Isolation::ReadCommitted,
        auto_commit_interval: None,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let (env, mut consumer) = (admin.cluster().env(), Consumer::new(admin.cluster(), config));
    consumer.assign(std::slice::from_ref(from));
    consumer.seek(from, span.start);
    let mut deadline = env.now() + STALL_TIMEOUT;
    while consumer.position(from).is_none_or(|position| position < span.end) {
        if env.now() >= deadline {
            return Err(Error::Rejected(format!(
                "{}-{} cannot be read to its end",
                from.0, from.1
            )));
        }
        let mut deliveries = Vec::new();
        for it in consumer.poll(POLL_TIMEOUT).await? {
            let record = ProducerRecord {
                topic: template.topic.clone(),
                partition: template.partition,
                timestamp: Some(it.timestamp),
                key: it.key,
                value: it.value,
                headers: it.headers,
            };
            deliveries.push(producer.send(record).await?);
        }
        for delivery in deliveries {
            delivery.settled().await.map_err(|error| Error::Rejected(error.to_string()))?;
            deadline = env.now() + STALL_TIMEOUT;
        }
    }
    Ok(())
}
