//! The wire format of Protobuf: numbered values without names.

use crate::limits::MAX_NESTING;

/// A value as it is encoded on the wire.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Raw<'a> {
    Number(u64),
    Fixed64([u8; 8]),
    Bytes(&'a [u8]),
    Fixed32([u8; 4]),
    /// The fields between the start and the end of a proto2 group.
    Group(&'a [u8]),
}

/// How a value is written: the lower bits of its field's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WireType {
    Number = 0,
    Fixed64 = 1,
    Bytes = 2,
    Fixed32 = 5,
}

/// The wire types around the fields of a group.
const GROUP_START: u64 = 3;
const GROUP_END: u64 = 4;

/// Reads the fields of a message one after another.
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    #[inline]
    pub fn new(message: &'a [u8]) -> Self {
        Fields { rest: message }
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.rest.split_first_chunk::<N>()?;
        self.rest = rest;
        Some(*bytes)
    }

    #[inline]
    fn field(&mut self) -> Option<(u32, Raw<'a>)> {
        let key = number(&mut self.rest)?;
        let field = u32::try_from(key >> 3).ok().filter(|&field| field > 0)?;
        let value = if key & 7 == GROUP_START { self.group(key)? } else { self.value(key)? };
        Some((field, value))
    }

    /// Finds the end of a group. Groups inside it are checked when they are read.
    fn group(&mut self, start: u64) -> Option<Raw<'a>> {
        let (all, mut depth) = (self.rest, 1);
        loop {
            let length = all.len() - self.rest.len();
            let key = number(&mut self.rest)?;
            match key & 7 {
                GROUP_START if depth == MAX_NESTING => return None,
                GROUP_START => depth += 1,
                GROUP_END if depth == 1 => {
                    return (key >> 3 == start >> 3).then(|| Raw::Group(&all[..length]));
                }
                GROUP_END => depth -= 1,
                _ => drop(self.value(key)?),
            }
        }
    }

    #[inline]
    fn value(&mut self, key: u64) -> Option<Raw<'a>> {
        Some(match key & 7 {
            0 => Raw::Number(number(&mut self.rest)?),
            1 => Raw::Fixed64(self.array()?),
            2 => {
                let length = usize::try_from(number(&mut self.rest)?).ok()?;
                let (bytes, rest) = self.rest.split_at_checked(length)?;
                self.rest = rest;
                Raw::Bytes(bytes)
            }
            5 => Raw::Fixed32(self.array()?),
            _ => return None,
        })
    }
}

/// A `None` item means that the remaining bytes are malformed.
impl<'a> Iterator for Fields<'a> {
    type Item = Option<(u32, Raw<'a>)>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let field = self.field();
        if field.is_none() {
            self.rest = &[];
        }
        Some(field)
    }
}

/// Reads a varint of at most 64 bits.
#[inline]
pub fn number(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..70).step_by(7) {
        let (&byte, rest) = bytes.split_first()?;
        *bytes = rest;
        let bits = u64::from(byte & 0x7F);
        if shift == 63 && bits > 1 {
            return None;
        }
        value |= bits << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

/// Appends a varint.
#[inline]
pub fn write_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

/// Appends the key of a field, which precedes its value.
#[inline]
pub fn write_key(out: &mut Vec<u8>, field: u32, of: WireType) {
    write_number(out, u64::from(field) << 3 | of as u64);
}

/// Appends a length-delimited field: a string, bytes or a message.
pub fn write_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    write_key(out, field, WireType::Bytes);
    write_number(out, bytes.len() as u64);
    out.extend(bytes);
}

/// Appends a field whose value is a group with these fields.
pub fn write_group(out: &mut Vec<u8>, field: u32, fields: &[u8]) {
    write_number(out, u64::from(field) << 3 | GROUP_START);
    out.extend(fields);
    write_number(out, u64::from(field) << 3 | GROUP_END);
}

/// ZigZag-encodes a number for `sint32` and `sint64`, so that small magnitudes stay short.
pub fn zigzag(number: i64) -> u64 {
    (number << 1 ^ number >> 63).cast_unsigned()
}

/// The inverse of [`zigzag`].
pub fn from_zigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}
