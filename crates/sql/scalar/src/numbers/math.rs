//! Rounding, powers, logarithms and trigonometry.

use std::f64::consts::PI;

use sql_types::Rounding;

use super::domain::{self, reject};
use super::{float, integer};
use crate::Body::Strict;
use crate::numeric::{self, powers};
use crate::{Builtin, Call, Datum, Decimal, Result, Type, Value, code, compare};

const BOTH: &[&str] = &["(x float8) -> float8", "(x numeric) -> numeric"];
const FLOAT: &[&str] = &["(x float8) -> float8"];
const PLACES: &[&str] = &["(x float8) -> float8", "(x numeric, places int4?) -> numeric"];
const RADIANS_PER_DEGREE: f64 = PI / 180.0;

#[rustfmt::skip]
pub(super) const TABLE: &[Builtin] = &[
    ("ceil ceiling", BOTH, "The least integer that is not less than x.", Strict(|a, _| round(a, f64::ceil, Rounding::Ceiling))),
    ("floor", BOTH, "The greatest integer that is not greater than x.", Strict(|a, _| round(a, f64::floor, Rounding::Floor))),
    ("round", PLACES, "Rounds to the nearest. Ties go away from zero for `numeric`, and to even for `float8`.",
        Strict(|a, _| round(a, f64::round_ties_even, Rounding::HalfUp))),
    ("trunc", PLACES, "Rounds toward zero.", Strict(|a, _| round(a, f64::trunc, Rounding::Down))),
    ("sign", BOTH, "-1, 0 or 1.",
        Strict(|a, _| either(a, |x| Ok(Decimal::new(x.signum(), 0)), |x| Ok(Value::Double(f64::from(x > 0.0) - f64::from(x < 0.0)))))),
    ("scale", &["(numeric) -> int4"], "The number of digits after the point.", Strict(|a, _| Ok(Value::Integer(a[0].numeric().scale())))),
    ("min_scale", &["(numeric) -> int4"], "The scale without trailing zeros.", Strict(|a, _| Ok(Value::Integer(numeric::trim(a[0].numeric()).scale())))),
    ("trim_scale", &["(numeric) -> numeric"], "Removes trailing zeros after the point.", Strict(|a, _| numeric::value(numeric::trim(a[0].numeric())))),
    ("sqrt", BOTH, "The square root.", Strict(|a, _| either(a, powers::sqrt, sqrt))),
    ("|/", FLOAT, "The square root.", Strict(|a, _| sqrt(a[0].float()))),
    ("cbrt ||/", FLOAT, "The cube root.", Strict(|a, _| real(a, f64::cbrt))),
    ("exp", BOTH, "e to the power of x.", Strict(|a, _| either(a, powers::exp, |x| float(x.exp(), &Type::Float8, x.is_infinite(), x.is_infinite())))),
    ("ln", BOTH, "The natural logarithm.", Strict(|a, _| either(a, powers::ln, |x| domain::logarithm(x).map(|()| Value::Double(x.ln()))))),
    ("log log10", BOTH, "The logarithm to base 10.",
        Strict(|a, _| either(a, |x| powers::log(&Decimal::new(10, 0), x), |x| domain::logarithm(x).map(|()| Value::Double(x.log10()))))),
    ("log", &["(base numeric, x numeric) -> numeric"], "The logarithm to the given base.", Strict(|a, _| numeric::value(powers::log(a[0].numeric(), a[1].numeric())?))),
    ("power pow ^", &["(a float8, b float8) -> float8", "(a numeric, b numeric) -> numeric"], "a to the power of b.", Strict(power)),
    ("pi", &["() -> float8"], "The constant π.", Strict(|_, _| Ok(Value::Double(PI)))),
    ("degrees", FLOAT, "Converts radians to degrees.", Strict(|a, _| scaled(a[0].float(), |x| x / RADIANS_PER_DEGREE))),
    ("radians", FLOAT, "Converts degrees to radians.", Strict(|a, _| scaled(a[0].float(), |x| x * RADIANS_PER_DEGREE))),
    ("sin", FLOAT, "The sine of an angle in radians.", Strict(|a, _| real(a, f64::sin))),
    ("cos", FLOAT, "The cosine of an angle in radians.", Strict(|a, _| real(a, f64::cos))),
    ("tan", FLOAT, "The tangent of an angle in radians.", Strict(|a, _| real(a, f64::tan))),
    ("cot", FLOAT, "The cotangent of an angle in radians.", Strict(|a, _| real(a, |x| 1.0 / x.tan()))),
    ("asin", FLOAT, "The inverse sine, in radians.", Strict(|a, _| real(a, f64::asin))),
    ("acos", FLOAT, "The inverse cosine, in radians.", Strict(|a, _| real(a, f64::acos))),
    ("atan", FLOAT, "The inverse tangent, in radians.", Strict(|a, _| real(a, f64::atan))),
    ("atan2", &["(y float8, x float8) -> float8"], "The angle of the point (x, y), in radians.", Strict(|a, _| Ok(Value::Double(a[0].float().atan2(a[1].float()))))),
    ("sinh", FLOAT, "The hyperbolic sine.", Strict(|a, _| real(a, f64::sinh))),
    ("cosh", FLOAT, "The hyperbolic cosine.", Strict(|a, _| real(a, f64::cosh))),
    ("tanh", FLOAT, "The hyperbolic tangent.", Strict(|a, _| real(a, f64::tanh))),
    ("width_bucket", &["(x float8, low float8, high float8, count int4) -> int4", "(x numeric, low numeric, high numeric, count int4) -> int4"],
        "The number of x's bucket in a histogram with equal widths; 0 or count + 1 outside the range.", Strict(width_bucket)),
];

fn either(
    args: &[Value],
    of_numeric: fn(&Decimal) -> Result<Decimal>,
    of_float: fn(f64) -> Result<Value>,
) -> Result<Value> {
    match &args[0] {
        Value::Decimal(x) => numeric::value(of_numeric(x)?),
        x => of_float(x.float()),
    }
}

fn round(args: &[Value], of_float: fn(f64) -> f64, rounding: Rounding) -> Result<Value> {
    match &args[0] {
        Value::Decimal(x) => numeric::round(x, args.get(1).map_or(0, Datum::int), rounding),
        x => Ok(Value::Double(of_float(x.float()))),
    }
}

/// Fails where the function has no real value.
fn real(args: &[Value], function: fn(f64) -> f64) -> Result<Value> {
    let (x, y) = (args[0].float(), function(args[0].float()));
    reject(y.is_nan() && !x.is_nan(), code::NUMERIC_VALUE_OUT_OF_RANGE, "input is out of range")?;
    Ok(Value::Double(y))
}

fn scaled(x: f64, function: fn(f64) -> f64) -> Result<Value> {
    float(function(x), &Type::Float8, x.is_infinite(), x == 0.0)
}

fn sqrt(x: f64) -> Result<Value> {
    domain::sqrt(x).map(|()| Value::Double(x.sqrt()))
}

fn power(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let [Value::Double(a), Value::Double(b)] = *args else {
        return numeric::value(powers::power(args[0].numeric(), args[1].numeric())?);
    };
    domain::power(a, b, !b.is_finite() || b.fract() == 0.0)?;
    let is_limit = a.is_infinite() || b.is_infinite();
    float(a.powf(b), call.ty, is_limit, is_limit || a == 0.0)
}

fn width_bucket(args: &[Value], call: &Call<'_>) -> Result<Value> {
    let (x, low, high, count) = (&args[0], &args[1], &args[2], args[3].int());
    let order = |a, b| compare(a, b, &call.args[0].ty);
    let (code, direction) = (code::INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION, order(low, high));
    reject(count <= 0, code, "count must be greater than zero")?;
    reject(x.float().is_nan(), code, "operand cannot be NaN")?;
    reject(!(low.float().is_finite() && high.float().is_finite()), code, "bounds must be finite")?;
    reject(direction.is_eq(), code, "lower bound cannot equal upper bound")?;
    let before = if order(x, low) == direction {
        -1
    } else if order(x, high) != direction {
        count
    } else if let Value::Double(x) = x {
        (count as f64 * (x - low.float()) / (high.float() - low.float())) as i64
    } else {
        let offset = &(x.numeric() - low.numeric()) * &Decimal::new(count, 0);
        numeric::quotient(&offset, &(high.numeric() - low.numeric()), 0, Rounding::Down)?
            .wrapping_i64()
    };
    integer(before.checked_add(1), call.ty)
}
