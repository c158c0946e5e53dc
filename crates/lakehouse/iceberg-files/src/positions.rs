//! Sets of rows of one file.

/// A bitmap, with one bit for each row up to the highest position in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Positions {
    words: Vec<u64>,
    len: u64,
}

fn locate(position: u64) -> (usize, u64) {
    ((position / 64) as usize, 1 << (position % 64))
}

impl Positions {
    /// Returns whether the position is new.
    pub fn insert(&mut self, position: u64) -> bool {
        let ((word, bit), is_new) = (locate(position), !self.contains(position));
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        self.words[word] |= bit;
        self.len += u64::from(is_new);
        is_new
    }

    pub fn contains(&self, position: u64) -> bool {
        let (word, bit) = locate(position);
        self.words.get(word).is_some_and(|word| word & bit != 0)
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the positions in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u64> {
        let (mut next_word, mut bits) = (0, 0_u64);
        std::iter::from_fn(move || {
            while bits == 0 {
                bits = *self.words.get(next_word)?;
                next_word += 1;
            }
            let position = (next_word as u64 - 1) * 64 + u64::from(bits.trailing_zeros());
            bits &= bits - 1;
            Some(position)
        })
    }

    pub fn memory(&self) -> usize {
        self.words.capacity() * size_of::<u64>()
    }
}

impl Extend<u64> for Positions {
    fn extend<I: IntoIterator<Item = u64>>(&mut self, positions: I) {
        for position in positions {
            self.insert(position);
        }
    }
}

impl FromIterator<u64> for Positions {
    fn from_iter<I: IntoIterator<Item = u64>>(positions: I) -> Self {
        let mut set = Positions::default();
        set.extend(positions);
        set
    }
}
