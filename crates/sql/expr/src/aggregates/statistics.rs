//! Variance, standard deviation and correlation.

use sql_types::{SqlType, Value};

use super::{Accumulator, Definition, Step, field, struct_of};
use crate::Error;
use crate::compile::Call;
use crate::values::{Content, structure};

fn doubles<const N: usize>(state: &Value) -> [f64; N] {
    std::array::from_fn(|index| field(state, index).double())
}

fn state<const N: usize>(numbers: [f64; N]) -> Value {
    structure(numbers.map(Value::Double))
}

pub(super) fn spread(call: &Call<'_>, is_root: bool) -> Result<Definition, Error> {
    if !is_root && call.compiler.options.checks_constants {
        return Err(Error::new(
            "ksqlDB's STDDEV_SAMP returns the variance. Use STDDEV_SAMPLE for the standard \
             deviation, and POWER(STDDEV_SAMPLE(x), 2) for the variance.",
        ));
    }
    let state_type = struct_of(["COUNT", "SUM", "M2"].map(|name| (name, SqlType::Double)));
    Ok(Definition::new(call, state_type, Spread { is_root }))
}

/// The algorithm of Youngs and Cramer: M2 is the sum of the squared distances from the mean.
struct Spread {
    is_root: bool,
}

/// What a value adds to M2, given the count and sum that include it.
fn contribution(x: f64, count: f64, sum: f64) -> f64 {
    if count < 2.0 { 0.0 } else { (x * count - sum).powi(2) / (count * (count - 1.0)) }
}

impl Accumulator for Spread {
    fn initial(&self) -> Value {
        state([0.0; 3])
    }

    fn add(&self, current: &mut Value, arguments: &[Value], _: i64) -> Step {
        if let (Value::Double(x), [count, sum, m2]) = (&arguments[0], doubles(current)) {
            *current = state([count + 1.0, sum + x, m2 + contribution(*x, count + 1.0, sum + x)]);
        }
        Ok(())
    }

    fn merge(&self, current: &mut Value, other: &Value) -> Step {
        let ([n, sum, m2], [m, other_sum, other_m2]) = (doubles(current), doubles(other));
        let between =
            if n * m == 0.0 { 0.0 } else { (sum / n - other_sum / m).powi(2) * n * m / (n + m) };
        *current = state([n + m, sum + other_sum, m2 + other_m2 + between]);
        Ok(())
    }

    fn result(&self, current: &Value) -> Value {
        let [count, _, m2] = doubles(current);
        let variance = if count < 2.0 || m2 < 0.0 { 0.0 } else { m2 / (count - 1.0) };
        Value::Double(if self.is_root { variance.sqrt() } else { variance })
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, current: &mut Value, arguments: &[Value]) -> Step {
        if let (Value::Double(x), [count, sum, m2]) = (&arguments[0], doubles(current)) {
            let rest = [count - 1.0, sum - x, m2 - contribution(*x, count, sum)];
            *current = state(if count > 1.0 { rest } else { [0.0; 3] });
        }
        Ok(())
    }
}

pub(super) fn correlation(call: &Call<'_>) -> Result<Definition, Error> {
    let names = ["COUNT", "X", "Y", "XX", "YY", "XY"];
    Ok(Definition::new(call, struct_of(names.map(|name| (name, SqlType::Double))), Correlation))
}

/// Keeps the count, and the sums of the values and of their products.
struct Correlation;

impl Correlation {
    fn change(current: &mut Value, arguments: &[Value], sign: f64) -> Step {
        match arguments {
            [Value::Double(x), Value::Double(y)] => Correlation
                .merge(current, &state([1.0, *x, *y, x * x, y * y, x * y].map(|n| n * sign))),
            _ => Ok(()),
        }
    }
}

impl Accumulator for Correlation {
    fn initial(&self) -> Value {
        state([0.0; 6])
    }

    fn add(&self, current: &mut Value, arguments: &[Value], _: i64) -> Step {
        Correlation::change(current, arguments, 1.0)
    }

    fn merge(&self, current: &mut Value, other: &Value) -> Step {
        let (a, b): ([f64; 6], [f64; 6]) = (doubles(current), doubles(other));
        *current = state::<6>(std::array::from_fn(|index| a[index] + b[index]));
        Ok(())
    }

    fn result(&self, current: &Value) -> Value {
        let [n, x, y, xx, yy, xy] = doubles(current);
        let coefficient = (n * xy - x * y) / ((n * xx - x * x) * (n * yy - y * y)).sqrt();
        Value::Double(if n < 2.0 { f64::NAN } else { coefficient })
    }

    fn can_undo(&self) -> bool {
        true
    }

    fn undo(&self, current: &mut Value, arguments: &[Value]) -> Step {
        Correlation::change(current, arguments, -1.0)
    }
}
