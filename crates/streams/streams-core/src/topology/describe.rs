//! The text of Java's `Topology.describe()`, down to the order of names.

use std::cmp::Reverse;

use sorting::SharedSort as _;

use super::java_order::{TreeSet, sort_as_hash_map};
use super::{NodeId, NodeKind, Plan};

/// Nodes are listed by their number of paths downstream, then by name.
struct Ranking<'a> {
    plan: &'a Plan,
    paths: Vec<u64>,
    successors: Vec<TreeSet>,
    predecessors: Vec<TreeSet>,
}

impl<'a> Ranking<'a> {
    fn new(plan: &'a Plan) -> Self {
        let (paths, sets) = (vec![1; plan.nodes.len()], vec![TreeSet::default(); plan.nodes.len()]);
        let mut ranking = Self { plan, paths, successors: sets.clone(), predecessors: sets };
        for group in &plan.groups {
            let mut nodes = group.clone();
            sort_as_hash_map(&mut nodes, |&id| &plan.nodes[id].name);
            for id in nodes {
                plan.nodes[id].parents.iter().for_each(|&parent| ranking.link(parent, id, group));
            }
        }
        ranking
    }

    /// Ranks the two ends of an edge by the paths that are known so far, as Kafka Streams does.
    fn link(&mut self, parent: NodeId, child: NodeId, group: &[NodeId]) {
        let Self { plan, paths, successors, predecessors } = self;
        let rank = |id: NodeId| (Reverse(paths[id]), &plan.nodes[id].name);
        predecessors[child].insert(parent, &|other| rank(parent) > rank(other));
        successors[parent].insert(child, &|other| rank(child) > rank(other));
        for &id in group.iter().rev() {
            let children = successors[id].members().into_iter();
            paths[id] = children.fold(1, |sum, child| paths[child].saturating_add(sum));
        }
    }

    fn names(&self, nodes: &TreeSet) -> String {
        let names: Vec<_> = nodes.members().iter().map(|&id| &*self.plan.nodes[id].name).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(", ") }
    }
}

pub(super) fn describe(plan: &Plan) -> String {
    let ranking = Ranking::new(plan);
    let mut text = String::from("Topologies:\n ");
    for (number, group) in plan.groups.iter().enumerate() {
        let global = plan.is_global(group);
        let note = if global { " for global store (will not generate tasks)" } else { "" };
        text += &format!("  Sub-topology: {number}{note}\n");
        let mut nodes = group.clone();
        nodes.shared_sort_by_key(|&id| (Reverse(ranking.paths[id]), &plan.nodes[id].name));
        for id in nodes {
            let node = &plan.nodes[id];
            let name = &node.name;
            let after = format!("      --> {}\n", ranking.names(&ranking.successors[id]));
            let before = format!("      <-- {}\n", ranking.names(&ranking.predecessors[id]));
            text += &match &node.kind {
                NodeKind::Source(source) => {
                    let topics = java_set(source.topics.iter().map(|topic| &*topic.name).collect());
                    format!("    Source: {name} (topics: {topics})\n{after}")
                }
                NodeKind::Processor(_) => {
                    let stores = node.stores.iter().map(|&store| &*plan.stores[store].name);
                    let stores = java_set(stores.collect());
                    format!("    Processor: {name} (stores: {stores})\n{after}{before}")
                }
                NodeKind::Sink(Some(topic), _) => {
                    format!("    Sink: {name} (topic: {})\n{before}", topic.name)
                }
                NodeKind::Sink(None, _) => {
                    format!("    Sink: {name} (extractor class: closure)\n{before}")
                }
            };
        }
        if !global {
            text.push('\n');
        }
    }
    text
}

/// Prints names in the order of a Java `HashSet`.
fn java_set(mut names: Vec<&str>) -> String {
    sort_as_hash_map(&mut names, |name| name);
    format!("[{}]", names.join(", "))
}
