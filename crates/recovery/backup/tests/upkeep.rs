//! What it costs to keep backups: the bytes and requests of prunes and cuts, and storage classes.

use backup::{CreateOptions, Drill, Pruned, Retention, Schedule, ScheduleOptions, Summary};
use object_storage::{Fault, Operation, Requests};
use wire::Str;

use crate::continuous::{caught_up, start};
use crate::prunes::{assert_intact, is_stored, keys, prune, prune_with};
use crate::support::*;

/// What a listing reads of each manifest.
const SUMMARY_BYTES: u64 = 4_096;

fn size(world: &World, backup: &Summary) -> u64 {
    world.bucket.object(&format!("backups/{}", backup.id)).expect("a manifest").len() as u64
}

fn since(world: &World, before: Requests) -> [u64; 4] {
    let Requests { writes, reads, lists, deletes } = world.store.requests();
    [writes - before.writes, reads - before.reads, lists - before.lists, deletes - before.deletes]
}

/// Runs a schedule that prunes nothing, until it has taken one backup.
async fn scheduled_backup(world: &World, site: &Site) -> Summary {
    let create = CreateOptions::default();
    let options = ScheduleOptions { node_id: 1, interval: SECOND * 5, retention: None, create };
    let schedule = Schedule::new(world.store.clone(), options);
    let began_ms = world.env.clock().wall_ms();
    let taken = async {
        loop {
            match schedule.status().backups.pop() {
                Some(backup) if backup.time_ms >= began_ms => return backup,
                _ => world.env.sleep(SECOND / 10).await,
            }
        }
    };
    tokio::select! {
        biased;
        backup = taken => backup,
        () = schedule.run(&site.cluster) => unreachable!("a schedule runs until it is dropped"),
    }
}

#[test]
fn a_prune_reads_the_new_manifest_and_not_the_others() {
    const KEPT: usize = 20;
    run(1, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 30, &[]).await;
        let producer = site.producer(None);
        let retention = Retention { keep_last: KEPT, ..Retention::default() };
        for round in 0..KEPT + 5 {
            for partition in 0..30 {
                write(&producer, "orders", partition, "k", Some("v")).await;
            }
            let manifest = size(world, &world.backup(&site).await);
            let (read, written) = (world.bucket.bytes_read(), world.bucket.bytes_written());
            let requests = world.store.requests();
            let pruned = prune_with(world, &retention).await;
            if round < KEPT {
                continue;
            }
            assert_eq!(pruned.deleted.len(), 1);
            let read = world.bucket.bytes_read() - read - SUMMARY_BYTES * (KEPT as u64 + 1);
            assert!(read < manifest * 3 / 2, "{read} for a manifest of {manifest}");
            assert!(world.bucket.bytes_written() - written < manifest / 2);
            assert_eq!(since(world, requests), [4, KEPT as u64 + 4, 9, 4]);
        }
        assert_eq!(keys(world, "prune-index/").len(), 1);
        assert_intact(world).await;
    });
}

#[test]
fn a_schedule_repacks_seven_times_per_retention_period_and_counts_what_waits() {
    const KEPT: i64 = 28;
    run(2, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("ledger", 1, &[]).await;
        site.create("clicks", 1, &[]).await;
        let producer = site.producer(None);
        let mut prunes = Vec::<Pruned>::new();
        for round in 0..KEPT * 2 {
            // Each pack has a record that lasts, and one that the next backup lacks.
            let began = world.env.now();
            fill(&producer, "ledger", 1, 1, 1).await;
            write(&producer, "clicks", 0, "k", Some(&format!("click {round}."))).await;
            let deleted = [((Str::from("clicks"), 0), round)].into();
            site.admin().delete_records(deleted).await.expect("a deletion");
            let scheduled = Some(scheduled_backup(world, &site).await);
            let keep_within_ms = KEPT * 10_000;
            let retention = Retention { keep_within_ms, scheduled, ..Retention::default() };
            prunes.push(prune_with(world, &retention).await);
            let overdue = round - KEPT - KEPT / 7 - 1;
            assert!(!is_stored(world, &format!("click {overdue}.")), "{round}");
            world.env.sleep(SECOND * 10 - (world.env.now() - began)).await;
        }
        let steady = &prunes[KEPT as usize + 1..];
        let repacks = steady.iter().filter(|it| it.repacked_bytes > 0).count();
        assert!((5..=7).contains(&repacks), "{repacks}");
        assert!(steady.iter().all(|it| (it.repacked_bytes > 0) != (it.unerased_bytes > 0)));
        assert_intact(world).await;
    });
}

/// Gives a pack another number, as the repack of an older release does before it deletes the pack.
/// The manifest keeps its size.
async fn move_pack(world: &World, manifest: &str, pack: &str) -> String {
    let old = u64::from_str_radix(&pack["data/".len()..], 16).expect("a number");
    let key = format!("data/{:016x}", old ^ 1);
    world.store.copy(pack, &key).await.expect("a copy");
    let text = String::from_utf8(world.bucket.object(manifest).expect("it").into()).expect("text");
    let text = text.replace(&old.to_string(), &(old ^ 1).to_string());
    let line = |it: &str| format!("{:08x} {}\n", records::crc32c(&it.as_bytes()[9..]), &it[9..]);
    let moved = String::from_iter(text.lines().map(line));
    world.store.put(manifest, moved.into()).await.expect("a write");
    key
}

#[test]
fn a_stale_damaged_or_missing_index_loses_nothing() {
    run(3, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 3, 3, 1).await;
        let manifest = format!("backups/{}", world.backup(&site).await.id);
        prune(world).await;
        let moved = move_pack(world, &manifest, &keys(world, "data/")[0]).await;
        for step in ["stale", "damaged", "missing"] {
            let index = keys(world, "prune-index/").pop().expect("an index");
            match step {
                "damaged" => assert!(world.bucket.corrupt(&index, 150)),
                "missing" => assert!(world.bucket.remove(&index).is_some()),
                _ => {}
            }
            prune(world).await;
            assert_eq!(keys(world, "data/"), std::slice::from_ref(&moved), "{step}");
            assert_intact(world).await;
        }
    });
}

#[test]
fn a_manifest_that_was_damaged_after_it_was_indexed_replaces_no_backup() {
    run(5, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        fill(&site.producer(None), "orders", 3, 3, 1).await;
        world.backup(&site).await;
        let newest = world.backup(&site).await;
        prune_with(world, &Retention { keep_last: 2, ..Retention::default() }).await;
        assert!(world.bucket.corrupt(&format!("backups/{}", newest.id), size(world, &newest) - 5));
        let result = backup::prune(&world.env, &world.store, &Retention::default(), true).await;
        assert!(result.expect_err("damage").to_string().contains("nothing is pruned"));
        assert_eq!(keys(world, "backups/").len(), 2);
    });
}

#[test]
fn a_cut_takes_three_requests_and_only_the_packs_of_backups_have_the_storage_class() {
    run(4, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        let producer = site.producer(None);
        fill(&producer, "orders", 1, 1, 1).await;
        let (schedule, task) = start(world, &site, 3_600).await;
        let (requests, cuts) = (world.store.requests(), schedule.status().cuts_written);
        for _ in 0..5 {
            fill(&producer, "orders", 1, 1, 1).await;
            caught_up(world, &schedule).await;
        }
        assert_eq!(schedule.status().cuts_written - cuts, 5);
        assert_eq!(since(world, requests), [10, 5, 0, 0]);
        task.abort();

        // From here on every object stays.
        world.bucket.make_write_once(SECOND * 86_400);
        fill(&producer, "orders", 12, 1, 500_000).await;
        world.sim.network().set_latency(SECOND * 3 / 5..=SECOND * 3 / 5);
        world.backup(&site).await;
        prune(world).await;
        Drill::default().write(&world.store).await.expect("a result");
        for prefix in ["backups/", "progress/", "cuts/", "cut-data/", "prune-index/", "drills/"] {
            let keys = keys(world, prefix);
            assert!(
                !keys.is_empty() && keys.iter().all(|it| world.bucket.is_standard(it)),
                "{prefix}"
            );
        }
        let mut others = world.bucket.keys();
        others.retain(|it| !world.bucket.is_standard(it));
        assert_eq!(others, keys(world, "data/"));
    });
}

#[test]
fn a_schedule_that_stops_during_a_prune_leaves_no_lock() {
    run(1, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 1, &[]).await;
        let (schedule, task) = start(world, &site, 10).await;
        world.bucket.inject(Operation::List, Fault::Slow(SECOND / 2), 100);
        write(&site.producer(None), "orders", 0, "k", Some("v")).await;
        world.until("a prune", async || !keys(world, "locks/prune-").is_empty()).await;
        schedule.stop_pruning(&world.env).await;
        task.abort();
        assert_eq!(keys(world, "locks/prune-"), [""; 0]);
    });
}
