//! The records and definitions that a transaction has yet to commit. No I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql::table::{KeyDecoder, Shape};
use sql::{InputRecord, Source};
use wire::Uuid;

use super::Row;
use super::index::{Identity, Records, size};
use crate::standard::Draft;

/// Pending records have offsets from this one on, so that they replace the committed ones.
pub(super) const FIRST_OFFSET: i64 = 1 << 62;

/// The partition and the offset of a key's committed row, if it has one.
pub(super) type Version = Option<(i32, i64)>;

#[derive(Default)]
pub(crate) struct Pending {
    /// By topic.
    pub(super) tables: BTreeMap<String, Table>,
    /// Those of the tables that it has dropped, with the position of the DROP.
    dropped: Vec<(i64, Table)>,
    pub(crate) draft: Draft,
    /// Of all records and definitions that were ever added.
    count: i64,
    pub(super) bytes: usize,
}

#[derive(Clone)]
pub(super) struct Table {
    pub(super) source: Arc<Source>,
    /// `None` if only the commit will create the topic.
    pub(super) topic_id: Option<Uuid>,
    /// A row of an append-only table has its offset as its key.
    pub(super) keys: BTreeMap<Identity, Key>,
}

#[derive(Clone)]
pub(super) struct Key {
    /// What the block's first write of the key replaced.
    pub(super) base: Version,
    /// The last one counts. Savepoints need the others.
    pub(super) records: Vec<Arc<InputRecord>>,
}

/// The records of one statement.
pub(super) struct Staged {
    pub(super) source: Arc<Source>,
    pub(super) topic_id: Option<Uuid>,
    pub(super) records: Vec<(Option<Identity>, Version, InputRecord)>,
}

impl Table {
    /// Returns the last records of these keys, or of all.
    fn select(&self, keys: Option<&[Identity]>) -> Vec<(&Identity, &Arc<InputRecord>)> {
        let named = keys.into_iter().flatten().filter_map(|key| self.keys.get_key_value(key));
        let all = keys.is_none().then_some(&self.keys).into_iter().flatten();
        named.chain(all).filter_map(|(key, it)| Some((key, it.records.last()?))).collect()
    }

    /// Whether a relation on the same topic identifies its rows as this one does.
    pub(super) fn has_keys_of(&self, other: &Source) -> bool {
        self.source.kind == other.kind
            && KeyDecoder::signature(&self.source) == KeyDecoder::signature(other)
    }
}

impl Pending {
    pub(super) fn add(&mut self, Staged { source, topic_id, records }: Staged) {
        if records.is_empty() {
            return;
        }
        let table = self.tables.entry(source.topic.clone());
        let table = table.or_insert_with(|| Table {
            source: Arc::clone(&source),
            topic_id,
            keys: BTreeMap::new(),
        });
        // It may have a new column.
        table.source = source;
        for (identity, base, mut record) in records {
            let offset = FIRST_OFFSET + self.count;
            let identity = identity.unwrap_or_else(|| offset.to_be_bytes().into());
            self.bytes += size(&identity, &record);
            let key = table.keys.entry(identity).or_insert(Key { base, records: Vec::new() });
            // Only the last record is written, so it needs the committed row's bytes and partition.
            if let Some(first) = key.records.first() {
                record = InputRecord { value: record.value, ..InputRecord::clone(first) };
            }
            key.records.push(Arc::new(InputRecord { offset, ..record }));
            self.count += 1;
        }
    }

    /// For [`Self::roll_back`].
    pub(crate) fn position(&self) -> i64 {
        FIRST_OFFSET + self.count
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
            self.retain(|record| record.offset < position);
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
            self.bytes = 0;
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

    fn retain(&mut self, is_kept: impl Fn(&InputRecord) -> bool) {
        let dropped = self.dropped.iter().flat_map(|(_, table)| &table.keys);
        let sizes =
            dropped.flat_map(|(identity, key)| key.records.iter().map(|it| size(identity, it)));
        self.bytes = sizes.sum();
        self.tables.retain(|_, table| {
            table.keys.retain(|identity, key| {
                key.records.retain(|record| is_kept(record));
                self.bytes += key.records.iter().map(|it| size(identity, it)).sum::<usize>();
                !key.records.is_empty()
            });
            !table.keys.is_empty()
        });
    }

    pub(crate) fn has(&self, topic: &str) -> bool {
        self.tables.contains_key(topic)
    }

    /// Returns what a query of these keys, or of all, reads after the committed records.
    pub(crate) fn records(&self, source: &Source, keys: Option<&[Row]>) -> Vec<Arc<InputRecord>> {
        let Some(table) = self.tables.get(&source.topic) else { return Vec::new() };
        let (shape, keys) = (Shape::of(source), keys.filter(|_| table.has_keys_of(source)));
        let keys: Option<Vec<_>> =
            keys.map(|keys| keys.iter().map(|key| shape.identity(key)).collect());
        table.select(keys.as_deref()).into_iter().map(|(_, record)| Arc::clone(record)).collect()
    }

    /// Applies the records of these keys, or of all, to the committed ones.
    pub(super) fn overlay(&self, topic: &str, keys: Option<&[Identity]>, found: &mut Records) {
        for (key, record) in self.tables.get(topic).map(|it| it.select(keys)).unwrap_or_default() {
            if record.value.is_some() {
                found.insert(key.clone(), Box::new(InputRecord::clone(record)));
            } else {
                found.remove(key);
            }
        }
    }
}
