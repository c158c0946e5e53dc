//! Message sets of magic 0 and 1. Old segments may still contain them: they are read, but never
//! written.
//!
//! An uncompressed message is one entry. A compressed set is also one entry, the wrapper. Its value
//! has the compressed inner messages; its offset is that of the last inner message.

use crate::record::RecordView;
use crate::varint::{Cursor, MalformedRecord};
use crate::{BatchView, Compression, Error, NO_TIMESTAMP, TimestampType};

const OVERSIZED: MalformedRecord =
    MalformedRecord("message size exceeds the remaining bytes of its message set");

/// The facts about an entry that are needed to read its messages.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Base {
    magic: i8,
    /// The number to add to the offsets of inner messages, which are relative with magic 1.
    offset: i64,
    /// Replaces the timestamps of all inner messages.
    log_append_time: Option<i64>,
    is_inner: bool,
}

impl Base {
    /// Computes the base of the entry `batch`, whose decompressed messages are `bytes`.
    pub(crate) fn of(batch: &BatchView<'_>, bytes: &[u8]) -> Result<Self, Error> {
        let is_inner = batch.compression()? != Compression::None;
        let offset = match batch.magic() {
            1 if is_inner => batch.last_offset().wrapping_sub(last_offset(bytes)?),
            _ => 0,
        };
        let log_append_time =
            (batch.timestamp_type() == TimestampType::LogAppendTime).then(|| batch.max_timestamp());
        Ok(Self { magic: batch.magic(), offset, log_append_time, is_inner })
    }
}

/// Returns the bytes of an entry's messages: the entry itself, or the value of a wrapper.
pub(crate) fn stored_records(entry: &[u8], compression: Compression) -> Result<&[u8], Error> {
    if compression == Compression::None {
        return Ok(entry);
    }
    let message = Message::read(&mut Cursor::new(entry))?;
    Ok(message.value.ok_or(MalformedRecord("compressed message set without a value"))?)
}

pub(crate) fn read_message<'a>(
    cursor: &mut Cursor<'a>,
    base: &Base,
) -> Result<RecordView<'a>, MalformedRecord> {
    let start = cursor.position();
    let message = Message::read(cursor)?;
    if message.magic != base.magic {
        return Err(MalformedRecord("magic of an inner message differs from its wrapper's"));
    }
    if base.is_inner && message.attributes & crate::header::COMPRESSION_MASK != 0 {
        return Err(MalformedRecord("inner message of a compressed set is itself compressed"));
    }
    let timestamp = base.log_append_time.unwrap_or(message.timestamp);
    let size = cursor.position() - start;
    let offset = base.offset.wrapping_add(message.offset);
    Ok(RecordView::without_headers(offset, timestamp, size, message.key, message.value))
}

/// Returns the stored offset of the last message in `bytes`.
fn last_offset(bytes: &[u8]) -> Result<i64, MalformedRecord> {
    let mut cursor = Cursor::new(bytes);
    let mut last = None;
    while cursor.remaining() > 0 {
        last = Some(i64::from_be_bytes(cursor.array()?));
        let size = i32::from_be_bytes(cursor.array()?);
        cursor.skip(usize::try_from(size).map_err(|_| OVERSIZED)?)?;
    }
    last.ok_or(MalformedRecord("compressed message set is empty"))
}

struct Message<'a> {
    offset: i64,
    magic: i8,
    attributes: u8,
    timestamp: i64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

impl<'a> Message<'a> {
    fn read(cursor: &mut Cursor<'a>) -> Result<Self, MalformedRecord> {
        let offset = i64::from_be_bytes(cursor.array()?);
        let size = usize::try_from(i32::from_be_bytes(cursor.array()?)).map_err(|_| OVERSIZED)?;
        let mut fields = Cursor::new(cursor.take(size)?);
        fields.skip(4)?;
        let magic = fields.u8()? as i8;
        let attributes = fields.u8()?;
        let timestamp = match magic {
            0 => NO_TIMESTAMP,
            _ => i64::from_be_bytes(fields.array()?),
        };
        let key = nullable(&mut fields)?;
        let value = nullable(&mut fields)?;
        Ok(Self { offset, magic, attributes, timestamp, key, value })
    }
}

fn nullable<'a>(cursor: &mut Cursor<'a>) -> Result<Option<&'a [u8]>, MalformedRecord> {
    match i32::from_be_bytes(cursor.array()?) {
        length if length < 0 => Ok(None),
        length => cursor.take(length as usize).map(Some),
    }
}
