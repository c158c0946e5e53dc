//! Sorting that is compiled once, for code that is not on a record's path.
//!
//! The standard library compiles its sort algorithm, about 5 kB of machine code, again for each
//! closure. So does each `collect()` into a `BTreeMap`, which sorts its input. The methods here give
//! the same results more slowly, and add almost no code to their callers.

use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Stable sorts that share one instance of the algorithm.
pub trait SharedSort<T> {
    /// Like [`slice::sort_by`].
    fn shared_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`].
    fn shared_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.shared_sort_by(|a, b| key(a).cmp(&key(b)));
    }

    /// Like [`slice::sort`].
    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// Returns the index of the item that belongs at each position; none if the items are in order.
fn sorted_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Applies a permutation cycle by cycle. A finished position points to itself.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut order[position], position);
            if source == start {
                break;
            }
            swap(position, source);
            position = source;
        }
    }
}

/// Collects pairs into a `BTreeMap` by insertion, which needs no sort.
pub trait CollectMap: Iterator + Sized {
    /// Like `collect::<BTreeMap<_, _>>()`: the last value of a key wins.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }
}

impl<I: Iterator> CollectMap for I {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every list of up to six keys below six. A key is paired with its position.
    fn lists() -> impl Iterator<Item = Vec<(u32, u32)>> {
        (0..=6).flat_map(|len| {
            let digits = move |n: u32| (0..len).map(|at| (n / 6_u32.pow(at) % 6, at)).collect();
            (0..6_u32.pow(len)).map(digits)
        })
    }

    #[test]
    fn sorts_equal_the_standard_stable_sort() {
        for list in lists() {
            let (mut expected, mut by_key, mut whole) = (list.clone(), list.clone(), list);
            expected.sort_by_key(|pair| pair.0);
            by_key.shared_sort_by_key(|pair| pair.0);
            whole.shared_sort();
            assert_eq!((&by_key, &whole), (&expected, &expected));
        }
    }

    #[test]
    fn a_map_equals_the_collected_one() {
        for list in lists() {
            assert_eq!(list.iter().copied().collect_map(), BTreeMap::from_iter(list));
        }
    }
}
