//! Reads a log by mapping offsets to file ranges.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use bytes::{Bytes, BytesMut};
use replica::AbortedTransaction;
use wire::FileRange;

use crate::Error;
use crate::dir::home::Home;
use crate::log::layout::CurrentSegments;
use crate::segment::list::Segments;
use crate::segment::txn_index;
use crate::segment::verified::Verification;
use crate::segment::{Located, Segment};

/// After a first batch of this size a read ends with a whole batch. Readers discard a partial batch
/// and fetch it again, which costs more than an index lookup.
const LARGE_BATCH: u32 = 64 << 10;

/// Reads a log while it is written to. The writer and all readers share it; a read takes no lock
/// and never blocks the writer.
///
/// Reads use memory and the page cache; on cold data they block on disk I/O.
#[derive(Debug)]
pub struct LogReader {
    pub(crate) home: Arc<Home>,
    pub(crate) segments: CurrentSegments,
    pub(crate) log_start_offset: AtomicI64,
    pub(crate) log_end_offset: AtomicI64,
    pub(crate) is_tiered: AtomicBool,
}

/// What to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadRequest {
    /// The first offset wanted.
    pub offset: i64,
    /// The offset to stop before: high watermark, last stable offset or log end offset. The start
    /// of a batch, or else the batch around it is left out.
    pub bound: i64,
    /// The maximum number of bytes to return.
    pub max_bytes: u32,
    /// Return the first batch whole even if it is larger than `max_bytes`.
    pub at_least_one_batch: bool,
}

/// What [`LogReader::read`] found.
#[derive(Debug, Clone)]
pub struct ReadResult {
    /// The file range with whole batches, the first of which may start before the requested offset,
    /// and the last of which may be partial (kafka-semantics 76, 77). `None` when there is nothing
    /// below the bound, or not even the first batch fits.
    pub range: Option<FileRange>,
    /// Bytes that were allowed, and are not in the range since they end within a large batch.
    pub left_out: u32,
    /// Whether the first batch exists but does not fit into the bytes allowed.
    pub first_batch_incomplete: bool,
    /// Whether a corrupt batch follows the range, sooner or later in its segment.
    pub is_before_rot: bool,
    /// Base offset of the segment that was read.
    pub segment_base_offset: i64,
    /// Where in that segment the data starts or would start.
    pub position: u32,
    /// The segments that were read, which compaction may have replaced since: which transactions
    /// were aborted among the records is looked up in the same ones.
    segments: Option<Arc<Segments>>,
}

impl ReadResult {
    /// Bytes found.
    pub fn len(&self) -> u64 {
        self.range.as_ref().map_or(0, |range| range.len)
    }

    /// Whether nothing was found.
    pub fn is_empty(&self) -> bool {
        self.range.is_none()
    }

    /// The segment that has the range.
    pub(crate) fn segment(&self) -> Option<&Arc<Segment>> {
        self.segments.as_ref()?.starting_at(self.segment_base_offset).first()
    }

    /// A time by which all records of the range had arrived; `None` if there are none, or their segment
    /// is gone.
    pub fn arrived_ms(&self) -> Option<i64> {
        self.segment()?.arrived_ms().ok().filter(|time| *time != i64::MAX)
    }

    /// Reads the range into memory, for callers that inspect records rather than send them to a
    /// socket.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_bytes(&self) -> io::Result<Bytes> {
        let Some(range) = &self.range else { return Ok(Bytes::new()) };
        let len = usize::try_from(range.len).map_err(io::Error::other)?;
        let mut bytes = BytesMut::zeroed(len);
        range.source.read_range(range.offset, &mut bytes)?;
        Ok(bytes.freeze())
    }
}

impl LogReader {
    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset.load(Ordering::Acquire)
    }

    /// The offset the next record will get.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset.load(Ordering::Acquire)
    }

    /// Bytes in all segments.
    pub fn size(&self) -> u64 {
        let segments = self.segments.load();
        segments.all().iter().map(|segment| u64::from(segment.size())).sum()
    }

    /// Bytes in all segments, and how many those are.
    pub fn size_and_segments(&self) -> (u64, usize) {
        let segments = self.segments.load();
        let all = segments.all();
        (all.iter().map(|segment| u64::from(segment.size())).sum(), all.len())
    }

    /// Finds the batches from an offset on, all in one segment.
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] for an offset below the log start or above the log end
    /// (kafka-semantics 74); [`Error::Corrupt`] when what is stored there is not a batch;
    /// [`Error::MovedToTieredStorage`] below the local log start.
    pub fn read(&self, request: ReadRequest) -> Result<ReadResult, Error> {
        self.read_with(|segments| read(segments, &request, None), request.offset)
    }

    /// As [`read`](Self::read), but first reads the batches, and checks their checksums and offsets. The
    /// range ends before a corrupt batch, which is [known](Self::rotten) from then on. With `now_ms`,
    /// of any steady clock, what another read has just checked is not checked again.
    ///
    /// # Errors
    /// As [`read`](Self::read); [`Error::Corrupt`] also if the first batch is corrupt.
    pub fn read_verified(
        &self,
        request: ReadRequest,
        now_ms: Option<i64>,
    ) -> Result<ReadResult, Error> {
        // A fetch whose response is full asks each of its other partitions too.
        if !request.at_least_one_batch
            && let Ok(found) = self.read(request)
            && found.first_batch_incomplete
        {
            return Ok(found);
        }
        let verified = |segments: &Arc<Segments>| {
            let is_current = || Arc::ptr_eq(segments, &self.segments.load());
            read(segments, &request, Some(&Verification { now_ms, is_current: &is_current }))
        };
        self.read_with(verified, request.offset)
    }

    fn read_with(
        &self,
        read: impl Fn(&Arc<Segments>) -> Result<ReadResult, Error>,
        offset: i64,
    ) -> Result<ReadResult, Error> {
        // Check the range first: a segment list loaded afterwards covers all offsets below its end.
        self.check_range(offset)?;
        self.with_segments(|segments| {
            self.check_local(segments, offset)?;
            let found = read(segments)?;
            Ok(ReadResult {
                segments: found.range.is_some().then(|| Arc::clone(segments)),
                ..found
            })
        })
    }

    /// Runs an operation on the current segments. Retries if they were truncated or removed
    /// concurrently, which shows as missing or short files.
    pub(crate) fn with_segments<T>(
        &self,
        act: impl Fn(&Arc<Segments>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.home.check_open()?;
        loop {
            let segments = self.segments.load();
            let result = act(&segments);
            let failed = matches!(result, Err(Error::Closed { .. } | Error::Corrupt { .. }));
            if !failed || Arc::ptr_eq(&segments, &self.segments.load()) {
                return result;
            }
        }
    }

    /// The transactions aborted among the records from `offset` on that `read` returned, and those
    /// that a reader of just these records must know of (kafka-semantics 78).
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn aborted_transactions(
        &self,
        offset: i64,
        read: &ReadResult,
    ) -> Result<Vec<AbortedTransaction>, Error> {
        match &read.segments {
            Some(segments) => self.aborted_in(segments, offset, read),
            None => self.with_segments(|segments| self.aborted_in(segments, offset, read)),
        }
    }

    fn aborted_in(
        &self,
        segments: &Segments,
        offset: i64,
        read: &ReadResult,
    ) -> Result<Vec<AbortedTransaction>, Error> {
        self.home.check_open()?;
        let following = segments.starting_at(read.segment_base_offset);
        if !following.iter().any(|segment| segment.has_aborted()) {
            return Ok(Vec::new());
        }
        let next = || following.get(1).map_or_else(|| self.log_end_offset(), |s| s.base_offset);
        let upper_bound = match following.first() {
            Some(segment) => match segment.upper_bound_offset(read.position, read.len()) {
                // Compaction replaced the segment. Its index may be gone, but is not needed.
                Err(Error::Closed { .. }) => next(),
                bound => bound?.unwrap_or_else(next),
            },
            None => self.log_end_offset(),
        };
        txn_index::aborted_in(following, offset..upper_bound)
    }

    fn check_range(&self, offset: i64) -> Result<(), Error> {
        let log_end_offset = self.log_end_offset();
        let log_start_offset = self.log_start_offset();
        if offset < log_start_offset || offset > log_end_offset {
            return Err(Error::OffsetOutOfRange { offset, log_start_offset, log_end_offset });
        }
        Ok(())
    }
}

fn read(
    segments: &Segments,
    request: &ReadRequest,
    verification: Option<&Verification<'_>>,
) -> Result<ReadResult, Error> {
    let following = segments.starting_at(request.offset);
    for (index, segment) in following.iter().enumerate() {
        if request.bound <= segment.base_offset.max(request.offset) {
            return Ok(nothing(segment, 0));
        }
        let end = segment.end();
        if end.0.is_some_and(|next_offset| next_offset <= request.offset) && segment.rot.is_empty()
        {
            continue;
        }
        let next = following.get(index + 1).map(|next| next.base_offset);
        verification.map_or(Ok(()), |it| it.run(segment, next, request))?;
        let Some(start) = Start::find(segment, request.offset, end.1)? else { continue };
        let end = match (end_position(segment, end, next, request.bound), verification) {
            // Once the corruption near the bound is known, the lookup passes over it.
            (Err(Error::Corrupt { .. }), Some(verification)) => {
                let at_bound = ReadRequest { offset: request.bound, max_bytes: 0, ..*request };
                verification.run(segment, next, &at_bound)?;
                end_position(segment, end, next, request.bound)?
            }
            (end, _) => end?,
        };
        return start.range(segment, end, request);
    }
    let active = segments.active();
    Ok(nothing(active, active.size()))
}

/// Where a read starts in a segment.
enum Start {
    /// At a batch whose header was not read: its base offset is the requested offset.
    Recent(u32),
    /// At a batch whose header was read.
    Batch(Located),
}

impl Start {
    fn find(segment: &Arc<Segment>, offset: i64, size: u32) -> Result<Option<Self>, Error> {
        match segment.recent(offset) {
            Some(position) if position < size => Ok(Some(Self::Recent(position))),
            _ => Ok(segment.locate(offset, size)?.map(Self::Batch)),
        }
    }

    fn range(
        self,
        segment: &Arc<Segment>,
        end: u32,
        request: &ReadRequest,
    ) -> Result<ReadResult, Error> {
        let position = match &self {
            Self::Recent(position) => *position,
            Self::Batch(batch) => batch.position,
        };
        let rot = segment.rot.from(position);
        let end = match rot {
            Some(stretch) if stretch.position <= position => return Err(segment.rotten(stretch)),
            Some(stretch) => end.min(stretch.position),
            None => end,
        };
        let available = end.saturating_sub(position);
        if available == 0 {
            return Ok(nothing(segment, position));
        }
        let (mut len, mut left_out) = (available.min(request.max_bytes), 0);
        if len < available {
            // The size limit applies: nothing is returned unless the first batch is complete.
            let first = match self {
                Self::Batch(batch) => batch.size,
                Self::Recent(_) => {
                    segment.batch_at(position, segment.size())?.map_or(u32::MAX, |batch| batch.size)
                }
            };
            if first > len && !request.at_least_one_batch {
                return Ok(ReadResult {
                    first_batch_incomplete: true,
                    ..nothing(segment, position)
                });
            }
            len = len.max(first).min(available);
            if (LARGE_BATCH..len).contains(&first)
                && let Some(last) = segment.indexed_position(position + len)?
                && last >= position + first
            {
                left_out = (position + len).saturating_sub(last);
            }
        }
        let range = segment.log().shared()?.range(position.into(), (len - left_out).into());
        let is_before_rot = rot.is_some();
        Ok(ReadResult { range: Some(range), left_out, is_before_rot, ..nothing(segment, position) })
    }
}

fn nothing(segment: &Segment, position: u32) -> ReadResult {
    ReadResult {
        range: None,
        left_out: 0,
        first_batch_incomplete: false,
        is_before_rot: false,
        segment_base_offset: segment.base_offset,
        position,
        segments: None,
    }
}

/// Where in `segment` the data below `bound` ends. `end` is a single read of the end of the
/// segment: what is appended after it is not served, since it may lie above the bound.
fn end_position(
    segment: &Arc<Segment>,
    end: (Option<i64>, u32),
    next_base_offset: Option<i64>,
    bound: i64,
) -> Result<u32, Error> {
    let (end_offset, size) = end;
    if end_offset.or(next_base_offset).is_some_and(|end_offset| end_offset <= bound) {
        return Ok(size);
    }
    match segment.recent(bound) {
        Some(position) => Ok(position.min(size)),
        // The returned range ends before the corruption, and so below the bound.
        None if !segment.rot.is_empty() => match segment.locate(bound, size) {
            Err(Error::Corrupt { .. }) => Ok(size),
            found => Ok(found?.map_or(size, |batch| batch.position)),
        },
        None => Ok(segment.locate(bound, size)?.map_or(size, |batch| batch.position)),
    }
}
