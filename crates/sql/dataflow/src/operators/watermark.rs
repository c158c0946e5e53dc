//! The operators that act on watermarks: they drop late rows, delete state, and close windows.

use sql_scalar::{Datum, Result, Scalar, sort_key};
use sql_types::Value;

use super::timers::{Step, Timers};
use super::{Context, Operator, Returned};
use crate::batch::{take_row, take_values};
use crate::state::Cursor;
use crate::time::{Bound, Marks};
use crate::{Row, keys};

/// Drops what an idle partition sends after the watermark has passed it.
pub(crate) struct Gate {
    marks: Marks,
    /// The values of the bounds; empty after a flush.
    least: Vec<(usize, i64)>,
}

impl Gate {
    pub(crate) fn new(marks: Marks) -> Self {
        Self { marks, least: Vec::new() }
    }
}

impl Operator for Gate {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if self.least.is_empty() {
            let time = &cx.state.books.time;
            self.least.extend(self.marks.columns.iter().map(|it| (it.0, it.1.at(time, cx.env))));
        }
        if self.least.iter().all(|it| row[it.0].int() >= it.1) {
            cx.emit(take_values(row), weight);
        } else {
            let rows = row.last().filter(|_| self.marks.is_partial).map_or(weight, Datum::int);
            cx.state.books.time.late_rows += rows;
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.least.clear();
    }
}

/// Which entries of its group expire with a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Group,
    /// The one whose key continues with the row's identity.
    Row,
    /// Those whose key continues with an earlier time, as a number.
    Sessions,
    /// Those whose key continues with an earlier time, as a sort key.
    SessionRows,
}

/// The entries of a row are not needed again once its `time` is below `bound`.
#[derive(Clone)]
pub(crate) struct Expiry {
    pub(crate) time: Scalar,
    pub(crate) bound: Bound,
    pub(crate) group: Vec<Scalar>,
    pub(crate) extent: Extent,
}

/// Deletes entries of other operators, whose input or output it reads. It comes after them in the
/// plan, so they are flushed before it. It emits nothing.
pub(crate) struct Expire {
    expiry: Expiry,
    /// Each is an operator and a kind of entry.
    prefixes: Vec<[u8; 3]>,
    timers: Timers,
    deleting: Vec<Cursor>,
    name: Vec<u8>,
}

impl Expire {
    pub(crate) fn new(expiry: Expiry, prefixes: Vec<[u8; 3]>) -> Self {
        Self { expiry, prefixes, timers: Timers::new(), deleting: Vec::new(), name: Vec::new() }
    }

    /// Returns false if no deletion is left of the last timer.
    fn delete_next(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some(cursor) = self.deleting.last_mut() else { return Ok(false) };
        match cursor.next(&mut cx.state)? {
            Some((key, _)) => cx.state.delete(&key)?,
            None => drop(self.deleting.pop()),
        }
        Ok(true)
    }

    fn begin(&mut self, time: i64, name: &[u8], cx: &mut Context<'_>) -> Result<()> {
        for prefix in &self.prefixes {
            let from = [&prefix[..], name].concat();
            let mut to = from.clone();
            match self.expiry.extent {
                Extent::Row => return cx.state.delete(&from),
                Extent::Group => to = keys::after(&from),
                Extent::Sessions => to.extend(keys::number(time)),
                Extent::SessionRows => {
                    sort_key(&Value::Bigint(time), &self.expiry.time.ty, false, false, &mut to);
                }
            }
            self.deleting.push(Cursor::range(from, to, false));
        }
        Ok(())
    }
}

impl Operator for Expire {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let Expiry { time, group, extent, .. } = &self.expiry;
        let named = keys::group(group, row, cx.env, &mut self.name);
        // The operator that stores the rows reports the same error, and stores nothing.
        let Ok(time) = named.and_then(|()| time.eval(row, cx.env)) else { return Ok(()) };
        if *extent == Extent::Row {
            self.name.extend(cx.state.identity(row));
        }
        let time = if time.is_null() { i64::MIN } else { time.int() };
        self.timers.add(time, &self.name, (Row::new(), weight));
        Ok(())
    }

    fn flush(&mut self) {
        self.timers.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if self.delete_next(cx)? {
            return Ok(true);
        }
        let step =
            self.timers.step(&|cx| self.expiry.bound.at(&cx.state.books.time, cx.env), cx)?;
        if let Step::Due { time, name, .. } = &step {
            self.begin(*time, name, cx)?;
        }
        Ok(!matches!(step, Step::Idle))
    }

    fn suspend(&mut self, _: &mut Returned, cx: &mut Context<'_>) -> Result<Row> {
        while self.delete_next(cx)? {}
        self.timers.suspend(cx).map(|()| Row::new())
    }

    fn bytes(&self) -> usize {
        self.timers.bytes()
    }
}

/// Holds each row back until it can no longer change.
pub(crate) struct Close {
    column: usize,
    bound: Bound,
    timers: Timers,
}

impl Close {
    pub(crate) fn new(column: usize, bound: Bound) -> Self {
        Self { column, bound, timers: Timers::new() }
    }
}

impl Operator for Close {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let (time, name) = (row[self.column].int(), cx.state.identity(row));
        self.timers.add(time, &name, (take_row(row), weight));
        Ok(())
    }

    fn flush(&mut self) {
        self.timers.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        self.timers.emit(&|cx| self.bound.at(&cx.state.books.time, cx.env), cx)
    }

    fn suspend(&mut self, _: &mut Returned, cx: &mut Context<'_>) -> Result<Row> {
        self.timers.suspend(cx).map(|()| Row::new())
    }

    fn bytes(&self) -> usize {
        self.timers.bytes()
    }
}
