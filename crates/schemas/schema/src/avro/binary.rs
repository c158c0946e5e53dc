//! The primitive values of Avro's binary encoding, also for Connect's converter and container files.
//!
//! Other crates call these for every value and releases have no LTO, hence `#[inline]`.

use crate::limits::MAX_STEPS;

/// Appends an `int` or a `long`: zigzag, seven bits to a byte.
#[inline]
pub fn put_long(out: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Appends `bytes` or a `string`, with the length first.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_long(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

/// Why a value cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("unexpected end of record: {length} bytes expected, {left} remaining")]
    Truncated { length: usize, left: usize },
    #[error("a varint exceeds 64 bits")]
    Varint,
    #[error("{0} is out of range for a 32-bit int")]
    Int(i64),
    #[error("a boolean must be 0 or 1, not {0}")]
    Boolean(u8),
    #[error("{0} is not a valid length")]
    Length(i64),
    #[error("a string is not valid UTF-8")]
    Utf8,
    #[error("index {index} is out of range for {count} {things}")]
    Index { index: i64, count: usize, things: &'static str },
    #[error("more than {0} zero-length items")]
    EmptyItems(usize),
}

/// Encoded values that have not been read yet.
pub struct Input<'a> {
    rest: &'a [u8],
    /// The number of zero-byte array items, which the input size does not limit.
    empty_items: usize,
}

impl<'a> Input<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Input { rest: bytes, empty_items: 0 }
    }

    #[inline]
    pub fn left(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    pub fn fixed(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let truncated = Malformed::Truncated { length, left: self.left() };
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let truncated = Malformed::Truncated { length: N, left: self.left() };
        let (taken, rest) = self.rest.split_first_chunk::<N>().ok_or(truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    #[inline]
    pub fn long(&mut self) -> Result<i64, Malformed> {
        // Most lengths, indexes and counts take one byte.
        if let [byte @ 0..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(i64::from(byte >> 1) ^ -i64::from(byte & 1));
        }
        let mut value = 0_u64;
        for (index, byte) in self.rest.iter().enumerate() {
            if index == 9 && *byte > 1 {
                return Err(Malformed::Varint);
            }
            value |= u64::from(byte & 0x7F) << (7 * index);
            if byte & 0x80 == 0 {
                self.rest = &self.rest[index + 1..];
                return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
            }
        }
        Err(Malformed::Truncated { length: 1, left: 0 })
    }

    pub(super) fn int(&mut self) -> Result<i64, Malformed> {
        let value = self.long()?;
        if i32::try_from(value).is_ok() { Ok(value) } else { Err(Malformed::Int(value)) }
    }

    #[inline]
    pub fn boolean(&mut self) -> Result<bool, Malformed> {
        match self.array::<1>()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(Malformed::Boolean(other)),
        }
    }

    #[inline]
    pub fn float(&mut self) -> Result<f32, Malformed> {
        self.array().map(f32::from_le_bytes)
    }

    #[inline]
    pub fn double(&mut self) -> Result<f64, Malformed> {
        self.array().map(f64::from_le_bytes)
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.long()?;
        self.fixed(usize::try_from(length).map_err(|_| Malformed::Length(length))?)
    }

    #[inline]
    pub fn text(&mut self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.bytes()?).map_err(|_| Malformed::Utf8)
    }

    /// Reads an index below `count`.
    #[inline]
    pub fn index(&mut self, count: usize, things: &'static str) -> Result<usize, Malformed> {
        let index = self.long()?;
        let valid = usize::try_from(index).ok().filter(|&index| index < count);
        valid.ok_or(Malformed::Index { index, count, things })
    }

    /// Reads the item count of a block; `None` at the end of an array or a map.
    #[inline]
    pub fn block(&mut self) -> Result<Option<usize>, Malformed> {
        let count = self.long()?;
        if count < 0 {
            // The length in bytes follows, for readers that skip the block.
            self.long()?;
        }
        let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
        Ok((count > 0).then_some(count))
    }

    /// Counts an item that began when `before` bytes were left.
    #[inline]
    pub fn item_since(&mut self, before: usize) -> Result<(), Malformed> {
        self.empty_items += usize::from(before == self.left());
        if self.empty_items > MAX_STEPS { Err(Malformed::EmptyItems(MAX_STEPS)) } else { Ok(()) }
    }
}
