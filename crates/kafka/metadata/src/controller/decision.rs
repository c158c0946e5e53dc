//! The result of a request to the controller.

use wire::stored::metadata::MetadataRecord;

/// The records to append, and the response to send once they are committed.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision<T> {
    /// The records in the order in which they must be appended.
    pub records: Vec<MetadataRecord>,
    pub response: T,
    /// True if all records must become visible together, in one batch.
    pub is_atomic: bool,
}

impl<T> Decision<T> {
    /// Creates a decision whose records must become visible together (kafka-semantics 222).
    pub fn atomic(records: Vec<MetadataRecord>, response: T) -> Self {
        Self { records, response, is_atomic: true }
    }

    /// Creates a decision whose records are valid one by one, in their order.
    pub fn of(records: Vec<MetadataRecord>, response: T) -> Self {
        Self { records, response, is_atomic: false }
    }

    /// Creates a decision without records.
    pub fn read_only(response: T) -> Self {
        Self::of(Vec::new(), response)
    }

    /// Replaces the response and keeps the records.
    pub fn map<U>(self, f: impl FnOnce(T) -> U) -> Decision<U> {
        Decision { records: self.records, response: f(self.response), is_atomic: self.is_atomic }
    }
}
