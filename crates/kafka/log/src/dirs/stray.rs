//! Replicas that were set aside (`-stray`), and how one comes back into use.

use std::path::PathBuf;
use std::sync::Arc;

use wire::Uuid;

use crate::dir::LogDir;
use crate::dir::home::Home;
use crate::dirs::LogDirs;
use crate::format::partition_metadata::{self, PARTITION_METADATA_FILE};
use crate::log::Log;
use crate::log::load;
use crate::log::recovery::Known;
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

    /// Its log directory.
    pub fn dir(&self) -> &LogDir {
        &self.dir
    }

    /// Its replica directory.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join(&self.name)
    }

    /// The partition as the name of the directory tells it: of a long topic name only the front.
    pub fn topic_partition(&self) -> Option<TopicPartition> {
        ReplicaDirName::parse(&self.name).map(|name| name.topic_partition)
    }

    /// The id of its topic; `None` if the directory does not tell it.
    pub fn topic_id(&self) -> Option<Uuid> {
        let bytes = self.dir.files().read(self.path().join(PARTITION_METADATA_FILE)).ok()?;
        partition_metadata::decode(&bytes).ok().flatten()
    }

    /// Whether a segment has something in it.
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
    /// Loads the log of a stray, under the name it has. All of it is gone through: what the
    /// checkpoints knew of it was forgotten when it was set aside. May take long.
    ///
    /// To use it, give it the name of a log in use: [`promote_alone`](Self::promote_alone).
    ///
    /// # Errors
    /// The log cannot be read; it stays what it is.
    pub fn load_stray(
        &self,
        stray: &Stray,
        topic_partition: TopicPartition,
        settings: Arc<LogSettings>,
    ) -> Result<Log, Error> {
        let known = Known {
            topic_partition,
            settings,
            recovery_point: 0,
            log_start_offset: 0,
            cleaned_up_to: None,
            clean: false,
            now_ms: self.now_ms(),
        };
        load::load(Arc::new(Home::new(stray.dir.clone(), stray.name.clone())), known)
    }
}
