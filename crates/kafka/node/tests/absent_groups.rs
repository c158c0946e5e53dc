//! A group that stays away finds its offsets, a queue's records and a topic's tombstones again.

use std::time::Duration;

use ::feed::GroupFeed;
use client_core::{
    Admin, ClientConfig, Cluster, GroupOffset, Producer, ProducerConfig, ProducerRecord,
};
use env::{Env, SimNode};
use records::batches;
use wire::{Records, Str};

use crate::metrics::metric_sum;
use crate::support::{
    TOPIC, client, create_assigned, create_with, fetch_at, offset_of, on_a_node, on_three_hosts,
    produce, set_config, start_together, start_voter, start_with,
};

const DAY_MS: i64 = 86_400_000;
const GROUP_RESOURCE: i8 = 32;
const FOREVER: (&str, &str) = ("retention.ms", "-1");
const SINGLE_NODE: &[(&str, &str)] = &[
    ("offsets.topic.replication.factor", "1"),
    ("offsets.topic.num.partitions", "2"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
];

struct World<'a> {
    host: &'a SimNode,
    broker: Env,
    env: Env,
    cluster: Cluster,
    admin: Admin,
}

fn with_topic(configs: &[(&'static str, &'static str)], test: impl AsyncFnOnce(World<'_>)) {
    on_a_node(1, async |host, user| {
        host.disk().set_capacity(64 << 20);
        let broker = host.start();
        std::mem::forget(start_with(&broker, SINGLE_NODE).await);
        let env = user.start();
        let cluster = client(&env);
        create_with(&cluster, TOPIC, 1, 1, configs).await;
        test(World { host, broker, env, admin: Admin::new(&cluster), cluster }).await;
    });
}

impl World<'_> {
    async fn sleep(&self, seconds: u64) {
        self.env.sleep(Duration::from_secs(seconds)).await;
    }

    /// Moves the node's clock, and waits for its next check for expired offsets.
    async fn go_to_day(&self, day: i64) {
        self.host.set_clock_skew_ms(day * DAY_MS);
        self.sleep(610).await;
    }

    async fn crash(&mut self) {
        self.host.kill();
        self.broker = self.host.start();
        std::mem::forget(start_with(&self.broker, SINGLE_NODE).await);
        self.sleep(5).await;
    }

    async fn commit(&self, group: &'static str, offset: i64) {
        let offsets = [((TOPIC, 0), GroupOffset::new(offset))].into();
        self.admin.alter_group_offsets(&group.into(), &offsets).await.expect("a commit");
    }

    async fn committed(&self, group: &'static str) -> i64 {
        let offsets = self.admin.group_offsets(&group.into(), Some(&[(TOPIC, 0)])).await;
        offsets.expect("offsets").get(&(TOPIC, 0)).map_or(-1, |it| it.offset)
    }

    async fn listed(&self) -> Vec<String> {
        let groups = self.admin.list_groups(&[], &[]).await.expect("groups");
        groups.iter().map(|it| it.group_id.to_string()).collect()
    }

    /// The groups of a feed after a refresh, each with its number of offsets.
    async fn followed(&self, feed: &mut GroupFeed) -> Vec<String> {
        let snapshot = self.cluster.snapshot(None).await.expect("a snapshot");
        feed.refresh(&snapshot, &|_| true, self.env.now() + Duration::from_secs(5)).await;
        assert!(feed.failure().is_none(), "{:?}", feed.failure());
        feed.groups().iter().map(|(id, it)| format!("{id} {}", it.offsets.len())).collect()
    }

    async fn lag(&self) -> u64 {
        self.sleep(60).await;
        metric_sum(&self.broker, "kafka_consumergroup_lag{").await
    }

    async fn write(&self, key: &str, value: Option<&str>) {
        let record = ProducerRecord {
            topic: TOPIC,
            partition: Some(0),
            key: Some(key.to_owned().into()),
            value: value.map(|it| it.to_owned().into()),
            headers: Vec::new(),
            timestamp: Some(self.broker.clock().wall_ms()),
        };
        let producer = Producer::new(&self.cluster, ProducerConfig::default());
        producer.send(record).await.expect("accepted").settled().await.expect("delivered");
    }

    /// Writes four records. With a short `segment.ms`, that makes a compacted topic due.
    async fn fill_segments(&self) {
        for _ in 0..4 {
            self.write("filler", Some(&"x".repeat(1_000))).await;
            self.sleep(20).await;
        }
    }

    /// The offsets of the tombstones.
    async fn tombstones(&self) -> Vec<i64> {
        let end = offset_of(&self.cluster, -1).await;
        let mut offset = 0;
        let mut found = Vec::new();
        while offset < end {
            let data = fetch_at(&self.cluster, offset).await;
            let bytes = data.records.as_ref().and_then(Records::as_bytes).expect("records").clone();
            for batch in batches(&bytes).map(|it| it.expect("a batch")) {
                // Each batch has one record, and only that of a tombstone gets a delete horizon.
                if batch.delete_horizon_ms().is_some() && batch.record_count() == Some(1) {
                    found.push(batch.last_offset());
                }
                offset = batch.next_offset();
            }
        }
        found
    }

    /// Sets the start offset of a share group.
    async fn finish_before(&self, group: &'static str, offset: i64) {
        let (group, finished) = (Str::from(group), [((TOPIC, 0), offset)].into());
        let alter = || self.admin.alter_share_group_offsets(&group, &finished);
        self.cluster.retrying(alter).await.expect("a share group");
    }

    /// Makes `jobs` a queue that trims the topic, and has finished its four records.
    async fn finish_queue(&self) {
        self.fill_segments().await;
        self.finish_before("jobs", 4).await;
        set_config(&self.cluster, GROUP_RESOURCE, "jobs", "queue.topics", "t").await;
        set_config(&self.cluster, GROUP_RESOURCE, "jobs", "queue.trim.enable", "true").await;
    }

    async fn start_after_trimming(&self) -> i64 {
        self.sleep(45).await;
        let found = self.admin.list_offsets([((TOPIC, 0), -2)].into(), false).await;
        found.expect("a response")[&(TOPIC, 0)].as_ref().expect("an offset").offset
    }
}

#[test]
fn a_monthly_group_leaves_the_lists_and_finds_its_offset_after_a_crash() {
    with_topic(&[FOREVER], async |mut world| {
        for _ in 0..4 {
            produce(&world.cluster, "record").await;
        }
        world.commit("monthly", 1).await;
        let mut feed = GroupFeed::new(&world.cluster);
        assert_eq!(world.followed(&mut feed).await, ["monthly 1"]);
        assert_eq!(world.lag().await, 3);

        world.go_to_day(30).await;
        for _ in 0..2 {
            assert_eq!(world.committed("monthly").await, 1);
            assert_eq!(world.listed().await, [""; 0]);
            assert_eq!(world.followed(&mut feed).await, [""; 0]);
            assert_eq!(world.lag().await, 0);
            world.crash().await;
        }

        assert_eq!(world.followed(&mut feed).await, [""; 0]);
        world.commit("monthly", 2).await;
        assert_eq!(world.listed().await, ["monthly"]);
        assert_eq!(world.followed(&mut feed).await, ["monthly 1"]);
        assert_eq!(world.lag().await, 2);
    });
}

#[test]
fn expired_offsets_that_somebody_deleted_never_return() {
    with_topic(&[FOREVER], async |mut world| {
        for group in ["deleted", "reset", "kept"] {
            world.commit(group, 0).await;
        }
        world.go_to_day(8).await;
        world.admin.delete_group(&"deleted".into()).await.expect("a deletion");
        world.admin.delete_group_offsets(&"reset".into(), &[(TOPIC, 0)]).await.expect("a deletion");
        world.crash().await;
        for (group, offset) in [("deleted", -1), ("reset", -1), ("kept", 0)] {
            assert_eq!(world.committed(group).await, offset, "{group}");
        }
        world.admin.delete_topics(&[TOPIC]).await.expect("a deletion");
        create_with(&world.cluster, TOPIC, 1, 1, &[]).await;
        world.sleep(5).await;
        assert_eq!(world.committed("kept").await, -1);
    });
}

#[test]
fn trimming_waits_for_a_group_until_it_expires() {
    with_topic(&[FOREVER], async |world| {
        world.commit("audit", 1).await;
        world.commit("fast", 4).await;
        world.finish_queue().await;
        assert_eq!(world.start_after_trimming().await, 1);
        world.commit("audit", 3).await;
        assert_eq!(world.start_after_trimming().await, 3);
        world.go_to_day(8).await;
        assert_eq!(world.start_after_trimming().await, 4);
    });
}

#[test]
fn trimming_follows_the_start_offset_of_another_share_group() {
    with_topic(&[FOREVER], async |world| {
        world.finish_before("audit", 0).await;
        world.finish_queue().await;
        for offset in [0, 3, 4] {
            world.finish_before("audit", offset).await;
            assert_eq!(world.start_after_trimming().await, offset);
        }
    });
}

#[test]
fn trimming_waits_for_no_group_when_the_disk_is_low_on_space() {
    with_topic(&[FOREVER, ("segment.ms", "1000")], async |world| {
        world.commit("audit", 0).await;
        world.finish_queue().await;
        assert_eq!(world.start_after_trimming().await, 0);
        let files = world.broker.files();
        let free = files.free_space(std::path::Path::new("/data")).expect("a size") as usize;
        files.write_atomically("/other", &vec![0; free - (2 << 20)]).expect("space");
        world.sleep(300).await;
        assert_eq!(world.start_after_trimming().await, 4);
    });
}

#[test]
fn groups_of_other_coordinators_hold_trimming_and_keep_their_offsets_in_a_failover() {
    const GROUPS: [&str; 3] = ["a", "b", "c"];
    on_three_hosts(1, async |hosts, user| {
        let settings = [("offsets.topic.num.partitions", "3"), SINGLE_NODE[4]];
        let start = |env: Env, id| async move { start_voter(&env, id, &settings).await };
        let _nodes = start_together(hosts, start).await;
        let env = user.start();
        let cluster = Cluster::new(&env, ClientConfig::new("n1:9092", "test").expect("an address"));
        create_assigned(&cluster, TOPIC, &[1]).await;
        let admin = Admin::new(&cluster);
        let world = World { host: &hosts[0], broker: env.clone(), env, admin, cluster };
        world.sleep(1).await;
        for (offset, group) in (0..).zip(GROUPS) {
            world.commit(group, offset).await;
        }
        world.finish_queue().await;
        for (offset, group) in (0..).zip(GROUPS) {
            assert_eq!(world.start_after_trimming().await, offset);
            world.commit(group, 3).await;
        }

        hosts.iter().for_each(|host| host.set_clock_skew_ms(30 * DAY_MS));
        world.go_to_day(30).await;
        assert_eq!(world.start_after_trimming().await, 4);
        hosts[2].kill();
        world.sleep(30).await;
        assert_eq!(world.listed().await, ["jobs"]);
        for group in GROUPS {
            assert_eq!(world.committed(group).await, 3);
        }
    });
}

const COMPACTED: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("segment.ms", "1000")];

/// Writes the tombstones 0 and 1, of which a group reads the first.
async fn write_tombstones(world: &World<'_>) {
    world.write("read", None).await;
    world.write("unread", None).await;
    world.commit("monthly", 1).await;
    world.fill_segments().await;
    assert_eq!(world.tombstones().await, [0, 1]);
}

#[test]
fn a_tombstone_waits_35_days_for_a_group_that_has_not_read_it() {
    with_topic(&COMPACTED, async |world| {
        write_tombstones(&world).await;
        for (day, expected) in [(2, &[1][..]), (35, &[1]), (37, &[])] {
            world.go_to_day(day).await;
            world.fill_segments().await;
            assert_eq!(world.tombstones().await, expected, "day {day}");
        }
    });
}

#[test]
fn a_tombstone_waits_for_no_share_group_that_has_finished_it() {
    with_topic(&COMPACTED, async |world| {
        write_tombstones(&world).await;
        world.admin.delete_group(&"monthly".into()).await.expect("a deletion");
        world.finish_before("workers", 1).await;
        world.go_to_day(2).await;
        world.fill_segments().await;
        assert_eq!(world.tombstones().await, [1]);
    });
}

#[test]
fn an_explicit_delete_retention_waits_for_no_group() {
    with_topic(&[COMPACTED[0], COMPACTED[1], ("delete.retention.ms", "86400000")], async |world| {
        write_tombstones(&world).await;
        world.go_to_day(2).await;
        world.fill_segments().await;
        assert_eq!(world.tombstones().await, [0; 0]);
    });
}

/// Commits offset 1 of four segments, and checks the log start on these days.
fn assert_starts(group: &'static str, metadata: &'static str, starts: [(i64, i64); 2]) {
    with_topic(&[("segment.ms", "1000")], async |world| {
        world.fill_segments().await;
        let offset = GroupOffset { metadata: metadata.into(), ..GroupOffset::new(1) };
        let offsets = [((TOPIC, 0), offset)].into();
        world.admin.alter_group_offsets(&group.into(), &offsets).await.expect("a commit");
        for (day, start) in starts {
            world.go_to_day(day).await;
            assert_eq!(offset_of(&world.cluster, -2).await, start, "{group} on day {day}");
        }
    });
}

#[test]
fn retention_waits_for_a_sink_or_a_query_for_one_more_period() {
    assert_starts("connect-archive", "ottla-checkpoint topic=A", [(13, 1), (15, 4)]);
    assert_starts("_confluent-ksql-default_query_MV_V_1", "", [(13, 1), (15, 4)]);
}

#[test]
fn retention_waits_for_no_group_that_is_only_named_like_a_sink() {
    assert_starts("connect-archive", "", [(6, 0), (8, 4)]);
}
