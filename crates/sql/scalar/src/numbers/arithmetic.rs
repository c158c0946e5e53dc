//! Arithmetic and bitwise operators.

use num_bigint::BigInt;
use sql_types::Rounding;

use super::{convert_number, float, integer};
use crate::Body::Strict;
use crate::{Builtin, Call, Datum, Decimal, Error, Result, Type, Value, code, numeric};

#[rustfmt::skip]
const BINARY: &[&str] = &[
    "(int2, int2) -> int2", "(int4, int4) -> int4", "(int8, int8) -> int8", "(numeric, numeric) -> numeric",
    "(float4, float4) -> float4", "(float8, float8) -> float8", "(float4, float8) -> float8", "(float8, float4) -> float8",
];
const EXACT: &[&str] = BINARY.split_at(4).0;
const INTEGERS: &[&str] = BINARY.split_at(3).0;
#[rustfmt::skip]
const UNARY: &[&str] = &["(int2) -> int2", "(int4) -> int4", "(int8) -> int8", "(numeric) -> numeric", "(float4) -> float4", "(float8) -> float8"];
const SHIFT: &[&str] = &["(int2, int4) -> int2", "(int4, int4) -> int4", "(int8, int4) -> int8"];

#[rustfmt::skip]
pub(super) const TABLE: &[Builtin] = &[
    ("+", BINARY, "Addition.", Strict(add)),
    ("-", BINARY, "Subtraction.", Strict(subtract)),
    ("*", BINARY, "Multiplication.", Strict(multiply)),
    ("/", BINARY, "Division. Integer division truncates toward zero.", Strict(divide)),
    ("% mod", EXACT, "The remainder, with the sign of the dividend.", Strict(remainder)),
    ("+", UNARY, "The number itself.", Strict(|a, _| Ok(a[0].clone()))),
    ("-", UNARY, "Negation.", Strict(|a, c| unary(&a[0], c.ty, i64::checked_neg, |x| -x, |x| -x))),
    ("abs @", UNARY, "The absolute value.", Strict(|a, c| unary(&a[0], c.ty, i64::checked_abs, f64::abs, numeric::abs))),
    ("&", INTEGERS, "Bitwise AND.", Strict(|a, c| wrap(a[0].int() & a[1].int(), c.ty))),
    ("|", INTEGERS, "Bitwise OR.", Strict(|a, c| wrap(a[0].int() | a[1].int(), c.ty))),
    ("#", INTEGERS, "Bitwise exclusive OR.", Strict(|a, c| wrap(a[0].int() ^ a[1].int(), c.ty))),
    ("~", UNARY.split_at(3).0, "Bitwise NOT.", Strict(|a, c| wrap(!a[0].int(), c.ty))),
    ("<<", SHIFT, "Shifts left.", Strict(|a, c| wrap(a[0].int() << shift(a), c.ty))),
    (">>", SHIFT, "Shifts right, keeping the sign.", Strict(|a, c| wrap(a[0].int() >> shift(a), c.ty))),
    ("div", &["(numeric, numeric) -> numeric"], "The quotient, truncated toward zero.",
        Strict(|a, _| numeric::value(numeric::quotient(a[0].numeric(), a[1].numeric(), 0, Rounding::Down)?))),
    ("gcd", EXACT.split_at(1).1, "The greatest common divisor.", Strict(|a, c| with_gcd(a, c, |_, gcd| gcd))),
    ("lcm", EXACT.split_at(1).1, "The least common multiple.",
        Strict(|a, c| with_gcd(a, c, |product, gcd| product.checked_div(&gcd).unwrap_or(gcd)))),
    ("factorial", &["(int8) -> numeric"], "The factorial.", Strict(|a, _| factorial(a[0].int()))),
];

fn add(args: &[Value], call: &Call<'_>) -> Result<Value> {
    match args {
        [Value::Double(a), Value::Double(b)] => {
            float(a + b, call.ty, a.is_infinite() || b.is_infinite(), true)
        }
        [Value::Decimal(a), Value::Decimal(b)] => numeric::value(numeric::add(a, b)),
        _ => integer(args[0].int().checked_add(args[1].int()), call.ty),
    }
}

fn subtract(args: &[Value], call: &Call<'_>) -> Result<Value> {
    match args {
        [Value::Double(a), Value::Double(b)] => {
            float(a - b, call.ty, a.is_infinite() || b.is_infinite(), true)
        }
        [Value::Decimal(a), Value::Decimal(b)] => numeric::value(numeric::subtract(a, b)),
        _ => integer(args[0].int().checked_sub(args[1].int()), call.ty),
    }
}

fn multiply(args: &[Value], call: &Call<'_>) -> Result<Value> {
    match args {
        [Value::Double(a), Value::Double(b)] => {
            float(a * b, call.ty, a.is_infinite() || b.is_infinite(), *a == 0.0 || *b == 0.0)
        }
        [Value::Decimal(a), Value::Decimal(b)] => numeric::value(&**a * &**b),
        _ => integer(args[0].int().checked_mul(args[1].int()), call.ty),
    }
}

fn divide(args: &[Value], call: &Call<'_>) -> Result<Value> {
    match args {
        [Value::Double(a), Value::Double(b)] if *b != 0.0 || a.is_nan() => {
            float(a / b, call.ty, a.is_infinite(), *a == 0.0 || b.is_infinite())
        }
        [Value::Decimal(a), Value::Decimal(b)] => numeric::value(numeric::divide(a, b)?),
        [a, b] if b.int() != 0 => integer(a.int().checked_div(b.int()), call.ty),
        _ => Err(Error::division_by_zero()),
    }
}

fn remainder(args: &[Value], call: &Call<'_>) -> Result<Value> {
    match args {
        [Value::Decimal(a), Value::Decimal(b)] => {
            numeric::value(a.remainder(b).ok_or_else(Error::division_by_zero)?)
        }
        [a, b] if b.int() != 0 => integer(Some(a.int().wrapping_rem(b.int())), call.ty),
        _ => Err(Error::division_by_zero()),
    }
}

fn unary(
    value: &Value,
    ty: &Type,
    of_integer: fn(i64) -> Option<i64>,
    of_float: fn(f64) -> f64,
    of_numeric: fn(&Decimal) -> Decimal,
) -> Result<Value> {
    match value {
        Value::Double(x) => Ok(Value::Double(of_float(*x))),
        Value::Decimal(x) => Ok(Value::decimal(of_numeric(x))),
        _ => integer(of_integer(value.int()), ty),
    }
}

/// Keeps the low bits.
fn wrap(bits: i64, ty: &Type) -> Result<Value> {
    let unused = 64 - 8 * ty.size();
    integer(Some((bits << unused) >> unused), ty)
}

/// The distance is taken modulo the register's width, as processors do for PostgreSQL.
fn shift(args: &[Value]) -> i64 {
    args[1].int() & if matches!(args[0], Value::Bigint(_)) { 63 } else { 31 }
}

/// `result` gets the product and the greatest common divisor of the arguments.
fn with_gcd(
    args: &[Value],
    call: &Call<'_>,
    result: fn(BigInt, BigInt) -> BigInt,
) -> Result<Value> {
    let scale = args[0].numeric().scale().max(args[1].numeric().scale());
    let whole = |value| -> Result<BigInt> {
        let number = convert_number(value, call.ty, &Type::NUMERIC)?;
        Ok(numeric::abs(number.numeric()).rounded(scale, Rounding::Down).unscaled().clone())
    };
    let (mut a, mut b) = (whole(&args[0])?, whole(&args[1])?);
    let product = &a * &b;
    while b != BigInt::ZERO {
        a %= &b;
        std::mem::swap(&mut a, &mut b);
    }
    convert_number(
        &numeric::value(Decimal::new(result(product, a), scale))?,
        &Type::NUMERIC,
        call.ty,
    )
}

fn factorial(n: i64) -> Result<Value> {
    match n {
        ..0 => Err(Error::new(
            code::NUMERIC_VALUE_OUT_OF_RANGE,
            "factorial of a negative number is undefined",
        )),
        0..=32_177 => numeric::value(Decimal::new((1..=n).product::<BigInt>(), 0)),
        _ => Err(numeric::overflow()),
    }
}
