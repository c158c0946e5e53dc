//! The last operator of a local query, which collects its rows. It stops the query in the middle of
//! a record at its LIMIT or its memory limit, since one record can have any number of results.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sql_types::Value;
use streams_core::{BoxError, Error, ErrorKind, FixedKeyContext, FixedKeyProcessor};

use super::driver::MEMORY_LIMIT;
use crate::analyze::KeyPart;
use crate::results::row_bytes;
use crate::run::{Key, KeyRef, Row};
use crate::{Merger, ResultRow, RunError};

pub(super) struct Results {
    pub(super) merger: Merger,
    /// The memory of the query's stores, which counts against the same limit.
    pub(super) store_bytes: usize,
    rows: Vec<ResultRow>,
    row_bytes: usize,
    /// A bounded aggregation returns only the last row of each group, in the order of the groups'
    /// first records. These are their positions in `groups`.
    positions: HashMap<Key, usize>,
    groups: Vec<Option<Row>>,
    group_bytes: usize,
}

impl Results {
    pub(super) fn new(merger: Merger) -> Arc<Mutex<Self>> {
        let (rows, positions, groups) = Default::default();
        Arc::new(Mutex::new(Results {
            merger,
            store_bytes: 0,
            rows,
            row_bytes: 0,
            positions,
            groups,
            group_bytes: 0,
        }))
    }

    /// Returns the memory that is left.
    pub(super) fn check(&mut self) -> Result<usize, RunError> {
        self.merger.check_memory(self.store_bytes + self.row_bytes + self.group_bytes)
    }

    pub(super) fn take(&mut self, out: &mut Vec<ResultRow>) {
        out.append(&mut self.rows);
        self.row_bytes = 0;
    }

    pub(super) fn finish(&mut self, empty_row: Option<Row>, out: &mut Vec<ResultRow>) {
        if self.groups.is_empty() {
            self.groups.push(empty_row);
        }
        self.groups.drain(..).flatten().for_each(|row| self.merger.push(row, out));
        self.merger.finish(out);
    }

    fn push(&mut self, values: Row, tombstone: bool) {
        let count = self.rows.len();
        self.merger.push_row(ResultRow { values, tombstone }, &mut self.rows);
        self.row_bytes += self.rows.get(count).map_or(0, ResultRow::bytes);
    }

    fn update_group(&mut self, key: &Key, row: Option<Row>) {
        let position = *self.positions.entry(key.clone()).or_insert_with(|| {
            self.group_bytes += size_of::<Key>() + row_bytes(&key.values);
            self.groups.push(None);
            self.groups.len() - 1
        });
        self.group_bytes += row.as_deref().map_or(0, row_bytes);
        let old = std::mem::replace(&mut self.groups[position], row);
        self.group_bytes -= old.as_deref().map_or(0, row_bytes);
    }
}

#[derive(Clone)]
pub(super) struct Output {
    pub(super) results: Arc<Mutex<Results>>,
    pub(super) tombstone: Option<Vec<Option<KeyPart>>>,
    pub(super) keeps_last_rows: bool,
}

impl FixedKeyProcessor<Key, Row> for Output {
    type Value = Row;

    fn process(
        &mut self,
        key: Option<&Key>,
        row: Option<Row>,
        _: &mut FixedKeyContext<'_, Row>,
    ) -> Result<(), BoxError> {
        let mut results = self.results.lock();
        match (key.filter(|_| self.keeps_last_rows), row, &self.tombstone) {
            (Some(key), row, _) => results.update_group(key, row),
            (None, Some(row), _) => results.push(row, false),
            (None, None, Some(parts)) => results.push(key_columns(parts, KeyRef::of(key)), true),
            (None, None, None) => {}
        }
        // No handler skips an error of this kind.
        let stop = |reason| Err(Error::new(ErrorKind::Store, reason).into());
        if results.merger.is_done() {
            return stop("the LIMIT is reached");
        }
        if results.check().is_err() { stop(MEMORY_LIMIT) } else { Ok(()) }
    }
}

fn key_columns(parts: &[Option<KeyPart>], key: KeyRef<'_>) -> Vec<Value> {
    let [start, end] = key.bounds();
    let value = |part: &Option<KeyPart>| match part {
        Some(KeyPart::Column(index)) => key.column(*index),
        Some(KeyPart::WindowStart) => start.clone(),
        Some(KeyPart::WindowEnd) => end.clone(),
        None => Value::Null,
    };
    parts.iter().map(value).collect()
}
