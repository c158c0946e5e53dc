//! Deterministic corruptions of valid input, for the tests of decoders.

/// A small generator, so that every run changes the same bytes.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound.max(1)
    }
}

fn mutate(bytes: &mut Vec<u8>, random: &mut Random) {
    const LIKELY: &[u8] = b"0123456789-+:.,{}()\"'\\`;= \0\xff\x80TPSYMDNULL";
    for _ in 0..=random.below(4) {
        let at = random.below(bytes.len());
        match random.below(5) {
            0 => bytes.truncate(at),
            1 => bytes.insert(at, LIKELY[random.below(LIKELY.len())]),
            2 => drop(bytes.drain(at..(at + random.below(4)).min(bytes.len()))),
            3 => {
                let part = bytes[at..].to_vec();
                bytes.extend(part);
            }
            _ if !bytes.is_empty() => bytes[at] = LIKELY[random.below(LIKELY.len())],
            _ => {}
        }
    }
}

/// Returns 1,500 variants of `valid` with bytes replaced, inserted, removed or repeated.
pub(crate) fn mutations(valid: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let mut random = Random(7);
    (0..1500).map(move |_| {
        let mut bytes = valid.to_vec();
        mutate(&mut bytes, &mut random);
        bytes
    })
}
