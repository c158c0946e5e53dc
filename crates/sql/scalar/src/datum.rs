//! Access to values whose type has been checked.

use std::sync::{Arc, LazyLock};

use crate::{Decimal, Error, Result, Value, code};

/// The size of the largest value that a function builds.
pub const VALUE_BYTES_MAX: usize = 64 << 20;

/// Fails if a value of this size exceeds [`VALUE_BYTES_MAX`].
pub fn check_size(bytes: usize) -> Result<()> {
    if bytes <= VALUE_BYTES_MAX {
        return Ok(());
    }
    let message = format!("value exceeds the maximum size of {} MiB", VALUE_BYTES_MAX >> 20);
    Err(Error::new(code::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Estimates the memory of a value, counting shared parts each time.
pub(crate) fn size(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::Array(items) | Value::Struct(items) => items.iter().map(size).sum(),
            Value::Decimal(number) => number.unscaled().bits() as usize / 8,
            _ => value.text().len() + value.bytes().len(),
        }
}

/// Each method returns zero or an empty value for NULL and for any other variant.
pub trait Datum {
    fn bool(&self) -> bool;
    fn int(&self) -> i64;
    fn float(&self) -> f64;
    fn text(&self) -> &str;
    fn bytes(&self) -> &[u8];
    /// The elements of an array, or the fields of a record or an interval.
    fn items(&self) -> &[Value];
    fn numeric(&self) -> &Decimal;
}

impl Datum for Value {
    #[inline]
    fn bool(&self) -> bool {
        matches!(self, Value::Boolean(true))
    }

    #[inline]
    fn int(&self) -> i64 {
        match self {
            Value::Integer(number) | Value::Date(number) => i64::from(*number),
            Value::Bigint(number) => *number,
            _ => 0,
        }
    }

    #[inline]
    fn float(&self) -> f64 {
        if let Value::Double(number) = self { *number } else { 0.0 }
    }

    fn text(&self) -> &str {
        if let Value::String(text) = self { text } else { "" }
    }

    fn bytes(&self) -> &[u8] {
        if let Value::Bytes(bytes) = self { bytes } else { &[] }
    }

    fn items(&self) -> &[Value] {
        if let Value::Array(items) | Value::Struct(items) = self { items } else { &[] }
    }

    fn numeric(&self) -> &Decimal {
        static ZERO: LazyLock<Decimal> = LazyLock::new(|| Decimal::new(0, 0));
        if let Value::Decimal(number) = self { number } else { &ZERO }
    }
}

/// Returns the months, days and microseconds of an interval.
pub(crate) fn interval_parts(value: &Value) -> [i64; 3] {
    std::array::from_fn(|index| value.items().get(index).map_or(0, Datum::int))
}

/// The inverse of [`interval_parts`].
pub(crate) fn interval([months, days, micros]: [i128; 3]) -> Result<Value> {
    let (Ok(months), Ok(days), Ok(micros)) =
        (months.try_into(), days.try_into(), micros.try_into())
    else {
        return Err(Error::new(code::DATETIME_FIELD_OVERFLOW, "interval out of range"));
    };
    Ok(Value::Struct([Value::Integer(months), Value::Integer(days), Value::Bigint(micros)].into()))
}

/// Collects the elements of an array or the fields of a record, within [`VALUE_BYTES_MAX`].
pub(crate) fn collect(values: &mut dyn Iterator<Item = Result<Value>>) -> Result<Arc<[Value]>> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    for value in values {
        let value = value?;
        bytes += size(&value);
        check_size(bytes)?;
        items.push(value);
    }
    Ok(items.into())
}
