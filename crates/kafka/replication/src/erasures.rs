//! Tracks which erasures in the metadata this broker has yet to carry out. The
//! [cleaner](crate::Cleaner::erase) does the work.
//!
//! Nothing is stored here. After a start or a truncation, a replica looks at its files again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use metadata::{ErasedRecords, Image};
use parking_lot::Mutex;
use tokio::sync::Notify;
use wire::Uuid;

use crate::error::LookupError;
use crate::partition::{Partition, State};
use crate::replicas::Replicas;

/// A topic ID and a partition index.
type Key = (Uuid, i32);

#[derive(Debug, Default)]
pub(crate) struct Erasures {
    /// No other lock is taken while this is held.
    progress: Mutex<Progress>,
    pub(crate) added: Notify,
}

#[derive(Debug, Default)]
struct Progress {
    pending: BTreeMap<Key, Weak<Partition>>,
    finished: BTreeMap<Key, Finished>,
    /// The erased topics that the metadata has a tombstone of.
    tombstones: BTreeSet<Uuid>,
    /// The erased topics whose files may still be there.
    unpurged: BTreeSet<Uuid>,
}

/// An erasure that a replica's files have had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Finished {
    pub(crate) erased: ErasedRecords,
    /// A follower that starts over may fetch the erased records from a leader that still has them.
    pub(crate) generation: u64,
}

impl Erasures {
    pub(crate) fn take_pending(&self) -> Vec<Arc<Partition>> {
        let pending = std::mem::take(&mut self.progress.lock().pending);
        pending.values().filter_map(Weak::upgrade).collect()
    }

    /// Queues a replica again, without waking the cleaner.
    pub(crate) fn retry(&self, partition: &Arc<Partition>) {
        self.progress
            .lock()
            .pending
            .entry(key(partition))
            .or_insert_with(|| Arc::downgrade(partition));
    }

    pub(crate) fn finish(&self, partition: &Partition, finished: Finished) {
        self.progress.lock().finished.insert(key(partition), finished);
    }

    pub(crate) fn unpurged_topics(&self) -> BTreeSet<Uuid> {
        self.progress.lock().unpurged.clone()
    }

    pub(crate) fn note_purged(&self, topics: &BTreeSet<Uuid>) {
        self.progress.lock().unpurged.retain(|id| !topics.contains(id));
    }
}

fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.index())
}

impl Partition {
    /// The last erasure of this partition's records.
    pub(crate) fn erased(&self) -> Option<ErasedRecords> {
        self.context.trash.entries.load().get(self.topic_id(), self.index())?.erased
    }

    /// The last erasure, unless this replica's files are known to have had it.
    pub(crate) fn unfinished_erasure(&self) -> Option<ErasedRecords> {
        let erased = self.erased()?;
        let wanted = Finished { erased, generation: self.generation() };
        let finished = self.context.erasures.progress.lock().finished.get(&key(self)).copied();
        (finished != Some(wanted)).then_some(erased)
    }

    /// Queues an unfinished erasure. Call when the replica's role or its erasure has changed, and
    /// after a truncation.
    pub(crate) fn resume_erasure(&self) {
        if self.unfinished_erasure().is_some() {
            let erasures = &self.context.erasures;
            let before = erasures.progress.lock().pending.insert(key(self), self.me.clone());
            if before.is_none() {
                erasures.added.notify_one();
            }
        }
    }

    /// The offset below which this replica's records are erased. After an unclean election, others
    /// may have taken their offsets.
    pub(crate) fn erased_end(&self, state: &State, erased: ErasedRecords) -> i64 {
        let history = state.log.leader_epochs().entries();
        let later = history.iter().find(|it| it.epoch > erased.leader_epoch);
        let ends = [later.map(|it| it.start_offset), self.trash_start_offset()];
        ends.into_iter().flatten().fold(erased.offset, i64::min)
    }
}

impl Replicas {
    /// Queues the new erasures of an image. Call after its deleted replicas were taken out of use.
    pub(crate) fn follow_erasures(&self, image: &Image) {
        let erasures = &self.context.erasures;
        let tombstones = BTreeSet::from_iter(image.trash.tombstones());
        let mut progress = erasures.progress.lock();
        let new = &tombstones - &progress.tombstones;
        progress.tombstones = tombstones;
        progress.finished.retain(|(id, _), _| image.keeps_topic(*id));
        progress.unpurged.extend(&new);
        drop(progress);
        if !new.is_empty() {
            erasures.added.notify_one();
        }
        for (id, index) in image.trashed_records.erased() {
            if let Some(topic) = image.topics.by_id(id)
                && let Some(replica) = self.slot(&topic.name, index).online()
            {
                replica.resume_erasure();
            }
        }
    }

    /// Whether this broker, or the remote store of a partition that it leads, may have records below
    /// the `offset` of an erasure.
    pub fn has_erased_records(&self, topic: &str, index: i32, offset: i64) -> bool {
        let replica = match self.get(topic, index) {
            Ok(replica) => replica,
            Err(error) => return offset > 0 && matches!(error, LookupError::Offline),
        };
        replica.resume_erasure();
        let is_known = replica.erased().map_or(0, |it| it.offset) >= offset;
        let is_in_store = || self.tiering().is_some_and(|it| it.has_erased_records(&replica));
        !is_known || replica.unfinished_erasure().is_some() || is_in_store()
    }

    /// Whether this broker or the remote store may have files of a topic that was erased.
    pub fn has_erased_topic(&self, id: Uuid) -> bool {
        let is_unpurged = self.context.erasures.progress.lock().unpurged.contains(&id);
        is_unpurged || self.tiering().is_some_and(|it| it.has_segments_of(id))
    }
}
