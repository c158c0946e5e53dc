//! Which deleted topics the trash keeps, by their number. Their bytes are up to each broker.
//!
//! These are functions of the image, so that a broker can tell a client beforehand what the
//! controller will decide.

use std::collections::{BTreeMap, BTreeSet};

use sorting::{CollectMap as _, SharedSort as _};
use wire::stored::metadata::MetadataRecord;
use wire::{Str, Uuid};

use super::trash::state_record;
use crate::image::{
    ConfigMap, Image, ResourceType, TenantState, Topic, TrashImage, TrashState, TrashedPartition,
    TrashedTopic,
};

/// The most topics in the trash.
pub(super) const TOPICS_MAX: usize = 1_000;
/// The most partitions of all topics in the trash.
pub const TRASH_PARTITIONS_MAX: usize = 20_000;
/// The most bytes that entries add to the batch of a deletion.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// More than the record of a transaction outcome has.
const OUTCOME_BYTES: usize = 160;

/// What the bounds would make final if some topics were deleted by one request.
#[derive(Debug, Default)]
pub struct TrashForecast {
    /// The IDs of those among them that the trash would not keep, sorted.
    pub unkept: Vec<Uuid>,
    /// The IDs of the topics in the trash that would be evicted.
    pub displaced: Vec<Uuid>,
}

/// The entries that one request adds to the trash.
#[derive(Default)]
pub(super) struct TrashBatch {
    pub(super) entries: Vec<TrashedTopic>,
    pub(super) records: Vec<MetadataRecord>,
    /// How many further entries exceed the limits of a request.
    pub(super) excess: usize,
}

/// Counts entries against the bounds.
#[derive(Default)]
pub(super) struct TrashUsage {
    topics: usize,
    partitions: usize,
}

impl TrashUsage {
    /// Counts the entry, unless it would exceed a bound.
    pub(super) fn admit(&mut self, entry: &TrashedTopic) -> bool {
        let partitions = self.partitions + entry.partitions.len();
        let fits = self.topics < TOPICS_MAX && partitions <= TRASH_PARTITIONS_MAX;
        if fits {
            self.topics += 1;
            self.partitions = partitions;
        }
        fits
    }
}

impl Image {
    /// Assumes that the trash is on. `by` is the principal that would delete the topics.
    pub fn forecast_trash(&self, topic_ids: &[Uuid], by: &Str, now_ms: i64) -> TrashForecast {
        // The controller takes the topics of a request in the order of their IDs.
        let topics = topic_ids.iter().filter_map(|id| Some((*id, self.topics.by_id(*id)?)));
        let mut unkept: BTreeMap<Uuid, _> = topics.collect_map();
        let batch = self
            .trash_batch(&mut unkept.values().filter_map(|it| self.trash_entry(it, by, now_ms)));
        let all = self.trash.entries().map(|it| &**it).chain(&batch.entries);
        let all: BTreeMap<Uuid, &TrashedTopic> = all.map(|it| (it.id, it)).collect_map();
        let mut added = BTreeSet::new();
        added.extend(batch.entries.iter().map(|it| it.id));
        let mut usage = TrashUsage::default();
        let mut displaced = Vec::new();
        for entry in by_priority(&mut all.into_values()).into_iter().filter(|it| !it.is_held) {
            let is_kept = usage.admit(entry);
            if is_kept && added.contains(&entry.id) {
                unkept.remove(&entry.id);
            } else if !is_kept && self.trash.contains(entry.id) {
                displaced.push(entry.id);
            }
        }
        TrashForecast { unkept: unkept.into_keys().collect(), displaced }
    }

    pub(super) fn trash_batch(
        &self,
        entries: &mut dyn Iterator<Item = TrashedTopic>,
    ) -> TrashBatch {
        let mut batch = TrashBatch::default();
        let mut bytes = 0;
        for entry in entries {
            if batch.entries.len() == TOPICS_MAX || bytes > BATCH_BYTES_MAX {
                batch.excess += 1;
                continue;
            }
            let description = entry.encode_description();
            let removal = self.trash.removal(entry.id);
            let earlier = self.trash.entry(entry.id);
            let carried = earlier.map(|it| it.carried_outcomes()).unwrap_or_default();
            bytes += description.iter().map(String::len).sum::<usize>();
            bytes += (carried.len() + removal.len()) * OUTCOME_BYTES;
            if bytes > BATCH_BYTES_MAX {
                batch.excess += 1;
                continue;
            }
            batch.records.extend(removal.into_iter().chain(carried));
            for (nth, value) in description.into_iter().enumerate() {
                let record = TrashImage::record(entry.id, &nth.to_string(), Some(value.into()));
                batch.records.push(record);
            }
            batch.records.push(state_record(&entry, TrashState::Deleted, entry.deleted_ms));
            batch.entries.push(entry);
        }
        batch
    }

    /// `None` if the trash does not keep such a topic.
    pub(super) fn trash_entry(&self, topic: &Topic, by: &Str, now_ms: i64) -> Option<TrashedTopic> {
        let partitions = || topic.partitions().map(|(_, partition)| partition);
        let configs = self.configs.of(ResourceType::Topic, &topic.name);
        let entry = TrashedTopic {
            id: topic.id,
            name: topic.name.clone(),
            tenant: self.tenant_with_topic(&topic.name),
            deleted_ms: now_ms,
            changed_ms: now_ms,
            deleted_by: by.clone(),
            leader_epoch: partitions().map(|it| it.leader_epoch).max()?,
            partition_epoch: partitions().map(|it| it.partition_epoch).max()?,
            configs: configs.map(|it| ConfigMap::clone(it)).unwrap_or_default(),
            partitions: partitions().map(TrashedPartition::of).collect(),
            ..TrashedTopic::default()
        };
        // Coordinators create their topics again at once, and must not go back to an earlier state.
        let is_kept = !system_topics::is_of_coordinator(&topic.name)
            && entry.partitions.len() <= TRASH_PARTITIONS_MAX
            && !self.has_lost_tenant(&entry);
        is_kept.then_some(entry)
    }

    /// The tenant whose data a topic of this name has; empty if there is none.
    pub(super) fn tenant_with_topic(&self, name: &str) -> Str {
        let owner = || self.tenants.owner(name).map(|it| it.name.clone());
        system_topics::tenant_of(name).map(Str::copy_from).or_else(owner).unwrap_or_default()
    }

    pub(super) fn has_lost_tenant(&self, entry: &TrashedTopic) -> bool {
        !entry.tenant.is_empty()
            && self.tenants.get(&entry.tenant).is_none_or(|it| it.state == TenantState::Deleted)
    }
}

/// The last entries are evicted first: routine ones, then the oldest of the tenant that has most.
pub(super) fn by_priority<'a>(
    entries: &mut dyn Iterator<Item = &'a TrashedTopic>,
) -> Vec<&'a TrashedTopic> {
    let mut entries: Vec<_> = entries.map(|it| (it.is_routine(), 0, it)).collect();
    entries.shared_sort_by_key(|it| (!it.0, it.2.changed_ms));
    entries.reverse();
    let mut used = BTreeMap::<Str, usize>::new();
    for (_, rank, entry) in &mut entries {
        let sum = used.entry(entry.tenant.clone()).or_default();
        *sum += entry.partitions.len().max(TRASH_PARTITIONS_MAX / TOPICS_MAX);
        *rank = *sum;
    }
    entries.shared_sort_by_key(|it| (it.0, it.1));
    entries.into_iter().map(|it| it.2).collect()
}
