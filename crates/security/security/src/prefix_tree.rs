//! A map that finds all of its keys that are prefixes of a name.
//!
//! It is a radix tree whose clones share their nodes. A change copies the nodes on the path to its
//! key. Nothing here recurses, since a path can be as long as a name.

use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct PrefixTree<T> {
    root: Arc<Node<T>>,
}

/// Any node but the root has a label, and a value or several children.
#[derive(Clone, Debug)]
struct Node<T> {
    /// What its key has beyond its parent's.
    label: Vec<u8>,
    value: Option<T>,
    /// Sorted by the first byte of their labels.
    children: Vec<(u8, Arc<Self>)>,
}

impl<T> Default for PrefixTree<T> {
    fn default() -> Self {
        Self { root: Arc::new(Node::new(&[])) }
    }
}

impl<T> PrefixTree<T> {
    /// Returns the values of the prefixes of `name`, that of the longest first.
    pub(crate) fn prefixes_of<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = &'a T> + use<'a, T> {
        // Most names have at most one, and need no allocation.
        let mut longest = None;
        let mut shorter = Vec::new();
        let mut next = Some((&*self.root, name.as_bytes()));
        while let Some((node, rest)) = next {
            if let Some(value) = &node.value {
                shorter.extend(longest.replace(value));
            }
            next = node.step(rest).map(|(at, rest)| (&*node.children[at].1, rest));
        }
        longest.into_iter().chain(shorter.into_iter().rev())
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        let mut unvisited = vec![&*self.root];
        let nodes = std::iter::from_fn(move || {
            let node = unvisited.pop()?;
            unvisited.extend(node.children.iter().map(|(_, child)| &**child));
            Some(node)
        });
        nodes.filter_map(|node| node.value.as_ref())
    }
}

impl<T: Clone + Default> PrefixTree<T> {
    pub(crate) fn get_or_insert_default(&mut self, key: &str) -> &mut T {
        let mut node = Arc::make_mut(&mut self.root);
        let mut rest = key.as_bytes();
        while let Some(&first) = rest.first() {
            let at = node.position(first).unwrap_or_else(|at| {
                node.children.insert(at, (first, Arc::new(Node::new(rest))));
                at
            });
            node = Arc::make_mut(&mut node.children[at].1);
            let common = node.label.iter().zip(rest).take_while(|(a, b)| a == b).count();
            if common < node.label.len() {
                node.split(common);
            }
            rest = &rest[common..];
        }
        node.value.get_or_insert_default()
    }

    pub(crate) fn remove(&mut self, key: &str) {
        let mut node = Arc::make_mut(&mut self.root);
        let mut rest = key.as_bytes();
        loop {
            if rest.is_empty() {
                node.value = None;
                break;
            }
            let Some((at, after)) = node.step(rest) else { return };
            if after.is_empty() && node.children[at].1.children.is_empty() {
                node.children.remove(at);
                break;
            }
            node = Arc::make_mut(&mut node.children[at].1);
            rest = after;
        }
        let is_root = node.label.is_empty();
        if !is_root && node.value.is_none() && node.children.len() == 1 {
            let mut child = Arc::unwrap_or_clone(node.children.remove(0).1);
            child.label = [&node.label[..], &child.label].concat();
            *node = child;
        }
    }
}

impl<T> Node<T> {
    fn new(label: &[u8]) -> Self {
        Self { label: label.to_vec(), value: None, children: Vec::new() }
    }

    fn position(&self, first: u8) -> Result<usize, usize> {
        self.children.binary_search_by_key(&first, |(first, _)| *first)
    }

    /// The position of the child whose label `rest` begins with, and what follows that label.
    fn step<'a>(&self, rest: &'a [u8]) -> Option<(usize, &'a [u8])> {
        let at = self.position(*rest.first()?).ok()?;
        Some((at, rest.strip_prefix(&self.children[at].1.label[..])?))
    }

    /// Keeps `len` bytes of the label, and moves everything else into a new child.
    fn split(&mut self, len: usize) {
        let child = Self {
            label: self.label.split_off(len),
            value: self.value.take(),
            children: std::mem::take(&mut self.children),
        };
        self.children.push((child.label[0], Arc::new(child)));
    }
}

impl<T> Drop for Node<T> {
    fn drop(&mut self) {
        while let Some((_, child)) = self.children.pop() {
            if let Some(mut child) = Arc::into_inner(child) {
                self.children.append(&mut child.children);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_prefixes_come_longest_first_and_need_no_stack() {
        let name = "a".repeat(10_000);
        let mut tree = PrefixTree::default();
        for len in (1..=name.len()).rev() {
            *tree.get_or_insert_default(&name[..len]) = len;
        }
        let before = tree.clone();
        tree.remove("aa");
        assert!(tree.prefixes_of("aaaab").eq(&[4, 3, 1]));
        assert!(before.prefixes_of("aaaab").eq(&[4, 3, 2, 1]));
        assert_eq!(tree.prefixes_of(&name).count(), name.len() - 1);
    }

    #[test]
    fn a_removal_leaves_no_nodes_behind() {
        let keys = ["team", "team.a", "team.b", "tea", "other"];
        for first in 0..keys.len() {
            let mut tree = PrefixTree::<()>::default();
            for key in keys {
                tree.get_or_insert_default(key);
            }
            tree.remove("te");
            assert_eq!(tree.values().count(), keys.len());
            keys[first..].iter().chain(&keys[..first]).for_each(|key| tree.remove(key));
            assert!(tree.root.children.is_empty());
        }
    }
}
