//! Removed records in the trash, with lost logs, diverged replicas, keys and moves.

use client_core::{RecordRestore, Undone};
use wire::messages::AlterReplicaLogDirsRequest;
use wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};

use super::owners::A_WHILE;
use super::*;

const LOCAL: (&str, &str) = ("remote.storage.enable", "false");
const EXPIRING: Settings =
    &[("log.retention.check.interval.ms", "1000"), ("log.initial.task.delay.ms", "1000")];

async fn delete(world: &World, offset: i64) {
    let results = world.admin.delete_records([((TOPIC, 0), offset)].into()).await.unwrap();
    assert!(results.values().all(Result::is_ok), "{results:?}");
}

async fn plan(world: &World) -> Vec<RecordRestore> {
    world.admin.plan_record_restore(Some("t"), Undone::All).await.unwrap()
}

async fn restore(world: &World) {
    world.admin.restore_records(&plan(world).await).await.unwrap();
}

/// Only node 2 has the records from offset 12 to 32.
async fn leave_behind(world: &mut World, settings: Settings) {
    world.create(&[&[2, 3]], settings).await;
    world.produce(0..12).await;
    world.stop(3).await;
    world.produce(112..133).await;
}

async fn elect_uncleanly(world: &mut World) {
    world.stop(2).await;
    world.restart(3).await;
    world.admin.elect_leaders(true, Some(vec![(TOPIC, 0)])).await.unwrap();
    world.until(async || world.placement(0).await.0 == 3).await;
}

#[test]
fn a_deletion_does_not_reach_the_records_written_after_an_unclean_election() {
    on_cluster(3, &[], async |world| {
        leave_behind(world, &[]).await;
        delete(world, 33).await;
        elect_uncleanly(world).await;
        world.produce(12..23).await;
        world.env.sleep(A_WHILE).await;
        assert_eq!(world.read().await, numbers(12..23));
    });
}

#[test]
fn a_replica_that_missed_a_deletion_applies_it_when_it_is_elected() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2, 3]], &[LOCAL]).await;
        world.produce(0..12).await;
        world.stop(3).await;
        delete(world, 8).await;
        elect_uncleanly(world).await;
        assert_eq!(world.read().await, numbers(8..12));
        world.restart(2).await;
        world.env.sleep(A_WHILE).await;
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..12));
    });
}

#[test]
fn a_follower_that_diverged_below_the_log_start_gets_the_leaders_records() {
    on_cluster(3, EXPIRING, async |world| {
        leave_behind(world, &[LOCAL]).await;
        elect_uncleanly(world).await;
        world.produce(12..40).await;
        delete(world, 20).await;
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        restore(world).await;
        world.env.sleep(A_WHILE).await;
        world.stop(3).await;
        world.until(async || world.placement(0).await.0 == 2).await;
        assert_eq!(world.read().await, numbers(0..40));
    });
}

#[test]
fn a_lost_replica_continues_after_its_deleted_records() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..13).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        delete(world, 12).await;
        let dir = world.replica_dir(1).unwrap();
        world.while_stopped(|files| files.remove_dir_all(dir).unwrap()).await;
        assert_eq!(world.offset(EARLIEST).await, 12);
        world.produce(20..24).await;
        world.env.sleep(A_WHILE).await;
        assert_eq!(world.read().await, numbers(20..24));
    });
}

#[test]
fn a_size_typo_is_undone_in_both_tiers_of_an_encrypted_topic() {
    let settings = &[("encryption.key.file", "/keys"), ("encryption.key.check.interval.ms", "500")];
    on_cluster(1, settings, async |world| {
        let key = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        world.hosts[0].disk().files().write_atomically("/keys", key).unwrap();
        world.create(&[&[1]], &[("encryption.key", "k")]).await;
        world.env.sleep(A_WHILE).await;
        world.produce(0..13).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.set(&[("retention.bytes", "1")]).await;
        world.until_offset(EARLIEST, 10).await;
        // These expire before their upload.
        world.produce(13..23).await;
        world.until(async || world.local_segments(1) == [20]).await;
        world.while_stopped(drop).await;
        world.set(&[("retention.bytes", "-1")]).await;
        world.env.sleep(A_WHILE).await;
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..23));
    });
}

#[test]
fn records_that_were_removed_before_the_upload_of_their_segment_are_restored() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..13).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        delete(world, 12).await;
        world.produce(13..23).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..23));
    });
}

#[test]
fn restored_records_of_the_active_segment_outlast_the_replica_that_had_them() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2]], &[]).await;
        world.produce(0..13).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        delete(world, 12).await;
        // The new replica starts at offset 12, and the store ends at offset 10.
        let target = [((TOPIC, 0), Some(vec![2, 3]))].into();
        world.admin.alter_partition_reassignments(target, true).await.unwrap();
        world.until(async || world.placement(0).await == (2, 2)).await;
        restore(world).await;
        world.env.sleep(A_WHILE).await;
        world.stop(2).await;
        world.until(async || world.placement(0).await.0 == 3).await;
        assert_eq!(world.read().await, numbers(0..13));
    });
}

#[test]
fn a_segment_that_was_uploaded_from_inside_a_batch_hides_no_earlier_one() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..10).await;
        let mut batch = BatchBuilder::new(0);
        for number in 10..12 {
            batch.push_key_value(world.env.clock().wall_ms(), None, Some(value(number).as_bytes()));
        }
        assert_eq!(world.send(0, batch).await.0, 0);
        world.until_offset(EARLIEST_LOCAL, 10).await;
        delete(world, 11).await;
        world.produce(12..23).await;
        world.env.sleep(A_WHILE).await;
        restore(world).await;
        world.env.sleep(A_WHILE).await;
        delete(world, 21).await;
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..23));
    });
}

#[test]
fn removed_records_are_restored_after_the_compaction_of_their_remote_segment() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        for number in 0..18 {
            let (key, value) = (number.to_string(), value(number));
            let mut batch = BatchBuilder::new(0);
            let now_ms = world.env.clock().wall_ms();
            batch.push_key_value(now_ms, Some(key.as_bytes()), Some(value.as_bytes()));
            assert_eq!(world.send(0, batch).await.0, 0);
        }
        world.until_offset(EARLIEST_LOCAL, 15).await;
        delete(world, 7).await;
        let uncompacted = world.remote_segments();
        world.set(&[("cleanup.policy", "compact,delete")]).await;
        world.env.sleep(A_WHILE).await;
        assert_ne!(world.remote_segments(), uncompacted);
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..18));
    });
}

#[test]
fn a_plan_names_a_partition_whose_leader_does_not_respond() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2]], &[LOCAL]).await;
        world.produce(0..3).await;
        delete(world, 2).await;
        world.env.sleep(Duration::from_secs(1)).await;
        world.hosts[1].kill();
        let text = "t-0: cannot be restored while no in-sync replica responds";
        assert_eq!(plan(world).await[0].to_string(), text);
    });
}

#[test]
fn a_replica_that_moved_to_another_directory_fetches_the_restored_records() {
    on_cluster(2, EXPIRING, async |world| {
        world.create(&[&[1, 2]], &[LOCAL]).await;
        world.produce(0..13).await;
        delete(world, 11).await;
        world.until(async || world.local_segments(1) == [10]).await;
        let old = world.replica_dir(1).unwrap();
        let path = Str::from(if old.starts_with("/data") { "/more" } else { "/data" });
        let topic =
            AlterReplicaLogDirTopic { name: TOPIC, partitions: vec![0], ..Default::default() };
        let dirs = vec![AlterReplicaLogDir { path, topics: vec![topic], ..Default::default() }];
        let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
        world.leader(0).await.call(&request).await.unwrap();
        world.until(async || !world.hosts[0].disk().files().exists(old).unwrap()).await;
        restore(world).await;
        assert_eq!(world.read().await, numbers(0..13));
    });
}

#[test]
fn a_follower_that_returns_at_the_log_start_keeps_the_removed_records() {
    on_cluster(3, EXPIRING, async |world| {
        world.create(&[&[2, 3]], &[LOCAL]).await;
        world.produce(0..7).await;
        world.stop(3).await;
        world.set(&[("retention.ms", "1")]).await;
        world.until_offset(EARLIEST, 7).await;
        world.restart(3).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        // The new replica starts at offset 7, so broker 3 has the last copy.
        let target = [((TOPIC, 0), Some(vec![3, 1]))].into();
        world.admin.alter_partition_reassignments(target, true).await.unwrap();
        world.until(async || world.placement(0).await == (3, 2)).await;
        world.set(&[("retention.ms", "-1")]).await;
        world.admin.replan_and_restore_records(Some("t"), Undone::All, &[]).await.unwrap();
        assert_eq!(world.read().await, numbers(0..7));
    });
}

#[test]
fn a_diverged_follower_that_returns_at_the_log_start_drops_its_records() {
    on_cluster(3, EXPIRING, async |world| {
        leave_behind(world, &[LOCAL]).await;
        elect_uncleanly(world).await;
        world.produce(12..33).await;
        delete(world, 33).await;
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        restore(world).await;
        world.env.sleep(A_WHILE).await;
        world.stop(3).await;
        world.until(async || world.placement(0).await.0 == 2).await;
        assert_eq!(world.read().await, numbers(0..33));
    });
}

#[test]
fn removed_records_leave_the_store_with_the_old_limit_of_size() {
    on_cluster(1, EXPIRING, async |world| {
        world.create(&[&[1]], &[("retention.bytes", "2500")]).await;
        world.produce(0..11).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        delete(world, 10).await;
        world.produce(11..21).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        world.env.sleep(A_WHILE).await;
        assert_eq!(world.remote_segments().len(), 3);
        assert_eq!(plan(world).await[0].to_string(), "t-0: restore offsets 5 to 9");
    });
}

#[test]
fn a_deleted_topic_loses_its_expired_remote_segments_and_returns_with_the_rest() {
    on_cluster(1, EXPIRING, async |world| {
        world.create(&[&[1]], &[("retention.ms", "60000")]).await;
        world.produce(0..10).await;
        world.env.sleep(Duration::from_secs(40)).await;
        world.produce(10..21).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        let id = world.cluster.metadata(Some(&[TOPIC])).await.unwrap().topics[0].topic_id;
        world.admin.delete_topics(&[TOPIC]).await.unwrap().remove(0).1.unwrap();
        world.env.sleep(Duration::from_secs(25)).await;
        assert_eq!(world.remote_segments().len(), 2);
        world.admin.restore_topic(id, &TOPIC, false).await.unwrap();
        world.until_offset(EARLIEST, 10).await;
        assert_eq!(world.read().await, numbers(10..21));
    });
}
