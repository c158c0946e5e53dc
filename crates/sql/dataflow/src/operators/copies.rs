//! Turns the records of a table without a key into changes, by counting the copies of each row.
//!
//! A count is negative while a deletion has been read and its row has not, which may yet come from
//! another partition. Until then the deletion is a failed row.

use sql_scalar::{Datum, Error, Result, code};
use sql_types::Value;

use super::upsert::IS_DELETED;
use super::{Context, Operator};
use crate::batch::take_row;
use crate::pending::Pending;
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::{corrupt, pop_number};
use crate::{Row, row_bytes};

const NO_ROW: &str = "a row without a key was updated or deleted, but its topic does not have the \
                      row; give the table a key, or set message.key.columns in the connector";

pub(crate) struct Copies {
    width: usize,
    /// Each row, and the change of its count.
    pending: Pending<(Row, i64)>,
}

impl Copies {
    pub(crate) fn new(width: usize) -> Self {
        Self { width, pending: Pending::default() }
    }
}

impl Spill for Copies {
    fn gathered_bytes(&self) -> usize {
        self.pending.gathered_bytes()
    }

    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        self.pending
            .take_sorted()
            .try_for_each(|(key, (row, change))| run.put_row(&key, &row, &[change]))
    }

    fn restore(&mut self, runs: &mut Merge, _: &mut Context<'_>) -> Result<bool> {
        let Some((key, mut row)) = runs.next()? else { return Ok(false) };
        let mut change = pop_number(&mut row);
        while let Some(mut later) = runs.next_of(&key)? {
            change += pop_number(&mut later);
        }
        *self.pending.entry(&key).0 = (row, change);
        self.pending.flush();
        Ok(true)
    }
}

impl Operator for Copies {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn push(&mut self, _: usize, row: &mut [Value], _: i64, _: &mut Context<'_>) -> Result<()> {
        let (key, row) = row.split_last_mut().ok_or_else(corrupt)?;
        let ((known, change), bytes) = self.pending.entry(key.bytes());
        *change += if row[self.width + IS_DELETED].bool() { -1 } else { 1 };
        if known.len() < self.width {
            *known = take_row(&mut row[..self.width]);
            *bytes += row_bytes(known);
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((key, (row, change))) = self.pending.next() else { return Ok(false) };
        let mut old: i64 = 0;
        if !cx.is_once && change != 0 {
            let key = cx.key(0, &key, &[]);
            old = cx.state.get(&key)?.map_or(0, |mut stored| pop_number(&mut stored));
            match old + change {
                0 => cx.state.delete(&key)?,
                new => cx.state.put(&key, &[&[Value::Bigint(new)]])?,
            }
        }
        let weight = (old + change).max(0) - old.max(0);
        if weight != 0 {
            cx.emit(row, weight);
        }
        if weight != change {
            cx.failures.add(Error::new(code::DATA_EXCEPTION, NO_ROW), weight - change);
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes
    }
}
