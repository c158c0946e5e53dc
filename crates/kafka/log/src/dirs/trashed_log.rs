//! The replica directory of a deleted topic, kept for a restore.
//!
//! It is named `TOPIC-PARTITION.trash_ID_OFFSETS-delete`, so Apache Kafka and older releases remove
//! it. The name has all that the checkpoints knew of the log. So a deletion is one atomic rename, which
//! needs neither a flush nor disk space, and a start opens no file of the trash. A restore recovers the
//! log as after a crash, unless it was flushed in the meantime.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use encryption::WrappedKey;
use wire::Uuid;

use super::LogDirs;
use crate::dir::home::Home;
use crate::format::encryption_metadata::{self, ENCRYPTION_METADATA_FILE};
use crate::log::known::Known;
use crate::log::{cleaned_up_to, load};
use crate::names::{ReplicaDirName, ReplicaKind};
use crate::{
    CleanupSettings, Error, FlushJob, Log, LogDir, LogSettings, OffsetCheckpoint, SegmentFileStage,
    Stray, TopicPartition, TrashItem, TrashKind,
};

const MARK: &str = "trash_";
const SUFFIX: &str = "-delete";
/// The rest of a name has at most 170 of its 255 bytes.
const TOPIC_CHARS_MAX: usize = 80;

#[derive(Clone, Debug)]
pub struct TrashedLog {
    pub dir: LogDir,
    pub topic_id: Uuid,
    pub partition: i32,
    name: String,
    offsets: Offsets,
    /// The time from which retention counts the age of the first segment. Unknown after a start.
    first_segment_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Offsets {
    log_start: i64,
    recovery_point: i64,
    high_watermark: i64,
    cleaned_up_to: Option<i64>,
    /// `None` if the log may have lost records before its deletion.
    log_end: Option<i64>,
    bytes: i64,
    /// Whether the files are as after a clean shutdown.
    is_clean: bool,
}

impl TrashedLog {
    fn new(dir: &LogDir, of: &TopicPartition, topic_id: Uuid, offsets: Offsets) -> Self {
        let known =
            [offsets.log_start, offsets.recovery_point, offsets.high_watermark, offsets.bytes];
        let numbers = known.map(Some).into_iter().chain([offsets.cleaned_up_to, offsets.log_end]);
        let numbers = numbers.chain(offsets.is_clean.then_some(Some(1)));
        let numbers: Vec<String> =
            numbers.map(|it| it.map(|it| format!("{:x}", it.max(0))).unwrap_or_default()).collect();
        let topic: String = of.topic.chars().take(TOPIC_CHARS_MAX).collect();
        let (partition, id) = (of.partition, u128::from_be_bytes(topic_id.0));
        let name = format!("{topic}-{partition}.{MARK}{id:032x}_{}{SUFFIX}", numbers.join("_"));
        Self { dir: dir.clone(), topic_id, partition, name, offsets, first_segment_ms: None }
    }

    /// `None` unless `path` has the name of a trashed log.
    pub fn at(dir: &LogDir, path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?;
        let (replica, rest) = name.strip_suffix(SUFFIX)?.rsplit_once('.')?;
        let mut words = rest.strip_prefix(MARK)?.split('_');
        let topic_id = Uuid(u128::from_str_radix(words.next()?, 16).ok()?.to_be_bytes());
        let mut number = || i64::from_str_radix(words.next()?, 16).ok();
        let offsets = Offsets {
            log_start: number()?,
            recovery_point: number()?,
            high_watermark: number()?,
            bytes: number()?,
            cleaned_up_to: number(),
            log_end: number(),
            is_clean: number() == Some(1),
        };
        let partition = replica.rsplit_once('-')?.1.parse().ok()?;
        let name = name.to_owned();
        Some(Self { dir: dir.clone(), topic_id, partition, name, offsets, first_segment_ms: None })
    }

    pub fn path(&self) -> PathBuf {
        self.dir.path().join(&self.name)
    }

    pub fn bytes(&self) -> u64 {
        self.offsets.bytes.unsigned_abs()
    }

    /// The item with which its log directory may evict it.
    pub fn item(&self, deleted_ms: i64, is_routine: bool) -> TrashItem {
        TrashItem {
            path: self.path(),
            topic_id: self.topic_id,
            deleted_ms,
            bytes: self.bytes(),
            kind: TrashKind::Log { is_routine, first_segment_ms: self.first_segment_ms },
        }
    }

    pub fn high_watermark(&self) -> i64 {
        self.offsets.high_watermark
    }

    /// Whether the recovered `log` provably has all that the replica had at the deletion.
    pub fn is_intact(&self, log: &Log) -> bool {
        self.offsets.log_end == Some(log.log_end_offset())
            && self.offsets.log_start == log.log_start_offset()
            && !log.is_incomplete()
    }

    /// Runs the job of [`Log::close_later`], and records that in the name.
    /// It must not be evictable meanwhile. Blocks on disk I/O.
    ///
    /// # Errors
    /// Files cannot be written. A restore then scans the log.
    pub fn flush(&mut self, of: &TopicPartition, job: &FlushJob) -> Result<(), Error> {
        job.run_closed()?;
        self.rename(of, Offsets { recovery_point: job.up_to(), is_clean: true, ..self.offsets })
    }

    fn rename(&mut self, of: &TopicPartition, offsets: Offsets) -> Result<(), Error> {
        let renamed = Self::new(&self.dir, of, self.topic_id, offsets);
        let path = self.path();
        self.dir
            .files()
            .rename(&path, renamed.path())
            .map_err(|source| Error::Io { path, source })?;
        *self = Self { first_segment_ms: self.first_segment_ms, ..renamed };
        Ok(())
    }

    /// Removes the segments of the loaded `log` that are older than `retention.ms`.
    /// It must not be evictable meanwhile. Blocks on disk I/O.
    ///
    /// # Errors
    /// Files cannot be read or written. The copy stays restorable.
    pub fn expire(
        &mut self,
        log: Log,
        of: &TopicPartition,
        cleanup: &CleanupSettings,
        now_ms: i64,
    ) -> Result<(), Error> {
        // The age of a segment says nothing about missing records after it.
        if log.is_incomplete() {
            self.first_segment_ms = Some(i64::MAX);
            return Ok(());
        }
        let rest = log.unexpired(cleanup, now_ms)?;
        if rest.bytes < log.size() {
            // The new log start comes first, or a crash would make the removal look like a loss.
            let offsets = Offsets {
                log_start: rest.start_offset,
                bytes: rest.bytes as i64,
                recovery_point: log.recovery_point(),
                is_clean: false,
                ..self.offsets
            };
            let renamed = Self::new(&self.dir, of, self.topic_id, offsets);
            log.home().rename(&renamed.name)?;
            *self = renamed;
            self.dir.sync()?;
            self.remove_below(log, of, rest.start_offset, now_ms)?;
        }
        self.first_segment_ms = Some(rest.first_segment_ms);
        Ok(())
    }

    fn remove_below(
        &mut self,
        mut log: Log,
        of: &TopicPartition,
        offset: i64,
        now_ms: i64,
    ) -> Result<(), Error> {
        if offset == log.log_end_offset() {
            log.roll(now_ms)?;
        }
        log.advance_log_start_offset(offset)?;
        let only_below_start = CleanupSettings { delete: false, ..CleanupSettings::default() };
        log.delete_old_segments(&only_below_start, offset, now_ms)?;
        // No reader has them open, and their names will not outlast the next rename.
        let (files, path) = (self.dir.files(), self.path());
        for entry in self.dir.checked(&path, files.read_dir(&path))? {
            if entry.name.ends_with(SegmentFileStage::Deleted.suffix()) {
                self.dir.checked(&path, crate::dir::remove(files, &path.join(&entry.name)))?;
            }
        }
        log.close_later(now_ms).map_or(Ok(()), |job| self.flush(of, &job))
    }

    /// The data key of an encrypted log. Blocks on disk I/O.
    pub fn wrapped_key(&self) -> Option<WrappedKey> {
        let bytes = self.dir.files().read(self.path().join(ENCRYPTION_METADATA_FILE)).ok()?;
        encryption_metadata::decode(&bytes).ok()
    }

    /// Stores the same data key in a newer wrapping. Blocks on disk I/O.
    ///
    /// # Errors
    /// The file cannot be written, as after an eviction.
    pub fn rewrap(&self, key: &WrappedKey) -> Result<(), Error> {
        let path = self.path().join(ENCRYPTION_METADATA_FILE);
        let written = self.dir.files().write_atomically(&path, &encryption_metadata::encode(key));
        written.map_err(|source| Error::Io { path, source })
    }

    /// Recovers the log in place. It must not be evictable meanwhile. Blocks on disk I/O.
    ///
    /// # Errors
    /// [`Error::NoKey`], or the log cannot be read.
    pub fn load(
        &self,
        settings: Arc<LogSettings>,
        is_replicated: bool,
        now_ms: i64,
    ) -> Result<Log, Error> {
        self.dir.check_online()?;
        // An operator may have removed it, which is not a disk failure.
        let path = self.path();
        self.dir.files().metadata(&path).map_err(|source| Error::Io { path, source })?;
        // Recovery may change checkpoints, where the old name may be another topic's by now.
        let name = TopicPartition::new(self.topic_id.to_string(), self.partition);
        let known = Known {
            recovery_point: self.offsets.recovery_point,
            log_start_offset: self.offsets.log_start,
            cleaned_up_to: self.offsets.cleaned_up_to,
            clean: self.offsets.is_clean,
            is_replica: true,
            is_replicated,
            ..Known::new(name, settings, now_ms)
        };
        let log = load::load(Arc::new(Home::new(self.dir.clone(), self.name.as_str())), known)?;
        log.close_files();
        Ok(log)
    }

    /// Makes the loaded `log` the replica `name`. Blocks on disk I/O.
    ///
    /// # Errors
    /// Files cannot be written. The directory then stays in the trash.
    pub fn restore(&self, mut log: Log, name: &TopicPartition) -> Result<Log, Error> {
        let (dir, path) = (&self.dir, self.dir.path().join(name.to_string()));
        dir.check_online()?;
        if dir.checked(&path, dir.files().exists(&path))? {
            return Err(Error::Exists { path });
        }
        if log.topic_id().is_none() {
            log.assign_topic_id(self.topic_id)?;
        }
        // Without these, crash recovery would take the gaps of compaction for lost records, and
        // deleted records would reappear.
        if let Some(offset) = log.cleaned_up_to() {
            cleaned_up_to::write(dir, name, Some(offset), || true)?;
        }
        if log.log_start_offset() > 0 {
            dir.keep_log_starts(&[(name.clone(), log.log_start_offset())])?;
        }
        log.home().rename(&name.to_string())?;
        if self.offsets.is_clean {
            // A power loss must not bring that name back for a log with new records.
            dir.sync()?;
        }
        log.topic_partition = name.clone();
        log.directory_changed = true;
        Ok(log)
    }
}

impl LogDirs {
    /// As [`delete`](Self::delete), but keeps the files. `is_whole` says that the log has lost no
    /// records which the controller expects in it.
    ///
    /// # Errors
    /// Its directory cannot be renamed.
    pub fn trash(
        &self,
        log: &Log,
        topic_id: Uuid,
        high_watermark: i64,
        is_whole: bool,
    ) -> Result<TrashedLog, Error> {
        let offsets = Offsets {
            log_start: log.log_start_offset(),
            recovery_point: log.recovery_point(),
            high_watermark,
            cleaned_up_to: log.cleaned_up_to(),
            log_end: is_whole.then(|| log.log_end_offset()),
            bytes: log.size() as i64,
            is_clean: false,
        };
        let mut trashed = TrashedLog::new(log.dir(), log.topic_partition(), topic_id, offsets);
        trashed.first_segment_ms = log.known_first_segment_ms();
        match Self::retire_as(log, &trashed.name) {
            // Only a checkpoint is outdated, and the files must be known to be evicted.
            Err(error) if error.is_for_want_of_space() => Ok(trashed),
            retired => retired.map(|()| trashed),
        }
    }

    /// The current replicas in the directories that are online, with their topic IDs. Reads a file of
    /// each. Blocks on disk I/O.
    pub fn replicas_on_disk(&self) -> Vec<(TopicPartition, Uuid)> {
        let mut found = Vec::new();
        for dir in self.dirs().iter().filter(|dir| !dir.is_offline()) {
            // Loading the logs reports a directory that cannot be read.
            for entry in dir.files().read_dir(dir.path()).unwrap_or_default() {
                if let Some(name) = ReplicaDirName::parse(&entry.name)
                    && name.kind == ReplicaKind::Current
                    && let Some(id) = Stray::new(dir.clone(), entry.name).topic_id()
                {
                    found.push((name.topic_partition, id));
                }
            }
        }
        found
    }

    /// Moves the directories of these replicas to the trash, if they have these topic IDs. Their logs
    /// must not be open. Blocks on disk I/O.
    pub fn trash_unloaded(&self, replicas: &[(TopicPartition, Uuid)]) -> Vec<TrashedLog> {
        let mut trashed = Vec::new();
        for dir in self.dirs().iter().filter(|dir| !dir.is_offline()) {
            let id_of =
                |name: &TopicPartition| Stray::new(dir.clone(), name.to_string()).topic_id();
            let here: Vec<_> = replicas.iter().filter(|it| id_of(&it.0) == Some(it.1)).collect();
            if !here.is_empty()
                && let Err(error) = trash_in(dir, &here, &mut trashed)
            {
                tracing::error!("cannot move a replica to the trash: {error}");
            }
        }
        trashed
    }
}

fn trash_in(
    dir: &LogDir,
    replicas: &[&(TopicPartition, Uuid)],
    trashed: &mut Vec<TrashedLog>,
) -> Result<(), Error> {
    let starts = dir.read_offsets(OffsetCheckpoint::LogStartOffset)?;
    let recovery_points = dir.read_offsets(OffsetCheckpoint::RecoveryPoint)?;
    let high_watermarks = dir.read_offsets(OffsetCheckpoint::HighWatermark)?;
    let cleaned = dir.read_offsets(OffsetCheckpoint::CleanerOffset)?;
    for (name, topic_id) in replicas {
        let (files, from) = (dir.files(), dir.path().join(name.to_string()));
        let entries = dir.checked(&from, files.read_dir(&from))?;
        let sizes = entries.iter().filter_map(|it| files.metadata(from.join(&it.name)).ok());
        let offsets = Offsets {
            log_start: starts.get(name).copied().unwrap_or(0),
            recovery_point: recovery_points.get(name).copied().unwrap_or(0),
            high_watermark: high_watermarks.get(name).copied().unwrap_or(0),
            cleaned_up_to: cleaned.get(name).copied(),
            log_end: None,
            bytes: sizes.map(|it| it.len as i64).sum(),
            is_clean: false,
        };
        let log = TrashedLog::new(dir, name, *topic_id, offsets);
        dir.written(&from, files.rename(&from, log.path()))?;
        trashed.push(log);
        if offsets.log_start > 0 {
            dir.forget_log_start(name)?;
        }
        if offsets.cleaned_up_to.is_some() {
            cleaned_up_to::write(dir, name, None, || true)?;
        }
    }
    Ok(())
}
