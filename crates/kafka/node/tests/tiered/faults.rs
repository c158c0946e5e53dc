//! Failures of the store, and the faults that Apache Kafka and its plugins have had.

use object_storage::{ErrorKind, Fault, Operation};
use wire::ErrorCode;
use wire::messages::ListOffsetsRequest;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};

use super::*;

/// Aiven #820 and #596, KAFKA-19530 and KAFKA-17062.
#[test]
fn while_uploads_fail_producers_go_on_and_the_lag_grows() {
    let errors = [ErrorKind::Denied, ErrorKind::Full, ErrorKind::Throttled, ErrorKind::Unavailable];
    for fault in errors.map(Fault::Fail).into_iter().chain([Fault::Hang, Fault::LostResponse]) {
        on_cluster(1, &[], async |world| {
            world.create(&[&[1]], &[("retention.bytes", "3000")]).await;
            world.env.sleep(Duration::from_secs(2)).await;
            world.store.inject(Operation::Write, fault, 100);
            world.produce(0..12).await;
            world.env.sleep(Duration::from_secs(10)).await;
            world.produce(12..17).await;
            assert_eq!(world.metric("remotecopylagsegments").await, 3.0);
            assert_eq!(world.metric("remotecopylagbytes").await, (15 * BATCH_BYTES) as f64);
            assert!(world.metric("ottla_remote_copy_lag_seconds").await >= 10.0);
            assert_eq!(world.local_segments(1), [0, 5, 10, 15]);
            world.store.heal();
            world.until_offset(EARLIEST_LOCAL, 15).await;
            assert_eq!((world.read().await, world.objects().len()), (numbers(0..17), 9));
            assert_eq!(world.metric("ottla_remote_copy_lag_seconds").await, 0.0);
        });
    }
}

#[test]
fn a_hanging_store_holds_as_many_uploads_and_requests_as_long_as_configured() {
    let settings = &[
        ("remote.log.manager.copier.thread.pool.size", "1"),
        ("remote.fetch.max.wait.ms", "2000"),
        ("remote.list.offsets.request.timeout.ms", "3000"),
    ];
    on_cluster(1, settings, async |world| {
        world.create(&[&[1], &[1]], &[]).await;
        world.produce(0..6).await;
        world.until_offset(EARLIEST_LOCAL, 5).await;
        world.store.inject(Operation::Write, Fault::Hang, 100);
        world.produce(6..11).await;
        world.produce_to(1, 0..6).await;
        world.env.sleep(Duration::from_secs(1)).await;
        world.store.inject(Operation::Any, Fault::Hang, 100);
        let began = world.env.now();
        assert_eq!(bytes_of(&world.fetch(&[0], 9_999, 0).await[0]), 0);
        assert_eq!((world.env.now() - began).as_secs(), 2);
        assert_eq!(world.metric("remotecopyrequests_total").await, 2.0);
        let partitions = vec![ListOffsetsPartition { timestamp: 0, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: TOPIC, partitions, ..Default::default() }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let response = world.leader(0).await.call_version(&request, 7, LIMIT).await.unwrap();
        assert_eq!(response.topics[0].partitions[0].error_code, 7, "REQUEST_TIMED_OUT");
        assert_eq!((world.env.now() - began).as_secs(), 5);
    });
}

/// KAFKA-19952.
#[test]
fn retention_frees_the_disk_while_the_store_is_down() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[("retention.ms", "5000")]).await;
        world.store.inject(Operation::Any, Fault::Fail(ErrorKind::Unavailable), 100);
        world.produce(0..17).await;
        world.until(async || world.local_segments(1) == [17]).await;
        assert_eq!(world.offset(EARLIEST).await, 17);
    });
}

/// KAFKA-17995 and KAFKA-20091.
#[test]
fn huge_retention_and_future_timestamps_do_not_keep_local_segments() {
    on_cluster(1, &[], async |world| {
        let settings = [
            ("retention.ms", "9223372036854775807"),
            ("local.retention.bytes", "-2"),
            ("local.retention.ms", "1000"),
        ];
        world.create(&[&[1]], &settings).await;
        let mut batch = BatchBuilder::new(0);
        batch.push_key_value(
            world.env.clock().wall_ms() + 3_000_000,
            None,
            Some(value(0).as_bytes()),
        );
        world.send(0, batch).await;
        world.produce(1..7).await;
        world.until_offset(EARLIEST_LOCAL, 7).await;
        assert_eq!(world.read().await, numbers(0..7));
    });
}

/// KAFKA-14915, KAFKA-19462 and KAFKA-19763.
#[test]
fn many_partitions_load_at_once_within_the_limits_of_fetch_and_cache() {
    on_cluster(1, &[("remote.log.cache.bytes", "4000")], async |world| {
        world.create(&[&[1][..]; 8], &[]).await;
        for index in 0..8 {
            world.produce_to(index, 0..16).await;
        }
        world.until(async || world.remote_segments().len() == 24).await;
        world.env.sleep(Duration::from_secs(1)).await;
        world.store.inject(Operation::Read, Fault::Slow(Duration::from_millis(100)), 100);
        let began = world.env.now();
        let first = world.fetch(&[0; 8], 9_999, 0).await;
        let second = world.fetch(&[0; 8], 9_999, 0).await;
        assert!(first.iter().zip(&second).all(|(one, other)| bytes_of(one) + bytes_of(other) > 0));
        assert!(world.env.now() - began < Duration::from_millis(300), "two round trips for all");
        world.env.sleep(Duration::from_secs(3)).await;
        world.fetch(&[0; 8], 700, 0).await;
        let limited = world.fetch(&[0; 8], 700, 0).await;
        assert_eq!(limited.iter().map(bytes_of).sum::<usize>(), 4 * BATCH_BYTES);
        for index in 0..8 {
            assert_eq!(world.read_from(index, Isolation::ReadCommitted).await, numbers(0..16));
            assert!(world.metric("ottla_remote_cache_bytes").await <= 4_000.0);
        }
    });
}

#[test]
fn read_ahead_hides_the_latency_of_the_store() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..201).await;
        world.until_offset(EARLIEST_LOCAL, 200).await;
        world.store.inject(Operation::Read, Fault::Slow(Duration::from_millis(50)), 100);
        let began = world.env.now();
        assert_eq!(world.read().await, numbers(0..201));
        // 40 indexes and 120 chunks would take 8 s one after the other.
        assert!(world.env.now() - began < Duration::from_millis(1_500));
        assert_eq!(world.metric("remotefetchrequests_total").await, 160.0);
    });
}

/// KAFKA-16780 and KAFKA-17801.
#[test]
fn read_committed_needs_no_later_index_once_its_transactions_have_ended() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        for producer in 1..40 {
            world.produce_as((producer, 0), producer, true).await;
            world.end_transaction(producer, producer < 5).await;
        }
        world.until(async || world.local_segments(1).len() == 1).await;
        let later = world.objects().into_iter().filter(|key| key.ends_with(".indexes")).skip(2);
        later.for_each(|key| drop(world.store.remove(&key)));
        for (offset, aborted) in [(0, vec![]), (8, vec![8])] {
            let data = world.fetch(&[offset], 1, 1).await.remove(0);
            assert!(data.error_code == 0 && bytes_of(&data) > 0);
            let named = data.aborted_transactions.iter().flatten().map(|it| it.first_offset);
            assert_eq!(named.collect::<Vec<_>>(), aborted);
        }
    });
}

/// KAFKA-19265.
#[test]
fn a_restart_continues_from_the_snapshot_of_the_metadata() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..201).await;
        world.until_offset(EARLIEST_LOCAL, 200).await;
        world.env.sleep(Duration::from_secs(1)).await;
        world.stop(1).await;
        // Only the snapshot can tell of the first segments now.
        for path in world.metadata_files() {
            _ = world.hosts[0].disk().corrupt(&path, 70);
        }
        world.restart(1).await;
        assert_eq!(world.read().await[..200], numbers(0..200));
    });
}

#[test]
fn a_topic_that_is_deleted_while_its_leader_is_away_leaves_nothing() {
    on_cluster(2, &[], async |world| {
        world.create(&[&[2]], &[]).await;
        world.produce(0..12).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.hosts[1].kill();
        world.admin.erase_topics(&[TOPIC]).await.unwrap();
        world.until(async || world.objects().is_empty()).await;
    });
}

#[test]
fn a_segment_without_a_producer_snapshot_is_copied_with_one() {
    on_cluster(2, &[], async |world| {
        world.create(&[&[2]], &[("remote.storage.enable", "false")]).await;
        world.produce_as((7, 0), 0, false).await;
        world.produce(1..12).await;
        world.stop(2).await;
        for offset in [5, 10] {
            let path = format!("{}/{offset:020}.snapshot", world.replica_dir(2).unwrap());
            world.hosts[1].disk().files().remove_file(path).unwrap();
        }
        world.restart(2).await;
        world.set(&[("remote.storage.enable", "true"), ("local.retention.bytes", "-2")]).await;
        world.until_offset(LATEST_TIERED, 9).await;
        world.set(&[("local.retention.bytes", "1")]).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world
            .admin
            .alter_partition_reassignments([((TOPIC, 0), Some(vec![1]))].into(), true)
            .await
            .unwrap();
        world.until(async || world.placement(0).await.0 == 1).await;
        assert_eq!(world.produce_as((7, 0), 0, false).await, (0, 0));
    });
}

#[test]
fn missing_and_corrupt_objects_are_errors_of_their_offsets_only() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..22).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        let segments = world.remote_segments();
        // The base offset of the first batch, which its checksum does not cover.
        world.store.corrupt(&segments[0], 7);
        world.store.corrupt(&segments[1].replace(".log", ".indexes"), 3);
        world.store.remove(&segments[2]);
        let (corrupt, missing) = (ErrorCode::CorruptMessage, ErrorCode::KafkaStorageError);
        for (offset, error) in
            [(0, corrupt), (5, corrupt), (10, missing), (2, ErrorCode::None), (15, ErrorCode::None)]
        {
            let data = world.fetch(&[offset], 999, 0).await.remove(0);
            assert_eq!((data.error_code, bytes_of(&data) > 0), (error.code(), error.code() == 0));
        }
        world.store.corrupt(&segments[0], 7);
        world.until(async || bytes_of(&world.fetch(&[0], 999, 0).await[0]) > 0).await;
    });
}

#[test]
fn a_corrupt_local_segment_is_neither_copied_nor_deleted() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..4).await;
        let path = format!("{}/00000000000000000000.log", world.replica_dir(1).unwrap());
        world.hosts[0].disk().corrupt(&path, 100).unwrap();
        world.produce(4..12).await;
        world.until(async || world.metric("remotecopyerrors_total").await > 1.0).await;
        assert_eq!((world.objects(), world.local_segments(1)), (vec![], vec![0, 5, 10]));
    });
}

/// KAFKA-19858.
#[test]
fn the_metadata_topic_has_as_many_replicas_as_that_of_the_groups_and_a_minimum_isr() {
    for (count, min_isr) in [(1, "1"), (3, "2")] {
        on_cluster(count, &[], async |world| {
            world.create(&[&[1]], &[]).await;
            world.produce(0..7).await;
            world.until_offset(EARLIEST_LOCAL, 5).await;
            let metadata = world.cluster.metadata(Some(&[METADATA])).await.unwrap();
            assert_eq!(metadata.topics[0].partitions[0].replica_nodes.len(), count);
            let settings = world.admin.describe_config_synonyms(TOPIC_RESOURCE, &METADATA).await;
            let found = settings.unwrap().into_iter().find(|it| &*it.name == "min.insync.replicas");
            assert_eq!(found.unwrap().value.as_deref(), Some(min_isr));
        });
    }
}

#[test]
fn a_copy_that_the_store_has_lost_is_uploaded_again_before_the_local_segment_goes() {
    on_cluster(2, &[], async |world| {
        world.create(&[&[1, 2]], &[("local.retention.bytes", "-2")]).await;
        world.produce(0..17).await;
        world.until_offset(LATEST_TIERED, 14).await;
        let segments = world.remote_segments();
        world.store.remove(&segments[1]);
        world.store.remove(&segments[2].replace(".log", ".indexes"));
        world.set(&[("local.retention.bytes", "1")]).await;
        world.until(async || [1, 2].iter().all(|id| world.local_segments(*id) == [15])).await;
        assert_eq!((world.read().await, world.objects().len()), (numbers(0..17), 9));
    });
}

#[test]
fn the_sweep_deletes_only_objects_whose_segment_is_recorded_as_deleted() {
    let settings =
        &[("remote.log.sweep.interval.ms", "1000"), ("remote.log.sweep.grace.ms", "10000")];
    on_cluster(1, settings, async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..12).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        let (orphan, other) = (world.remote_segments().remove(0), "AAAAAAAAAAAAAAAAAAAAAg");
        world.turn_trash_off().await;
        world.admin.delete_records([((TOPIC, 0), 5)].into()).await.unwrap();
        world.until(async || world.objects().len() == 3).await;
        let unknown = format!("{}{other}.log", &orphan[..orphan.len() - 26]);
        let foreign = format!("t-{other}{}", &unknown[24..]);
        for key in [&orphan, &unknown, &foreign, "backups/1.log"] {
            world.store.store(&world.env).put(key, Bytes::new()).await.unwrap();
        }
        world.env.sleep(Duration::from_secs(8)).await;
        assert_eq!(world.objects().len(), 7);
        world.env.sleep(Duration::from_secs(8)).await;
        assert_eq!((world.objects().len(), world.store.object(&orphan)), (6, None));
        assert_eq!(world.read().await, numbers(5..12));
    });
}
