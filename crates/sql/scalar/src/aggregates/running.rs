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
