//! After an erasure, a marker in a record is in no Fetch response, and in no file of any node.

use std::path::{Path, PathBuf};

use client_core::{Admin, Undone};
use records::BatchBuilder;
use wire::Uuid;

use super::*;

const MARKER: &str = "leaked-password";

fn admin(world: &World<'_>) -> Admin {
    Admin::new(&connect(&world.env, "n2:9092"))
}

fn topic_id(world: &World<'_>) -> Uuid {
    world.image().topics.id("t").expect("the topic")
}

/// Sends one batch of an idempotent producer, and returns its offset.
async fn send_batch(world: &World<'_>, base_sequence: i32, keys: &[&str]) -> i64 {
    let mut batch =
        BatchBuilder::new(0).producer(records::Producer { id: 7, epoch: 0, base_sequence });
    for key in keys {
        batch.push_key_value(world.env.clock().wall_ms(), Some(key.as_bytes()), Some(b"v"));
    }
    let leader = connect(&world.env, &format!("n{}:9092", world.state().0));
    let response = produce_one(&leader, &produce_request(TOPIC, 0, batch)).await;
    assert_eq!(response.error_code, 0);
    response.base_offset
}

/// The marker is in a closed segment, and at offset 7 in a batch with a later record. The leader's
/// journal has that batch too.
async fn leak(world: &World<'_>) {
    send_batch(world, 0, &[MARKER]).await;
    world.fill(0..6).await;
    world.pass(1).await;
    assert_eq!(send_batch(world, 1, &[MARKER, "stays"]).await, 7);
    let files = files_with_marker(world, 1);
    assert!(files.iter().any(|it| it.to_string_lossy().contains("journal")), "{files:?}");
}

fn files_with_marker(world: &World<'_>, id: usize) -> Vec<PathBuf> {
    let files = world.host(id).disk().files();
    let mut found = Vec::new();
    let mut dirs = vec![Path::new("/data").to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in files.read_dir(&dir).expect("a directory") {
            let path = dir.join(&entry.name);
            if entry.is_dir {
                dirs.push(path);
            } else if String::from_utf8_lossy(&files.read(&path).expect("a file")).contains(MARKER)
            {
                found.push(path);
            }
        }
    }
    found
}

#[track_caller]
fn assert_gone(world: &World<'_>, ids: &[usize]) {
    for id in ids {
        assert_eq!(files_with_marker(world, *id), Vec::<PathBuf>::new(), "node {id}");
    }
}

#[test]
fn erased_records_leave_the_batch_that_they_share_and_every_file() {
    with_topic(&[], async |world| {
        leak(world).await;
        let admin = admin(world);
        admin.trim_records([((TOPIC, 0), 8)].into()).await.expect("a response");
        world.pass(3).await;
        assert_eq!(world.keys(1, 8).await, [MARKER, "stays"]);
        admin.erase_trashed_records(topic_id(world)).await.expect("an erasure");
        assert_gone(world, &[1, 2, 3]);
        world.assert_everywhere(8, &["stays".to_owned()]).await;

        world.hosts.iter().for_each(SimNode::power_loss);
        world.start(&[1, 2, 3]).await;
        world.pass(20).await;
        assert_gone(world, &[1, 2, 3]);
        assert_eq!(send_batch(world, 1, &[MARKER, "stays"]).await, 7, "a duplicate");
        assert_eq!(send_batch(world, 3, &["next"]).await, 9);
        world.assert_everywhere(8, &["stays", "next"].map(str::to_owned)).await;
    });
}

#[test]
fn an_erasure_of_records_reaches_a_broker_that_was_down_and_spares_later_removals() {
    with_topic(&[], async |world| {
        leak(world).await;
        world.stop(3).await;
        let admin = admin(world);
        let results = admin.erase_records([((TOPIC, 0), 8)].into()).await.expect("an erasure");
        assert!(results.values().all(Result::is_ok));
        assert_gone(world, &[1, 2]);
        assert_eq!(admin.brokers_late_to_erase().await.expect("a list").down, [3]);
        send_batch(world, 3, &["next"]).await;
        admin.trim_records([((TOPIC, 0), 9)].into()).await.expect("a response");
        world.start(&[3]).await;
        world.pass(10).await;
        assert_gone(world, &[3]);

        let plans = admin.plan_record_restore(Some("t"), Undone::All).await.expect("a plan");
        admin.restore_records(&plans).await.expect("a restore");
        world.pass(3).await;
        world.assert_everywhere(8, &["stays", "next"].map(str::to_owned)).await;
        assert_gone(world, &[1, 2, 3]);
    });
}

#[test]
fn an_erased_topic_leaves_every_file_also_of_a_broker_that_is_not_fenced_yet() {
    with_topic(&[], async |world| {
        leak(world).await;
        let id = topic_id(world);
        let admin = admin(world);
        let controller = admin.describe_quorum().await.expect("a quorum").state.leader_id;
        let failed = if controller == 3 { 1 } else { 3 };
        world.host(failed).kill();
        world.nodes[failed - 1] = None;
        admin.erase_topics(&[TOPIC]).await.expect("a response");
        admin.await_erased_topic(id).await.expect("an erasure");
        assert_gone(world, &[2, 4 - failed]);
        world.pass(30).await;
        world.start(&[failed]).await;
        world.pass(2).await;
        assert_gone(world, &[failed]);
    });
}
