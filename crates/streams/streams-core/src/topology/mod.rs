//! A checked, immutable topology, divided into sub-topologies.

mod describe;
mod graph;
mod java_order;
mod metadata;
mod validate;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

pub(crate) use graph::{
    Graph, Node, NodeId, NodeKind, RecordDecoder, Source, StoreId, TimestampExtractor, Topic,
    Wiring,
};
pub use metadata::{InternalTopic, OffsetReset, SourceTopic, Subtopology, TopologyMetadata};

use crate::Error;

/// What [`StreamsBuilder::build`](crate::StreamsBuilder::build) returns. Clones are cheap.
#[derive(Clone)]
pub struct Topology(pub(crate) Arc<Plan>);

pub(crate) struct Plan {
    pub nodes: Vec<Node>,
    pub stores: Vec<crate::store::StoreDefinition>,
    /// Every node after those upstream of it.
    pub order: Vec<NodeId>,
    pub children: Vec<Vec<NodeId>>,
    /// The nodes of each sub-topology, in `order`.
    pub groups: Vec<Vec<NodeId>>,
    copartitioned: Vec<Vec<NodeId>>,
    versioned_input: Vec<bool>,
    keep_null_keys: Vec<bool>,
}

impl Topology {
    pub(crate) fn new(mut graph: Graph) -> Result<Self, Error> {
        validate::check(&mut graph);
        if let Some(mistake) = graph.mistake {
            return Err(Error::topology(mistake));
        }
        let Graph { nodes, stores, copartitioned, .. } = graph;
        let order = topological_order(&nodes);
        let mut children = vec![Vec::new(); nodes.len()];
        let mut versioned_input = vec![false; nodes.len()];
        for &id in &order {
            nodes[id].parents.iter().for_each(|&parent| children[parent].push(id));
            let versioned = |up: NodeId| nodes[up].versioned.unwrap_or(versioned_input[up]);
            let input = nodes[id].upstream().map(versioned).min();
            versioned_input[id] = input.unwrap_or(false);
        }
        let mut keep_null_keys = vec![false; nodes.len()];
        for &id in order.iter().rev() {
            if keep_null_keys[id] || nodes[id].joins_null_keys {
                nodes[id].upstream().for_each(|up| keep_null_keys[up] = true);
            }
        }
        let groups = subtopologies(&nodes, stores.len(), &order);
        let plan = Plan {
            nodes,
            stores,
            order,
            children,
            groups,
            copartitioned,
            versioned_input,
            keep_null_keys,
        };
        validate::check_plan(&plan).map_err(Error::topology)?;
        Ok(Self(Arc::new(plan)))
    }

    /// The text of Java's `Topology.describe()`.
    pub fn describe(&self) -> String {
        describe::describe(&self.0)
    }

    /// The sub-topologies, topics and stores of the application with this id.
    pub fn metadata(&self, application_id: &str) -> Arc<TopologyMetadata> {
        Arc::new(TopologyMetadata::new(self.0.clone(), application_id))
    }
}

impl std::fmt::Debug for Topology {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.describe())
    }
}

impl Plan {
    pub(crate) fn wiring<'a>(&self, id: NodeId, application_id: &'a str) -> Wiring<'a> {
        Wiring {
            application_id,
            send_old: self.nodes[id].send_old,
            versioned_input: self.versioned_input[id],
            store: self.nodes[id].store,
            keep_null_keys: self.keep_null_keys[id],
        }
    }

    fn is_global(&self, group: &[NodeId]) -> bool {
        group.iter().any(|&id| self.nodes[id].source().is_some_and(|source| source.global))
    }

    /// The stores of some nodes, each before the stores downstream of it.
    pub(crate) fn stores_of(&self, nodes: &[NodeId]) -> Vec<StoreId> {
        let mut stores = Vec::new();
        for store in nodes.iter().flat_map(|&id| &self.nodes[id].stores) {
            if !stores.contains(store) {
                stores.push(*store);
            }
        }
        stores
    }

    /// The sets of source nodes that must be co-partitioned; no two sets overlap.
    fn copartition_groups(&self) -> Vec<Vec<NodeId>> {
        let mut sets = DisjointSets::new(self.nodes.len());
        let mut members = Vec::new();
        for nodes in &self.copartitioned {
            let mut reached = vec![false; self.nodes.len()];
            nodes.iter().for_each(|&id| reached[id] = true);
            let first = members.len();
            for &id in self.order.iter().rev() {
                if reached[id] {
                    self.nodes[id].parents.iter().for_each(|&parent| reached[parent] = true);
                    if self.nodes[id].source().is_some() {
                        members.push(id);
                        sets.join(members[first], id);
                    }
                }
            }
        }
        members.sort_unstable();
        members.dedup();
        sets.partition(&members)
    }
}

fn topological_order(nodes: &[Node]) -> Vec<NodeId> {
    let mut waiting: Vec<usize> = nodes.iter().map(|node| node.upstream().count()).collect();
    let mut downstream = vec![Vec::new(); nodes.len()];
    let mut ready = BinaryHeap::new();
    for (id, node) in nodes.iter().enumerate() {
        node.upstream().for_each(|up| downstream[up].push(id));
        if waiting[id] == 0 {
            ready.push(Reverse((node.priority, id)));
        }
    }
    let mut order = Vec::with_capacity(nodes.len());
    while let Some(Reverse((_, id))) = ready.pop() {
        order.push(id);
        for &next in &downstream[id] {
            waiting[next] -= 1;
            if waiting[next] == 0 {
                ready.push(Reverse((nodes[next].priority, next)));
            }
        }
    }
    order
}

/// Nodes belong together if an edge or a store connects them.
fn subtopologies(nodes: &[Node], stores: usize, order: &[NodeId]) -> Vec<Vec<NodeId>> {
    let mut sets = DisjointSets::new(nodes.len() + stores);
    for (id, node) in nodes.iter().enumerate() {
        node.parents.iter().for_each(|&parent| sets.join(id, parent));
        node.stores.iter().for_each(|&store| sets.join(id, nodes.len() + store));
    }
    sets.partition(order)
}

struct DisjointSets(Vec<usize>);

impl DisjointSets {
    fn new(size: usize) -> Self {
        Self((0..size).collect())
    }

    fn root(&mut self, mut member: usize) -> usize {
        while self.0[member] != member {
            self.0[member] = self.0[self.0[member]];
            member = self.0[member];
        }
        member
    }

    fn join(&mut self, a: usize, b: usize) {
        let (a, b) = (self.root(a), self.root(b));
        self.0[a] = b;
    }

    /// The sets of `members`, in the order of their first members.
    fn partition(&mut self, members: &[usize]) -> Vec<Vec<usize>> {
        let mut positions = vec![None; self.0.len()];
        let mut sets: Vec<Vec<usize>> = Vec::new();
        for &member in members {
            let position = *positions[self.root(member)].get_or_insert_with(|| {
                sets.push(Vec::new());
                sets.len() - 1
            });
            sets[position].push(member);
        }
        sets
    }
}
