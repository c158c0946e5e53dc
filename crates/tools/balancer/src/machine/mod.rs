//! The balancer's decisions: an [`Observation`] goes in, and a [`Decision`] comes out.
//!
//! Any part of a decision may fail, and the machine may be replaced by a new one at any time: each round
//! begins with what the cluster shows. A move adds as many replicas as it removes, and the controller
//! removes none before the new ones are in sync. So no move shrinks an ISR.

mod explain;
mod journal;
mod loads;
mod observation;
mod outage;
mod pacing;
mod planning;
mod running;
mod stability;

use reassignment::CHANGES_MAX;
use reassignment::goals::{Mobility, Model, Node, Reason, Resource, Usage};
use reassignment::status::{MoveStatus, Status};

pub use self::journal::{Entry, Journal};
pub use self::observation::{BrokerState, Counters, Key, Observation, PartitionState, Report};
use self::planning::Phase;
use self::stability::Pause;
use crate::Settings;

/// How many rounds the cluster must be calm, and an imbalance must last, before anything but lost
/// replicas moves.
const SETTLE_ROUNDS: i64 = 20;
/// A pause of this many rounds is a problem.
const PAUSE_ROUNDS_MAX: i64 = 480;

/// An empty broker is neither a burst nor a restart, so it waits only for a few samples.
fn settle_rounds(is_for_empty_broker: bool) -> i64 {
    if is_for_empty_broker { 4 } else { SETTLE_ROUNDS }
}

/// To be carried out in the order of the fields, up to the first failure.
#[derive(Debug, Default)]
pub struct Decision {
    pub journal: Journal,
    /// The rate for the moves of the journal. The balancer's other throttles are to be removed.
    pub throttle: Option<u64>,
    pub reassign: Vec<Reassign>,
    /// The partitions whose preferred leader is to be elected.
    pub elect: Vec<Key>,
    /// The moves that have ended since the last round.
    pub ended: Vec<MoveStatus>,
    pub status: Status,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reassign {
    pub key: Key,
    /// The request is void if the partition has another epoch by then.
    pub epoch: i32,
    /// `None` cancels.
    pub to: Option<Vec<i32>>,
}

/// What the parts of the machine share in one round.
struct Round<'a> {
    seen: &'a Observation,
    nodes: &'a [Node],
    usages: &'a [Usage],
    model: Model<'a>,
    pause: Option<Pause>,
    /// A new machine does not know what happened just before it, such as a restart.
    is_warm: bool,
    has_empty_broker: bool,
}

impl Round<'_> {
    fn is_calm(&self) -> bool {
        self.is_warm && self.pause.is_none()
    }

    fn knows_load(&self) -> bool {
        self.seen.brokers.values().all(|it| !it.broker.is_up || it.report.is_some())
    }

    fn allows(&self, reason: Reason) -> bool {
        self.pause.is_none_or(|pause| pause.allows(reason))
    }

    fn is_over_limit(&self, node: &Node) -> bool {
        node.disk.is_some_and(|it| it.used as f64 > it.total as f64 * self.seen.settings.disk_limit)
    }

    fn positions<'a>(&self, moves: &'a [Entry]) -> impl Iterator<Item = (&'a Entry, usize)> {
        moves.iter().filter_map(|entry| Some((entry, self.seen.position(entry.key)?)))
    }

    /// Plans assume that the first replica leads.
    fn misled(&self) -> impl Iterator<Item = Key> {
        let partitions = self.seen.partitions.iter().zip(self.usages);
        partitions.filter_map(|(it, usage)| {
            let first = *it.target.first().filter(|first| **first != it.leader)?;
            (usage.mobility == Mobility::Free && self.seen.may_lead(first)).then_some(it.key)
        })
    }
}

#[derive(Debug, Default)]
pub struct Machine {
    loads: loads::Loads,
    stability: stability::Stability,
    running: running::Running,
    planning: planning::Planning,
    pacing: pacing::Pacing,
    started_ms: Option<i64>,
    is_warm: bool,
    paused_ms: Option<i64>,
}

impl Machine {
    /// While the balancer is disabled, this cancels its moves and empties its journal.
    pub fn decide(&mut self, seen: &Observation) -> Decision {
        let mut decision = Decision::default();
        let mut changed = self.loads.update(seen);
        let mut usages = self.loads.usages(seen);
        self.running.update(seen, &mut usages, &mut changed, &mut decision);
        if !changed.is_empty() {
            self.stability.note_operator(seen.now_ms);
        }
        if !seen.settings.is_enabled {
            decision.throttle = decision.journal.moves.first().map(|_| seen.settings.throttle);
            return decision;
        }
        let nodes = self.stability.update(seen, &mut decision.journal);
        let has_empty_broker =
            seen.brokers.keys().any(|id| seen.takes_load(*id) && !seen.has_replicas(*id));
        let started_ms = *self.started_ms.get_or_insert(seen.now_ms);
        self.is_warm |= seen.is_past(started_ms, settle_rounds(has_empty_broker));
        let round = Round {
            seen,
            nodes: &nodes,
            usages: &usages,
            model: Model::new(&nodes, &usages, seen.settings.disk_limit),
            pause: self.stability.pause(seen, &decision.journal, &nodes),
            is_warm: self.is_warm,
            has_empty_broker,
        };
        self.planning.update(
            &round,
            &mut self.loads,
            &mut decision.journal,
            self.running.last_copy_ms,
        );
        self.running.reordered = self.pacing.start(&round, &mut self.planning.queue, &mut decision);
        if round.is_calm() && decision.elect.is_empty() {
            decision.elect.extend(round.misled().take(CHANGES_MAX));
        }
        decision.status = self.status(&round, &decision);
        decision
    }

    /// Returns the status of a balancer that has paused or failed since a time.
    pub fn paused(since_ms: i64, now_ms: i64, settings: &Settings, why: String) -> Status {
        let is_long = now_ms - since_ms >= settings.rounds(PAUSE_ROUNDS_MAX);
        let title =
            format!("Self-balancing has been paused for {} min", (now_ms - since_ms) / 60_000);
        let problem = is_long.then(|| explain::problem("paused", title, &format!("Cause: {why}.")));
        Status {
            state: "paused".to_owned(),
            detail: why,
            problems: Vec::from_iter(problem),
            ..Status::default()
        }
    }

    fn status(&mut self, round: &Round<'_>, decision: &Decision) -> Status {
        let (seen, moves) = (round.seen, &decision.journal.moves);
        let pending = moves.len() + self.planning.queue.len() + decision.elect.len();
        let brokers = explain::brokers(self, round);
        let problems = explain::problems(self, round, &brokers, pending == 0);
        self.paused_ms =
            round.pause.and(self.paused_ms).or_else(|| round.pause.map(|_| seen.now_ms));
        let mut status = match round.pause.zip(self.paused_ms) {
            Some((pause, since)) => {
                Self::paused(since, seen.now_ms, &seen.settings, pause.to_string())
            }
            None => {
                let (state, detail) = self.state(round, pending, !problems.is_empty());
                Status { state: state.to_owned(), detail, ..Status::default() }
            }
        };
        status.problems.extend(problems);
        if round.knows_load() {
            let of = |it: Resource| Some((it.name().to_owned(), round.model.furthest(it)?.1.abs()));
            status.imbalance.extend(Resource::ALL.into_iter().filter_map(of));
        }
        let describe =
            |(entry, at): (&Entry, usize)| running::describe(entry, &round.usages[at], "running");
        status.moves.extend(
            round.positions(moves).map(describe).chain(self.running.history.iter().cloned()),
        );
        Status { pending, throttle: decision.throttle, brokers, ..status }
    }

    fn state(
        &self,
        round: &Round<'_>,
        pending: usize,
        has_problems: bool,
    ) -> (&'static str, String) {
        let is_full = round.nodes.iter().any(|it| round.is_over_limit(it));
        let (state, detail) = match &self.pacing.overload {
            Some(why) if pending > 0 => {
                return ("moving", format!("{pending} left; slowed down because {why}"));
            }
            None if pending > 0 => return ("moving", format!("{pending} left")),
            _ if !round.is_warm => ("observing", "measuring the load"),
            _ if self.planning.phase != Phase::Even && !self.planning.is_stuck => {
                ("observing", "checking whether an imbalance lasts")
            }
            _ if has_problems => ("limited", "moves cannot solve the remaining problems"),
            _ if is_full => ("observing", "waiting for moved replicas to be deleted"),
            _ => ("balanced", "nothing needs to move"),
        };
        (state, detail.to_owned())
    }
}
