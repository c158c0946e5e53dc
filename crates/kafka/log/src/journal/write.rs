//! Writes the unsynced appends of many logs to the journal, with one flush.

use std::ops::Range;
use std::sync::Arc;

use super::file::{GROWTH_MAX, JournalFile};
use super::format::{self, BLOCK, ENTRY_HEADER_BYTES, FRAME_HEADER_BYTES, SegmentId};
use super::{Journal, Writer};
use crate::segment::Segment;
use crate::{Error, FlushJob, LogDir};

/// A log with more unsynced bytes syncs its segment instead, so that they are written only once. That
/// sync takes about three writes, in whose time a cloud volume transfers twice this much.
pub(crate) const ENTRY_BYTES_MAX: u32 = 64 << 10;
const FRAME_BYTES_MAX: usize = 1 << 20;
/// One is written while the other is checkpointed.
const FILES_MAX: usize = 2;

/// The unsynced end of a segment, which may become an entry.
#[derive(Debug)]
pub(crate) struct Pending<'a> {
    pub(crate) id: SegmentId,
    pub(crate) segment: &'a Arc<Segment>,
    pub(crate) positions: Range<u32>,
    pub(crate) end_offset: i64,
    /// The log's [generation](crate::dir::home::Home::journal_generation) when its job began.
    pub(crate) generation: u32,
}

impl Pending<'_> {
    fn entry_bytes(&self) -> usize {
        ENTRY_HEADER_BYTES + self.positions.len()
    }

    fn is_current(&self) -> bool {
        let home = &self.segment.home;
        home.journal_generation() == self.generation && home.check_open().is_ok()
    }

    /// Copies the bytes from the page cache, where those of an encrypted log are encrypted.
    fn encode(&self, entry: &mut [u8]) -> Result<(), Error> {
        let file = self.segment.log().shared()?;
        let (stored, position) = file.stored_at(self.positions.start.into());
        if let Err(source) = stored.read_exact_at(&mut entry[ENTRY_HEADER_BYTES..], position) {
            // A truncation may have shortened the file. The log's own sync finds a failed disk.
            return Err(Error::Io { path: self.segment.log().path(), source });
        }
        format::encode_entry_header(entry, self.id, self.end_offset, position as u32);
        Ok(())
    }
}

impl LogDir {
    /// Makes the records of jobs durable through the journal. Those that are not
    /// [journaled](FlushJob::is_journaled) afterwards must be [run](FlushJob::run), which reports any
    /// error. Blocks on disk I/O.
    ///
    /// Returns whether a file has become full, so that a [checkpoint](Self::checkpoint_journal) is due.
    pub fn write_journal(&self, jobs: &mut [&mut FlushJob]) -> bool {
        let journal = self.journal();
        let _running = jobs.iter().find_map(|job| job.begin_write());
        let mut writer = journal.writer.lock();
        let mut has_sealed = false;
        let mut rest = jobs;
        while let Some(first) = rest.first() {
            let Some(entry_bytes) = entry_of(first).map(|it| it.entry_bytes()) else {
                rest = &mut rest[1..];
                continue;
            };
            let room = writer.active.as_ref().map(|file| file.room(journal.capacity));
            if room.is_some_and(|room| room < FRAME_HEADER_BYTES + entry_bytes) {
                journal.state.lock().seal(&mut writer);
                has_sealed = true;
            }
            match journal.write_frame(self, &mut writer, rest) {
                Ok(0) | Err(_) => break,
                Ok(count) => rest = &mut rest[count..],
            }
        }
        has_sealed
    }
}

fn entry_of(job: &FlushJob) -> Option<Pending<'_>> {
    job.journal_entry().filter(Pending::is_current)
}

impl Journal {
    /// Writes a frame for as many of `jobs` as fit, and returns their number. That is 0 if no file is
    /// free.
    fn write_frame(
        &self,
        dir: &LogDir,
        writer: &mut Writer,
        jobs: &mut [&mut FlushJob],
    ) -> Result<usize, Error> {
        if writer.active.is_none() {
            writer.active = self.next_file(dir, &mut writer.next_number)?;
        }
        let Some(file) = &mut writer.active else { return Ok(0) };
        let entries = jobs.iter().filter_map(|job| job.journal_entry());
        let wanted = FRAME_HEADER_BYTES + entries.map(|it| it.entry_bytes()).sum::<usize>();
        let limit = wanted.min(file.room(self.capacity)).min(FRAME_BYTES_MAX);
        let buffer = writer.buffer.get(limit.next_multiple_of(BLOCK) + GROWTH_MAX);
        let mut len = FRAME_HEADER_BYTES;
        let mut included = Vec::new();
        for job in jobs.iter() {
            let entry = job.journal_entry();
            let end = len + entry.as_ref().map_or(0, Pending::entry_bytes);
            if end > limit {
                break;
            }
            let is_included = entry
                .is_some_and(|it| self.register(&it) && it.encode(&mut buffer[len..end]).is_ok());
            if is_included {
                len = end;
            }
            included.push(is_included);
        }
        if len > FRAME_HEADER_BYTES {
            file.append(dir, buffer, len, self.capacity)?;
            self.state.lock().active_bytes = file.len;
        }
        for (job, is_included) in jobs.iter_mut().zip(&included) {
            job.is_journaled = *is_included;
        }
        Ok(included.len())
    }

    fn next_file(&self, dir: &LogDir, number: &mut u64) -> Result<Option<JournalFile>, Error> {
        let mut state = self.state.lock();
        if let Some(file) = state.spare.pop() {
            state.active_bytes = file.len;
            return Ok(Some(file));
        }
        if state.sealed.len() >= FILES_MAX {
            return Ok(None);
        }
        drop(state);
        dir.admit(BLOCK)?;
        *number += 1;
        JournalFile::create(dir, *number).map(Some)
    }

    /// Notes the segment of an entry before that is read. Returns `false` if its log has left the
    /// journal since the job began. Either the log finds this note, or this finds its new generation.
    fn register(&self, entry: &Pending<'_>) -> bool {
        let mut state = self.state.lock();
        let is_current = entry.is_current();
        if is_current {
            state.journaled.insert(entry.id, Arc::clone(&entry.segment.home.location));
        }
        is_current
    }
}
