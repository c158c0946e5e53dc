//! The binlog's wire format. `mysql_async` frames the events; table maps and row images are parsed
//! here, because its parser misreads negative times and lacks MariaDB's compressed formats.

mod dump;
mod event;
mod image;
mod json;
mod table_map;

use std::io::Read;

pub(crate) use self::dump::{Dump, Span};
pub(crate) use self::event::{Control, Logged, Query, RowsEvent};
pub(crate) use self::image::{Cell, Images};
pub(crate) use self::table_map::{LoggedColumn, Storage, TableMap};

/// The largest value that a server accepts (`max_allowed_packet`).
const INFLATED_MAX: u64 = 1 << 30;

/// Reads the fields of an event; each method returns `None` past its end.
#[derive(Clone, Copy, Debug)]
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(bytes)
    }

    fn byte(&mut self) -> Option<u8> {
        self.bytes(1)?.first().copied()
    }

    fn little_endian(&mut self, width: usize) -> Option<u64> {
        Some(self.bytes(width)?.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    fn big_endian(&mut self, width: usize) -> Option<u64> {
        Some(self.bytes(width)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// A length-encoded integer.
    fn packed(&mut self) -> Option<usize> {
        let number = match self.byte()? {
            252 => self.little_endian(2)?,
            253 => self.little_endian(3)?,
            254 => self.little_endian(8)?,
            small => small.into(),
        };
        number.try_into().ok()
    }

    /// A string after its length, which has `width` bytes.
    fn prefixed(&mut self, width: usize) -> Option<&'a [u8]> {
        let length = self.little_endian(width)?.try_into().ok()?;
        self.bytes(length)
    }

    fn packed_string(&mut self) -> Option<&'a [u8]> {
        let length = self.packed()?;
        self.bytes(length)
    }
}

fn bit(bitmap: &[u8], at: usize) -> bool {
    bitmap.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1)
}

/// Decompresses an event or a column value of MariaDB. The first byte has the width of the
/// uncompressed length, and whether the zlib wrapper is left out.
fn inflate(compressed: &[u8]) -> Option<Vec<u8>> {
    let mut input = Input(compressed);
    let header = input.byte().filter(|header| header & 0xf0 == 0x80)?;
    let length = input.big_endian(usize::from(header & 7)).filter(|it| *it <= INFLATED_MAX)?;
    let mut bytes = Vec::new();
    let read = match header & 8 {
        0 => flate2::read::ZlibDecoder::new(input.0).take(length).read_to_end(&mut bytes),
        _ => flate2::read::DeflateDecoder::new(input.0).take(length).read_to_end(&mut bytes),
    };
    (read.ok()? as u64 == length).then_some(bytes)
}

#[cfg(test)]
mod tests;
