//! Queues and repartition topics, whose records are deleted as soon as they are processed.

use backup::{CreateOptions, Progress, RestoreOptions};
use client_core::{ConfigChange, GroupOffset};
use object_storage::{Fault, Operation};
use wire::Str;

use crate::support::*;

const GROUP_RESOURCE: i8 = 32;
const JOBS: Str = Str::from_static("jobs");
const REPARTITION: Str = Str::from_static("app-counts-repartition");

/// Each of the two topics has three records, of which one is processed. Five other topics, with
/// this cleanup policy, fill the first responses.
async fn with_records_in_flight(world: &World, policy: &str) -> Site {
    let site = world.site("old", 1, &[]).await;
    let producer = site.producer(None);
    for topic in ["a1", "a2", "a3", "a4", "a5"] {
        site.create(topic, 1, &[("cleanup.policy", policy)]).await;
        fill(&producer, topic, 40, 40, 400_000).await;
    }
    for topic in [JOBS, REPARTITION] {
        site.create(&topic, 1, &[]).await;
        fill(&producer, &topic, 3, 3, 400_000).await;
    }
    process(&site, 1).await;
    let settings = [("queue.topics", JOBS), ("queue.trim.enable", "true".into())];
    let changes = settings.map(|(name, value)| (name.into(), ConfigChange::Set(value)));
    site.admin().alter_configs(GROUP_RESOURCE, &JOBS, changes.into()).await.expect("a queue");
    site
}

async fn process(site: &Site, end: i64) {
    let (admin, offsets) = (site.admin(), [((REPARTITION, 0), GroupOffset::new(end))].into());
    admin.alter_group_offsets(&"app".into(), &offsets).await.expect("a commit");
    admin.alter_share_group_offsets(&JOBS, &[((JOBS, 0), end)].into()).await.expect("a start");
}

async fn delete(site: &Site, topic: Str, end: i64) {
    let results =
        site.admin().delete_records([((topic, 0), end)].into()).await.expect("a response");
    assert!(results.into_values().map(|start| start.expect("a deletion")).eq([end]));
}

/// Does the work after the cut of a slow backup, and returns a cluster that is restored from it.
async fn restore_backup_during(world: &World, old: &Site, work: impl Future<Output = ()>) -> Site {
    let (options, progress) = (CreateOptions::default(), Progress::default());
    world.bucket.inject(Operation::Write, Fault::Slow(SECOND * 5), 100);
    let meanwhile = async {
        world.until("the cut is taken", async || progress.bytes() > 0).await;
        work.await;
    };
    let create = backup::create(&old.cluster, &world.store, &options, &progress);
    tokio::join!(create, meanwhile).0.expect("a backup");
    world.bucket.heal();
    let new = world.site("new", 1, &[]).await;
    world.restore(&new, &RestoreOptions::default()).await.expect("a restore");
    new
}

async fn restore_after_purge(world: &World, old: &Site) {
    let applications = async {
        process(old, 3).await;
        delete(old, REPARTITION, 3).await;
    };
    let new = restore_backup_during(world, old, applications).await;
    let mut restored = Vec::new();
    for topic in [JOBS, REPARTITION] {
        let offsets = new.read(&topic, 0).await.into_iter().map(|row| row.0);
        restored.push(Vec::from_iter(offsets.filter(|offset| *offset > 0)));
    }
    assert_eq!(restored, [[1, 2], [1, 2]]);
}

#[test]
fn processed_records_are_kept_while_a_backup_reads_compacted_topics() {
    run(1, async |world| {
        let old = with_records_in_flight(world, "compact").await;
        restore_after_purge(world, &old).await;
        world.until("the queue is trimmed", async || old.offset(&JOBS, 0, -2).await == 3).await;
    });
}

#[test]
fn queues_and_repartition_topics_are_read_before_other_topics() {
    run(2, async |world| {
        let old = with_records_in_flight(world, "delete").await;
        restore_after_purge(world, &old).await;
    });
}

#[test]
fn a_redrive_makes_a_backup_take_a_new_cut() {
    run(3, async |world| {
        let old = with_records_in_flight(world, "compact").await;
        let (producer, letters) = (old.producer(None), Str::from("dlq.jobs"));
        old.create(&letters, 1, &[("errors.deadletterqueue.group.enable", "true")]).await;
        write(&producer, &letters, 0, "letter", Some("failed")).await;
        let redrive = async {
            write(&producer, &JOBS, 0, "letter", Some("failed")).await;
            delete(&old, letters.clone(), 1).await;
        };
        let new = restore_backup_during(world, &old, redrive).await;
        assert!(new.read(&JOBS, 0).await.iter().any(|row| row.1 == "letter"));
    });
}
