//! Replicas that were set aside (`-stray`), and how one comes back into use.

use std::path::PathBuf;
use std::sync::Arc;

use wire::Uuid;

use crate::dir::LogDir;
use crate::dir::home::Home;
use crate::dirs::LogDirs;
use crate::format::partition_metadata::{self, PARTITION_METADATA_FILE};
use crate::log::Log;
use crate::log::known::Known;
use crate::log::load;
use crate::{
    Error, LogSettings, ReplicaDirName, SegmentFile, SegmentFileName, SegmentFileStage,
    TopicPartition,
};

/// A replica directory that was set aside. Nothing reads or writes its log.
#[derive(Debug, Clone)]
pub struct Stray {
    dir: LogDir,
    name: String,
}

impl Stray {
    pub(crate) fn new(dir: LogDir, name: String) -> Self {
        Self { dir, name }
    }

    pub fn dir(&self) -> &LogDir {
        &self.dir
    }

    /// The replica directory.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join(&self.name)
    }

    /// The partition, parsed from the directory name. A long topic name is truncated.
    pub fn topic_partition(&self) -> Option<TopicPartition> {
        ReplicaDirName::parse(&self.name).map(|name| name.topic_partition)
    }

    /// The topic ID; `None` if the directory does not record it.
    pub fn topic_id(&self) -> Option<Uuid> {
        let bytes = self.dir.files().read(self.path().join(PARTITION_METADATA_FILE)).ok()?;
        partition_metadata::decode(&bytes).ok().flatten()
    }

    /// Whether any segment is non-empty.
    pub fn has_records(&self) -> bool {
        let files = self.dir.files();
        let entries = files.read_dir(self.path()).unwrap_or_default();
        entries.iter().any(|entry| {
            let name = SegmentFileName::parse(&entry.name);
            let is_log = name.is_some_and(|name| {
                name.file == SegmentFile::Log && name.stage == SegmentFileStage::Live
            });
            is_log && files.metadata(self.path().join(&entry.name)).is_ok_and(|file| file.len > 0)
        })
    }
}

impl LogDirs {
    /// Loads a stray log without renaming it. The whole log is recovered, because its checkpoint
    /// entries were removed when it was set aside. May be slow.
    ///
    /// To use it, make it the current log: [`promote_alone`](Self::promote_alone).
    ///
    /// # Errors
    /// The log cannot be read; it stays a stray.
    pub fn load_stray(
        &self,
        stray: &Stray,
        topic_partition: TopicPartition,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        let known = Known::new(topic_partition, settings, self.now_ms());
        load::load(Arc::new(Home::new(stray.dir.clone(), stray.name.clone())), known)
    }
}
