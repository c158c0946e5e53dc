//! The bindings of one exchange, by the words of their keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::entities::Binding;

/// A key has at most 256 words, which bounds the recursion.
#[derive(Debug, Default)]
pub(super) struct Trie {
    /// By the key of their record.
    bindings: BTreeMap<Bytes, Arc<Binding>>,
    children: BTreeMap<Box<str>, Trie>,
}

/// The empty key has no words.
fn words(key: &str) -> impl Iterator<Item = &str> {
    key.split('.').skip(usize::from(key.is_empty()))
}

impl Trie {
    pub(super) fn is_empty(&self) -> bool {
        self.bindings.is_empty() && self.children.is_empty()
    }

    pub(super) fn insert(&mut self, id: Bytes, binding: &Arc<Binding>) {
        let node = words(&binding.key)
            .fold(self, |node, word| node.children.entry(word.into()).or_default());
        node.bindings.insert(id, Arc::clone(binding));
    }

    pub(super) fn remove(&mut self, id: &[u8], key: &str) {
        self.remove_below(id, &mut words(key));
    }

    fn remove_below(&mut self, id: &[u8], words: &mut dyn Iterator<Item = &str>) {
        let Some(word) = words.next() else {
            self.bindings.remove(id);
            return;
        };
        let Some(child) = self.children.get_mut(word) else { return };
        child.remove_below(id, words);
        if child.is_empty() {
            self.children.remove(word);
        }
    }

    pub(super) fn all<'a>(&'a self, visit: &mut dyn FnMut(&'a Binding)) {
        self.bindings.values().for_each(|binding| visit(binding));
        self.children.values().for_each(|child| child.all(visit));
    }

    /// Visits the bindings with exactly this key.
    pub(super) fn equal<'a>(&'a self, key: &str, visit: &mut dyn FnMut(&'a Binding)) {
        if let Some(node) = words(key).try_fold(self, |node, word| node.children.get(word)) {
            node.bindings.values().for_each(|binding| visit(binding));
        }
    }

    /// Visits the bindings whose pattern matches: `*` is one word, and `#` any number of words. It
    /// follows all alternatives at once, so no pattern makes it backtrack.
    pub(super) fn matching<'a>(&'a self, key: &str, visit: &mut dyn FnMut(&'a Binding)) {
        // Each node comes with whether it stands for `#`, and so may take further words.
        fn enter<'a>(states: &mut Vec<(&'a Trie, bool)>, node: &'a Trie) {
            states.push((node, false));
            let hashes = std::iter::successors(Some(node), |node| node.children.get("#"));
            states.extend(hashes.skip(1).map(|node| (node, true)));
        }
        let (mut states, mut next) = (Vec::new(), Vec::new());
        enter(&mut states, self);
        for word in words(key) {
            for (node, is_hash) in states.drain(..) {
                if is_hash {
                    next.push((node, true));
                }
                let literal = node.children.get(word).filter(|_| word != "#");
                for child in literal.into_iter().chain(node.children.get("*")) {
                    enter(&mut next, child);
                }
            }
            next.sort_unstable_by_key(|(node, _)| std::ptr::from_ref(*node));
            next.dedup_by_key(|(node, _)| std::ptr::from_ref(*node));
            std::mem::swap(&mut states, &mut next);
        }
        states.iter().flat_map(|(node, _)| node.bindings.values()).for_each(|it| visit(it));
    }
}
