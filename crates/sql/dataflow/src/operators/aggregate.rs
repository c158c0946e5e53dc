//! `GROUP BY` and `DISTINCT`.
//!
//! The entry of a group has its key, the state of each call, and the number of its rows. A partial
//! aggregate sends rows of the same form through the exchange.

use std::borrow::Cow;

use bytes::Bytes;
use sql_scalar::{Datum, Result, Scalar, sort_key};
use sql_types::Value;

use super::accumulator::{Accumulator, Contribution, Entries, Method};
use super::groups::{Delta, Groups};
use super::{Context, Operator, check_memory};
use crate::key_table::Key;
use crate::pending::ENTRY_BYTES;
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::{add_copies, pop_number};
use crate::{Row, keys, row_bytes};

const GROUPS: u8 = 0;
const VALUES: u8 = 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Whole,
    /// Emits the states of each batch, and stores nothing.
    Partial,
    /// Merges partial states.
    Final,
}

/// A group that is being read from the disk.
struct Restored {
    group: Bytes,
    delta: Delta,
    /// The memory of its entries.
    bytes: usize,
}

pub(crate) struct Aggregate {
    group: Vec<Scalar>,
    calls: Vec<Accumulator>,
    phase: Phase,
    gathered: Groups,
    /// The groups of the last flush, and the number of the next.
    due: Option<(Box<Groups>, usize)>,
    restored: Option<Restored>,
    /// Of the current row: its key, and those values of the key that are no column or constant.
    key: Vec<u8>,
    computed: Row,
    contributions: Vec<Contribution>,
}

impl Aggregate {
    pub(crate) fn new(group: Vec<Scalar>, calls: Vec<Accumulator>, phase: Phase) -> Self {
        Self {
            gathered: Groups::new(group.len(), calls.len()),
            contributions: vec![Contribution::default(); calls.len()],
            group,
            calls,
            phase,
            due: None,
            restored: None,
            key: Vec::new(),
            computed: Row::new(),
        }
    }

    /// Evaluates all that can fail, so that an error leaves no trace of the row.
    #[inline]
    fn evaluate(&mut self, row: &[Value], cx: &mut Context<'_>) -> Result<()> {
        self.key.clear();
        self.computed.clear();
        for scalar in &self.group {
            let value = scalar.eval_ref(row, cx.env)?;
            sort_key(&value, &scalar.ty, false, false, &mut self.key);
            if let Cow::Owned(value) = value {
                self.computed.push(value);
            }
        }
        keys::shorten(&mut self.key, 0);
        if self.phase != Phase::Final {
            for (call, out) in self.calls.iter().zip(&mut self.contributions) {
                call.evaluate(row, out, cx)?;
            }
        }
        Ok(())
    }

    fn result(&self, values: &[Value]) -> Result<Row> {
        let (key, states) = values.split_at(self.group.len());
        let mut row = Vec::with_capacity(values.len());
        row.extend_from_slice(key);
        for (call, state) in self.calls.iter().zip(states) {
            row.push(call.result(state)?);
        }
        Ok(row)
    }

    /// Passes on the next group of the last flush.
    #[inline(never)]
    fn resume_due(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((mut groups, number)) = self.due.take() else { return Ok(false) };
        match (number, cx.is_once) {
            (0, true) => groups.fold_distinct(&self.calls),
            (0, false) => groups.sort_entries(),
            _ => {}
        }
        let mut delta = groups.take(number);
        if self.phase == Phase::Partial {
            delta.values.push(Value::Bigint(delta.rows));
            cx.emit(delta.values, 1);
        } else {
            cx.reserve(2 * ENTRY_BYTES * delta.entries.iter().map(Vec::len).sum::<usize>())?;
            self.apply(groups.keys.key(number), delta, cx)?;
        }
        self.due = (number + 1 < groups.keys.len()).then_some((groups, number + 1));
        Ok(true)
    }

    fn apply(&self, group: &[u8], delta: Delta, cx: &mut Context<'_>) -> Result<()> {
        let key = if cx.is_once { Vec::new() } else { cx.key(GROUPS, group, &[]) };
        let width = self.group.len();
        let (mut values, mut rows, mut old) = (delta.values, 0, None);
        if !cx.is_once
            && let Some(mut stored) = cx.state.get(&key)?
        {
            rows = pop_number(&mut stored);
            old = Some(self.result(&stored));
            for (it, index) in
                self.calls.iter().zip(width..).filter(|it| it.0.method == Method::Running)
            {
                it.call.function.merge(&mut stored[index], &values[index]);
            }
            values = stored;
        }
        let mut error = None;
        for (index, changes) in delta.entries.into_iter().enumerate().filter(|it| !it.1.is_empty())
        {
            let prefix = cx.key(VALUES, group, &(index as u32).to_be_bytes());
            let failed =
                self.calls[index].apply(&prefix, changes, &mut values[width + index], cx)?;
            error = error.or(failed);
        }
        rows = add_copies(rows, delta.rows)?;
        let new = (rows > 0 || width == 0).then(|| self.result(&values));
        match (&old, &new) {
            (Some(_), None) => cx.state.delete(&key)?,
            (_, Some(_)) if !cx.is_once => {
                cx.state.put(&key, &[&values, &[Value::Bigint(rows)]])?
            }
            _ => {}
        }
        if old != new {
            old.into_iter().for_each(|row| cx.emit_or_fail(row, -1));
            if let Some(row) = new {
                // The state has only the message of an error.
                let with_code = |it: sql_scalar::Error| {
                    error.filter(|own| own.message == it.message).unwrap_or(it)
                };
                cx.emit_or_fail(row.map_err(with_code), 1);
            }
        }
        Ok(())
    }
}

impl Spill for Aggregate {
    fn gathered_bytes(&self) -> usize {
        self.gathered.memory_bytes()
    }

    /// The entry of a group is followed by those of its calls.
    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        let mut groups = self.gathered.take_all();
        groups.sort_entries();
        for number in groups.keys.sorted() {
            let delta = groups.take(number);
            let group = groups.keys.key(number);
            run.put_row(group, &delta.values, &[delta.rows])?;
            for (index, entries) in (0_i64..).zip(delta.entries) {
                for (suffix, (args, weight)) in entries {
                    let key = [group, &keys::number(index)[..], &suffix[..]].concat();
                    run.put_row(&key, &args, &[weight, index])?;
                }
            }
        }
        Ok(())
    }

    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool> {
        let Some(Restored { group, delta, bytes }) = &mut self.restored else {
            let Some((group, mut values)) = runs.next()? else { return Ok(false) };
            let rows = pop_number(&mut values);
            let delta = Delta { values, rows, entries: Vec::new() };
            self.restored = Some(Restored { group, delta, bytes: 0 });
            return Ok(true);
        };
        let width = self.group.len();
        if let Some(mut later) = runs.next_of(&group[..])? {
            delta.rows += pop_number(&mut later);
            // Only a call without entries has a state yet.
            for (it, index) in self.calls.iter().zip(width..) {
                it.call.function.merge(&mut delta.values[index], &later[index]);
            }
        } else if let Some((key, mut args)) = runs.next_under(&group[..])? {
            let (index, mut weight) = (pop_number(&mut args) as usize, pop_number(&mut args));
            while let Some(mut later) = runs.next_of(&key)? {
                later.pop();
                weight += pop_number(&mut later);
            }
            let Accumulator { call, method } = &self.calls[index];
            if *method == Method::Distinct {
                call.function.add(&mut delta.values[width + index], &args, 1);
            } else {
                let suffix = Key::from(&key[group.len() + size_of::<i64>()..]);
                let added = ENTRY_BYTES + suffix.len() + row_bytes(&args);
                *bytes += added;
                cx.gather(added);
                delta.entries.resize_with(self.calls.len(), Entries::new);
                delta.entries[index].push((suffix, (args, weight)));
                check_memory(*bytes, cx.bytes_max)?;
            }
        } else if let Some(complete) = self.restored.take() {
            self.apply(&complete.group, complete.delta, cx)?;
        }
        Ok(true)
    }
}

impl Operator for Aggregate {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn seed(&mut self) -> bool {
        if self.group.is_empty() && self.phase != Phase::Partial {
            self.gathered.group(&[], std::iter::empty());
        }
        false
    }

    #[inline]
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let row = &*row;
        self.evaluate(row, cx)?;
        let mut computed = self.computed.iter_mut().map(std::mem::take);
        let values = self.group.iter().map(|scalar| {
            let leaf =
                scalar.as_column().and_then(|it| row.get(it)).or_else(|| scalar.as_constant());
            leaf.cloned().or_else(|| computed.next()).unwrap_or_default()
        });
        let groups = &mut self.gathered;
        let group = groups.group(&self.key, values);
        if self.phase == Phase::Final {
            groups.rows[group] += row.last().map_or(0, Datum::int);
            for (index, (it, given)) in self.calls.iter().zip(&row[self.group.len()..]).enumerate()
            {
                groups.update(group, index, |state| it.call.function.merge(state.state(), given));
            }
            return Ok(());
        }
        groups.rows[group] += weight;
        for (index, (it, given)) in self.calls.iter().zip(&self.contributions).enumerate() {
            if !given.counts {
                continue;
            }
            let args = if it.counts_entries(cx.is_once) { &[][..] } else { it.args(row, given) };
            if it.method == Method::Running {
                groups
                    .update(group, index, |state| it.call.function.accumulate(state, args, weight));
            } else {
                groups.add_entry((group, index), &given.key, args, weight);
            }
        }
        Ok(())
    }

    fn flush(&mut self) {
        debug_assert!(self.due.is_none());
        if !self.gathered.keys.is_empty() {
            self.due = Some((Box::new(self.gathered.take_all()), 0));
        }
    }

    #[inline]
    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if self.due.is_none() { Ok(false) } else { self.resume_due(cx) }
    }

    fn bytes(&self) -> usize {
        self.gathered.memory_bytes()
    }

    fn buffer_bytes(&self) -> usize {
        let due = self.due.as_ref().map_or(0, |(groups, _)| groups.memory_bytes());
        due + self.restored.as_ref().map_or(0, |it| it.bytes)
    }
}
