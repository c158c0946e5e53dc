//! Joins of a stream with a stream, a table or a global table.

use std::sync::Arc;

use super::materialized::MIN_SEGMENT_MS;
use super::options::{Options, StreamJoining};
use super::{GlobalKTable, Handle, Joined, KStream, KTable, StreamJoined, joiner};
use crate::object::{AnySerde, Object};
use crate::operators::stream_join::{Side, StreamJoin, remember};
use crate::operators::stream_table_join::{GraceBuffer, StreamTableJoin};
use crate::operators::{Joiner, KeySelector, pass_through};
use crate::store::StoreDefinition;
use crate::topology::{Graph, StoreId, Wiring};
use crate::{Data, JoinKind, JoinWindows, StoreKind};

impl<K: Data, V: Data> KStream<K, V> {
    /// Joins the records of two streams that have the same key and are close in time. A result has
    /// the later timestamp. Records with a null key or value are dropped.
    pub fn join<V2: Data, R: Data>(
        &self,
        other: &KStream<K, V2>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
        windows: JoinWindows,
        joined: StreamJoined<K, V, V2>,
    ) -> KStream<K, R> {
        self.join_nullable(
            JoinKind::Inner,
            other,
            move |_, l, r| Some(join(l?, r?)),
            windows,
            joined,
        )
    }

    /// Also emits this stream's unmatched records, when their window closes; one without a key is
    /// emitted at once.
    pub fn left_join<V2: Data, R: Data>(
        &self,
        other: &KStream<K, V2>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
        windows: JoinWindows,
        joined: StreamJoined<K, V, V2>,
    ) -> KStream<K, R> {
        self.join_nullable(JoinKind::Left, other, move |_, l, r| Some(join(l?, r)), windows, joined)
    }

    /// Also emits the unmatched records of both streams, when their window closes.
    pub fn outer_join<V2: Data, R: Data>(
        &self,
        other: &KStream<K, V2>,
        join: impl Fn(Option<&V>, Option<&V2>) -> R + Send + Sync + 'static,
        windows: JoinWindows,
        joined: StreamJoined<K, V, V2>,
    ) -> KStream<K, R> {
        self.join_nullable(JoinKind::Outer, other, move |_, l, r| Some(join(l, r)), windows, joined)
    }

    /// Any join of two streams, with a joiner that sees the key and may return a null.
    pub fn join_nullable<V2: Data, R: Data>(
        &self,
        kind: JoinKind,
        other: &KStream<K, V2>,
        join: impl Fn(Option<&K>, Option<&V>, Option<&V2>) -> Option<R> + Send + Sync + 'static,
        windows: JoinWindows,
        joined: StreamJoined<K, V, V2>,
    ) -> KStream<K, R> {
        let left = self.0.with_serdes(&joined.options.key, &joined.options.value);
        let right = other.0.with_serdes(&left.key, &joined.other_value);
        let result = left.join_stream(&right, kind, joiner(join), windows, joined.options);
        KStream::new(result.with_value(AnySerde::unset::<R>()))
    }

    /// Joins each record with the table's current value for its key; for a versioned table, the
    /// value at the record's timestamp. Records with a null key or value are dropped.
    pub fn join_table<V2: Data, R: Data>(
        &self,
        table: &KTable<K, V2>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
        joined: Joined<K, V>,
    ) -> KStream<K, R> {
        self.join_table_nullable(JoinKind::Inner, table, move |_, l, r| Some(join(l?, r?)), joined)
    }

    /// Also emits records that have no match or no key.
    pub fn left_join_table<V2: Data, R: Data>(
        &self,
        table: &KTable<K, V2>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
        joined: Joined<K, V>,
    ) -> KStream<K, R> {
        self.join_table_nullable(JoinKind::Left, table, move |_, l, r| Some(join(l?, r)), joined)
    }

    /// An inner or left join with a table, with a joiner that sees the key and may return a null.
    pub fn join_table_nullable<V2: Data, R: Data>(
        &self,
        kind: JoinKind,
        table: &KTable<K, V2>,
        join: impl Fn(Option<&K>, Option<&V>, Option<&V2>) -> Option<R> + Send + Sync + 'static,
        joined: Joined<K, V>,
    ) -> KStream<K, R> {
        let result = self.0.join_table(&table.0, kind, joiner(join), joined.0);
        KStream::new(result.with_value(AnySerde::unset::<R>()))
    }

    /// Joins each record with the global table's value for the key that `select` returns. The
    /// stream is not repartitioned. Records with a null value are dropped.
    pub fn join_global<K2: Data, V2: Data, R: Data>(
        &self,
        table: &GlobalKTable<K2, V2>,
        select: impl Fn(Option<&K>, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.join_global_nullable(JoinKind::Inner, table, select, move |_, l, r| Some(join(l?, r?)))
    }

    /// Also emits records that have no match.
    pub fn left_join_global<K2: Data, V2: Data, R: Data>(
        &self,
        table: &GlobalKTable<K2, V2>,
        select: impl Fn(Option<&K>, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R> {
        self.join_global_nullable(JoinKind::Left, table, select, move |_, l, r| Some(join(l?, r)))
    }

    /// An inner or left join with a global table, with a joiner that may return a null.
    pub fn join_global_nullable<K2: Data, V2: Data, R: Data>(
        &self,
        kind: JoinKind,
        table: &GlobalKTable<K2, V2>,
        select: impl Fn(Option<&K>, &V) -> Option<K2> + Send + Sync + 'static,
        join: impl Fn(Option<&K>, Option<&V>, Option<&V2>) -> Option<R> + Send + Sync + 'static,
    ) -> KStream<K, R> {
        let select: KeySelector =
            Arc::new(move |key, value| select(key.map(Object::get), value.get()).map(Object::new));
        let result = self.0.join_global(&table.0, kind, select, joiner(join));
        KStream::new(result.with_value(AnySerde::unset::<R>()))
    }
}

/// The names of a stream join, the left side's first.
struct Names {
    windowed: [String; 2],
    sides: [String; 2],
    merge: String,
    stores: [String; 2],
    unmatched: String,
}

impl Names {
    fn new(graph: &mut Graph, kind: JoinKind, options: &Options<StreamJoining>) -> Self {
        let (given, store) = (options.name.as_deref(), options.extra.store_name.as_deref());
        let windowed = ["-this-windowed", "-other-windowed"]
            .map(|suffix| graph.name(given, suffix, "KSTREAM-WINDOWED-"));
        let this = match kind {
            JoinKind::Outer => ("KSTREAM-OUTERTHIS-", "-outer-this-join"),
            _ => ("KSTREAM-JOINTHIS-", "-this-join"),
        };
        let other = match kind {
            JoinKind::Inner => ("KSTREAM-JOINOTHER-", "-other-join"),
            _ => ("KSTREAM-OUTEROTHER-", "-outer-other-join"),
        };
        let generated = [this, other].map(|(prefix, suffix)| (graph.generate(prefix), suffix));
        let after = |base: Option<&str>, end: &str| {
            generated.each_ref().map(|(generated, suffix)| match base {
                Some(base) => format!("{base}{suffix}{end}"),
                None => format!("{generated}{end}"),
            })
        };
        let unmatched = match (store, kind) {
            (Some(store), JoinKind::Outer) => format!("{store}-outer-shared-join-store"),
            (Some(store), _) => format!("{store}-left-shared-join-store"),
            (None, _) => format!("KSTREAM-OUTERSHARED-{}-store", &generated[0].0[this.0.len()..]),
        };
        let merge = graph.name(given, "-merge", "KSTREAM-MERGE-");
        Self { windowed, sides: after(given, ""), merge, stores: after(store, "-store"), unmatched }
    }
}

impl Handle {
    fn join_store(&self, name: String, windows: JoinWindows, options: &StreamJoining) -> StoreId {
        let (size, logging) = (windows.size(), options.logging.0.clone());
        let retention = size.saturating_add(windows.grace);
        self.graph().add_store(StoreDefinition {
            kind: StoreKind::Window { size, retention, duplicates: true },
            segment_interval: size.max(MIN_SEGMENT_MS),
            in_memory: options.in_memory,
            caching: false,
            logs_headers: true,
            logging,
            ..StoreDefinition::new(name, self.key.clone(), self.value.clone())
        })
    }

    fn join_stream(
        &self,
        right: &Self,
        kind: JoinKind,
        joiner: Joiner,
        windows: JoinWindows,
        options: Options<StreamJoining>,
    ) -> Self {
        if !self.meets(right) {
            return self.clone();
        }
        let topic = |suffix| options.name.as_ref().map(|name| format!("{name}{suffix}"));
        let left =
            Self { key: right.key.clone(), ..self.clone() }.partitioned_for_join(topic("-left"));
        let right = right.partitioned_for_join(topic("-right"));
        let names = Names::new(&mut self.graph(), kind, &options);
        let inputs = [&left, &right];
        let stores =
            [0, 1].map(|i| inputs[i].join_store(names.stores[i].clone(), windows, &options.extra));
        let mut graph = self.graph();
        graph.copartitioned.push(vec![left.node, right.node]);
        let windowed = [0, 1].map(|i| {
            let (name, store) = (names.windowed[i].clone(), stores[i]);
            let node = graph.processor(name, &[inputs[i].node], move |_| remember(store));
            graph.connect(node, &[store]);
            node
        });
        let unmatched = (kind != JoinKind::Inner && !windows.eager).then(|| {
            let (in_memory, logging) = (options.extra.in_memory, options.extra.logging.0);
            let buffer = StoreDefinition::buffer(names.unmatched);
            graph.add_store(StoreDefinition { in_memory, logging, ..buffer })
        });
        let join = StreamJoin {
            kind,
            windows,
            joiner,
            shared: windowed[0],
            stores: [stores[1], stores[0]],
            values: [graph.resolve(&right.value), graph.resolve(&left.value)],
            key: graph.resolve(&left.key),
            unmatched,
        };
        let sides = [0, 1].map(|i| {
            let (name, join) = (names.sides[i].clone(), join.clone());
            let side = move |_: &Wiring<'_>| Side {
                join: join.clone(),
                left: i == 0,
                unfinished: Default::default(),
            };
            let node = graph.processor(name, &[windowed[i]], side);
            graph.connect(node, &[stores[1 - i]]);
            graph.connect(node, unmatched.as_slice());
            node
        });
        let merge = graph.processor(names.merge, &sides, |_| pass_through());
        graph.nodes[merge].joins_null_keys = kind != JoinKind::Inner;
        left.at(merge)
    }

    fn join_table(
        &self,
        table: &Self,
        kind: JoinKind,
        joiner: Joiner,
        options: Options<Option<i64>>,
    ) -> Self {
        if !self.meets(table) {
            return self.clone();
        }
        let stream = self.with_serdes(&options.key.or(&self.key).or(&table.key), &options.value);
        let stream = stream.partitioned_for_join(options.name.clone());
        let mut graph = self.graph();
        graph.copartitioned.push(vec![stream.node, table.node]);
        let left = graph.is_left_join(kind);
        let prefix = if left { "KSTREAM-LEFTJOIN-" } else { "KSTREAM-JOIN-" };
        let name = graph.name(options.name.as_deref().or(self.named.as_deref()), "", prefix);
        let view = graph.view(table.node);
        let buffer = options.extra.map(|grace| {
            if view.history.is_none_or(|history| history < grace) {
                graph.fail(format!(
                    "{name}: a grace period needs a versioned table with a history at least as long"
                ));
            }
            let (key, value) =
                (graph.require(&stream.key, &name), graph.require(&stream.value, &name));
            let store = graph.add_store(StoreDefinition::buffer(format!("{name}-Buffer")));
            GraceBuffer { store, grace, key, value, sequence: 0, earliest: 0 }
        });
        let stores = [Vec::from_iter(buffer.as_ref().map(|b| b.store)), view.stores].concat();
        let node = graph.processor(name, &[stream.node], move |_| {
            let (table, joiner, buffer) = ((view.open)(), joiner.clone(), buffer.clone());
            StreamTableJoin { table, select: None, joiner, left, buffer }
        });
        graph.connect(node, &stores);
        graph.nodes[node].joins_null_keys = left;
        stream.at(node)
    }

    fn join_global(
        &self,
        table: &Self,
        kind: JoinKind,
        select: KeySelector,
        joiner: Joiner,
    ) -> Self {
        if !self.meets(table) {
            return self.clone();
        }
        let (name, mut graph) = (self.name("KSTREAM-LEFTJOIN-"), self.graph());
        let (view, left) = (graph.view(table.node), graph.is_left_join(kind));
        let node = graph.processor(name, &[self.node], move |_| {
            let (table, select, joiner) = ((view.open)(), Some(select.clone()), joiner.clone());
            StreamTableJoin { table, select, joiner, left, buffer: None }
        });
        graph.nodes[node].joins_null_keys = left;
        self.at(node)
    }
}

impl Graph {
    /// For the joins that cannot be outer joins.
    pub(super) fn is_left_join(&mut self, kind: JoinKind) -> bool {
        if kind == JoinKind::Outer {
            self.fail("stream-table and foreign-key joins cannot be outer joins");
        }
        kind == JoinKind::Left
    }
}
