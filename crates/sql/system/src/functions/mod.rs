//! The functions that read the session or the catalogs. All return NULL for a NULL argument, except
//! `format_type` and `set_config`.

mod objects;
mod privileges;
mod session;

use std::sync::Arc;

use sql_scalar::{Closure, Function, Result, Scalar, SmolStr, Value, call_overloads};

use crate::System;

/// Names separated by spaces, signatures as in `sql_scalar`, and the implementation.
type Definition = (&'static str, &'static [&'static str], fn(&System, &[Value]) -> Result<Value>);

pub(crate) const ALL: [&[Definition]; 3] =
    [session::FUNCTIONS, objects::FUNCTIONS, privileges::FUNCTIONS];

pub(crate) fn call(system: &Arc<System>, name: &str, args: &[Scalar]) -> Result<Option<Scalar>> {
    let found =
        ALL.into_iter().flatten().find(|(names, ..)| names.split(' ').any(|known| known == name));
    let Some(&(_, signatures, body)) = found else { return Ok(None) };
    let system = Arc::clone(system);
    let body: Closure = Arc::new(move |args, _| body(&system, args));
    let is_strict = !matches!(name, "format_type" | "set_config");
    let volatility = if name == "set_config" { "volatile" } else { "stable" };
    let overloads = signatures.iter().map(|signature| {
        Function::external(name, &format!("{signature} {volatility}"), is_strict, Arc::clone(&body))
    });
    call_overloads(name, &overloads.collect::<Result<Vec<_>>>()?, args.to_vec()).map(Some)
}

fn text(text: Option<impl Into<SmolStr>>) -> Value {
    text.map_or(Value::Null, Value::string)
}

fn boolean(value: Option<bool>) -> Value {
    value.map_or(Value::Null, Value::Boolean)
}
