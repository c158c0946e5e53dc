//! Reserves the IDs of schemas that were registered after the backup; see [`schema_ids`].

use bytes::Bytes;
use records::{BatchBuilder, BatchView};
use serde::Deserialize;
use system_topics::schema_ids::{self, GAP, RESERVATION_KEY};

const BATCH_BYTES_MAX: usize = 64 << 20;
/// An older backup lacks more schemas, also those of a cluster that was restored from it before.
const MS_PER_ID: i64 = 1_000;
/// Keeps a wrong clock from using up the IDs.
const GROWTH_MAX: i64 = 10_000_000;

/// A schema, or an earlier reservation.
#[derive(Deserialize)]
struct Used {
    id: i32,
}

/// The IDs in the restored records of a schema topic.
#[derive(Default)]
pub(super) struct UsedIds {
    highest: i32,
}

impl UsedIds {
    /// Skips what cannot be read, as a registry does.
    pub(super) fn add(&mut self, batch: &BatchView<'_>) {
        let Ok(records) = batch.records(BATCH_BYTES_MAX) else { return };
        let values = records.iter().map_while(Result::ok).filter_map(|record| record.value);
        let used = values.filter_map(|value| serde_json::from_slice::<Used>(value).ok());
        self.highest = self.highest.max(schema_ids::highest(used.map(|it| it.id)));
    }

    /// Returns the batch to append. A topic without IDs gets none, so another backup can still fill it.
    pub(super) fn reservation(&self, offset: i64, now_ms: i64, age_ms: i64) -> Option<Bytes> {
        if self.highest == 0 {
            return None;
        }
        let id = i64::from(self.highest + GAP) + (age_ms / MS_PER_ID).clamp(0, GROWTH_MAX);
        let value = serde_json::json!({ "id": id }).to_string();
        let mut batch = BatchBuilder::new(offset);
        batch.push_key_value(now_ms, Some(RESERVATION_KEY.as_bytes()), Some(value.as_bytes()));
        Some(batch.build())
    }
}
