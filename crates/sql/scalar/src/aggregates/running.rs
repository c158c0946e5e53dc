//! The state of an aggregate while many rows are added to it in memory.
//!
//! A stored state has exact numbers of any size, so each addition would allocate. Ordinary values
//! are first summed in 128 bits, which is exact too, and enter that state together.

use super::exact::{self, Radix};
use super::sums;
use crate::{Decimal, Value, numeric};

/// The greatest scale of a `numeric` that is summed in 128 bits.
const SCALE_MAX: usize = 17;

/// See [`crate::Aggregate::accumulate`].
#[derive(Default)]
pub struct Running {
    pub(super) state: Value,
    /// The rows that `state` lacks.
    recent: Option<Box<SmallSum>>,
}

#[derive(Default)]
struct SmallSum {
    unscaled: i128,
    /// Decimal places, or binary ones for floats.
    scale: i32,
    is_float: bool,
    count: i64,
    /// The rows of `numeric` by their scale, from 1.
    by_scale: [i32; SCALE_MAX],
}

impl SmallSum {
    /// Returns `None`, and keeps its sum, if the value or the result does not fit.
    #[inline]
    fn add(&mut self, value: &Value, weight: i64) -> Option<()> {
        let (digits, scale) = match value {
            Value::Decimal(number) => (numeric::small(number)?, number.scale()),
            Value::Double(number) if *number == 0.0 => (0, self.scale),
            Value::Double(number) => exact::binary(*number)?,
            Value::Struct(_) => return None,
            _ => (exact::small(value)?, 0),
        };
        self.is_float = matches!(value, Value::Double(_));
        let mut tally = None;
        if !self.is_float && scale != 0 {
            let index = usize::try_from(scale - 1).ok()?;
            let rows = self.by_scale.get(index)?.checked_add(i32::try_from(weight).ok()?)?;
            tally = Some((index, rows));
        }
        if scale > self.scale {
            if self.unscaled != 0 {
                self.unscaled =
                    self.unscaled.checked_mul(self.power(scale - self.scale)?.into())?;
            }
            self.scale = scale;
        }
        let mut term = i128::from(digits) * i128::from(self.power(self.scale - scale)?);
        if weight != 1 {
            term = term.checked_mul(weight.into())?;
        }
        self.unscaled = self.unscaled.checked_add(term)?;
        self.count = self.count.wrapping_add(weight);
        if let Some((index, rows)) = tally {
            self.by_scale[index] = rows;
        }
        Some(())
    }

    #[inline]
    fn power(&self, places: i32) -> Option<i64> {
        if self.is_float {
            (places < 63).then(|| 1 << places)
        } else {
            numeric::small_power_of_ten(places)
        }
    }
}

impl Running {
    /// Adds a value that is not NULL to a sum of values.
    #[inline]
    pub(super) fn add_to_sum(&mut self, value: &Value, weight: i64) {
        let recent = self.recent.get_or_insert_default();
        if recent.add(value, weight).is_none() {
            // It starts again, since an earlier outlier may have left no room for ordinary values.
            if recent.count != 0 {
                self.state();
            }
            sums::add(&mut self.state, sums::Terms::Values, std::slice::from_ref(value), weight);
        }
    }

    /// Returns the state with all rows, as [`crate::Aggregate::add`] takes it.
    pub fn state(&mut self) -> &mut Value {
        if let Some(recent) = self.recent.take() {
            let SmallSum { unscaled, scale, is_float, count, by_scale } = *recent;
            if count != 0 || unscaled != 0 || by_scale != [0; SCALE_MAX] {
                let total = match i64::try_from(unscaled) {
                    Ok(whole) if scale == 0 => Value::Bigint(whole),
                    _ => Value::decimal(Decimal::new(unscaled, scale)),
                };
                let radix = if is_float { Radix::Two } else { Radix::Ten };
                sums::add_total(&mut self.state, count, &by_scale, &total, radix);
            }
        }
        &mut self.state
    }

    /// Returns roughly the memory that it refers to.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        let recent = if self.recent.is_some() { size_of::<SmallSum>() } else { 0 };
        recent + self.state.memory_bytes() - size_of::<Value>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Env, Scalar, Type, aggregate};

    fn random_value(ty: &Type, random: &Env) -> Value {
        let bits = random.random();
        let number = bits.cast_signed() >> (random.random() % 64);
        match ty {
            _ if bits.is_multiple_of(11) => Value::Null,
            Type::Int8 => Value::Bigint(number),
            Type::Float8 if bits.is_multiple_of(97) => Value::Double(f64::INFINITY),
            Type::Float8 if bits.is_multiple_of(5) => Value::Double(f64::from_bits(bits)),
            Type::Float8 => Value::Double((number >> 20) as f64 / 100.0),
            _ => {
                let factor = if bits.is_multiple_of(13) { 1 << 40 } else { 1 };
                let scale = (random.random() % 21) as i32;
                Value::decimal(Decimal::new(i128::from(number) * factor, scale))
            }
        }
    }

    #[test]
    fn it_has_the_results_of_the_stored_state() {
        for seed in 0..300 {
            let random = Env::new(0, seed);
            let ty = [Type::Int8, Type::Float8, Type::NUMERIC][seed as usize % 3].clone();
            let name = ["sum", "avg", "count", "variance"][seed as usize / 3 % 4];
            let (function, _) = aggregate(name, vec![Scalar::column(0, ty.clone())]).unwrap();
            let (mut running, mut state) = (Running::default(), Value::Null);
            let mut rows: Vec<(Value, i64)> = Vec::new();
            for step in 0..30 {
                let (value, weight) = match rows.pop_if(|_| random.random().is_multiple_of(4)) {
                    Some((value, weight)) => (value, -weight),
                    None => {
                        let weight = [1, 1, 3, 1 << 35][random.random() as usize % 4];
                        rows.push((random_value(&ty, &random), weight));
                        rows[rows.len() - 1].clone()
                    }
                };
                function.accumulate(&mut running, std::slice::from_ref(&value), weight);
                function.add(&mut state, &[value], weight);
                if step % 10 == 9 {
                    let result = function.finish(running.state());
                    assert_eq!(result, function.finish(&state), "seed {seed}");
                }
            }
        }
    }
}
