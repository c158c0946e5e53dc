//! Functions that choose among their arguments.

use sql_types::Value;

use super::numbers::present;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Lenient};
use crate::registry::Builtin;
use crate::values::Outcome;

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("AS_VALUE", &["(key T) -> T"], "Copies a key column into the value of the record.", Lenient(first)),
    ("COALESCE", &["(first T, others T...) -> T"], "The first argument that is not NULL and does not fail.", Build(fallback)),
    ("IFNULL", &["(value T, otherwise T) -> T"], "The value, or the second argument if the value is NULL or fails.", Build(fallback)),
    ("NULLIF", &["(value T, other T) -> T"], "NULL if the arguments are equal, and otherwise the first.",
        Lenient(|a| Ok(if a[0] == a[1] { Value::Null } else { a[0].clone() }))),
];

/// Only the last argument can fail the record: the query says what replaces the others.
fn fallback(call: Call<'_>) -> Code {
    if call.compiler.options.is_legacy {
        return call.lenient(first);
    }
    let arguments = call.codes();
    Code::new(move |frame| {
        let Some((last, others)) = arguments.split_last() else { return Ok(Value::Null) };
        for argument in others {
            let value = frame.tolerating(argument);
            if !value.is_null() {
                return Ok(value);
            }
        }
        Ok(last.eval_or_null(frame))
    })
}

fn first(arguments: &[Value]) -> Outcome {
    Ok(present(arguments).next().cloned().unwrap_or_default())
}
