//! Reads fields from a frame. Long fields are not copied.

use bytes::Bytes;

use super::{Records, Str, TaggedFields, Uuid, varint};
use crate::error::DecodeError;

/// A position in a frame. The strings, bytes and records that it returns share the frame's memory.
///
/// A false length cannot cause large allocations. An array must not claim more elements than the
/// rest of the frame can contain. All arrays and unknown tagged fields of a frame together must
/// stay within a memory budget, which depends on the length of the frame.
#[derive(Debug)]
pub struct Reader {
    frame: Bytes,
    position: usize,
    /// The bytes of memory that arrays may still use.
    budget: usize,
}

/// The length of a string is a signed 16-bit number, even where its encoding could express more.
const MAX_STRING: usize = i16::MAX as usize;

/// The memory that an unknown tagged field may use. The first one allocates space for four; later
/// ones share a list that doubles its size.
const UNKNOWN_TAG_COST: usize = 192;

impl Reader {
    /// The memory that arrays may use per byte of the frame. The highest known value of a valid
    /// request is 21: an OffsetFetch for many groups with names of two characters.
    pub const MEMORY_PER_BYTE: usize = 24;
    /// The memory that arrays may use in any frame, even a small one.
    pub const MEMORY_AT_LEAST: usize = 64 << 10;

    /// Starts at the first byte of `frame`, with the default budget.
    pub fn new(frame: Bytes) -> Self {
        let by_length = frame.len().saturating_mul(Self::MEMORY_PER_BYTE);
        Self::with_budget(frame, by_length.saturating_add(Self::MEMORY_AT_LEAST))
    }

    /// Starts at the first byte of `frame`. All arrays and unknown tagged fields together may use
    /// `budget` bytes of memory.
    pub fn with_budget(frame: Bytes, budget: usize) -> Self {
        Self { frame, position: 0, budget }
    }

    /// Returns the number of bytes read so far.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Returns the number of bytes not read yet.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.frame.len() - self.position
    }

    /// Returns the bytes not read yet, without reading them.
    pub fn unread(&self) -> &[u8] {
        &self.frame[self.position..]
    }

    /// Reads all remaining bytes. The result shares the frame's memory.
    pub fn rest(&mut self) -> Bytes {
        let rest = self.frame.slice(self.position..);
        self.position = self.frame.len();
        rest
    }

    /// Checks that no bytes are left. Must be called after the last field.
    pub fn finish(&self) -> Result<(), DecodeError> {
        match self.remaining() {
            0 => Ok(()),
            count => Err(DecodeError::TrailingBytes { count }),
        }
    }

    /// Returns the next bytes without reading them; fewer at the end of the frame.
    pub fn peek(&self, count: usize) -> &[u8] {
        let rest = &self.frame[self.position..];
        &rest[..count.min(rest.len())]
    }

    #[inline]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        match self.frame[self.position..].first_chunk::<N>() {
            Some(chunk) => {
                self.position += N;
                Ok(*chunk)
            }
            None => Err(self.truncated(N)),
        }
    }

    #[cold]
    fn truncated(&self, wanted: usize) -> DecodeError {
        DecodeError::Truncated { wanted, remaining: self.remaining(), position: self.position }
    }

    #[cold]
    fn invalid_length(&self, length: i64) -> DecodeError {
        DecodeError::InvalidLength { length, position: self.position }
    }

    #[cold]
    fn unexpected_null(&self) -> DecodeError {
        DecodeError::UnexpectedNull { position: self.position }
    }

    /// Returns an error if a field is null in a version that does not allow it.
    pub(crate) fn not_null(&self, is_null: bool) -> Result<(), DecodeError> {
        if is_null { Err(self.unexpected_null()) } else { Ok(()) }
    }

    /// Reads one byte. Any value except zero is true.
    #[inline]
    pub fn bool(&mut self) -> Result<bool, DecodeError> {
        self.fixed::<1>().map(|[byte]| byte != 0)
    }

    #[inline]
    pub fn i8(&mut self) -> Result<i8, DecodeError> {
        self.fixed().map(i8::from_be_bytes)
    }

    #[inline]
    pub fn i16(&mut self) -> Result<i16, DecodeError> {
        self.fixed().map(i16::from_be_bytes)
    }

    #[inline]
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        self.fixed().map(u16::from_be_bytes)
    }

    #[inline]
    pub fn i32(&mut self) -> Result<i32, DecodeError> {
        self.fixed().map(i32::from_be_bytes)
    }

    #[inline]
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        self.fixed().map(u32::from_be_bytes)
    }

    #[inline]
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        self.fixed().map(i64::from_be_bytes)
    }

    #[inline]
    pub fn f64(&mut self) -> Result<f64, DecodeError> {
        self.fixed().map(f64::from_be_bytes)
    }

    #[inline]
    pub fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        self.fixed().map(Uuid)
    }

    /// Reads a variable-length number of up to 32 bits.
    #[inline]
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        let bytes = &self.frame[self.position..];
        match varint::read_unsigned(bytes) {
            Some((value, size)) => {
                self.position += size;
                Ok(value)
            }
            None if bytes.len() < 5 && bytes.iter().all(|byte| *byte >= 0x80) => {
                Err(self.truncated(bytes.len() + 1))
            }
            None => Err(DecodeError::InvalidVarint { position: self.position }),
        }
    }

    /// Reads a compact length. It is stored as the length plus one, and zero stands for null.
    #[inline]
    fn compact_length(&mut self) -> Result<Option<usize>, DecodeError> {
        Ok((self.uvarint()? as usize).checked_sub(1))
    }

    #[inline]
    fn string_length(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        let length = if flexible {
            self.compact_length()?
        } else {
            match self.i16()? {
                -1 => None,
                length => Some(
                    usize::try_from(length).map_err(|_| self.invalid_length(i64::from(length)))?,
                ),
            }
        };
        match length {
            Some(length) if length > MAX_STRING => Err(self.invalid_length(length as i64)),
            length => Ok(length),
        }
    }

    #[inline]
    fn long_length(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        if flexible {
            return self.compact_length();
        }
        match self.i32()? {
            -1 => Ok(None),
            length => match usize::try_from(length) {
                Ok(length) => Ok(Some(length)),
                Err(_) => Err(self.invalid_length(i64::from(length))),
            },
        }
    }

    #[inline]
    fn slice(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        if length > self.remaining() {
            return Err(self.truncated(length));
        }
        let bytes = self.frame.slice(self.position..self.position + length);
        self.position += length;
        Ok(bytes)
    }

    pub fn str(&mut self, flexible: bool) -> Result<Str, DecodeError> {
        match self.nullable_str(flexible)? {
            Some(text) => Ok(text),
            None => Err(self.unexpected_null()),
        }
    }

    pub fn nullable_str(&mut self, flexible: bool) -> Result<Option<Str>, DecodeError> {
        let Some(length) = self.string_length(flexible)? else { return Ok(None) };
        let bytes = self.slice(length)?;
        match Str::from_utf8(bytes) {
            Ok(text) => Ok(Some(text)),
            Err(_) => Err(DecodeError::InvalidUtf8 { position: self.position }),
        }
    }

    pub fn bytes(&mut self, flexible: bool) -> Result<Bytes, DecodeError> {
        match self.nullable_bytes(flexible)? {
            Some(bytes) => Ok(bytes),
            None => Err(self.unexpected_null()),
        }
    }

    pub fn nullable_bytes(&mut self, flexible: bool) -> Result<Option<Bytes>, DecodeError> {
        match self.long_length(flexible)? {
            Some(length) => self.slice(length).map(Some),
            None => Ok(None),
        }
    }

    pub fn records(&mut self, flexible: bool) -> Result<Records, DecodeError> {
        self.bytes(flexible).map(Records::Bytes)
    }

    pub fn nullable_records(&mut self, flexible: bool) -> Result<Option<Records>, DecodeError> {
        Ok(self.nullable_bytes(flexible)?.map(Records::Bytes))
    }

    /// Reads the marker that tells whether a nullable struct is present.
    pub fn present(&mut self) -> Result<bool, DecodeError> {
        self.i8().map(|marker| marker >= 0)
    }

    /// Reads the number of elements of an array, or null. `smallest` is the minimum size of an
    /// element in the frame, and `size` its size in memory, both in bytes.
    fn array_length(
        &mut self,
        flexible: bool,
        smallest: usize,
        size: usize,
    ) -> Result<Option<usize>, DecodeError> {
        let Some(count) = self.long_length(flexible)? else { return Ok(None) };
        let (position, remaining) = (self.position, self.remaining());
        if count > remaining / smallest {
            return Err(DecodeError::ArrayTooLong { count, remaining, position });
        }
        self.charge(count.saturating_mul(size))?;
        Ok(Some(count))
    }

    /// Reads the number of elements of an array of any type, or null. Each element needs at least
    /// one byte.
    pub(crate) fn any_array_length(
        &mut self,
        flexible: bool,
    ) -> Result<Option<usize>, DecodeError> {
        self.array_length(flexible, 1, 1)
    }

    fn charge(&mut self, bytes: usize) -> Result<(), DecodeError> {
        match self.budget.checked_sub(bytes) {
            Some(left) => {
                self.budget = left;
                Ok(())
            }
            None => Err(DecodeError::OverBudget { frame: self.frame.len() }),
        }
    }

    /// Reads an array of elements that are not structs.
    pub fn array<T: Element>(&mut self, flexible: bool) -> Result<Vec<T>, DecodeError> {
        match self.nullable_array(flexible)? {
            Some(elements) => Ok(elements),
            None => Err(self.unexpected_null()),
        }
    }

    /// Reads an array of elements that are not structs, or null.
    pub fn nullable_array<T: Element>(
        &mut self,
        flexible: bool,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        let smallest = T::SMALLEST;
        let Some(count) = self.array_length(flexible, smallest, size_of::<T>())? else {
            return Ok(None);
        };
        let mut elements = Vec::with_capacity(count);
        for _ in 0..count {
            elements.push(T::read(self, flexible)?);
        }
        Ok(Some(elements))
    }

    /// Reads an array of structs, each of which has at least `smallest` bytes in the frame.
    pub(crate) fn structs<T>(
        &mut self,
        flexible: bool,
        smallest: usize,
        version: i16,
        decode: impl Fn(&mut Self, i16) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        match self.nullable_structs(flexible, smallest, version, decode)? {
            Some(elements) => Ok(elements),
            None => Err(self.unexpected_null()),
        }
    }

    /// Reads an array of structs, or null. Each struct has at least `smallest` bytes in the frame.
    pub(crate) fn nullable_structs<T>(
        &mut self,
        flexible: bool,
        smallest: usize,
        version: i16,
        decode: impl Fn(&mut Self, i16) -> Result<T, DecodeError>,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        let Some(count) = self.array_length(flexible, smallest, size_of::<T>())? else {
            return Ok(None);
        };
        let mut elements = Vec::with_capacity(count);
        for _ in 0..count {
            elements.push(decode(self, version)?);
        }
        Ok(Some(elements))
    }

    /// Reads the number of tagged fields that follow.
    pub(crate) fn tag_count(&mut self) -> Result<u32, DecodeError> {
        let count = self.uvarint()?;
        // Each field has at least two bytes: a tag and a size.
        if count as usize > self.remaining() / 2 {
            let (position, remaining) = (self.position, self.remaining());
            return Err(DecodeError::ArrayTooLong { count: count as usize, remaining, position });
        }
        Ok(count)
    }

    /// Reads a tag. Also returns the position where its field ends.
    pub(crate) fn tag(&mut self) -> Result<(u32, usize), DecodeError> {
        let tag = self.uvarint()?;
        let size = self.uvarint()? as usize;
        if size > self.remaining() {
            return Err(self.truncated(size));
        }
        Ok((tag, self.position + size))
    }

    /// Reads the value of an unknown tagged field.
    pub(crate) fn tag_value(&mut self, end: usize) -> Result<Bytes, DecodeError> {
        self.charge(UNKNOWN_TAG_COST)?;
        self.slice(end.saturating_sub(self.position))
    }

    /// Returns an error if a tagged field did not end at the position that it stated.
    pub(crate) fn end_tag(&mut self, tag: u32, end: usize) -> Result<(), DecodeError> {
        if self.position == end { Ok(()) } else { Err(DecodeError::TagSize { tag }) }
    }

    /// Reads the tagged fields of a struct that defines none.
    pub(crate) fn tagged_fields(&mut self) -> Result<TaggedFields, DecodeError> {
        let mut fields = TaggedFields::new();
        for _ in 0..self.tag_count()? {
            let (tag, end) = self.tag()?;
            fields.push(tag, self.tag_value(end)?);
        }
        Ok(fields)
    }
}

/// An element type of arrays that is not a struct.
pub trait Element: Sized {
    /// The minimum size in a frame, in bytes.
    const SMALLEST: usize;

    fn read(reader: &mut Reader, flexible: bool) -> Result<Self, DecodeError>;

    fn write(
        &self,
        writer: &mut super::Writer,
        flexible: bool,
    ) -> Result<(), crate::error::EncodeError>;
}

macro_rules! elements {
    ($($type:ty, $method:ident;)*) => {$(
        impl Element for $type {
            const SMALLEST: usize = size_of::<$type>();

            #[inline]
            fn read(reader: &mut Reader, _flexible: bool) -> Result<Self, DecodeError> {
                reader.$method()
            }

            #[inline]
            fn write(
                &self,
                writer: &mut super::Writer,
                _flexible: bool,
            ) -> Result<(), crate::error::EncodeError> {
                writer.$method(*self);
                Ok(())
            }
        }
    )*};
}

elements! {
    i8, i8;
    i16, i16;
    i32, i32;
    i64, i64;
    Uuid, uuid;
}

impl Element for Str {
    // An empty string in a flexible version needs one byte.
    const SMALLEST: usize = 1;

    #[inline]
    fn read(reader: &mut Reader, flexible: bool) -> Result<Self, DecodeError> {
        reader.str(flexible)
    }

    #[inline]
    fn write(
        &self,
        writer: &mut super::Writer,
        flexible: bool,
    ) -> Result<(), crate::error::EncodeError> {
        writer.str(self, flexible)
    }
}
