//! Deleted topics return from the trash, whatever has happened to some of their copies.

use client_core::{Admin, Error};
use wire::Uuid;
use wire::messages::WriteTxnMarkersRequest;
use wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};

use super::*;

fn admin(world: &World<'_>) -> Admin {
    Admin::new(&connect(&world.env, "n2:9092"))
}

async fn delete(world: &World<'_>) -> Uuid {
    let id = world.image().topics.id(&TOPIC).expect("the topic");
    let mut results = admin(world).delete_topics(&[TOPIC]).await.expect("a response");
    results.remove(0).1.expect("a deletion");
    world.pass(2).await;
    id
}

async fn restore(world: &World<'_>, id: Uuid, name: &'static str) -> Result<(), ErrorCode> {
    let restored = admin(world).restore_topic(id, &name.into(), false).await;
    world.pass(2).await;
    restored.map_err(|error| match error {
        Error::Refused { code, .. } => code,
        other => panic!("{other}"),
    })
}

/// The directories of a node that are in the trash or wait for their removal.
fn copies(world: &World<'_>, id: usize) -> Vec<String> {
    let entries = world.host(id).disk().files().read_dir("/data").expect("a directory");
    entries.into_iter().map(|it| it.name).filter(|name| name.ends_with("-delete")).collect()
}

#[test]
fn a_topic_returns_on_all_replicas_also_on_one_that_was_down_throughout() {
    with_topic(&[("retention.ms", "123456789")], async |world| {
        let mut keys = world.fill(0..5).await;
        world.stop(1).await;
        keys.extend(world.fill(5..6).await);
        let (configs, id) = (world.image().configs, delete(world).await);
        let listed = admin(world).list_trash().await.expect("a list").topics.remove(0);
        assert!(
            listed.id == id && listed.missing_partitions.is_empty() && listed.bytes > 3_000_000
        );
        assert!(
            world.metrics(2).await.contains("ottla_log_trash_bytes{logDirectory=\"/data\"} 150")
        );
        assert_eq!(restore(world, id, "t").await, Ok(()));
        assert_eq!(world.state(), (2, vec![2, 3]));
        assert_eq!((world.image().topics.id("t"), world.image().configs), (Some(id), configs));
        keys.extend(world.fill(6..7).await);
        world.start(&[1]).await;
        world.await_state(60, 1, &[1, 2, 3]).await;
        world.assert_everywhere(0, &keys).await;
        assert!((1..=3).all(|id| copies(world, id).is_empty()));
    });
}

#[test]
fn a_copy_that_was_evicted_or_has_lost_records_does_not_lead() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..6).await;
        let first = connect(&world.env, "n1:9092");
        set_config(&first, OF_BROKERS, "1", "trash.max.disk.percent", "0").await;
        let id = delete(world).await;
        assert!(copies(world, 1).is_empty());
        let last = format!("/data/{}/00000000000000000004.log", copies(world, 2)[0]);
        world.host(2).disk().files().write_atomically(last, b"").expect("a file");
        assert_eq!(restore(world, id, "t").await, Ok(()));
        world.pass(10).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn the_trash_survives_crashes_and_is_filled_by_a_node_that_missed_the_deletion() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..6).await;
        world.stop(3).await;
        let id = delete(world).await;
        world.host(1).power_loss();
        world.host(2).kill();
        world.start(&[1, 2, 3]).await;
        assert_eq!(copies(world, 3).len(), 1);
        assert_eq!(restore(world, id, "t").await, Ok(()));
        world.pass(10).await;
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn a_topic_whose_name_is_taken_returns_under_another() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..2).await;
        let id = delete(world).await;
        create_assigned(admin(world).cluster(), TOPIC, &[1, 2, 3]).await;
        assert_eq!(restore(world, id, "t").await, Err(ErrorCode::TopicAlreadyExists));
        assert_eq!(restore(world, id, "old").await, Ok(()));
        assert!(admin(world).erase_trash(id).await.is_err(), "it is no longer in the trash");
        assert_eq!(world.image().topics.id("old"), Some(id));
        world.assert_everywhere(0, &[]).await;
        admin(world).erase_topics(&[TOPIC]).await.expect("a response");
        admin(world).delete_topics(&["old".into()]).await.expect("a response");
        assert_eq!(world.image().trash.iter().count(), 1);
        assert_eq!(restore(world, id, "t").await, Ok(()));
        world.assert_everywhere(0, &keys).await;
    });
}

#[test]
fn the_trash_gives_way_before_a_write_is_rejected_and_an_evicted_topic_stays_deleted() {
    with_topic(&[], async |world| {
        world.fill(0..8).await;
        assert_eq!(world.configure(OF_BROKERS, "trash.max.disk.percent", Some("100")).await, 0);
        let id = delete(world).await;
        let leader = connect(&world.env, "n1:9092");
        create_assigned(&leader, TOPIC, &[1, 2, 3]).await;
        world.hosts.iter().for_each(|host| host.disk().set_room(3_000_000));
        for _ in 0..7 {
            produce(&leader, &"v".repeat(VALUE_BYTES)).await;
        }
        let listed = admin(world).list_trash().await.expect("a list").topics.remove(0);
        assert_eq!(listed.missing_partitions, [0]);
        assert_eq!(restore(world, id, "old").await, Err(ErrorCode::PolicyViolation));
        assert_eq!(world.image().topics.id("old"), None);
        let too_large = admin(world).too_large_for_trash(&[TOPIC]).await.expect("a response");
        assert_eq!(too_large, Some(vec![TOPIC]));
    });
}

#[test]
fn expiry_and_erasure_leave_neither_files_nor_metadata() {
    for erases in [false, true] {
        with_topic(&[], async |world| {
            assert_eq!(world.configure(OF_BROKERS, "trash.retention.ms", Some("20000")).await, 0);
            let id = delete(world).await;
            assert_eq!(copies(world, 1).len(), 1);
            let forged = world.configure(OF_BROKERS, &format!("trash.topic.{id}.0"), None).await;
            assert_eq!(forged, ErrorCode::InvalidConfig.code());
            if erases {
                admin(world).erase_trash(id).await.expect("an erasure");
                assert_eq!(restore(world, id, "t").await, Err(ErrorCode::UnknownTopicId));
            }
            world.pass(20).await;
            assert_eq!(restore(world, id, "t").await, Err(ErrorCode::UnknownTopicId));
            assert_eq!(*world.image().trash, metadata::TrashImage::default());
            assert!((1..=3).all(|id| copies(world, id).is_empty()));
        });
    }
}

#[test]
fn transactions_that_ended_while_the_topic_was_deleted_end_alike_in_it() {
    with_topic(&[], async |world| {
        let (cluster, mut producers) = (connect(&world.env, "n1:9092"), Vec::new());
        for name in ["commits", "aborts"] {
            let config =
                ProducerConfig { transactional_id: Some(name.into()), ..Default::default() };
            let producer = Producer::new(&cluster, config);
            producer.init_transactions().await.expect("an ID");
            producer.begin_transaction().expect("a transaction");
            let record = ProducerRecord { topic: TOPIC, ..Default::default() };
            producer.send(record).await.expect("room").settled().await.expect("an offset");
            producers.push(producer);
        }
        let id = delete(world).await;
        producers[0].commit_transaction().await.expect("a commit");
        producers[1].abort_transaction().await.expect("an abort");
        world.pass(2).await;
        assert_eq!(restore(world, id, "t").await, Ok(()));
        let request = FetchRequest { isolation_level: 1, ..fetch_request(0) };
        let data = fetch_one(&connect(&world.env, "n1:9092"), &request).await;
        let aborted =
            Vec::from_iter(data.aborted_transactions.iter().flatten().map(|it| it.first_offset));
        assert_eq!((data.last_stable_offset, aborted), (4, vec![1]));
    });
}

#[test]
fn a_restore_does_not_scan_what_was_unflushed_at_the_deletion() {
    with_topic(&[("segment.bytes", "100000000")], async |world| {
        let keys = world.fill(0..6).await;
        let id = delete(world).await;
        for node in 1..=3 {
            // A scan would truncate the log at this byte of the first batch.
            let path = format!("/data/{}/00000000000000000000.log", copies(world, node)[0]);
            let files = world.host(node).disk().files();
            let mut bytes = files.read(&path).expect("a segment");
            bytes[1_000] ^= 1;
            files.write_atomically(path, &bytes).expect("a file");
        }
        assert_eq!(restore(world, id, "t").await, Ok(()));
        world.assert_everywhere(3, &keys[3..]).await;
    });
}

#[test]
fn a_broker_that_hung_applies_the_deletion_and_the_restore_together() {
    with_topic(&[], async |world| {
        let mut keys = world.fill(0..3).await;
        world.host(3).pause();
        world.await_state(60, 1, &[1, 2]).await;
        let id = delete(world).await;
        assert_eq!(restore(world, id, "t").await, Ok(()));
        world.host(3).resume();
        world.await_state(60, 1, &[1, 2, 3]).await;
        keys.extend(world.fill(3..4).await);
        world.pass(2).await;
        world.assert_everywhere(0, &keys).await;
        assert!(copies(world, 3).is_empty());
    });
}

#[test]
fn an_erasure_reaches_a_broker_that_was_down_since_before_the_deletion() {
    for bypasses in [false, true] {
        with_topic(&[], async |world| {
            world.fill(0..1).await;
            world.stop(3).await;
            if bypasses {
                admin(world).erase_topics(&[TOPIC]).await.expect("a response");
            } else {
                admin(world).erase_trash(delete(world).await).await.expect("an erasure");
            }
            world.start(&[3]).await;
            world.pass(2).await;
            let entries = world.host(3).disk().files().read_dir("/data").expect("a directory");
            let mut left = entries.iter().filter(|it| it.name.starts_with("t-0"));
            assert!(left.next().is_none());
            world.pass(18).await;
            assert_eq!(*world.image().trash, metadata::TrashImage::default());
        });
    }
}

#[test]
fn a_marker_of_a_coordinator_that_has_not_seen_the_new_topic_reaches_the_old_one() {
    with_topic(&[], async |world| {
        let (id, leader) = (delete(world).await, connect(&world.env, "n1:9092"));
        create_assigned(&leader, TOPIC, &[1, 2, 3]).await;
        world.pass(2).await;
        let topic = WritableTxnMarkerTopic {
            name: TOPIC,
            partition_indexes: vec![0],
            ..Default::default()
        };
        let marker =
            WritableTxnMarker { producer_id: 7, topics: vec![topic], ..Default::default() };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        leader.broker(1).await.expect("a connection").call(&request).await.expect("a response");
        world.pass(2).await;
        assert!(world.image().trash.get(id).expect("an entry").outcomes.contains_key(&7));
    });
}

#[test]
fn a_missed_marker_is_written_below_the_minimum_isr() {
    with_topic(&[], async |world| {
        let config = ProducerConfig { transactional_id: Some("x".into()), ..Default::default() };
        let producer = Producer::new(&connect(&world.env, "n1:9092"), config);
        producer.init_transactions().await.expect("an ID");
        producer.begin_transaction().expect("a transaction");
        let record = ProducerRecord { topic: TOPIC, ..Default::default() };
        producer.send(record).await.expect("room").settled().await.expect("an offset");
        assert_eq!(world.configure(OF_TOPIC, "min.insync.replicas", Some("3")).await, 0);
        let id = delete(world).await;
        producer.abort_transaction().await.expect("an abort");
        world.pass(2).await;
        world.stop(3).await;
        assert_eq!(restore(world, id, "t").await, Ok(()));
        let segment = world.host(1).disk().files().read("/data/t-0/00000000000000000000.log");
        assert_eq!(records::batches(&segment.expect("a file")).map_while(Result::ok).count(), 2);
    });
}

#[test]
fn a_held_topic_outlasts_the_limits_of_the_trash_or_is_not_deleted() {
    with_topic(&[], async |world| {
        let keys = world.fill(0..3).await;
        let id = world.image().topics.id(&TOPIC).expect("the topic");
        assert_eq!(world.configure(OF_BROKERS, "trash.max.disk.percent", Some("0")).await, 0);
        admin(world).hold_in_trash(id, TOPIC).await.expect("a deletion");
        assert_eq!(world.configure(OF_BROKERS, "trash.retention.ms", Some("0")).await, 0);
        world.pass(2).await;
        world.stop(1).await;
        world.start(&[1]).await;
        world.pass(10).await;
        assert!((1..=3).all(|id| copies(world, id).len() == 1));
        assert!(admin(world).list_trash().await.expect("a list").topics[0].is_held);
        assert_eq!(restore(world, id, "t").await, Ok(()));
        assert!(admin(world).hold_in_trash(id, TOPIC).await.is_err(), "the trash is off");
        world.pass(10).await;
        world.assert_everywhere(0, &keys).await;
    });
}
