//! One representative for the values that SQL calls equal, since compaction compares a key's bytes.

use sql_scalar::{Datum, Type};
use sql_types::Value;

use super::text::{DAY_MICROS, interval};

/// Returns the same value for `1.0` and `1.00`, `0` and `-0`, or `1 day` and `24 hours`.
pub fn canonical(value: &Value, ty: &Type) -> Value {
    match (value, ty) {
        (Value::Double(number), _) => {
            Value::Double(if number.is_nan() { f64::NAN } else { number + 0.0 })
        }
        (Value::Decimal(number), Type::Numeric(None)) => without_trailing_zeros(&number.plain())
            .parse()
            .map_or_else(|_| value.clone(), Value::decimal),
        (Value::String(text), Type::Bpchar(None)) => Value::string(text.trim_end_matches(' ')),
        (Value::String(json), Type::Jsonb) => Value::string(without_trailing_zeros(json)),
        (Value::Struct(parts), Type::Interval) => {
            let [months, days, micros] = [0, 1, 2].map(|at| parts.get(at).map_or(0, Datum::int));
            let day = i128::from(DAY_MICROS);
            let total = i128::from(months * 30 + days) * day + i128::from(micros);
            let clamped = |count: i128| count.clamp(i32::MIN.into(), i32::MAX.into());
            let months = clamped(total / day / 30);
            let days = clamped(total / day - months * 30);
            interval(months as i32, days as i32, (total - (months * 30 + days) * day) as i64)
        }
        (Value::Array(items), Type::Array(ty)) => {
            Value::Array(items.iter().map(|it| canonical(it, ty)).collect())
        }
        (Value::Struct(values), Type::Record(fields)) => Value::Struct(
            values.iter().zip(&**fields).map(|(it, field)| canonical(it, &field.ty)).collect(),
        ),
        _ => value.clone(),
    }
}

/// Shortens the fractions in JSON whose numbers have no exponents.
fn without_trailing_zeros(json: &str) -> String {
    let mut out = String::with_capacity(json.len() + 1);
    let (mut in_string, mut is_escaped, mut in_fraction) = (false, false, false);
    for c in json.chars().chain([' ']) {
        if in_fraction && !c.is_ascii_digit() {
            out.truncate(out.trim_end_matches('0').trim_end_matches('.').len());
            in_fraction = false;
        }
        in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        in_fraction |= c == '.' && !in_string;
        out.push(c);
    }
    out.pop();
    out
}
