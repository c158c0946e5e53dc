//! The log directories of a node (`log.dirs`).

pub(crate) mod branch;
pub(crate) mod identity;
pub(crate) mod locked;
pub(crate) mod promote;
pub(crate) mod stray;
pub(crate) mod trashed_log;

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use encryption::{Keyring, Wanted};
use env::{Env, FileCache as _};
use parking_lot::Mutex;
use wire::Uuid;

use crate::dir::encryption::Encryption;
use crate::dir::home::Home;
use crate::dir::open_files::OpenFiles;
use crate::dir::{LogDir, Stop, ballast};
use crate::dirs::identity::Identity;
use crate::dirs::locked::LockedLog;
use crate::dirs::stray::Stray;
use crate::dirs::trashed_log::TrashedLog;
use crate::format::checkpoint::OffsetCheckpoint;
use crate::format::meta_properties::META_PROPERTIES_FILE;
use crate::journal::{self, ALL_SEGMENTS};
use crate::log::known::Known;
use crate::log::{Log, key, load};
use crate::{CLUSTER_METADATA, Error, LogSettings, ReplicaDirName, ReplicaKind, TopicPartition};

/// How the log directories are to be opened.
#[derive(Debug, Clone)]
pub struct LogDirsOptions {
    /// Bytes to keep free on the file system of each directory; `None` for a twentieth of it, at
    /// most 1 GiB.
    pub min_free_bytes: Option<u64>,
    /// The directories; missing ones are created.
    pub dirs: Vec<PathBuf>,
    pub node_id: i32,
    /// The cluster this node is to belong to. `None`: the one that the directories belong to, or a
    /// new one if they are empty.
    pub cluster_id: Option<String>,
    /// About how many files are kept open at most.
    pub open_files_max: usize,
    /// `num.recovery.threads.per.data.dir`: how many logs of a directory are loaded at a time.
    pub recovery_threads_per_dir: usize,
}

/// The log directories of a node, locked for this process.
#[derive(Debug)]
pub struct LogDirs {
    env: Env,
    dirs: Vec<LogDir>,
    cluster_id: String,
    is_new: bool,
    previous_broker_epoch: Option<i64>,
    recovery_threads_per_dir: usize,
    open_files: Arc<OpenFiles>,
    keyring: Keyring,
}

/// Returns the settings of a topic's logs.
pub type SettingsOf = dyn Fn(&TopicPartition) -> Arc<LogSettings> + Send + Sync;

/// Tells whether a partition has replicas on other brokers.
type IsReplicated = dyn Fn(&TopicPartition) -> bool + Send + Sync;

/// What was found in the log directories.
#[derive(Debug, Default)]
pub struct Loaded {
    /// The logs in use, by partition. A move between directories that was interrupted just before
    /// completion leaves two logs of a partition: the longer one comes first.
    pub logs: Vec<LoadedLog>,
    /// The future logs of moves between directories, in the same order.
    pub future: Vec<LoadedLog>,
    /// Replicas that had been set aside in an earlier run.
    pub strays: Vec<Stray>,
    pub trashed: Vec<TrashedLog>,
    /// Replicas that could not be loaded. Their directories stay as they are.
    pub failed: Vec<FailedReplica>,
    /// Replicas whose keys are not available, with all other logs of their partitions.
    pub locked: Vec<LockedLog>,
}

/// A log and its checkpointed high watermark.
#[derive(Debug)]
pub struct LoadedLog {
    pub log: Log,
    /// The checkpointed high watermark, at least the log start offset. If it is above the log end
    /// offset, the log has lost committed records.
    pub high_watermark: i64,
}

/// A replica that could not be loaded.
#[derive(Debug)]
pub struct FailedReplica {
    pub topic_partition: TopicPartition,
    /// The replica directory.
    pub path: PathBuf,
    pub error: Error,
}

impl LogDirs {
    /// Locks the directories, checks that they belong to this node and to one cluster, and gives an
    /// identity to empty ones. Reads and removes the clean shutdown markers, so that a later crash
    /// is detected. Replays the journals.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Identity`], [`Error::NoIdentity`], or a directory that cannot be
    /// read or written. If another directory has the cluster id, such a directory is only offline.
    pub fn open(env: &Env, options: LogDirsOptions) -> Result<Self, Error> {
        Self::open_with_keys(env, options, Keyring::new(env, None))
    }

    /// Like [`open`](Self::open), with the keys of encrypted logs.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_with_keys(
        env: &Env,
        options: LogDirsOptions,
        keyring: Keyring,
    ) -> Result<Self, Error> {
        let open_files = Arc::new(OpenFiles::new(options.open_files_max));
        env.files().register_cache(Arc::<OpenFiles>::downgrade(&open_files));
        options.dirs.iter().for_each(|dir| ballast::release_if_full(env.files(), dir));
        let Identity { cluster_id, is_new, dirs } = identity::establish(env, &options)?;
        let mut previous_broker_epoch = None;
        let dirs = dirs.into_iter().map(|mut found| {
            let clean = if found.lock.is_ok() {
                identity::take_clean_mark(env.files(), &found.path)
            } else {
                Ok(None)
            };
            let clean = clean.unwrap_or_else(|error| {
                found.lock = Err(error);
                None
            });
            let killed = match clean {
                None if found.lock.is_ok() => identity::epoch_of_killed(env.files(), &found.path),
                _ => None,
            };
            previous_broker_epoch = previous_broker_epoch.max(clean.flatten()).max(killed);
            let stop = match (clean, killed) {
                (Some(_), _) => Stop::Clean,
                (None, Some(_)) => Stop::Killed,
                (None, None) => Stop::Crash,
            };
            let files = env.files().clone();
            let encryption =
                Encryption::new(keyring.clone(), env.random().clone(), found.has_encrypted_logs);
            let min_free = options.min_free_bytes;
            let dir = LogDir::new(found, stop, files, open_files.clone(), min_free, encryption);
            // An error has taken the directory offline, and was logged.
            _ = journal::replay::replay(&dir);
            dir
        });
        Ok(Self {
            env: env.clone(),
            dirs: dirs.collect(),
            cluster_id,
            is_new,
            previous_broker_epoch,
            recovery_threads_per_dir: options.recovery_threads_per_dir.max(1),
            open_files,
            keyring,
        })
    }

    /// The directories, in the order of the settings.
    pub fn dirs(&self) -> &[LogDir] {
        &self.dirs
    }

    /// The cluster that the directories belong to.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Whether a directory is on a file system that ignores case in file names.
    pub fn is_any_case_insensitive(&self) -> bool {
        let name = META_PROPERTIES_FILE.to_uppercase();
        self.dirs.iter().any(|dir| dir.files().exists(dir.path().join(&name)).unwrap_or(false))
    }

    /// Whether the directories were all empty, and the cluster id is new.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The broker epoch before the last shutdown. `None` if that may have lost records in some
    /// directory, or when logs have turned out to be corrupt since.
    pub fn previous_broker_epoch(&self) -> Option<i64> {
        let clean = self.dirs.iter().all(LogDir::has_all_records);
        self.previous_broker_epoch.filter(|_| clean)
    }

    /// About how many files are open.
    pub fn open_files(&self) -> usize {
        self.open_files.len()
    }

    /// Closes files that were not used since the last call: for a timer, about every minute.
    pub fn close_unused_files(&self) {
        self.open_files.close_unused();
    }

    /// Loads all replicas but that of the metadata log, several at a time.
    ///
    /// A directory that fails meanwhile is offline, and its replicas are in [`Loaded::failed`].
    pub async fn load(&self, settings_of: Arc<SettingsOf>) -> Loaded {
        self.load_replicas(settings_of, Arc::new(|_| false)).await
    }

    /// As [`load`](Self::load), for logs of which some have other replicas.
    pub async fn load_replicas(
        &self,
        settings_of: Arc<SettingsOf>,
        is_replicated: Arc<IsReplicated>,
    ) -> Loaded {
        let mut workers = Vec::new();
        for dir in &self.dirs {
            let work = match self.plan(dir, &settings_of, &is_replicated) {
                Ok(work) => Arc::new(Mutex::new(work)),
                // The directory is offline by now, and the error was logged.
                Err(_) => continue,
            };
            for _ in 0..self.recovery_threads_per_dir {
                let work = work.clone();
                workers.push(self.env.blocking(move || load_all(&work)));
            }
        }
        let mut loaded = Loaded::default();
        for worker in workers {
            loaded.extend(worker.await);
        }
        if !loaded.locked.is_empty() {
            Box::pin(self.load_encrypted(&mut loaded)).await;
        }
        loaded.sort();
        loaded
    }

    fn plan(
        &self,
        dir: &LogDir,
        settings_of: &Arc<SettingsOf>,
        is_replicated: &Arc<IsReplicated>,
    ) -> Result<Work, Error> {
        let entries = dir.checked(dir.path(), dir.files().read_dir(dir.path()))?;
        // Partitions of a topic follow each other, and share its name.
        let mut topic: Arc<str> = Arc::default();
        let names = entries.into_iter().filter(|entry| entry.is_dir).filter_map(|entry| {
            let mut name = ReplicaDirName::parse(&entry.name)?;
            if name.topic_partition.topic != topic {
                topic = Arc::clone(&name.topic_partition.topic);
            }
            name.topic_partition.topic = Arc::clone(&topic);
            let is_metadata = &*name.topic_partition.topic == CLUSTER_METADATA;
            (!is_metadata).then_some((entry.name, name))
        });
        let names: VecDeque<_> = names.collect();
        let of_kind = |kind| {
            let names = names.iter().filter(move |(_, name)| name.kind == kind);
            names.map(|(_, name)| &name.topic_partition)
        };
        let future: HashSet<_> = of_kind(ReplicaKind::Future).collect();
        let current = of_kind(ReplicaKind::Current).filter(|name| future.contains(name));
        Ok(Work {
            dir: dir.clone(),
            current: current.cloned().collect(),
            names,
            recovery_points: dir.read_offsets(OffsetCheckpoint::RecoveryPoint)?,
            log_start_offsets: dir.read_offsets(OffsetCheckpoint::LogStartOffset)?,
            high_watermarks: dir.read_offsets(OffsetCheckpoint::HighWatermark)?,
            cleaned_up_to: dir.read_offsets(OffsetCheckpoint::CleanerOffset)?,
            settings_of: settings_of.clone(),
            is_replicated: is_replicated.clone(),
            now_ms: self.now_ms(),
        })
    }

    /// Opens or creates a single log: the metadata log, which is needed before all others. It is
    /// recovered from its recovery point even after a clean shutdown. Blocks on disk I/O.
    ///
    /// # Errors
    /// The log cannot be read or written.
    pub fn open_log(
        &self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        let log = self.open_or_make(dir, topic_partition, settings)?;
        // The metadata log does not count for replica placement.
        log.home().count(false);
        Ok(log)
    }

    fn open_or_make(
        &self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        let name = topic_partition.to_string();
        let path = dir.path().join(&name);
        if !dir.checked(&path, dir.files().exists(&path))? {
            return self.make(dir, topic_partition, ReplicaKind::Current, None, settings);
        }
        let of = |checkpoint| -> Result<i64, Error> {
            Ok(dir.read_offsets(checkpoint)?.get(topic_partition).copied().unwrap_or(0))
        };
        let known = Known {
            recovery_point: of(OffsetCheckpoint::RecoveryPoint)?,
            log_start_offset: of(OffsetCheckpoint::LogStartOffset)?,
            ..Known::new(topic_partition.clone(), settings, self.now_ms())
        };
        load::load(Arc::new(Home::new(dir.clone(), name)), known)
    }

    /// Chooses the directory for a new replica: the online directory accepted by `admits` with the
    /// fewest replicas, future replicas included. If `admits` accepts none, any online directory
    /// qualifies. Nearly full directories come last.
    pub fn place(&self, admits: impl Fn(&LogDir) -> bool) -> Option<&LogDir> {
        let online = || self.dirs.iter().filter(|dir| !dir.is_offline());
        let burden = |dir: &&LogDir| (dir.admit(0).is_err(), dir.replicas());
        online()
            .filter(|dir| admits(dir))
            .min_by_key(burden)
            .or_else(|| online().min_by_key(burden))
    }

    /// Creates an empty log in `dir`. It is durable after its first flush, which is best begun at
    /// once, in the background.
    ///
    /// # Errors
    /// [`Error::Exists`], [`Error::NoKey`] unless the keyring has its key, or files cannot be
    /// created.
    pub fn create(
        &self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
        topic_id: Uuid,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        self.make(dir, topic_partition, ReplicaKind::Current, Some(topic_id), settings)
    }

    /// Creates an empty future log in `dir`, to replace the current log in another directory.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// As [`create`](Self::create).
    pub fn create_future(
        &self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
        topic_id: Uuid,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        // Checkpoint entries of an earlier replica do not apply to this one.
        dir.forget(topic_partition)?;
        self.make(dir, topic_partition, ReplicaKind::Future, Some(topic_id), settings)
    }

    fn make(
        &self,
        dir: &LogDir,
        topic_partition: &TopicPartition,
        kind: ReplicaKind,
        topic_id: Option<Uuid>,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        dir.check_online()?;
        let name = ReplicaDirName::format(topic_partition, kind, self.unique());
        let path = dir.path().join(&name);
        if dir.checked(&path, dir.files().exists(&path))? {
            return Err(Error::Exists { path });
        }
        if let Some(name) = &settings.encryption_key {
            key::in_keyring(dir, &path, Wanted::AnyOf(name.clone()))?;
        }
        let made = self.fill(dir, name, topic_partition, topic_id, settings);
        let passes = |it: &Error| it.is_for_want_of_space() || matches!(it, Error::NoKey { .. });
        if made.as_ref().is_err_and(passes) {
            // A partially created replica would block a retry.
            let _ = dir.files().remove_dir_all(&path);
        }
        made
    }

    /// Creates a replica directory and its initial files.
    fn fill(
        &self,
        dir: &LogDir,
        name: String,
        topic_partition: &TopicPartition,
        topic_id: Option<Uuid>,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        let path = dir.path().join(&name);
        dir.written(&path, dir.files().create_dir_all(&path))?;
        let known =
            Known { clean: true, ..Known::new(topic_partition.clone(), settings, self.now_ms()) };
        let mut log = load::load(Arc::new(Home::new(dir.clone(), name)), known)?;
        let segment = log.active_segment();
        segment.create_files()?;
        segment.close_files();
        if let Some(topic_id) = topic_id {
            log.assign_topic_id(topic_id)?;
        }
        log.directory_changed = true;
        Ok(log)
    }

    /// Takes a replica out of use; it is removed after `file.delete.delay.ms`. Readers see
    /// [`Error::Closed`].
    ///
    /// # Errors
    /// Its directory cannot be renamed.
    pub fn delete(&self, log: &Log) -> Result<(), Error> {
        let delay_ms = log.settings().file_delete_delay_ms;
        self.retire(log, ReplicaKind::Delete)?;
        let due_ms = self.now_ms().saturating_add(delay_ms);
        log.dir().remove_later(log.path(), due_ms);
        Ok(())
    }

    /// Closes a replica that the metadata does not assign to this broker. It is kept for inspection
    /// as a `-stray` directory.
    ///
    /// # Errors
    /// Its directory cannot be renamed.
    pub fn set_aside(&self, log: &Log) -> Result<(), Error> {
        // A replay does not look for strays.
        log.leave_journal(ALL_SEGMENTS)?;
        self.retire(log, ReplicaKind::Stray)
    }

    fn retire(&self, log: &Log, kind: ReplicaKind) -> Result<(), Error> {
        Self::retire_as(log, &ReplicaDirName::format(log.topic_partition(), kind, self.unique()))
    }

    fn retire_as(log: &Log, name: &str) -> Result<(), Error> {
        log.home().close();
        log.home().count(false);
        log.close_files();
        log.home().rename(name)?;
        if log.log_start_offset() != 0 {
            log.dir().forget_log_start(log.topic_partition())?;
        }
        log.cleaned_up_to.forget(log.dir(), log.topic_partition())
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.env.clock().wall_ms()
    }

    fn unique(&self) -> u128 {
        u128::from_be_bytes(self.env.random().uuid())
    }
}

/// The replicas of one directory that are to be loaded.
struct Work {
    dir: LogDir,
    names: VecDeque<(String, ReplicaDirName)>,
    /// The partitions that have both a current and a future log here.
    current: HashSet<TopicPartition>,
    recovery_points: HashMap<TopicPartition, i64>,
    log_start_offsets: HashMap<TopicPartition, i64>,
    high_watermarks: HashMap<TopicPartition, i64>,
    cleaned_up_to: HashMap<TopicPartition, i64>,
    settings_of: Arc<SettingsOf>,
    is_replicated: Arc<IsReplicated>,
    now_ms: i64,
}

impl Work {
    fn next(&mut self) -> Option<Found> {
        let (name, ReplicaDirName { topic_partition, kind }) = self.names.pop_front()?;
        let of = |offsets: &HashMap<TopicPartition, i64>| offsets.get(&topic_partition).copied();
        // This directory's checkpoints describe the current log, or else the future log.
        let is_meant = kind == ReplicaKind::Current || !self.current.contains(&topic_partition);
        let (recovery_point, log_start_offset, high_watermark) = if is_meant {
            (
                of(&self.recovery_points).unwrap_or(0),
                of(&self.log_start_offsets).unwrap_or(0),
                of(&self.high_watermarks).unwrap_or(0),
            )
        } else {
            (0, 0, 0)
        };
        let is_current = kind == ReplicaKind::Current;
        let known = Known {
            settings: (self.settings_of)(&topic_partition),
            cleaned_up_to: of(&self.cleaned_up_to).filter(|_| is_current),
            is_replicated: is_current && (self.is_replicated)(&topic_partition),
            topic_partition,
            recovery_point,
            log_start_offset,
            high_watermark,
            clean: self.dir.was_clean(),
            was_killed: self.dir.was_killed(),
            is_replica: is_current,
            now_ms: self.now_ms,
        };
        Some(Found { dir: self.dir.clone(), name, kind, known })
    }
}

/// Loads until nothing is left to do.
fn load_all(work: &Mutex<Work>) -> Loaded {
    let mut loaded = Loaded::default();
    let next = || work.lock().next();
    std::iter::from_fn(next).for_each(|found| found.load(&mut loaded));
    loaded
}

/// A replica directory and its checkpointed offsets.
#[derive(Clone, Debug)]
struct Found {
    dir: LogDir,
    name: String,
    kind: ReplicaKind,
    known: Known,
}

impl Found {
    fn load(self, loaded: &mut Loaded) {
        let Self { dir, name, known, .. } = &self;
        let path = dir.path().join(name);
        if let Some(trashed) = TrashedLog::at(dir, &path) {
            return loaded.trashed.push(trashed);
        }
        if let Some(segment) = crate::TrashedSegment::at(&path) {
            return dir.trash_put(segment.item(dir));
        }
        let into = match self.kind {
            ReplicaKind::Delete => return dir.remove_later(path, i64::MIN),
            ReplicaKind::Stray => return loaded.strays.push(Stray::new(self.dir, self.name)),
            ReplicaKind::Current => &mut loaded.logs,
            ReplicaKind::Future => &mut loaded.future,
        };
        let home = Arc::new(Home::new(dir.clone(), name.as_str()));
        match dir.check_online().and_then(|()| load::load(home, known.clone())) {
            Ok(log) => {
                let high_watermark = known.high_watermark.max(log.log_start_offset());
                if known.is_replicated && high_watermark > log.log_end_offset() {
                    dir.records_are_lost();
                }
                into.push(LoadedLog { log, high_watermark });
            }
            Err(Error::NoKey { wanted, reason, .. }) => {
                loaded.locked.push(LockedLog::new(self, wanted.map(|wanted| *wanted), reason));
            }
            Err(error) => {
                let topic_partition = known.topic_partition.clone();
                tracing::error!("cannot load the log of {topic_partition}: {error}");
                dir.keep_start_of_unserved(&topic_partition, known.log_start_offset);
                loaded.failed.push(FailedReplica { topic_partition, path, error });
            }
        }
    }
}

impl Loaded {
    fn sort(&mut self) {
        let order = |log: &LoadedLog| {
            (log.log.topic_partition().clone(), Reverse(log.log.log_end_offset()))
        };
        self.logs.sort_by_cached_key(order);
        self.future.sort_by_cached_key(order);
    }

    fn extend(&mut self, other: Self) {
        self.logs.extend(other.logs);
        self.future.extend(other.future);
        self.strays.extend(other.strays);
        self.trashed.extend(other.trashed);
        self.failed.extend(other.failed);
        self.locked.extend(other.locked);
    }
}
