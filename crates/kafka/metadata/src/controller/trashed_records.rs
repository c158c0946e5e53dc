//! Orders the removals of a partition's records, their restores and their erasure.

use wire::extension::trashed_records::{
    BY_RETENTION, ERASE, ERASE_BELOW, NOTE, RESTORE, STATIC_RETENTION, UNDONE,
};
use wire::extensions::TrashedRecordsRequest;
use wire::extensions::trashed_records_request::TrashAction;
use wire::stored::metadata::{MetadataRecord, PartitionChangeRecord};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision, RECORDS_PER_REQUEST_MAX};
use crate::image::{ErasedRecords, Removal, RestoredStart, StaticRetention, TrashedRecords};

/// The most removals of a partition, and the most retention changes of a topic.
pub(super) const ROWS_MAX: usize = 8;
/// The most leader epochs of a restore. They must fit into the value of a setting.
const EPOCHS_MAX: usize = 900;

impl Controller {
    /// Handles a request of a broker, which has checked its client's permissions.
    ///
    /// # Errors
    /// A restore conflicts with a later change. `FencedLeaderEpoch` is retriable.
    pub fn alter_trashed_records(
        &self,
        request: &TrashedRecordsRequest,
        now_ms: i64,
    ) -> Result<Decision<()>> {
        let (trash, mut records) = (&self.image.trashed_records, Vec::new());
        for action in &request.partitions {
            let (id, index) = (action.topic_id, action.partition);
            let mut entry = trash.get(id, index).cloned().unwrap_or_default();
            match request.action {
                NOTE => {
                    let changed_ms = trash.changes(id).last().map_or(0, |it| it.changed_ms);
                    if note(&mut entry, action, changed_ms, now_ms) {
                        records.push(entry.record(id, index));
                    }
                }
                RESTORE => {
                    let new_epoch = self.restore_start(&mut entry, action, now_ms)?;
                    // A replica must not see the epoch without the entry.
                    records.extend([entry.record(id, index), new_epoch]);
                }
                ERASE => {
                    for (_, index, entry) in trash.iter().filter(|it| it.0 == id) {
                        let rest = after(entry, i64::MAX);
                        records.extend((rest != *entry).then(|| rest.record(id, index)));
                    }
                }
                ERASE_BELOW => {
                    // A restore, which may have lowered the log start since, begins a new epoch.
                    self.led_in_epoch(action)?;
                    if erase_below(&mut entry, action) {
                        records.push(entry.record(id, index));
                    }
                }
                STATIC_RETENTION => {
                    let new = StaticRetention::of_action(action);
                    records.extend(self.change_static_retention(index, new, now_ms));
                }
                _ => return Err(Error::standard(Reason::InvalidRequest)),
            }
        }
        if request.action == ERASE_BELOW {
            // An erasure has no time at which the entries of a deleted topic would be looked at.
            let gone = trash.iter().filter(|(id, ..)| !self.image.keeps_topic(*id));
            let gone = gone.take(RECORDS_PER_REQUEST_MAX.saturating_sub(records.len()));
            records.extend(gone.map(|(id, index, _)| TrashedRecords::default().record(id, index)));
        }
        Ok(Decision { records, response: (), is_atomic: request.action == RESTORE })
    }

    /// The leader of the action's partition, if that is still in the action's epoch.
    fn led_in_epoch(&self, action: &TrashAction) -> Result<i32> {
        let topic = self.image.topics.by_id(action.topic_id);
        let partition = topic.and_then(|it| it.partition(action.partition));
        let partition =
            partition.filter(|it| it.has_leader() && it.leader_epoch == action.leader_epoch);
        partition.map(|it| it.leader).ok_or_else(|| Error::standard(Reason::FencedLeaderEpoch))
    }

    /// Undoes the removals from `first_ms` on. Returns the record of the new leader epoch.
    fn restore_start(
        &self,
        entry: &mut TrashedRecords,
        action: &TrashAction,
        now_ms: i64,
    ) -> Result<MetadataRecord> {
        let TrashAction { topic_id, partition: partition_id, start_offset, first_ms, .. } = *action;
        let leader = self.led_in_epoch(action)?;
        if let Some(reason) = self.obstacle_to_restore(entry, action) {
            return Err(Error::new(Reason::PolicyViolation, reason));
        }
        // The removals stay, so that records which are removed again go back to the trash.
        for removal in &mut entry.removals {
            if removal.time_ms >= first_ms && removal.end_offset >= 0 {
                removal.end_offset = UNDONE;
            }
        }
        let (leader_epoch, epochs) = (action.leader_epoch + 1, action.epochs.clone());
        entry.restored =
            Some(RestoredStart { time_ms: now_ms, leader_epoch, start_offset, epochs });
        Ok(MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id,
            partition_id,
            leader,
            ..PartitionChangeRecord::default()
        }))
    }

    fn obstacle_to_restore(
        &self,
        entry: &TrashedRecords,
        action: &TrashAction,
    ) -> Option<&'static str> {
        let first = entry.removals.iter().find(|it| it.time_ms == action.first_ms);
        let Some(first) = first.filter(|_| self.trashed_records_retention_ms() > 0) else {
            return Some("The records are no longer in the trash.");
        };
        let changes = self.image.trashed_records.changes(action.topic_id);
        if entry.removals.iter().any(|it| it.time_ms > action.last_ms && it.end_offset >= 0)
            || action.start_offset < first.start_offset.max(entry.deleted_before(first.time_ms))
        {
            Some("Another deletion has removed these records too.")
        } else if first.end_offset == BY_RETENTION
            && changes.last().is_some_and(|it| it.changed_ms <= first.time_ms)
        {
            Some("The retention that removed the records is still in effect. Change it first.")
        } else if action.epochs.len() > 2 * EPOCHS_MAX {
            Some("The partition has too many leader epochs for a restore.")
        } else {
            None
        }
    }

    pub(super) fn trashed_records_due_ms(&self) -> Option<i64> {
        let oldest_ms = self.image.trashed_records.oldest_ms()?;
        Some(match self.trashed_records_retention_ms() {
            0 => i64::MIN,
            retention_ms => oldest_ms.saturating_add(retention_ms),
        })
    }

    /// Removes the rows that have expired, and the entries of erased topics.
    pub(super) fn expire_trashed_records(&self, now_ms: i64, records: &mut Vec<MetadataRecord>) {
        let expired_ms = match self.trashed_records_retention_ms() {
            0 => i64::MAX,
            retention_ms => now_ms.saturating_sub(retention_ms),
        };
        for (id, index, entry) in self.image.trashed_records.iter() {
            let is_kept = self.image.keeps_topic(id);
            let rest = if is_kept { after(entry, expired_ms) } else { TrashedRecords::default() };
            if rest != *entry && records.len() < RECORDS_PER_REQUEST_MAX {
                records.push(rest.record(id, index));
            }
        }
    }

    /// A broker without a trash deletes records unnoticed, and would not lower its log start.
    pub(super) fn trashed_records_retention_ms(&self) -> i64 {
        if self.image.broker_without_trash().is_some() { 0 } else { self.trash_retention_ms() }
    }
}

/// The entry with only the changes and removals after a time.
fn after(entry: &TrashedRecords, time_ms: i64) -> TrashedRecords {
    let mut rest = entry.clone();
    rest.changes.retain(|it| it.changed_ms > time_ms);
    rest.removals.retain(|it| it.time_ms > time_ms);
    // A leader may have reported its log start just before it applied an earlier deletion.
    let deleted = entry.deleted_before(time_ms.saturating_add(1));
    rest.removals.iter_mut().for_each(|it| it.start_offset = it.start_offset.max(deleted));
    rest
}

/// Makes the removal of all records below a leader's log start final. Returns whether that is new.
fn erase_below(entry: &mut TrashedRecords, action: &TrashAction) -> bool {
    let TrashAction { start_offset: offset, leader_epoch, .. } = *action;
    if entry.erased.is_some_and(|it| it.leader_epoch == leader_epoch && it.offset >= offset) {
        return false;
    }
    entry.erased = Some(ErasedRecords { offset, leader_epoch });
    entry.removals.iter_mut().for_each(|it| it.start_offset = it.start_offset.max(offset));
    if let Some(restored) = &mut entry.restored {
        restored.start_offset = restored.start_offset.max(offset);
    }
    true
}

/// Adds a removal. Returns false if the entry has it already.
fn note(entry: &mut TrashedRecords, action: &TrashAction, changed_ms: i64, now_ms: i64) -> bool {
    let TrashAction { start_offset, end_offset, queue_offset, leader_epoch, .. } = *action;
    let time_ms = if end_offset == BY_RETENTION && entry.noted_ms < changed_ms {
        entry.noted_ms = changed_ms;
        changed_ms
    } else if end_offset > entry.deleted_before(i64::MAX) {
        now_ms
    } else {
        return false;
    };
    let time_ms = entry.removals.last().map_or(time_ms, |it| time_ms.max(it.time_ms + 1));
    // The leader may have reported its log start just before an earlier deletion that is erased now.
    let erased = entry.erased.filter(|it| it.leader_epoch == leader_epoch);
    let start_offset = start_offset.max(erased.map_or(0, |it| it.offset));
    entry.removals.push(Removal { time_ms, start_offset, end_offset, queue_offset, leader_epoch });
    if entry.removals.len() > ROWS_MAX {
        // The two oldest can then only be undone together.
        let second = entry.removals.remove(1);
        entry.removals[0].end_offset = entry.removals[0].end_offset.max(second.end_offset);
    }
    if let Some(restored) = &mut entry.restored {
        restored.start_offset = restored.start_offset.max(end_offset);
    }
    true
}
