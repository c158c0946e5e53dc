//! The way back: what the old source keeps, and what it takes from the cluster that was active last.

use client_core::{CommittedOffset, GroupMetadata};
use mirror::Command;
use system_topics::origin::Event;
use wire::Str;

use crate::support::*;

#[test]
fn the_mirror_of_a_small_source_has_the_replicas_that_its_own_cluster_allows() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 3, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["first"]).await;
        b.mirror(&a).await.in_sync().await;
        let topics = b.cluster.snapshot(None).await.unwrap().topics;
        assert_eq!(topics["t"].partitions[0].replica_nodes.len(), 3);
    });
}

#[test]
fn a_failback_keeps_the_topic_and_gives_out_no_offset_twice() {
    run(1, async |world| {
        let (a, b) = (world.site("a", 3, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[("min.insync.replicas", "3")]).await;
        a.create("dropped", 1, &[]).await;
        a.write("t", &["first"]).await;
        let id = a.cluster.snapshot(None).await.unwrap().topics["t"].id;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        let writer = a.producer(Some("writer"));
        writer.init_transactions().await.unwrap();
        writer.begin_transaction().unwrap();
        write(&writer, ("t", 0), "k", Some("open")).await.unwrap();
        a.write("t", &["x", "y"]).await;
        a.commit("stayed", "t", 4).await;
        b.write("t", &["second"]).await;
        b.delete("dropped").await;
        b.create("new", 1, &[]).await;
        let (plan, saved) = link.reverse(&a, &b).await.unwrap();
        assert!(
            plan.contains("offsets 1 to 3 of t-0") && plan.contains("dropped was deleted"),
            "{plan}"
        );
        assert_eq!(saved, ["x", "y"]);
        a.link().await.command(Command::Promote).await;
        assert!(write(&a.producer(None), ("t", 0), "k", Some("third")).await.unwrap() >= 4);
        assert_eq!(a.values("t").await, ["first", "second", "third"]);
        let topics = a.cluster.snapshot(None).await.unwrap().topics;
        assert_eq!((topics["t"].id, topics["new"].partitions[0].replica_nodes.len()), (id, 3));
        assert_eq!(
            (&*a.setting("t", "min.insync.replicas").await, a.committed("stayed").await),
            ("3", Some(1))
        );
        let again = link.reverse(&a, &b).await.unwrap_err();
        assert!(again.to_string().contains("has taken over again"), "{again}");
    });
}

#[test]
fn a_replay_leaves_out_the_results_of_an_exactly_once_application() {
    run(7, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("orders", 1, &[]).await;
        a.create("ledger", 1, &[]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        for (name, topic) in [("shop", "orders"), ("accountant", "ledger"), ("clerk", "ledger")] {
            let producer = a.producer(Some(name));
            producer.init_transactions().await.unwrap();
            producer.begin_transaction().unwrap();
            write(&producer, (topic, 0), "k", Some(name)).await.unwrap();
            if name == "accountant" {
                let offsets = [((Str::from_static("orders"), 0), CommittedOffset::new(1))].into();
                let group = GroupMetadata::without_member(Str::from_static(name));
                producer.send_offsets_to_transaction(&offsets, &group).await.unwrap();
            }
            producer.commit_transaction().await.unwrap();
        }
        world.env.sleep(SECOND).await;
        assert_eq!(link.reverse(&a, &b).await.unwrap().1, ["clerk", "shop"]);
    });
}

#[test]
fn an_opened_topic_says_which_one_it_continues_and_whether_it_is_complete() {
    run(8, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        let topic = Str::from_static("t");
        let check = async |site: &Site, source: &Site, event: Event| {
            let admin = client_core::Admin::new(&site.cluster);
            let origin = admin.topic_origin(&topic).await.unwrap().expect("an origin");
            let continued = source.cluster.snapshot(None).await.unwrap().topics["t"].id;
            assert_eq!((origin.event, origin.continues), (event, continued.to_string()));
        };
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        check(&b, &a, Event::Failover).await;
        link.reverse(&a, &b).await.unwrap();
        a.link().await.command(Command::Promote).await;
        check(&a, &b, Event::Promotion).await;
    });
}

#[test]
fn the_transactions_of_an_earlier_cluster_fence_no_producer_of_a_later_one() {
    run(6, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        let c = world.site("c", 1, &[]).await;
        // Every cluster allocates the same IDs.
        let commit_with_many_ids = async |site: &Site| {
            for index in 0..20 {
                let writer = site.producer(Some(&format!("writer-{index}")));
                writer.init_transactions().await.unwrap();
                writer.begin_transaction().unwrap();
                write(&writer, ("t", 0), "k", Some(site.cluster_id)).await.unwrap();
                writer.commit_transaction().await.unwrap();
            }
        };
        a.create("t", 1, &[]).await;
        commit_with_many_ids(&a).await;
        b.mirror(&a).await.command(Command::Promote).await;
        c.mirror(&b).await.command(Command::Promote).await;
        commit_with_many_ids(&c).await;
        assert_eq!(c.values("t").await, [["a"; 20], ["c"; 20]].concat());
    });
}

#[test]
fn access_and_offsets_follow_the_cluster_that_was_active_last() {
    run(2, async |world| {
        let (a, b) = (world.site("a", 1, &AUTHORIZER).await, world.site("b", 1, &AUTHORIZER).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a", "b"]).await;
        a.commit("g", "t", 2).await;
        for (site, user) in [(&a, "leaver"), (&a, "both"), (&b, "both")] {
            site.permit(user, "t", true).await;
        }
        let link = b.mirror(&a).await;
        link.command(Command::Promote).await;
        for (site, user, is_allowed) in
            [(&b, "leaver", false), (&b, "both", false), (&b, "new", true), (&a, "late", true)]
        {
            site.permit(user, "t", is_allowed).await;
        }
        b.commit("g", "t", 1).await;
        let (plan, _) = link.reverse(&a, &b).await.unwrap();
        for (verb, user) in
            [("Remove", "leaver"), ("Remove", "both"), ("Add", "new"), ("keeps", "late")]
        {
            assert!(
                plan.contains(&format!("{verb} the ACL ALLOW User:{user} Read on Topic:t")),
                "{plan}"
            );
        }
        a.link().await.command(Command::Promote).await;
        assert_eq!(a.acls().await, ["late t", "new t"]);
        assert_eq!(a.committed("g").await, Some(1));
    });
}

#[test]
fn a_value_that_a_truncated_record_has_replaced_comes_back() {
    run(3, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create(
            "t",
            1,
            &[
                ("cleanup.policy", "compact"),
                ("segment.ms", "100"),
                ("min.cleanable.dirty.ratio", "0"),
            ],
        )
        .await;
        a.create("grown", 1, &[("segment.ms", "777777")]).await;
        a.write("t", &["k"]).await;
        let link = b.mirror(&a).await;
        link.command(Command::Promote).await;
        until(&world.env, "the value is compacted away", async || {
            write(&a.producer(None), ("t", 0), "k", Some("stray")).await.unwrap();
            a.values("t").await[0] == "stray"
        })
        .await;
        a.admin().create_partitions(&"grown".into(), 2, None).await.unwrap();
        write(&a.producer(None), ("grown", 1), "k", Some("beyond")).await.unwrap();
        assert_eq!(link.reverse(&a, &b).await.unwrap().1[0], "beyond");
        a.link().await.command(Command::Promote).await;
        assert_eq!(a.values("t").await, ["k"]);
    });
}

#[test]
fn a_tiered_topic_is_truncated_although_its_surplus_was_uploaded() {
    run(7, async |world| {
        let tiering = [
            ("remote.log.storage.url", "sim://store"),
            ("remote.log.manager.task.interval.ms", "500"),
            ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
            ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
        ];
        let (a, b) = (world.site("a", 1, &tiering).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[("remote.storage.enable", "true"), ("segment.ms", "60000")]).await;
        a.write("t", &["first"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        for _ in 0..2 {
            a.write("t", &["lost"]).await;
            world.env.sleep(SECOND * 61).await;
        }
        assert!(a.store.keys().iter().any(|key| key.ends_with(".log")));
        b.write("t", &["second"]).await;
        let (plan, _) = link.reverse(&a, &b).await.unwrap();
        assert!(!plan.contains("anew"), "{plan}");
        a.link().await.command(Command::Promote).await;
        a.set("t", "local.retention.ms", "1").await;
        // The truncated segment has no remote producer snapshot, so it stays until the next one closes.
        world.env.sleep(SECOND * 61).await;
        a.write("t", &["third"]).await;
        until(&world.env, "it is only remote", async || a.offset(("t", 0), -4).await > 1).await;
        assert_eq!(a.values("t").await, ["first", "second", "third"]);
    });
}

#[test]
fn a_standbys_short_retention_deletes_nothing_in_the_old_source() {
    run(4, async |world| {
        let a = world.site("a", 1, &[]).await;
        let b = world.site("b", 1, &[("log.retention.check.interval.ms", "500")]).await;
        a.create("t", 1, &[]).await;
        a.write("t", &["old"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        b.set("t", "retention.ms", "30000").await;
        until(&world.env, "the record expires", async || b.offset(("t", 0), -2).await == 1).await;
        link.command(Command::Promote).await;
        b.write("t", &["new"]).await;
        link.reverse(&a, &b).await.unwrap();
        a.link().await.command(Command::Promote).await;
        assert_eq!(a.values("t").await, ["old", "new"]);
        assert_eq!(a.setting("t", "retention.ms").await, "604800000");
    });
}

#[test]
fn a_failback_continues_after_records_that_were_processed_and_deleted() {
    run(5, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        let topic = "app-repartition";
        a.create(topic, 1, &[]).await;
        a.write(topic, &["a"]).await;
        let link = b.mirror(&a).await;
        link.command(Command::Promote).await;
        b.write(topic, &["b", "c"]).await;
        b.admin().delete_records([((topic.into(), 0), 2)].into()).await.unwrap();
        link.reverse(&a, &b).await.unwrap();
        a.link().await.in_sync().await;
        assert_eq!(a.values(topic).await, ["c"]);
    });
}

#[test]
fn a_reversal_waits_for_the_session_of_a_dead_consumer_but_rejects_a_live_one() {
    run(6, async |world| {
        let (a, b) = (world.site("a", 1, &[]).await, world.site("b", 1, &[]).await);
        a.create("t", 1, &[]).await;
        a.write("t", &["a"]).await;
        let link = b.mirror(&a).await;
        link.in_sync().await;
        link.command(Command::Failover).await;
        a.write("t", &["lost"]).await;
        a.commit("readers", "t", 2).await;
        let member = a.join("readers", "t").await;
        let rejection = link.reverse(&a, &b).await.unwrap_err().to_string();
        assert!(rejection.contains("group readers of the old source"), "{rejection}");

        a.hosts[0].kill();
        member.abort();
        world.env.sleep(SECOND * 120).await;
        a.start(0);
        a.wait_for_brokers().await;
        link.reverse(&a, &b).await.unwrap();
        assert_eq!(a.committed("readers").await, Some(1));
    });
}
