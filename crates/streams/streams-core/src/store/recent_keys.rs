//! Knows which keys the latest segments of a store lack, which saves a range scan for the first
//! record of a join or session.

use std::collections::VecDeque;
use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashSet};

/// A record in order reads at most two segments.
const SEGMENTS: usize = 2;

/// A segment with more keys is no longer tracked. This many take 320 KiB.
const KEYS: usize = 50_000;

/// The hashes of all keys of some segments, by the segment's start.
#[derive(Default)]
pub(super) struct RecentKeys {
    hasher: DefaultHashBuilder,
    segments: VecDeque<(i64, HashSet<u32>)>,
}

impl RecentKeys {
    /// Starts to track a segment that is still empty.
    pub(super) fn begin(&mut self, segment: i64) {
        self.segments.truncate(SEGMENTS - 1);
        self.segments.push_front((segment, HashSet::new()));
    }

    pub(super) fn insert(&mut self, segment: i64, key: &[u8]) {
        let Some(at) = self.segments.iter().position(|(start, _)| *start == segment) else {
            return;
        };
        let hashes = &mut self.segments[at].1;
        hashes.insert(self.hasher.hash_one(key) as u32);
        if hashes.len() > KEYS {
            self.segments.remove(at);
        }
    }

    /// False if it is not known.
    pub(super) fn lacks(&self, segment: i64, key: &[u8]) -> bool {
        let tracked = self.segments.iter().find(|(start, _)| *start == segment);
        tracked.is_some_and(|(_, hashes)| !hashes.contains(&(self.hasher.hash_one(key) as u32)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_was_written_is_never_reported_missing() {
        let mut keys = RecentKeys::default();
        keys.insert(0, b"before");
        keys.begin(10);
        assert!(keys.lacks(10, b"a") && !keys.lacks(0, b"before"));
        let written = || (0..2 * KEYS).map(usize::to_be_bytes);
        written().for_each(|key| keys.insert(10, &key));
        assert!(written().all(|key| !keys.lacks(10, &key)));
        assert!(keys.segments.is_empty());
    }
}
