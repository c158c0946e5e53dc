//! What one or two instances do with well-formed input.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_streams::serdes::StringSerde;
use ottla_streams::{
    Consumed, EmitStrategy, Grouped, Joined, Materialized, Mode, Produced, State, StreamsBuilder,
    TableJoined, TimeWindows, Topology,
};
use tokio::time::Instant;

use crate::world::{
    AT_LEAST_ONCE, EXACTLY_ONCE, NO_CACHE, REPARTITION, World, show, sleep_ms, strings, until,
    word_count, write,
};

const WORDS: [(&str, &str, i64); 3] = [("1", "a", 1), ("2", "b", 2), ("3", "a", 3)];

async fn word_topics(world: &World) {
    world.create(&[("input", 2), ("counts", 1)]).await;
    world.produce("input", &WORDS).await;
}

#[test]
fn the_first_results_come_within_a_second_and_repartition_topics_are_purged() {
    for properties in [&[AT_LEAST_ONCE][..], &[]] {
        World::run(1, 1, async |world| {
            word_topics(world).await;
            let streams = world.host("app").create(word_count(), properties);
            let states = Arc::new(Mutex::new(Vec::new()));
            let seen = Arc::clone(&states);
            streams.set_state_listener(move |new, _| seen.lock().unwrap().push(new.to_string()));
            let started = Instant::now();
            streams.start().unwrap();
            until("output", async || show(&world.read("counts").await) == "a=2 b=1").await;
            assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());

            sleep_ms(35_000).await;
            assert!(world.purged(REPARTITION).await >= 3);
            let idle = streams.metrics();
            assert_eq!((idle.process_total, idle.active_tasks, idle.records_lag), (6, 4, 0));
            assert!(idle.to_prometheus().contains("\nkafka_streams_process_total 6\n"));
            sleep_ms(60_000).await;
            assert_eq!(streams.metrics(), idle, "an idle application commits nothing");

            streams.close().await.unwrap();
            let states = states.lock().unwrap().join(" ");
            assert_eq!(states, "REBALANCING RUNNING PENDING_SHUTDOWN NOT_RUNNING");
            streams.delete_internal_topics().await.unwrap();
            until("deleted", async || {
                let topics = world.admin().list_topics().await.unwrap();
                topics.iter().flat_map(|topic| &topic.name).all(|name| !name.starts_with("app-"))
            })
            .await;
        });
    }
}

#[test]
fn a_crash_repeats_nothing_by_default_keeps_the_local_state_and_waits_for_no_timeout() {
    crash("streams");
    crash("classic");
}

fn crash(protocol: &str) {
    World::run(1, 1, async |world| {
        word_topics(world).await;
        let never_compacted = ("topic.segment.ms", "9000000000000");
        let properties = [NO_CACHE, never_compacted, ("group.protocol", protocol)];
        let host = world.host("app");
        let first = host.start(word_count(), &properties);
        sleep_ms(31_000).await;
        world.produce("input", &[("4", "a", 4)]).await;
        world.processed(&["input", REPARTITION]).await;
        assert_eq!(first.state(), State::Running);

        let crashed = Instant::now();
        let second = host.start(word_count(), &properties);
        world.produce("input", &WORDS).await;
        world.processed(&["input", REPARTITION]).await;
        assert!(crashed.elapsed() < Duration::from_secs(2), "{:?}", crashed.elapsed());
        assert_eq!(show(&world.read("counts").await), "a=1,2,3,4,5 b=1,2");
        assert_eq!(second.metrics().restore_total, 1, "only what followed the checkpoint");

        second.close_and_clean_up().await.unwrap();
        let third = host.start(word_count(), &properties);
        third.running().await.unwrap();
        assert_eq!(third.metrics().restore_total, 7);
    });
}

#[test]
fn local_state_of_a_deleted_changelog_is_not_used() {
    World::run(1, 1, async |world| {
        word_topics(world).await;
        let host = world.host("app");
        for _ in 0..2 {
            let streams = host.start(word_count(), &[]);
            streams.running().await.unwrap();
            world.processed(&["input", REPARTITION]).await;
            streams.close().await.unwrap();
            streams.delete_internal_topics().await.unwrap();
            sleep_ms(100).await;
        }
        assert_eq!(show(&world.read("counts").await), "a=2,2 b=1,1");
    });
}

fn enrich(is_global: bool) -> Topology {
    let builder = StreamsBuilder::new();
    let (orders, consumed) =
        (strings(&builder, "orders"), Consumed::with(StringSerde, StringSerde));
    let join = |order: &String, price: &String| format!("{order}@{price}");
    let joined = if is_global {
        let prices = builder.global_table("prices", consumed, Materialized::default());
        orders.join_global(&prices, |key, _| key.cloned(), join)
    } else {
        orders.join_table(&builder.table("prices", consumed), join, Joined::default())
    };
    write(&joined, "priced");
    builder.build().unwrap()
}

#[test]
fn inputs_are_processed_in_the_order_of_their_timestamps() {
    World::run(1, 3, async |world| {
        for topic in ["orders", "prices", "priced"] {
            world.create(&[(topic, 1)]).await;
        }
        for time in 0..30 {
            world.produce("orders", &[("k", "o", time * 2 + 1)]).await;
        }
        let prices: Vec<_> = (0..30).map(|n| ("k", n.to_string(), n * 2)).collect();
        world.produce("prices", &prices).await;
        let properties = [
            ("max.partition.fetch.bytes", "1"),
            ("buffered.records.per.partition", "2"),
            ("max.poll.records", "3"),
            ("max.task.idle.ms", "2000"),
        ];
        let _streams = world.host("app").start(enrich(false), &properties);
        world.processed(&["orders", "prices"]).await;
        let expected: Vec<_> = (0..30).map(|n| format!("o@{n}")).collect();
        assert_eq!(world.read("priced").await["k"], expected);

        // An order waits for a price that is produced later, but has an earlier timestamp.
        world.produce("orders", &[("k", "o", 101)]).await;
        sleep_ms(1_000).await;
        world.produce("prices", &[("k", "late", 100)]).await;
        world.processed(&["orders", "prices"]).await;
        assert_eq!(world.read("priced").await["k"][30..], ["o@late"]);
    });
}

#[test]
fn a_global_table_is_read_before_the_first_record_and_followed_afterwards() {
    World::run(1, 1, async |world| {
        world.create(&[("orders", 2), ("prices", 3), ("priced", 1)]).await;
        let orders = [("a", "o", 1), ("b", "o", 1), ("c", "o", 1)];
        world.produce("orders", &orders).await;
        world.produce("prices", &[("a", "1", 9), ("b", "2", 9), ("c", "3", 9)]).await;
        let host = world.host("app");
        for price in ["4", "5"] {
            let streams = host.start(enrich(true), &[EXACTLY_ONCE]);
            streams.running().await.unwrap();
            world.processed(&["orders"]).await;
            world.produce("prices", &[("a", price, 9)]).await;
            sleep_ms(100).await;
            world.produce("orders", &orders).await;
            world.processed(&["orders"]).await;
            streams.close().await.unwrap();
        }
        let expected = "a=o@1,o@4,o@5 b=o@2,o@2,o@2 c=o@3,o@3,o@3";
        assert_eq!(show(&world.read("priced").await), expected);
    });
}

#[test]
fn added_partitions_are_read() {
    for protocol in ["streams", "classic"] {
        World::run(1, 1, async |world| {
            world.create(&[("orders", 1), ("prices", 1), ("priced", 1)]).await;
            let properties = [("group.protocol", protocol), ("metadata.max.age.ms", "2000")];
            let streams = world.host("app").start(enrich(true), &properties);
            streams.running().await.unwrap();
            let keys = ["a", "b", "c", "d", "e", "f"];
            for topic in ["prices", "orders"] {
                world.admin().create_partitions(&topic.into(), 3, None).await.unwrap();
                sleep_ms(100).await;
                world.produce(topic, &keys.map(|key| (key, topic, 1))).await;
                sleep_ms(10_000).await;
            }
            world.processed(&["orders"]).await;
            assert!(world.read("priced").await.keys().eq(keys));
            assert_eq!(streams.metrics().active_tasks, 3);
        });
    }
}

#[test]
fn a_paused_instance_fixes_its_start_position_and_processes_nothing() {
    World::run(1, 1, async |world| {
        word_topics(world).await;
        let (host, latest) = (world.host("app"), [("auto.offset.reset", "latest")]);
        let paused = host.create(word_count(), &latest);
        paused.pause();
        paused.start().unwrap();
        paused.running().await.unwrap();
        world.produce("input", &[("4", "c", 4)]).await;
        sleep_ms(5_000).await;
        assert_eq!((paused.metrics().process_total, paused.metrics().records_lag), (0, 1));

        let second = host.create(word_count(), &latest);
        second.pause();
        second.start().unwrap();
        sleep_ms(1_000).await;
        second.resume();
        world.processed(&["input", REPARTITION]).await;
        assert_eq!(show(&world.read("counts").await), "c=1");
    });
}

#[test]
fn a_standalone_instance_leaves_nothing_in_the_cluster() {
    World::run(1, 1, async |world| {
        word_topics(world).await;
        let mut host = world.host("app");
        host.mode = Mode::Standalone;
        let properties = [("auto.offset.reset", "latest"), ("state.memory.max.bytes", "1024")];
        let streams = host.start(word_count(), &[NO_CACHE, properties[0], properties[1]]);
        streams.running().await.unwrap();
        let words: Vec<_> = (0..20).map(|n| ("k", format!("w{}", n % 10), n)).collect();
        world.produce("input", &words).await;
        let is_done = |counts: &Vec<String>| counts == &["1", "2"];
        until("output", async || {
            world.read("counts").await.values().filter(|c| is_done(c)).count() == 10
        })
        .await;
        assert!(streams.metrics().state_disk_bytes > 0);
        streams.close().await.unwrap();
        assert_eq!(streams.internal_topics(), [REPARTITION]);
        assert!(world.admin().list_groups(&[], &[]).await.unwrap().is_empty());
    });
}

#[test]
fn windows_close_when_the_input_is_idle_if_that_is_set() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("closed", 1)]).await;
        let now = world.sim.clock().wall_ms() / 10_000 * 10_000;
        world.produce("input", &[("k", "a", now), ("k", "b", now + 1)]).await;
        let builder = StreamsBuilder::new();
        let counts = strings(&builder, "input")
            .group_by_key(Grouped::with(StringSerde, StringSerde))
            .windowed_by(TimeWindows::of_size(Duration::from_secs(10)))
            .emit_strategy(EmitStrategy::OnWindowClose)
            .count();
        let plain = counts.to_stream().select_key(|key, _| key.map(|own| own.key.clone()));
        write(&plain.map_values(|count| count.to_string()), "closed");
        let idle = [("stream.time.idle.ms", "2000")];
        let _streams = world.host("app").start(builder.build().unwrap(), &idle);
        sleep_ms(9_000).await;
        assert_eq!(show(&world.read("closed").await), "");
        sleep_ms(4_000).await;
        assert_eq!(show(&world.read("closed").await), "k=2");
    });
}

#[test]
fn a_foreign_key_join_finds_keys_that_a_custom_partitioner_has_placed() {
    let join = |joined: TableJoined| {
        let builder = StreamsBuilder::new();
        let last =
            Produced::with(StringSerde, StringSerde).with_partitioner(|_, _, _, n| Some(n - 1));
        strings(&builder, "input").to("right", last);
        let [left, right] = ["left", "right"]
            .map(|name| builder.table(name, Consumed::with(StringSerde, StringSerde)));
        let result = Materialized::with(StringSerde, StringSerde);
        let both =
            left.join_foreign_key(&right, |_, v| Some(v.clone()), |_, b| b.clone(), joined, result);
        write(&both.to_stream(), "output");
        builder.build()
    };
    let wrong = TableJoined::default().with_other_partitioner(|_, _: &i64, _| None);
    assert!(join(wrong).err().unwrap().to_string().contains("must take alloc::string::String"));
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("left", 2), ("right", 3), ("output", 1)]).await;
        world.produce("input", &[("a", "1", 1), ("b", "2", 1), ("c", "3", 1)]).await;
        world.produce("left", &[("x", "a", 2), ("y", "b", 2), ("z", "c", 2)]).await;
        let joined = TableJoined::default().with_other_partitioner(|_, _: &String, n| Some(n - 1));
        let _streams = world.host("app").start(join(joined).unwrap(), &[NO_CACHE]);
        until("all rows are joined", async || world.read("output").await.len() == 3).await;
        assert_eq!(show(&world.read("output").await), "x=1 y=2 z=3");
    });
}
