//! Replicas that lose segments, bytes or tombstones. Segments begin at the offsets 0, 4, 8 and 12.

use env::OpenOptions;

use super::*;

fn file(base_offset: i64, suffix: &str) -> String {
    format!("/data/t-0/{base_offset:020}.{suffix}")
}

fn remove(host: &SimNode, base_offset: i64) {
    for suffix in ["log", "index", "timeindex"] {
        host.disk().files().remove_file(file(base_offset, suffix)).expect("a segment");
    }
}

fn shorten(host: &SimNode, base_offset: i64, eighths: u64) {
    let log = host.disk().files().open(file(base_offset, "log"), OpenOptions::write());
    log.and_then(|log| log.set_len(log.len()? * eighths / 8)).expect("a segment");
}

#[test]
fn lost_and_shortened_segments_are_fetched_again() {
    let damages: [fn(&SimNode); 6] = [
        |host| remove(host, 0),
        |host| remove(host, 4),
        |host| [0, 4, 8].into_iter().for_each(|base_offset| remove(host, base_offset)),
        |host| shorten(host, 4, 0),
        |host| shorten(host, 4, 3),
        |host| shorten(host, 0, 4),
    ];
    with_topic(&[], async |world| {
        let keys = world.fill(0..16).await;
        for damage in damages {
            world.stop(1).await;
            damage(world.host(1));
            world.start(&[1]).await;
            world.await_state(10, 1, &[1, 2, 3]).await;
            world.assert_everywhere(0, &keys).await;
        }
    });
}

#[test]
fn leftover_indexes_tell_a_lost_segment_from_compaction() {
    with_topic(&[("cleanup.policy", "compact")], async |world| {
        let keys = world.fill(0..13).await;
        world.stop(1).await;
        world.host(1).disk().files().remove_file(file(4, "log")).expect("a segment");
        // Compaction has just replaced it; a minute later these files would be gone.
        for suffix in ["log.deleted", "index.deleted", "timeindex.deleted"] {
            _ = world.host(1).disk().files().remove_file(file(4, suffix));
        }
        world.start(&[1]).await;
        world.await_state(10, 1, &[1, 2, 3]).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn replicas_that_lost_different_segments_complete_each_other() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..16).await;
        for (id, lost) in [(3, [4, 8]), (2, [0, 8]), (1, [0, 4])] {
            world.stop(id).await;
            lost.into_iter().for_each(|base_offset| remove(world.host(id), base_offset));
        }
        world.start(&[1, 2]).await;
        world.pass(20).await;
        let waiting = ErrorCode::from(world.fetch(1, 0).await.error_code);
        assert_eq!(waiting, ErrorCode::OffsetNotAvailable, "only node 3 has the first segment");
        assert_eq!(world.state().1.len(), 1, "the follower is not in sync");
        assert!(world.metrics(1).await.contains("ottla_log_incomplete_replicas 1\n"));
        // The loss is still known after a crash.
        world.start(&[1, 2, 3]).await;
        world.await_state(30, 1, &[1, 2, 3]).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn segments_that_no_replica_has_wait_until_they_are_given_up_once() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..16).await;
        let left = [&keys[4..8], &keys[12..]].concat();
        for id in [3, 2, 1] {
            world.stop(id).await;
            [0, 8].into_iter().for_each(|base_offset| remove(world.host(id), base_offset));
        }
        world.start(&[1, 2, 3]).await;
        world.await_state(30, 1, &[1, 2, 3]).await;
        world.pass(10).await;
        assert_eq!(world.fetch(1, 4).await.error_code, ErrorCode::OffsetNotAvailable.code());
        // The followers take the word of a replica that lacks nothing.
        world.give_up(&[1], 0..12).await;
        world.assert_everywhere(4, &left).await;
        world.stop(3).await;
        world.stop(2).await;
        world.start(&[2]).await;
        world.await_state(20, 1, &[1, 2]).await;
        assert_eq!(world.keys(2, 4).await, left, "it does not wait for node 3");
    });
}

/// Only node 3, which stays down, has the first segment. Returns all keys.
async fn wait_for_the_only_copy(world: &mut World<'_>) -> Vec<String> {
    let mut keys = world.fill(0..9).await;
    world.pass(1).await;
    for id in [3, 2, 1] {
        world.stop(id).await;
    }
    [1, 2].into_iter().for_each(|id| remove(world.host(id), 0));
    world.start(&[1, 2]).await;
    world.pass(320).await;
    assert_eq!(world.state().1, [1, 2]);
    keys.extend(world.fill(9..10).await);
    assert_eq!(world.keys(1, 4).await, keys[4..]);
    assert_eq!(ErrorCode::from(world.fetch(1, 0).await.error_code), ErrorCode::OffsetNotAvailable);
    assert!(world.metrics(1).await.contains("ottla_log_incomplete_replicas 1\n"));
    keys
}

#[test]
fn writes_go_on_and_no_record_is_skipped_until_the_only_copy_returns() {
    with_topic(&[], async |world| {
        let keys = wait_for_the_only_copy(world).await;
        world.start(&[3]).await;
        world.pass(20).await;
        world.assert_everywhere(0, &keys).await;
        assert!(world.metrics(1).await.contains("ottla_log_incomplete_replicas 0\n"));
    });
}

#[test]
fn an_operator_gives_up_the_only_copy() {
    with_topic(&[], async |world| {
        let keys = wait_for_the_only_copy(world).await;
        world.give_up(&[1, 2], 0..4).await;
        world.pass(20).await;
        assert_eq!(
            ErrorCode::from(world.fetch(1, 0).await.error_code),
            ErrorCode::OffsetOutOfRange
        );
        assert_eq!(world.keys(1, 4).await, keys[4..]);
    });
}

#[test]
fn a_gap_from_compaction_does_not_wait_for_a_stopped_replica() {
    let settings = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    with_topic(&settings, async |world| {
        for keys in [0..4, 0..1, 4..12] {
            world.fill(keys).await;
        }
        world.pass(5).await;
        let keys = world.keys(1, 0).await;
        assert_eq!(keys[0], "1");
        world.stop(3).await;
        world.stop(2).await;
        shorten(world.host(2), 0, 3);
        world.start(&[2]).await;
        world.await_state(20, 1, &[1, 2]).await;
        assert_eq!(world.keys(2, 0).await, keys);
    });
}

#[test]
fn a_corrupt_batch_is_repaired_when_a_consumer_is_stuck_at_it() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..16).await;
        world.host(1).disk().corrupt(file(4, "log"), 600_000).expect("a segment");
        assert_eq!(world.keys(1, 0).await, keys);
    });
}

#[test]
fn closed_segments_are_scrubbed_once_by_default() {
    with_topic(&[], async |world| {
        world.fill(0..5).await;
        let read = |id| world.host(id).disk().files().read(file(0, "log")).expect("a segment");
        world.host(3).disk().corrupt(file(0, "log"), 600_000).expect("a segment");
        world.pass(650).await;
        assert!(read(3) == read(1));
        let once = format!("ottla_log_scrubber_bytes_read_total {}\n", read(1).len());
        assert!(world.metrics(1).await.contains(&once));
    });
}

#[test]
fn a_tombstone_stays_until_every_replica_has_it() {
    let settings = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    with_topic(&settings, async |world| {
        let compact = async |world: &World<'_>| {
            for _ in 0..3 {
                world.fill(0..5).await;
                world.pass(3).await;
            }
        };
        let of_key =
            |keys: Vec<String>| Vec::from_iter(keys.into_iter().filter(|it| it.ends_with("key")));
        world.send("key", Some(1)).await;
        world.stop(3).await;
        world.send("key", None).await;
        compact(world).await;
        assert_eq!(of_key(world.keys(1, 0).await), ["-key"]);
        world.start(&[3]).await;
        world.await_state(10, 1, &[1, 2, 3]).await;
        compact(world).await;
        for id in 1..=3 {
            assert_eq!(of_key(world.keys(id, 0).await), [""; 0], "node {id}");
        }
    });
}
