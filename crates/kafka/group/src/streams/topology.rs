//! The topology of an application.

use std::collections::BTreeSet;

use java_compat::hash_map_order;
use sorting::SharedSort as _;
use wire::Str;

use crate::limits::{SUBTOPOLOGIES_MAX, TOPOLOGY_ITEMS_MAX};

/// The topology of an application.
#[derive(Clone, Debug)]
pub struct Topology {
    /// Increases when the application is changed.
    pub epoch: i32,
    /// Subtopologies in the order of the request. Their ids are unique.
    pub subtopologies: Vec<Subtopology>,
}

/// A subtopology. It has a task for each partition of its source topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subtopology {
    /// An id such as `0`.
    pub id: Str,
    pub source_topics: Vec<Str>,
    /// Patterns for source topics, which Apache Kafka 4.3 does not support.
    pub source_topic_regex: Vec<Str>,
    /// Changelogs of state stores.
    pub state_changelog_topics: Vec<TopologyTopic>,
    /// Internal topics that the subtopology writes.
    pub repartition_sink_topics: Vec<Str>,
    /// Internal topics that the subtopology reads.
    pub repartition_source_topics: Vec<TopologyTopic>,
    /// Topics that must have the same number of partitions.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// An internal topic in a topology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopologyTopic {
    pub name: Str,
    /// With 0 the coordinator decides.
    pub partitions: i32,
    /// 0 uses the broker's default.
    pub replication_factor: i16,
    pub configs: Vec<(Str, Str)>,
}

/// Topics of a subtopology that are joined, as indexes into its lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    pub source_topics: Vec<i16>,
    pub source_topic_regex: Vec<i16>,
    pub repartition_source_topics: Vec<i16>,
}

/// Why a topology is rejected (STREAMS_INVALID_TOPOLOGY, kafka-semantics 172). The text is for the
/// client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TopologyError(pub String);

/// Two topologies are the same whatever the order of their subtopologies.
impl PartialEq for Topology {
    fn eq(&self, other: &Self) -> bool {
        self.epoch == other.epoch && self.sorted() == other.sorted()
    }
}

impl Topology {
    /// Checks that the topology is consistent. Apache Kafka finds most of these errors later and
    /// returns UNKNOWN_SERVER_ERROR.
    pub fn check(&self) -> Result<(), TopologyError> {
        let refuse = |text: String| Err(TopologyError(text));
        if self.epoch < 0 {
            return refuse("Topology epoch must be non-negative.".into());
        }
        if self.subtopologies.len() > SUBTOPOLOGIES_MAX {
            let count = self.subtopologies.len();
            return refuse(format!(
                "The topology has {count} subtopologies, more than {SUBTOPOLOGIES_MAX}."
            ));
        }
        let items: usize = self.subtopologies.iter().map(Subtopology::item_count).sum();
        if items > TOPOLOGY_ITEMS_MAX {
            return refuse(format!(
                "The topology has {items} topics and configs, more than {TOPOLOGY_ITEMS_MAX}."
            ));
        }
        for topic in self.subtopologies.iter().flat_map(|part| &part.state_changelog_topics) {
            if topic.partitions != 0 {
                let (name, partitions) = (&topic.name, topic.partitions);
                return refuse(format!(
                    "Changelog topic {name} must have an undefined partition count, but it is set \
                     to {partitions}."
                ));
            }
        }
        if !all_different(self.subtopologies.iter().map(|part| part.id.as_str())) {
            return refuse("Two subtopologies have the same id.".into());
        }
        self.subtopologies.iter().try_for_each(Subtopology::check)
    }

    fn sorted(&self) -> Vec<&Subtopology> {
        let mut parts: Vec<_> = self.subtopologies.iter().collect();
        parts.shared_sort_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        parts
    }

    /// All topics that must exist before tasks can run.
    pub(crate) fn required_topics(&self) -> BTreeSet<&Str> {
        self.subtopologies
            .iter()
            .flat_map(|part| {
                let changelogs = part.state_changelog_topics.iter().map(|topic| &topic.name);
                part.all_source_topics().chain(changelogs)
            })
            .collect()
    }

    pub(crate) fn reader_of(&self, topic: &str) -> Option<&Subtopology> {
        // In Apache Kafka, the last one counts.
        self.in_order()
            .into_iter()
            .rfind(|part| part.all_source_topics().any(|source| *source == *topic))
    }

    /// The subtopologies in Apache Kafka's order.
    pub(super) fn in_order(&self) -> Vec<&Subtopology> {
        // In another order, topics that Apache Kafka created could count as incorrectly partitioned.
        hash_map_order(self.subtopologies.iter().collect(), |part| &part.id)
    }

    /// A copy that keeps no request frame in memory.
    pub(crate) fn detach(&self) -> Self {
        let strs = |strs: &[Str]| strs.iter().map(Str::detach).collect();
        let topics = |topics: &[TopologyTopic]| topics.iter().map(TopologyTopic::detach).collect();
        let subtopologies = self.subtopologies.iter().map(|part| Subtopology {
            id: part.id.detach(),
            source_topics: strs(&part.source_topics),
            source_topic_regex: strs(&part.source_topic_regex),
            state_changelog_topics: topics(&part.state_changelog_topics),
            repartition_sink_topics: strs(&part.repartition_sink_topics),
            repartition_source_topics: topics(&part.repartition_source_topics),
            copartition_groups: part.copartition_groups.clone(),
        });
        Self { epoch: self.epoch, subtopologies: subtopologies.collect() }
    }
}

impl Subtopology {
    /// All topics that the subtopology reads.
    pub(super) fn all_source_topics(&self) -> impl Iterator<Item = &Str> {
        let repartition = self.repartition_source_topics.iter().map(|topic| &topic.name);
        self.source_topics.iter().chain(repartition)
    }

    /// The topics of a copartition group. `None` if an index is outside its list.
    pub(super) fn copartitioned(&self, group: &CopartitionGroup) -> Option<BTreeSet<&str>> {
        let place = |index: &i16| usize::try_from(*index).ok();
        let sources = group
            .source_topics
            .iter()
            .map(|index| Some(self.source_topics.get(place(index)?)?.as_str()));
        let repartition = group
            .repartition_source_topics
            .iter()
            .map(|index| Some(self.repartition_source_topics.get(place(index)?)?.name.as_str()));
        sources.chain(repartition).collect()
    }

    fn item_count(&self) -> usize {
        let topics = |topics: &[TopologyTopic]| -> usize {
            topics.iter().map(|topic| 1 + topic.configs.len()).sum()
        };
        let indexes: usize = self
            .copartition_groups
            .iter()
            .map(|group| {
                1 + group.source_topics.len()
                    + group.source_topic_regex.len()
                    + group.repartition_source_topics.len()
            })
            .sum();
        self.source_topics.len()
            + self.source_topic_regex.len()
            + self.repartition_sink_topics.len()
            + topics(&self.state_changelog_topics)
            + topics(&self.repartition_source_topics)
            + indexes
    }

    fn check(&self) -> Result<(), TopologyError> {
        let id = &self.id;
        let refuse = |what: &str| Err(TopologyError(format!("Subtopology {id}: {what}")));
        for topics in [&self.state_changelog_topics, &self.repartition_source_topics] {
            if !all_different(topics.iter().map(|topic| &*topic.name)) {
                return refuse("an internal topic is listed twice.");
            }
            for topic in topics {
                if topic.partitions < 0 {
                    return refuse("the number of partitions of an internal topic is negative.");
                }
                if !all_different(topic.configs.iter().map(|(key, _)| key.as_str())) {
                    return refuse("a config of an internal topic is listed twice.");
                }
            }
        }
        if self.copartition_groups.iter().any(|group| self.copartitioned(group).is_none()) {
            return refuse("a copartition group refers to an unknown topic.");
        }
        Ok(())
    }
}

impl TopologyTopic {
    fn detach(&self) -> Self {
        Self {
            name: self.name.detach(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            configs: self
                .configs
                .iter()
                .map(|(key, value)| (key.detach(), value.detach()))
                .collect(),
        }
    }
}

fn all_different<'a>(names: impl Iterator<Item = &'a str>) -> bool {
    let mut seen = BTreeSet::new();
    names.into_iter().all(|name| seen.insert(name))
}
