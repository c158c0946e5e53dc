//! Replicas of topic branches, between being staged from their parent and the creation of their
//! topic; and the hold on compaction that keeps a parent or a backup whole meanwhile.
//!
//! Replication treats a staged log like unreplicated appends: its high watermark begins at its
//! start. So a replica that was not staged, or has restarted since, just fetches the records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Instant;
use log::{Log, StagedBranch, TopicPartition};
use metadata::Topic;
use parking_lot::{Mutex, MutexGuard};
use replica::Refusal;

use super::Replicas;
use crate::error::AppendError;
use crate::partition::Partition;
use crate::settings::TopicSettings;

/// The most staging attempts; one fails if retention or compaction changes the parent.
const ATTEMPTS: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Branches {
    /// Each branch with its topic's first leader epoch, which distinguishes topics of one name.
    staged: Mutex<BTreeMap<TopicPartition, (i32, StagedBranch)>>,
    compaction_held_until: Mutex<Option<Instant>>,
}

/// What staging a branch did.
#[derive(Clone, Copy, Debug)]
pub struct Staged {
    pub log_end_offset: i64,
    pub linked_bytes: u64,
    pub copied_bytes: u64,
}

impl Replicas {
    /// How long a staged branch waits for its topic.
    pub const STAGED_LIFETIME: Duration = Duration::from_secs(60);

    fn staged(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, (i32, StagedBranch)>> {
        self.branches.staged.lock()
    }

    /// Prepares a replica of the topic `branch` with the records of `parent` below `end_offset`.
    /// Blocks on disk I/O.
    ///
    /// # Errors
    /// [`Refusal::OffsetNotAvailable`] until this replica knows that the records are committed; the
    /// log does not have them locally, or has a leader epoch that is not below `leader_epoch`.
    pub fn stage_branch(
        &self,
        parent: &Partition,
        end_offset: i64,
        branch: &str,
        leader_epoch: i32,
    ) -> Result<Staged, AppendError> {
        let name = TopicPartition::new(branch, parent.index());
        for _ in 0..ATTEMPTS {
            let state = parent.lock();
            if state.replica.high_watermark() < end_offset {
                break;
            }
            let current = state.replica.leader_epoch();
            if current >= leader_epoch {
                return Err(AppendError::Fenced { requested: leader_epoch, current });
            }
            let point = state.log.branch_point(end_offset)?;
            drop(state);
            let staged = self.dirs().stage_branch(&point, &name);
            if parent.lock().log.still_has(&point) {
                let staged = staged?;
                let StagedBranch { log_end_offset, linked_bytes, copied_bytes, .. } = staged;
                self.staged().insert(name, (leader_epoch, staged));
                return Ok(Staged { log_end_offset, linked_bytes, copied_bytes });
            }
        }
        Err(Refusal::OffsetNotAvailable.into())
    }

    /// Removes a staged branch whose topic was not created.
    pub fn discard_branch(&self, branch: &str, index: i32, leader_epoch: i32) {
        drop(self.take_staged(&TopicPartition::new(branch, index), leader_epoch));
    }

    fn take_staged(&self, name: &TopicPartition, leader_epoch: i32) -> Option<StagedBranch> {
        let mut staged = self.staged();
        staged.get(name).filter(|(epoch, _)| *epoch == leader_epoch)?;
        staged.remove(name).map(|(_, branch)| branch)
    }

    /// Returns the log that was staged for a new replica, if there is one.
    pub(super) fn adopt_branch(
        &self,
        topic: &Topic,
        name: &TopicPartition,
        settings: &TopicSettings,
    ) -> Option<Log> {
        let staged = self.take_staged(name, topic.partition(name.partition)?.leader_epoch)?;
        self.forget_checkpoints(staged.dir()?, name);
        let adopted = staged.adopt(topic.id, Arc::clone(&settings.log));
        adopted.inspect_err(|error| tracing::error!("cannot use the branch {name}: {error}")).ok()
    }

    /// Prevents new compactions until `until`. A running compaction only uses older records.
    pub fn hold_compaction(&self, until: Option<Instant>) {
        *self.branches.compaction_held_until.lock() = until;
    }

    /// Whether a backup or a branch is reading compacted topics up to offsets that it has chosen. A
    /// record above those must not replace one below.
    pub fn is_compaction_held(&self) -> bool {
        self.branches.compaction_held_until.lock().is_some_and(|until| self.env.now() < until)
    }
}
