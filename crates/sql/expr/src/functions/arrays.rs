//! Functions of arrays. As an element, NULL equals NULL.

use std::collections::HashSet;

use sql_types::{SqlType, Value};

use super::keyword;
use super::numbers::present;
use crate::cast::to_text;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Lenient, Strict};
use crate::registry::Builtin;
use crate::values::{Content, Outcome, array, check_bytes, check_items};
use crate::{EvalError, compare};

const TWO: &[&str] = &["(left ARRAY<T>, right ARRAY<T>) -> ARRAY<T>"];
const EXTREME: &[&str] = &["(array ARRAY<SCALAR>) -> SCALAR"];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("array_concat", TWO, "The elements of both arrays; NULL only if both are NULL.", Lenient(concat)),
    ("array_contains", &["(array ARRAY<T>, value T) -> BOOLEAN"], "Whether the array has the value, which may be NULL; false for a NULL array.",
        Lenient(|a| Ok(Value::Boolean(a[0].items().contains(&a[1]))))),
    ("array_distinct", &["(array ARRAY<T>) -> ARRAY<T>"], "The first of all equal elements, in order.",
        Strict(|a| Ok(distinct(a[0].items().iter())))),
    ("array_except", TWO, "The distinct elements of the left array that the right one lacks.", Strict(|a| Ok(select(a, false)))),
    ("array_intersect", TWO, "The distinct elements that both arrays have.", Strict(|a| Ok(select(a, true)))),
    ("array_join", &["(array ARRAY<SCALAR>, delimiter STRING?) -> STRING"],
        "The elements as text, by default with commas between them. A NULL delimiter is empty.", Build(join)),
    ("array_length", &["(array ARRAY<T>) -> INT"], "The number of elements.", Strict(|a| Ok(Value::Integer(a[0].items().len() as i32)))),
    ("array_max", EXTREME, "The greatest element that is not NULL.",
        Strict(|a| Ok(present(a[0].items()).max_by(|a, b| compare(a, b)).cloned().unwrap_or_default()))),
    ("array_min", EXTREME, "The least element that is not NULL.",
        Strict(|a| Ok(present(a[0].items()).min_by(|a, b| compare(a, b)).cloned().unwrap_or_default()))),
    ("array_remove", &["(array ARRAY<T>, value T) -> ARRAY<T>"], "The elements that differ from the value, which may be NULL.",
        Lenient(|a| Ok(if a[0].is_null() { Value::Null } else { array(a[0].items().iter().filter(|item| **item != a[1]).cloned()) }))),
    ("array_sort", &["(array ARRAY<SCALAR>, direction STRING?) -> ARRAY<SCALAR>"],
        "Sorts 'ASC' (the default) or 'DESC', with NULL last.", Strict(sort)),
    ("array_union", TWO, "The distinct elements of both arrays.", Strict(|a| Ok(distinct(a[0].items().iter().chain(a[1].items()))))),
    ("generate_series", &["(start INT, end INT, step INT?) -> ARRAY<INT>", "(start BIGINT, end BIGINT, step INT?) -> ARRAY<BIGINT>"],
        "The numbers from start to end, both included; at most 1,000,000.", Strict(series)),
    ("slice", &["(array ARRAY<T>, from INT, to INT) -> ARRAY<T>"],
        "The elements between two positions, both included; NULL if one is outside. A NULL position is that end.", Lenient(slice)),
];

fn concat(arguments: &[Value]) -> Outcome {
    if arguments.iter().all(Value::is_null) {
        return Ok(Value::Null);
    }
    check_items(arguments[0].items().len() + arguments[1].items().len())?;
    Ok(array(arguments[0].items().iter().chain(arguments[1].items()).cloned()))
}

fn distinct<'a>(items: impl Iterator<Item = &'a Value>) -> Value {
    let mut seen = HashSet::new();
    array(items.filter(|item| seen.insert(*item)).cloned())
}

fn select(arguments: &[Value], is_shared: bool) -> Value {
    let right: HashSet<&Value> = arguments[1].items().iter().collect();
    distinct(arguments[0].items().iter().filter(|item| right.contains(item) == is_shared))
}

fn join(call: Call<'_>) -> Code {
    let ty = match call.type_of(0) {
        SqlType::Array(item) => SqlType::clone(&item),
        other => other,
    };
    call.lenient(move |arguments| {
        let Value::Array(items) = &arguments[0] else { return Ok(Value::Null) };
        let delimiter = arguments.get(1).map_or(",", Value::text);
        check_bytes(items.iter().map(|item| item.bytes().len() + delimiter.len()).sum())?;
        Ok(Value::string(
            items.iter().map(|item| to_text(item, &ty)).collect::<Vec<_>>().join(delimiter),
        ))
    })
}

fn sort(arguments: &[Value]) -> Outcome {
    let directions = [("ASC", false), ("ASCENDING", false), ("DESC", true), ("DESCENDING", true)];
    let is_descending =
        keyword(arguments.get(1).map_or("ASC", Value::text), "direction", &directions)?;
    let mut items = arguments[0].items().to_vec();
    items.sort_by(compare);
    if is_descending {
        let count = present(&items).count();
        items[..count].reverse();
    }
    Ok(array(items))
}

fn series(arguments: &[Value]) -> Outcome {
    let (start, end) = (i128::from(arguments[0].long()), i128::from(arguments[1].long()));
    let step = arguments.get(2).map_or(if end < start { -1 } else { 1 }, |step| step.long().into());
    if step == 0 || (end - start) * step < 0 {
        return Err(EvalError::new(format!("The step {step} does not lead from {start} to {end}")));
    }
    let count = (end - start) / step + 1;
    check_items(count.try_into().unwrap_or(usize::MAX))?;
    let number = |number: i128| match arguments[0] {
        Value::Integer(_) => Value::Integer(number as i32),
        _ => Value::Bigint(number as i64),
    };
    Ok(array((0..count).map(|index| number(start + index * step))))
}

fn slice(arguments: &[Value]) -> Outcome {
    let Value::Array(items) = &arguments[0] else { return Ok(Value::Null) };
    let position = |value: &Value, default| if value.is_null() { default } else { value.long() };
    let (from, to) = (position(&arguments[1], 1) - 1, position(&arguments[2], items.len() as i64));
    let range = usize::try_from(from).ok().zip(usize::try_from(to).ok());
    Ok(range
        .and_then(|(from, to)| items.get(from..to))
        .map_or(Value::Null, |part| Value::Array(part.into())))
}
