//! Which topics grow with the cluster, and what they lack.
//!
//! An application's topic grows if the controller has marked it. Internal topics go by their names:
//! their services ask for as many replicas as there are brokers, which looks like a choice.

use std::collections::{BTreeMap, BTreeSet};

use broker::RemoteMetadataTopic;
use config::ServerConfig;
use metadata::{DEFAULT_REPLICAS, Image, Partition, ResourceType, Topic};
use reassignment::Need;
use system_topics::{self as topics, Names};
use wire::{Str, queue};

/// The settings for the replication factor of internal topics, with the rows that they are for.
const FACTORS: [(&str, &[&str]); 9] = [
    ("offsets.topic.replication.factor", &[topics::CONSUMER_OFFSETS]),
    ("transaction.state.log.replication.factor", &[topics::TRANSACTION_STATE]),
    (
        "share.coordinator.state.topic.replication.factor",
        &[
            topics::SHARE_GROUP_STATE,
            topics::AMQP_CATALOG,
            topics::AMQP_DELAYED,
            topics::AMQP_INBOX,
            topics::AMQP_TRANSIT,
        ],
    ),
    (
        "kafkastore.topic.replication.factor",
        &[
            topics::SCHEMAS,
            topics::SCHEMA_REQUESTS,
            topics::DEK_REGISTRY_KEYS,
            topics::SCHEMA_EXPORTERS,
        ],
    ),
    ("connect.config.storage.replication.factor", &[topics::CONNECT_CONFIGS]),
    ("connect.offset.storage.replication.factor", &[topics::CONNECT_OFFSETS]),
    ("connect.status.storage.replication.factor", &[topics::CONNECT_STATUS]),
    ("ksql.internal.topic.replicas", &[topics::SQL_COMMANDS]),
    ("ksql.logging.processing.topic.replication.factor", &[topics::SQL_PROCESSING_LOG]),
];

/// The settings for the minimum ISR of internal topics.
const MINIMUMS: [(&str, &str); 2] = [
    ("transaction.state.log.min.isr", topics::TRANSACTION_STATE),
    ("share.coordinator.state.topic.min.isr", topics::SHARE_GROUP_STATE),
];

/// A topic and the index of one of its partitions.
pub(super) type Key = (Str, i32);

/// What one image says about the topics that grow.
#[derive(Debug, Default)]
pub(super) struct Shortage {
    pub(super) needs: BTreeMap<Str, Need>,
    /// The partitions that are getting replicas, with their partition epochs.
    pub(super) copying: BTreeMap<Key, i32>,
    /// Whether a drain or a rebalance is under way. Its plan has the present replication factors.
    pub(super) has_other_moves: bool,
}

pub(super) struct GrowingTopics<'a> {
    config: &'a ServerConfig,
    names: Names,
}

impl<'a> GrowingTopics<'a> {
    pub(super) fn of(config: &'a ServerConfig) -> Self {
        Self { config, names: Names::of(|setting| config.static_config().get(setting)) }
    }

    /// Whether no application has a topic yet.
    pub(super) fn is_cluster_new(&self, image: &Image) -> bool {
        image.topics.iter().all(|topic| self.replicas_of_internal(&topic.name).is_some())
    }

    /// `usable` are the brokers that take replicas. A cluster that `is_new` spreads its internal topics
    /// over all of them.
    pub(super) fn shortage(&self, image: &Image, usable: &[i32], is_new: bool) -> Shortage {
        let mut shortage = Shortage::default();
        let prioritized = topics_with_priorities(image);
        for topic in image.topics.iter() {
            let led = || topic.partitions().filter(|(_, it)| it.has_leader());
            // A move that waits for a broker which is down may never end.
            let is_moving = |it: &Partition| {
                !it.removing_replicas.is_empty()
                    && it.adding_replicas.iter().all(|id| image.cluster.is_active(*id))
                    && it.adding_replicas.len() >= it.removing_replicas.len()
            };
            shortage.has_other_moves |= led().any(|(_, it)| is_moving(it));
            let is_lopsided = is_lopsided(topic, usable);
            let is_small =
                |it: &Partition| it.replicas.len() < DEFAULT_REPLICAS || it.is_reassigning();
            let is_uneven = is_new && is_uneven(topic, usable);
            if !is_lopsided && !is_uneven && !led().any(|(_, it)| is_small(it)) {
                continue;
            }
            let internal = self.replicas_of_internal(&topic.name);
            let Some(wanted) = internal.or_else(|| self.replicas_of_marked(image, topic)) else {
                continue;
            };
            let copying =
                led().filter(|(_, it)| it.is_reassigning() && it.removing_replicas.is_empty());
            let copying =
                copying.map(|(index, it)| ((topic.name.clone(), index), it.partition_epoch));
            shortage.copying.extend(copying);
            let can_grow = |it: &Partition| {
                it.replicas.len() < wanted
                    && !it.is_reassigning()
                    && usable.iter().any(|id| !it.replicas.contains(id))
            };
            if led().any(|(_, it)| can_grow(it)) {
                let is_together = prioritized.contains(topic.name.as_str());
                let need = if is_together { Need::SameReplicas } else { Need::Replicas };
                shortage.needs.insert(topic.name.clone(), need(wanted));
            } else if is_uneven && internal.is_some() {
                shortage.needs.insert(topic.name.clone(), Need::Brokers);
            } else if is_lopsided && internal.is_some() {
                shortage.needs.insert(topic.name.clone(), Need::Leaders);
            }
        }
        shortage
    }

    fn replicas_of_marked(&self, image: &Image, topic: &Topic) -> Option<usize> {
        let given = || self.config.given_replicas("default.replication.factor");
        image.is_growing(topic.id).then(|| at_most(given()))
    }

    /// `None` for an application's topic.
    fn replicas_of_internal(&self, name: &str) -> Option<usize> {
        if self.config.static_config().get("audit.log.topic").map(str::trim) == Some(name) {
            return Some(DEFAULT_REPLICAS);
        }
        let (_, row) = self.names.instance(name)?;
        // Any other row that ends with `*` is for the topics of one query, which chooses their replicas.
        if row.name.ends_with('*') && row.name != topics::AMQP_INBOX {
            return None;
        }
        let given = if row.name == topics::REMOTE_LOG_METADATA {
            RemoteMetadataTopic::of(self.config).unwrap_or_default().replication_factor
        } else {
            let setting = FACTORS.iter().find(|(_, rows)| rows.contains(&row.name));
            setting.and_then(|(setting, _)| self.config.given_replicas(setting))
        };
        Some(at_most(given))
    }

    /// Whether a topic's own `min.insync.replicas` is no user's choice. Release 0.3.0 has given these
    /// topics the value 1 while they had a single replica.
    pub(super) fn has_outdated_minimum(&self, name: &str) -> bool {
        if name == topics::REMOTE_LOG_METADATA {
            return RemoteMetadataTopic::of(self.config).is_ok_and(|it| it.min_isr.is_none());
        }
        let setting = MINIMUMS.iter().find(|(_, topic)| *topic == name);
        setting.is_some_and(|(setting, _)| self.config.given_replicas(setting).is_none())
    }
}

/// The topics of queues whose partitions are their priorities, which are strict only under one leader.
fn topics_with_priorities(image: &Image) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for (_, settings) in image.configs.of_type(ResourceType::Group) {
        if settings.get(queue::PRIORITY).is_some_and(|it| it.trim() == "partition")
            && let Some(list) = settings.get(queue::TOPICS)
        {
            names.extend(list.split(',').map(str::trim));
        }
    }
    names
}

fn at_most(given: Option<i16>) -> usize {
    given.map_or(DEFAULT_REPLICAS, |count| usize::from(count.unsigned_abs()).min(DEFAULT_REPLICAS))
}

/// Whether a topic has its three replicas, and some brokers lead too many of its partitions.
fn is_uneven(topic: &Topic, usable: &[i32]) -> bool {
    let partitions = || topic.partitions().map(|(_, it)| it);
    let is_settled = |it: &Partition| {
        it.replicas.len() == DEFAULT_REPLICAS
            && !it.is_reassigning()
            && it.replicas.iter().all(|id| usable.contains(id))
    };
    let leads = |id: &i32| partitions().filter(|it| it.preferred_replica() == *id).count();
    let extremes = || usable.iter().map(leads).max().zip(usable.iter().map(leads).min());
    partitions().all(is_settled) && extremes().is_some_and(|(most, least)| most > least + 1)
}

/// Whether a topic still has the leaders of its creation, when some of its brokers had registered but
/// could not lead yet. That is usual for internal topics if all nodes start at once.
fn is_lopsided(topic: &Topic, usable: &[i32]) -> bool {
    let partitions = || topic.partitions().map(|(_, it)| it);
    if topic.partition_count() < DEFAULT_REPLICAS || partitions().any(|it| it.leader_epoch > 0) {
        return false;
    }
    let leaders = BTreeSet::from_iter(partitions().map(Partition::preferred_replica));
    let brokers = BTreeSet::from_iter(partitions().flat_map(|it| it.replicas.iter().copied()));
    let brokers = brokers.iter().filter(|id| usable.contains(id)).count();
    leaders.len() < brokers.min(topic.partition_count())
}
