//! Decides which removed segments the trash keeps, from the entries in the metadata.
//!
//! **Invariant:** a shorter retention takes effect only after the partition's entry has the log start
//! offset from before. A disk that is nearly full does not wait for that. Nor does a broker whose
//! static retention has changed remove anything until the controller has recorded the old one.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use log::{CleanupSettings, LogDir, TrashItem, TrashJob, TrashedSegment};
use metadata::{Image, ResourceType, StaticRetention, TrashImage, TrashedRecordsImage, Update};
use parking_lot::Mutex;
use replica::EpochEntry;
use tokio::sync::Notify;
use wire::{Str, Uuid};

use crate::partition::Partition;
use crate::replicas::Replicas;

#[derive(Debug, Default)]
pub(crate) struct RecordTrash {
    /// Unlike the published image, never older than the replicas' settings.
    pub(crate) entries: ArcSwap<TrashedRecordsImage>,
    /// The deleted and restored topics, never older than the replicas' roles.
    pub(crate) topics: ArcSwap<TrashImage>,
    /// Older rows are ignored, in case a controller without a trash has taken over.
    expired_ms: AtomicI64,
    /// This broker's ID, and the retention of its static configuration.
    static_retention: OnceLock<(i32, StaticRetention)>,
    /// The controller cannot record a static retention, so none waits for it.
    is_static_unsupported: AtomicBool,
    /// Held while segments are pinned. Locked before a partition.
    pub(crate) pinning: Mutex<()>,
    unchecked: Mutex<Unchecked>,
    applied: Notify,
}

/// The topics that may have got an [unnoted](Replicas::unnoted_partitions) partition.
#[derive(Debug, Default, PartialEq, Eq)]
enum Unchecked {
    #[default]
    All,
    Topics(BTreeSet<Str>),
}

impl Unchecked {
    fn add<'a>(&mut self, topics: impl Iterator<Item = &'a Str>) {
        if let Self::Topics(known) = self {
            known.extend(topics.cloned());
        }
    }

    fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Topics(BTreeSet::new()))
    }
}

impl RecordTrash {
    pub(crate) fn follow(&self, image: &Image) {
        self.entries.store(Arc::clone(&image.trashed_records));
        self.topics.store(Arc::clone(&image.trash));
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.entries.load().oldest_ms().is_some()
    }

    /// Call after the replicas have got the roles and settings of an update.
    pub(crate) fn on_applied(&self, Update { before, after, changes }: &Update) {
        if !self.is_in_use() {
            return;
        }
        let old = &before.trashed_records;
        let new = &after.trashed_records;
        let own = self.static_retention.get();
        if changes.configs_changed(ResourceType::Broker)
            || own.is_some_and(|(id, _)| old.static_retention(*id) != new.static_retention(*id))
        {
            return self.check_all();
        }
        let ids = changes.topics.keys().copied().chain(old.changed_topics(new));
        let changed = ids.filter_map(|id| after.topics.by_id(id)).map(|topic| &topic.name);
        let configs = changes.configs.iter().filter(|it| it.resource_type == ResourceType::Topic);
        self.unchecked.lock().add(changed.chain(configs.map(|resource| &resource.name)));
        self.applied.notify_one();
    }

    /// Call after any replica may have changed its role or its retention without an update.
    pub(crate) fn check_all(&self) {
        if self.is_in_use() {
            *self.unchecked.lock() = Unchecked::All;
            self.applied.notify_one();
        }
    }

    pub(crate) fn expire(&self, expired_ms: i64) {
        self.expired_ms.store(expired_ms, Ordering::Relaxed);
    }

    /// At least `trash.retention.ms`.
    pub(crate) fn retention_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.expired_ms.load(Ordering::Relaxed))
    }

    /// The topics whose retention has changed lately. Only those can have a shortened one.
    pub(crate) fn changed_topics(&self) -> Vec<Uuid> {
        let entries = self.entries.load();
        let expired_ms = self.expired_ms.load(Ordering::Relaxed);
        let changed = entries
            .iter()
            .filter(|(_, _, entry)| entry.changes.iter().any(|it| it.changed_ms > expired_ms));
        changed.map(|(topic_id, ..)| topic_id).collect()
    }

    /// The limits that a topic had before each of its recent changes, with the time of the change.
    fn old_limits(&self, topic_id: Uuid) -> Vec<(i64, [u64; 2])> {
        let entries = self.entries.load();
        let expired_ms = self.expired_ms.load(Ordering::Relaxed);
        let fallback = self.static_retention.get().map(|(_, it)| *it).unwrap_or_default();
        let recent = entries.changes(topic_id).iter().filter(|it| it.changed_ms > expired_ms);
        let with_limits = recent.map(|old| {
            let deletes = old.deletes.unwrap_or(fallback.deletes);
            let ms = old.ms.unwrap_or(fallback.ms);
            (old.changed_ms, limits(deletes, ms, old.bytes.unwrap_or(fallback.bytes)))
        });
        // The old retention is not in the entries yet, and may have been unlimited.
        let unrecorded = self.has_unrecorded_change(&entries).then_some((i64::MAX, [u64::MAX; 2]));
        with_limits.chain(unrecorded).collect()
    }

    /// Whether this broker's static retention differs from the one in the metadata.
    fn has_unrecorded_change(&self, entries: &TrashedRecordsImage) -> bool {
        self.static_retention.get().is_some_and(|(id, own)| entries.static_retention(*id) != *own)
            && !self.is_static_unsupported.load(Ordering::Relaxed)
    }

    /// The longest retention that a topic has had lately. `cleanup` must have been read before the call.
    pub(crate) fn longest_retention(
        &self,
        topic_id: Uuid,
        cleanup: &CleanupSettings,
    ) -> CleanupSettings {
        let mut longest = limits(cleanup.delete, cleanup.retention_ms, cleanup.retention_bytes);
        for (_, [ms, bytes]) in self.old_limits(topic_id) {
            longest = [longest[0].max(ms), longest[1].max(bytes)];
        }
        let [retention_ms, retention_bytes] = longest.map(|it| i64::try_from(it).unwrap_or(-1));
        CleanupSettings { retention_ms, retention_bytes, ..*cleanup }
    }

    /// Whether the item is a segment that no removal can bring back.
    pub(crate) fn is_obsolete(&self, item: &TrashItem) -> bool {
        TrashedSegment::at(&item.path).is_some_and(|segment| {
            let entries = self.entries.load();
            let entry = entries.get(segment.topic_id, segment.partition);
            entry.and_then(|it| it.start_offset()).is_none_or(|start| segment.end_offset <= start)
        })
    }
}

/// What the trash means for the retention of one partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Keeping {
    /// The lowest offset that can be restored.
    pub(crate) start_offset: Option<i64>,
    /// The longest retention that the topic has had lately. What it removes bypasses the trash.
    pub(crate) ordinary: CleanupSettings,
    /// The current retention is shorter than that.
    pub(crate) is_shortened: bool,
    /// The current retention is shorter, and the leader is yet to note its log start.
    is_unnoted: bool,
}

impl Keeping {
    /// The retention to apply now.
    pub(crate) fn in_effect(&self, current: CleanupSettings, dir: &LogDir) -> CleanupSettings {
        if self.is_unnoted && !dir.is_low() { self.ordinary } else { current }
    }
}

/// The limits of age and size. `u64::MAX` is none.
fn limits(deletes: bool, ms: i64, bytes: i64) -> [u64; 2] {
    [ms, bytes].map(|it| u64::try_from(it).ok().filter(|_| deletes).unwrap_or(u64::MAX))
}

impl Partition {
    /// `cleanup` must have been read before the call.
    pub(crate) fn keeping(&self, cleanup: &CleanupSettings) -> Keeping {
        let trash = &self.context.trash;
        let (entries, expired_ms) =
            (trash.entries.load(), trash.expired_ms.load(Ordering::Relaxed));
        let entry = entries.get(self.topic_id(), self.index());
        let entry = entry.filter(|it| it.removals.iter().any(|it| it.time_ms > expired_ms));
        let current = limits(cleanup.delete, cleanup.retention_ms, cleanup.retention_bytes);
        let mut longer = trash.old_limits(self.topic_id());
        longer.retain(|(_, [ms, bytes])| *ms > current[0] || *bytes > current[1]);
        let is_unnoted = |changed_ms: i64| entry.is_none_or(|it| it.noted_ms < changed_ms);
        Keeping {
            start_offset: entry.and_then(|it| it.start_offset()),
            ordinary: trash.longest_retention(self.topic_id(), cleanup),
            is_shortened: !longer.is_empty(),
            is_unnoted: longer.iter().any(|(changed_ms, _)| is_unnoted(*changed_ms)),
        }
    }

    /// Whether the retention was shortened so recently that what it removes goes to the trash.
    pub fn has_shortened_retention(&self) -> bool {
        self.keeping(&self.settings().cleanup).is_shortened
    }

    /// The lowest offset that can be restored.
    pub(crate) fn trash_start_offset(&self) -> Option<i64> {
        self.keeping(&self.settings().cleanup).start_offset
    }

    /// The offset below which DeleteRecords has removed the records of a log with these leader epochs.
    pub(crate) fn deleted_offset(&self, history: &[EpochEntry]) -> i64 {
        let entries = self.context.trash.entries.load();
        let Some(entry) = entries.get(self.topic_id(), self.index()) else { return 0 };
        let ends = entry.removals.iter().map(|removal| {
            let later = history.iter().find(|it| it.epoch > removal.leader_epoch);
            removal.end_offset.min(later.map_or(i64::MAX, |it| it.start_offset))
        });
        ends.fold(0, i64::max)
    }

    /// The removal goes on after a failure, since the trash must not keep a disk full.
    pub(crate) fn keep_in_trash(&self, mut job: TrashJob) {
        // No erasure would reach a segment in the trash.
        job.skip_below(self.unfinished_erasure().map_or(0, |erased| erased.offset));
        if let Err(error) = job.run() {
            tracing::warn!("cannot keep removed segments of {self:?} in the trash: {error}");
        }
    }
}

impl Replicas {
    /// Sets the retention of the static configuration. Call it before any retention runs.
    pub fn set_static_retention(&self, broker_id: i32, retention: StaticRetention) {
        _ = self.context.trash.static_retention.set((broker_id, retention));
    }

    /// Applies the static retention although the controller has not recorded it.
    pub fn apply_static_retention_unrecorded(&self) {
        self.context.trash.is_static_unsupported.store(true, Ordering::Relaxed);
        self.context.trash.check_all();
    }

    /// Waits until this broker leads partitions whose shorter retention waits for their log start to be
    /// noted, and returns them.
    pub async fn unnoted_partitions(&self) -> Vec<Arc<Partition>> {
        let trash = &self.context.trash;
        loop {
            let unchecked = trash.unchecked.lock().take();
            // Whatever makes this true later also marks the topics that it concerns.
            let may_note = trash.is_in_use() && !trash.has_unrecorded_change(&trash.entries.load());
            let mut partitions = match unchecked {
                _ if !may_note => Vec::new(),
                Unchecked::All => self.online(),
                Unchecked::Topics(topics) => self.online_of(topics.iter()),
            };
            partitions.retain(|it| it.keeping(&it.settings().cleanup).is_unnoted && it.is_leader());
            if !partitions.is_empty() {
                // The caller may fail to note them.
                trash.unchecked.lock().add(partitions.iter().map(|partition| partition.topic()));
                return partitions;
            }
            trash.applied.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata::{Delta, Provenance};
    use wire::stored::metadata::{ConfigRecord, MetadataRecord, TopicRecord};

    use super::*;

    #[test]
    fn an_update_marks_only_the_topics_that_it_changes() {
        let records = |byte: u8| {
            let topic_id = Uuid([byte; 16]);
            let name = Str::from(format!("topic-{byte}"));
            let change = ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                name: format!("trash.records.{topic_id}.-1").into(),
                value: Some("c,5,-1,,1".into()),
                ..ConfigRecord::default()
            };
            let topic = TopicRecord { name, topic_id, ..TopicRecord::default() };
            [MetadataRecord::Topic(topic), MetadataRecord::Config(change)]
        };
        let trash = RecordTrash::default();
        let mut image = Arc::<Image>::default();
        let mut apply = |records: &[MetadataRecord]| {
            let mut delta = Delta::new(Arc::clone(&image));
            records.iter().for_each(|record| delta.replay(0, record).unwrap());
            let update = delta.finish(Provenance::EMPTY);
            trash.follow(&update.after);
            trash.on_applied(&update);
            image = update.after;
            trash.unchecked.lock().take()
        };
        assert_eq!(apply(&Vec::from_iter((1..100).flat_map(records))), Unchecked::All);
        for record in records(100) {
            assert_eq!(apply(&[record]), Unchecked::Topics([Str::from("topic-100")].into()));
        }
    }

    #[test]
    fn only_a_recent_change_of_retention_selects_a_topic() {
        let [recent, expired, trimmed] = [1, 2, 3].map(|byte| Uuid([byte; 16]));
        let mut delta = Delta::new(Arc::default());
        for (id, index, rows) in [
            (recent, -1, "c,5,-1,,1 c,20,-1,,1"),
            (recent, 0, "r,20,0,-1,-1,2"),
            (expired, -1, "c,5,-1,,1"),
            (trimmed, 0, "r,20,0,500,-1,2"),
        ] {
            let record = MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Broker.code(),
                name: format!("trash.records.{id}.{index}").into(),
                value: Some(rows.into()),
                ..ConfigRecord::default()
            });
            delta.replay(0, &record).unwrap();
        }
        let trash = RecordTrash::default();
        trash.follow(delta.image());
        trash.expire(10);
        assert_eq!(trash.changed_topics(), [recent]);
    }
}
