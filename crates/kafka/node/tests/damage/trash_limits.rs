//! The trash gives way to the disk's other users, and to the retention that its records had.

use client_core::{Admin, Undone};
use wire::Uuid;

use super::*;

const MB: u64 = 1_000_000;
const MINUTE_MS: i64 = 60_000;

fn admin(world: &World<'_>) -> Admin {
    Admin::new(&connect(&world.env, "n2:9092"))
}

async fn delete_topic(world: &World<'_>) -> Uuid {
    let id = world.image().topics.id(&TOPIC).expect("the topic");
    let mut results = admin(world).delete_topics(&[TOPIC]).await.expect("a response");
    results.remove(0).1.expect("a deletion");
    world.pass(7).await;
    id
}

async fn restore_topic(world: &World<'_>, id: Uuid) {
    admin(world).restore_topic(id, &TOPIC, false).await.expect("a restore");
    world.pass(3).await;
}

async fn delete_records(world: &World<'_>, offset: i64) {
    let results = admin(world).delete_records([((TOPIC, 0), offset)].into()).await;
    assert!(results.expect("a response").values().all(Result::is_ok));
    world.pass(3).await;
}

/// Gives each node a disk of `total` bytes, and fills it with a foreign file until `free` are left.
fn limit_disks(world: &World<'_>, total: u64, free: u64) {
    for host in &world.hosts {
        host.disk().set_room(0);
        let files = host.disk().files();
        let used = files.space("/data").expect("a disk").total;
        host.disk().set_room(total - used);
        let filler = vec![0; (total - used - free) as usize];
        files.write_atomically("/foreign", &filler).expect("a file");
    }
}

fn free_percents(world: &World<'_>) -> Vec<u64> {
    let spaces = world.hosts.iter().map(|host| host.disk().files().space("/data").expect("a disk"));
    spaces.map(|space| space.free * 100 / space.total).collect()
}

/// How many whole values each node has in the segment files of its trash.
fn trashed_values(world: &World<'_>) -> Vec<u64> {
    let of_host = |host: &SimNode| {
        let files = host.disk().files();
        let mut bytes = 0;
        for dir in files.read_dir("/data").expect("a directory") {
            let path = format!("/data/{}", dir.name);
            for file in files.read_dir(&path).into_iter().flatten() {
                if dir.name.ends_with("-delete") && file.name.contains(".log") {
                    bytes += files.metadata(format!("{path}/{}", file.name)).expect("a file").len;
                }
            }
        }
        bytes / VALUE_BYTES as u64
    };
    world.hosts.iter().map(of_host).collect()
}

/// Sets the clocks of all nodes ahead.
async fn skip_to(world: &World<'_>, minutes: i64) {
    world.hosts.iter().for_each(|host| host.set_clock_skew_ms(minutes * MINUTE_MS));
    world.pass(12).await;
}

#[test]
fn a_topic_that_fills_most_of_its_disk_is_restored() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..48).await;
        limit_disks(world, 20 * MB, 6 * MB);
        let too_large = admin(world).too_large_for_trash(&[TOPIC]).await.expect("a response");
        assert_eq!(too_large, Some(vec![]));
        let id = delete_topic(world).await;
        skip_to(world, 120).await;
        restore_topic(world, id).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn within_the_margin_a_deletion_stays_for_an_hour() {
    with_topic(&[], async |world| {
        world.fill(0..16).await;
        limit_disks(world, 40 * MB, 6 * MB);
        delete_topic(world).await;
        skip_to(world, 58).await;
        assert_eq!(trashed_values(world), [16, 16, 16]);
        skip_to(world, 61).await;
        assert_eq!(trashed_values(world), [0, 0, 0]);
    });
}

#[test]
fn an_almost_full_disk_evicts_a_deleted_topic_unless_it_is_tiny() {
    for is_tiny in [false, true] {
        with_topic(&[], async |world| {
            world.send("key", Some(100)).await;
            world.fill(0..if is_tiny { 0 } else { 16 }).await;
            limit_disks(world, 60 * MB, 5 * MB);
            let too_large = admin(world).too_large_for_trash(&[TOPIC]).await.expect("a response");
            assert_eq!(too_large.expect("a trash").is_empty(), is_tiny);
            let id = delete_topic(world).await;
            assert_eq!(trashed_values(world), [0, 0, 0]);
            assert_eq!(admin(world).restore_topic(id, &TOPIC, false).await.is_ok(), is_tiny);
        });
    }
}

#[test]
fn a_shorter_retention_frees_an_almost_full_disk_in_one_check_and_the_newest_records_stay() {
    let slow_checks = &[("log.retention.check.interval.ms", "30000")];
    with_brokers_and_topic(slow_checks, &[], async |world| {
        let keys = world.fill(0..20).await;
        // A simulated disk counts each hard link, so it needs room for the topic once more.
        limit_disks(world, 110 * MB, 10 * MB);
        assert_eq!(free_percents(world), [9, 9, 9]);
        assert_eq!(world.configure(OF_TOPIC, "retention.ms", Some("1")).await, 0);
        world.pass(40).await;
        assert_eq!(free_percents(world), [11, 11, 11]);
        assert_eq!(trashed_values(world), [8, 8, 8]);

        assert_eq!(world.configure(OF_TOPIC, "retention.ms", None).await, 0);
        let plans = admin(world).plan_record_restore(Some("t"), Undone::All).await.expect("a plan");
        assert_eq!((plans[0].wanted_offset, plans[0].restorable_offset), (0, 12));
        admin(world).restore_records(&plans).await.expect("a restore");
        world.pass(3).await;
        world.assert_everywhere(12, &keys[12..]).await;
    });
}

#[test]
fn removed_records_leave_the_trash_with_their_old_retention_and_are_not_missed() {
    for is_typo in [false, true] {
        with_topic(&[("retention.ms", "60000")], async |world| {
            let mut keys = world.fill(0..8).await;
            world.pass(40).await;
            keys.extend(world.fill(8..17).await);
            if is_typo {
                assert_eq!(world.configure(OF_TOPIC, "retention.ms", Some("1")).await, 0);
                world.pass(4).await;
            } else {
                delete_records(world, 17).await;
            }
            // A deletion leaves the active segment in the log.
            let active = u64::from(is_typo);
            assert_eq!(trashed_values(world), [16 + active; 3]);
            world.pass(22).await;
            assert_eq!(trashed_values(world), [8 + active; 3]);

            assert_eq!(world.configure(OF_TOPIC, "retention.ms", Some("60000")).await, 0);
            let plans = admin(world).plan_record_restore(Some("t"), Undone::All).await;
            let plans = plans.expect("a plan");
            assert_eq!(plans[0].to_string(), "t-0: restore offsets 8 to 16");
            admin(world).restore_records(&plans).await.expect("a restore");
            world.pass(2).await;
            world.assert_everywhere(8, &keys[8..]).await;
        });
    }
}

#[test]
fn removed_records_count_towards_the_old_limit_of_size() {
    with_topic(&[("retention.bytes", "3000000")], async |world| {
        world.fill(0..9).await;
        delete_records(world, 8).await;
        assert_eq!(trashed_values(world), [8, 8, 8]);
        world.fill(9..16).await;
        world.pass(3).await;
        assert_eq!(trashed_values(world), [4, 4, 4]);
    });
}

#[test]
fn a_deleted_topic_loses_its_expired_records_and_returns_with_the_rest() {
    for restarts in [false, true] {
        with_topic(&[("retention.ms", "100000")], async |world| {
            let mut keys = world.fill(0..8).await;
            delete_records(world, 4).await;
            world.pass(60).await;
            keys.extend(world.fill(8..14).await);
            let id = delete_topic(world).await;
            assert_eq!(trashed_values(world), [14, 14, 14]);
            if restarts {
                world.hosts.iter().for_each(|host| host.kill());
                world.start(&[1, 2, 3]).await;
            }
            world.pass(35).await;
            assert_eq!(trashed_values(world), [6, 6, 6]);
            if restarts {
                world.hosts.iter().for_each(|host| host.power_loss());
                world.start(&[1, 2, 3]).await;
                world.pass(10).await;
            }
            restore_topic(world, id).await;
            assert_eq!(world.state().1, [1, 2, 3]);
            assert_eq!(world.fetch(1, 8).await.log_start_offset, 8);
            world.assert_everywhere(8, &keys[8..]).await;
        });
    }
}

#[test]
fn a_deleted_topic_whose_records_have_all_expired_continues_at_its_old_end() {
    with_topic(&[("retention.ms", "20000")], async |world| {
        world.fill(0..6).await;
        let id = delete_topic(world).await;
        world.pass(20).await;
        assert_eq!(trashed_values(world), [0, 0, 0]);
        restore_topic(world, id).await;
        let keys = world.fill(6..7).await;
        world.assert_everywhere(6, &keys).await;
    });
}

#[test]
fn a_typo_before_the_deletion_of_its_topic_removes_nothing_from_the_trash() {
    let slow_checks = &[("log.retention.check.interval.ms", "20000")];
    with_brokers_and_topic(slow_checks, &[], async |world| {
        world.pass(3).await;
        world.fill(0..6).await;
        assert_eq!(world.configure(OF_TOPIC, "retention.ms", Some("1")).await, 0);
        delete_topic(world).await;
        world.pass(45).await;
        assert_eq!(trashed_values(world), [6, 6, 6]);
    });
}

#[test]
fn a_typo_in_the_default_retention_removes_nothing_from_a_deleted_topic() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..6).await;
        let id = delete_topic(world).await;
        assert_eq!(world.configure(OF_BROKERS, "log.retention.ms", Some("1")).await, 0);
        world.pass(5).await;
        assert_eq!(world.configure(OF_BROKERS, "log.retention.ms", None).await, 0);
        restore_topic(world, id).await;
        world.assert_everywhere(0, &keys).await;
    });
}
