//! What is known of a log before its files are read.

use std::sync::Arc;

use crate::log::roll::jitter_ms;
use crate::segment::active::Active;
use crate::{LogSettings, TopicPartition};

#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) topic_partition: TopicPartition,
    pub(crate) settings: Arc<LogSettings>,
    /// From the checkpoints of the log directory, 0 if not there.
    pub(crate) recovery_point: i64,
    /// From the checkpoints of the log directory, 0 if not there.
    pub(crate) log_start_offset: i64,
    /// From the checkpoints of the log directory, 0 if not there.
    pub(crate) high_watermark: i64,
    /// The offset up to which the log was compacted, if it ever was.
    pub(crate) cleaned_up_to: Option<i64>,
    /// Whether the log directory was shut down cleanly.
    pub(crate) clean: bool,
    /// Whether only the process has died, so that the files have all that it wrote.
    pub(crate) was_killed: bool,
    /// Whether this is a partition's replica, which keeps the batches behind damage and finds its gaps.
    /// Any other log, such as the metadata log or a copy under way, ends at its first damage.
    pub(crate) is_replica: bool,
    /// Whether other replicas may have what this one has lost.
    pub(crate) is_replicated: bool,
    pub(crate) now_ms: i64,
}

impl Known {
    /// A log that is no replica, and that no checkpoint mentions.
    pub(crate) fn new(
        topic_partition: TopicPartition,
        settings: Arc<LogSettings>,
        now_ms: i64,
    ) -> Self {
        Self {
            topic_partition,
            settings,
            recovery_point: 0,
            log_start_offset: 0,
            high_watermark: 0,
            cleaned_up_to: None,
            clean: false,
            was_killed: false,
            is_replica: false,
            is_replicated: false,
            now_ms,
        }
    }

    pub(crate) fn is_or_was_compacted(&self) -> bool {
        self.settings.compact || self.cleaned_up_to.is_some()
    }

    /// The records below this offset are known to have been on the disk. More may have been.
    pub(crate) fn synced_offset(&self) -> i64 {
        // Only a leader flushes before its high watermark moves.
        if !self.is_replicated && self.settings.flush_policy.includes_leader() {
            self.recovery_point.max(self.high_watermark)
        } else {
            self.recovery_point
        }
    }

    /// Whether a crash may have torn the batch at `offset`.
    pub(crate) fn may_be_torn_at(&self, offset: i64) -> bool {
        !self.clean && offset >= self.synced_offset()
    }

    /// Whether the log ends where a segment ends early, at `offset`, although later segments exist. A
    /// power loss leaves that. Otherwise the offsets in between are missing.
    pub(crate) fn ends_at_gap(&self, offset: i64) -> bool {
        // With other replicas, fetching the end again is the simpler repair.
        let has_all_writes = self.was_killed && !self.is_replicated;
        !self.is_replica || (self.may_be_torn_at(offset) && !has_all_writes)
    }

    pub(crate) fn new_active(&self, base_offset: i64) -> Active {
        let jitter_ms =
            jitter_ms(&self.topic_partition, base_offset, self.settings.segment_jitter_ms);
        Active::new(self.now_ms, jitter_ms)
    }
}
