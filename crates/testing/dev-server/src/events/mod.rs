//! The events of `POST /events`. Each returns when it has taken effect.

mod cleanup;
mod leaders;
mod members;
mod transactions;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;
use crate::cluster::Cluster;

#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Event {
    StopNode { node: i32 },
    KillNode { node: i32 },
    StartNode { node: i32 },
    MoveLeader { topic: String, partition: i32, node: Option<i32> },
    MoveCoordinator { group: Option<String>, transactional_id: Option<String>, node: Option<i32> },
    ExpireMember { group: String, member_id: Option<String>, client_id: Option<String> },
    TimeOutTransaction { transactional_id: String },
    RunRetention { topic: String },
    RunCompaction { topic: String },
}

impl Event {
    pub(crate) async fn apply(self, cluster: &mut Cluster) -> Result<Value, Error> {
        let done = |()| json!({});
        let moved = |node: i32| json!({"node": node});
        match self {
            Self::StopNode { node } => cluster.stop_node(node).await.map(done),
            Self::KillNode { node } => cluster.kill_node(node).await.map(done),
            Self::StartNode { node } => cluster.start_node(node).await.map(done),
            Self::MoveLeader { topic, partition, node } => {
                leaders::move_leader(cluster, &topic, partition, node).await.map(moved)
            }
            Self::MoveCoordinator { group, transactional_id, node } => {
                leaders::move_coordinator(cluster, group, transactional_id, node).await.map(moved)
            }
            Self::ExpireMember { group, member_id, client_id } => {
                let members = members::expire(cluster, &group.into(), member_id, client_id).await?;
                Ok(json!({"members": members}))
            }
            Self::TimeOutTransaction { transactional_id } => {
                transactions::time_out(cluster, &transactional_id.into()).await.map(done)
            }
            Self::RunRetention { topic } => cleanup::run_retention(cluster, &topic).await.map(done),
            Self::RunCompaction { topic } => {
                cleanup::run_compaction(cluster, &topic).await.map(done)
            }
        }
    }
}
