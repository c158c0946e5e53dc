//! Adds replicas to the internal topics that were created while fewer than three brokers ran.
//!
//! Every broker does this once after its start. Brokers with the same metadata request the same
//! replicas, so they need no coordination.

use std::time::Duration;

use client_core::{Error, Partitions, TOPIC_RESOURCE};
use config::ServerConfig;
use metadata::Image;
use system_topics::Names;
use wire::Str;

use super::{Growth, require_two_replicas};

const REPLICAS: usize = 3;
/// The seconds before each pass. Later passes retry, and find topics whose creation was under way.
const PAUSES: [u64; 5] = [0, 1, 4, 15, 40];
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
        let (settings, mut names) = (config.static_config(), Names::default());
        for setting in system_topics::all().filter_map(|row| row.setting) {
            if let Some(name) = settings.get(setting) {
                names.add(setting, name);
            }
        }
        Self { names, audit_topic: settings.get("audit.log.topic").map(|it| it.trim().to_owned()) }
    }

    /// A row that ends with `*` is for the topics of one query or node, which chooses their replicas.
    fn contains(&self, name: &str) -> bool {
        self.names.instance(name).is_some_and(|(_, row)| !row.name.ends_with('*'))
            || self.audit_topic.as_deref() == Some(name)
    }
}

pub(super) async fn replicate(growth: &Growth) {
    for seconds in PAUSES {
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
    let moves = plan(&growth.metadata.image(), &growth.topics);
    if moves.is_empty() {
        return Ok(());
    }
    let admin = growth.admin()?;
    for name in WITH_MIN_ISR.map(Str::from_static) {
        if moves.keys().any(|(topic, _)| *topic == name) {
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

/// Returns the new replicas of the partitions that have fewer than three.
fn plan(image: &Image, internal: &InternalTopics) -> Partitions<Option<Vec<i32>>> {
    let (brokers, mut moves) = (Vec::from_iter(usable_brokers(image)), Partitions::new());
    if brokers.len() < REPLICAS {
        return moves;
    }
    for topic in image.topics.iter().filter(|topic| internal.contains(&topic.name)) {
        for (index, partition) in topic.partitions() {
            let (old, start) = (&partition.replicas, index.unsigned_abs() as usize);
            if old.len() >= REPLICAS || partition.is_reassigning() || !partition.has_leader() {
                continue;
            }
            let others = brokers.iter().cycle().skip(start).filter(|id| !old.contains(id));
            let replicas = old.iter().chain(others).take(REPLICAS).copied().collect();
            moves.insert((topic.name.clone(), index), Some(replicas));
        }
    }
    moves
}
