//! The rule for the disk space of the trash.
//!
//! | The disk is used to | The trash keeps |
//! |---|---|
//! | less than 80% | everything |
//! | 80% or more | the deletions of the last hour |
//! | 89% or more | nothing: the oldest deletions go until the disk is below that |
//!
//! Ottla warns of a disk at 90%. The last percent covers what is written between two checks, so that
//! the trash does not cause that warning. A small trash is exempt from both levels, since its eviction
//! would change nothing for the disk. But all of it goes before a write is rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use env::Space;
use sorting::SharedSort as _;
use wire::{Str, Uuid};

use super::{AT_ONCE, TrashItem, TrashKind};
use crate::LogDir;

/// With less of the disk free, deletions stay only for [`MARGIN_MS`].
const MARGIN_FREE_PERCENT: u64 = 20;
const MARGIN_MS: i64 = 60 * 60_000;
/// With less of the disk free, deletions of any age are evicted.
const WARNING_FREE_PERCENT: u64 = 11;
/// One part in this many of the disk is exempt from both levels.
const EXEMPT_SHARE: u64 = 1_000;

/// Identifies the items that are evicted together, and sorts in the order of eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Deletion {
    is_manual: bool,
    time_ms: i64,
    topic_id: Uuid,
}

impl Deletion {
    fn of(item: &TrashItem) -> Self {
        let is_routine = matches!(item.kind, TrashKind::Log { is_routine: true, .. });
        Self { is_manual: !is_routine, time_ms: item.deleted_ms, topic_id: item.topic_id }
    }
}

/// The bytes that a trash of `trash_bytes` may keep, if `free_percent` of the disk is to be free.
fn allowance(space: Space, trash_bytes: u64, free_percent: u64) -> u64 {
    let available = space.free.saturating_add(trash_bytes);
    available.saturating_sub(share(space.total, free_percent)).max(space.total / EXEMPT_SHARE)
}

fn share(total: u64, percent: u64) -> u64 {
    (total / 100).saturating_mul(percent)
}

impl LogDir {
    /// The bytes that were removed for space since the start, before they expired.
    pub fn trash_evicted_bytes(&self) -> u64 {
        self.0.trash.evicted_bytes.load(Ordering::Relaxed)
    }

    /// Whether the disk is so full that the trash gives way at once. Blocks on disk I/O.
    pub fn is_almost_full(&self) -> bool {
        let space = self.files().space(self.path());
        space.is_ok_and(|space| space.free < share(space.total, WARNING_FREE_PERCENT))
    }

    /// Whether live logs of this size would stay in the trash for an hour at most. Blocks on disk I/O.
    pub fn trash_is_brief(&self, bytes: u64) -> bool {
        let Ok(space) = self.files().space(self.path()) else { return false };
        bytes > allowance(space, self.trash_bytes().saturating_add(bytes), MARGIN_FREE_PERCENT)
    }

    /// Whether live logs of this size would stay in the trash after their deletion, if it may use
    /// `max_percent` of the disk. Blocks on disk I/O.
    pub fn trash_fits(&self, bytes: u64, max_percent: u64) -> bool {
        let Ok(space) = self.files().space(self.path()) else { return true };
        let earlier = self.trash_bytes();
        bytes <= share(space.total, max_percent)
            && bytes <= allowance(space, earlier.saturating_add(bytes), WARNING_FREE_PERCENT)
            && space.free.saturating_add(earlier) >= self.0.room.free_beside_trash()
    }

    /// Applies the rule, and evicts what exceeds `max_percent` of the disk. Blocks on disk I/O.
    pub fn trash_trim(&self, max_percent: u64, now_ms: i64, tenant_of: &dyn Fn(Uuid) -> Str) {
        if self.trash_bytes() == 0 {
            return;
        }
        let _one_at_a_time = self.0.trash.freeing.lock();
        if self.is_almost_full() {
            // What is deleted for good goes before what can be restored. And a trashed segment
            // frees nothing while its name in the log waits for `file.delete.delay.ms`.
            self.remove_deleted(i64::MAX);
        }
        let at_warning = |space: Space, bytes: u64| {
            allowance(space, bytes, WARNING_FREE_PERCENT).min(share(space.total, max_percent))
        };
        self.trim_to(&at_warning, i64::MAX, tenant_of);
        let in_margin = |space: Space, bytes: u64| allowance(space, bytes, MARGIN_FREE_PERCENT);
        self.trim_to(&in_margin, now_ms.saturating_sub(MARGIN_MS), tenant_of);
    }

    /// Evicts what exceeds `limit_of` the disk's space and the trash's bytes, unless it was deleted
    /// after `newest_ms`.
    fn trim_to(
        &self,
        limit_of: &dyn Fn(Space, u64) -> u64,
        newest_ms: i64,
        tenant_of: &dyn Fn(Uuid) -> Str,
    ) {
        // The free space must not lack what has left the trash already.
        self.remove_deleted(AT_ONCE);
        let Ok(space) = self.files().space(self.path()) else { return };
        let items = self.0.trash.items.lock();
        let limit = limit_of(space, items.bytes);
        if items.bytes <= limit || items.oldest().all(|item| item.deleted_ms > newest_ms) {
            return;
        }
        let sizes = sizes(items.all());
        drop(items);
        let mut evicted = excess(sizes, limit, tenant_of);
        evicted.retain(|deletion| deletion.time_ms <= newest_ms);
        self.evict(&evicted);
    }

    /// Evicts until `wanted` bytes are free or the trash is empty. Blocks only if they are not free.
    pub(in crate::dir) fn free_trash(&self, wanted: u64) {
        let trash = &self.0.trash;
        let is_empty = trash.items.lock().is_empty();
        if is_empty && !trash.freeing.is_locked() && !self.has_deleted(AT_ONCE) {
            return;
        }
        let shortfall = || match self.files().free_space(self.path()) {
            Ok(free) => wanted.saturating_sub(free),
            Err(_) => 0,
        };
        if shortfall() == 0 {
            return;
        }
        let _one_at_a_time = trash.freeing.lock();
        self.remove_deleted(AT_ONCE);
        loop {
            let mut missing = shortfall();
            let mut oldest = BTreeSet::new();
            for (deletion, bytes) in sizes(trash.items.lock().all()) {
                if missing == 0 {
                    break;
                }
                oldest.insert(deletion);
                missing = missing.saturating_sub(bytes);
            }
            if oldest.is_empty() {
                return;
            }
            self.evict(&oldest);
        }
    }

    fn evict(&self, deletions: &BTreeSet<Deletion>) {
        if deletions.is_empty() {
            return;
        }
        let items = self.trash_take(&|item| deletions.contains(&Deletion::of(item)));
        let bytes: u64 = items.iter().map(|item| item.bytes).sum();
        self.0.trash.evicted_bytes.fetch_add(bytes, Ordering::Relaxed);
        tracing::info!(
            dir = %self.path().display(),
            bytes,
            "evicting deleted data from the trash to free disk space"
        );
        self.discard_items(items);
        self.remove_deleted(AT_ONCE);
    }
}

fn sizes<'a>(items: impl Iterator<Item = &'a TrashItem>) -> BTreeMap<Deletion, u64> {
    let mut sizes = BTreeMap::new();
    for item in items {
        *sizes.entry(Deletion::of(item)).or_default() += item.bytes;
    }
    sizes
}

/// The deletions to evict: routine ones, then the oldest of the tenant that has most. One that exceeds
/// the limit alone displaces no other.
fn excess(
    sizes: BTreeMap<Deletion, u64>,
    limit: u64,
    tenant_of: &dyn Fn(Uuid) -> Str,
) -> BTreeSet<Deletion> {
    let mut used_by_tenant = BTreeMap::<Str, u64>::new();
    let mut evicted = BTreeSet::new();
    let mut ranked = Vec::new();
    for (deletion, size) in sizes.into_iter().rev() {
        if size > limit {
            evicted.insert(deletion);
        } else {
            // A deletion ranks by the bytes of its tenant that are at least as new.
            let used = used_by_tenant.entry(tenant_of(deletion.topic_id)).or_default();
            *used += size;
            ranked.push(((!deletion.is_manual, *used), deletion, size));
        }
    }
    ranked.shared_sort_by_key(|(rank, _, _)| *rank);
    let mut total = 0;
    for (_, deletion, size) in ranked {
        total += size;
        if total > limit {
            evicted.insert(deletion);
        }
    }
    evicted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tenant_with_most_bytes_loses_its_oldest_deletion() {
        let busy: Uuid = "AAAAAAAAAAAAAAAAAAAAAg".parse().unwrap();
        let manual = |time_ms, topic_id| Deletion { is_manual: true, time_ms, topic_id };
        let sizes = [(manual(1, Uuid::ZERO), 30), (manual(2, busy), 50), (manual(3, busy), 50)];
        let evicted = excess(sizes.into(), 100, &|id| id.to_string().into());
        assert_eq!(Vec::from_iter(evicted), [manual(2, busy)]);
    }
}
