//! When, and in which order, a queue delivers its records.

use client_core::AcknowledgeType::{Accept, Release};
use client_core::queue::header::{DELAY_MS, DELIVER_AT, PRIORITY};

use super::*;

#[test]
fn the_back_off_doubles_up_to_its_maximum() {
    let settings = [
        ("queue.backoff.ms", "1000"),
        ("queue.backoff.max.ms", "5000"),
        ("queue.delivery.limit", "0"),
    ];
    with_queue(1, &settings, async |world| {
        world.send_values(&["a"]).await;
        let mut worker = world.worker(10);
        let mut held = worker.take().await;
        for (pause_ms, count) in
            [1_000, 2_000, 4_000, 5_000, 5_000, 5_000, 5_000].into_iter().zip(2..)
        {
            let released_at = world.env.now();
            worker.answer(&held, Release).await;
            assert_eq!(world.stats().await.delayed, Some(1));
            held = worker.take().await;
            let waited = (world.env.now() - released_at).as_millis();
            assert!((pause_ms - 1..pause_ms + 50).contains(&waited), "{waited} ms");
            assert_eq!(held[0].delivery_count, Some(count));
        }
    });
}

#[test]
fn records_are_delivered_when_they_are_due() {
    with_queue(
        1,
        &[("queue.delay.ms", "10000"), ("queue.headers.enable", "true")],
        async |mut world| {
            let sent_ms = world.env.clock().wall_ms();
            let at = (sent_ms + 15_000).to_string();
            let records =
                [("15", (DELIVER_AT, &*at)), ("10", ("other", "")), ("5", (DELAY_MS, "5000"))];
            world.send(records.map(|(value, header)| record(value, &[header]))).await;
            let mut worker = world.worker(10);
            for due in [5, 10, 15] {
                let records = worker.take().await;
                assert_eq!(values(&records), [due.to_string()]);
                let late_ms = world.env.clock().wall_ms() - sent_ms - due * 1_000;
                assert!((0..200).contains(&late_ms), "{late_ms} ms");
                worker.answer(&records, Accept).await;
                if due == 5 {
                    world.crash().await;
                }
            }
        },
    );
}

#[test]
fn a_key_has_one_record_under_way() {
    with_queue(1, &[("queue.order", "key")], async |world| {
        world.send_values(&["a:1", "a:2", "b:1", "none", "none", "b:2"]).await;
        let mut first = world.worker(10);
        let held = first.take().await;
        assert_eq!(values(&held), ["a:1", "b:1", "none", "none"]);
        first.handle.set_limit(0);
        let mut second = world.worker(10);
        assert_eq!(second.take().await, []);
        first.answer(&held[1..2], Accept).await;
        assert_eq!(values(&second.take().await), ["b:2"]);
        first.answer(&held[..1], Release).await;
        let again = second.take().await;
        assert_eq!(values(&again), ["a:1"]);
        second.answer(&again, Accept).await;
        assert_eq!(values(&second.take().await), ["a:2"]);
    });
}

#[test]
fn a_held_record_does_not_stall_its_partition() {
    const COUNT: usize = 15_000;
    with_queue(1, &[("queue.backoff.ms", "0")], async |mut world| {
        world.send((0..COUNT).map(|_| record("", &[]))).await;
        let mut worker = world.worker(500);
        let mut accepted = 0;
        while accepted < COUNT - 1 {
            let mut records = worker.take().await;
            assert!(!records.is_empty(), "stalled after {accepted}");
            records.retain(|record| record.offset != 3);
            worker.answer(&records, Accept).await;
            accepted += records.len();
        }
        let stats = world.stats().await;
        assert_eq!((stats.start_offset, stats.depth, stats.in_flight), (3, 1, Some(1)));
        let offsets = world.admin.share_group_offsets(&GROUP).await.expect("offsets");
        assert_eq!(offsets[&(TOPIC, 0)].and_then(|offset| offset.lag), Some(1));
        world.crash().await;
        world.send_values(&["new"]).await;
        let mut again = Vec::new();
        while again.len() < 2 {
            again.push(worker.take().await.iter().map(|it| it.offset).collect::<Vec<_>>());
        }
        assert_eq!(again.concat(), [3, COUNT as i64]);
    });
}

async fn one_by_one(world: &World<'_>) -> Vec<String> {
    let (mut worker, mut all) = (world.worker(1), Vec::new());
    while let records @ [record] = &worker.take().await[..] {
        all.push(value(record).to_owned());
        worker.answer(records, Accept).await;
    }
    all
}

#[test]
fn higher_priorities_go_first() {
    with_queue(1, &[("queue.priority", "header")], async |world| {
        let records = [("low", "0"), ("high", "200"), ("middle", "7"), ("high too", "200")];
        world.send(records.map(|(value, priority)| record(value, &[(PRIORITY, priority)]))).await;
        assert_eq!(one_by_one(&world).await, ["high", "high too", "middle", "low"]);
    });
    with_queue(3, &[("queue.priority", "partition"), ("queue.topics", "t")], async |world| {
        let to = |partition: i32| ProducerRecord {
            partition: Some(partition),
            ..record(&partition.to_string(), &[])
        };
        world.send([0, 1, 2, 0, 1, 2].map(to)).await;
        world.env.sleep(seconds(5)).await;
        assert_eq!(one_by_one(&world).await, ["2", "2", "1", "1", "0", "0"]);
    });
}

#[test]
fn a_group_becomes_a_queue_and_a_plain_group_again() {
    with_queue(1, &[], async |world| {
        world.send_values(&["0", "1", "2", "3", "4"]).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        worker.answer(&held[1..2], Accept).await;
        world.set(&[("queue.order", "key")]).await;
        let held = worker.take().await;
        assert_eq!(values(&held), ["0", "2", "3", "4"]);
        worker.answer(&held[2..3], Accept).await;
        world.set(&[("queue.order", "")]).await;
        assert_eq!(values(&worker.take().await), ["0", "2", "4"]);
    });
}

#[test]
fn a_queue_without_consumers_follows_resets_and_deletions() {
    with_queue(1, &[("queue.topics", "t"), ("queue.delay.ms", "3600000")], async |world| {
        let sent_ms = world.env.clock().wall_ms();
        world.send_values(&["0", "1", "2", "3"]).await;
        world.env.sleep(seconds(5)).await;
        let stats = world.stats().await;
        assert_eq!((stats.depth, stats.delayed), (4, Some(4)));
        assert!(
            stats.oldest_timestamp.is_some_and(|time| (sent_ms..sent_ms + 100).contains(&time))
        );
        world.admin.delete_records([((TOPIC, 0), 1)].into()).await.expect("deleted");
        assert_eq!(world.stats().await.depth, 3);
        world
            .admin
            .alter_share_group_offsets(&GROUP, &[((TOPIC, 0), 3)].into())
            .await
            .expect("reset");
        assert_eq!(world.stats().await.depth, 1);
        world.set(&[("queue.delay.ms", "0")]).await;
        assert_eq!(one_by_one(&world).await, ["3"]);
    });
}

#[test]
fn finished_records_are_deleted_unless_another_queue_has_the_topic() {
    with_queue(1, &[("queue.topics", "t"), ("queue.trim.enable", "true")], async |world| {
        world.alter(GROUP_RESOURCE, "other", &[("queue.topics", "t")]).await.expect("valid");
        world.send_values(&["0", "1", "2"]).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        worker.answer(&[held[0].clone(), held[2].clone()], Accept).await;
        world.env.sleep(seconds(25)).await;
        assert_eq!(values(&world.read(&TOPIC).await), ["0", "1", "2"]);
        world.alter(GROUP_RESOURCE, "other", &[("queue.topics", "")]).await.expect("valid");
        world.env.sleep(seconds(25)).await;
        // It is still a share group that has not read them.
        assert_eq!(values(&world.read(&TOPIC).await), ["0", "1", "2"]);
        world.admin.delete_group(&"other".into()).await.expect("a deletion");
        world.env.sleep(seconds(25)).await;
        assert_eq!(values(&world.read(&TOPIC).await), ["1", "2"]);
    });
}

#[test]
fn finished_records_stay_for_ten_seconds_while_the_metadata_changes() {
    with_queue(1, &[("queue.topics", "t"), ("queue.trim.enable", "true")], async |world| {
        let mut worker = world.worker(1);
        let mut finished = Vec::new();
        for nth in 0..30 {
            let text = (nth + 1).to_string();
            world.send_values(&[&text]).await;
            let held = worker.take().await;
            worker.answer(&held, Accept).await;
            finished.push(world.env.now());
            world.alter(GROUP_RESOURCE, "other", &[("queue.ttl.ms", &text)]).await.expect("valid");
            world.env.sleep(seconds(1)).await;
            let (began, kept) = (world.env.now(), world.read(&TOPIC).await.len());
            let within = |now, age| finished.iter().filter(|at| **at + seconds(age) > now).count();
            let expected = within(world.env.now(), 10)..=within(began, 21);
            assert!(expected.contains(&kept), "{kept} records are kept, not {expected:?}");
        }
    });
}

#[test]
fn a_priority_overtakes_a_window_that_takes_several_scans() {
    with_queue(1, &[("queue.priority", "header")], async |world| {
        let large = "0".repeat(100_000);
        world.send((0..100).map(|_| record(&large, &[]))).await;
        world.send([record("urgent", &[(PRIORITY, "1")])]).await;
        assert_eq!(world.worker(1).take().await[0].offset, 100);
    });
}

#[test]
fn a_hot_key_holds_up_other_keys_only_beyond_the_window() {
    with_queue(1, &[("queue.order", "key")], async |world| {
        let hot = |count| (0..count).map(|_| record("hot:", &[]));
        world.send(hot(9_000).chain([record("near:", &[])])).await;
        world.send(hot(4_000).chain([record("far:", &[])])).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        assert_eq!(values(&held), ["hot:", "near:"]);
        worker.answer(&held[1..], Accept).await;
        assert_eq!(worker.take().await, []);
        assert_eq!(world.stats().await.depth, 13_001);
        world.set(&[("queue.order", "none")]).await;
        assert_eq!(worker.take().await[0].offset, 1);
    });
}

#[test]
fn with_log_append_time_the_clock_of_a_producer_does_not_count() {
    with_queue(1, &[("queue.delay.ms", "10000"), ("queue.ttl.ms", "15000")], async |world| {
        let append_time = [("message.timestamp.type", "LogAppendTime")];
        world.alter(TOPIC_RESOURCE, &TOPIC, &append_time).await.expect("valid");
        let sent_ms = world.env.clock().wall_ms();
        let skewed = |ms: i64| ProducerRecord { timestamp: Some(sent_ms + ms), ..record("", &[]) };
        world.send([skewed(-600_000), skewed(600_000)]).await;
        assert_eq!(world.worker(10).take().await.len(), 2);
        assert_eq!((world.env.clock().wall_ms() - sent_ms) / 1_000, 10);
    });
}

#[test]
fn an_undone_purge_delivers_the_unfinished_records_and_trimming_bypasses_the_trash() {
    use client_core::Undone;
    with_queue(1, &[("queue.topics", "t"), ("queue.trim.enable", "true")], async |world| {
        world.send_values(&["0", "1", "2", "3"]).await;
        world.env.sleep(seconds(5)).await;
        let finished = [((TOPIC, 0), 1)].into();
        world.admin.alter_share_group_offsets(&GROUP, &finished).await.expect("reset");
        assert_eq!(world.stats().await.depth, 3);
        world.env.sleep(seconds(30)).await;
        assert!(
            world.admin.plan_record_restore(None, Undone::All).await.expect("a plan").is_empty()
        );
        world.admin.delete_records([((TOPIC, 0), 4)].into()).await.expect("deleted");
        world.env.sleep(seconds(30)).await;
        assert_eq!(world.stats().await.depth, 0);
        let plans = world.admin.plan_record_restore(None, Undone::Last).await.expect("a plan");
        world.admin.restore_records(&plans).await.expect("a restore");
        world.env.sleep(seconds(150)).await;
        assert_eq!(one_by_one(&world).await, ["1", "2", "3"]);
    });
}

#[test]
fn time_lag_begins_when_a_record_is_due() {
    for setting in [("queue.delay.ms", "60000"), ("queue.headers.enable", "true")] {
        with_queue(1, &[setting], async |world| {
            let due_ms = world.env.clock().wall_ms() + 60_000;
            world.send([record("a", &[(DELAY_MS, "60000")])]).await;
            let _worker = world.worker(10);
            for expected in [None, Some(0)] {
                world.env.sleep(seconds(35)).await;
                let all = world.cluster.lag_meter().groups(&world.cluster, None).await;
                let lag = all.expect("groups").groups[0].time();
                let error = lag.since_ms.map(|ms| (ms - due_ms) / 2_000);
                assert_eq!((error, lag.is_unknown), (expected, false), "{setting:?}");
            }
        });
    }
}
