//! Adds replicas to the internal topics that were created while fewer than three brokers ran.
//!
//! Every broker does this from its start until no replica is missing. Brokers with the same metadata
//! request the same replicas, so they need no coordination.

use std::time::Duration;

use client_core::{Error, Partitions, TOPIC_RESOURCE};
use config::ServerConfig;
use metadata::{Image, Partition, ResourceType, Topic};
use system_topics::Names;
use wire::Str;

use super::{Growth, require_two_replicas};

const REPLICAS: usize = 3;
/// The seconds before the first passes. The later ones find topics whose creation was under way.
const PAUSES: [u64; 4] = [0, 1, 4, 15];
/// The seconds before each further pass, while a partition lacks replicas.
const PAUSE_MAX: u64 = 60;
/// These topics have their own `min.insync.replicas`, which is 1 with a single replica.
const WITH_MIN_ISR: [&str; 3] =
    [system_topics::TRANSACTION_STATE, system_topics::SHARE_GROUP_STATE, tier::METADATA_TOPIC];

/// The topics that get three replicas, with the names that this node has configured.
pub(super) struct InternalTopics {
    names: Names,
    audit_topic: Option<String>,
}

impl InternalTopics {
    pub(super) fn of(config: &ServerConfig) -> Self {
        let settings = config.static_config();
        let names = Names::of(|setting| settings.get(setting));
        Self { names, audit_topic: settings.get("audit.log.topic").map(|it| it.trim().to_owned()) }
    }

    /// Any other row that ends with `*` is for the topics of one query, which chooses their replicas.
    fn contains(&self, name: &str) -> bool {
        let grows = |row: &str| row == system_topics::AMQP_INBOX || !row.ends_with('*');
        self.names.instance(name).is_some_and(|(_, row)| grows(row.name))
            || self.audit_topic.as_deref() == Some(name)
    }

    /// Returns the partitions with fewer than three replicas.
    fn lacking<'a>(
        &self,
        image: &'a Image,
    ) -> impl Iterator<Item = (&'a Topic, i32, &'a Partition)> {
        let topics = image.topics.iter().filter(|topic| self.contains(&topic.name));
        topics
            .flat_map(|topic| topic.partitions().map(move |(index, it)| (&**topic, index, it)))
            .filter(|(_, _, partition)| partition.replicas.len() < REPLICAS)
    }
}

pub(super) async fn replicate(growth: &Growth) {
    let is_unfinished = || growth.topics.lacking(&growth.metadata.image()).next().is_some();
    let mut pauses = PAUSES.into_iter();
    while let Some(seconds) = pauses.next().or_else(|| is_unfinished().then_some(PAUSE_MAX)) {
        growth.env.sleep(Duration::from_secs(seconds)).await;
        if !growth.wait_for(|image| usable_brokers(image).count() >= REPLICAS).await {
            return;
        }
        if let Err(error) = add_replicas(growth).await {
            tracing::warn!("cannot raise the replication factor of internal topics to 3: {error}");
        }
    }
}

/// Starts the reassignments, and does not wait for them.
pub(super) async fn add_replicas(growth: &Growth) -> Result<(), Error> {
    let image = growth.metadata.image();
    let moves = plan(&image, &growth.topics);
    if moves.is_empty() {
        return Ok(());
    }
    let admin = growth.admin()?;
    for name in WITH_MIN_ISR.map(Str::from_static) {
        let minimum = image.configs.value(ResourceType::Topic, &name, "min.insync.replicas");
        if minimum.is_some_and(|it| it.as_str() == "1")
            && moves.keys().any(|(topic, _)| *topic == name)
        {
            require_two_replicas(&admin, TOPIC_RESOURCE, &name).await?;
        }
    }
    tracing::info!("raising the replication factor of {} internal partitions to 3", moves.len());
    for ((topic, index), result) in admin.alter_partition_reassignments(moves, true).await? {
        if let Err(error) = result {
            tracing::warn!("cannot raise the replication factor of {topic}-{index} to 3: {error}");
        }
    }
    Ok(())
}

/// The brokers that run and are not being drained.
fn usable_brokers(image: &Image) -> impl Iterator<Item = i32> {
    let brokers = image.cluster.brokers.values();
    brokers.filter(|it| it.is_active() && it.has_uncordoned_directory()).map(|it| it.id)
}

/// Returns the new replicas of the partitions that have fewer than three, in unused racks first.
fn plan(image: &Image, internal: &InternalTopics) -> Partitions<Option<Vec<i32>>> {
    let (brokers, mut moves) = (Vec::from_iter(usable_brokers(image)), Partitions::new());
    if brokers.len() < REPLICAS {
        return moves;
    }
    let rack = |id: i32| image.cluster.broker(id).and_then(|broker| broker.rack.as_ref());
    for (topic, index, partition) in internal.lacking(image) {
        if partition.is_reassigning() || !partition.has_leader() {
            continue;
        }
        let start = usize::from(topic.id.0[15]) + index.unsigned_abs() as usize;
        let mut replicas = partition.replicas.to_vec();
        for _ in replicas.len()..REPLICAS {
            let others = brokers.iter().cycle().skip(start).take(brokers.len()).copied();
            let in_rack = |id: &i32| replicas.iter().filter(|it| rack(**it) == rack(*id)).count();
            let next = others.filter(|id| !replicas.contains(id)).min_by_key(in_rack);
            replicas.extend(next);
        }
        moves.insert((topic.name.clone(), index), Some(replicas));
    }
    moves
}
