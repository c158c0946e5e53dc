//! Records that the source restores from its trash, below the mirror's log start.

use client_core::Undone;
use mirror::{Command, Verdict};

use crate::support::*;

const VALUES: [&str; 5] = ["a", "b", "c", "d", "e"];
const CHECKS: [(&str, &str); 1] = [("log.retention.check.interval.ms", "500")];

async fn linked(world: &World, configs: &[(&str, &str)]) -> (Site, Site, Link) {
    let (a, b) = (world.site("a", 1, &CHECKS).await, world.site("b", 1, &CHECKS).await);
    a.create("t", 1, configs).await;
    a.write("t", &VALUES).await;
    let link = b.mirror(&a).await;
    link.in_sync().await;
    (a, b, link)
}

async fn wait_for_start(site: &Site, offset: i64) {
    let has_moved = async || site.offset(("t", 0), -2).await == offset;
    until(site.cluster.env(), "the log start moves", has_moved).await;
}

async fn trim(a: &Site, b: &Site, offset: i64) {
    a.admin().delete_records([(("t".into(), 0), offset)].into()).await.expect("a deletion");
    wait_for_start(b, offset).await;
}

async fn restore(site: &Site) {
    site.admin().replan_and_restore_records(Some("t"), Undone::All, &[]).await.expect("a restore");
    wait_for_start(site, 0).await;
}

#[test]
fn a_promotion_right_after_a_restore_has_the_restored_records() {
    run(1, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        a.commit("g", "t", 2).await;
        trim(&a, &b, 5).await;
        a.write("t", &["f"]).await;
        restore(&a).await;
        assert_eq!(link.verify(&a).await, [Verdict::LacksOldRecords(5)]);
        link.command(Command::Promote).await;
        assert_eq!(b.values("t").await, a.values("t").await);
        assert_eq!((b.values("t").await.len(), b.committed("g").await), (6, Some(2)));
    });
}

#[test]
fn a_mirror_follows_the_undo_of_a_wrong_retention() {
    run(2, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        a.set("t", "retention.ms", "7").await;
        wait_for_start(&a, 5).await;
        wait_for_start(&b, 5).await;
        a.set("t", "retention.ms", "604800000").await;
        restore(&a).await;
        wait_for_start(&b, 0).await;
        link.in_sync().await;
        assert_eq!(b.values("t").await, VALUES);
        assert_eq!(link.verify(&a).await, [Verdict::Equal]);
    });
}

#[test]
fn a_mirror_that_has_more_than_it_lacks_keeps_that_and_has_a_problem() {
    // A limit of the size could explain any log start, unless the link sees the source lower its own.
    for configs in [&[][..], &[("retention.bytes", "1000000000")][..]] {
        run(3, async |world| {
            let (a, b, link) = linked(world, configs).await;
            trim(&a, &b, 2).await;
            link.in_sync().await;
            restore(&a).await;
            link.problem("offsets 0 to 1 of partition 0; delete the mirror topic").await;
            a.write("t", &["f"]).await;
            link.begin(Command::Promote).await.unwrap();
            world.env.sleep(SECOND * 10).await;
            let report = link.report();
            assert!(report.waiting_for.unwrap().contains("lacks old records"));
            assert!(report.topics[0].lacks_old_records && report.lag_records == 2);
            assert_eq!(b.values("t").await, ["c", "d", "e", "f"]);
            assert_eq!(link.verify(&a).await, [Verdict::LacksOldRecords(2)]);

            b.delete("t").await;
            link.until(|it| it.phase.has_ended()).await;
            assert_eq!(b.values("t").await.len(), 6);
        });
    }
}

#[test]
fn a_restore_that_no_coordinator_has_seen_is_found_and_a_failover_names_the_loss() {
    run(4, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        trim(&a, &b, 2).await;
        b.hosts[0].kill();
        restore(&a).await;
        b.start(0);
        link.problem("lacks old records").await;
        a.hosts[0].kill();
        let report = link.command(Command::Failover).await;
        assert!(report.lag_records == 2 && report.not_copied.concat().contains("offsets 0 to 1"));
    });
}

#[test]
fn records_that_expire_first_on_the_mirror_are_not_missing() {
    run(5, async |world| {
        let a = world.site("a", 1, &[("log.retention.check.interval.ms", "99999999")]).await;
        let b = world.site("b", 1, &CHECKS).await;
        a.create("t", 1, &[("retention.ms", "70000")]).await;
        a.write("t", &VALUES).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        wait_for_start(&b, 5).await;
        world.env.sleep(SECOND * 10).await;
        link.in_sync().await;
        assert_eq!((a.offset(("t", 0), -2).await, b.offset(("t", 0), -2).await), (0, 5));
        assert_eq!(link.verify(&a).await, [Verdict::Equal]);
    });
}
