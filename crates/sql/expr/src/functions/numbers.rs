//! Functions of numbers.

use sql_types::{Decimal, PRECISION_MAX, Rounding, SqlType, Value};

use super::keyword;
use crate::cast::{decimal_of, integer};
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Lenient, Strict};
use crate::registry::Builtin;
use crate::values::{Content, Outcome};
use crate::{EvalError, compare};

const UNARY: &[&str] = &["(x DOUBLE) -> DOUBLE"];
const SAME: &[&str] = &["(x NUMBER) -> NUMBER"];
const EXTREME: &[&str] = &["(first SCALAR, others SCALAR...) -> SCALAR"];
const ROUNDING: &[&str] = &[
    "(x PRIMITIVE) -> BIGINT",
    "(x DECIMAL) -> DECIMAL(p - s, 0)",
    "(x PRIMITIVE, places INT) -> DOUBLE",
    "(x DECIMAL, places INT) -> DECIMAL",
];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("abs", SAME, "The absolute value.", Strict(abs)),
    ("acos", UNARY, "The arc cosine, in radians.", Strict(|a| unary(a, f64::acos))),
    ("asin", UNARY, "The arc sine, in radians.", Strict(|a| unary(a, f64::asin))),
    ("atan", UNARY, "The arc tangent, in radians.", Strict(|a| unary(a, f64::atan))),
    ("atan2", &["(y DOUBLE, x DOUBLE) -> DOUBLE"], "The angle of the point (x, y), in radians.",
        Strict(|a| unary(a, |y| y.atan2(a[1].double())))),
    ("cbrt", UNARY, "The cube root.", Strict(|a| unary(a, f64::cbrt))),
    ("ceil", SAME, "The smallest whole number that is not less than x.",
        Strict(|a| Ok(whole(&a[0], f64::ceil, Rounding::Ceiling)))),
    ("cos", UNARY, "The cosine of an angle in radians.", Strict(|a| unary(a, f64::cos))),
    ("cosh", UNARY, "The hyperbolic cosine.", Strict(|a| unary(a, f64::cosh))),
    ("cot", UNARY, "The cotangent of an angle in radians.", Strict(|a| unary(a, |x| 1.0 / x.tan()))),
    ("degrees", UNARY, "Converts radians to degrees.", Strict(|a| unary(a, f64::to_degrees))),
    ("exp", UNARY, "e to the power of x.", Strict(|a| unary(a, f64::exp))),
    ("floor", SAME, "The largest whole number that is not greater than x.",
        Strict(|a| Ok(whole(&a[0], f64::floor, Rounding::Floor)))),
    ("geo_distance", &["(lat1 DOUBLE, lon1 DOUBLE, lat2 DOUBLE, lon2 DOUBLE, unit STRING?) -> DOUBLE"],
        "The great-circle distance between two points in degrees, in 'KM' (the default) or 'MILES'.",
        Build(|call| if call.compiler.options.is_legacy { call.strict(geo_distance) } else { call.lenient(geo_distance) })),
    ("greatest", EXTREME, "The greatest argument that is not NULL.",
        Lenient(|a| Ok(present(a).max_by(|a, b| compare(a, b)).cloned().unwrap_or_default()))),
    ("least", EXTREME, "The least argument that is not NULL.",
        Lenient(|a| Ok(present(a).min_by(|a, b| compare(a, b)).cloned().unwrap_or_default()))),
    ("ln", UNARY, "The natural logarithm.", Strict(|a| unary(a, f64::ln))),
    ("log", &["(x DOUBLE) -> DOUBLE", "(base DOUBLE, x DOUBLE) -> DOUBLE"],
        "The logarithm; the default base is e.", Strict(log)),
    ("pi", &["() -> DOUBLE"], "The number π.", Strict(|_| Ok(Value::Double(std::f64::consts::PI)))),
    ("power", &["(base DOUBLE, exponent DOUBLE) -> DOUBLE"], "The base to the power of the exponent.",
        Strict(|a| unary(a, |base| base.powf(a[1].double())))),
    ("radians", UNARY, "Converts degrees to radians.", Strict(|a| unary(a, f64::to_radians))),
    ("random", &["() -> DOUBLE"], "A random number from 0 up to, but not including, 1.", Build(random)),
    ("round", ROUNDING, "Rounds to the nearest, and halves towards positive infinity. Negative places round to tens, hundreds and so on.",
        Strict(|a| round(a, false))),
    ("sign", &["(x DOUBLE) -> INT"], "-1, 0 or 1.",
        Strict(|a| Ok(Value::Integer(a[0].double().partial_cmp(&0.0).map_or(0, |order| order as i32))))),
    ("sin", UNARY, "The sine of an angle in radians.", Strict(|a| unary(a, f64::sin))),
    ("sinh", UNARY, "The hyperbolic sine.", Strict(|a| unary(a, f64::sinh))),
    ("sqrt", UNARY, "The square root.", Strict(|a| unary(a, f64::sqrt))),
    ("tan", UNARY, "The tangent of an angle in radians.", Strict(|a| unary(a, f64::tan))),
    ("tanh", UNARY, "The hyperbolic tangent.", Strict(|a| unary(a, f64::tanh))),
    ("trunc", ROUNDING, "Rounds towards zero.", Strict(|a| round(a, true))),
];

fn unary(arguments: &[Value], run: impl Fn(f64) -> f64) -> Outcome {
    Ok(Value::Double(run(arguments[0].double())))
}

pub(super) fn present(values: &[Value]) -> impl Iterator<Item = &Value> {
    values.iter().filter(|value| !value.is_null())
}

fn abs(arguments: &[Value]) -> Outcome {
    Ok(match &arguments[0] {
        Value::Integer(number) => integer(i128::from(*number).abs(), &SqlType::Integer)?,
        Value::Bigint(number) => integer(i128::from(*number).abs(), &SqlType::Bigint)?,
        Value::Double(number) => Value::Double(number.abs()),
        Value::Decimal(number) if number.signum() < 0 => Value::decimal(-&**number),
        other => other.clone(),
    })
}

fn whole(value: &Value, double: fn(f64) -> f64, rounding: Rounding) -> Value {
    match value {
        Value::Double(number) => Value::Double(double(*number)),
        Value::Decimal(number) => {
            Value::decimal(number.rounded(0, rounding).rounded(number.scale(), Rounding::Down))
        }
        integer => integer.clone(),
    }
}

fn log(arguments: &[Value]) -> Outcome {
    unary(arguments, |first| match arguments.get(1) {
        None => first.ln(),
        Some(_) if first <= 0.0 || first == 1.0 => f64::NAN,
        Some(x) => x.double().ln() / first.ln(),
    })
}

fn random(call: Call<'_>) -> Code {
    let context = call.compiler.context.clone();
    call.strict(move |_| Ok(Value::Double((context.random() >> 11) as f64 / (1_u64 << 53) as f64)))
}

fn round(arguments: &[Value], truncate: bool) -> Outcome {
    let rounded = |number: &Decimal, places: i64| {
        let rounding = match number.signum() {
            _ if truncate => Rounding::Down,
            1 => Rounding::HalfUp,
            _ => Rounding::HalfDown,
        };
        let places = places.max(-i64::from(PRECISION_MAX) - 1).min(number.scale().into());
        number.rounded(places as i32, rounding)
    };
    Ok(match (&arguments[0], arguments.get(1).map(Value::long)) {
        (Value::Decimal(number), None) => Value::decimal(rounded(number, 0)),
        (Value::Decimal(number), Some(places)) => {
            Value::decimal(rounded(number, places).rounded(number.scale(), Rounding::Down))
        }
        (Value::Double(number), None) => {
            let is_up = !truncate && number - number.floor() >= 0.5;
            Value::Bigint(
                (if truncate { *number } else { number.floor() + f64::from(is_up) }) as i64,
            )
        }
        (Value::Double(number), Some(_)) if !number.is_finite() => Value::Double(*number),
        (Value::Double(number), Some(places)) => {
            Value::Double(rounded(&decimal_of(*number)?, places).to_f64())
        }
        (integer, None) => Value::Bigint(integer.long()),
        (integer, Some(places)) => Value::Double(rounded(&integer.exact(), places).to_f64()),
    })
}

/// The haversine formula on a sphere.
fn geo_distance(arguments: &[Value]) -> Outcome {
    const RADII: &[(&str, f64)] = &[
        ("km", 6371.0),
        ("kilometer", 6371.0),
        ("kilometers", 6371.0),
        ("kilometre", 6371.0),
        ("kilometres", 6371.0),
        ("mi", 3959.0),
        ("mile", 3959.0),
        ("miles", 3959.0),
    ];
    if arguments[..4].iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    let radius = keyword(arguments.get(4).and_then(Value::as_str).unwrap_or("km"), "unit", RADII)?;
    let [lat1, lon1, lat2, lon2] = [0, 1, 2, 3].map(|index| arguments[index].double());
    if lat1.abs().max(lat2.abs()) > 90.0 || lon1.abs().max(lon2.abs()) > 180.0 {
        return Err(EvalError::new(
            "A latitude is from -90 to 90, and a longitude from -180 to 180",
        ));
    }
    // The order of operations decides the last digit.
    let radians = |degrees: f64| degrees / 180.0 * std::f64::consts::PI;
    let haversine = |degrees| (radians(degrees) / 2.0).sin().powi(2);
    let across = haversine(lon2 - lon1) * radians(lat1).cos() * radians(lat2).cos();
    let central = haversine(lat2 - lat1) + across;
    Ok(Value::Double(2.0 * central.sqrt().asin() * radius))
}
