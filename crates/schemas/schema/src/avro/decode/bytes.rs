//! The bytes of a record, and the primitive values in them. Errors are sentences; the caller adds
//! the path.

use crate::limits::MAX_STEPS;

pub(super) struct Bytes<'a> {
    rest: &'a [u8],
    /// The number of zero-byte array items. It is bounded, because the input size does not limit
    /// it.
    empty_items: usize,
}

impl<'a> Bytes<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Bytes { rest: bytes, empty_items: 0 }
    }

    pub(super) fn left(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn some(&mut self, length: usize) -> Result<&'a [u8], String> {
        let Some((taken, rest)) = self.rest.split_at_checked(length) else {
            let left = self.rest.len();
            return Err(format!(
                "unexpected end of record: {length} bytes expected, {left} remaining"
            ));
        };
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let bytes = self.some(N)?;
        bytes.try_into().map_err(|_| "unexpected end of record".to_owned())
    }

    pub(super) fn long(&mut self) -> Result<i64, String> {
        let mut value = 0_u64;
        for shift in (0..70).step_by(7) {
            let [byte] = self.array()?;
            let bits = u64::from(byte & 0x7F);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok((value >> 1).cast_signed() ^ -(value & 1).cast_signed());
            }
        }
        Err("a varint exceeds 64 bits".to_owned())
    }

    pub(super) fn int(&mut self) -> Result<i64, String> {
        let value = self.long()?;
        let fits = i32::try_from(value).is_ok();
        if fits { Ok(value) } else { Err(format!("{value} is out of range for a 32-bit int")) }
    }

    pub(super) fn boolean(&mut self) -> Result<bool, String> {
        match self.array()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(format!("a boolean must be 0 or 1, not {other}")),
        }
    }

    pub(super) fn float(&mut self) -> Result<f32, String> {
        self.array().map(f32::from_le_bytes)
    }

    pub(super) fn double(&mut self) -> Result<f64, String> {
        self.array().map(f64::from_le_bytes)
    }

    pub(super) fn with_length(&mut self) -> Result<&'a [u8], String> {
        let length = self.long()?;
        self.some(usize::try_from(length).map_err(|_| format!("{length} is not a valid length"))?)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, String> {
        let bytes = self.with_length()?;
        std::str::from_utf8(bytes).map_err(|_| "a string is not valid UTF-8".to_owned())
    }

    /// Reads an index below `count`.
    pub(super) fn index(&mut self, count: usize, things: &str) -> Result<usize, String> {
        let index = self.long()?;
        let place = usize::try_from(index).ok().filter(|&place| place < count);
        place.ok_or_else(|| format!("index {index} is out of range for {count} {things}"))
    }

    /// Reads the item count of a block; `None` at the end of an array or a map.
    pub(super) fn block(&mut self) -> Result<Option<usize>, String> {
        let count = self.long()?;
        if count < 0 {
            // The length in bytes follows, for readers that skip the block.
            self.long()?;
        }
        let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
        Ok((count > 0).then_some(count))
    }

    /// Counts an item that began when `before` bytes were left.
    pub(super) fn item_since(&mut self, before: usize) -> Result<(), String> {
        if before == self.rest.len() {
            self.empty_items += 1;
        }
        let over = self.empty_items > MAX_STEPS;
        if over { Err(format!("more than {MAX_STEPS} zero-length items")) } else { Ok(()) }
    }
}
