//! Functions that choose among their arguments.

use sql_types::Value;

use super::numbers::present;
use crate::registry::Body::Lenient;
use crate::registry::Builtin;
use crate::values::Outcome;

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("AS_VALUE", &["(key T) -> T"], "Copies a key column into the value of the record.", Lenient(first)),
    ("COALESCE", &["(first T, others T...) -> T"], "The first argument that is not NULL.", Lenient(first)),
    ("IFNULL", &["(value T, otherwise T) -> T"], "The value, or the second argument if the value is NULL.", Lenient(first)),
    ("NULLIF", &["(value T, other T) -> T"], "NULL if the arguments are equal, and otherwise the first.",
        Lenient(|a| Ok(if a[0] == a[1] { Value::Null } else { a[0].clone() }))),
];

fn first(arguments: &[Value]) -> Outcome {
    Ok(present(arguments).next().cloned().unwrap_or_default())
}
