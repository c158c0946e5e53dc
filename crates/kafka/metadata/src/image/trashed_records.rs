//! What DeleteRecords and changed retention settings have removed, and what was restored or erased.
//!
//! The entries are the cluster-wide broker settings `trash.records.ID.PARTITION`, with partition -1
//! for a topic's retention changes. A value is a list of rows such as `r,1700000000000,0,500,-1,3`. The
//! letter tells the kind of row, and a reader skips those that it does not know.
//!
//! With the zero ID and a broker's ID as the partition, the row `f,MS,BYTES,DELETES` is the retention in
//! that broker's static configuration. A broker with the default retention has none.

use std::collections::BTreeMap;
use std::sync::Arc;

use system_topics::hidden::TRASHED_RECORDS_PREFIX;
use wire::extensions::trashed_records_request::TrashAction;
use wire::stored::metadata::{ConfigRecord, MetadataRecord};
use wire::{Str, Uuid};

use super::ResourceType;
use crate::shared_tree::SharedTree;

const OF_TOPIC: i32 = -1;

/// The retention settings that a topic had until a change. `None` stands for the broker's static
/// setting, which the controller does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OldRetention {
    pub changed_ms: i64,
    pub ms: Option<i64>,
    pub bytes: Option<i64>,
    /// Whether `cleanup.policy` had `delete`.
    pub deletes: Option<bool>,
}

/// The retention of the topics that inherit it from a broker's static configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StaticRetention {
    pub ms: i64,
    pub bytes: i64,
    /// Whether `log.cleanup.policy` has `delete`.
    pub deletes: bool,
}

/// It gives a missing row its meaning, so it is part of the stored format.
impl Default for StaticRetention {
    fn default() -> Self {
        Self { ms: 604_800_000, bytes: -1, deletes: true }
    }
}

impl StaticRetention {
    /// The action with which a broker reports it to the controller.
    pub fn to_action(self, broker_id: i32) -> TrashAction {
        TrashAction {
            partition: broker_id,
            start_offset: self.ms,
            end_offset: self.bytes,
            queue_offset: self.deletes.into(),
            ..TrashAction::default()
        }
    }

    pub(crate) fn of_action(action: &TrashAction) -> Self {
        Self {
            ms: action.start_offset,
            bytes: action.end_offset,
            deletes: action.queue_offset != 0,
        }
    }

    fn decode(text: &str) -> Option<Self> {
        let row = text.split(' ').find_map(|row| row.strip_prefix("f,"))?;
        let mut numbers = row.split(',').map(|it| it.parse::<i64>().ok());
        Some(Self { ms: numbers.next()??, bytes: numbers.next()??, deletes: numbers.next()?? != 0 })
    }

    pub(crate) fn record(self, broker_id: i32) -> MetadataRecord {
        let row = format!("f,{},{},{}", self.ms, self.bytes, i64::from(self.deletes));
        record(Uuid::ZERO, broker_id, (self != Self::default()).then(|| Str::from(row)))
    }
}

impl OldRetention {
    /// Takes the values that are not dynamic from a static configuration.
    #[must_use]
    pub fn or_static(self, of_file: StaticRetention) -> Self {
        Self {
            changed_ms: self.changed_ms,
            ms: self.ms.or(Some(of_file.ms)),
            bytes: self.bytes.or(Some(of_file.bytes)),
            deletes: self.deletes.or(Some(of_file.deletes)),
        }
    }
}

fn record(id: Uuid, index: i32, value: Option<Str>) -> MetadataRecord {
    MetadataRecord::Config(ConfigRecord {
        resource_type: ResourceType::Broker.code(),
        name: Str::from(format!("{TRASHED_RECORDS_PREFIX}{id}.{index}")),
        value,
        ..ConfigRecord::default()
    })
}

/// A rise of a partition's log start offset that can be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removal {
    /// Unique within the partition.
    pub time_ms: i64,
    /// The log start offset before it.
    pub start_offset: i64,
    /// The offset of a DeleteRecords request, or a negative constant of
    /// [`wire::extension::trashed_records`].
    pub end_offset: i64,
    /// The first unfinished offset of the topic's queue; -1 if no queue has lost records.
    pub queue_offset: i64,
    /// Records of later epochs are not affected, even if a truncation has given them lower offsets.
    pub leader_epoch: i32,
}

/// Each replica lowers its log start to `start_offset` once, before it enters `leader_epoch`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredStart {
    pub time_ms: i64,
    pub leader_epoch: i32,
    pub start_offset: i64,
    /// The leader epochs from there on, each followed by its start offset.
    pub epochs: Vec<i64>,
}

/// No replica may keep the records below `offset` in its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErasedRecords {
    pub offset: i64,
    /// Records of later epochs are not affected, even if a truncation has given them lower offsets.
    pub leader_epoch: i32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrashedRecords {
    /// Only in the entry of a topic. The oldest first.
    pub changes: Vec<OldRetention>,
    /// The oldest first.
    pub removals: Vec<Removal>,
    /// The time of the last retention change for which there is a removal.
    pub noted_ms: i64,
    /// Stays as long as the topic, since a replica may be down for any time.
    pub restored: Option<RestoredStart>,
    /// The last erasure. It stays as long as the topic, too.
    pub erased: Option<ErasedRecords>,
}

impl TrashedRecords {
    /// The lowest offset that can be restored.
    pub fn start_offset(&self) -> Option<i64> {
        self.removals.iter().map(|it| it.start_offset).min()
    }

    /// The offset below which the deletions before this time have removed all records.
    pub fn deleted_before(&self, time_ms: i64) -> i64 {
        let earlier = self.removals.iter().filter(|it| it.time_ms < time_ms);
        earlier.map(|it| it.end_offset).fold(0, i64::max)
    }

    fn oldest_ms(&self) -> Option<i64> {
        let removed_ms = self.removals.first().map(|it| it.time_ms);
        self.changes.first().map(|it| it.changed_ms).or(removed_ms)
    }

    fn encode(&self) -> Option<Str> {
        let mut rows = Vec::new();
        let text = |number: Option<i64>| number.map(|it| it.to_string()).unwrap_or_default();
        for it in &self.changes {
            let [ms, bytes, deletes] = [it.ms, it.bytes, it.deletes.map(i64::from)].map(text);
            rows.push(format!("c,{},{ms},{bytes},{deletes}", it.changed_ms));
        }
        for Removal { time_ms, start_offset, end_offset, queue_offset, leader_epoch } in
            &self.removals
        {
            rows.push(format!(
                "r,{time_ms},{start_offset},{end_offset},{queue_offset},{leader_epoch}"
            ));
        }
        if !self.removals.is_empty() {
            rows.push(format!("n,{}", self.noted_ms));
        }
        if let Some(RestoredStart { time_ms, leader_epoch, start_offset, epochs }) = &self.restored
        {
            let epochs: Vec<String> = epochs.iter().map(i64::to_string).collect();
            rows.push(format!("s,{time_ms},{leader_epoch},{start_offset},{}", epochs.join(",")));
        }
        if let Some(ErasedRecords { offset, leader_epoch }) = self.erased {
            rows.push(format!("e,{offset},{leader_epoch}"));
        }
        (!rows.is_empty()).then(|| Str::from(rows.join(" ")))
    }

    fn decode(text: &str) -> Self {
        let mut entry = Self::default();
        for (kind, row) in text.split(' ').filter_map(|row| row.split_once(',')) {
            let numbers: Vec<Option<i64>> = row.split(',').map(|it| it.parse().ok()).collect();
            match (kind, numbers.as_slice()) {
                ("c", &[Some(changed_ms), ms, bytes, deletes]) => {
                    let deletes = deletes.map(|it| it != 0);
                    entry.changes.push(OldRetention { changed_ms, ms, bytes, deletes });
                }
                (
                    "r",
                    &[
                        Some(time_ms),
                        Some(start_offset),
                        Some(end_offset),
                        Some(queue_offset),
                        Some(epoch),
                    ],
                ) => {
                    entry.removals.push(Removal {
                        time_ms,
                        start_offset,
                        end_offset,
                        queue_offset,
                        leader_epoch: epoch as i32,
                    });
                }
                ("n", &[Some(noted_ms)]) => entry.noted_ms = noted_ms,
                ("s", &[Some(time_ms), Some(epoch), Some(start_offset), ..]) => {
                    let epochs = numbers[3..].iter().flatten().copied().collect();
                    let leader_epoch = epoch as i32;
                    entry.restored =
                        Some(RestoredStart { time_ms, leader_epoch, start_offset, epochs });
                }
                ("e", &[Some(offset), Some(epoch)]) => {
                    entry.erased = Some(ErasedRecords { offset, leader_epoch: epoch as i32 });
                }
                _ => {}
            }
        }
        entry
    }

    /// The record that stores this entry, or removes it if it is empty.
    pub(crate) fn record(&self, id: Uuid, index: i32) -> MetadataRecord {
        record(id, index, self.encode())
    }

    pub(crate) fn record_of_changes(id: Uuid, changes: Vec<OldRetention>) -> MetadataRecord {
        Self { changes, ..Self::default() }.record(id, OF_TOPIC)
    }
}

/// Any topic can have an entry, so clones share their memory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TrashedRecordsImage {
    entries: SharedTree<(Uuid, i32), Arc<TrashedRecords>>,
    /// The entries that expire, by their oldest row.
    by_time: SharedTree<(i64, Uuid, i32), ()>,
    /// The entries that have an erasure.
    erased: SharedTree<(Uuid, i32), ()>,
    /// By broker ID.
    static_retentions: BTreeMap<i32, StaticRetention>,
}

impl TrashedRecordsImage {
    pub fn get(&self, id: Uuid, index: i32) -> Option<&TrashedRecords> {
        self.entries.get(&(id, index)).map(|it| &**it)
    }

    /// The retention changes of a topic, the oldest first.
    pub fn changes(&self, id: Uuid) -> &[OldRetention] {
        self.get(id, OF_TOPIC).map(|it| it.changes.as_slice()).unwrap_or_default()
    }

    /// All entries, with topic ID and partition index.
    pub fn iter(&self) -> impl Iterator<Item = (Uuid, i32, &TrashedRecords)> {
        self.entries.iter().map(|(key, entry)| (key.0, key.1, &**entry))
    }

    /// The topic ID and partition index of each entry that has an erasure.
    pub fn erased(&self) -> impl Iterator<Item = (Uuid, i32)> {
        self.erased.keys().copied()
    }

    /// The topics whose entries differ in `after`. Some may come twice.
    pub fn changed_topics<'a>(&'a self, after: &'a Self) -> impl Iterator<Item = Uuid> {
        self.entries.differences(&after.entries).map(|difference| difference.key.0)
    }

    /// The retention that a broker has last reported of its static configuration.
    pub fn static_retention(&self, broker_id: i32) -> StaticRetention {
        self.static_retentions.get(&broker_id).copied().unwrap_or_default()
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        let of_brokers = self.static_retentions.iter().map(|(id, it)| it.record(*id));
        of_brokers.chain(self.iter().map(|(id, index, entry)| entry.record(id, index)))
    }

    /// The time of the oldest change or removal.
    pub fn oldest_ms(&self) -> Option<i64> {
        self.by_time.keys().next().map(|(time_ms, ..)| *time_ms)
    }

    /// The topic ID and partition index of the entry that a record sets or removes.
    pub fn key_of(record: &ConfigRecord) -> Option<(Uuid, i32)> {
        if record.resource_type != ResourceType::Broker.code() || !record.resource_name.is_empty() {
            return None;
        }
        let (id, index) = record.name.strip_prefix(TRASHED_RECORDS_PREFIX)?.split_once('.')?;
        Some((id.parse().ok()?, index.parse().ok()?))
    }

    pub(super) fn replay(&mut self, id: Uuid, index: i32, value: Option<&str>) {
        if id.is_zero() {
            self.static_retentions.remove(&index);
            self.static_retentions
                .extend(value.and_then(StaticRetention::decode).map(|it| (index, it)));
            return;
        }
        if let Some(time_ms) = self.entries.remove(&(id, index)).and_then(|it| it.oldest_ms()) {
            self.by_time.remove(&(time_ms, id, index));
        }
        self.erased.remove(&(id, index));
        if let Some(entry) = value.map(TrashedRecords::decode) {
            if let Some(time_ms) = entry.oldest_ms() {
                self.by_time.insert((time_ms, id, index), ());
            }
            if entry.erased.is_some() {
                self.erased.insert((id, index), ());
            }
            self.entries.insert((id, index), Arc::new(entry));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_static_retention_keeps_its_stored_form() {
        let mut image = TrashedRecordsImage::default();
        image.replay(Uuid::ZERO, 3, Some("f,57600000,-1,1"));
        let expected = StaticRetention { ms: 57_600_000, bytes: -1, deletes: true };
        assert_eq!(image.static_retention(3), expected);
        assert!(image.to_records().eq([record(Uuid::ZERO, 3, Some("f,57600000,-1,1".into()))]));
    }

    #[test]
    fn an_entry_keeps_its_stored_form() {
        let text = "c,5,-1,,1 r,6,0,500,-1,2 r,7,500,-1,510,2 n,5 s,8,3,0,0,0,2,40 e,0,1";
        let entry = TrashedRecords::decode(&format!("{text} later,1"));
        assert_eq!(entry.encode().as_deref(), Some(text));
        assert_eq!([6, 7, 8].map(|time_ms| entry.deleted_before(time_ms)), [0, 500, 500]);
    }
}
