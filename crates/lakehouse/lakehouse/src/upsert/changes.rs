//! The last change of each key since the last commit.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client_core::Record;
use iceberg::{Schema, Value};
use iceberg_files::{Layout, Positions};

use super::keys::{Key, Slot};
use super::{Deletes, Index, Origin};
use crate::budget::{Account, Budget};
use crate::error::Error;
use crate::output::Output;
use crate::table::{ROWS_PER_TURN, Table};

/// What a change needs besides its row: its key, its place in the tree, and later a [`Written`].
const CHANGE_BYTES: usize = 256;
/// The allocator's overhead for a block, and the counts of a shared one.
const BLOCK_BYTES: usize = 32;

struct Change {
    origin: Origin,
    /// `None` deletes the key.
    row: Option<Vec<Value>>,
    unavailable: Option<Box<Unavailable>>,
}

/// Columns that an update left out, and that no earlier change in the buffer has.
struct Unavailable {
    columns: Vec<usize>,
    /// Whether the key was deleted before, so that the table's row is not the previous one.
    follows_delete: bool,
    record: Record,
}

impl Change {
    fn memory(&self) -> usize {
        let record = self.unavailable.as_ref().map_or(0, |_| size_of::<Unavailable>());
        CHANGE_BYTES + record + self.row.as_deref().map_or(0, memory_of)
    }

    /// Takes the unavailable values from the change that this one replaces.
    fn inherit(&mut self, earlier: &Change) {
        let (Some(row), Some(unavailable)) = (&mut self.row, &mut self.unavailable) else { return };
        let Some(earlier_row) = &earlier.row else {
            unavailable.follows_delete = true;
            return;
        };
        for column in &unavailable.columns {
            row[*column] = earlier_row[*column].clone();
        }
        let missing = earlier.unavailable.as_deref();
        // An event never leaves out a null, so a null is still missing.
        unavailable.columns.retain(|column| row[*column].is_null());
        unavailable.follows_delete = missing.is_some_and(|it| it.follows_delete);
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
}

pub(crate) struct Changes {
    by_key: BTreeMap<Key, Change>,
    /// Whether a change refers to a fetch response, so that those count as well.
    holds_records: bool,
    pub(crate) account: Account,
}

impl Changes {
    pub(crate) fn new(budget: &Arc<Budget>) -> Self {
        Changes { by_key: BTreeMap::new(), holds_records: false, account: budget.account() }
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
        let unavailable = (!columns.is_empty()).then(|| {
            Box::new(Unavailable { columns, follows_delete: false, record: record.clone() })
        });
        self.holds_records |= unavailable.is_some();
        if self.holds_records {
            self.account.add(crate::log::size_of_record(record));
        }
        let mut change =
            Change { origin: Origin { partition, timestamp: record.timestamp }, row, unavailable };
        match self.by_key.entry(Key::new(key)) {
            Entry::Vacant(entry) => self.account.add(entry.insert(change).memory()),
            Entry::Occupied(mut entry) if change.origin.replaces(entry.get().origin) => {
                change.inherit(entry.get());
                self.account.set(self.account.used() + change.memory() - entry.get().memory());
                entry.insert(change);
            }
            Entry::Occupied(_) => {}
        }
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
        let mut outcome =
            Outcome { written: Vec::with_capacity(self.by_key.len()), ..Outcome::default() };
        let mut partial: BTreeMap<u64, Vec<Partial>> = BTreeMap::new();
        self.holds_records = false;
        for (count, (key, Change { origin, row, unavailable })) in
            std::mem::take(&mut self.by_key).into_iter().enumerate()
        {
            if count.is_multiple_of(ROWS_PER_TURN) {
                table.lake.give_way().await;
            }
            let old = index.find(&key)?;
            if old.is_some_and(|old| !origin.replaces(old.origin)) {
                continue;
            }
            let old = old.filter(|old| old.file != Slot::DELETED);
            if let Some(old) = old {
                index.delete(&mut outcome.deletes, old.file, old.position);
            }
            let mut written = Written { key, origin, place: None, had_row: old.is_some() };
            match (row, unavailable, old) {
                (Some(row), Some(unavailable), Some(old)) if !unavailable.follows_delete => {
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
        rows.iter().flat_map(|it| &it.unavailable.columns).copied().collect();
    let ids: Vec<i32> = needed.iter().map(|column| schema.fields[*column].id).collect();
    let mut scan = table.scan(file, &Layout::select(schema, &ids)?, Positions::default())?;
    for Partial { position, mut row, unavailable, mut written } in rows {
        let Unavailable { columns, record, .. } = *unavailable;
        scan.reader.seek(position);
        let (_, old) = scan
            .next()
            .await?
            .ok_or_else(|| Error::Stop(format!("{} has no row {position}", file.path)))?;
        for (column, value) in needed.iter().zip(old) {
            if columns.contains(column) {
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
