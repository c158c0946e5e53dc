use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::controller::Random as _;
use crate::testing::FixedRandom;

type Version = (SharedTree<u64, u64>, BTreeMap<u64, u64>);

fn check_differences((old_tree, old): &Version, (new_tree, new): &Version) {
    let keys: BTreeSet<&u64> = old.keys().chain(new.keys()).collect();
    let all =
        keys.into_iter().map(|key| Difference { key, before: old.get(key), after: new.get(key) });
    assert!(old_tree.differences(new_tree).eq(all.filter(|it| it.before != it.after)));
    assert_eq!(old_tree == new_tree, old == new);
}

#[test]
fn every_version_equals_a_btree_map() {
    let mut random = FixedRandom::default();
    let mut versions = vec![Version::default()];
    // The tree grows and shrinks to nothing three times.
    for step in 0..900 {
        let (mut tree, mut map) = versions[step].clone();
        for _ in 0..random.below(12) {
            let key = random.below(500);
            if step % 300 < 120 || step % 300 < 200 && random.below(3) == 0 {
                let value = random.below(3);
                assert_eq!(tree.insert(key, value), map.insert(key, value));
            } else {
                let key = map.range(key..).next().map_or(key / 9, |(key, _)| *key);
                assert_eq!(tree.remove(&key), map.remove(&key));
            }
        }
        let from = random.below(500);
        assert!(tree.iter_from(|key| *key < from).eq(map.range(from..)));
        assert_eq!((tree.get(&from), tree.len()), (map.get(&from), map.len()));
        let version = (tree, map);
        check_differences(&versions[step], &version);
        check_differences(&version, &versions[random.below(step as u64) as usize]);
        versions.push(version);
    }
    assert!(versions.iter().all(|(tree, map)| tree.iter().eq(map)));
    assert!(versions[1..].iter().any(|(tree, _)| tree.is_empty()));
}

/// A value that counts how often it is compared.
#[derive(Clone)]
struct Counted<'a>(&'a Cell<usize>);

impl PartialEq for Counted<'_> {
    fn eq(&self, _: &Self) -> bool {
        self.0.set(self.0.get() + 1);
        true
    }
}

#[test]
fn a_comparison_visits_only_the_leaves_around_a_change() {
    let comparisons = Cell::new(0);
    let mut tree: SharedTree<_, _> =
        (0..5_000).map(|key| (key * 2, Counted(&comparisons))).collect();
    for key in (0..10_000).step_by(7).chain(0..3_000) {
        let before = tree.clone();
        if tree.remove(&key).is_none() {
            tree.insert(key, Counted(&comparisons));
        }
        comparisons.set(0);
        assert_eq!(before.differences(&tree).count(), 1);
        assert!(comparisons.get() <= 2 * NODE_LEN_MAX, "{} for {key}", comparisons.get());
    }
}
