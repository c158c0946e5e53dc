//! Aggregate functions. The state of each is a typed value, so that it can be stored.

mod collections;
mod distinct;
mod offsets;
mod statistics;
mod totals;

use std::sync::Arc;

use smallvec::SmallVec;
use sql_types::{Field, SmolStr, SqlType, Value};

use crate::code::{Code, Frame};
use crate::compile::Call;
use crate::registry::Body::Aggregate as Define;
use crate::registry::Builtin;
use crate::values::{Content, ITEMS_MAX};
use crate::{Error, EvalError};

const BY_OFFSET: &[&str] = &[
    "(value T, ignore_nulls BOOLEAN?) -> T",
    "(value T, count INT, ignore_nulls BOOLEAN?) -> ARRAY<T>",
];
const STATISTIC: &[&str] = &["(x DOUBLE) -> DOUBLE"];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("attr", &["(value T) -> T"], "The value that all rows have, NULL counting as one; otherwise NULL. Also on tables.",
        Define(collections::attribute)),
    ("avg", &["(x PRIMITIVE) -> DOUBLE"], "The mean; 0 for no values. Also on tables.", Define(totals::average)),
    ("collect_list", &["(value T) -> ARRAY<T>"],
        "The values, NULL included, up to `ksql.functions.collect_list.limit`. Without that setting, more than 1,000 are an error. Also on tables.", Define(collections::list)),
    ("collect_set", &["(value T) -> ARRAY<T>"],
        "The distinct values, NULL included, up to `ksql.functions.collect_set.limit`. Without that setting, more than 1,000 are an error.", Define(collections::set)),
    ("correlation", &["(x DOUBLE, y DOUBLE) -> DOUBLE"], "Pearson's correlation coefficient. Also on tables.", Define(statistics::correlation)),
    ("count", &["(value ANY?) -> BIGINT"], "The number of values, or with * of rows. Also on tables.", Define(totals::count)),
    ("count_distinct", &["(value ANY) -> BIGINT"],
        "The number of distinct values: exact up to 512, and then estimated with a standard error of 1.6%.", Define(distinct::count)),
    ("count_distinct_exact", &["(value SCALAR) -> BIGINT"],
        "`COUNT(DISTINCT value)`. A group's values are stored in one record. Also on tables. Not in ksqlDB.", Define(collections::distinct)),
    ("earliest_by_offset", BY_OFFSET, "The first value, or the first values, by offset.", Define(|call| offsets::define(call, false))),
    ("histogram", &["(text STRING) -> MAP<STRING, BIGINT>"],
        "How often each value occurs. More than 1,000 distinct ones are an error. Also on tables.", Define(collections::histogram)),
    ("latest_by_offset", BY_OFFSET, "The last value, or the last values, by offset.", Define(|call| offsets::define(call, true))),
    ("max", &["(value SCALAR) -> SCALAR"], "The greatest value.", Define(|call| totals::extreme(call, true))),
    ("min", &["(value SCALAR) -> SCALAR"], "The least value.", Define(|call| totals::extreme(call, false))),
    ("stddev_samp", STATISTIC, "Rejected in new queries, because it is the sample variance in ksqlDB. Use `STDDEV_SAMPLE`.",
        Define(|call| statistics::spread(call, false))),
    ("stddev_sample", STATISTIC, "The sample standard deviation. Also on tables.", Define(|call| statistics::spread(call, true))),
    ("sum", &["(x NUMBER) -> NUMBER"], "The sum; 0 for no values. It has the type of its argument, and an overflow is an error, so cast that if the sum can outgrow it. Also on tables.",
        Define(totals::sum)),
    ("sum_list", &["(array ARRAY<PRIMITIVE>) -> PRIMITIVE"], "The sum of all elements. Also on tables.", Define(totals::sum)),
    ("topk", &["(value SCALAR, others ANY..., k INT) -> ARRAY<SCALAR>"],
        "The k greatest values. With other arguments, each is a STRUCT of `sort_col`, `col0`, `col1` and so on.",
        Define(|call| collections::top(call, false))),
    ("topkdistinct", &["(value SCALAR, k INT) -> ARRAY<SCALAR>"], "The k greatest distinct values.",
        Define(|call| collections::top(call, true))),
];

type Step = Result<(), EvalError>;

/// The steps of an aggregate function.
trait Accumulator: Send + Sync {
    fn initial(&self) -> Value;
    fn add(&self, state: &mut Value, arguments: &[Value], offset: i64) -> Step;
    fn merge(&self, state: &mut Value, other: &Value) -> Step;

    fn result(&self, state: &Value) -> Value {
        state.clone()
    }

    /// Fails if the state does not fit the type of the result.
    fn check(&self, _state: &Value) -> Step {
        Ok(())
    }

    fn can_undo(&self) -> bool {
        false
    }

    /// Called only if [`Accumulator::can_undo`].
    fn undo(&self, _state: &mut Value, _arguments: &[Value]) -> Step {
        Ok(())
    }
}

/// An aggregate function for the types and constants of one call.
pub(crate) struct Definition {
    accumulator: Arc<dyn Accumulator>,
    state_type: SqlType,
    sql_type: SqlType,
    hashed_type: Option<SqlType>,
}

impl Definition {
    fn new(call: &Call<'_>, state_type: SqlType, accumulator: impl Accumulator + 'static) -> Self {
        Definition {
            accumulator: Arc::new(accumulator),
            state_type,
            sql_type: call.returns.clone(),
            hashed_type: None,
        }
    }
}

/// Returns an argument that configures the function.
fn constant<'a>(call: &'a Call<'_>, index: usize) -> Result<&'a Value, Error> {
    let value = call.arguments.get(index).and_then(|node| node.code.constant());
    value.filter(|value| !value.is_null()).ok_or_else(|| {
        Error::new(format!(
            "Argument {} of {} must be a constant.",
            index + 1,
            call.function.name()
        ))
    })
}

/// Returns an argument that tells how many values to keep.
fn size(call: &Call<'_>, index: usize) -> Result<usize, Error> {
    let size = usize::try_from(constant(call, index)?.long()).ok();
    size.filter(|size| (1..=ITEMS_MAX).contains(size)).ok_or_else(|| {
        Error::new(format!(
            "Argument {} of {} must be from 1 to {ITEMS_MAX}.",
            index + 1,
            call.function.name()
        ))
    })
}

fn struct_of<const N: usize>(fields: [(&str, SqlType); N]) -> SqlType {
    SqlType::structure(fields.map(|(name, ty)| Field::new(name, ty)))
}

/// Returns a field of a state; null if there is none.
fn field(state: &Value, index: usize) -> &Value {
    state.items().get(index).unwrap_or(&Value::Null)
}

/// A call of an aggregate function that is ready to run.
#[derive(Clone)]
pub struct Aggregate {
    name: SmolStr,
    definition: Arc<Definition>,
    arguments: Arc<[Code]>,
    columns: Arc<[usize]>,
}

impl Aggregate {
    pub(crate) fn new(call: Call<'_>, columns: Arc<[usize]>) -> Result<Aggregate, Error> {
        let name = call.function.name().into();
        let Define(define) = call.function.body else {
            return Err(Error::new(format!("{name} is not an aggregate function.")));
        };
        Ok(Aggregate {
            name,
            definition: Arc::new(define(&call)?),
            arguments: call.codes().into(),
            columns,
        })
    }

    /// The function's name in upper case.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The type of the result.
    pub fn sql_type(&self) -> &SqlType {
        &self.definition.sql_type
    }

    pub fn state_type(&self) -> &SqlType {
        &self.definition.state_type
    }

    /// The indexes of the row that it reads, in ascending order.
    pub fn columns(&self) -> &[usize] {
        &self.columns
    }

    /// Whether it works on tables.
    pub fn can_undo(&self) -> bool {
        self.definition.accumulator.can_undo()
    }

    /// The state of an empty group.
    pub fn initial(&self) -> Value {
        self.definition.accumulator.initial()
    }

    /// The type of the values whose hashes the state holds, if it holds any.
    pub fn hashed_type(&self) -> Option<&SqlType> {
        self.definition.hashed_type.as_ref()
    }

    /// The state of a group whose earlier rows the function has not seen. Its result stays null.
    pub fn unknown() -> Value {
        Value::Struct([].into())
    }

    pub fn is_unknown(state: &Value) -> bool {
        matches!(state, Value::Struct(fields) if fields.is_empty())
    }

    /// A null state is that of a function which was added to a query with its column.
    fn update(
        &self,
        state: &mut Value,
        step: impl FnOnce(&dyn Accumulator, &mut Value) -> Step,
    ) -> Step {
        if state.is_null() {
            *state = self.initial();
        }
        if Self::is_unknown(state) { Ok(()) } else { step(&*self.definition.accumulator, state) }
    }

    /// Adds a row. An argument that fails is null, and is added to `errors`. The offset orders rows
    /// when sessions are merged.
    ///
    /// # Errors
    /// The function cannot take the row.
    pub fn add(
        &self,
        state: &mut Value,
        row: &[Value],
        offset: i64,
        errors: &mut Vec<EvalError>,
    ) -> Step {
        self.update(state, |function, state| {
            function.add(state, &self.arguments(row, errors), offset)
        })
    }

    /// Takes out a row that was added.
    ///
    /// # Errors
    /// As [`Aggregate::add`], or the function does not work on tables.
    pub fn undo(&self, state: &mut Value, row: &[Value], errors: &mut Vec<EvalError>) -> Step {
        if !self.can_undo() {
            return Err(EvalError::new(format!("{} cannot be applied to a table", self.name)));
        }
        self.update(state, |function, state| function.undo(state, &self.arguments(row, errors)))
    }

    /// Adds the rows of another state.
    ///
    /// # Errors
    /// As [`Aggregate::add`].
    pub fn merge(&self, state: &mut Value, other: &Value) -> Step {
        if Self::is_unknown(other) {
            *state = other.clone();
        }
        if other.is_null() {
            return Ok(());
        }
        self.update(state, |function, state| function.merge(state, other))
    }

    /// # Errors
    /// The result does not fit its type.
    pub fn check(&self, state: &Value) -> Step {
        self.definition.accumulator.check(state)
    }

    pub fn result(&self, state: &Value) -> Value {
        if state.is_null() || Self::is_unknown(state) {
            return Value::Null;
        }
        self.definition.accumulator.result(state)
    }

    fn arguments(&self, row: &[Value], errors: &mut Vec<EvalError>) -> SmallVec<Value, 2> {
        let mut frame = Frame::new(row, errors);
        self.arguments.iter().map(|code| code.eval_or_null(&mut frame)).collect()
    }
}
