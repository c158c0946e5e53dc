//! The encryption state of a log directory.
//!
//! **Invariant:** `meta.properties` says that there are encrypted logs before the first one has a
//! record, and until the last one is gone.

use std::collections::BTreeMap;

use encryption::Keyring;
use env::Random;
use parking_lot::{Mutex, MutexGuard};

use crate::format::checkpoint::OffsetCheckpoint;
use crate::format::encryption_metadata::ENCRYPTION_METADATA_FILE;
use crate::format::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use crate::{Error, LogDir, ReplicaDirName, ReplicaKind, TopicPartition};

pub(crate) struct Encryption {
    pub(crate) keyring: Keyring,
    pub(crate) random: Random,
    /// Whether `meta.properties` has the mark. Held while that changes.
    is_marked: Mutex<bool>,
    locked: Mutex<BTreeMap<TopicPartition, Checkpointed>>,
}

/// The checkpoint entries to preserve for a log that waits for its key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Checkpointed {
    pub(crate) recovery_point: i64,
    pub(crate) log_start_offset: i64,
    pub(crate) high_watermark: i64,
    /// Whether the log was closed cleanly.
    pub(crate) is_clean: bool,
}

impl Checkpointed {
    pub(super) fn offset(&self, checkpoint: OffsetCheckpoint) -> Option<i64> {
        match checkpoint {
            OffsetCheckpoint::RecoveryPoint => Some(self.recovery_point),
            OffsetCheckpoint::LogStartOffset => Some(self.log_start_offset),
            OffsetCheckpoint::HighWatermark => Some(self.high_watermark),
            // This checkpoint is updated per entry, so its entries are preserved anyway.
            OffsetCheckpoint::CleanerOffset => None,
        }
    }
}

impl Encryption {
    pub(crate) fn new(keyring: Keyring, random: Random, is_marked: bool) -> Self {
        Self { keyring, random, is_marked: is_marked.into(), locked: Mutex::default() }
    }

    pub(crate) fn is_marked(&self) -> MutexGuard<'_, bool> {
        self.is_marked.lock()
    }

    pub(crate) fn locked(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, Checkpointed>> {
        self.locked.lock()
    }
}

impl LogDir {
    /// Sets whether Apache Kafka must reject this directory. Blocks on disk I/O.
    pub(crate) fn mark_encrypted(&self, has_encrypted_logs: bool) -> Result<(), Error> {
        let mut is_marked = self.encryption().is_marked();
        if *is_marked == has_encrypted_logs {
            return Ok(());
        }
        let path = self.path().join(META_PROPERTIES_FILE);
        let meta = MetaProperties::decode(&self.checked(&path, self.files().read(&path))?);
        let meta = MetaProperties { has_encrypted_logs, ..meta.map_err(Error::malformed(&path))? };
        self.written(&path, self.files().write_atomically(&path, &meta.encode()))?;
        *is_marked = has_encrypted_logs;
        Ok(())
    }

    /// Removes the mark if no encrypted log is left. No log may be created concurrently.
    pub(super) fn unmark_if_plain(&self) -> Result<(), Error> {
        if !*self.encryption().is_marked() || !self.encryption().locked().is_empty() {
            return Ok(());
        }
        for entry in self.checked(self.path(), self.files().read_dir(self.path()))? {
            let name = ReplicaDirName::parse(&entry.name).filter(|_| entry.is_dir);
            let path = self.path().join(&entry.name).join(ENCRYPTION_METADATA_FILE);
            if name.is_some_and(|name| name.kind != ReplicaKind::Delete)
                && self.checked(&path, self.files().exists(&path))?
            {
                return Ok(());
            }
        }
        self.mark_encrypted(false)
    }
}
