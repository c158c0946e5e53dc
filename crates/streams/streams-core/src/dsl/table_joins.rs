//! Joins of two tables by key.

use super::materialized::StoreOptions;
use super::{Handle, KTable, Materialized, joiner};
use crate::object::AnySerde;
use crate::operators::TableKind;
use crate::operators::table_join::{Side, TableJoin, merge};
use crate::{Data, JoinKind};

impl<K: Data, V: Data> KTable<K, V> {
    /// The keys that both tables have. A result has the later timestamp.
    pub fn join<V2: Data, R: Data>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(&V, &V2) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_nullable(JoinKind::Inner, other, move |l, r| Some(join(l?, r?)), None)
    }

    /// The keys that this table has.
    pub fn left_join<V2: Data, R: Data>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(&V, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_nullable(JoinKind::Left, other, move |l, r| Some(join(l?, r)), None)
    }

    /// The keys that either table has.
    pub fn outer_join<V2: Data, R: Data>(
        &self,
        other: &KTable<K, V2>,
        join: impl Fn(Option<&V>, Option<&V2>) -> R + Send + Sync + 'static,
    ) -> KTable<K, R> {
        self.join_nullable(JoinKind::Outer, other, move |l, r| Some(join(l, r)), None)
    }

    /// Any join by key, optionally into a store. `None` from the joiner deletes the key.
    pub fn join_nullable<V2: Data, R: Data>(
        &self,
        kind: JoinKind,
        other: &KTable<K, V2>,
        join: impl Fn(Option<&V>, Option<&V2>) -> Option<R> + Send + Sync + 'static,
        materialized: Option<Materialized<K, R>>,
    ) -> KTable<K, R> {
        let join = TableJoin { kind, joiner: joiner(move |_: Option<&K>, l, r| join(l, r)) };
        let table = self.0.clone().with_value(AnySerde::unset::<R>());
        KTable::new(table.join_by_key(&other.0, join, materialized.map(|m| m.0)))
    }
}

impl Handle {
    fn join_by_key(&self, other: &Self, join: TableJoin, options: Option<StoreOptions>) -> Self {
        const MERGE: &str = "KTABLE-MERGE-";
        if !self.meets(other) {
            return self.at(self.node);
        }
        let (mut graph, given, tables) =
            (self.graph(), self.named.as_deref(), [self.node, other.node]);
        let store = options.as_ref().map(|options| graph.store_name(options, MERGE));
        let name = graph.name(given, "", MERGE);
        graph.copartitioned.push(tables.to_vec());
        let names = [("-join-this", "KTABLE-JOINTHIS-"), ("-join-other", "KTABLE-JOINOTHER-")];
        let sides = [0, 1].map(|i| {
            if join.kind.keeps(i == 0) {
                graph.send_old_values(tables[i], true);
            }
            let (name, view) =
                (graph.name(given, names[i].0, names[i].1), graph.view(tables[1 - i]));
            let join = join.clone();
            let node = graph.processor(name, &[tables[i]], move |wiring| Side {
                join: join.clone(),
                left: i == 0,
                other: (view.open)(),
                send_old: wiring.send_old,
                versioned: wiring.versioned_input,
            });
            graph.connect(node, &view.stores);
            node
        });
        let node = graph.processor(name, &sides, merge);
        graph.nodes[node].versioned = Some(false);
        drop(graph);
        let mut table = Self { key: self.key.or(&other.key), ..self.at(node) };
        if let Some((name, options)) = store.zip(options) {
            table = table.with_serdes(&options.key, &options.value);
            let store = table.add_store(name, &options);
            self.graph().materialize(node, store);
        }
        table.mark(TableKind::Joined { tables, sides, join })
    }
}
