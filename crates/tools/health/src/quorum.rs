//! Checks a loss of the quorum again, since a node that was cut off sees the same.

use std::time::Duration;

use client_core::{BoxFuture, Cluster};
use futures_util::future::join_all;
use tokio::time::timeout_at;
use wire::messages::DescribeQuorumRequest;
use wire::messages::describe_quorum_request::{PartitionData, TopicData};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Whether any broker reaches the quorum's leader now.
pub fn has_controller(cluster: &Cluster) -> BoxFuture<'_, bool> {
    Box::pin(async move {
        // Connections from before a network failure may still hang.
        let cluster = Cluster::new(cluster.env(), cluster.config().clone());
        let deadline = cluster.env().now() + TIMEOUT;
        let Ok(Ok(metadata)) = timeout_at(deadline, cluster.metadata(Some(&[]))).await else {
            return false;
        };
        let mut asked = Vec::new();
        for broker in &metadata.brokers {
            asked.push(timeout_at(deadline, reaches_leader(&cluster, broker.node_id)));
        }
        join_all(asked).await.iter().any(|it| matches!(it, Ok(Some(true))))
    })
}

async fn reaches_leader(cluster: &Cluster, broker: i32) -> Option<bool> {
    let topics = vec![TopicData {
        topic_name: system_topics::CLUSTER_METADATA.into(),
        partitions: vec![PartitionData::default()],
        ..TopicData::default()
    }];
    let request = DescribeQuorumRequest { topics, ..DescribeQuorumRequest::default() };
    let connection = cluster.broker(broker).await.ok()?;
    let response = connection.call(&request).await.ok()?;
    let state = response.topics.first()?.partitions.first()?;
    Some(response.error_code == 0 && state.error_code == 0 && state.leader_id >= 0)
}
