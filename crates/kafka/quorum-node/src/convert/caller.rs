//! The sender of a quorum request, for a node that is not part of the sender's cluster.

use std::fmt;

use wire::Request;

/// A node that mistakes this one for a controller of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub cluster_id: String,
    /// -1 if the request does not name it.
    pub node_id: i32,
    /// True if the sender is a voter that requests a vote or announces its leadership; false if it
    /// fetches.
    pub is_voter: bool,
    /// The sender's host name, if the request has one.
    pub host: Option<String>,
}

impl Caller {
    /// Returns the sender of a Vote, BeginQuorumEpoch or Fetch request that names its cluster.
    pub fn of(request: &Request) -> Option<Self> {
        let (cluster_id, node_id, host) = match request {
            Request::Vote(request) => {
                let partition = request.topics.first()?.partitions.first()?;
                (&request.cluster_id, partition.replica_id, None)
            }
            Request::BeginQuorumEpoch(request) => {
                let partition = request.topics.first()?.partitions.first()?;
                let host = request.leader_endpoints.first().map(|it| it.host.to_string());
                (&request.cluster_id, partition.leader_id, host)
            }
            Request::Fetch(request) => (
                &request.cluster_id,
                request.replica_id.max(request.replica_state.replica_id),
                None,
            ),
            _ => return None,
        };
        let is_voter = !matches!(request, Request::Fetch(_));
        Some(Self { cluster_id: cluster_id.as_ref()?.to_string(), node_id, is_voter, host })
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node_id {
            ..0 => f.write_str("a node")?,
            id => write!(f, "node {id}")?,
        }
        if let Some(host) = &self.host {
            write!(f, " ({host})")?;
        }
        write!(f, " of cluster {}", self.cluster_id)
    }
}
