//! Results do not depend on partitions, threads, instances, stalls or crashes.

use std::time::Duration;

use ottla_streams::{
    Consumed, Joined, Materialized, Mode, Repartitioned, StreamsBuilder, Topology,
};
use tokio::time::Instant;

use crate::windows::{final_counts, sum};
use crate::world::{AT_LEAST_ONCE, EXACTLY_ONCE, World, show, sleep_ms, strings, until, write};

const SMALL_BUFFER: (&str, &str) = ("watermarks.buffer.max.bytes", "20000");
const SHORT_SESSION: [(&str, &str); 2] =
    [("session.timeout.ms", "3000"), ("heartbeat.interval.ms", "500")];
const KEYS: [&str; 7] = ["0", "1", "2", "3", "4", "5", "6"];

/// Records 300 ms apart, whose values are their numbers.
fn numbered(numbers: std::ops::Range<i64>) -> Vec<(&'static str, String, i64)> {
    numbers.map(|n| (KEYS[(n * n / 3) as usize % KEYS.len()], n.to_string(), n * 300)).collect()
}

/// Sends all records through two repartition topics to one key.
fn funnel() -> Topology {
    let builder = StreamsBuilder::new();
    let spread = strings(&builder, "input")
        .filter(|_, value| value.is_some_and(|it| it != "skip"))
        .select_key(|_, value| value.cloned());
    let one =
        spread.repartition(Repartitioned::default()).select_key(|_, _| Some("all".to_owned()));
    write(&one.repartition(Repartitioned::default()), "output");
    builder.build().unwrap()
}

async fn funneled(world: &World, count: usize) {
    let read = async || world.read("output").await.remove("all").unwrap_or_default();
    until("all records arrive", async || read().await.len() >= count).await;
    let found = read().await;
    let misplaced = found.iter().enumerate().find(|(at, value)| at.to_string() != **value);
    assert_eq!((misplaced, found.len()), (None, count));
}

#[test]
fn a_window_after_a_repartition_counts_a_whole_backlog() {
    let off = ("watermarks.enable", "false");
    for properties in [
        &[AT_LEAST_ONCE][..],
        &[EXACTLY_ONCE, ("num.stream.threads", "3")],
        &[SMALL_BUFFER],
        &[off],
    ] {
        World::run(1, 1, async |world| {
            // Some partitions stay empty.
            world.create(&[("input", 8), ("counts", 1)]).await;
            world.produce("input", &numbered(0..20_000)).await;
            world.produce("input", &numbered(30_000..30_001)).await;
            let streams = world.host("app").start(final_counts(60, true), properties);
            until("processed", async || streams.metrics().process_total == 40_002).await;
            sleep_ms(1_500).await;
            let late = streams.metrics().late_records_total;
            assert_eq!(late > 0, properties == [off]);
            assert_eq!(sum(world).await + late, 20_000);
        });
    }
}

/// `SEEDS=100` runs more seeds.
#[test]
fn the_order_survives_stalls_crashes_and_rescaling() {
    for seed in 0..std::env::var("SEEDS").map_or(2, |seeds| seeds.parse().unwrap()) {
        World::run(seed, 1, async |world| {
            println!("seed {seed}");
            let random = env::Random::seeded(seed);
            world.create(&[("input", 2 + random.below(5) as i32), ("output", 1)]).await;
            // The timestamp of a record that is filtered out has no effect.
            world.produce("input", &[("0", "skip", 9_000_000)]).await;
            world.produce("input", &numbered(0..2_000)).await;
            let mut properties =
                [SHORT_SESSION, [EXACTLY_ONCE, ("num.stream.threads", "2")]].concat();
            properties
                .extend([("max.poll.records", "50"), ("repartition.purge.interval.ms", "200")]);
            properties.extend((seed % 2 == 0).then_some(SMALL_BUFFER));
            let hosts = ["a", "b", "c"].map(|name| world.host(name));
            let mut instances = vec![hosts[0].start(funnel(), &properties)];
            for step in 0..12 {
                let (host, event) = (&hosts[random.below(3) as usize], random.below(3));
                match event {
                    0 => instances.push(host.start(funnel(), &properties)),
                    1 => host.node.pause(),
                    _ => instances.last().unwrap().pause(),
                }
                for record in numbered(2_000 + step * 20..2_020 + step * 20) {
                    world.produce("input", &[record]).await;
                    sleep_ms(random.below(100)).await;
                }
                host.node.resume();
                instances.last().unwrap().resume();
            }
            funneled(world, 2_240).await;
        });
    }
}

#[test]
fn quiet_partitions_delay_a_record_only_briefly() {
    for (mode, count) in [(Mode::Standalone, 1), (Mode::Group, 1), (Mode::Group, 2)] {
        World::run(1, 1, async |world| {
            world.create(&[("input", 6), ("output", 1)]).await;
            let properties = [SHORT_SESSION[0], SHORT_SESSION[1], ("commit.interval.ms", "30000")];
            let instances = Vec::from_iter(["a", "b"][..count].iter().map(|name| {
                let mut host = world.host(name);
                host.mode = mode;
                host.start(funnel(), &properties)
            }));
            sleep_ms(5_000).await;
            for n in 0..10 {
                world.produce("input", &numbered(n..n + 1)).await;
                let (sent, total) = (Instant::now(), 3 * (n as u64 + 1));
                while instances.iter().map(|it| it.metrics().process_total).sum::<u64>() < total {
                    assert!(sent.elapsed() < Duration::from_millis(350));
                    sleep_ms(5).await;
                }
            }
            funneled(world, 10).await;
        });
    }
}

#[test]
fn a_task_tells_what_it_waits_for_and_continues_without_watermarks() {
    World::run(1, 1, async |world| {
        world.create(&[("input", 4), ("output", 1)]).await;
        let hosts = ["a", "b"].map(|name| world.host(name));
        let [a, b] = hosts.each_ref().map(|host| host.start(funnel(), &SHORT_SESSION));
        until("the tasks are shared", async || {
            [&a, &b].map(|it| it.metrics().active_tasks) == [6, 6]
        })
        .await;
        b.pause();
        world.produce("input", &numbered(0..100)).await;
        until("a task waits", async || a.metrics().waiting_tasks > 0).await;
        let awaited = a.watermarks().into_iter().find_map(|task| task.waiting_for).unwrap();
        assert!(b.local_tasks().iter().any(|task| awaited == format!("task {}", task.id)));
        b.resume();
        funneled(world, 100).await;
        assert_eq!((a.metrics().waiting_tasks, a.metrics().watermark_ms.is_some()), (0, true));

        b.close().await.unwrap();
        let _b = hosts[1].start(funnel(), &[("watermarks.enable", "false")]);
        sleep_ms(5_000).await;
        world.produce("input", &numbered(100..200)).await;
        sleep_ms(5_000).await;
        assert_eq!(world.read("output").await["all"].len(), 200);
    });
}

#[test]
fn a_stream_waits_for_a_table_that_is_repartitioned() {
    World::run(1, 1, async |world| {
        world.create(&[("names", 4), ("input", 4), ("output", 1)]).await;
        let builder = StreamsBuilder::new();
        let input = strings(&builder, "input");
        let names = builder.stream::<String, String>("names", Consumed::default());
        let names = names.select_key(|key, _| key.cloned()).to_table();
        let same = |own: &String, name: Option<&String>| (Some(own) == name).to_string();
        write(&input.left_join_table(&names, same, Joined::default()), "output");
        for topic in ["names", "input"] {
            world.produce(topic, &numbered(0..3_000)).await;
        }
        let _streams = world.host("app").start(builder.build().unwrap(), &[]);
        world.processed(&["input"]).await;
        let results = world.read("output").await.into_values().flatten();
        assert_eq!(results.filter(|result| result == "true").count(), 3_000);
    });
}

#[test]
fn record_caches_do_not_hide_deletions_from_a_join() {
    World::run(1, 1, async |world| {
        world.create(&[("left", 1), ("right", 1), ("output", 1)]).await;
        let builder = StreamsBuilder::new();
        let [left, right] = ["left", "right"].map(|topic| {
            let rows = strings(&builder, topic)
                .map_values_with_key(|_, value| value.filter(|it| !it.is_empty()));
            rows.to_table_materialized(Materialized::named(topic))
        });
        write(&left.join(&right, |a, b| format!("{a}{b}")).to_stream(), "output");
        let streams = world.host("app").start(builder.build().unwrap(), &[]);
        for (value, time) in [("x", 1), ("", 2)] {
            streams.pause();
            world.produce("left", &[("k", value, time), ("l", "", time + 1)]).await;
            world.produce("right", &[("k", value, time)]).await;
            sleep_ms(1_000).await;
            streams.resume();
            world.processed(&["left", "right"]).await;
        }
        assert_eq!(show(&world.read("output").await), "k=xx,");
    });
}

#[test]
fn a_stall_is_not_idle_input() {
    for (repartitions, hangs) in [(false, true), (true, true), (true, false)] {
        World::run(1, 1, async |world| {
            world.create(&[("input", 3), ("counts", 1)]).await;
            let host = world.host("app");
            let streams =
                host.start(final_counts(2, repartitions), &[("stream.time.idle.ms", "2000")]);
            for n in 0..40 {
                match n {
                    10 if hangs => host.node.pause(),
                    10 => streams.pause(),
                    30 if hangs => host.node.resume(),
                    30 => streams.resume(),
                    _ => {}
                }
                world.produce("input", &[("k", "", n * 500)]).await;
                sleep_ms(500).await;
            }
            sleep_ms(8_000).await;
            assert_eq!((sum(world).await, streams.metrics().late_records_total), (40, 0));
        });
    }
}
