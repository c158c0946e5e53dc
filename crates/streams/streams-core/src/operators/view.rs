//! Looks up a key in a table, which may be computed from the stores of other tables.

use std::sync::Arc;

use super::suppress;
use super::table::Mapper;
use super::table_join::{JoinLookup, TableJoin};
use crate::error::Result;
use crate::object::{AnySerde, Object};
use crate::record::RecordContext;
use crate::topology::{Graph, NodeId, StoreId};
use crate::{Context, StoreKind};

/// A value and its timestamp.
pub(crate) type Found = Option<(Object, i64)>;

pub(crate) trait Lookup: Send {
    /// Only a versioned table pays attention to `as_of`.
    fn get(&mut self, key: &Object, as_of: Option<i64>, cx: &mut Context<'_>) -> Result<Found>;

    fn init(&mut self, _cx: &mut Context<'_>) -> Result<()> {
        Ok(())
    }
}

pub(crate) type MapperFactory = Arc<dyn Fn() -> Box<dyn Mapper> + Send + Sync>;

/// How a node's table comes about.
#[derive(Clone)]
pub(crate) enum TableKind {
    /// From a stream. It gets its store only when something needs it.
    Source {
        store: StoreId,
    },
    /// Computed by these nodes, into the store of the first.
    Aggregate {
        nodes: Vec<NodeId>,
    },
    Derived {
        parent: NodeId,
        mapper: MapperFactory,
    },
    Joined {
        tables: [NodeId; 2],
        sides: [NodeId; 2],
        join: TableJoin,
    },
    Suppressed {
        parent: NodeId,
        buffer: StoreId,
        key: AnySerde,
        value: AnySerde,
    },
}

/// A way to read a table, and the stores that this needs.
#[derive(Clone)]
pub(crate) struct View {
    pub stores: Vec<StoreId>,
    /// The history retention, if lookups can go back in time.
    pub history: Option<i64>,
    pub open: Arc<dyn Fn() -> Box<dyn Lookup> + Send + Sync>,
}

impl Graph {
    pub(crate) fn materialize(&mut self, node: NodeId, store: StoreId) {
        self.nodes[node].store = Some(store);
        self.connect(node, &[store]);
    }

    /// Makes a table send old values. Without `force`, gives up where that needs a new store.
    pub(crate) fn send_old_values(&mut self, node: NodeId, force: bool) -> bool {
        if self.nodes[node].send_old {
            return true;
        }
        let stored = self.nodes[node].store.is_some();
        let sends = match self.nodes[node].table.clone() {
            Some(TableKind::Source { store }) if stored || force => {
                self.materialize(node, store);
                true
            }
            Some(TableKind::Aggregate { nodes }) => {
                nodes.into_iter().for_each(|node| self.nodes[node].send_old = true);
                true
            }
            Some(TableKind::Derived { parent, .. } | TableKind::Suppressed { parent, .. }) => {
                stored || self.send_old_values(parent, force)
            }
            Some(TableKind::Joined { tables, sides, .. }) => {
                tables.into_iter().for_each(|table| _ = self.send_old_values(table, true));
                sides.into_iter().for_each(|side| self.nodes[side].send_old = true);
                true
            }
            Some(TableKind::Source { .. }) | None => false,
        };
        self.nodes[node].send_old = sends;
        sends
    }

    /// Materializes the tables upstream as far as lookups in this one need it.
    pub(crate) fn view(&mut self, node: NodeId) -> View {
        match (self.nodes[node].store, self.nodes[node].table.clone()) {
            (Some(store), _) => self.store_view(store),
            (_, Some(TableKind::Source { store })) => {
                self.materialize(node, store);
                self.store_view(store)
            }
            (_, Some(TableKind::Aggregate { nodes })) => self.view(nodes[0]),
            (_, Some(TableKind::Derived { parent, mapper })) => {
                let View { stores, history, open } = self.view(parent);
                let open = move || Box::new(Derived { parent: open(), mapper: mapper() }) as _;
                View { stores, history, open: Arc::new(open) }
            }
            (_, Some(TableKind::Joined { tables, join, .. })) => {
                let [left, right] = tables.map(|table| self.view(table));
                let stores = [left.stores, right.stores].concat();
                let open = move || {
                    let sides = [(left.open)(), (right.open)()];
                    Box::new(JoinLookup { sides, join: join.clone() }) as _
                };
                View { stores, history: None, open: Arc::new(open) }
            }
            (_, Some(TableKind::Suppressed { parent, buffer, key, value })) => {
                let View { stores, open, .. } = self.view(parent);
                let buffer = suppress::Buffer { store: buffer, key, value };
                let stores = [vec![buffer.store], stores].concat();
                let open = move || Box::new(suppress::Prior(buffer.clone(), open())) as _;
                View { stores, history: None, open: Arc::new(open) }
            }
            (None, None) => unreachable!("a KTable's node is a table"),
        }
    }

    fn store_view(&self, store: StoreId) -> View {
        let history = match self.stores[store].kind {
            StoreKind::Versioned { history } => Some(history),
            _ => None,
        };
        View { stores: vec![store], history, open: Arc::new(move || Box::new(InStore(store))) }
    }
}

struct InStore(StoreId);

impl Lookup for InStore {
    fn get(&mut self, key: &Object, as_of: Option<i64>, cx: &mut Context<'_>) -> Result<Found> {
        let store = cx.store(self.0);
        let key = store.table_key(key.any())?;
        match (store.descriptor.kind, as_of) {
            (StoreKind::Versioned { .. }, Some(time)) => {
                store.version_at(&key, time)?.map_or(Ok(None), |v| store.decode_timestamped(&v))
            }
            (StoreKind::Session { .. }, _) => {
                Ok(store.get_decoded(&key)?.map(|(value, _)| (value, store.window_of(&key).end)))
            }
            _ => store.get_decoded(&key),
        }
    }
}

struct Derived {
    parent: Box<dyn Lookup>,
    mapper: Box<dyn Mapper>,
}

impl Lookup for Derived {
    fn get(&mut self, key: &Object, as_of: Option<i64>, cx: &mut Context<'_>) -> Result<Found> {
        let (value, timestamp) = self.parent.get(key, as_of, cx)?.unzip();
        let timestamp = timestamp.unwrap_or(-1);
        // A transformer sees the entry that is looked up, not the record that looks it up.
        let entry = RecordContext { timestamp, ..RecordContext::default() };
        let value = cx.with_record(entry, |cx| self.mapper.map(key, value, cx))?;
        Ok(value.map(|value| (value, timestamp)))
    }

    fn init(&mut self, cx: &mut Context<'_>) -> Result<()> {
        self.parent.init(cx)?;
        self.mapper.init(cx)
    }
}

impl Drop for Derived {
    fn drop(&mut self) {
        self.mapper.close();
    }
}
