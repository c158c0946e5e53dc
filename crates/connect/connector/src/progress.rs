//! How far a batch was written, since the runtime gives the same records again after a failure.

use crate::{SinkRecord, TopicPartition};

/// A sink notes here how many records of a batch are written, and leaves them out when the batch
/// comes again after [`crate::Error::Retry`].
#[derive(Debug, Default)]
pub struct Progress {
    /// The first record of the batch.
    of: Option<(TopicPartition, i64)>,
    done: usize,
}

impl Progress {
    /// Returns how many of these records are written already.
    pub fn begin(&mut self, records: &[SinkRecord]) -> usize {
        let first = records.first().map(|record| (record.origin.clone(), record.offset));
        if first != self.of {
            *self = Progress { of: first, done: 0 };
        }
        self.done.min(records.len())
    }

    /// Notes how many are written.
    pub fn reached(&mut self, done: usize) {
        self.done = done;
    }

    /// Forgets the batch: all of it is written.
    pub fn finish(&mut self) {
        *self = Progress::default();
    }
}
