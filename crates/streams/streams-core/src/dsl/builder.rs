//! Where a topology starts: its sources, tables and stores.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::rc::Rc;

use super::materialized::StoreOptions;
use super::options::{Consuming, Options};
use super::repartition::SOURCE;
use super::{Consumed, Handle, KStream, KTable, Materialized, StoreBuilder};
use crate::object::AnySerde;
use crate::processor::Typed;
use crate::topology::{Graph, NodeKind, Source, Topic};
use crate::{Data, Error, Processor, Serde, Topology};

const TABLE_SOURCE: &str = "KTABLE-SOURCE-";

/// Builds a [`Topology`]. Its methods do not fail: [`build`](Self::build) reports the first mistake.
pub struct StreamsBuilder(Rc<RefCell<Graph>>);

/// A table of which every instance has all partitions. Its changes trigger no joins.
#[derive(Clone)]
pub struct GlobalKTable<K, V>(pub(super) Handle, PhantomData<fn(K, V)>);

impl<K, V> GlobalKTable<K, V> {
    /// The store that holds the table, for interactive queries.
    pub fn store_name(&self) -> Option<String> {
        self.0.store_name()
    }
}

impl Default for StreamsBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl StreamsBuilder {
    /// Starts an empty topology.
    pub fn new() -> Self {
        let mut graph = Graph::default();
        graph.default_serdes = crate::serdes::defaults();
        Self(Rc::new(RefCell::new(graph)))
    }

    /// Sets the serde for `T` wherever none is given or inherited. Call it before `T` is used.
    pub fn default_serde<T: Data>(&self, serde: impl Serde<T>) -> &Self {
        self.0.borrow_mut().default_serdes.push(AnySerde::new(serde));
        self
    }

    /// A second stream of the same topic shares the first one's source, serdes and timestamps.
    pub fn stream<K: Data, V: Data>(&self, topic: &str, consumed: Consumed<K, V>) -> KStream<K, V> {
        self.stream_of(&[topic], consumed)
    }

    /// One stream of several topics.
    pub fn stream_of<K: Data, V: Data>(
        &self,
        topics: &[&str],
        consumed: Consumed<K, V>,
    ) -> KStream<K, V> {
        let name = self.0.borrow_mut().name(consumed.0.name.as_deref(), "", SOURCE);
        KStream::new(self.source(name, topics, consumed.0, Use::Stream))
    }

    /// The latest value of each key. It gets a store only if a later operator needs one.
    pub fn table<K: Data, V: Data>(&self, topic: &str, consumed: Consumed<K, V>) -> KTable<K, V> {
        self.table_materialized(topic, consumed, Materialized::default())
    }

    /// As [`table`](Self::table), with options for the store, such as its name.
    pub fn table_materialized<K: Data, V: Data>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
        materialized: Materialized<K, V>,
    ) -> KTable<K, V> {
        KTable::new(self.source_table(topic, consumed.0, materialized.0, Use::Table))
    }

    /// The store has no changelog, since the topic is one.
    pub fn global_table<K: Data, V: Data>(
        &self,
        topic: &str,
        consumed: Consumed<K, V>,
        materialized: Materialized<K, V>,
    ) -> GlobalKTable<K, V> {
        GlobalKTable(self.source_table(topic, consumed.0, materialized.0, Use::Global), PhantomData)
    }

    /// Adds a store that processors can name.
    pub fn add_state_store<K: Data, V: Data>(&self, store: StoreBuilder<K, V>) -> &Self {
        let (mut graph, store) = (self.0.borrow_mut(), store.define());
        if graph.stores.iter().any(|other| other.name == store.name) {
            graph.fail(format!("two stores are named {}", store.name));
        }
        graph.add_store(store);
        self
    }

    /// Adds a store that every processor can read, and that `updater` fills from all partitions of
    /// `topic`, also when the store is restored.
    pub fn add_global_store<K: Data, V: Data, SK: Data, SV: Data, P: Processor<K, V>>(
        &self,
        store: StoreBuilder<SK, SV>,
        topic: &str,
        consumed: Consumed<K, V>,
        updater: impl Fn() -> P + Send + Sync + 'static,
    ) -> &Self {
        let (source, name) = self.table_source(topic, consumed.0, Use::Global);
        let (mut graph, mut store) = (self.0.borrow_mut(), store.define());
        (store.global, store.caching, store.logging) = (true, false, None);
        let store = graph.add_store(store);
        let node = graph.processor(name, &[source.node], move |_| Typed(updater(), PhantomData));
        graph.connect(node, &[store]);
        self
    }

    /// Adds a processor with any number of parents, as Java's `Topology.addProcessor` does.
    pub fn add_processor<K: Data, V: Data, P: Processor<K, V>>(
        &self,
        name: &str,
        supplier: impl Fn() -> P + Send + Sync + 'static,
        parents: &[&KStream<K, V>],
        stores: &[&str],
    ) -> KStream<P::Key, P::Value> {
        let (key, value) = (AnySerde::unset::<P::Key>(), AnySerde::unset::<P::Value>());
        let graph = self.0.clone();
        let handle = Handle { graph, node: 0, key, value, repartition: true, named: None };
        let parents = parents.iter().filter(|parent| handle.meets(&parent.0));
        let parents: Vec<_> = parents.map(|parent| parent.0.node).collect();
        let mut graph = self.0.borrow_mut();
        if parents.is_empty() {
            graph.fail(format!("processor {name} has no parent"));
        }
        let node = graph.processor(name.into(), &parents, move |_| Typed(supplier(), PhantomData));
        graph.connect_named(node, stores);
        KStream::new(handle.at(node))
    }

    /// Checks the topology and returns it. Mistakes in earlier calls are reported here.
    pub fn build(&self) -> Result<Topology, Error> {
        Topology::new(self.0.borrow().clone())
    }

    fn source(
        &self,
        name: String,
        topics: &[&str],
        options: Options<Consuming>,
        to: Use,
    ) -> Handle {
        let mut graph = self.0.borrow_mut();
        if topics.is_empty() {
            graph.fail(format!("source {name} has no topic"));
        }
        let topics: Vec<_> =
            topics.iter().map(|topic| Topic { name: (*topic).into(), internal: false }).collect();
        let user = format!("topic {}", topics.first().map_or("", |topic| &topic.name));
        let is_decoded = options.extra.decoder.is_some();
        let mut serde =
            |it: &AnySerde| if is_decoded { it.clone() } else { graph.require(it, &user) };
        let source = Source {
            key: serde(&options.key),
            value: serde(&options.value),
            extractor: options.extra.extractor,
            decoder: options.extra.decoder,
            offset_reset: options.extra.offset_reset,
            partitions: None,
            global: to == Use::Global,
            shared: to == Use::Stream,
            topics,
        };
        let shape = |s: &Source| (s.shared, s.key.type_id, s.value.type_id, s.offset_reset);
        let same = |other: &Source| {
            let topics = &source.topics;
            source.shared
                && shape(other) == shape(&source)
                && other.topics.len() == topics.len()
                && other.topics.iter().all(|topic| topics.contains(topic))
        };
        let existing = graph.nodes.iter().position(|node| node.source().is_some_and(same));
        let (key, value) = (source.key.clone(), source.value.clone());
        let node = existing.unwrap_or_else(|| graph.add(name, &[], NodeKind::Source(source)));
        Handle { graph: self.0.clone(), node, key, value, repartition: false, named: None }
    }

    /// The source, and the name of the node after it.
    fn table_source(&self, topic: &str, options: Options<Consuming>, to: Use) -> (Handle, String) {
        let source = self.0.borrow_mut().name(options.name.as_deref(), "-source", SOURCE);
        let name = self.0.borrow_mut().name(options.name.as_deref(), "", TABLE_SOURCE);
        (self.source(source, &[topic], options, to), name)
    }

    fn source_table(
        &self,
        topic: &str,
        mut consumed: Options<Consuming>,
        options: StoreOptions,
        to: Use,
    ) -> Handle {
        let store_name = self.0.borrow_mut().store_name(&options, &format!("{topic}-"));
        (consumed.key, consumed.value) =
            (consumed.key.or(&options.key), consumed.value.or(&options.value));
        let (source, name) = self.table_source(topic, consumed, to);
        let (table, store) = source.table(name, store_name, options);
        if to == Use::Global {
            let mut graph = self.0.borrow_mut();
            if graph.nodes[table.node].versioned == Some(true) {
                graph.fail(format!("the global table of {topic} cannot be versioned"));
            }
            let definition = &mut graph.stores[store];
            (definition.global, definition.caching, definition.logging) = (true, false, None);
            graph.materialize(table.node, store);
        }
        table
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Use {
    Stream,
    Table,
    Global,
}
