//! Tells a reset by an unknown tool from the commit of a consumer that assigns itself partitions.

use client_core::{Admin, Consumer, ConsumerConfig};
use wire::messages::OffsetFetchRequest;
use wire::messages::offset_fetch_request::OffsetFetchRequestTopic;

use super::World;
use super::accidents::{begin_period, commit, delete, has, offset_of, plan_of_period, rdkafka};
use super::history::{SECOND, create, on_one_node, plan_of_last, run, summaries};

/// Gives `t` 40 records. The group `members` has had a member, and is at offset 30.
async fn prepare(world: &World, admin: &Admin) {
    run(world, &format!("record write t{}", " a".repeat(40))).await;
    let config = ConsumerConfig { group_id: Some("members".into()), ..ConsumerConfig::default() };
    let mut member = Consumer::new(rdkafka(world).cluster(), config);
    member.subscribe(&["t".into()]);
    member.poll(30 * SECOND).await.unwrap();
    member.close().await.unwrap();
    commit(admin, "members", 30, 0).await;
}

/// A new connection that has read the group's offset.
async fn reader(world: &World, group: &'static str, require_stable: bool) -> Admin {
    let client = rdkafka(world);
    let topic = OffsetFetchRequestTopic {
        name: "t".into(),
        partition_indexes: vec![0],
        ..OffsetFetchRequestTopic::default()
    };
    let request = OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![topic]),
        require_stable,
        ..OffsetFetchRequest::default()
    };
    let connection = client.cluster().coordinator(group).await.unwrap();
    connection.call_version(&request, 7, 30 * SECOND).await.unwrap();
    client
}

#[test]
fn a_reset_to_the_end_is_a_change_whatever_the_client_id() {
    on_one_node(&[], async |world, admin| {
        prepare(&world, &admin).await;

        // Consumers that assign themselves partitions, with and without leader epochs, and restart.
        let before = summaries(&admin).await;
        for offsets in [1..=15, 16..=30] {
            let consumer = rdkafka(&world);
            for offset in offsets {
                commit(&consumer, "epochs", offset, 0).await;
                commit(&consumer, "plain", offset, -1).await;
            }
        }
        assert_eq!(summaries(&admin).await, before);

        for group in ["members", "epochs", "plain"] {
            commit(&rdkafka(&world), group, 40, -1).await;
            let steps = plan_of_last(&admin).await.steps;
            assert_eq!(steps, [format!("set offset of group {group} in t-0 to 30")]);
        }
    });
}

#[test]
fn a_consumer_that_has_caught_up_makes_no_reset() {
    on_one_node(&[], async |world, admin| {
        prepare(&world, &admin).await;
        for group in ["stable", "plain", "paused"] {
            commit(&admin, group, 30, -1).await;
        }
        let before = summaries(&admin).await;
        commit(&rdkafka(&world), "members", 35, 0).await;
        for (group, require_stable) in [("members", true), ("stable", true), ("plain", false)] {
            commit(&reader(&world, group, require_stable).await, group, 40, -1).await;
        }
        let consumer = rdkafka(&world);
        commit(&consumer, "paused", 35, -1).await;
        for _ in 0..11 {
            world.env.sleep(60 * SECOND).await;
            consumer.group_offsets(&"paused".into(), None).await.unwrap();
        }
        commit(&consumer, "paused", 40, -1).await;
        assert_eq!(summaries(&admin).await, before);
    });
}

#[test]
fn a_presumed_reset_is_left_out_once_its_consumer_goes_on() {
    on_one_node(&[], async |world, admin| {
        prepare(&world, &admin).await;
        commit(&admin, "restored", 30, -1).await;
        create(&admin, "lost").await;
        begin_period(&world).await;
        delete(&admin, "lost").await;
        // As after a checkpoint, the consumer does not read its offsets.
        let consumer = rdkafka(&world);
        commit(&consumer, "restored", 40, -1).await;
        run(&world, "record write t a").await;
        commit(&consumer, "restored", 41, -1).await;
        for plan in [plan_of_last(&admin).await, plan_of_period(&admin).await] {
            assert_eq!(plan.steps, ["restore topic lost from the trash"]);
            assert!(plan.conflicts.is_empty() && has(&plan.notes, "group restored"), "{plan:?}");
        }
        run(&world, "undo --since 1m --force --execute").await;
        assert_eq!(offset_of(&admin, "restored").await, 41);
    });
}

#[test]
fn a_reset_stays_the_last_change_if_a_consumer_with_epochs_goes_on() {
    on_one_node(&[], async |world, admin| {
        prepare(&world, &admin).await;
        commit(&reader(&world, "members", false).await, "members", 40, -1).await;
        run(&world, "record write t a").await;
        commit(&reader(&world, "members", true).await, "members", 41, 0).await;
        let plan = plan_of_last(&admin).await;
        assert_eq!(plan.steps, ["set offset of group members in t-0 to 30"]);
        assert!(has(&plan.conflicts, "has since changed to 41"), "{plan:?}");
    });
}
