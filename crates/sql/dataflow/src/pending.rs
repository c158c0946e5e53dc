//! Changes that wait for a flush.

use hashbrown::DefaultHashBuilder;
use indexmap::IndexMap;
use indexmap::map::Entry;

use crate::key_table::{Key, KeyTable};
use crate::{Change, Row, row_bytes};

/// The memory of a map's entry beside its key and value.
pub(crate) const ENTRY_BYTES: usize = 64;

/// What has arrived for each key. A flush yields the keys in the order of their arrival.
pub(crate) struct Pending<T> {
    keys: KeyTable,
    gathered: Vec<T>,
    flushed_keys: KeyTable,
    flushed: std::vec::IntoIter<T>,
    /// The owner adds the memory that the values refer to.
    pub(crate) bytes: usize,
}

impl<T> Default for Pending<T> {
    fn default() -> Self {
        Self {
            keys: KeyTable::default(),
            gathered: Vec::new(),
            flushed_keys: KeyTable::default(),
            flushed: Vec::new().into_iter(),
            bytes: 0,
        }
    }
}

impl<T: Default> Pending<T> {
    /// Also returns [`Self::bytes`].
    #[inline]
    pub(crate) fn entry(&mut self, key: &[u8]) -> (&mut T, &mut usize) {
        let (index, is_new) = self.keys.insert(key);
        if is_new {
            self.bytes += ENTRY_BYTES + key.len() + size_of::<T>();
            self.gathered.push(T::default());
        }
        (&mut self.gathered[index], &mut self.bytes)
    }

    /// Returns what waits for a flush.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.gathered.iter()
    }

    /// All keys of the last flush must have been taken.
    pub(crate) fn flush(&mut self) {
        debug_assert_eq!(self.flushed.len(), 0);
        if !self.gathered.is_empty() {
            self.flushed_keys = std::mem::take(&mut self.keys);
            self.flushed = std::mem::take(&mut self.gathered).into_iter();
        }
    }

    /// Returns the memory of the keys that wait for a flush, for an owner that gathers nothing
    /// while it takes flushed ones.
    pub(crate) fn gathered_bytes(&self) -> usize {
        if self.gathered.is_empty() { 0 } else { self.bytes }
    }

    /// Removes those keys, and returns them in their order.
    pub(crate) fn take_sorted(&mut self) -> impl Iterator<Item = (Key, T)> + use<T> {
        self.bytes = 0;
        let keys = std::mem::take(&mut self.keys);
        let mut values = std::mem::take(&mut self.gathered);
        let order = keys.sorted().into_iter();
        order.map(move |index| (Key::from(keys.key(index)), std::mem::take(&mut values[index])))
    }

    /// Removes the values of all keys, the flushed ones first.
    pub(crate) fn take_values(&mut self) -> impl Iterator<Item = T> + use<T> {
        let Self { flushed, gathered, .. } = std::mem::take(self);
        flushed.chain(gathered)
    }

    #[inline]
    pub(crate) fn next(&mut self) -> Option<(Key, T)> {
        let left = self.flushed.len();
        self.bytes -= self.bytes.checked_div(left)?;
        let key = Key::from(self.flushed_keys.key(self.flushed_keys.len() - left));
        let value = self.flushed.next()?;
        if left == 1 {
            self.flushed_keys = KeyTable::default();
            self.flushed = Vec::new().into_iter();
        }
        Some((key, value))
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
