//! Aggregates of session windows over append-only rows, which need no row to be kept.
//!
//! It takes partial aggregates by partition and time. An entry has a session's partition, its first
//! and last time, and the state of each call. Sessions only grow and merge.

use sql_scalar::{Aggregate, Datum, Result, Scalar};
use sql_types::Value;

use super::flat_map::time_out_of_range;
use super::{Context, Operator};
use crate::batch::take_row;
use crate::pending::Pending;
use crate::state::Cursor;
use crate::{Row, keys, row_bytes};

pub(crate) struct Sessions {
    /// The first columns.
    partition: Vec<Scalar>,
    gap: i64,
    functions: Vec<Aggregate>,
    /// Sessions of one instant each.
    pending: Pending<Vec<Row>>,
    key: Vec<u8>,
}

impl Sessions {
    pub(crate) fn new(partition: Vec<Scalar>, gap: i64, functions: Vec<Aggregate>) -> Self {
        Self { partition, gap, functions, pending: Pending::default(), key: Vec::new() }
    }

    fn first(&self, session: &[Value]) -> i64 {
        session[self.partition.len()].int()
    }

    fn last(&self, session: &[Value]) -> i64 {
        session[self.partition.len() + 1].int()
    }

    /// Adds another session to `session`, unless they are too far apart.
    fn merge(&self, session: &mut Row, other: &[Value]) -> bool {
        let (first, last, at) = (self.first(session), self.last(session), self.partition.len());
        if self.first(other) > last + self.gap || first > self.last(other) + self.gap {
            return false;
        }
        session[at] = Value::Bigint(first.min(self.first(other)));
        session[at + 1] = Value::Bigint(last.max(self.last(other)));
        for (function, index) in self.functions.iter().zip(at + 2..) {
            function.merge(&mut session[index], &other[index]);
        }
        true
    }

    fn result(&self, mut session: Row) -> Result<Row> {
        let at = self.partition.len();
        session[at + 1] = Value::Bigint(self.last(&session) + self.gap);
        for (function, state) in self.functions.iter().zip(&mut session[at + 2..]) {
            *state = function.finish(state)?;
        }
        Ok(session)
    }
}

impl Operator for Sessions {
    fn push(&mut self, _: usize, row: &mut [Value], _: i64, cx: &mut Context<'_>) -> Result<()> {
        let mut row = take_row(row);
        let time = self.first(&row);
        time.checked_add(self.gap)
            .and_then(|_| time.checked_sub(self.gap))
            .ok_or_else(time_out_of_range)?;
        keys::group(&self.partition, &row, cx.env, &mut self.key)?;
        // The number of rows is not needed.
        row.pop();
        row.insert(self.partition.len(), Value::Bigint(time));
        let (sessions, bytes) = self.pending.entry(&self.key);
        *bytes += row_bytes(&row);
        sessions.push(row);
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((group, mut sessions)) = self.pending.next() else { return Ok(false) };
        sessions.sort_by_key(|session| self.first(session));
        sessions.dedup_by(|next, session| self.merge(session, next));
        for mut session in sessions {
            let end = keys::successor(&keys::number(self.last(&session) + self.gap));
            let mut earlier = Cursor::before(&cx.key(0, &group, &[]), &end);
            while let Some((key, stored)) = earlier.next(&mut cx.state)?
                && self.merge(&mut session, &stored)
            {
                if self.first(&stored) != self.first(&session) {
                    cx.state.delete(&key)?;
                }
                cx.emit_or_fail(self.result(stored), -1);
            }
            cx.state.put(&cx.key(0, &group, &keys::number(self.first(&session))), &[&session])?;
            cx.emit_or_fail(self.result(session), 1);
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes
    }
}
