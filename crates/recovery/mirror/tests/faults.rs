//! Sources that change under a link: nothing diverges silently.

use client_core::Isolation;
use mirror::{Command, Verdict};
use wire::Str;

use crate::support::*;

async fn linked(world: &World, configs: &[(&str, &str)]) -> (Site, Site, Link) {
    let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
    a.create("t", 1, configs).await;
    a.write("t", &["a", "b"]).await;
    let link = b.mirror(&a).await;
    link.in_sync().await;
    (a, b, link)
}

#[test]
fn a_source_that_has_lost_records_stops_the_partition_until_the_mirror_is_deleted() {
    for (seed, later) in [(1, &[][..]), (2, &["x", "y", "z"][..])] {
        run(seed, async |world| {
            let (mut a, b, link) = linked(world, &[]).await;
            // The source comes back with a copy of its directory from now.
            a.hosts[0].kill();
            let files = a.hosts[0].start();
            copy(files.files(), "/data".as_ref(), "/copy".as_ref());
            a.hosts[0].kill();
            a.start(0);
            a.wait_for_brokers().await;
            a.write("t", &["c", "d"]).await;
            link.in_sync().await;
            link.command(Command::Pause).await;
            a.hosts[0].kill();
            a.use_directory("/copy");
            a.start(0);
            a.wait_for_brokers().await;
            a.write("t", later).await;
            link.command(Command::Resume).await;
            link.problem("t-0 has stopped: the source has").await;
            assert_eq!(b.values("t").await, ["a", "b", "c", "d"]);
            assert_eq!(link.verify(&a).await, [Verdict::DiffersAt(2)]);
            b.delete("t").await;
            link.in_sync().await;
            assert_eq!(b.values("t").await, a.values("t").await);
        });
    }
}

#[test]
fn a_reversal_does_not_continue_a_topic_whose_old_source_was_restored() {
    run(13, async |world| {
        let (mut a, b, link) = linked(world, &[]).await;
        a.hosts[0].kill();
        copy(a.hosts[0].start().files(), "/data".as_ref(), "/copy".as_ref());
        a.hosts[0].kill();
        a.start(0);
        a.wait_for_brokers().await;
        a.write("t", &["c"]).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        a.hosts[0].kill();
        a.use_directory("/copy");
        a.start(0);
        a.wait_for_brokers().await;
        a.write("t", &["x"]).await;
        let plan = mirror::Reversal::plan(&link.links, LINK, &a.cluster).await.unwrap();
        assert_eq!(Vec::from_iter(plan.surplus.iter().map(|it| (it.start, it.end))), [(0, 3)]);
        assert_eq!(b.values("t").await, ["a", "b", "c"]);
    });
}

#[test]
fn appends_that_the_mirror_rejects_are_reported_and_sent_again() {
    run(7, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 3, &[]).await);
        a.create("t", 1, &[]).await;
        b.create("t", 1, &[("min.insync.replicas", "3")]).await;
        a.write("t", &["a"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        // No leader changes, so the fetcher stays the same.
        let in_sync = async || {
            let metadata = b.cluster.metadata(Some(&["t".into()])).await.ok()?;
            Some(metadata.topics[0].partitions[0].isr_nodes.clone())
        };
        let follower = in_sync().await.unwrap()[2] as usize - 1;
        b.hosts[follower].kill();
        until(&world.env, "the ISR shrinks", async || {
            in_sync().await.is_some_and(|it| it.len() == 2)
        })
        .await;
        a.write("t", &["b"]).await;
        link.problem("t-0: cannot append").await;
        b.start(follower);
        link.in_sync().await;
        assert_eq!(b.values("t").await, ["a", "b"]);
    });
}

fn copy(files: &env::Files, from: &std::path::Path, to: &std::path::Path) {
    files.create_dir_all(to).expect("the file system works");
    for entry in files.read_dir(from).expect("the file system works") {
        let (from, to) = (from.join(&entry.name), to.join(&entry.name));
        if entry.is_dir {
            copy(files, &from, &to)
        } else {
            files
                .write_atomically(to, &files.read(from).expect("the file system works"))
                .expect("the file system works")
        }
    }
}

#[test]
fn a_topic_that_is_created_again_or_another_cluster_is_not_followed() {
    run(3, async |world| {
        let (mut a, b, link) = linked(world, &[]).await;
        a.delete("t").await;
        link.until(|it| it.not_copied.iter().any(|it| it.contains("gone from the source"))).await;
        a.create("t", 1, &[]).await;
        a.write("t", &["x", "y", "z"]).await;
        link.problem("re-created").await;
        a.commit("g", "t", 1).await;
        assert_eq!(link.until(|it| it.topics[0].is_recreated).await.lag_records, 3);
        world.env.sleep(SECOND * 10).await;
        assert_eq!(b.committed("g").await, None);
        a.hosts[0].kill();
        a.cluster_id = "other";
        a.use_directory("/other");
        a.start(0);
        a.wait_for_brokers().await;
        a.create("t", 1, &[]).await;
        a.write("t", &["x", "y", "z"]).await;
        link.problem("another cluster answers").await;
        assert_eq!(b.values("t").await, ["a", "b"]);
    });
}

#[test]
fn the_mirror_follows_the_log_start_and_reports_what_it_has_missed() {
    run(4, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        let delete = async |offset| {
            a.admin().delete_records([((Str::from("t"), 0), offset)].into()).await.unwrap()
        };
        delete(1).await;
        until(&world.env, "the start moves", async || b.offset(("t", 0), -2).await == 1).await;
        let writer = a.producer(Some("writer"));
        writer.init_transactions().await.unwrap();
        writer.begin_transaction().unwrap();
        write(&writer, ("t", 0), "k", Some("c")).await.unwrap();
        link.in_sync().await;
        link.command(Command::Pause).await;
        writer.commit_transaction().await.unwrap();
        a.write("t", &["d", "e"]).await;
        delete(6).await;
        link.command(Command::Resume).await;
        let loss = "t-0: the source deleted offsets 3 to 5 before they were copied";
        link.problem(loss).await;
        a.write("t", &["f"]).await;
        let report = link.command(Command::Promote).await;
        assert_eq!((report.problems, report.not_copied), (vec![], vec![loss.to_owned()]));
        assert_eq!(
            b.read(("t", 0), Isolation::ReadCommitted).await,
            [(6, "f".to_owned(), Some("f".to_owned()))]
        );
    });
}

#[test]
fn tombstones_that_expire_during_a_pause_have_the_topic_copied_anew() {
    run(5, async |world| {
        let configs = [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "3000"),
            ("segment.ms", "100"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        let (a, b, link) = linked(world, &configs).await;
        link.command(Command::Pause).await;
        write(&a.producer(None), ("t", 0), "a", None).await.unwrap();
        for _ in 0..8 {
            world.env.sleep(SECOND).await;
            a.write("t", &["c"]).await;
        }
        assert!(a.read(("t", 0), Isolation::ReadCommitted).await.iter().all(|row| row.1 != "a"));
        assert_eq!(link.verify(&a).await, [Verdict::KeysDiffer(1)]);
        link.command(Command::Resume).await;
        link.in_sync().await;
        assert_eq!(link.verify(&a).await, [Verdict::Equal]);
        assert_eq!(b.values("t").await[0], "b");
    });
}

#[test]
fn a_topic_without_a_mirror_is_in_every_account_of_what_is_missing() {
    run(9, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        link.command(Command::Pause).await;
        a.create("new", 1, &[]).await;
        a.write("new", &["x", "y", "z"]).await;
        a.write("t", &["c"]).await;
        let note = ["the source's topic new has no mirror (records: 3)"];
        assert_eq!(link.until(|it| it.lag_records == 4).await.not_copied, note);
        a.hosts[0].kill();
        let report = link.command(Command::Failover).await;
        assert_eq!((report.lag_records, &report.not_copied[..]), (4, &note.map(String::from)[..]));
        a.start(0);
        a.wait_for_brokers().await;
        assert_eq!(link.verify(&a).await, [Verdict::Equal, Verdict::NoMirror]);
        let plan = mirror::Reversal::plan(&link.links, LINK, &a.cluster).await.unwrap();
        assert!(plan.skipped[0].contains("topic new of the old source was never mirrored"));
        b.delete("t").await;
        assert_eq!(link.verify(&a).await, [Verdict::NoMirror, Verdict::NoMirror]);
    });
}

#[test]
fn a_local_topic_with_records_is_left_alone_and_holds_up_a_promotion() {
    run(6, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        for site in [&a, &b] {
            site.create("empty", 1, &[]).await;
            site.create("used", 1, &[]).await;
        }
        a.write("empty", &["a"]).await;
        b.write("used", &["b"]).await;
        let link = b.mirror(&a).await;
        link.begin(Command::Promote).await.unwrap();
        link.until(|it| {
            it.waiting_for
                .as_ref()
                .is_some_and(|it| it.contains("used has records in this cluster"))
        })
        .await;
        link.command(Command::Resume).await;
        b.write("used", &["c"]).await;
        a.set("empty", "segment.ms", "777777").await;
        until(&world.env, "settings follow", async || {
            b.setting("empty", "segment.ms").await == "777777"
        })
        .await;
        assert_eq!(b.values("empty").await, ["a"]);
    });
}

#[test]
fn a_broker_that_missed_becoming_leader_still_takes_over() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 3, &[]).await);
        b.mirror(&a).await.in_sync().await;
        // These get no signal, like a broker whose lookup after the signal had a stale answer.
        let (_silent, metadata) = tokio::sync::watch::channel(());
        let secret = || Some("secret".to_owned());
        let services = [1, 2, 3].map(|node_id| {
            let (metadata, secret) = (metadata.clone(), Box::new(secret));
            let host = mirror::Host {
                node_id,
                metadata,
                secret,
                served_topics: vec![],
                topics_in_use: vec![],
            };
            mirror::Service::new(&b.cluster.separate(), host)
        });
        let leader = b.cluster.snapshot(None).await.unwrap().leader(mirror::STATE_TOPIC, 0);
        let leader = leader.unwrap().0 as usize - 1;
        let [one, other] = [1, 2].map(|step| &services[(leader + step) % 3]);
        let taken_over = async {
            world.env.sleep(std::time::Duration::from_secs(10)).await;
            b.hosts[leader].kill();
            until(&world.env, "a broker coordinates", async || {
                let mut text = metrics::Text::default();
                [one, other].iter().for_each(|it| it.write_metrics(&mut text));
                !text.is_empty()
            })
            .await;
        };
        tokio::select! {
            biased;
            () = taken_over => {}
            _ = async { tokio::join!(one.run(), other.run()) } => panic!("the services have ended"),
        }
    });
}

#[test]
fn a_mirror_continues_after_its_source_topic_is_restored() {
    run(3, async |world| {
        let (a, b, link) = linked(world, &[]).await;
        a.delete("t").await;
        let deleted = a.admin().list_trash().await.expect("a list").topics.remove(0);
        a.create("t", 1, &[]).await;
        a.write("t", &["c"]).await;
        link.problem("re-created").await;
        a.admin()
            .restore_topic_appending(deleted.id, &deleted.name, false)
            .await
            .expect("appended");
        link.until(|it| !it.topics[0].is_recreated).await;
        link.in_sync().await;
        assert_eq!(b.values("t").await, ["a", "b", "c"]);
    });
}

#[test]
fn a_mirror_reads_in_its_rack_until_that_follower_is_unreachable() {
    run(1, async |world| {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let source = world.site("a", 3, &[("replica.selector.class", selector)]).await;
        source.create("t", 1, &[]).await;
        source.write("t", &["a"]).await;
        let partitions = source.cluster.partitions(&"t".into(), false).await.expect("a topic");
        let follower = partitions[0].leader_id as usize % 3;
        let rack = format!("a{}", follower + 1);
        let target = world.site("b", 1, &[("broker.rack", rack.as_str())]).await;
        target.mirror(&source).await.in_sync().await;
        world.env.sleep(SECOND * 17).await;
        source.write("t", &["b"]).await;
        world.env.sleep(SECOND * 2).await;
        assert_eq!(target.values("t").await, ["a", "b"]);

        world.sim.network().cut(target.hosts[0].address(), source.hosts[follower].address());
        source.write("t", &["c"]).await;
        world.env.sleep(SECOND * 2).await;
        assert_eq!(target.values("t").await, ["a", "b"], "the leader is not read");
        until(&world.env, "the leader is read", async || target.offset(("t", 0), -1).await == 3)
            .await;
        assert_eq!(target.values("t").await, ["a", "b", "c"]);
    });
}
