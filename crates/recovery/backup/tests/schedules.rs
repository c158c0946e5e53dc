//! Which backups a schedule takes for its own, and what it reports.

use backup::{CreateOptions, RestoreOptions, Retention, Schedule, ScheduleOptions, Status};
use object_storage::{Fault, Operation};

use crate::partial::{create, selecting};
use crate::prunes::prune;
use crate::support::*;

/// Runs a schedule with an interval of 10 s and a retention of 15 s, and then kills it.
async fn run_for(world: &World, site: &Site, node_id: i32, seconds: u32) -> Status {
    let (interval, retention) = (SECOND * 10, Some(SECOND * 15));
    let options =
        ScheduleOptions { node_id, interval, retention, create: CreateOptions::default() };
    let schedule = Schedule::new(world.store.clone(), options);
    tokio::select! { biased; () = schedule.run(&site.cluster) => {}, () = world.env.sleep(SECOND * seconds) => {} }
    schedule.status()
}

#[test]
fn a_cluster_that_is_rebuilt_with_its_old_id_neither_hides_nor_deletes_the_backups() {
    run(1, async |world| {
        let old = world.site("site", 1, &[]).await;
        old.create("orders", 1, &[]).await;
        fill(&old.producer(None), "orders", 3, 3, 1).await;
        let real = world.backup(&old).await;
        let mut new = old;
        new.rebuild().await;
        new.create("stray", 1, &[]).await;
        let status = run_for(world, &new, 1, 45).await;
        assert!(status.foreign == 1 && status.backups[0].cluster_id == real.cluster_id);
        assert_eq!(prune(world).await.kept, 2);
        world.restore(&new, &RestoreOptions::default()).await.expect_err("two clusters");
        let source = Some(real.history.clone());
        let options = RestoreOptions { source, ..RestoreOptions::default() };
        world.restore(&new, &options).await.expect("a restore");
        assert_eq!(new.read("orders", 0).await.len(), 3);

        let only = Retention { only: vec![real.id.clone()], ..Retention::default() };
        let delete = || backup::prune(&world.env, &world.store, &only, true);
        assert_eq!(delete().await.expect("a prune").deleted, [real]);
        delete().await.expect_err("it is gone");
    });
}

#[test]
fn a_backup_without_a_history_is_continued() {
    run(2, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 3, 3, 1).await;
        let key = format!("backups/{}", world.backup(&site).await.id);
        let mut text =
            String::from_utf8(world.bucket.object(&key).expect("a manifest").into()).expect("text");
        for field in ["history", "witnesses", "full_ms", "arrivals"] {
            text = text.replace(field, "unknown");
        }
        let line =
            |line: &str| format!("{:08x} {}\n", records::crc32c(&line.as_bytes()[9..]), &line[9..]);
        world
            .store
            .put(&key, String::from_iter(text.lines().map(line)).into())
            .await
            .expect("a write");
        let next = world.backup(&site).await;
        assert_eq!((&*next.history, next.new_bytes), ("", 0));
        assert_eq!(prune(world).await.kept, 1);
    });
}

#[test]
fn a_partial_backup_does_not_postpone_the_schedule_which_reports_failed_topics() {
    run(3, async |world| {
        let site = world.site("site", 1, &[("encryption.key.file", "/keys")]).await;
        crate::encrypted::set_keys(world, &site, &[crate::encrypted::V1]);
        site.create("orders", 1, &[]).await;
        site.create("secret", 1, &[("encryption.key", "k")]).await;
        create(world, &site, &selecting(&["orders"], &[])).await.expect("a backup");
        assert_eq!(world.backup(&site).await.failed_topics, 1);
        let status = run_for(world, &site, 1, 8).await;
        assert!(
            status.backups.len() == 2 && status.backups[0].is_scheduled,
            "it retries early: {status:?}"
        );
        assert!(status.report(0).iter().any(|(name, _)| name == "backups.failed.secret"));
    });
}

#[test]
fn the_lock_of_a_broker_counts_only_while_that_broker_is_alive() {
    run(4, async |world| {
        let mut site = world.site("site", 3, &[]).await;
        site.create("orders", 1, &[]).await;
        world.bucket.inject(Operation::Any, Fault::Slow(SECOND), 100);
        assert!(run_for(world, &site, 1, 4).await.is_running);
        world.bucket.heal();
        let status = run_for(world, &site, 2, 17).await;
        assert!(status.waiting.is_some_and(|reason| reason.contains("another broker")));
        site.nodes[0].take().expect("a node").stop().await;
        assert_eq!(run_for(world, &site, 2, 8).await.backups.len(), 1);
    });
}

#[test]
fn a_manual_backup_outlives_the_retention_of_the_schedule() {
    run(5, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        let manual = create(world, &site, &CreateOptions::default()).await.expect("a backup");
        let backups = run_for(world, &site, 1, 65).await.backups;
        assert_eq!(backups[0].id, manual.summary.id);
        assert!((2..=4).contains(&backups.len()), "{backups:?}");
    });
}

#[test]
fn a_schedule_keeps_the_manual_backup_of_a_topic_that_it_excludes() {
    run(5, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        site.create("archive", 1, &[]).await;
        let whole = run_for(world, &site, 1, 3).await.backups;
        create(world, &site, &selecting(&["archive"], &[])).await.expect("a backup");
        let created = create(world, &site, &selecting(&[], &["archive"])).await.expect("a backup");
        let retention = Retention { scheduled: Some(created.summary), ..Retention::default() };
        let pruned = backup::prune(&world.env, &world.store, &retention, true).await;
        assert_eq!(pruned.expect("a prune").deleted, whole);
    });
}

#[test]
fn the_topics_of_services_do_not_start_a_schedule_and_a_restore_makes_a_backup_due() {
    run(6, async |world| {
        let site = world.site("site", 1, &[]).await;
        let (interval, create) = (SECOND * 3_600, CreateOptions::default());
        let options = ScheduleOptions { node_id: 1, interval, retention: None, create };
        let schedule = Schedule::new(world.store.clone(), options);
        let backups = async || {
            tokio::select! { biased; () = schedule.run(&site.cluster) => {}, () = world.env.sleep(SECOND * 70) => {} }
            schedule.status().backups.len()
        };
        site.create(system_topics::AMQP_TRANSIT, 1, &[]).await;
        assert_eq!(backups().await, 0);
        site.create("orders", 1, &[]).await;
        assert_eq!(backups().await, 1);
        schedule.note_restore(world.env.clock().wall_ms());
        assert_eq!(backups().await, 2);
    });
}

#[test]
fn a_continuous_backup_begins_within_seconds_of_the_first_topic() {
    run(7, async |world| {
        let site = world.site("site", 1, &[]).await;
        let (interval, create) = (SECOND * 3_600, CreateOptions::default());
        let options = ScheduleOptions { node_id: 1, interval, retention: None, create };
        let schedule = Schedule::new(world.store.clone(), options).continuous(SECOND);
        let user = async {
            world.env.sleep(SECOND * 5).await;
            site.create("orders", 1, &[]).await;
            schedule.note_metadata_change();
            world.env.sleep(SECOND * 10).await;
        };
        tokio::select! { biased; () = schedule.run(&site.cluster) => {}, () = user => {} }
        assert_eq!(schedule.status().backups.len(), 1);
    });
}

#[test]
fn the_next_backup_reports_objects_that_the_bucket_has_expired() {
    run(8, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 3, 3, 1).await;
        let first = world.backup(&site).await;
        world.bucket.remove(&world.bucket.keys().remove(1));
        let (interval, create) = (SECOND * 10, CreateOptions::default());
        let options = ScheduleOptions { node_id: 1, interval, retention: None, create };
        let schedule = Schedule::new(world.store.clone(), options);
        let user = async {
            world.until("a second backup", async || schedule.status().backups.len() == 2).await;
            let warning = String::from_iter(schedule.job(0).warnings.into_values());
            assert!(warning.contains(&format!("backup {} are missing", first.id)), "{warning}");
            world.until("a third backup", async || schedule.status().backups.len() == 3).await;
            assert!(schedule.job(0).warnings.is_empty());
        };
        tokio::select! { biased; () = schedule.run(&site.cluster) => {}, () = user => {} }
    });
}
