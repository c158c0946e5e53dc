//! Folds many names into few nodes: the heaviest stay alone, the rest go by the beginning of their
//! names.

use std::collections::{BTreeMap, BTreeSet};

use sorting::{CollectMap as _, SharedSort as _};

/// The node for whatever fits nowhere else.
const OTHERS: &str = "others";

pub(super) struct Fold<'a> {
    alone: BTreeSet<&'a str>,
    /// How many names begin with each of these.
    prefixes: BTreeMap<&'a str, usize>,
    others: usize,
}

/// The part of a name up to its first separator, which people use to say what belongs together.
fn prefix(name: &str) -> &str {
    name.find(['.', '-', '_', ':', '/']).map_or(name, |at| &name[..=at])
}

impl<'a> Fold<'a> {
    /// Makes at most `nodes_max` nodes of names with weights.
    pub(super) fn new(weights: &BTreeMap<&'a str, f64>, nodes_max: usize) -> Self {
        let mut names: Vec<(&str, f64)> =
            weights.iter().map(|(name, weight)| (*name, *weight)).collect();
        if names.len() <= nodes_max {
            let alone = names.into_iter().map(|(name, _)| name).collect();
            return Self { alone, prefixes: BTreeMap::new(), others: 0 };
        }
        names.shared_sort_by(|a, b| b.1.total_cmp(&a.1));
        let rest = names.split_off(nodes_max / 2);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, _) in &rest {
            *counts.entry(prefix(name)).or_default() += 1;
        }
        let mut prefixes: Vec<(&str, usize)> =
            counts.into_iter().filter(|(_, count)| *count > 1).collect();
        prefixes.shared_sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        prefixes.truncate(nodes_max - nodes_max / 2 - 1);
        let folded: usize = prefixes.iter().map(|(_, count)| count).sum();
        Self {
            alone: names.into_iter().map(|(name, _)| name).collect(),
            prefixes: prefixes.into_iter().collect_map(),
            others: rest.len() - folded,
        }
    }

    /// The node that a name belongs to, and how many names that has.
    pub(super) fn node_of(&self, name: &str) -> (String, usize) {
        if self.alone.contains(name) {
            return (name.to_owned(), 1);
        }
        match self.prefixes.get(prefix(name)) {
            Some(count) => (format!("{}*", prefix(name)), *count),
            None => (OTHERS.to_owned(), self.others),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heaviest_stay_alone() {
        let names: Vec<String> = (0..1_000).map(|n| format!("shop.{n}")).collect();
        let mut weights: BTreeMap<&str, f64> =
            names.iter().map(|name| (name.as_str(), 0.0)).collect();
        weights.extend([("busy", 9.0), ("shop.7", 5.0), ("lone", 0.0)]);
        let fold = Fold::new(&weights, 4);
        assert_eq!(fold.node_of("busy"), ("busy".to_owned(), 1));
        assert_eq!(fold.node_of("shop.7"), ("shop.7".to_owned(), 1));
        assert_eq!(fold.node_of("shop.8"), ("shop.*".to_owned(), 999));
        assert_eq!(fold.node_of("lone"), ("others".to_owned(), 1));
        let few = Fold::new(&weights, 2_000);
        assert_eq!(few.node_of("shop.8"), ("shop.8".to_owned(), 1));
    }
}
