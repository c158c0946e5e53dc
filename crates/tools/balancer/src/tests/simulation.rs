//! Runs the machine against the model of a cluster, and checks each decision and the outcome.

use env::Random;
use reassignment::goals::Reason;
use reassignment::status::Status;

use super::cluster::Cluster;
use crate::Settings;
use crate::machine::{Decision, Journal, Machine, Observation, Reassign};

pub(super) type Outcome<T = ()> = Result<T, String>;
/// The machine, or the machine with a planted bug.
pub(super) type Decide = fn(&mut Machine, Observation) -> Decision;

macro_rules! ensure {
    ($condition:expr, $($text:tt)*) => {
        $condition.then_some(()).ok_or_else(|| format!($($text)*))?
    };
}
pub(super) use ensure;

pub(super) struct Simulation {
    pub(super) random: Random,
    pub(super) cluster: Cluster,
    pub(super) settings: Settings,
    pub(super) status: Status,
    pub(super) decide: Decide,
    /// How many more times the controller or the balancer fails over in the middle of a decision.
    pub(super) failovers: u32,
    pub(super) reassignments: usize,
    machine: Machine,
}

impl Simulation {
    pub(super) fn new(seed: u64, nodes: usize, racks: usize, partitions: usize) -> Self {
        let random = Random::seeded(seed);
        let settings =
            [("balancer.enable", "true"), ("balancer.heal.broker.failure.threshold.ms", "450000")];
        Self {
            cluster: Cluster::skewed(&random, nodes, racks, partitions),
            random,
            settings: Settings::of(&super::config(&settings)),
            status: Status::default(),
            decide: |machine, seen| machine.decide(&seen),
            failovers: 0,
            reassignments: 0,
            machine: Machine::default(),
        }
    }

    pub(super) fn fail_over(&mut self) {
        self.machine = Machine::default();
    }

    pub(super) fn run(&mut self, rounds: usize) -> Outcome {
        (0..rounds).try_for_each(|_| self.round())
    }

    fn round(&mut self) -> Outcome {
        self.cluster.advance(&self.random);
        let mut decision = (self.decide)(&mut self.machine, self.cluster.observe(&self.settings));
        self.status = std::mem::take(&mut decision.status);
        let mut requests = 3;
        if self.failovers > 0 && !decision.reassign.is_empty() && self.random.chance(1, 4) {
            (self.failovers, requests) = (self.failovers - 1, self.random.below(3));
            if self.random.chance(1, 2) {
                self.fail_over();
            }
        }
        if requests >= 1 {
            let text = decision.journal.encode();
            ensure!(text.as_ref().is_none_or(|it| it.len() < 32_767), "the journal is too long");
            self.cluster.journal = Journal::decode(text.as_deref()).ok_or("a malformed journal")?;
            self.cluster.throttle = decision.throttle;
        }
        if requests >= 2 {
            decision.reassign.into_iter().try_for_each(|it| self.reassign(it))?;
        }
        for (_, index) in decision.elect.into_iter().filter(|_| requests >= 3) {
            let state = &mut self.cluster.partitions[index as usize].state;
            let may_lead = !self.cluster.nodes[state.target[0] as usize].is_demoted;
            ensure!(may_lead, "elects a demoted broker");
            if state.isr.contains(&state.target[0]) {
                (state.leader, state.epoch) = (state.target[0], state.epoch + 1);
            }
        }
        let Cluster { partitions, journal, throttle, .. } = &self.cluster;
        for it in partitions.iter().filter(|it| it.state.is_reassigning()) {
            let is_known =
                throttle.is_some() && journal.moves.iter().any(|entry| entry.key == it.state.key);
            ensure!(is_known || it.is_operators, "a move runs without a throttle");
        }
        Ok(())
    }

    fn reassign(&mut self, Reassign { key, to, .. }: Reassign) -> Outcome {
        self.reassignments += 1;
        let Cluster { nodes, partitions, journal, .. } = &mut self.cluster;
        let is_repair =
            journal.moves.iter().any(|it| it.key == key && matches!(it.reason, Reason::Lost(_)));
        if to.is_some() && !is_repair {
            ensure!(partitions.iter().all(|it| !it.is_operators), "does not yield to an operator");
            ensure!(
                nodes.iter().all(|it| !it.is_silent || !it.broker.is_up),
                "moves without a report"
            );
        }
        let partition = &mut partitions[key.1 as usize];
        ensure!(!partition.is_operators, "does not yield to an operator");
        let in_sync = partition.state.isr.len();
        partition.reassign(to);
        let state = &partition.state;
        ensure!(state.isr.len() >= state.min_isr.min(in_sync), "below min.insync.replicas");
        ensure!(partition.logs.len() - state.removing.len() == 3, "changes the replication factor");
        for broker in state.adding.iter().map(|id| &nodes[*id as usize].broker) {
            ensure!(broker.is_up && !broker.is_cordoned, "moves to a cordoned or dead broker");
        }
        Ok(())
    }

    pub(super) fn until(&mut self, is_reached: impl Fn(&Self) -> bool) -> Outcome {
        for _ in 0..600 {
            self.round()?;
            if is_reached(self) {
                return Ok(());
            }
        }
        Err(format!("does not converge: {:?}", Status { moves: Vec::new(), ..self.status.clone() }))
    }

    /// The largest true deviation of a broker from the mean, in any resource.
    pub(super) fn imbalance(&self) -> f64 {
        let (loads, members) = (self.cluster.loads(), self.cluster.members());
        let deviation = |it: usize| {
            let mean = members.iter().map(|id| loads[*id][it]).sum::<f64>() / members.len() as f64;
            members.iter().map(|id| (loads[*id][it] / mean - 1.0).abs()).fold(0.0, f64::max)
        };
        (0..4).map(deviation).fold(0.0, f64::max)
    }

    /// Runs until the load is within a tenth of the mean, with half a percent for the error of its
    /// measurement.
    pub(super) fn converge(&mut self) -> Outcome {
        self.until(|it| it.status.state == "balanced" && it.imbalance() <= 0.105)?;
        let Cluster { partitions, journal, throttle, racks, nodes, .. } = &self.cluster;
        ensure!(
            throttle.is_none() && *journal == Journal::default(),
            "leaves a throttle or a journal"
        );
        for isr in partitions.iter().map(|it| &it.state.isr) {
            let used = std::collections::BTreeSet::from_iter(
                isr.iter().map(|id| &nodes[*id as usize].broker.rack),
            );
            ensure!(isr.len() == 3 && (*racks == 0 || used.len() == 3), "leaves the ISR {isr:?}");
        }
        Ok(())
    }

    /// Converges with failovers, and copies at most 1.5 times the necessary bytes.
    pub(super) fn converge_cheaply(&mut self, what: &str) -> Outcome {
        let necessary = self.necessary_bytes();
        (self.cluster.copied, self.failovers) = (0, 2);
        self.converge().map_err(|error| format!("{what}: {error}"))?;
        let ratio = self.cluster.copied as f64 / necessary;
        println!("{what}: {ratio:.2} times the necessary bytes, imbalance {:.3}", self.imbalance());
        ensure!(ratio <= 1.5, "{what}: copies too much, {ratio:.2} times the necessary bytes");
        Ok(())
    }

    /// A lower bound of the bytes that bring each broker to the mean in size and bytes in. It lets
    /// partitions be split. A broker sheds those with the most traffic per byte, and gets as many bytes
    /// back as its size then lacks.
    fn necessary_bytes(&self) -> f64 {
        let (loads, members) = (self.cluster.loads(), self.cluster.members());
        let mut densest = Vec::from_iter(&self.cluster.partitions);
        densest.sort_by_key(|it| it.size / it.produced);
        let shed = |id: usize| {
            let share = f64::from(members.contains(&id)) / members.len() as f64;
            let excess =
                |it: usize| loads[id][it] - loads.iter().map(|load| load[it]).sum::<f64>() * share;
            let (is_giving, mut left, mut bytes) = (excess(1) > 0.0, excess(1).abs(), 0.0);
            for it in
                densest.iter().filter(|it| it.state.target.contains(&(id as i32)) == is_giving)
            {
                let part = (left / it.produced as f64).clamp(0.0, 1.0);
                (left, bytes) = (left - part * it.produced as f64, bytes + part * it.size as f64);
            }
            if is_giving { excess(0).max(bytes) } else { (excess(0) + bytes).max(0.0) }
        };
        (0..loads.len()).map(shed).sum()
    }

    pub(super) fn stays_still(&mut self, rounds: usize) -> Outcome {
        let before = self.reassignments;
        self.run(rounds)?;
        ensure!(
            self.reassignments == before,
            "moves without need: {:?}",
            self.status.moves.first()
        );
        Ok(())
    }
}
