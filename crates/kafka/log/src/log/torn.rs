//! Recognizes what a crash leaves of a write: a file that ends early, or sectors of zeros.

use std::sync::Arc;

use records::{BatchHeader, layout};

use crate::segment::Segment;
use crate::segment::scan::SCAN_CHUNK;
use crate::{Error, SegmentFile};

/// The unit that a disk writes whole, or not at all.
const SECTOR: u64 = 512;
/// More records than a batch is taken to have, if its header is corrupt.
const COUNT_MAX: i64 = 1 << 20;

/// What the header of a corrupt batch says.
pub(super) struct Claim {
    /// Whether the file ends within the batch.
    pub(super) is_cut_short: bool,
    /// How many offsets it has; 0 if that cannot be told.
    pub(super) offsets: i64,
    /// Its size, or that of a header.
    size: u64,
}

impl Claim {
    pub(super) fn read(segment: &Arc<Segment>, position: u32) -> Result<Self, Error> {
        let left = (segment.size() - position) as usize;
        let mut bytes = vec![0; left.min(layout::BATCH_OVERHEAD)];
        segment.log().read_exact_at(&mut bytes, position.into())?;
        let Ok(Some(header)) = BatchHeader::parse(&bytes) else {
            let is_cut_short = left < layout::BATCH_OVERHEAD;
            return Ok(Self { is_cut_short, offsets: 0, size: layout::BATCH_OVERHEAD as u64 });
        };
        let count = i64::from(header.last_offset_delta()) + 1;
        Ok(Self {
            is_cut_short: header.size() > left,
            offsets: if (0..COUNT_MAX).contains(&count) { count } else { 0 },
            size: header.size() as u64,
        })
    }

    /// Whether a sector of the batch at `position` has only zeros from the batch on. The batch would
    /// begin with `offset`.
    pub(super) fn has_unwritten_sector(
        &self,
        segment: &Arc<Segment>,
        position: u32,
        offset: i64,
    ) -> Result<bool, Error> {
        // Zeros show only in the stored bytes, not in what an encrypted segment makes of them.
        let header_bytes = segment.home.header_bytes();
        let path = segment.path(SegmentFile::Log);
        let file = segment.home.checked(&path, segment.open_to_read(SegmentFile::Log))?;
        let mut from = header_bytes + u64::from(position);
        // Of a batch that is cut short, the length may be what is corrupt.
        let size = if self.is_cut_short { layout::BATCH_OVERHEAD as u64 } else { self.size };
        let file_end = header_bytes + u64::from(segment.size());
        let end = (from + size).next_multiple_of(SECTOR).min(file_end);
        // A batch begins with zeros anyway.
        let leading_zeros = u64::from(offset.leading_zeros() / 8);
        if header_bytes == 0 && from.next_multiple_of(SECTOR) - from <= leading_zeros {
            from = from.next_multiple_of(SECTOR);
        }
        let mut bytes = Vec::new();
        while from < end {
            let to = end.min(from / SECTOR * SECTOR + SCAN_CHUNK as u64);
            bytes.resize((to - from) as usize, 0);
            segment.home.checked(&path, file.read_exact_at(&mut bytes, from))?;
            let first = ((SECTOR - from % SECTOR) as usize).min(bytes.len());
            let (first, rest) = bytes.split_at(first);
            let mut sectors = std::iter::once(first).chain(rest.chunks(SECTOR as usize));
            if sectors.any(|sector| sector.iter().all(|byte| *byte == 0)) {
                return Ok(true);
            }
            from = to;
        }
        Ok(false)
    }
}
