//! What a prune erases, and what it must not disturb.

use std::time::Duration;

use backup::{CreateOptions, Plan, Progress, Pruned, Retention, Summary, Verified, VerifyOptions};
use object_storage::{ErrorKind, Fault, Operation};
use wire::Str;

use crate::partial::create;
use crate::support::*;

pub(crate) async fn prune(world: &World) -> Pruned {
    prune_with(world, &Retention::default()).await
}

pub(crate) async fn prune_with(world: &World, retention: &Retention) -> Pruned {
    backup::prune(&world.env, &world.store, retention, true).await.expect("a prune")
}

pub(crate) fn keys(world: &World, prefix: &str) -> Vec<String> {
    world.bucket.keys().into_iter().filter(|key| key.starts_with(prefix)).collect()
}

/// Returns the number of backups.
pub(crate) async fn assert_intact(world: &World) -> usize {
    let verified = verify(world, &VerifyOptions::default()).await;
    assert!(verified.iter().all(|it| it.problems.is_empty()), "{verified:?}");
    verified.len()
}

pub(crate) async fn verify(world: &World, options: &VerifyOptions) -> Vec<Verified> {
    backup::verify(&world.env, &world.store, options, &Progress::default()).await.expect("a result")
}

pub(crate) fn is_stored(world: &World, text: &str) -> bool {
    let mut objects = world.bucket.keys().into_iter().filter_map(|key| world.bucket.object(&key));
    objects.any(|object| object.windows(text.len()).any(|it| it == text.as_bytes()))
}

/// Backs up `ledger` and `clicks` into shared packs, deletes `clicks`, and backs up again.
pub(crate) async fn with_deleted_topic(world: &World) -> (Site, Summary) {
    let site = world.site("site", 1, &[]).await;
    site.create("ledger", 1, &[("retention.ms", "-1")]).await;
    site.create("clicks", 1, &[]).await;
    for _ in 0..3 {
        fill(&site.producer(None), "ledger", 1, 1, 1).await;
        fill(&site.producer(None), "clicks", 2, 2, 1_000).await;
        world.backup(&site).await;
    }
    site.admin().delete_topics(&[Str::from("clicks")]).await.expect("a deletion");
    let last = world.backup(&site).await;
    (site, last)
}

#[test]
fn deleted_topics_and_records_leave_the_location_with_their_last_backup() {
    run(1, async |world| {
        let (site, last) = with_deleted_topic(world).await;
        let pruned = prune(world).await;
        assert!(pruned.freed_bytes > 6_000 && pruned.repacked_bytes == last.bytes, "{pruned:?}");
        assert!(!is_stored(world, "clicks"));
        for value in ["forget me", "keep me"] {
            write(&site.producer(None), "ledger", 0, "k", Some(value)).await;
        }
        world.backup(&site).await;
        site.admin()
            .delete_records([((Str::from("ledger"), 0), 4)].into())
            .await
            .expect("a deletion");
        world.backup(&site).await;
        prune(world).await;
        assert!(!is_stored(world, "forget me") && is_stored(world, "keep me"));
        assert_eq!(world.backup(&site).await.new_bytes, 0);
        world.restore(&site, &renamed("ledger", "copy")).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await, site.read("ledger", 0).await);
    });
}

#[test]
fn a_periodic_job_spares_manual_backups() {
    run(2, async |world| {
        let site = world.site("a", 1, &[]).await;
        let mut ids = Vec::new();
        for is_periodic in [false, true, true, false] {
            let options = CreateOptions { is_periodic, ..CreateOptions::default() };
            let progress = Progress::default();
            let created = backup::create(&site.cluster, &world.store, &options, &progress).await;
            ids.push(created.expect("a backup").summary.id);
            world.env.sleep(SECOND).await;
        }
        let pruned =
            prune_with(world, &Retention { is_periodic: true, ..Retention::default() }).await;
        assert_eq!(Vec::from_iter(pruned.deleted.iter().map(|it| &it.id)), [&ids[1]]);
        assert_eq!(prune(world).await.kept, 1);
    });
}

#[test]
fn a_prune_can_be_killed_at_any_request() {
    run(2, async |world| {
        let (site, _) = with_deleted_topic(world).await;
        world.backup(&site).await;
        site.destroy();
        let objects = Vec::from_iter(
            world
                .bucket
                .keys()
                .into_iter()
                .filter_map(|key| Some((world.bucket.object(&key)?, key))),
        );
        let retention = Retention { keep_last: 2, ..Retention::default() };
        let run = || backup::prune(&world.env, &world.store, &retention, true);
        for step in 1.. {
            world.bucket.keys().iter().for_each(|key| drop(world.bucket.remove(key)));
            for (body, key) in &objects {
                world.store.put(key, body.clone()).await.expect("a write");
            }
            world.bucket.inject(Operation::Any, Fault::Slow(SECOND), 100);
            let killed = world.env.sleep(Duration::from_millis(700) * step);
            let has_ended = tokio::select! { biased; () = killed => false, it = run() => it.map(|_| true).expect("a prune") };
            world.bucket.heal();
            for _ in 0..2 {
                // It waits until the lock of the killed prune has expired.
                let verified = verify(world, &VerifyOptions::default()).await;
                assert!(verified.iter().all(|it| it.problems.is_empty()), "{step}: {verified:?}");
                assert_eq!(run().await.expect("a prune").kept, 2);
            }
            assert!(!is_stored(world, "clicks"), "{step}");
            if has_ended {
                return assert!(step > 10);
            }
        }
    });
}

#[test]
fn a_pack_with_a_damaged_chunk_stays_and_is_named() {
    run(3, async |world| {
        with_deleted_topic(world).await;
        let pack = world.bucket.keys().pop().expect("a pack");
        let last_byte = world.bucket.object(&pack).expect("its bytes").len() as u64 - 1;
        // One of the two ends belongs to `ledger`.
        let flip = || [0, last_byte].map(|position| world.bucket.corrupt(&pack, position));
        flip();
        assert!(prune(world).await.warnings.concat().contains(&pack));
        flip();
        assert!(prune(world).await.warnings.is_empty() && !is_stored(world, "clicks"));
    });
}

#[test]
fn a_restore_keeps_prunes_away_and_read_only_credentials_only_warn() {
    run(4, async |world| {
        let (site, _) = with_deleted_topic(world).await;
        let options = renamed("clicks", "copy");
        let mut plan = Plan::new(&site.cluster, &world.store, &options).await.expect("a plan");
        let progress = Progress::default();
        let mut restore = plan.execute(&progress);
        world.bucket.inject(Operation::Read, Fault::Slow(SECOND * 2), 100);
        tokio::select! { biased; _ = &mut restore => panic!("it has ended"), () = world.env.sleep(SECOND) => {} }
        world.bucket.heal();
        world.env.sleep(SECOND * 400).await;
        let full = CreateOptions { full: true, ..CreateOptions::default() };
        create(world, &site, &full).await.expect("a backup");
        let result = backup::prune(&world.env, &world.store, &Retention::default(), true).await;
        assert!(result.expect_err("a lock").to_string().contains("a restore"));
        restore.await.expect("a restore");
        assert_eq!(prune(world).await.kept, 1);

        world.bucket.inject(Operation::Write, Fault::Fail(ErrorKind::Denied), 100);
        let verified = verify(world, &VerifyOptions::default()).await.remove(0);
        assert!(verified.problems.is_empty() && verified.warnings[0].contains("cannot lock"));
    });
}

#[test]
fn a_topic_that_returns_from_the_trash_after_a_prune_is_backed_up_whole() {
    run(1, async |world| {
        let (site, _) = with_deleted_topic(world).await;
        prune(world).await;
        let deleted = site.admin().list_trash().await.expect("a list").topics.remove(0);
        site.admin().restore_topic(deleted.id, &deleted.name, false).await.expect("a restore");
        write(&site.producer(None), "clicks", 0, "k", Some("later")).await;
        world.backup(&site).await;
        world.restore(&site, &renamed("clicks", "copy")).await.expect("a restore");
        assert_eq!(site.read("copy", 0).await, site.read("clicks", 0).await);
    });
}
