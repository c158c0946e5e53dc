//! The operators that look at one row at a time.

use sql_scalar::{Error, Result, Scalar};
use sql_types::Value;

use super::{Context, Operator};
use crate::{Change, Row};

/// Each value has a limit too, but a row can have over a thousand.
const ROW_BYTES_MAX: usize = 256 << 20;

/// Passes on the rows of all its sides.
pub(crate) struct Pass;

impl Operator for Pass {}

/// Emits each copy of a row on its own, so that each gets its own result of a volatile function.
#[derive(Default)]
pub(crate) struct Separate(Change);

impl Operator for Separate {
    fn push(&mut self, _: usize, row: Row, weight: i64, _: &mut Context<'_>) -> Result<()> {
        self.0 = (row, weight);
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
    fn push(&mut self, _: usize, row: Row, weight: i64, cx: &mut Context<'_>) -> Result<()> {
        if self.0.test(&row, cx.env)? {
            cx.emit(row, weight);
        }
        Ok(())
    }
}

pub(crate) struct Project {
    columns: Vec<Scalar>,
    /// The allocation of the last input row, for the next output row.
    spare: Row,
}

impl Project {
    pub(crate) fn new(columns: Vec<Scalar>) -> Self {
        Self { columns, spare: Row::new() }
    }
}

fn evaluate(columns: &[Scalar], row: &[Value], mut out: Row, cx: &Context<'_>) -> Result<Row> {
    out.clear();
    out.reserve_exact(columns.len());
    let mut bytes = 0;
    for column in columns {
        let value = column.eval(row, cx.env)?;
        bytes += value.memory_bytes();
        if bytes > ROW_BYTES_MAX {
            let message = format!("row exceeds the maximum size of {} MiB", ROW_BYTES_MAX >> 20);
            return Err(Error::new("54000", message));
        }
        out.push(value);
    }
    Ok(out)
}

impl Operator for Project {
    fn push(&mut self, _: usize, row: Row, weight: i64, cx: &mut Context<'_>) -> Result<()> {
        let out = evaluate(&self.columns, &row, std::mem::take(&mut self.spare), cx)?;
        if row.capacity() <= 2 * self.columns.len() {
            self.spare = row;
        }
        cx.emit(out, weight);
        Ok(())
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
        cx.emit_or_fail(evaluate(&columns, &[], Row::new(), cx), 1);
        Ok(true)
    }
}

/// `OFFSET` and `LIMIT` without an order, in a query that runs once.
pub(crate) struct Limit {
    pub(crate) to_skip: i64,
    pub(crate) to_emit: i64,
}

impl Operator for Limit {
    fn push(&mut self, _: usize, row: Row, weight: i64, cx: &mut Context<'_>) -> Result<()> {
        let skipped = weight.min(self.to_skip);
        let emitted = (weight - skipped).min(self.to_emit);
        self.to_skip -= skipped;
        self.to_emit -= emitted;
        cx.emit(row, emitted);
        Ok(())
    }

    fn is_satisfied(&self) -> bool {
        self.to_emit == 0
    }
}
