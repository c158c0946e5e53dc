//! The topology of a streams group as a graph.
//!
//! Applications of Kafka Streams 4.4 describe their processors to the coordinator (KIP-1331). Of
//! other applications, only the subtopologies and the topics between them are known.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use web::Response;
use wire::Str;
use wire::messages::streams_group_describe_response::{
    DescribedGroup, Subtopology, TopologyDescription, TopologyDescriptionNode,
};
use wire::topology_description::{PROCESSOR, SINK, SOURCE};

use super::groups::group_id;
use crate::call::{Call, json};
use crate::error::Error;

#[derive(Default, Serialize)]
struct Graph {
    /// Whether the nodes are the application's processors.
    is_described: bool,
    /// By ID.
    nodes: BTreeMap<String, Node>,
    /// The IDs of the nodes at both ends.
    edges: BTreeSet<(String, String)>,
}

#[derive(Default, Serialize)]
struct Node {
    /// `topic`, `source`, `processor`, `sink` or `subtopology`.
    kind: &'static str,
    name: String,
    /// `None` for topics and for the nodes of global stores.
    #[serde(skip_serializing_if = "Option::is_none")]
    subtopology: Option<String>,
    /// State stores; of a subtopology, their changelog topics.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stores: Vec<String>,
}

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let group = call.admin().describe_streams_topology(&group_id(&call)).await?;
    json(&Graph::of(&group)?)
}

impl Graph {
    fn of(group: &DescribedGroup) -> Result<Self, Error> {
        let mut graph = Self::default();
        match &group.topology_description {
            Some(description) => graph.add_description(description)?,
            None => {
                let parts = group.topology.iter().flat_map(|it| it.subtopologies.iter().flatten());
                parts.for_each(|part| graph.add_subtopology(part));
            }
        }
        // The coordinator does not check that successors exist.
        graph.edges.retain(|(_, to)| graph.nodes.contains_key(to));
        Ok(graph)
    }

    fn add_description(&mut self, description: &TopologyDescription) -> Result<(), Error> {
        self.is_described = true;
        for part in &description.subtopologies {
            part.nodes
                .iter()
                .try_for_each(|node| self.add_node(node, Some(&part.subtopology_id)))?;
        }
        for store in &description.global_stores {
            self.add_node(&store.source, None)?;
            self.add_node(&store.processor, None)?;
        }
        Ok(())
    }

    fn add_node(
        &mut self,
        node: &TopologyDescriptionNode,
        part: Option<&Str>,
    ) -> Result<(), Error> {
        let kind = match node.node_type {
            SOURCE => "source",
            PROCESSOR => "processor",
            SINK => "sink",
            other => return Err(Error::new(502, format!("Unknown topology node type: {other}"))),
        };
        let id_of = |name: &Str| format!("node:{name}");
        let id = id_of(&node.name);
        self.edges.extend(node.successors.iter().map(|next| (id.clone(), id_of(next))));
        self.connect(&id, &node.source_topics, &node.sink_topic);
        let stores = node.stores.iter().map(Str::to_string).collect();
        let (name, subtopology) = (node.name.to_string(), part.map(Str::to_string));
        self.nodes.insert(id, Node { kind, name, subtopology, stores });
        Ok(())
    }

    fn add_subtopology(&mut self, part: &Subtopology) {
        let id = format!("subtopology:{}", part.subtopology_id);
        let repartitioned = part.repartition_source_topics.iter().map(|topic| &topic.name);
        let sources = part.source_topics.iter().chain(repartitioned);
        self.connect(&id, sources, &part.repartition_sink_topics);
        let node = Node {
            kind: "subtopology",
            name: format!("Subtopology {}", part.subtopology_id),
            subtopology: Some(part.subtopology_id.to_string()),
            stores: part.state_changelog_topics.iter().map(|it| it.name.to_string()).collect(),
        };
        self.nodes.insert(id, node);
    }

    /// Adds the topics that a node reads and writes.
    fn connect<'a>(
        &mut self,
        id: &str,
        reads: impl IntoIterator<Item = &'a Str>,
        writes: impl IntoIterator<Item = &'a Str>,
    ) {
        let mut topic = |name: &Str| {
            let id = format!("topic:{name}");
            let node = Node { kind: "topic", name: name.to_string(), ..Node::default() };
            self.nodes.insert(id.clone(), node);
            id
        };
        self.edges.extend(reads.into_iter().map(|name| (topic(name), id.to_owned())));
        self.edges.extend(writes.into_iter().map(|name| (id.to_owned(), topic(name))));
    }
}
