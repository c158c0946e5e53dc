//! Generates the keys and values of the records.

use bytes::Bytes;

use super::arguments::{Keys, Payload};

pub(super) struct Payloads<'a> {
    payload: &'a Payload,
    random: u64,
}

impl<'a> Payloads<'a> {
    pub(super) fn new(payload: &'a Payload, seed: u64) -> Self {
        // The multiplication spreads small seeds, and the generator needs a state other than 0.
        Self { payload, random: seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15).max(1) }
    }

    /// Returns the key of a record.
    pub(super) fn key(&mut self, keys: Keys, number: u64) -> Option<Bytes> {
        let key = match keys {
            Keys::None => return None,
            Keys::RoundRobin(range) => number % range,
            Keys::Random(range) => (self.random() >> 32) % range,
        };
        Some(key.to_string().into())
    }

    /// Returns the value of a record.
    pub(super) fn next(&mut self, number: u64) -> Bytes {
        match self.payload {
            Payload::Letters(size) => self.letters(*size),
            Payload::OneOf(payloads) => {
                let at = self.random() as usize % payloads.len().max(1);
                payloads.get(at).cloned().unwrap_or_default()
            }
            Payload::Number => number.to_string().into(),
        }
    }

    /// Returns random capital letters. A value must cost less than sending it, so one step of a
    /// simple generator gives eight letters.
    fn letters(&mut self, size: usize) -> Bytes {
        let mut letters = vec![0_u8; size];
        let (words, rest) = letters.as_chunks_mut::<8>();
        for word in words {
            *word = self.random().to_le_bytes();
        }
        let last = self.random().to_le_bytes();
        rest.copy_from_slice(&last[..rest.len()]);
        for letter in &mut letters {
            *letter = b'A' + ((u16::from(*letter) * 26) >> 8) as u8;
        }
        letters.into()
    }

    /// The xorshift64* generator.
    fn random(&mut self) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        self.random.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_in_their_range_and_follow_the_seed() {
        let keys = |keys, seed| {
            let mut payloads = Payloads::new(&Payload::Number, seed);
            let keys = (0..20).filter_map(|number| payloads.key(keys, number));
            keys.map(|key| String::from_utf8_lossy(&key).into_owned()).collect::<String>()
        };
        let three = 3.try_into().unwrap();
        assert_eq!(keys(Keys::None, 0), "");
        assert_eq!(keys(Keys::RoundRobin(three), 0), "01201201201201201201");
        let random = keys(Keys::Random(three), 0);
        assert!(random.chars().all(|key| "012".contains(key)));
        assert_eq!(random, keys(Keys::Random(three), 0));
        assert_ne!(random, keys(Keys::Random(three), 1));
    }

    #[test]
    fn letters_are_capitals_and_differ() {
        let payload = Payload::Letters(1_003);
        let mut payloads = Payloads::new(&payload, 7);
        let (one, other) = (payloads.next(0), payloads.next(1));
        assert_eq!(one.len(), 1_003);
        assert!(one.iter().all(u8::is_ascii_uppercase));
        assert_ne!(one, other);
        for letter in b'A'..=b'Z' {
            assert!(one.contains(&letter));
        }
        assert_eq!(Payloads::new(&Payload::Number, 1).next(42), "42");
    }
}
