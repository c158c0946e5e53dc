//! The last change of each key since the last commit.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::Record;
use iceberg::{Schema, Value};
use iceberg_files::{Layout, Positions};

use super::copies::Copies;
use super::keys::{Key, Slot};
use super::{Deletes, Index, Origin};
use crate::error::Error;
use crate::memory::{Account, Budget};
use crate::output::Output;
use crate::table::{Lake, ROWS_PER_TURN, Table};

/// What a change needs besides its row: its key, its place in the tree, and later a [`Written`].
const CHANGE_BYTES: usize = 256;
/// The allocator's overhead for a block, and the counts of a shared one.
const BLOCK_BYTES: usize = 32;

struct Change {
    origin: Origin,
    /// Of the first change in the buffer that it has taken values from, or its own.
    base: Origin,
    /// `None` deletes the key.
    row: Option<Vec<Value>>,
    unavailable: Option<Box<Unavailable>>,
}

/// Columns that an update left out, and that no earlier change in the buffer has.
struct Unavailable {
    columns: Vec<usize>,
    /// Those that no earlier change in the buffer has deleted or set to null, so that the table's row
    /// has their previous values.
    unchanged: Vec<usize>,
    record: Record,
}

impl Change {
    fn memory(&self) -> usize {
        let record = self.unavailable.as_ref().map_or(0, |_| size_of::<Unavailable>());
        CHANGE_BYTES + record + self.row.as_deref().map_or(0, memory_of)
    }

    fn unchanged(&self) -> &[usize] {
        self.unavailable.as_ref().map(|it| it.unchanged.as_slice()).unwrap_or_default()
    }

    /// Takes the unavailable values from the change that this one replaces.
    fn inherit(&mut self, earlier: &Change) {
        let (Some(row), Some(unavailable)) = (&mut self.row, &mut self.unavailable) else { return };
        self.base = earlier.base;
        unavailable.unchanged.retain(|column| earlier.unchanged().contains(column));
        let Some(earlier_row) = &earlier.row else { return };
        for column in &unavailable.columns {
            row[*column] = earlier_row[*column].clone();
        }
        // An event never leaves out a null, so a null is still missing.
        unavailable.columns.retain(|column| row[*column].is_null());
        if unavailable.columns.is_empty() {
            self.unavailable = None;
        }
    }
}

fn memory_of(values: &[Value]) -> usize {
    let owned = |value: &Value| match value {
        Value::String(text) => BLOCK_BYTES + text.len(),
        Value::Bytes(bytes) => BLOCK_BYTES + bytes.len(),
        Value::Array(values) | Value::Struct(values) => memory_of(values),
        Value::Map(pairs) => pairs
            .iter()
            .flat_map(|(key, value)| [key, value])
            .map(|it| memory_of(std::slice::from_ref(it)))
            .sum(),
        _ => 0,
    };
    BLOCK_BYTES + size_of_val(values) + values.iter().map(owned).sum::<usize>()
}

/// Copies binary values, since each would keep a whole fetch response in memory.
fn detach(value: &mut Value) {
    match value {
        Value::Bytes(bytes) => *bytes = bytes.to_vec().into(),
        Value::Array(values) | Value::Struct(values) => values.iter_mut().for_each(detach),
        Value::Map(pairs) => {
            pairs.iter_mut().flat_map(|(key, value)| [key, value]).for_each(detach)
        }
        _ => {}
    }
}

/// A change whose row is in a data file.
pub(crate) struct Written {
    pub(super) key: Key,
    pub(super) origin: Origin,
    /// As [`Output::push`] returns it; `None` for a delete.
    pub(super) place: Option<(usize, u64)>,
    pub(super) had_row: bool,
}

/// The result of [`Changes::write`].
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) written: Vec<Written>,
    pub(crate) deletes: Deletes,
    /// The records whose unavailable values were found nowhere, with partition and reason.
    pub(crate) incomplete: Vec<(i32, Record, String)>,
    pub(crate) copies: Copies,
}

pub(crate) struct Changes {
    by_key: BTreeMap<Key, Change>,
    /// Whether a change refers to a fetch response, so that those count as well.
    holds_records: bool,
    copies: Copies,
    pub(crate) account: Account,
}

impl Changes {
    pub(crate) fn new(budget: &Arc<Budget>) -> Self {
        Changes {
            by_key: BTreeMap::new(),
            holds_records: false,
            copies: Copies::default(),
            account: budget.account(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Adds an upsert, or without a row a delete. `columns` are the row's unavailable ones.
    pub(crate) fn push(
        &mut self,
        partition: i32,
        record: &Record,
        key: &[u8],
        mut row: Option<Vec<Value>>,
        columns: Vec<usize>,
    ) {
        row.iter_mut().flatten().for_each(detach);
        self.copies.add(&columns, record.timestamp);
        let unavailable = (!columns.is_empty()).then(|| {
            Box::new(Unavailable { unchanged: columns.clone(), columns, record: record.clone() })
        });
        self.holds_records |= unavailable.is_some();
        if self.holds_records {
            self.account.add(crate::log::size_of_record(record));
        }
        let origin = Origin { partition, timestamp: record.timestamp };
        let mut change = Change { origin, base: origin, row, unavailable };
        match self.by_key.entry(Key::new(key)) {
            Entry::Vacant(entry) => self.account.add(entry.insert(change).memory()),
            Entry::Occupied(mut entry) if change.origin.replaces(entry.get().origin) => {
                change.inherit(entry.get());
                self.account.set(self.account.used() + change.memory() - entry.get().memory());
                entry.insert(change);
            }
            Entry::Occupied(entry) if entry.get().row.is_some() => {
                self.copies.add_late(partition, change.unchanged(), entry.get().origin.timestamp);
            }
            Entry::Occupied(_) => {}
        }
    }

    /// Returns the oldest timestamp of a row whose key the table lacks, but at most `oldest`.
    pub(crate) async fn oldest_insert(
        &self,
        lake: &Lake,
        index: &mut Index,
        mut oldest: i64,
    ) -> Result<i64, Error> {
        let mut lookups = 0_usize;
        for (key, change) in &self.by_key {
            if change.row.is_none() || change.origin.timestamp >= oldest {
                continue;
            }
            if index.find(key)?.is_none_or(|slot| slot.file == Slot::DELETED) {
                oldest = change.origin.timestamp;
            }
            lookups += 1;
            if lookups.is_multiple_of(ROWS_PER_TURN) {
                lake.give_way().await;
            }
        }
        Ok(oldest)
    }

    /// Writes the rows in key order, and finds the ones that they replace. The caller clears the
    /// account when it has dropped the result.
    pub(crate) async fn write(
        &mut self,
        table: &Table,
        schema: &Schema,
        index: &mut Index,
        output: &mut Output,
    ) -> Result<Outcome, Error> {
        let mut outcome = Outcome {
            written: Vec::with_capacity(self.by_key.len()),
            copies: std::mem::take(&mut self.copies),
            ..Outcome::default()
        };
        let mut partial: BTreeMap<u64, Vec<Partial>> = BTreeMap::new();
        self.holds_records = false;
        for (count, (key, change)) in std::mem::take(&mut self.by_key).into_iter().enumerate() {
            if count.is_multiple_of(ROWS_PER_TURN) {
                table.lake.give_way().await;
            }
            let old = index.find(&key)?;
            match old {
                Some(old) if !change.origin.replaces(old.origin) => {
                    if old.file != Slot::DELETED {
                        outcome.copies.add_late(
                            change.origin.partition,
                            change.unchanged(),
                            old.origin.timestamp,
                        );
                    }
                    continue;
                }
                // The table's row belongs between two changes of the buffer.
                Some(old) if !change.base.replaces(old.origin) => {
                    outcome.copies.add_late(
                        change.base.partition,
                        change.unchanged(),
                        change.origin.timestamp,
                    );
                }
                _ => {}
            }
            let Change { origin, row, unavailable, .. } = change;
            let old = old.filter(|old| old.file != Slot::DELETED);
            if let Some(old) = old {
                index.delete(&mut outcome.deletes, old.file, old.position);
            }
            let mut written = Written { key, origin, place: None, had_row: old.is_some() };
            match (row, unavailable, old) {
                (Some(row), Some(unavailable), Some(old)) if !unavailable.unchanged.is_empty() => {
                    let row = Partial { position: old.position, row, unavailable, written };
                    partial.entry(old.file).or_default().push(row);
                    continue;
                }
                (Some(row), unavailable, _) => {
                    if let Some(unavailable) = unavailable {
                        let reason = not_found(&schema.fields[unavailable.columns[0]].name);
                        outcome.incomplete.push((origin.partition, unavailable.record, reason));
                    }
                    written.place = Some(output.write(table, &row).await?);
                }
                (None, ..) => {}
            }
            outcome.written.push(written);
        }
        for (number, rows) in partial {
            complete(table, schema, &index.files[&number].data, rows, output, &mut outcome).await?;
        }
        Ok(outcome)
    }
}

fn not_found(column: &str) -> String {
    format!(
        "the change event leaves out column {column}, and the table has no earlier row with its \
         key and a value there, so the value is null; set REPLICA IDENTITY FULL on the source table"
    )
}

/// A row that needs columns of the row at `position`.
struct Partial {
    position: u64,
    row: Vec<Value>,
    unavailable: Box<Unavailable>,
    written: Written,
}

/// Writes the rows whose previous ones are in `file`, which is read once.
async fn complete(
    table: &Table,
    schema: &Schema,
    file: &iceberg::DataFile,
    mut rows: Vec<Partial>,
    output: &mut Output,
    outcome: &mut Outcome,
) -> Result<(), Error> {
    rows.sort_unstable_by_key(|it| it.position);
    let needed: BTreeSet<usize> =
        rows.iter().flat_map(|it| &it.unavailable.unchanged).copied().collect();
    let ids: Vec<i32> = needed.iter().map(|column| schema.fields[*column].id).collect();
    let mut scan = table.scan(file, &Layout::select(schema, &ids)?, Positions::default())?;
    for Partial { position, mut row, unavailable, mut written } in rows {
        let Unavailable { columns, unchanged, record } = *unavailable;
        scan.reader.seek(position);
        let (_, old) = scan
            .next()
            .await?
            .ok_or_else(|| Error::Stop(format!("{} has no row {position}", file.path)))?;
        for (column, value) in needed.iter().zip(old) {
            if unchanged.contains(column) {
                row[*column] = value;
            }
        }
        // An event never leaves out a null, so the column is newer than the row.
        if let Some(column) = columns.iter().find(|column| row[**column].is_null()) {
            let reason = not_found(&schema.fields[*column].name);
            outcome.incomplete.push((written.origin.partition, record, reason));
        }
        written.place = Some(output.write(table, &row).await?);
        outcome.written.push(written);
    }
    Ok(())
}
