//! The operators that sum up the changes of equal rows.

use sql_scalar::{Datum, Result};
use sql_types::{Value, binary};

use super::{Context, Operator, Returned};
use crate::batch::take_row;
use crate::pending::Bag;
use crate::spill::{Merge, RunWriter, Spill, decode};
use crate::state::{corrupt, pop_number};
use crate::{Change, Row, keys};

/// Emits the net changes of its first side, minus those of the second if it has one.
#[derive(Default)]
pub(crate) struct Consolidate {
    gathered: Bag,
    due: std::vec::IntoIter<Change>,
    due_bytes: usize,
    /// They come first, so they take a pass of their own over the runs.
    has_spilled_retractions: bool,
}

impl Spill for Consolidate {
    fn gathered_bytes(&self) -> usize {
        self.gathered.bytes
    }

    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        let mut entries = Vec::new();
        for (row, weight) in self.gathered.take() {
            let mut key = Vec::new();
            binary::write(&row, &mut key);
            self.has_spilled_retractions |= weight < 0;
            entries.push((key, weight));
        }
        entries.sort_unstable();
        entries.iter().try_for_each(|(key, weight)| run.put_row(key, &[], &[*weight]))
    }

    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool> {
        let Some((key, mut first)) = runs.next()? else {
            runs.rewind()?;
            return Ok(std::mem::take(&mut self.has_spilled_retractions));
        };
        let mut weight = pop_number(&mut first);
        while let Some(mut later) = runs.next_of(&key)? {
            weight += pop_number(&mut later);
        }
        if (weight < 0) == self.has_spilled_retractions {
            cx.emit(decode(&key)?, weight);
        }
        Ok(true)
    }
}

impl Operator for Consolidate {
    fn as_spill(&mut self, _: bool) -> Option<&mut dyn Spill> {
        Some(self)
    }

    fn push(
        &mut self,
        side: usize,
        row: &mut [Value],
        weight: i64,
        _: &mut Context<'_>,
    ) -> Result<()> {
        self.gathered.add(take_row(row), if side == 0 { weight } else { -weight });
        Ok(())
    }

    fn flush(&mut self) {
        self.due_bytes = self.gathered.bytes;
        self.due = self.gathered.take().into_iter();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        Ok(cx.emit_next(&mut self.due))
    }

    /// It must not be flushed early, since one side may be ahead of the other.
    fn suspend(&mut self, returned: &mut Returned, cx: &mut Context<'_>) -> Result<Row> {
        while cx.emit_next(&mut self.due) {}
        returned[0] = self.gathered.take();
        Ok(Row::new())
    }

    fn bytes(&self) -> usize {
        self.gathered.bytes
    }

    fn buffer_bytes(&self) -> usize {
        if self.due.len() == 0 { 0 } else { self.due_bytes }
    }
}

/// Gives rows a key: their hash, and the number of the copy. It stores the copies of each hash.
#[derive(Default)]
pub(crate) struct Number {
    changes: Consolidate,
    /// The row with its hash, and the sign of its change.
    current: Change,
    copies: std::ops::Range<i64>,
}

impl Operator for Number {
    fn push(
        &mut self,
        side: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        self.changes.push(side, row, weight, cx)
    }

    fn flush(&mut self) {
        self.changes.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if let Some(copy) = self.copies.next() {
            let (row, sign) = &self.current;
            cx.emit(row.iter().cloned().chain([Value::Bigint(copy + 1)]), *sign);
            return Ok(true);
        }
        let Some((mut row, weight)) = self.changes.due.next() else { return Ok(false) };
        let hash = cx.state.identity(&row);
        let (old, new) = cx.state.add(&cx.key(0, &hash, &[]), &[], weight)?;
        row.push(Value::string(keys::hex(hash)));
        (self.current, self.copies) = ((row, weight.signum()), old.min(new)..old.max(new));
        Ok(true)
    }

    fn suspend(&mut self, returned: &mut Returned, _: &mut Context<'_>) -> Result<Row> {
        let Consolidate { due, gathered, .. } = &mut self.changes;
        returned[0] = std::mem::take(due).chain(gathered.take()).collect();
        if self.copies.is_empty() {
            return Ok(Row::new());
        }
        let numbers = [self.current.1, self.copies.start, self.copies.end].map(Value::Bigint);
        Ok([&self.current.0[..], &numbers].concat())
    }

    fn restore_position(&mut self, position: &[Value], _: &mut Context<'_>) -> Result<()> {
        let [row @ .., sign, start, end] = position else { return Err(corrupt()) };
        self.current = (row.to_vec(), sign.int());
        self.copies = start.int()..end.int();
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.changes.bytes()
    }

    fn buffer_bytes(&self) -> usize {
        self.changes.buffer_bytes()
    }
}
