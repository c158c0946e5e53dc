//! Appends the messages of an exchange to its topic, partitioned by key.

use std::collections::VecDeque;
use std::time::Duration;

use amqp_core::Message;
use client_core::{Error, Header, Producer, ProducerConfig, ProducerRecord};
use tokio::sync::mpsc;

use super::worker::Worker;
use crate::error::from_kafka;
use crate::ticket::{Outcome, Ticket};

const ENTRIES_MAX: usize = 4_096;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Entry {
    pub(super) message: Message,
    pub(super) via: Option<Header>,
    pub(super) ticket: Ticket,
}

pub(super) async fn run(worker: &Worker, mut entries: mpsc::UnboundedReceiver<Entry>) {
    let (mut batch, mut kept) = (Vec::new(), None);
    let mut recreated = worker.topic_id.subscribe();
    while entries.recv_many(&mut batch, ENTRIES_MAX).await > 0 {
        let split = |Entry { message, via, ticket }| (record(worker, message, via), ticket);
        let (records, mut tickets): (Vec<_>, VecDeque<_>) = batch.drain(..).map(split).unzip();
        let (rest, producer) = loop {
            let producer = kept.take().unwrap_or_else(|| producer(worker));
            let unfinished = &records[records.len() - tickets.len()..];
            let rest = tokio::select! {
                biased;
                () = worker.until_blocked(true) => Outcome::Refused,
                // The producer may have chosen partitions that the new topic lacks.
                _ = recreated.changed() => continue,
                last_failure = write(worker, &producer, unfinished, &mut tickets) => last_failure,
            };
            break (rest, producer);
        };
        tickets.into_iter().for_each(|ticket| ticket.finish(rest.clone()));
        // Some errors, such as a denial, are final for a producer.
        if rest == Outcome::Stored {
            worker.report(None);
            kept = Some(producer);
        }
    }
}

fn producer(worker: &Worker) -> Producer {
    let bytes_max = worker.node.config.record_bytes_max();
    let config = ProducerConfig {
        linger: Duration::ZERO,
        buffer_memory: 2 * bytes_max.max(16 << 20),
        request_size_max: bytes_max,
        delivery_timeout: DELIVERY_TIMEOUT,
        may_create_topics: false,
        ..ProducerConfig::default()
    };
    Producer::new(&worker.account.cluster, config)
}

fn record(worker: &Worker, message: Message, via: Option<Header>) -> ProducerRecord {
    // Readers of the topic must not see the keys of `BCC`.
    let (key, value, mut headers) = Message { routing: None, ..message }.into_topic_record();
    headers.extend(via);
    // An empty key would put all messages of a fanout exchange into one partition.
    let (topic, key) = (worker.bridge.topic.clone(), Some(key).filter(|key| !key.is_empty()));
    ProducerRecord { topic, key, value: Some(value), headers, ..ProducerRecord::default() }
}

/// Finishes tickets in order. Returns the last failure, which is also that of the remaining tickets.
async fn write(
    worker: &Worker,
    producer: &Producer,
    records: &[ProducerRecord],
    tickets: &mut VecDeque<Ticket>,
) -> Outcome {
    let (mut sent, mut last_failure) = (Vec::with_capacity(records.len()), Outcome::Stored);
    for record in records {
        sent.push(producer.send(record.clone()).await);
        // Each of the others would wait just as long for the same error.
        if matches!(sent.last(), Some(Err(it)) if !matches!(it, Error::RecordTooLarge { .. })) {
            break;
        }
    }
    for delivery in sent {
        let failed = match delivery {
            Ok(delivery) => delivery.settled().await.err().map(|error| failure(worker, &error)),
            Err(error) => Some(failure(worker, &error)),
        };
        match &failed {
            Some(outcome) => last_failure = outcome.clone(),
            None => worker.node.bridges.written.add(1),
        }
        if let Some(ticket) = tickets.pop_front() {
            ticket.finish(failed.unwrap_or(Outcome::Stored));
        }
    }
    last_failure
}

/// What the topic or its ACLs reject is not the publisher's error, and leaves its channel open.
fn failure(worker: &Worker, error: &Error) -> Outcome {
    worker.report(Some(error.to_string()));
    let exception = from_kafka(error);
    let is_outage = exception.code.closes_connection() && !error.is_denial();
    if is_outage { Outcome::Failed(exception) } else { Outcome::Refused }
}
