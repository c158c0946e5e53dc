//! The graph of nodes and stores that the DSL builds.

use std::sync::Arc;

use crate::object::{AnySerde, Object};
use crate::operators::{Operator, TableKind};
use crate::store::StoreDefinition;
use crate::{BoxError, Headers, OffsetReset, RecordMetadata};

pub(crate) type NodeId = usize;
pub(crate) type StoreId = usize;

/// Gets the key, the value, the record's own timestamp, its headers and its origin.
pub(crate) type TimestampExtractor = Arc<
    dyn Fn(
            Option<&Object>,
            Option<&Object>,
            i64,
            &Headers,
            &RecordMetadata,
        ) -> Result<i64, BoxError>
        + Send
        + Sync,
>;

pub(crate) type Factory = Arc<dyn Fn(&Wiring<'_>) -> Box<dyn Operator> + Send + Sync>;

/// What an operator can know only once the whole topology is built.
pub(crate) struct Wiring<'a> {
    pub application_id: &'a str,
    /// A downstream operator needs the old value of each change.
    pub send_old: bool,
    /// The input is a versioned table, whose out-of-order changes are marked.
    pub versioned_input: bool,
    /// The store in which the node's table is materialized.
    pub store: Option<StoreId>,
    /// A left or outer join downstream needs the records that have no key.
    pub keep_null_keys: bool,
}

/// A topic that a node reads or writes.
#[derive(Clone, PartialEq)]
pub(crate) struct Topic {
    pub name: String,
    /// A repartition topic, whose full name starts with the application id.
    pub internal: bool,
}

impl Topic {
    pub(crate) fn resolve(&self, application_id: &str) -> Arc<str> {
        let name = &self.name;
        if self.internal { format!("{application_id}-{name}").into() } else { name.as_str().into() }
    }
}

pub(crate) type RecordDecoder = Arc<
    dyn Fn(&crate::RawRecord, &RecordMetadata) -> crate::error::Result<Option<Object>>
        + Send
        + Sync,
>;

#[derive(Clone)]
pub(crate) struct Source {
    pub topics: Vec<Topic>,
    pub key: AnySerde,
    pub value: AnySerde,
    pub extractor: Option<TimestampExtractor>,
    /// Takes the place of the serdes and the extractor.
    pub decoder: Option<RecordDecoder>,
    pub offset_reset: Option<OffsetReset>,
    /// The partition count of a repartition topic, if it is given.
    pub partitions: Option<i32>,
    pub global: bool,
    /// Further streams of the same topics share this node. A table's source is its own.
    pub shared: bool,
}

#[derive(Clone)]
pub(crate) enum NodeKind {
    Source(Source),
    Processor(Factory),
    /// Without a topic, each record names its own.
    Sink(Option<Topic>, Factory),
}

#[derive(Clone)]
pub(crate) struct Node {
    pub name: String,
    pub kind: NodeKind,
    pub parents: Vec<NodeId>,
    /// For the source of a repartition topic: its sink.
    pub fed_by: Option<NodeId>,
    pub stores: Vec<StoreId>,
    /// Decides the order of siblings, and the numbers of sub-topologies.
    pub priority: usize,
    pub table: Option<TableKind>,
    /// Where the table is materialized, if it is.
    pub store: Option<StoreId>,
    pub send_old: bool,
    /// Whether the output is a versioned table; `None` if it is as the input.
    pub versioned: Option<bool>,
    /// How long after their end the windows that reach this node stay open.
    pub grace: Option<i64>,
    /// A left or outer join of a stream.
    pub joins_null_keys: bool,
    /// The repartitioned stream that unnamed joins of this node share.
    pub join_repartition: Option<NodeId>,
}

impl Node {
    /// The parents, also across a repartition topic.
    pub(crate) fn upstream(&self) -> impl Iterator<Item = NodeId> {
        self.parents.iter().copied().chain(self.fed_by)
    }

    pub(crate) fn source(&self) -> Option<&Source> {
        if let NodeKind::Source(source) = &self.kind { Some(source) } else { None }
    }
}

#[derive(Clone, Default)]
pub(crate) struct Graph {
    pub nodes: Vec<Node>,
    pub stores: Vec<StoreDefinition>,
    /// Sets of nodes whose inputs must have the same partitions.
    pub copartitioned: Vec<Vec<NodeId>>,
    /// Stores that nodes name, which may be added later.
    pub named_stores: Vec<(NodeId, String)>,
    pub default_serdes: Vec<AnySerde>,
    /// The first mistake, which `build` reports.
    pub mistake: Option<String>,
    /// Numbers generated names, as in Kafka Streams.
    counter: usize,
    priorities: usize,
}

impl Graph {
    pub(crate) fn fail(&mut self, mistake: impl Into<String>) {
        self.mistake.get_or_insert_with(|| mistake.into());
    }

    pub(crate) fn generate(&mut self, prefix: &str) -> String {
        self.counter += 1;
        format!("{prefix}{:010}", self.counter - 1)
    }

    pub(crate) fn generate_store_name(&mut self, prefix: &str) -> String {
        self.generate(&format!("{prefix}STATE-STORE-"))
    }

    /// The given name with a suffix, or a generated one. Either way a number is used up.
    pub(crate) fn name(&mut self, given: Option<&str>, suffix: &str, prefix: &str) -> String {
        let generated = self.generate(prefix);
        given.map_or(generated, |given| format!("{given}{suffix}"))
    }

    pub(crate) fn add(&mut self, name: String, parents: &[NodeId], kind: NodeKind) -> NodeId {
        let mut parents = parents.to_vec();
        parents.dedup();
        self.nodes.push(Node {
            name,
            kind,
            grace: self.inherited_grace(&parents),
            parents,
            fed_by: None,
            stores: Vec::new(),
            priority: 0,
            table: None,
            store: None,
            send_old: false,
            versioned: None,
            joins_null_keys: false,
            join_repartition: None,
        });
        self.reprioritize(self.nodes.len() - 1);
        self.nodes.len() - 1
    }

    fn inherited_grace(&self, parents: &[NodeId]) -> Option<i64> {
        let graces: Option<Vec<i64>> = parents.iter().map(|&id| self.nodes[id].grace).collect();
        graces?.into_iter().max()
    }

    /// Moves a node after all others.
    pub(crate) fn reprioritize(&mut self, node: NodeId) {
        self.priorities += 1;
        self.nodes[node].priority = self.priorities;
    }

    pub(crate) fn processor<O: Operator + 'static>(
        &mut self,
        name: String,
        parents: &[NodeId],
        make: impl Fn(&Wiring<'_>) -> O + Send + Sync + 'static,
    ) -> NodeId {
        self.add(name, parents, NodeKind::Processor(Arc::new(move |wiring| Box::new(make(wiring)))))
    }

    /// A store exists in the topology only if a node is connected to it.
    pub(crate) fn add_store(&mut self, mut store: StoreDefinition) -> StoreId {
        (store.key, store.value) = (self.resolve(&store.key), self.resolve(&store.value));
        self.stores.push(store);
        self.stores.len() - 1
    }

    pub(crate) fn connect(&mut self, node: NodeId, stores: &[StoreId]) {
        for store in stores {
            if !self.nodes[node].stores.contains(store) {
                self.nodes[node].stores.push(*store);
            }
        }
    }

    pub(crate) fn connect_named(&mut self, node: NodeId, stores: &[&str]) {
        self.named_stores.extend(stores.iter().map(|name| (node, (*name).to_owned())));
    }

    /// The serde itself, or the default of its type if there is one.
    pub(crate) fn resolve(&self, serde: &AnySerde) -> AnySerde {
        let default = self.default_serdes.iter().rfind(|default| default.type_id == serde.type_id);
        serde.or(default.unwrap_or(serde))
    }

    /// As [`resolve`](Self::resolve), for a serde that `user` cannot do without.
    pub(crate) fn require(&mut self, serde: &AnySerde, user: &str) -> AnySerde {
        let serde = self.resolve(serde);
        if !serde.is_set() {
            self.fail(format!(
                "{user} has no serde for {}: pass one, or set a default with \
                 StreamsBuilder::default_serde",
                serde.type_name
            ));
        }
        serde
    }
}
