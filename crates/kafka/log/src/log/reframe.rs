//! Restores the header fields that place a batch in its log.
//!
//! The checksum proves the length, the magic byte, and the number of offsets, which a header has twice.
//! The neighbours prove the base offset if they leave no room, and give the leader epoch. In a
//! transaction marker, which decides about other batches, the checksum also locates one flipped bit.

use std::ops::Range;
use std::sync::Arc;

use records::BatchView;
use records::layout::BATCH_OVERHEAD;

use crate::Error;
use crate::segment::Segment;
use crate::segment::rot::{MARKER_BYTES, Stretch};
use crate::segment::scan::{Head, Scanner};

const BASE_OFFSET: Range<usize> = 0..8;
/// The field `batchLength`, which counts the bytes after it.
const LENGTH: Range<usize> = 8..12;
const LEADER_EPOCH: Range<usize> = 12..16;
const MAGIC_AT: usize = 16;
const LAST_OFFSET_DELTA: Range<usize> = 23..27;
const RECORD_COUNT: Range<usize> = 57..61;
const BATCH_BYTES_MAX: u32 = 64 << 20;

/// Returns the batch that a corrupt range was, if only such a field of it has changed. `offsets` are
/// those between its neighbours.
pub(super) fn restored(
    segment: &Arc<Segment>,
    stretch: Stretch,
    offsets: &Range<i64>,
) -> Result<Option<Vec<u8>>, Error> {
    let size = stretch.end - stretch.position;
    if size > BATCH_BYTES_MAX || (size as usize) < BATCH_OVERHEAD {
        return Ok(None);
    }
    let mut bytes = vec![0; size as usize];
    match segment.log().read_exact_at(&mut bytes, stretch.position.into()) {
        Err(Error::Corrupt { .. }) => return Ok(None),
        read => read?,
    }
    let stored = bytes[..BATCH_OVERHEAD].to_vec();
    bytes[LENGTH].copy_from_slice(&(size - LENGTH.end as u32).to_be_bytes());
    bytes[MAGIC_AT] = 2;
    let head = intact(&bytes)
        .or_else(|| recount(&mut bytes, LAST_OFFSET_DELTA, RECORD_COUNT, -1))
        .or_else(|| recount(&mut bytes, RECORD_COUNT, LAST_OFFSET_DELTA, 1));
    let Some(head) = head else { return Ok(correct_marker(&mut bytes).then_some(bytes)) };
    let count = head.last_offset.wrapping_sub(head.base_offset) + 1;
    if !bytes.starts_with(&stored) {
        return Ok(Some(bytes));
    }
    if head.base_offset < offsets.start || head.last_offset >= offsets.end {
        let base_offset = offsets.start.to_be_bytes();
        // With more differences it is rather another batch, which was written to the wrong place.
        let differences = base_offset.iter().zip(&stored).filter(|(was, is)| was != is).count();
        bytes[BASE_OFFSET].copy_from_slice(&base_offset);
        return Ok((differences == 1 && offsets.end - offsets.start == count).then_some(bytes));
    }
    let next = Scanner::new(segment.log(), 0, segment.size(), 0).peek(stretch.end)?;
    let epoch = next.and_then(|next| next.epoch).filter(|epoch| Some(*epoch) != head.epoch);
    let Some(epoch) = epoch else { return Ok(None) };
    bytes[LEADER_EPOCH].copy_from_slice(&epoch.to_be_bytes());
    Ok(Some(bytes))
}

fn intact(bytes: &[u8]) -> Option<Head> {
    let batch = BatchView::first(bytes).ok()??;
    batch.verify_crc().is_ok().then(|| Head::of(&batch))
}

/// Flips the one bit that makes `bytes` an intact transaction marker, and returns whether there is one.
/// At this length, two valid batches differ in at least six bits.
fn correct_marker(bytes: &mut [u8]) -> bool {
    if bytes.len() != MARKER_BYTES as usize {
        return false;
    }
    for bit in (MAGIC_AT + 1) * 8..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        let is_marker = matches!(BatchView::first(bytes), Ok(Some(batch)) if batch.is_control());
        if is_marker && intact(bytes).is_some() {
            return true;
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    false
}

/// Sets `field` to `other` plus `difference`, if the checksum is right then.
fn recount(
    bytes: &mut [u8],
    field: Range<usize>,
    other: Range<usize>,
    difference: i32,
) -> Option<Head> {
    let stored = bytes[field.clone()].to_vec();
    let value = i32::from_be_bytes(bytes[other].try_into().ok()?).wrapping_add(difference);
    bytes[field.clone()].copy_from_slice(&value.to_be_bytes());
    let head = intact(bytes);
    if head.is_none() {
        bytes[field].copy_from_slice(&stored);
    }
    head
}
