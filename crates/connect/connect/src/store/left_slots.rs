//! The stored form of the replication slots that deleted connectors have left.
//!
//! They are the assumptions in a part of the connector's record that no task writes. Each has the
//! sealed config, whose login is needed to watch the slot and to drop it.

use std::collections::BTreeMap;

use connector::JobRecord;
use serde::{Deserialize, Serialize};

use super::{OffsetStore, TaskId};
use crate::error::ApiError;

/// The number of that part.
pub(crate) const LEFT_SLOTS_PART: u32 = u32::MAX - 1;
const PREFIX: &str = "left slot ";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LeftSlot {
    pub(crate) name: String,
    /// Whether the connector has created it.
    pub(crate) is_own: bool,
    pub(crate) sealed_config: String,
}

fn part_id(connector: &str) -> TaskId {
    TaskId { connector: connector.to_owned(), task: LEFT_SLOTS_PART }
}

impl OffsetStore {
    /// By identity, as far as this worker has read.
    pub(crate) fn left_slots(&self, connector: &str) -> BTreeMap<String, LeftSlot> {
        let part = self.record_part(&part_id(connector)).unwrap_or_default();
        let slots = part.assumptions.iter().filter_map(|(key, value)| {
            Some((key.strip_prefix(PREFIX)?.to_owned(), serde_json::from_str(value).ok()?))
        });
        slots.collect()
    }

    /// Stores a slot; `None` removes it. The caller keeps other writers out.
    pub(crate) async fn write_left_slot(
        &self,
        connector: &str,
        identity: &str,
        slot: Option<&LeftSlot>,
    ) -> Result<(), ApiError> {
        self.read(connector).await?;
        let id = part_id(connector);
        let mut part: JobRecord = self.record_part(&id).unwrap_or_default();
        let key = format!("{PREFIX}{identity}");
        match slot {
            Some(slot) => _ = part.assumptions.insert(key, serde_json::json!(slot).to_string()),
            None if part.assumptions.remove(&key).is_none() => return Ok(()),
            None => {}
        }
        self.write_record_part(&id, Some(&part).filter(|it| !it.is_empty())).await?;
        self.read(connector).await.map(drop)
    }
}
