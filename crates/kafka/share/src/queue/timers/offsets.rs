//! A set of offsets in about two bytes each.

use std::collections::BTreeMap;

const LOW_BITS: u32 = 13;

#[derive(Debug, Default)]
pub(super) struct Offsets {
    /// The sorted low bits, by the high bits. No chunk is empty.
    chunks: BTreeMap<i64, Vec<u16>>,
    len: usize,
}

fn split(offset: i64) -> (i64, u16) {
    (offset >> LOW_BITS, (offset & ((1 << LOW_BITS) - 1)) as u16)
}

fn join(high: i64, lows: &[u16]) -> impl DoubleEndedIterator<Item = i64> + '_ {
    lows.iter().map(move |low| (high << LOW_BITS) | i64::from(*low))
}

/// The number of a chunk's offsets that are below `offset`.
fn rank(high: i64, lows: &[u16], offset: i64) -> usize {
    lows.partition_point(|low| (high, *low) < split(offset))
}

impl Offsets {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn insert(&mut self, offset: i64) {
        let (high, low) = split(offset);
        let lows = self.chunks.entry(high).or_default();
        if let Err(place) = lows.binary_search(&low) {
            lows.insert(place, low);
            self.len += 1;
        }
    }

    /// Returns whether the set had the offset.
    pub(super) fn remove(&mut self, offset: i64) -> bool {
        let (high, low) = split(offset);
        let Some(lows) = self.chunks.get_mut(&high) else { return false };
        let Ok(place) = lows.binary_search(&low) else { return false };
        lows.remove(place);
        self.len -= 1;
        if lows.is_empty() {
            self.chunks.remove(&high);
        } else if lows.len() < lows.capacity() / 4 {
            lows.shrink_to_fit();
        }
        true
    }

    pub(super) fn remove_below(&mut self, offset: i64) {
        while let Some(mut chunk) = self.chunks.first_entry() {
            let count = rank(*chunk.key(), chunk.get(), offset);
            self.len -= count;
            chunk.get_mut().drain(..count);
            if !chunk.get().is_empty() {
                return;
            }
            chunk.remove();
        }
    }

    /// The offsets from `offset` on, in ascending order.
    pub(super) fn starting_at(&self, offset: i64) -> impl Iterator<Item = i64> + '_ {
        let chunks = self.chunks.range(split(offset).0..);
        chunks.flat_map(move |(high, lows)| join(*high, &lows[rank(*high, lows, offset)..]))
    }

    pub(super) fn last_below(&self, offset: i64) -> Option<i64> {
        let mut chunks = self.chunks.range(..=split(offset).0).rev();
        chunks.find_map(|(high, lows)| join(*high, &lows[..rank(*high, lows, offset)]).next_back())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbors_are_found_across_chunks() {
        let mut set = Offsets::default();
        [1 << 50, 8_192, 3, 8_191, 9_000, 3].into_iter().for_each(|offset| set.insert(offset));
        assert_eq!(set.starting_at(4).collect::<Vec<_>>(), [8_191, 8_192, 9_000, 1 << 50]);
        assert_eq!(
            [3, 8_192, 1 << 50].map(|at| set.last_below(at)),
            [None, Some(8_191), Some(9_000)]
        );
        set.remove_below(9_000);
        assert_eq!((set.remove(8_192), set.remove(9_000), set.len()), (false, true, 1));
        assert_eq!(set.starting_at(i64::MIN).next(), Some(1 << 50));
    }
}
