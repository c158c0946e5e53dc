//! A new log that begins with the records of another: closed segments are hard-linked, and only the
//! segment with the branch point is copied.
//!
//! The log is staged under the name of a deleted replica, so a restart removes it, and gets its own
//! name once its topic exists.

use std::io;
use std::path::Path;
use std::sync::Arc;

use env::{Files, OpenOptions};
use replica::LeaderEpochs;
use wire::Uuid;

use crate::dir::home::Home;
use crate::dirs::LogDirs;
use crate::format::checkpoint::{LEADER_EPOCH_CHECKPOINT, encode_leader_epochs};
use crate::format::encryption_metadata::{self, ENCRYPTION_METADATA_FILE};
use crate::format::partition_metadata::{self, PARTITION_METADATA_FILE};
use crate::journal::ALL_SEGMENTS;
use crate::log::known::Known;
use crate::log::{Log, cleaned_up_to, load};
use crate::segment::Segment;
use crate::segment::unshare::copy;
use crate::{Error, LogSettings, ReplicaDirName, ReplicaKind, SegmentFile, TopicPartition};

/// A log up to an offset, as it was at one moment.
#[derive(Debug)]
pub struct BranchPoint {
    /// The segments that end at or below the offset.
    closed: Vec<Arc<Segment>>,
    last: Arc<Segment>,
    /// How many of `closed` have complete indexes on the disk.
    flushed: usize,
    log_start_offset: i64,
    end_offset: i64,
    epochs: LeaderEpochs,
    cleaned_up_to: Option<i64>,
    settings: Arc<LogSettings>,
}

/// A log that waits for its topic. It is removed when it is dropped.
#[derive(Debug)]
pub struct StagedBranch {
    log: Option<Log>,
    pub log_end_offset: i64,
    pub linked_bytes: u64,
    pub copied_bytes: u64,
}

impl Log {
    /// Describes the log below `end_offset`, for [`LogDirs::stage_branch`].
    ///
    /// # Errors
    /// [`Error::OffsetOutOfRange`] unless the segments here hold the log from its start to there.
    pub fn branch_point(&self, end_offset: i64) -> Result<BranchPoint, Error> {
        self.check_online()?;
        let (log_start_offset, log_end_offset) = (self.log_start_offset(), self.log_end_offset());
        let out_of_range =
            Error::OffsetOutOfRange { offset: end_offset, log_start_offset, log_end_offset };
        let segments = self.shared.segments.load();
        let following = segments.starting_at(log_start_offset);
        let count = following.partition_point(|segment| segment.base_offset <= end_offset);
        let is_here = (log_start_offset..=log_end_offset).contains(&end_offset)
            && segments.first().base_offset <= log_start_offset
            && !self.is_incomplete();
        let (last, closed) =
            following[..count].split_last().filter(|_| is_here).ok_or(out_of_range)?;
        let is_flushed = |pair: &&[Arc<Segment>]| {
            pair[1].base_offset <= self.recovery_point
                && !self.rolled.iter().any(|rolled| Arc::ptr_eq(rolled, &pair[0]))
        };
        Ok(BranchPoint {
            closed: closed.to_vec(),
            last: last.clone(),
            flushed: following[..count].windows(2).take_while(is_flushed).count(),
            log_start_offset,
            end_offset,
            epochs: self.epochs.clone(),
            cleaned_up_to: self.cleaned_up_to(),
            settings: self.settings.clone(),
        })
    }

    /// Whether the log still has exactly these segments. If so, it had them all the time, and the
    /// files that were linked by name are theirs.
    pub fn still_has(&self, point: &BranchPoint) -> bool {
        let segments = self.shared.segments.load();
        point.closed.iter().chain([&point.last]).all(|segment| {
            let now = segments.starting_at(segment.base_offset).first();
            now.is_some_and(|now| Arc::ptr_eq(now, segment))
        })
    }
}

impl LogDirs {
    /// Creates the log of a branch beside its parent. It ends before a batch that holds the branch
    /// point. It is valid only if [`Log::still_has`] the point afterwards. Blocks on disk I/O.
    ///
    /// # Errors
    /// A file cannot be read or written. That alone does not take the log directory offline: the
    /// parent may have deleted the file.
    pub fn stage_branch(
        &self,
        point: &BranchPoint,
        name: &TopicPartition,
    ) -> Result<StagedBranch, Error> {
        let dir = point.last.home.dir.clone();
        let size = point.last.size();
        let tail = point.last.locate(point.end_offset, size)?.map_or(size, |batch| batch.position);
        dir.admit(tail as usize)?;
        let staged = ReplicaDirName::format(name, ReplicaKind::Delete, self.unique());
        let home = Arc::new(Home::new(dir.clone(), staged));
        let path = home.path();
        let made = point.write_files(dir.files(), &path, tail);
        let made = made.map_err(|source| Error::Io { path: path.clone(), source });
        let loaded = made.and_then(|linked_bytes| {
            let known = Known {
                recovery_point: point.recovery_point(),
                log_start_offset: point.log_start_offset,
                cleaned_up_to: point.cleaned_up_to.map(|it| it.min(point.last.base_offset)),
                ..Known::new(name.clone(), point.settings.clone(), self.now_ms())
            };
            let log = load::load(home, known)?;
            if log.size() != point.closed_bytes() + u64::from(tail) {
                let reason = "a batch below the branch point is not valid";
                return Err(Error::corrupt(point.last.home.path(), 0, reason));
            }
            let (log_end_offset, copied_bytes) = (log.log_end_offset(), log.size() - linked_bytes);
            Ok(StagedBranch { log: Some(log), log_end_offset, linked_bytes, copied_bytes })
        });
        loaded.inspect_err(|_| dir.remove_later(path, 0))
    }
}

impl BranchPoint {
    /// Loading checks and indexes the batches from here on.
    fn recovery_point(&self) -> i64 {
        self.closed.get(self.flushed).unwrap_or(&self.last).base_offset
    }

    fn closed_bytes(&self) -> u64 {
        self.closed.iter().map(|segment| u64::from(segment.size())).sum()
    }

    /// Returns the bytes of records that were linked.
    fn write_files(&self, files: &Files, path: &Path, tail: u32) -> io::Result<u64> {
        files.create_dir_all(path)?;
        // The segments are shared as they are, so the data key is too.
        if let Some(key) = self.last.home.key.load_full() {
            let bytes = encryption_metadata::encode(key.newest().wrapped());
            files.write_atomically(path.join(ENCRYPTION_METADATA_FILE), &bytes)?;
        }
        // Falls back to a copy if the file system has no hard links.
        let share = |segment: &Segment, file: SegmentFile| -> io::Result<bool> {
            let (from, to) = (segment.path(file), path.join(file.name(segment.base_offset)));
            match files.hard_link(&from, &to) {
                Ok(()) => Ok(true),
                Err(error) if error.kind() == io::ErrorKind::NotFound => match file {
                    SegmentFile::Log => Err(error),
                    _ => Ok(false),
                },
                Err(_) => {
                    let from = files.open(from, OpenOptions::read())?;
                    copy(files, &from, from.len()?, &to)?.sync_all().map(|()| false)
                }
            }
        };
        let mut linked_bytes = 0;
        for (nth, segment) in self.closed.iter().enumerate() {
            if segment.size() == 0 {
                // An empty segment may span an offset jump.
                let name = SegmentFile::Log.name(segment.base_offset);
                files.open(path.join(name), OpenOptions::create())?;
                continue;
            }
            if share(segment, SegmentFile::Log)? {
                linked_bytes += u64::from(segment.size());
            }
            if nth < self.flushed {
                for file in
                    [SegmentFile::OffsetIndex, SegmentFile::TimeIndex, SegmentFile::TxnIndex]
                {
                    share(segment, file)?;
                }
            }
        }
        for segment in self.closed.iter().chain([&self.last]).take(self.flushed + 1) {
            share(segment, SegmentFile::ProducerSnapshot)?;
        }
        let to = path.join(SegmentFile::Log.name(self.last.base_offset));
        match tail {
            0 => files.open(to, OpenOptions::create())?,
            _ => {
                let len = self.last.home.header_bytes() + u64::from(tail);
                copy(files, &self.last.open_to_read(SegmentFile::Log)?, len, &to)?
            }
        };
        let epochs = self.epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset));
        // This also makes the links durable.
        files
            .write_atomically(path.join(LEADER_EPOCH_CHECKPOINT), &encode_leader_epochs(epochs))?;
        Ok(linked_bytes)
    }
}

impl StagedBranch {
    /// The log directory of the staged log.
    pub fn dir(&self) -> Option<&crate::LogDir> {
        self.log.as_ref().map(Log::dir)
    }

    /// Makes the staged log the log of its topic. Its last records are durable after its first
    /// flush. Blocks on disk I/O.
    ///
    /// # Errors
    /// Files cannot be written, or the topic has another `encryption.key` than its parent.
    pub fn adopt(mut self, topic_id: Uuid, settings: Arc<LogSettings>) -> Result<Log, Error> {
        if let Some(log) = &mut self.log {
            log.check_key(&settings)?;
            let (dir, name) = (log.dir().clone(), log.topic_partition().clone());
            let path = log.path().join(PARTITION_METADATA_FILE);
            let id = partition_metadata::encode(topic_id);
            dir.written(&path, dir.files().write_atomically(&path, &id))?;
            log.topic_id = Some(topic_id);
            log.leave_journal(ALL_SEGMENTS)?;
            log.set_settings(settings);
            // Without this checkpoint, recovery would mistake the gaps of compaction for lost
            // records.
            if let Some(offset) = log.cleaned_up_to() {
                cleaned_up_to::write(&dir, &name, Some(offset), || true)?;
            }
            if log.log_start_offset() > 0 {
                dir.keep_log_starts(&[(name.clone(), log.log_start_offset())])?;
            }
            log.home().rename(&ReplicaDirName::format(&name, ReplicaKind::Current, 0))?;
            log.directory_changed = true;
        }
        self.log.take().ok_or_else(|| Error::Closed { path: Default::default() })
    }
}

impl Drop for StagedBranch {
    fn drop(&mut self) {
        if let Some(log) = &self.log {
            log.home().close();
            log.close_files();
            log.dir().remove_later(log.path(), 0);
        }
    }
}
