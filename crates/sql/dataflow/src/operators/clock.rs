//! Filters and projections that compare with `now()`.
//!
//! A row's whole history follows from the row alone: the moments at which its comparisons turn, and
//! its result after each. The present result is emitted, and the future changes become timers. A
//! retraction finds the same history and cancels them, so a row without a future needs no state.

use sql_scalar::{Env, Result, Scalar, compare};
use sql_types::Value;

use super::timers::Timers;
use super::{Context, Operator, Returned};
use crate::Row;

/// Histories run from 1970 to this time in the year 2248.
const END_MS: i64 = 1 << 43;

#[derive(Clone)]
pub(crate) enum Formula {
    Filter(Scalar),
    Project(Vec<Scalar>),
}

impl Formula {
    fn apply(&self, row: &[Value], env: &Env) -> Result<Option<Row>> {
        Ok(match self {
            Self::Filter(test) => test.test(row, env)?.then(|| row.to_vec()),
            Self::Project(columns) => {
                Some(columns.iter().map(|it| it.eval(row, env)).collect::<Result<_>>()?)
            }
        })
    }
}

/// Appends the milliseconds at which two sides meet and part. It gives up at a null, and at an
/// error, which the formula raises if it needs the comparison.
fn turns(sides: &[Scalar; 2], row: &[Value], env: &mut Env, out: &mut Vec<i64>) -> Option<()> {
    let mut values = |ms: i64| {
        env.now = ms * 1_000;
        let value = |side: &Scalar| side.eval(row, env).ok().filter(|it| !it.is_null());
        Some([value(&sides[0])?, value(&sides[1])?])
    };
    let order = |both: &[Value; 2]| compare(&both[0], &both[1], &sides[0].ty);
    let (first, last) = (values(0)?, order(&values(END_MS)?));
    // It is exact if one side is `now()` at a fixed distance, and saves the binary search.
    let guess = match &first {
        [Value::Bigint(left), Value::Bigint(right)] => (left.abs_diff(*right) / 1_000) as i64,
        _ => 0,
    };
    let (mut from, mut current) = (0_i64, order(&first));
    while current != last {
        let (mut to, mut next) = (END_MS, last);
        while to - from > 1 {
            let near = [guess, guess + 1, guess - 1].into_iter().find(|it| from < *it && *it < to);
            let middle = near.unwrap_or_else(|| from.midpoint(to));
            let found = order(&values(middle)?);
            // Local time and months can step back, but a comparison turns only forward.
            if found.cmp(&current) == last.cmp(&current) {
                (to, next) = (middle, found);
            } else {
                from = middle;
            }
        }
        out.push(to);
        (from, current) = (to, next);
    }
    Some(())
}

pub(crate) struct Clocked {
    formula: Formula,
    comparisons: Vec<[Scalar; 2]>,
    timers: Timers,
}

impl Clocked {
    pub(crate) fn new(formula: Formula) -> Self {
        let scalars = match &formula {
            Formula::Filter(test) => std::slice::from_ref(test),
            Formula::Project(columns) => &columns[..],
        };
        let comparisons = scalars.iter().flat_map(sql_algebra::clock_comparisons).collect();
        Self { formula, comparisons, timers: Timers::new() }
    }

    /// Returns the results of a row, each with the time from which it holds.
    fn history(&self, row: &[Value], mut env: Env) -> Result<Vec<(i64, Option<Row>)>> {
        let (mut times, mut history) = (vec![0], Vec::<(i64, Option<Row>)>::new());
        for sides in &self.comparisons {
            turns(sides, row, &mut env, &mut times);
        }
        times.sort_unstable();
        times.dedup();
        for time in &times {
            env.now = 1_000 * if Some(time) == times.last() { END_MS } else { *time };
            let result = self.formula.apply(row, &env)?;
            if history.last().is_none_or(|last| last.1 != result) {
                history.push((*time, result));
            }
        }
        Ok(history)
    }
}

impl Operator for Clocked {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let now = cx.state.books.time.clock_ms;
        let mut history = self.history(row, cx.env.clone())?.into_iter().peekable();
        while let Some((from, result)) = history.next() {
            let until = history.peek().map(|next| next.0);
            let Some(row) = result.filter(|_| until.is_none_or(|it| it > now)) else { continue };
            let name = cx.state.identity(&row);
            if let Some(until) = until {
                self.timers.add(until, &name, (row.clone(), -weight));
            }
            // The clock moves before the operators above are flushed. A retraction from them must
            // not overtake a timer that has yet to insert its row.
            let may_wait = from > 0 && self.timers.earliest().is_some_and(|due| due <= from);
            if from > now || weight < 0 && may_wait {
                self.timers.add(from, &name, (row, weight));
            } else {
                cx.emit(row, weight);
            }
        }
        Ok(())
    }

    fn flush(&mut self) {
        self.timers.flush();
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        if self.timers.emit(&|cx| cx.state.books.time.clock_ms + 1, cx)? {
            return Ok(true);
        }
        let time = &mut cx.state.books.time;
        let own = self.timers.earliest().filter(|due| *due > time.clock_ms);
        time.due_ms = time.due_ms.into_iter().chain(own).min();
        Ok(false)
    }

    fn suspend(&mut self, _: &mut Returned, cx: &mut Context<'_>) -> Result<Row> {
        self.timers.suspend(cx).map(|()| Row::new())
    }

    fn bytes(&self) -> usize {
        self.timers.bytes()
    }
}
