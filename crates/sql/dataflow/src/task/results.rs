//! Turns the changes of a view into records, and stores its rows for reads.

use sql_scalar::{Datum, Error, Result, Scalar};
use sql_types::Value;

use super::progress::inconsistent;
use super::{Host, Task};
use crate::graph::GATHERED_BYTES_MAX;
use crate::pending::Pending;
use crate::state::{
    Bookkeeping, Cursor, State, add_copies, decode_changes, encode_changes, pop_number,
};
use crate::{Batch, Change, Plan, Row, Store, keys, row_bytes};

/// The last tombstones that a task can write again.
const DELETIONS_KEPT: i64 = 1 << 16;
/// The bounds of one call of [`scan`].
const SCAN_ROWS: usize = 1_024;
const SCAN_BYTES: usize = 1 << 20;

/// The net changes of each key since they were last written.
#[derive(Default)]
pub(super) struct Results {
    pub(super) pending: Pending<Vec<Change>>,
    /// The memory that the last write left.
    deferred_bytes: usize,
}

impl Results {
    pub(super) fn bytes(&self) -> usize {
        self.pending.bytes
    }

    fn add(&mut self, key: &[u8], change: Change) {
        let ((changes, bytes), size) = (self.pending.entry(key), row_bytes(&change.0));
        let before = changes.len();
        merge(changes, change);
        *bytes = (*bytes + changes.len() * size).saturating_sub(before * size);
    }
}

pub(super) fn merge(changes: &mut Vec<Change>, (row, weight): Change) {
    match changes.iter().position(|(known, _)| *known == row) {
        Some(index) if changes[index].1 == -weight => drop(changes.remove(index)),
        Some(index) => changes[index].1 += weight,
        None => changes.push((row, weight)),
    }
}

/// What is stored for a key.
#[derive(Default)]
struct Entry {
    /// The last is current. There are several while the retraction of another is on its way.
    rows: Vec<Change>,
    /// Why the current row is not in the topic; otherwise null.
    rejection: Value,
    /// The flush that wrote it.
    flush: i64,
}

impl Entry {
    fn of(mut stored: Row) -> Self {
        let (flush, rejection) = (pop_number(&mut stored), stored.pop().unwrap_or_default());
        Self { rows: decode_changes(&stored), rejection, flush }
    }

    fn into_row(self) -> Row {
        let mut stored = encode_changes(&self.rows);
        stored.extend([self.rejection, Value::Bigint(self.flush)]);
        stored
    }

    fn as_published(&self) -> Option<&Row> {
        self.rows.last().filter(|_| self.rejection.is_null()).map(|(row, _)| row)
    }

    fn published(mut self) -> Option<Row> {
        self.rows.pop().filter(|_| self.rejection.is_null()).map(|(row, _)| row)
    }
}

/// Returns the row of a stored entry that is in the view's topic.
pub(super) fn published(stored: Row) -> Option<Row> {
    Entry::of(stored).published()
}

/// Returns the row with a key, if it is in this store of the view's last stage.
pub fn look_up(plan: &Plan, store: &mut dyn Store, key: &[Value]) -> Result<Option<Row>> {
    let mut bytes = keys::RESULTS.to_vec();
    keys::append_values(key.iter().zip(plan.key.iter().flatten().map(|it| &it.ty)), &mut bytes);
    let stored = State { store, books: &mut Bookkeeping::default() }.get(&bytes)?;
    Ok(stored.map(Entry::of).and_then(Entry::published))
}

/// Appends some rows from a store of a view's last stage. `from` is empty at first, and then what
/// the last call returned. Returns `None` at the end.
pub fn scan(store: &mut dyn Store, from: &[u8], out: &mut Vec<Row>) -> Result<Option<Vec<u8>>> {
    let mut state = State { store, books: &mut Bookkeeping::default() };
    let (mut cursor, mut rows, mut bytes) = (Cursor::starting(keys::RESULTS, from), 0, 0);
    while let Some((key, stored)) = cursor.next(&mut state)? {
        if rows == SCAN_ROWS || bytes > SCAN_BYTES {
            return Ok(Some(key[keys::RESULTS.len()..].to_vec()));
        }
        (rows, bytes) = (rows + 1, bytes + row_bytes(&stored));
        out.extend(Entry::of(stored).published());
    }
    Ok(None)
}

impl Task {
    pub(super) fn add_results(&mut self, batch: Batch, host: &mut dyn Host) -> Result<()> {
        let Some(columns) = &self.plan.key else {
            return self.append(batch.into_changes().collect(), host);
        };
        let mut key = Vec::new();
        for (row, weight) in batch.into_changes() {
            keys::group(columns, &row, &self.graph.env, &mut key)?;
            self.results.add(&key, (row, weight));
        }
        if self.results.bytes() > 2 * (GATHERED_BYTES_MAX + self.results.deferred_bytes) {
            self.write_results(false, host)?;
        }
        Ok(())
    }

    /// Unless the operators are flushed, a deletion waits: it may be half of an update.
    pub(super) fn write_results(&mut self, is_flushed: bool, host: &mut dyn Host) -> Result<()> {
        if self.holds_results() || self.epochs.writing == 0 && self.has_rejected_result(host) {
            return self.store_held(host);
        }
        let mut pending = std::mem::take(&mut self.results.pending);
        pending.flush();
        while let Some((key, changes)) = pending.next() {
            if !is_flushed && changes.iter().map(|(_, weight)| weight).sum::<i64>() < 0 {
                changes.into_iter().for_each(|change| self.results.add(&key, change));
            } else if !changes.is_empty() {
                self.write_result(&[keys::RESULTS, &key].concat(), changes, host)?;
            }
        }
        self.results.deferred_bytes = self.results.bytes();
        Ok(())
    }

    pub(super) fn write_result(
        &mut self,
        key: &[u8],
        changes: Vec<Change>,
        host: &mut dyn Host,
    ) -> Result<()> {
        let mut entry = self.graph.state(host).get(key)?.map(Entry::of).unwrap_or_default();
        let indexed = self.indexes.entries(key, entry.as_published());
        let mut old = entry.rows.last().map(|(row, _)| row.clone());
        changes.into_iter().for_each(|change| merge(&mut entry.rows, change));
        entry.rows.iter().try_for_each(|(_, copies)| add_copies(0, *copies).map(drop))?;
        let new = entry.rows.last().map(|(row, _)| row);
        if old.as_ref() != new {
            if let Value::String(message) = std::mem::take(&mut entry.rejection) {
                self.graph.failures.add(Error::internal(message.as_str()), -1);
                old = None;
            }
            match new.map(|row| host.publish(row, false)).transpose()? {
                Some(None) => old = None,
                Some(Some(error)) => {
                    entry.rejection = Value::string(&error.message);
                    self.graph.failures.add(error, 1);
                }
                None => {}
            }
            old.map_or(Ok(()), |row| self.write_tombstone(key, &row, host))?;
            entry.flush = self.progress.flushes + 1;
            self.indexes.update(key, &indexed, entry.as_published(), host)?;
        }
        let mut state = self.graph.state(host);
        if entry.rows.is_empty() { state.delete(key) } else { state.put(key, &[&entry.into_row()]) }
    }

    /// Removes the rows of a key if the topic has rejected them, so that they are held like new ones.
    /// Otherwise their correction would wait for itself.
    pub(super) fn take_unpublished(
        &mut self,
        key: &[u8],
        host: &mut dyn Host,
    ) -> Result<Vec<Change>> {
        if self.graph.failures.rows <= 0 || self.plan.skips_failures {
            return Ok(Vec::new());
        }
        let key = [keys::RESULTS, key].concat();
        let mut state = self.graph.state(host);
        let entry = state.get(&key)?.map(Entry::of).unwrap_or_default();
        let Value::String(message) = &entry.rejection else { return Ok(Vec::new()) };
        state.delete(&key)?;
        self.graph.failures.add(Error::internal(message.as_str()), -1);
        Ok(entry.rows)
    }

    /// Also remembers it, in a ring of entries.
    fn write_tombstone(&mut self, key: &[u8], row: &[Value], host: &mut dyn Host) -> Result<()> {
        let mut only_key = vec![Value::Null; row.len()];
        for column in self.plan.key.iter().flatten().filter_map(Scalar::as_column) {
            only_key[column] = row[column].clone();
        }
        host.publish(&only_key, true)?;
        let slot =
            [keys::DELETIONS, &keys::number(self.progress.deletions % DELETIONS_KEPT)].concat();
        self.progress.deletions += 1;
        let rest = [Value::Bytes(key.into()), Value::Bigint(self.progress.flushes + 1)];
        self.graph.state(host).put(&slot, &[&only_key, &rest])
    }

    /// Writes the records of the keys again that have changed after a flush.
    pub(super) fn republish(&mut self, after: Option<i64>, host: &mut dyn Host) -> Result<()> {
        let (mut deletions, mut recent) = (Cursor::all(keys::DELETIONS.to_vec()), 0);
        while let Some((_, mut row)) = deletions.next(&mut self.graph.state(host))? {
            if Some(pop_number(&mut row)) > after {
                recent += 1;
                let stored = self.graph.state(host).get(row.pop().unwrap_or_default().bytes())?;
                if stored.map(Entry::of).and_then(Entry::published).is_none() {
                    host.publish(&row, true)?;
                }
            }
        }
        if recent == DELETIONS_KEPT && after.is_some() {
            return Err(inconsistent(
                "its topic may have lost more deletions than it can write again",
            ));
        }
        let mut rows = Cursor::all(keys::RESULTS.to_vec());
        while let Some((_, stored)) = rows.next(&mut self.graph.state(host))? {
            let entry = Entry::of(stored);
            if Some(entry.flush) > after
                && let Some(row) = entry.published()
            {
                host.publish(&row, false)?;
            }
        }
        Ok(())
    }
}
