//! Detects by leader epochs that a topic was truncated below what a local store has (KIP-320).
//!
//! Offsets alone do not show that: after a failback the log grows again, with other records.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{Cluster, Error, TopicPartition, end_of_epoch};

/// A store has no record from `end` on, and the log had all of its records in leader epoch `epoch`.
/// An epoch that is too old is safe: the store is then restored without need.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) epoch: i32,
    pub(crate) end: i64,
}

/// Returns the leader epochs of these partitions.
pub(crate) async fn current(
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<BTreeMap<TopicPartition, i32>, Error> {
    let wanted: BTreeSet<_> = partitions.iter().collect();
    let names: BTreeSet<_> = partitions.iter().map(|(topic, _)| topic.clone()).collect();
    let (names, mut epochs) = (Vec::from_iter(names), BTreeMap::new());
    for topic in cluster.metadata(Some(&names)).await?.topics {
        let name = topic.name.unwrap_or_default();
        for partition in topic.partitions {
            epochs.insert((name.clone(), partition.partition_index), partition.leader_epoch);
        }
    }
    epochs.retain(|at, _| wanted.contains(at));
    Ok(epochs)
}

/// Whether a later leader epoch begins inside the extent.
pub(crate) async fn has_diverged(
    cluster: &Cluster,
    at: &TopicPartition,
    extent: Extent,
) -> Result<bool, Error> {
    let end = end_of_epoch(cluster, at, extent.epoch).await?.end_offset;
    // The end is negative if the log has only earlier epochs.
    Ok((0..extent.end).contains(&end))
}
