//! Random numbers from a seed.

/// The SplitMix64 generator.
#[derive(Debug)]
pub(crate) struct Rng(pub(crate) u64);

impl quorum::Random for Rng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let number = z ^ (z >> 31);
        ((u128::from(number) * u128::from(bound)) >> 64) as u64
    }
}

impl Rng {
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        quorum::Random::below(self, bound)
    }

    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub(crate) fn pick<T: Copy>(&mut self, of: &[T]) -> Option<T> {
        of.get(self.below(of.len() as u64) as usize).copied()
    }
}
