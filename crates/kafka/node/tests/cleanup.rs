//! The whole node on the simulated environment removes what is old, by settings that change while
//! it runs.

use std::time::Duration;

use client_core::Cluster;
use env::Env;
use node::Node;
use records::{BatchBuilder, batches};
use wire::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest,
    delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic},
};
use wire::{ErrorCode, Records};

use crate::support::{
    LIMIT, TOPIC, client, create_with, fetch_at, offset_of, on_a_node, produce_one,
    produce_request, set_config, start_with,
};

const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

async fn start(env: &Env) -> Node {
    let settings =
        [("log.retention.check.interval.ms", "60000"), ("log.segment.delete.delay.ms", "5000")];
    start_with(env, &settings).await
}

async fn create_topic(cluster: &Cluster, configs: &[(&'static str, &'static str)]) {
    create_with(cluster, TOPIC, 1, 1, configs).await;
}

async fn produce(cluster: &Cluster, key: &str, value: Option<&str>, timestamp: i64) -> i64 {
    let (error_code, offset) = try_produce(cluster, Some(key), value, timestamp).await;
    assert_eq!(error_code, 0);
    offset
}

/// Produces one record; the error code and the offset of the answer.
async fn try_produce(
    cluster: &Cluster,
    key: Option<&str>,
    value: Option<&str>,
    timestamp: i64,
) -> (i16, i64) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(timestamp, key.map(str::as_bytes), value.map(str::as_bytes));
    let answer = produce_one(cluster, &produce_request(TOPIC, 0, batch)).await;
    (answer.error_code, answer.base_offset)
}

/// Offset and key of all records.
async fn read_all(cluster: &Cluster) -> Vec<(i64, String)> {
    let (mut offset, end) = (offset_of(cluster, -2).await, offset_of(cluster, -1).await);
    let mut records = Vec::new();
    while offset < end {
        let data = fetch_at(cluster, offset).await;
        assert_eq!(data.error_code, 0);
        let bytes = data.records.as_ref().and_then(Records::as_bytes).cloned().unwrap_or_default();
        for batch in batches(&bytes) {
            let batch = batch.expect("a batch");
            batch.verify_crc().expect("whole");
            for record in &batch.records(1 << 20).expect("records") {
                let record = record.expect("a record");
                let key = String::from_utf8_lossy(record.key.unwrap_or_default()).into_owned();
                records.push((record.offset, key));
            }
            offset = batch.next_offset();
        }
    }
    records
}

fn names(env: &Env, dir: &str) -> Vec<String> {
    let entries = env.files().read_dir(dir).expect("a directory");
    entries.into_iter().map(|entry| entry.name).collect()
}

#[test]
fn kafka_storage_5_retention_follows_settings_that_change_and_files_go_after_their_delay() {
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let _node = start(&env).await;
        let cluster = client(&user.start());
        create_topic(&cluster, &[]).await;
        let now = env.clock().wall_ms();
        for i in 0..5 {
            produce(&cluster, &format!("k{i}"), Some("v"), now - 60_000 + i).await;
        }
        env.sleep(Duration::from_secs(600)).await;
        assert_eq!(read_all(&cluster).await.len(), 5, "a week is kept");
        set_config(&cluster, TOPIC_RESOURCE, "t", "retention.ms", "30000").await;
        env.sleep(Duration::from_secs(61)).await;
        // All of the log was too old, so an empty segment took its place.
        assert_eq!((offset_of(&cluster, -2).await, offset_of(&cluster, -1).await), (5, 5));
        env.sleep(Duration::from_secs(7)).await;
        let mut left = names(&env, "/data/t-0");
        left.retain(|name| name.starts_with("0000"));
        assert_eq!(
            left,
            [
                "00000000000000000005.index",
                "00000000000000000005.log",
                "00000000000000000005.snapshot",
                "00000000000000000005.timeindex"
            ]
        );
        assert_eq!(produce(&cluster, "k", Some("v"), -1).await, 5);

        set_config(&cluster, BROKER_RESOURCE, "", "trash.retention.ms", "0").await;
        let request = DeleteTopicsRequest {
            topic_names: vec![TOPIC],
            timeout_ms: 10_000,
            ..DeleteTopicsRequest::default()
        };
        let connection = cluster.any().await.expect("a connection");
        connection.call_version(&request, 5, LIMIT).await.expect("an answer");
        env.sleep(Duration::from_secs(1)).await;
        let deleted = |env: &Env| names(env, "/data").iter().any(|name| name.ends_with("-delete"));
        assert!(deleted(&env));
        env.sleep(Duration::from_secs(7)).await;
        assert!(!deleted(&env));
    });
}

#[test]
fn kafka_storage_6_a_topic_that_becomes_compacted_is_compacted_and_stays_so_over_a_crash() {
    for seed in 0..5 {
        on_a_node(seed, async |broker, user| {
            let env = broker.start();
            let _node = start(&env).await;
            let cluster = client(&user.start());
            create_topic(&cluster, &[("segment.ms", "1000")]).await;
            let now = env.clock().wall_ms();
            for i in 0..40 {
                // Each pair of records fills a segment.
                let value = (i != 30).then_some("v");
                produce(&cluster, &format!("k{}", i % 7), value, now - 100_000 + i / 2 * 2000)
                    .await;
            }
            env.sleep(Duration::from_secs(60)).await;
            assert_eq!(read_all(&cluster).await.len(), 40);
            set_config(&cluster, TOPIC_RESOURCE, "t", "cleanup.policy", "compact").await;
            set_config(&cluster, TOPIC_RESOURCE, "t", "delete.retention.ms", "100000").await;
            env.sleep(Duration::from_secs(16)).await;
            let expected = |offsets: &[i64]| -> Vec<(i64, String)> {
                offsets.iter().map(|offset| (*offset, format!("k{}", offset % 7))).collect()
            };
            // The active segment, with the last two records, is not looked at.
            let last = [31, 32, 33, 34, 35, 36, 37, 38, 39];
            assert_eq!(read_all(&cluster).await, expected(&last), "seed {seed}");
            // Nothing is cleaned twice, and no thread spins meanwhile.
            let checkpoint = env.files().read("/data/cleaner-offset-checkpoint").expect("a file");
            assert_eq!(checkpoint, b"0\n1\nt 0 38\n");

            set_config(&cluster, BROKER_RESOURCE, "", "log.cleaner.threads", "2").await;
            set_config(&cluster, BROKER_RESOURCE, "", "log.cleaner.backoff.ms", "1000").await;
            for i in 40..50 {
                let value = (i != 44).then_some("w");
                produce(&cluster, &format!("k{}", i % 7), value, now + i * 2000).await;
            }
            env.sleep(Duration::from_secs(3)).await;
            let all = read_all(&cluster).await;
            assert!(all.len() <= 8, "seed {seed}: {all:?}");
            match seed % 2 {
                0 => broker.kill(),
                _ => broker.power_loss(),
            }
            let env = broker.start();
            let _node = start(&env).await;
            let cluster = client(&user.start());
            if seed % 2 == 0 {
                assert_eq!(read_all(&cluster).await, all, "seed {seed}");
            }
            let left = names(&env, "/data/t-0");
            assert!(left.iter().all(|n| !n.ends_with(".swap") && !n.ends_with(".cleaned")));
        });
    }
}

#[test]
fn kafka_storage_6_11_a_compacted_topic_refuses_records_without_a_key() {
    on_a_node(1, async |broker, user| {
        let _node = start(&broker.start()).await;
        let cluster = client(&user.start());
        create_topic(&cluster, &[("cleanup.policy", "compact")]).await;
        let (error_code, _) = try_produce(&cluster, None, Some("v"), -1).await;
        assert_eq!(error_code, ErrorCode::InvalidRecord.code());
        assert_eq!(produce(&cluster, "k", Some("v"), -1).await, 0);
    });
}

#[test]
fn kafka_semantics_226_deleted_records_are_not_served_while_their_bytes_are_there() {
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let _node = start(&env).await;
        let cluster = client(&user.start());
        create_topic(&cluster, &[]).await;
        for i in 0..5 {
            produce(&cluster, &format!("k{i}"), Some("v"), -1).await;
        }
        let size = || {
            let log = env.files().metadata("/data/t-0/00000000000000000000.log");
            log.expect("a segment").len
        };
        let before = size();
        let partition = DeleteRecordsPartition { offset: 3, ..DeleteRecordsPartition::default() };
        let topic = DeleteRecordsTopic {
            name: TOPIC,
            partitions: vec![partition],
            ..DeleteRecordsTopic::default()
        };
        let request = DeleteRecordsRequest {
            topics: vec![topic],
            timeout_ms: 10_000,
            ..DeleteRecordsRequest::default()
        };
        let response = cluster.call(&request).await.expect("an answer");
        let answer = &response.topics[0].partitions[0];
        assert_eq!((answer.error_code, answer.low_watermark), (0, 3));
        assert_eq!(size(), before);
        for offset in 0..3 {
            let error_code = fetch_at(&cluster, offset).await.error_code;
            assert_eq!(error_code, ErrorCode::OffsetOutOfRange.code(), "offset {offset}");
        }
        assert_eq!(read_all(&cluster).await, [(3, "k3".to_owned()), (4, "k4".to_owned())]);
    });
}

#[test]
fn kafka_semantics_228_what_waited_too_long_is_compacted_however_little_it_is() {
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let _node = start(&env).await;
        let cluster = client(&user.start());
        let settings = [
            ("cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "1"),
            ("max.compaction.lag.ms", "100000"),
            ("segment.ms", "1000"),
        ];
        create_topic(&cluster, &settings).await;
        let now = env.clock().wall_ms();
        for i in 0..4 {
            produce(&cluster, "k", Some("v"), now + i * 2000).await;
        }
        env.sleep(Duration::from_secs(90)).await;
        assert_eq!(read_all(&cluster).await.len(), 4);
        env.sleep(Duration::from_secs(30)).await;
        let left = [(2, "k".to_owned()), (3, "k".to_owned())];
        assert_eq!(read_all(&cluster).await, left, "the active segment is not compacted");
    });
}

const MINUTE_MS: i64 = 60_000;

/// Moves the clock of a node, and waits for its next retention check.
async fn move_clock(host: &env::SimNode, env: &Env, skew_ms: i64) {
    host.set_clock_skew_ms(skew_ms);
    env.sleep(Duration::from_secs(301)).await;
}

#[test]
fn records_with_old_timestamps_stay_for_the_retention_after_their_arrival() {
    const DAY_MS: i64 = 24 * 60 * MINUTE_MS;
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let node = start_with(&env, &[]).await;
        let cluster = client(&user.start());
        create_topic(&cluster, &[]).await;
        let now_ms = env.clock().wall_ms();
        for days in [365, 200, 30] {
            produce(&cluster, "k", Some("v"), now_ms - days * DAY_MS).await;
        }
        move_clock(broker, &env, 0).await;
        assert_eq!(read_all(&cluster).await.len(), 3);

        node.stop().await;
        let env = broker.start();
        let _node = start_with(&env, &[]).await;
        move_clock(broker, &env, 7 * DAY_MS - 30 * MINUTE_MS).await;
        assert_eq!(read_all(&client(&user.start())).await.len(), 3);
        move_clock(broker, &env, 7 * DAY_MS).await;
        assert_eq!(read_all(&client(&user.start())).await.len(), 0);
    });
}

/// Produces a record every ten minutes for eight hours. Returns by how many minutes a record has
/// outlived a retention of four hours.
fn surplus_of_a_trickle(configs: &[(&'static str, &'static str)]) -> i64 {
    let mut surplus = 0;
    on_a_node(1, async |broker, user| {
        let env = broker.start();
        let _node = start_with(&env, &[]).await;
        let cluster = client(&user.start());
        create_topic(&cluster, &[&[("retention.ms", "14400000")], configs].concat()).await;
        for step in 0..48 {
            produce(&cluster, "k", Some("v"), env.clock().wall_ms()).await;
            // The check takes the other five minutes.
            move_clock(broker, &env, (step + 1) * 5 * MINUTE_MS).await;
            let oldest = offset_of(&cluster, -2).await;
            assert!(oldest == 0 || (step + 1 - oldest) * 10 >= 230, "deleted too early");
            surplus = surplus.max((step + 1 - oldest) * 10 - 240);
        }
    });
    surplus
}

#[test]
fn a_trickle_outlives_its_retention_by_at_most_a_quarter_unless_segment_ms_is_set() {
    assert!((10..=60).contains(&surplus_of_a_trickle(&[])));
    assert_eq!(surplus_of_a_trickle(&[("segment.ms", "604800000")]), 240);
}
