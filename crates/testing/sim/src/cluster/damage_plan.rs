//! The plan of a run in which a broker is degraded, and replicas lose segments.

use std::time::Duration;

use client_core::Acks;
use env::Random;
use records::Compression;

use crate::plan::{Cleanup, ClientPlan, Plan, TopicPlan, one_of};

/// `log.dirs.min.free.bytes`. The ballast, a quarter of it, outlasts the time between space checks.
pub(super) const RESERVE: u64 = 8_000_000;

/// What happens before and after the usual faults of a cluster.
#[derive(Debug)]
pub struct DamagePlan {
    /// Hits the leader of the first topic while the others are healthy, so its leaderships must move.
    pub(super) degradation: Degradation,
    pub(super) loss: Loss,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Degradation {
    /// Blocking work takes this long.
    StalledDisk(Duration),
    /// Another program leaves so many bytes free.
    FullDisk { free: u64, restarts: bool },
    /// Packets to the data port are dropped.
    BlockedPort,
    /// The clock is further ahead than the retention is long.
    ClockAhead,
}

/// Nodes stop, lose closed segments, and start again. At least one other keeps running.
#[derive(Debug)]
pub(super) struct Loss {
    pub(super) nodes: Vec<usize>,
    pub(super) is_killed: bool,
    pub(super) away: Duration,
    /// The time after the start at which the first of them crashes.
    pub(super) crash_after: Option<Duration>,
}

impl Plan {
    /// Creates the plan for a seed with damage. Four consecutive seeds have all kinds of degradation.
    #[must_use]
    pub fn of_damage(seed: u64) -> Self {
        let mut plan = Self::of_cluster(seed).with_spare_broker_by_seed();
        let random = Random::seeded(seed ^ 0xda_3a6e);
        let degradation = match seed % 4 {
            0 => Degradation::StalledDisk(Duration::from_millis(2_500 + random.below(1_500))),
            1 => Degradation::FullDisk {
                free: RESERVE * one_of(&random, &[0, 24, 45, 90]) / 100,
                restarts: random.chance(1, 2),
            },
            2 => Degradation::BlockedPort,
            _ => Degradation::ClockAhead,
        };
        if random.chance(1, 2) {
            add_compacted_topic(&mut plan);
        }
        if plan.topics[0].transactions {
            plan.clients.push(ClientPlan::Transactor { second_version: false });
        }
        for topic in &mut plan.topics {
            topic.settings.retain(|(name, _)| *name != "internal.segment.bytes");
            let bytes = one_of(&random, &["2000", "6000"]);
            topic.settings.push(("internal.segment.bytes", bytes.to_owned()));
            // The simulator delays syncs, but not a follower's appends.
            if matches!(degradation, Degradation::StalledDisk(_)) {
                topic.settings.push(("flush.messages", "1".to_owned()));
            }
        }
        let settings = [
            // Followers must stay in the ISR until their leader is found to be unreachable.
            ("broker.session.timeout.ms", 9_000),
            ("replica.lag.time.max.ms", 10_000),
            ("log.dirs.min.free.bytes", RESERVE),
            ("log.initial.task.delay.ms", 500),
            ("log.retention.check.interval.ms", 1_000),
            ("log.cleaner.backoff.ms", 500),
            ("log.flush.offset.checkpoint.interval.ms", one_of(&random, &[1_000, 60_000])),
        ];
        plan.server.extend(settings.map(|(name, value)| (name, value.to_string())));
        // The damage takes time of its own. The later half of the faults is skipped.
        let faults_for = plan.faults_for / 2;
        plan.node_faults.iter_mut().for_each(|faults| faults.retain(|it| it.0 < faults_for));
        let loss = loss(&random, plan.node_faults.len());
        Self { damage: Some(DamagePlan { degradation, loss }), faults_for, ..plan }
    }
}

fn add_compacted_topic(plan: &mut Plan) {
    let (topic, transactions) = (plan.topics.len(), plan.topics[0].transactions);
    let settings = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", "1000"),
    ];
    plan.topics.push(TopicPlan {
        name: format!("t{topic}"),
        partitions: 1,
        cleanup: Cleanup::Compact,
        flushed: true,
        transactions,
        settings: settings.map(|(name, value)| (name, value.to_owned())).into(),
    });
    let (acks, compression) = (Acks::All, Compression::None);
    plan.clients.push(ClientPlan::Producer { topic, acks, idempotent: true, compression });
    plan.clients.push(ClientPlan::Reader { topic, committed: transactions });
}

fn loss(random: &Random, nodes: usize) -> Loss {
    let (first, count) = (random.below(nodes as u64) as usize, one_of(random, &[1, 1, 1, 2]));
    Loss {
        nodes: (first..first + count).map(|nth| nth % nodes).collect(),
        // Recovery truncates a log at a gap above its recovery point, which only one may suffer.
        is_killed: count == 1 && random.chance(1, 3),
        away: Duration::from_millis(one_of(random, &[10, 2_000, 15_000])),
        crash_after: random.chance(1, 3).then(|| Duration::from_millis(random.below(1_500))),
    }
}
