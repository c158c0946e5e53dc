//! Replicas move between the log directories of a node, which dies at any step of it.

use std::time::Duration;

use client_core::Cluster;
use env::{DiskFault, DiskOperation, Env, SimNode};
use node::Node;
use records::BatchBuilder;
use wire::messages::{
    AlterReplicaLogDirsRequest, DeleteTopicsRequest, DescribeLogDirsRequest, ProduceRequest,
    alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
    delete_topics_request::DeleteTopicState,
    produce_request::{PartitionProduceData, TopicProduceData},
};
use wire::{Records, Str};

use crate::support::*;

const DIRS: &str = "/a,/b,/c";
const NEVER: &str = "9223372036854775807";
const STORAGE_ERROR: i16 = 56;

async fn start_in_three(env: &Env) -> Node {
    start_with(env, &[("log.dirs", DIRS)]).await
}

/// Asks for partition 0 to be in a directory; the error code.
async fn alter(cluster: &Cluster, topic: &Str, dir: &str) -> i16 {
    let topic =
        AlterReplicaLogDirTopic { name: topic.clone(), partitions: vec![0], ..Default::default() };
    let dir = AlterReplicaLogDir {
        path: Str::from(dir.to_owned()),
        topics: vec![topic],
        ..Default::default()
    };
    let request = AlterReplicaLogDirsRequest { dirs: vec![dir], ..Default::default() };
    match cluster.call(&request).await {
        Ok(response) => response.results[0].partitions[0].error_code,
        Err(_) => -1,
    }
}

/// Directory, size, lag and whether it is a copy, of each replica of the topic.
async fn places(cluster: &Cluster, name: &Str) -> Vec<(String, i64, i64, bool)> {
    let request = DescribeLogDirsRequest { topics: None, ..DescribeLogDirsRequest::default() };
    let response = cluster.call(&request).await.expect("an answer");
    let mut places = Vec::new();
    for dir in response.results {
        for topic in dir.topics.iter().filter(|topic| topic.name == *name) {
            for p in &topic.partitions {
                let place =
                    (dir.log_dir.to_string(), p.partition_size, p.offset_lag, p.is_future_key);
                places.push(place);
            }
        }
    }
    places
}

/// Waits, in virtual time, until the topic's only replica is in `dir`.
async fn until_in(env: &Env, cluster: &Cluster, dir: &str) {
    for _ in 0..1_000 {
        let places = places(cluster, &TOPIC).await;
        if let [(path, _, _, false)] = &places[..]
            && path == dir
        {
            return;
        }
        env.sleep(Duration::from_millis(100)).await;
    }
    panic!("the replica does not come to {dir}: {:?}", places(cluster, &TOPIC).await);
}

/// Bounds what all moves together may copy, in bytes per second.
async fn throttle(cluster: &Cluster, bytes_per_second: &str) {
    let name = "replica.alter.log.dirs.io.max.bytes.per.second";
    set_for_broker(cluster, name, bytes_per_second).await;
}

async fn set_for_broker(cluster: &Cluster, name: &'static str, value: &str) {
    set_config(cluster, 4, "1", name, value).await;
}

/// The names of the replica directories in `dir`, without what makes them unique.
fn replica_dirs(node: &SimNode, dir: &str) -> Vec<String> {
    let entries = node.disk().files().read_dir(dir).expect("a listing");
    let names = entries.into_iter().filter(|entry| entry.is_dir && entry.name.starts_with("t-0"));
    let plain = names.map(|entry| match entry.name.rsplit_once('.') {
        Some((plain, suffix)) => format!("{plain}{}", &suffix[32..]),
        None => entry.name,
    });
    plain.collect()
}

/// Produces `values` and notes those that were acknowledged.
async fn produce_all(cluster: &Cluster, sent: &mut Vec<String>, count: usize) {
    for _ in 0..count {
        let value = format!("{} {}", sent.len(), "x".repeat(100));
        produce(cluster, &value).await;
        sent.push(value);
    }
}

#[test]
fn kafka_semantics_206_a_replica_moves_while_it_is_written_and_read() {
    on_a_node(1, async |broker, user| {
        let _node = start_in_three(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, NEVER).await;
        let mut sent = Vec::new();
        produce_all(&cluster, &mut sent, 200).await;
        let [(from, size, 0, false)] = &places(&cluster, &TOPIC).await[..] else {
            panic!("one replica")
        };
        assert!(*size > 20_000);
        for dir in ["/a", "/b", "/c", "/a"].into_iter().filter(|dir| dir != from) {
            assert_eq!(alter(&cluster, &TOPIC, dir).await, 0);
            produce_all(&cluster, &mut sent, 100).await;
            assert_eq!(read_all(&cluster).await, sent);
            until_in(&env, &cluster, dir).await;
        }
        assert_eq!(read_all(&cluster).await, sent);
    });
}

#[test]
fn kafka_semantics_205_a_throttled_move_gets_faster_when_it_may_also_after_a_restart() {
    on_a_node(2, async |broker, user| {
        let node = start_in_three(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, NEVER).await;
        let mut sent = Vec::new();
        produce_all(&cluster, &mut sent, 200).await;
        let from = places(&cluster, &TOPIC).await[0].0.clone();
        let to = if from == "/b" { "/c" } else { "/b" };
        throttle(&cluster, "1000").await;
        assert_eq!(alter(&cluster, &TOPIC, to).await, 0);
        env.sleep(Duration::from_secs(10)).await;
        let lag = |places: &[(String, i64, i64, bool)]| {
            assert_eq!(places.len(), 2, "{places:?}");
            let copy = places.iter().find(|place| place.3).expect("a copy");
            assert_eq!(copy.0, to);
            copy.2
        };
        let after_10_s = lag(&places(&cluster, &TOPIC).await);
        // 34 kB at 1 kB/s, in batches of 170 bytes.
        assert!((110..170).contains(&after_10_s), "{after_10_s} offsets are missing");

        node.stop().await;
        let _node = start_in_three(&broker.start()).await;
        env.sleep(Duration::from_secs(5)).await;
        let after_15_s = lag(&places(&cluster, &TOPIC).await);
        assert!(after_15_s < after_10_s, "{after_15_s}, before {after_10_s}");
        produce_all(&cluster, &mut sent, 10).await;
        throttle(&cluster, "100000000").await;
        until_in(&env, &cluster, to).await;
        assert_eq!(read_all(&cluster).await, sent);
    });
}

/// Writes 50 records of 100 bytes, each a batch of its own.
async fn fill(cluster: &Cluster, topic: &'static str) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, None, Some(&[b'x'; 100]));
    let batch = batch.build();
    for _ in 0..50 {
        let records = Some(Records::Bytes(batch.clone()));
        let data = PartitionProduceData { records, ..Default::default() };
        let topic = TopicProduceData {
            name: Str::from_static(topic),
            partition_data: vec![data],
            ..Default::default()
        };
        let request = ProduceRequest { acks: -1, topic_data: vec![topic], ..Default::default() };
        let connection = cluster.any().await.expect("a connection");
        let answer = connection.call_version(&request, PRODUCE, LIMIT).await.expect("an answer");
        assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
    }
}

#[test]
fn as_many_replicas_move_at_a_time_as_the_node_says() {
    for (threads, moving) in [("1", 1), ("2", 2)] {
        on_a_node(4, async |broker, user| {
            let settings = [("log.dirs", DIRS), ("num.replica.alter.log.dirs.threads", threads)];
            let _node = start_with(&broker.start(), &settings).await;
            let env = user.start();
            let cluster = client(&env);
            let topics = ["u", "v", "w"];
            for topic in topics {
                create_other_topic(&cluster, topic).await;
                fill(&cluster, topic).await;
            }
            throttle(&cluster, "1000").await;
            for topic in topics.map(Str::from_static) {
                let from = places(&cluster, &topic).await[0].0.clone();
                let to = if from == "/b" { "/c" } else { "/b" };
                assert_eq!(alter(&cluster, &topic, to).await, 0);
            }
            env.sleep(Duration::from_secs(5)).await;
            let mut begun = 0;
            for topic in topics.map(Str::from_static) {
                let places = places(&cluster, &topic).await;
                begun += places.iter().filter(|place| place.3 && place.1 > 0).count();
            }
            assert_eq!(begun, moving, "{threads}");
        });
    }
}

#[test]
fn a_move_is_ended_by_naming_another_directory_or_the_one_it_is_in() {
    on_a_node(3, async |broker, user| {
        let _node = start_in_three(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, NEVER).await;
        let mut sent = Vec::new();
        produce_all(&cluster, &mut sent, 100).await;
        let from = places(&cluster, &TOPIC).await[0].0.clone();
        let others: Vec<_> = ["/a", "/b", "/c"].into_iter().filter(|dir| *dir != from).collect();
        throttle(&cluster, "100").await;
        for dir in [others[0], others[1], &from] {
            assert_eq!(alter(&cluster, &TOPIC, dir).await, 0);
            let places = places(&cluster, &TOPIC).await;
            let copies: Vec<_> = places.iter().filter(|p| p.3).map(|p| &*p.0).collect();
            assert_eq!(copies, if dir == from { vec![] } else { vec![dir] });
            for other in others.iter().filter(|other| **other != dir) {
                assert!(!replica_dirs(broker, other).contains(&"t-0-future".to_owned()));
            }
        }
        throttle(&cluster, "100000000").await;
        env.sleep(Duration::from_secs(30)).await;
        until_in(&env, &cluster, &from).await;
        assert_eq!(read_all(&cluster).await, sent);
    });
}

#[test]
fn a_topic_that_is_deleted_takes_its_copy_along() {
    on_a_node(4, async |broker, user| {
        let _node = start_in_three(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, NEVER).await;
        produce_all(&cluster, &mut Vec::new(), 100).await;
        let from = places(&cluster, &TOPIC).await[0].0.clone();
        let to = if from == "/b" { "/c" } else { "/b" };
        throttle(&cluster, "100").await;
        assert_eq!(alter(&cluster, &TOPIC, to).await, 0);
        env.sleep(Duration::from_secs(1)).await;
        set_for_all_brokers(&cluster, "trash.retention.ms", "0").await;
        let topic = DeleteTopicState { name: Some(TOPIC), ..Default::default() };
        let request =
            DeleteTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() };
        assert_eq!(cluster.call(&request).await.expect("an answer").responses[0].error_code, 0);
        env.sleep(Duration::from_secs(120)).await;
        for dir in ["/a", "/b", "/c"] {
            assert_eq!(replica_dirs(broker, dir), Vec::<String>::new(), "in {dir}");
        }
        // A topic of the same name starts anew, and moves.
        throttle(&cluster, "100000000").await;
        create_topic(&cluster, NEVER).await;
        let mut sent = Vec::new();
        produce_all(&cluster, &mut sent, 3).await;
        for dir in ["/a", "/b"] {
            assert_eq!(alter(&cluster, &TOPIC, dir).await, 0);
            until_in(&env, &cluster, dir).await;
        }
        assert_eq!(read_all(&cluster).await, sent);
    });
}

#[test]
fn kafka_semantics_206_a_directory_is_remembered_for_a_topic_to_come() {
    on_a_node(5, async |broker, user| {
        let _node = start_in_three(&broker.start()).await;
        let env = user.start();
        let cluster = client(&env);
        for dir in ["/c", "/b"] {
            assert_eq!(alter(&cluster, &TOPIC, dir).await, 3, "there is no such topic yet");
        }
        create_topic(&cluster, NEVER).await;
        until_in(&env, &cluster, "/b").await;
    });
}

/// The controller knows of each replica in which directory it is, so that nobody makes it anew in
/// another one while that directory is away.
/// Whether it fails as soon as it is looked at, or before the broker knows what is in it.
#[test]
fn a_replica_whose_directory_is_away_is_not_made_anew() {
    for struck in ["meta.properties", ".kafka_cleanshutdown", "recovery-point-offset-checkpoint"] {
        on_a_node(6, async |broker, user| {
            let settings = [("log.dirs", DIRS), ("metadata.log.dir", "/meta")];
            let first = start_with(&broker.start(), &settings).await;
            let env = user.start();
            let cluster = client(&env);
            create_topic(&cluster, NEVER).await;
            let mut sent = Vec::new();
            produce_all(&cluster, &mut sent, 3).await;
            let place = places(&cluster, &TOPIC).await[0].0.clone();
            env.sleep(Duration::from_secs(1)).await;
            if struck == ".kafka_cleanshutdown" {
                first.stop().await
            } else {
                // A stop in order would tell once more where it is.
                broker.kill()
            }

            let struck = format!("{place}/{struck}");
            broker.disk().inject(DiskFault::io(DiskOperation::Read).on(&struck));
            let node = start_with(&broker.start(), &settings).await;
            env.sleep(Duration::from_secs(20)).await;
            let cluster = client(&user.start());
            assert_eq!(places(&cluster, &TOPIC).await, [], "nothing is served");
            assert_eq!(try_produce(&cluster, "refused", -1).await.0, STORAGE_ERROR);
            for dir in ["/a", "/b", "/c"].into_iter().filter(|dir| *dir != place) {
                assert_eq!(replica_dirs(broker, dir), Vec::<String>::new(), "in {dir}");
            }
            node.stop().await;

            broker.disk().clear_faults();
            let _node = start_with(&broker.start(), &settings).await;
            assert_eq!(read_all(&client(&user.start())).await, sent);
        });
    }
}

/// A node with `/a`, `/b` and `/c`, the metadata log elsewhere.
const THREE_AND_METADATA: [(&str, &str); 2] = [("log.dirs", DIRS), ("metadata.log.dir", "/meta")];

/// Starts a node for the first time, has records produced, and stops it; the records, and the log
/// directory they are in.
async fn write_and_stop(broker: &SimNode, user: &SimNode, count: usize) -> (Vec<String>, String) {
    let node = start_with(&broker.start(), &THREE_AND_METADATA).await;
    let cluster = client(&user.start());
    create_topic(&cluster, NEVER).await;
    // The other directories are in use as well.
    create_other_topic(&cluster, "x").await;
    create_other_topic(&cluster, "y").await;
    let mut sent = Vec::new();
    produce_all(&cluster, &mut sent, count).await;
    let place = places(&cluster, &TOPIC).await[0].0.clone();
    node.stop().await;
    (sent, place)
}

/// Another directory than `place`.
fn other_than(place: &str) -> &'static str {
    if place == "/a" { "/b" } else { "/a" }
}

/// The disk of a directory is not mounted: it is empty, or not there at all.
fn unmount(broker: &SimNode, dir: &str, is_there: bool) {
    let files = broker.disk().files();
    files.rename(dir, "/away").expect("unmounted");
    if is_there {
        files.create_dir_all(dir).expect("a mount point");
    }
}

fn mount(broker: &SimNode, dir: &str) {
    let files = broker.disk().files();
    files.remove_dir_all(dir).expect("what was there is covered");
    files.rename("/away", dir).expect("mounted");
}

#[test]
fn records_are_back_with_their_directory_however_often_the_node_started_without_it() {
    for (seed, starts) in [(20, 1), (21, 3)] {
        on_a_node(seed, async |broker, user| {
            let (mut sent, place) = write_and_stop(broker, user, 3).await;
            unmount(broker, &place, starts > 1);
            for start in 0..starts {
                let node = start_with(&broker.start(), &THREE_AND_METADATA).await;
                let cluster = client(&user.start());
                assert_eq!(places(&cluster, &TOPIC).await, [], "nothing is served");
                assert_eq!(try_produce(&cluster, "refused", -1).await.0, STORAGE_ERROR);
                for dir in ["/a", "/b", "/c"] {
                    assert_eq!(replica_dirs(broker, dir), Vec::<String>::new(), "in {dir}");
                }
                // What is new does not go where the other disk will cover it.
                let name = ["u", "v", "w"][start];
                create_other_topic(&cluster, name).await;
                let covered = format!("{place}/{name}-0");
                assert!(!broker.disk().files().exists(&covered).expect("an answer"));
                match start {
                    0 => node.stop().await,
                    _ => broker.kill(),
                }
            }
            mount(broker, &place);
            let _node = start_with(&broker.start(), &THREE_AND_METADATA).await;
            let cluster = client(&user.start());
            assert_eq!(read_all(&cluster).await, sent);
            produce_all(&cluster, &mut sent, 2).await;
            assert_eq!(read_all(&cluster).await, sent);
        });
    }
}

#[test]
fn partitions_of_a_lost_directory_start_anew_when_it_is_given_up() {
    on_a_node(22, async |broker, user| {
        let (old, place) = write_and_stop(broker, user, 3).await;
        unmount(broker, &place, true);
        let node = start_with(&broker.start(), &THREE_AND_METADATA).await;
        let env = user.start();
        let cluster = client(&env);
        assert_eq!(try_produce(&cluster, "refused", -1).await.0, STORAGE_ERROR);
        let meta = broker.disk().files().read("/away/meta.properties").expect("the identity");
        let meta = log::MetaProperties::decode(&meta).expect("the identity");
        let id = meta.directory_id.expect("an id").to_string();
        set_for_broker(&cluster, "lost.log.dirs", &id).await;
        env.sleep(Duration::from_secs(1)).await;
        let mut sent = Vec::new();
        produce_all(&cluster, &mut sent, 2).await;
        assert_eq!(read_all(&cluster).await, sent);
        let new_place = places(&cluster, &TOPIC).await[0].0.clone();
        node.stop().await;

        // It comes back after all: what is served stays, and what was there is left alone.
        let settings = [("log.dirs", "/a,/b,/c,/away"), ("metadata.log.dir", "/meta")];
        let _node = start_with(&broker.start(), &settings).await;
        let cluster = client(&user.start());
        assert_eq!(read_all(&cluster).await, sent);
        assert_ne!(old, sent);
        assert_eq!(replica_dirs(broker, "/away"), ["t-0"]);
        assert_eq!(places(&cluster, &TOPIC).await[0].0, new_place);
    });
}

/// Makes a replica directory as it is before the first record.
fn make_empty(broker: &SimNode, of: &str, path: &str) {
    let files = broker.disk().files();
    files.create_dir_all(path).expect("made");
    let metadata = files.read(format!("{of}/partition.metadata")).expect("read");
    files.write_atomically(format!("{path}/partition.metadata"), &metadata).expect("written");
}

#[test]
fn of_two_logs_the_one_with_records_is_served() {
    for (seed, kept) in [(23, "t-0"), (24, "t-0.0123456789abcdef0123456789abcdef-stray")] {
        on_a_node(seed, async |broker, user| {
            let (sent, place) = write_and_stop(broker, user, 3).await;
            let files = broker.disk().files();
            let elsewhere = other_than(&place);
            // The metadata has the replica where the empty one is.
            let kept = format!("{elsewhere}/{kept}");
            files.rename(format!("{place}/t-0"), &kept).expect("moved");
            make_empty(broker, &kept, &format!("{place}/t-0"));

            let _node = start_with(&broker.start(), &THREE_AND_METADATA).await;
            let env = user.start();
            let cluster = client(&env);
            assert_eq!(read_all(&cluster).await, sent);
            env.sleep(Duration::from_secs(120)).await;
            assert_eq!(replica_dirs(broker, elsewhere), ["t-0"]);
            assert_eq!(replica_dirs(broker, &place), Vec::<String>::new());
        });
    }
}

#[test]
fn two_logs_with_records_of_their_own_are_both_left_as_they_are() {
    on_a_node(25, async |broker, user| {
        let (_, place) = write_and_stop(broker, user, 3).await;
        let rename = |from: &str, to: &str| {
            broker.disk().files().rename(from, to).expect("moved");
        };
        let (first, second) = (format!("{place}/t-0"), format!("{}/t-0", other_than(&place)));
        rename(&first, "/meta/aside");
        let node = start_with(&broker.start(), &THREE_AND_METADATA).await;
        let mut sent = Vec::new();
        produce_all(&client(&user.start()), &mut sent, 5).await;
        node.stop().await;
        rename("/meta/aside", &second);
        let segment = |dir: &str| {
            let path = format!("{dir}/00000000000000000000.log");
            broker.disk().files().read(path).expect("a segment")
        };
        let before = (segment(&first), segment(&second));
        assert_ne!(before.0, before.1);

        let node = start_with(&broker.start(), &THREE_AND_METADATA).await;
        let refused = try_produce(&client(&user.start()), "refused", -1).await;
        assert_eq!(refused.0, STORAGE_ERROR);
        node.stop().await;
        assert!((segment(&first), segment(&second)) == before, "they are as they were");

        rename(&second, "/meta/aside");
        let _node = start_with(&broker.start(), &THREE_AND_METADATA).await;
        assert_eq!(read_all(&client(&user.start())).await, sent);
    });
}

#[test]
fn kafka_storage_4_9_replicas_that_the_metadata_does_not_have_are_set_aside() {
    on_a_node(7, async |broker, user| {
        let node = start(&broker.start()).await;
        let cluster = client(&user.start());
        create_topic(&cluster, NEVER).await;
        create_other_topic(&cluster, "u").await;
        node.stop().await;
        let files = broker.disk().files();
        // One is of no topic, the other one of an earlier topic of its name.
        files.rename("/data/u-0", "/data/t-9").expect("renamed");
        let earlier = b"version: 0\ntopic_id: AQEBAQEBAQEBAQEBAQEBAQ";
        files.write_atomically("/data/t-0/partition.metadata", earlier).expect("written");

        let _node = start(&broker.start()).await;
        let files = broker.disk().files();
        let mut strays: Vec<String> =
            files.read_dir("/data").expect("a listing").into_iter().map(|e| e.name).collect();
        strays.retain(|name| name.ends_with("-stray"));
        strays.iter_mut().for_each(|name| name.truncate(3));
        assert_eq!(strays, ["t-0", "t-9"]);
        produce(&client(&user.start()), "into the new one").await;
    });
}

#[test]
fn kafka_storage_4_10_a_directory_is_clean_only_if_all_of_it_came_onto_the_disk() {
    on_a_node(8, async |broker, user| {
        let settings = [("log.dirs", DIRS), ("metadata.log.dir", "/meta")];
        let node = start_with(&broker.start(), &settings).await;
        let cluster = client(&user.start());
        create_topic(&cluster, NEVER).await;
        produce_all(&cluster, &mut Vec::new(), 3).await;
        let place = places(&cluster, &TOPIC).await[0].0.clone();
        broker.disk().inject(DiskFault::io(DiskOperation::Sync).on(&format!("{place}/t-0")));
        node.stop().await;
        for dir in ["/a", "/b", "/c"] {
            let marker = format!("{dir}/.kafka_cleanshutdown");
            let is_clean = broker.disk().files().exists(&marker).expect("an answer");
            assert_eq!(is_clean, dir != place, "{dir}");
        }
    });
}

/// Moves a replica while it is written, in a world where the broker's disk sees the process die
/// `changes` operations after the move was asked for; returns whether the move was done before.
/// `power_loss` lets the disk forget as well what was not synced.
async fn die_after(broker: &SimNode, user: &SimNode, changes: u64, power_loss: bool) -> bool {
    let first = start_in_three(&broker.start()).await;
    let env = user.start();
    let cluster = client(&env);
    // Before a power loss, a record is on the disk before it is acknowledged.
    create_topic(&cluster, if power_loss { "1" } else { NEVER }).await;
    let mut sent = Vec::new();
    produce_all(&cluster, &mut sent, 20).await;
    let from = places(&cluster, &TOPIC).await[0].0.clone();
    let to = if from == "/b" { "/c" } else { "/b" };
    env.sleep(Duration::from_secs(1)).await;
    broker.disk().process_crash_after(changes);
    let asked = alter(&cluster, &TOPIC, to).await == 0;
    for _ in 0..5 {
        let value = format!("{} {}", sent.len(), "y".repeat(100));
        match try_produce(&cluster, &value, -1).await {
            (0, _) => sent.push(value),
            _ => break,
        }
    }
    env.sleep(Duration::from_millis(500)).await;
    let is_left = !replica_dirs(broker, &from).contains(&"t-0".to_owned());
    let is_done = asked && is_left && replica_dirs(broker, to) == ["t-0"];
    if power_loss {
        broker.power_loss()
    } else {
        broker.kill()
    }
    drop(first);

    let node = start_in_three(&broker.start()).await;
    let cluster = client(&user.start());
    let kept = read_all(&cluster).await;
    let same = kept.iter().zip(&sent).take_while(|(kept, sent)| kept == sent).count();
    assert_eq!(same, sent.len(), "acknowledged records are there, {changes} changes after");
    // What was not acknowledged may be there as well, whole.
    assert!(kept.len() <= sent.len() + 1);
    if asked {
        // Where the move was cut off it goes on.
        let path = if replica_dirs(broker, to).is_empty() { &from } else { to };
        until_in(&env, &cluster, path).await;
    }
    assert_eq!(read_all(&cluster).await, kept);
    let next = produce(&cluster, "more").await;
    assert_eq!(next, kept.len() as i64);
    // The directories hold one replica, and nothing of it is left behind.
    env.sleep(Duration::from_secs(120)).await;
    let all: Vec<String> =
        ["/a", "/b", "/c"].into_iter().flat_map(|dir| replica_dirs(broker, dir)).collect();
    assert_eq!(all, ["t-0"]);
    node.stop().await;
    is_done
}

/// Lets the broker die at each step of a move, and at some of what follows it.
fn die_at_any_step(seed: u64, power_loss: bool) {
    let mut last = u64::MAX;
    for changes in 0.. {
        let mut is_done = false;
        on_a_node(seed + changes, async |broker, user| {
            is_done = die_after(broker, user, changes, power_loss).await;
        });
        if is_done && last == u64::MAX {
            assert!(changes > 20, "the steps of a move are not seen");
            last = changes + 15;
        }
        if changes == last {
            return;
        }
    }
}

#[test]
fn a_move_survives_kill_minus_9_at_any_step() {
    die_at_any_step(0, false);
}

#[test]
fn a_move_survives_the_loss_of_power_at_any_step() {
    die_at_any_step(10_000, true);
}

#[test]
fn the_directory_of_the_metadata_log_gets_no_replicas() {
    on_a_node(40, async |broker, user| {
        let settings = [("log.dirs", "/a"), ("metadata.log.dir", "/meta")];
        let _node = start_with(&broker.start(), &settings).await;
        let cluster = client(&user.start());
        for name in ["x", "y", "z"] {
            create_other_topic(&cluster, name).await;
            cluster.env().sleep(Duration::from_secs(1)).await;
            assert_eq!(places(&cluster, &Str::from(name)).await[0].0, "/a");
        }
    });
}
