//! A key of the write buffer, stored inline if it is short.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Deref;

/// Enough for the window and session keys of an `i64`.
const INLINE_MAX: usize = 38;

/// Most keys lie in the B-tree's nodes, so a search follows no pointer to compare them.
#[derive(Debug, Clone)]
pub(super) enum Key {
    Inline(u8, [u8; INLINE_MAX]),
    Heap(Box<[u8]>),
}

impl Key {
    pub(super) fn new(bytes: &[u8]) -> Self {
        if bytes.len() > INLINE_MAX {
            return Self::Heap(bytes.into());
        }
        let mut inline = [0; INLINE_MAX];
        inline[..bytes.len()].copy_from_slice(bytes);
        Self::Inline(bytes.len() as u8, inline)
    }

    /// Returns the bytes that a key of this length allocates.
    pub(super) fn heap_bytes(key: &[u8]) -> usize {
        if key.len() > INLINE_MAX { key.len() } else { 0 }
    }
}

impl Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Heap(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    #[inline(always)]
    fn cmp(&self, other: &Self) -> Ordering {
        let (Self::Inline(length, bytes), Self::Inline(other_length, other_bytes)) = (self, other)
        else {
            return (**self).cmp(other);
        };
        // The padding is zero, so three integers and the length give the order without `memcmp`.
        let wide = |bytes: &[u8]| bytes.first_chunk().map_or(0, |b| u128::from_be_bytes(*b));
        let tail = |bytes: &[u8]| bytes.last_chunk().map_or(0, |b| u64::from_be_bytes(*b));
        wide(bytes)
            .cmp(&wide(other_bytes))
            .then_with(|| wide(&bytes[16..]).cmp(&wide(&other_bytes[16..])))
            .then_with(|| tail(bytes).cmp(&tail(other_bytes)))
            .then(length.cmp(other_length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_ordered_as_their_bytes() {
        let random = env::Random::seeded(1);
        let bytes = || -> Vec<u8> {
            (0..random.below(42)).map(|_| if random.chance(1, 12) { 255 } else { 0 }).collect()
        };
        for _ in 0..20_000 {
            let (a, b) = (bytes(), bytes());
            assert_eq!(Key::new(&a).cmp(&Key::new(&b)), a.cmp(&b), "{a:?} {b:?}");
        }
    }
}
