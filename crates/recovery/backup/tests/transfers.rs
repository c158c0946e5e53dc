//! Backups under a transactional workload: no transfer is ever restored in part.

use std::collections::BTreeMap;
use std::time::Duration;

use backup::RestoreOptions;
use client_core::{CommittedOffset, GroupMetadata, Producer};
use env::{Env, Task};
use wire::Str;

use crate::support::*;

const PARTITIONS: i32 = 4;
const TELLERS: usize = 5;

/// Each transaction debits one partition, credits another, and commits its number for a group.
async fn teller(env: Env, producer: Producer, name: String) {
    producer.init_transactions().await.expect("a producer");
    let group = GroupMetadata::without_member(Str::copy_from(&name));
    for number in 0..i32::MAX {
        producer.begin_transaction().expect("a transaction");
        let (from, amount) = (env.random().below(4) as i32, env.random().below(1_000) as i64);
        let key = format!("{name} {number}");
        write(&producer, "ledger", from, &key, Some(&(-amount).to_string())).await;
        write(&producer, "ledger", (from + 1) % PARTITIONS, &key, Some(&amount.to_string())).await;
        let offset = CommittedOffset { metadata: Str::from(key), ..CommittedOffset::new(0) };
        let offsets = [((Str::from_static("ledger"), 0), offset)].into();
        producer.send_offsets_to_transaction(&offsets, &group).await.expect("offsets");
        if env.random().chance(1, 5) {
            producer.abort_transaction().await.expect("an abort")
        } else {
            producer.commit_transaction().await.expect("a commit")
        }
    }
}

async fn begin(world: &World, site: &Site) -> Vec<Task<()>> {
    world.sim.network().set_latency(Duration::from_millis(1)..=Duration::from_millis(12));
    let names = (0..TELLERS).map(|number| format!("teller-{number}"));
    let tellers = names.map(|name| teller(world.env.clone(), site.producer(Some(&name)), name));
    let tellers = tellers.map(|teller| world.env.spawn("teller", teller)).collect();
    world.env.sleep(SECOND * 3).await;
    tellers
}

fn end(tellers: Vec<Task<()>>) {
    assert!(!tellers.iter().any(Task::is_finished), "a teller has failed");
    tellers.iter().for_each(Task::abort);
}

/// Checks the sums, and returns the records of each partition.
async fn audit(site: &Site, topic: &str) -> Vec<Vec<Row>> {
    let mut ledger = Vec::new();
    for partition in 0..PARTITIONS {
        ledger.push(site.read(topic, partition).await);
    }
    let mut transfers: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for (_, key, amount) in ledger.iter().flatten() {
        transfers
            .entry(key)
            .or_default()
            .push(amount.as_ref().and_then(|it| it.parse().ok()).expect("an amount"));
    }
    assert!(transfers.len() > TELLERS, "{topic} has {} transfers", transfers.len());
    for (key, amounts) in transfers {
        assert!(
            amounts.len() == 2 && amounts[0] == -amounts[1],
            "{key} of {topic} is torn: {amounts:?}"
        );
    }
    ledger
}

/// Each group has committed exactly the last transfer that the ledger has of it.
async fn audit_groups(site: &Site, ledger: &[Vec<Row>]) {
    for name in (0..TELLERS).map(|number| format!("teller-{number}")) {
        let own = ledger
            .iter()
            .flatten()
            .filter_map(|(_, key, _)| key.strip_prefix(&format!("{name} "))?.parse::<u32>().ok());
        let offsets =
            site.admin().group_offsets(&Str::copy_from(&name), None).await.expect("offsets");
        let committed = offsets.into_values().next().map(|offset| offset.metadata.to_string());
        assert_eq!(committed, own.max().map(|last| format!("{name} {last}")));
    }
}

#[test]
fn transfers_are_whole_from_three_nodes_to_one_and_back() {
    let seeds = std::env::var("SEEDS").map_or(1, |count| count.parse().expect("a number"));
    for seed in 0..seeds {
        run(seed, async |world| {
            let first = world.site("first", 3, &[]).await;
            first.create("ledger", PARTITIONS, &[]).await;
            let tellers = begin(world, &first).await;
            let mut backups = Vec::new();
            for _ in 0..6 {
                backups.push(world.backup(&first).await);
                world.env.sleep(Duration::from_millis(world.env.random().below(200))).await;
            }
            end(tellers);
            first.destroy();
            let last = backups.pop().expect("a backup");
            assert!(last.new_bytes < last.bytes / 2, "it is incremental: {last:?}");

            let second = world.site("second", 1, &[]).await;
            world.restore(&second, &RestoreOptions::default()).await.expect("a restore");
            let ledger = audit(&second, "ledger").await;
            audit_groups(&second, &ledger).await;
            for backup in backups {
                let options = RestoreOptions {
                    backup: Some(backup.id.clone()),
                    ..renamed("ledger", &backup.id)
                };
                world.restore(&second, &options).await.expect("a restore");
                audit(&second, &backup.id).await;
                second.admin().delete_topics(&[Str::from(backup.id)]).await.expect("a deletion");
            }

            // The same transactional IDs go on, and get the producer IDs that the old ones had.
            let producer = second.producer(Some("teller-0"));
            producer.init_transactions().await.expect("a producer");
            producer.begin_transaction().expect("a transaction");
            for (partition, amount) in [(0, "7"), (1, "-7")] {
                write(&producer, "ledger", partition, "later", Some(amount)).await;
            }
            producer.commit_transaction().await.expect("a commit");
            let source = Some(world.backup(&second).await.history);
            let ledger = audit(&second, "ledger").await;
            assert_eq!(ledger[0].last().map(|row| row.1.as_str()), Some("later"));
            second.destroy();

            let third = world.site("third", 3, &[]).await;
            let options = RestoreOptions { source, ..RestoreOptions::default() };
            world.restore(&third, &options).await.expect("a restore");
            assert_eq!(audit(&third, "ledger").await, ledger);
            let partitions = third
                .cluster
                .partitions(&Str::from_static("ledger"), false)
                .await
                .expect("partitions");
            assert!(partitions.iter().all(|partition| partition.isr_nodes.len() == 3));
        });
    }
}

#[test]
fn transfers_are_whole_at_any_earlier_time_and_in_branches() {
    run(7, async |world| {
        let site = world.site("site", 3, &[]).await;
        site.create("ledger", PARTITIONS, &[]).await;
        let tellers = begin(world, &site).await;
        let from_ms = world.env.clock().wall_ms();
        for number in 0..3 {
            let name = format!("branch-{number}");
            backup::branch(&site.cluster, "ledger", &name, None, &backup::Progress::default())
                .await
                .expect("a branch");
            audit(&site, &name).await;
            site.admin().delete_topics(&[Str::from(name)]).await.expect("a deletion");
        }
        let whole = world.backup(&site).await;
        end(tellers);
        site.destroy();
        let site = world.site("other", 1, &[]).await;
        let mut sizes = Vec::new();
        for step in 0..24 {
            let at_ms = from_ms + (whole.time_ms - from_ms) * step / 24;
            let name = format!("at-{at_ms}");
            let options = RestoreOptions {
                at_ms: Some(at_ms),
                replication_factor: Some(1),
                ..renamed("ledger", &name)
            };
            assert_eq!(world.restore(&site, &options).await.expect("a restore"), [""; 0]);
            sizes.push(audit(&site, &name).await.concat().len());
        }
        assert!(sizes.is_sorted() && sizes[0] < sizes[23], "{sizes:?}");
    });
}

/// As librdkafka does, these producers keep their epoch from one transaction to the next.
#[test]
fn without_transaction_version_2_a_time_that_may_tear_a_transfer_is_rejected() {
    run(8, async |world| {
        let site = world.site("site", 1, &[]).await;
        let version_1 =
            client_core::FeatureChange { feature: "transaction.version".into(), level: 1, kind: 2 };
        site.admin().update_features(&[version_1], false).await.expect("a downgrade");
        site.create("ledger", PARTITIONS, &[]).await;
        let tellers = begin(world, &site).await;
        let busy_ms = world.env.clock().wall_ms() - 200;
        end(tellers);
        world.env.sleep(SECOND * 90).await;
        let quiet_ms = world.env.clock().wall_ms();
        end(begin(world, &site).await);
        world.backup(&site).await;

        let at = |at_ms, name| RestoreOptions { at_ms: Some(at_ms), ..renamed("ledger", name) };
        let error = world.restore(&site, &at(busy_ms, "busy")).await.expect_err("a doubt");
        assert!(error.to_string().contains("--allow-torn-transactions"), "{error}");
        assert!(error.to_string().contains("Z (--backup "), "{error}");
        let forced = RestoreOptions { allow_torn_transactions: true, ..at(busy_ms, "busy") };
        assert_eq!(world.restore(&site, &forced).await.expect("a restore").len(), 1);
        assert_eq!(world.restore(&site, &at(quiet_ms, "quiet")).await.expect("a restore"), [""; 0]);
        audit(&site, "quiet").await;
    });
}

#[test]
fn group_offsets_match_the_transfers_at_any_time_between_two_backups() {
    run(9, async |world| {
        let old = world.site("old", 3, &[]).await;
        old.create("ledger", PARTITIONS, &[]).await;
        let tellers = begin(world, &old).await;
        let from_ms = world.backup(&old).await.time_ms;
        world.env.sleep(SECOND).await;
        let until_ms = world.backup(&old).await.time_ms;
        end(tellers);
        old.destroy();
        let site = world.site("new", 1, &[]).await;
        for step in 0..24 {
            let at_ms = Some(from_ms + (until_ms - from_ms) * step / 24);
            let options = RestoreOptions {
                at_ms,
                replication_factor: Some(1),
                ..renamed("ledger", "ledger")
            };
            assert_eq!(world.restore(&site, &options).await.expect("a restore"), [""; 0]);
            audit_groups(&site, &audit(&site, "ledger").await).await;
            site.admin().delete_topics(&["ledger".into()]).await.expect("a deletion");
            world
                .until("it is gone", async || {
                    site.admin()
                        .group_offsets(&"teller-0".into(), None)
                        .await
                        .is_ok_and(|it| it.is_empty())
                })
                .await;
        }
    });
}
