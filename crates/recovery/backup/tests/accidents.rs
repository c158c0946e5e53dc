//! Restores after a person's mistake, into a cluster that is in use.

use backup::{Plan, Progress, RestoreOptions};
use client_core::{Consumer, ConsumerConfig, OffsetReset, Partitioner};
use object_storage::{Fault, Operation};
use wire::Str;

use crate::offset_gaps::{commit, committed};
use crate::support::*;

const ORDERS: Str = Str::from_static("orders");

/// Backs up five orders, of which the group `billing` has read three. Returns the backup's ID.
async fn backed_up(world: &World) -> (Site, String) {
    let site = world.site("site", 1, &[]).await;
    site.create("orders", 1, &[]).await;
    fill(&site.producer(None), "orders", 5, 5, 1).await;
    commit(&site, "billing", 3).await;
    let id = world.backup(&site).await.id;
    world.env.sleep(SECOND).await;
    (site, id)
}

async fn delete(site: &Site) {
    site.admin().delete_topics(&[ORDERS]).await.expect("a deletion");
    site.cluster.env().sleep(SECOND).await;
}

fn billing(site: &Site) -> Consumer {
    let config = ConsumerConfig {
        group_id: Some("billing".into()),
        offset_reset: OffsetReset::Earliest,
        auto_commit_interval: None,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    Consumer::new(&site.cluster.separate(), config)
}

async fn plan(world: &World, site: &Site, options: &RestoreOptions) -> Plan {
    Plan::new(&site.cluster, &world.store, options).await.expect("a plan")
}

#[test]
fn consumers_wait_for_the_records_and_their_offsets() {
    run(1, async |world| {
        let (site, _) = backed_up(world).await;
        delete(&site).await;
        let mut plan = plan(world, &site, &renamed("orders", "orders")).await;
        assert!(plan.warnings.concat().contains("ottla trash restore"), "{:?}", plan.warnings);
        world.bucket.inject(Operation::Read, Fault::Slow(SECOND * 10), 100);
        let first_offset = async |position: Option<i64>| {
            let snapshot = async || site.cluster.snapshot(None).await.expect("metadata");
            world.until("it exists", async || snapshot().await.topics.contains_key(&ORDERS)).await;
            let mut consumer = billing(&site);
            if let Some(position) = position {
                consumer.assign(&[(ORDERS, 0)]);
                consumer.seek(&(ORDERS, 0), position);
            } else {
                consumer.subscribe(&[ORDERS]);
            }
            for _ in 0..600 {
                if let Some(record) = consumer.poll(SECOND).await.expect("a poll").first() {
                    return Some(record.offset);
                }
            }
            None
        };
        let progress = Progress::default();
        let (restored, member, positioned) =
            tokio::join!(plan.execute(&progress), first_offset(None), first_offset(Some(4)));
        assert_eq!(restored.expect("a restore"), [""; 0]);
        assert_eq!((member, positioned), (Some(3), Some(4)));
    });
}

#[test]
fn a_member_with_a_position_in_a_namesake_keeps_the_topic_closed() {
    run(2, async |world| {
        let (site, _) = backed_up(world).await;
        delete(&site).await;
        site.create("orders", 1, &[]).await;
        let options = renamed("orders", "orders");
        let (mut early, mut consumer) = (plan(world, &site, &options).await, billing(&site));
        consumer.subscribe(&[ORDERS]);
        while consumer.position(&(ORDERS, 0)).is_none() {
            consumer.poll(SECOND).await.expect("a poll");
        }
        let later = plan(world, &site, &options).await;
        assert!(later.warnings.concat().contains("billing") && later.check().is_err());
        let error = early.execute(&Progress::default()).await.expect_err("a member");
        assert!(error.to_string().contains("active members: billing"), "{error}");
        assert!(try_write(&site.producer(None), "orders", 0, "k", None).await.is_err());
        let options = RestoreOptions { excluded_groups: vec!["billing".to_owned()], ..options };
        world.restore(&site, &options).await.expect("a restore");
        assert_eq!(
            (site.read("orders", 0).await.len(), committed(&site, "billing").await),
            (5, None)
        );
    });
}

#[test]
fn the_plan_names_the_backup_before_a_retention_typo() {
    run(3, async |world| {
        let (site, good) = backed_up(world).await;
        site.set("orders", "retention.ms", "604").await;
        world.until("the records are gone", async || site.offset("orders", 0, -2).await == 5).await;
        for _ in 0..2 {
            world.env.sleep(SECOND).await;
            world.backup(&site).await;
            let warnings = plan(world, &site, &renamed("orders", "copy")).await.warnings.concat();
            assert!(warnings.contains(&good) && warnings.contains("records removed"), "{warnings}");
        }
    });
}

#[test]
fn another_history_of_the_topic_is_named_and_stops_no_restore() {
    run(4, async |world| {
        let (site, good) = backed_up(world).await;
        delete(&site).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 9, 9, 1).await;
        world.backup(&site).await;
        let newest = renamed("orders", "newest");
        let warnings = plan(world, &site, &newest).await.warnings.concat();
        assert!(warnings.contains(&good) && warnings.contains("re-created"), "{warnings}");
        world.restore(&site, &newest).await.expect("a restore");
        assert_eq!(site.read("newest", 0).await.len(), 9);
        let chosen = RestoreOptions { backup: Some(good), ..renamed("orders", "copy") };
        world.restore(&site, &chosen).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await.len(), 5);
    });
}

#[test]
fn a_location_with_the_backups_of_production_and_staging_asks_which_is_meant() {
    run(5, async |world| {
        let (production, id) = backed_up(world).await;
        let staging = world.site("staging", 1, &[]).await;
        staging.create("orders", 1, &[]).await;
        staging.create("stray", 1, &[]).await;
        let newest = world.backup(&staging).await;
        let new = world.site("new", 1, &[]).await;
        for options in [RestoreOptions::default(), renamed("orders", "orders")] {
            let error = world.restore(&new, &options).await.expect_err("a question").to_string();
            let names_both = error.contains(&id) && error.contains(&newest.id);
            assert!(names_both && error.contains("--source"), "{error}");
        }
        let source = Some(newest.history.clone());
        let of_staging = RestoreOptions { source, ..RestoreOptions::default() };
        assert_eq!(plan(world, &new, &of_staging).await.backup.id, newest.id);
        let unknown = RestoreOptions { source: Some("typo".to_owned()), ..of_staging };
        world.restore(&new, &unknown).await.expect_err("no such cluster");
        // A topic that only staging has does not come from there by itself.
        world.restore(&production, &renamed("stray", "stray")).await.expect_err("not its own");
    });
}

#[test]
fn the_records_of_a_re_created_topic_are_appended_after_the_gap_once() {
    run(6, async |world| {
        let (site, _) = backed_up(world).await;
        let options = RestoreOptions { append: true, ..renamed("orders", "orders") };
        world.restore(&site, &options).await.expect_err("it is the same topic");
        let old = site.read("orders", 0).await;
        delete(&site).await;
        site.create("orders", 1, &[]).await;
        write(&site.producer(None), "orders", 0, "new", Some("v")).await;
        world.restore(&site, &options).await.expect("a restore");
        let rows = site.read("orders", 0).await;
        assert_eq!((&rows[..5], rows.len()), (&old[..], 6));
        assert!(rows[5].0 > 600_000_000 && rows[5].1 == "new", "{rows:?}");
        world
            .until("the offset is back", async || committed(&site, "billing").await == Some(3))
            .await;
        world.restore(&site, &options).await.expect_err("it is restored already");
    });
}

#[test]
fn appended_keys_follow_the_partitioner_of_the_records_before_the_gap() {
    run(7, async |world| {
        let site = world.site("site", 1, &[]).await;
        // The first one is the default.
        let place = |key: &str| Partitioner::ALL[1].partition_for_key(key.as_bytes(), 3) as i32;
        for partitions in [3, 1] {
            site.create("orders", partitions, &[]).await;
            let producer = site.producer(None);
            for key in (0..12).map(|number| format!("k{number}")) {
                write(&producer, "orders", place(&key) % partitions, &key, Some("v")).await;
            }
            if partitions == 3 {
                world.backup(&site).await;
                delete(&site).await;
            }
        }
        let options = RestoreOptions { append: true, ..renamed("orders", "orders") };
        world.restore(&site, &options).await.expect("a restore");
        let mut count = 0;
        for index in 0..3 {
            count += site
                .read("orders", index)
                .await
                .iter()
                .filter(|row| place(&row.1) == index)
                .count();
        }
        assert_eq!(count, 24);
    });
}
