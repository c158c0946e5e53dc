//! A branch and its parent share files, and never disturb each other.

use backup::{Branched, Progress};
use client_core::{NewTopic, ProducerRecord};
use wire::Str;
use wire::extensions::ImportRequest;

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
        // Removed segments stay linked while they are in the trash.
        let mut site = world.site("site", 3, &[("trash.retention.ms", "20000")]).await;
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

/// Writes a batch every 100 ms, with timestamps that are ahead of the clock by these times.
async fn write_skewed(world: &World, site: &Site, skews_ms: &[i64]) {
    let producer = site.producer(None);
    for skew_ms in skews_ms {
        world.env.sleep(SECOND / 10).await;
        let timestamp = Some(world.env.clock().wall_ms() + skew_ms);
        let record = ProducerRecord { topic: Str::from("t"), timestamp, ..Default::default() };
        producer.send(record).await.expect("room").settled().await.expect("a delivery");
    }
}

#[test]
fn the_time_of_a_branch_is_that_of_the_brokers() {
    run(5, async |world| {
        let mut site = world.site("site", 3, &[]).await;
        site.create("t", 1, &[]).await;
        let empty_ms = world.env.clock().wall_ms();
        write_skewed(world, &site, &[-60_000, 0, 1_800_000, 0, 0, 0]).await;
        let at_ms = world.env.clock().wall_ms();
        write_skewed(world, &site, &[0, 0, -60_000, 0]).await;
        let check = async |site: &Site, name, at_ms, count: usize, warning: &str| {
            let Branched { records, warnings, .. } = branch(site, "t", name, Some(at_ms)).await;
            assert_eq!(
                (records as usize, site.read(name, 0).await.len()),
                (count, count),
                "{name}"
            );
            assert_eq!(warnings.is_empty(), warning.is_empty(), "{warnings:?}");
            assert!(warnings.concat().contains(warning), "{warnings:?}");
        };
        check(&site, "exact", at_ms, 6, "").await;
        check(&site, "loaded", empty_ms, 1, "were written after that time").await;

        let layout = site.cluster.partitions(&Str::from("t"), false).await.expect("a topic");
        let leader = layout[0].leader_id as usize - 1;
        site.nodes[leader].take().expect("a node").stop().await;
        site.start(&[leader]).await;
        check(&site, "of-a-follower", at_ms, 6, "").await;

        site.hosts.iter().for_each(env::SimNode::kill);
        site.start(&[0, 1, 2]).await;
        check(&site, "forgotten", at_ms, 6, "by their timestamps").await;
        site.admin().delete_records([((Str::from("t"), 0), 2)].into()).await.expect("a deletion");
        check(&site, "deleted", at_ms, 4, "t-0 starts at offset 2").await;
    });
}

#[test]
fn records_that_were_compacted_since_are_reported_and_not_counted() {
    run(6, async |world| {
        let site = world.site("site", 1, &[]).await;
        site.create("t", 1, &[SEGMENTS, ("cleanup.policy", "compact")]).await;
        fill(&site.producer(None), "t", 3, 3, 10).await;
        let at_ms = world.env.clock().wall_ms();
        world.env.sleep(SECOND).await;
        fill(&site.producer(None), "t", 7, 2, RECORD_BYTES).await;
        world.until("it is compacted", async || site.read("t", 0).await.len() < 10).await;
        let branched = branch(&site, "t", "past", Some(at_ms)).await;
        assert_eq!((branched.records, site.read("past", 0).await.len()), (1, 1));
        assert!(branched.warnings.concat().contains("t is compacted"), "{branched:?}");
    });
}

#[test]
fn skipped_offsets_are_replicated_tiered_and_branched() {
    run(7, async |world| {
        let tiered = [
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.storage.url", "sim://store"),
            ("remote.log.manager.task.interval.ms", "500"),
        ];
        let mut site = world.site("site", 3, &tiered).await;
        site.create("t", 1, &[SEGMENTS]).await;
        let topic = Str::from("t");
        for gap in [100_000_000_000_000, 1_000_000_000] {
            let end = site.offset("t", 0, -1).await;
            let layout = &site.cluster.snapshot(None).await.expect("topics").topics[&topic];
            let request = ImportRequest {
                topic: topic.clone(),
                topic_id: layout.id,
                expected_end_offset: end,
                records: records::empty_batch(end + gap),
                timeout_ms: 10_000,
                ..ImportRequest::default()
            };
            site.cluster.import(layout.partitions[0].leader_id, &request).await.expect("an import");
            fill(&site.producer(None), "t", 6, 6, RECORD_BYTES).await;
        }
        let all = site.read("t", 0).await;
        assert_eq!((all.len(), branch(&site, "t", "shared", None).await.records), (12, 12));
        site.hosts.iter().for_each(env::SimNode::kill);
        site.start(&[0, 1, 2]).await;
        assert!(site.read("t", 0).await == all && site.read("shared", 0).await == all);

        site.set("t", "remote.storage.enable", "true").await;
        site.set("t", "local.retention.ms", "1").await;
        world.until("it is tiered", async || site.offset("t", 0, -4).await > all[6].0).await;
        assert_eq!(site.offset("t", 0, -2).await, 0, "a group may have committed this offset");
        assert_eq!(branch(&site, "t", "copied", None).await.records, 12);
        assert!(site.read("t", 0).await == all && site.read("copied", 0).await == all);
    });
}
