//! KafkaRebalance: proposes a plan, and carries it out once it is approved.
//!
//! The phase and the plan are stored in a ConfigMap with the resource's name, before anything is done
//! about them. So exactly the approved moves are made, whenever the operator restarts.

pub mod calls;
mod spec;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use self::calls::{Advance, Move};
use self::spec::Spec;
use crate::cluster::Cluster;
use crate::json::text;
use crate::kinds::{CONFIG_MAP, KindInfo};
use crate::{Controller, Kind, Object, Pass, Step, finalizers, labels};

pub const KIND: Kind = &KindInfo::strimzi("KafkaRebalance", "kafkarebalances");
pub const CONTROLLER: Controller = Controller::new(KIND, reconcile);
/// Held while partitions move, so that the throttle does not outlive the resource.
pub const FINALIZER: &str = "ottla.io/rebalance";

const COMMAND: &str = "strimzi.io/rebalance";
const AUTO_APPROVAL: &str = "strimzi.io/rebalance-auto-approval";
const TEMPLATE: &str = "strimzi.io/rebalance-template";
const POLL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    #[default]
    PendingProposal,
    ProposalReady,
    Rebalancing,
    /// No further move starts.
    Stopping,
    Stopped,
    Ready,
}

#[derive(Default, Serialize, Deserialize)]
struct Record {
    /// Of the resource; an earlier one with its name may have left the ConfigMap.
    uid: String,
    generation: i64,
    phase: Phase,
}

fn record_of(pass: &Pass<'_>, rebalance: &Object) -> Record {
    let stored = pass.get(CONFIG_MAP, rebalance.name());
    let state = stored.map_or("", |map| text(&map.json["data"]["state.json"]));
    let record = serde_json::from_str::<Record>(state).ok();
    record.filter(|record| record.uid == rebalance.uid()).unwrap_or_default()
}

struct Rebalance<'a> {
    pass: &'a Pass<'a>,
    cluster: Cluster<'a>,
    record: Record,
    moves: Vec<Move>,
}

fn reconcile(pass: &Pass<'_>) -> Step {
    if pass.object.is_annotated(TEMPLATE) && !pass.object.is_deleting() {
        pass.state("Template", "scaling moves replicas without a template");
        return Ok(());
    }
    let Some(cluster) = finalizers::cluster(pass)? else { return Ok(()) };
    let stored = pass.get(CONFIG_MAP, pass.name()).map(|map| text(&map.json["data"]["moves.json"]));
    let moves = serde_json::from_str(stored.unwrap_or_default()).unwrap_or_default();
    let rebalance = Rebalance { pass, cluster, record: record_of(pass, pass.object), moves };
    if pass.object.is_deleting() {
        return rebalance
            .finish_moves()
            .and_then(|is_done| pass.set_finalizer(FINALIZER, !is_done));
    }
    rebalance.step()
}

/// Every write ends the round, and the next one begins here with what was written.
impl Rebalance<'_> {
    fn step(&self) -> Step {
        let (pass, phase) = (self.pass, self.record.phase);
        let command = pass.object.annotation(COMMAND);
        let is_outdated =
            command == Some("refresh") || self.record.generation != pass.object.generation();
        pass.set_finalizer(FINALIZER, matches!(phase, Phase::Rebalancing | Phase::Stopping))?;
        match (phase, command) {
            (Phase::PendingProposal, Some("refresh"))
            | (Phase::Rebalancing, Some("approve"))
            | (Phase::Stopped, Some("stop")) => {
                return pass.remove_annotation(pass.object, COMMAND);
            }
            (Phase::PendingProposal, Some("stop")) => {
                return self.store(Phase::Stopped, pass.object.generation(), &[]);
            }
            (Phase::PendingProposal, _) => return self.propose(),
            (Phase::Rebalancing, _) if is_outdated || command == Some("stop") => {
                return self.enter(Phase::Stopping);
            }
            (Phase::Rebalancing, _) => {}
            (Phase::Stopping, _) => {
                return if self.finish_moves()? { self.enter(Phase::Stopped) } else { Ok(()) };
            }
            _ if is_outdated => return self.enter(Phase::PendingProposal),
            _ => {}
        }
        let spec = Spec::read(pass)?;
        pass.status("optimizationResult", spec::summary(&self.moves));
        pass.status("progress", json!({"rebalanceProgressConfigMap": pass.name()}));
        let is_approved = command == Some("approve") || pass.object.is_annotated(AUTO_APPROVAL);
        if phase == Phase::ProposalReady && is_approved {
            return self.enter(Phase::Rebalancing);
        }
        if let Some(command) = command {
            let message = format!("{COMMAND}={command} has no effect in the state {phase:?}");
            pass.warn("InvalidAnnotation", message);
        }
        match phase {
            Phase::Rebalancing => return self.advance(&spec),
            Phase::Ready => {}
            _ => pass.state(&format!("{phase:?}"), ""),
        }
        Ok(())
    }

    fn enter(&self, phase: Phase) -> Step {
        self.store(phase, self.record.generation, &self.moves)
    }

    fn store(&self, phase: Phase, generation: i64, moves: &[Move]) -> Step {
        let record = Record { uid: self.pass.object.uid().to_owned(), generation, phase };
        let labels = json!({labels::CLUSTER: self.cluster.kafka.name(), labels::KIND: KIND.name});
        let data = json!({"state.json": json!(record).to_string(), "moves.json": json!(moves).to_string()});
        let metadata = json!({"name": self.pass.name(), "labels": labels});
        self.pass.apply(CONFIG_MAP, json!({"metadata": metadata, "data": data}))
    }

    /// Says what must happen before partitions can be moved, if anything.
    fn obstacle(&self) -> Option<String> {
        let (pass, kafka) = (self.pass, self.cluster.kafka);
        if !kafka.is_ready() {
            return Some(format!("waiting for Kafka {} to be ready", kafka.name()));
        }
        let is_ahead = |other: &&Object| {
            let is_older = (other.created(), other.name()) < (pass.object.created(), pass.name());
            is_older && record_of(pass, other).phase == Phase::Rebalancing
        };
        let other = pass.members(KIND, kafka.name()).into_iter().find(is_ahead)?;
        Some(format!("waiting for KafkaRebalance {}", other.name()))
    }

    fn propose(&self) -> Step {
        let spec = Spec::read(self.pass)?;
        if let Some(obstacle) = self.obstacle() {
            self.pass.state("PendingProposal", obstacle);
            return Ok(());
        }
        let moves = spec.plan(self.pass, &self.cluster.reference())?;
        self.store(Phase::ProposalReady, self.pass.object.generation(), &moves)
    }

    fn advance(&self, spec: &Spec) -> Step {
        let (pass, cluster) = (self.pass, self.cluster.reference());
        if let Some(obstacle) = self.obstacle() {
            pass.state("Rebalancing", obstacle);
            return Ok(());
        }
        let advance = Advance { cluster, moves: self.moves.clone(), throttle: spec.throttle };
        let left = pass.call(&advance)?;
        if left > 0 {
            pass.state("Rebalancing", format!("{left} of {} partitions left", self.moves.len()));
            pass.wake_after(POLL);
            return Ok(());
        }
        // Brokers that are to be removed may have got new partitions since the proposal.
        let rest = if spec.is_drain() { spec.plan(pass, &advance.cluster)? } else { Vec::new() };
        if rest.is_empty() {
            return self.enter(Phase::Ready);
        }
        pass.state("Rebalancing", "");
        pass.wake_after(POLL);
        self.store(Phase::Rebalancing, self.record.generation, &rest)
    }

    /// Waits for the moves that have begun, and returns whether they have ended.
    fn finish_moves(&self) -> Step<bool> {
        let advance =
            Advance { cluster: self.cluster.reference(), moves: Vec::new(), throttle: None };
        let left = self.pass.call(&advance)?;
        if left > 0 {
            self.pass.state("Rebalancing", format!("stopping after {left} more partitions"));
            self.pass.wake_after(POLL);
        }
        Ok(left == 0)
    }
}
