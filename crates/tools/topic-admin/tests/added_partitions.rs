//! More partitions are rejected where keys must stay in theirs.

use client_core::{Error, TOPIC_RESOURCE};
use wire::Str;

use crate::support::*;

const GROUP_RESOURCE: i8 = 32;
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const ALLOWED_BY: &str = "key.remapping.enable";

async fn grow(world: &World<'_>, topic: &str, count: i32) -> Result<(), Error> {
    let result = world.admin.create_partitions(&Str::copy_from(topic), count, None).await;
    world.env.sleep(SECOND).await;
    result
}

#[test]
fn a_compacted_topic_with_records_grows_only_with_its_setting_or_as_a_copy() {
    run(3, &[], async |world| {
        world.create("t", 2, &[COMPACT]).await;
        grow(world, "t", 3).await.expect("it has no records");
        world.fill("t", 0..1).await;
        let before = world.topic("t").await;
        assert_rejected(grow(world, "t", 4).await, "`ottla topic repartition t --partitions 4`");
        assert_rejected(grow(world, "t", 4).await, "config set topic t key.remapping.enable=true");
        assert_rejected(grow(world, "t", 3).await, "already has 3");
        assert_eq!(world.topic("t").await, before);

        world.admin.follow_partitions(&"t".into(), 4).await.expect("a copy follows its source");
        world.set(TOPIC_RESOURCE, "t", ALLOWED_BY, "true").await;
        grow(world, "t", 5).await.expect("the setting allows it");
        assert_eq!(world.read("t").await.len(), 5);
    });
}

#[test]
fn a_topic_that_is_compacted_by_default_does_not_grow_while_its_records_are_unknown() {
    run(3, &[("log.cleanup.policy", "compact")], async |world| {
        let assignment = vec![vec![3]];
        let topic = client_core::NewTopic { name: "t".into(), assignment, ..Default::default() };
        world.create_topic(topic).await;
        world.hosts[2].kill();
        world.env.sleep(SECOND * 20).await;
        assert_rejected(grow(world, "t", 2).await, "may have records is unavailable");
    });
}

#[test]
fn a_topic_that_a_queue_reads_in_key_order_does_not_grow() {
    let settings = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    run(1, &settings, async |world| {
        for topic in ["named", "subscribed", "other"] {
            world.create(topic, 1, &[]).await;
        }
        world.set(GROUP_RESOURCE, "jobs", "queue.topics", "named").await;
        grow(world, "named", 2).await.expect("the queue has no key order");
        world.set(GROUP_RESOURCE, "jobs", "queue.order", "key").await;
        assert_rejected(grow(world, "named", 3).await, "queue jobs reads it in key order");

        let offsets = [((Str::from("subscribed"), 0), 0)].into();
        world.admin.alter_share_group_offsets(&"mail".into(), &offsets).await.expect("a group");
        world.set(GROUP_RESOURCE, "mail", "queue.order", "key").await;
        assert_rejected(grow(world, "subscribed", 2).await, "queue mail reads it in key order");

        grow(world, "other", 2).await.expect("no queue reads it");
        world.set(TOPIC_RESOURCE, "named", ALLOWED_BY, "true").await;
        grow(world, "named", 3).await.expect("the setting allows it");
    });
}
