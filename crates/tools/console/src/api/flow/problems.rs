//! Marks the nodes that have a problem, and those that it affects.

use health::{ProblemList, Resource};

use super::graph::{Column, Graph, NodeKey, State};

impl Graph {
    pub(super) fn mark(&mut self, list: &ProblemList) {
        for problem in list.raised().filter(|it| it.kind.alerts()) {
            let state = if problem.is_error() { State::Bad } else { State::Warn };
            let text = format!("{}. {}", problem.title, problem.description());
            self.mark_node(&problem.resource, state, "Needs attention", &text);
        }
        for problem in list.raised() {
            // A topic shows the state of its partitions.
            for it in problem.affects.iter().filter(|it| !matches!(it, Resource::Topic { .. })) {
                self.mark_node(it, State::Warn, "Stale", &problem.title);
            }
        }
    }

    fn mark_node(&mut self, resource: &Resource, state: State, status: &str, text: &str) {
        let key: Option<NodeKey> = match resource {
            Resource::Group { name } | Resource::Queue { name } => {
                Some((Column::Reader, name.clone()))
            }
            _ => self.jobs.get(resource).cloned(),
        };
        let Some(key) = key else { return };
        let Some(node) = self.nodes.get_mut(&key) else { return };
        node.state = node.state.max(state);
        node.details.status.get_or_insert_with(|| status.to_owned());
        node.details.error.get_or_insert_with(|| text.to_owned());
        for (_, edge) in self.edges.iter_mut().filter(|(ends, edge)| ends.1 == key && edge.lag > 0)
        {
            edge.state = edge.state.max(state);
        }
    }
}
