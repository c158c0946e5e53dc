//! The plan of a run in which nodes start with the wrong directories.

use std::time::Duration;

use client_core::Acks;
use env::Random;
use records::Compression;

use super::NODES;
use crate::plan::{ClientPlan, Plan, one_of};

/// How the cluster is formed, and what then happens to its directories.
#[derive(Debug)]
pub struct DiskPlan {
    pub formation: Formation,
    pub incidents: Vec<Incident>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Formation {
    /// `controller.quorum.voters`, and no cluster id.
    VoterList,
    /// `controller.quorum.voters` and `CLUSTER_ID`, as in containers.
    VoterListWithId,
    /// `ottla start --listen` and `ottla start --join`.
    Join,
}

/// Nodes stop and start again, some with the wrong directory. Then the right ones come back.
#[derive(Debug)]
pub struct Incident {
    /// The age of old copies, in milliseconds.
    pub copy_age: u64,
    /// The nodes that stop, in the order in which they start again. At least one node keeps its
    /// directory: nothing tells three empty ones from a first start.
    pub restarts: Vec<Restart>,
}

#[derive(Debug, Clone, Copy)]
pub struct Restart {
    pub node: usize,
    pub end: End,
    pub directory: Directory,
    /// The pause before this start, in milliseconds.
    pub after: u64,
    /// The time after all starts at which its own directory is back, in milliseconds.
    pub back_after: u64,
    /// Whether the start with its own directory is a plain `ottla start`.
    pub forgets_flags: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Stop,
    Kill,
    PowerLoss,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Directory {
    Own,
    Empty,
    /// An old copy of the directory of this node, which may be another one.
    CopyOf(usize),
}

impl Plan {
    /// Creates the plan for a seed of a cluster with lost, restored and mixed-up directories.
    #[must_use]
    pub fn of_disks(seed: u64) -> Self {
        let mut plan = Self::of_cluster(seed);
        let random = Random::seeded(seed ^ 0xd1_5c5);
        plan.clients.clear();
        for (nth, topic) in plan.topics.iter_mut().enumerate() {
            // Disks are lost while all nodes lose power. Only the leaders flush the internal topics,
            // so none is used.
            topic.transactions = false;
            topic.settings.push(("flush.messages", "1".to_owned()));
            let (acks, compression, idempotent) =
                (Acks::All, Compression::None, random.chance(1, 2));
            plan.clients.push(ClientPlan::Producer { topic: nth, acks, idempotent, compression });
            plan.clients.push(ClientPlan::Reader { topic: nth, committed: false });
        }
        plan.node_faults.iter_mut().for_each(Vec::clear);
        plan.faults_for = Duration::ZERO;
        let formations = [Formation::VoterList, Formation::VoterListWithId, Formation::Join];
        let formation = one_of(&random, &formations);
        let incidents = (0..=random.below(2)).map(|_| incident(&random, formation)).collect();
        Self { disks: Some(DiskPlan { formation, incidents }), ..plan }
    }
}

fn incident(random: &Random, formation: Formation) -> Incident {
    let mut order: Vec<usize> = (0..NODES).collect();
    shuffle(random, &mut order);
    let wrong = 1 + random.below(NODES as u64 - 1) as usize;
    let stopped = one_of(random, &[wrong, NODES, NODES]);
    let common_end = one_of(random, &[None, Some(End::PowerLoss)]);
    let pause = || one_of(random, &[0, 0, 50, 1_000, 6_000]) + random.below(50);
    let restart = |(place, node): (usize, &usize)| Restart {
        node: *node,
        end: common_end.unwrap_or_else(|| one_of(random, &[End::Stop, End::Kill, End::PowerLoss])),
        directory: match random.below(5) {
            _ if place >= wrong => Directory::Own,
            0 | 1 => Directory::Empty,
            2 | 3 => Directory::CopyOf(*node),
            _ => Directory::CopyOf((*node + 1 + random.below(2) as usize) % NODES),
        },
        after: pause(),
        back_after: 500 + random.below(15_000),
        forgets_flags: random.chance(1, 2),
    };
    let mut restarts: Vec<Restart> = order[..stopped].iter().enumerate().map(restart).collect();
    shuffle(random, &mut restarts);
    if formation == Formation::Join {
        // The first node's command forms a cluster unless a member calls it within a few seconds.
        restarts.sort_by_key(|restart| restart.node == 0 && restart.directory == Directory::Empty);
    }
    Incident { copy_age: 500 + random.below(7_000), restarts }
}

fn shuffle<T>(random: &Random, items: &mut [T]) {
    for last in (1..items.len()).rev() {
        items.swap(last, random.below(last as u64 + 1) as usize);
    }
}
