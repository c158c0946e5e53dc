//! Compression contexts. They are large, so they are reused and never moved.

use parking_lot::Mutex;
use records::Codecs;

/// The idle contexts; at most one per thread.
#[derive(Debug, Default)]
#[allow(clippy::vec_box, reason = "a thread takes one out and puts it back")]
pub(crate) struct CodecPool(Mutex<Vec<Box<Codecs>>>);

impl CodecPool {
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Codecs) -> T) -> T {
        let free = self.0.lock().pop();
        let mut codecs = free.unwrap_or_default();
        let result = work(&mut codecs);
        self.0.lock().push(codecs);
        result
    }
}
