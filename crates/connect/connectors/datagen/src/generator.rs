//! Generates values.

use std::ops::Range;

use connector::{Decimal, Kind, Value};
use env::Random;

use crate::text::Pattern;

/// No list of choices and no range in it is empty.
pub(crate) enum Generator {
    Options(Vec<Value>),
    /// True with this probability.
    Boolean(f64),
    /// For bytes, the number is an unscaled decimal.
    Integer(Range<i64>, Kind),
    Float(Range<f64>, Kind),
    Iteration(Iteration, Kind),
    Text(Pattern),
    /// With a prefix and a suffix.
    Affixed(String, Box<Generator>, String),
    Bytes(Range<i64>),
    Array(Range<i64>, Box<Generator>),
    Map(Range<i64>, Box<[Generator; 2]>),
    Record(Vec<Generator>),
    OneOf(Vec<Generator>),
}

/// `start + (offset + step * n) % span`, in billionths, so that fractions add up exactly.
pub(crate) struct Iteration {
    pub(crate) start: i128,
    pub(crate) offset: i128,
    pub(crate) step: i128,
    pub(crate) span: i128,
}

pub(crate) const UNIT: i128 = 1_000_000_000;

pub(crate) fn pick<'a, T>(random: &Random, items: &'a [T]) -> &'a T {
    &items[random.below(items.len() as u64) as usize]
}

fn within(random: &Random, range: &Range<i64>) -> i64 {
    range.start.wrapping_add_unsigned(random.below(range.end.abs_diff(range.start)))
}

fn fraction(random: &Random) -> f64 {
    (random.u64() >> 11) as f64 / (1_u64 << 53) as f64
}

pub(crate) fn integer(number: i64, kind: &Kind) -> Value {
    match kind {
        Kind::Boolean => Value::Boolean(number % 2 != 0),
        Kind::Int8 => Value::Int8(number as i8),
        Kind::Int16 => Value::Int16(number as i16),
        Kind::Int32 => Value::Int32(number as i32),
        Kind::String => Value::text(number.to_string()),
        Kind::Bytes => Value::Bytes(Decimal::new(number, 0).to_bytes().into()),
        _ => Value::Int64(number),
    }
}

pub(crate) fn float(number: f64, kind: &Kind) -> Value {
    if *kind == Kind::Float32 { Value::Float32(number as f32) } else { Value::Float64(number) }
}

impl Generator {
    /// Returns a value for the record with this number.
    pub(crate) fn value(&self, random: &Random, record: i64) -> Value {
        let inner = |generator: &Generator| generator.value(random, record);
        match self {
            Self::Options(values) => pick(random, values).clone(),
            Self::Boolean(odds) => Value::Boolean(fraction(random) < *odds),
            Self::Integer(range, kind) => integer(within(random, range), kind),
            Self::Float(range, kind) => {
                let share = fraction(random);
                float(range.start * (1.0 - share) + range.end * share, kind)
            }
            Self::Iteration(Iteration { start, offset, step, span }, kind) => {
                let number = start
                    + step.wrapping_mul(record.into()).wrapping_add(*offset).wrapping_rem(*span);
                match kind {
                    Kind::Float32 | Kind::Float64 => float(number as f64 / UNIT as f64, kind),
                    _ => integer((number / UNIT) as i64, kind),
                }
            }
            Self::Text(pattern) => Value::text(pattern.text(random)),
            Self::Affixed(prefix, text, suffix) => {
                Value::text([prefix, inner(text).as_text().unwrap_or_default(), suffix].concat())
            }
            Self::Bytes(length) => {
                Value::Bytes((0..within(random, length)).map(|_| random.u64() as u8).collect())
            }
            Self::Array(length, item) => {
                Value::Array((0..within(random, length)).map(|_| inner(item)).collect())
            }
            Self::Map(length, entry) => {
                let pairs =
                    (0..within(random, length)).map(|_| (inner(&entry[0]), inner(&entry[1])));
                let mut pairs: Vec<_> = pairs.collect();
                pairs.sort_by(|a, b| a.0.as_text().cmp(&b.0.as_text()));
                pairs.dedup_by(|a, b| a.0 == b.0);
                Value::Map(pairs)
            }
            Self::Record(fields) => Value::Struct(fields.iter().map(inner).collect()),
            Self::OneOf(branches) => inner(pick(random, branches)),
        }
    }

    /// Returns a bound for the number of values and characters that are generated at once.
    pub(crate) fn size(&self) -> u64 {
        let sum = |parts: &[Generator]| parts.iter().map(Self::size).fold(0, u64::saturating_add);
        let inner = match self {
            Self::Text(pattern) => pattern.size(),
            Self::Options(values) => values.iter().map(size_of).max().unwrap_or(0) as u64,
            Self::Affixed(prefix, text, suffix) => {
                text.size().saturating_add((prefix.len() + suffix.len()) as u64)
            }
            Self::Bytes(length) => length.end.unsigned_abs(),
            Self::Array(length, item) => length.end.unsigned_abs().saturating_mul(item.size()),
            Self::Map(length, entry) => length.end.unsigned_abs().saturating_mul(sum(&**entry)),
            Self::Record(parts) | Self::OneOf(parts) => sum(parts),
            _ => 0,
        };
        inner.saturating_add(1)
    }
}

fn size_of(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(items) | Value::Struct(items) => items.iter().map(|it| 1 + size_of(it)).sum(),
        Value::Map(pairs) => pairs.iter().map(|(key, it)| 2 + size_of(key) + size_of(it)).sum(),
        _ => 0,
    }
}
