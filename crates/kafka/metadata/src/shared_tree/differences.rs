//! Compares two versions of a tree, and skips the nodes that they share.

use std::cmp::Ordering;

use super::{Node, SharedTree};

/// A key whose value differs between two trees. A tree that lacks the key has `None`.
#[derive(Debug, PartialEq, Eq)]
pub struct Difference<'a, K, V> {
    pub key: &'a K,
    pub before: Option<&'a V>,
    pub after: Option<&'a V>,
}

impl<K: Ord, V: PartialEq> SharedTree<K, V> {
    /// Returns what differs in `after`, in the order of the keys. If one tree is a changed clone of
    /// the other, the cost follows the number of changes.
    pub fn differences<'a>(
        &'a self,
        after: &'a Self,
    ) -> impl Iterator<Item = Difference<'a, K, V>> {
        let mut before = Unvisited::of(self);
        let mut after = Unvisited::of(after);
        std::iter::from_fn(move || next_difference(&mut before, &mut after))
    }
}

enum Part<'a, K, V> {
    Entry(&'a K, &'a V),
    /// A leaf has the height 1.
    Subtree {
        node: &'a Node<K, V>,
        height: usize,
    },
}

/// The rest of a tree. The part with the lowest keys is the last.
struct Unvisited<'a, K, V>(Vec<Part<'a, K, V>>);

impl<'a, K, V> Unvisited<'a, K, V> {
    fn of(tree: &'a SharedTree<K, V>) -> Self {
        let path = std::iter::successors(Some(&*tree.root), |node| match node {
            Node::Branch(children) => Some(&*children[0].1),
            Node::Leaf(_) => None,
        });
        Self(vec![Part::Subtree { node: &tree.root, height: path.count() }])
    }

    /// The height of the next part, if that is a subtree, or 0.
    fn height(&self) -> usize {
        match self.0.last() {
            Some(Part::Subtree { height, .. }) => *height,
            _ => 0,
        }
    }

    /// Replaces the next part, a subtree, with its children or entries.
    fn descend(&mut self) {
        let Some(Part::Subtree { node, height }) = self.0.pop() else { return };
        match node {
            Node::Leaf(entries) => {
                self.0.extend(entries.iter().rev().map(|(key, value)| Part::Entry(key, value)));
            }
            Node::Branch(children) => {
                let children = children.iter().rev();
                self.0.extend(children.map(|(_, node)| Part::Subtree { node, height: height - 1 }));
            }
        }
    }

    fn pop_entry(&mut self) -> Option<(&'a K, &'a V)> {
        match self.0.pop()? {
            Part::Entry(key, value) => Some((key, value)),
            Part::Subtree { .. } => None,
        }
    }
}

fn next_difference<'a, K: Ord, V: PartialEq>(
    before: &mut Unvisited<'a, K, V>,
    after: &mut Unvisited<'a, K, V>,
) -> Option<Difference<'a, K, V>> {
    loop {
        let order = match (before.0.last(), after.0.last()) {
            (None, None) => return None,
            (Some(Part::Subtree { node: old, .. }), Some(Part::Subtree { node: new, .. }))
                if std::ptr::eq(*old, *new) =>
            {
                before.0.pop();
                after.0.pop();
                continue;
            }
            (Some(Part::Entry(old, _)), Some(Part::Entry(new, _))) => old.cmp(new),
            (Some(Part::Entry(..)), None) => Ordering::Less,
            (None, Some(Part::Entry(..))) => Ordering::Greater,
            // The higher subtree may contain the other. One that is shared but not yet aligned is
            // opened only along its first children: the later ones meet again.
            _ if before.height() >= after.height() => {
                before.descend();
                continue;
            }
            _ => {
                after.descend();
                continue;
            }
        };
        let old = if order.is_le() { before.pop_entry() } else { None };
        let new = if order.is_ge() { after.pop_entry() } else { None };
        let difference = Difference {
            key: old.or(new)?.0,
            before: old.map(|(_, value)| value),
            after: new.map(|(_, value)| value),
        };
        if difference.before != difference.after {
            return Some(difference);
        }
    }
}
