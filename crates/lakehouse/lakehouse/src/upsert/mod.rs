//! Upserts: the last change of each key becomes a new row, and a position delete of the old one.

mod changes;
mod copies;
mod index;
mod keys;
mod truncate;

use iceberg::Value;

pub(crate) use changes::{Changes, Outcome, Written};
pub(crate) use index::{Deletes, Horizon, Index};
pub(crate) use keys::KeyStore;
pub(crate) use truncate::{Truncate, unordered};

/// The partition and the timestamp of the record that made a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) partition: i32,
    pub(crate) timestamp: i64,
}

impl Origin {
    /// Reads a row that starts with `_kafka.partition` and `_kafka.timestamp`. Null becomes -1.
    pub(crate) fn of(row: &[Value]) -> Self {
        let partition =
            if let Some(Value::Int32(partition)) = row.first() { *partition } else { -1 };
        let timestamp =
            if let Some(Value::Int64(micros)) = row.get(1) { micros / 1000 } else { -1 };
        Origin { partition, timestamp }
    }

    /// Whether this change wins over one of the same key that was read before it.
    fn replaces(self, earlier: Origin) -> bool {
        self.partition == earlier.partition || self.timestamp >= earlier.timestamp
    }
}
