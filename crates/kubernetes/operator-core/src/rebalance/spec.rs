//! What a KafkaRebalance asks for, and the plan that follows from it.

use std::collections::BTreeSet;

use java_compat::Regex;
use serde_json::{Value, json};

use super::calls::{Move, Propose};
use crate::cluster::ClusterRef;
use crate::{Pass, Reader, Step, Stop};

/// A plan must fit into a ConfigMap.
const PLAN_BYTES_MAX: usize = 900_000;

const IGNORED: [&str; 5] = [
    "concurrentIntraBrokerPartitionMovements",
    "concurrentLeaderMovements",
    "concurrentPartitionMovementsPerBroker",
    "moveReplicasOffVolumes",
    "replicaMovementStrategies",
];

pub(super) struct Spec {
    mode: &'static str,
    brokers: Vec<i32>,
    excluded: Option<Regex>,
    pub(super) throttle: Option<u64>,
}

impl Spec {
    pub(super) fn read(pass: &Pass<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        let spec = reader.root().strict();
        for name in IGNORED {
            spec.get(name).ignore("the planner has no such option");
        }
        let mode =
            spec.get("mode").one_of(&["full", "add-brokers", "remove-brokers", "remove-disks"]);
        let (mode, field) = (mode.unwrap_or("full"), spec.get("brokers"));
        let ids = field.items().into_iter().filter_map(|id| id.required().i32(0..=i32::MAX));
        let brokers: Vec<i32> = ids.collect();
        match mode {
            "full" => field.ignore("mode full uses all brokers"),
            "remove-disks" => spec.get("mode").error(
                "remove-disks is not supported; move the replicas with kafka-reassign-partitions",
            ),
            _ if brokers.is_empty() => field.error(format!("is required in mode {mode}")),
            _ => {}
        }
        if spec.get("rebalanceDisk").bool() == Some(true) {
            spec.get("rebalanceDisk").reject("replicas are moved between brokers only");
        }
        for name in ["goals", "skipHardGoalCheck"] {
            spec.get(name).ignore("the goals are always racks, disk usage and preferred leaders");
        }
        let field = spec.get("excludedTopics");
        let excluded = field.str().and_then(|pattern| {
            Regex::new(pattern).map_err(|error| field.error(format!("is invalid: {error}"))).ok()
        });
        let throttle = spec.get("replicationThrottle").int(0..=i64::MAX).map(i64::unsigned_abs);
        let found = Self { mode, brokers, excluded, throttle: throttle.filter(|rate| *rate > 0) };
        pass.accept(&reader).map(|()| found)
    }

    pub(super) fn is_drain(&self) -> bool {
        self.mode == "remove-brokers"
    }

    /// Returns the moves that the cluster needs now.
    pub(super) fn plan(&self, pass: &Pass<'_>, cluster: &ClusterRef) -> Step<Vec<Move>> {
        let drain = if self.is_drain() { self.brokers.clone() } else { Vec::new() };
        let proposal = pass.call(&Propose { cluster: cluster.clone(), drain })?;
        let unknown = self.brokers.iter().find(|id| !proposal.brokers.contains(id));
        if let Some(id) = unknown.filter(|_| self.mode != "full") {
            let message = format!("spec.brokers: the cluster has no broker {id}");
            return Err(Stop::not_ready("BrokerNotFound", message));
        }
        let is_excluded = |topic: &str| {
            // A pattern that exceeds its time limit must not make a topic move.
            self.excluded.as_ref().is_some_and(|pattern| pattern.matches(topic).unwrap_or(true))
        };
        if let Some(topic) = proposal.blocked.iter().find(|topic| !is_excluded(topic)) {
            let message = format!(
                "spec.brokers: topic {topic} has more replicas than the other brokers can hold, \
                 or a partition without a leader"
            );
            return Err(Stop::not_ready("NotEnoughBrokers", message));
        }
        let mut moves = proposal.moves;
        moves.retain(|change| {
            let is_to_new_brokers = || change.added().all(|id| self.brokers.contains(id));
            !is_excluded(&change.topic) && (self.mode != "add-brokers" || is_to_new_brokers())
        });
        let mut bytes = 0;
        moves.retain(|change| {
            bytes += json!(change).to_string().len() + 1;
            bytes <= PLAN_BYTES_MAX
        });
        Ok(moves)
    }
}

/// Returns `status.optimizationResult`.
pub(super) fn summary(moves: &[Move]) -> Value {
    let copies = |change: &Move| change.added().count() as u64;
    let bytes: u64 = moves.iter().map(|it| it.bytes.saturating_mul(copies(it))).sum();
    json!({
        "numReplicaMovements": moves.iter().map(copies).sum::<u64>(),
        "numLeaderMovements": moves.iter().filter(|it| it.from.first() != it.to.first()).count(),
        "numTopics": moves.iter().map(|change| &change.topic).collect::<BTreeSet<_>>().len(),
        "dataToMoveMB": bytes >> 20,
    })
}
