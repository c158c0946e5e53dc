//! Adds deleted topics to the trash, and removes them: on request, by age, and above its bounds.

use std::collections::BTreeSet;

use wire::stored::metadata::MetadataRecord;
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::trash_bounds::{TOPICS_MAX, TrashUsage, by_priority};
use super::{Controller, Decision, DeletedTopic, RECORDS_PER_REQUEST_MAX, TopicRights};
use crate::image::{
    ResourceType, STATE_FIELD, Topic, TransactionOutcome, TrashImage, TrashState, TrashedTopic,
};

/// The most held topics of one tenant. No other bound applies to them.
const HELD_MAX: usize = 4;
/// Copies stay pinned for at most this long if the client of a restore goes away.
const RESTORING_MAX_MS: i64 = 90_000;

impl Controller {
    /// Adds an entry for each topic that `decision` deletes. Returns how many exceed the limits of one
    /// request, and get none.
    pub fn keep_in_trash(
        &self,
        decision: &mut Decision<Vec<DeletedTopic>>,
        by: &Str,
        now_ms: i64,
    ) -> usize {
        self.add_entries(decision, &|topic| self.image.trash_entry(topic, by, now_ms)).1
    }

    /// As [`Self::keep_in_trash`], but the topic stays until it is restored or erased.
    ///
    /// # Errors
    /// That cannot be promised, and so `decision` must be dropped.
    pub fn hold_in_trash(
        &self,
        decision: &mut Decision<Vec<DeletedTopic>>,
        by: &Str,
        now_ms: i64,
    ) -> Result<()> {
        let (added, _) = self.add_entries(decision, &|topic| {
            let entry = self.image.trash_entry(topic, by, now_ms)?;
            let held = self.image.trash.iter().filter(|it| it.is_held && it.tenant == entry.tenant);
            (held.count() < HELD_MAX).then_some(TrashedTopic { is_held: true, ..entry })
        });
        if added <= 1 && added == decision.response.iter().filter(|it| it.result.is_ok()).count() {
            return Ok(());
        }
        let text = format!(
            "The topic cannot be renamed: the trash is off, does not keep such a topic, or already \
             holds {HELD_MAX} topics of unfinished appends."
        );
        Err(Error::new(Reason::PolicyViolation, text))
    }

    /// Returns the numbers of entries that were added, and that did not fit.
    fn add_entries(
        &self,
        decision: &mut Decision<Vec<DeletedTopic>>,
        entry_of: &dyn Fn(&Topic) -> Option<TrashedTopic>,
    ) -> (usize, usize) {
        self.note_namesakes(decision);
        if self.trash_retention_ms() == 0 || self.image.broker_without_trash().is_some() {
            return (0, 0);
        }
        let deleted = decision.response.iter().filter(|it| it.result.is_ok());
        let mut entries = deleted.filter_map(|it| {
            let topic = self.image.topics.by_id(it.topic.id)?;
            entry_of(topic)
        });
        let batch = self.image.trash_batch(&mut entries);
        decision.records.extend(batch.records);
        (batch.entries.len(), batch.excess)
    }

    fn note_namesakes(&self, decision: &mut Decision<Vec<DeletedTopic>>) {
        let deleted = decision.response.iter().filter(|it| it.result.is_ok());
        for topic in deleted.filter_map(|it| self.image.topics.by_id(it.topic.id)) {
            decision.records.extend(self.image.trash.namesake_records(&topic.name));
        }
    }

    /// Erases the topics that `decision` did not find by their IDs, because they are in the trash.
    /// Those that it deletes bypass the trash.
    pub fn erase_from_trash(
        &self,
        decision: &mut Decision<Vec<DeletedTopic>>,
        rights: &dyn Fn(&str) -> TopicRights,
        now_ms: i64,
    ) {
        // A broker that has just failed is not fenced yet.
        let session_ms = self.settings.broker_session_timeout_ms();
        let until_ms = Some(now_ms.saturating_add_unsigned(2 * session_ms));
        self.note_namesakes(decision);
        let erased = decision.response.iter().filter(|it| it.result.is_ok());
        for topic in erased.filter_map(|it| self.image.topics.by_id(it.topic.id)).take(TOPICS_MAX) {
            let mut brokers = topic.partitions().flat_map(|it| it.1.replicas.iter().copied());
            decision.records.extend(self.image.trash.removal(topic.id));
            decision.records.extend(self.tombstone(topic.id, &mut brokers, until_ms));
        }
        for deleted in &mut decision.response {
            if deleted.result.as_ref().is_err_and(|it| it.reason == Reason::UnknownTopicId)
                && let Some(entry) = self.image.trash.get(deleted.topic.id)
            {
                deleted.result = match rights(&entry.name) {
                    TopicRights::Delete => {
                        decision.records.extend(self.erasure(entry, until_ms));
                        deleted.topic.name = Some(entry.name.clone());
                        Ok(())
                    }
                    TopicRights::Describe => Err(Error::standard(Reason::TopicAuthorizationFailed)),
                    TopicRights::None => continue,
                };
            }
        }
    }

    fn erasure(&self, entry: &TrashedTopic, until_ms: Option<i64>) -> Vec<MetadataRecord> {
        let mut records = self.image.trash.removal(entry.id);
        if entry.state != TrashState::Restored {
            let mut brokers = entry.partitions.iter().flat_map(|it| it.replicas.iter().copied());
            records.extend(self.tombstone(entry.id, &mut brokers, until_ms));
        }
        records
    }

    /// Tells the brokers that are down to delete their logs, which they would keep as strays. With
    /// `until_ms` it tells all of them, which then remove their files without the usual delay.
    fn tombstone(
        &self,
        id: Uuid,
        brokers: &mut dyn Iterator<Item = i32>,
        until_ms: Option<i64>,
    ) -> Option<MetadataRecord> {
        let mut told = BTreeSet::new();
        told.extend(brokers.filter(|id| until_ms.is_some() || self.misses_erasures(*id)));
        // Half of the room stays for the brokers that are known to be down.
        let has_down = told.iter().any(|id| self.misses_erasures(*id));
        let count_max = if has_down { TOPICS_MAX } else { TOPICS_MAX / 2 };
        let is_stored = !told.is_empty()
            && self.image.trash.tombstone_count() < count_max
            && self.image.broker_without_trash().is_none();
        is_stored.then(|| TrashImage::tombstone(id, &told, until_ms.unwrap_or(0)))
    }

    fn misses_erasures(&self, broker: i32) -> bool {
        self.image.cluster.broker(broker).is_some_and(|it| !it.is_active())
    }

    fn expiring_tombstones(&self) -> Vec<(Uuid, i64)> {
        self.image.trash.expiring_tombstones(&|id| self.misses_erasures(id))
    }

    /// Stores how a transaction has ended that may be open in deleted topics.
    ///
    /// # Errors
    /// `TopicAlreadyExists` if one of them is back under its name, and takes the marker itself.
    pub fn store_outcome(
        &self,
        topic_ids: &[Uuid],
        producer_id: i64,
        outcome: TransactionOutcome,
    ) -> Result<Decision<()>> {
        let (mut records, field) = (Vec::new(), format!("p{producer_id}"));
        for entry in topic_ids.iter().take(TOPICS_MAX).filter_map(|id| self.image.trash.entry(*id))
        {
            if self.image.topics.id(&entry.name) == Some(entry.id) {
                return Err(Error::standard(Reason::TopicAlreadyExists));
            }
            if entry.lacks_outcome(producer_id) {
                records.push(TrashImage::record(entry.id, &field, Some(outcome.encode().into())));
            }
        }
        Ok(Decision::atomic(records, ()))
    }

    /// The wall time at which [`Self::expire_trash`] has work.
    pub fn trash_due_ms(&self) -> Option<i64> {
        if self.are_lockouts_due() {
            return Some(i64::MIN);
        }
        let tombstones = self.expiring_tombstones().into_iter().map(|(_, until_ms)| until_ms);
        let due = [self.topics_due_ms(), self.trashed_records_due_ms(), self.topic_marks_due_ms()];
        due.into_iter().flatten().chain(tombstones).min()
    }

    fn topics_due_ms(&self) -> Option<i64> {
        self.image.trash.entries().next()?;
        let retention_ms = self.trash_retention_ms();
        let mut usage = TrashUsage::default();
        let mut due_ms = i64::MAX;
        for entry in self.image.trash.entries() {
            if !entry.is_held && !usage.admit(entry) {
                return Some(i64::MIN);
            }
            due_ms = due_ms.min(self.entry_due_ms(entry, retention_ms));
        }
        (due_ms < i64::MAX).then_some(due_ms)
    }

    /// Removes the entries that have expired or exceed the bounds, ends abandoned restores and
    /// seals, and updates the [lockouts](super::lockouts) of disabled users.
    pub fn expire_trash(&self, now_ms: i64) -> Decision<()> {
        let retention_ms = self.trash_retention_ms();
        let mut usage = TrashUsage::default();
        let mut records = Vec::new();
        for (id, until_ms) in self.expiring_tombstones() {
            if until_ms <= now_ms {
                records.extend(self.image.trash.removal(id));
            }
        }
        for entry in by_priority(&mut self.image.trash.entries().map(|it| &**it)) {
            let is_due = self.entry_due_ms(entry, retention_ms) <= now_ms;
            if entry.is_held && !is_due {
                continue;
            }
            if is_due && entry.state == TrashState::Restoring {
                records.push(state_record(entry, TrashState::Deleted, now_ms));
            } else if is_due || !usage.admit(entry) {
                records.extend(self.erasure(entry, None));
            }
            if records.len() >= RECORDS_PER_REQUEST_MAX {
                break;
            }
        }
        self.expire_trashed_records(now_ms, &mut records);
        self.expire_topic_marks(now_ms, &mut records);
        records.extend(self.lockout_records());
        Decision::atomic(records, ())
    }

    fn entry_due_ms(&self, entry: &TrashedTopic, retention_ms: i64) -> i64 {
        match entry.state {
            _ if (retention_ms == 0 && !entry.is_held) || self.image.has_lost_tenant(entry) => {
                i64::MIN
            }
            TrashState::Deleted if entry.is_held => i64::MAX,
            TrashState::Deleted => entry.deleted_ms.saturating_add(retention_ms),
            TrashState::Restoring => entry.changed_ms.saturating_add(RESTORING_MAX_MS),
            TrashState::Restored if self.image.topics.by_id(entry.id).is_none() => i64::MIN,
            TrashState::Restored => entry.changed_ms.saturating_add(retention_ms),
        }
    }

    pub(super) fn trash_retention_ms(&self) -> i64 {
        let dynamic = self.image.configs.value(ResourceType::Broker, "", "trash.retention.ms");
        let dynamic = dynamic.and_then(|it| it.trim().parse::<i64>().ok()).filter(|ms| *ms >= 0);
        let configured = self.settings.server.log_manager.trash_retention_ms;
        dynamic.unwrap_or(configured)
    }
}

/// Each restore takes a new leader epoch, so that the reports of an earlier attempt do not count.
pub(super) fn state_record(entry: &TrashedTopic, state: TrashState, now_ms: i64) -> MetadataRecord {
    let leader_epoch = entry.leader_epoch.saturating_add(i32::from(state == TrashState::Restoring));
    TrashImage::record(entry.id, STATE_FIELD, Some(state.encode(now_ms, leader_epoch).into()))
}
