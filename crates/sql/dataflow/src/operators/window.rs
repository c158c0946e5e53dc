//! Window functions and session windows.
//!
//! The results of the rows around a change are computed before and after it, and the difference is
//! emitted. Rows at the edge of that neighborhood lack some of their own neighbors, but the change
//! does not reach them, so their results cancel.

use std::collections::VecDeque;

use sql_algebra::{FrameBound, SortKey, WindowCall, WindowFunction};
use sql_scalar::{Datum, Kind, Result, Scalar, Type, Volatility};
use sql_types::Value;

use super::flat_map::time_out_of_range;
use super::frames::{self, Frames};
use super::neighborhood::{self, Item};
use super::{Context, Operator, Sorted, check_memory};
use crate::batch::take_row;
use crate::pending::{Bag, Pending};
use crate::spill::{Merge, RunWriter, Spill};
use crate::state::pop_number;
use crate::{Change, keys, row_bytes};

/// Which rows are loaded on either side of a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    Rows(i64),
    /// Those up to a gap of more than this many microseconds: its session.
    Gap(i64),
    /// Those whose sort key, an integer or a timestamp, differs by at most this.
    Range(u64),
    Partition,
}

impl Reach {
    pub(crate) fn of(order: &[SortKey], calls: &[WindowCall]) -> Self {
        use WindowFunction as F;
        let (mut first, mut last) = (0, 0);
        for call in calls {
            let (start, end) = match (&call.function, &call.frame.start, &call.frame.end) {
                (F::Shift(by), ..) => (*by, *by),
                (
                    F::FirstValue | F::LastValue | F::NthValue(_) | F::Aggregate(_),
                    FrameBound::Rows(start),
                    FrameBound::Rows(end),
                ) => (*start, *end),
                _ => return range(order, calls).map_or(Self::Partition, Self::Range),
            };
            (first, last) = (start.min(first), end.max(last));
        }
        Self::Rows(last.saturating_sub(first).max(1))
    }
}

/// Returns how far all frames together extend, if each is a bounded `RANGE`.
fn range(order: &[SortKey], calls: &[WindowCall]) -> Option<u64> {
    use WindowFunction as F;
    let [SortKey { value: key, .. }] = order else { return None };
    if !matches!(key.ty, Type::Int8 | Type::Timestamp(_) | Type::Timestamptz(_))
        || key.volatility() == Volatility::Volatile
    {
        return None;
    }
    let (mut before, mut after) = (0, 0);
    for WindowCall { function, frame, .. } in calls {
        if !matches!(function, F::FirstValue | F::LastValue | F::NthValue(_) | F::Aggregate(_)) {
            return None;
        }
        before = distance(key, &frame.start)?.max(before);
        after = distance(key, &frame.end)?.max(after);
    }
    before.checked_add(after)
}

/// Returns the most by which a bound can differ from the sort key.
fn distance(key: &Scalar, bound: &FrameBound) -> Option<u64> {
    const DAY_MICROS: u64 = 86_400_000_000;
    let FrameBound::Value(Scalar { kind: Kind::Call { function, args }, .. }) = bound else {
        return (*bound == FrameBound::Groups(0)).then_some(0);
    };
    let ("+" | "-", [from, offset]) = (function.name(), &args[..]) else { return None };
    let offset = offset.as_constant().filter(|_| from == key)?;
    let size = |value: &Value| value.int().unsigned_abs();
    let [months, days, micros] = offset.items() else { return Some(size(offset)) };
    let days = 31 * size(months) + size(days);
    // Calendar days keep the local time, and a zone's offset may change in between.
    let days = if days > 0 && matches!(key.ty, Type::Timestamptz(_)) { days + 2 } else { days };
    days.checked_mul(DAY_MICROS)?.checked_add(size(micros))
}

#[derive(Clone)]
pub(crate) struct Over {
    pub(crate) partition: Vec<Scalar>,
    /// For sessions, the time.
    pub(crate) order: Vec<SortKey>,
    pub(crate) calls: Vec<WindowCall>,
    pub(crate) reach: Reach,
    /// The columns of the input. Stored rows continue with the values that the calls read.
    pub(crate) width: usize,
}

pub(crate) struct Window {
    over: Over,
    pending: Pending<Sorted>,
    /// The prefix of the current partition, and its remaining changes.
    prefix: Vec<u8>,
    changes: VecDeque<(Vec<u8>, Change)>,
    /// The current neighborhood, and the computations that are left, each with its weight.
    items: Vec<Item>,
    passes: Vec<(Frames, i64)>,
    difference: Bag,
    due: std::vec::IntoIter<Change>,
    /// The memory of the changes, the neighborhood or the due rows, whichever has been most.
    loaded_bytes: usize,
    key: Vec<u8>,
}

impl Window {
    pub(crate) fn new(over: Over) -> Self {
        Self {
            over,
            pending: Pending::default(),
            prefix: Vec::new(),
            changes: VecDeque::new(),
            items: Vec::new(),
            passes: Vec::new(),
            difference: Bag::default(),
            due: Vec::new().into_iter(),
            loaded_bytes: 0,
            key: Vec::new(),
        }
    }
}

impl Spill for Window {
    fn gathered_bytes(&self) -> usize {
        self.pending.gathered_bytes()
    }

    fn write(&mut self, run: &mut RunWriter) -> Result<()> {
        for (group, changes) in self.pending.take_sorted() {
            for (position, (row, weight)) in changes.into_changes() {
                run.put_row(
                    &[&group[..], &position[..]].concat(),
                    &row,
                    &[weight, group.len() as i64],
                )?;
            }
        }
        Ok(())
    }

    /// Loads one partition.
    fn restore(&mut self, runs: &mut Merge, cx: &mut Context<'_>) -> Result<bool> {
        let (mut next, mut bytes) = (runs.next()?, 0);
        while let Some((key, mut row)) = next {
            let (group, position) = key.split_at(pop_number(&mut row) as usize);
            let weight = pop_number(&mut row);
            bytes += position.len() + row_bytes(&row);
            cx.load(bytes)?;
            if self.changes.is_empty() {
                self.prefix = cx.key(0, group, &[]);
            }
            self.changes.push_back((position.to_vec(), (row, weight)));
            next = runs.next_under(group)?;
        }
        self.loaded_bytes = bytes;
        Ok(!self.changes.is_empty())
    }
}

impl Operator for Window {
    fn as_spill(&mut self, is_once: bool) -> Option<&mut dyn Spill> {
        if is_once { Some(self) } else { None }
    }

    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let mut row = take_row(row);
        keys::group(&self.over.partition, &row, cx.env, &mut self.key)?;
        let position = cx.position(&self.over.order, &row)?;
        for call in &self.over.calls {
            frames::append_inputs(call, &mut row, cx.env)?;
        }
        if let Reach::Gap(gap) = self.over.reach {
            let Value::Bigint(time) = self.over.order[0].value.eval(&row, cx.env)? else {
                return Ok(());
            };
            time.checked_add(gap)
                .and_then(|_| time.checked_sub(gap))
                .ok_or_else(time_out_of_range)?;
            row.push(Value::Bigint(time));
        }
        let (changes, bytes) = self.pending.entry(&self.key);
        *bytes += changes.add(position, row, weight);
        Ok(())
    }

    fn flush(&mut self) {
        self.pending.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if let Some((frames, weight)) = self.passes.last_mut() {
            match frames.next(&self.over, &self.items, cx) {
                Some(Ok(row)) if *weight < 0 || self.difference.bytes > 0 => {
                    cx.gather(row_bytes(&row));
                    self.difference.add(row, *weight);
                    check_memory(self.difference.bytes, cx.bytes_max)?;
                }
                Some(row) => cx.emit_or_fail(row, *weight),
                None => drop(self.passes.pop()),
            }
            if self.passes.is_empty() {
                self.loaded_bytes = self.loaded_bytes.max(self.difference.bytes);
                (self.items, self.due) = (Vec::new(), self.difference.take().into_iter());
            }
        } else if cx.emit_next(&mut self.due) {
            return Ok(true);
        } else if self.changes.is_empty() {
            self.loaded_bytes = 0;
            let Some((group, changes)) = self.pending.next() else { return Ok(false) };
            (self.prefix, self.changes) =
                (cx.key(0, &group, &[]), changes.into_changes().collect());
            let sizes = self.changes.iter().map(|(key, (row, _))| key.len() + row_bytes(row));
            self.loaded_bytes = sizes.sum();
        } else {
            self.items = neighborhood::load(&self.prefix, &self.over, &mut self.changes, cx)?;
            let sizes = self.items.iter().map(|item| item.key.len() + row_bytes(&item.row));
            self.loaded_bytes = self.loaded_bytes.max(sizes.sum());
            let pass = |(version, weight)| (Frames::new(&self.over, &self.items, version), weight);
            self.passes.extend([(1, 1), (0, -1)].map(pass));
        }
        Ok(true)
    }

    fn bytes(&self) -> usize {
        self.pending.bytes + self.difference.bytes
    }

    fn buffer_bytes(&self) -> usize {
        self.loaded_bytes
    }
}
