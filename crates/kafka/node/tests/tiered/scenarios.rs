//! The life of a tiered topic on one broker.

use super::*;

/// OffloadAndConsumeFromLeader.
#[test]
fn kafka_semantics_230_records_are_read_from_both_tiers_also_after_a_crash() {
    const APACHE: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
    let layouts: [(Settings, _); 2] =
        [(&[], 3), (&[("remote.log.storage.manager.class.name", APACHE)], 5)];
    for (settings, objects) in layouts {
        on_cluster(1, settings, async |world| {
            world.create(&[&[1]], &[]).await;
            world.produce(0..33).await;
            world.until_offset(EARLIEST_LOCAL, 30).await;
            assert_eq!((world.objects().len(), world.local_segments(1)), (6 * objects, vec![30]));
            assert_eq!(world.read().await, numbers(0..33));
            world.hosts[0].kill();
            world.restart(1).await;
            assert_eq!(world.read().await, numbers(0..33));
            assert_eq!(world.objects().len(), 6 * objects, "nothing is copied twice");
            assert_eq!(world.metric("remotelogsizebytes").await, (30 * BATCH_BYTES) as f64);
            let page = world.metrics(1).await;
            let rows = metrics::table::rows().filter(|row| row.name != "ottla_connect_remote_up");
            for row in rows.filter(|row| row.name.contains("remote")) {
                assert!(page.contains(&format!("\n# TYPE {} ", row.name)), "{}", row.name);
            }
        });
    }
}

#[test]
fn a_time_lag_is_found_in_both_tiers() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[("retention.ms", "-1"), ("segment.ms", "9999999999")]).await;
        for number in 0..33 {
            let mut batch = BatchBuilder::new(0);
            batch.push_key_value(100 + number, None, Some(value(number).as_bytes()));
            world.send(0, batch).await;
        }
        world.until_offset(EARLIEST_LOCAL, 30).await;
        let lags = crate::time_lag::lags(&world.cluster, &[2, 17, 31]).await;
        assert_eq!(lags, [102, 117, 131].map(client_core::lag::TimeLag::since));
    });
}

#[test]
fn kafka_semantics_233_offsets_are_found_in_both_tiers() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[("retention.ms", "-1"), ("segment.ms", "9999999999")]).await;
        assert_eq!(
            [world.offset(LATEST_TIERED).await, world.offset(PENDING_UPLOAD).await],
            [-1, 0]
        );
        for number in 0..35 {
            let mut batch = BatchBuilder::new(0);
            let timestamp = if number == 3 { 500 } else { 100 + number * 10 % 347 };
            batch.push_key_value(timestamp, None, Some(value(number).as_bytes()));
            world.send(0, batch).await;
        }
        world.until_offset(EARLIEST_LOCAL, 30).await;
        let expected = [
            (EARLIEST, 0),
            (MAX_TIMESTAMP, 3),
            (LATEST_TIERED, 29),
            (PENDING_UPLOAD, 30),
            (0, 0),
            (115, 2),
            (300, 3),
            (501, -1),
        ];
        for (timestamp, offset) in expected {
            assert_eq!(world.offset(timestamp).await, offset, "{timestamp}");
        }
        world.admin.delete_records([((TOPIC, 0), 4)].into()).await.unwrap();
        for (timestamp, offset) in [(MAX_TIMESTAMP, 34), (0, 4), (285, 19), (391, 30)] {
            assert_eq!(world.offset(timestamp).await, offset, "{timestamp}");
        }
    });
}

/// RollAndOffloadActiveSegment.
#[test]
fn an_idle_active_segment_is_rolled_and_copied() {
    on_cluster(1, &[], async |world| {
        world
            .create(&[&[1]], &[("local.retention.bytes", "-2"), ("local.retention.ms", "5000")])
            .await;
        world.produce(0..7).await;
        world.until_offset(LATEST_TIERED, 4).await;
        assert_eq!(world.local_segments(1), [0, 5]);
        world.until_offset(EARLIEST_LOCAL, 7).await;
        world.hosts[0].power_loss();
        world.restart(1).await;
        assert_eq!(world.read().await, numbers(0..7));
    });
}

/// DeleteSegmentsByRetentionSize and DeleteSegmentsByRetentionTime.
#[test]
fn retention_and_delete_records_reach_the_store() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..33).await;
        world.until_offset(EARLIEST_LOCAL, 30).await;
        world.turn_trash_off().await;
        world.admin.delete_records([((TOPIC, 0), 7)].into()).await.unwrap();
        world.until(async || world.remote_segments().len() == 5).await;
        assert_eq!(world.read().await, numbers(7..33));
        assert_eq!(world.fetch(&[6], 999, 0).await[0].error_code, 1, "out of range");
        // Room for 18 batches.
        world.set(&[("retention.bytes", "3024")]).await;
        world.until(async || world.remote_segments().len() == 3).await;
        assert_eq!(world.read().await, numbers(15..33));
        world.set(&[("retention.ms", "20000")]).await;
        world.until(async || world.objects().is_empty()).await;
        world.until_offset(EARLIEST, 33).await;
    });
}

/// EnableRemoteLogOnTopic and DisableRemoteLogOnTopic.
#[test]
fn kafka_semantics_234_tiering_is_enabled_made_read_only_and_disabled() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[("remote.storage.enable", "false")]).await;
        world.produce(0..12).await;
        world.set(&[("remote.storage.enable", "true")]).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.set(&[("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2")]).await;
        world.produce(12..22).await;
        world.env.sleep(Duration::from_secs(3)).await;
        assert_eq!((world.remote_segments().len(), world.read().await), (2, numbers(0..22)));
        world
            .set(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")])
            .await;
        world.until(async || world.objects().is_empty()).await;
        assert_eq!(world.read().await, numbers(10..22));
        let again = [
            ("remote.storage.enable", "true"),
            ("remote.log.copy.disable", "false"),
            ("local.retention.bytes", "1"),
        ];
        world.set(&again).await;
        world.until_offset(EARLIEST_LOCAL, 20).await;
        world.hosts[0].kill();
        world.restart(1).await;
        assert_eq!(world.read().await, numbers(10..22));
    });
}

/// PartitionsExpand and DeleteTopic.
#[test]
fn new_partitions_are_tiered_and_a_deleted_topic_leaves_nothing() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.admin.create_partitions(&TOPIC, 2, None).await.unwrap();
        world.produce_to(1, 0..12).await;
        world.until(async || world.offset_in(1, EARLIEST_LOCAL).await == 10).await;
        assert_eq!(world.read_from(1, Isolation::ReadUncommitted).await, numbers(0..12));
        world.admin.erase_topics(&[TOPIC]).await.unwrap();
        world.until(async || world.objects().is_empty()).await;
    });
}

/// OffloadAndTxnConsumeFromLeader.
#[test]
fn read_committed_skips_transactions_that_end_in_later_segments_of_either_tier() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        for producer in 1..=3 {
            assert_eq!(world.produce_as((producer, 0), 100 + producer, true).await.0, 0);
        }
        world.produce(0..12).await;
        world.end_transaction(1, false).await;
        world.produce(12..24).await;
        world.end_transaction(2, true).await;
        world.env.sleep(Duration::from_secs(3)).await;
        assert!(world.objects().is_empty(), "an open transaction holds back the copy");
        world.end_transaction(3, false).await;
        world.until(async || world.local_segments(1).len() == 1).await;
        let committed = [vec![102], numbers(0..24)].concat();
        assert_eq!(world.read_from(0, Isolation::ReadCommitted).await, committed);
        assert_eq!(world.read().await[..3], [101, 102, 103]);
    });
}

#[test]
fn a_compacted_topic_is_compacted_in_the_store() {
    on_cluster(1, &[], async |world| {
        let settings = [
            ("cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("delete.retention.ms", "5000"),
            ("local.retention.bytes", "-2"),
        ];
        world.create(&[&[1]], &settings).await;
        let put = async |key: &str, number: Option<i64>| {
            let mut batch = BatchBuilder::new(0);
            let value = number.map(value);
            batch.push_key_value(
                world.env.clock().wall_ms(),
                Some(key.as_bytes()),
                value.as_deref().map(str::as_bytes),
            );
            assert_eq!(world.send(0, batch).await.0, 0);
        };
        let of_key = async |key: &str| -> Vec<Option<i64>> {
            let records = world.records(0, Isolation::ReadCommitted).await.into_iter();
            records
                .filter(|(it, _)| it.as_deref() == Some(key.as_bytes()))
                .map(|(_, value)| value)
                .collect()
        };
        put("kept", Some(1)).await;
        put("gone", Some(2)).await;
        put("k", Some(3)).await;
        world.produce_as((1, 0), 4, true).await;
        for round in 0..4 {
            for number in 0..12 {
                put("busy", Some(number)).await;
            }
            world.env.sleep(Duration::from_secs(if round == 2 { 8 } else { 2 })).await;
            match round {
                0 => world.end_transaction(1, false).await,
                1 => put("gone", None).await,
                2 => assert_eq!(of_key("gone").await, [None]),
                _ => assert_eq!(of_key("gone").await, []),
            }
        }
        assert_eq!((of_key("kept").await, of_key("k").await), (vec![Some(1)], vec![Some(3)]));
        assert!(of_key("busy").await.len() <= 6 && world.remote_segments().len() <= 3);
        assert_eq!(world.local_segments(1).len(), 1, "outdated local segments go");
    });
}

#[test]
fn kafka_semantics_235_quotas_limit_copies_and_downloads() {
    const WITH_BURSTS: Settings = &[
        ("remote.log.manager.copy.max.bytes.per.second", "1000"),
        ("remote.log.manager.fetch.max.bytes.per.second", "1000"),
        ("remote.log.manager.copy.quota.window.num", "2"),
        ("remote.log.manager.copy.quota.window.size.seconds", "20"),
        ("remote.log.manager.fetch.quota.window.num", "2"),
        ("remote.log.manager.fetch.quota.window.size.seconds", "20"),
    ];
    copy_and_read_within(&WITH_BURSTS[..2], 7..12);
    copy_and_read_within(WITH_BURSTS, 0..4);
}

fn copy_and_read_within(settings: Settings, seconds: Range<u64>) {
    on_cluster(1, settings, async |world| {
        world.create(&[&[1]], &[]).await;
        let began = world.env.now();
        world.produce(0..51).await;
        world.until_offset(EARLIEST_LOCAL, 50).await;
        let copied = world.env.now();
        assert_eq!(world.read().await, numbers(0..51));
        for took in [copied - began, world.env.now() - copied] {
            assert!(seconds.contains(&took.as_secs()), "8,400 bytes took {took:?}");
        }
    });
}

#[test]
fn settings_that_cannot_work_are_rejected_by_name() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.stop(1).await;
        let cases: [(Settings, _); 9] = [
            (
                &[("remote.log.storage.url", ""), ("remote.log.storage.system.enable", "true")],
                "remote.log.storage.",
            ),
            (
                &[("remote.log.storage.manager.impl.prefix", "s."), ("s.chunk.size", "0")],
                "s.chunk.size must",
            ),
            (
                &[
                    ("remote.log.metadata.manager.impl.prefix", "m."),
                    ("m.remote.log.metadata.topic.min.isr", "0"),
                ],
                "m.remote.log.metadata.topic.min.isr must",
            ),
            (&[("remote.log.storage.url", "")], "topic t has remote.storage.enable=true"),
            (
                &[("rsm.config.encryption.enabled", "true")],
                "rsm.config.encryption.enabled=true is not",
            ),
            (
                &[("rsm.config.segment.format", "iceberg")],
                "rsm.config.segment.format=iceberg is not",
            ),
            (
                &[("remote.log.storage.manager.class.name", "x.Y")],
                "class.name=x.Y is not supported",
            ),
            (
                &[("remote.log.metadata.manager.class.name", "x.Y")],
                "class.name=x.Y is not supported",
            ),
            (
                &[("rlmm.config.remote.log.metadata.topic.num.partitions", "0")],
                "num.partitions must",
            ),
        ];
        for (settings, expected) in cases {
            world.start.settings = settings;
            let error = world.try_restart(1).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            world.hosts[0].kill();
        }
    });
}

/// KIP-1241.
#[test]
fn a_copy_waits_for_its_lag_in_time_or_in_bytes() {
    on_cluster(1, &[], async |world| {
        let lag = [
            ("local.retention.bytes", "-2"),
            ("remote.copy.lag.ms", "60000"),
            ("remote.copy.lag.bytes", "1000"),
        ];
        world.create(&[&[1]], &lag).await;
        // Seven batches follow the first segment, and two the second.
        world.produce(0..12).await;
        world.until_offset(LATEST_TIERED, 4).await;
        world.env.sleep(Duration::from_secs(30)).await;
        assert_eq!(world.offset(LATEST_TIERED).await, 4);
        assert_eq!(world.metric("ottla_remote_copy_lag_seconds").await, 0.0);
        world.env.sleep(Duration::from_secs(30)).await;
        world.until_offset(LATEST_TIERED, 9).await;
    });
}

#[test]
fn the_objects_of_a_deleted_topic_stay_until_it_is_erased() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..12).await;
        world.until_offset(EARLIEST_LOCAL, 10).await;
        world.admin.delete_topics(&[TOPIC]).await.unwrap();
        let id = world.admin.list_trash().await.unwrap().topics[0].id;
        world.stop(1).await;
        world.restart(1).await;
        world.env.sleep(Duration::from_secs(60)).await;
        world.admin.restore_topic(id, &TOPIC, false).await.unwrap();
        assert_eq!(world.read().await, numbers(0..12));

        let renamed = Str::from("renamed");
        world.admin.delete_topics(&[TOPIC]).await.unwrap();
        world.admin.restore_topic(id, &renamed, false).await.unwrap();
        let config = ConsumerConfig { offset_reset: OffsetReset::Earliest, ..Default::default() };
        let mut consumer = Consumer::new(&world.cluster, config);
        consumer.assign(&[(renamed.clone(), 0)]);
        assert_eq!(consumer.poll(LIMIT).await.unwrap()[0].offset, 0);
        drop(consumer);
        world.admin.delete_topics(&[renamed]).await.unwrap();
        world.admin.erase_trash(id).await.unwrap();
        world.until(async || world.objects().is_empty()).await;
    });
}

#[test]
fn removed_records_return_from_both_tiers_until_they_are_erased() {
    on_cluster(1, &[], async |world| {
        world.create(&[&[1]], &[]).await;
        world.produce(0..33).await;
        world.until_offset(EARLIEST_LOCAL, 30).await;
        world.set(&[("retention.ms", "1")]).await;
        world.until(async || world.local_segments(1) == [33]).await;
        world.set(&[("retention.ms", "-1")]).await;
        let plans = world.admin.plan_record_restore(None, client_core::Undone::Last).await.unwrap();
        world.admin.restore_records(&plans).await.unwrap();
        world.hosts[0].kill();
        world.restart(1).await;
        assert_eq!(world.read().await, numbers(0..33));
        world.admin.delete_records([((TOPIC, 0), 33)].into()).await.unwrap();
        world.admin.erase_trashed_records(plans[0].topic_id).await.unwrap();
        world.until(async || world.objects().is_empty()).await;
    });
}
