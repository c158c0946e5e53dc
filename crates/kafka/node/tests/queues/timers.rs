//! Records that wait block nothing, and finished ones free the disk.

use client_core::AcknowledgeType::Accept;
use client_core::queue::header::{DELAY_MS, PRIORITY};

use super::*;

const HEADERS: (&str, &str) = ("queue.headers.enable", "true");

/// The sorted offsets of the records that come until there is a pause.
async fn accept_all(worker: &mut Worker) -> Vec<i64> {
    let mut offsets = Vec::new();
    while let records @ [_, ..] = &worker.take().await[..] {
        worker.answer(records, Accept).await;
        offsets.extend(records.iter().map(|record| record.offset));
    }
    offsets.sort_unstable();
    offsets
}

#[test]
fn timers_beyond_the_window_block_nothing_and_survive_a_crash() {
    let settings = [HEADERS, ("queue.window.records", "20"), ("queue.ttl.ms", "60000")];
    with_queue_on(1, &[("encryption.key", "k")], &settings, async |mut world| {
        let delayed =
            |nth: i64| record("later:", &[(DELAY_MS, &(150_000 + nth * 37 % 500).to_string())]);
        world.send((0..500).flat_map(|nth| [delayed(nth), record("now", &[])])).await;
        let every_other = |first: i64| (first..1_000).step_by(2).collect::<Vec<_>>();
        assert_eq!(accept_all(&mut world.worker(100)).await, every_other(1));
        world.crash().await;

        world.send_values(&["new"]).await;
        let mut worker = world.worker(100);
        assert_eq!(accept_all(&mut worker).await, [1_000]);
        let stats = world.stats().await;
        assert_eq!((stats.start_offset, stats.depth, stats.delayed), (0, 500, Some(500)));
        world.assert_metric(r#"ottla_queue_timers{group="g",topic="t"} 498"#).await;
        world.env.sleep(seconds(110)).await;
        assert_eq!(accept_all(&mut worker).await, every_other(0));
        assert_eq!(world.stats().await.start_offset, 1_001);
    });
}

#[test]
fn deleted_timers_are_counted() {
    with_queue(
        1,
        &[HEADERS, ("queue.topics", "t"), ("queue.window.records", "10")],
        async |world| {
            world.send((0..100).map(|_| record("", &[(DELAY_MS, "15000")]))).await;
            world.env.sleep(seconds(5)).await;
            world.admin.delete_records([((TOPIC, 0), 98)].into()).await.expect("an answer");
            assert_eq!(accept_all(&mut world.worker(10)).await, [98, 99]);
            let counter =
                r#"ottla_queue_discarded_total{group="g",cause="deleted_while_delayed"} 98"#;
            world.assert_metric(counter).await;
        },
    );
}

#[test]
fn held_records_are_limited_only_by_their_own_setting() {
    with_queue(1, &[("queue.max.record.locks", "13000")], async |world| {
        world.send((0..13_001).map(|_| record("", &[]))).await;
        let (mut worker, mut held) = (world.worker(20_000), 0);
        while let count @ 1.. = worker.take().await.len() {
            held += count;
        }
        assert_eq!(held, 13_000);
        world
            .assert_metric(r#"ottla_queue_limited_partitions{group="g",topic="t",limit="locks"} 1"#)
            .await;
        world.set(&[("queue.max.record.locks", "200000")]).await;
        assert_eq!(worker.take().await[0].offset, 13_000);
    });
}

#[test]
fn header_priorities_count_within_a_partition_level() {
    with_queue(1, &[HEADERS, ("queue.priority", "partition")], async |world| {
        world.send([record("low", &[]), record("high", &[(PRIORITY, "1")])]).await;
        assert_eq!(values(&world.worker(1).take().await), ["high"]);
    });
}

#[test]
fn an_empty_queue_frees_its_active_segment() {
    with_queue(1, &[("queue.topics", "t"), ("queue.trim.enable", "true")], async |world| {
        let large = "0".repeat(600_000);
        world.send_values(&[&large, &large]).await;
        let exists = || {
            world.broker.files().exists("/data/t-0/00000000000000000000.log").expect("a directory")
        };
        assert!(exists());
        assert_eq!(accept_all(&mut world.worker(10)).await, [0, 1]);
        world.env.sleep(seconds(15)).await;
        assert!(!exists());
    });
}
