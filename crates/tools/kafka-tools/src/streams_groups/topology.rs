//! `kafka-streams-groups --describe --topology`, in the format of `Topology#describe`.

use std::collections::BTreeSet;

use wire::Str;
use wire::messages::streams_group_describe_response::{
    TopologyDescription, TopologyDescriptionNode,
};
use wire::topology_description::{ERROR, NOT_REQUESTED, NOT_STORED, PROCESSOR, SINK, SOURCE};

use crate::error::Error;
use crate::group_tool::Context;

/// Prints the topology of each group. Fails at the end if a group has no description.
pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Error> {
    let mut result = Ok(());
    for name in context.groups().await? {
        let group = context.admin.describe_streams_topology(&name).await?;
        if let Some(description) = &group.topology_description {
            context.terminal.print(format(description)?)?;
            continue;
        }
        context.tell_error(match group.topology_description_status {
            NOT_STORED => format!("No topology description is stored for streams group '{name}'."),
            ERROR => format!(
                "The broker failed to fetch the topology description for streams group '{name}'. \
                 See the broker logs for details."
            ),
            NOT_REQUESTED => format!(
                "The coordinator of streams group '{name}' does not support topology descriptions, \
                 which need Kafka 4.4."
            ),
            status => format!(
                "No topology description is available for streams group '{name}' (status: \
                 {status})."
            ),
        })?;
        result = Err(Error::AlreadyReported);
    }
    result
}

fn format(description: &TopologyDescription) -> Result<String, Error> {
    let parts = description.subtopologies.iter();
    let parts = parts.map(|part| (part.subtopology_id.to_string(), part.nodes.iter().collect()));
    let stores = (description.subtopologies.len()..).zip(&description.global_stores);
    let stores = stores.map(|(id, store)| {
        let title = format!("{id} for global store (will not generate tasks)");
        (title, vec![&store.source, &store.processor])
    });
    let mut text = String::from("Topologies:\n");
    for (title, nodes) in parts.chain(stores) {
        text += &format!("   Sub-topology: {title}\n");
        for one in &nodes {
            text += &format!("    {}\n", node(one, &nodes)?);
        }
        text.push('\n');
    }
    Ok(text)
}

fn node(node: &TopologyDescriptionNode, all: &[&TopologyDescriptionNode]) -> Result<String, Error> {
    let name = &node.name;
    let or_none = |names: String| if names.is_empty() { "none".to_owned() } else { names };
    let predecessors = all.iter().filter(|other| other.successors.contains(name));
    let before = format!("\n      <-- {}", or_none(sorted(predecessors.map(|other| &other.name))));
    let after = format!("\n      --> {}", or_none(sorted(&node.successors)));
    Ok(match node.node_type {
        SOURCE => format!("Source: {name} (topics: [{}]){after}", sorted(&node.source_topics)),
        PROCESSOR => {
            format!("Processor: {name} (stores: [{}]){after}{before}", sorted(&node.stores))
        }
        SINK => {
            let topic = node.sink_topic.as_deref().unwrap_or("null");
            format!("Sink: {name} (topic: {topic}){before}")
        }
        other => return Err(Error::Refused(format!("Unknown topology node type: {other}"))),
    })
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a Str>) -> String {
    let names: BTreeSet<&str> = names.into_iter().map(Str::as_str).collect();
    Vec::from_iter(names).join(", ")
}

#[cfg(test)]
mod tests {
    use wire::messages::streams_group_describe_response::{
        TopologyDescriptionGlobalStore, TopologyDescriptionSubtopology,
    };

    use super::*;

    #[test]
    fn topologies_are_printed_as_kafka_streams_describes_them() {
        let node =
            |node_type, name: &'static str, successors: &[&'static str]| TopologyDescriptionNode {
                node_type,
                name: name.into(),
                source_topics: vec!["b".into(), "a".into()],
                stores: vec!["counts".into()],
                successors: successors.iter().map(|name| Str::from(*name)).collect(),
                ..Default::default()
            };
        let description = TopologyDescription {
            subtopologies: vec![TopologyDescriptionSubtopology {
                subtopology_id: "0".into(),
                nodes: vec![
                    node(SOURCE, "in", &["out", "count"]),
                    node(PROCESSOR, "count", &["out"]),
                    node(SINK, "out", &[]),
                ],
                ..Default::default()
            }],
            global_stores: vec![TopologyDescriptionGlobalStore {
                source: node(SOURCE, "rates", &["keep"]),
                processor: node(PROCESSOR, "keep", &[]),
                ..Default::default()
            }],
            ..Default::default()
        };
        let expected = "\
Topologies:
   Sub-topology: 0
    Source: in (topics: [a, b])
      --> count, out
    Processor: count (stores: [counts])
      --> out
      <-- in
    Sink: out (topic: null)
      <-- count, in

   Sub-topology: 1 for global store (will not generate tasks)
    Source: rates (topics: [a, b])
      --> keep
    Processor: keep (stores: [counts])
      --> none
      <-- rates

";
        assert_eq!(format(&description).unwrap(), expected);
    }
}
