//! Table functions, which make several rows of one.

use sql_types::Value;

use super::numbers::present;
use crate::registry::Body::Table;
use crate::registry::Builtin;
use crate::values::{Content, Outcome, array, check_items};

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("cube_explode", &["(array ARRAY<T>) -> ARRAY<T>"],
        "A row for each way to replace elements with NULL; at most 1,000,000 elements in all.", Table(cube)),
    ("explode", &["(array ARRAY<T>) -> T"], "A row for each element.", Table(|a| Ok(a[0].clone()))),
];

/// Counts in binary, with a digit for each element that is not null; the last is the lowest.
fn cube(arguments: &[Value]) -> Outcome {
    let items = arguments[0].items();
    let digits = present(items).count();
    let rows = 2_usize.saturating_pow(digits.try_into().unwrap_or(u32::MAX));
    check_items(rows.saturating_mul(items.len()))?;
    Ok(array((0..rows).map(|row| {
        let mut digit = digits;
        array(items.iter().map(|item| {
            digit -= usize::from(!item.is_null());
            if (row >> digit) & 1 == 1 { item.clone() } else { Value::Null }
        }))
    })))
}
