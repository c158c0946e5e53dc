//! A client that creates and deletes a topic again and again with the same name. Each time the
//! topic must contain only its own records, and deleted records must not return.

use std::time::Duration;

use client_core::{Acks, Admin, Consumer, Error, NewTopic, Producer, ProducerConfig};
use wire::{ErrorCode, Str, Uuid};

use super::{Client, reader};
use crate::history::{Event, Sent, Status};
use crate::value;

const INVARIANT: &str = "a topic's lives have nothing in common";

/// Creates and deletes the topic until the run stops.
pub(super) async fn run(client: Client) {
    let name = Str::from(format!("passing{}", client.nth));
    let mut life = 0;
    let mut known: Option<Uuid> = None;
    // True if the topic certainly does not exist.
    let mut absent = true;
    while !client.stopped() {
        match create(&client, &name).await {
            Ok(id) => known = Some(id),
            // In a cluster, an attempt without an answer is repeated, and finds what it has created.
            Err(Error::Refused { code: ErrorCode::TopicAlreadyExists, .. })
                if absent && !client.plan.is_cluster() =>
            {
                client.wrong(INVARIANT, format!("{name} is there, though it was deleted"));
            }
            Err(Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }) => known = None,
            Err(error) => {
                client.add(Event::Note(format!("create {name}: {error}")));
                absent = false;
                client.pause(500).await;
                continue;
            }
        }
        absent = false;
        let sent = fill(&client, &name, life).await;
        // If the topic may be an earlier one, it is only deleted.
        if known.is_some() {
            read_back(&client, &name, &sent).await;
        }
        life += 1;
        while !client.stopped() {
            match delete(&client, &name).await {
                Ok(()) => {
                    absent = true;
                    client.add(Event::Progress("topic deleted"));
                    break;
                }
                // An earlier attempt may have succeeded.
                Err(Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. }) => break,
                Err(error) => client.add(Event::Note(format!("delete {name}: {error}"))),
            }
            client.pause(500).await;
        }
        client.pause(1_500).await;
    }
}

async fn create(client: &Client, name: &Str) -> Result<Uuid, Error> {
    let mut configs = vec![("flush.messages", "1")];
    if client.plan.store.is_some() {
        configs.extend([("remote.storage.enable", "true"), ("internal.segment.bytes", "500")]);
    }
    let topic = NewTopic {
        name: name.clone(),
        partitions: Some(1),
        configs: configs.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
        ..NewTopic::default()
    };
    let created = Admin::new(&client.cluster).create_topics(vec![topic]).await?;
    let (_, result) = created.into_iter().next().ok_or(Error::Closed)?;
    result
}

async fn delete(client: &Client, name: &Str) -> Result<(), Error> {
    let deleted = Admin::new(&client.cluster).delete_topics(std::slice::from_ref(name)).await?;
    let (_, result) = deleted.into_iter().next().ok_or(Error::Closed)?;
    result
}

/// Sends a few records and returns the numbers of the acknowledged ones.
async fn fill(client: &Client, name: &Str, life: usize) -> Vec<u64> {
    let config = ProducerConfig {
        block_max: Duration::from_secs(5),
        delivery_timeout: Duration::from_secs(5),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(&client.cluster, config);
    let mut ids = Vec::new();
    for _ in 0..1 + client.random.below(12) {
        let now = client.history.now();
        let sent = Sent {
            producer: (client.nth, life),
            partition: (name.to_string(), 0),
            key: None,
            tombstone: false,
            acks: Acks::All,
            idempotent: true,
            sent_at: now,
            status: Status::Pending,
            settled_at: now,
            offset: None,
            transaction: None,
        };
        let id = client.history.send(sent.clone());
        ids.push(id);
        let timestamp = client.env.clock().wall_ms();
        let settled = match producer.send(value::record(id, &sent, timestamp)).await {
            Ok(delivery) => delivery.settled().await.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        match settled {
            Ok(delivered) => client.history.settle(id, Status::Done, delivered.offset),
            Err(error) => client.history.settle(id, Status::Unknown(error), None),
        }
    }
    ids
}

/// Reads the whole topic. It must contain all acknowledged records in order, and no others.
async fn read_back(client: &Client, name: &Str, sent: &[u64]) {
    let done = |id: &&u64| client.history.state().sent[**id as usize].status == Status::Done;
    let acknowledged: Vec<u64> = sent.iter().filter(done).copied().collect();
    let mut consumer = Consumer::new(&client.cluster, reader::config(&client.random));
    let partition = (name.clone(), 0);
    consumer.assign(std::slice::from_ref(&partition));
    let mut found: Vec<u64> = Vec::new();
    for _ in 0..40 {
        match consumer.poll(Duration::from_millis(500)).await {
            Ok(records) => {
                for record in records {
                    let seen = client.history.seen(&record);
                    match seen.record {
                        Ok(id) if sent.contains(&id) => found.push(id),
                        Ok(id) => client.wrong(INVARIANT, format!("{name} has {id} of before")),
                        Err(what) => client.wrong(INVARIANT, what),
                    }
                }
            }
            Err(error) => {
                reader::failed(client, &partition, &error);
                client.pause(500).await;
            }
        }
        if acknowledged.iter().all(|id| found.contains(id)) {
            break;
        }
        if client.stopped() {
            return;
        }
    }
    let kept: Vec<u64> = found.iter().filter(|id| acknowledged.contains(id)).copied().collect();
    if found.is_empty() && !acknowledged.is_empty() {
        // The node may have been down all the time.
        client.add(Event::Note(format!("{name} could not be read back")));
    } else if kept != acknowledged {
        client.wrong(INVARIANT, format!("{name} has {kept:?}, acknowledged were {acknowledged:?}"));
    }
}
