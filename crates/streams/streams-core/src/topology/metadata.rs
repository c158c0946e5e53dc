//! What a runtime and the brokers need to know of a topology: its topics and stores by full name.

use std::collections::BTreeMap;
use std::sync::Arc;

use sorting::SharedSort as _;

use super::{NodeId, NodeKind, Plan, Source};
use crate::StoreDescriptor;

/// Where a source starts when the group has no offset for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// The oldest record.
    Earliest,
    /// The end of the partition.
    Latest,
    /// Fail.
    None,
}

/// A repartition topic or a changelog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    /// The full name, which begins with the application id.
    pub name: Arc<str>,
    /// `None` if the count follows from the source topics.
    pub partitions: Option<i32>,
    /// The settings with which the topic is created.
    pub configs: BTreeMap<String, String>,
}

/// A topic that a sub-topology reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTopic {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// Set for a repartition topic.
    pub repartition: Option<InternalTopic>,
    /// Overrides `auto.offset.reset`.
    pub offset_reset: Option<OffsetReset>,
    pub(crate) node: NodeId,
    /// Whether the first operator with a store that its records reach is a table's.
    reaches_table: Option<bool>,
}

#[doc(hidden)]
impl SourceTopic {
    /// Whether its records update a table. They precede those of a stream with the same timestamp.
    pub fn is_table(&self) -> bool {
        self.reaches_table == Some(true)
    }

    /// Whether its records reach a store without another repartition.
    pub fn is_stateful(&self) -> bool {
        self.reaches_table.is_some()
    }
}

/// A connected part of the topology. It has one task per partition of its sources.
#[derive(Clone, Debug)]
pub struct Subtopology {
    /// The number of the sub-topology, as in the topology's description.
    pub id: u32,
    /// The topics that it reads, including repartition topics.
    pub sources: Vec<SourceTopic>,
    /// The application's output topics, except those that are chosen per record.
    pub sink_topics: Vec<Arc<str>>,
    /// The repartition topics that it writes.
    pub repartition_sink_topics: Vec<Arc<str>>,
    /// Sets of source topics that must have the same number of partitions.
    pub copartition_groups: Vec<Vec<Arc<str>>>,
    /// The stores that each of its tasks has.
    pub stores: Vec<Arc<StoreDescriptor>>,
}

/// A topology with an application id.
pub struct TopologyMetadata {
    /// The parts of the topology, which only topics connect.
    pub subtopologies: Vec<Subtopology>,
    /// One for each global store, with its source. Every instance reads all its partitions.
    pub global: Vec<Subtopology>,
    pub(crate) application_id: String,
    pub(crate) plan: Arc<Plan>,
}

impl TopologyMetadata {
    pub(super) fn new(plan: Arc<Plan>, application_id: &str) -> Self {
        let (mut subtopologies, mut global) = (Vec::new(), Vec::new());
        for (id, group) in plan.groups.iter().enumerate() {
            let list = if plan.is_global(group) { &mut global } else { &mut subtopologies };
            list.push(subtopology(&plan, id, application_id));
        }
        Self { subtopologies, global, application_id: application_id.to_owned(), plan }
    }

    /// The part of a source's serialized key that decides its partition.
    #[doc(hidden)]
    pub fn partition_key<'a>(&self, source: &SourceTopic, key: &'a [u8]) -> &'a [u8] {
        self.plan.nodes[source.node].source().map_or(key, |source| source.key.partition_key(key))
    }

    /// The repartition topics with their readers, each after those upstream of it.
    #[doc(hidden)]
    pub fn repartition_topics(&self) -> Vec<(&Subtopology, &SourceTopic)> {
        let sources = self.all().flat_map(|part| part.sources.iter().map(move |it| (part, it)));
        let mut topics: Vec<_> = sources.filter(|(_, it)| it.repartition.is_some()).collect();
        topics
            .shared_sort_by_key(|(_, it)| self.plan.order.iter().position(|node| *node == it.node));
        topics
    }

    /// The sub-topologies, then those of global stores.
    pub fn all(&self) -> impl Iterator<Item = &Subtopology> {
        self.subtopologies.iter().chain(&self.global)
    }

    /// The store with this name, if the topology has one.
    pub fn store(&self, name: &str) -> Option<&Arc<StoreDescriptor>> {
        self.all().flat_map(|part| &part.stores).find(|store| *store.name == *name)
    }
}

fn subtopology(plan: &Plan, id: usize, application_id: &str) -> Subtopology {
    let group = &plan.groups[id];
    let (mut sources, mut sink_topics, mut repartition_sink_topics) = (vec![], vec![], vec![]);
    for &node in group {
        match &plan.nodes[node].kind {
            NodeKind::Source(source) => {
                sources.extend(source_topics(plan, node, source, application_id))
            }
            NodeKind::Sink(Some(topic), _) => {
                let list =
                    if topic.internal { &mut repartition_sink_topics } else { &mut sink_topics };
                let topic = topic.resolve(application_id);
                if !list.contains(&topic) {
                    list.push(topic);
                }
            }
            _ => {}
        }
    }
    let topics_of = |nodes: Vec<NodeId>| -> Vec<Arc<str>> {
        let members = sources.iter().filter(|source| nodes.contains(&source.node));
        members.map(|source| source.topic.clone()).collect()
    };
    let groups = plan.copartition_groups().into_iter().map(topics_of);
    let copartition_groups = groups.filter(|topics| topics.len() > 1).collect();
    let source = sources.first().filter(|_| plan.is_global(group)).map(|source| &*source.topic);
    let describe = |store: usize| {
        Arc::new(StoreDescriptor::new(plan.stores[store].clone(), application_id, source))
    };
    let stores = plan.stores_of(group).into_iter().map(describe).collect();
    let id = id as u32;
    Subtopology { id, sources, sink_topics, repartition_sink_topics, copartition_groups, stores }
}

fn reaches_table(plan: &Plan, id: NodeId) -> Option<bool> {
    let mut reached = vec![false; plan.nodes.len()];
    let first = plan.order.iter().find(|&&next| {
        reached[next] = next == id || plan.nodes[next].parents.iter().any(|&up| reached[up]);
        reached[next] && !plan.nodes[next].stores.is_empty()
    });
    first.map(|&node| plan.nodes[node].table.is_some())
}

fn source_topics(
    plan: &Plan,
    node: NodeId,
    source: &Source,
    application_id: &str,
) -> Vec<SourceTopic> {
    const REPARTITION_CONFIGS: [(&str, &str); 4] = [
        ("cleanup.policy", "delete"),
        ("message.timestamp.type", "CreateTime"),
        ("retention.ms", "-1"),
        ("segment.bytes", "52428800"),
    ];
    let describe = |topic: &super::Topic| {
        let name = topic.resolve(application_id);
        let repartition = topic.internal.then(|| InternalTopic {
            name: name.clone(),
            partitions: source.partitions,
            configs: REPARTITION_CONFIGS.map(|(key, value)| (key.into(), value.into())).into(),
        });
        SourceTopic {
            topic: name,
            repartition,
            offset_reset: source.offset_reset,
            node,
            reaches_table: reaches_table(plan, node).filter(|_| source.decoder.is_none()),
        }
    };
    source.topics.iter().map(describe).collect()
}
