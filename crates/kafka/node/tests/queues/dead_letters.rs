//! Dead letter topics (KIP-1191), and expiry.

use client_core::AcknowledgeType::{Reject, Release};
use client_core::queue::{self, header};
use records::Compression;

use super::*;

/// The values of dead letters, with their causes and delivery counts.
fn causes(letters: &[ConsumedRecord]) -> Vec<(&str, &str, &str)> {
    let text = |letter, name| header(letter, name).expect("a header");
    letters
        .iter()
        .map(|it| (value(it), text(it, header::MESSAGE), text(it, header::DELIVERY_COUNT)))
        .collect()
}

#[test]
fn rejected_and_exhausted_records_become_dead_letters() {
    with_queue(1, &[TO_DLQ, COPY, ("queue.delivery.limit", "2")], async |world| {
        world.create(DLQ, 1, &[TAKES_DEAD_LETTERS]).await;
        world.send([record("k:released", &[]), record("k:rejected", &[("own", "1")])]).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        worker.answer(&held[1..], Reject).await;
        worker.answer(&held[..1], Release).await;
        let held = worker.take().await;
        worker.answer(&held, Release).await;
        assert_eq!(worker.take().await, []);
        let letters = world.read(DLQ).await;
        let expected =
            [("k:rejected", queue::REJECTED, "1"), ("k:released", queue::DELIVERY_LIMIT, "2")];
        assert_eq!(causes(&letters), expected);
        let names = ["own", header::TOPIC, header::PARTITION, header::OFFSET, header::GROUP];
        assert_eq!(
            names.map(|name| header(&letters[0], name)),
            ["1", "t", "0", "1", "g"].map(Some)
        );
        assert_eq!(letters[0].key.as_deref(), Some(&b"k"[..]));
        assert_eq!(world.stats().await.depth, 0);
        world.assert_metric("ottla_queue_dead_letters_total{group=\"g\"} 2").await;
        world.assert_metric("ottla_queue_discarded_total{group=\"g\",cause=\"rejected\"} 1").await;
    });
}

#[test]
fn a_dead_letter_waits_until_its_topic_takes_it() {
    with_queue(1, &[TO_DLQ, ("queue.topics", "t")], async |mut world| {
        world.send_values(&["k:secret"]).await;
        let mut worker = world.worker(10);
        let held = worker.take().await;
        worker.answer(&held, Reject).await;
        worker.stream.close().await;
        world.create(DLQ, 1, &[]).await;
        world.crash().await;
        world.env.sleep(seconds(60)).await;
        assert_eq!(world.read(DLQ).await, []);
        world.assert_metric("ottla_queue_dead_letters_pending{group=\"g\",topic=\"t\"} 1").await;
        world.alter(TOPIC_RESOURCE, DLQ, &[TAKES_DEAD_LETTERS]).await.expect("valid");
        world.env.sleep(seconds(10)).await;
        let letters = world.read(DLQ).await;
        assert_eq!(causes(&letters), [("", queue::REJECTED, "1")]);
        assert_eq!((&letters[0].key, &letters[0].value), (&None, &None));
    });
}

#[test]
fn records_of_an_encrypted_topic_go_only_to_an_encrypted_one() {
    let settings = [TO_DLQ, COPY, ("queue.topics", "t"), ("queue.ttl.ms", "0")];
    with_queue_on(1, &[("encryption.key", "k")], &settings, async |world| {
        world.create(DLQ, 1, &[TAKES_DEAD_LETTERS]).await;
        world.send_values(&["k:secret"]).await;
        world.env.sleep(seconds(30)).await;
        assert_eq!(world.read(DLQ).await, []);
        world.assert_metric("ottla_queue_dead_letters_pending{group=\"g\",topic=\"t\"} 1").await;
        world.admin.delete_topics(&[DLQ.into()]).await.expect("an answer");
        let creates = "errors.deadletterqueue.auto.create.topics.enable";
        set_for_all_brokers(&world.cluster, creates, "true").await;
        world.env.sleep(seconds(30)).await;
        assert_eq!(values(&world.read(DLQ).await), ["k:secret"]);
        let segment = world.broker.files().read("/data/dlq.t-0/00000000000000000000.log");
        assert!(segment.expect("a segment").starts_with(b"OTTLAENC"));
    });
}

#[test]
fn records_expire_without_consumers() {
    let settings = [
        TO_DLQ,
        COPY,
        ("queue.topics", "t"),
        ("queue.ttl.ms", "30000"),
        ("queue.headers.enable", "true"),
    ];
    with_queue(1, &settings, async |world| {
        set_for_all_brokers(
            &world.cluster,
            "errors.deadletterqueue.auto.create.topics.enable",
            "true",
        )
        .await;
        let records = [
            ("30", ("other", "")),
            ("10", (header::TTL_MS, "10000")),
            ("?", (header::DELAY_MS, "soon")),
        ];
        let sent_ms = world.env.clock().wall_ms();
        world.send(records.map(|(value, header)| record(value, &[header]))).await;
        world.env.sleep(seconds(40)).await;
        let letters = world.read(DLQ).await;
        let expected = [
            ("?", queue::INVALID_HEADER, "0"),
            ("10", queue::EXPIRED, "0"),
            ("30", queue::EXPIRED, "0"),
        ];
        assert_eq!(causes(&letters), expected);
        assert_eq!([1, 2].map(|nth| (letters[nth].timestamp - sent_ms) / 1_000), [10, 30]);
        assert_eq!(header(&letters[1], header::TTL_MS), None);
        assert_eq!(world.worker(10).take().await, []);
    });
}

#[test]
fn a_dead_letter_that_is_too_large_holds_up_no_others() {
    with_queue(1, &[TO_DLQ, COPY, ("queue.topics", "t"), ("queue.ttl.ms", "0")], async |world| {
        world.create(DLQ, 1, &[TAKES_DEAD_LETTERS, ("max.message.bytes", "2000")]).await;
        let noise: String =
            (0..400).map(|_| format!("{:016x}", world.env.random().u64())).collect();
        let zeros = "0".repeat(50_000);
        let config = ProducerConfig { codec: Compression::Lz4.into(), ..ProducerConfig::default() };
        world.send_with(config, [&*noise, &zeros, "small"].map(|value| record(value, &[]))).await;
        world.env.sleep(seconds(20)).await;
        assert_eq!(values(&world.read(DLQ).await), [&*zeros, "small"]);
        assert_eq!(world.stats().await.dead_letters_pending, Some(1));
        world.alter(TOPIC_RESOURCE, DLQ, &[("max.message.bytes", "")]).await.expect("valid");
        world.env.sleep(seconds(10)).await;
        assert_eq!(values(&world.read(DLQ).await)[2], noise);
    });
}

#[test]
fn a_cycle_of_expiring_queues_ends() {
    let expiring = |from, to| {
        [
            (TO_DLQ.0, to),
            ("queue.topics", from),
            ("queue.ttl.ms", "0"),
            ("share.auto.offset.reset", "earliest"),
        ]
    };
    with_queue(1, &expiring("t", "dlq.a")[..3], async |world| {
        for (from, to) in [("dlq.a", "dlq.b"), ("dlq.b", "dlq.a")] {
            world.create(from, 1, &[TAKES_DEAD_LETTERS]).await;
            world.alter(GROUP_RESOURCE, from, &expiring(from, to)).await.expect("valid");
        }
        world.send_values(&["a"]).await;
        world.env.sleep(seconds(20)).await;
        world.assert_metric("ottla_queue_dead_letter_cycles_total{group=\"dlq.b\"} 1").await;
        assert_eq!((world.read("dlq.a").await.len(), world.read("dlq.b").await.len()), (1, 1));
    });
}

#[test]
fn settings_that_cannot_work_are_rejected() {
    with_queue(1, &[], async |world| {
        let cases: [(Pairs<'_>, &str); 6] = [
            (&[(TO_DLQ.0, "orders")], "must start with 'dlq.'"),
            (&[(TO_DLQ.0, "dlq./")], "errors.deadletterqueue.topic.name: "),
            (&[("queue.topics", "t,__consumer_offsets")], "must not name an internal topic"),
            (&[TO_DLQ, ("queue.topics", DLQ)], "must not be in queue.topics"),
            (&[("queue.trim.enable", "true")], "requires queue.topics"),
            (&[("queue.order", "time")], "must be one of"),
        ];
        for (settings, message) in cases {
            let error = world.alter(GROUP_RESOURCE, &GROUP, settings).await.expect_err(message);
            assert!(error.to_string().contains(message), "{error}");
        }
    });
}

#[test]
fn the_prefix_of_dead_letter_topics_can_be_changed() {
    with_queue(1, &[COPY, ("queue.topics", "t"), ("queue.ttl.ms", "0")], async |world| {
        let prefix = "errors.deadletterqueue.topic.name.prefix";
        set_for_all_brokers(&world.cluster, prefix, "failed-").await;
        let error = world.alter(GROUP_RESOURCE, &GROUP, &[TO_DLQ]).await.expect_err("a prefix");
        assert!(error.to_string().contains("must start with 'failed-'"), "{error}");
        world.create("failed-t", 1, &[TAKES_DEAD_LETTERS]).await;
        world.set(&[(TO_DLQ.0, "failed-t")]).await;
        world.send_values(&["a"]).await;
        world.env.sleep(seconds(5)).await;
        assert_eq!(values(&world.read("failed-t").await), ["a"]);
    });
}
