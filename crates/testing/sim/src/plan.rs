//! The plan of a run, derived from one seed.

use std::fmt;
use std::time::Duration;

use client_core::Acks;
use env::Random;
use records::Compression;

use crate::cluster::NodeFault;
use crate::faults::{self, Fault};
use crate::history::Partition;

/// The range of the time in which faults happen, in seconds.
const FAULTS_SECONDS: std::ops::Range<u64> = 6..25;

/// A run: the node, its topics, its clients and its faults.
#[derive(Debug)]
pub struct Plan {
    /// The seed that decides everything else.
    pub seed: u64,
    /// The number of log directories.
    pub dirs: usize,
    /// The maximum delay of work that waits for a healthy disk.
    pub disk_ms: u64,
    /// The server settings in addition to those of every run.
    pub server: Vec<(&'static str, String)>,
    /// The topics that exist during the whole run.
    pub topics: Vec<TopicPlan>,
    pub clients: Vec<ClientPlan>,
    /// The faults, ordered by time since the start of the workload.
    pub faults: Vec<(Duration, Fault)>,
    /// The faults of each node of a cluster, ordered by time; empty for a single node.
    pub node_faults: Vec<Vec<(Duration, NodeFault)>>,
    /// The length of the time in which faults happen.
    pub faults_for: Duration,
    /// What happens to the directories of a cluster's nodes, in a run about that.
    pub disks: Option<crate::DiskPlan>,
    /// How a broker is degraded and which nodes lose segments, in a run about that.
    pub damage: Option<crate::DamagePlan>,
    /// Whether an operator deletes topics and records, and undoes that.
    pub undoes: bool,
    /// True for a run without faults, in which no operation may need a timeout or a fallback.
    pub is_fault_free: bool,
    /// The object store of a run with tiered storage.
    pub store: Option<crate::StorePlan>,
}

#[derive(Debug)]
pub struct TopicPlan {
    pub name: String,
    /// The number of partitions at the start.
    pub partitions: i32,
    pub cleanup: Cleanup,
    /// True unless `log.flush.before.ack` is `false` and the topic lacks `flush.messages=1`. Then even a
    /// power loss must not remove acknowledged records.
    pub flushed: bool,
    /// True if transactions write to the topic. Their markers also use offsets.
    pub transactions: bool,
    /// All settings of the topic, including those that follow from the fields above.
    pub settings: Vec<(&'static str, String)>,
}

impl TopicPlan {
    pub(crate) fn all_partitions(&self) -> impl Iterator<Item = Partition> {
        (0..self.partitions).map(|index| (self.name.clone(), index))
    }
}

/// The `cleanup.policy`, as far as the invariants need it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cleanup {
    /// `delete`, with limits that the run does not reach.
    Nothing,
    /// `delete`, with a limit that the run reaches.
    Retention,
    /// `compact`.
    Compact,
}

/// A client. `topic` is the number of its topic in the plan.
#[derive(Debug, Clone)]
pub enum ClientPlan {
    /// Sends records, each with a unique value.
    Producer {
        topic: usize,
        acks: Acks,
        /// `enable.idempotence`.
        idempotent: bool,
        /// `compression.type`.
        compression: Compression,
    },
    /// Fills a topic with so many records, and sends more only after the faults.
    Loader { topic: usize, records: usize },
    /// Sends several batches at once, with sequence numbers like an idempotent producer.
    Pipeliner { topic: usize },
    /// Repeats one acknowledged batch for the whole run, as if its response were always lost.
    Retrier { topic: usize },
    /// Writes in transactions, to all topics that have them.
    Transactor {
        /// True for the protocol of KIP-890, in which the server adds partitions and raises epochs.
        second_version: bool,
    },
    /// A transactor whose transactions stay open for seconds, and are mostly aborted.
    SlowTransactor { second_version: bool },
    /// Moves replicas between log directories.
    Mover { topic: usize },
    /// Reads from random offsets, again and again.
    Reader {
        topic: usize,
        /// True with `isolation.level=read_committed`.
        committed: bool,
    },
    /// Members of a group that read, commit and continue from the committed offsets.
    Group { topic: usize, members: usize },
    /// Members of a group that join, stop responding, leave or disappear. They commit numbers that
    /// only grow.
    Members { topic: usize, members: usize, protocol: GroupProtocol },
    /// Members of a share group.
    ShareGroup { topic: usize, members: usize },
    /// The producer and the workers of a queue, with topics of their own.
    Queue(crate::QueuePlan),
    /// Asks for the start and end offsets of partitions.
    Watcher { topic: usize },
    /// Deletes records.
    Deleter { topic: usize },
    /// Changes the settings of a topic.
    Configurer { topic: usize },
    /// Creates a topic, writes to it, reads it and deletes it, always with the same name.
    TopicRecreator,
}

/// The `group.protocol` of consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The protocol with JoinGroup, SyncGroup and Heartbeat.
    Classic,
    /// The protocol of KIP-848.
    Consumer,
}

impl ClientPlan {
    /// Returns the name of the group in which client number `nth` commits offsets, if it does.
    pub(crate) fn group(&self, nth: usize) -> Option<String> {
        match self {
            Self::Group { .. } => Some(format!("g{nth}")),
            Self::Members { .. } => Some(format!("m{nth}")),
            _ => None,
        }
    }

    /// Tells whether the client is a share group.
    pub(crate) fn is_share_group(&self) -> bool {
        matches!(self, Self::ShareGroup { .. })
    }

    /// Tells whether everything that the client does needs reading records first.
    pub fn only_reads(&self) -> bool {
        matches!(self, Self::Reader { .. } | Self::Group { .. } | Self::ShareGroup { .. })
    }

    /// Returns the client's topic, if it is one of the plan.
    pub fn topic(&self) -> Option<usize> {
        match self {
            Self::Producer { topic, .. }
            | Self::Loader { topic, .. }
            | Self::Pipeliner { topic }
            | Self::Retrier { topic }
            | Self::Mover { topic }
            | Self::Reader { topic, .. }
            | Self::Group { topic, .. }
            | Self::Members { topic, .. }
            | Self::ShareGroup { topic, .. }
            | Self::Watcher { topic }
            | Self::Deleter { topic }
            | Self::Configurer { topic } => Some(*topic),
            Self::Transactor { .. }
            | Self::SlowTransactor { .. }
            | Self::TopicRecreator
            | Self::Queue(_) => None,
        }
    }
}

impl Plan {
    /// Creates the plan for a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let random = Random::seeded(seed);
        let dirs = 1 + random.below(3) as usize;
        let count = 1 + random.below(3);
        let mut topics: Vec<TopicPlan> = (0..count).map(|nth| topic(&random.fork(), nth)).collect();
        let transactions = transactions(&random.fork(), &mut topics);
        let clients = clients(&random.fork(), &topics, dirs, transactions);
        let faults_for = Duration::from_secs(
            FAULTS_SECONDS.start + random.below(FAULTS_SECONDS.end - FAULTS_SECONDS.start),
        );
        let mut faults = faults::draw(&random.fork(), faults_for, dirs, clients.len());
        let mut server = server(&random.fork());
        let is_default = match transactions {
            None => seed % 3 != 2,
            Some(transactions) => transactions == Transactions::Flushed,
        };
        if is_default {
            topics.iter_mut().for_each(|topic| topic.flushed = true);
        } else {
            server.push((FLUSH_BEFORE_ACK, "false".to_owned()));
        }
        if transactions == Some(Transactions::NotFlushed) {
            faults::replace_power_losses(&mut faults);
        }
        let disk_ms = one_of(&random, &[0, 2, 20, 60]);
        let node_faults = Vec::new();
        Self {
            seed,
            dirs,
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

    /// Whether a power loss keeps all that was committed, also in the coordinators' topics.
    pub(crate) fn is_durable(&self) -> bool {
        self.server.iter().all(|(name, _)| *name != FLUSH_BEFORE_ACK)
    }

    /// Whether several nodes run.
    pub fn is_cluster(&self) -> bool {
        !self.node_faults.is_empty()
    }

    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&TopicPlan> {
        self.topics.iter().find(|topic| topic.name == name)
    }
}

/// A plan sets this only to turn the flush off.
const FLUSH_BEFORE_ACK: &str = "log.flush.before.ack";

/// Returns one of `choices` at random.
pub(crate) fn one_of<T: Copy>(random: &Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// The durability of transactions. If they are not flushed, a power loss may remove a coordinator's
/// decision from some partitions only, as in Apache Kafka. Then there is nothing to check, so such
/// runs have no power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transactions {
    /// Everything is flushed before it counts.
    Flushed,
    /// Nothing is flushed, and there is no power loss.
    NotFlushed,
}

/// Decides whether there are transactions. If so, they use all topics.
fn transactions(random: &Random, topics: &mut [TopicPlan]) -> Option<Transactions> {
    if !random.chance(1, 3) {
        return None;
    }
    let flushed = random.chance(1, 2);
    topics.iter_mut().for_each(|topic| topic.transactions = true);
    Some(if flushed { Transactions::Flushed } else { Transactions::NotFlushed })
}

fn topic(random: &Random, nth: u64) -> TopicPlan {
    let cleanup = match random.below(8) {
        0..4 => Cleanup::Nothing,
        4..6 => Cleanup::Retention,
        _ => Cleanup::Compact,
    };
    let flushed = random.chance(2, 5);
    let mut settings = Vec::new();
    let mut set = |name, value: String| settings.push((name, value));
    // Segments have room for a few batches, or are never full.
    let segment = one_of(random, &[2_000_u64, 6_000, 20_000, 100_000, 1 << 30]);
    set("internal.segment.bytes", segment.to_string());
    if random.chance(1, 4) {
        set("segment.ms", one_of(random, &[3_000, 15_000]).to_string());
    }
    set("index.interval.bytes", one_of(random, &[100, 1_000, 4_096]).to_string());
    if flushed {
        set("flush.messages", "1".to_owned());
    } else if random.chance(1, 4) {
        set("flush.messages", one_of(random, &[5, 50]).to_string());
    }
    if random.chance(1, 4) {
        set("flush.ms", one_of(random, &[1_000, 5_000]).to_string());
    }
    if random.chance(1, 5) {
        set("message.timestamp.type", "LogAppendTime".to_owned());
    }
    if random.chance(1, 6) {
        set("compression.type", one_of(random, &["lz4", "zstd", "gzip", "uncompressed"]).into());
    }
    match cleanup {
        Cleanup::Nothing => {}
        Cleanup::Retention => {
            if random.chance(1, 2) {
                set("retention.bytes", one_of(random, &[10_000, 50_000]).to_string());
            } else {
                set("retention.ms", one_of(random, &[5_000, 20_000]).to_string());
            }
            set("file.delete.delay.ms", one_of(random, &[0, 1_000, 60_000]).to_string());
        }
        Cleanup::Compact => {
            set("cleanup.policy", "compact".to_owned());
            set("min.cleanable.dirty.ratio", one_of(random, &["0.01", "0.3"]).into());
            set("delete.retention.ms", one_of(random, &[0, 2_000, 86_400_000]).to_string());
            set("file.delete.delay.ms", one_of(random, &[0, 1_000, 60_000]).to_string());
        }
    }
    let partitions = 1 + random.below(3) as i32;
    let name = format!("t{nth}");
    TopicPlan { name, partitions, cleanup, flushed, transactions: false, settings }
}

fn server(random: &Random) -> Vec<(&'static str, String)> {
    let mut settings = Vec::new();
    let mut set = |name, value: &str| settings.push((name, value.to_owned()));
    set("offsets.topic.num.partitions", one_of(random, &["1", "3"]));
    set("offsets.topic.segment.bytes", one_of(random, &["1048576", "104857600"]));
    set("log.retention.check.interval.ms", one_of(random, &["1000", "7000"]));
    set("log.initial.task.delay.ms", one_of(random, &["500", "3000"]));
    set("log.cleaner.backoff.ms", one_of(random, &["500", "3000"]));
    set("log.flush.offset.checkpoint.interval.ms", one_of(random, &["1000", "10000", "60000"]));
    set(
        "log.flush.start.offset.checkpoint.interval.ms",
        one_of(random, &["1000", "10000", "60000"]),
    );
    set("replica.high.watermark.checkpoint.interval.ms", one_of(random, &["500", "5000", "60000"]));
    set("group.initial.rebalance.delay.ms", one_of(random, &["0", "1000"]));
    set("transaction.state.log.num.partitions", one_of(random, &["1", "3"]));
    set("transaction.abort.timed.out.transaction.cleanup.interval.ms", "1000");
    set("num.recovery.threads.per.data.dir", one_of(random, &["1", "2"]));
    if random.chance(1, 2) {
        set("log.scrub.bytes.per.second", one_of(random, &["20000", "1000000"]));
    }
    if random.chance(1, 3) {
        set("metadata.log.max.record.bytes.between.snapshots", "3000");
    }
    settings
}

fn producer(random: &Random, topic: usize) -> ClientPlan {
    let acks = match random.below(6) {
        0 => Acks::None,
        1 => Acks::Leader,
        _ => Acks::All,
    };
    let compressions = [
        Compression::None,
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];
    let compression = one_of(random, &compressions);
    let idempotent = random.chance(2, 3);
    ClientPlan::Producer { topic, acks, idempotent, compression }
}

fn clients(
    random: &Random,
    topics: &[TopicPlan],
    dirs: usize,
    transactions: Option<Transactions>,
) -> Vec<ClientPlan> {
    let mut clients = Vec::new();
    for (topic, plan) in topics.iter().enumerate() {
        for _ in 0..1 + random.below(2) {
            clients.push(producer(random, topic));
        }
        if random.chance(1, 3) {
            clients.push(ClientPlan::Pipeliner { topic });
        }
        for _ in 0..random.below(3) {
            let committed = random.chance(1, 2);
            clients.push(ClientPlan::Reader { topic, committed });
        }
        if dirs > 1 && random.chance(1, 4) {
            clients.push(ClientPlan::Mover { topic });
        }
        if random.chance(1, 2) {
            clients.push(ClientPlan::Group { topic, members: 1 + random.below(2) as usize });
        }
        if random.chance(1, 2) {
            clients.push(ClientPlan::Watcher { topic });
        }
        if plan.cleanup != Cleanup::Compact && random.chance(1, 3) {
            clients.push(ClientPlan::Deleter { topic });
        }
        if random.chance(1, 4) {
            clients.push(ClientPlan::Configurer { topic });
        }
    }
    if random.chance(2, 5) {
        clients.push(ClientPlan::Members {
            topic: random.below(topics.len() as u64) as usize,
            members: 2 + random.below(2) as usize,
            protocol: one_of(random, &[GroupProtocol::Classic, GroupProtocol::Consumer]),
        });
    }
    let shared = random.below(topics.len() as u64) as usize;
    if random.chance(1, 2) {
        clients
            .push(ClientPlan::ShareGroup { topic: shared, members: 1 + random.below(3) as usize });
    }
    if transactions.is_some() {
        for _ in 0..1 + random.below(2) {
            clients.push(ClientPlan::Transactor { second_version: random.chance(1, 2) });
        }
    }
    if random.chance(1, 3) {
        clients.push(ClientPlan::TopicRecreator);
    }
    clients
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |settings: &[(&'static str, String)]| {
            let pairs: Vec<String> = settings.iter().map(|(k, v)| format!("{k}={v}")).collect();
            pairs.join(" ")
        };
        let Self { seed, dirs, disk_ms, server, .. } = self;
        writeln!(f, "seed {seed}: {dirs} log dirs, {disk_ms} ms, {}", joined(server))?;
        if self.is_cluster() {
            let faults = if self.is_fault_free { ", no faults" } else { "" };
            writeln!(f, "  {} nodes{faults}", self.node_faults.len())?;
        }
        for topic in &self.topics {
            let TopicPlan { name, partitions, cleanup, flushed, transactions, settings } = topic;
            let flushed = if *flushed { "flushed" } else { "not flushed" };
            let flushed =
                if *transactions { format!("{flushed}, transactions") } else { flushed.to_owned() };
            let settings = joined(settings);
            writeln!(
                f,
                "  topic {name}: {partitions} partitions, {cleanup:?}, {flushed}, {settings}"
            )?;
        }
        for (nth, client) in self.clients.iter().enumerate() {
            writeln!(f, "  client {nth}: {client:?}")?;
        }
        for (at, fault) in &self.faults {
            writeln!(f, "  {:>6} ms: {fault:?}", at.as_millis())?;
        }
        for fault in self.store.iter().flat_map(|store| &store.faults) {
            writeln!(f, "  store: {fault:?}")?;
        }
        if let Some(damage) = &self.damage {
            writeln!(f, "  {damage:?}")?;
        }
        if let Some(disks) = &self.disks {
            writeln!(f, "{:?}", disks.formation)?;
            disks.incidents.iter().try_for_each(|incident| writeln!(f, "{incident:?}"))?;
        }
        for (nth, faults) in self.node_faults.iter().enumerate() {
            for (at, fault) in faults {
                writeln!(f, "  {:>6} ms: n{}: {fault:?}", at.as_millis(), nth + 1)?;
            }
        }
        write!(f, "  {:>6} ms: faults end", self.faults_for.as_millis())
    }
}
