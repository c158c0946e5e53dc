//! Committed records are removed from every replica, and never come back.

use client_core::{ConfigChange, Isolation};
use env::SimNode;
use mirror::truncate;
use wire::messages::FetchRequest;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::{Bytes, Str};

use crate::support::*;

const T: Str = Str::from_static("t");

/// Waits until all replicas are in sync, and returns the index of the leader.
async fn settled(site: &Site) -> usize {
    site.cluster.env().sleep(SECOND * 15).await;
    let partitions = async || site.cluster.partitions(&T, false).await;
    let is_whole = async || partitions().await.is_ok_and(|it| it[0].isr_nodes.len() == 3);
    until(site.cluster.env(), "all replicas are in sync", is_whole).await;
    partitions().await.expect("a topic")[0].leader_id as usize - 1
}

async fn truncate_to(site: &Site, end: i64) {
    truncate::run(&site.cluster, &T, LINK, &[(0, end)]).await.expect("a truncation");
}

async fn set_link(site: &Site, link: &str) {
    site.set("t", "mirror.link", link).await;
    site.cluster.env().sleep(SECOND).await;
}

/// The batch that one broker has at an offset.
async fn fetch(site: &Site, broker: i32, fetch_offset: i64) -> Bytes {
    let topic_id = site.cluster.snapshot(None).await.expect("topics").topics[&T].id;
    let partitions =
        vec![FetchPartition { fetch_offset, partition_max_bytes: 1, ..Default::default() }];
    let topics = vec![FetchTopic { topic_id, partitions, ..FetchTopic::default() }];
    let request = FetchRequest { topics, rack_id: "any".into(), ..FetchRequest::default() };
    let call = || async { site.cluster.broker(broker).await?.call(&request).await };
    let response = site.cluster.retrying(call).await.expect("a response");
    let data = &response.responses[0].partitions[0];
    assert_eq!(data.error_code, 0, "broker {broker} at offset {fetch_offset}");
    data.records.as_ref().and_then(|it| it.as_bytes()).cloned().expect("a batch")
}

/// Checks that all replicas have these records, also after they have all crashed.
async fn assert_everywhere(site: &Site, values: &[&str]) {
    for crashes in [false, true] {
        if crashes {
            site.hosts.iter().for_each(SimNode::kill);
            (0..3).for_each(|index| site.start(index));
        }
        settled(site).await;
        assert_eq!(site.values("t").await, values);
        for (offset, ..) in site.read(("t", 0), Isolation::ReadUncommitted).await {
            for broker in [2, 3] {
                assert_eq!(fetch(site, broker, offset).await, fetch(site, 1, offset).await);
            }
        }
    }
}

#[test]
fn all_replicas_truncate_despite_a_crash_or_an_absence() {
    for seed in 0..12 {
        run(seed, async |world| {
            let site = world.site("a", 3, &[("encryption.key.file", "/keys")]).await;
            for host in &site.hosts {
                let key = b"k:1=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
                host.disk().files().write_atomically("/keys", key).expect("a key file");
            }
            site.create("t", 1, &[("encryption.key", "k")][..seed as usize % 2]).await;
            site.write("t", &["a", "b", "lost", "lost"]).await;
            set_link(&site, LINK).await;
            let victim = (settled(&site).await + usize::from(seed % 3 == 0)) % 3;
            let crash = async {
                world.env.sleep(SECOND / 60 * seed as u32).await;
                site.hosts[victim].kill();
            };
            futures_util::future::join(truncate_to(&site, 2), crash).await;
            world.env.sleep(SECOND * 15).await;
            assert_eq!(site.offset(("t", 0), -1).await, 2, "seed {seed}");
            truncate_to(&site, 9).await;
            set_link(&site, "").await;
            site.write("t", &["c", "d", "e"]).await;
            site.start(victim);
            assert_everywhere(&site, &["a", "b", "c", "d", "e"]).await;
        });
    }
}

#[test]
fn a_log_can_end_below_its_old_start() {
    run(1, async |world| {
        let site = world.site("a", 3, &[]).await;
        site.create("t", 1, &[]).await;
        site.write("t", &["old"; 3]).await;
        site.admin().delete_records([((T, 0), 3)].into()).await.expect("a deletion");
        set_link(&site, LINK).await;
        let absent = settled(&site).await;
        site.hosts[absent].kill();
        truncate_to(&site, 1).await;
        site.hosts.iter().for_each(SimNode::power_loss);
        (0..3).filter(|index| *index != absent).for_each(|index| site.start(index));
        world.env.sleep(SECOND * 30).await;
        assert_eq!((site.offset(("t", 0), -2).await, site.offset(("t", 0), -1).await), (1, 1));
        set_link(&site, "").await;
        site.write("t", &["a", "b", "c"]).await;
        set_link(&site, LINK).await;
        site.start(absent);
        assert_everywhere(&site, &["a", "b", "c"]).await;
    });
}

#[test]
fn a_removed_transaction_neither_blocks_nor_hides_later_records() {
    run(2, async |world| {
        let site = world.site("a", 1, &[]).await;
        site.create("t", 1, &[]).await;
        let producer = site.producer(Some("p"));
        producer.init_transactions().await.expect("a producer");
        let begin = async |value| {
            producer.begin_transaction().expect("a transaction");
            write(&producer, ("t", 0), "k", Some(value)).await.expect("a delivery");
        };
        site.write("t", &["a"]).await;
        begin("aborted").await;
        producer.abort_transaction().await.expect("an abort");
        begin("open").await;
        set_link(&site, LINK).await;
        truncate_to(&site, 1).await;
        producer.abort_transaction().await.expect("an abort");
        world.env.sleep(SECOND).await;
        assert_eq!(site.offset(("t", 0), -1).await, 1, "a mirror takes no marker");
        set_link(&site, "").await;
        begin("b").await;
        producer.commit_transaction().await.expect("a commit");
        assert_eq!(site.values("t").await, ["a", "b"]);
    });
}

#[test]
fn only_a_true_prefix_of_a_mirror_is_kept() {
    run(3, async |world| {
        let site = world.site("a", 1, &[]).await;
        site.create("t", 1, &[("cleanup.policy", "compact"), ("segment.ms", "1000")]).await;
        site.write("t", &["a", "b", "a"]).await;
        world.env.sleep(SECOND * 2).await;
        site.write("t", &["c", "d"]).await;
        until(&world.env, "it is compacted", async || site.values("t").await.len() == 4).await;
        let check =
            async |end| truncate::check(&site.cluster, &T, &[(0, end)]).await.expect("a check");
        assert!(check(2).await.is_some_and(|reason| reason.contains("compaction")));
        assert_eq!([check(0).await, check(4).await, check(9).await], [None, None, None]);
        for (link, gate, end) in [("", "", 4), ("other", LINK, 4), (LINK, LINK, 2)] {
            set_link(&site, link).await;
            truncate::run(&site.cluster, &T, gate, &[(0, end)]).await.expect_err(link);
        }
        truncate_to(&site, 4).await;
        assert_eq!(site.values("t").await, ["b", "a", "c"]);
        truncate_to(&site, 0).await;
        assert_eq!(site.read(("t", 0), Isolation::ReadUncommitted).await, []);
    });
}

#[test]
fn an_absent_replica_that_has_compacted_further_fetches_its_log_again() {
    run(4, async |world| {
        let site = world.site("a", 3, &[]).await;
        site.create("t", 1, &[("segment.ms", "1000")]).await;
        site.write("t", &["a", "b", "a"]).await;
        let absent = settled(&site).await;
        site.write("t", &["c"]).await;
        // The other two miss the time in which the topic is compacted.
        for broker in (1..=3).filter(|id| *id != absent + 1) {
            let pause =
                vec![("log.cleaner.backoff.ms".into(), ConfigChange::Set("9999999".into()))];
            site.admin().alter_configs(4, &broker.to_string().into(), pause).await.expect("valid");
        }
        world.env.sleep(SECOND * 2).await;
        site.set("t", "cleanup.policy", "compact").await;
        until(&world.env, "it is compacted", async || site.values("t").await.len() == 3).await;
        site.set("t", "cleanup.policy", "delete").await;
        set_link(&site, LINK).await;
        site.hosts[absent].kill();
        truncate_to(&site, 2).await;
        site.start(absent);
        assert_everywhere(&site, &["a", "b"]).await;
    });
}
