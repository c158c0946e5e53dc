//! The target assignment (kafka-semantics 127).
//!
//! An assignor gets the members with their topics and their previous targets, and gives every
//! partition to one member that is subscribed to its topic. The result depends only on this input,
//! in the order of the members.

mod range;
mod uniform;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use wire::{Str, Uuid};

use crate::epoch::Partitions;

/// A member in the input of an assignor.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) member_id: Str,
    pub(super) instance_id: Option<Str>,
    /// Existing topics. Members with the same topics share one set.
    pub(super) topics: Arc<BTreeSet<Uuid>>,
    /// The previous target assignment.
    pub(super) target: Arc<Partitions>,
}

/// The assignors of the broker (`group.consumer.assignors`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Balances the partitions of all topics, with few moves.
    Uniform,
    /// Gives each member a range of every topic.
    Range,
}

impl Assignor {
    /// The name that clients use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Finds an assignor by its name, or by the name of Kafka's class.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "uniform" | "org.apache.kafka.coordinator.group.assignor.UniformAssignor" => {
                Some(Self::Uniform)
            }
            "range" | "org.apache.kafka.coordinator.group.assignor.RangeAssignor" => {
                Some(Self::Range)
            }
            _ => None,
        }
    }

    /// The target of each candidate. `partitions` has the number of partitions of every topic that
    /// a candidate is subscribed to.
    pub(super) fn assign(
        self,
        candidates: &[Candidate],
        partitions: &BTreeMap<Uuid, i32>,
    ) -> Vec<Partitions> {
        let mut sets = candidates.iter().map(|candidate| &candidate.topics);
        let first = sets.next();
        let is_homogeneous =
            first.is_none_or(|first| sets.all(|set| Arc::ptr_eq(first, set) || first == set));
        match self {
            Self::Range => range::assign(candidates, partitions),
            Self::Uniform if is_homogeneous => uniform::homogeneous(candidates, partitions),
            Self::Uniform => uniform::heterogeneous(candidates, partitions),
        }
    }
}
