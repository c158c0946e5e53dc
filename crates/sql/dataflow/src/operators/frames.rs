//! Computes window functions over sorted rows, one row at a time.

use std::collections::VecDeque;
use std::ops::Range;

use sql_algebra::{FrameBound, Ranking, WindowCall, WindowFunction};
use sql_scalar::{Aggregate, AggregateClass, Datum, Env, Result, compare, sort_key};
use sql_types::Value;

use super::Context;
use super::neighborhood::Item;
use super::window::{Over, Reach};
use crate::{Row, keys};

/// The positions among the values that a row has for one call.
const START: usize = 0;
const END: usize = 1;
const PASSES: usize = 2;
const ARGS: usize = 3;

/// Evaluates what a call reads of a row, so that an error concerns only that row.
pub(super) fn append_inputs(call: &WindowCall, row: &mut Row, env: &Env) -> Result<()> {
    for bound in [&call.frame.start, &call.frame.end] {
        let value =
            if let FrameBound::Value(it) = bound { it.eval(row, env)? } else { Value::Null };
        row.push(value);
    }
    let passes = call.filter.as_ref().map_or(Ok(true), |filter| filter.test(row, env))?;
    row.push(Value::Boolean(passes));
    for arg in &call.args {
        let value = if passes { arg.eval(row, env)? } else { Value::Null };
        row.push(value);
    }
    Ok(())
}

/// An aggregate over the last frame, which usually only moves forward.
#[derive(Clone, Default)]
struct Slider {
    frame: Range<usize>,
    state: Value,
    /// For `min` and `max`: the rows of the frame that no later row beats.
    candidates: VecDeque<usize>,
    result: Option<Result<Value>>,
}

impl Slider {
    /// `args` returns the arguments of a row that passes the filter.
    fn slide<'a>(
        &mut self,
        function: &Aggregate,
        frame: Range<usize>,
        args: &dyn Fn(usize) -> Option<&'a [Value]>,
        cx: &mut Context<'_>,
    ) -> Result<Value> {
        if let Some(result) = self.result.as_ref().filter(|_| frame == self.frame) {
            return result.clone();
        }
        if !self.frame.contains(&frame.start) || frame.end < self.frame.end {
            *self = Self { frame: frame.start..frame.start, ..Self::default() };
        }
        let (leaving, entering) = (self.frame.start..frame.start, self.frame.end..frame.end);
        cx.work += entering.len();
        let result = match function.class() {
            AggregateClass::Invertible => {
                leaving.filter_map(args).for_each(|it| function.add(&mut self.state, it, -1));
                entering.filter_map(args).for_each(|it| function.add(&mut self.state, it, 1));
                function.finish(&self.state)
            }
            AggregateClass::Holistic => {
                cx.work += frame.len();
                function.fold(&mut frame.clone().filter_map(args).map(|it| (it, 1)), cx.env)
            }
            class => {
                let value = |at: usize| args(at)?.first().filter(|value| !value.is_null());
                for (at, new) in entering.filter_map(|at| Some((at, value(at)?))) {
                    let is_beaten = |old: &Value| {
                        let order = compare(new, old, function.ty());
                        if matches!(class, AggregateClass::Min) {
                            order.is_le()
                        } else {
                            order.is_ge()
                        }
                    };
                    while self.candidates.back().and_then(|at| value(*at)).is_some_and(is_beaten) {
                        self.candidates.pop_back();
                    }
                    self.candidates.push_back(at);
                }
                self.candidates.drain(..self.candidates.partition_point(|at| *at < frame.start));
                Ok(self.candidates.front().and_then(|at| value(*at)).cloned().unwrap_or_default())
            }
        };
        (self.frame, self.result) = (frame, Some(result.clone()));
        result
    }
}

pub(super) struct Frames {
    /// For each row, the index of its item.
    rows: Vec<usize>,
    /// Where each group of peers or each session starts, and then the number of rows.
    groups: Vec<usize>,
    /// The current row and its group.
    at: usize,
    group: usize,
    /// By call.
    sliders: Vec<Slider>,
}

impl Frames {
    /// `version` is an index of [`Item::copies`].
    pub(super) fn new(over: &Over, items: &[Item], version: usize) -> Self {
        let (mut rows, mut groups) = (Vec::<usize>::new(), Vec::new());
        for (index, item) in items.iter().enumerate().filter(|(_, it)| it.copies[version] > 0) {
            let is_apart = |last: &Item| match over.reach {
                Reach::Gap(gap) => item.time() > last.time() + gap,
                _ => keys::without_identity(&item.key) != keys::without_identity(&last.key),
            };
            if rows.last().is_none_or(|last| is_apart(&items[*last])) {
                groups.push(rows.len());
            }
            rows.extend(std::iter::repeat_n(index, item.copies[version] as usize));
        }
        groups.push(rows.len());
        Self { rows, groups, at: 0, group: 0, sliders: vec![Slider::default(); over.calls.len()] }
    }

    pub(super) fn next(
        &mut self,
        over: &Over,
        items: &[Item],
        cx: &mut Context<'_>,
    ) -> Option<Result<Row>> {
        let mut row = items[*self.rows.get(self.at)?].row[..over.width].to_vec();
        self.group += usize::from(self.groups[self.group + 1] == self.at);
        if let Reach::Gap(gap) = over.reach {
            let time = |at: usize| items[self.rows[at]].time();
            let (first, last) = (self.groups[self.group], self.groups[self.group + 1] - 1);
            row.extend([time(first), time(last) + gap].map(Value::Bigint));
        }
        let mut inputs = 0..over.width;
        let result = (0..over.calls.len()).try_for_each(|call| {
            inputs = inputs.end..inputs.end + ARGS + over.calls[call].args.len();
            self.value(over, items, (call, &inputs), cx).map(|value| row.push(value))
        });
        self.at += 1;
        Some(result.map(|()| row))
    }

    /// Returns the first row of the frame, or for [`END`] the one after its last.
    fn bound(
        &self,
        over: &Over,
        items: &[Item],
        bound: &FrameBound,
        which: usize,
        inputs: &[Value],
    ) -> usize {
        let moved = |from: usize, by: i64| (from + which).saturating_add_signed(by as isize);
        match bound {
            FrameBound::Unbounded => which * self.rows.len(),
            FrameBound::Rows(by) => moved(self.at, *by).min(self.rows.len()),
            FrameBound::Groups(by) => {
                self.groups[moved(self.group, *by).min(self.groups.len() - 1)]
            }
            FrameBound::Value(_) => {
                let mut key = Vec::new();
                if let Some(order) = over.order.first() {
                    sort_key(
                        &inputs[which],
                        &order.value.ty,
                        order.descending,
                        order.nulls_first,
                        &mut key,
                    );
                }
                self.rows.partition_point(|item| {
                    let order = keys::without_identity(&items[*item].key).cmp(&key);
                    order.is_lt() || order.is_eq() && which == END
                })
            }
        }
    }

    fn value(
        &mut self,
        over: &Over,
        items: &[Item],
        (index, columns): (usize, &Range<usize>),
        cx: &mut Context<'_>,
    ) -> Result<Value> {
        let (call, at, count) = (&over.calls[index], self.at, self.rows.len());
        let inputs = |at: usize| &items[self.rows[at]].row[columns.clone()];
        let start = self.bound(over, items, &call.frame.start, START, inputs(at));
        let mut frame = start..self.bound(over, items, &call.frame.end, END, inputs(at)).max(start);
        let argument = |at: Option<usize>| at.map_or(Value::Null, |at| inputs(at)[ARGS].clone());
        let before = self.groups[self.group];
        Ok(match &call.function {
            WindowFunction::Ranking(Ranking::RowNumber) => Value::Bigint(at as i64 + 1),
            WindowFunction::Ranking(Ranking::Rank) => Value::Bigint(before as i64 + 1),
            WindowFunction::Ranking(Ranking::DenseRank) => Value::Bigint(self.group as i64 + 1),
            WindowFunction::PercentRank => Value::Double(before as f64 / (count - 1).max(1) as f64),
            WindowFunction::CumeDist => {
                Value::Double(self.groups[self.group + 1] as f64 / count as f64)
            }
            WindowFunction::Ntile(buckets) => {
                // The first buckets have one more row.
                let buckets = (*buckets as usize).clamp(1, count);
                let (size, larger) = (count / buckets, count % buckets);
                Value::Integer((at / (size + 1)).max(at.saturating_sub(larger) / size) as i32 + 1)
            }
            WindowFunction::Shift(by) => {
                match at.checked_add_signed(*by as isize).filter(|it| *it < count) {
                    None => inputs(at).get(ARGS + 1).cloned().unwrap_or_default(),
                    found => argument(found),
                }
            }
            WindowFunction::FirstValue => argument(frame.next()),
            WindowFunction::LastValue => argument(frame.next_back()),
            WindowFunction::NthValue(number) => {
                argument(frame.nth(number.saturating_sub(1) as usize))
            }
            WindowFunction::Aggregate(function) => {
                let args = |at: usize| inputs(at)[PASSES].bool().then(|| &inputs(at)[ARGS..]);
                self.sliders[index].slide(function, frame, &args, cx)?
            }
        })
    }
}
