//! Leader hints for clients that sent a request to the wrong broker (KIP-951).
//!
//! Hints come from the newest committed image. A request may have waited since before the leader
//! moved, and a replica resigns before that image is published. An older image would name this
//! broker, and the client would back off instead of going to the new leader.

use wire::messages::{
    fetch_response, produce_response, share_acknowledge_response, share_fetch_response,
};
use wire::{ErrorCode, Str};

use crate::address;
use crate::request::Request;

/// The leader of a partition as this broker knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Leader {
    /// The node ID, or -1.
    pub id: i32,
    pub epoch: i32,
}

/// The leaders named in a response, which lists each one's endpoint once.
#[derive(Debug, Default)]
pub(crate) struct LeaderHints {
    /// Node IDs, sorted.
    named: Vec<i32>,
}

impl LeaderHints {
    /// The partition's current leader, if `error` means that the client's metadata is stale.
    pub(crate) fn leader_for(
        &mut self,
        request: &Request,
        topic: &Str,
        partition: i32,
        error: ErrorCode,
    ) -> Option<Leader> {
        if !matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
            return None;
        }
        let image = request.broker.published_image.committed();
        let partition = image.topics.partition(topic, partition)?;
        if let Err(place) = self.named.binary_search(&partition.leader) {
            self.named.insert(place, partition.leader);
        }
        Some(Leader { id: partition.leader, epoch: partition.leader_epoch })
    }

    pub(crate) fn produce_endpoints(
        &self,
        request: &Request,
    ) -> Vec<produce_response::NodeEndpoint> {
        self.endpoints(request, |node_id, host, port, rack| produce_response::NodeEndpoint {
            node_id,
            host,
            port,
            rack,
            ..produce_response::NodeEndpoint::default()
        })
    }

    pub(crate) fn fetch_endpoints(&self, request: &Request) -> Vec<fetch_response::NodeEndpoint> {
        self.endpoints(request, |node_id, host, port, rack| fetch_response::NodeEndpoint {
            node_id,
            host,
            port,
            rack,
            ..fetch_response::NodeEndpoint::default()
        })
    }

    pub(crate) fn share_fetch_endpoints(
        &self,
        request: &Request,
    ) -> Vec<share_fetch_response::NodeEndpoint> {
        self.endpoints(request, |node_id, host, port, rack| share_fetch_response::NodeEndpoint {
            node_id,
            host,
            port,
            rack,
            ..share_fetch_response::NodeEndpoint::default()
        })
    }

    pub(crate) fn share_acknowledge_endpoints(
        &self,
        request: &Request,
    ) -> Vec<share_acknowledge_response::NodeEndpoint> {
        self.endpoints(request, |node_id, host, port, rack| {
            share_acknowledge_response::NodeEndpoint {
                node_id,
                host,
                port,
                rack,
                ..share_acknowledge_response::NodeEndpoint::default()
            }
        })
    }

    fn endpoints<T>(
        &self,
        request: &Request,
        build: impl Fn(i32, Str, i32, Option<Str>) -> T,
    ) -> Vec<T> {
        let known = self.named.iter().filter_map(|id| {
            let image = request.broker.published_image.committed();
            let broker = image.cluster.broker(*id)?;
            let (host, port) = address::of(broker, request)?;
            Some(build(*id, host, port, broker.rack.clone()))
        });
        known.collect()
    }
}
