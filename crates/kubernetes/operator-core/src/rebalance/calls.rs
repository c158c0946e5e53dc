//! The requests that plan and carry out a rebalance.

use serde::{Deserialize, Serialize};

use crate::Call;
use crate::cluster::ClusterRef;

/// A change of a partition's replicas.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// The size of one replica.
    pub bytes: u64,
}

impl Move {
    /// The brokers that get a replica.
    pub(super) fn added(&self) -> impl Iterator<Item = &i32> {
        self.to.iter().filter(|id| !self.from.contains(id))
    }
}

/// Plans the moves that empty the brokers in `drain`, or without any those that balance the cluster.
#[derive(Serialize, Deserialize)]
pub struct Propose {
    pub cluster: ClusterRef,
    pub drain: Vec<i32>,
}

#[derive(Serialize, Deserialize)]
pub struct Proposal {
    pub brokers: Vec<i32>,
    pub moves: Vec<Move>,
    /// The topics with a partition that the remaining brokers cannot take, or that has no leader.
    pub blocked: Vec<String>,
}

impl Call for Propose {
    const NAME: &'static str = "rebalance.propose";
    type Reply = Proposal;
}

/// Starts some of the moves whose partitions still have the replicas in `from`. Returns the number of
/// partitions that are moving or waiting; with 0, the throttle is gone and the preferred replicas lead.
#[derive(Serialize, Deserialize)]
pub struct Advance {
    pub cluster: ClusterRef,
    pub moves: Vec<Move>,
    /// In bytes per second.
    pub throttle: Option<u64>,
}

impl Call for Advance {
    const NAME: &'static str = "rebalance.advance";
    type Reply = usize;
}
