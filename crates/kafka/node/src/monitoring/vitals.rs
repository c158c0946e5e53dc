//! The figures of a broker from which the list of problems learns its condition.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use env::Executor;
use replication::PartitionFigures;

use super::routes::MetricsPort;

/// Reading them takes no I/O. Counts are those since the start.
#[derive(Debug)]
pub struct Vitals {
    /// Only those since the previous reading.
    pub unclean_topics: BTreeSet<String>,
    pub corrupt_batches: u64,
    pub panics: u64,
    pub incomplete_replicas: usize,
    pub lost_ends: Vec<replication::LostEnd>,
    /// The topics with a partition that has a replica here, and waits for another one.
    pub topics_awaiting_replicas: BTreeSet<String>,
    pub producer_ids: usize,
    pub producer_id_limit: usize,
    /// How long a data thread was busy, on average.
    pub busy: Duration,
    /// The topic of each log that cannot be compacted, and why.
    pub uncleanable: Vec<(String, String)>,
    /// The log directories that are online, each with the bytes in its trash.
    pub dirs: Vec<(PathBuf, u64)>,
    pub unchecked_accounts: Option<ldap::UncheckedAccounts>,
    /// Why this broker cannot give replicas to the topics that grow with the cluster.
    pub growth_failure: Option<String>,
}

impl MetricsPort {
    /// `None` unless the broker serves.
    pub fn vitals(&self) -> Option<Vitals> {
        let (sources, control) = self.sources.load_full().zip(self.control.load_full())?;
        let parts = &sources.parts;
        let replicas = parts.broker.replicas();
        let counts = parts.meters.iter().flat_map(net::Meter::counts);
        let busy: Duration = parts.executors.iter().map(Executor::busy).sum();
        let uncleanable = replicas.uncleanable().into_iter();
        let dirs = replicas.dirs().dirs().iter().filter(|dir| !dir.is_offline());
        let directory = parts.broker.identity.directory.as_ref();
        Some(Vitals {
            growth_failure: self.growth_failure.lock().clone(),
            lost_ends: replicas.lost_ends(),
            topics_awaiting_replicas: replicas.leaderless_topics(),
            unchecked_accounts: directory.and_then(|it| it.unchecked_accounts()),
            unclean_topics: control.metadata.statistics.take_unclean_topics(),
            corrupt_batches: parts.care.scrubber.figures().rotten_batches,
            panics: counts.map(|it| it.counts.handler_panics).sum(),
            incomplete_replicas: replicas.incomplete(),
            producer_ids: replicas.producer_ids(),
            producer_id_limit: replicas.producer_id_limit(),
            busy: busy / parts.executors.len().max(1) as u32,
            uncleanable: uncleanable.map(|(log, why)| (log.topic().to_string(), why)).collect(),
            dirs: dirs.map(|dir| (dir.path().to_owned(), dir.trash_bytes())).collect(),
        })
    }

    /// The topics with a partition that is led here, and rejects writes with `acks=all`. It looks
    /// at every replica, so it is only for a cluster that is known to be under-replicated.
    pub fn topics_below_min_isr(&self) -> BTreeSet<String> {
        let mut topics = BTreeSet::new();
        let Some(sources) = self.sources.load_full() else { return topics };
        let broker = &sources.parts.broker;
        let image = broker.image();
        for replica in broker.replicas().online() {
            let known = image.topics.partition(replica.topic(), replica.index());
            if let Some(led) = known.filter(|it| it.leader == broker.node_id())
                && led.isr.len()
                    < PartitionFigures::of(&replica).min_insync_replicas.min(led.replicas.len())
            {
                topics.insert(replica.topic().to_string());
            }
        }
        topics
    }
}
