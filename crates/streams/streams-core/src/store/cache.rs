//! The record cache of one store: it merges updates of a key until the next flush.
//!
//! An update has three effects: on the storage, on the changelog and downstream. The cache defers
//! all three, but a scan first applies the updates to the storage, so it never has to merge.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use super::{Key, Stored};
use crate::record::RecordContext;

struct Entry {
    key: Key,
    value: Option<Stored>,
    /// Whether the storage has `value`.
    written: bool,
    pending: Option<Pending>,
}

/// What is needed to log and forward the updates of a key.
struct Pending {
    /// The value before the first of them.
    old: Option<Stored>,
    /// Of the last of them.
    context: RecordContext,
    order: u64,
}

/// The merged updates of one key.
pub(crate) struct Flushed {
    pub key: Key,
    pub value: Option<Stored>,
    pub old: Option<Stored>,
    pub context: RecordContext,
}

#[derive(Default)]
pub(super) struct Cache {
    hasher: DefaultHashBuilder,
    index: HashTable<u32>,
    entries: Vec<Entry>,
    pending: Vec<u32>,
    unwritten: Vec<u32>,
    updates: u64,
    /// The slot that was used last: an aggregation writes what it has just read.
    last: u32,
    pub bytes: usize,
}

fn size(value: Option<&Stored>) -> usize {
    value.map_or(0, |value| value.0.len() + 32)
}

impl Cache {
    pub(super) fn find(&mut self, key: &[u8]) -> Option<u32> {
        if self.entries.get(self.last as usize).is_some_and(|entry| *entry.key == *key) {
            return Some(self.last);
        }
        let hash = self.hasher.hash_one(key);
        self.last = *self.index.find(hash, |&slot| *self.entries[slot as usize].key == *key)?;
        Some(self.last)
    }

    /// Adds what the storage has for a key that is not cached.
    pub(super) fn insert(&mut self, key: &[u8], value: Option<Stored>) -> u32 {
        let Self { hasher, index, entries, .. } = self;
        let slot = entries.len() as u32;
        self.bytes += size_of::<Entry>() + key.len() + size(value.as_ref());
        entries.push(Entry { key: Key::from(key), value, written: true, pending: None });
        let rehash = |&slot: &u32| hasher.hash_one(entries[slot as usize].key.as_slice());
        index.insert_unique(hasher.hash_one(key), slot, rehash);
        self.last = slot;
        slot
    }

    pub(super) fn value(&self, slot: u32) -> Option<&Stored> {
        self.entries[slot as usize].value.as_ref()
    }

    pub(super) fn update(&mut self, slot: u32, value: Option<Stored>, context: &RecordContext) {
        let entry = &mut self.entries[slot as usize];
        self.updates += 1;
        self.bytes += size(value.as_ref());
        let old = std::mem::replace(&mut entry.value, value);
        if std::mem::take(&mut entry.written) {
            self.unwritten.push(slot);
        }
        if let Some(pending) = &mut entry.pending {
            self.bytes -= size(old.as_ref());
            (pending.context, pending.order) = (context.clone(), self.updates);
        } else {
            entry.pending = Some(Pending { old, context: context.clone(), order: self.updates });
            self.pending.push(slot);
        }
    }

    /// The next update that the storage lacks.
    pub(super) fn pop_unwritten(&mut self) -> Option<(&[u8], Option<&Stored>)> {
        let entry = &mut self.entries[self.unwritten.pop()? as usize];
        entry.written = true;
        Some((&entry.key, entry.value.as_ref()))
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The slots to flush, in the order of their last update.
    pub(super) fn take_pending(&mut self) -> Vec<u32> {
        let mut slots = std::mem::take(&mut self.pending);
        slots.sort_by_cached_key(|&slot| {
            self.entries[slot as usize].pending.as_ref().map(|pending| pending.order)
        });
        slots
    }

    pub(super) fn flush(&mut self, slot: u32) -> Option<Flushed> {
        let entry = &mut self.entries[slot as usize];
        let Pending { old, context, .. } = entry.pending.take()?;
        self.bytes -= size(old.as_ref());
        Some(Flushed { key: entry.key.clone(), value: entry.value.clone(), old, context })
    }

    /// Forgets all entries, which must be flushed.
    pub(super) fn clear(&mut self) {
        debug_assert!(self.pending.is_empty() && self.unwritten.is_empty());
        *self = Self::default();
    }
}
