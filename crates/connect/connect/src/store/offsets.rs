//! Where sources stand, and the [records](super::records) of all connectors.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use connector::{JobRecord, JsonObject, SourceOffsets};
use parking_lot::Mutex;
use serde_json::Value;

use super::records::{self, Records};
use super::{Apply, Entry, LEFT_SLOTS_PART, Log, TaskId};
use crate::error::ApiError;
use crate::java_order;

/// An unfinished snapshot counts as that of a recovery for this long after the activation.
const RECOVERY_SNAPSHOT_MAX_MS: i64 = 7 * 86_400_000;

#[derive(Default)]
struct Table {
    /// By connector, and then by the bytes of their keys, which others may have written in another
    /// order.
    offsets: BTreeMap<String, HashMap<Bytes, Stored>>,
    records: Records,
}

impl Table {
    fn of(&self, connector: &str) -> impl Iterator<Item = (&Bytes, &Stored)> + use<'_> {
        self.offsets.get(connector).into_iter().flatten()
    }
}

struct Stored {
    partition: JsonObject,
    offset: JsonObject,
    time_ms: Option<i64>,
}

/// The offsets of all sources.
#[derive(Clone)]
pub(crate) struct OffsetStore {
    table: Arc<Mutex<Table>>,
    log: Arc<Log>,
}

impl OffsetStore {
    /// `open` makes the log for the store's table.
    pub(crate) async fn new<F>(open: impl FnOnce(Apply) -> F) -> Result<Self, ApiError>
    where
        F: Future<Output = Result<Log, ApiError>>,
    {
        let table = Arc::new(Mutex::new(Table::default()));
        let applied = Arc::clone(&table);
        let log = open(Box::new(move |entry| {
            apply(&mut applied.lock(), entry);
        }))
        .await?;
        Ok(OffsetStore { table, log: Arc::new(log) })
    }

    /// Returns the offsets of a connector as they are now.
    pub(crate) async fn read(&self, connector: &str) -> Result<SourceOffsets, ApiError> {
        self.log.catch_up().await?;
        Ok(self.known(connector))
    }

    /// Returns the offsets of a connector whose last transaction has ended. Nobody sees them before
    /// the transactions of others have ended, too, that began earlier in the topic.
    pub(crate) async fn read_last(&self, connector: &str) -> Result<SourceOffsets, ApiError> {
        self.log.catch_up_with_open().await?;
        Ok(self.known(connector))
    }

    /// Reads all that was stored before this call, as [`Self::read_last`] does.
    pub(crate) async fn catch_up(&self) -> Result<(), ApiError> {
        self.log.catch_up_with_open().await
    }

    /// The names of the connectors with offsets, as far as this worker has read.
    pub(crate) fn connectors(&self) -> BTreeSet<String> {
        self.table.lock().offsets.keys().cloned().collect()
    }

    /// Whether a connector has offsets, as far as this worker has read.
    pub(crate) fn has_any(&self, connector: &str) -> bool {
        self.table.lock().offsets.contains_key(connector)
    }

    /// A task's part of its connector's record, as far as this worker has read.
    pub(crate) fn record_part(&self, id: &TaskId) -> Option<JobRecord> {
        self.table.lock().records.part(id)
    }

    /// All parts of a connector's record, by task, but for that with the slots of its predecessors.
    pub(crate) fn record_parts(&self, connector: &str) -> BTreeMap<u32, JobRecord> {
        let mut parts = self.table.lock().records.parts(connector);
        parts.remove(&LEFT_SLOTS_PART);
        parts
    }

    /// The names under which deleted connectors have left replication slots.
    pub(crate) fn with_left_slots(&self) -> Vec<String> {
        self.table.lock().records.with_part(LEFT_SLOTS_PART)
    }

    /// Stores a task's part; `None` removes it.
    pub(crate) async fn write_record_part(
        &self,
        id: &TaskId,
        part: Option<&JobRecord>,
    ) -> Result<(), ApiError> {
        self.log.write(vec![(records::key(id), part.map(super::statuses::json))]).await
    }

    /// Whether the connector's newest offset is from before a recovery, or from the snapshot after it.
    pub(crate) fn is_recovering(&self, connector: &str, recovered_ms: i64) -> bool {
        let table = self.table.lock();
        let own = table.of(connector).map(|(_, stored)| stored);
        own.max_by_key(|stored| stored.time_ms).is_some_and(|newest| {
            let is_unfinished =
                newest.offset.get("snapshot_completed") == Some(&Value::Bool(false));
            let limit_ms = if is_unfinished { RECOVERY_SNAPSHOT_MAX_MS } else { 0 };
            newest.time_ms.is_some_and(|ms| ms.saturating_sub(recovered_ms) < limit_ms)
        })
    }

    fn known(&self, connector: &str) -> SourceOffsets {
        let table = self.table.lock();
        let own = table.of(connector).map(|(_, stored)| stored);
        let own = own.map(|stored| (stored.partition.clone(), stored.offset.clone()));
        SourceOffsets::new(own.collect())
    }

    /// Stores offsets; `None` removes one.
    pub(crate) async fn write(
        &self,
        connector: &str,
        offsets: Vec<(JsonObject, Option<JsonObject>)>,
    ) -> Result<(), ApiError> {
        self.log.write(self.records(connector, offsets)).await
    }

    /// The keys and values that say so in the topic.
    pub(crate) fn records(
        &self,
        connector: &str,
        offsets: Vec<(JsonObject, Option<JsonObject>)>,
    ) -> Vec<(Bytes, Option<Bytes>)> {
        let records = offsets.into_iter().map(|(partition, offset)| {
            let value = offset.map(|offset| java_order::to_string(&Value::Object(offset)).into());
            (self.key(connector, partition), value)
        });
        records.collect()
    }

    /// The key that the partition has already, or the one that Kafka Connect would give it.
    fn key(&self, connector: &str, partition: JsonObject) -> Bytes {
        let table = self.table.lock();
        let known = table.of(connector).find(|(_, stored)| stored.partition == partition);
        match known {
            Some((key, _)) => key.clone(),
            None => {
                let key = Value::Array(vec![connector.into(), Value::Object(partition)]);
                java_order::to_string(&key).into()
            }
        }
    }
}

fn apply(table: &mut Table, entry: Entry) {
    let parsed = serde_json::from_slice::<(String, JsonObject)>(&entry.key);
    let Ok((connector, partition)) = parsed else { return };
    if connector.is_empty() {
        return table.records.apply(&partition, entry.value.as_deref());
    }
    let offset = entry.value.and_then(|value| serde_json::from_slice(&value).ok());
    match offset {
        Some(offset) => {
            // The key would keep the whole response in memory of which it is a part.
            let key = Bytes::copy_from_slice(&entry.key);
            let stored = Stored { partition, offset, time_ms: entry.time_ms };
            table.offsets.entry(connector).or_default().insert(key, stored);
        }
        None => {
            let Some(own) = table.offsets.get_mut(&connector) else { return };
            own.remove(&entry.key);
            if own.is_empty() {
                table.offsets.remove(&connector);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_ends_with_the_first_offset_after_its_snapshot() {
        let log = Arc::new(Log::in_memory(Box::new(|_| ())));
        let store = OffsetStore { table: Arc::default(), log };
        assert!(!store.is_recovering("c", 10));
        for (ms, value, expected) in
            [(9, "{}", true), (11, r#"{"snapshot_completed":false}"#, true), (12, "{}", false)]
        {
            let (key, value) = (Bytes::from(r#"["c",{}]"#), Some(Bytes::from(value)));
            apply(&mut store.table.lock(), Entry { offset: 0, time_ms: Some(ms), key, value });
            assert_eq!(store.is_recovering("c", 10), expected, "at {ms}");
        }
    }
}
