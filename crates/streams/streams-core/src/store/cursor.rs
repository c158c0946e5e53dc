//! Walks a range of a store in chunks, so that the store can change between two entries.

use bytes::Bytes;

use super::{DATA, Key, StateStore, Stored, concat};
use crate::error::Result;

const FIRST_CHUNK: usize = 8;
const LARGEST_CHUNK: usize = 1024;
/// A chunk is to have no more than this, judging by the entries before it.
const CHUNK_BYTES: usize = 1 << 20;

pub(crate) struct Cursor {
    from: Key,
    to: Key,
    reverse: bool,
    /// The size of the next chunk; zero after the last.
    limit: usize,
    chunk: std::vec::IntoIter<(Bytes, Bytes)>,
}

impl Cursor {
    /// The storage keys with `from <= key < to`.
    pub(crate) fn new(from: Key, to: Key, reverse: bool) -> Self {
        Self { from, to, reverse, limit: FIRST_CHUNK, chunk: Vec::new().into_iter() }
    }

    /// The entries of a key-value store or buffer whose keys start with `prefix`.
    pub(crate) fn prefix(prefix: &[u8]) -> Self {
        let from = concat(&[&[DATA], prefix]);
        let mut to = from.clone();
        // Ends at `DATA` at the latest.
        while let Some(last) = to.pop() {
            if last < u8::MAX {
                to.push(last + 1);
                break;
            }
        }
        Self::new(from, to, false)
    }

    pub(crate) fn next(&mut self, store: &mut StateStore) -> Result<Option<(Bytes, Stored)>> {
        if self.chunk.len() == 0 && self.limit > 0 {
            let (mut chunk, limit) = (Vec::new(), std::mem::take(&mut self.limit));
            store.scan((&self.from, &self.to), self.reverse, limit, &mut chunk)?;
            if let Some((last, _)) = chunk.get(limit - 1) {
                let bytes: usize = chunk.iter().map(|(key, value)| key.len() + value.len()).sum();
                let fitting = CHUNK_BYTES / (bytes / limit + 1);
                self.limit = (limit * 4).min(fitting).clamp(1, LARGEST_CHUNK);
                if self.reverse {
                    self.to = Key::from(&last[..]);
                } else {
                    self.from = concat(&[last, &[0]]);
                }
            }
            self.chunk = chunk.into_iter();
        }
        Ok(self.chunk.next().map(|(key, value)| (key, Stored(value))))
    }
}
