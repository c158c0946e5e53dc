//! A hash table that numbers byte keys in the order of their arrival, without an allocation for each.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

/// A copy of a key. Most need no allocation.
pub(crate) type Key = smallvec::SmallVec<u8, 24>;

/// The memory of a key beside its bytes.
const KEY_BYTES: usize = 24;

/// It has the hash, so that the table grows without reading a key.
struct Slot {
    hash: u32,
    number: u32,
}

#[derive(Default)]
pub(crate) struct KeyTable {
    /// All keys, one after the other.
    bytes: Vec<u8>,
    ends: Vec<usize>,
    slots: HashTable<Slot>,
    hasher: DefaultHashBuilder,
}

/// The table takes its bucket from the lowest bits, and its tag from the highest.
#[inline]
fn widen(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl KeyTable {
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.ends.len() * KEY_BYTES
    }

    #[inline]
    pub(crate) fn key(&self, number: usize) -> &[u8] {
        let start = number.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start..self.ends[number]]
    }

    #[inline]
    fn hash(&self, key: &[u8]) -> u32 {
        let hash = self.hasher.hash_one(key);
        (hash ^ (hash >> 32)) as u32
    }

    #[inline]
    fn find_hashed(&self, hash: u32, key: &[u8]) -> Option<usize> {
        let is_equal = |slot: &Slot| slot.hash == hash && self.key(slot.number as usize) == key;
        self.slots.find(widen(hash), is_equal).map(|slot| slot.number as usize)
    }

    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> Option<usize> {
        self.find_hashed(self.hash(key), key)
    }

    /// Returns the number of a key, and whether it is new.
    #[inline]
    pub(crate) fn insert(&mut self, key: &[u8]) -> (usize, bool) {
        // An operator without a key has only the empty one.
        if key.is_empty() && self.ends.first() == Some(&0) {
            return (0, false);
        }
        let hash = self.hash(key);
        if let Some(number) = self.find_hashed(hash, key) {
            return (number, false);
        }
        let number = self.ends.len();
        self.bytes.extend_from_slice(key);
        self.ends.push(self.bytes.len());
        let slot = Slot { hash, number: u32::try_from(number).expect("memory bounds the keys") };
        self.slots.insert_unique(widen(hash), slot, |slot| widen(slot.hash));
        (number, true)
    }

    /// Returns all numbers in the order of their keys.
    pub(crate) fn sorted(&self) -> Vec<usize> {
        // Most comparisons are decided by the first bytes, which saves them two cache misses.
        let head = |key: &[u8]| {
            let mut head = [0; 16];
            let length = key.len().min(head.len());
            head[..length].copy_from_slice(&key[..length]);
            let head = u128::from_be_bytes(head);
            [(head >> 64) as u64, head as u64]
        };
        let mut all = Vec::from_iter((0..self.len()).map(|it| (head(self.key(it)), it)));
        all.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| self.key(a.1).cmp(self.key(b.1))));
        all.into_iter().map(|(_, number)| number).collect()
    }
}
