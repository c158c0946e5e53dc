//! What the machine is told in each round.

use std::collections::BTreeMap;
use std::time::Duration;

use reassignment::Broker;
use reassignment::goals::Disk;
use wire::{Str, Uuid};

use super::Journal;
use crate::Settings;

/// A topic ID and a partition index.
pub type Key = (Uuid, i32);

/// The metadata must include the effects of all earlier decisions.
#[derive(Debug, Clone)]
pub struct Observation {
    /// Wall-clock time that does not jump while a machine lives.
    pub now_ms: i64,
    pub settings: Settings,
    pub journal: Journal,
    /// Has every broker with a replica.
    pub brokers: BTreeMap<i32, BrokerState>,
    /// Sorted by key.
    pub partitions: Vec<PartitionState>,
    /// The voters of the controller quorum that have not caught up with its leader.
    pub lagging_voters: Vec<i32>,
}

#[derive(Debug, Clone)]
pub struct BrokerState {
    pub broker: Broker,
    /// Changes with each start. `None` if the broker is not registered.
    pub epoch: Option<i64>,
    /// `None` if its load is unknown.
    pub report: Option<Report>,
    /// The controller does not elect it. Plans still give it its share of preferred leaders, so
    /// neither a demotion nor its end moves anything.
    pub is_demoted: bool,
    /// It is up but unhealthy, such as with a stalled or full disk.
    pub is_degraded: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Report {
    pub disk: Option<Disk>,
    /// The used share of the fullest log directory that takes replicas.
    pub fullest: f64,
    /// They count as free in `disk` and `fullest`.
    pub trash_bytes: u64,
    /// The 99th percentile of produce requests since the previous report.
    pub latency: Duration,
    pub replicas: BTreeMap<Key, Counters>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Counters {
    /// Of the local log.
    pub size: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

#[derive(Debug, Clone, Default)]
pub struct PartitionState {
    pub key: Key,
    pub topic: Str,
    /// Changes with the leader, the ISR and the replicas.
    pub epoch: i32,
    pub leader: i32,
    /// The replicas after a running reassignment.
    pub target: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
    pub isr: Vec<i32>,
    pub min_isr: usize,
}

impl PartitionState {
    pub(crate) fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas that should be in sync and are not.
    pub(crate) fn lagging(&self) -> impl Iterator<Item = i32> {
        self.target.iter().copied().filter(|id| !self.isr.contains(id) && !self.adding.contains(id))
    }

    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.key.1)
    }
}

impl Observation {
    pub(super) fn position(&self, key: Key) -> Option<usize> {
        self.partitions.binary_search_by_key(&key, |it| it.key).ok()
    }

    pub(super) fn is_up(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|it| it.broker.is_up)
    }

    pub(super) fn takes_load(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|it| it.broker.is_up && !it.broker.is_cordoned)
    }

    pub(super) fn may_lead(&self, id: i32) -> bool {
        self.takes_load(id) && self.brokers.get(&id).is_some_and(|it| !it.is_demoted)
    }

    pub(super) fn is_degraded(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|it| it.is_degraded)
    }

    /// Whether these are two brokers of one rack.
    pub(super) fn share_rack(&self, one: i32, other: i32) -> bool {
        let rack = |id: i32| self.brokers.get(&id).and_then(|it| it.broker.rack.as_ref());
        one != other && rack(one).is_some() && rack(one) == rack(other)
    }

    /// Whether a node that has been down since a time has reached the failure threshold.
    pub(super) fn is_overdue(&self, since_ms: i64) -> bool {
        self.settings.lost_after_ms.is_some_and(|it| self.now_ms.saturating_sub(since_ms) >= it)
    }

    pub(super) fn has_replicas(&self, id: i32) -> bool {
        self.partitions.iter().any(|it| it.target.contains(&id) || it.removing.contains(&id))
    }

    pub(super) fn report(&self, id: i32) -> Option<&Report> {
        self.brokers.get(&id)?.report.as_ref()
    }

    pub(super) fn counters(&self, id: i32, key: Key) -> Option<Counters> {
        self.report(id)?.replicas.get(&key).copied()
    }

    /// Whether this many rounds have passed since a time.
    pub(super) fn is_past(&self, since_ms: i64, rounds: i64) -> bool {
        self.now_ms.saturating_sub(since_ms) >= self.settings.rounds(rounds)
    }
}
