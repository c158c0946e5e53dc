//! An ordered map whose clones share all entries that did not change.
//!
//! It is a B+ tree with each node in an `Arc`. A change of a shared tree copies the nodes on the path
//! to one leaf. Two versions of a tree are compared without a visit to the nodes that they share, so
//! whoever keeps an index of one version can update it at the cost of what has changed.
//!
//! A node is removed when it is empty, and never merged with its neighbour. The height is still
//! logarithmic, in the number of insertions.

mod differences;

use std::borrow::Borrow;
use std::sync::Arc;
use std::{fmt, slice};

pub use differences::Difference;

/// A node with more entries or children is split.
const NODE_LEN_MAX: usize = if cfg!(test) { 4 } else { 32 };

/// A subtree, with a key that is above all keys of the earlier ones, and not above any of its own.
/// The key of a node's first child is not used.
type Child<K, V> = (K, Arc<Node<K, V>>);

/// All leaves have the same depth.
#[derive(Clone)]
enum Node<K, V> {
    Leaf(Vec<(K, V)>),
    Branch(Vec<Child<K, V>>),
}

/// A persistent ordered map: `clone` only increments one reference count.
#[derive(Clone)]
pub struct SharedTree<K, V> {
    root: Arc<Node<K, V>>,
    len: usize,
}

impl<K, V> Default for SharedTree<K, V> {
    fn default() -> Self {
        Self { root: Arc::new(Node::Leaf(Vec::new())), len: 0 }
    }
}

impl<K, V> SharedTree<K, V> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all entries, in the order of their keys.
    pub fn iter(&self) -> Entries<'_, K, V> {
        self.iter_from(|_| false)
    }

    /// Returns the entries in order, without the first ones, for whose keys `is_before` is true.
    pub fn iter_from(&self, is_before: impl Fn(&K) -> bool) -> Entries<'_, K, V> {
        let mut branches = Vec::new();
        let mut node = &*self.root;
        loop {
            match node {
                Node::Branch(children) => {
                    let at = children[1..].partition_point(|(key, _)| is_before(key));
                    branches.push(children[at + 1..].iter());
                    node = &children[at].1;
                }
                Node::Leaf(entries) => {
                    let at = entries.partition_point(|(key, _)| is_before(key));
                    return Entries { branches, leaf: entries[at..].iter() };
                }
            }
        }
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Branch(children) => node = &children[child_of(children, key)].1,
                Node::Leaf(entries) => return Some(&entries[position(entries, key).ok()?].1),
            }
        }
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }
}

impl<K: Ord + Clone, V: Clone> SharedTree<K, V> {
    /// Sets the value of `key` and returns the previous one. Other clones keep the old value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let root = Arc::make_mut(&mut self.root);
        let previous = root.insert(key, value);
        if let Some(upper) = root.split_if_full() {
            let lower = (upper.0.clone(), Arc::clone(&self.root));
            self.root = Arc::new(Node::Branch(vec![lower, upper]));
        }
        self.len += usize::from(previous.is_none());
        previous
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.get(key)?;
        let removed = Arc::make_mut(&mut self.root).remove(key);
        while let Node::Branch(children) = &*self.root
            && let [(_, only)] = &children[..]
        {
            self.root = Arc::clone(only);
        }
        self.len -= 1;
        removed
    }
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    /// May leave this node too large; its parent splits it.
    fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self {
            Self::Leaf(entries) => match position(entries, &key) {
                Ok(at) => Some(std::mem::replace(&mut entries[at].1, value)),
                Err(at) => {
                    entries.reserve_exact(1);
                    entries.insert(at, (key, value));
                    None
                }
            },
            Self::Branch(children) => {
                let at = child_of(children, &key);
                let child = Arc::make_mut(&mut children[at].1);
                let previous = child.insert(key, value);
                if let Some(upper) = child.split_if_full() {
                    children.insert(at + 1, upper);
                }
                previous
            }
        }
    }

    /// Returns the upper half of a node that is too large.
    fn split_if_full(&mut self) -> Option<Child<K, V>> {
        if self.len() <= NODE_LEN_MAX {
            return None;
        }
        Some(match self {
            Self::Leaf(entries) => {
                let upper = upper_half(entries);
                (upper[0].0.clone(), Arc::new(Self::Leaf(upper)))
            }
            Self::Branch(children) => {
                let upper = upper_half(children);
                (upper[0].0.clone(), Arc::new(Self::Branch(upper)))
            }
        })
    }

    /// May leave this node empty; its parent removes it.
    fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        match self {
            Self::Leaf(entries) => {
                let at = position(entries, key).ok()?;
                Some(entries.remove(at).1)
            }
            Self::Branch(children) => {
                let at = child_of(children, key);
                let child = Arc::make_mut(&mut children[at].1);
                let removed = child.remove(key);
                if child.len() == 0 {
                    children.remove(at);
                }
                removed
            }
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Leaf(entries) => entries.len(),
            Self::Branch(children) => children.len(),
        }
    }
}

fn upper_half<T>(items: &mut Vec<T>) -> Vec<T> {
    let upper = items.split_off(items.len() / 2);
    items.shrink_to_fit();
    upper
}

fn child_of<K: Borrow<Q>, V, Q: Ord + ?Sized>(children: &[Child<K, V>], key: &Q) -> usize {
    children[1..].partition_point(|(lowest, _)| lowest.borrow() <= key)
}

fn position<K: Borrow<Q>, V, Q: Ord + ?Sized>(entries: &[(K, V)], key: &Q) -> Result<usize, usize> {
    entries.binary_search_by(|(other, _)| other.borrow().cmp(key))
}

/// The entries of a [`SharedTree`], in the order of their keys.
pub struct Entries<'a, K, V> {
    /// The later children of each branch above the leaf.
    branches: Vec<slice::Iter<'a, Child<K, V>>>,
    leaf: slice::Iter<'a, (K, V)>,
}

impl<'a, K, V> Iterator for Entries<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((key, value)) = self.leaf.next() {
                return Some((key, value));
            }
            match self.branches.last_mut()?.next().map(|(_, node)| &**node) {
                Some(Node::Branch(children)) => self.branches.push(children.iter()),
                Some(Node::Leaf(entries)) => self.leaf = entries.iter(),
                None => _ = self.branches.pop(),
            }
        }
    }
}

impl<K, V> fmt::Debug for Entries<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entries").finish_non_exhaustive()
    }
}

impl<'a, K, V> IntoIterator for &'a SharedTree<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Entries<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedTree<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut tree = Self::default();
        for (key, value) in entries {
            tree.insert(key, value);
        }
        tree
    }
}

impl<K: Ord, V: PartialEq> PartialEq for SharedTree<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.differences(other).next().is_none()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedTree<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

#[cfg(test)]
mod tests;
