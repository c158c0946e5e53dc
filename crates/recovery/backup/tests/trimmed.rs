//! Queues and repartition topics, whose records are deleted as soon as they are processed.

use backup::{CreateOptions, Progress, RestoreOptions};
use client_core::{ConfigChange, GroupOffset};
use object_storage::{Fault, Operation};
use wire::{ErrorCode, Str};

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

async fn purge(site: &Site) -> Result<i64, client_core::Error> {
    let mut results = site.admin().delete_records([((REPARTITION, 0), 3)].into()).await?;
    results.pop_first().expect("a partition").1
}

/// Processes and purges all records during a slow backup, and checks that a restore has them.
async fn restore_after_purge(world: &World, old: &Site) -> Result<i64, client_core::Error> {
    let (options, progress) = (CreateOptions::default(), Progress::default());
    world.bucket.inject(Operation::Write, Fault::Slow(SECOND * 20), 100);
    let applications = async {
        world.until("the cut is taken", async || progress.bytes() > 0).await;
        process(old, 3).await;
        purge(old).await
    };
    let create = backup::create(&old.cluster, &world.store, &options, &progress);
    let (created, purged) = tokio::join!(create, applications);
    created.expect("a backup");
    world.bucket.heal();

    let new = world.site("new", 1, &[]).await;
    world.restore(&new, &RestoreOptions::default()).await.expect("a restore");
    let mut restored = Vec::new();
    for topic in [JOBS, REPARTITION] {
        let offsets = new.read(&topic, 0).await.into_iter().map(|row| row.0);
        restored.push(Vec::from_iter(offsets.filter(|offset| *offset > 0)));
    }
    assert_eq!(restored, [[1, 2], [1, 2]]);
    purged
}

#[test]
fn processed_records_are_kept_while_a_backup_reads_compacted_topics() {
    run(1, async |world| {
        let old = with_records_in_flight(world, "compact").await;
        let purged = restore_after_purge(world, &old).await;
        let Err(client_core::Error::Refused { code, .. }) = purged else { panic!("{purged:?}") };
        assert_eq!(code, ErrorCode::RequestTimedOut);
        assert_eq!(purge(&old).await.expect("a purge"), 3);
        world.until("the queue is trimmed", async || old.offset(&JOBS, 0, -2).await == 3).await;
    });
}

#[test]
fn queues_and_repartition_topics_are_read_before_other_topics() {
    run(2, async |world| {
        let old = with_records_in_flight(world, "delete").await;
        assert_eq!(restore_after_purge(world, &old).await.expect("a purge"), 3);
    });
}
