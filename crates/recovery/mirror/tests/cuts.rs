//! Failovers to an exact cut. The tests play a query that counts the records of `in`.

use client_core::{CommittedOffset, GroupMetadata, GroupOffset, Isolation, Producer};
use job_status::{Endpoint, JobStatus, Repeats};
use mirror::{Command, LinkOptions, RemovedRecords, SavedRecord, Scope};
use system_topics::commit_metadata::{INCONSISTENT, INEXACT, PRODUCER, starting_at, with_entry};

use crate::support::*;

const COMMANDS: &str = "_confluent-ksql-default__command_topic";
const GROUP: &str = "_confluent-ksql-default_query_N_1";
const CHANGELOG: &str = "_confluent-ksql-default_query_N_1-counts-changelog";
const COMPACTED: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];

async fn writer(site: &Site, id: &str) -> Producer {
    let producer = site.producer(Some(id));
    producer.init_transactions().await.expect("a producer");
    producer.begin_transaction().expect("a transaction");
    producer
}

async fn count(site: &Site, number: i64) {
    let (query, text) = (writer(site, "query").await, number.to_string());
    for topic in [CHANGELOG, "out"] {
        write(&query, (topic, 0), "k", Some(&text)).await.expect("a delivery");
    }
    query.commit_transaction().await.expect("a commit");
    let metadata = with_entry(&starting_at(0), PRODUCER, query.producer_id().expect("an ID"));
    let offset = GroupOffset { metadata: metadata.into(), ..GroupOffset::new(number) };
    let offsets = [(("in".into(), 0), offset)].into();
    site.admin().alter_group_offsets(&GROUP.into(), &offsets).await.expect("a commit");
    site.cluster.env().sleep(SECOND).await;
}

/// The query has counted one of two records. The link copies 20 kB per second.
async fn standby(world: &World, repeats: Repeats) -> (Site, Site, Link) {
    let a = world.site("a", 1, &[("log.cleaner.backoff.ms", "9999999")]).await;
    let b = world.site("b", 1, &[]).await;
    for topic in [COMMANDS, "in", "out", "bulk", "ledger"] {
        a.create(topic, 1, &[]).await;
    }
    a.create(CHANGELOG, 1, &COMPACTED).await;
    a.jobs.lock().push(JobStatus {
        name: "N".to_owned(),
        repeats: Some(repeats),
        reads: vec![Endpoint::Topic("in".to_owned()), Endpoint::Group(GROUP.to_owned())],
        writes: vec![Endpoint::Topic("out".to_owned())],
        ..JobStatus::default()
    });
    a.write("in", &["a", "b"]).await;
    count(&a, 1).await;
    let options = LinkOptions { throttle: Some(20_000), ..LinkOptions::default() };
    let link = b.mirror_with(&a, options).await;
    link.until(|it| it.cut_ms.is_some()).await;
    (a, b, link)
}

#[test]
fn a_query_goes_back_to_a_cut_that_was_stored_in_increments() {
    run(1, async |world| {
        let (a, b, link) = standby(world, Repeats::Nothing).await;
        // With their metadata, these offsets are too large for one record.
        let offset = GroupOffset { metadata: "m".repeat(4_000).into(), ..GroupOffset::new(0) };
        let offsets = [(("ledger".into(), 0), offset)].into();
        for number in 0..300 {
            let group = format!("idle-{number}").into();
            a.admin().alter_group_offsets(&group, &offsets).await.expect("a commit");
        }
        for number in 2..5 {
            a.write("in", &["c"]).await;
            count(&a, number).await;
            let counted_ms = world.env.clock().wall_ms();
            link.until(|it| it.cut_ms > Some(counted_ms)).await;
        }
        fall_behind(&a).await;
        count(&a, 5).await;
        world.env.sleep(SECOND * 5).await;
        assert_eq!(b.values("out").await, ["1", "2", "3", "4", "5"]);
        b.hosts[0].kill();
        b.start(0);
        link.begin(Command::Failover).await.unwrap();
        let report = link.until(|it| it.phase.has_ended()).await;
        assert!(report.inexact.is_empty(), "{report:?}");
        assert_eq!(b.values("out").await, ["1", "2", "3", "4"]);
        assert_eq!(b.committed(GROUP).await, Some(4));
    });
}

/// The mirror gets what is written next, but reaches no later cut for 25 s.
async fn fall_behind(site: &Site) {
    site.write("bulk", &["x".repeat(5_000).as_str(); 100]).await;
}

#[test]
fn a_query_goes_back_despite_compaction_and_a_crash_and_the_failback_is_exact() {
    for seed in 0..5 {
        run(seed, async |world| {
            let (a, b, link) = standby(world, Repeats::Nothing).await;
            fall_behind(&a).await;
            a.write("in", &["c"]).await;
            count(&a, 2).await;
            count(&a, 3).await;
            world.env.sleep(SECOND * 10).await;
            assert_eq!(b.values("out").await, ["1", "2", "3"]);
            let read_up_to = b.offset(("out", 0), -1).await;
            link.begin(Command::Failover).await.unwrap();
            world.env.sleep(SECOND / 8 * seed as u32).await;
            b.hosts[0].kill();
            b.start(0);
            let report = link.until(|it| it.phase.has_ended()).await;
            assert!(report.inexact.is_empty(), "{report:?}");
            assert_eq!(b.values("in").await, ["a", "b", "c"]);
            assert_eq!([b.values(CHANGELOG).await, b.values("out").await], [["1"]; 2]);
            assert_eq!(b.committed(GROUP).await, Some(1));

            count(&b, 2).await;
            assert!(b.read(("out", 0), Isolation::ReadCommitted).await[1].0 >= read_up_to);
            let (_, replayed) = link.reverse(&a, &b).await.unwrap();
            assert!(replayed.iter().all(|it| it.starts_with(b"x")), "results are replayed");
            a.link().await.command(Command::Promote).await;
            assert_eq!(a.values("out").await, ["1", "2"]);
            assert_eq!(a.values(CHANGELOG).await.last().unwrap(), "2");
            assert_eq!(a.committed(GROUP).await, Some(2));
        });
    }
}

#[test]
fn a_mirror_is_compacted_below_its_cut() {
    run(1, async |world| {
        let (a, b, _link) = standby(world, Repeats::Nothing).await;
        count(&a, 2).await;
        a.write(CHANGELOG, &["other"]).await;
        until(&world.env, "it is compacted", async || b.values(CHANGELOG).await[0] == "2").await;
    });
}

#[test]
fn a_cut_that_a_query_missed_replaces_an_exact_one_only_after_two_minutes() {
    for (seconds, is_exact) in [(30, true), (180, false)] {
        run(2, async |world| {
            let (a, b, link) = standby(world, Repeats::Rows).await;
            // It never comes to a barrier, so it is exact only while it is idle.
            count(&a, 2).await;
            world.env.sleep(SECOND * 15).await;
            a.write("in", &["c"]).await;
            world.env.sleep(SECOND * seconds).await;
            let notes = link.until(|_| true).await.inexact.concat();
            let expected = if is_exact { "cut was not stored" } else { "N missed the cut" };
            assert!(notes.contains(expected), "{notes}");
            a.hosts[0].kill();
            let report = link.command(Command::Failover).await;
            assert_eq!(report.inexact.is_empty(), is_exact, "{report:?}");
            assert_eq!(b.values("in").await, ["a", "b", "c"]);
            assert_eq!(b.committed(GROUP).await, Some(2));
        });
    }
}

#[test]
fn a_query_that_had_not_committed_at_the_cut_fails_if_it_has_state() {
    run(2, async |world| {
        let (a, b, link) = standby(world, Repeats::Rows).await;
        let group = Endpoint::Group(GROUP.replace("N_1", "BELOW_2"));
        a.jobs.lock().push(JobStatus {
            name: "BELOW".to_owned(),
            repeats: Some(Repeats::Nothing),
            reads: vec![Endpoint::Topic("out".to_owned()), group],
            ..JobStatus::default()
        });
        let stateless = GROUP.replace("N_1", "COPY_3");
        a.jobs.lock().push(JobStatus {
            name: "COPY".to_owned(),
            repeats: Some(Repeats::Rows),
            reads: vec![Endpoint::Topic("in".to_owned()), Endpoint::Group(stateless.clone())],
            ..JobStatus::default()
        });
        let offsets = [(("in".into(), 0), GroupOffset::new(1))].into();
        a.admin().alter_group_offsets(&stateless.clone().into(), &offsets).await.unwrap();
        a.write("in", &["c"]).await;
        world.env.sleep(SECOND * 180).await;
        a.hosts[0].kill();
        let notes = link.command(Command::Failover).await.inexact.concat();
        assert!(notes.contains("N fails") && notes.contains("COPY can repeat results"), "{notes}");
        assert!(notes.contains("BELOW can repeat results"), "{notes}");
        let offsets = b.admin().group_offsets(&GROUP.into(), None).await.unwrap();
        let committed = offsets.into_values().next().unwrap();
        assert_eq!((committed.offset, committed.metadata.as_str()), (1, INCONSISTENT));
        let offsets = b.admin().group_offsets(&stateless.into(), None).await.unwrap();
        let committed = offsets.into_values().next().unwrap();
        assert_eq!(with_entry(&committed.metadata, INEXACT, 1), committed.metadata.as_str());
        assert_eq!(committed.offset, 1);
        assert_eq!(b.values(CHANGELOG).await, ["1"]);
    });
}

#[test]
fn a_query_whose_state_cannot_go_back_fails() {
    run(2, async |world| {
        let (a, b, link) = standby(world, Repeats::Nothing).await;
        a.hosts[0].kill();
        world.env.sleep(SECOND).await;
        b.set(CHANGELOG, "mirror.link", "other").await;
        world.env.sleep(SECOND).await;
        let notes = link.command(Command::Failover).await.inexact.concat();
        assert!(notes.contains("N fails") && notes.contains("cannot go back"), "{notes}");
        let offsets = b.admin().group_offsets(&GROUP.into(), None).await.unwrap();
        assert_eq!(offsets.into_values().next().unwrap().metadata.as_str(), INCONSISTENT);
    });
}

#[test]
fn an_output_goes_back_with_the_transaction_of_an_application() {
    for is_open_at_cut in [false, true] {
        run(3, async |world| {
            let (a, b, link) = standby(world, Repeats::Nothing).await;
            let application = writer(&a, "application").await;
            if !is_open_at_cut {
                fall_behind(&a).await;
            }
            write(&application, ("out", 0), "k", Some("inserted")).await.unwrap();
            if is_open_at_cut {
                world.env.sleep(SECOND * 15).await;
                fall_behind(&a).await;
            }
            application.commit_transaction().await.unwrap();
            world.env.sleep(SECOND * 10).await;
            let report = link.command(Command::Failover).await;
            let removed = "the records after the cut (1)";
            assert!(report.not_copied.concat().contains(removed), "{report:?}");
            assert!(report.inexact.is_empty(), "{report:?}");
            assert_eq!(b.values("out").await, ["1"]);
        });
    }
}

/// Writes a result, and commits the offset of its input in the same transaction.
async fn book(site: &Site, value: &str, offset: i64) {
    let application = writer(site, "accountant").await;
    write(&application, ("ledger", 0), "k", Some(value)).await.expect("a delivery");
    let offsets = [(("in".into(), 0), CommittedOffset::new(offset))].into();
    let group = GroupMetadata::without_member("accountant".into());
    application.send_offsets_to_transaction(&offsets, &group).await.expect("offsets");
    application.commit_transaction().await.expect("a commit");
}

#[test]
fn a_failover_tears_no_transaction_and_keeps_what_it_removes_despite_a_crash() {
    for seed in 0..4 {
        run(seed, async |world| {
            let (a, b, link) = standby(world, Repeats::Nothing).await;
            book(&a, "result of a", 1).await;
            world.env.sleep(SECOND * 15).await;
            fall_behind(&a).await;
            let shop = writer(&a, "shop").await;
            for topic in ["ledger", "bulk"] {
                write(&shop, (topic, 0), "k", Some("order")).await.unwrap();
            }
            shop.commit_transaction().await.unwrap();
            book(&a, "result of b", 2).await;
            a.write("in", &["c"]).await;
            world.env.sleep(SECOND * 10).await;
            a.hosts[0].kill();
            assert_eq!(b.values("ledger").await, ["result of a", "order", "result of b"]);

            let plan = link.links.plan(LINK, Command::Failover, &Scope::default()).await.unwrap();
            assert!(plan.steps.concat().contains("after it: ledger."), "{plan:?}");
            assert!(plan.loss.unwrap().contains("removes 2 records"));
            link.begin(Command::Failover).await.unwrap();
            if seed > 0 {
                let is_created = async || removed_topic(&b).await.is_some();
                while !is_created().await {
                    world.env.sleep(SECOND / 200).await;
                }
                world.env.sleep(SECOND / 50 * (seed as u32 - 1)).await;
                b.hosts[0].kill();
                b.start(0);
            }
            let report = link.until(|it| it.phase.has_ended()).await;
            assert!(report.inexact.is_empty(), "{report:?}");
            assert_eq!(b.values("ledger").await, ["result of a"]);
            assert!(!b.values("bulk").await.contains(&"order".to_owned()));
            assert_eq!(b.values("in").await, ["a", "b", "c"]);
            assert_eq!(b.committed("accountant").await, Some(1));
            let topic = removed_topic(&b).await.unwrap();
            let advice = format!("(2); to write them again: ottla mirror replay {topic}");
            assert!(report.not_copied.concat().contains(&advice), "{report:?}");
            let mut removed = RemovedRecords::open(&b.cluster, &topic).await.unwrap();
            let mut kinds = Vec::new();
            while let Some(line) = removed.next_line().await.unwrap() {
                let saved: SavedRecord = serde_json::from_str(&line).unwrap();
                kinds.push((saved.is_result(), saved.is_uncertain()));
            }
            assert_eq!(kinds, [(false, false), (true, false)]);

            // The failback saves only the part of the order that the mirror never had.
            a.start(0);
            a.wait_for_brokers().await;
            let (_, mut replayed) = link.reverse(&a, &b).await.unwrap();
            replayed.retain(|it| !it.starts_with(b"x"));
            assert_eq!(replayed, ["order"]);
        });
    }
}

async fn removed_topic(site: &Site) -> Option<String> {
    let topics = site.cluster.snapshot(None).await.expect("the topics").topics;
    topics.keys().map(ToString::to_string).find(|it| RemovedRecords::is_topic(it))
}

#[test]
fn the_removed_records_get_an_acl_where_a_topic_without_one_is_open() {
    run(8, async |world| {
        let (a, mut b, link) = standby(world, Repeats::Nothing).await;
        b.restart_with(&[AUTHORIZER[0], AUTHORIZER[1], ("allow.everyone.if.no.acl.found", "true")])
            .await;
        fall_behind(&a).await;
        book(&a, "result of a", 1).await;
        world.env.sleep(SECOND * 10).await;
        link.command(Command::Failover).await;
        let topic = removed_topic(&b).await.unwrap();
        assert_eq!(b.acls().await, [format!("* {topic}")]);
    });
}

#[test]
fn a_lost_result_is_uncertain_if_its_group_was_not_copied() {
    for is_copied in [true, false] {
        run(7, async |world| {
            let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
            for topic in ["in", "ledger"] {
                a.create(topic, 1, &[]).await;
            }
            a.write("in", &["a"]).await;
            let mut options = LinkOptions::default();
            options.groups.exclude.extend((!is_copied).then(|| "accountant".to_owned()));
            let link = b.mirror_with(&a, options).await;
            link.in_sync().await;
            link.command(Command::Failover).await;
            book(&a, "result of a", 1).await;
            let mut uncertain = Vec::new();
            let mut save = |record: Option<&SavedRecord>| {
                uncertain.extend(record.filter(|it| it.is_result()).map(SavedRecord::is_uncertain));
                Ok(())
            };
            let plan = mirror::Reversal::plan(&link.links, LINK, &a.cluster).await.unwrap();
            plan.execute(&link.links, &b.source(), &mut save).await.unwrap();
            assert_eq!(uncertain, [!is_copied]);
        });
    }
}

#[test]
fn an_output_keeps_the_records_of_another_producer() {
    run(3, async |world| {
        let (a, b, link) = standby(world, Repeats::Nothing).await;
        fall_behind(&a).await;
        a.write("out", &["inserted"]).await;
        world.env.sleep(SECOND * 10).await;
        let notes = link.command(Command::Failover).await.inexact.concat();
        assert!(notes.contains("topic out does not go back"), "{notes}");
        assert_eq!(b.values("out").await, ["1", "inserted"]);
    });
}

#[test]
fn a_cut_of_all_topics_and_its_failback_save_each_record_once() {
    run(4, async |world| {
        let (a, b, link) = standby(world, Repeats::Nothing).await;
        let (early, late) = (writer(&a, "early").await, writer(&a, "late").await);
        write(&early, ("ledger", 0), "k", Some("open at the cut")).await.unwrap();
        a.write("ledger", &["kept"]).await;
        world.env.sleep(SECOND * 15).await;
        fall_behind(&a).await;
        early.commit_transaction().await.unwrap();
        write(&late, ("ledger", 0), "k", Some("open at the failover")).await.unwrap();
        a.write("ledger", &["plain"]).await;
        a.write("out", &["inserted"]).await;
        count(&a, 2).await;
        world.env.sleep(SECOND * 10).await;

        let is_full = || std::io::Error::other("the disk is full");
        link.links.cut_all_topics(LINK, false, &mut |_| Err(is_full())).await.unwrap_err();
        link.problem("not saved yet").await;
        let mut saved = Vec::<bytes::Bytes>::new();
        let mut save = |record: Option<&SavedRecord>| {
            let replayed = record.filter(|it| it.skip_reason().is_none()).cloned();
            saved.extend(replayed.and_then(|it| it.into_record().ok()?.value));
            Ok(())
        };
        link.links.cut_all_topics(LINK, false, &mut save).await.unwrap();
        assert!(!link.links.report(LINK).unwrap().problems.concat().contains("not saved yet"));
        assert!(link.until(|it| it.phase.has_ended()).await.problems.is_empty());
        assert_eq!(b.values("ledger").await, ["kept"]);

        late.commit_transaction().await.unwrap();
        saved.extend(link.reverse(&a, &b).await.unwrap().1);
        saved.retain(|it| !it.starts_with(b"x"));
        assert_eq!(saved, ["open at the cut", "plain", "inserted", "open at the failover"]);
    });
}

#[test]
fn a_share_group_gets_the_records_again_whose_results_a_cut_of_all_topics_removes() {
    run(4, async |world| {
        let (a, b, link) = standby(world, Repeats::Rows).await;
        count(&a, 2).await;
        let workers = "workers".into();
        let acknowledge = async |end: i64| {
            let starts = [(("in".into(), 0), end)].into();
            a.admin().alter_share_group_offsets(&workers, &starts).await.expect("a start");
        };
        let start = async || {
            let offsets = b.admin().share_group_offsets(&workers).await.ok()?;
            Some(offsets.into_values().next()??.start_offset)
        };
        a.write("ledger", &["result of a"]).await;
        acknowledge(1).await;
        world.env.sleep(SECOND * 15).await;
        // The query misses the next cuts, so this one stays while the link goes on copying.
        a.write("in", &["c"]).await;
        world.env.sleep(SECOND * 5).await;
        a.write("ledger", &["result of b"]).await;
        acknowledge(2).await;
        until(&world.env, "the acknowledgement is copied", async || start().await == Some(2)).await;

        link.links.cut_all_topics(LINK, false, &mut |_| Ok(())).await.unwrap();
        link.until(|it| it.phase.has_ended()).await;
        assert_eq!(b.values("ledger").await, ["result of a"]);
        assert_eq!(start().await, Some(1));
    });
}

#[test]
fn a_failover_without_a_cut_says_so() {
    run(5, async |world| {
        let (a, _b, link) = standby(world, Repeats::Nothing).await;
        let options = LinkOptions { services: false, ..LinkOptions::default() };
        link.links.update(LINK, None, options).await.unwrap();
        link.until(|it| it.inexact.concat().contains("needs a standby")).await;
        a.hosts[0].kill();
        link.links.plan_cut_of_all_topics(LINK, false).unwrap_err();
        assert!(link.command(Command::Failover).await.inexact[0].contains("no exact cut"));
    });
}

#[test]
fn a_failback_names_the_brokers_whose_jobs_are_unknown() {
    run(1, async |world| {
        let (a, b, link) = standby(world, Repeats::Nothing).await;
        link.command(Command::Failover).await;
        b.jobs.lock().push(JobStatus { name: "incomplete".to_owned(), ..JobStatus::default() });
        let (plan, _) = link.reverse(&a, &b).await.unwrap();
        assert!(plan.contains("the jobs of broker 1 are unknown"), "{plan}");
    });
}
