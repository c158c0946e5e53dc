//! A model of brokers and their controller, with Kafka's rules for reassignments.

use std::collections::BTreeMap;
use std::time::Duration;

use env::Random;
use reassignment::Broker;
use reassignment::goals::{Disk, Load};
use wire::Uuid;

use crate::Settings;
use crate::machine::{BrokerState, Counters, Journal, Observation, PartitionState, Report};

pub(super) const ROUND_SECONDS: u64 = 15;

pub(super) struct Node {
    pub(super) broker: Broker,
    pub(super) epoch: i64,
    pub(super) capacity: u64,
    pub(super) is_silent: bool,
    pub(super) is_demoted: bool,
    /// It copies nothing.
    pub(super) is_degraded: bool,
}

pub(super) struct Partition {
    pub(super) state: PartitionState,
    pub(super) size: u64,
    /// In bytes per second.
    pub(super) produced: u64,
    pub(super) consumers: u64,
    pub(super) is_operators: bool,
    pub(super) logs: BTreeMap<i32, Counters>,
}

#[derive(Default)]
pub(super) struct Cluster {
    /// By ID.
    pub(super) nodes: Vec<Node>,
    /// By index.
    pub(super) partitions: Vec<Partition>,
    pub(super) journal: Journal,
    pub(super) throttle: Option<u64>,
    pub(super) latency: Duration,
    pub(super) copied: u64,
    pub(super) racks: usize,
    pub(super) lagging_voters: Vec<i32>,
    now_ms: i64,
}

impl Partition {
    pub(super) fn reassign(&mut self, to: Option<Vec<i32>>) {
        let state = &mut self.state;
        let old =
            state.target.iter().chain(&state.removing).filter(|id| !state.adding.contains(id));
        let old = Vec::from_iter(old.copied());
        state.target = to.unwrap_or_else(|| old.clone());
        state.adding = state.target.iter().copied().filter(|id| !old.contains(id)).collect();
        state.removing = old.into_iter().filter(|id| !state.target.contains(id)).collect();
        self.logs.extend(state.adding.iter().map(|id| (*id, Counters::default())));
        self.changed();
    }

    fn changed(&mut self) {
        let state = &mut self.state;
        state.epoch += 1;
        if state.adding.iter().all(|id| state.isr.contains(id)) {
            (state.adding, state.removing, self.is_operators) = (Vec::new(), Vec::new(), false);
            state.isr.retain(|id| state.target.contains(id));
            self.logs.retain(|id, _| state.target.contains(id));
        }
        if !state.isr.contains(&state.leader) {
            let mut replicas = state.target.iter().chain(&state.removing).copied();
            state.leader = replicas.find(|id| state.isr.contains(id)).unwrap_or(-1);
        }
    }
}

impl Cluster {
    /// Low IDs get more replicas. Sizes and rates span two orders of magnitude.
    pub(super) fn skewed(random: &Random, nodes: usize, racks: usize, partitions: usize) -> Self {
        let mut cluster = Self { racks, ..Self::default() };
        (0..nodes).for_each(|_| cluster.add_node());
        for index in 0..partitions as i32 {
            let mut target: Vec<i32> = Vec::new();
            while target.len() < 3 {
                let id = random.below(nodes as u64).min(random.below(2 * nodes as u64)) as i32;
                if target
                    .iter()
                    .all(|it| *it != id && (racks == 0 || (it - id) % racks as i32 != 0))
                {
                    target.push(id);
                }
            }
            let produced = (20_000 + random.below(20_000)) << random.below(6);
            let size = produced * (500 + random.below(2_000));
            let logs =
                target.iter().map(|id| (*id, Counters { size, ..Counters::default() })).collect();
            let (key, leader, isr) = ((Uuid::ZERO, index), target[0], target.clone());
            let state = PartitionState {
                key,
                topic: "t".into(),
                leader,
                target,
                isr,
                min_isr: 2,
                ..Default::default()
            };
            let consumers = random.below(4);
            cluster.partitions.push(Partition {
                state,
                size,
                produced,
                consumers,
                is_operators: false,
                logs,
            });
        }
        cluster
    }

    pub(super) fn add_node(&mut self) {
        let rack = self.nodes.len().checked_rem(self.racks).map(|rack| rack.to_string());
        let broker = Broker { id: self.nodes.len() as i32, rack, is_up: true, is_cordoned: false };
        self.nodes.push(Node {
            broker,
            epoch: 0,
            capacity: 1 << 44,
            is_silent: false,
            is_demoted: false,
            is_degraded: false,
        });
    }

    pub(super) fn set_up(&mut self, id: i32, is_up: bool) {
        let node = &mut self.nodes[id as usize];
        (node.broker.is_up, node.epoch) = (is_up, node.epoch + i64::from(is_up));
        for partition in &mut self.partitions {
            if let Some(log) = partition.logs.get_mut(&id) {
                (log.bytes_in, log.bytes_out) = (0, 0);
                partition.state.isr.retain(|it| *it != id);
                partition.changed();
            }
        }
    }

    pub(super) fn demote(&mut self, id: i32) {
        self.nodes[id as usize].is_demoted = true;
        for it in self.partitions.iter_mut().filter(|it| it.state.leader == id) {
            it.state.leader = it.state.isr.iter().copied().find(|other| *other != id).unwrap_or(id);
            it.changed();
        }
    }

    pub(super) fn degrade(&mut self, id: i32) {
        self.nodes[id as usize].is_degraded = true;
        self.demote(id);
    }

    /// Lets a round pass. Traffic varies by a fifth.
    pub(super) fn advance(&mut self, random: &Random) {
        self.now_ms += ROUND_SECONDS as i64 * 1_000;
        let mut budgets =
            vec![self.throttle.unwrap_or(20_000_000) * ROUND_SECONDS; self.nodes.len()];
        for it in &mut self.partitions {
            let Some(leader) = it.logs.get_mut(&it.state.leader) else { continue };
            let written = it.produced * ROUND_SECONDS * (80 + random.below(41)) / 100;
            leader.bytes_in += written;
            leader.bytes_out += written * it.consumers;
            let in_sync = it.state.isr.len();
            for (id, log) in &mut it.logs {
                let node = &self.nodes[*id as usize];
                if it.state.isr.contains(id) {
                    log.size = it.size;
                } else if node.broker.is_up && !node.is_degraded {
                    let bytes = it.size.saturating_sub(log.size).min(budgets[*id as usize]);
                    budgets[*id as usize] -= bytes;
                    log.size += bytes;
                    self.copied += bytes;
                    it.state.isr.extend((log.size >= it.size).then_some(*id));
                }
            }
            if it.state.isr.len() > in_sync {
                it.changed();
            }
        }
    }

    pub(super) fn observe(&self, settings: &Settings) -> Observation {
        let mut logs = vec![Vec::new(); self.nodes.len()];
        for it in &self.partitions {
            it.logs.iter().for_each(|(id, log)| logs[*id as usize].push((it.state.key, *log)));
        }
        let brokers = self.nodes.iter().zip(logs).map(|(node, logs)| {
            let (total, used) = (node.capacity, logs.iter().map(|it| it.1.size).sum());
            let report = (node.broker.is_up && !node.is_silent).then(|| Report {
                disk: Some(Disk { total, used }),
                fullest: used as f64 / total as f64,
                trash_bytes: 0,
                latency: self.latency,
                replicas: logs.into_iter().collect(),
            });
            (
                node.broker.id,
                BrokerState {
                    broker: node.broker.clone(),
                    epoch: Some(node.epoch),
                    report,
                    is_demoted: node.is_demoted,
                    is_degraded: node.is_degraded,
                },
            )
        });
        Observation {
            now_ms: self.now_ms,
            settings: settings.clone(),
            journal: self.journal.clone(),
            brokers: brokers.collect(),
            lagging_voters: self.lagging_voters.clone(),
            partitions: self.partitions.iter().map(|it| it.state.clone()).collect(),
        }
    }

    /// The true load of each broker, computed without the planner.
    pub(super) fn loads(&self) -> Vec<Load> {
        let mut loads = vec![Load::default(); self.nodes.len()];
        for it in &self.partitions {
            for id in &it.state.target {
                let leads = u64::from(*id == it.state.leader);
                let own = [it.size, it.produced, leads * it.produced * (it.consumers + 2), leads];
                loads[*id as usize].iter_mut().zip(own).for_each(|(sum, it)| *sum += it as f64);
            }
        }
        loads
    }

    pub(super) fn members(&self) -> Vec<usize> {
        let members = self.nodes.iter().filter(|it| it.broker.is_up && !it.broker.is_cordoned);
        members.map(|it| it.broker.id as usize).collect()
    }
}
