//! Logs of topics: what is accepted, how it is stored, and how long it is kept.

use records::{BatchBuilder, Compression};
use wire::ErrorCode;
use wire::messages::DescribeLogDirsRequest;

use super::{World, with};
use crate::support::*;

/// Produces one record of a given age; the error and the time of the append in the answer.
async fn produce_aged(world: &World, age_ms: i64, value: &[u8]) -> (i16, i64) {
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(world.env.clock().wall_ms() - age_ms, Some(b"key"), Some(value));
    produce_batch(world, batch).await
}

async fn produce_batch(world: &World, batch: BatchBuilder) -> (i16, i64) {
    let partition = produce_one(&world.cluster, &produce_request(TOPIC, 0, batch)).await;
    (partition.error_code, partition.log_append_time_ms)
}

/// The first offset of the log.
async fn start_offset(world: &World) -> i64 {
    offset_of(&world.cluster, -2).await
}

/// The number of segments of the log.
fn segments(world: &World) -> usize {
    let entries = world.broker.files().read_dir("/data/t-0").expect("a directory");
    entries.iter().filter(|entry| entry.name.ends_with(".log")).count()
}

#[test]
fn timestamps_are_as_old_and_as_new_as_the_node_says() {
    let settings = [
        ("log.message.timestamp.before.max.ms", "5000"),
        ("log.message.timestamp.after.max.ms", "7000"),
    ];
    with(&settings, async |world| {
        let invalid = ErrorCode::InvalidTimestamp.code();
        for (age_ms, error) in [(9_000, invalid), (2_000, 0), (-5_000, 0), (-9_000, invalid)] {
            assert_eq!(produce_aged(world, age_ms, b"v").await.0, error, "{age_ms}");
        }
    });
}

#[test]
fn records_have_the_time_of_their_append_if_the_node_says_so() {
    for (setting, has_time) in [("CreateTime", false), ("LogAppendTime", true)] {
        with(&[("log.message.timestamp.type", setting)], async |world| {
            let (error, time) = produce_aged(world, 0, b"v").await;
            assert_eq!((error, time >= 0), (0, has_time), "{setting}");
        });
    }
}

#[test]
fn records_are_kept_as_long_as_the_node_says() {
    for (name, value, kept_seconds) in [
        ("log.retention.ms", "50000", 50),
        ("log.retention.minutes", "2", 120),
        ("log.retention.hours", "1", 3_600),
    ] {
        let settings = [
            (name, value),
            ("log.retention.check.interval.ms", "1000"),
            ("log.initial.task.delay.ms", "0"),
        ];
        with(&settings, async |world| {
            assert_eq!(produce_aged(world, 0, b"v").await.0, 0);
            world.sleep(kept_seconds - 5).await;
            assert_eq!(start_offset(world).await, 0, "{name}");
            world.sleep(10).await;
            assert_eq!(start_offset(world).await, 1, "{name}");
        });
    }
}

#[test]
fn a_log_rolls_after_the_time_and_keeps_the_bytes_that_the_node_says() {
    for (name, value) in [("log.roll.ms", "3600000"), ("log.roll.hours", "1")] {
        let settings = [
            (name, value),
            ("log.retention.check.interval.ms", "1000"),
            ("log.segment.delete.delay.ms", "0"),
        ];
        with(&settings, async |world| {
            for (seconds, count) in [(0, 1), (3_500, 1), (200, 2)] {
                world.sleep(seconds).await;
                assert_eq!(produce_aged(world, 0, b"v").await.0, 0);
                assert_eq!(segments(world), count, "{name}");
            }
            assert_eq!(start_offset(world).await, 0);
            set_for_all_brokers(&world.cluster, "log.retention.bytes", "1").await;
            world.sleep(5).await;
            assert_eq!(start_offset(world).await, 2);
        });
    }
    // Each log rolls up to an hour earlier, at random.
    with(&[("log.roll.hours", "2"), ("log.roll.jitter.hours", "1")], async |world| {
        let mut rolled_after = Vec::new();
        let mut minutes = 0;
        for _ in 0..30 {
            world.sleep(600).await;
            minutes += 10;
            let before = segments(world);
            assert_eq!(produce_aged(world, 0, b"v").await.0, 0);
            if segments(world) > before {
                rolled_after.push(minutes);
                minutes = 0;
            }
        }
        assert!(rolled_after.iter().any(|minutes| *minutes < 120), "{rolled_after:?}");
        assert!(rolled_after.iter().all(|minutes| *minutes <= 130), "{rolled_after:?}");
    });
}

/// The bytes of the log.
async fn size(world: &World) -> i64 {
    let request = DescribeLogDirsRequest { topics: None, ..DescribeLogDirsRequest::default() };
    let answer = world.cluster.call(&request).await.expect("an answer");
    let mut topics = answer.results.into_iter().flat_map(|dir| dir.topics);
    topics.find(|topic| topic.name == TOPIC).expect("the topic").partitions[0].partition_size
}

/// The bytes of the log after one large record that is easy to compress.
fn stored_bytes(settings: &[(&str, &str)]) -> i64 {
    let mut bytes = 0;
    with(settings, async |world| {
        let text: String = (0..20_000_u64).map(|i| format!("{} ", i * i % 997)).collect();
        assert_eq!(produce_aged(world, 0, text.as_bytes()).await.0, 0);
        bytes = size(world).await;
    });
    bytes
}

#[test]
fn batches_are_compressed_with_the_codec_and_the_level_of_the_node() {
    let plain = stored_bytes(&[]);
    for (codec, level, low, high) in [
        ("gzip", "compression.gzip.level", "1", "9"),
        ("zstd", "compression.zstd.level", "1", "19"),
    ] {
        let of = |value| stored_bytes(&[("compression.type", codec), (level, value)]);
        let (low, high) = (of(low), of(high));
        assert!(high < low && low < plain, "{level}: {high} {low} {plain}");
    }
    for codec in ["lz4", "snappy"] {
        assert!(stored_bytes(&[("compression.type", codec)]) < plain, "{codec}");
    }
}

#[test]
fn a_log_is_compacted_unless_the_cleaner_is_off() {
    for (enabled, is_smaller) in [("true", true), ("false", false)] {
        let settings = [
            ("log.cleanup.policy", "compact"),
            ("log.cleaner.enable", enabled),
            ("log.cleaner.backoff.ms", "1000"),
            ("log.cleaner.min.cleanable.ratio", "0"),
            ("log.roll.ms", "1000"),
            ("log.segment.delete.delay.ms", "0"),
        ];
        with(&settings, async |world| {
            for _ in 0..5 {
                assert_eq!(produce_aged(world, 0, &[b'x'; 1_000]).await.0, 0);
                world.sleep(2).await;
            }
            world.sleep(60).await;
            assert_eq!(size(world).await < 4_000, is_smaller, "{enabled}");
        });
    }
}

#[test]
fn a_batch_is_as_large_as_the_node_says() {
    with(&[("message.max.bytes", "1000")], async |world| {
        assert_eq!(produce_aged(world, 0, &[b'x'; 800]).await.0, 0);
        let too_large = ErrorCode::MessageTooLarge.code();
        assert_eq!(produce_aged(world, 0, &[b'x'; 1_000]).await.0, too_large);
    });
}

#[test]
fn a_compressed_record_is_as_large_as_the_node_says() {
    with(&[("max.decompressed.message.bytes", "1000")], async |world| {
        for (size, error) in [(800, 0), (1_000, ErrorCode::InvalidRecord.code())] {
            let mut batch = BatchBuilder::new(0).codec(Compression::Gzip);
            batch.push_key_value(world.env.clock().wall_ms(), None, Some(&vec![b'x'; size]));
            assert_eq!(produce_batch(world, batch).await.0, error, "{size}");
        }
    });
}

#[test]
fn recovery_points_are_noted_as_often_as_the_node_says() {
    let settings =
        [("log.flush.offset.checkpoint.interval.ms", "5000"), ("log.flush.interval.messages", "1")];
    with(&settings, async |world| {
        assert_eq!(produce_aged(world, 0, b"v").await.0, 0);
        let names_the_log = || {
            let text = world.broker.files().read("/data/recovery-point-offset-checkpoint");
            let text = text.unwrap_or_default();
            String::from_utf8_lossy(&text).lines().any(|line| line.starts_with("t 0 "))
        };
        assert!(!names_the_log(), "it is too early");
        world.sleep(7).await;
        assert!(names_the_log());
    });
}
