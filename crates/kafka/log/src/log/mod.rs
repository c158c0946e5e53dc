//! A partition's log.

pub(crate) mod aborted;
pub(crate) mod append;
pub(crate) mod audit;
pub(crate) mod cleaned_up_to;
pub(crate) mod detached;
pub(crate) mod export;
pub(crate) mod flush;
mod inheritance;
mod jumps;
pub(crate) mod key;
pub(crate) mod known;
pub(crate) mod layout;
pub(crate) mod listing;
pub(crate) mod load;
mod mend;
pub(crate) mod missing;
pub(crate) mod offset_for_time;
pub mod producer_snapshot;
pub(crate) mod read;
pub(crate) mod recovery;
mod recovery_pass;
pub(crate) mod refill;
mod reframe;
pub(crate) mod repair;
pub(crate) mod replay;
pub(crate) mod restore;
mod resume;
pub(crate) mod retention;
pub(crate) mod roll;
pub(crate) mod scrub;
pub(crate) mod tiered;
pub(crate) mod time_of_offset;
mod torn;
pub(crate) mod trash_chain;
pub(crate) mod trash_retention;
pub(crate) mod trashed_segment;
pub(crate) mod truncate;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use env::OpenOptions;
use replica::{LeaderEpochs, ProducerStates};
use wire::Uuid;

use crate::dir::LogDir;
use crate::dir::home::Home;
use crate::format::partition_metadata;
use crate::format::partition_metadata::PARTITION_METADATA_FILE;
use crate::journal::ALL_SEGMENTS;
use crate::log::cleaned_up_to::CleanedUpTo;
use crate::log::layout::{CurrentSegments, Layout};
use crate::log::producer_snapshot::Snapshots;
use crate::log::read::LogReader;
use crate::segment::Segment;
use crate::segment::active::Active;
use crate::{Error, LogSettings, TopicPartition};

/// The log of one partition, for its single writer. Readers use a [`LogReader`].
///
/// Methods that take `&mut self` are short and do not block on disk I/O, apart from what
/// page-cached writes may cost; what can stall is handed out as a job
/// ([`FlushJob`](crate::FlushJob)) to be run elsewhere.
///
/// ```text
///   log_start_offset           recovery_point              log_end_offset
///   | readable                 | written, not flushed      | next append
///   [ segment ][ segment ][ active segment ............... ]
/// ```
#[derive(Debug)]
pub struct Log {
    pub(crate) shared: Arc<LogReader>,
    pub(crate) layout: Layout,
    pub(crate) topic_partition: TopicPartition,
    pub(crate) topic_id: Option<Uuid>,
    pub(crate) settings: Arc<LogSettings>,
    pub(crate) active: Active,
    /// Everything below this offset is durable, with its indexes.
    pub(crate) recovery_point: i64,
    /// The records below this offset are durable, in their segments or in the journal.
    pub(crate) synced_offset: i64,
    /// Bytes that recovery would have to scan after a crash, roughly.
    pub(crate) unflushed_bytes: u64,
    /// When the log was last known to be fully flushed.
    pub(crate) flushed_ms: i64,
    /// The sequence number of the last leader epoch checkpoint handed out for writing.
    pub(crate) epochs_number: u64,
    /// Shared with in-flight flushes; allocated for the first one.
    pub(crate) jobs: Option<Arc<()>>,
    /// What the recovery point checkpoint had for this log at start-up: after a clean shutdown, or
    /// a truncation that was not checkpointed, more than is flushed.
    pub(crate) checkpointed: i64,
    /// Closed segments whose indexes have entries in memory.
    pub(crate) rolled: Vec<Arc<Segment>>,
    /// Whether `partition.metadata` was written since the last flush.
    pub(crate) metadata_changed: bool,
    /// Whether files were created since the directory was last synced.
    pub(crate) directory_changed: bool,
    /// Whether a running job syncs what the two flags above stood for.
    pub(crate) is_syncing_names: bool,
    /// The first offset that a segment on the disk may have after a power loss: names of removed
    /// segments come back as long as the directory was not synced.
    pub(crate) first_on_disk: i64,
    pub(crate) epochs: LeaderEpochs,
    /// Whether the leader epochs differ from their file.
    pub(crate) epochs_changed: bool,
    pub(crate) producers: ProducerStates,
    /// The first offset that no cleaning has covered, once there was one: what the cleaner offset
    /// checkpoint holds.
    pub(crate) cleaned_up_to: CleanedUpTo,
    pub(crate) snapshots: Snapshots,
    /// Whether the segments with a transaction index differ from their list on the disk.
    pub(crate) aborted_segments_changed: bool,
}

/// The parts of a log, as loaded from its files.
pub(crate) struct Parts {
    pub(crate) home: Arc<Home>,
    pub(crate) topic_partition: TopicPartition,
    pub(crate) topic_id: Option<Uuid>,
    pub(crate) settings: Arc<LogSettings>,
    pub(crate) segments: Vec<Arc<Segment>>,
    pub(crate) active: Active,
    pub(crate) log_start_offset: i64,
    pub(crate) log_end_offset: i64,
    pub(crate) recovery_point: i64,
    pub(crate) now_ms: i64,
}

impl Log {
    pub(crate) fn from_parts(parts: Parts) -> Self {
        let shared = Arc::new(LogReader {
            home: parts.home,
            segments: CurrentSegments::new(parts.segments),
            log_start_offset: AtomicI64::new(parts.log_start_offset),
            log_end_offset: AtomicI64::new(parts.log_end_offset),
            is_tiered: AtomicBool::new(parts.settings.tiered),
        });
        shared.home.count(true);
        let mut unflushed_bytes = 0;
        if parts.recovery_point < parts.log_end_offset {
            let segments = shared.segments.load();
            let unflushed = segments.starting_at(parts.recovery_point).iter();
            unflushed_bytes = unflushed.map(|segment| u64::from(segment.size())).sum();
        }
        let first_on_disk = shared.segments.load().first().base_offset.min(parts.log_start_offset);
        Self {
            layout: Layout::new(Arc::clone(&shared)),
            shared,
            topic_partition: parts.topic_partition,
            topic_id: parts.topic_id,
            settings: parts.settings,
            active: parts.active,
            recovery_point: parts.recovery_point,
            synced_offset: parts.recovery_point,
            unflushed_bytes,
            flushed_ms: parts.now_ms,
            epochs_number: 0,
            jobs: None,
            metadata_changed: false,
            directory_changed: false,
            is_syncing_names: false,
            first_on_disk,
            checkpointed: 0,
            rolled: Vec::new(),
            epochs: LeaderEpochs::default(),
            epochs_changed: false,
            producers: ProducerStates::new(parts.log_end_offset),
            cleaned_up_to: CleanedUpTo::default(),
            snapshots: Snapshots::default(),
            aborted_segments_changed: false,
        }
    }

    /// Sets whether the directory entries may be unsynced, so that a power loss may drop new files
    /// and restore removed ones.
    pub(crate) fn doubt_directory(&mut self, is_doubtful: bool) {
        self.directory_changed = is_doubtful;
        if is_doubtful {
            self.first_on_disk = 0;
        }
    }

    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// Id of the topic, from `partition.metadata`; `None` for a replica directory without one.
    pub fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    /// Records the id of the topic, for a replica directory that has none. It is durable after the
    /// next flush, before any record counts as flushed.
    ///
    /// # Errors
    /// The file cannot be written; [`Error::NoSpace`] is retriable.
    pub fn assign_topic_id(&mut self, topic_id: Uuid) -> Result<(), Error> {
        let path = self.path().join(PARTITION_METADATA_FILE);
        let written = self
            .dir()
            .files()
            .open(&path, OpenOptions::truncate())
            .and_then(|file| file.write_all_at(&partition_metadata::encode(topic_id), 0));
        self.home().written_to(&path, written)?;
        self.metadata_changed = true;
        self.directory_changed = true;
        self.topic_id = Some(topic_id);
        // The entries of a deleted replica of this partition would not fit these files.
        self.leave_journal(ALL_SEGMENTS)
    }

    /// The log directory that holds this log.
    pub fn dir(&self) -> &LogDir {
        &self.home().dir
    }

    /// The replica directory.
    pub fn path(&self) -> PathBuf {
        self.home().path()
    }

    /// The settings in force.
    pub fn settings(&self) -> &Arc<LogSettings> {
        &self.settings
    }

    /// Applies new settings, from the next append on. A log that is no longer tiered starts at its
    /// first segment. Its `encryption_key` stays.
    pub fn set_settings(&mut self, mut settings: Arc<LogSettings>) {
        if settings.encryption_key != self.settings.encryption_key {
            Arc::make_mut(&mut settings).encryption_key.clone_from(&self.settings.encryption_key);
        }
        if self.settings.tiered && !settings.tiered {
            self.raise_log_start_offset(self.local_log_start_offset());
        }
        self.shared.is_tiered.store(settings.tiered, Ordering::Release);
        self.settings = settings;
    }

    pub fn reader(&self) -> Arc<LogReader> {
        self.shared.clone()
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.shared.log_start_offset.load(Ordering::Relaxed)
    }

    /// The offset the next record will get.
    pub fn log_end_offset(&self) -> i64 {
        self.shared.log_end_offset.load(Ordering::Relaxed)
    }

    /// Everything below this offset survives a power loss. This is what the recovery point
    /// checkpoint of the log directory is to hold.
    pub fn recovery_point(&self) -> i64 {
        self.recovery_point
    }

    /// The records below this offset survive a power loss: at or above the recovery point, since
    /// indexes can be rebuilt from records.
    pub fn synced_offset(&self) -> i64 {
        self.synced_offset.max(self.recovery_point)
    }

    /// Bytes above the recovery point, roughly: what recovery would have to scan after a crash.
    pub fn unflushed_bytes(&self) -> u64 {
        self.unflushed_bytes
    }

    /// Checks that the log is open and its directory is online.
    ///
    /// # Errors
    /// [`Error::Offline`] when the directory failed; [`Error::Closed`] when the log was closed.
    pub fn check_online(&self) -> Result<(), Error> {
        self.home().check_open()
    }

    /// The log start offset, if it must be checkpointed because it could not be derived from the
    /// segments after a power loss.
    pub fn log_start_offset_to_checkpoint(&self) -> Option<i64> {
        let offset = self.log_start_offset();
        (offset > self.first_on_disk || self.settings.tiered).then_some(offset)
    }

    /// The first offset that no cleaning has covered; `None` for a log that never was compacted.
    pub fn cleaned_up_to(&self) -> Option<i64> {
        self.cleaned_up_to.get()
    }

    /// Whether a segment with records may skip offsets.
    pub(crate) fn is_or_was_compacted(&self) -> bool {
        self.settings.compact || self.cleaned_up_to().is_some()
    }

    /// The start offset of each leader epoch.
    pub fn leader_epochs(&self) -> &LeaderEpochs {
        &self.epochs
    }

    /// Records that a leader epoch begins at the log end, as a new leader does before it appends.
    /// The epoch is checkpointed only with the first record: leaders of thousands of idle
    /// partitions have nothing to write whenever the broker stops.
    pub fn begin_leader_epoch(&mut self, leader_epoch: i32) {
        self.epochs.assign(leader_epoch, self.log_end_offset());
    }

    /// The producer state, against which a batch is checked before it is appended.
    pub fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// The producer state, for updates that do not come through the log: the high watermark,
    /// expiry.
    pub fn producers_mut(&mut self) -> &mut ProducerStates {
        &mut self.producers
    }

    /// Base offset of the first segment, which may lie below the log start offset.
    pub fn first_segment_base_offset(&self) -> i64 {
        self.shared.segments.load().first().base_offset
    }

    /// Base offset of the active segment.
    pub fn active_segment_base_offset(&self) -> i64 {
        self.active_segment().base_offset
    }

    /// Bytes in all segments.
    pub fn size(&self) -> u64 {
        self.reader().size()
    }

    pub(crate) fn close_files(&self) {
        self.shared.segments.load().all().iter().for_each(|segment| segment.close_files());
    }

    pub(crate) fn home(&self) -> &Arc<Home> {
        &self.shared.home
    }

    pub(crate) fn active_segment(&self) -> Arc<Segment> {
        self.shared.segments.load().active().clone()
    }

    pub(crate) fn set_log_end_offset(&self, offset: i64) {
        self.shared.log_end_offset.store(offset, Ordering::Release);
    }

    pub(crate) fn set_log_start_offset(&self, offset: i64) {
        self.shared.log_start_offset.store(offset, Ordering::Release);
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        self.home().count(false);
    }
}
