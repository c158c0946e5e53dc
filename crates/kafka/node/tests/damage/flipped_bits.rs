//! A flipped bit on the leader reaches no consumer, whether or not it would repeat its fetch.

use super::*;

/// In the third of the large values.
const FLIPPED_BYTE: u64 = 600_000;
const FIRST_SEGMENT: &str = "/data/t-0/00000000000000000000.log";

/// Fetches once, and returns the number of batches, all of which must be intact.
async fn intact_batches(world: &World<'_>, offset: i64) -> usize {
    let data = world.fetch(1, offset).await;
    assert!([0, ErrorCode::OffsetNotAvailable.code()].contains(&data.error_code), "{data:?}");
    let bytes = data.records.as_ref().and_then(Records::as_bytes).cloned();
    decode(&bytes.unwrap_or_default()).len()
}

#[test]
fn a_corrupt_batch_of_a_closed_segment_is_withheld_and_repaired() {
    for (offset, served) in [(0, 2), (2, 0)] {
        with_topic(&[], async |world| {
            world.fill(0..6).await;
            world.pass(1).await;
            world.host(1).disk().corrupt(FIRST_SEGMENT, FLIPPED_BYTE).expect("a segment");
            assert_eq!(intact_batches(world, offset).await, served);
            world.pass(1).await;
            assert_eq!(intact_batches(world, 0).await, 4);
        });
    }
}

#[test]
fn an_old_corrupt_batch_of_the_active_segment_is_withheld_and_repaired() {
    with_topic(&[], async |world| {
        world.fill(0..3).await;
        world.pass(310).await;
        world.host(1).disk().corrupt(FIRST_SEGMENT, FLIPPED_BYTE).expect("a segment");
        assert_eq!(intact_batches(world, 0).await, 2);
        world.pass(1).await;
        assert_eq!(intact_batches(world, 0).await, 3);
    });
}

#[test]
fn a_replay_is_verified_whatever_the_rate_of_the_scrubber() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..6).await;
        assert_eq!(world.configure(OF_BROKERS, "log.scrub.bytes.per.second", Some("0")).await, 0);
        world.pass(1).await;
        world.host(1).disk().corrupt(FIRST_SEGMENT, 100).expect("a segment");
        assert_eq!(intact_batches(world, 0).await, 0);
        assert_eq!(world.keys(1, 0).await, keys);
        let segment = |id| world.host(id).disk().files().read(FIRST_SEGMENT).expect("a segment");
        assert!(segment(1) == segment(2));
    });
}

/// One node with default settings, which is killed.
#[test]
fn the_only_replica_keeps_what_is_behind_damage_and_consumers_wait_until_it_is_given_up() {
    on_a_node(1, async |host, user| {
        std::mem::forget(start(&host.start()).await);
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "9223372036854775807").await;
        let values = Vec::from_iter((0..10).map(|nth| format!("record-{nth}")));
        for value in &values {
            produce(&cluster, value).await;
        }
        host.kill();
        let batch_bytes = host.disk().files().read(FIRST_SEGMENT).expect("a segment").len() / 10;
        // The base offset of record 4, and the value of record 6.
        for byte in [4 * batch_bytes + 7, 7 * batch_bytes - 3] {
            host.disk().corrupt(FIRST_SEGMENT, byte as u64).expect("a segment");
        }
        let _node = start(&host.start()).await;
        env.sleep(Duration::from_secs(3)).await;
        let cluster = client(&env);
        let served = |data: PartitionData| {
            decode(data.records.as_ref().and_then(Records::as_bytes).expect("records"))
        };
        assert_eq!(served(fetch_at(&cluster, 0).await), values[..6]);
        assert_eq!(fetch_at(&cluster, 6).await.error_code, ErrorCode::CorruptMessage.code());
        assert_eq!(served(fetch_at(&cluster, 7).await), values[7..]);
        assert_eq!(produce(&cluster, "later").await, 10);

        give_up(&cluster, 6..7).await;
        env.sleep(Duration::from_secs(3)).await;
        assert_eq!(served(fetch_at(&cluster, 0).await), values[..6]);
        assert_eq!(served(fetch_at(&cluster, 6).await), values[7..]);
    });
}

#[test]
fn a_last_batch_that_is_given_up_leaves_an_end_that_consumers_reach_and_a_restart_keeps() {
    on_a_node(1, async |host, user| {
        std::mem::forget(start(&host.start()).await);
        let env = user.start();
        let cluster = client(&env);
        create_topic(&cluster, "9223372036854775807").await;
        for value in ["intact", "corrupt"] {
            produce(&cluster, value).await;
        }
        // The high watermark is checkpointed, so the last batch is no torn end.
        env.sleep(Duration::from_secs(10)).await;
        host.kill();
        let size = host.disk().files().read(FIRST_SEGMENT).expect("a segment").len();
        host.disk().corrupt(FIRST_SEGMENT, size as u64 - 3).expect("a segment");
        std::mem::forget(start(&host.start()).await);
        env.sleep(Duration::from_secs(3)).await;
        let cluster = client(&env);
        give_up(&cluster, 1..2).await;
        env.sleep(Duration::from_secs(10)).await;
        let data = fetch_at(&cluster, 1).await;
        let bytes = data.records.as_ref().and_then(Records::as_bytes).expect("records");
        let last = records::batches(bytes).last().expect("a batch").expect("a whole batch");
        assert_eq!(last.next_offset(), data.high_watermark);
        assert!(decode(bytes).is_empty());

        host.kill();
        let _node = start(&host.start()).await;
        env.sleep(Duration::from_secs(3)).await;
        assert_eq!(produce(&client(&env), "later").await, data.high_watermark);
    });
}

#[test]
fn a_corrupt_batch_is_repaired_for_a_consumer_in_the_gap_before_its_segment() {
    let compacted = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")];
    with_topic(&compacted, async |world| {
        // Compaction removes offset 3, the last of the first segment.
        world.fill(0..8).await;
        world.fill(3..4).await;
        world.fill(8..12).await;
        world.pass(10).await;
        assert_eq!(intact_batches(world, 0).await, 3);
        let second_segment = "/data/t-0/00000000000000000004.log";
        world.host(1).disk().corrupt(second_segment, 1000).expect("a segment");
        assert_eq!(intact_batches(world, 3).await, 0);
        world.pass(2).await;
        assert_eq!(intact_batches(world, 3).await, 4);
    });
}
