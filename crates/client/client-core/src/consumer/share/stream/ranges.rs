//! A set of offsets whose size and cost depend on its gaps, not on the number of offsets.

use std::collections::BTreeMap;

/// The last offset of each range by its first. Ranges neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(super) struct Ranges(BTreeMap<i64, i64>);

impl Ranges {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The first and the last offset of each range.
    pub(super) fn bounds(&self) -> impl Iterator<Item = (i64, i64)> {
        self.0.iter().map(|(first, last)| (*first, *last))
    }

    pub(super) fn offsets(&self) -> impl Iterator<Item = i64> {
        self.bounds().flat_map(|(first, last)| first..=last)
    }

    fn around(&self, offset: i64) -> Option<(i64, i64)> {
        let (first, last) = self.0.range(..=offset).next_back()?;
        (offset <= *last).then_some((*first, *last))
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        self.around(offset).is_some()
    }

    pub(super) fn insert(&mut self, offset: i64) {
        let first = match self.0.range(..=offset).next_back() {
            Some((_, last)) if offset <= *last => return,
            Some((first, last)) if *last + 1 == offset => *first,
            _ => offset,
        };
        let last = self.0.remove(&offset.saturating_add(1)).unwrap_or(offset);
        self.0.insert(first, last);
    }

    pub(super) fn remove(&mut self, offset: i64) {
        let Some((first, last)) = self.around(offset) else { return };
        if first < offset {
            self.0.insert(first, offset - 1);
        } else {
            self.0.remove(&first);
        }
        if offset < last {
            self.0.insert(offset + 1, last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_merge_and_split() {
        let mut ranges = Ranges::default();
        [1, 3, 2, 2, 0, 7, 4].into_iter().for_each(|offset| ranges.insert(offset));
        assert_eq!(ranges.bounds().collect::<Vec<_>>(), [(0, 4), (7, 7)]);
        [2, 0, 7, 5].into_iter().for_each(|offset| ranges.remove(offset));
        assert_eq!(ranges.bounds().collect::<Vec<_>>(), [(1, 1), (3, 4)]);
        assert!(ranges.offsets().eq((0..9).filter(|offset| ranges.contains(*offset))));
    }
}
