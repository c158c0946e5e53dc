//! The state of invertible aggregates: `Struct[count, tally, sums...]`.
//!
//! The tally counts the rows by what a sum forgets: a `numeric`'s scale, or which float is not
//! finite. It is a `Struct` of alternating keys and counts. NULL stands for zero and for empty.

use std::sync::Arc;

use super::exact::{self, Radix};
use crate::{Datum, Decimal, Type, Value};

/// What is summed.
#[derive(Clone, Copy)]
pub(crate) enum Terms {
    /// x, or the three parts of an interval.
    Values,
    /// x and x².
    Squares,
    /// y, y², x, x² and xy.
    Pairs,
}

/// A float's key in the tally is its position here, plus 3 for the second argument.
const NOT_FINITE: [f64; 3] = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY];

fn radix(is_float: bool) -> Radix {
    if is_float { Radix::Two } else { Radix::Ten }
}

pub(super) fn add(state: &mut Value, terms: Terms, args: &[Value], weight: i64) {
    let args = if let [Value::Struct(interval)] = args { interval } else { args };
    let factors: &[&[usize]] = match terms {
        Terms::Values if args.len() == 3 => &[&[0], &[1], &[2]],
        Terms::Values => &[&[0]],
        Terms::Squares => &[&[0], &[0, 0]],
        Terms::Pairs => &[&[0], &[0, 0], &[1], &[1, 1], &[0, 1]],
    };
    let [count, tally, sums @ ..] = slots(state, 2 + factors.len()) else { return };
    *count = Value::Bigint(count.int().wrapping_add(weight));
    for (index, arg) in (0..).zip(args) {
        match arg {
            Value::Decimal(x) if x.scale() > 0 => count_key(tally, x.scale().into(), weight),
            Value::Double(x) if !x.is_finite() => {
                count_key(tally, 3 * index + i64::from(*x > 0.0) + 2 * i64::from(*x < 0.0), weight)
            }
            _ => {}
        }
    }
    let radix = radix(matches!(args[0], Value::Double(_)));
    for (sum, factors) in sums.iter_mut().zip(factors) {
        add_product(sum, &args[factors[0]], factors.get(1).map(|at| &args[*at]), weight, radix);
    }
}

/// Adds rows to a sum of values, given their total and their numbers by scale from 1.
pub(super) fn add_total(state: &mut Value, rows: i64, scales: &[i32], total: &Value, radix: Radix) {
    let [count, tally, sum] = slots(state, 3) else { return };
    *count = Value::Bigint(count.int().wrapping_add(rows));
    for (scale, rows) in (1..).zip(scales).filter(|(_, rows)| **rows != 0) {
        count_key(tally, scale, (*rows).into());
    }
    add_product(sum, total, None, 1, radix);
}

pub(super) fn merge(state: &mut Value, other: &Value, input: &Type) {
    let [count, tally, sums @ ..] = slots(state, other.items().len()) else { return };
    let [other_count, other_tally, other_sums @ ..] = other.items() else { return };
    *count = Value::Bigint(count.int().wrapping_add(other_count.int()));
    for entry in other_tally.items().as_chunks::<2>().0 {
        count_key(tally, entry[0].int(), entry[1].int());
    }
    for (sum, other) in sums.iter_mut().zip(other_sums) {
        add_product(sum, other, None, 1, radix(input.is_float()));
    }
}

/// Gives access to the fields of a `Struct`, which is created if the value is NULL.
fn slots(value: &mut Value, length: usize) -> &mut [Value] {
    if value.is_null() {
        *value = Value::Struct(std::iter::repeat_n(Value::Null, length).collect());
    }
    if let Value::Struct(slots) = value { Arc::make_mut(slots) } else { &mut [] }
}

fn add_product(sum: &mut Value, a: &Value, b: Option<&Value>, weight: i64, radix: Radix) {
    let small = || {
        let product = exact::small(a)?.checked_mul(b.map_or(Some(1), exact::small)?)?;
        product.checked_mul(weight)?.checked_add(exact::small(sum)?)
    };
    if let Some(total) = small() {
        *sum = Value::Bigint(total);
        return;
    }
    let mut term = exact::number(a);
    for factor in b.into_iter().chain((weight != 1).then_some(&Value::Bigint(weight))) {
        term = std::borrow::Cow::Owned(&*term * &*exact::number(factor));
    }
    *sum = Value::decimal(radix.add(&exact::number(sum), &term));
}

fn count_key(tally: &mut Value, key: i64, weight: i64) {
    let entries = tally.items();
    let Some(at) = (0..entries.len()).step_by(2).find(|at| entries[*at].int() == key) else {
        *tally = Value::Struct([entries, &[key, weight].map(Value::Bigint)].concat().into());
        return;
    };
    match entries[at + 1].int().wrapping_add(weight) {
        0 => *tally = Value::Struct([&entries[..at], &entries[at + 2..]].concat().into()),
        count => slots(tally, 0)[at + 1] = Value::Bigint(count),
    }
}

/// A state with at least one row.
pub(crate) struct Sums<'a> {
    pub(super) count: i64,
    pub(super) input: &'a Type,
    /// The type of the result.
    pub(super) ty: &'a Type,
    /// In the order that [`Terms`] gives.
    pub(super) totals: &'a [Value],
    tally: &'a [Value],
}

impl<'a> Sums<'a> {
    pub(super) fn new(state: &'a Value, input: &'a Type, ty: &'a Type) -> Option<Self> {
        let [count, tally, totals @ ..] = state.items() else { return None };
        (count.int() > 0).then(|| Sums {
            count: count.int(),
            input,
            ty,
            totals,
            tally: tally.items(),
        })
    }

    fn keys(&self) -> impl Iterator<Item = usize> {
        self.tally
            .as_chunks::<2>()
            .0
            .iter()
            .filter(|entry| entry[1].int() != 0)
            .map(|entry| entry[0].int() as usize)
    }

    /// Returns the greatest scale among the rows.
    pub(super) fn scale(&self) -> i32 {
        self.keys().max().unwrap_or(0) as i32
    }

    /// Returns the sum of those values of an argument that are not finite, if there are any.
    pub(super) fn not_finite(&self, argument: usize) -> Option<f64> {
        let values = self.keys().filter(|key| key / 3 == argument).map(|key| NOT_FINITE[key % 3]);
        values.reduce(|a, b| a + b)
    }

    /// Returns nΣab - ΣaΣb for two arguments, which may be the same.
    pub(super) fn spread(&self, a: usize, b: usize) -> Decimal {
        let total = |index: usize| exact::number(&self.totals[index]);
        let products = &*total(if a == b { 2 * a + 1 } else { 4 }) * &Decimal::new(self.count, 0);
        radix(self.input.is_float()).add(&products, &-&(&*total(2 * a) * &*total(2 * b)))
    }
}
