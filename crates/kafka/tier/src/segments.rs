//! The remote segments of one partition, indexed so that routine work never visits all of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use wire::Uuid;

use crate::SegmentState::{CopyFinished, CopyStarted, DeleteFinished, DeleteStarted};
use crate::shared_map::SharedMap;
use crate::{RemoteSegment, Update};

/// Segments by their next offset and ID.
pub(crate) type ByEnd = SharedMap<(i64, Uuid), Arc<RemoteSegment>>;

/// The segments of one partition that are not deleted yet. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Segments {
    by_id: SharedMap<Uuid, Arc<RemoteSegment>>,
    pub(crate) finished: ByEnd,
    pending: ByEnd,
    size: u64,
    /// The number of segments per key version.
    key_versions: BTreeMap<Option<u32>, usize>,
    /// The partition of the metadata topic.
    pub(crate) source: i32,
}

impl Segments {
    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.by_id.get(id)
    }

    /// In any state, ordered by ID.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.by_id.values()
    }

    /// As [`iter`](Self::iter), for the IDs above `id`.
    pub fn after(&self, id: Uuid) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.by_id.values_from(id).filter(move |segment| segment.id != id)
    }

    /// Ordered by their last offsets.
    pub fn finished(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.finished.values()
    }

    /// The segments whose copy or deletion has started.
    pub fn pending(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.pending.values()
    }

    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    /// The bytes of the segments in any state.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The lowest [`RemoteSegment::key_version`]; an unknown one counts as 0.
    pub fn oldest_key_version(&self) -> Option<u32> {
        self.key_versions.keys().next().map(|version| version.unwrap_or(0))
    }

    /// Ignores a segment that is known.
    pub(crate) fn add(&mut self, segment: Arc<RemoteSegment>) {
        if self.get(segment.id).is_some() {
            return;
        }
        self.size += u64::from(segment.size);
        *self.key_versions.entry(segment.key_version).or_default() += 1;
        self.by_id.insert(segment.id, Arc::clone(&segment));
        let index = if segment.is_finished() { &mut self.finished } else { &mut self.pending };
        index.insert((segment.next_offset, segment.id), segment);
    }

    pub(crate) fn remove(&mut self, id: Uuid) {
        let Some(segment) = self.by_id.remove(id) else { return };
        self.size -= u64::from(segment.size);
        self.key_versions.entry(segment.key_version).and_modify(|count| *count -= 1);
        self.key_versions.retain(|_, count| *count > 0);
        let index = if segment.is_finished() { &mut self.finished } else { &mut self.pending };
        index.remove((segment.next_offset, id));
    }

    /// Ignores repeated and invalid transitions, which retries and deposed leaders write.
    pub(crate) fn update(&mut self, update: Update) {
        let Some(mut segment) = self.get(update.id).map(|it| (**it).clone()) else { return };
        match (segment.state, update.state) {
            (CopyFinished, DeleteStarted) if update.unless_finished => return,
            (CopyFinished, CopyFinished) if update.key_version.is_some() => {
                segment.key_version = update.key_version;
            }
            (CopyStarted, CopyFinished | DeleteStarted) | (CopyFinished, DeleteStarted) => {
                segment.state = update.state;
                segment.custom_metadata = update.custom_metadata.or(segment.custom_metadata);
            }
            (DeleteStarted, DeleteFinished) => return self.remove(update.id),
            _ => return,
        }
        self.remove(update.id);
        self.add(Arc::new(segment));
    }
}
