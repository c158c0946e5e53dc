//! The checks that need the whole topology.

use std::collections::BTreeSet;

use super::{Graph, NodeKind, Plan};
use crate::StoreKind;
use crate::operators::TableKind;

/// Connects the stores that nodes name, and records the first mistake in the graph.
pub(super) fn check(graph: &mut Graph) {
    for (node, name) in std::mem::take(&mut graph.named_stores) {
        let user = &graph.nodes[node].name;
        match graph.stores.iter().position(|store| store.name == name) {
            Some(store) if graph.stores[store].global => graph.fail(format!(
                "{user} names the global store {name}, which it can read without naming it"
            )),
            Some(store) => graph.connect(node, &[store]),
            None => graph.fail(format!("{user} uses the store {name}, which was never added")),
        }
    }
    let used: BTreeSet<_> = graph.nodes.iter().flat_map(|node| node.stores.clone()).collect();
    for id in used {
        let store = graph.stores[id].clone();
        let user = format!("store {}", store.name);
        graph.stores[id].key = graph.require(&store.key, &user);
        graph.stores[id].value = graph.require(&store.value, &user);
    }
}

pub(super) fn check_plan(plan: &Plan) -> Result<(), String> {
    let (mut nodes, mut topics) = (BTreeSet::new(), BTreeSet::new());
    for (id, node) in plan.nodes.iter().enumerate() {
        let name = &node.name;
        if !nodes.insert(name) {
            return Err(format!("two nodes are named {name}"));
        }
        if matches!(node.table, Some(TableKind::Suppressed { .. })) && plan.versioned_input[id] {
            return Err(format!("{name}: a versioned table cannot be suppressed"));
        }
        match &node.kind {
            NodeKind::Source(source) => {
                for topic in &source.topics {
                    check_name("topic", &topic.name)?;
                    if !topics.insert((&topic.name, topic.internal)) {
                        return Err(format!("two sources read the topic {}", topic.name));
                    }
                }
            }
            NodeKind::Sink(Some(topic), _) => check_name("topic", &topic.name)?,
            _ => {}
        }
    }
    check_stores(plan)?;
    for group in plan.copartition_groups() {
        let sources = group.iter().filter_map(|&id| plan.nodes[id].source());
        let mut counts = sources.filter_map(|s| Some((&s.topics.first()?.name, s.partitions?)));
        if let Some((first, count)) = counts.next()
            && let Some((second, other)) = counts.find(|(_, other)| *other != count)
        {
            return Err(format!(
                "{first} and {second} are joined, but have {count} and {other} partitions"
            ));
        }
    }
    Ok(())
}

fn check_stores(plan: &Plan) -> Result<(), String> {
    let mut names = BTreeSet::new();
    for store in plan.stores_of(&plan.order).into_iter().map(|id| &plan.stores[id]) {
        let name = &store.name;
        check_name("store", name)?;
        if !names.insert(name) {
            return Err(format!("two stores are named {name}"));
        }
        if store.ttl.is_some() && (store.kind != StoreKind::KeyValue || store.global) {
            return Err(format!("store {name}: only local key-value stores can have a TTL"));
        }
        if store.ttl == Some(0) {
            return Err(format!("store {name}: the TTL must be at least 1 ms"));
        }
        if let StoreKind::Window { size, retention, .. } = store.kind
            && retention < size
        {
            return Err(format!("store {name}: the retention is shorter than the window"));
        }
    }
    Ok(())
}

/// Stores name topics and directories, so they follow the rules for topics.
fn check_name(what: &str, name: &str) -> Result<(), String> {
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if matches!(name, "" | "." | "..") || name.len() > 249 || !name.chars().all(legal) {
        return Err(format!(
            "{name:?} is not a valid {what} name: use 1 to 249 ASCII letters, digits, '.', '_', '-'"
        ));
    }
    Ok(())
}
