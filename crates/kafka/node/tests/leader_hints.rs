//! Requests that are waiting when their leader moves are told the new one (KIP-951).

use std::time::Duration;

use client_core::Cluster;
use env::Sim;
use records::BatchBuilder;
use wire::messages::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, FetchRequest, ProduceResponse,
    alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic},
};
use wire::{ErrorCode, Str, Uuid};

use crate::coordinators::client_of;
use crate::support::*;

async fn move_to_broker_2(cluster: &Cluster) {
    cluster.env().sleep(Duration::from_millis(50)).await;
    let connection = cluster.any().await.expect("a connection");
    let partitions =
        vec![ReassignablePartition { replicas: Some(vec![2, 1, 3]), ..Default::default() }];
    let topics = vec![ReassignableTopic { name: TOPIC, partitions, ..Default::default() }];
    let reassignment = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    connection.call(&reassignment).await.expect("a response");
    let election = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    connection.call(&election).await.expect("a response");
}

/// Names the topic by its ID, unless that is zero.
async fn produce_until_rejected(cluster: &Cluster, topic_id: Uuid) -> ProduceResponse {
    let connection = cluster.broker(1).await.expect("a connection");
    let (name, version) = if topic_id == Uuid::ZERO { (TOPIC, PRODUCE) } else { (Str::new(), 13) };
    let mut batch = BatchBuilder::new(0);
    batch.push_key_value(-1, Some(b"key"), Some(b"value"));
    let mut request = produce_request(name, 0, batch);
    request.topic_data[0].topic_id = topic_id;
    for _ in 0..5_000 {
        let response = connection.call_version(&request, version, LIMIT).await.expect("a response");
        if response.responses[0].partition_responses[0].error_code != 0 {
            return response;
        }
    }
    panic!("the leader does not move")
}

#[test]
fn kafka_apis_41_waiting_requests_name_the_new_leader() {
    let sim = Sim::new(1);
    // With latency, the producers spend much of their time waiting for the followers.
    sim.network().set_latency(Duration::from_millis(1)..=Duration::from_millis(2));
    let (hosts, user) = (["n1", "n2", "n3"].map(|name| sim.node(name)), sim.node("user"));
    sim.block_on(async {
        let _nodes =
            start_together(
                &hosts,
                |env, id| async move { Box::pin(start_voter(&env, id, &[])).await },
            )
            .await;
        let env = user.start();
        let [admin, consumer, by_name, by_id] = ["n1:9092"; 4].map(|at| client_of(&env, at));
        create_assigned(&admin, TOPIC, &[1, 2, 3]).await;
        env.sleep(Duration::from_secs(2)).await;
        let topic_id = admin.metadata(Some(&[TOPIC])).await.expect("metadata").topics[0].topic_id;
        let mut fetch =
            FetchRequest { max_wait_ms: 10_000, min_bytes: 1 << 20, ..fetch_request(0) };
        fetch.topics[0].topic = Str::new();
        fetch.topics[0].topic_id = topic_id;
        // Without an epoch, the former leader would serve the fetch as a follower.
        fetch.topics[0].partitions[0].current_leader_epoch = 0;
        let connection = consumer.broker(1).await.expect("a connection");
        let (fetched, first, second, ()) = tokio::join!(
            connection.call_version(&fetch, 16, LIMIT),
            Box::pin(produce_until_rejected(&by_name, Uuid::ZERO)),
            Box::pin(produce_until_rejected(&by_id, topic_id)),
            Box::pin(move_to_broker_2(&admin)),
        );

        let moved = (ErrorCode::NotLeaderOrFollower.code(), 2);
        for produced in [first, second] {
            let partition = &produced.responses[0].partition_responses[0];
            assert_eq!((partition.error_code, partition.current_leader.leader_id), moved);
            assert_eq!(produced.node_endpoints[0].node_id, 2);
        }
        let fetched = fetched.expect("a response");
        let partition = &fetched.responses[0].partitions[0];
        let fenced = (ErrorCode::FencedLeaderEpoch.code(), 2);
        assert_eq!((partition.error_code, partition.current_leader.leader_id), fenced);
        assert_eq!(fetched.node_endpoints[0].node_id, 2);
    });
}
