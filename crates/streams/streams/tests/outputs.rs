//! Results that do not reach their topic: it is missing or too strict, or they are late.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_core::NewTopic;
use ottla_streams::serdes::StringSerde;
use ottla_streams::{
    Grouped, KafkaStreams, Produced, State, StreamsBuilder, StreamsConfig, TimeWindows, Topology,
};

use crate::bad_input::failure;
use crate::world::{EXACTLY_ONCE, World, show, strings, until, word_count, write};

const BLOCK: (&str, &str) = ("max.block.ms", "5000");
const CONTINUE: (&str, &str) = ("production.exception.handler", "continue");

fn copy() -> Topology {
    let builder = StreamsBuilder::new();
    write(&strings(&builder, "input"), "output");
    builder.build().unwrap()
}

async fn waits_for(streams: &KafkaStreams, text: &str) {
    let is_shown = || streams.transient_error().is_some_and(|e| e.to_string().contains(text));
    until(text, async || is_shown()).await;
    assert_eq!(streams.state(), State::Rebalancing);
}

#[test]
fn a_deleted_output_topic_is_awaited_but_not_created_again() {
    for guarantee in ["at_least_once", "exactly_once_v2"] {
        World::creating_topics(async |world| {
            world.create(&[("input", 1)]).await;
            let (host, missing) = (world.host("app"), "the output topic output does not exist");
            let streams = host.start(copy(), &[BLOCK, ("allow.auto.create.topics", "false")]);
            waits_for(&streams, missing).await;
            assert_eq!(failure(&streams).await, missing);

            let streams = host.start(copy(), &[BLOCK, CONTINUE, (EXACTLY_ONCE.0, guarantee)]);
            streams.running().await.unwrap();
            world.delete("output").await;
            world.produce("input", &[("k", "a", 1)]).await;
            waits_for(&streams, missing).await;
            world.create(&[("output", 3)]).await;
            world.processed(&["input"]).await;
            assert_eq!(show(&world.read("output").await), "k=a");
            assert!(streams.transient_error().is_none());

            // The key's partition is gone.
            world.delete("output").await;
            world.create(&[("output", 1)]).await;
            world.produce("input", &[("k", "b", 2)]).await;
            world.processed(&["input"]).await;
            assert_eq!(show(&world.read("output").await), "k=b");

            world.delete("output").await;
            let deleted = tokio::time::Instant::now();
            world.produce("input", &[("k", "c", 3)]).await;
            assert_eq!(failure(&streams).await, format!("{missing}; was it deleted?"));
            assert!(deleted.elapsed().as_secs() < 15 && !world.exists("output").await);
        });
    }
}

#[test]
fn a_deleted_changelog_is_not_created_by_the_producer() {
    World::creating_topics(async |world| {
        world.create(&[("input", 1)]).await;
        let streams = world.host("app").start(word_count(), &[("group.protocol", "classic")]);
        streams.running().await.unwrap();
        world.delete("app-counts-changelog").await;
        world.produce("input", &[("k", "a", 1)]).await;
        assert!(failure(&streams).await.contains("app-counts-changelog does not exist"));
        assert!(!world.exists("app-counts-changelog").await);
    });
}

async fn create_strict(world: &World, name: &'static str) {
    let configs = vec![("max.message.bytes".into(), "1000".into())];
    let topic = NewTopic { name: name.into(), partitions: Some(1), configs, ..NewTopic::default() };
    world.admin().create_topics(vec![topic]).await.unwrap();
}

#[test]
fn only_a_record_that_the_broker_would_reject_goes_to_the_handler() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1)]).await;
        create_strict(world, "output").await;
        // With this key, 929 bytes of value make a batch of 1,000.
        let sizes = [100; 50].into_iter().chain([929, 930, 100]);
        let records: Vec<_> = sizes.map(|size| ("k", "x".repeat(size), 1)).collect();
        world.produce("input", &records).await;
        let host = world.host("app");
        let message = failure(&host.start(copy(), &[EXACTLY_ONCE])).await;
        for part in ["to output", "is 1001 bytes", "max.message.bytes", "offset 51"] {
            assert!(message.contains(part), "{message}");
        }
        let _streams = host.start(copy(), &[EXACTLY_ONCE, CONTINUE]);
        world.processed(&["input"]).await;
        assert_eq!(world.read("output").await["k"].len(), 52);
    });
}

#[test]
fn compressed_batches_are_split_and_a_rejected_one_names_its_topic() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1)]).await;
        create_strict(world, "output").await;
        let random = world.sim.random();
        let noise = |words| (0..words).map(|_| format!("{:x}", random.u64())).collect::<String>();
        let records: Vec<_> = (0..200).map(|_| ("k", noise(4), 1)).collect();
        world.produce("input", &records).await;
        let streams = world.host("app").start(copy(), &[EXACTLY_ONCE, ("compression.type", "lz4")]);
        world.processed(&["input"]).await;
        assert!(world.read("output").await["k"].iter().eq(records.iter().map(|(_, it, _)| it)));
        world.produce("input", &[("k", noise(200), 1)]).await;
        assert!(failure(&streams).await.starts_with("cannot write to output-0: "));
    });
}

#[test]
fn records_for_a_topic_that_is_chosen_per_record_can_be_skipped() {
    let route = || {
        let builder = StreamsBuilder::new();
        let produced = Produced::with(StringSerde, StringSerde)
            .with_partitioner(|_, _, value, count| value.map(|v| count - v.len() as i32 % 2 - 1));
        strings(&builder, "input").to_dynamic(|record| record.key.cloned().unwrap(), produced);
        builder.build().unwrap()
    };
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("wide", 2), ("narrow", 1), ("dead", 1)]).await;
        create_strict(world, "strict").await;
        let large = "x".repeat(2_000);
        let records = [
            ("wide", "a", 1),
            ("no topic!", "a", 2),
            ("missing", "a", 3),
            ("strict", &large, 4),
            ("narrow", "a", 5),
            ("strict", "ab", 6),
        ];
        world.produce("input", &records).await;
        let dead = ("errors.dead.letter.queue.topic.name", "dead");
        let _streams = world.host("app").start(route(), &[EXACTLY_ONCE, BLOCK, CONTINUE, dead]);
        world.processed(&["input"]).await;
        assert!(world.read("dead").await.keys().eq(["missing", "narrow", "no topic!", "strict"]));
        assert_eq!(show(&world.read("wide").await), "wide=a");
        assert_eq!(show(&world.read("strict").await), "strict=ab");
    });
}

#[test]
fn late_records_are_counted_and_reported() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1)]).await;
        world.produce("input", &[("k", "a", 5_000), ("k", "b", 1_500), ("k", "c", 5_001)]).await;
        let builder = StreamsBuilder::new();
        let grouped = strings(&builder, "input").group_by_key(Grouped::default());
        grouped.windowed_by(TimeWindows::of_size(Duration::from_secs(1))).count();
        let (mut config, seen) = (StreamsConfig::new("app", ""), Arc::new(Mutex::new(Vec::new())));
        let list = Arc::clone(&seen);
        config.set_late_record_listener(move |late| list.lock().unwrap().push(late.to_string()));
        let streams = world.host("app").create_with(builder.build().unwrap(), config);
        streams.start().unwrap();
        world.processed(&["input"]).await;
        let expected = "the timestamp 1500 is too late for the window from 1000 to 2000 at stream \
            time 5000 (task 0_0, node KSTREAM-AGGREGATE-0000000002, topic input, partition 0, offset 1)";
        assert_eq!(*seen.lock().unwrap(), [expected]);
        assert_eq!(streams.metrics().late_records_total, 1);
    });
}
