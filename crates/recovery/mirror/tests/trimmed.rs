//! Queues and repartition topics, whose records are deleted as soon as they are processed.

use client_core::ConfigChange;
use mirror::{Command, LinkOptions, Reversal};
use wire::Str;

use crate::support::*;

const GROUP_RESOURCE: i8 = 32;
const JOBS: Str = Str::from_static("jobs");
const LETTERS: Str = Str::from_static("dlq.jobs");
const WORKERS: Str = Str::from_static("workers");

async fn start_offset(site: &Site) -> Option<i64> {
    let offsets = site.admin().share_group_offsets(&WORKERS).await.ok()?;
    Some(offsets.into_values().next()??.start_offset)
}

/// The queue has two unfinished jobs and these dead letters. The link copies 20 kB per second.
async fn linked_queue(world: &World, letters: &[&str]) -> (Site, Site, Link) {
    let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
    a.create(&JOBS, 1, &[]).await;
    a.write(&JOBS, &["a", "b"]).await;
    a.create(&LETTERS, 1, &[("errors.deadletterqueue.group.enable", "true")]).await;
    a.write(&LETTERS, letters).await;
    a.create("bulk", 1, &[]).await;
    a.admin().alter_share_group_offsets(&WORKERS, &[((JOBS, 0), 0)].into()).await.expect("a start");
    let settings = [
        ("queue.topics", JOBS),
        ("queue.trim.enable", "true".into()),
        ("errors.deadletterqueue.topic.name", LETTERS),
    ];
    let changes = settings.map(|(name, value)| (name.into(), ConfigChange::Set(value)));
    a.admin().alter_configs(GROUP_RESOURCE, &WORKERS, changes.into()).await.expect("a queue");
    let options = LinkOptions { throttle: Some(20_000), ..LinkOptions::default() };
    let link = b.mirror_with(&a, options).await;
    world.env.sleep(SECOND * 30).await;
    assert_eq!(start_offset(&b).await, Some(0));
    (a, b, link)
}

#[test]
fn a_mirror_keeps_finished_jobs_until_it_has_their_acknowledgements() {
    run(1, async |world| {
        let (a, b, _link) = linked_queue(world, &[]).await;
        // The link cannot get past this output, so it copies no later offsets for some seconds.
        a.create("results", 1, &[]).await;
        let worker = a.producer(Some("worker"));
        worker.init_transactions().await.unwrap();
        worker.begin_transaction().unwrap();
        write(&worker, ("results", 0), "a", Some("done")).await.unwrap();
        world.env.sleep(SECOND * 4).await;
        a.admin().alter_share_group_offsets(&WORKERS, &[((JOBS, 0), 2)].into()).await.unwrap();
        a.admin().delete_records([((JOBS, 0), 2)].into()).await.unwrap();
        a.write(&JOBS, &["c"]).await;
        until(&world.env, "the job is copied", async || b.offset((&JOBS, 0), -1).await == 3).await;
        assert_eq!(b.values(&JOBS).await, ["a", "b", "c"]);

        until(&world.env, "the start follows", async || b.offset((&JOBS, 0), -2).await == 2).await;
        assert_eq!(start_offset(&b).await, Some(2));
    });
}

#[test]
fn purged_jobs_stay_finished_after_a_promotion() {
    run(2, async |world| {
        let (a, b, link) = linked_queue(world, &[]).await;
        a.admin().delete_records([((JOBS, 0), 2)].into()).await.unwrap();
        link.command(Command::Promote).await;
        assert_eq!(start_offset(&b).await.max(Some(b.offset((&JOBS, 0), -2).await)), Some(2));
    });
}

/// Moves the only dead letter behind a backlog that takes the link 25 s.
async fn redrive_behind_a_backlog(site: &Site) {
    site.write(&JOBS, &["x".repeat(5_000).as_str(); 100]).await;
    site.write(&JOBS, &["letter"]).await;
    site.admin().delete_records([((LETTERS, 0), 1)].into()).await.expect("a deletion");
}

#[test]
fn a_failover_during_a_redrive_and_the_failback_keep_the_dead_letter() {
    run(4, async |world| {
        let (a, b, link) = linked_queue(world, &["letter"]).await;
        redrive_behind_a_backlog(&a).await;
        world.env.sleep(SECOND * 10).await;
        link.command(Command::Failover).await;
        assert!(!b.values(&JOBS).await.contains(&"letter".to_owned()));
        assert_eq!(b.values(&LETTERS).await, ["letter"]);

        link.reverse(&a, &b).await.expect("a reversal");
        a.link().await.command(Command::Promote).await;
        assert_eq!(a.values(&JOBS).await, b.values(&JOBS).await);
        assert_eq!(a.values(&LETTERS).await, ["letter"]);
    });
}

#[test]
fn a_failback_notices_a_late_redrive_and_reuses_no_offset() {
    run(8, async |world| {
        let (a, b, link) = linked_queue(world, &["letter"]).await;
        link.command(Command::Failover).await;
        let plan = Reversal::plan(&link.links, LINK, &a.cluster).await.expect("a plan");
        a.admin().delete_records([((LETTERS, 0), 1)].into()).await.expect("a deletion");
        let error = plan.execute(&link.links, &b.source(), &mut |_| Ok(())).await.unwrap_err();
        assert!(error.to_string().contains("changed since the plan"), "{error}");

        link.reverse(&a, &b).await.expect("a reversal");
        b.hosts[0].kill();
        a.link().await.command(Command::Failover).await;
        a.write(&LETTERS, &["new"]).await;
        assert_eq!(a.values(&LETTERS).await, ["new"]);
        assert_eq!(a.offset((&LETTERS, 0), -1).await, 2);
    });
}

#[test]
fn a_repeated_failback_keeps_the_group_offsets_of_an_emptied_partition() {
    run(9, async |world| {
        let (a, b, link) = linked_queue(world, &["first", "second"]).await;
        link.command(Command::Failover).await;
        a.commit("audit", &LETTERS, 2).await;
        a.admin().delete_records([((LETTERS, 0), 1)].into()).await.expect("a deletion");
        tokio::select! {
            biased;
            () = async { while a.offset((&LETTERS, 0), -1).await > 0 {} } => {}
            _ = link.reverse(&a, &b) => panic!("the reversal was not interrupted"),
        }
        link.reverse(&a, &b).await.expect("a reversal");
        assert_eq!(a.committed("audit").await, Some(2));
    });
}

#[test]
fn a_pending_cut_does_not_trim_a_mirror_with_its_own_retention() {
    run(10, async |world| {
        let (a, b, link) = linked_queue(world, &["letter"]).await;
        redrive_behind_a_backlog(&a).await;
        world.env.sleep(SECOND * 10).await;
        a.write(&JOBS, &["x".repeat(5_000).as_str(); 100]).await;
        b.set(&LETTERS, "retention.ms", "999999999").await;
        link.in_sync().await;
        world.env.sleep(SECOND * 10).await;
        assert_eq!(b.values(&LETTERS).await, ["letter"]);
    });
}

#[test]
fn a_promotion_after_a_redrive_has_the_letter_once() {
    run(5, async |world| {
        let (a, b, link) = linked_queue(world, &["letter"]).await;
        redrive_behind_a_backlog(&a).await;
        link.command(Command::Promote).await;
        assert_eq!(b.values(&JOBS).await.last().unwrap(), "letter");
        assert_eq!(b.offset((&LETTERS, 0), -2).await, 1);
    });
}

/// The link waits 20 s before it appends the second record, and fetches nothing meanwhile.
async fn stall(site: &Site, topic: &str) {
    for value in ["x".repeat(200_000).as_str(), "c"] {
        site.write(topic, &[value]).await;
        site.cluster.env().sleep(SECOND / 10).await;
    }
}

#[test]
fn a_job_stays_unfinished_if_its_dead_letter_was_never_copied() {
    run(6, async |world| {
        let (a, b, link) = linked_queue(world, &[]).await;
        stall(&a, "bulk").await;
        a.write(&LETTERS, &["letter"]).await;
        a.admin().alter_share_group_offsets(&WORKERS, &[((JOBS, 0), 1)].into()).await.unwrap();
        a.admin().delete_records([((JOBS, 0), 1)].into()).await.unwrap();
        a.commit("other", "bulk", 1).await;
        world.env.sleep(SECOND * 5).await;
        redrive_behind_a_backlog(&a).await;
        until(&world.env, "the cut is reached", async || b.committed("other").await.is_some())
            .await;
        world.env.sleep(SECOND).await;
        assert!(b.offset((&JOBS, 0), -1).await < 100);
        assert_eq!((start_offset(&b).await, b.offset((&JOBS, 0), -2).await), (Some(0), 0));
        link.until(|it| it.not_copied.iter().any(|it| it.contains("topic dlq.jobs"))).await;
        link.problem("dlq.jobs-0: the source deleted offsets 0 to 0").await;

        until(&world.env, "the next cut", async || start_offset(&b).await == Some(1)).await;
        assert_eq!(b.values(&JOBS).await.last().unwrap(), "letter");
    });
}

#[test]
fn acknowledgements_that_are_withheld_for_minutes_are_a_problem() {
    run(7, async |world| {
        let (a, _b, link) = linked_queue(world, &[]).await;
        let is_reported =
            || link.report().problems.iter().any(|it| it.contains("acknowledgements"));
        for second in 0..400 {
            assert!(second > 290 || !is_reported());
            a.write(&JOBS, &["x".repeat(30_000).as_str(); 2]).await;
            a.admin().delete_records([((JOBS, 0), second * 2)].into()).await.expect("a purge");
            world.env.sleep(SECOND).await;
        }
        assert!(is_reported());
        link.in_sync().await;
    });
}

/// The repartition topic has `copied` records before the link falls behind.
async fn purge_before_the_copy(world: &World, copied: usize) {
    let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
    let repartition = "my-app-counts-repartition";
    for topic in ["in", repartition, "out"] {
        a.create(topic, 1, &[]).await;
    }
    a.write("in", &["a", "b"]).await;
    a.write(repartition, &vec!["a"; copied]).await;
    a.commit("my-app", "in", 1).await;
    let options = LinkOptions { throttle: Some(20_000), ..LinkOptions::default() };
    let link = b.mirror_with(&a, options).await;
    until(&world.env, "the first offset", async || b.committed("my-app").await == Some(1)).await;

    stall(&a, "in").await;
    a.write(repartition, &["b"]).await;
    a.commit("my-app", "in", 2).await;
    a.commit("my-app", repartition, 0).await;
    a.commit("my-app-counts", "in", 2).await;
    world.env.sleep(SECOND * 10).await;
    a.write("out", &["x".repeat(5_000).as_str(); 100]).await;
    a.admin().delete_records([((repartition.into(), 0), -1)].into()).await.expect("a purge");
    let is_passed = async || b.committed("my-app-counts").await.is_some();
    until(&world.env, "the other group has passed the cut", is_passed).await;
    assert!(b.offset(("out", 0), -1).await < 100);
    assert_eq!(b.committed("my-app").await, Some(1));
    link.until(|it| it.not_copied.iter().any(|it| it.contains("offsets of group my-app"))).await;

    until(&world.env, "the next cut", async || b.committed("my-app").await == Some(2)).await;
    assert_eq!(b.offset(("out", 0), -1).await, 100);
}

#[test]
fn an_application_does_not_pass_repartition_records_that_were_never_copied() {
    for copied in [0, 2] {
        run(3, async |world| purge_before_the_copy(world, copied).await);
    }
}
