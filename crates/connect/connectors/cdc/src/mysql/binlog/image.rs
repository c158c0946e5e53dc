//! Splits row images into cells, and decodes their binary formats.

use mysql_async::Value as Raw;
use mysql_common::binlog::decimal::{Decimal, decimal_bin_size};

use super::{Input, Storage, bit, inflate, json};

/// The stored bytes of a value; `None` is NULL.
pub(crate) type Cell<'a> = Option<&'a [u8]>;

/// The row images of an event, which have every column.
pub(crate) struct Images<'a>(Input<'a>);

impl<'a> Images<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Images(Input(bytes))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.0.is_empty()
    }

    /// Takes one image; `None` if it is truncated.
    pub(crate) fn take(&mut self, layout: &[Storage]) -> Option<Vec<Cell<'a>>> {
        let nulls = self.0.bytes(layout.len().div_ceil(8).max(1))?;
        let cells = layout.iter().enumerate().map(|(at, storage)| {
            if bit(nulls, at) { Some(None) } else { storage.take(&mut self.0).map(Some) }
        });
        cells.collect()
    }
}

impl Storage {
    fn take<'a>(self, input: &mut Input<'a>) -> Option<&'a [u8]> {
        let fraction = |digits: u8| usize::from(digits).div_ceil(2);
        let size = match self {
            Storage::Integer(bytes) | Storage::Enum(bytes) | Storage::Set(bytes) => bytes,
            Storage::Year => 1,
            Storage::Date | Storage::OldTime => 3,
            Storage::Float | Storage::OldTimestamp => 4,
            Storage::Double | Storage::OldDateTime => 8,
            Storage::Decimal { precision, scale } => {
                decimal_bin_size(precision.into(), scale.into())
            }
            Storage::Bit(bits) => bits.div_ceil(8),
            Storage::Time(digits) => 3 + fraction(digits),
            Storage::Timestamp(digits) => 4 + fraction(digits),
            Storage::DateTime(digits) => 5 + fraction(digits),
            Storage::Char(bytes) | Storage::VarChar { bytes, .. } => {
                return input.prefixed(if bytes < 256 { 1 } else { 2 });
            }
            Storage::Blob { prefix, .. }
            | Storage::Json(prefix)
            | Storage::Geometry(prefix)
            | Storage::Vector(prefix) => return input.prefixed(prefix),
        };
        input.bytes(size)
    }

    /// Decodes a cell. Integers come out signed, times and timestamps as microseconds, decimals and
    /// JSON as text, and strings in the column's character set.
    pub(crate) fn decode(self, cell: &[u8]) -> Option<Raw> {
        let mut input = Input(cell);
        Some(match self {
            Storage::Integer(bytes) => Raw::Int(signed(input.little_endian(bytes)?, bytes)),
            Storage::Enum(bytes) | Storage::Set(bytes) => Raw::UInt(input.little_endian(bytes)?),
            Storage::Float => Raw::Float(f32::from_le_bytes(cell.try_into().ok()?)),
            Storage::Double => Raw::Double(f64::from_le_bytes(cell.try_into().ok()?)),
            Storage::Decimal { precision, scale } => {
                let number = Decimal::read_bin(cell, precision.into(), scale.into(), false).ok()?;
                Raw::Bytes(number.to_string().into_bytes())
            }
            Storage::Year => Raw::Int(input.byte().map(i64::from).map(|y| y + 1900 * y.min(1))?),
            Storage::Date => {
                let packed = input.little_endian(3)?;
                date_time([packed >> 9, packed >> 5 & 15, packed & 31], [0; 3], 0)
            }
            Storage::Time(_) => Raw::Int(time(input)?),
            Storage::DateTime(_) => {
                let packed = input.big_endian(5)?;
                let months = packed >> 22 & 0x1_ffff;
                let clock = [packed >> 12 & 31, packed >> 6 & 63, packed & 63];
                date_time([months / 13, months % 13, packed >> 17 & 31], clock, micros(input)?)
            }
            Storage::Timestamp(_) => {
                Raw::Int((input.big_endian(4)? * 1_000_000 + micros(input)?).cast_signed())
            }
            Storage::OldTimestamp => Raw::Int(input.little_endian(4)?.cast_signed() * 1_000_000),
            Storage::OldTime => {
                let digits = signed(input.little_endian(3)?, 3);
                let seconds = digits / 10_000 * 3600 + digits / 100 % 100 * 60 + digits % 100;
                Raw::Int(seconds * 1_000_000)
            }
            Storage::OldDateTime => {
                let digits = input.little_endian(8)?;
                let parts = |digits: u64| [digits / 10_000, digits / 100 % 100, digits % 100];
                date_time(parts(digits / 1_000_000), parts(digits % 1_000_000), 0)
            }
            Storage::Json(_) => Raw::Bytes(json::text(cell)?.into_bytes()),
            Storage::VarChar { is_compressed: true, .. }
            | Storage::Blob { is_compressed: true, .. } => Raw::Bytes(match cell {
                [] => Vec::new(),
                [0, plain @ ..] => plain.to_vec(),
                _ => inflate(cell)?,
            }),
            _ => Raw::Bytes(cell.to_vec()),
        })
    }
}

fn signed(number: u64, bytes: usize) -> i64 {
    let unused = 64 - 8 * bytes;
    (number << unused).cast_signed() >> unused
}

fn date_time([year, month, day]: [u64; 3], [hour, minute, second]: [u64; 3], micros: u64) -> Raw {
    let [month, day, hour, minute, second] = [month, day, hour, minute, second].map(|n| n as u8);
    Raw::Date(year as u16, month, day, hour, minute, second, micros as u32)
}

/// Reads the fraction that ends a cell: each byte adds two digits.
fn micros(mut rest: Input<'_>) -> Option<u64> {
    let bytes = rest.0.len();
    Some(rest.big_endian(bytes)? * 100u64.pow(3usize.checked_sub(bytes)? as u32))
}

/// The whole cell is one big-endian number with an offset, so a negative time borrows from its
/// fraction.
fn time(mut cell: Input<'_>) -> Option<i64> {
    let fraction_bytes = cell.0.len().checked_sub(3).filter(|bytes| *bytes <= 3)?;
    let shift = 8 * fraction_bytes;
    let number = cell.big_endian(3 + fraction_bytes)?.cast_signed() - (0x80_0000 << shift);
    let (clock, fraction) = (number.abs() >> shift, number.abs() & ((1 << shift) - 1));
    let seconds = (clock >> 12 & 0x3ff) * 3600 + (clock >> 6 & 63) * 60 + (clock & 63);
    Some(number.signum() * (seconds * 1_000_000 + fraction * 100i64.pow(3 - fraction_bytes as u32)))
}
