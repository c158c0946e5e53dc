//! Iterates over several batches in one buffer.

use crate::{BatchView, Error};

/// Iterates over the batches in `bytes`, in order.
///
/// Stops before an incomplete batch at the end, as Kafka does everywhere: a fetched slice ends at a
/// byte limit (kafka-semantics 76).
pub fn batches(bytes: &[u8]) -> Batches<'_> {
    Batches { bytes, position: 0, failed: false }
}

/// The iterator of [`batches`].
#[derive(Debug, Clone)]
pub struct Batches<'a> {
    bytes: &'a [u8],
    position: usize,
    failed: bool,
}

impl Batches<'_> {
    /// Returns the position after the batches returned so far, where the next one starts. After the
    /// end of the iteration, the bytes from there on are an incomplete batch, or begin with a
    /// corrupt one.
    pub fn position(&self) -> usize {
        self.position
    }
}

impl<'a> Iterator for Batches<'a> {
    type Item = Result<BatchView<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed {
            return None;
        }
        let batch = BatchView::first(&self.bytes[self.position..]).transpose()?;
        match &batch {
            Ok(batch) => self.position += batch.size(),
            Err(_) => self.failed = true,
        }
        Some(batch)
    }
}
