//! One segment: a file of batches and its indexes.

pub(crate) mod active;
mod arrival;
mod encrypted;
pub(crate) mod file_io;
pub(crate) mod index;
pub(crate) mod largest;
pub(crate) mod list;
pub(crate) mod offset_index;
pub(crate) mod rot;
pub(crate) mod scan;
pub(crate) mod time_index;
pub mod txn_index;
pub(crate) mod unshare;
pub(crate) mod verified;
pub(crate) mod walk;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::{fmt, io};

use arc_swap::ArcSwapOption;
use encryption::FileCipher;
use env::{File, OpenOptions};
use parking_lot::{Mutex, MutexGuard};

use crate::dir::home::Home;
use crate::dir::open_files::{Handle, HasFiles};
use crate::segment::file_io::SegmentIo;
use crate::segment::index::Index;
use crate::segment::largest::Largest;
use crate::segment::offset_index::OffsetEntry;
use crate::segment::rot::{Rot, Stretch};
use crate::segment::scan::{LOOKUP_CHUNK, Scanner};
use crate::segment::time_index::TimeEntry;
use crate::segment::verified::Verified;
use crate::{Error, SegmentFile, SegmentFileStage};

/// How many of the newest batches can be found without the index.
const RECENT: usize = 8;
/// Marks a used slot of `recent`; positions stay below 2^31.
const USED: u32 = 1 << 31;
const UNKNOWN_TIMESTAMP: i64 = i64::MIN;

/// The end offset of a segment that was closed before this process started, which is not looked
/// up unless needed.
const UNKNOWN_END: u32 = u32::MAX;

/// A segment as readers see it. What changes while it is the active one is atomic: the writer
/// publishes the end last, so a reader that loads the end first sees consistent state.
pub(crate) struct Segment {
    pub(crate) home: Arc<Home>,
    /// Offsets in this segment are at or above this.
    pub(crate) base_offset: i64,
    log: Handle,
    /// The cipher of the batches, if the log is encrypted.
    cipher: ArcSwapOption<FileCipher>,
    /// End offset (relative) and size in one word, so that the two always belong together.
    end: AtomicU64,
    pub(crate) offsets: Index<OffsetEntry>,
    pub(crate) times: Index<TimeEntry>,
    /// An index is inconsistent with the log; reads bypass it until it is rebuilt.
    suspect: AtomicBool,
    /// Whether there is a transaction index.
    has_aborted: AtomicBool,
    /// How the files are named; [`SegmentFileStage::Deleted`] once they were taken out of use. Held
    /// while a file is opened or renamed, so that a file that was just renamed is not recreated.
    stage: Mutex<SegmentFileStage>,
    /// The segment whose files these were before, if it may still be taken out of use.
    before: Option<Arc<Segment>>,
    largest_timestamp: AtomicI64,
    /// Read from the file when it is first needed.
    arrived_ms: AtomicI64,
    /// The corrupt ranges, which must not be served.
    pub(crate) rot: Rot,
    verified: Verified,
    /// Offset (relative) and position of the newest batches, packed like [`OffsetEntry`] but with
    /// *base* offsets: tail reads request one of these. Allocated on the first append.
    recent: OnceLock<Box<[AtomicU64; RECENT]>>,
    recent_next: AtomicU32,
}

impl HasFiles for Segment {
    fn handle(&self, file: SegmentFile) -> Option<&Handle> {
        match file {
            SegmentFile::Log => Some(&self.log),
            SegmentFile::OffsetIndex => Some(&self.offsets.handle),
            SegmentFile::TimeIndex => Some(&self.times.handle),
            SegmentFile::TxnIndex | SegmentFile::ProducerSnapshot => None,
        }
    }
}

/// A batch found in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Located {
    pub(crate) position: u32,
    pub(crate) size: u32,
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
}

impl Segment {
    /// A new segment. Its files are created on the first write.
    pub(crate) fn new(home: Arc<Home>, base_offset: i64) -> Self {
        let segment = Self::build(home, base_offset, Index::empty(), Index::empty());
        segment.publish(base_offset, 0);
        segment
    }

    /// A new segment that the cleaner writes, with the `.cleaned` suffix.
    pub(crate) fn cleaned(home: Arc<Home>, base_offset: i64) -> Self {
        let segment = Self::new(home, base_offset);
        *segment.stage() = SegmentFileStage::Cleaned;
        segment
    }

    /// A segment with `size` bytes in its file, and those of its index files that are there.
    pub(crate) fn loaded(
        home: Arc<Home>,
        base_offset: i64,
        size: u32,
        files: &BTreeSet<SegmentFile>,
    ) -> Self {
        let offsets = Index::of_file(files.contains(&SegmentFile::OffsetIndex));
        let times = Index::of_file(files.contains(&SegmentFile::TimeIndex));
        let segment = Self::build(home, base_offset, offsets, times);
        segment.set_has_aborted(files.contains(&SegmentFile::TxnIndex));
        segment.end.store(pack_end(UNKNOWN_END, size), Ordering::Release);
        segment
    }

    /// A segment whose index files have the given numbers of valid entries.
    pub(crate) fn with_entries(
        home: Arc<Home>,
        base_offset: i64,
        offsets: u32,
        times: u32,
    ) -> Self {
        let (offsets, times) = (Index::with_entries(offsets), Index::with_entries(times));
        Self::build(home, base_offset, offsets, times)
    }

    fn build(
        home: Arc<Home>,
        base_offset: i64,
        offsets: Index<OffsetEntry>,
        times: Index<TimeEntry>,
    ) -> Self {
        Self {
            cipher: ArcSwapOption::new(home.new_cipher()),
            home,
            base_offset,
            log: Handle::default(),
            end: AtomicU64::new(0),
            offsets,
            times,
            suspect: AtomicBool::new(false),
            has_aborted: AtomicBool::new(false),
            stage: Mutex::new(SegmentFileStage::Live),
            before: None,
            largest_timestamp: AtomicI64::new(UNKNOWN_TIMESTAMP),
            arrived_ms: AtomicI64::new(UNKNOWN_TIMESTAMP),
            rot: Rot::default(),
            verified: Verified::default(),
            recent: OnceLock::new(),
            recent_next: AtomicU32::new(0),
        }
    }

    pub(crate) fn io(self: &Arc<Self>, file: SegmentFile) -> SegmentIo<'_> {
        SegmentIo { segment: self, file }
    }

    pub(crate) fn log(self: &Arc<Self>) -> SegmentIo<'_> {
        self.io(SegmentFile::Log)
    }

    /// Bytes of whole batches in the file.
    pub(crate) fn size(&self) -> u32 {
        self.end().1
    }

    /// The offset after the last record, if known, and the bytes of whole batches up to it.
    pub(crate) fn end(&self) -> (Option<i64>, u32) {
        let end = OffsetEntry::unpack(self.end.load(Ordering::Acquire));
        let known = end.offset != UNKNOWN_END;
        (known.then(|| self.base_offset + i64::from(end.offset)), end.position)
    }

    /// Lets readers see the file up to here. Only the writer may call this.
    pub(crate) fn publish(&self, next_offset: i64, size: u32) {
        self.end.store(pack_end(self.relative(next_offset), size), Ordering::Release);
    }

    /// Records where a new batch starts. Only the writer calls this, before
    /// [`publish`](Self::publish).
    pub(crate) fn note_recent(&self, base_offset: i64, position: u32) {
        let next = self.recent_next.load(Ordering::Relaxed);
        let entry = OffsetEntry { offset: self.relative(base_offset), position: position | USED };
        let recent = self.recent.get_or_init(Box::default);
        recent[next as usize % RECENT].store(entry.pack(), Ordering::Release);
        self.recent_next.store(next.wrapping_add(1), Ordering::Relaxed);
    }

    /// Where the batch with exactly this base offset starts, if it is one of the newest.
    pub(crate) fn recent(&self, base_offset: i64) -> Option<u32> {
        let offset = u32::try_from(base_offset.checked_sub(self.base_offset)?).ok()?;
        self.recent.get()?.iter().find_map(|slot| {
            let entry = OffsetEntry::unpack(slot.load(Ordering::Acquire));
            let found = entry.position & USED != 0 && entry.offset == offset;
            found.then_some(entry.position & !USED)
        })
    }

    /// An offset of this segment relative to its base; checked when the batch was appended.
    pub(crate) fn relative(&self, offset: i64) -> u32 {
        offset.saturating_sub(self.base_offset).clamp(0, i64::from(u32::MAX)) as u32
    }

    /// Whether the indexes of this segment can hold `offset` (kafka-storage 3.6).
    pub(crate) fn can_hold(&self, offset: i64) -> bool {
        let delta = offset.checked_sub(self.base_offset);
        delta.is_some_and(|delta| (0..=i64::from(i32::MAX)).contains(&delta))
    }

    /// The first batch among the first `end` bytes whose last offset is `offset` or above.
    pub(crate) fn locate(
        self: &Arc<Self>,
        offset: i64,
        end: u32,
    ) -> Result<Option<Located>, Error> {
        if !self.is_suspect() {
            match self.indexed(offset) {
                Ok(None) => {}
                Ok(start @ Some(entry)) => {
                    match self.locate_from(entry.position, start, offset, end) {
                        // If the log itself is known to be corrupt, the index may be intact.
                        Err(Error::Corrupt { .. }) if self.rot.is_empty() => self.distrust(),
                        found => return found,
                    }
                }
                Err(Error::Corrupt { .. }) => self.distrust(),
                Err(error) => return Err(error),
            }
        }
        self.locate_from(0, None, offset, end)
    }

    /// The last entry of the offset index at or below `offset`.
    pub(crate) fn indexed(self: &Arc<Self>, offset: i64) -> Result<Option<OffsetEntry>, Error> {
        if offset < self.base_offset {
            return Ok(None);
        }
        let target = self.relative(offset);
        let io = self.io(SegmentFile::OffsetIndex);
        self.offsets.search(io, |entry| entry.offset <= target).map(|(_, entry)| entry)
    }

    fn locate_from(
        self: &Arc<Self>,
        position: u32,
        entry: Option<OffsetEntry>,
        offset: i64,
        end: u32,
    ) -> Result<Option<Located>, Error> {
        if entry.is_some() && position >= self.size() {
            return Err(Error::corrupt(self.log().path(), position.into(), "indexed past the end"));
        }
        let mut scanner = Scanner::new(self.log(), position, end, LOOKUP_CHUNK);
        let (mut first, mut rotten) = (entry, None);
        // A batch whose header claims to reach the offset. If the next batch overlaps it, that
        // header is corrupt.
        let mut around: Option<Located> = None;
        loop {
            if let Some(stretch) = self.rot.at(scanner.position()) {
                (first, rotten) = (None, Some(stretch));
                scanner.skip_to(stretch.end);
                continue;
            }
            let (position, header) = match scanner.next_header() {
                Ok(Some(next)) => next,
                Ok(None) => break,
                Err(Error::Corrupt { .. }) if around.is_some() => break,
                Err(error) => return Err(error),
            };
            let base_offset = header.base_offset();
            let last_offset = header.last_offset();
            if last_offset < base_offset {
                // The header is corrupt, but its size may still be correct.
                let end = position + header.size() as u32;
                (first, rotten) = (None, Some(Stretch { position, end }));
                continue;
            }
            if around.is_some() && base_offset > offset {
                break;
            }
            // Kafka's entries may name the last offset of several batches appended together, so
            // the batch may end below it, but never start above it.
            if let Some(entry) = first.take()
                && !(self.base_offset..=self.base_offset + i64::from(entry.offset))
                    .contains(&base_offset)
            {
                return Err(Error::corrupt(
                    self.log().path(),
                    position.into(),
                    "the index points to the wrong batch",
                ));
            }
            if last_offset >= offset {
                if let Some(stretch) = rotten.filter(|_| base_offset > offset) {
                    return Err(self.rotten(stretch));
                }
                let size = header.size() as u32;
                let found = Located { position, size, base_offset, last_offset };
                if base_offset >= offset {
                    return Ok(Some(found));
                }
                around = Some(found);
            }
            // The requested offset is after a valid batch, so not in the corrupt range before it.
            rotten = None;
        }
        match (around, rotten) {
            (None, Some(stretch)) => Err(self.rotten(stretch)),
            (around, _) => Ok(around),
        }
    }

    /// The error for a read of a corrupt range.
    pub(crate) fn rotten(self: &Arc<Self>, stretch: Stretch) -> Error {
        Error::corrupt(
            self.log().path(),
            stretch.position.into(),
            "the data failed an integrity check",
        )
    }

    /// The batch at `position`.
    pub(crate) fn batch_at(
        self: &Arc<Self>,
        position: u32,
        end: u32,
    ) -> Result<Option<Located>, Error> {
        self.locate_from(position, None, i64::MIN, end)
    }

    /// An upper bound on the offsets in a file range, as tight as the index allows; `None` if the
    /// range extends past the last entry.
    pub(crate) fn upper_bound_offset(
        self: &Arc<Self>,
        position: u32,
        len: u64,
    ) -> Result<Option<i64>, Error> {
        if self.is_suspect() {
            return Ok(None);
        }
        let end = u64::from(position) + len;
        let io = self.io(SegmentFile::OffsetIndex);
        let (below, _) = self.offsets.search(io, |entry| u64::from(entry.position) < end)?;
        let above = self.offsets.get(io, below)?;
        Ok(above.map(|entry| self.base_offset + i64::from(entry.offset)))
    }

    /// The position of the last indexed batch that begins at or before `position`.
    pub(crate) fn indexed_position(self: &Arc<Self>, position: u32) -> Result<Option<u32>, Error> {
        if self.is_suspect() {
            return Ok(None);
        }
        let io = self.io(SegmentFile::OffsetIndex);
        match self.offsets.search(io, |entry| entry.position <= position) {
            Err(Error::Corrupt { .. }) => Ok(None),
            found => Ok(found?.1.map(|entry| entry.position)),
        }
    }

    /// Whether an index is to be rebuilt.
    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect.load(Ordering::Relaxed)
    }

    /// Reads without the indexes from now on.
    pub(crate) fn distrust(self: &Arc<Self>) {
        // The index files of a discarded segment may belong to another segment by now.
        if !self.suspect.swap(true, Ordering::Relaxed) && !self.is_discarded() {
            self.home.dir.note_distrusted();
            let path = self.io(SegmentFile::OffsetIndex).path();
            tracing::error!(
                path = %path.display(),
                "an index is inconsistent with its segment and will be rebuilt"
            );
        }
    }

    /// The largest timestamp in the segment, -1 when no record has one.
    pub(crate) fn largest_timestamp(self: &Arc<Self>) -> Result<i64, Error> {
        let known = self.largest_timestamp.load(Ordering::Relaxed);
        if known != UNKNOWN_TIMESTAMP {
            return Ok(known);
        }
        let largest = Largest::of_closed(self)?.timestamp;
        // The writer may have stored a newer value meanwhile.
        let set = self.largest_timestamp.compare_exchange(
            UNKNOWN_TIMESTAMP,
            largest,
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
        Ok(set.err().unwrap_or(largest))
    }

    /// The largest timestamp, if it is in memory and a record has one.
    pub(crate) fn known_largest_timestamp(&self) -> Option<i64> {
        Some(self.largest_timestamp.load(Ordering::Relaxed)).filter(|timestamp| *timestamp >= 0)
    }

    pub(crate) fn set_largest_timestamp(&self, timestamp: i64) {
        self.largest_timestamp.store(timestamp, Ordering::Relaxed);
    }

    pub(crate) fn has_aborted(&self) -> bool {
        self.has_aborted.load(Ordering::Acquire)
    }

    pub(crate) fn set_has_aborted(&self, has_aborted: bool) {
        self.has_aborted.store(has_aborted, Ordering::Release);
    }

    /// Marks the files as deleted. Readers that have one open may finish.
    pub(crate) fn discard(&self) {
        *self.stage() = SegmentFileStage::Deleted;
    }

    pub(crate) fn is_discarded(&self) -> bool {
        *self.stage() == SegmentFileStage::Deleted
            || self.before.as_ref().is_some_and(|before| before.is_discarded())
    }

    fn stage(&self) -> MutexGuard<'_, SegmentFileStage> {
        self.stage.lock()
    }

    /// The current path of one of the segment's files.
    pub(crate) fn path(&self, file: SegmentFile) -> PathBuf {
        self.path_in(file, *self.stage())
    }

    fn path_in(&self, file: SegmentFile, stage: SegmentFileStage) -> PathBuf {
        let mut path = self.home.segment_file(file, self.base_offset).into_os_string();
        path.push(stage.suffix());
        path.into()
    }

    /// Opens a file unless it was taken out of use, and keeps it if it has a handle.
    pub(crate) fn open(&self, file: SegmentFile, options: OpenOptions) -> io::Result<Arc<File>> {
        // Held until the handle is set, so that none is left of a file that was replaced.
        let stage = self.stage();
        // Indexes are small, and every reader needs them: they stay cached.
        let options = if file == SegmentFile::Log { options.drop_behind() } else { options };
        let stored = self.open_in(*stage, file, options)?;
        let opened =
            Arc::new(if file == SegmentFile::Log { self.content_of(stored) } else { stored });
        if let Some(handle) = self.handle(file) {
            handle.put(opened.clone());
        }
        Ok(opened)
    }

    fn open_in(
        &self,
        stage: SegmentFileStage,
        file: SegmentFile,
        options: OpenOptions,
    ) -> io::Result<File> {
        match (stage, &self.before) {
            (SegmentFileStage::Deleted, _) => Err(io::ErrorKind::NotFound.into()),
            (_, Some(before)) => before.open_in(*before.stage(), file, options),
            (stage, None) => self.home.dir.files().open(self.path_in(file, stage), options),
        }
    }

    /// Opens a file for reading, also of a segment taken out of use whose files are still there.
    /// Nothing is decrypted.
    pub(crate) fn open_to_read(&self, file: SegmentFile) -> io::Result<File> {
        let stage = self.stage();
        self.home.dir.files().open(self.path_in(file, *stage), OpenOptions::read())
    }

    /// Renames the files to another stage, the log first: the progress of an interrupted swap can
    /// then be determined from the log alone (kafka-storage 3.6).
    pub(crate) fn rename(&self, to: SegmentFileStage) -> Result<(), Error> {
        let mut stage = self.stage();
        for file in SegmentFile::OF_SEGMENT {
            let (from, to) = (self.path_in(file, *stage), self.path_in(file, to));
            match self.home.dir.files().rename(&from, &to) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => self.home.checked(&from, renamed)?,
            }
        }
        *stage = to;
        Ok(())
    }

    /// The same segment with new indexes, which leave the files alone until they are written out.
    pub(crate) fn reindexed(self: &Arc<Self>) -> Self {
        let (home, base_offset) = (self.home.clone(), self.base_offset);
        let reindexed = Self::build(home, base_offset, Index::in_memory(), Index::in_memory());
        let cipher = ArcSwapOption::new(self.cipher.load_full());
        Self { before: Some(self.clone()), rot: self.rot.clone(), cipher, ..reindexed }
    }

    /// Creates the segment's missing files.
    pub(crate) fn create_files(self: &Arc<Self>) -> Result<(), Error> {
        [SegmentFile::Log, SegmentFile::OffsetIndex, SegmentFile::TimeIndex]
            .into_iter()
            .try_for_each(|file| self.io(file).create())
    }

    /// Closes the files. They open again on use.
    pub(crate) fn close_files(&self) {
        self.log.close();
        self.offsets.handle.close();
        self.times.handle.close();
    }
}

fn pack_end(offset: u32, size: u32) -> u64 {
    OffsetEntry { offset, position: size }.pack()
}

impl fmt::Debug for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Segment")
            .field("base_offset", &self.base_offset)
            .field("size", &self.size())
            .finish_non_exhaustive()
    }
}
