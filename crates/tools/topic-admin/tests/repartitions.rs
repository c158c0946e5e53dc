//! A repartition keeps each record, each key's order and each group's place.

use std::collections::BTreeSet;
use std::slice::from_ref;

use client_core::{
    Consumer, ConsumerConfig, Isolation, NewTopic, Partitioner, ProducerRecord, TOPIC_RESOURCE,
};
use topic_admin::{KeyHash, Options, Outcome, Stage};
use wire::Str;
use wire::messages::{ApiVersionsRequest, MetadataRequest};

use crate::support::*;

#[test]
fn records_keys_and_groups_are_kept_with_each_partitioner() {
    run(1, &[], async |world| {
        for (partitioner, from, to) in [
            (Partitioner::Murmur2, 12, 3),
            (Partitioner::Crc32, 3, 12),
            (Partitioner::Fnv1a, 5, 7),
            (Partitioner::Murmur2, 4, 6),
        ] {
            let name = format!("t{from}");
            world.create(&name, from, &[FOREVER]).await;
            send(&world.producer(partitioner, None), &name, 0..400).await;
            let before = world.read(&name).await;
            world
                .commit("done", &name, &Vec::from_iter(before.iter().map(|it| it.len() as i64)))
                .await;
            let passed = world.read_unevenly("late", &name).await;
            world.repartition(&options(&name, to)).await.expect("a repartition");
            world.env.sleep(SECOND * 3).await;

            let after = world.read(&name).await;
            assert_eq!((after.len(), rows(&after)), (to as usize, rows(&before)));
            assert_ordered(&after, partitioner);
            assert_eq!(world.passed("done", &name).await.len(), 400);
            let now_passed = world.passed("late", &name).await;
            assert!(now_passed.is_subset(&passed) && now_passed.len() > passed.len() / 3, "{name}");
            assert!(to % from != 0 || now_passed == passed, "{name}");
            assert_eq!(world.topic(&format!("{name}.ottla-new")).await, None);
        }
        let groups = world.admin.list_groups(&[], &[]).await.expect("groups");
        assert_eq!(groups.len(), 2, "{groups:?}");
    });
}

#[test]
fn only_committed_records_are_copied() {
    run(1, &[], async |world| {
        world.create("t", 3, &[FOREVER]).await;
        let producer = world.producer(Partitioner::Murmur2, Some("tx"));
        producer.init_transactions().await.expect("an ID");
        for round in 0..5 {
            producer.begin_transaction().expect("a transaction");
            send(&producer, "t", round * 30..round * 30 + 30).await;
            let end = if round % 2 == 1 {
                producer.commit_transaction()
            } else {
                producer.abort_transaction()
            };
            end.await.expect("an end");
        }
        drop(producer);
        let committed = rows(&world.read_with("t", Isolation::ReadCommitted).await);
        world.repartition(&options("t", 2)).await.expect("a repartition");
        assert_eq!((committed.len(), rows(&world.read("t").await)), (60, committed));
    });
}

#[test]
fn the_switch_waits_for_a_running_group_and_a_cancellation_leaves_the_topic() {
    run(1, &[], async |world| {
        world.create("t", 3, &[FOREVER]).await;
        world.fill("t", 0..100).await;
        let (topic, before) = (world.topic("t").await, world.read("t").await);
        // It has no offsets yet, but positions.
        let config = ConsumerConfig {
            group_id: Some("g".into()),
            auto_commit_interval: None,
            ..Default::default()
        };
        let mut consumer = Consumer::new(&world.client(), config);
        consumer.subscribe(&["t".into()]);
        while consumer.assignment().is_empty() {
            consumer.poll_once(SECOND).await.expect("a poll");
        }
        let limited = Options { time_limit: Some(SECOND * 15), ..options("t", 6) };
        let Ok(Outcome::Unfinished(report)) = world.repartition(&limited).await else {
            panic!("no wait")
        };
        assert_eq!((report.stage, report.copied), (Stage::Waiting { groups: "g".to_owned() }, 100));

        let producer = world.producer(Partitioner::Murmur2, None);
        let intruder = producer.send(record("t.ottla-new", 0)).await;
        assert_rejected(intruder.expect("room").settled().await, "only `ottla topic repartition`");
        assert_rejected(world.repartition(&options("t", 5)).await, "--cancel");
        let trimmed = world.admin.trim_records([((Str::from("t"), 0), 1)].into()).await;
        assert!(trimmed.expect("a response").values().all(Result::is_err));
        assert_rejected(topic_admin::check_no_copy(&world.admin, &"t".into()).await, "--cancel");
        assert_rejected(world.rename("t", "u").await, "is being repartitioned");
        assert!(topic_admin::cancel(&world.admin, &"t".into()).await.expect("a cancellation"));
        assert_eq!((world.read("t").await, world.topic("t").await), (before, topic));
        assert_eq!(world.topic("t.ottla-new").await, None);

        consumer.close().await.expect("it leaves");
        assert!(matches!(
            world.repartition(&limited).await,
            Ok(Outcome::Switched { records: 100, .. })
        ));
    });
}

#[test]
fn the_copy_of_a_deleted_topic_is_named_in_the_plan_and_can_be_cancelled() {
    run(1, &[], async |world| {
        let name = Str::from("t");
        let abandon = async || {
            world.create("t", 3, &[FOREVER]).await;
            world.fill("t", 0..200).await;
            let limited = Options { time_limit: Some(SECOND), ..options("t", 2) };
            assert!(matches!(world.repartition(&limited).await, Ok(Outcome::Unfinished(_))));
            world.admin.delete_topics(from_ref(&name)).await.expect("a deletion");
            world.env.sleep(SECOND).await;
        };
        let cancel = async || {
            let result = topic_admin::cancel(&world.admin, &name).await;
            world.env.sleep(SECOND).await;
            result
        };
        abandon().await;
        assert!(cancel().await.expect("a cancellation without the topic"));
        assert_eq!(world.topic("t.ottla-new").await, None);
        assert!(world.admin.list_groups(&[], &[]).await.expect("groups").is_empty());
        assert_rejected(cancel().await, "topic t does not exist");

        abandon().await;
        world.create("t", 3, &[FOREVER]).await;
        world.fill("t", 200..300).await;
        let before = rows(&world.read("t").await);
        assert_rejected(world.repartition(&options("t", 2)).await, "repartition t --cancel");
        assert!(cancel().await.expect("a cancellation"));
        world.repartition(&options("t", 2)).await.expect("a repartition");
        assert_eq!(rows(&world.read("t").await), before);

        // A topic that only has the name of a copy is never deleted.
        world.create("t.ottla-new", 1, &[]).await;
        assert_rejected(world.repartition(&options("t", 4)).await, "run that again");
        assert!(!cancel().await.expect("nothing to cancel"));
        assert!(world.topic("t.ottla-new").await.is_some());
    });
}

#[test]
fn a_key_in_the_wrong_partition_is_rejected_for_a_while() {
    run(1, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        world.fill("t", 0..100).await;
        world.repartition(&options("t", 5)).await.expect("a repartition");
        let right = Partitioner::Murmur2.partition_for_key(b"key-0", 5) as i32;
        let write = async |partition| {
            let record = ProducerRecord { partition: Some(partition), ..record("t", 0) };
            world
                .producer(Partitioner::Murmur2, None)
                .send(record)
                .await
                .expect("room")
                .settled()
                .await
        };
        assert_rejected(write((right + 1) % 5).await, "was repartitioned");
        write(right).await.expect("a delivery");
        world.env.sleep(SECOND * 900).await;
        write((right + 1) % 5).await.expect("a delivery");
    });
}

#[test]
fn undo_brings_the_old_topic_back_until_a_record_is_written() {
    run(3, &[], async |world| {
        world.create("t", 4, &[FOREVER]).await;
        world.fill("t", 0..100).await;
        let passed = world.read_unevenly("g", "t").await;
        let (topic, before) = (world.topic("t").await, world.read("t").await);
        world.repartition(&options("t", 3)).await.expect("a repartition");
        assert_eq!(world.undo().await.as_deref(), Ok("changed partitions of topic t from 4 to 3"));
        assert_eq!((world.topic("t").await, world.read("t").await), (topic, before));
        assert_eq!(world.passed("g", "t").await, passed);

        assert_eq!(world.undo().await.as_deref(), Ok("changed partitions of topic t from 3 to 4"));
        world.fill("t", 100..101).await;
        assert_rejected(world.undo().await, "has new records");
        let after = world.read("t").await;
        assert_eq!((after.len(), rows(&after).len()), (3, 101));
    });
}

#[test]
fn what_would_break_the_order_of_keys_or_lose_records_needs_a_decision() {
    run(1, &[], async |world| {
        world.create("grown", 2, &[FOREVER]).await;
        world.fill("grown", 0..100).await;
        world.admin.create_partitions(&"grown".into(), 3, None).await.expect("a partition");
        world.env.sleep(SECOND).await;
        world.fill("grown", 1_000..1_100).await;
        let before = rows(&world.read("grown").await);
        assert_rejected(world.repartition(&options("grown", 6)).await, "no known partitioner");
        let named = Options { partitioner: Some(KeyHash::Murmur2), ..options("grown", 6) };
        assert_rejected(world.repartition(&named).await, "--order-by-timestamp");
        let passed = world.read_unevenly("g", "grown").await;
        world
            .repartition(&Options { order_by_timestamp: true, ..named })
            .await
            .expect("a repartition");
        let after = world.read("grown").await;
        assert_ordered(&after, Partitioner::Murmur2);
        assert!(rows(&after) == before && world.passed("g", "grown").await.is_subset(&passed));

        world.create("single", 1, &[FOREVER]).await;
        world.fill("single", 0..20).await;
        assert_rejected(world.repartition(&options("single", 2)).await, "several partitioners");

        world.create("sized", 4, &[FOREVER, ("retention.bytes", "2000")]).await;
        world.fill("sized", 0..150).await;
        assert_rejected(world.repartition(&options("sized", 1)).await, "raise it to 8000");

        world.set(4, "", "trash.retention.ms", "0").await;
        assert_rejected(world.repartition(&options("sized", 8)).await, "--without-undo");
        let accepted = Options { without_undo: true, ..options("sized", 8) };
        world.repartition(&accepted).await.expect("a repartition");
        assert_eq!(rows(&world.read("sized").await).len(), 150);
    });
}

#[test]
fn a_compacted_topic_keeps_its_settings_but_not_a_copy_older_than_its_tombstones() {
    run(1, &[], async |world| {
        let settings = [("cleanup.policy", "compact"), ("delete.retention.ms", "30000")];
        world.create("t", 3, &settings).await;
        let producer = world.producer(Partitioner::Murmur2, None);
        for tens in 0..20 {
            send(&producer, "t", tens * 10..tens * 10 + 9).await;
        }
        drop(producer);
        let limited = Options { time_limit: Some(SECOND), ..options("t", 2) };
        assert!(matches!(world.repartition(&limited).await, Ok(Outcome::Unfinished(_))));
        world.env.sleep(SECOND * 30).await;
        assert_rejected(world.repartition(&options("t", 2)).await, "may lack tombstones");
        topic_admin::cancel(&world.admin, &"t".into()).await.expect("a cancellation");
        let keys = |rows: Vec<Row>| BTreeSet::from_iter(rows.into_iter().map(|it| it.key));
        let before = keys(rows(&world.read("t").await));
        assert!(matches!(world.repartition(&limited).await, Ok(Outcome::Unfinished(_))));
        world.set(TOPIC_RESOURCE, "t", "segment.ms", "77777").await;
        world.repartition(&options("t", 2)).await.expect("a repartition");
        assert_eq!(keys(rows(&world.read("t").await)), before);
        let settings = world.admin.describe_config_synonyms(TOPIC_RESOURCE, &Str::from("t")).await;
        let values =
            Vec::from_iter(settings.expect("settings").into_iter().filter_map(|it| it.value));
        assert!(["compact", "77777"].iter().all(|it| values.contains(&Str::from(*it))));
    });
}

#[test]
fn undo_gives_a_group_that_began_after_the_switch_the_start_of_the_old_topic() {
    run(1, &[], async |world| {
        world.create("t", 4, &[FOREVER]).await;
        world.fill("t", 0..100).await;
        let passed = world.read_unevenly("g", "t").await;
        world.repartition(&options("t", 3)).await.expect("a repartition");
        world.read_unevenly("new", "t").await;
        topic_admin::revert(&world.admin, &"t".into()).await.expect("an undo");
        assert!(world.passed("new", "t").await.is_empty());
        assert_eq!(world.passed("g", "t").await, passed);
    });
}

#[test]
fn records_that_take_the_offsets_of_truncated_ones_are_copied() {
    run(3, &[("unclean.leader.election.enable", "true")], async |world| {
        let configs = vec![(FOREVER.0.into(), FOREVER.1.into())];
        let assignment = vec![vec![1, 3]];
        let topic = NewTopic { name: "t".into(), assignment, configs, ..NewTopic::default() };
        world.create_topic(topic).await;
        world.fill("t", 0..20).await;
        world.commit("g", "t", &[5]).await;
        world.hosts[2].kill();
        world.env.sleep(SECOND * 20).await;
        world.fill("t", 20..200).await;
        let named = Options { partitioner: Some(KeyHash::Murmur2), ..options("t", 2) };
        let limited = Options { time_limit: Some(SECOND * 3), ..named.clone() };
        let Ok(Outcome::Unfinished(report)) = world.repartition(&limited).await else {
            panic!("no pause")
        };
        assert!(report.copied > 20);

        world.hosts[0].kill();
        world.start_only(&[3]).await;
        world.env.sleep(SECOND * 30).await;
        world.start_nodes(&[1]).await;
        world.env.sleep(SECOND * 10).await;
        world.fill("t", 200..400).await;
        let before = rows(&world.read("t").await);
        assert_eq!(before.len(), 220);
        world.repartition(&named).await.expect("a repartition");
        assert_eq!(rows(&world.read("t").await), before);
    });
}

#[test]
fn records_keep_the_time_of_their_first_append() {
    run(1, &[], async |world| {
        world.create("t", 3, &[("message.timestamp.type", "LogAppendTime")]).await;
        for tens in 0..10 {
            world.fill("t", tens * 10..tens * 10 + 10).await;
            world.env.sleep(SECOND).await;
        }
        let before = rows(&world.read("t").await);
        world.repartition(&options("t", 2)).await.expect("a repartition");
        world.fill("t", 100..101).await;
        let after = rows(&world.read("t").await);
        assert_eq!(after[..100], before);
        assert!(after[100].timestamp > before[99].timestamp);
    });
}

#[test]
fn other_clients_do_not_find_the_copy_among_all_topics() {
    run(1, &[], async |world| {
        world.create("t", 3, &[FOREVER]).await;
        world.fill("t", 0..200).await;
        let limited = Options { time_limit: Some(SECOND), ..options("t", 2) };
        assert!(matches!(world.repartition(&limited).await, Ok(Outcome::Unfinished(_))));
        for (software, is_listed) in [("ottla", true), ("librdkafka", false)] {
            let cluster = world.client();
            cluster.metadata(Some(&[])).await.expect("the brokers");
            let connection = cluster.broker(1).await.expect("a connection");
            let greeting = ApiVersionsRequest {
                client_software_name: software.into(),
                client_software_version: "1".into(),
                ..ApiVersionsRequest::default()
            };
            connection.call(&greeting).await.expect("versions");
            let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
            let topics = connection.call(&all).await.expect("metadata").topics;
            let has = |name| topics.iter().any(|it| it.name.as_deref() == Some(name));
            assert_eq!((has("t"), has("t.ottla-new")), (true, is_listed), "{software}");
        }
    });
}

#[test]
fn keys_that_added_partitions_have_spread_are_gathered_at_the_same_count() {
    run(1, &[], async |world| {
        world.create("t", 4, &[FOREVER]).await;
        let producer = world.producer(Partitioner::Murmur2, None);
        for number in 0..80 {
            let mut record = record("t", number);
            // As if the topic had begun with two partitions.
            let count = if number < 40 { 2 } else { 4 };
            let partition = |key: &wire::Bytes| Partitioner::Murmur2.partition_for_key(key, count);
            record.partition = record.key.as_ref().map(|key| partition(key) as i32);
            record.timestamp = Some(1_000_000 + number as i64);
            producer.send(record).await.expect("room").settled().await.expect("a delivery");
        }
        drop(producer);
        let before = world.read("t").await;
        let plan = topic_admin::plan_repartition(&world.admin, &options("t", 4)).await;
        let plan = plan.expect("a plan");
        assert!(plan.steps.is_empty() && plan.warnings[0].contains("in two partitions"));

        let partitioner = Some(topic_admin::KeyHash::Murmur2);
        let gather =
            topic_admin::Options { partitioner, order_by_timestamp: true, ..options("t", 4) };
        world.repartition(&gather).await.expect("a repartition");
        let after = world.read("t").await;
        assert_ordered(&after, Partitioner::Murmur2);
        assert_eq!(rows(&after), rows(&before));
        assert!(matches!(world.repartition(&gather).await, Ok(topic_admin::Outcome::Unchanged)));
        world.undo().await.expect("an undo");
        assert_eq!(world.read("t").await, before);
    });
}

#[test]
fn an_expired_group_keeps_its_place() {
    run(1, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        world.fill("t", 0..40).await;
        let passed = world.read_unevenly("monthly", "t").await;
        world.hosts[0].set_clock_skew_ms(8 * 86_400_000);
        world.env.sleep(SECOND * 610).await;
        assert!(world.admin.list_groups(&[], &[]).await.expect("groups").is_empty());
        world.repartition(&options("t", 4)).await.expect("a repartition");
        world.env.sleep(SECOND * 3).await;
        assert_eq!(world.passed("monthly", "t").await, passed);
    });
}

#[test]
fn a_call_that_only_copies_never_switches() {
    run(1, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        world.fill("t", 0..40).await;
        let before = world.topic("t").await;
        let copying = Options { copies_only: true, ..options("t", 4) };
        let Ok(Outcome::Unfinished(report)) = world.repartition(&copying).await else {
            panic!("no pause")
        };
        assert_eq!((report.stage, report.copied), (Stage::Ready, 40));
        assert_eq!(world.topic("t").await, before);
        let outcome = world.repartition(&options("t", 4)).await;
        assert!(matches!(outcome, Ok(Outcome::Switched { records: 40, .. })));
    });
}
