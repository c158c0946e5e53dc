//! Changes that wait for a flush.

use hashbrown::DefaultHashBuilder;
use indexmap::IndexMap;
use indexmap::map::{Entry, IntoIter};

use crate::{Change, Row, row_bytes};

/// The memory of a map's entry beside its key and value.
pub(crate) const ENTRY_BYTES: usize = 64;

/// What has arrived for each key. A flush yields the keys in the order of their arrival.
pub(crate) struct Pending<T> {
    gathered: IndexMap<Vec<u8>, T, DefaultHashBuilder>,
    flushed: IntoIter<Vec<u8>, T>,
    /// The owner adds the memory that the values refer to.
    pub(crate) bytes: usize,
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self { gathered: IndexMap::default(), flushed: IntoIter::default(), bytes: 0 }
    }
}

impl<T: Default> Pending<T> {
    /// Also returns [`Self::bytes`].
    pub(crate) fn entry(&mut self, key: &[u8]) -> (&mut T, &mut usize) {
        let index = self.gathered.get_index_of(key).unwrap_or_else(|| {
            self.bytes += ENTRY_BYTES + key.len() + size_of::<T>();
            self.gathered.insert_full(key.to_vec(), T::default()).0
        });
        (&mut self.gathered[index], &mut self.bytes)
    }

    /// Returns what waits for a flush.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.gathered.values()
    }

    /// All keys of the last flush must have been taken.
    pub(crate) fn flush(&mut self) {
        debug_assert_eq!(self.flushed.len(), 0);
        self.flushed = std::mem::take(&mut self.gathered).into_iter();
    }

    /// Returns the memory of the keys that wait for a flush, for an owner that gathers nothing
    /// while it takes flushed ones.
    pub(crate) fn gathered_bytes(&self) -> usize {
        if self.gathered.is_empty() { 0 } else { self.bytes }
    }

    /// Removes those keys, and returns them in their order.
    pub(crate) fn take_sorted(&mut self) -> IntoIter<Vec<u8>, T> {
        self.bytes = 0;
        std::mem::take(&mut self.gathered).sorted_unstable_by(|a, _, b, _| a.cmp(b))
    }

    pub(crate) fn next(&mut self) -> Option<(Vec<u8>, T)> {
        self.bytes -= self.bytes.checked_div(self.flushed.len())?;
        let next = self.flushed.next();
        if self.flushed.len() == 0 {
            self.flushed = IntoIter::default();
        }
        next
    }
}

/// Changes, with those of equal rows summed up.
#[derive(Default)]
pub(crate) struct Bag {
    weights: IndexMap<Row, i64, DefaultHashBuilder>,
    pub(crate) bytes: usize,
}

impl Bag {
    pub(crate) fn add(&mut self, row: Row, weight: i64) {
        let bytes = ENTRY_BYTES + row_bytes(&row);
        match self.weights.entry(row) {
            Entry::Occupied(entry) if *entry.get() == -weight => {
                entry.swap_remove();
                self.bytes -= bytes;
            }
            Entry::Occupied(entry) => *entry.into_mut() += weight,
            Entry::Vacant(_) if weight == 0 => {}
            Entry::Vacant(entry) => {
                entry.insert(weight);
                self.bytes += bytes;
            }
        }
    }

    /// Removes all changes, and returns them with the retractions first.
    pub(crate) fn take(&mut self) -> Vec<Change> {
        let (mut changes, insertions): (Vec<_>, Vec<_>) =
            std::mem::take(self).weights.into_iter().partition(|(_, weight)| *weight < 0);
        changes.extend(insertions);
        changes
    }
}
