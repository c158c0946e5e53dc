//! A follower acknowledges records and log start offsets only once they are on its disk.

use client_core::{Admin, Undone};
use env::DiskFault;

use super::*;

const OTHER_TOPIC: Str = Str::from_static("other");
const SLOW_DISK: Duration = Duration::from_millis(300);
/// Far below the fetchers' long poll of 500 ms.
const PROMPT: Duration = Duration::from_millis(50);

/// Lets the followers settle in their long polls, then delays the blocking I/O of node 3.
async fn delay_follower(world: &World<'_>, delay: Duration) {
    world.pass(3).await;
    world.host(3).set_blocking_delay(delay..=delay);
}

/// Creates a topic that shares the fetchers of [`TOPIC`]. Returns a client with its own connection to
/// the leader, since the responses of one connection wait for each other.
async fn create_neighbor(world: &World<'_>) -> Cluster {
    let leader = connect(&world.env, "n1:9092");
    create_assigned(&leader, OTHER_TOPIC, &[1, 2, 3]).await;
    leader
}

/// Returns how long the acknowledgement of a record in [`OTHER_TOPIC`] took.
async fn send_to_neighbor(world: &World<'_>, producer: &Producer, partition: i32) -> Duration {
    let began = world.env.now();
    let partition = Some(partition);
    let record = ProducerRecord { topic: OTHER_TOPIC, partition, ..Default::default() };
    let delivery = producer.send(record).await.expect("a record");
    delivery.settled().await.expect("acknowledged");
    world.env.now() - began
}

/// Returns how long the deletion took.
async fn delete(world: &World<'_>, offset: i64) -> Duration {
    let began = world.env.now();
    let admin = Admin::new(&connect(&world.env, "n1:9092"));
    let results = admin.delete_records([((TOPIC, 0), offset)].into()).await;
    assert!(results.expect("a response").values().all(Result::is_ok));
    world.env.now() - began
}

/// Crashes all nodes, and returns the log start offsets with which the followers come back.
async fn starts_after(world: &mut World<'_>, crash: fn(&SimNode)) -> Vec<i64> {
    world.hosts.iter().for_each(crash);
    world.start(&[2, 3]).await;
    let brokers = world.nodes[1..].iter().flatten().filter_map(Node::broker_and_cleaner);
    brokers.map(|it| it.0.replicas().get("t", 0).expect("a replica").log_start_offset()).collect()
}

/// Opens the log directory of a stopped node, which writes the journal's records to their segments.
fn replay_journal(world: &World<'_>, id: usize) {
    let options = log::LogDirsOptions {
        dirs: vec!["/data".into()],
        node_id: id as i32,
        cluster_id: None,
        open_files_max: 10,
        min_free_bytes: None,
        recovery_threads_per_dir: 1,
    };
    drop(log::LogDirs::open(&world.host(id).start(), options).expect("a log directory"));
}

#[test]
fn acks_all_waits_for_the_fsync_of_a_follower() {
    for (resource, name, value) in
        [(OF_TOPIC, "flush.messages", "1"), (OF_BROKERS, "log.flush.before.ack", "true")]
    {
        with_topic(&[], async |world| {
            world.send("first", Some(1)).await;
            assert_eq!(world.configure(resource, name, Some(value)).await, 0);
            delay_follower(world, SLOW_DISK).await;
            let took = world.send("second", Some(1)).await;
            assert!(took >= SLOW_DISK, "{name}: {took:?}");
            let log = |id| world.host(id).disk().files().read(format!("/data/t-0/{:020}.log", 0));
            world.host(3).power_loss();
            replay_journal(world, 3);
            assert_eq!(log(3).expect("a segment"), log(1).expect("a segment"), "{name}");
        });
    }
}

#[test]
fn a_follower_waits_only_for_the_appends_that_reach_flush_messages() {
    with_topic(&[("flush.messages", "3")], async |world| {
        world.fill(0..3).await;
        delay_follower(world, SLOW_DISK).await;
        let mut have_waited = Vec::new();
        for _ in 0..6 {
            have_waited.push(world.send("key", Some(1)).await >= SLOW_DISK);
        }
        assert_eq!(have_waited, [false, false, true, false, false, true]);
    });
}

#[test]
fn the_long_poll_of_an_idle_partition_delays_no_acknowledgement() {
    with_topic(&[("flush.messages", "1")], async |world| {
        create_neighbor(world).await;
        world.send("first", Some(1)).await;
        let fsync = Duration::from_millis(30);
        delay_follower(world, fsync).await;
        for _ in 0..5 {
            let took = world.send("key", Some(1)).await;
            assert!((fsync..fsync + PROMPT).contains(&took), "{took:?}");
        }
    });
}

#[test]
fn a_slow_fsync_delays_no_other_partition() {
    with_topic(&[("flush.messages", "1")], async |world| {
        let producer = Producer::new(&create_neighbor(world).await, ProducerConfig::default());
        send_to_neighbor(world, &producer, 0).await;
        world.send("first", Some(1)).await;
        delay_follower(world, SLOW_DISK).await;
        let neighbor = async {
            for _ in 0..10 {
                world.env.sleep(SLOW_DISK / 10).await;
                let took = send_to_neighbor(world, &producer, 0).await;
                assert!(took < PROMPT, "{took:?}");
            }
        };
        let (took, ()) = tokio::join!(world.send("key", Some(1)), neighbor);
        assert!(took >= SLOW_DISK, "{took:?}");
    });
}

#[test]
fn a_follower_without_a_fetch_session_does_not_fetch_in_a_busy_loop_during_an_fsync() {
    let no_sessions = &[("max.incremental.fetch.session.cache.slots", "0")];
    with_brokers_and_topic(no_sessions, &[("flush.messages", "1")], async |world| {
        create_neighbor(world).await;
        world.send("first", Some(1)).await;
        delay_follower(world, SLOW_DISK).await;
        // Without latency, a busy loop would stop the simulated clock.
        let latency = Duration::from_micros(100);
        world.sim.network().set_latency(latency..=latency);
        let fetches_of_neighbor = async || {
            let page = world.metrics(1).await;
            let sample =
                page.lines().find(|it| it.contains("totalfetchrequests_total{topic=\"other"));
            let count = sample.and_then(|it| it.rsplit(' ').next()).expect("a sample");
            count.parse::<f64>().expect("a number")
        };
        let before = fetches_of_neighbor().await;
        world.send("key", Some(1)).await;
        // One every 5 ms for 100 ms, and a few long polls.
        let fetches = fetches_of_neighbor().await - before;
        assert!((1.0..35.0).contains(&fetches), "{fetches}");
    });
}

#[test]
fn deleted_records_stay_deleted_after_a_crash_of_all_replicas() {
    for crash in [SimNode::kill, SimNode::power_loss] {
        with_topic(&[], async |world| {
            world.fill(0..3).await;
            delete(world, 2).await;
            assert_eq!(starts_after(world, crash).await, [2, 2]);
        });
    }
}

#[test]
fn a_deletion_that_is_repeated_after_a_restore_is_durable_again() {
    with_topic(&[], async |world| {
        world.fill(0..3).await;
        delete(world, 2).await;
        let admin = Admin::new(&connect(&world.env, "n2:9092"));
        let plan = admin.plan_record_restore(Some("t"), Undone::All).await.expect("a plan");
        admin.restore_records(&plan).await.expect("a restore");
        world.pass(3).await;
        assert_eq!(world.fetch(3, 0).await.log_start_offset, 0);
        delete(world, 2).await;
        assert_eq!(starts_after(world, SimNode::power_loss).await, [2, 2]);
    });
}

#[test]
fn a_deletion_waits_for_no_long_poll() {
    with_topic(&[], async |world| {
        world.fill(0..3).await;
        world.pass(3).await;
        for offset in 1..=3 {
            let took = delete(world, offset).await;
            assert!(took < 2 * PROMPT, "{took:?}");
        }
    });
}

#[test]
fn the_log_starts_of_many_partitions_share_checkpoint_writes() {
    const PARTITIONS: i32 = 90;
    with_topic(&[], async |world| {
        let cluster = connect(&world.env, "n1:9092");
        create_with(&cluster, OTHER_TOPIC, PARTITIONS, 3, &[]).await;
        for partition in 0..PARTITIONS {
            send_to_neighbor(world, &world.producer, partition).await;
        }
        delay_follower(world, Duration::from_millis(2)).await;
        let before = world.host(3).disk().changes();
        let offsets = (0..PARTITIONS).map(|partition| ((OTHER_TOPIC, partition), 1));
        let results = Admin::new(&cluster).delete_records(offsets.collect()).await;
        assert!(results.expect("a response").values().all(Result::is_ok));
        let changes = world.host(3).disk().changes() - before;
        assert!(changes < PARTITIONS as u64, "{changes} files were opened, written or synced");
        let checkpoint = world.host(3).disk().files().read("/data/log-start-offset-checkpoint");
        let checkpoint = String::from_utf8(checkpoint.expect("a checkpoint")).expect("text");
        assert_eq!(checkpoint.matches("other ").count(), PARTITIONS as usize);
    });
}

#[test]
fn a_follower_without_space_for_its_checkpoint_delays_the_deletion_and_no_record() {
    with_topic(&[], async |world| {
        world.fill(0..3).await;
        world.host(3).disk().inject(DiskFault::full().on("log-start-offset-checkpoint"));
        let meanwhile = async {
            for _ in 0..3 {
                world.pass(1).await;
                let took = world.send("key", Some(1)).await;
                assert!(took < PROMPT, "{took:?}");
            }
            world.host(3).disk().clear_faults();
        };
        let (took, ()) = tokio::join!(delete(world, 2), meanwhile);
        assert!(took >= Duration::from_secs(3), "{took:?}");
        assert_eq!(starts_after(world, SimNode::power_loss).await, [2, 2]);
    });
}
