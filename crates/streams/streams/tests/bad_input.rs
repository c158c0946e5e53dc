//! Bad records, topics and topologies: a clear error or the configured handler, never wrong state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client_core::Str;
use ottla_streams::serdes::{I64Serde, StringSerde};
use ottla_streams::{
    Consumed, Joined, KafkaStreams, State, StreamsBuilder, StreamsError, Topology,
    UncaughtErrorResponse,
};

use crate::world::{
    EXACTLY_ONCE, NO_CACHE, REPARTITION, World, count_values, show, sleep_ms, strings, word_count,
    write,
};

pub(crate) async fn failure(streams: &KafkaStreams) -> String {
    let error = streams.stopped().await.unwrap_err();
    assert_eq!(streams.state(), State::Error);
    error.to_string()
}

#[test]
fn missing_and_mismatched_topics_are_named() {
    World::run(1, 1, async |world| {
        let host = world.host("app");
        let message = failure(&host.start(word_count(), &[])).await;
        assert!(message.contains("the source topic input does not exist"), "{message}");

        world.create(&[("input", 2), ("table", 3)]).await;
        let builder = StreamsBuilder::new();
        let table = builder.table("table", Consumed::with(StringSerde, StringSerde));
        strings(&builder, "input").join_table(&table, |a, _| a.clone(), Joined::default());
        let message = failure(&host.start(builder.build().unwrap(), &[])).await;
        assert!(message.contains("input has 2") && message.contains("table has 3"), "{message}");

        let message = failure(&host.start(word_count(), &[("topic.no.such", "1")])).await;
        assert!(message.contains("cannot create the internal topic"), "{message}");
        let message = failure(&host.start(word_count(), &[("max.block.ms", "500")])).await;
        assert!(message.contains("the output topic counts does not exist"), "{message}");

        world.create(&[("counts", 1)]).await;
        let streams = host.start(word_count(), &[]);
        streams.running().await.unwrap();
        world.admin().create_partitions(&Str::from("input"), 3, None).await.unwrap();
        let message = failure(&streams).await;
        assert!(message.contains("different number of partitions"), "{message}");
        let message = failure(&host.start(word_count(), &[])).await;
        assert!(message.contains("has 2 partitions, but its sources need 3"), "{message}");
    });
}

#[test]
fn a_deleted_changelog_stops_the_application() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let streams = world.host("app").start(word_count(), &[]);
        streams.running().await.unwrap();
        world.produce("input", &[("k", "a", 1)]).await;
        world.processed(&["input", REPARTITION]).await;
        world.admin().delete_topics(&[Str::from("app-counts-changelog")]).await.unwrap();
        let message = failure(&streams).await;
        assert!(message.contains("app-counts-changelog"), "{message}");

        let host = world.host("other");
        let message = failure(&host.start(word_count(), &[])).await;
        assert!(message.contains("(app-counts-changelog) was deleted"), "{message}");
        for properties in [&[("topology.update.enable", "true")][..], &[]] {
            host.start(word_count(), properties).running().await.unwrap();
        }
    });
}

#[test]
fn a_changed_topology_is_rejected_unless_that_is_enabled() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let host = world.host("app");
        let renamed = || {
            let builder = StreamsBuilder::new();
            count_values(&strings(&builder, "input"), "other");
            builder.build().unwrap()
        };
        let run = async |topology: Topology, properties: &[(&str, &str)]| {
            let streams = host.start(topology, properties);
            streams.running().await?;
            world.produce("input", &[("k", "a", 1)]).await;
            world.processed(&["input", REPARTITION]).await;
            streams.close().await
        };
        run(word_count(), &[]).await.unwrap();
        let error = run(renamed(), &[]).await.unwrap_err();
        assert!(matches!(error, StreamsError::TopologyChanged(_)));
        let expected = "-app-counts-changelog (sub-topology 1), +app-other-changelog";
        assert!(error.to_string().contains(expected), "{error}");
        run(word_count(), &[("topic.segment.ms", "600000")]).await.unwrap();
        for (crashed, next) in [("streams", "classic"), ("classic", "streams")] {
            let other = world.host(crashed);
            let session = [("session.timeout.ms", "3000"), ("heartbeat.interval.ms", "500")];
            let streams =
                other.start(word_count(), &[("group.protocol", crashed), session[0], session[1]]);
            streams.running().await.unwrap();
            other.node.kill();
            run(word_count(), &[("group.protocol", next)]).await.unwrap();
        }
        run(renamed(), &[("topology.update.enable", "true")]).await.unwrap();
        assert_eq!(show(&world.read("counts").await), "a=1,2,3,4,1");
    });
}

fn numbers() -> Topology {
    let builder = StreamsBuilder::new();
    let numbers = builder.stream("input", Consumed::with(StringSerde, I64Serde));
    write(&numbers.map_values(|number: i64| "x".repeat(number as usize)), "output");
    builder.build().unwrap()
}

#[test]
fn bad_records_stop_the_application_or_go_to_the_dead_letter_topic() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("output", 1), ("dead", 1)]).await;
        let number = |number: i64| number.to_be_bytes().to_vec();
        let records = [
            ("good", number(1), 1),
            ("short", vec![1], 2),
            ("panics", number(-1), 3),
            ("large", number(2_000_000), 4),
            ("good", number(2), 5),
        ];
        world.produce("input", &records).await;
        let (host, mut properties) = (world.host("app"), vec![EXACTLY_ONCE]);
        for (handler, expected) in [
            ("deserialization.exception.handler", "topic input, partition 0, offset 1"),
            ("processing.exception.handler", "panicked: capacity overflow"),
            ("production.exception.handler", "max.request.size"),
        ] {
            let message = failure(&host.start(numbers(), &properties)).await;
            assert!(message.contains(expected), "{message}");
            properties.push((handler, "continue"));
        }
        properties.push(("errors.dead.letter.queue.topic.name", "dead"));
        let streams = host.start(numbers(), &properties);
        world.processed(&["input"]).await;
        assert_eq!(show(&world.read("output").await), "good=x,xx");
        assert!(world.read("dead").await.keys().eq(["large", "panics", "short"]));
        assert_eq!(streams.metrics().dropped_records_total, 3);
    });
}

/// Counts words, and panics once after the store has been updated for the word `bad`.
fn fragile(is_armed: &Arc<AtomicBool>) -> Topology {
    let (builder, is_armed) = (StreamsBuilder::new(), Arc::clone(is_armed));
    let input = strings(&builder, "input");
    count_values(&input, "counts");
    input.foreach(move |_, word| {
        assert!(word.is_none_or(|word| word != "bad") || !is_armed.swap(false, Ordering::Relaxed));
    });
    builder.build().unwrap()
}

#[test]
fn the_uncaught_error_handler_replaces_the_thread_or_stops_all_instances() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 2), ("counts", 1)]).await;
        world.produce("input", &[("k", "a", 1), ("k", "bad", 2), ("k", "a", 3)]).await;
        let is_armed = Arc::new(AtomicBool::new(true));
        let hosts = [world.host("h0"), world.host("h1")];
        let first = hosts[0].create(fragile(&is_armed), &[EXACTLY_ONCE, NO_CACHE]);
        first.set_uncaught_error_handler(|_| UncaughtErrorResponse::ReplaceThread);
        first.start().unwrap();
        first.running().await.unwrap();
        world.processed(&["input", REPARTITION]).await;
        assert_eq!(show(&world.read("counts").await), "a=1,2 bad=1");
        assert_eq!(first.metrics().failed_stream_threads, 1);

        let second = hosts[1].start(fragile(&is_armed), &[EXACTLY_ONCE]);
        for streams in [&first, &second] {
            streams.set_uncaught_error_handler(|_| UncaughtErrorResponse::ShutdownApplication);
        }
        sleep_ms(10_000).await;
        is_armed.store(true, Ordering::Relaxed);
        world.produce("input", &[("k", "bad", 4)]).await;
        let messages = failure(&first).await + &failure(&second).await;
        assert!(messages.contains("panicked") && messages.contains("requested a shutdown"));
    });
}

#[test]
fn without_brokers_the_start_fails_and_a_close_ends() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let streams = world.host("h0").start(word_count(), &[("commit.interval.ms", "60000")]);
        streams.running().await.unwrap();
        sleep_ms(1_000).await;
        for _ in 0..2 {
            world.produce("input", &[("k", "a", 1)]).await;
            sleep_ms(1_000).await;
        }
        world.brokers[0].kill();
        let closing = tokio::time::Instant::now();
        assert!(streams.close().await.unwrap_err().to_string().contains("last commit"));
        assert!(closing.elapsed().as_secs() <= 35);
        let message = failure(&world.host("h1").start(word_count(), &[])).await;
        assert!(message.contains("no bootstrap server is reachable"), "{message}");
    });
}
