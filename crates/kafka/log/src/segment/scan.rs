//! Scans the batches of a segment by their headers.

use records::{BatchHeader, BatchView, layout};

use crate::Error;
use crate::segment::file_io::SegmentIo;

/// Bytes read at a time when looking for one batch near an index entry.
pub(crate) const LOOKUP_CHUNK: usize = 4096;
/// Bytes read at a time when a whole segment is scanned.
pub(crate) const SCAN_CHUNK: usize = 256 * 1024;

/// The fields of a header that place its batch in a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Head {
    pub(crate) size: u32,
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    /// The old formats have none.
    pub(crate) epoch: Option<i32>,
}

impl Head {
    pub(crate) fn of(header: &BatchHeader<'_>) -> Self {
        Self {
            size: header.size() as u32,
            base_offset: header.base_offset(),
            last_offset: header.last_offset(),
            epoch: header.is_v2().then(|| header.partition_leader_epoch()),
        }
    }
}

/// Iterates over batches. One that is malformed or extends past the end is [`Error::Corrupt`].
pub(crate) struct Scanner<'a> {
    io: SegmentIo<'a>,
    position: u32,
    end: u32,
    chunk: usize,
    buf: Vec<u8>,
    buf_position: u32,
}

impl<'a> Scanner<'a> {
    /// Starts at the batch at `position` and ends at `end`.
    pub(crate) fn new(io: SegmentIo<'a>, position: u32, end: u32, chunk: usize) -> Self {
        Self { io, position, end, chunk, buf: Vec::new(), buf_position: position }
    }

    /// Resumes at a later position.
    pub(crate) fn skip_to(&mut self, position: u32) {
        if Self::front(&mut self.buf, self.buf_position, position).is_none() {
            self.buf.clear();
            self.buf_position = position;
        }
        self.position = position;
    }

    /// Where the next batch starts.
    pub(crate) fn position(&self) -> u32 {
        self.position
    }

    /// Whether all of the next batch has been read already.
    pub(crate) fn has_next_buffered(&self) -> bool {
        let bytes =
            self.buf.get((self.position - self.buf_position) as usize..).unwrap_or_default();
        matches!(BatchHeader::parse(bytes), Ok(Some(header)) if header.size() <= bytes.len())
    }

    /// The next batch's position and header; `None` at the end.
    pub(crate) fn next_header(&mut self) -> Result<Option<(u32, BatchHeader<'_>)>, Error> {
        let position = self.position;
        if position >= self.end {
            return Ok(None);
        }
        let bytes = Self::front(&mut self.buf, self.buf_position, position);
        if bytes.is_none_or(|bytes| bytes.len() < layout::BATCH_OVERHEAD) {
            self.fill(self.chunk.max(layout::BATCH_OVERHEAD))?;
        }
        let size = self.size()?;
        self.position = position + size;
        let bytes = &self.buf[(position - self.buf_position) as usize..];
        match BatchHeader::parse(bytes) {
            Ok(Some(header)) => Ok(Some((position, header))),
            _ => Err(self.corrupt("truncated batch header")),
        }
    }

    /// The next batch's position and bytes; `None` at the end. The checksum is not verified.
    pub(crate) fn next_batch(&mut self) -> Result<Option<(u32, BatchView<'_>)>, Error> {
        let Some((position, header)) = self.next_header()? else { return Ok(None) };
        let size = header.size();
        if self.buf.len() < (position - self.buf_position) as usize + size {
            self.position = position;
            self.fill(self.chunk.max(size))?;
            self.position = position + size as u32;
        }
        Ok(Some((position, self.buffered_batch(position)?)))
    }

    /// The batch that [`next_batch`](Self::next_batch) has just returned with `position`.
    pub(crate) fn buffered_batch(&self, position: u32) -> Result<BatchView<'_>, Error> {
        match BatchView::first(&self.buf[(position - self.buf_position) as usize..]) {
            Ok(Some(batch)) => Ok(batch),
            _ => Err(self.corrupt("truncated batch")),
        }
    }

    /// The header at any position; `None` unless a batch begins there that ends within the segment.
    pub(crate) fn peek(&self, position: u32) -> Result<Option<Head>, Error> {
        let left = self.end.saturating_sub(position) as usize;
        if left == 0 {
            return Ok(None);
        }
        let mut read = [0; layout::BATCH_OVERHEAD];
        let read = &mut read[..left.min(layout::BATCH_OVERHEAD)];
        let from = position.checked_sub(self.buf_position).map(|from| from as usize);
        match from.and_then(|from| self.buf.get(from..from + read.len())) {
            Some(buffered) => read.copy_from_slice(buffered),
            None => match self.io.read_exact_at(read, position.into()) {
                Err(Error::Corrupt { .. }) => return Ok(None),
                result => result?,
            },
        }
        let header = BatchHeader::parse(read).ok().flatten();
        Ok(header.filter(|it| it.size() <= left).map(|it| Head::of(&it)))
    }

    /// What was read of the batch at `position`.
    fn front(buf: &mut [u8], buf_position: u32, position: u32) -> Option<&[u8]> {
        buf.get(position.checked_sub(buf_position)? as usize..)
    }

    /// Size of the batch at the present position, checked against the end.
    fn size(&self) -> Result<u32, Error> {
        let bytes = &self.buf[(self.position - self.buf_position) as usize..];
        let header = match BatchHeader::parse(bytes) {
            Ok(Some(header)) => header,
            Ok(None) => return Err(self.corrupt("truncated batch header")),
            Err(error) => return Err(self.corrupt(error)),
        };
        match u32::try_from(header.size()) {
            Ok(size) if size <= self.end - self.position => Ok(size),
            _ => Err(self.corrupt("batch extends past the end of the segment")),
        }
    }

    fn fill(&mut self, want: usize) -> Result<(), Error> {
        let len = want.min((self.end - self.position) as usize);
        self.buf.resize(len, 0);
        self.buf_position = self.position;
        let read = self.io.read_exact_at(&mut self.buf, u64::from(self.position));
        if read.is_err() {
            self.buf.clear();
        }
        read
    }

    fn corrupt(&self, reason: impl ToString) -> Error {
        Error::corrupt(self.io.path(), u64::from(self.position), reason)
    }
}
