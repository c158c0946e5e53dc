//! Writes fields into a frame. Long fields are not copied.

use bytes::Bytes;

use super::{Element, Frame, Piece, Records, Str, TaggedFields, Uuid, varint};
use crate::error::EncodeError;

/// Collects a message. Small fields go into one buffer. Record data, file ranges and long byte
/// fields are kept apart, and [`Writer::finish`] inserts them at their positions.
#[derive(Debug, Default)]
pub struct Writer {
    buffer: Vec<u8>,
    /// The pieces that are kept apart, each with its position in the buffer.
    cuts: Vec<(usize, Piece)>,
    /// The total length of `cuts` in bytes.
    cut_len: u64,
    /// While this is above zero, everything is copied into the buffer. This is the case inside
    /// tagged fields, whose size must come first, and for messages that must be one piece of
    /// memory.
    inline: u32,
    /// True if the first four bytes are the length of the rest.
    framed: bool,
    pub(crate) errors: ErrorCounts,
}

/// How often each error code occurs in a message.
#[derive(Debug, Default)]
pub struct ErrorCounts {
    /// The count of the code 0, which needs no allocation.
    pub none: u32,
    pub others: Vec<(i16, u32)>,
}

impl ErrorCounts {
    #[cold]
    fn add_error(&mut self, code: i16) {
        match self.others.iter_mut().find(|it| it.0 == code) {
            Some((_, count)) => *count += 1,
            None => self.others.push((code, 1)),
        }
    }
}

/// A byte field of at least this length is not copied. For shorter ones, a copy costs less than
/// another element in a vectored write.
const SHARE_FROM: usize = 1024;

impl Writer {
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts a message with space for `capacity` bytes of small fields.
    pub fn with_capacity(capacity: usize) -> Self {
        Self { buffer: Vec::with_capacity(capacity), ..Self::default() }
    }

    /// Starts a message that becomes one piece of memory, so that long fields are copied, too.
    /// Stored records need this.
    pub fn contiguous() -> Self {
        Self { inline: 1, ..Self::default() }
    }

    /// Starts a message that begins with the length of the rest, as it is sent over a connection
    /// (kafka-apis 1).
    pub fn framed() -> Self {
        let mut writer = Self::with_capacity(128);
        writer.i32(0);
        writer.framed = true;
        writer
    }

    /// Returns the number of bytes written so far, including those of file ranges.
    pub fn len(&self) -> u64 {
        self.buffer.len() as u64 + self.cut_len
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the message. Fails if the message is too long for its length prefix.
    pub fn finish(mut self) -> Result<Frame, EncodeError> {
        if self.framed {
            let length = self.len() - 4;
            let prefix =
                i32::try_from(length).map_err(|_| EncodeError::TooLong(length as usize))?;
            self.buffer[..4].copy_from_slice(&prefix.to_be_bytes());
        }
        let small = Bytes::from(self.buffer);
        if self.cuts.is_empty() {
            return Ok(Frame::from(small));
        }
        let mut pieces = Vec::with_capacity(2 * self.cuts.len() + 1);
        let mut done = 0;
        for (position, piece) in self.cuts {
            if position > done {
                pieces.push(Piece::Bytes(small.slice(done..position)));
                done = position;
            }
            pieces.push(piece);
        }
        if small.len() > done {
            pieces.push(Piece::Bytes(small.slice(done..)));
        }
        Ok(Frame { pieces })
    }

    /// Returns the message as one piece of memory. Only for writers made by [`Writer::contiguous`].
    pub fn into_bytes(self) -> Bytes {
        debug_assert!(self.cuts.is_empty(), "only a contiguous writer is one piece of memory");
        Bytes::from(self.buffer)
    }

    #[inline]
    pub fn bool(&mut self, value: bool) {
        self.buffer.push(u8::from(value));
    }

    #[inline]
    pub fn i8(&mut self, value: i8) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    /// Writes and counts an error code.
    #[inline]
    pub fn error_code(&mut self, code: i16) {
        if code == 0 {
            self.errors.none += 1;
        } else {
            self.errors.add_error(code);
        }
        self.i16(code);
    }

    #[inline]
    pub fn i16(&mut self, value: i16) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn u16(&mut self, value: u16) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn i32(&mut self, value: i32) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn u32(&mut self, value: u32) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn i64(&mut self, value: i64) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn f64(&mut self, value: f64) {
        self.buffer.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    pub fn uuid(&mut self, value: Uuid) {
        self.buffer.extend_from_slice(&value.0);
    }

    /// Writes a variable-length number.
    #[inline]
    pub fn uvarint(&mut self, value: u32) {
        varint::write_unsigned(value, &mut self.buffer);
    }

    /// Copies bytes without a length before them.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    fn short_length(&mut self, length: usize, flexible: bool) -> Result<(), EncodeError> {
        let Ok(short) = i16::try_from(length) else { return Err(EncodeError::TooLong(length)) };
        if flexible {
            self.uvarint(length as u32 + 1);
        } else {
            self.i16(short);
        }
        Ok(())
    }

    fn long_length(&mut self, length: u64, flexible: bool) -> Result<(), EncodeError> {
        let Ok(long) = i32::try_from(length) else {
            return Err(EncodeError::TooLong(length as usize));
        };
        if flexible {
            self.uvarint(long as u32 + 1);
        } else {
            self.i32(long);
        }
        Ok(())
    }

    fn long_null(&mut self, flexible: bool) {
        if flexible {
            self.uvarint(0);
        } else {
            self.i32(-1);
        }
    }

    fn share(&mut self, piece: Piece) {
        let length = piece.len();
        if length > 0 {
            self.cut_len += length;
            self.cuts.push((self.buffer.len(), piece));
        }
    }

    pub fn str(&mut self, text: &Str, flexible: bool) -> Result<(), EncodeError> {
        self.short_length(text.len(), flexible)?;
        self.buffer.extend_from_slice(text.as_bytes());
        Ok(())
    }

    pub fn nullable_str(&mut self, text: Option<&Str>, flexible: bool) -> Result<(), EncodeError> {
        match text {
            Some(text) => return self.str(text, flexible),
            None if flexible => self.uvarint(0),
            None => self.i16(-1),
        }
        Ok(())
    }

    pub fn bytes(&mut self, bytes: &Bytes, flexible: bool) -> Result<(), EncodeError> {
        self.long_length(bytes.len() as u64, flexible)?;
        if bytes.len() < SHARE_FROM || self.inline > 0 {
            self.buffer.extend_from_slice(bytes);
        } else {
            self.share(Piece::Bytes(bytes.clone()));
        }
        Ok(())
    }

    pub fn nullable_bytes(
        &mut self,
        bytes: Option<&Bytes>,
        flexible: bool,
    ) -> Result<(), EncodeError> {
        match bytes {
            Some(bytes) => return self.bytes(bytes, flexible),
            None => self.long_null(flexible),
        }
        Ok(())
    }

    /// Writes record data without a copy.
    pub fn records(&mut self, records: &Records, flexible: bool) -> Result<(), EncodeError> {
        self.long_length(records.len(), flexible)?;
        match records {
            Records::Bytes(bytes) if self.inline > 0 => self.buffer.extend_from_slice(bytes),
            Records::Bytes(bytes) => self.share(Piece::Bytes(bytes.clone())),
            Records::Pieces(pieces) => {
                for piece in pieces {
                    self.share(piece.clone());
                }
            }
        }
        Ok(())
    }

    /// Writes record data without a copy, or null.
    pub fn nullable_records(
        &mut self,
        records: Option<&Records>,
        flexible: bool,
    ) -> Result<(), EncodeError> {
        match records {
            Some(records) => return self.records(records, flexible),
            None => self.long_null(flexible),
        }
        Ok(())
    }

    /// Writes the number of elements of an array.
    pub fn array_length(&mut self, count: usize, flexible: bool) -> Result<(), EncodeError> {
        self.long_length(count as u64, flexible)
    }

    /// Writes the number of elements of an array, or null.
    pub fn nullable_array_length(
        &mut self,
        count: Option<usize>,
        flexible: bool,
    ) -> Result<(), EncodeError> {
        match count {
            Some(count) => return self.array_length(count, flexible),
            None => self.long_null(flexible),
        }
        Ok(())
    }

    /// Writes an array of elements that are not structs.
    pub fn array<T: Element>(&mut self, elements: &[T], flexible: bool) -> Result<(), EncodeError> {
        self.array_length(elements.len(), flexible)?;
        for element in elements {
            element.write(self, flexible)?;
        }
        Ok(())
    }

    /// Writes an array of elements that are not structs, or null.
    pub fn nullable_array<T: Element>(
        &mut self,
        elements: Option<&[T]>,
        flexible: bool,
    ) -> Result<(), EncodeError> {
        match elements {
            Some(elements) => return self.array(elements, flexible),
            None => self.long_null(flexible),
        }
        Ok(())
    }

    /// Starts the tagged fields of a struct.
    pub(crate) fn begin_tags(&mut self) -> Tags {
        self.inline += 1;
        // One byte for their number is nearly always enough.
        self.buffer.push(0);
        Tags { start: self.buffer.len(), value: 0, count: 0, unknown: 0 }
    }

    /// Starts a tagged field. First writes the unknown fields with lower tags.
    pub(crate) fn tag(
        &mut self,
        tags: &mut Tags,
        tag: u32,
        fields: &TaggedFields,
    ) -> Result<(), EncodeError> {
        self.unknown_tags(tags, fields, |unknown| unknown < tag);
        if let Some((unknown, _)) = fields.as_slice().get(tags.unknown)
            && *unknown == tag
        {
            return Err(EncodeError::TagTaken(tag));
        }
        self.uvarint(tag);
        self.buffer.push(0);
        tags.count += 1;
        tags.value = self.buffer.len();
        Ok(())
    }

    /// Ends a tagged field and writes its size before it.
    pub(crate) fn end_tag(&mut self, tags: &Tags) {
        self.fill_in(tags.value, (self.buffer.len() - tags.value) as u32);
    }

    /// Ends the tagged fields of a struct. First writes the remaining unknown ones.
    pub(crate) fn end_tags(&mut self, mut tags: Tags, fields: &TaggedFields) {
        self.unknown_tags(&mut tags, fields, |_| true);
        self.fill_in(tags.start, tags.count);
        self.inline -= 1;
    }

    /// Writes the tagged fields of a struct that defines none.
    pub(crate) fn tagged_fields(&mut self, fields: &TaggedFields) {
        if fields.is_empty() {
            self.buffer.push(0);
        } else {
            let tags = self.begin_tags();
            self.end_tags(tags, fields);
        }
    }

    fn unknown_tags(
        &mut self,
        tags: &mut Tags,
        fields: &TaggedFields,
        wanted: impl Fn(u32) -> bool,
    ) {
        for (tag, value) in &fields.as_slice()[tags.unknown..] {
            if !wanted(*tag) {
                break;
            }
            self.uvarint(*tag);
            self.uvarint(value.len() as u32);
            self.buffer.extend_from_slice(value);
            tags.unknown += 1;
            tags.count += 1;
        }
    }

    /// Writes `number` into the byte that was left free before `start`. If one byte is not enough,
    /// moves the bytes after it.
    fn fill_in(&mut self, start: usize, number: u32) {
        let end = self.buffer.len();
        let extra = varint::unsigned_size(number) - 1;
        if extra > 0 {
            self.buffer.resize(end + extra, 0);
            self.buffer.copy_within(start..end, start + extra);
        }
        let mut prefix = &mut self.buffer[start - 1..start + extra];
        varint::write_unsigned(number, &mut prefix);
    }
}

/// Returns an error if unknown tagged fields are set in a version that does not support them.
pub(crate) fn no_tags(fields: &TaggedFields) -> Result<(), EncodeError> {
    if fields.is_empty() { Ok(()) } else { Err(EncodeError::TagsNotSupported) }
}

/// The state of a struct's tagged fields while they are written.
#[derive(Debug)]
pub(crate) struct Tags {
    /// The position in the buffer after the number of fields.
    start: usize,
    /// The position in the buffer where the current field's value begins.
    value: usize,
    /// The number of fields written so far.
    count: u32,
    /// The number of unknown fields written so far.
    unknown: usize,
}
