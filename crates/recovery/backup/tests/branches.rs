//! A branch and its parent share files, and never disturb each other.

use backup::{Branched, Progress};
use client_core::NewTopic;
use wire::Str;

use crate::support::*;

const SEGMENTS: (&str, &str) = ("segment.bytes", "1048576");
/// Five fill a segment.
const RECORD_BYTES: usize = 200_000;

async fn branch(site: &Site, parent: &str, name: &str, at_ms: Option<i64>) -> Branched {
    backup::branch(&site.cluster, parent, name, at_ms, &Progress::default())
        .await
        .expect("a branch")
}

fn is_shared(site: &Site, node: usize, replica: &str, base_offset: i64) -> bool {
    let path = format!("/data/{replica}/{base_offset:020}.log");
    site.hosts[node].disk().files().is_hard_linked(path).expect("a segment")
}

#[test]
fn every_replica_shares_the_closed_segments_and_both_topics_go_their_own_way() {
    run(1, async |world| {
        let mut site = world.site("site", 3, &[]).await;
        site.create("orders", 1, &[SEGMENTS]).await;
        let (early, late) = (site.producer(None), site.producer(None));
        fill(&early, "orders", 12, 12, RECORD_BYTES).await;
        let at_ms = world.env.clock().wall_ms();
        world.env.sleep(SECOND).await;
        write(&late, "orders", 0, "late", Some("in the parent")).await;
        let orders = site.read("orders", 0).await;

        let began = world.env.now();
        let branched = branch(&site, "orders", "test", None).await;
        assert!(world.env.now() - began < SECOND, "{:?}", world.env.now() - began);
        assert!(
            branched.shared_bytes > 10 * RECORD_BYTES as u64
                && branched.copied_bytes < 3 * RECORD_BYTES as u64
        );
        assert!((0..3).all(
            |node| is_shared(&site, node, "test-0", 5) && !is_shared(&site, node, "test-0", 10)
        ));
        branch(&site, "orders", "past", Some(at_ms)).await;
        assert!(site.read("test", 0).await == orders && site.read("past", 0).await == orders[..12]);

        // Its first batch here has the sequence number of its last one in the parent.
        let offset = write(&late, "test", 0, "late", Some("in the branch")).await;
        write(&early, "test", 0, "early", Some("in the branch")).await;
        write(&early, "orders", 0, "early", Some("in the parent")).await;
        let (test, orders) = (site.read("test", 0).await, site.read("orders", 0).await);
        assert_eq!((test.len(), orders.len()), (15, 14));
        assert_eq!(test[13], (offset, "late".to_owned(), Some("in the branch".to_owned())));

        site.hosts.iter().for_each(env::SimNode::kill);
        site.start(&[0, 1, 2]).await;
        assert!(site.read("test", 0).await == test && site.read("orders", 0).await == orders);
        site.set("orders", "retention.ms", "1").await;
        world
            .until("retention empties the parent", async || {
                site.offset("orders", 0, -2).await == 14
            })
            .await;
        site.admin()
            .delete_topics(&[Str::from("orders"), Str::from("past")])
            .await
            .expect("a deletion");
        world
            .until("the branch has the files for itself", async || {
                !is_shared(&site, 0, "test-0", 5)
            })
            .await;
        site.hosts.iter().for_each(env::SimNode::power_loss);
        site.start(&[0, 1, 2]).await;
        assert!(site.read("test", 0).await[..10] == test[..10]);
    });
}

#[test]
fn compaction_of_either_leaves_the_other_alone() {
    run(2, async |world| {
        let mut site = world.site("site", 1, &[]).await;
        site.create("table", 1, &[SEGMENTS]).await;
        fill(&site.producer(None), "table", 17, 2, RECORD_BYTES).await;
        let all = site.read("table", 0).await;
        for name in ["compacted", "whole"] {
            branch(&site, "table", name, None).await;
        }
        for name in ["compacted", "table"] {
            site.set(name, "cleanup.policy", "compact").await;
            world.until("it is compacted", async || site.read(name, 0).await.len() < 6).await;
            assert!(site.read("whole", 0).await == all);
        }
        // Its gaps must not be taken for lost records after a crash.
        site.set("table", "cleanup.policy", "delete").await;
        branch(&site, "table", "sparse", None).await;
        site.hosts[0].kill();
        site.start(&[0]).await;
        assert!(site.read("sparse", 0).await == site.read("table", 0).await);
        assert!(site.read("whole", 0).await == all);
    });
}

#[test]
fn a_parent_that_is_truncated_into_a_shared_segment_copies_it_first() {
    run(3, async |world| {
        let mut site = world.site("site", 3, &[("min.insync.replicas", "1")]).await;
        let configs = [SEGMENTS, ("unclean.leader.election.enable", "true")];
        let configs = configs.map(|(key, value)| (Str::from(key), Str::from(value))).into();
        let topic = NewTopic {
            name: Str::from("orders"),
            assignment: vec![vec![1, 2]],
            configs,
            ..NewTopic::default()
        };
        site.admin().create_topics(vec![topic]).await.expect("a topic");
        fill(&site.producer(None), "orders", 2, 2, RECORD_BYTES).await;
        site.nodes[1].take().expect("a node").stop().await;
        fill(&site.producer(None), "orders", 10, 10, RECORD_BYTES).await;
        let before = site.read("orders", 0).await;
        branch(&site, "orders", "test", None).await;
        site.set("test", "unclean.leader.election.enable", "false").await;
        assert!(is_shared(&site, 0, "test-0", 0));

        site.nodes[0].take().expect("a node").stop().await;
        site.start(&[1]).await;
        write(&site.producer(None), "orders", 0, "after", Some("an unclean election")).await;
        site.start(&[0]).await;
        let is_in_sync = async |name| {
            site.cluster
                .partitions(&Str::from(name), false)
                .await
                .is_ok_and(|it| it[0].isr_nodes.len() == 2)
        };
        world
            .until("all replicas follow", async || {
                is_in_sync("orders").await && is_in_sync("test").await
            })
            .await;
        assert_eq!(site.read("orders", 0).await.len(), 3);
        assert!(site.read("test", 0).await == before);
        // The replica that was away has fetched the branch, with its old leader epochs.
        site.nodes[0].take().expect("a node").stop().await;
        assert!(site.read("test", 0).await == before);
    });
}

#[test]
fn what_cannot_be_branched_is_refused_and_leaves_nothing() {
    run(4, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("orders", 2, &[]).await;
        for (parent, name, reason) in [
            ("none", "test", "does not exist"),
            ("orders", "orders", "already exists"),
            ("orders", "../up", "cannot branch"),
        ] {
            let error = backup::branch(&site.cluster, parent, name, None, &Progress::default())
                .await
                .expect_err(name);
            assert!(error.to_string().contains(reason), "{error}");
        }
        assert_eq!(site.admin().list_topics().await.expect("topics").len(), 1);
        assert_eq!(branch(&site, "orders", "empty", Some(0)).await.records, 0);
        assert_eq!(write(&site.producer(None), "empty", 1, "k", Some("v")).await, 0);
    });
}
