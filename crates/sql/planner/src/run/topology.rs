//! Builds the topology of a logical plan.

use std::cell::Cell;
use std::time::Duration;

use sql_syntax::SourceKind;
use streams_core::{
    KStream, KTable, Materialized, OffsetReset, Repartitioned, StreamsBuilder, Topology, Windowed,
};

use super::binary::RowSerde;
use super::key::AnyKey;
use super::{Clock, Hooks, Key, KeySerde, Log, Pipeline, Row, Sink, read, steps};
use crate::error::{Error, Result, reject};
use crate::logical::{Node, Read, Step, Store};
use crate::state::{Side, StateLayout};

/// The output of a node.
pub(super) enum Flow {
    Stream(KStream<Key, Row>),
    Table(KTable<Key, Row>),
    Windows(KTable<Windowed<Key>, Row>),
}

impl Flow {
    pub(super) fn into_table(self) -> Result<KTable<Key, Row>> {
        match self {
            Flow::Table(table) => Ok(table),
            Flow::Stream(_) | Flow::Windows(_) => {
                reject!("Invalid topology: a table was expected.")
            }
        }
    }
}

pub(crate) struct Builder<'a> {
    builder: StreamsBuilder,
    pub(super) hooks: &'a Hooks,
    /// Of a persistent query.
    layout: Option<&'a StateLayout>,
    pub(super) log: Log,
    /// `None` reads tables from the beginning and streams from the end.
    reset: Option<OffsetReset>,
    /// Set if records whose time a broker would reject go to a dead letter topic.
    clock: Option<Clock>,
    /// See [`Read::is_whole`](crate::logical::Read::is_whole).
    is_whole: bool,
    sources: Cell<u32>,
}

pub(super) fn duration(millis: i64) -> Duration {
    Duration::from_millis(millis.max(0).unsigned_abs())
}

impl<'a> Builder<'a> {
    pub(crate) fn new(hooks: &'a Hooks, reset: Option<OffsetReset>, clock: Option<Clock>) -> Self {
        Builder {
            builder: StreamsBuilder::new(),
            hooks,
            log: Log::new(hooks),
            reset,
            clock: clock.or_else(|| hooks.clock.clone()),
            layout: None,
            is_whole: false,
            sources: Cell::new(0),
        }
    }

    pub(crate) fn persistent(
        mut self,
        root: &Node,
        layout: &'a StateLayout,
        sink: Option<&Sink>,
    ) -> Result<Topology> {
        self.layout = Some(layout);
        let flow = self.flow(root)?;
        if let Some(sink) = sink {
            sink.attach(changes(flow), layout.route(), self.hooks)?;
        }
        self.finish()
    }

    pub(crate) fn transient(
        mut self,
        root: &Node,
        is_whole: bool,
        attach: impl FnOnce(KStream<Key, Row>),
    ) -> Result<Topology> {
        self.is_whole = is_whole;
        attach(changes(self.flow(root)?));
        self.finish()
    }

    fn finish(self) -> Result<Topology> {
        self.builder.build().map_err(|error| Error::Rejected(format!("Invalid topology: {error}")))
    }

    pub(super) fn flow(&self, node: &Node) -> Result<Flow> {
        Ok(match node {
            Node::Read(source) => {
                let is_table = source.source.kind == SourceKind::Table;
                let reset = self.reset.unwrap_or(if is_table {
                    OffsetReset::Earliest
                } else {
                    OffsetReset::Latest
                });
                let name = format!("Source-{}", self.sources.replace(self.sources.get() + 1));
                let mut source = Read { is_whole: self.is_whole, ..source.clone() };
                source.timestamp.iter_mut().for_each(|reader| reader.clock.clone_from(&self.clock));
                Flow::Stream(read::stream(&self.builder, &source, self.hooks, reset, &name)?)
            }
            Node::Steps { input, steps } => match self.flow(input)? {
                Flow::Stream(stream) => {
                    let pipeline = Pipeline::new(steps.clone(), self.log.clone());
                    Flow::Stream(stream.process_values(move || pipeline.clone(), &[]))
                }
                Flow::Table(table) => Flow::Table(self.table_steps(table, steps)),
                Flow::Windows(table) => Flow::Windows(self.table_steps(table, steps)),
            },
            Node::Rekey { input, rekey } => {
                let (rekey, log) = (rekey.clone(), self.log.clone());
                let map = move |key: Option<Key>, row| rekey.apply(key.as_ref(), row, &log);
                Flow::Stream(self.stream(input)?.flat_map(map))
            }
            Node::Repartition { input, name, key } => {
                let serdes = Repartitioned::with(
                    KeySerde::partitioning(key)?,
                    self.rows(name, Side::Output, node),
                );
                Flow::Stream(self.stream(input)?.repartition(serdes.with_name(name)))
            }
            Node::Table { input, store } => Flow::Table(
                self.stream(input)?.to_table_materialized(self.materialized(store, node)?),
            ),
            Node::Changes(input) => Flow::Stream(self.stream(input)?),
            Node::Aggregate(aggregation) => self.aggregate(aggregation, node)?,
            Node::Join(join) => self.join(join, node)?,
        })
    }

    pub(super) fn stream(&self, node: &Node) -> Result<KStream<Key, Row>> {
        self.flow(node).map(changes)
    }

    pub(super) fn table(&self, node: &Node) -> Result<KTable<Key, Row>> {
        self.flow(node)?.into_table()
    }

    /// Returns the serde of a node's rows, as one side of an operator.
    pub(super) fn rows(&self, operator: &str, side: Side, node: &Node) -> RowSerde {
        let migrations = self.layout.map(|layout| layout.migrations(operator, side));
        RowSerde { width: node.width(), migrations: migrations.unwrap_or_default().into() }
    }

    pub(super) fn materialized(
        &self,
        store: &Store,
        node: &Node,
    ) -> Result<Materialized<Key, Row>> {
        let rows = self.rows(&store.name, Side::Output, node);
        let mut table =
            Materialized::with(KeySerde::stored(&store.key)?, rows).with_name(&store.name);
        if let Some(ttl_ms) = store.ttl_ms {
            table = table.with_ttl(duration(ttl_ms));
        }
        Ok(table)
    }

    /// A filter is an operator of its own, since it sends a tombstone only for a row that passed.
    fn table_steps<K: AnyKey>(&self, mut table: KTable<K, Row>, steps: &[Step]) -> KTable<K, Row> {
        let is_filter = |step: &Step| matches!(step, Step::Filter(_));
        for group in steps.chunk_by(|a, b| !is_filter(a) && !is_filter(b)) {
            let log = self.log.clone();
            table = if let [Step::Filter(test)] = group {
                let test = test.clone();
                table
                    .filter(move |_: &K, row: &Row| steps::or_fail(steps::passes(&test, row, &log)))
            } else {
                let pipeline = Pipeline::new(group.to_vec(), log);
                table.map_values_nullable(
                    move |key: &K, row: Row| steps::or_fail(pipeline.evaluate(key.view(), row)),
                    None,
                )
            };
        }
        table
    }
}

fn changes(flow: Flow) -> KStream<Key, Row> {
    match flow {
        Flow::Stream(stream) => stream,
        Flow::Table(table) => table.to_stream(),
        Flow::Windows(table) => {
            table.to_stream().map(|key: Option<Windowed<Key>>, row: Option<Row>| {
                (key.map(|key| Key { values: key.key.values, window: Some(key.window) }), row)
            })
        }
    }
}
