//! Operators and functions that apply to most types.

use crate::Body::{Compare, Lenient, Special, Strict};
use crate::resolve::casts::unify;
use crate::resolve::operators::equality_operands;
use crate::table::syntax;
use crate::{
    Body, Builtin, CastContext, Comparison, Datum, Error, Kind, Result, Scalar, Type, Value, cast,
    code, compare, wire,
};

/// Most pairs of different types are resolved by implicit casts. Those listed here would
/// otherwise be compared in the narrower type.
#[rustfmt::skip]
const COMPARABLE: &[&str] = &[
    "(bool, bool) -> bool", "(int2, int2) -> bool", "(int4, int4) -> bool", "(int8, int8) -> bool",
    "(float4, float4) -> bool", "(float8, float8) -> bool", "(float4, float8) -> bool", "(float8, float4) -> bool",
    "(numeric, numeric) -> bool", "(text, text) -> bool", "(bpchar, bpchar) -> bool", "(name, name) -> bool",
    "(name, text) -> bool", "(text, name) -> bool", "(char, char) -> bool", "(bytea, bytea) -> bool",
    "(uuid, uuid) -> bool", "(jsonb, jsonb) -> bool", "(date, date) -> bool", "(time, time) -> bool",
    "(timestamp, timestamp) -> bool", "(timestamptz, timestamptz) -> bool", "(interval, interval) -> bool",
    "(oid, oid) -> bool", "(anyarray, anyarray) -> bool", "(record, record) -> bool",
];
const CHOICE: &[&str] = &["(anycompatible...) -> anycompatible"];
const COUNT: &[&str] = &["(any...) -> int4 total"];

#[rustfmt::skip]
pub(super) const TABLE: &[Builtin] = &[
    ("=", COMPARABLE, "Equal. `<>`, `!=`, `<`, `<=`, `>` and `>=` take the same types.", Compare(Comparison::Eq)),
    ("<> !=", COMPARABLE, "", Compare(Comparison::NotEq)),
    ("<", COMPARABLE, "", Compare(Comparison::Lt)),
    ("<=", COMPARABLE, "", Compare(Comparison::LtEq)),
    (">", COMPARABLE, "", Compare(Comparison::Gt)),
    (">=", COMPARABLE, "", Compare(Comparison::GtEq)),
    ("coalesce", CHOICE, "The first argument that is not NULL. Later arguments are not evaluated.",
        Special(|args| unify(args, "COALESCE").map(|(args, ty)| Scalar { ty, kind: Kind::Coalesce(args) }))),
    ("nullif", &["(a anycompatible, b anycompatible) -> anycompatible"], "NULL if a equals b, otherwise a.", Special(nullif)),
    ("greatest", CHOICE, "The greatest argument that is not NULL.",
        Special(|args| extreme("GREATEST", args, Lenient(|a, c| Ok(present(a).min_by(|x, y| compare(y, x, c.ty)).unwrap_or_default()))))),
    ("least", CHOICE, "The least argument that is not NULL.",
        Special(|args| extreme("LEAST", args, Lenient(|a, c| Ok(present(a).min_by(|x, y| compare(x, y, c.ty)).unwrap_or_default()))))),
    ("num_nonnulls", COUNT, "The number of arguments that are not NULL.", Lenient(|a, _| Ok(Value::Integer(present(a).count() as i32)))),
    ("num_nulls", COUNT, "The number of arguments that are NULL.", Lenient(|a, _| Ok(Value::Integer((a.len() - present(a).count()) as i32)))),
    ("pg_typeof", &["(any) -> regtype"], "The type of the argument, which is not evaluated.",
        Special(|args| Ok(Scalar::constant(Value::Bigint(args[0].ty.oid().into()), Type::Regtype)))),
    ("::", &["(int4) -> bool total"], "", Strict(|a, _| Ok(Value::Boolean(a[0].int() != 0)))),
    ("::", &["(bool) -> int4 total"], "", Strict(|a, _| Ok(Value::Integer(a[0].bool().into())))),
    ("::", &["(char) -> int4 total"], "", Strict(|a, _| Ok(Value::Integer((wire::char_byte(a[0].text()) as i8).into())))),
    ("::", &["(int4) -> char"], "",
        Strict(|a, c| Ok(wire::byte_char(i8::try_from(a[0].int()).map_err(|_| Error::out_of_range(c.ty))? as u8)))),
];

fn present(args: &[Value]) -> impl Iterator<Item = Value> {
    args.iter().filter(|arg| !arg.is_null()).cloned()
}

fn extreme(name: &str, args: Vec<Scalar>, body: Body) -> Result<Scalar> {
    let (args, ty) = unify(args, name)?;
    if !ty.is_comparable() {
        let message = format!("could not identify a comparison function for type {ty}");
        return Err(Error::new(code::UNDEFINED_FUNCTION, message));
    }
    Ok(syntax::call(name, args, ty, body))
}

fn nullif(mut args: Vec<Scalar>) -> Result<Scalar> {
    let first = args[0].ty.clone();
    let (left, right) = equality_operands(args.remove(0), args.remove(0))?;
    let ty = left.ty.clone();
    // PostgreSQL has operators across these types, so there the first argument keeps its type.
    let keeps_type = (first.is_integer() && ty.is_integer())
        || first.is_float()
        || first == Type::Name
        || (first.category() == 'D' && ty.category() == 'D');
    let body = Lenient(|a, call| {
        Ok(if compare(&a[0], &a[1], call.ty).is_eq() { Value::Null } else { a[0].clone() })
    });
    let result = syntax::call("nullif", vec![left, right], ty, body);
    if keeps_type { cast(result, &first, CastContext::Explicit) } else { Ok(result) }
}
