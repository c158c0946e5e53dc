//! An ordered map whose clones share their memory.
//!
//! The entries are in pages that are copied on write. A change after a clone copies one page, and
//! comparing two versions skips the pages that they share.

use std::sync::Arc;

/// A page with more entries is split.
const PAGE_MAX: usize = if cfg!(test) { 4 } else { 512 };

type Page<K, V> = Arc<Vec<(K, V)>>;

#[derive(Debug, Clone)]
pub(crate) struct SharedMap<K, V> {
    /// In key order; none is empty.
    pages: Vec<Page<K, V>>,
    len: usize,
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { pages: Vec::new(), len: 0 }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.pages.iter().flat_map(|it| it.iter()).eq(other.pages.iter().flat_map(|it| it.iter()))
    }
}

impl<K: Eq, V: Eq> Eq for SharedMap<K, V> {}

impl<K: Ord + Copy, V: Clone + PartialEq> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The page for a key, and the key's position in it.
    fn find(&self, key: K) -> (usize, Result<usize, usize>) {
        let number = self.pages.partition_point(|page| page[0].0 <= key).saturating_sub(1);
        let page = self.pages.get(number);
        (number, page.map_or(Err(0), |page| page.binary_search_by_key(&key, |entry| entry.0)))
    }

    pub(crate) fn get(&self, key: K) -> Option<&V> {
        let (number, at) = self.find(key);
        at.ok().map(|at| &self.pages[number][at].1)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.pages.iter().flat_map(|page| page.iter()).map(|(_, value)| value)
    }

    /// The values of `key` and all greater keys.
    pub(crate) fn values_from(&self, key: K) -> impl Iterator<Item = &V> {
        let (number, Ok(at) | Err(at)) = self.find(key);
        self.pages[number..].iter().flat_map(|page| page.iter()).skip(at).map(|(_, value)| value)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let (number, at) = self.find(key);
        if self.pages.is_empty() {
            self.pages.push(Arc::default());
        }
        let page = Arc::make_mut(&mut self.pages[number]);
        match at {
            Ok(at) => page[at].1 = value,
            Err(at) => page.insert(at, (key, value)),
        }
        self.len += usize::from(at.is_err());
        if page.len() > PAGE_MAX {
            let upper = page.split_off(PAGE_MAX / 2);
            page.shrink_to_fit();
            self.pages.insert(number + 1, Arc::new(upper));
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let (number, Ok(at)) = self.find(key) else { return None };
        let (_, value) = Arc::make_mut(&mut self.pages[number]).remove(at);
        if self.pages[number].is_empty() {
            self.pages.remove(number);
        }
        self.len -= 1;
        Some(value)
    }

    /// The values of the entries that `other` does not have.
    pub(crate) fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a V> {
        let mut theirs = other.pages.iter().peekable();
        let own = self.pages.iter().filter(move |page| {
            while theirs.next_if(|it| !Arc::ptr_eq(it, page) && it[0].0 < page[0].0).is_some() {}
            theirs.next_if(|it| Arc::ptr_eq(it, page)).is_none()
        });
        let entries = own.flat_map(|page| page.iter());
        entries.filter(|(key, value)| other.get(*key) != Some(value)).map(|(_, value)| value)
    }
}
