//! A hash map whose clones share all entries that did not change.
//!
//! The cluster image is published after every commit, while readers still use the previous one. So
//! adding a topic must not copy ten thousand others. The map has three levels of `Arc`: a list of
//! blocks, each a list of shards, each a small hash table. A change of a shared map copies one of
//! each, about 200 pointers and entries among a hundred thousand; more changes of that shard before
//! the next publication copy nothing. A small map is a single shard.
//!
//! Hashes have no random seed per process, so that the seed of a simulation alone reproduces it.

use std::borrow::Borrow;
use std::sync::Arc;

use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use wire::{Str, Uuid};

/// The number of shards doubles when their mean size reaches this.
const ENTRIES_PER_SHARD: usize = 64;

const SHARDS_PER_BLOCK: usize = 64;

/// The maximum number of shards is two to this power.
const SHARD_BITS_MAX: u32 = 16;

/// A key of a [`SharedMap`], with a hash that is the same in every process.
pub trait SharedKey: Eq {
    /// All 64 bits must be well mixed: the upper seven mark a slot, the middle ones choose the
    /// shard, the lower ones the slot.
    fn shared_hash(&self) -> u64;
}

impl SharedKey for Uuid {
    fn shared_hash(&self) -> u64 {
        let (high, low) = self.0.split_at(8);
        mix(as_u64(high) ^ as_u64(low).rotate_left(32))
    }
}

impl SharedKey for str {
    fn shared_hash(&self) -> u64 {
        // Eight bytes at a time, since authorization looks names up.
        let (words, rest) = self.as_bytes().as_chunks::<8>();
        let add = |hash: u64, word: &[u8; 8]| mix(hash ^ u64::from_le_bytes(*word));
        mix(words.iter().fold(mix(self.len() as u64), add) ^ as_u64(rest))
    }
}

impl SharedKey for Str {
    fn shared_hash(&self) -> u64 {
        self.as_ref().shared_hash()
    }
}

/// Computes FNV-1a with a final mix: with FNV alone, the upper bits of short keys would be too
/// similar.
pub(crate) fn hash_bytes(bytes: impl Iterator<Item = u8>) -> u64 {
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    mix(hash)
}

fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    value ^ (value >> 29)
}

fn as_u64(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |value, byte| (value << 8) | u64::from(*byte))
}

type Shard<K, V> = HashTable<(K, V)>;

type Block<K, V> = Arc<[Arc<Shard<K, V>>]>;

#[derive(Clone, Debug)]
enum Shards<K, V> {
    None,
    One(Arc<Shard<K, V>>),
    /// The number of shards is a power of two.
    Many {
        blocks: Arc<[Block<K, V>]>,
        count: usize,
    },
}

/// A persistent hash map: `clone` only increments one reference count.
#[derive(Clone, Debug)]
pub struct SharedMap<K, V> {
    shards: Shards<K, V>,
    len: usize,
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { shards: Shards::None, len: 0 }
    }
}

impl<K: SharedKey + Clone, V: Clone> SharedMap<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn get<Q: SharedKey + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        if self.is_empty() {
            return None;
        }
        self.find(key.shared_hash(), |k| k.borrow() == key).map(|(_, value)| value)
    }

    /// Finds the entry with this hash that `is_key` accepts, for a look-up without an owned key.
    pub(crate) fn find(&self, hash: u64, is_key: impl Fn(&K) -> bool) -> Option<(&K, &V)> {
        let shard = match &self.shards {
            Shards::None => return None,
            Shards::One(shard) => shard,
            Shards::Many { blocks, count } => {
                let index = shard_of(hash, *count);
                &blocks[index / SHARDS_PER_BLOCK][index % SHARDS_PER_BLOCK]
            }
        };
        shard.find(hash, |(key, _)| is_key(key)).map(|(key, value)| (key, value))
    }

    /// Returns the value of `key` for a change in place. Other clones of the map keep the old
    /// value.
    pub fn get_mut<Q: SharedKey + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.get(key)?;
        let hash = key.shared_hash();
        self.shard_mut(hash).find_mut(hash, |(k, _)| k.borrow() == key).map(|(_, value)| value)
    }

    /// Sets the value of `key` and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let hash = key.shared_hash();
        let shard = self.shard_mut(hash);
        match shard.entry(hash, |(k, _)| *k == key, |(k, _)| k.shared_hash()) {
            Entry::Occupied(mut entry) => Some(std::mem::replace(&mut entry.get_mut().1, value)),
            Entry::Vacant(entry) => {
                entry.insert((key, value));
                self.len += 1;
                self.grow();
                None
            }
        }
    }

    pub fn remove<Q: SharedKey + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.get(key)?;
        let hash = key.shared_hash();
        let entry = self.shard_mut(hash).find_entry(hash, |(k, _)| k.borrow() == key).ok()?;
        let ((_, value), _) = entry.remove();
        self.len -= 1;
        Some(value)
    }

    /// Returns all entries. The order depends on the keys and the history of the map, but not on
    /// the process.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.shards().flat_map(|shard| shard.iter()).map(|(key, value)| (key, value))
    }

    /// Returns all values, in the order of [`Self::iter`].
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    fn shards(&self) -> impl Iterator<Item = &Arc<Shard<K, V>>> {
        let (only, blocks) = match &self.shards {
            Shards::None => (None, &[][..]),
            Shards::One(shard) => (Some(shard), &[][..]),
            Shards::Many { blocks, .. } => (None, &blocks[..]),
        };
        only.into_iter().chain(blocks.iter().flat_map(|block| block.iter()))
    }

    fn shard_mut(&mut self, hash: u64) -> &mut Shard<K, V> {
        if matches!(self.shards, Shards::None) {
            self.shards = Shards::One(Arc::default());
        }
        Arc::make_mut(match &mut self.shards {
            Shards::None => unreachable!("the map has just got a shard"),
            Shards::One(shard) => shard,
            Shards::Many { blocks, count } => {
                let index = shard_of(hash, *count);
                let block = &mut Arc::make_mut(blocks)[index / SHARDS_PER_BLOCK];
                &mut Arc::make_mut(block)[index % SHARDS_PER_BLOCK]
            }
        })
    }

    fn grow(&mut self) {
        let shard_count = if let Shards::Many { count, .. } = self.shards { count } else { 1 };
        if self.len <= shard_count * ENTRIES_PER_SHARD || shard_count >= 1 << SHARD_BITS_MAX {
            return;
        }
        let mut shards: Vec<Shard<K, V>> = (0..shard_count * 2).map(|_| HashTable::new()).collect();
        for (key, value) in self.iter() {
            let hash = key.shared_hash();
            let index = shard_of(hash, shards.len());
            shards[index]
                .insert_unique(hash, (key.clone(), value.clone()), |(k, _)| k.shared_hash());
        }
        let shards: Vec<_> = shards.into_iter().map(Arc::new).collect();
        let blocks = shards.chunks(SHARDS_PER_BLOCK).map(Arc::from).collect();
        self.shards = Shards::Many { blocks, count: shards.len() };
    }
}

fn shard_of(hash: u64, shard_count: usize) -> usize {
    (hash >> 32) as usize & (shard_count - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(index: usize) -> Str {
        Str::from(format!("topic-{index}"))
    }

    #[test]
    fn behaves_as_a_map() {
        let mut map = SharedMap::<Str, usize>::default();
        for index in 0..5_000 {
            assert_eq!(map.insert(name(index), index), None);
        }
        assert_eq!(map.len(), 5_000);
        assert_eq!(map.insert(name(7), 70), Some(7));
        assert_eq!(map.get("topic-7"), Some(&70));
        assert_eq!(map.remove("topic-8"), Some(8));
        assert_eq!(map.remove("topic-8"), None);
        assert_eq!(map.get_mut("topic-8"), None);
        *map.get_mut("topic-9").unwrap() = 90;
        assert_eq!(map.len(), 4_999);
        assert_eq!(map.iter().count(), 4_999);
        assert!((10..5_000).all(|index| map.get(&name(index)) == Some(&index)));
    }

    #[test]
    fn a_clone_keeps_what_it_saw() {
        let mut map = SharedMap::<Str, usize>::default();
        for index in 0..1_000 {
            map.insert(name(index), index);
        }
        let before = map.clone();
        map.insert(name(1), 10);
        map.remove("topic-2");
        map.insert(name(5_000), 5_000);
        assert_eq!(before.get("topic-1"), Some(&1));
        assert_eq!(before.get("topic-2"), Some(&2));
        assert_eq!(before.get("topic-5000"), None);
        assert_eq!(before.len(), 1_000);
    }

    #[test]
    fn a_change_copies_one_shard_only() {
        let mut map = SharedMap::<Str, usize>::default();
        for index in 0..10_000 {
            map.insert(name(index), index);
        }
        let before = map.clone();
        map.insert(name(20_000), 20_000);
        let shared = map
            .shards()
            .zip(before.shards())
            .filter(|(after, before)| Arc::ptr_eq(after, before))
            .count();
        assert_eq!(shared, map.shards().count() - 1);
        assert!(map.shards().all(|shard| shard.len() < 3 * ENTRIES_PER_SHARD));
    }
}
