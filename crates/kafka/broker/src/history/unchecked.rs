//! The commits that wait for the next lookup of their partition's log start offset.

use std::collections::BTreeMap;
use std::ops::Range;

/// By partition and group: the offsets that the group has passed, and its first commit.
pub(super) type Round<P, G, C> = BTreeMap<P, BTreeMap<G, (Range<i64>, C)>>;

pub(super) struct Unchecked<P, G, C> {
    waiting: Round<P, G, C>,
    has_task: bool,
}

impl<P, G, C> Default for Unchecked<P, G, C> {
    fn default() -> Self {
        Self { waiting: Round::new(), has_task: false }
    }
}

impl<P: Ord, G: Ord, C> Unchecked<P, G, C> {
    /// Returns whether the caller has to start the task that takes the rounds.
    pub(super) fn add(
        &mut self,
        partition: P,
        group: G,
        passed: Range<i64>,
        commit: impl FnOnce() -> Option<C>,
    ) -> bool {
        let groups = self.waiting.entry(partition).or_default();
        if let Some((earlier, _)) = groups.get_mut(&group) {
            earlier.end = earlier.end.max(passed.end);
        } else if let Some(commit) = commit() {
            groups.insert(group, (passed, commit));
        }
        !std::mem::replace(&mut self.has_task, true)
    }

    /// The task has to end after `None`.
    pub(super) fn take(&mut self) -> Option<Round<P, G, C>> {
        self.has_task = !self.waiting.is_empty();
        self.has_task.then(|| std::mem::take(&mut self.waiting))
    }

    /// Keeps the commits of a failed lookup for the next round.
    pub(super) fn put_back(&mut self, partition: P, groups: BTreeMap<G, (Range<i64>, C)>) {
        let waiting = self.waiting.entry(partition).or_default();
        for (group, (passed, commit)) in groups {
            let end = waiting.get(&group).map_or(passed.end, |later| later.0.end.max(passed.end));
            waiting.insert(group, (passed.start..end, commit));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_commits_share_one_task_and_one_lookup() {
        let mut unchecked = Unchecked::default();
        assert!(unchecked.add(0, "a", 1..5, || Some("first")));
        for offset in 5..100 {
            assert!(!unchecked.add(0, "a", offset..offset + 1, || unreachable!()));
        }
        assert!(!unchecked.add(0, "b", 7..8, || Some("other")));
        let groups = [("a", (1..100, "first")), ("b", (7..8, "other"))];
        assert_eq!(unchecked.take(), Some([(0, groups.into())].into()));
        assert_eq!(unchecked.take(), None);
        assert!(unchecked.add(0, "a", 100..101, || Some("next")));
    }

    #[test]
    fn a_failed_lookup_keeps_the_offset_before_the_skip() {
        let mut unchecked = Unchecked::default();
        unchecked.add(0, "a", 1..5, || Some("first"));
        let failed = unchecked.take().unwrap().remove(&0).unwrap();
        assert!(!unchecked.add(0, "a", 5..6, || Some("later")));
        unchecked.put_back(0, failed);
        assert_eq!(unchecked.take().unwrap()[&0]["a"], (1..6, "first"));
    }
}
