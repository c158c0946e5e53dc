//! A program's repeated deletion of committed records bypasses the trash.

use client_core::{Admin, GroupOffset, Undone};

use super::*;

/// Each node coordinates some of the groups.
const SHARDS: BrokerSettings = &[("offsets.topic.num.partitions", "6")];
const GROUPS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn client(world: &World<'_>, id: &str) -> Admin {
    Admin::new(&Cluster::new(&world.env, ClientConfig::new("n1:9092", id).expect("an address")))
}

async fn commit(world: &World<'_>, group: &str, offset: i64) {
    let offsets = [((TOPIC, 0), GroupOffset { offset, leader_epoch: -1, metadata: Str::new() })];
    let (admin, group) = (client(world, "consumer"), Str::copy_from(group));
    admin.alter_group_offsets(&group, &offsets.into()).await.expect("a commit");
}

async fn delete(admin: &Admin, offset: i64) {
    let results = admin.delete_records([((TOPIC, 0), offset)].into()).await;
    assert!(results.as_ref().is_ok_and(|it| it.values().all(Result::is_ok)), "{results:?}");
}

async fn purge(world: &World<'_>, offset: i64) {
    commit(world, "a", offset).await;
    delete(&client(world, "worker"), offset).await;
}

/// The start and end offset of each removal in the trash.
fn removals(world: &World<'_>) -> Vec<(i64, i64)> {
    let image = world.image();
    let entry = image.trashed_records.get(image.topics.id(&TOPIC).expect("the topic"), 0);
    entry.iter().flat_map(|it| &it.removals).map(|it| (it.start_offset, it.end_offset)).collect()
}

#[test]
fn the_second_purge_empties_the_trash_and_later_ones_write_no_metadata() {
    with_brokers_and_topic(SHARDS, &[], async |world| {
        world.fill(0..13).await;
        purge(world, 5).await;
        world.pass(3).await;
        assert_eq!(removals(world), [(0, 5)]);
        purge(world, 6).await;
        let entries = world.image().trashed_records;
        for offset in 7..13 {
            purge(world, offset).await;
            assert!(std::sync::Arc::ptr_eq(&entries, &world.image().trashed_records));
        }
        world.pass(35).await;
        assert_eq!(*entries, metadata::TrashedRecordsImage::default());
        for id in 1..=3 {
            let files = world.host(id).disk().files().read_dir("/data").expect("a directory");
            assert!(!files.iter().any(|it| it.name.starts_with("segment-")), "node {id}");
        }
    });
}

#[test]
fn a_deletion_is_kept_without_a_group_or_if_any_coordinator_has_one_that_is_behind() {
    with_brokers_and_topic(SHARDS, &[], async |world| {
        let worker = client(world, "worker");
        for key in 0..20 {
            world.send(&key.to_string(), Some(1)).await;
        }
        delete(&worker, 1).await;
        delete(&worker, 2).await;
        assert_eq!(removals(world), [(0, 1), (1, 2)]);
        let topic_id = world.image().topics.id(&TOPIC).expect("the topic");
        for (end, behind) in (4..).step_by(2).zip(GROUPS) {
            worker.erase_trashed_records(topic_id).await.expect("an erasure");
            for group in GROUPS {
                commit(world, group, if group == behind { end - 1 } else { end }).await;
            }
            delete(&worker, end - 1).await;
            delete(&worker, end).await;
            assert_eq!(removals(world), [(end - 2, end - 1), (end - 1, end)], "{behind}");
        }
    });
}

#[test]
fn a_persons_deletions_are_never_routine() {
    with_topic(&[], async |world| {
        world.fill(0..10).await;
        commit(world, "a", 10).await;
        for (offset, id) in
            (1..).zip(["ottla", "console", "adminclient-1"].iter().flat_map(|it| [it; 2]))
        {
            delete(&client(world, id), offset).await;
        }
        for offset in 7..=8 {
            let before = [((TOPIC, 0), offset)].into();
            client(world, "renamed").trim_records(before).await.expect("a response");
        }
        assert_eq!(removals(world), Vec::from_iter((0..8).zip(1..)));
    });
}

#[test]
fn a_java_program_with_the_default_client_id_is_known_by_its_connection() {
    with_topic(&[], async |world| {
        world.fill(0..2).await;
        commit(world, "a", 2).await;
        let program = client(world, "adminclient-1");
        delete(&program, 1).await;
        delete(&program, 2).await;
        world.pass(1).await;
        assert_eq!(removals(world), []);
    });
}

#[test]
fn a_deletion_is_kept_while_a_coordinator_does_not_respond() {
    with_brokers_and_topic(SHARDS, &[], async |world| {
        world.fill(0..4).await;
        commit(world, "a", 4).await;
        let worker = client(world, "worker");
        delete(&worker, 1).await;
        delete(&worker, 2).await;
        let controller = worker.describe_quorum().await.expect("a quorum").state.leader_id;
        let coordinator = world.host(if controller == 3 { 2 } else { 3 });
        coordinator.pause();
        // It is a follower too, for which the deletion waits.
        let resume = async {
            world.pass(2).await;
            coordinator.resume();
        };
        tokio::join!(biased; Box::pin(delete(&worker, 3)), resume);
        assert_eq!(removals(world), [(2, 3)]);
        world.pass(2).await;
        delete(&worker, 4).await;
        world.pass(1).await;
        assert_eq!(removals(world), []);
    });
}

#[test]
fn purges_after_an_accident_leave_it_restorable_but_not_past_them_unnoticed() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..14).await;
        purge(world, 1).await;
        purge(world, 2).await;
        let operator = client(world, "ottla");
        delete(&operator, 3).await;
        let accident = Undone::Deletion { partition: 0, start_offset: 2 };
        let outdated = operator.plan_record_restore(Some("t"), accident).await.expect("a plan");
        for offset in 4..14 {
            purge(world, offset).await;
        }
        world.pass(3).await;
        assert_eq!(removals(world), [(2, 3), (3, 13)]);
        operator.restore_records(&outdated).await.expect_err("a later deletion");
        let plans = operator.plan_record_restore(Some("t"), accident).await.expect("a plan");
        assert!(plans[0].has_later_deletion);
        operator.replan_and_restore_records(Some("t"), Undone::All, &[]).await.expect("a restore");
        world.pass(3).await;
        world.assert_everywhere(2, &keys[2..]).await;
    });
}

#[test]
fn purges_leave_the_trash_with_the_accident_before_them() {
    with_topic(&[], async |world| {
        assert_eq!(world.configure(OF_BROKERS, "trash.retention.ms", Some("20000")).await, 0);
        world.fill(0..5).await;
        delete(&client(world, "ottla"), 1).await;
        world.pass(15).await;
        purge(world, 2).await;
        purge(world, 3).await;
        world.pass(10).await;
        assert_eq!(removals(world), [(1, 3)]);
        purge(world, 4).await;
        assert_eq!(removals(world), []);
    });
}
