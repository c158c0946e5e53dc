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
use crate::log::recovery::Known;
use crate::log::{cleaned_up_to, load};
use crate::{Error, FlushJob, Log, LogDir, LogSettings, OffsetCheckpoint, Stray, TopicPartition};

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
        Self { dir: dir.clone(), topic_id, partition, name, offsets }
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
        Some(Self { dir: dir.clone(), topic_id, partition, name: name.to_owned(), offsets })
    }

    pub fn path(&self) -> PathBuf {
        self.dir.path().join(&self.name)
    }

    pub fn bytes(&self) -> u64 {
        self.offsets.bytes.unsigned_abs()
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
    pub fn flush(&self, of: &TopicPartition, job: &FlushJob) -> Result<Self, Error> {
        job.run_closed()?;
        let offsets = Offsets { recovery_point: job.up_to(), is_clean: true, ..self.offsets };
        let (flushed, path) = (Self::new(&self.dir, of, self.topic_id, offsets), self.path());
        let renamed = self.dir.files().rename(&path, flushed.path());
        renamed.map_err(|source| Error::Io { path, source })?;
        Ok(flushed)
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
        let known = Known {
            // Recovery may change checkpoints, where the old name may be another topic's by now.
            topic_partition: TopicPartition::new(self.topic_id.to_string(), self.partition),
            settings,
            recovery_point: self.offsets.recovery_point,
            log_start_offset: self.offsets.log_start,
            cleaned_up_to: self.offsets.cleaned_up_to,
            clean: self.offsets.is_clean,
            is_replicated,
            now_ms,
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
        let trashed = TrashedLog::new(log.dir(), log.topic_partition(), topic_id, offsets);
        match Self::retire_as(log, &trashed.name) {
            // Only a checkpoint is outdated, and the files must be known to be evicted.
            Err(error) if error.is_for_want_of_space() => Ok(trashed),
            retired => retired.map(|()| trashed),
        }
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
