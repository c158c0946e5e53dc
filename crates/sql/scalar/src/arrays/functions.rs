//! The operators and functions of arrays.

use std::ops::RangeInclusive;

use crate::Body::{Lenient, Set, Strict};
use crate::text::{append, collect, column, count, string};
use crate::{
    Builtin, Call, Datum, Error, Result, Rows, Type, Value, check_size, code, compare, write_text,
};

const TWO_ARRAYS: &[&str] = &["(anyarray, anyarray) -> bool"];
const BOUND: &[&str] = &["(anyarray, dimension int4) -> int4 total"];

pub(super) const OPERATORS: &[Builtin] = &[
    (
        "|| array_cat",
        &["(anycompatiblearray, anycompatiblearray) -> anycompatiblearray"],
        "Concatenates arrays.",
        Lenient(|a, _| {
            if a.iter().all(Value::is_null) {
                Ok(Value::Null)
            } else {
                array([a[0].items(), a[1].items()].concat())
            }
        }),
    ),
    (
        "|| array_append",
        &["(anycompatiblearray, anycompatible) -> anycompatiblearray"],
        "Adds an element at the end.",
        Lenient(|a, _| array([a[0].items(), &a[1..]].concat())),
    ),
    (
        "|| array_prepend",
        &["(anycompatible, anycompatiblearray) -> anycompatiblearray"],
        "Adds an element at the start.",
        Lenient(|a, _| array([&a[..1], a[1].items()].concat())),
    ),
    (
        "@>",
        TWO_ARRAYS,
        "Whether the first has every element of the second.",
        Strict(|a, call| Ok(Value::Boolean(a[1].items().iter().all(member_of(&a[0], call)?)))),
    ),
    (
        "<@",
        TWO_ARRAYS,
        "Whether the second has every element of the first.",
        Strict(|a, call| Ok(Value::Boolean(a[0].items().iter().all(member_of(&a[1], call)?)))),
    ),
    (
        "&&",
        TWO_ARRAYS,
        "Whether the arrays share an element.",
        Strict(|a, call| Ok(Value::Boolean(a[0].items().iter().any(member_of(&a[1], call)?)))),
    ),
];

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "cardinality",
        &["(anyarray) -> int4 total"],
        "The number of elements.",
        Strict(|a, _| count(a[0].items().len())),
    ),
    (
        "array_length",
        BOUND,
        "The number of elements, or NULL if there are none.",
        Strict(|a, call| Ok(integer(subscripts(a, call).map(|all| all.count() as i32)))),
    ),
    (
        "array_lower",
        BOUND,
        "The first subscript.",
        Strict(|a, call| Ok(integer(subscripts(a, call).map(|all| *all.start())))),
    ),
    (
        "array_upper",
        BOUND,
        "The last subscript.",
        Strict(|a, call| Ok(integer(subscripts(a, call).map(|all| *all.end())))),
    ),
    (
        "array_ndims",
        &["(anyarray) -> int4 total"],
        "1, or NULL for an empty array.",
        Strict(|a, _| Ok(integer(a[0].items().first().map(|_| 1)))),
    ),
    (
        "array_position",
        &["(anycompatiblearray, anycompatible) -> int4"],
        "The subscript of the first equal element.",
        Lenient(|a, call| Ok(integer(positions(a, call)?.next()))),
    ),
    (
        "array_positions",
        &["(anycompatiblearray, anycompatible) -> int4[]"],
        "The subscripts of all equal elements.",
        Lenient(|a, call| {
            if a[0].is_null() {
                Ok(Value::Null)
            } else {
                array(positions(a, call)?.map(Value::Integer).collect())
            }
        }),
    ),
    (
        "array_remove",
        &["(anycompatiblearray, anycompatible) -> anycompatiblearray"],
        "Removes all equal elements.",
        Lenient(replace),
    ),
    (
        "array_replace",
        &["(anycompatiblearray, from anycompatible, to anycompatible) -> anycompatiblearray"],
        "Replaces all equal elements.",
        Lenient(replace),
    ),
    (
        "array_to_string",
        &["(anyarray, delimiter text, null_string text?) -> text zoned"],
        "Joins the elements. NULLs are skipped without `null_string`.",
        Lenient(join),
    ),
    (
        "string_to_array",
        &["(text, delimiter text, null_string text?) -> text[]"],
        "Splits at a delimiter, or into characters if it is NULL.",
        Lenient(split),
    ),
    (
        "unnest",
        &["(anyarray) -> anyelement total"],
        "A row for each element.",
        Set(|a, _| Ok(column(a[0].items().to_vec()))),
    ),
    (
        "generate_subscripts",
        BOUND,
        "A row for each subscript.",
        Set(|a, call| {
            Ok(column(subscripts(a, call).into_iter().flatten().map(Value::Integer).collect()))
        }),
    ),
    // `information_schema`'s, which JDBC calls.
    ("_pg_expandarray", &["(anyarray) -> (x anyelement, n int4)"], "", Set(numbered)),
];

/// Elements share their memory, but count in full, since the array's text repeats them.
fn size(value: &Value) -> usize {
    size_of::<Value>()
        + value.text().len()
        + value.bytes().len()
        + value.items().iter().map(size).sum::<usize>()
}

fn array(items: Vec<Value>) -> Result<Value> {
    items.iter().try_fold(0, |sum, item| {
        let sum = sum + size(item);
        check_size(sum).map(|()| sum)
    })?;
    Ok(Value::Array(items.into()))
}

fn integer(number: Option<i32>) -> Value {
    number.map_or(Value::Null, Value::Integer)
}

fn element<'a>(call: &Call<'a>) -> &'a Type {
    call.args[0].ty.element().unwrap_or(&Type::Text)
}

fn comparable_element<'a>(call: &Call<'a>) -> Result<&'a Type> {
    match element(call) {
        ty if ty.is_comparable() => Ok(ty),
        ty => Err(Error::new(
            code::UNDEFINED_FUNCTION,
            format!("could not identify an equality operator for type {ty}"),
        )),
    }
}

fn first_subscript(call: &Call<'_>) -> i32 {
    i32::from(matches!(call.args[0].ty, Type::Array(_)))
}

fn subscripts(args: &[Value], call: &Call<'_>) -> Option<RangeInclusive<i32>> {
    let (first, length) = (first_subscript(call), args[0].items().len() as i32);
    (length > 0 && args[1].int() == 1).then(|| first..=first + length - 1)
}

fn member_of(array: &Value, call: &Call<'_>) -> Result<impl Fn(&Value) -> bool> {
    let (ty, mut sorted) = (comparable_element(call)?, array.items().to_vec());
    sorted.sort_unstable_by(|a, b| compare(a, b, ty));
    Ok(move |value: &Value| {
        !value.is_null() && sorted.binary_search_by(|item| compare(item, value, ty)).is_ok()
    })
}

fn positions(args: &[Value], call: &Call<'_>) -> Result<impl Iterator<Item = i32>> {
    let ty = comparable_element(call)?;
    let numbered = args[0].items().iter().zip(first_subscript(call)..);
    Ok(numbered
        .filter(move |(item, _)| compare(item, &args[1], ty).is_eq())
        .map(|(_, subscript)| subscript))
}

/// Removes the elements if there is no third argument.
fn replace(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let Value::Array(items) = &args[0] else { return Ok(Value::Null) };
    let ty = comparable_element(call)?;
    let kept = items.iter().filter_map(|item| {
        if compare(item, &args[1], ty).is_eq() { args.get(2) } else { Some(item) }
    });
    array(kept.cloned().collect())
}

fn join(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (Value::Array(items), Value::String(delimiter)) = (&args[0], &args[1]) else {
        return Ok(Value::Null);
    };
    let (null, mut out) = (args.get(2).and_then(Value::as_str), String::new());
    for (index, item) in items.iter().filter(|item| !item.is_null() || null.is_some()).enumerate() {
        append(&mut out, if index > 0 { delimiter } else { "" })?;
        out.extend(null.filter(|_| item.is_null()));
        write_text(item, element(call), call.env, &mut out);
    }
    string(&out)
}

fn split(args: &[Value], _: &Call<'_>) -> Result<Value> {
    let null = args.get(2).and_then(Value::as_str);
    let item = |part: &str| if Some(part) == null { Value::Null } else { Value::string(part) };
    array(match (args[0].as_str(), args[1].as_str()) {
        (None, _) => return Ok(Value::Null),
        (Some(""), _) => vec![],
        (Some(text), Some("")) => vec![item(text)],
        (Some(text), Some(delimiter)) => collect(text.split(delimiter).map(item))?,
        (Some(text), None) => collect(text.split_inclusive(|_| true).map(item))?,
    })
}

fn numbered(args: &[Value], _: &Call<'_>) -> Result<Rows> {
    let array = args[0].clone();
    Ok(Box::new(
        (0..array.items().len())
            .map(move |index| Ok(vec![array.items()[index].clone(), count(index + 1)?])),
    ))
}
