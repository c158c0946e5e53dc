//! The records and definitions that a transaction has yet to commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql::Source;
use sql::table::{KeyDecoder, Shape};
use wire::Uuid;

use super::Row;
use super::layer::{self, Layer, LayerCursor};
use super::rows::TableRows;
use crate::error::Result;
use crate::standard::Draft;

/// Pending records have offsets from this one on, so that they replace the committed ones.
pub(super) const FIRST_OFFSET: i64 = 1 << 62;
/// The records of more keys are not copied for a query.
const COPIED_KEYS_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Pending {
    /// By topic.
    pub(super) tables: BTreeMap<String, Table>,
    /// Those of the tables that it has dropped, with the position of the DROP.
    dropped: Vec<(i64, Table)>,
    pub(crate) draft: Draft,
    /// Of all records and definitions that were ever added.
    count: i64,
    /// The positions that it can still roll back to, in ascending order.
    savepoints: Vec<i64>,
}

#[derive(Clone)]
pub(super) struct Table {
    pub(super) source: Arc<Source>,
    /// `None` if only the commit will create the topic.
    pub(super) topic_id: Option<Uuid>,
    /// That of its store before the first write. While the store has it, no row needs a check.
    pub(super) stamp: Option<u64>,
    /// The oldest first.
    pub(super) layers: Vec<Arc<Layer>>,
}

/// A layer that is out of its stack until this is dropped.
struct Lent<'a> {
    pending: &'a Mutex<Pending>,
    topic: &'a str,
    index: usize,
    layer: Option<Layer>,
}

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        if let Some(table) = self.pending.lock().tables.get_mut(self.topic)
            && let Some(layer) = self.layer.take()
        {
            table.layers.insert(self.index.min(table.layers.len()), Arc::new(layer));
        }
    }
}

impl Table {
    /// Whether a relation on the same topic identifies its rows as this one does.
    pub(super) fn has_keys_of(&self, other: &Arc<Source>) -> bool {
        Arc::ptr_eq(&self.source, other)
            || self.source.kind == other.kind
                && KeyDecoder::signature(&self.source) == KeyDecoder::signature(other)
    }
}

/// Adds the `count` records of a statement, and merges the layers that no savepoint separates. Only the
/// session's own task may call this, so that no rollback runs meanwhile.
pub(super) async fn add(pending: &Mutex<Pending>, table: Table, count: i64) -> Result<()> {
    let source = Arc::clone(&table.source);
    let topic = source.topic.as_str();
    pending.lock().push(table, count);
    loop {
        let merged = pending.lock().merge(topic)?;
        let Some((index, layer)) = merged else { return Ok(()) };
        let mut lent = Lent { pending, topic, index, layer: Some(layer) };
        if let Some(layer) = &mut lent.layer {
            layer.make_room().await?;
        }
    }
}

impl Pending {
    fn push(&mut self, table: Table, count: i64) {
        self.count += count;
        match self.tables.get_mut(&table.source.topic) {
            Some(known) => {
                // It may have a new column.
                known.source = table.source;
                known.layers.extend(table.layers);
            }
            None => _ = self.tables.insert(table.source.topic.clone(), table),
        }
    }

    /// Merges two layers of a table, and takes the result out of the stack. A layer with files stays,
    /// since a copy would cost as much as its statement.
    fn merge(&mut self, topic: &str) -> Result<Option<(usize, Layer)>> {
        let Some(Table { layers, .. }) = self.tables.get_mut(topic) else { return Ok(None) };
        for index in (1..layers.len()).rev() {
            let (earlier, later) = layers.split_at_mut(index);
            let later = &later[0];
            let next = self.savepoints.partition_point(|it| *it <= earlier[index - 1].first);
            if self.savepoints.get(next).is_none_or(|it| *it > later.first)
                && later.bytes_in_memory().is_some()
                && let Some(layer) = Arc::get_mut(&mut earlier[index - 1])
            {
                layer.absorb(later)?;
                layers.remove(index);
                return Ok(Arc::into_inner(layers.remove(index - 1)).map(|it| (index - 1, it)));
            }
        }
        Ok(None)
    }

    /// For [`Self::roll_back`].
    pub(crate) fn position(&self) -> i64 {
        FIRST_OFFSET + self.count
    }

    /// Tells it all the positions that [`Self::roll_back`] may get, besides its start.
    pub(crate) fn set_savepoints(&mut self, positions: Vec<i64>) {
        self.savepoints = positions;
    }

    /// Returns the position of a definition.
    pub(crate) fn advance(&mut self) -> i64 {
        self.count += 1;
        self.position() - 1
    }

    pub(crate) fn roll_back(&mut self, position: i64) {
        if position < self.position() {
            self.draft.roll_back(position);
            // A later table of the same topic has no record before the position.
            while let Some((_, table)) = self.dropped.pop_if(|(at, _)| *at >= position) {
                self.tables.insert(table.source.topic.clone(), table);
            }
            self.tables.retain(|_, table| {
                table.layers.retain(|layer| layer.first < position);
                !table.layers.is_empty()
            });
        }
    }

    /// Keeps the records of the topics that a definition deletes only for a rollback.
    pub(crate) fn set_aside(&mut self, position: i64, topics: &[String]) {
        let tables = topics.iter().filter_map(|it| self.tables.remove(it));
        self.dropped.extend(tables.map(|it| (position, it)));
    }

    /// Takes what the commit writes. What a rollback drops stays.
    pub(crate) fn take(&mut self) -> Self {
        let taken = std::mem::take(self);
        self.draft.creations = taken.draft.creations.clone();
        taken
    }

    /// Takes the records, if all their tables pass the test.
    pub(crate) fn take_rows_if(&mut self, test: &dyn Fn(&Source) -> bool) -> Self {
        let mut taken = Self::default();
        if self.tables.values().all(|it| test(&it.source)) {
            taken.tables = std::mem::take(&mut self.tables);
        }
        taken
    }

    pub(crate) fn has_rows(&self) -> bool {
        !self.tables.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_rows() && self.draft.is_empty()
    }

    /// Whether its records can be written only after its definitions.
    pub(crate) fn needs_definitions(&self) -> bool {
        self.tables.values().any(|it| self.draft.reshapes(&it.source))
    }

    pub(crate) fn has(&self, topic: &str) -> bool {
        self.tables.contains_key(topic)
    }

    /// Returns what a query of these keys, or of all, reads after the committed records.
    pub(crate) fn rows(
        &self,
        source: &Arc<Source>,
        keys: Option<&[Row]>,
    ) -> Result<Option<Box<TableRows>>> {
        let Some(table) = self.tables.get(&source.topic) else { return Ok(None) };
        let keys = keys.filter(|keys| keys.len() <= COPIED_KEYS_MAX && table.has_keys_of(source));
        let Some(keys) = keys else {
            return Ok(Some(TableRows::of_layers(LayerCursor::new(table.layers.clone()))));
        };
        let shape = Shape::of(source);
        let mut records = Vec::new();
        for key in keys {
            let found = layer::find(&table.layers, &shape.identity(key))?;
            records.extend(found.map(|it| it.record));
        }
        Ok(Some(TableRows::of_records(records)))
    }
}
