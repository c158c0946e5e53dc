//! The share consumer for servers.

use client_core::AcknowledgeType::{Accept, PutBack, Release};

use super::*;

const QUEUE: Pairs<'static> = &[("queue.delivery.limit", "0")];

fn counts(records: &[ConsumedRecord]) -> Vec<(i64, i16)> {
    records.iter().map(|it| (it.offset, it.delivery_count.unwrap_or(0))).collect()
}

#[test]
fn the_limit_holds_and_locks_are_renewed() {
    for settings in [QUEUE, &[]] {
        with_queue(1, settings, async |world| {
            world.send_values(&["0", "1", "2"]).await;
            let mut worker = world.worker(2);
            let held = worker.take().await;
            assert_eq!(counts(&held), [(0, 1), (1, 1)]);
            assert_eq!(worker.take_within(seconds(100)).await, []);
            assert_eq!(world.stats().await.in_flight, Some(2));
            worker.handle.acknowledge(&TOPIC, held[1].id(), Accept);
            assert_eq!(counts(&worker.take().await), [(2, 1)]);
            worker.stream.close().await;
            assert_eq!(counts(&world.worker(5).take().await), [(0, 2), (2, 2)]);
        });
    }
}

#[test]
fn acknowledgements_do_not_wait_for_a_waiting_fetch() {
    with_queue(1, QUEUE, async |world| {
        world.send_values(&["0"]).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        world.env.sleep(Duration::from_millis(50)).await;
        let before = world.env.now();
        worker.answer(&held, Release).await;
        assert_eq!(counts(&worker.take().await), [(0, 2)]);
        assert!(world.env.now() - before < Duration::from_millis(100));
    });
}

#[test]
fn records_that_are_put_back_do_not_count_as_delivered() {
    with_queue(1, QUEUE, async |world| {
        world.send_values(&["0", "1"]).await;
        let worker = world.worker(0);
        for _ in 0..3 {
            let held = worker.handle.fetch_once(1).await;
            assert_eq!(counts(&held), [(0, 1)]);
            worker.answer(&held, PutBack).await;
        }
        // The caller never sees these.
        worker.handle.set_limit(10);
        world.env.sleep(seconds(1)).await;
        worker.stream.close().await;
        let worker = world.worker(0);
        assert_eq!(counts(&worker.handle.fetch_once(5).await), [(0, 1), (1, 1)]);
        let before = world.env.now();
        assert_eq!(worker.handle.fetch_once(5).await, []);
        assert!(world.env.now() - before < Duration::from_millis(100));
    });
}

#[test]
fn lost_locks_are_reported_before_their_records_come_again() {
    with_queue(1, QUEUE, async |mut world| {
        world.send_values(&["0"]).await;
        let mut worker = world.worker(1);
        worker.take().await;
        world.crash().await;
        let event = worker.stream.next().await.expect("an event");
        assert!(
            matches!(&event, ShareEvent::Lost { records, .. } if records.iter().map(|id| id.offset).eq([0])),
            "{event:?}"
        );
        assert_eq!(values(&worker.take().await), ["0"]);
    });
}
