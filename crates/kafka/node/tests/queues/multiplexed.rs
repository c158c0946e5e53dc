//! Share streams that have one connection in common.

use client_core::AcknowledgeType::{Accept, Release};

use super::*;
use crate::metrics::metric_sum;

const QUEUE: Pairs<'static> = &[("queue.topics", "t"), ("queue.headers.enable", "true")];
const AT_ONCE: Duration = Duration::from_millis(100);

fn worker(world: &World<'_>, limit: usize) -> Worker {
    let config = ConsumerConfig { group_id: Some(GROUP), ..ConsumerConfig::default() };
    let stream = ShareStream::open_multiplexed(&world.cluster, config, &[TOPIC]).expect("a group");
    let handle = stream.handle();
    handle.set_limit(limit);
    Worker { env: world.env.clone(), stream, handle }
}

async fn idle_worker(world: &World<'_>) -> Worker {
    let mut worker = worker(world, 100);
    assert_eq!(worker.take().await, []);
    worker
}

/// The number of requests of the APIs whose name starts with `api`.
async fn requests(world: &World<'_>, api: &str) -> u64 {
    let prefix = format!("kafka_network_requestmetrics_requests_total{{request=\"{api}");
    metric_sum(&world.broker, &prefix).await
}

#[test]
fn idle_streams_have_one_connection_and_send_nothing() {
    // Otherwise each scrape measures the time lag of the group, as one more client.
    with_node_and_queue(&[("metrics.entities.max", "0")], 1, &[], QUEUE, async |world| {
        let connections =
            || metric_sum(&world.broker, "kafka_server_socket_server_metrics_connection_count");
        let sent = async || [requests(&world, "Share").await, requests(&world, "Metadata").await];
        let before = connections().await;
        let _workers: Vec<Worker> = (0..100).map(|_| worker(&world, 1)).collect();
        world.env.sleep(seconds(20)).await;
        assert_eq!(connections().await, before + 1);
        let before = sent().await;
        world.env.sleep(seconds(310)).await;
        assert!(before[0] >= 100);
        assert_eq!(sent().await, before);
    });
}

#[test]
fn an_idle_stream_gets_whatever_becomes_available() {
    with_queue(1, QUEUE, async |mut world| {
        let mut first = idle_worker(&world).await;
        world.send([record("late", &[(wire::queue::header::DELAY_MS, "9000")])]).await;
        let held = first.take_within(seconds(9) + AT_ONCE).await;
        assert_eq!(values(&held), ["late"]);
        first.handle.set_limit(0);

        let mut second = idle_worker(&world).await;
        first.answer(&held, Release).await;
        assert_eq!(values(&second.take_within(AT_ONCE).await), ["late"]);

        let mut third = idle_worker(&world).await;
        drop(second);
        assert_eq!(values(&third.take_within(AT_ONCE).await), ["late"]);

        world.crash().await;
        assert_eq!(values(&third.take().await), ["late"]);
    });
}

#[test]
fn an_idle_stream_finds_new_partitions() {
    with_queue(1, QUEUE, async |world| {
        let mut worker = idle_worker(&world).await;
        world.admin.create_partitions(&TOPIC, 2, None).await.expect("a partition");
        world.env.sleep(seconds(1)).await;
        world.send([ProducerRecord { partition: Some(1), ..record("new", &[]) }]).await;
        assert_eq!(values(&worker.take().await), ["new"]);
    });
}

#[test]
fn a_stream_finds_a_partition_that_was_added_between_its_fetches() {
    with_queue(1, QUEUE, async |world| {
        let mut worker = worker(&world, 1);
        world.send_values(&["old"]).await;
        let held = worker.take().await;
        world.admin.create_partitions(&TOPIC, 2, None).await.expect("a partition");
        world.env.sleep(seconds(1)).await;
        world.send([ProducerRecord { partition: Some(1), ..record("new", &[]) }]).await;
        worker.answer(&held, Accept).await;
        assert_eq!(values(&worker.take_within(seconds(310)).await), ["new"]);
    });
}

#[test]
fn accepting_a_record_does_not_end_the_fetch() {
    with_queue(1, QUEUE, async |world| {
        let mut worker = idle_worker(&world).await;
        let before = requests(&world, "ShareFetch").await;
        for _ in 0..5 {
            world.send_values(&["v"]).await;
            let held = worker.take_within(AT_ONCE).await;
            assert_eq!(values(&held), ["v"]);
            worker.handle.acknowledge(&TOPIC, held[0].id(), Accept);
            world.env.sleep(AT_ONCE).await;
        }
        assert_eq!(requests(&world, "ShareFetch").await, before + 5);
        assert_eq!(world.stats().await.depth, 0);
    });
}

#[test]
fn an_acknowledgement_does_not_finish_a_record_that_reuses_the_offset() {
    with_queue(1, QUEUE, async |world| {
        let mut worker = worker(&world, 2);
        world.send_values(&["old"]).await;
        let old = worker.take().await;
        world.admin.delete_topics(&[TOPIC]).await.expect("a response");
        world.create(&TOPIC, 1, &[]).await;
        world.env.sleep(seconds(5)).await;
        world.send_values(&["new"]).await;
        let new = worker.take().await;
        assert_eq!((values(&new), new[0].offset), (vec!["new"], old[0].offset));
        worker.answer(&old, Accept).await;
        worker.answer(&new, Release).await;
        assert_eq!(values(&worker.take().await), ["new"]);
    });
}

#[test]
fn chained_fetches_keep_the_order_and_the_limit() {
    with_queue(1, QUEUE, async |world| {
        let mut worker = idle_worker(&world).await;
        let config = ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::default() };
        let (producer, mut held) = (Producer::new(&world.cluster, config), Vec::new());
        for round in 0..2 {
            for _ in 0..7 {
                drop(producer.send(record("v", &[])).await.expect("accepted"));
                held.extend(worker.take().await);
            }
            if round == 0 {
                let before = requests(&world, "ShareFetch").await;
                worker.handle.flush().await;
                assert!(requests(&world, "ShareFetch").await > before + 1, "a chain has ended");
            }
        }
        world.send_values(&["v"; 200]).await;
        while let records @ [_, ..] = &worker.take_within(AT_ONCE).await[..] {
            held.extend_from_slice(records);
        }
        assert!(held.iter().map(|it| it.offset).eq(0..100));
        assert_eq!(world.stats().await.in_flight, Some(100));
    });
}

#[test]
fn a_stream_is_a_member_only_until_its_state_exists() {
    with_queue(1, &[("queue.delivery.limit", "0")], async |world| {
        world.send_values(&["v"]).await;
        let mut worker = worker(&world, 1);
        assert_eq!(values(&worker.take().await), ["v"]);
        assert_eq!(worker.take_within(seconds(70)).await, []);
        assert_eq!(world.stats().await.in_flight, Some(1));
        assert_eq!(
            world.admin.describe_share_group(&GROUP).await.expect("a group").members.len(),
            0
        );
    });
}
