//! The output buffer of the codecs.

use super::Failure;

/// A buffer that grew beyond this size is freed before the next batch.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// The initial size of the buffer, which is enough for many batches.
const FIRST_BYTES: usize = 64 << 10;

/// A buffer that grows with the data, up to a limit.
///
/// Its memory is zeroed once, when it grows, and then reused.
#[derive(Debug, Default)]
pub(super) struct Output {
    storage: Vec<u8>,
    length: usize,
    limit: usize,
}

impl Output {
    /// Empties the buffer and sets a new limit.
    pub(super) fn start(&mut self, limit: usize) {
        if self.storage.len() > KEPT_BYTES_MAX {
            self.storage = Vec::new();
        }
        self.length = 0;
        self.limit = limit;
    }

    /// Returns the decompressed data.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.storage[..self.length]
    }

    pub(super) fn into_bytes(mut self) -> Vec<u8> {
        self.storage.truncate(self.length);
        self.storage
    }

    /// Returns how many bytes may still be added.
    pub(super) fn allowance(&self) -> usize {
        self.limit - self.length
    }

    /// Returns free space for at least `wanted` more bytes, or less if the limit is nearer. The
    /// caller reports the bytes that it wrote with [`Output::advance`].
    pub(super) fn room(&mut self, wanted: usize) -> &mut [u8] {
        let needed = self.length + wanted.min(self.allowance());
        if self.storage.len() < needed {
            let doubled = (self.storage.len() * 2).max(FIRST_BYTES).min(self.limit);
            // The system gives zeroed memory, which costs nothing until it is used.
            let mut larger = vec![0; needed.max(doubled)];
            larger[..self.length].copy_from_slice(self.bytes());
            self.storage = larger;
        }
        let end = self.storage.len().min(self.limit);
        &mut self.storage[self.length..end]
    }

    /// Adds the `count` bytes that were written into the free space to the output.
    pub(super) fn advance(&mut self, count: usize) {
        self.length += count;
        debug_assert!(self.length <= self.limit);
    }

    /// Appends bytes that are not compressed.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        if bytes.len() > self.allowance() {
            return Err(Failure::TooLarge);
        }
        self.room(bytes.len())[..bytes.len()].copy_from_slice(bytes);
        self.advance(bytes.len());
        Ok(())
    }
}
