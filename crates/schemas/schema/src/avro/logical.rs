//! Logical types: which ones Avro for Java recognizes, and which it ignores.

use super::{Kind, Type};
use crate::json::{Json, Number};

/// A valid logical type.
pub(super) enum Logical<'a> {
    Decimal { precision: i64, scale: i64 },
    Other(&'a str),
}

/// The logical type of a type, unless it has none or one that does not fit.
pub(super) fn of(of: &Type) -> Option<Logical<'_>> {
    let name = of.properties.get("logicalType")?.as_text()?;
    let fits = match (name, &of.kind) {
        ("decimal", kind) => return decimal(of, kind),
        ("big-decimal", Kind::Bytes)
        | ("date" | "time-millis", Kind::Int)
        | ("uuid", Kind::String) => true,
        ("uuid", Kind::Fixed(fixed)) => fixed.size == 16,
        ("duration", Kind::Fixed(fixed)) => fixed.size == 12,
        (
            "time-micros"
            | "timestamp-millis"
            | "timestamp-micros"
            | "timestamp-nanos"
            | "local-timestamp-millis"
            | "local-timestamp-micros"
            | "local-timestamp-nanos",
            Kind::Long,
        ) => true,
        _ => false,
    };
    fits.then_some(Logical::Other(name))
}

fn decimal<'a>(of: &Type, kind: &Kind) -> Option<Logical<'a>> {
    let int = |value: &Json| {
        let whole = value.as_number().and_then(Number::as_i64);
        whole.filter(|&whole| i32::try_from(whole).is_ok())
    };
    let precision = int(of.properties.get("precision")?)?;
    let scale = of.properties.get("scale").map_or(Some(0), int)?;
    let most = match kind {
        Kind::Bytes => i64::from(i32::MAX),
        Kind::Fixed(fixed) => digits(fixed.size),
        _ => return None,
    };
    ((1..=most).contains(&precision) && (0..=precision).contains(&scale))
        .then_some(Logical::Decimal { precision, scale })
}

/// Decimal digits that always fit into so many bytes, one bit of them the sign.
fn digits(bytes: usize) -> i64 {
    let bits = u32::try_from(bytes).unwrap_or(u32::MAX / 8) * 8;
    // The result is small and not negative.
    #[allow(clippy::cast_possible_truncation)]
    let digits = (std::f64::consts::LOG10_2 * (f64::from(bits) - 1.0)).floor() as i64;
    digits
}
