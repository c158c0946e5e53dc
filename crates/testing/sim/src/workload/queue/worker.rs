//! A worker of a queue. It holds a few records for a while, and then accepts, releases or rejects
//! them. Sometimes it leaves with what it has.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{AcknowledgeType, ConsumerConfig, Error, RecordId, ShareEvent, ShareStream};
use env::watch;

use super::{GROUP, TOPIC};
use crate::history::{Event, Verdict};
use crate::queues::{Place, QueueEvent};
use crate::workload::{Client, Phase};

pub(super) async fn run(client: Client, worker: usize, stopped: watch::Receiver<bool>) {
    while !*stopped.borrow() {
        let mut held = BTreeMap::new();
        let result = live(&client, worker, &stopped, &mut held).await;
        for place in held.into_keys() {
            client.add(Event::Queue(
                place,
                QueueEvent::Answered { worker, verdict: Verdict::Nothing },
            ));
        }
        if let Err(error) = result {
            client.add(Event::Note(format!("worker {worker} ends: {error}")));
        }
        client.env.sleep(Duration::from_millis(1 + client.random.below(2_000))).await;
    }
}

/// `held` has the times at which the records are answered.
async fn live(
    client: &Client,
    worker: usize,
    stopped: &watch::Receiver<bool>,
    held: &mut BTreeMap<Place, (Duration, RecordId)>,
) -> Result<(), Error> {
    let random = &client.random;
    let config = ConsumerConfig { group_id: Some(GROUP), ..ConsumerConfig::default() };
    let mut stream = ShareStream::open(&client.cluster, config, &[TOPIC])?;
    let handle = stream.handle();
    handle.set_limit(2 + random.below(20) as usize);
    let leaves_at = client.history.now() + Duration::from_millis(random.below(20_000));
    loop {
        let (now, has_faults) = (client.history.now(), *client.phase.borrow() == Phase::Faults);
        if *stopped.borrow() || (has_faults && now >= leaves_at) {
            return Ok(());
        }
        for (place, (_, id)) in held.extract_if(.., |_, (at, _)| *at <= now) {
            let (verdict, kind) = match random.below(10) {
                0 => (Verdict::Reject, AcknowledgeType::Reject),
                1 | 2 => (Verdict::Release, AcknowledgeType::Release),
                _ => (Verdict::Accept, AcknowledgeType::Accept),
            };
            client.add(Event::Queue(place, QueueEvent::Answered { worker, verdict }));
            handle.acknowledge(&TOPIC, id, kind);
        }
        let pause = held.values().min().map_or(Duration::from_secs(1), |(at, _)| *at - now);
        let event = tokio::select! {
            biased;
            event = stream.next() => event?,
            () = client.env.sleep(pause) => continue,
        };
        match event {
            ShareEvent::Records(records) => {
                for record in records {
                    let (count, wall_ms) =
                        (record.delivery_count.unwrap_or(0), client.env.clock().wall_ms());
                    let place = (record.partition, record.offset);
                    client
                        .add(Event::Queue(place, QueueEvent::Delivered { worker, count, wall_ms }));
                    // Some records are held for longer than a lock lasts without renewal.
                    let longest = if has_faults && random.chance(1, 30) { 5_000 } else { 200 };
                    let delay = Duration::from_millis(1 + random.below(longest));
                    held.insert(place, (client.history.now() + delay, record.id()));
                }
            }
            ShareEvent::Lost { records, .. } => {
                let places = records.into_iter().map(|id| (id.partition, id.offset));
                for place in places.filter(|place| held.remove(place).is_some()) {
                    client.add(Event::Queue(
                        place,
                        QueueEvent::Answered { worker, verdict: Verdict::Nothing },
                    ));
                }
            }
        }
    }
}
