//! The plan of a cluster's run. Everything that is acknowledged there has to stay: topics have three
//! replicas, and producers wait for all in sync. Any number of nodes may lose power.

use std::time::Duration;

use client_core::Acks;
use env::Random;
use records::Compression;

use super::NODES;
use super::faults::{NodeFault, draw};
use crate::plan::{Cleanup, ClientPlan, GroupProtocol, Plan, TopicPlan, one_of};

/// The range of the time in which faults happen, in seconds.
const FAULTS_SECONDS: std::ops::Range<u64> = 10..40;

impl Plan {
    /// Creates the plan for a seed of a cluster.
    #[must_use]
    pub fn of_cluster(seed: u64) -> Self {
        let random = Random::seeded(seed ^ 0xc1_0573);
        let transactions = random.chance(1, 2);
        let count = 1 + random.below(2);
        let topics: Vec<TopicPlan> =
            (0..count).map(|nth| topic(&random.fork(), nth, transactions)).collect();
        let clients = clients(&random.fork(), &topics, transactions);
        let faults_for =
            FAULTS_SECONDS.start + random.below(FAULTS_SECONDS.end - FAULTS_SECONDS.start);
        let faults_for = Duration::from_secs(faults_for);
        let node_faults = (0..NODES).map(|_| draw(&random.fork(), faults_for)).collect();
        let server = server(&random.fork());
        let disk_ms = one_of(&random, &[0, 2, 20]);
        let faults = Vec::new();
        Self {
            seed,
            dirs: 1,
            disk_ms,
            server,
            topics,
            clients,
            faults,
            node_faults,
            faults_for,
            disks: None,
            damage: None,
            undoes: false,
            is_fault_free: false,
            store: None,
        }
    }

    /// Adds brokers that are not voters, so that each partition is on only some of the nodes.
    pub(crate) fn with_spare_brokers(mut self, count: usize) -> Self {
        let random = Random::seeded(self.seed ^ 0x5_9a4e);
        self.node_faults.extend((0..count).map(|_| draw(&random.fork(), self.faults_for)));
        self
    }

    /// Adds a power loss of all nodes to half of the seeds. Hosts fail up to seconds apart, so one may be
    /// elected in between.
    pub(crate) fn with_blackout_by_seed(mut self) -> Self {
        let random = Random::seeded(self.seed ^ 0xb1ac_c007);
        if self.seed % 2 == 1 {
            let at_ms = 2_000 + random.below(self.faults_for.as_millis() as u64 - 6_000);
            let spread_ms = one_of(&random, &[1, 50, 3_000]);
            for faults in &mut self.node_faults {
                let at = Duration::from_millis(at_ms + random.below(spread_ms));
                faults.push((at, NodeFault::PowerLoss(spread_ms + random.below(5_000))));
                faults.sort_by_key(|(at, _)| *at);
            }
        }
        self
    }

    /// Adds a broker for a quarter of the seeds. Four consecutive seeds have the same nodes, since
    /// plans vary in other ways among those.
    pub(crate) fn with_spare_broker_by_seed(self) -> Self {
        let count = usize::from(self.seed / 4 % 4 == 3);
        self.with_spare_brokers(count)
    }
}

fn topic(random: &Random, nth: u64, transactions: bool) -> TopicPlan {
    let mut settings = Vec::new();
    let segment = one_of(random, &[2_000_u64, 20_000, 1 << 30]);
    settings.push(("internal.segment.bytes", segment.to_string()));
    if random.chance(1, 5) {
        settings.push(("message.timestamp.type", "LogAppendTime".to_owned()));
    }
    TopicPlan {
        name: format!("t{nth}"),
        // The share group reads the first topic over one connection.
        partitions: if nth == 0 { 1 } else { 1 + random.below(3) as i32 },
        cleanup: Cleanup::Nothing,
        flushed: true,
        transactions,
        settings,
    }
}

fn server(random: &Random) -> Vec<(&'static str, String)> {
    let mut settings = Vec::new();
    let mut set = |name, value: &str| settings.push((name, value.to_owned()));
    set("offsets.topic.num.partitions", one_of(random, &["1", "3"]));
    set("transaction.state.log.num.partitions", one_of(random, &["1", "3"]));
    set("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000");
    set("group.initial.rebalance.delay.ms", one_of(random, &["0", "1000"]));
    set("replica.high.watermark.checkpoint.interval.ms", one_of(random, &["500", "5000"]));
    set("num.replica.fetchers", one_of(random, &["1", "2"]));
    set("replica.fetch.wait.max.ms", one_of(random, &["200", "500"]));
    if random.chance(1, 3) {
        set("metadata.log.max.record.bytes.between.snapshots", "3000");
    }
    settings
}

fn clients(random: &Random, topics: &[TopicPlan], transactions: bool) -> Vec<ClientPlan> {
    let mut clients = Vec::new();
    for topic in 0..topics.len() {
        clients.push(ClientPlan::Producer {
            topic,
            acks: Acks::All,
            idempotent: random.chance(3, 4),
            compression: one_of(random, &[Compression::None, Compression::Lz4]),
        });
        if random.chance(1, 2) {
            clients.push(ClientPlan::Pipeliner { topic });
        }
        clients.push(ClientPlan::Reader { topic, committed: random.chance(1, 2) });
        clients.push(ClientPlan::Watcher { topic });
        if random.chance(1, 2) {
            clients.push(ClientPlan::Group { topic, members: 1 + random.below(2) as usize });
        }
    }
    if random.chance(1, 3) {
        clients.push(ClientPlan::Members {
            topic: random.below(topics.len() as u64) as usize,
            members: 2,
            protocol: one_of(random, &[GroupProtocol::Classic, GroupProtocol::Consumer]),
        });
    }
    if random.chance(1, 4) {
        clients.push(ClientPlan::ShareGroup { topic: 0, members: 1 + random.below(2) as usize });
    }
    if transactions {
        for _ in 0..1 + random.below(2) {
            clients.push(ClientPlan::Transactor { second_version: random.chance(2, 3) });
        }
    }
    if random.chance(1, 4) {
        clients.push(ClientPlan::TopicRecreator);
    }
    clients
}
