//! JSON as text.

use bytes::BytesMut;

/// Cuts a stream of JSON objects, however its pieces come, into objects.
#[derive(Debug, Default)]
pub(crate) struct Splitter {
    /// What came and is not complete.
    rest: BytesMut,
    /// How much of it was looked at.
    seen: usize,
    depth: usize,
    in_text: bool,
    is_escaped: bool,
}

impl Splitter {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.rest.extend_from_slice(bytes);
    }

    /// Bytes of the object that is not complete.
    pub(crate) fn waiting(&self) -> usize {
        self.rest.len()
    }

    /// The next object. It is complete, but need not be valid.
    pub(crate) fn next(&mut self) -> Option<BytesMut> {
        while let Some(rest) = self.rest.get(self.seen..).filter(|rest| !rest.is_empty()) {
            if self.in_text && !self.is_escaped {
                // Most of a record is text.
                let is_special = |byte: &u8| matches!(byte, b'"' | b'\\');
                self.seen += rest.iter().position(is_special).unwrap_or(rest.len());
            }
            let byte = self.rest.get(self.seen)?;
            self.seen += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' if self.in_text => self.is_escaped = true,
                b'"' => self.in_text = !self.in_text,
                _ if self.in_text => {}
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => {
                    self.depth = self.depth.saturating_sub(1);
                    if self.depth == 0 {
                        return Some(self.rest.split_to(std::mem::take(&mut self.seen)));
                    }
                }
                _ => {}
            }
        }
        None
    }

    /// What is left at the end, unless it is space.
    pub(crate) fn finish(self) -> Option<BytesMut> {
        let is_space = self.rest.iter().all(u8::is_ascii_whitespace);
        (!is_space).then_some(self.rest)
    }
}

#[cfg(test)]
mod tests {
    use env::Random;

    use super::*;

    #[test]
    fn a_stream_is_cut_alike_however_it_comes() {
        let objects = ["{\"a\":{\"}\":[1,{}]}}", " {\"b\":\"\\\"{\"}", "\n{}", "{\"c\":\"\\\\\"}"];
        let stream = objects.concat();
        for seed in 0..200 {
            let random = Random::seeded(seed);
            let (mut splitter, mut found, mut rest) =
                (Splitter::default(), Vec::new(), stream.as_bytes());
            while !rest.is_empty() {
                let (piece, after) = rest.split_at(1 + random.below(rest.len() as u64) as usize);
                splitter.push(piece);
                rest = after;
                while let Some(object) = splitter.next() {
                    found.push(String::from_utf8(object.to_vec()).unwrap());
                }
            }
            assert_eq!(found, objects, "seed {seed}");
            assert_eq!(splitter.finish(), None);
        }
    }

    #[test]
    fn any_bytes_are_cut_without_loss() {
        for seed in 0..500 {
            let random = Random::seeded(seed);
            let signs = b"{}[]\"\\ a,";
            let stream: Vec<u8> = (0..60).map(|_| signs[random.below(9) as usize]).collect();
            let mut splitter = Splitter::default();
            splitter.push(&stream);
            let mut all = Vec::new();
            while let Some(object) = splitter.next() {
                all.extend(object);
            }
            let waiting = splitter.waiting();
            assert_eq!(all.len() + waiting, stream.len());
            assert_eq!(all, stream[..all.len()]);
        }
    }
}
