//! The secondary indexes of a view, in the stores of its last stage.
//!
//! An entry's key has the index, the sort keys of its columns and the row's key, which is also its
//! value. One more entry lists the indexes as of a flush. After a flush by a release without
//! indexes it is out of date, so readers scan until the indexes are built again.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_scalar::{Datum, Result, Type, sort_key};
use sql_types::Value;

use super::progress::Progress;
use super::results::published;
use super::{Host, Task};
use crate::state::{Bookkeeping, Cursor, State, pop_number};
use crate::{Row, Store, keys, row_bytes};

/// An index orders rows by only so many bytes of their sort keys.
const SORTED_BYTES_MAX: usize = 256;
/// The entries that one flush adds to an index that is being built, or deletes from a dropped one.
const SLICE_ENTRIES: usize = 8_192;
/// A lookup reads one state of the store, because a row can move within an index. So its result
/// has a bound, above which the view is scanned.
const FOUND_ROWS_MAX: usize = 16_384;
const FOUND_BYTES_MAX: usize = 4 << 20;

struct Index {
    /// Of its entries.
    prefix: Vec<u8>,
    /// Their positions and types; none once it is dropped.
    columns: Vec<(usize, Type)>,
    /// The key at which work continues: first among its own entries, which are deleted, and then
    /// among the rows. Empty once it is complete.
    position: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Indexes {
    all: Vec<Index>,
}

fn prefix_of(columns: &[usize]) -> Vec<u8> {
    let bytes: Vec<_> = columns.iter().flat_map(|it| (*it as u32).to_be_bytes()).collect();
    [keys::INDEX_ENTRIES, &keys::digest(&bytes)[..8]].concat()
}

impl Index {
    fn is_clearing(&self) -> bool {
        self.position.starts_with(keys::INDEX_ENTRIES)
    }

    fn entry(&self, row_key: &[u8], row: &[Value]) -> Vec<u8> {
        let mut key = self.prefix.clone();
        for (column, ty) in &self.columns {
            sort_key(&row[*column], ty, false, false, &mut key);
        }
        key.truncate(self.prefix.len() + SORTED_BYTES_MAX);
        key.extend_from_slice(row_key);
        key
    }

    /// Does a slice of its work.
    fn advance(&mut self, state: &mut State<'_>) -> Result<()> {
        if self.is_clearing() {
            let end = keys::after(&self.prefix);
            let old = state.store.scan((&self.position[..], &end[..]), false, SLICE_ENTRIES)?;
            old.iter().try_for_each(|(key, _)| state.store.put(key, None))?;
            self.position = match old.get(SLICE_ENTRIES - 1) {
                Some((last, _)) => last.to_vec(),
                None if self.columns.is_empty() => Vec::new(),
                None => keys::RESULTS.to_vec(),
            };
        }
        if self.position.starts_with(keys::RESULTS) {
            let from = std::mem::take(&mut self.position);
            let (mut rows, mut work) = (Cursor::range(from, keys::after(keys::RESULTS), false), 0);
            while let Some((key, stored)) = rows.next(state)? {
                if work >= SLICE_ENTRIES {
                    self.position = key.to_vec();
                    break;
                }
                work += 1 + (row_bytes(&stored) >> 12);
                if let Some(row) = published(stored) {
                    state.store.put(&self.entry(&key, &row), Some(&key[..]))?;
                }
            }
        }
        Ok(())
    }
}

impl Indexes {
    /// Returns the stored indexes without their columns. Outdated ones start over.
    fn load(state: &mut State<'_>, flushes: i64) -> Result<Vec<Index>> {
        let mut stored = state.get(keys::INDEXES)?.unwrap_or_default();
        let is_current = pop_number(&mut stored) == flushes;
        let all = stored.as_chunks::<2>().0.iter().map(|pair| Index {
            prefix: pair[0].bytes().to_vec(),
            columns: Vec::new(),
            position: pair[usize::from(is_current)].bytes().to_vec(),
        });
        Ok(all.collect())
    }

    /// Returns the keys of a row's entries.
    pub(super) fn entries(&self, row_key: &[u8], row: Option<&Row>) -> Vec<Vec<u8>> {
        let Some(row) = row else { return Vec::new() };
        self.all.iter().filter(|it| !it.is_clearing()).map(|it| it.entry(row_key, row)).collect()
    }

    /// Replaces the entries that a key had with those of its new row.
    pub(super) fn update(
        &self,
        row_key: &[u8],
        old: &[Vec<u8>],
        row: Option<&Row>,
        store: &mut dyn Store,
    ) -> Result<()> {
        let new = self.entries(row_key, row);
        old.iter().filter(|it| !new.contains(it)).try_for_each(|it| store.put(it, None))?;
        new.iter().filter(|it| !old.contains(it)).try_for_each(|it| store.put(it, Some(row_key)))
    }

    /// Does a slice of the work on each index, and stores their list as of a flush.
    pub(super) fn flush(&mut self, flushes: i64, state: &mut State<'_>) -> Result<()> {
        if self.all.is_empty() {
            return Ok(());
        }
        self.all.iter_mut().try_for_each(|index| index.advance(state))?;
        self.all.retain(|index| !index.columns.is_empty() || index.is_clearing());
        let parts = self.all.iter().flat_map(|index| [&index.prefix, &index.position]);
        let row: Row = parts.map(|bytes| Value::Bytes(bytes.as_slice().into())).collect();
        state.put(keys::INDEXES, &[&row[..], &[Value::Bigint(flushes)][..]])
    }
}

impl Task {
    /// Says which indexes the view has, each by the positions and types of its columns. It must be
    /// called before the first input. Flushes then build new ones, and delete the others.
    pub fn set_indexes(
        &mut self,
        wanted: &[Vec<(usize, Type)>],
        host: &mut dyn Host,
    ) -> Result<()> {
        if self.stage < self.plan.depth() || !self.plan.is_keyed() {
            return Ok(());
        }
        let mut all = Indexes::load(&mut self.graph.state(host), self.progress.flushes)?;
        for columns in wanted {
            let prefix = prefix_of(&columns.iter().map(|it| it.0).collect::<Vec<_>>());
            match all.iter_mut().find(|index| index.prefix == prefix) {
                Some(index) => index.columns.clone_from(columns),
                None => {
                    all.push(Index { position: prefix.clone(), prefix, columns: columns.clone() })
                }
            }
        }
        for dropped in all.iter_mut().filter(|index| index.columns.is_empty()) {
            dropped.position.clone_from(&dropped.prefix);
        }
        self.indexes = Indexes { all };
        Ok(())
    }

    /// Whether it needs further flushes for its indexes, even without input.
    pub fn is_indexing(&self) -> bool {
        self.indexes.all.iter().any(|index| !index.position.is_empty())
    }
}

/// Returns the rows of a store of a view's last stage in some [`sql_algebra::IndexRanges`], and
/// perhaps others. Returns `None` if the store must be scanned: the index is not complete, or the
/// rows are many.
pub fn look_up_index(
    store: &mut dyn Store,
    columns: &[usize],
    ranges: &[[Vec<u8>; 2]],
) -> Result<Option<Vec<Row>>> {
    let mut state = State { store, books: &mut Bookkeeping::default() };
    let (prefix, flushes) = (prefix_of(columns), Progress::load(&mut state)?.flushes);
    let all = Indexes::load(&mut state, flushes)?;
    if !all.iter().any(|index| index.prefix == prefix && index.position.is_empty()) {
        return Ok(None);
    }
    let (mut row_keys, mut room) = (BTreeSet::<Bytes>::new(), FOUND_ROWS_MAX);
    for range in ranges {
        let [from, last] = range
            .each_ref()
            .map(|end| [&prefix[..], &end[..end.len().min(SORTED_BYTES_MAX)]].concat());
        let to = keys::after(&last);
        if from < to {
            let found = state.store.scan((&from[..], &to[..]), false, room + 1)?;
            let Some(rest) = room.checked_sub(found.len()) else { return Ok(None) };
            room = rest;
            row_keys.extend(found.into_iter().map(|(_, row_key)| row_key));
        }
    }
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for row_key in row_keys {
        let Some(row) = state.get(&row_key)?.and_then(published) else { continue };
        bytes += row_bytes(&row);
        if bytes > FOUND_BYTES_MAX {
            return Ok(None);
        }
        rows.push(row);
    }
    Ok(Some(rows))
}
