//! Applies the two limits of the trash that need no decision of the controller: the disk's space,
//! and the retention that the records had before their deletion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use log::{CleanupSettings, LiveLog, LogDir, TopicPartition, TrashItem, TrashKind, TrashedLog};
use metadata::{Image, TrashState};
use wire::Uuid;

use super::Replicas;
use super::pinned::Work;
use crate::partition::Partition;
use crate::settings::TopicSettings;

impl Replicas {
    /// Whether this broker's replicas of a topic would stay in the trash. Blocks on disk I/O.
    pub fn fits_in_trash(&self, topic: &str) -> bool {
        let percent = self.directory_settings().trash_max_disk_percent;
        self.bytes_by_dir(topic).into_iter().all(|(dir, bytes)| dir.trash_fits(bytes, percent))
    }

    /// Whether one of them would stay for an hour at most. Blocks on disk I/O.
    pub fn is_brief_in_trash(&self, topic: &str) -> bool {
        self.bytes_by_dir(topic).into_iter().any(|(dir, bytes)| dir.trash_is_brief(bytes))
    }

    /// The log directories that have records of a topic, with their bytes.
    fn bytes_by_dir(&self, topic: &str) -> Vec<(&LogDir, u64)> {
        let slots = self.slots_of(topic).map(|it| it.1).unwrap_or_default();
        let sizes = self.dirs().dirs().iter().map(|dir| {
            let here = slots.iter().filter_map(|it| it.online()).filter(|it| it.dir().is(dir));
            (dir, here.map(|it| it.lock().log.size()).sum::<u64>())
        });
        sizes.filter(|(_, bytes)| *bytes > 0).collect()
    }

    /// Whether to call [`Self::check_trash_space`]. After a change, that does not wait until it `is_due`.
    pub(crate) fn must_check_trash_space(&self, is_due: bool) -> bool {
        let has_changed = self.copies.is_unchecked.swap(false, Ordering::Relaxed);
        let has_bytes = self.dirs().dirs().iter().any(|dir| dir.trash_bytes() > 0);
        (is_due || has_changed) && (has_bytes || self.context.trash.is_in_use())
    }

    /// Evicts what the disks have no room for. Blocks on disk I/O.
    pub(crate) fn check_trash_space(&self) {
        let almost_full: Vec<&LogDir> =
            self.dirs().dirs().iter().filter(|dir| dir.is_almost_full()).collect();
        if !almost_full.is_empty() {
            // A follower applies a shorter retention only after its leader has. It must not need
            // a second retention check to free its disk.
            let mut followers = self.with_changed_retention();
            followers.retain(|partition| {
                !partition.is_leader()
                    && !partition.is_compacted()
                    && almost_full.iter().any(|dir| partition.dir().is(dir))
                    && partition.keeping(&partition.settings().cleanup).is_shortened
            });
            self.delete_old_segments(&followers);
        }
        self.trim_trash(&self.image());
    }

    /// The replicas of the topics whose retention has changed lately. It visits no others.
    fn with_changed_retention(&self) -> Vec<Arc<Partition>> {
        let image = self.image();
        let ids = self.context.trash.changed_topics().into_iter();
        self.online_of(ids.filter_map(|id| image.topics.by_id(id)).map(|topic| &topic.name))
    }

    fn trim_trash(&self, image: &Image) {
        let percent = self.directory_settings().trash_max_disk_percent;
        let tenant_of = |id: Uuid| {
            let of_live = || Some(image.tenants.owner(&image.topics.by_id(id)?.name)?.name.clone());
            image.trash.get(id).map(|it| it.tenant.clone()).or_else(of_live).unwrap_or_default()
        };
        for dir in self.dirs().dirs() {
            dir.trash_trim(percent, self.context.expiry_ms(), &tenant_of);
        }
    }

    /// The retention of a topic's records in the trash, with its settings: the longest that it has had
    /// lately. `None` while they must stay.
    pub(crate) fn retention_in_trash(&self, image: &Image, id: Uuid) -> Option<TrashRetention> {
        let settings = match image.trash.get(id) {
            Some(entry) if entry.is_held || entry.state != TrashState::Deleted => return None,
            Some(entry) => self.settings_of(&image.with_configs_of(entry), &entry.name),
            None => self.settings_of(image, &image.topics.by_id(id)?.name),
        };
        let cleanup = self.context.trash.longest_retention(id, &settings.cleanup);
        // The retention of a topic with an Iceberg table waits for that table.
        (settings.table_hold_bytes == 0).then_some(TrashRetention { cleanup, settings })
    }

    /// Removes from the trash what retention would have removed by now. Blocks on disk I/O.
    pub(crate) fn apply_retention_to_trash(&self) {
        let image = self.image();
        let mut known = BTreeMap::new();
        let mut retention_of = |id: Uuid| {
            known.entry(id).or_insert_with(|| self.retention_in_trash(&image, id)).clone()
        };
        for dir in self.dirs().dirs().iter().filter(|dir| !dir.is_offline()) {
            for (id, index) in dir.trash_partitions() {
                if let Some(retention) = retention_of(id) {
                    self.expire_segments(&image, dir, id, index, &retention.cleanup);
                }
            }
            let now_ms = self.context.expiry_ms();
            for item in dir.trash_logs() {
                if let Some(retention) = retention_of(item.topic_id)
                    && may_have_expired(&item, &retention.cleanup, now_ms)
                {
                    self.expire_copy(dir, &item, &retention);
                }
            }
        }
    }

    fn expire_segments(
        &self,
        image: &Image,
        dir: &LogDir,
        id: Uuid,
        index: i32,
        cleanup: &CleanupSettings,
    ) {
        let replica = image.topics.by_id(id).and_then(|topic| self.get(&topic.name, index).ok());
        let replica = replica.filter(|it| it.topic_id() == id && it.dir().is(dir));
        let live = replica.as_ref().map_or(LiveLog::NONE, |it| LiveLog::of(&it.lock().log));
        let now_ms = self.context.expiry_ms();
        if let Some(offset) = dir.trash_expire_segments(id, index, cleanup, live, now_ms)
            && let Some(replica) = replica
        {
            replica.lock().note_expired(offset);
        }
    }

    /// Only one copy at a time is pinned for this, since the disk may need the space of all others.
    fn expire_copy(&self, dir: &LogDir, item: &TrashItem, of: &TrashRetention) {
        let one_at_a_time = self.change();
        let image = self.image();
        let Some(entry) = image.trash.get(item.topic_id) else { return };
        let Some(copy) = TrashedLog::at(dir, &item.path) else { return };
        if dir.trash_take_log(&item.path).is_none() {
            return;
        }
        let placed = usize::try_from(copy.partition).ok().and_then(|it| entry.partitions.get(it));
        let work = Work::Expire {
            name: TopicPartition::new(&*entry.name, copy.partition),
            settings: Arc::clone(&of.settings.log),
            is_replicated: placed.is_some_and(|it| it.replicas.len() > 1),
            cleanup: of.cleanup,
            now_ms: self.context.expiry_ms(),
        };
        let expire = self.copies.prepare(copy, work);
        drop(one_at_a_time);
        expire();

        let _one_at_a_time = self.change();
        let image = self.image();
        self.release_copies(&image);
        if image.trash.get(item.topic_id).is_some_and(|it| it.state == TrashState::Restoring) {
            // A restore has begun meanwhile, and waits for the report of this copy.
            self.keys.changed.notify_one();
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TrashRetention {
    pub(crate) cleanup: CleanupSettings,
    settings: Arc<TopicSettings>,
}

fn may_have_expired(item: &TrashItem, cleanup: &CleanupSettings, now_ms: i64) -> bool {
    let TrashKind::Log { first_segment_ms, .. } = item.kind else { return false };
    item.bytes > 0 && cleanup.has_expired(first_segment_ms.unwrap_or(i64::MIN), now_ms)
}
