//! Sinks, and the repartition topics that connect sub-topologies.

use std::sync::Arc;

use super::Handle;
use super::options::Repartitioning;
use crate::object::AnySerde;
use crate::operators::sink::{Partitioner, Sink, TopicExtractor};
use crate::operators::step;
use crate::topology::{Graph, NodeId, NodeKind, Source, Topic};

pub(super) const SINK: &str = "KSTREAM-SINK-";
pub(super) const SOURCE: &str = "KSTREAM-SOURCE-";

pub(super) enum Destination {
    Topic(Topic),
    PerRecord(TopicExtractor),
}

/// An internal topic with the nodes on its two ends.
pub(super) struct Channel {
    pub topic: String,
    pub sink: String,
    pub source: String,
    pub key: AnySerde,
    pub value: AnySerde,
    pub options: Repartitioning,
}

impl Graph {
    pub(super) fn sink(
        &mut self,
        name: String,
        parents: &[NodeId],
        destination: Destination,
        (key, value): (&AnySerde, &AnySerde),
        partitioner: Partitioner,
    ) -> NodeId {
        let (topic, extractor) = match destination {
            Destination::Topic(topic) => (Some(topic), None),
            Destination::PerRecord(extractor) => (None, Some(extractor)),
        };
        let user = topic.as_ref().map_or_else(|| name.clone(), |t| format!("topic {}", t.name));
        let (key, value) = (self.require(key, &user), self.require(value, &user));
        let buffers = Default::default();
        let sink = Sink { topic: "".into(), extractor, key, value, partitioner, buffers };
        let target = topic.clone();
        let make = move |wiring: &crate::topology::Wiring<'_>| {
            let topic = target.as_ref().map(|topic| topic.resolve(wiring.application_id));
            Box::new(Sink { topic: topic.unwrap_or_default(), ..sink.clone() }) as _
        };
        self.add(name, parents, NodeKind::Sink(topic, Arc::new(make)))
    }

    /// Returns the source.
    pub(super) fn channel(&mut self, parents: &[NodeId], channel: Channel) -> NodeId {
        let Channel { topic, sink, source, key, value, options } = channel;
        if options.partitions.is_some_and(|partitions| partitions < 1) {
            self.fail(format!("topic {topic} must have at least one partition"));
        }
        let topic = Topic { name: topic, internal: true };
        let destination = Destination::Topic(topic.clone());
        let sink = self.sink(sink, parents, destination, (&key, &value), options.partitioner);
        let definition = Source {
            topics: vec![topic],
            key: self.resolve(&key),
            value: self.resolve(&value),
            extractor: None,
            decoder: None,
            offset_reset: None,
            partitions: options.partitions,
            global: false,
            shared: false,
        };
        let source = self.add(source, &[], NodeKind::Source(definition));
        self.nodes[source].fed_by = Some(sink);
        self.nodes[source].grace = self.nodes[sink].grace;
        source
    }

    /// Kafka Streams orders a repartitioning by its last use.
    pub(super) fn reuse_channel(&mut self, source: NodeId, with_filter: bool) {
        let Some(sink) = self.nodes[source].fed_by else { return };
        if with_filter {
            self.reprioritize(self.nodes[sink].parents[0]);
        }
        self.reprioritize(sink);
        self.reprioritize(source);
    }
}

/// Whether a name ends in a number that the DSL generated for a stream.
fn is_generated(name: &str) -> bool {
    let number = name.strip_prefix("KSTREAM").and_then(|rest| rest.rsplit_once('-'));
    number.is_some_and(|(_, n)| n.len() == 10 && n.bytes().all(|byte| byte.is_ascii_digit()))
}

impl Handle {
    /// Sends the stream through the topic `PREFIX-repartition`, or takes the `existing` source.
    ///
    /// Records without a key are dropped, unless a left or outer join downstream needs them.
    pub(super) fn repartition(
        &self,
        prefix: &str,
        options: Repartitioning,
        existing: Option<NodeId>,
    ) -> Self {
        let mut graph = self.graph();
        let topic =
            format!("{}-repartition", prefix.strip_suffix("-repartition").unwrap_or(prefix));
        let given = (!is_generated(prefix)).then_some(topic.as_str());
        let sink = graph.name(given, "-sink", SINK);
        let filter = graph.name(given, "-filter", "KSTREAM-FILTER-");
        let source = graph.name(given, "-source", SOURCE);
        let source = existing.unwrap_or_else(|| {
            let keeps_null_keys = options.keeps_null_keys;
            let filter = graph.processor(filter, &[self.node], move |wiring| {
                let keep = keeps_null_keys || wiring.keep_null_keys;
                step(
                    move |record, cx| {
                        if keep || record.key.is_some() { cx.forward(record) } else { Ok(()) }
                    },
                )
            });
            let (key, value) = (self.key.clone(), self.value.clone());
            graph.channel(&[filter], Channel { topic, sink, source, key, value, options })
        });
        Self { repartition: false, ..self.at(source) }
    }

    /// Prefers the given serdes to the inherited ones.
    pub(super) fn with_serdes(&self, key: &AnySerde, value: &AnySerde) -> Self {
        Self { key: key.or(&self.key), value: value.or(&self.value), ..self.clone() }
    }

    /// Repartitions if the key has changed. Unnamed joins of one stream share the topic.
    pub(super) fn partitioned_for_join(&self, name: Option<String>) -> Self {
        if !self.repartition {
            return self.clone();
        }
        let node = self.graph().nodes[self.node].clone();
        let prefix = name.unwrap_or_else(|| node.name.clone());
        let existing = node.join_repartition.filter(|_| prefix == node.name);
        let repartitioned = self.repartition(&prefix, Repartitioning::default(), existing);
        self.graph().nodes[self.node].join_repartition = Some(repartitioned.node);
        repartitioned
    }
}
