//! What can get in the way of a switch: jobs, running producers, and a lost acknowledgement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client_core::Partitioner;
use job_status::{END_OF_LIST, Endpoint, JobStatus};
use records::{BatchBuilder, Producer};
use topic_admin::Report;
use wire::messages::ProduceRequest;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::produce_response::PartitionProduceResponse;
use wire::topic_change::KEY_GUARD_MS;
use wire::{ErrorCode, Records};

use crate::support::*;

/// Sends partition 0 of topic `t` the batch of an idempotent producer, and returns the error code.
async fn produce(world: &World<'_>, sequence: i32, key: Option<&[u8]>, number: u64) -> ErrorCode {
    response_to(world, sequence, key, number).await.error_code.into()
}

async fn response_to(
    world: &World<'_>,
    sequence: i32,
    key: Option<&[u8]>,
    number: u64,
) -> PartitionProduceResponse {
    let producer = Producer { id: 7_000, epoch: 0, base_sequence: sequence };
    let mut batch = BatchBuilder::new(0).producer(producer);
    batch.push_key_value(1_000_000, key, Some(number.to_string().as_bytes()));
    let records = Some(Records::Bytes(batch.build()));
    let topic = TopicProduceData {
        name: "t".into(),
        partition_data: vec![PartitionProduceData { records, ..Default::default() }],
        ..Default::default()
    };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 5_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    world.topic("t").await.expect("the topic");
    let broker = world.admin.cluster().broker(1).await.expect("a connection");
    // The last version that names topics, as librdkafka, Sarama and KafkaJS do.
    let response = broker.call_version(&request, 12, SECOND * 10).await.expect("a response");
    response.responses[0].partition_responses[0].clone()
}

/// A key that murmur2 puts in this one of four partitions.
fn key_of(partition: usize) -> String {
    let mut keys = (0..).map(|it: u32| it.to_string());
    keys.find(|it| Partitioner::Murmur2.partition_for_key(it.as_bytes(), 4) == partition)
        .expect("a key")
}

#[test]
fn a_keyed_producer_stops_the_switch_by_name_until_it_has_closed() {
    run(3, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        let mut config = world.admin.cluster().config().clone();
        config.client_id = "shop".into();
        let shop = client_core::Cluster::new(&world.env, config);
        let producer = client_core::Producer::new(&shop, Default::default());
        send(&producer, "t", 0..80).await;
        let before = world.topic("t").await;
        let plan = topic_admin::plan_repartition(&world.admin, &options("t", 4)).await;
        assert!(plan.expect("a plan").steps.iter().any(|it| it.contains("shop at ")));
        assert_rejected(world.repartition(&options("t", 4)).await, "at the switch: shop at ");
        assert_eq!(world.topic("t").await, before);

        send(&producer, "t", 80..90).await;
        drop((producer, shop));
        world.repartition(&options("t", 4)).await.expect("a repartition");
        assert_eq!(rows(&world.read("t").await).len(), 90);
    });
}

#[test]
fn a_producer_without_keys_stops_only_a_switch_that_removes_partitions() {
    run(1, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        let producer = world.producer(Partitioner::Murmur2, None);
        send(&producer, "t", 9..10).await;
        world.repartition(&options("t", 4)).await.expect("a repartition");
        send(&producer, "t", 19..20).await;
        assert_rejected(world.repartition(&options("t", 3)).await, "--accept-failed-deliveries");
        world.repartition(&accepting(options("t", 3))).await.expect("a repartition");
        assert_eq!(rows(&world.read("t").await).len(), 2);
    });
}

#[test]
fn a_running_producer_is_told_to_refresh_and_no_batch_overtakes_the_rejected_one() {
    run(1, &[], async |world| {
        world.create("t", 2, &[FOREVER]).await;
        let [staying, moving] = [0, 2].map(key_of);
        assert_eq!(produce(world, 0, Some(moving.as_bytes()), 0).await, ErrorCode::None);
        let partitioner = Some(topic_admin::KeyHash::Murmur2);
        let options = topic_admin::Options { partitioner, ..accepting(options("t", 4)) };
        world.repartition(&options).await.expect("a repartition");

        // With a leader in the response, librdkafka would request no metadata.
        let told = response_to(world, 1, Some(moving.as_bytes()), 1).await;
        assert_eq!(ErrorCode::from(told.error_code), ErrorCode::NotLeaderOrFollower);
        assert_eq!(told.current_leader.leader_id, -1);
        world.env.sleep(SECOND / 10).await;
        let overtaking = produce(world, 2, Some(staying.as_bytes()), 2).await;
        assert_eq!(overtaking, ErrorCode::NotEnoughReplicas);
        assert_eq!(produce(world, 1, Some(moving.as_bytes()), 1).await, ErrorCode::InvalidRecord);
        assert_eq!(produce(world, 1, Some(staying.as_bytes()), 2).await, ErrorCode::None);
        assert!(rows(&world.read("t").await).iter().map(|it| it.number).eq([0, 2]));
    });
}

#[test]
fn a_batch_that_is_repeated_after_the_switch_is_written_once() {
    for timestamp_type in ["CreateTime", "LogAppendTime"] {
        run(1, &[], async |world| {
            world.create("t", 2, &[FOREVER, ("message.timestamp.type", timestamp_type)]).await;
            let moving = key_of(2);
            let batches = [(0, None), (1, Some(moving.as_bytes()))];
            for (sequence, key) in batches {
                assert_eq!(produce(world, sequence, key, sequence as u64).await.code(), 0);
            }
            let partitioner = Some(topic_admin::KeyHash::Murmur2);
            let options = topic_admin::Options { partitioner, ..accepting(options("t", 4)) };
            world.repartition(&options).await.expect("a repartition");
            world.hosts[0].kill();
            world.start_nodes(&[1]).await;
            world.read("t").await;

            for (sequence, key) in batches {
                let code = produce(world, sequence, key, sequence as u64).await;
                assert_eq!(code, ErrorCode::DuplicateSequenceNumber, "{timestamp_type}");
            }
            // A client that restarts its sequence for the new topic loses nothing.
            assert_eq!(produce(world, 0, None, 2).await.code(), 0);
            assert!(rows(&world.read("t").await).iter().map(|it| it.number).eq(0..3));

            let view = world.nodes[0].as_ref().and_then(node::Node::broker_view).expect("a broker");
            assert_eq!(view.image().expect("an image").marks.last_batches.len(), 1);
            world.env.sleep(SECOND * (KEY_GUARD_MS / 1_000) as u32).await;
            assert!(view.image().expect("an image").marks.last_batches.is_empty());
        });
    }
}

/// Once the flag is set, the broker lists these bytes as its jobs.
fn list_jobs_later(world: &World<'_>, list: Vec<u8>) -> Arc<AtomicBool> {
    let flag = Arc::new(AtomicBool::new(false));
    let is_set = Arc::clone(&flag);
    let view = world.nodes[0].as_ref().and_then(node::Node::broker_view).expect("a broker");
    view.add_command::<node::commands::ListJobs>(Box::new(move |_, _| {
        let list = if is_set.load(Ordering::Relaxed) { &list[..] } else { END_OF_LIST };
        Box::pin(std::future::ready(list.to_vec()))
    }));
    flag
}

#[test]
fn a_job_that_appears_during_the_copy_stops_the_switch() {
    let sink = JobStatus {
        kind: "sink".to_owned(),
        name: "archive".to_owned(),
        reads: vec![Endpoint::Topic("t".to_owned())],
        ..JobStatus::default()
    };
    let with_sink = [&job_status::encode(&[sink])[..], END_OF_LIST].concat();
    // A list without its end is that of a broker whose services are starting.
    for (list, reason) in [(with_sink, "sink archive reads"), (Vec::new(), "job of broker 1")] {
        run(1, &[], async |world| {
            world.create("t", 2, &[FOREVER]).await;
            world.fill("t", 0..80).await;
            let (before, options) = (world.topic("t").await, options("t", 4));
            let is_listed = list_jobs_later(world, list);
            let mut observer = |_: &Report| is_listed.store(true, Ordering::Relaxed);
            let outcome = topic_admin::repartition(&world.admin, &options, &mut observer).await;
            assert_rejected(outcome, reason);
            // The next run finds it in its plan, or at the switch again.
            assert_rejected(world.repartition(&options).await, reason);
            assert_eq!(world.topic("t").await, before);
            is_listed.store(false, Ordering::Relaxed);
            world.repartition(&options).await.expect("a repartition");
        });
    }
}

#[test]
fn the_topic_of_a_view_is_rejected() {
    run(1, &[], async |world| {
        world.create("t", 2, &[]).await;
        let view = JobStatus {
            kind: "view".to_owned(),
            name: "totals".to_owned(),
            writes: vec![Endpoint::Topic("t".to_owned())],
            ..JobStatus::default()
        };
        let list = [&job_status::encode(&[view])[..], END_OF_LIST].concat();
        list_jobs_later(world, list).store(true, Ordering::Relaxed);
        assert_rejected(world.rename("t", "u").await, "view totals is stored");
        assert_rejected(world.repartition(&options("t", 4)).await, "view totals is stored");
    });
}
