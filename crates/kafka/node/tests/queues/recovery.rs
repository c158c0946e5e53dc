//! Queues and share groups on mirrored and restored topics.

use wire::extensions::ImportRequest;

use super::*;

#[test]
fn nothing_expires_in_a_mirror_until_it_is_promoted() {
    let settings = [TO_DLQ, COPY, ("queue.topics", "t"), ("queue.ttl.ms", "10000")];
    with_queue(1, &settings, async |mut world| {
        world.create(DLQ, 1, &[TAKES_DEAD_LETTERS]).await;
        world.send_values(&["a"]).await;
        world.env.sleep(seconds(2)).await;
        world.alter(TOPIC_RESOURCE, "t", &[("mirror.link", "dr")]).await.expect("valid");
        world.env.sleep(seconds(30)).await;
        world.crash().await;
        world.env.sleep(seconds(30)).await;
        assert_eq!((world.read(DLQ).await, world.stats().await.depth), (vec![], 1));
        world.alter(TOPIC_RESOURCE, "t", &[("mirror.link", "")]).await.expect("valid");
        world.env.sleep(seconds(5)).await;
        assert_eq!(values(&world.read(DLQ).await), ["a"]);
    });
}

#[test]
fn skipped_offsets_are_neither_counted_nor_delivered() {
    let kinds: [Pairs<'_>; 2] = [&[], &[("queue.topics", "t")]];
    let gaps = [1_000_000_000, 100_000_000_000_000];
    for (settings, gap) in kinds.into_iter().flat_map(|kind| gaps.map(|gap| (kind, gap))) {
        with_queue(1, settings, async |mut world| {
            world.send_values(&["first"]).await;
            let mut worker = world.worker(1);
            let first = worker.take().await;
            worker.handle.set_limit(0);
            worker.answer(&first, AcknowledgeType::Accept).await;
            drop(worker);
            world.crash().await;
            world.send_values(&["a", "b"]).await;
            let request = ImportRequest {
                topic: TOPIC,
                topic_id: world.cluster.snapshot(None).await.expect("topics").topics[&TOPIC].id,
                expected_end_offset: 3,
                records: records::empty_batch(gap),
                ..ImportRequest::default()
            };
            world.cluster.import(1, &request).await.expect("an import");
            world.send_values(&["c"]).await;
            assert_eq!(world.stats().await.depth, 3, "{settings:?} {gap}");
            world.crash().await;

            let (mut worker, mut all) = (world.worker(10), Vec::new());
            for _ in 0..4 {
                let records = worker.take().await;
                worker.answer(&records, AcknowledgeType::Accept).await;
                all.extend(records);
            }
            assert_eq!((values(&all), world.stats().await.depth), (vec!["a", "b", "c"], 0));
        });
    }
}
