//! Joins each left row with the version of a right row that was current at its time.
//!
//! Both sides are stored by key and time. A new version corrects the left rows up to the next one.

use std::collections::VecDeque;

use sql_scalar::{Datum, Result, Scalar};
use sql_types::Value;

use super::join::{Condition, LEFT, RIGHT};
use super::{Context, Operator, Returned};
use crate::batch::take_row;
use crate::pending::ENTRY_BYTES;
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::{Cursor, corrupt, pop_number};
use crate::{Row, keys, row_bytes};

/// The positions after a version's columns.
const TIME: usize = 0;
const OFFSET: usize = 1;
const IS_DELETED: usize = 2;

struct Arrival {
    key: Vec<u8>,
    time: [u8; 8],
    row: Row,
    weight: i64,
}

impl Arrival {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.key.len() + row_bytes(&self.row)
    }

    fn version(&self, cx: &mut Context<'_>) -> Result<Option<Row>> {
        let mut earlier =
            Cursor::before(&cx.key(RIGHT as u8, &self.key, &[]), &keys::successor(&self.time));
        Ok(earlier.next(&mut cx.state)?.map(|(_, version)| version))
    }
}

struct Correction {
    rows: Cursor,
    old: Option<Row>,
    new: Row,
}

pub(crate) struct TemporalJoin {
    on: Condition,
    time: Scalar,
    /// In a query that runs once, left rows wait here for the end of the versions.
    arrivals: [VecDeque<Arrival>; 2],
    bytes: usize,
    has_all_versions: bool,
    correction: Option<Correction>,
}

impl TemporalJoin {
    pub(crate) fn new(on: Condition, time: Scalar) -> Self {
        Self {
            on,
            time,
            arrivals: Default::default(),
            bytes: 0,
            has_all_versions: false,
            correction: None,
        }
    }

    /// Returns the columns of a version, unless it is a deletion.
    fn columns<'a>(&self, version: Option<&'a Row>) -> Option<&'a [Value]> {
        let (columns, extra) = version?.split_at(self.on.widths[RIGHT]);
        (!extra[IS_DELETED].bool()).then_some(columns)
    }

    fn emit(&self, row: &[Value], version: Option<&Row>, weight: i64, cx: &mut Context<'_>) {
        let is_matched =
            self.columns(version).is_some_and(|it| self.on.pair([row, it], weight, cx));
        self.on.alone(LEFT, row, is_matched, weight, cx);
    }

    fn add_version(&self, new: Arrival, cx: &mut Context<'_>) -> Result<Option<Correction>> {
        let (old, width) = (new.version(cx)?, self.on.widths[RIGHT]);
        let mut rank =
            |it: &Row| (it[width + TIME].int(), it[width + OFFSET].int(), cx.state.identity(it));
        if old.as_ref().is_some_and(|old| rank(old) >= rank(&new.row)) {
            return Ok(None);
        }
        cx.state.put(&cx.key(RIGHT as u8, &new.key, &new.time), &[&new.row])?;
        if cx.is_once || self.columns(old.as_ref()) == self.columns(Some(&new.row)) {
            return Ok(None);
        }
        let [rows, versions] = [LEFT, RIGHT].map(|side| cx.key(side as u8, &new.key, &[]));
        let end =
            match Cursor::starting(&versions, &keys::successor(&new.time)).next(&mut cx.state)? {
                Some((next, _)) => [&rows, &next[versions.len()..]].concat(),
                None => keys::after(&rows),
            };
        let rows = Cursor::range([&rows[..], &new.time].concat(), end, false);
        Ok(Some(Correction { rows, old, new: new.row }))
    }
}

impl Spill for TemporalJoin {
    fn gathered_bytes(&self) -> usize {
        if self.arrivals[LEFT].is_empty() { 0 } else { self.bytes }
    }

    /// All entries have the same key, so the rows keep their order.
    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        for left in std::mem::take(&mut self.arrivals[LEFT]) {
            self.bytes -= left.bytes();
            run.put_row(&[], &left.row, &[left.weight])?;
        }
        Ok(())
    }

    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool> {
        let Some((_, mut row)) = runs.next()? else { return Ok(false) };
        let weight = pop_number(&mut row);
        self.push(LEFT, &mut row, weight, cx)?;
        Ok(true)
    }
}

impl Operator for TemporalJoin {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn push(
        &mut self,
        side: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let time = match side {
            LEFT => self.time.eval(row, cx.env)?,
            _ => row[self.on.widths[RIGHT] + TIME].clone(),
        };
        let mut key = Vec::new();
        if !time.is_null() && self.on.key(side, row, &mut key, cx)? {
            let arrival =
                Arrival { key, time: keys::number(time.int()), row: take_row(row), weight };
            self.bytes += arrival.bytes();
            self.arrivals[side].push_back(arrival);
        } else {
            self.on.alone(side, row, false, weight, cx);
        }
        Ok(())
    }

    fn end(&mut self, side: usize, _: &mut Context<'_>) {
        self.has_all_versions |= side == RIGHT;
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if let Some(mut correction) = self.correction.take() {
            if let Some((_, mut row)) = correction.rows.next(&mut cx.state)? {
                let copies = pop_number(&mut row);
                self.emit(&row, correction.old.as_ref(), -copies, cx);
                self.emit(&row, Some(&correction.new), copies, cx);
                self.correction = Some(correction);
            }
        } else if let Some(version) = self.arrivals[RIGHT].pop_front() {
            self.bytes -= version.bytes();
            self.correction = self.add_version(version, cx)?;
        } else if (self.has_all_versions || !cx.is_once)
            && let Some(left) = self.arrivals[LEFT].pop_front()
        {
            self.bytes -= left.bytes();
            self.emit(&left.row, left.version(cx)?.as_ref(), left.weight, cx);
            if !cx.is_once {
                let position = [&left.time[..], &cx.state.identity(&left.row)].concat();
                cx.state.add(&cx.key(LEFT as u8, &left.key, &position), &left.row, left.weight)?;
            }
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn suspend(&mut self, returned: &mut Returned, _: &mut Context<'_>) -> Result<Row> {
        self.bytes = 0;
        for (arrivals, returned) in self.arrivals.iter_mut().zip(returned) {
            returned.extend(arrivals.drain(..).map(|it| (it.row, it.weight)));
        }
        let Some(Correction { rows, old, new }) = &self.correction else { return Ok(Row::new()) };
        let [from, to] = rows.rest();
        let packed = |version: &Row| Value::Struct(version[..].into());
        Ok(vec![from, to, old.as_ref().map(packed).unwrap_or_default(), packed(new)])
    }

    fn restore_position(&mut self, position: &[Value], _: &mut Context<'_>) -> Result<()> {
        let [from, to, old, new] = position else { return Err(corrupt()) };
        self.correction = Some(Correction {
            rows: Cursor::of_rest(from, to),
            old: (!old.is_null()).then(|| old.items().to_vec()),
            new: new.items().to_vec(),
        });
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}
