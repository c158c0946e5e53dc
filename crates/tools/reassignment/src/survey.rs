//! Asks a cluster for what plans are made of.

use std::collections::BTreeMap;

use client_core::{Admin, Error, Partitions, Reassignments, TOPIC_RESOURCE, trash_bytes};
use sorting::CollectMap as _;
use wire::messages::describe_cluster_response::DescribeClusterBroker;
use wire::messages::describe_log_dirs_response::DescribeLogDirsResult;
use wire::messages::metadata_response::MetadataResponseTopic;
use wire::{ErrorCode, Str};

use crate::goals::Disk;
use crate::layout::{Broker, Layout, Move, Partition};

pub const MIN_IN_SYNC: &str = "min.insync.replicas";
/// Topics in one request for their settings.
const TOPICS_MAX: usize = 1_000;

/// A cluster as it is now.
pub struct Survey {
    pub brokers: Vec<DescribeClusterBroker>,
    pub topics: Vec<MetadataResponseTopic>,
    /// Moves that somebody has begun.
    pub under_way: Reassignments,
    /// With each partition where it will be after those moves.
    pub layout: Layout,
    /// Partitions without a leader. Nobody can copy their records, so the layout has none of them,
    /// and no plan moves them.
    pub leaderless: Vec<Partition>,
    /// The log directories that take replicas, by broker.
    disks: BTreeMap<i32, Vec<Disk>>,
}

impl Survey {
    /// Asks the cluster.
    ///
    /// # Errors
    /// A broker that is up does not answer, or refuses to.
    pub async fn of(admin: &Admin) -> Result<Self, Error> {
        let brokers = admin.describe_cluster(true).await?.brokers;
        // In this order, a reassignment that ends in between leaves no old replicas in the result.
        let under_way = admin.list_reassignments().await?;
        let topics = admin.list_topics().await?;
        let (mut sizes, mut planned) = (Partitions::<u64>::new(), Vec::new());
        let mut disks: BTreeMap<i32, Vec<Disk>> = BTreeMap::new();
        for broker in &brokers {
            let mut planned_broker = Broker {
                id: broker.broker_id,
                rack: broker.rack.as_ref().map(ToString::to_string),
                is_up: !broker.is_fenced,
                is_cordoned: false,
            };
            if planned_broker.is_up {
                let dirs = admin.describe_log_dirs(broker.broker_id, None).await?;
                planned_broker.is_cordoned =
                    !dirs.is_empty() && dirs.iter().all(|dir| dir.is_cordoned);
                disks.insert(broker.broker_id, dirs.iter().filter_map(disk).collect());
                for topic in dirs.into_iter().flat_map(|dir| dir.topics) {
                    for replica in topic.partitions {
                        let key = (topic.name.clone(), replica.partition_index);
                        let size = sizes.entry(key).or_default();
                        *size = (*size).max(u64::try_from(replica.partition_size).unwrap_or(0));
                    }
                }
            }
            planned.push(planned_broker);
        }
        let (mut led, mut leaderless) = (Vec::new(), Vec::new());
        for topic in &topics {
            for partition in &topic.partitions {
                let key = (topic.name.clone().unwrap_or_default(), partition.partition_index);
                let mut replicas = partition.replica_nodes.clone();
                if let Some(change) = under_way.get(&key) {
                    replicas.retain(|id| !change.removing_replicas.contains(id));
                }
                let bytes = sizes.get(&key).copied().unwrap_or(0);
                let found = if partition.leader_id < 0 { &mut leaderless } else { &mut led };
                found.push(Partition { topic: key.0, index: key.1, replicas, bytes });
            }
        }
        let layout = Layout::new(planned, led);
        Ok(Self { brokers, topics, under_way, layout, leaderless, disks })
    }

    /// Returns the bytes that each broker can take after the moves that are under way, until its replicas
    /// use the share `limit` of their space. A broker chooses the directory of a new replica itself, so
    /// its fullest one counts.
    pub fn room(&self, limit: f64) -> BTreeMap<i32, u64> {
        let free = |disk: &Disk| ((disk.total as f64 * limit) as u64).saturating_sub(disk.used);
        let of_broker = |disks: &[Disk]| disks.iter().map(free).min().unwrap_or(0);
        let mut room: BTreeMap<i32, u64> =
            self.disks.iter().map(|(id, disks)| (*id, of_broker(disks))).collect_map();
        for change in self.begun().values() {
            for id in change.added() {
                room.entry(id).and_modify(|bytes| *bytes = bytes.saturating_sub(change.bytes));
            }
        }
        room
    }

    /// Returns the moves that are under way and can end: their partitions have a leader.
    pub fn begun(&self) -> Partitions<Move> {
        let moves = self.layout.partitions().iter().filter_map(|partition| {
            let key = (partition.topic.clone(), partition.index);
            let change = self.under_way.get(&key)?;
            let mut from = change.replicas.clone();
            from.retain(|id| !change.adding_replicas.contains(id));
            let (to, bytes) = (partition.replicas.clone(), partition.bytes);
            Some((key.clone(), Move { topic: key.0, index: key.1, from, to, bytes }))
        });
        moves.collect()
    }
}

/// The space of a directory's replicas, which includes the trash. `None` if it takes no replicas.
fn disk(dir: &DescribeLogDirsResult) -> Option<Disk> {
    if dir.is_cordoned || dir.error_code != 0 {
        return None;
    }
    // An elastic file system can have more free space than the response can express.
    let free = u64::try_from(dir.usable_bytes).unwrap_or(u64::MAX);
    let replicas = dir.topics.iter().flat_map(|topic| &topic.partitions);
    let used: u64 = replicas.map(|it| it.partition_size.max(0).unsigned_abs()).sum();
    Some(Disk { total: used.saturating_add(free).saturating_add(trash_bytes(dir)), used })
}

/// Tells whether a topic does not exist any more.
pub fn is_unknown_topic(error: &Error) -> bool {
    matches!(error, Error::Refused { code: ErrorCode::UnknownTopicOrPartition, .. })
}

/// Returns some settings of topics, by topic and name. Those without a value are left out, and so are
/// topics that do not exist any more.
///
/// # Errors
/// The whole request failed.
pub async fn topic_settings(
    admin: &Admin,
    topics: &[Str],
    names: &[&'static str],
) -> Result<BTreeMap<Str, BTreeMap<Str, Str>>, Error> {
    let mut found = BTreeMap::new();
    let keys = Vec::from_iter(names.iter().copied().map(Str::from_static));
    for topics in topics.chunks(TOPICS_MAX) {
        let described = admin.describe_named_configs(None, TOPIC_RESOURCE, topics, &keys).await?;
        for (topic, entries) in described {
            let Ok(entries) = entries else { continue };
            let settings = entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?)));
            found.insert(topic, settings.collect());
        }
    }
    Ok(found)
}

/// Returns `min.insync.replicas` of each topic.
///
/// # Errors
/// The whole request failed.
pub async fn min_in_sync(admin: &Admin, topics: &[Str]) -> Result<BTreeMap<Str, usize>, Error> {
    let settings = topic_settings(admin, topics, &[MIN_IN_SYNC]).await?;
    let value = |(topic, settings): (Str, BTreeMap<Str, Str>)| {
        let value = settings.get(MIN_IN_SYNC).and_then(|value| value.parse().ok());
        (topic, value.unwrap_or(1))
    };
    Ok(settings.into_iter().map(value).collect_map())
}

/// Returns the names of topics.
pub fn names(topics: &[MetadataResponseTopic]) -> Vec<Str> {
    topics.iter().filter_map(|topic| topic.name.clone()).collect()
}
