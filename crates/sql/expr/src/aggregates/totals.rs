//! COUNT, SUM, AVG, MIN and MAX.

use sql_types::{Decimal, SqlType, Value};

use super::{Accumulator, Definition, Step, field, struct_of};
use crate::cast::{fit, integer};
use crate::compile::Call;
use crate::values::{Content, Outcome, structure};
use crate::{Error, compare};

pub(super) fn count(call: &Call<'_>) -> Result<Definition, Error> {
    Ok(Definition::new(call, SqlType::Bigint, Count))
}

struct Count;

impl Count {
    fn change(state: &mut Value, arguments: &[Value], by: i64) -> Step {
        if !arguments.iter().any(Value::is_null) {
            *state = Value::Bigint(state.long() + by);
        }
        Ok(())
    }
}

impl Accumulator for Count {
    fn initial(&self) -> Value {
        Value::Bigint(0)
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        Count::change(state, arguments, 1)
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        Count::change(state, &[], other.long())
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        Count::change(state, arguments, -1)
    }
}

pub(super) fn sum(call: &Call<'_>) -> Result<Definition, Error> {
    Ok(Definition::new(call, call.returns.clone(), Sum(call.returns.clone())))
}

struct Sum(SqlType);

impl Sum {
    fn fitted(&self, state: &Value) -> Outcome {
        match (state, &self.0) {
            (Value::Decimal(sum), SqlType::Decimal { precision, scale }) => {
                fit(sum, *precision, *scale)
            }
            _ => Ok(state.clone()),
        }
    }

    /// Adds a number, or the elements of an array, times a sign.
    fn change(&self, state: &mut Value, value: &Value, sign: i32) -> Step {
        let whole = || i128::from(state.long()) + i128::from(value.long()) * i128::from(sign);
        *state = match (value, &self.0) {
            (Value::Null, _) => return Ok(()),
            (Value::Array(items), _) => {
                return items.iter().try_for_each(|item| self.change(state, item, sign));
            }
            (_, SqlType::Integer | SqlType::Bigint) => integer(whole(), &self.0)?,
            (_, SqlType::Decimal { .. }) => {
                let (sum, value) = (state.exact(), value.exact());
                Value::decimal(if sign < 0 { &*sum - &*value } else { &*sum + &*value })
            }
            _ => Value::Double(state.double() + value.double() * f64::from(sign)),
        };
        Ok(())
    }
}

impl Accumulator for Sum {
    fn initial(&self) -> Value {
        match self.0 {
            SqlType::Integer => Value::Integer(0),
            SqlType::Bigint => Value::Bigint(0),
            SqlType::Decimal { scale, .. } => Value::decimal(Decimal::new(0, scale as i32)),
            _ => Value::Double(0.0),
        }
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        self.change(state, &arguments[0], 1)
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        self.change(state, other, 1)
    }

    fn check(&self, state: &Value) -> Step {
        self.fitted(state).map(drop)
    }

    fn result(&self, state: &Value) -> Value {
        self.fitted(state).unwrap_or_default()
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        self.change(state, &arguments[0], -1)
    }
}

pub(super) fn average(call: &Call<'_>) -> Result<Definition, Error> {
    let sum = if call.type_of(0) == SqlType::Double { SqlType::Double } else { SqlType::Bigint };
    let state_type = struct_of([("SUM", sum.clone()), ("COUNT", SqlType::Bigint)]);
    Ok(Definition::new(call, state_type, Average(Sum(sum))))
}

struct Average(Sum);

impl Average {
    fn change(&self, state: &mut Value, value: &Value, count: i64) -> Step {
        if !value.is_null() {
            let mut sum = field(state, 0).clone();
            self.0.change(&mut sum, value, count.signum() as i32)?;
            *state = structure([sum, Value::Bigint(field(state, 1).long() + count)]);
        }
        Ok(())
    }
}

impl Accumulator for Average {
    fn initial(&self) -> Value {
        structure([self.0.initial(), Value::Bigint(0)])
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        self.change(state, &arguments[0], 1)
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        self.change(state, field(other, 0), field(other, 1).long())
    }

    fn result(&self, state: &Value) -> Value {
        let count = field(state, 1).long();
        Value::Double(if count == 0 { 0.0 } else { field(state, 0).double() / count as f64 })
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, state: &mut Value, arguments: &[Value]) -> Step {
        self.change(state, &arguments[0], -1)
    }
}

pub(super) fn extreme(call: &Call<'_>, is_max: bool) -> Result<Definition, Error> {
    Ok(Definition::new(call, call.returns.clone(), Extreme { is_max }))
}

struct Extreme {
    is_max: bool,
}

impl Accumulator for Extreme {
    fn initial(&self) -> Value {
        Value::Null
    }

    fn add(&self, state: &mut Value, arguments: &[Value], _: i64) -> Step {
        self.merge(state, &arguments[0])
    }

    fn merge(&self, state: &mut Value, other: &Value) -> Step {
        if state.is_null() || (!other.is_null() && compare(other, state).is_gt() == self.is_max) {
            *state = other.clone();
        }
        Ok(())
    }
}
