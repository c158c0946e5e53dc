//! The operators that look at one row at a time.

use std::collections::BTreeSet;

use sql_scalar::{Error, Result, Scalar};
use sql_types::Value;

use super::{Context, Operator};
use crate::Change;
use crate::batch::{take_row, take_values};

/// Each value has a limit too, but a row can have over a thousand.
const ROW_BYTES_MAX: usize = 256 << 20;

/// Passes on the rows of all its sides.
pub(crate) struct Pass;

impl Operator for Pass {}

/// Emits each copy of a row on its own, so that each gets its own result of a volatile function.
#[derive(Default)]
pub(crate) struct Separate(Change);

impl Operator for Separate {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        _: &mut Context<'_>,
    ) -> Result<()> {
        self.0 = (take_row(row), weight);
        Ok(())
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let (row, weight) = &mut self.0;
        let sign = weight.signum();
        *weight -= sign;
        cx.emit(if *weight == 0 { std::mem::take(row) } else { row.clone() }, sign);
        Ok(*weight != 0)
    }
}

pub(crate) struct Filter(pub(crate) Scalar);

impl Operator for Filter {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        if self.0.test(row, cx.env)? {
            cx.emit(take_values(row), weight);
        }
        Ok(())
    }
}

pub(crate) struct Project {
    columns: Vec<Scalar>,
    /// By column: the input column that it is, if no later one reads that.
    moved: Vec<Option<usize>>,
}

impl Project {
    pub(crate) fn new(columns: Vec<Scalar>) -> Self {
        let (mut moved, mut read_later) = (vec![None; columns.len()], BTreeSet::<usize>::new());
        for (index, column) in columns.iter().enumerate().rev() {
            moved[index] = column.as_column().filter(|it| !read_later.contains(it));
            column.walk(&mut |part| read_later.extend(part.as_column()));
        }
        Self { columns, moved }
    }
}

/// Emits the values of expressions. `moved` is that of [`Project`], or empty.
#[inline]
fn emit_values(
    (columns, moved): (&[Scalar], &[Option<usize>]),
    row: &mut [Value],
    weight: i64,
    cx: &mut Context<'_>,
) -> Result<()> {
    let env = cx.env;
    let added = cx.out.try_add(weight, |out, _| {
        let mut bytes = 0;
        for (index, column) in columns.iter().enumerate() {
            let value = match moved.get(index).copied().flatten().and_then(|it| row.get_mut(it)) {
                Some(value) => std::mem::take(value),
                None => {
                    env.check_room(bytes)?;
                    column.eval(row, env)?
                }
            };
            bytes += value.memory_bytes();
            if bytes > ROW_BYTES_MAX {
                let message =
                    format!("row exceeds the maximum size of {} MiB", ROW_BYTES_MAX >> 20);
                return Err(Error::new("54000", message));
            }
            out.push(value);
        }
        Ok(weight != 0)
    });
    added.map(drop)
}

impl Operator for Project {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        emit_values((&self.columns, &self.moved), row, weight, cx)
    }
}

pub(crate) struct Values {
    pub(crate) rows: std::vec::IntoIter<Vec<Scalar>>,
    pub(crate) is_seeded: bool,
}

impl Operator for Values {
    fn seed(&mut self) -> bool {
        self.is_seeded = true;
        true
    }

    fn resume(&mut self, cx: &mut Context<'_>) -> Result<bool> {
        let Some(columns) = self.is_seeded.then(|| self.rows.next()).flatten() else {
            return Ok(false);
        };
        if let Err(error) = emit_values((&columns, &[]), &mut [], 1, cx) {
            cx.failures.add(error, 1);
        }
        Ok(true)
    }
}

/// `OFFSET` and `LIMIT` without an order, in a query that runs once.
pub(crate) struct Limit {
    pub(crate) to_skip: i64,
    pub(crate) to_emit: i64,
}

impl Operator for Limit {
    fn push(
        &mut self,
        _: usize,
        row: &mut [Value],
        weight: i64,
        cx: &mut Context<'_>,
    ) -> Result<()> {
        let skipped = weight.min(self.to_skip);
        let emitted = (weight - skipped).min(self.to_emit);
        self.to_skip -= skipped;
        self.to_emit -= emitted;
        cx.emit(take_values(row), emitted);
        Ok(())
    }

    fn is_satisfied(&self) -> bool {
        self.to_emit == 0
    }
}
