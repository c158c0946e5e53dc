//! Logs that wait for their keys. Nothing reads or changes their segments, and the checkpoints keep
//! their offsets.

use std::collections::{BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use encryption::{Keyring, Wanted};
use parking_lot::Mutex;
use wire::Uuid;

use super::{Found, Loaded, LoadedLog, LogDirs};
use crate::dir::encryption::Checkpointed;
use crate::log::known::Known;
use crate::{Error, Log, LogDir, LogSettings, ReplicaDirName, ReplicaKind, Stray, TopicPartition};

/// A log that cannot be opened because its key is unavailable.
#[derive(Clone, Debug)]
pub struct LockedLog {
    found: Found,
    /// The data key that the log needs, if that is known.
    pub wanted: Option<Wanted>,
    /// Whether the log stays locked until a restart.
    pub is_final: bool,
    /// Why the log is locked.
    pub reason: String,
}

impl LockedLog {
    pub(super) fn new(found: Found, wanted: Option<Wanted>, reason: String) -> Self {
        let Found { known, .. } = &found;
        let checkpointed = Checkpointed {
            recovery_point: known.recovery_point,
            log_start_offset: known.log_start_offset,
            high_watermark: known.high_watermark,
            is_clean: known.clean,
        };
        let mut locked = found.dir.encryption().locked();
        // The checkpoints describe the current log, or else the future log.
        if found.kind == ReplicaKind::Current || !locked.contains_key(&known.topic_partition) {
            locked.insert(known.topic_partition.clone(), checkpointed);
        }
        drop(locked);
        Self { found, is_final: wanted.is_none(), wanted, reason }
    }

    /// Closes a log until its key is available again. Blocks on disk I/O.
    pub fn of(log: &mut Log, high_watermark: i64, now_ms: i64, reason: String) -> Self {
        let clean = log.close(now_ms).is_ok();
        log.home().close();
        log.close_files();
        let name = log.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let kind = ReplicaDirName::parse(&name).map_or(ReplicaKind::Current, |name| name.kind);
        let known = Known {
            topic_partition: log.topic_partition().clone(),
            settings: Arc::clone(log.settings()),
            recovery_point: log.recovery_point(),
            log_start_offset: log.log_start_offset(),
            cleaned_up_to: log.cleaned_up_to(),
            high_watermark,
            clean,
            was_killed: false,
            is_replica: kind == ReplicaKind::Current,
            is_replicated: log.is_incomplete(),
            now_ms,
        };
        let found = Found { dir: log.dir().clone(), name, kind, known };
        let wanted = log.data_key().map(|key| Wanted::Wrapped(key.wrapped().clone()));
        Self { is_final: false, ..Self::new(found, wanted, reason) }
    }

    pub fn topic_partition(&self) -> &TopicPartition {
        &self.found.known.topic_partition
    }

    /// The topic ID; `None` if the directory does not record it.
    pub fn topic_id(&self) -> Option<Uuid> {
        Stray::new(self.dir().clone(), self.found.name.clone()).topic_id()
    }

    pub fn dir(&self) -> &LogDir {
        &self.found.dir
    }

    /// The replica directory.
    pub fn path(&self) -> PathBuf {
        self.dir().path().join(&self.found.name)
    }

    /// Sets the settings that the log will be loaded with.
    pub fn set_settings(&mut self, settings: Arc<LogSettings>) {
        self.found.known.settings = settings;
    }

    /// Stops preserving the log's offsets, once the checkpoint writer knows the loaded log.
    pub fn release(&self) {
        self.dir().encryption().locked().remove(self.topic_partition());
    }
}

impl LogDirs {
    /// The data keys of the logs here.
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Fetches the keys of the locked logs, and loads those logs, several at a time.
    pub(super) async fn load_encrypted(&self, loaded: &mut Loaded) {
        let wanted: BTreeSet<Wanted> =
            loaded.locked.iter().filter_map(|locked| locked.wanted.clone()).collect();
        self.keyring.fetch_all(&wanted).await;
        let left = std::mem::take(&mut loaded.locked);
        left.iter().for_each(LockedLog::release);
        let count = (self.dirs.len() * self.recovery_threads_per_dir).min(left.len());
        let left = Arc::new(Mutex::new(left));
        let worker = |_| {
            let left = Arc::clone(&left);
            self.env.blocking(move || {
                let mut loaded = Loaded::default();
                let next = || left.lock().pop();
                std::iter::from_fn(next).for_each(|locked| locked.found.load(&mut loaded));
                loaded
            })
        };
        for worker in (0..count).map(worker).collect::<Vec<_>>() {
            loaded.extend(worker.await);
        }
        let (mut all, now_ms) = (std::mem::take(loaded), self.now_ms());
        let finish = move || {
            lock_siblings(&mut all, now_ms);
            all
        };
        *loaded = self.env.blocking(finish).await;
    }

    /// Tries again to load the locked logs of one partition. Blocks on disk I/O.
    pub fn unlock(&self, logs: &[LockedLog]) -> Loaded {
        let (mut loaded, now_ms) = (Loaded::default(), self.now_ms());
        for mut found in logs.iter().map(|locked| locked.found.clone()) {
            found.known.now_ms = now_ms;
            found.load(&mut loaded);
        }
        lock_siblings(&mut loaded, now_ms);
        loaded.sort();
        loaded
    }

    /// As [`delete`](Self::delete), or with [`ReplicaKind::Stray`] as
    /// [`set_aside`](Self::set_aside).
    ///
    /// # Errors
    /// Its directory cannot be renamed.
    pub fn retire_locked(&self, locked: &LockedLog, kind: ReplicaKind) -> Result<(), Error> {
        let (dir, name, from) = (locked.dir(), locked.topic_partition(), locked.path());
        let to = dir.path().join(ReplicaDirName::format(name, kind, self.unique()));
        dir.checked(&from, dir.files().rename(&from, &to))?;
        dir.sync()?;
        locked.release();
        if kind == ReplicaKind::Delete {
            let delay_ms = locked.found.known.settings.file_delete_delay_ms;
            dir.remove_later(to, self.now_ms().saturating_add(delay_ms));
        }
        dir.forget_log_start(name)?;
        crate::log::cleaned_up_to::write(dir, name, None, || true)
    }
}

/// Which log of a partition counts can be decided only when all of them are open.
fn lock_siblings(loaded: &mut Loaded, now_ms: i64) {
    let names: HashSet<_> = loaded.locked.iter().map(|it| it.topic_partition().clone()).collect();
    let is_sibling = |it: &mut LoadedLog| names.contains(it.log.topic_partition());
    let siblings = loaded.logs.extract_if(.., is_sibling);
    for mut sibling in siblings.chain(loaded.future.extract_if(.., is_sibling)) {
        let reason = "another log of the partition waits for its key".to_owned();
        loaded.locked.push(LockedLog::of(&mut sibling.log, sibling.high_watermark, now_ms, reason));
    }
}
