//! The members of an object, in their order.

use std::borrow::Cow;
use std::hash::BuildHasher as _;

use hashbrown::{DefaultHashBuilder, HashTable};

/// Up to so many members, a search is faster than a hash table.
const SEARCHED_MAX: usize = 32;

/// Values by their names. A repeated name has the last value, at the position of the first.
#[derive(Clone, Debug)]
pub struct Members<'a, V> {
    list: Vec<(Cow<'a, str>, V)>,
    /// A Bloom filter of the names, which saves most searches for an absent one.
    filter: u64,
    index: Option<Box<Index>>,
}

/// Positions in the list, by the hashes of their names.
#[derive(Clone, Debug, Default)]
struct Index {
    hasher: DefaultHashBuilder,
    positions: HashTable<usize>,
}

#[inline]
fn filter_bit(name: &str) -> u64 {
    let value = |byte: Option<&u8>| byte.map_or(0, |byte| usize::from(*byte));
    let bytes = name.as_bytes();
    1 << ((bytes.len() * 11 + value(bytes.first()) * 5 + value(bytes.last())) % 64)
}

impl<'a, V> Members<'a, V> {
    pub fn with_capacity(capacity: usize) -> Self {
        Members { list: Vec::with_capacity(capacity), filter: 0, index: None }
    }

    pub fn len(&self) -> usize {
        self.list.len()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    #[inline]
    pub fn insert(&mut self, name: Cow<'a, str>, value: V) {
        if let Some(at) = self.position(&name) {
            self.list[at].1 = value;
            return;
        }
        self.filter |= filter_bit(&name);
        self.list.push((name, value));
        if self.list.len() > SEARCHED_MAX {
            self.complete_index();
        }
    }

    fn complete_index(&mut self) {
        let Index { hasher, positions } = &mut **self.index.get_or_insert_default();
        let hash = |at: &usize| hasher.hash_one(&*self.list[*at].0);
        for at in positions.len()..self.list.len() {
            positions.insert_unique(hash(&at), at, hash);
        }
    }

    #[inline]
    pub fn position(&self, name: &str) -> Option<usize> {
        if self.filter & filter_bit(name) == 0 {
            return None;
        }
        let Some(index) = &self.index else { return self.keys().position(|it| it == name) };
        index.positions.find(index.hasher.hash_one(name), |at| self.list[*at].0 == name).copied()
    }

    #[inline]
    pub fn get(&self, name: &str) -> Option<&V> {
        self.position(name).map(|at| &self.list[at].1)
    }

    /// As [`Members::get`], and faster if the member is at this position, as it is in a record that
    /// has the order of its schema.
    #[inline]
    pub fn get_near(&self, position: usize, name: &str) -> Option<&V> {
        match self.list.get(position) {
            Some((found, value)) if found == name => Some(value),
            _ => self.get(name),
        }
    }

    pub fn contains_key(&self, name: &str) -> bool {
        self.position(name).is_some()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &V)> + Clone {
        self.list.iter().map(|(name, value)| (&**name, value))
    }

    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|(name, _)| &**name)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.list.iter().map(|(_, value)| value)
    }

    /// The same names, without a borrow, with other values.
    pub(crate) fn into_owned<W>(self, owned: impl Fn(V) -> W) -> Members<'static, W> {
        let own = |(name, value): (Cow<'a, str>, V)| (Cow::Owned(name.into_owned()), owned(value));
        let list = self.list.into_iter().map(own).collect();
        Members { list, filter: self.filter, index: self.index }
    }
}

impl<V> Default for Members<'_, V> {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

/// The order does not count.
impl<V: PartialEq> PartialEq for Members<'_, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().all(|(name, value)| other.get(name) == Some(value))
    }
}

impl<'a, V> FromIterator<(Cow<'a, str>, V)> for Members<'a, V> {
    fn from_iter<I: IntoIterator<Item = (Cow<'a, str>, V)>>(pairs: I) -> Self {
        let mut members = Self::default();
        for (name, value) in pairs {
            members.insert(name, value);
        }
        members
    }
}

impl<'a, V> IntoIterator for Members<'a, V> {
    type Item = (Cow<'a, str>, V);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.list.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_name_keeps_its_position_at_any_size() {
        for count in [1, SEARCHED_MAX, SEARCHED_MAX + 1, 500] {
            let pairs = (0..2 * count).map(|at| (Cow::Owned(format!("n{}", at % count)), at));
            let members: Members<'_, usize> = pairs.collect();
            assert!(members.values().copied().eq(count..2 * count));
            for at in 0..count {
                assert_eq!(members.get_near(0, &format!("n{at}")), Some(&(count + at)));
            }
            assert_eq!(members.get(&format!("n{count}")), None);
        }
    }
}
