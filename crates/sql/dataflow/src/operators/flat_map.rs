//! Set-returning functions and hopping windows.

use sql_algebra::SetCall;
use sql_scalar::{Datum, Error, Result, Rows};
use sql_types::Value;

use super::{Context, Operator, Returned};
use crate::batch::take_row;
use crate::state::corrupt;
use crate::{Change, Row};

/// The most rows of one call in a view, whose tasks cannot be cancelled.
const SERIES_ROWS_MAX: usize = 10_000_000;

/// The remaining results of one call.
enum Results {
    Function { rows: std::iter::Fuse<Rows>, width: usize },
    Windows { starts: std::iter::StepBy<std::ops::Range<i64>>, size: i64 },
}

impl Results {
    fn of(call: &SetCall, row: &[Value], cx: &Context<'_>) -> Result<Self> {
        let env = cx.env;
        match call {
            SetCall::Function(call) => {
                let rows = call.eval(row, env)?;
                // A series is counted first, so that a row that fails has no effect.
                if cx.is_view()
                    && rows.size_hint().1.is_none()
                    && call.eval(row, env)?.nth(SERIES_ROWS_MAX).is_some()
                {
                    let message = format!(
                        "a series in a materialized view can have at most {SERIES_ROWS_MAX} rows"
                    );
                    return Err(Error::new("54000", message));
                }
                Ok(Self::Function { rows: rows.fuse(), width: call.columns.len() })
            }
            &SetCall::Hop { ref time, slide, size } => {
                let starts = match time.eval(row, env)? {
                    Value::Bigint(time) => {
                        window_starts(time, slide, size).ok_or_else(time_out_of_range)?
                    }
                    _ => 0..0,
                };
                Ok(Self::Windows { starts: starts.step_by(slide.max(1) as usize), size })
            }
        }
    }

    /// Appends the next result, or nulls after the last. Returns whether there was one.
    fn append(&mut self, out: &mut Row) -> Result<bool> {
        match self {
            Self::Function { rows, width } => {
                let (next, end) = (rows.next().transpose()?, out.len() + *width);
                let is_found = next.is_some();
                out.extend(next.unwrap_or_default());
                out.resize(end, Value::Null);
                Ok(is_found)
            }
            Self::Windows { starts, size } => {
                let next = starts.next();
                out.extend(
                    next.map(|start| [start, start + *size].map(Value::Bigint)).unwrap_or_default(),
                );
                Ok(next.is_some())
            }
        }
    }
}

pub(super) fn time_out_of_range() -> Error {
    Error::new("22008", "timestamp out of range")
}

fn window_starts(time: i64, slide: i64, size: i64) -> Option<std::ops::Range<i64>> {
    time.checked_add(size)?;
    let first = (time.checked_sub(size)?.checked_div_euclid(slide)? + 1).checked_mul(slide)?;
    Some(first..time + 1)
}

pub(crate) struct FlatMap {
    calls: Vec<SetCall>,
    ordinality: bool,
    current: Option<Change>,
    results: Vec<Results>,
    emitted: i64,
}

impl FlatMap {
    pub(crate) fn new(calls: Vec<SetCall>, ordinality: bool) -> Self {
        Self { calls, ordinality, current: None, results: Vec::new(), emitted: 0 }
    }
}

impl Operator for FlatMap {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        self.results.clear();
        for call in &self.calls {
            self.results.push(Results::of(call, row, cx)?);
        }
        (self.current, self.emitted) = (Some((take_row(row), weight)), 0);
        Ok(())
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some((row, weight)) = &self.current else { return Ok(false) };
        let ordinality = self.ordinality.then_some(Value::Bigint(self.emitted + 1));
        let added: Result<bool> = cx.out.try_add(*weight, |out, _| {
            out.extend_from_slice(row);
            let is_found = append_next(&mut self.results, out)?;
            out.extend(ordinality);
            Ok(is_found)
        });
        match added {
            Ok(true) => {
                self.emitted += 1;
                return Ok(true);
            }
            Ok(false) => {}
            Err(error) => cx.failures.add(error, *weight),
        }
        self.current = None;
        Ok(false)
    }

    fn suspend(&mut self, _: &mut Returned, _: &mut Context<'_>) -> Result<Row> {
        let Some((row, weight)) = &self.current else { return Ok(Row::new()) };
        Ok([&row[..], &[*weight, self.emitted].map(Value::Bigint)].concat())
    }

    fn restore_position(&mut self, position: &[Value], cx: &mut Context<'_>) -> Result<()> {
        let [row @ .., weight, emitted] = position else { return Err(corrupt()) };
        self.push(0, &mut row.to_vec(), weight.int(), cx)?;
        self.emitted = emitted.int();
        let mut skipped = Row::new();
        for _ in 0..self.emitted {
            skipped.clear();
            append_next(&mut self.results, &mut skipped)?;
        }
        Ok(())
    }
}

/// Appends the next result of each call. Returns false if none has one.
fn append_next(all: &mut [Results], out: &mut Row) -> Result<bool> {
    all.iter_mut().try_fold(false, |any, it| Ok(it.append(out)? | any))
}
