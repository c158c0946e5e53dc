//! What a runtime and the brokers need to know of a topology: its topics and stores by full name.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{NodeId, NodeKind, Plan, Source};
use crate::StoreDescriptor;

/// Where a source starts when the group has no offset for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// Fail.
    None,
}

/// A repartition topic or a changelog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: Arc<str>,
    /// `None` if the count follows from the source topics.
    pub partitions: Option<i32>,
    pub configs: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTopic {
    pub topic: Arc<str>,
    /// Set for a repartition topic.
    pub repartition: Option<InternalTopic>,
    pub offset_reset: Option<OffsetReset>,
    pub(crate) node: NodeId,
}

/// A connected part of the topology. It has one task per partition of its sources.
#[derive(Clone, Debug)]
pub struct Subtopology {
    pub id: u32,
    pub sources: Vec<SourceTopic>,
    /// The application's output topics, except those that are chosen per record.
    pub sink_topics: Vec<Arc<str>>,
    pub repartition_sink_topics: Vec<Arc<str>>,
    /// Sets of source topics that must have the same number of partitions.
    pub copartition_groups: Vec<Vec<Arc<str>>>,
    pub stores: Vec<Arc<StoreDescriptor>>,
}

/// A topology with an application id.
pub struct TopologyMetadata {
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

    /// The sub-topologies, then those of global stores.
    pub fn all(&self) -> impl Iterator<Item = &Subtopology> {
        self.subtopologies.iter().chain(&self.global)
    }

    pub fn store(&self, name: &str) -> Option<&Arc<StoreDescriptor>> {
        self.all().flat_map(|part| &part.stores).find(|store| *store.name == *name)
    }
}

fn subtopology(plan: &Plan, id: usize, application_id: &str) -> Subtopology {
    let group = &plan.groups[id];
    let (mut sources, mut sink_topics, mut repartition_sink_topics) = (vec![], vec![], vec![]);
    for &node in group {
        match &plan.nodes[node].kind {
            NodeKind::Source(source) => sources.extend(source_topics(node, source, application_id)),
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

fn source_topics(node: NodeId, source: &Source, application_id: &str) -> Vec<SourceTopic> {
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
        SourceTopic { topic: name, repartition, offset_reset: source.offset_reset, node }
    };
    source.topics.iter().map(describe).collect()
}
