//! Three instances on three brokers, under crashes, network partitions and scaling.
//!
//! `STREAMS_SEEDS=FROM..TO` runs other seeds, and `FROM..TO/STEP` some of them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use client_core::{GroupMetadata, Str, commit_offsets, committed_offsets};
use env::Random;
use ottla_streams::serdes::StringSerde;
use ottla_streams::{
    BoxError, Context, EmitStrategy, FixedKeyContext, FixedKeyProcessor, Grouped, KStream,
    KafkaStreams, LocalState, Materialized, Repartitioned, SessionWindows, State, StreamsBuilder,
    TimeWindows, Topology, Windowed,
};

use crate::world::{
    AT_LEAST_ONCE, ByKey, EXACTLY_ONCE, Host, NO_CACHE, REPARTITION, World, show, sleep_ms,
    strings, write,
};

const OUTPUTS: [&str; 4] = ["copies", "counts", "windows", "sessions"];
const ROUNDS: i64 = 60;

const CHANGELOG: &str = "app-counts-changelog";

/// Replaces each value by a number that grows with each start of a task.
#[derive(Default)]
struct Owner(u64);

impl FixedKeyProcessor<String, String> for Owner {
    type Value = String;

    fn init(&mut self, _: &mut Context<'_>) -> Result<(), BoxError> {
        static STARTS: AtomicU64 = AtomicU64::new(1_000_000);
        self.0 = STARTS.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn process(
        &mut self,
        _: Option<&String>,
        _: Option<String>,
        context: &mut FixedKeyContext<'_, String>,
    ) -> Result<(), BoxError> {
        Ok(context.forward(Some(self.0.to_string()))?)
    }
}

fn count_and_owner(entry: &str) -> (usize, u64) {
    entry.split_once(' ').map_or((0, 0), |(a, b)| (a.parse().unwrap(), b.parse().unwrap()))
}

/// Counts words. The changelog also tells which owner of the task has written each count.
fn count_words(input: &KStream<String, String>) {
    let add = |_: &String, owner: &String, entry: String| {
        format!("{} {owner}", count_and_owner(&entry).0 + 1)
    };
    let counts = input
        .select_key(|_, word| word.cloned())
        .repartition(Repartitioned::with(StringSerde, StringSerde).with_name("words"))
        .process_values(Owner::default, &[])
        .group_by_key(Grouped::with(StringSerde, StringSerde))
        .aggregate(
            String::new,
            add,
            Materialized::with(StringSerde, StringSerde).with_name("counts"),
        );
    write(&counts.to_stream().map_values(|entry| count_and_owner(&entry).0.to_string()), "counts");
}

/// Each output has, for each key, values that do not depend on timing.
fn topology() -> Topology {
    let builder = StreamsBuilder::new();
    let input = strings(&builder, "input");
    write(&input, "copies");
    count_words(&input);
    let grouped = input.group_by_key(Grouped::with(StringSerde, StringSerde));
    let name = |key: Option<&Windowed<String>>, _: Option<&String>| {
        key.map(|own| format!("{} {}..{}", own.key, own.window.start, own.window.end))
    };
    let store = |name| Materialized::with(StringSerde, StringSerde).with_name(name);
    let windows = grouped.windowed_by(TimeWindows::of_size(Duration::from_secs(100)));
    let windows = windows.aggregate(String::new, |_, word, all| all + word, store("windows"));
    write(&windows.to_stream().select_key(name), "windows");
    let sessions = grouped
        .windowed_by_session(SessionWindows::of_inactivity_gap(Duration::from_secs(15)))
        .emit_strategy(EmitStrategy::OnWindowClose)
        .aggregate(String::new, |_, word, all| all + word, |_, a, b| a + &b, store("sessions"));
    write(&sessions.to_stream().select_key(name), "sessions");
    builder.build().unwrap()
}

async fn feed(world: &World, seed: u64, pause_ms: u64) {
    let (random, start) =
        (Random::seeded(seed), world.sim.clock().wall_ms() / 3_600_000 * 3_600_000);
    for round in 0..ROUNDS {
        let record = |at: i64| {
            let (user, word) = (format!("u{}", random.below(20)), format!("w{}", random.below(12)));
            (user, word, start + (round * 10 + at) * 1_000)
        };
        let records: Vec<_> = (0..10).map(record).collect();
        let records: Vec<_> = records.iter().map(|(k, v, time)| (k.as_str(), v, *time)).collect();
        world.produce("input", &records).await;
        sleep_ms(pause_ms).await;
    }
}

async fn results(world: &World) -> Vec<ByKey> {
    world.processed(&["input", REPARTITION]).await;
    let mut all = Vec::new();
    for topic in OUTPUTS.into_iter().chain([CHANGELOG]) {
        all.push(world.read(topic).await);
    }
    all
}

async fn create_topics(world: &World) {
    world.create(&[("input", 4)]).await;
    world.create(&OUTPUTS.map(|topic| (topic, 1))).await;
}

const EMIT_AT_ONCE: (&str, &str) = ("__emit.interval.ms.kstreams.windowed.aggregation__", "0");

fn undisturbed(seed: u64) -> Vec<ByKey> {
    World::run(seed, 1, async |world| {
        create_topics(world).await;
        feed(world, seed, 0).await;
        let streams = world.host("app").start(topology(), &[NO_CACHE, EMIT_AT_ONCE]);
        streams.running().await.unwrap();
        results(world).await
    })
}

/// The settings of a seed. Every fourth has no transactions, and every third a classic group.
fn properties(seed: u64) -> Vec<(&'static str, &'static str)> {
    let random = Random::seeded(seed);
    let pick = |values: &[&'static str]| values[random.below(values.len() as u64) as usize];
    let mut properties = vec![
        NO_CACHE,
        EMIT_AT_ONCE,
        ("session.timeout.ms", "3000"),
        ("heartbeat.interval.ms", "500"),
        ("transaction.timeout.ms", "4000"),
        ("repartition.purge.interval.ms", "3000"),
        ("commit.interval.ms", pick(&["100", "900"])),
        ("num.stream.threads", pick(&["1", "1", "2"])),
        ("num.standby.replicas", pick(&["0", "1"])),
        ("state.checkpoint.interval.ms", pick(&["700", "30000"])),
        ("state.memory.max.bytes", pick(&["20000", "100000000"])),
        ("state.cleanup.delay.ms", pick(&["2000", "600000"])),
        ("group.protocol", if seed % 3 == 2 { "classic" } else { "streams" }),
    ];
    properties.push(if seed % 4 == 3 { AT_LEAST_ONCE } else { EXACTLY_ONCE });
    properties
}

struct Instance {
    host: Host,
    streams: Option<KafkaStreams>,
}

async fn disturb(world: &World, instances: &mut [Instance], seed: u64) {
    let random = world.sim.random();
    for _ in 0..8 {
        sleep_ms(200 + random.below(2_000)).await;
        let Instance { host, streams } = &mut instances[random.below(3) as usize];
        if let Some(error) = streams.as_ref().and_then(KafkaStreams::error) {
            panic!("seed {seed}: an instance failed: {error}");
        }
        let fault = if streams.is_some() { random.below(7) } else { 0 };
        tracing::info!("fault {fault} on {}", host.node.address());
        match fault {
            0 | 1 => *streams = Some(host.start(topology(), &properties(seed))),
            2 => {
                host.node.kill();
                (host.state, *streams) = (LocalState::simulated(), None);
            }
            3 => streams.take().unwrap().close().await.unwrap(),
            4 | 5 => {
                // For the others this is a pause; with one broker left it is a zombie that writes.
                for broker in &world.brokers[..if fault == 4 { 3 } else { 2 }] {
                    world.sim.network().cut(host.node.address(), broker.address());
                }
                sleep_ms(1_000 + random.below(5_000)).await;
                world.sim.network().heal();
            }
            _ => {
                let broker = random.below(3) as usize;
                world.brokers[broker].kill();
                sleep_ms(random.below(5_000)).await;
                world.start_broker(broker);
                sleep_ms(4_000).await;
            }
        }
    }
}

fn disturbed(seed: u64) -> Vec<ByKey> {
    World::run(seed, 3, async |world| {
        create_topics(world).await;
        let start = |number| {
            let host = world.host(&format!("app{number}"));
            Instance { streams: Some(host.start(topology(), &properties(seed))), host }
        };
        let mut instances: Vec<_> = (0..3).map(start).collect();
        tokio::join!(biased; feed(world, seed, 400), disturb(world, &mut instances, seed));
        for Instance { host, streams } in &mut instances {
            streams.get_or_insert_with(|| host.start(topology(), &properties(seed)));
        }
        let results = results(world).await;
        for streams in instances.iter().flat_map(|instance| &instance.streams) {
            streams.close().await.unwrap();
            assert_eq!(streams.state(), State::NotRunning);
        }
        results
    })
}

fn check(seed: u64) {
    let (expected, found) = (undisturbed(seed), disturbed(seed));
    let changelog = &found[OUTPUTS.len()];
    for ((topic, expected), found) in OUTPUTS.iter().zip(expected).zip(&found) {
        assert!(expected.len() >= 12, "{topic} has too few keys to show anything");
        for (key, values) in &expected {
            let own = found.get(key).cloned().unwrap_or_default();
            if properties(seed).contains(&EXACTLY_ONCE) {
                assert_eq!(&own, values, "seed {seed}: {key} in {topic}");
            } else if *topic == "copies" {
                let mut rest = own.iter();
                assert!(values.iter().all(|value| rest.any(|own| own == value)), "seed {seed}");
            } else if *topic == "counts" {
                let highest: usize = own.iter().map(|it| it.parse().unwrap()).max().unwrap_or(0);
                let log = &changelog[key];
                assert!(highest >= values.len(), "seed {seed}: {key} has lost counts: {log:?}");
                let owners = log.iter().map(|entry| count_and_owner(entry).1);
                assert!(owners.is_sorted(), "seed {seed}: a zombie has written {key}: {log:?}");
            }
        }
        let is_exact = properties(seed).contains(&EXACTLY_ONCE);
        assert!(!is_exact || found.len() == expected.len(), "seed {seed}: more keys in {topic}");
    }
}

#[test]
fn results_equal_those_of_an_undisturbed_run() {
    let range = std::env::var("STREAMS_SEEDS").unwrap_or_else(|_| "1..4/2".to_owned());
    let (range, step) = range.split_once('/').unwrap_or((&range, "1"));
    let (from, to) = range.split_once("..").expect("FROM..TO");
    for seed in (from.parse::<u64>().unwrap()..to.parse().unwrap()).step_by(step.parse().unwrap()) {
        eprintln!("seed {seed}");
        tracing::info!("{:?}", properties(seed));
        check(seed);
    }
}

fn count() -> Topology {
    let builder = StreamsBuilder::new();
    let counts = strings(&builder, "input").group_by_key(Grouped::default()).count();
    write(&counts.to_stream().map_values(|count| count.to_string()), "counts");
    builder.build().unwrap()
}

#[test]
fn a_zombie_in_a_broker_does_not_write_after_its_successor() {
    let properties = [AT_LEAST_ONCE, ("group.protocol", "streams"), ("commit.interval.ms", "2000")];
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let mut host = world.host("zombie");
        host.node_id = Some(7);
        let zombie = host.start(count(), &properties);
        zombie.running().await.unwrap();
        world.produce("input", &[("a", "", 1)]).await;
        sleep_ms(200).await;
        world.sim.network().cut(host.node.address(), world.brokers[0].address());
        world.produce("input", &[("a", "", 2)]).await;
        let successor = world.host("successor").start(count(), &properties);
        world.processed(&["input"]).await;
        successor.close().await.unwrap();
        world.sim.network().heal();
        world.produce("input", &[("a", "", 3)]).await;
        world.processed(&["input"]).await;
        assert_eq!(show(&world.read("counts").await), "a=2,3");
    });
}

#[test]
fn a_zombie_restores_what_its_successor_has_written_before_its_own_last_record() {
    let properties = [
        AT_LEAST_ONCE,
        ("session.timeout.ms", "3000"),
        ("heartbeat.interval.ms", "500"),
        ("commit.interval.ms", "2000"),
        // Nothing fences such a producer.
        ("producer.enable.idempotence", "false"),
    ];
    World::run(1, 1, async |world| {
        world.create(&[("input", 1), ("counts", 1)]).await;
        let host = world.host("zombie");
        let zombie = host.start(count(), &properties);
        zombie.running().await.unwrap();
        world.produce("input", &[("a", "", 1)]).await;
        sleep_ms(200).await;
        // The count of `a` is still in the record cache.
        world.sim.network().cut(host.node.address(), world.brokers[0].address());
        world.produce("input", &[("b", "", 2)]).await;
        let successor = world.host("successor").start(count(), &properties);
        world.processed(&["input"]).await;
        successor.close().await.unwrap();
        world.sim.network().heal();
        world.produce("input", &[("b", "", 3)]).await;
        world.processed(&["input"]).await;
        assert_eq!(show(&world.read("counts").await), "a=1,1 b=1,2");
    });
}

/// The network holds the zombie's batches until its successor has written, and then delivers them.
#[test]
fn the_broker_rejects_the_late_batches_of_a_zombie() {
    for protocol in ["streams", "classic"] {
        let properties = [
            AT_LEAST_ONCE,
            ("group.protocol", protocol),
            ("session.timeout.ms", "3000"),
            ("heartbeat.interval.ms", "500"),
            ("commit.interval.ms", "2000"),
        ];
        World::run(1, 1, async |world| {
            world.create(&[("input", 1), ("counts", 1)]).await;
            let host = world.host("zombie");
            let zombie = host.start(count(), &properties);
            zombie.running().await.unwrap();
            world.produce("input", &[("a", "", 1)]).await;
            sleep_ms(200).await;
            // The count 1 is still in the record cache, and is sent at the next commit.
            world.sim.network().cut(host.node.address(), world.brokers[0].address());
            world.produce("input", &[("a", "", 2), ("a", "", 3)]).await;
            let successor = world.host("successor").start(count(), &properties);
            world.processed(&["input"]).await;
            successor.close().await.unwrap();
            world.sim.network().heal();
            sleep_ms(10_000).await;
            assert_eq!(show(&world.read("counts").await), "a=3", "{protocol}");
            // It restores the changelog, and goes on from there.
            world.produce("input", &[("a", "", 4)]).await;
            world.processed(&["input"]).await;
            assert_eq!(show(&world.read("counts").await), "a=3,4", "{protocol}");
        });
    }
}

/// An epoch that is used twice would have its first batches dropped as duplicates.
#[test]
fn no_write_is_lost_after_offsets_were_set_back() {
    for keeps_metadata in [true, false] {
        World::run(1, 1, async |world| {
            world.create(&[("input", 1), ("counts", 1)]).await;
            let run = async |name| {
                let streams = world.host(name).start(count(), &[AT_LEAST_ONCE]);
                world.processed(&["input"]).await;
                streams.close().await.unwrap();
            };
            world.produce("input", &[("a", "", 1)]).await;
            run("first").await;
            let (group, input) = (Str::from("app"), [(Str::from("input"), 0)]);
            let mut saved = committed_offsets(&world.cluster, &group, &input).await.unwrap();
            world.produce("input", &[("a", "", 2)]).await;
            run("second").await;
            if !keeps_metadata {
                saved.values_mut().for_each(|offset| offset.metadata = Str::default());
            }
            let nobody = GroupMetadata::without_member(group);
            commit_offsets(&world.cluster, &nobody, &saved).await.unwrap();
            run("third").await;
            assert_eq!(show(&world.read("counts").await), "a=1,2,3");
        });
    }
}

/// Both tasks write the only output partition, which the first of them has claimed.
#[test]
fn a_task_that_moves_does_not_fence_the_tasks_that_stay() {
    let properties =
        [AT_LEAST_ONCE, NO_CACHE, ("group.protocol", "streams"), ("commit.interval.ms", "100")];
    World::run(1, 1, async |world| {
        world.create(&[("input", 2), ("counts", 1)]).await;
        let records = ["a", "b", "c", "d", "e", "f"].map(|key| (key, "", 1));
        let round = async || {
            world.produce("input", &records).await;
            world.processed(&["input"]).await;
        };
        let mut instances = vec![world.host("app0").start(count(), &properties)];
        round().await;
        // Each time, the older instance keeps one task and gives away the other.
        for name in ["app1", "app2"] {
            instances.push(world.host(name).start(count(), &properties));
            sleep_ms(30_000).await;
            round().await;
            round().await;
            let older = instances.remove(0);
            assert_eq!(older.metrics().recovery_total, 0);
            older.close().await.unwrap();
            round().await;
        }
        let counts = world.read("counts").await;
        assert!(counts.values().all(|it| it.concat() == "1234567"), "{counts:?}");
    });
}
