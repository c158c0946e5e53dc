//! Stateless steps on one row.

use std::panic::resume_unwind;
use std::sync::Arc;

use smallvec::SmallVec;
use sql_expr::EvalError;
use sql_types::Value;
use streams_core::{BoxError, Error, ErrorKind, FixedKeyContext, FixedKeyProcessor};

use super::{Key, KeyRef, Log, Row};
use crate::logical::{Evaluated, Rekey, Step};

#[derive(Clone)]
pub(crate) struct Pipeline {
    steps: Arc<[Step]>,
    log: Log,
}

impl Pipeline {
    pub(crate) fn new(steps: Vec<Step>, log: Log) -> Self {
        Pipeline { steps: steps.into(), log }
    }

    pub(crate) fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the result of steps that have no table function, or `None` if a filter drops it.
    pub(crate) fn evaluate(&self, key: KeyRef<'_>, mut row: Row) -> Result<Option<Row>, Error> {
        for step in &*self.steps {
            let Some(next) = self.apply(step, key, row)? else { return Ok(None) };
            row = next;
        }
        Ok(Some(row))
    }

    fn run(
        &self,
        steps: &[Step],
        key: KeyRef<'_>,
        mut row: Row,
        emit: &mut dyn FnMut(Row) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        for (index, step) in steps.iter().enumerate() {
            if let Step::Explode(functions) = step {
                let mut errors = Vec::new();
                let results = functions
                    .iter()
                    .map(|(function, _)| function.eval(&row, &mut errors).into_iter());
                let mut results: Vec<_> = results.collect();
                check("FlatMap", errors, &row, &self.log)?;
                for _ in 0..results.iter().map(ExactSizeIterator::len).max().unwrap_or(0) {
                    let added = results.iter_mut().map(|values| values.next().unwrap_or_default());
                    self.run(
                        &steps[index + 1..],
                        key,
                        row.iter().cloned().chain(added).collect(),
                        emit,
                    )?;
                }
                return Ok(());
            }
            let Some(next) = self.apply(step, key, row)? else { return Ok(()) };
            row = next;
        }
        emit(row)
    }

    fn apply(&self, step: &Step, key: KeyRef<'_>, mut row: Row) -> Result<Option<Row>, Error> {
        match step {
            Step::Filter(test) => return Ok(passes(test, &row, &self.log)?.then_some(row)),
            Step::Require(columns) => {
                for column in columns.iter() {
                    if evaluate(column, &row, "Filter", &self.log)?.is_null() {
                        return Ok(None);
                    }
                }
            }
            Step::Prune(wanted) => prune(&mut row, wanted),
            Step::AppendKey => row.push(key.column(0)),
            Step::AppendWindow => row.extend(key.bounds()),
            Step::Finish { aggregates, .. } => {
                // Room for the window's bounds too.
                let mut results = Vec::with_capacity(key.values.len() + aggregates.len() + 2);
                results.extend_from_slice(key.values);
                results.extend(
                    aggregates.iter().zip(&row).map(|(function, state)| function.result(state)),
                );
                return Ok(Some(results));
            }
            Step::Project(columns) => {
                let mut results = Vec::with_capacity(columns.len());
                for column in columns.iter() {
                    results.push(evaluate(column, &row, "Project", &self.log)?);
                }
                return Ok(Some(results));
            }
            // Tables have no table functions, and `run` handles those of streams.
            Step::Explode(_) => return Ok(None),
        }
        Ok(Some(row))
    }
}

impl FixedKeyProcessor<Key, Row> for Pipeline {
    type Value = Row;

    fn keeps_timestamps(&self) -> bool {
        true
    }

    fn process(
        &mut self,
        key: Option<&Key>,
        row: Option<Row>,
        context: &mut FixedKeyContext<'_, Row>,
    ) -> Result<(), BoxError> {
        let needs_row =
            |step: &Step| matches!(step, Step::Filter(_) | Step::Require(_) | Step::Explode(_));
        match row {
            Some(row) => self
                .run(&self.steps, KeyRef::of(key), row, &mut |row| Ok(context.forward(Some(row))?)),
            None if self.steps.iter().any(needs_row) => Ok(()),
            None => Ok(context.forward(None)?),
        }
    }
}

/// Rejects the record from a closure of the DSL, which cannot return an error. The task catches it.
pub(super) fn or_reject<T>(result: Result<T, Error>) -> T {
    result.unwrap_or_else(|error| resume_unwind(Box::new(error)))
}

/// As [`or_reject`], for a change of a table. That cannot be skipped: the row's next change would
/// retract what was never added.
pub(super) fn or_fail<T>(result: Result<T, Error>) -> T {
    or_reject(result.map_err(|error| unskippable(error.message())))
}

fn unskippable(message: &str) -> Error {
    let remedy = "A change of a table cannot be skipped; replace the query with one that can \
                  compute it";
    Error::new(ErrorKind::Store, format!("{}. {remedy}", message.trim_end_matches('.')))
}

/// Takes the errors of evaluating expressions on a row. Those that mean NULL are only logged.
#[inline]
pub(super) fn check(
    step: &str,
    mut errors: Vec<EvalError>,
    row: &[Value],
    log: &Log,
) -> Result<(), Error> {
    if let Some(error) = errors.iter().find(|it| !it.means_null()) {
        return Err(Error::new(ErrorKind::Processing, format!("An expression failed: {error}")));
    }
    log.drain(step, &mut errors, row);
    Ok(())
}

#[inline]
fn evaluate(expr: &Evaluated, row: &[Value], step: &str, log: &Log) -> Result<Value, Error> {
    let mut errors = Vec::new();
    let value = expr.compiled.eval(row, &mut errors);
    check(step, errors, row, log).map(|()| value)
}

#[inline]
pub(super) fn passes(test: &Evaluated, row: &[Value], log: &Log) -> Result<bool, Error> {
    evaluate(test, row, "Filter", log).map(|value| matches!(value, Value::Boolean(true)))
}

pub(super) fn prune(row: &mut [Value], wanted: &[bool]) {
    row.iter_mut()
        .zip(wanted)
        .filter(|(_, wanted)| !**wanted)
        .for_each(|(value, _)| *value = Value::Null);
}

pub(super) fn key_of(
    columns: &[Evaluated],
    row: &[Value],
    log: &Log,
) -> Result<Option<Key>, Error> {
    let values = columns.iter().map(|column| evaluate(column, row, "Key", log));
    Ok(Key::of(values.collect::<Result<SmallVec<Value, 2>, _>>()?.into_iter()))
}

/// Returns the key of a row's group. A row with a null in any grouping expression has none.
pub(super) fn group_of(
    columns: &[Evaluated],
    row: &[Value],
    log: &Log,
) -> Result<Option<Key>, Error> {
    let key = key_of(columns, row, log)?.filter(|key| !key.values.iter().any(Value::is_null));
    if key.is_none() {
        log.processing(
            "GroupBy",
            &"A GROUP BY expression resolved to null. The row is excluded from the table.",
            row,
        );
    }
    Ok(key)
}

impl Rekey {
    /// Returns the record with its new key, unless it is dropped.
    pub(super) fn apply(
        &self,
        key: Option<&Key>,
        row: Option<Row>,
        log: &Log,
    ) -> Option<(Option<Key>, Option<Row>)> {
        let key = match &row {
            _ if self.drops_nulls => Some(or_reject(group_of(&self.columns, row.as_ref()?, log))?),
            Some(row) => or_reject(key_of(&self.columns, row, log)),
            None => self.key_without_value(KeyRef::of(key), log),
        };
        Some((key, row))
    }

    fn key_without_value(&self, old: KeyRef<'_>, log: &Log) -> Option<Key> {
        let positions = self.old_key.clone().unwrap_or_default();
        let mut row = vec![Value::Null; positions.start];
        row.extend((0..positions.len()).map(|index| old.column(index)));
        let value = |column: &Evaluated| {
            let is_known = column.compiled.columns().iter().all(|at| positions.contains(at));
            if is_known { or_reject(evaluate(column, &row, "Key", log)) } else { Value::Null }
        };
        Key::of(self.columns.iter().map(value))
    }
}
