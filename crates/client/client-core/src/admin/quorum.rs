//! The quorum that keeps the metadata log.

use wire::messages::add_raft_voter_request::Listener;
use wire::messages::describe_quorum_request::{PartitionData as Asked, TopicData};
use wire::messages::describe_quorum_response::{Node, PartitionData};
use wire::messages::{AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest};
use wire::{ErrorCode, Str, Uuid};

use super::{Admin, CHANGE_TIMEOUT_MS};
use crate::CallFuture;
use crate::error::{Error, check};

/// The state of the quorum, from its leader.
#[derive(Debug, Clone, Default)]
pub struct Quorum {
    /// The leader, voters and observers of the metadata partition.
    pub state: PartitionData,
    /// The endpoints of the nodes.
    pub nodes: Vec<Node>,
}

impl Admin {
    /// Returns the state of the quorum.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_quorum(&self) -> CallFuture<'_, Quorum> {
        Box::pin(async move {
            let request = DescribeQuorumRequest {
                topics: vec![TopicData {
                    topic_name: Str::from(system_topics::CLUSTER_METADATA),
                    partitions: vec![Asked { partition_index: 0, ..Asked::default() }],
                    ..TopicData::default()
                }],
                ..DescribeQuorumRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())?;
            let state = response.topics.into_iter().next();
            let state = state.and_then(|topic| topic.partitions.into_iter().next());
            let state =
                state.ok_or_else(|| Error::refused(ErrorCode::UnknownServerError.code(), None))?;
            check(state.error_code, state.error_message.as_deref())?;
            Ok(Quorum { state, nodes: response.nodes })
        })
    }

    /// Makes an observer a voter. `listeners` are name, host and port.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn add_voter<'a>(
        &'a self,
        voter_id: i32,
        voter_directory_id: Uuid,
        listeners: &'a [(String, String, u16)],
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let listener = |(name, host, port): &(String, String, u16)| Listener {
                name: Str::copy_from(name),
                host: Str::copy_from(host),
                port: *port,
                ..Listener::default()
            };
            let request = AddRaftVoterRequest {
                // `None` matches any cluster; an empty id would be rejected.
                cluster_id: None,
                timeout_ms: CHANGE_TIMEOUT_MS,
                voter_id,
                voter_directory_id,
                listeners: listeners.iter().map(listener).collect(),
                ..AddRaftVoterRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())
        })
    }

    /// Removes a controller from the voters.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn remove_voter(&self, voter_id: i32, voter_directory_id: Uuid) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let request = RemoveRaftVoterRequest {
                cluster_id: None,
                voter_id,
                voter_directory_id,
                ..RemoveRaftVoterRequest::default()
            };
            let response = self.cluster.call_control(&request).await?;
            check(response.error_code, response.error_message.as_deref())
        })
    }
}
