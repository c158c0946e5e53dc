//! Updates the state of a group, which is a row with a value for each aggregate function.
//!
//! A record of a stream that the state cannot take is rejected, and changes no function. A change of
//! a table fails the query.

use std::sync::Arc;

use sql_expr::{Aggregate, EvalError, deep_size};
use sql_types::Value;
use streams_core::{Error, ErrorKind};

use super::steps::{check, or_fail, or_reject};
use super::{Log, Row, binary};

#[derive(Clone)]
pub(super) struct Aggregator {
    pub(super) functions: Arc<[Aggregate]>,
    /// The position in an input row of the number that orders the rows of merged sessions.
    pub(super) sequence: usize,
    /// For an aggregation of a table, the largest state that its changelog takes.
    pub(super) table_bytes_max: Option<usize>,
    pub(super) log: Log,
}

fn failed(function: &Aggregate, error: &EvalError) -> Error {
    let name = function.name();
    let hint = if name.starts_with("SUM") { ". Cast its argument to a wider type" } else { "" };
    let cause = error.to_string();
    Error::new(
        ErrorKind::Processing,
        format!("{name} failed: {}{hint}", cause.trim_end_matches('.')),
    )
}

impl Aggregator {
    pub(super) fn initial(&self) -> Row {
        self.functions.iter().map(Aggregate::initial).collect()
    }

    fn update(
        &self,
        state: &mut Row,
        mut update: impl FnMut(usize, &Aggregate, &mut Value) -> Result<(), EvalError>,
    ) -> Result<(), Error> {
        for (index, (function, state)) in self.functions.iter().zip(state).enumerate() {
            update(index, function, state).map_err(|error| failed(function, &error))?;
        }
        Ok(())
    }

    fn settle(&self, result: Result<(), Error>) {
        if self.table_bytes_max.is_some() { or_fail(result) } else { or_reject(result) }
    }

    pub(super) fn add(&self, row: &Row, mut state: Row) -> Row {
        let sequence =
            if let Some(Value::Bigint(number)) = row.get(self.sequence) { *number } else { 0 };
        let mut errors = Vec::new();
        let added = self.update(&mut state, |_, function, state| {
            function.add(state, row, sequence, &mut errors).and_then(|()| function.check(state))
        });
        let checked = check("Aggregate", errors, row, &self.log);
        self.settle(checked.and(added).and_then(|()| self.check_size(&state)));
        state
    }

    /// Its arguments were checked when the row was added.
    pub(super) fn undo(&self, row: &Row, mut state: Row) -> Row {
        self.settle(self.update(&mut state, |_, function, state| {
            function.undo(state, row, &mut Vec::new()).and_then(|()| function.check(state))
        }));
        state
    }

    /// The record that joins the sessions is added next, which checks the result.
    pub(super) fn merge(&self, mut state: Row, other: &Row) -> Row {
        self.settle(
            self.update(&mut state, |index, function, state| function.merge(state, &other[index])),
        );
        state
    }

    /// The changelog would reject a larger state, and a dead letter topic would skip that change.
    fn check_size(&self, state: &Row) -> Result<(), Error> {
        let Some(bytes_max) = self.table_bytes_max else { return Ok(()) };
        if state.iter().map(deep_size).sum::<usize>() <= bytes_max {
            return Ok(());
        }
        let mut bytes = Vec::new();
        binary::write(state, &mut bytes);
        if bytes.len() <= bytes_max {
            return Ok(());
        }
        let message = format!("The state of a group exceeds {bytes_max} bytes");
        Err(Error::new(ErrorKind::Processing, message))
    }
}
