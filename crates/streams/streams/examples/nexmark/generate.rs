//! Writes the input topics as JSON, and prints the result of each query.

use std::time::{SystemTime, UNIX_EPOCH};

use nexmark::EventGenerator;
use nexmark::config::NexmarkConfig;
use nexmark::event::Event;
use ottla_client::{Admin, Config, NewTopic, Producer, ProducerRecord};
use ottla_streams::BoxError;

use crate::expected::Expected;

pub(crate) const PARTITIONS: i32 = 4;

pub(crate) async fn generate(bootstrap: &str, input: &str, events: usize) -> Result<(), BoxError> {
    let config = Config::new(bootstrap);
    let topics = ["person", "auction", "bid"].map(|name| format!("{input}-{name}"));
    for topic in &topics {
        Admin::new(&config)?.create_topic(NewTopic::new(topic).partitions(PARTITIONS)).await?;
    }
    let producer = Producer::new(&config.set("batch.size", 128 << 10).set("linger.ms", 1_000))?;
    // Outputs inherit these times, so retention must not reach them, and they end before now.
    let minute = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() / 60;
    let base_time = (minute - 1 - events as u64 / 600_000) * 60_000;
    let generator = EventGenerator::new(NexmarkConfig { base_time, ..NexmarkConfig::default() });
    let mut expected = Expected::default();
    for event in generator.take(events) {
        let (topic, key, value) = match &event {
            Event::Person(it) => (&topics[0], it.id, serde_json::to_vec(it)?),
            Event::Auction(it) => (&topics[1], it.id, serde_json::to_vec(it)?),
            Event::Bid(it) => (&topics[2], it.auction, serde_json::to_vec(it)?),
        };
        let record = ProducerRecord::new(topic).key((key as i64).to_be_bytes().to_vec());
        producer.send(record.value(value).timestamp(event.timestamp() as i64)).await?;
        expected.add(event);
    }
    producer.close().await?;
    for (query, digest) in expected.results() {
        println!("{query} {digest}");
    }
    Ok(())
}
