//! A restore waits for no broker without a copy, and uses any replica or the store that has the records.

use client_core::{BoxFuture, Undone};
use object_storage::{ErrorKind, Fault, Operation};
use web::client::{ClientRequest, ClientResponse};

use super::owners::A_WHILE;
use super::*;
use crate::support::logging::logged;

const LOCAL: (&str, &str) = ("remote.storage.enable", "false");
const EXPIRING: Settings =
    &[("log.retention.check.interval.ms", "1000"), ("log.initial.task.delay.ms", "1000")];
const OF_BROKERS: i8 = 4;

struct NoServices;

impl undo::Services for NoServices {
    fn send(
        &self,
        _: undo::Service,
        _: ClientRequest,
    ) -> BoxFuture<'_, Result<ClientResponse, undo::Error>> {
        unreachable!("these tests change no service")
    }
}

async fn plan_undo(world: &World) -> undo::Plan {
    undo::plan(&world.admin, &undo::Options::default()).await.unwrap()
}

async fn delete_topic(world: &World) -> wire::Uuid {
    world.admin.delete_topics(&[TOPIC]).await.unwrap().remove(0).1.unwrap();
    world.env.sleep(Duration::from_secs(1)).await;
    world.admin.list_trash().await.unwrap().topics[0].id
}

/// The broker evicts all that gets into its trash.
async fn shrink_trash(world: &World, broker: &'static str) {
    let changes = [("trash.max.disk.percent".into(), ConfigChange::Set("0".into()))];
    world.admin.alter_configs(OF_BROKERS, &broker.into(), changes.into()).await.unwrap();
}

#[test]
fn a_restore_does_not_wait_for_brokers_without_a_replica() {
    on_cluster(4, &[], async |world| {
        world.create(&[&[1, 2], &[2, 3]], &[LOCAL]).await;
        world.produce(0..3).await;
        let id = delete_topic(world).await;
        let began = world.env.now();
        world.admin.restore_topic(id, &TOPIC, false).await.unwrap();
        assert!(world.env.now() - began < Duration::from_secs(1));
        assert_eq!(world.read().await, numbers(0..3));
    });
}

#[test]
fn an_append_does_not_wait_for_brokers_without_a_replica() {
    on_cluster(4, &[], async |world| {
        world.create(&[&[1, 2]], &[LOCAL]).await;
        world.produce(0..3).await;
        let id = delete_topic(world).await;
        world.create(&[&[3, 4]], &[LOCAL]).await;
        world.produce(3..5).await;
        let began = world.env.now();
        world.admin.restore_topic_appending(id, &TOPIC, false).await.unwrap();
        let elapsed = world.env.now() - began;
        assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
        assert_eq!(world.read().await, numbers(0..5));
    });
}

#[test]
fn the_topics_of_one_undo_are_restored_together() {
    on_cluster(1, &[], async |world| {
        let names = Vec::from_iter((0..30).map(|it| Str::from(format!("t{it}"))));
        let topics = names.iter().map(|name| NewTopic {
            name: name.clone(),
            assignment: vec![vec![1]],
            ..NewTopic::default()
        });
        world.admin.create_topics(topics.collect()).await.unwrap();
        world.admin.delete_topics(&names).await.unwrap();
        world.env.sleep(Duration::from_secs(1)).await;
        let plan = plan_undo(world).await;
        let began = world.env.now();
        plan.execute(&world.admin, &NoServices).await.unwrap();
        let elapsed = world.env.now() - began;
        assert!(elapsed < Duration::from_secs(2), "{elapsed:?}");
        assert_eq!(world.cluster.snapshot(Some(&names)).await.unwrap().topics.len(), 30);
    });
}

#[test]
fn a_restore_that_gives_up_on_a_broker_says_so() {
    let (lines, _guard) = logged();
    on_cluster(3, &[("broker.session.timeout.ms", "6000000")], async |world| {
        world.create(&[&[1, 2, 3]], &[LOCAL]).await;
        let id = delete_topic(world).await;
        world.hosts[2].pause();
        world.admin.restore_topic(id, &TOPIC, false).await.unwrap();
    });
    let lines = String::from_utf8(lines.lock().unwrap().clone()).unwrap();
    assert!(lines.contains("the restore of topic t timed out waiting for brokers [3]"));
}

#[test]
fn records_that_were_never_uploaded_return_from_a_follower() {
    // With the default, no periodic pass falls into the restore.
    on_cluster(3, &[("remote.log.manager.task.interval.ms", "30000")], async |world| {
        world.create(&[&[2, 3, 1]], &[]).await;
        world.produce(0..55).await;
        world.until_offset(EARLIEST_LOCAL, 50).await;
        world.stop(2).await;
        world.produce(55..57).await;
        world.set(&[("retention.ms", "1")]).await;
        world.until_offset(EARLIEST, 57).await;
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 3).await;
        world.admin.elect_leaders(false, Some(vec![(TOPIC, 0)])).await.unwrap();
        world.until(async || world.placement(0).await.0 == 2).await;

        let (lines, _guard) = logged();
        let plan = plan_undo(world).await;
        assert_eq!(plan.steps.last().unwrap(), "t-0: restore offsets 0 to 56", "{plan:?}");
        let began = world.env.now();
        plan.execute(&world.admin, &NoServices).await.unwrap();
        assert!(world.env.now() - began < Duration::from_secs(3));
        assert_eq!(world.read().await, numbers(0..57));
        let lines = String::from_utf8(lines.lock().unwrap().clone()).unwrap();
        assert!(!lines.contains("ERROR"), "{lines}");
    });
}

#[test]
fn a_follower_uploads_restored_records_from_its_active_segment() {
    on_cluster(3, &[], async |world| {
        world.create(&[&[2, 3, 1]], &[]).await;
        world.produce(0..11).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.stop(2).await;
        world.produce(11..14).await;
        world.admin.delete_records([((TOPIC, 0), 13)].into()).await.unwrap();
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 3).await;
        world.admin.elect_leaders(false, Some(vec![(TOPIC, 0)])).await.unwrap();
        world.until(async || world.placement(0).await.0 == 2).await;
        world.admin.replan_and_restore_records(Some("t"), Undone::All, &[]).await.unwrap();
        assert_eq!(world.read().await, numbers(0..14));
    });
}

/// Stops broker 2, which alone has the removed records from offset 10 on, and lets broker 3 write on.
async fn outrun_the_last_copy(world: &mut World, removed_end: i64) {
    world.create(&[&[2]], &[]).await;
    world.produce(0..13).await;
    world.until_offset(EARLIEST_LOCAL, 10).await;
    world.admin.delete_records([((TOPIC, 0), removed_end)].into()).await.unwrap();
    let target = [((TOPIC, 0), Some(vec![2, 3]))].into();
    world.admin.alter_partition_reassignments(target, true).await.unwrap();
    world.until(async || world.placement(0).await == (2, 2)).await;
    world.env.sleep(A_WHILE).await;
    world.stop(2).await;
    world.until(async || world.placement(0).await.0 == 3).await;
    world.produce(13..30).await;
    world.until(async || world.offset(EARLIEST_LOCAL).await > 20).await;
}

#[test]
fn removed_records_that_were_never_uploaded_outlast_a_follower_that_starts_over() {
    // The records are in its active segment, or in its trash. It starts over at the leader's local
    // log start, or at the leader's log start.
    for (removed_end, deletes_again) in [(12, false), (12, true), (13, false), (13, true)] {
        on_cluster(3, &[], async |world| {
            outrun_the_last_copy(world, removed_end).await;
            if deletes_again {
                world.admin.delete_records([((TOPIC, 0), 29)].into()).await.unwrap();
            }
            world.restart(2).await;
            world.until(async || world.placement(0).await.1 == 2).await;
            world.env.sleep(A_WHILE).await;
            world.admin.replan_and_restore_records(Some("t"), Undone::All, &[]).await.unwrap();
            assert_eq!(world.read().await, numbers(0..30));
        });
    }
}

#[test]
fn a_follower_that_has_started_over_uploads_its_removed_records_after_a_power_loss() {
    on_cluster(3, &[], async |world| {
        outrun_the_last_copy(world, 12).await;
        world.admin.delete_records([((TOPIC, 0), 29)].into()).await.unwrap();
        world.store.inject(Operation::Write, Fault::Fail(ErrorKind::Unavailable), 100);
        world.restart(2).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        world.hosts[1].power_loss();
        world.store.heal();
        world.restart(2).await;
        let is_restorable = async || {
            let plans = world.admin.plan_record_restore(Some("t"), Undone::All).await.unwrap();
            plans[0].restorable_offset == 0
        };
        world.until(is_restorable).await;
        world.admin.replan_and_restore_records(Some("t"), Undone::All, &[]).await.unwrap();
        assert_eq!(world.read().await, numbers(0..30));
    });
}

#[test]
fn a_broker_that_cannot_read_the_remote_log_metadata_does_not_call_records_lost() {
    // Without the setting, the topic would grow again after its move to one broker.
    let settings = &[("rlmm.config.remote.log.metadata.topic.replication.factor", "1")];
    on_cluster(3, settings, async |world| {
        world.create(&[&[2]], &[]).await;
        world.produce(0..13).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.admin.delete_records([((TOPIC, 0), 12)].into()).await.unwrap();
        let target = [0, 1].map(|index| ((METADATA, index), Some(vec![3])));
        world.admin.alter_partition_reassignments(target.into(), true).await.unwrap();
        let has_moved = async || {
            let metadata = world.cluster.metadata(Some(&[METADATA])).await.unwrap();
            metadata.topics[0].partitions.iter().all(|it| it.replica_nodes == [3])
        };
        world.until(has_moved).await;
        world.stop(2).await;
        world.stop(3).await;
        // A broker may or may not have written a snapshot by now.
        _ = world.hosts[1].disk().files().remove_file("/data/remote-log-metadata.snapshot");
        world.restart(2).await;
        let plan = async |world: &World| {
            world.admin.plan_record_restore(Some("t"), Undone::All).await.unwrap()[0].to_string()
        };
        assert_eq!(plan(world).await, "t-0: cannot be restored while no in-sync replica responds");
        world.restart(3).await;
        assert_eq!(plan(world).await, "t-0: restore offsets 0 to 11");
    });
}

#[test]
fn a_wrong_retention_is_corrected_although_its_records_are_lost() {
    on_cluster(1, EXPIRING, async |world| {
        shrink_trash(world, "").await;
        world.create(&[&[1]], &[LOCAL]).await;
        world.produce(0..7).await;
        world.set(&[("retention.ms", "1")]).await;
        world.until_offset(EARLIEST, 7).await;
        world.env.sleep(Duration::from_secs(35)).await;
        let error = plan_undo(world).await.execute(&world.admin, &NoServices).await.unwrap_err();
        let text =
            "the change is only partly undone: t-0: offsets 0 to 6 are no longer in the trash";
        assert_eq!(error.to_string(), text);
        world.produce(7..9).await;
        world.env.sleep(A_WHILE).await;
        assert_eq!(world.read().await, numbers(7..9));
    });
}

#[test]
fn a_plan_names_the_stopped_replica_that_may_have_the_records() {
    on_cluster(3, EXPIRING, async |world| {
        shrink_trash(world, "1").await;
        world.create(&[&[1, 3]], &[LOCAL]).await;
        world.produce(0..7).await;
        world.admin.delete_records([((TOPIC, 0), 6)].into()).await.unwrap();
        world.env.sleep(Duration::from_secs(35)).await;
        world.stop(3).await;
        let plan = plan_undo(world).await;
        assert!(plan.notes.iter().any(|it| it.contains("brokers [3] are not in sync")), "{plan:?}");
        plan.execute(&world.admin, &NoServices).await.unwrap();
        world.restart(3).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        let options = undo::Options { id: Some(plan.change.id), ..undo::Options::default() };
        let again = undo::plan(&world.admin, &options).await.unwrap();
        again.execute(&world.admin, &NoServices).await.unwrap();
        assert_eq!(world.read().await, numbers(0..7));
    });
}

#[test]
fn an_undo_of_a_retention_changes_nothing_while_no_replica_responds() {
    on_cluster(3, EXPIRING, async |world| {
        world.create(&[&[2]], &[LOCAL]).await;
        world.produce(0..7).await;
        world.set(&[("retention.ms", "1")]).await;
        world.until_offset(EARLIEST, 7).await;
        world.stop(2).await;
        let plan = plan_undo(world).await;
        let result = plan.execute(&world.admin, &NoServices).await;
        assert!(matches!(result, Err(undo::Error::Conflicts)), "{result:?} of {plan:?}");
        world.restart(2).await;
        world.until_offset(EARLIEST, 7).await;
        plan_undo(world).await.execute(&world.admin, &NoServices).await.unwrap();
        assert_eq!(world.read().await, numbers(0..7));
    });
}

/// Plans to undo a retention whose records only the stopped broker 3 has.
async fn plan_without_the_last_copy(world: &mut World) -> undo::Plan {
    shrink_trash(world, "1").await;
    world.create(&[&[1, 3]], &[LOCAL]).await;
    world.produce(0..7).await;
    world.set(&[("retention.ms", "1")]).await;
    world.until_offset(EARLIEST, 7).await;
    world.env.sleep(Duration::from_secs(35)).await;
    world.stop(3).await;
    plan_undo(world).await
}

#[test]
fn an_undo_succeeds_if_the_records_that_its_plan_called_lost_return() {
    on_cluster(3, EXPIRING, async |world| {
        let plan = plan_without_the_last_copy(world).await;
        world.restart(3).await;
        world.until(async || world.placement(0).await.1 == 2).await;
        plan.execute(&world.admin, &NoServices).await.unwrap();
        assert_eq!(world.read().await, numbers(0..7));
    });
}

#[test]
fn an_undo_that_is_worth_repeating_names_the_command_with_its_id() {
    on_cluster(3, EXPIRING, async |world| {
        let plan = plan_without_the_last_copy(world).await;
        let command = format!("`ottla undo {} --execute`", plan.change.id);
        assert!(plan.notes.iter().any(|it| it.contains(&command)), "{plan:?}");
        let error = plan.execute(&world.admin, &NoServices).await.unwrap_err();
        assert!(error.to_string().contains(&command), "{error}");
    });
}
