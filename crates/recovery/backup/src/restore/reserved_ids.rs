//! Gives a restored registry a new range of IDs; see [`system_topics::schema_ids`].

use bytes::Bytes;
use records::BatchBuilder;
use system_topics::schema_ids::{RESERVATION_KEY, range_start};

/// Returns the batch to append.
pub(super) fn new_range(offset: i64, now_ms: i64) -> Bytes {
    let value = serde_json::json!({ "id": range_start(now_ms) }).to_string();
    let mut batch = BatchBuilder::new(offset);
    batch.push_key_value(now_ms, Some(RESERVATION_KEY.as_bytes()), Some(value.as_bytes()));
    batch.build()
}
