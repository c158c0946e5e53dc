//! What a cluster costs as it grows: nodes with partitions that nobody uses, and one node that dies.
//!
//! All nodes run in one process on simulated time, so that a hundred of them need one machine. What
//! they compute is real, and its CPU time is counted.

use std::time::Duration;

use client_core::{Admin, ClientConfig, Cluster, NewTopic};
use config::{Origin, StaticConfig};
use env::{Sim, SimNode};
use tokio::time::Instant;
use wire::Str;

use crate::history::History;
use crate::host::{Command, FirstCluster, Host};
use crate::run;

/// The number of nodes that are controllers, too.
const CONTROLLERS: usize = 3;
/// The largest number of partitions in a topic.
const IN_A_TOPIC: usize = 1_000;
/// The time over which idle nodes are watched.
const IDLE: Duration = Duration::from_secs(60);
const STEP: Duration = Duration::from_millis(1);

/// One phase of a run.
#[derive(Debug, Clone, Copy)]
pub struct Phase {
    pub name: &'static str,
    /// The time that passed in the simulation.
    pub took: Duration,
}

/// The size of a cluster: at least three nodes, and two replicas for one to take over.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    pub nodes: usize,
    pub partitions: usize,
    /// The replicas of each partition.
    pub replicas: i16,
}

impl Size {
    /// Reads `NODES,PARTITIONS,REPLICAS`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split(',');
        let nodes = numbers.next()?.parse().ok()?;
        let partitions = numbers.next()?.parse().ok()?;
        let replicas: u16 = numbers.next()?.parse().ok()?;
        let is_possible = nodes >= CONTROLLERS && (2..=nodes).contains(&usize::from(replicas));
        let size = Self { nodes, partitions, replicas: replicas.try_into().ok()? };
        (is_possible && numbers.next().is_none()).then_some(size)
    }
}

/// Runs a cluster of this size and calls `ended` at the end of each phase.
///
/// # Panics
/// A node does not start, or a topic cannot be created.
pub fn cost_of(size: Size, mut ended: impl FnMut(Phase)) {
    let Size { nodes, .. } = size;
    let sim = Sim::new(1);
    let machines: Vec<SimNode> = (1..=nodes).map(|id| sim.node(&format!("n{id}"))).collect();
    let operator = sim.node("operator");
    sim.network().set_latency(Duration::from_micros(100)..=Duration::from_micros(200));
    let history = History::new(sim.clock());
    sim.block_on(async {
        let processes: Vec<Host<'_>> = (1..)
            .zip(&machines)
            .map(|(id, machine)| {
                let command = Command::of(settings(id), Some("cluster"));
                Host::new(machine, command, FirstCluster::default(), &history)
            })
            .collect();
        let mut began = Instant::now();
        let mut phase = |name| {
            ended(Phase { name, took: began.elapsed() });
            began = Instant::now();
        };
        processes.iter().for_each(Host::start);
        let cluster = connect(&operator);
        while alive(&cluster).await < nodes {
            tokio::time::sleep(STEP).await;
        }
        phase("start");
        let topics = create(&cluster, size).await;
        phase("create partitions");
        tokio::time::sleep(IDLE).await;
        phase("settle");
        tokio::time::sleep(IDLE).await;
        phase("idle");
        let topics = sample(&topics);
        // The last one is no controller, if there are more than those.
        let dead = nodes as i32;
        machines[nodes - 1].kill();
        while leads(&cluster, &topics, dead).await {
            tokio::time::sleep(STEP).await;
        }
        phase("take over from a dead node");
    });
}

fn settings(id: usize) -> StaticConfig {
    let is_controller = id <= CONTROLLERS;
    let roles = if is_controller { "broker,controller" } else { "broker" };
    let mut listeners = "PLAINTEXT://:9092".to_owned();
    let mut advertised = format!("PLAINTEXT://n{id}:9092");
    if is_controller {
        listeners.push_str(",CONTROLLER://:9093");
        advertised.push_str(&format!(",CONTROLLER://n{id}:9093"));
    }
    let id = id.to_string();
    let mut settings = StaticConfig::new();
    for (name, value) in [
        ("process.roles", roles),
        ("node.id", &id),
        ("listeners", &listeners),
        ("advertised.listeners", &advertised),
        ("controller.listener.names", "CONTROLLER"),
        ("controller.quorum.voters", "1@n1:9093,2@n2:9093,3@n3:9093"),
        ("log.dirs", "/data0"),
    ] {
        settings.set(name, value, Origin::CommandLine);
    }
    settings
}

fn connect(operator: &SimNode) -> Cluster {
    match ClientConfig::new("n1:9092,n2:9092,n3:9092", "operator") {
        Ok(config) => Cluster::new(&operator.start(), config),
        Err(error) => panic!("{error}"),
    }
}

async fn alive(cluster: &Cluster) -> usize {
    cluster.metadata(Some(&[])).await.map_or(0, |metadata| metadata.brokers.len())
}

async fn create(cluster: &Cluster, Size { partitions, replicas, .. }: Size) -> Vec<Str> {
    let admin = Admin::new(cluster);
    let mut names = Vec::new();
    for first in (0..partitions).step_by(IN_A_TOPIC) {
        let name = Str::from(format!("t{first}"));
        let topic = NewTopic {
            name: name.clone(),
            partitions: Some(IN_A_TOPIC.min(partitions - first) as i32),
            replication_factor: Some(replicas),
            ..NewTopic::default()
        };
        run::create_topic(&admin, topic).await;
        names.push(name);
    }
    names
}

/// A few topics among all, so that to ask for them costs little.
fn sample(topics: &[Str]) -> Vec<Str> {
    topics.iter().step_by(topics.len().div_ceil(10).max(1)).cloned().collect()
}

/// Tells whether clients are still sent to a node.
async fn leads(cluster: &Cluster, topics: &[Str], node: i32) -> bool {
    let Ok(metadata) = cluster.metadata(Some(topics)).await else { return true };
    let mut partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.leader_id == node || partition.leader_id < 0)
}
