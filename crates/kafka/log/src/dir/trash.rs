//! The disk space of deleted data that can still be restored.
//!
//! The trash has a share of the disk, and is evicted before a write would be rejected. Its items are
//! known in memory only; their owners register them again after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use sorting::SharedSort as _;
use wire::{Str, Uuid};

use crate::{LogDir, ReplicaDirName, ReplicaKind, TopicPartition};

/// The due time of a removal without delay.
const AT_ONCE: i64 = i64::MIN;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrashKind {
    /// A replica of a topic that programs delete as a matter of course. It is evicted first.
    Routine,
    Topic,
    /// Segments that were removed from a log.
    Segments,
}

/// A file or directory in the trash. Those with the same topic and time are evicted together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashItem {
    pub path: PathBuf,
    pub topic_id: Uuid,
    pub deleted_ms: i64,
    pub bytes: u64,
    pub kind: TrashKind,
}

/// Identifies the items of one deletion, and sorts in the order of eviction.
type Deletion = (bool, i64, Uuid);

impl TrashItem {
    fn deletion(&self) -> Deletion {
        (self.kind != TrashKind::Routine, self.deleted_ms, self.topic_id)
    }
}

#[derive(Debug, Default)]
pub(super) struct Trash {
    items: Mutex<BTreeMap<PathBuf, TrashItem>>,
    /// Held while space is freed, so that a second writer waits instead of being rejected.
    freeing: Mutex<()>,
    evicted_bytes: AtomicU64,
}

impl LogDir {
    /// Registers an item. It may be evicted from now on.
    pub fn trash_put(&self, item: TrashItem) {
        self.0.trash.items.lock().insert(item.path.clone(), item);
    }

    /// Takes the selected items out of the trash, which protects them from eviction.
    pub fn trash_take_all(&self, selects: &dyn Fn(&TrashItem) -> bool) -> Vec<TrashItem> {
        self.0.trash.items.lock().extract_if(.., |_, it| selects(it)).map(|it| it.1).collect()
    }

    pub fn trash_items(&self) -> Vec<TrashItem> {
        self.0.trash.items.lock().values().cloned().collect()
    }

    pub fn trash_bytes(&self) -> u64 {
        self.0.trash.items.lock().values().map(|it| it.bytes).sum()
    }

    /// The bytes that were removed for space since the start, before they expired.
    pub fn trash_evicted_bytes(&self) -> u64 {
        self.0.trash.evicted_bytes.load(Ordering::Relaxed)
    }

    /// Removes the selected items. Blocks on disk I/O.
    pub fn trash_erase(&self, selects: impl Fn(&TrashItem) -> bool) {
        self.discard(self.trash_take_all(&selects).into_iter().map(|it| it.path).collect());
    }

    /// Schedules paths for removal. Directories are renamed first, so that a crash cannot leave a
    /// part of one under its old name. Blocks on disk I/O.
    pub fn discard(&self, mut paths: Vec<PathBuf>) {
        if paths.is_empty() || self.is_offline() {
            return;
        }
        let (files, name) = (self.files(), TopicPartition::new("trash", 0));
        for path in &mut paths {
            let unique = u128::from_be_bytes(self.encryption().random.uuid());
            let to = self.path().join(ReplicaDirName::format(&name, ReplicaKind::Delete, unique));
            if files.metadata(path.as_path()).is_ok_and(|it| it.is_dir)
                && files.rename(path.as_path(), &to).is_ok()
            {
                *path = to;
            }
        }
        // The removal must go on even if this fails, as it may on a full disk.
        _ = files.sync_dir(self.path());
        paths.into_iter().for_each(|path| self.remove_later(path, AT_ONCE));
    }

    /// Whether logs of this size would stay in a trash with `percent` of the disk.
    pub fn trash_fits(&self, bytes: u64, percent: u64) -> bool {
        let Ok(space) = self.files().space(self.path()) else { return true };
        bytes <= share(space.total, percent)
            && space.free.saturating_add(self.trash_bytes()) >= self.0.room.free_beside_trash()
    }

    /// Evicts what exceeds `percent` of the disk. A deletion that exceeds it alone displaces no
    /// other. Blocks on disk I/O.
    pub fn trash_trim(&self, percent: u64, tenant_of: &dyn Fn(Uuid) -> Str) {
        let bytes = self.trash_bytes();
        let space = (bytes > 0).then(|| self.files().space(self.path()));
        let Some(Ok(space)) = space else { return };
        let limit = share(space.total, percent);
        if bytes <= limit {
            return;
        }
        let mut sizes = BTreeMap::<Deletion, u64>::new();
        for item in self.0.trash.items.lock().values() {
            *sizes.entry(item.deletion()).or_default() += item.bytes;
        }
        let evicted = excess(sizes, limit, tenant_of);
        self.evict(&|it| evicted.contains(&it.deletion()));
    }

    /// Evicts until `wanted` bytes are free or the trash is empty. Blocks only if they are not free.
    pub(super) fn free_trash(&self, wanted: u64) {
        let trash = &self.0.trash;
        let is_empty = trash.items.lock().is_empty();
        if is_empty && !trash.freeing.is_locked() && !self.has_deleted(AT_ONCE) {
            return;
        }
        let is_short = || self.files().free_space(self.path()).is_ok_and(|free| free < wanted);
        if !is_short() {
            return;
        }
        let _one_at_a_time = trash.freeing.lock();
        loop {
            self.remove_deleted(AT_ONCE);
            let oldest = trash.items.lock().values().map(TrashItem::deletion).min();
            let Some(oldest) = oldest.filter(|_| is_short()) else { return };
            self.evict(&|it| it.deletion() == oldest);
        }
    }

    fn evict(&self, selects: &dyn Fn(&TrashItem) -> bool) {
        let items = self.trash_take_all(selects);
        let bytes: u64 = items.iter().map(|it| it.bytes).sum();
        self.0.trash.evicted_bytes.fetch_add(bytes, Ordering::Relaxed);
        tracing::info!(
            dir = %self.path().display(),
            bytes,
            "evicting deleted data from the trash to free disk space"
        );
        self.discard(items.into_iter().map(|it| it.path).collect());
    }
}

/// The deletions to evict: routine ones, then the oldest of the tenant that has most.
fn excess(
    sizes: BTreeMap<Deletion, u64>,
    limit: u64,
    tenant_of: &dyn Fn(Uuid) -> Str,
) -> BTreeSet<Deletion> {
    let (mut used, mut evicted) = (BTreeMap::<Str, u64>::new(), BTreeSet::new());
    let mut ranked = Vec::new();
    for (deletion, size) in sizes.into_iter().rev() {
        if size > limit {
            evicted.insert(deletion);
        } else {
            let of_tenant = used.entry(tenant_of(deletion.2)).or_default();
            *of_tenant += size;
            ranked.push(((!deletion.0, *of_tenant), deletion, size));
        }
    }
    ranked.shared_sort_by_key(|it| it.0);
    let mut total = 0;
    for (_, deletion, size) in ranked {
        total += size;
        if total > limit {
            evicted.insert(deletion);
        }
    }
    evicted
}

fn share(total: u64, percent: u64) -> u64 {
    (total / 100).saturating_mul(percent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tenant_with_most_bytes_loses_its_oldest_deletion() {
        let busy: Uuid = "AAAAAAAAAAAAAAAAAAAAAg".parse().unwrap();
        let mut sizes = BTreeMap::new();
        sizes.extend([((true, 1, Uuid::ZERO), 30), ((true, 2, busy), 50), ((true, 3, busy), 50)]);
        let evicted = excess(sizes, 100, &|id| id.to_string().into());
        assert_eq!(Vec::from_iter(evicted), [(true, 2, busy)]);
    }
}
