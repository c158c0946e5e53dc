//! Turns the records of a table into changes.
//!
//! The entry of a key has its last record in each partition, which is nearly always one. A deletion
//! stays too, because an older row may yet be read from another partition.

use std::sync::Arc;

use sql_scalar::{Datum, Error, Result, code};
use sql_types::Value;

use super::{Context, Operator};
use crate::batch::take_row;
use crate::pending::Pending;
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::corrupt;
use crate::{Row, SplitKey, row_bytes};

/// The positions after a record's columns: see [`crate::Input`].
const TIME: usize = 0;
const OFFSET: usize = 1;
pub(super) const IS_DELETED: usize = 2;
const PARTITION: usize = 3;
const EXTRA: usize = 4;

pub(crate) struct Upserts {
    relation: Arc<str>,
    width: usize,
    /// The records of each key, one after the other.
    pending: Pending<Row>,
}

/// Adds a record to those of its key, unless it was seen before.
fn merge(records: &mut Row, new: &[Value], width: usize) {
    let number = |record: &[Value], field: usize| record[width + field].int();
    let mut all = records.chunks_exact_mut(width + EXTRA);
    match all.find(|old| number(old, PARTITION) == number(new, PARTITION)) {
        Some(old) if [OFFSET, TIME].iter().all(|&it| number(new, it) <= number(old, it)) => {}
        Some(old) if is_partial(new, width) => complete(old, new, width),
        Some(old) => old.clone_from_slice(new),
        None => records.extend_from_slice(new),
    }
}

fn is_partial(record: &[Value], width: usize) -> bool {
    matches!(record[width + IS_DELETED], Value::String(_)) && record.iter().any(Value::is_unchanged)
}

/// Replaces a record with a partial one, which keeps its unchanged values.
#[cold]
fn complete(old: &mut [Value], new: &[Value], width: usize) {
    let has_row =
        matches!(old[width + IS_DELETED], Value::Boolean(false)) || is_partial(old, width);
    for (old, new) in old.iter_mut().zip(new) {
        if !new.is_unchanged() {
            old.clone_from(new);
        } else if !has_row {
            // It stays unreadable: no earlier record may supply the value.
            *old = Value::Null;
        }
    }
    if has_row && !is_partial(old, width) {
        old[width + IS_DELETED] = Value::Boolean(false);
    }
}

/// The row of a key, or why its record is unreadable.
type Current = std::result::Result<Row, String>;

fn emit(current: Option<Current>, weight: i64, cx: &mut Context<'_>) {
    match current {
        None => {}
        Some(Ok(row)) => cx.emit(row, weight),
        // The source of the view has skipped the record.
        Some(Err(reason)) if cx.is_view() && reason.is_empty() => cx.failures.rows += weight,
        Some(Err(reason)) => cx.failures.add(Error::new(code::DATA_EXCEPTION, reason), weight),
    }
}

impl Upserts {
    pub(crate) fn new(relation: Arc<str>, width: usize) -> Self {
        Self { relation, width, pending: Pending::default() }
    }

    /// Returns the columns and the extra fields of the record that counts.
    fn newest<'a>(&self, records: &'a [Value]) -> Option<(&'a [Value], &'a [Value])> {
        let all = records.chunks_exact(self.width + EXTRA).map(|it| it.split_at(self.width));
        all.max_by_key(|(_, extra)| (extra[TIME].int(), extra[PARTITION].int()))
    }

    /// Notes the first [`SplitKey`].
    fn check_partitions(&self, records: &[Value], cx: &mut Context<'_>) {
        if records.len() <= self.width + EXTRA || cx.state.books.split_key.is_some() {
            return;
        }
        let Some((_, newest)) = self.newest(records) else { return };
        let mut all = records.chunks_exact(self.width + EXTRA).map(|it| &it[self.width..]);
        let hidden = all.find(|extra| {
            extra[PARTITION].int() != newest[PARTITION].int()
                && !matches!(extra[IS_DELETED], Value::Boolean(true))
        });
        let Some(hidden) = hidden else { return };
        let split = SplitKey {
            relation: &self.relation,
            newest_partition: newest[PARTITION].int(),
            newest_offset: newest[OFFSET].int(),
            hidden_partition: hidden[PARTITION].int(),
            hidden_offset: hidden[OFFSET].int(),
        };
        cx.state.books.split_key = Some(split.to_string());
    }

    fn current(&self, records: &[Value]) -> Option<Current> {
        let (row, extra) = self.newest(records)?;
        match &extra[IS_DELETED] {
            Value::String(reason) => Some(Err(reason.to_string())),
            is_deleted => (!is_deleted.bool()).then(|| Ok(row.to_vec())),
        }
    }
}

impl Spill for Upserts {
    fn gathered_bytes(&self) -> usize {
        self.pending.gathered_bytes()
    }

    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        self.pending.take_sorted().try_for_each(|(key, records)| run.put_row(&key, &records, &[]))
    }

    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool> {
        let Some((key, mut records)) = runs.next()? else { return Ok(false) };
        while let Some(later) = runs.next_of(&key)? {
            for record in later.chunks_exact(self.width + EXTRA) {
                merge(&mut records, record, self.width);
            }
        }
        self.check_partitions(&records, cx);
        emit(self.current(&records), 1, cx);
        Ok(true)
    }
}

impl Operator for Upserts {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn push(&mut self, _: usize, row: &mut [Value], _: i64, _: &mut Context<'_>) -> Result<()> {
        let (key, row) = row.split_last_mut().ok_or_else(corrupt)?;
        let (records, bytes) = self.pending.entry(key.bytes());
        let before = row_bytes(records);
        if records.is_empty() {
            *records = take_row(row);
        } else {
            merge(records, row, self.width);
        }
        *bytes = *bytes + row_bytes(records) - before;
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((key, mut records)) = self.pending.next() else { return Ok(false) };
        let mut old = None;
        if !cx.is_once {
            let key = cx.key(0, &key, &[]);
            if let Some(mut stored) = cx.state.get(&key)? {
                old = self.current(&stored);
                records
                    .chunks_exact(self.width + EXTRA)
                    .for_each(|it| merge(&mut stored, it, self.width));
                records = stored;
            }
            cx.state.put(&key, &[&records])?;
        }
        self.check_partitions(&records, cx);
        let new = self.current(&records);
        if old != new {
            emit(old, -1, cx);
            emit(new, 1, cx);
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes
    }
}
