//! Syncs the journaled segments, so that the journal's files can be reused or removed.

use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use env::OpenOptions;
use wire::Uuid;

use super::format::SegmentId;
use super::{Journaled, Sealed};
use crate::dir::home::{Home, Location};
use crate::{Error, Log, LogDir, SegmentFile};

/// For more segments than these, the whole file system is synced, with a single commit.
pub(super) const ONE_BY_ONE: usize = 500;
/// Retention and compaction may remove files all the time, and each wipe costs a checkpoint.
const WIPE_INTERVAL_MS: u64 = 10_000;

pub(crate) const ALL_SEGMENTS: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// What becomes of a file after its checkpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Disposal {
    Reuse,
    Remove,
}

impl Home {
    /// Ensures that the journal has no entries of these segments, and that no earlier job adds one.
    /// Call it before one of them is truncated or replaced. Blocks on disk I/O if there are any.
    pub(crate) fn leave_journal(
        &self,
        topic_id: Option<Uuid>,
        partition: i32,
        base_offsets: RangeInclusive<i64>,
    ) -> Result<(), Error> {
        self.end_journal_generation();
        // A log without an ID is never journaled.
        let Some(topic_id) = topic_id else { return Ok(()) };
        let id = |base_offset| SegmentId { topic_id, partition, base_offset };
        let ids = id(*base_offsets.start())..=id(*base_offsets.end());
        let state = self.dir.journal().state.lock();
        let has_any = |journaled: &Journaled| journaled.range(ids.clone()).next().is_some();
        let has_entries =
            has_any(&state.journaled) || state.sealed.iter().any(|it| has_any(&it.journaled));
        drop(state);
        if has_entries { self.dir.drain_journal(Disposal::Reuse) } else { Ok(()) }
    }
}

impl Log {
    /// See [`Home::leave_journal`].
    pub(crate) fn leave_journal(&self, base_offsets: RangeInclusive<i64>) -> Result<(), Error> {
        self.home().leave_journal(self.topic_id, self.topic_partition.partition, base_offsets)
    }
}

impl LogDir {
    /// Frees the files of the journal that are full. Blocks on disk I/O.
    ///
    /// # Errors
    /// The log directory is offline.
    pub fn checkpoint_journal(&self) -> Result<(), Error> {
        let _one_at_a_time = self.journal().checkpointing.lock();
        let count = self.journal().state.lock().sealed.len();
        (0..count).try_for_each(|_| self.checkpoint_oldest(Disposal::Reuse))
    }

    /// Checkpoints all entries, and removes the journal's files. Blocks on disk I/O.
    pub(crate) fn wipe_journal(&self) -> Result<(), Error> {
        self.drain_journal(Disposal::Remove)
    }

    /// Notes that files were removed. Their records must leave the journal too.
    pub(crate) fn note_removal(&self) {
        let mut state = self.journal().state.lock();
        state.has_removed = state.bytes() > 0;
    }

    /// Whether the journal may have records of removed files, and was not wiped lately.
    pub fn is_journal_wipe_due(&self, now_ms: i64) -> bool {
        let state = self.journal().state.lock();
        state.has_removed && now_ms.abs_diff(state.wiped_ms) >= WIPE_INTERVAL_MS
    }

    /// Blocks on disk I/O. After an error, the directory is offline.
    ///
    /// A removal cannot do this itself: on a full disk, the journal's writer removes files too.
    pub fn wipe_journal_if_due(&self, now_ms: i64) {
        if self.is_journal_wipe_due(now_ms) {
            let mut state = self.journal().state.lock();
            state.has_removed = false;
            state.wiped_ms = now_ms;
            drop(state);
            _ = self.wipe_journal();
        }
    }

    /// Checkpoints all entries that were written or registered before this call.
    fn drain_journal(&self, disposal: Disposal) -> Result<(), Error> {
        self.check_online()?;
        let journal = self.journal();
        let _one_at_a_time = journal.checkpointing.lock();
        let mut writer = journal.writer.lock();
        let mut state = journal.state.lock();
        state.seal(&mut writer);
        let count = state.sealed.len();
        let spare = match disposal {
            Disposal::Reuse => Vec::new(),
            Disposal::Remove => std::mem::take(&mut state.spare),
        };
        drop(state);
        drop(writer);
        spare.iter().try_for_each(|file| file.remove(self))?;
        (0..count).try_for_each(|_| self.checkpoint_oldest(disposal))
    }

    /// The file counts as sealed until its entries are invalid on the disk.
    fn checkpoint_oldest(&self, disposal: Disposal) -> Result<(), Error> {
        self.check_online()?;
        let oldest = self.journal().state.lock().sealed.front().cloned();
        let Some(Sealed { mut file, journaled }) = oldest else { return Ok(()) };
        self.sync_journaled(journaled)?;
        // A sync of the same file may have failed on another thread, which alone got that error.
        self.check_online()?;
        let is_reused = disposal == Disposal::Reuse && file.reset(self).is_ok();
        if !is_reused {
            self.check_online()?;
            file.remove(self)?;
        }
        let mut state = self.journal().state.lock();
        state.sealed.pop_front();
        state.spare.extend(is_reused.then_some(file));
        Ok(())
    }

    fn sync_journaled(&self, mut segments: Journaled) -> Result<(), Error> {
        segments.retain(|_, location| !location.is_flushed.load(Ordering::Acquire));
        if segments.len() > ONE_BY_ONE && self.sync_file_system_if_supported()? {
            return Ok(());
        }
        segments.iter().try_for_each(|(id, location)| self.sync_segment(location, id.base_offset))
    }

    /// Returns `false` if the system cannot do that.
    pub(super) fn sync_file_system_if_supported(&self) -> Result<bool, Error> {
        match self.sync_file_system() {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(false),
            synced => self.checked(self.path(), synced).map(|()| true),
        }
    }

    /// Goes by the path, since the log may be closed by now, and in the trash.
    fn sync_segment(&self, location: &Location, base_offset: i64) -> Result<(), Error> {
        // The directory is not renamed while its name is locked.
        let name = location.name.lock();
        let replica = self.path().join(&**name);
        let path = replica.join(SegmentFile::Log.name(base_offset));
        let opened = self.files().open(&path, OpenOptions::write());
        drop(name);
        let synced = match opened {
            // The segment was deleted. A power loss must not bring it back without its end.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.files().sync_dir(&replica).or_else(|error| match error.kind() {
                    io::ErrorKind::NotFound => self.files().sync_dir(self.path()),
                    _ => Err(error),
                })
            }
            opened => opened.and_then(|file| file.sync_data()),
        };
        self.checked(&path, synced)
    }
}
