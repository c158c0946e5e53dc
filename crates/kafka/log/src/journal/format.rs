//! The bytes of a journal file.
//!
//! A file is a header and then frames, each padded with zeros to whole blocks. So a write never
//! touches a sector of an earlier one. Numbers are big-endian, and a CRC-32C covers what follows it
//! without the padding.
//!
//! | Part | Fields, with their bytes |
//! |---|---|
//! | Header | `OTTLAJNL` 8, CRC 4, version 4, nonce 8 |
//! | Frame | nonce 8, CRC 4, length of the entries 4, entries |
//! | Entry | topic ID 16, partition 4, segment's base offset 8, end offset 8, position 4, length 4, bytes |
//!
//! The nonce is random, and new whenever the file is reused. Frames with another one are left from
//! an earlier use. No client knows it, so a record cannot pass for a frame.

use bytes::{Buf, BufMut};
use records::crc32c;
use wire::Uuid;

pub(super) const BLOCK: usize = 4096;
pub(super) const FRAME_HEADER_BYTES: usize = 16;
pub(super) const ENTRY_HEADER_BYTES: usize = 44;
const MAGIC: &[u8; 8] = b"OTTLAJNL";
const VERSION: u32 = 1;
const HEADER_BYTES: usize = 24;

/// Names a segment, whatever its replica directory is called by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    pub topic_id: Uuid,
    pub partition: i32,
    pub base_offset: i64,
}

/// Bytes that were appended to a segment's `.log` file, as they are stored there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    pub segment: SegmentId,
    /// The offset after the last record in `bytes`.
    pub end_offset: i64,
    pub position: u32,
    pub bytes: &'a [u8],
}

/// What a journal file holds.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Contents<'a> {
    pub entries: Vec<Entry<'a>>,
    /// The position of the first bytes that were durable, and are corrupt.
    pub corrupt_at: Option<usize>,
}

/// A later release wrote the file.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the journal has version {0}, which needs a newer release of Ottla")]
pub struct UnknownVersion(pub u32);

/// Writes the header to the start of a block of zeros.
pub(super) fn encode_header(block: &mut [u8], nonce: u64) {
    let mut fields = &mut block[12..];
    fields.put_u32(VERSION);
    fields.put_u64(nonce);
    let crc = crc32c(&block[12..HEADER_BYTES]);
    let mut start = &mut *block;
    start.put_slice(MAGIC);
    start.put_u32(crc);
}

/// Writes the header of a frame whose entries fill the rest of `frame`.
pub(super) fn encode_frame_header(frame: &mut [u8], nonce: u64) {
    let len = (frame.len() - FRAME_HEADER_BYTES) as u32;
    frame[12..FRAME_HEADER_BYTES].copy_from_slice(&len.to_be_bytes());
    let crc = crc32c(&frame[12..]);
    let mut start = &mut *frame;
    start.put_u64(nonce);
    start.put_u32(crc);
}

/// Writes the header of an entry whose bytes fill the rest of `entry`.
pub(super) fn encode_entry_header(
    mut entry: &mut [u8],
    segment: SegmentId,
    end_offset: i64,
    position: u32,
) {
    let len = (entry.len() - ENTRY_HEADER_BYTES) as u32;
    entry.put_slice(&segment.topic_id.0);
    entry.put_i32(segment.partition);
    entry.put_i64(segment.base_offset);
    entry.put_i64(end_offset);
    entry.put_u32(position);
    entry.put_u32(len);
}

/// Reads a whole file.
///
/// A frame is written only after the one before it is durable. So an invalid frame is a torn end if
/// it is the last, and corrupt if a valid one follows it.
///
/// # Errors
/// The file has a later format.
pub fn decode(file: &[u8]) -> Result<Contents<'_>, UnknownVersion> {
    let mut contents = Contents::default();
    let Some(header) = file.first_chunk::<HEADER_BYTES>().filter(|it| **it != [0; HEADER_BYTES])
    else {
        // The power failed while the file was created.
        return Ok(contents);
    };
    let mut fields = &header[MAGIC.len()..];
    if !header.starts_with(MAGIC) || fields.get_u32() != crc32c(fields) {
        contents.corrupt_at = Some(0);
        return Ok(contents);
    }
    let version = fields.get_u32();
    if version != VERSION {
        return Err(UnknownVersion(version));
    }
    let nonce = fields.get_u64();
    let mut position = BLOCK;
    let mut first_invalid = None;
    while let Some(rest) = file.get(position..).filter(|rest| !rest.is_empty()) {
        if let Some((entries, len)) = decode_frame(rest, nonce) {
            contents.entries.extend(entries);
            contents.corrupt_at = first_invalid;
            position += len.next_multiple_of(BLOCK);
        } else {
            first_invalid.get_or_insert(position);
            position += BLOCK;
        }
    }
    Ok(contents)
}

/// Returns the entries of the frame at the start of `bytes`, and its length without the padding.
fn decode_frame(mut bytes: &[u8], nonce: u64) -> Option<(Vec<Entry<'_>>, usize)> {
    if bytes.try_get_u64().ok()? != nonce {
        return None;
    }
    let crc = bytes.try_get_u32().ok()?;
    let covered = bytes;
    let len = bytes.try_get_u32().ok()? as usize;
    let mut rest = bytes.get(..len)?;
    if crc32c(&covered[..size_of::<u32>() + len]) != crc {
        return None;
    }
    let mut entries = Vec::new();
    while !rest.is_empty() {
        entries.push(decode_entry(&mut rest)?);
    }
    Some((entries, FRAME_HEADER_BYTES + len))
}

fn decode_entry<'a>(rest: &mut &'a [u8]) -> Option<Entry<'a>> {
    let mut header = rest.split_off(..ENTRY_HEADER_BYTES)?;
    let segment = SegmentId {
        topic_id: Uuid(header.get_u128().to_be_bytes()),
        partition: header.get_i32(),
        base_offset: header.get_i64(),
    };
    let end_offset = header.get_i64();
    let position = header.get_u32();
    let bytes = rest.split_off(..header.get_u32() as usize)?;
    Some(Entry { segment, end_offset, position, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEGMENT: SegmentId = SegmentId { topic_id: Uuid([7; 16]), partition: 3, base_offset: 9 };

    fn header(nonce: u64) -> Vec<u8> {
        let mut block = vec![0; BLOCK];
        encode_header(&mut block, nonce);
        block
    }

    fn frame(nonce: u64, position: u32, bytes: &[u8]) -> Vec<u8> {
        let mut frame = vec![0; FRAME_HEADER_BYTES + ENTRY_HEADER_BYTES];
        frame.extend(bytes);
        encode_entry_header(&mut frame[FRAME_HEADER_BYTES..], SEGMENT, 10, position);
        encode_frame_header(&mut frame, nonce);
        frame.resize(frame.len().next_multiple_of(BLOCK), 0);
        frame
    }

    fn positions(file: &[u8]) -> (Vec<u32>, Option<usize>) {
        let contents = decode(file).unwrap();
        (contents.entries.iter().map(|it| it.position).collect(), contents.corrupt_at)
    }

    #[test]
    fn an_entry_is_read_as_it_was_written() {
        let file = [header(1), frame(1, 77, b"bytes")].concat();
        let entry = Entry { segment: SEGMENT, end_offset: 10, position: 77, bytes: b"bytes" };
        assert_eq!(decode(&file), Ok(Contents { entries: vec![entry], corrupt_at: None }));
    }

    #[test]
    fn frames_of_an_earlier_use_are_neither_entries_nor_damage() {
        let file = [header(2), frame(2, 1, b"new"), frame(1, 2, b"old"), frame(1, 3, b"old")];
        assert_eq!(positions(&file.concat()), (vec![1], None));
    }

    #[test]
    fn only_the_last_frame_can_be_torn() {
        let whole = [header(1), frame(1, 1, b"a"), frame(1, 2, &[9; 5000]), frame(1, 3, b"c")];
        let flipped = |byte: usize| {
            let mut file = whole.concat();
            file[byte] ^= 1;
            positions(&file)
        };
        assert_eq!(flipped(4 * BLOCK + 20), (vec![1, 2], None));
        assert_eq!(flipped(3 * BLOCK + 20), (vec![1, 3], Some(2 * BLOCK)));
        assert_eq!(flipped(20), (vec![], Some(0)));
        assert_eq!(positions(&whole.concat()[..3 * BLOCK]), (vec![1], None));
        assert_eq!(positions(&[0; BLOCK]), (vec![], None));
    }

    #[test]
    fn a_later_version_is_not_taken_for_damage() {
        let mut file = header(1);
        file[15] = 2;
        let crc = crc32c(&file[12..HEADER_BYTES]);
        file[8..12].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(decode(&file), Err(UnknownVersion(2)));
    }
}
