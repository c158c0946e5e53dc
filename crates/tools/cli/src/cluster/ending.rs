//! Finds out how a reassignment has ended. The controller only stops listing it, which it also does
//! when the topic is deleted or the reassignment is cancelled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::Admin;
use env::Instant;
use kafka_tools::error::Error;
use reassignment::Move;
use wire::{ErrorCode, Str};

use super::moving::Key;

/// How far a broker's metadata may lag behind the controller's.
const METADATA_LAG_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Moved,
    TopicDeleted,
    Cancelled,
}

/// Since when the controller no longer lists reassignments whose result brokers do not show yet.
#[derive(Default)]
pub(super) struct Endings(BTreeMap<Key, Instant>);

impl Endings {
    /// Returns the endings that are known by now, of moves that the controller no longer lists.
    pub(super) async fn of(
        &mut self,
        admin: &Admin,
        moves: Vec<&Move>,
    ) -> Result<Vec<(Key, Ending)>, Error> {
        if moves.is_empty() {
            return Ok(Vec::new());
        }
        let names: BTreeSet<Str> = moves.iter().map(|change| change.topic.clone()).collect();
        let names: Vec<Str> = names.into_iter().collect();
        let topics = admin.cluster().metadata(Some(&names)).await?.topics;
        let now = admin.cluster().env().now();
        let mut endings = Vec::new();
        for change in moves {
            let key = (change.topic.clone(), change.index);
            let is_overdue = now - *self.0.entry(key.clone()).or_insert(now) > METADATA_LAG_MAX;
            let topic = topics.iter().find(|topic| topic.name.as_ref() == Some(&change.topic));
            let topic =
                topic.filter(|topic| topic.error_code != ErrorCode::UnknownTopicOrPartition.code());
            let mut partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
            let placed = partitions.find(|partition| {
                partition.partition_index == change.index && partition.replica_nodes == change.to
            });
            let is_in_sync = placed
                .is_some_and(|placed| change.added().all(|id| placed.isr_nodes.contains(&id)));
            let ending = match (topic, placed) {
                (None, _) => Ending::TopicDeleted,
                (_, Some(_)) if is_in_sync || is_overdue => Ending::Moved,
                _ if is_overdue => Ending::Cancelled,
                _ => continue,
            };
            self.0.remove(&key);
            endings.push((key, ending));
        }
        Ok(endings)
    }
}
